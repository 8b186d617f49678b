//! Takes the words that may be passwords out of clap's errors, which quote them.

use std::ffi::OsStr;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::data::has_port;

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
    if may_be_secret && word.contains(':') && !has_port(&word) {
        error.insert(kind, ContextValue::String(up_to_colon(&word)));
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Returns a word without what follows its first colon.
pub(crate) fn up_to_colon(word: &str) -> String {
    word.split_once(':').map_or_else(|| word.to_owned(), |(start, _)| format!("{start}:..."))
}
