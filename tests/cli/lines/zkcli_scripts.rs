//! Scripts that were written for zkCli.sh.

use crate::terminal::Terminal;

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn commands_of_zkcli_work_with_their_options() {
    Terminal::new().shows(
        r#"
        $ zkctl -server $ZKCTL_CONNECT -timeout 30000 create /a x world:anyone:cdrwa
        /a
        $ zkctl create /a/b && zkctl getAllChildrenNumber /a
        /a/b
        1
        $ zkctl getAcl -s /a | head -2
        world:anyone:cdrwa
        cZxid = 0x[..]
        $ zkctl setAcl -R /a ip:127.0.0.1:cdrwa && zkctl getAcl /a/b
        ip:127.0.0.1:cdrwa
        $ zkctl setquota -n 5 /a && zkctl setquota -B 50 /a && zkctl delquota -n /a && zkctl listquota /a
                      USED        LIMIT   HARD LIMIT
        nodes            2            -            -
        bytes            1            -           50
        $ zkctl delquota /a && zkctl listquota /a
        [1]
        $ zkctl get -w /a && zkctl get -b /a && zkctl get -x /a && zkctl set -b /a AP8= && zkctl get -x /a
        xeA==
        00000000  78                                                |x|
        00000000  00 ff                                             |..|
        $ zkctl set -s -v 1 /a z | grep dataVersion
        dataVersion = 2
        $ zkctl ls -w /a
        b
        $ timeout 1 zkctl addWatch -m PERSISTENT /a
        [124]
        $ zkctl delete -v 0 /a/b && zkctl deleteall /a -b 100 && zkctl ls /
        "#,
    );
}

#[test]
fn options_of_zkcli_may_follow_options_of_zkctl() {
    Terminal::new().shows(
        "
        $ zkctl --timeout 20s -server $ZKCTL_CONNECT create /a && zkctl create /a/b
        /a
        /a/b
        $ zkctl --no-progress -r --timeout=20s -timeout 30000 ls /a
        b
        $ zkctl --no-progress -server $ZKCTL_CONNECT rm -r /a && zkctl ls /
        ",
    );
}

#[test]
fn kafkas_name_for_the_client_configuration_is_not_a_server() {
    Terminal::new().shows(
        "
        $ cd $TMP; echo zookeeper.ssl.client.enable=false >plain; zkctl -zk-tls-config-file plain -server $ZKCTL_CONNECT create /a
        /a
        $ cd $TMP; echo zookeeper.ssl.unknown=1 >wrong; zkctl -z $ZKCTL_CONNECT ls / -zk-tls-config-file=wrong
        zkctl: [..]wrong: line 1: zookeeper.ssl.unknown: this setting is not supported
        [2]
        ",
    );
}
