//! The completion protocol of each shell, and the quoting that keeps a shell from interpreting the
//! candidates.
//!
//! zsh, fish and elvish quote the text that they insert. bash and PowerShell insert it unquoted.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::Path;

use clap::Command;
use clap_complete::engine::complete;
use clap_complete::env::{Bash, Elvish, EnvCompleter, Fish, Powershell, Shells, Zsh};

use super::rejoin_words;
use super::typed::{PartialLine, is_plain};
use crate::text::escape::is_control;

pub(crate) const SHELLS: Shells<'static> = Shells(&[
    &ShellAdapter::Bash,
    &Elvish,
    &ShellAdapter::Fish,
    &ShellAdapter::Powershell,
    &ShellAdapter::Zsh,
]);

/// The shells for which the adapter of `clap_complete` is not enough.
enum ShellAdapter {
    Bash,
    Fish,
    Powershell,
    Zsh,
}

impl ShellAdapter {
    fn adapter(&self) -> &'static dyn EnvCompleter {
        match self {
            Self::Bash => &Bash,
            Self::Fish => &Fish,
            Self::Powershell => &Powershell,
            Self::Zsh => &Zsh,
        }
    }
}

impl EnvCompleter for ShellAdapter {
    fn name(&self) -> &'static str {
        self.adapter().name()
    }

    fn is(&self, name: &str) -> bool {
        self.adapter().is(name)
    }

    fn write_registration(
        &self,
        variable: &str,
        name: &str,
        bin: &str,
        completer: &str,
        to: &mut dyn Write,
    ) -> io::Result<()> {
        let Self::Bash = self else {
            return self.adapter().write_registration(variable, name, bin, completer, to);
        };
        let completer = shlex::try_quote(completer).map_err(io::Error::other)?;
        to.write_all(include_str!("zkctl.bash").replace("COMPLETER", &completer).as_bytes())
    }

    fn write_complete(
        &self,
        command: &mut Command,
        mut words: Vec<OsString>,
        directory: Option<&Path>,
        to: &mut dyn Write,
    ) -> io::Result<()> {
        let unquote =
            |word: &mut OsString| *word = PartialLine::new(&word.to_string_lossy()).word.into();
        match self {
            Self::Bash => return complete_bash(command, words, directory, to),
            Self::Powershell => return complete_powershell(command, words, directory, to),
            Self::Fish => words.last_mut().into_iter().for_each(unquote),
            Self::Zsh => words.iter_mut().for_each(unquote),
        }
        self.adapter().write_complete(command, words, directory, to)
    }
}

/// bash replaces only the end of a word: what follows a colon or an open quote.
fn complete_bash(
    command: &mut Command,
    words: Vec<OsString>,
    directory: Option<&Path>,
    to: &mut dyn Write,
) -> io::Result<()> {
    let end = words.last().and_then(|end| end.to_str()).unwrap_or_default().to_owned();
    let line = std::env::var("_ZKCTL_LINE").ok().filter(|line| !line.is_empty());
    let line = line.unwrap_or_else(|| rejoin_words(words).join(" "));
    let typed = PartialLine::new(&line);
    if typed.expands || !line.ends_with(&end) {
        return Ok(());
    }
    for candidate in candidates(command, &typed, directory) {
        let Some(mut text) = typed.complete(&end, &candidate) else { continue };
        if let Some(quote) = typed.quote {
            // Readline mistakes a leading quote for the open quote, and adds no closing quote after
            // a trailing quote. So both are doubled.
            if text.ends_with(quote) {
                text.push(quote);
            }
            if text.starts_with(quote) {
                text.insert(0, quote);
            }
        }
        writeln!(to, "{text}")?;
    }
    Ok(())
}

/// Leaves out the candidates that would need quotes.
fn complete_powershell(
    command: &mut Command,
    words: Vec<OsString>,
    directory: Option<&Path>,
    to: &mut dyn Write,
) -> io::Result<()> {
    let mut all = Vec::new();
    Powershell.write_complete(command, words, directory, &mut all)?;
    // The help follows after a tab.
    let is_offered = |line: &&str| line.chars().take_while(|ch| *ch != '\t').all(is_plain);
    let all = String::from_utf8_lossy(&all);
    all.lines().filter(is_offered).try_for_each(|line| writeln!(to, "{line}"))
}

/// Returns what the last word could be, without quotes. Control characters cannot be typed.
pub(crate) fn candidates(
    command: &mut Command,
    typed: &PartialLine,
    directory: Option<&Path>,
) -> Vec<String> {
    let words = typed.before.iter().chain([&typed.word]).map(Into::into).collect();
    let found = complete(command, words, typed.before.len(), directory).unwrap_or_default();
    let found = found.iter().filter_map(|candidate| candidate.get_value().to_str());
    found.filter(|value| !value.contains(is_control)).map(str::to_owned).collect()
}
