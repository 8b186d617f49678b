//! Coordination commands whose servers refuse or are unreachable. A command that passes on the exit
//! code of its child exits with 125.

use crate::lines::ClosedPort;
use crate::terminal::Terminal;

const COMMANDS: [(&str, bool); 9] = [
    ("barrier enter /top/b 1", true),
    ("barrier create /top/b", false),
    ("counter /top/c 1", false),
    ("elect /top/e -- true", true),
    ("lock /top/l -- true", true),
    ("lock --max-leases 2 /top/s -- true", true),
    ("party join /top/p -- true", true),
    ("queue put /top/q item", false),
    ("service register /top/s mail -- true", true),
];

#[test]
fn exit_code_says_that_no_server_can_be_reached() {
    let port = ClosedPort::new();
    let closed = port.address();
    for (command, has_command) in COMMANDS {
        let code = if has_command { 125 } else { 8 };
        Terminal::new().shows(&format!(
            "
            $ zkctl -z {closed} --timeout 100ms {command}
            zkctl: cannot connect: {closed} (Connection refused (os error 111))
            [{code}]
            ",
        ));
    }
}

#[test]
fn exit_code_says_that_it_is_not_allowed() {
    for (command, has_command) in COMMANDS {
        let code = if has_command { 125 } else { 7 };
        Terminal::new().shows(&format!(
            "
            $ zkctl create /top '' world:anyone:r
            /top
            $ zkctl {command}
            zkctl: [..] /top[..]: not authorized[..]
            [{code}]
            ",
        ));
    }
}

#[test]
fn password_in_a_connect_string_is_not_printed() {
    Terminal::new().shows(
        r#"
        $ for password in hidden hidden/word hidden,hidden/word; do to=zk://localhost:$password@$ZKCTL_CONNECT; for line in ls status '4lw ruok'; do zkctl -z $to $line; done; zkctl cp / $to; done 2>&1 | uniq -c
             12 zkctl: the connect string contains a user name; authenticate with --auth-file or $ZKCTL_AUTH
        $ zkctl set -c /a@b/c 1; zkctl -z $ZKCTL_CONNECT/a@b ls
        c
        "#,
    );
}
