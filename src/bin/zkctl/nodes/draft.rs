//! Data that the user edits in a text editor, and then writes back.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempPath;
use zookeeper_blocking::{Client, Stat};

use super::input::child_stdin;
use crate::connection::existence::check_not_replaced;
use crate::failure::Failure;
use crate::signals::Signals;

pub(crate) struct Draft {
    /// The path of the node.
    pub(crate) path: String,
    /// The edited data.
    pub(crate) data: Vec<u8>,
    /// The stat of the node that was edited.
    stat: Stat,
    file: TempPath,
}

impl Draft {
    /// Starts the editor. Returns `None` if the data is the same afterwards.
    pub(crate) fn edit(
        signals: &Signals,
        path: &str,
        data: &[u8],
        stat: Stat,
    ) -> Result<Option<Self>, Failure> {
        let mut file = temporary_file(path, data)?;
        run_editor(signals, &mut file, data)?;
        let mut edited = fs::read(&file).map_err(|error| Failure::io(file.display(), error))?;
        // Editors append a final LF or CRLF, which most values do not have.
        if edited.ends_with(b"\n") && !data.ends_with(b"\n") {
            edited.pop();
            if final_cr_count(&edited) > final_cr_count(data) {
                edited.pop();
            }
        }
        let draft = Self { path: path.to_owned(), data: edited, stat, file };
        if draft.data == data { Ok(None) } else { Ok(Some(draft)) }
    }

    /// Writes the data if no other client has changed or replaced the node since.
    ///
    /// # Errors
    /// The failure comes with the path of the temporary file, which is then kept.
    pub(crate) fn write(mut self, client: &Client) -> Result<Stat, (Failure, PathBuf)> {
        let written = check_not_replaced(client, &[(self.path.clone(), self.stat)])
            .and_then(|()| Ok(client.set_data(&self.path, &self.data, self.stat.version)?));
        written.map_err(|failure| (failure, keep(&mut self.file)))
    }
}

fn final_cr_count(data: &[u8]) -> usize {
    data.iter().rev().take_while(|byte| **byte == b'\r').count()
}

/// Keeps the file if the editor fails after it has saved a change of `data`.
fn run_editor(signals: &Signals, file: &mut TempPath, data: &[u8]) -> Result<(), Failure> {
    let variable = |name| std::env::var(name).ok().filter(|editor: &String| !editor.is_empty());
    let editor = variable("VISUAL").or_else(|| variable("EDITOR")).unwrap_or_else(|| "vi".into());
    // Ctrl-C is for the editor.
    let _signals = signals.take();
    // Run the editor through a shell, because the variables may have arguments: "code --wait".
    let status = Command::new("sh")
        .args(["-c", &format!("{editor} \"$1\""), "sh"])
        .arg(&*file)
        .stdin(child_stdin())
        .status()
        .map_err(|error| Failure::io("sh", error))?;
    if status.success() {
        return Ok(());
    }
    let why = io::Error::other(format!("{status}; nothing was written"));
    if fs::read(&file).is_ok_and(|saved| saved != data) {
        // The file comes first, because `zkctl ui` cuts the end of a long message.
        return Err(Failure::io(
            format!("your text is in {}; {editor}", keep(file).display()),
            why,
        ));
    }
    Err(Failure::io(editor, why))
}

/// Returns a file that only the user may read. It gets the extension of the node's name, so that the
/// editor detects the language.
fn temporary_file(node: &str, data: &[u8]) -> Result<TempPath, Failure> {
    // Editors and their wrappers expand some characters in the name of a file.
    let is_plain = |extension: &&str| {
        extension.len() <= 32 && extension.bytes().all(|byte| byte.is_ascii_alphanumeric())
    };
    let extension = Path::new(node).extension().and_then(|extension| extension.to_str());
    let suffix = extension.filter(is_plain).map(|it| format!(".{it}")).unwrap_or_default();
    let file = tempfile::Builder::new().prefix("zkctl-").suffix(&suffix).tempfile();
    let written = file.and_then(|mut file| file.write_all(data).map(|()| file.into_temp_path()));
    written.map_err(|error| Failure::io("a temporary file", error))
}

fn keep(file: &mut TempPath) -> PathBuf {
    file.disable_cleanup(true);
    file.to_path_buf()
}
