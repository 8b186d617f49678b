//! A real terminal for full-screen programs. A test sends keys and compares the whole screen.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use snapbox::{Assert, Data};

use crate::support::server::Ward;
use crate::support::wait::{eventually, scaled};
use crate::terminal::{Terminal, indented_once};

/// How long a test waits for the screen. Only a failing test waits for all of it.
const PATIENCE: Duration = Duration::from_secs(60);

/// A window of tmux with one program in it.
pub(crate) struct Screen<'a> {
    terminal: &'a Terminal,
    socket: String,
    _server: Ward,
}

impl<'a> Screen<'a> {
    /// Runs a command in a window of 100 columns.
    pub(crate) fn open(terminal: &'a Terminal, lines: u16, command: &str) -> Self {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let socket = format!("zkctl-test-{}-{number}", std::process::id());
        let mut server = terminal.command("exec tmux -u -f /dev/null -L \"$0\" -D");
        server.arg(&socket).env("LC_ALL", "C.UTF-8").stdout(Stdio::null());
        let screen = Self { terminal, socket, _server: Ward::start(&mut server) };
        let size = format!("new-session -d -x 100 -y {lines}");
        eventually("tmux has started", PATIENCE, || {
            let started = screen.tmux(&size).arg(command).output().expect("tmux");
            started.status.success()
        });
        screen
    }

    /// Presses keys by their names in tmux, such as `Up` or `C-c`; other words are typed as they
    /// are.
    pub(crate) fn press(&self, keys: &str) {
        let status = self.tmux("send-keys").args(keys.split(' ')).status();
        assert!(status.expect("tmux").success(), "{keys}");
    }

    /// Types a line into a shell, and waits for its next prompt. The line must be a new one.
    #[track_caller]
    pub(crate) fn run(&self, line: &str) {
        self.type_line(line);
        self.wait_for_prompt_after(&format!("> {line}"));
    }

    /// Pastes lines into a shell as one block, presses Enter, and waits for the next prompt. The
    /// last line must be a new one.
    #[track_caller]
    pub(crate) fn paste(&self, lines: &[&str]) {
        self.paste_text(&lines.join("\n"));
        self.press("Enter");
        self.wait_for_prompt_after(lines.last().expect("a line"));
    }

    /// Pastes text. It is marked as a paste if the program has turned bracketed paste on.
    pub(crate) fn paste_text(&self, text: &str) {
        // tmux takes no long text as an argument.
        let file = self.terminal.directory.join(&self.socket);
        fs::write(&file, text).expect("our own directory");
        assert!(self.tmux("load-buffer").arg(file).status().expect("tmux").success());
        assert!(self.tmux("paste-buffer -p").status().expect("tmux").success());
    }

    #[track_caller]
    fn wait_for_prompt_after(&self, input: &str) {
        eventually(&format!("{input} has ended"), PATIENCE, || {
            let text = self.text();
            let mut lines = text.trim_end().lines().rev();
            lines.next().is_some_and(|prompt| prompt.ends_with('>'))
                && lines.any(|before| before.ends_with(input))
        });
    }

    /// Types a line, and Enter.
    pub(crate) fn type_line(&self, line: &str) {
        self.type_text(line);
        self.press("Enter");
    }

    /// Types text as it is.
    pub(crate) fn type_text(&self, text: &str) {
        let status = self.tmux("send-keys -l --").arg(text).status();
        assert!(status.expect("tmux").success(), "{text}");
    }

    /// Waits until the screen is like this, and fails with the difference if it does not become so.
    /// The wildcards are those of [`Terminal::shows`].
    #[track_caller]
    pub(crate) fn shows(&self, expected: &str) {
        let expected = indented_once(expected);
        let deadline = Instant::now() + scaled(PATIENCE);
        let assert = Assert::new().normalize_paths(false);
        loop {
            let actual = self.text();
            let compared = assert.try_eq(None, Data::text(&actual), Data::text(&expected));
            if compared.is_ok() {
                return;
            }
            if Instant::now() > deadline {
                return assert.eq(actual, expected);
            }
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Waits until this is somewhere on the screen.
    #[track_caller]
    pub(crate) fn shows_part(&self, part: &str) {
        let deadline = Instant::now() + scaled(PATIENCE);
        while !self.text().contains(part) {
            assert!(Instant::now() < deadline, "{part:?} is not on the screen:\n{}", self.text());
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// What is on the screen now.
    fn text(&self) -> String {
        let output = self.tmux("capture-pane -p").output().expect("tmux");
        let text = String::from_utf8_lossy(&output.stdout).replace('\u{a0}', " ");
        format!("{}\n", text.trim_end())
    }

    /// The same, with the codes for colours. `\x1b` is written as `^`.
    pub(crate) fn colors(&self) -> String {
        let output = self.tmux("capture-pane -p -e").output().expect("tmux");
        String::from_utf8_lossy(&output.stdout).replace('\x1b', "^")
    }

    fn tmux(&self, words: &str) -> Command {
        let mut command = self.terminal.command("tmux -N -L \"$0\" \"$@\"");
        command.arg(&self.socket).args(words.split(' ')).stderr(Stdio::null());
        command
    }
}
