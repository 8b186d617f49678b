//! Files as people save them, the reach of profiles, and the nodes that servers interpret.

mod files;
mod pipes;
mod profiles;
mod stores;
mod system_nodes;

use std::fs;
use std::sync::OnceLock;

use crate::support::certificates::certificates;
use crate::support::server::{Options, Server};
use crate::terminal::Terminal;

/// A terminal for a server with logins, whose port takes both plain connections and TLS with a
/// client certificate. `$TMP` has the files `ca`, `cert`, `key`, `both`, `auth` and `jaas`.
fn secured() -> Terminal {
    static SERVER: OnceLock<Server> = OnceLock::new();
    let server = SERVER.get_or_init(|| Server::with(&Options::new().mtls().sasl()));
    let terminal = Terminal::on(server.connect_string());
    let (ca, client) = (&certificates().ca, &certificates().client);
    for (name, file) in
        [("ca", ca), ("cert", &client.certificate), ("key", &client.key), ("both", &client.both)]
    {
        write(&terminal, name, fs::read(file).expect("a file"));
    }
    write(&terminal, "auth", "digest:me:secret\n");
    let module = "a.DigestLoginModule required\nusername=bob password=\"bob-secret\"";
    write(&terminal, "jaas", format!("// Bob's\nClient {{\n{module};\n}};\n"));
    terminal
}

fn write(terminal: &Terminal, name: &str, content: impl AsRef<[u8]>) {
    let file = terminal.directory.join(name);
    fs::create_dir_all(file.parent().expect("a directory")).expect("our own directory");
    fs::write(file, content).expect("our own directory");
}

/// Runs a line with `$TMP` as the home and the working directory, and returns what it prints. In
/// the line, `$OTHER` is another name of the server.
fn run(terminal: &Terminal, line: &str) -> String {
    let line = format!(
        "exec 2>&1; cd $TMP; export HOME=$TMP; OTHER=localhost:${{ZKCTL_CONNECT##*:}}; {line}"
    );
    String::from_utf8_lossy(&terminal.command(&line).output().expect("a shell").stdout).into()
}

/// Returns the identities that a line with `whoami` prints, without the address, and its messages.
fn identities(terminal: &Terminal, line: &str) -> String {
    let shown = run(terminal, line);
    let mut lines: Vec<_> = shown.lines().filter(|line| !line.starts_with("ip:")).collect();
    lines.sort_unstable();
    lines.join(" ")
}

const CONFIG: &str = ".config/zkctl/config.toml";
