//! `service`: an instance is listed for as long as it runs.

use crate::terminal::Terminal;

#[test]
fn service_is_found_while_its_command_runs() {
    Terminal::new().shows(
        r#"
        $ zkctl service register /s mail -a h7 -p 25 -- zkctl service find /s mail
        h7:25
        $ zkctl service find /s mail
        [1]
        $ zkctl service find /s
        mail
        $ zkctl service register /s mail -a h7 -p 25 -- zkctl service list /s mail
        h7:25
        $ zkctl service register /s mail --id 1 -a ::1 -p 25 --payload '{"a":[1]}' -c 'zkctl service find /s mail; zkctl service find /s mail --json'
        [::1]:25
        {"name":"mail","id":"1","address":"::1","port":25,"ssl_port":null,"payload":{"a":[1]}}
        $ zkctl service register /s mail -a h1 -c 'zkctl service register /s mail -a h2 -c "zkctl service find --one /s mail | wc -l"'
        1
        $ zkctl service register /s mail --payload {
        zkctl: register /s/mail/[..]: the payload is not JSON
        [2]
        "#,
    );
}

#[test]
fn service_with_only_unreadable_records_is_not_nowhere() {
    Terminal::new().shows(
        "
        $ zkctl create -p /services/web/empty >/dev/null; zkctl service find /services web 2>/dev/null
        [1]
        $ zkctl set -c /services/web/broken '{'; zkctl service find /services web 2>$TMP/said; [ $? -gt 1 ] && grep -c broken $TMP/said
        1
        ",
    );
}
