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
