//! Takes the words that may be passwords out of the errors that quote them.

use std::ffi::OsStr;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::connect_string::has_port;

pub(crate) fn without_secrets(mut error: clap::Error, words: &[impl AsRef<OsStr>]) -> clap::Error {
    let is_login = words.iter().any(|word| word.as_ref() == "addauth");
    if is_login && error.kind() == ErrorKind::UnknownArgument {
        let why = "addauth takes a scheme and one word, as in `addauth digest USER:PASSWORD`\n";
        return clap::Error::raw(error.kind(), why);
    }
    let text = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let (kind, may_be_secret) = match error.kind() {
        ErrorKind::InvalidSubcommand => (ContextKind::InvalidSubcommand, true),
        ErrorKind::UnknownArgument => (ContextKind::InvalidArg, true),
        _ => {
            let value = text(ContextKind::InvalidValue);
            let has_scheme = ["auth:", "digest:", "sasl:"].iter().any(|it| value.contains(it));
            (ContextKind::InvalidValue, has_scheme || text(ContextKind::InvalidArg).contains("ACL"))
        }
    };
    let word = text(kind);
    let shown = without_password(&word);
    if may_be_secret && shown != word {
        error.insert(kind, ContextValue::String(shown));
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Returns a misplaced word as an error may quote it. It may be a login, as in `digest:USER:WORD`.
pub(crate) fn without_password(word: &str) -> String {
    if has_port(word) { word.to_owned() } else { up_to_colon(word) }
}

/// Returns a word without what follows its first colon.
pub(crate) fn up_to_colon(word: &str) -> String {
    word.split_once(':').map_or_else(|| word.to_owned(), |(start, _)| format!("{start}:..."))
}
