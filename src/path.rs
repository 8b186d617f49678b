//! Functions for splitting and joining node paths, and for reading the numbers of sequential nodes.
//!
//! They work only on text, and you do not need them to validate a path, because the client does
//! that before it sends anything.
//!
//! A sequential node's name consists of a prefix that its creator chose, followed by ten digits
//! that the server appended:
//!
//! ```text
//! /app/queue / qn-      0000000017
//! └ parent ┘   └prefix┘ └sequence┘
//!              └────── name ─────┘
//! ```
//!
//! The number counts all children ever created under the parent, as a signed 32-bit integer. After
//! 2,147,483,647 it stays the same or becomes negative, so it can have eleven characters and no
//! longer tells you which node was created first. Compared as `u32`, those numbers come last.
//!
//! # Example
//!
//! ```
//! use zookeeper_blocking::path;
//!
//! let created = "/app/queue/qn-0000000017";
//! assert_eq!(path::parent(created), Some("/app/queue"));
//! assert_eq!(path::name(created), "qn-0000000017");
//! assert_eq!(path::sequence(created), Some(17));
//! assert_eq!(path::join("/app/queue", "qn-"), "/app/queue/qn-");
//! ```

/// Joins `parent` and `child`.
///
/// `child` is a name, as returned by `get_children`, or several names separated by `/`. For an
/// empty `child` the result is `parent/`, the prefix of a sequential node whose name consists of
/// the number only.
///
/// # Example
///
/// ```
/// use zookeeper_blocking::path;
///
/// assert_eq!(path::join("/", "app"), "/app");
/// assert_eq!(path::join("/app", "a/b"), "/app/a/b");
/// assert_eq!(path::join("/app/", "a"), "/app/a");
/// assert_eq!(path::join("/app", ""), "/app/");
/// ```
pub fn join(parent: &str, child: &str) -> String {
    let parent = parent.strip_suffix('/').unwrap_or(parent);
    let mut path = String::with_capacity(parent.len() + 1 + child.len());
    path.push_str(parent);
    path.push('/');
    path.push_str(child);
    path
}

/// Returns the path of the parent node, or `None` for the root and for a path without `/`.
///
/// # Example
///
/// ```
/// use zookeeper_blocking::path;
///
/// assert_eq!(path::parent("/app/a"), Some("/app"));
/// assert_eq!(path::parent("/app"), Some("/"));
/// assert_eq!(path::parent("/"), None);
/// ```
pub fn parent(path: &str) -> Option<&str> {
    match path.rsplit_once('/')? {
        ("", "") => None,
        ("", _) => Some("/"),
        (parent, _) => Some(parent),
    }
}

/// Returns the last part of the path: the name under which the parent lists the node.
///
/// The name of the root is empty.
///
/// # Example
///
/// ```
/// use zookeeper_blocking::path;
///
/// assert_eq!(path::name("/app/a"), "a");
/// assert_eq!(path::name("a"), "a");
/// assert_eq!(path::name("/"), "");
/// ```
pub fn name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// Returns the number at the end of the name of a sequential node.
///
/// Returns `None` if the text does not end in a number as the server writes it: ten digits, or a
/// minus sign followed by enough digits for at least ten characters.
///
/// A minus sign before ten digits may belong to the number or to the prefix. It is read as part of
/// the number only if no other reading is valid, or if another minus sign precedes it. The reason
/// is that negative numbers appear only after 2^31 creates under one parent, whereas prefixes like
/// `qn-` are common. If your prefix can end in two minus signs, remove it yourself.
///
/// # Example
///
/// ```
/// use zookeeper_blocking::path;
///
/// assert_eq!(path::sequence("/app/queue/qn-0000000017"), Some(17));
/// assert_eq!(path::sequence("qn-2147483647"), Some(i32::MAX));
/// assert_eq!(path::sequence("qn--2147483648"), Some(i32::MIN));
/// assert_eq!(path::sequence("qn--000000001"), Some(-1));
/// assert_eq!(path::sequence("config"), None);
/// ```
///
/// Source: ZooKeeper `PrepRequestProcessor.pRequest2TxnCreate`, which appends the parent's count of
/// creates, formatted with `%010d`.
pub fn sequence(name: &str) -> Option<i32> {
    split_sequence(name).map(|(_, sequence)| sequence)
}

/// Returns the key that sorts sequential nodes in the order in which they were created: 0, 1, …
/// 2147483647, -2147483648, … -1.
pub(crate) fn creation_order(sequence: i32) -> u32 {
    sequence as u32
}

/// Returns the part before the number of a sequential node: the path it was created with.
///
/// Returns `None` if [`sequence`] does.
///
/// # Example
///
/// ```
/// use zookeeper_blocking::path;
///
/// assert_eq!(path::sequence_prefix("/app/queue/qn-0000000017"), Some("/app/queue/qn-"));
/// assert_eq!(path::sequence_prefix("0000000017"), Some(""));
/// assert_eq!(path::sequence_prefix("config"), None);
/// ```
pub fn sequence_prefix(name: &str) -> Option<&str> {
    split_sequence(name).map(|(prefix, _)| prefix)
}

/// Checks whether the server accepts `path`, and returns the reason if it does not.
///
/// This is the check that the server makes for each write, and that every call of this client makes.
///
/// # Errors
/// The reason, such as an empty name or a forbidden character.
#[doc(alias("validatePath"))]
pub fn validate(path: &str) -> Result<(), &'static str> {
    if is_plain(path.as_bytes()) { Ok(()) } else { validate_fully(path) }
}

/// The slow path of [`validate`], which checks every rule.
fn validate_fully(path: &str) -> Result<(), &'static str> {
    if path.is_empty() {
        return Err("the path is empty");
    }
    let Some(relative) = path.strip_prefix('/') else {
        return Err("the path must start with /");
    };
    if relative.is_empty() {
        return Ok(());
    }
    if relative.ends_with('/') {
        return Err("the path must not end with /");
    }
    for name in relative.split('/') {
        match name {
            "" => return Err("a name in the path is empty"),
            "." | ".." => return Err("the path must not contain . or .. as a name"),
            _ => {}
        }
    }
    match path.chars().find(|c| is_forbidden(*c)) {
        Some('\0') => Err("the path contains the null character"),
        Some(_) => Err(FORBIDDEN_CHARACTER_MESSAGE),
        None => Ok(()),
    }
}

const FORBIDDEN_CHARACTER_MESSAGE: &str = "the path contains a character that ZooKeeper forbids";

/// If `why` is the error for a forbidden character, appends the character's code point.
pub(crate) fn append_forbidden_character(why: Box<str>, path: &str) -> Box<str> {
    match path.chars().find(|c| is_forbidden(*c)) {
        Some(c) if &*why == FORBIDDEN_CHARACTER_MESSAGE => {
            format!("{why}: U+{:04X}", u32::from(c)).into()
        }
        _ => why,
    }
}

/// Escapes the forbidden characters in `path`, for use in a message.
pub(crate) fn escaped(path: &str) -> String {
    let mut text = String::with_capacity(path.len());
    for c in path.chars() {
        if is_forbidden(c) {
            text.extend(c.escape_default());
        } else {
            text.push(c);
        }
    }
    text
}

/// The fast path of [`validate`]: whether the path is printable ASCII, and no name is empty or
/// starts with a dot. Every call runs this check, so it reads each byte only once.
fn is_plain(path: &[u8]) -> bool {
    let Some((b'/', relative)) = path.split_first() else { return false };
    let mut max_class = CLASS_ORDINARY;
    for byte in relative {
        let class = BYTE_CLASSES.get(usize::from(*byte)).copied().unwrap_or(CLASS_UNUSUAL);
        if class > max_class {
            return false;
        }
        max_class = if class == CLASS_SLASH { CLASS_ORDINARY } else { CLASS_SLASH };
    }
    max_class != CLASS_ORDINARY || relative.is_empty()
}

// The classes of bytes, from the least to the most restricted. A name must start with
// `CLASS_ORDINARY`.
const CLASS_ORDINARY: u8 = 0;
const CLASS_DOT: u8 = 1;
const CLASS_SLASH: u8 = 2;
const CLASS_UNUSUAL: u8 = 3;

/// The class of each byte.
#[allow(clippy::indexing_slicing, reason = "evaluated at compile time, where it would fail")]
const BYTE_CLASSES: [u8; 256] = {
    let mut classes = [CLASS_UNUSUAL; 256];
    let mut byte = b' ';
    while byte <= b'~' {
        classes[byte as usize] = match byte {
            b'/' => CLASS_SLASH,
            b'.' => CLASS_DOT,
            _ => CLASS_ORDINARY,
        };
        byte += 1;
    }
    classes
};

/// Checks whether the server accepts `path` for a sequential node, and returns the reason if it
/// does not.
///
/// The number counts as part of the last name, so `/queue/` and `/queue/..` are valid.
///
/// Source: ZooKeeper `PathUtils.validatePath(path, isSequential)`.
pub(crate) fn validate_sequential(path: &str) -> Result<(), &'static str> {
    if path.is_empty() {
        return Err("the path is empty");
    }
    if is_plain(path.as_bytes()) {
        return Ok(());
    }
    validate(&format!("{path}1"))
}

/// Parses text that consists of a sequence number only.
///
/// Accepts exactly what Java's `String.format("%010d", i)` produces: the sign is one of the ten
/// characters, and numbers from -1000000000 down need eleven.
pub(crate) fn parse_sequence(text: &str) -> Option<i32> {
    let digits = text.strip_prefix('-');
    let all_digits = digits.unwrap_or(text).bytes().all(|b| b.is_ascii_digit());
    if !all_digits || !(10..=11).contains(&text.len()) {
        return None;
    }
    let sequence: i32 = text.parse().ok()?;
    // `-000000000` and `-0999999999` are numbers too, but the server never writes them.
    let is_canonical = match text.len() {
        11 => sequence <= -1_000_000_000,
        _ => (sequence < 0) == digits.is_some(),
    };
    if is_canonical { Some(sequence) } else { None }
}

/// Returns each way to split a name into a prefix and a sequence number: first with a number of ten
/// characters, then with a number of eleven.
///
/// A caller that knows the prefix can tell which split is right.
pub(crate) fn sequence_splits(name: &str) -> impl Iterator<Item = (&str, i32)> {
    [10, 11].into_iter().filter_map(move |len| {
        let (prefix, digits) = name.split_at_checked(name.len().checked_sub(len)?)?;
        Some((prefix, parse_sequence(digits)?))
    })
}

fn split_sequence(name: &str) -> Option<(&str, i32)> {
    let mut cuts = sequence_splits(name);
    let first = cuts.next()?;
    match cuts.next() {
        Some(signed) if signed.0.ends_with('-') => Some(signed),
        _ => Some(first),
    }
}

/// Whether ZooKeeper forbids `c` in a path. The server checks UTF-16 units and forbids the
/// surrogates U+D800 to U+DFFF, so it forbids all characters above U+FFFF.
fn is_forbidden(c: char) -> bool {
    matches!(
        c,
        '\0'..='\u{1f}'
            | '\u{7f}'..='\u{9f}'
            | '\u{e000}'..='\u{f8ff}'
            | '\u{fff0}'..='\u{ffff}'
            | '\u{10000}'..
    )
}

#[cfg(test)]
mod tests;
