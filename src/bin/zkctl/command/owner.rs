use clap::Args;
use serde::Serialize;
use zookeeper_blocking::{Stat, path};

use crate::context::Context;
use crate::failure::{Failure, NO};
use crate::output::{Hex, Row, or_dash, parse_id, shortened};
use crate::servers::{AdminArgs, Connection, Server, query_each};

/// Show who holds a lock or an ephemeral node: the session, and where its client connects from
///
/// For a lock or another node that is not ephemeral, these are the owners of its ephemeral
/// children, the oldest first. So the holder of a lock comes first (the holders, if it is shared),
/// and those who wait follow. ADDRESS is `-` if the client has no connection just now. DATA is what
/// the client says about itself. When a client asked for the lock is the ctime of its node; see
/// `zkctl stat`. Exits with 1 if there is no ephemeral node.
#[derive(Args, Debug)]
pub(crate) struct Owner {
    /// The node, or the id of a session
    path: String,

    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Serialize, Default)]
struct Line {
    path: Option<String>,
    session_id: Hex,
    address: Option<String>,
    server: Option<String>,
    data: Option<String>,
}

impl Owner {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let mut lines = match parse_id(&self.path) {
            Ok(id) if self.path.starts_with("0x") => {
                vec![Line { session_id: Hex(id), ..Line::default() }]
            }
            _ => ephemeral(context, &context.path(&self.path))?,
        };
        if lines.is_empty() {
            let why = format!("{}: nobody: there is no ephemeral node", self.path);
            return Err(Failure::Refused { code: NO, why });
        }
        // The client may be connected to a server that the connect string does not name.
        let mut queried = Server::connected(context);
        let mut refusals = self.find(&queried, &mut lines);
        if lines.iter().any(|line| line.address.is_none()) {
            if let Ok(mut others) = Server::configured(context) {
                others.retain(|server| queried.iter().all(|before| before.name != server.name));
                refusals.extend(self.find(&others, &mut lines));
                queried.extend(others);
            }
        }
        let is_found = lines.iter().all(|line| line.address.is_some());
        context.output.table(["PATH", "SESSION", "ADDRESS", "SERVER", "DATA"], &lines)?;
        if is_found { Ok(()) } else { refusals.iter().try_for_each(|why| context.report(why)) }
    }

    /// Asks servers for the addresses that are still missing.
    fn find(&self, servers: &[Server], lines: &mut [Line]) -> Vec<Failure> {
        let mut refusals = Vec::new();
        let answers = query_each(servers, |server| Connection::all(server, self.admin));
        for (server, answer) in servers.iter().zip(answers) {
            let connections = match answer {
                Ok(connections) => connections,
                Err(refusal) => {
                    refusals.push(refusal);
                    continue;
                }
            };
            for line in lines.iter_mut() {
                let of_line = |connection: &&Connection| connection.session_id == line.session_id.0;
                if let Some(connection) = connections.iter().find(of_line) {
                    line.address = Some(connection.client.clone());
                    line.server = Some(server.name.clone());
                }
            }
        }
        refusals
    }
}

/// The node if it is ephemeral, and otherwise those of its children that are, the oldest first.
fn ephemeral(context: &Context, path: &str) -> Result<Vec<Line>, Failure> {
    let client = context.client()?;
    let (names, stat) = client.get_children_with_stat(path)?;
    let paths = if stat.is_ephemeral() {
        vec![path.to_owned()]
    } else {
        names.iter().map(|name| path::join(path, name)).collect()
    };
    let read = client.get_many(&paths)?;
    let mut found = Vec::new();
    for (path, read) in paths.into_iter().zip(read) {
        match read {
            Ok((data, stat)) if stat.is_ephemeral() => found.push((stat.czxid, path, data, stat)),
            Ok(_) => {}
            // It was deleted meanwhile.
            Err(error) if error.is_no_node() => {}
            Err(error) => context.report(&error.into())?,
        }
    }
    found.sort_unstable_by_key(|(czxid, ..)| *czxid);
    let line = |(_, path, data, stat): (i64, String, Vec<u8>, Stat)| Line {
        path: Some(path),
        session_id: Hex(stat.ephemeral_owner),
        data: Some(String::from_utf8_lossy(&data).into_owned()),
        ..Line::default()
    };
    Ok(found.into_iter().map(line).collect())
}

impl Row<5> for Line {
    fn cells(&self) -> [String; 5] {
        [
            or_dash(self.path.as_ref()),
            self.session_id.to_string(),
            or_dash(self.address.as_ref()),
            or_dash(self.server.as_ref()),
            or_dash(self.data.as_ref().map(|data| shortened(data.as_bytes()))),
        ]
    }
}
