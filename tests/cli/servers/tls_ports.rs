//! From ZooKeeper 3.10 on, a member's line can end in `;PLAIN;SECURE` or `;;SECURE`. These tests
//! write such lines into the configuration of a standalone server.

use crate::lines::ClosedPort;
use crate::screen::Screen;
use crate::support::certificates::certificates;
use crate::support::server::{Options, Server};
use crate::terminal::Terminal;

const SET_CONFIG: &str = "ZKCTL_AUTH=digest:super:test zkctl set /zookeeper/config";

#[test]
fn ports_of_the_connect_string_decide_which_ports_are_printed() {
    let server = Server::start();
    let port = server.port();
    Terminal::on(server.connect_string()).shows(&format!(
        r"
        $ printf 'server.1=a:1:2;0.0.0.0:3;0.0.0.0:{port}\nserver.2=b:1:2;5;6\nserver.3=c:1:2;;7' | {SET_CONFIG} -
        $ zkctl config -c
        a:{port},b:6,c:7
        $ zkctl config --format '{{client}}'
        a:3
        b:5
        c:7
        $ printf 'server.1=a:1:2;{port};4\nserver.2=b:1:2;5;6\nserver.3=c:1:2;;7' | {SET_CONFIG} -
        $ zkctl config -c
        a:{port},b:5,c:7
        $ printf 'server.1=a:1:2;;{port}\nserver.2=b:1:2;5;6' | {SET_CONFIG} -
        $ zkctl config -c
        a:{port},b:6
        "
    ));
}

#[test]
#[ignore = "needs Apache's server and tmux; use scripts/test"]
fn servers_are_asked_at_their_ports_for_tls() {
    let server = Server::with(&Options::new().tls().tls_port());
    let tls = server.port();
    let closed = ClosedPort::new();
    let plain = closed.address().port();
    let options = format!("--ca {} --timeout 60s", certificates().ca.display());
    // The configuration has another name for the server than the connect string has.
    let member = format!("server.1=localhost:1:2:participant;0.0.0.0:{plain};0.0.0.0:{tls}");
    let terminal = Terminal::on(format!("zks://127.0.0.1:{tls}"));
    terminal.shows(&format!(
        "
        $ {SET_CONFIG} '{member}' {options}
        $ zkctl {options} config -c
        zks://localhost:{tls}
        $ zkctl {options} status --all --format '{{server}} {{mode}}'
        localhost:{tls} standalone
        $ zkctl {options} owner 0x12 --format '{{session_id}}'
        0x12
        $ zkctl {options} bench --each -d 10ms --format '{{server}}' | uniq
        127.0.0.1:{tls}
        "
    ));
    let screen = Screen::open(&terminal, 24, &format!("zkctl {options} ui"));
    screen.shows(&format!("...\n│localhost:{tls} [..]standalone[..]\n..."));
}
