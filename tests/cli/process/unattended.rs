//! zkctl without a login shell: under `nohup`, cron or a service manager.

use crate::terminal::Terminal;

#[test]
fn ignored_signal_stays_ignored_also_in_the_command() {
    Terminal::new().shows(
        r#"
        $ nohup zkctl lock /l -c 'kill -HUP $PPID; sleep 0.1; echo done; kill -HUP $$' </dev/null
        done
        [129]
        $ trap '' TERM; zkctl env /l -- sh -c 'kill -TERM $$; echo done'
        done
        $ mkfifo $TMP/pipe; nohup zkctl batch $TMP/pipe </dev/null & exec 3>$TMP/pipe; kill -HUP $!; echo create /a >&3; exec 3>&-; wait $!
        /a
        "#,
    );
}

#[test]
fn script_stops_its_background_job_with_sigint() {
    Terminal::new().shows(
        r#"
        $ zkctl lock /l -c 'kill -INT $PPID; sleep 99' & wait $!
        [130]
        "#,
    );
}

#[test]
fn without_a_home_there_are_no_profiles() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; touch zkctl; env -u HOME zkctl ls / && XDG_CONFIG_HOME=/dev/null zkctl ls /
        $ env -u HOME zkctl --profile a ls /
        zkctl: there is no profile "a", because neither $HOME nor $XDG_CONFIG_HOME is set
        [2]
        "#,
    );
}

#[test]
fn missing_profile_is_reported_with_the_profiles_that_exist() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; mkdir zkctl; touch zkctl/config.toml; XDG_CONFIG_HOME=$TMP zkctl --profile a ls /
        zkctl: [..]/config.toml: there is no profile "a", nor any other (zkctl --help shows one)
        [2]
        $ cd $TMP; echo '[profile.b]' >zkctl/config.toml; XDG_CONFIG_HOME=$TMP zkctl --profile a ls /
        zkctl: [..]/config.toml: there is no profile "a", only: b
        [2]
        "#,
    );
}

#[test]
fn tilde_is_not_expanded_with_an_empty_home() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; echo create /a >s; HOME= zkctl batch '~/s'; HOME= zkctl set / @~/s; zkctl ls /; zkctl get /
        zkctl: ~/s: No such file or directory (os error 2)
        zkctl: the file ~/s [..]: No such file or directory (os error 2)
        $ HOME=$TMP zkctl batch '~/s'
        /a
        "#,
    );
}

#[test]
fn quiet_copy_prints_only_warnings() {
    Terminal::new().shows(
        r#"
        $ cd $TMP; zkctl set -c /a/x 1; zkctl cp -qr /a /b && zkctl mv -q /b /c && zkctl export /c | zkctl import -q - /d && zkctl mv -qf /c /d && zkctl mirror -q /d @out/ && cat out/x
        1
        $ cd $TMP; zkctl lock /d -- zkctl mirror -q /d @out
        $ zkctl lock /d -- zkctl export -q /d | wc -l
        2
        $ zkctl cp -q /a /e
        zkctl: /e: without the children (-r copies them too)
        "#,
    );
}

#[test]
fn exit_code_of_the_command_arrives_although_sigchld_is_ignored() {
    Terminal::new().shows(
        r#"
        $ env --ignore-signal=CHLD zkctl lock /l -c 'exit 42'
        [42]
        "#,
    );
}

#[test]
fn connect_string_that_is_not_utf_8_does_not_yield_to_another_one() {
    Terminal::new().shows(
        r#"
        $ for servers in $ZKCTL_CONNECT/$'caf\xe9' $'caf\xe9',$ZKCTL_CONNECT me:$'s\xe9cret'@$ZKCTL_CONNECT; do ZKHOSTS=$ZKCTL_CONNECT ZKCTL_CONNECT=$servers zkctl create /a; echo $?; done
        zkctl: $ZKCTL_CONNECT is not UTF-8
        2
        zkctl: $ZKCTL_CONNECT is not UTF-8
        2
        zkctl: $ZKCTL_CONNECT is not UTF-8
        2
        $ for name in ZOOKEEPER_SERVERS ZK_HOST; do env -u ZKCTL_CONNECT ZKHOSTS=$ZKCTL_CONNECT $name=$ZKCTL_CONNECT/$'\xe9' zkctl create /a; echo $?; done
        zkctl: $ZOOKEEPER_SERVERS is not UTF-8
        2
        zkctl: $ZK_HOST is not UTF-8
        2
        $ for command in status '4lw ruok'; do ZKHOSTS=$ZKCTL_CONNECT ZKCTL_CONNECT=$ZKCTL_CONNECT/$'\xe9' zkctl $command; echo $?; done
        zkctl: $ZKCTL_CONNECT is not UTF-8
        2
        zkctl: $ZKCTL_CONNECT is not UTF-8
        2
        $ zkctl ls /
        "#,
    );
}

#[test]
fn login_that_is_not_utf_8_is_refused_and_not_printed() {
    Terminal::new().shows(
        r#"
        $ ZKCTL_AUTH=$'digest:me:s\xe9cret' zkctl create /a
        zkctl: $ZKCTL_AUTH is not UTF-8
        [2]
        $ zkctl ls /
        "#,
    );
}

#[test]
fn unused_variable_need_not_be_utf_8() {
    Terminal::new().shows(
        r#"
        $ ZKCTL_CONNECT=$'\xe9' zkctl -z $ZKCTL_CONNECT ls / && ZKHOSTS=$'\xe9' zkctl ls /
        $ echo digest:me:secret >$TMP/login; ZKCTL_AUTH=$'\xe9' zkctl --auth-file $TMP/login ls /
        $ echo connect $ZKCTL_CONNECT | ZKCTL_CONNECT=$'\xe9' zkctl batch
        $ export ZKCTL_CONNECT=$'\xe9' ZKCTL_AUTH=$'\xe9'; zkctl completions bash >/dev/null && zkctl serve -- true
        zkctl: serving on [..]
        "#,
    );
}
