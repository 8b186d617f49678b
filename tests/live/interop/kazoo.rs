//! Starts Kazoo in a process of its own; see `driver.py`.

use std::ops::Deref;
use std::path::Path;
use std::process::Command;

use crate::fixtures::clients::patience;
use crate::interop::driven::Driven;
use crate::interop::session;

/// A Python process with one Kazoo client. Killed (-9) when dropped.
pub(crate) struct Kazoo {
    process: Driven,
    connect: String,
}

impl Kazoo {
    #[track_caller]
    pub(crate) fn start(connect: &str) -> Self {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let python = root.join(".zk/kazoo/bin/python");
        assert!(python.exists(), "no {}: scripts/install-needs --tests makes it", python.display());
        let mut command = Command::new(python);
        // Its deprecation warnings are its own business.
        command.args(["-W", "ignore"]).arg(root.join("tests/live/interop/driver.py"));
        command.arg(connect);
        Self { process: Driven::start(command, 3 * patience()), connect: connect.to_owned() }
    }

    /// Kills the process (-9), and ends its session.
    #[track_caller]
    pub(crate) fn kill(&mut self) {
        let own = session::parse(&self.ask(&["session"]));
        self.process.kill();
        session::end(&self.connect, &own);
    }
}

impl Deref for Kazoo {
    type Target = Driven;

    fn deref(&self) -> &Driven {
        &self.process
    }
}
