//! The JSON output of the commands for coordination, and their options for data and exit codes.

use crate::terminal::Terminal;

#[test]
fn recipes_print_json_and_take_their_options() {
    Terminal::new().shows(
        r#"
        $ zkctl lock /l -- zkctl lock -n -E 75 /l -- echo twice 2>/dev/null
        [75]
        $ zkctl elect --data me /e -- zkctl elect --list --json /e
        {"data":"me","node":"[..]__lock__0000000000","session_id":"0x[..]","token":[..]}
        $ zkctl lock --data me /l -- zkctl owner --json /l
        {"path":"/l/[..]__lock__[..]","session_id":"0x[..]","address":"127.0.0.1:[..]","server":"[..]","data":"me"}
        $ zkctl barrier create /b; zkctl barrier wait -n /b 2>/dev/null
        [1]
        $ zkctl counter --style curator --set 258 /n && zkctl get /n | od -An -tx1
        258
         00 00 00 00 00 00 01 02
        $ zkctl service register /s mail --id 1 -a h7 -p 25 --payload '{"a":1}' -- zkctl service find --json /s mail
        {"name":"mail","id":"1","address":"h7","port":25,"ssl_port":null,"payload":{"a":1}}
        "#,
    );
}
