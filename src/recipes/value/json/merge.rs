//! Keeps the members of stored JSON that the program's type does not know.
//!
//! There are three texts: the *stored* one, and the encodings of its value *before* and *after* the
//! change. A stored member that is missing before the change is a candidate. It may still be known,
//! as an alias or as a default that is left out. So it counts as unknown only if the decoded value
//! stays the same when the member holds something else. Unknown members are copied as text.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::Value;
use serde_json::value::RawValue;

/// Decodes a text as the program's type, and encodes it again.
pub(super) type Recode<'a> = &'a dyn Fn(&str) -> Result<String, String>;

/// Returns `after`, with the unknown members of `stored`.
pub(super) fn merge(stored: &str, after: String, recode: Recode<'_>) -> Result<String, String> {
    let before = recode(stored)?;
    if before == stored {
        return Ok(after);
    }
    // The parser limits the depth, and with it the recursion below.
    let value = unordered(&before).ok_or("the stored value is nested too deeply; use `set`")?;
    let mut candidates = Vec::new();
    compare(stored, &before, &after, &mut candidates);
    if candidates.is_empty() {
        return Ok(after);
    }
    let mut probe = Probe { stored, recode, value, budget: MAX_PROBED_BYTES };
    let mut edits = Vec::new();
    for member in probe.find_unknown(&candidates)? {
        edits.push(match member.place {
            Place::Object(object) => {
                let end = span(&after, object).end - 1;
                (end..end, format!(",{}:{}", Value::from(member.name), member.value))
            }
            Place::SameArray { stored, after: array } => (span(&after, array), stored.to_owned()),
            Place::Nowhere => return Err(format!("the change would drop a member that {ADVICE}")),
        });
    }
    if edits.is_empty() {
        return Ok(after);
    }
    let merged = splice(&after, edits);
    if recode(&merged).ok().map(|text| unordered(&text)) != Some(unordered(&recode(&after)?)) {
        return Err(format!("the new value conflicts with a member that {ADVICE}"));
    }
    Ok(merged)
}

const ADVICE: &str = "this program does not know; `set` would drop all such members";

/// A stored member that the type may not know.
#[derive(Clone)]
struct Candidate<'a> {
    name: String,
    value: &'a str,
    place: Place<'a>,
}

/// Where an unknown member goes in the text after the change.
#[derive(Clone, Copy)]
enum Place<'a> {
    Object(&'a str),
    /// The array has at most grown at its end. Its old elements are copied together, because a set may
    /// have sorted them.
    SameArray {
        stored: &'a str,
        after: &'a str,
    },
    /// It is in an array that has changed, or below a member that is not written again.
    Nowhere,
}

/// Adds the candidates in one part of the three texts.
fn compare<'a>(stored: &'a str, before: &str, after: &'a str, found: &mut Vec<Candidate<'a>>) {
    let (Some(stored_members), Some(before_members)) = (members(stored), members(before)) else {
        if after.starts_with('[') {
            collect(stored, Some(before), place_in_array(stored, before, after), found);
        }
        return;
    };
    // Unknown members go with a parent that the change has removed.
    let Some(after_members) = members(after) else { return };
    for (name, value) in stored_members {
        match (before_members.get(&name), after_members.get(&name)) {
            (Some(before), Some(after)) => compare(value.get(), before.get(), after.get(), found),
            // It was a default that is left out.
            (None, Some(after)) => compare(value.get(), "{}", after.get(), found),
            (None, None) => {
                found.push(Candidate { name, value: value.get(), place: Place::Object(after) })
            }
            (Some(_), None) => {}
        }
    }
}

fn place_in_array<'a>(stored: &'a str, before: &str, after: &'a str) -> Place<'a> {
    let (old, new) = (elements(before), elements(after));
    let is_same =
        |(a, b): (&&RawValue, &&RawValue)| a.get() == b.get() || parse(a.get()) == parse(b.get());
    let last_kept = old.len().checked_sub(1).and_then(|index| new.get(index));
    match (stored.trim_end().strip_suffix(']'), last_kept) {
        (Some(stored), Some(last)) if old.iter().zip(&new).all(is_same) => {
            Place::SameArray { stored, after: &after[..span(after, last.get()).end] }
        }
        _ => Place::Nowhere,
    }
}

/// Adds the members in `stored` that `before` lacks, at any depth. They all get this `place`.
fn collect<'a>(
    stored: &'a str,
    before: Option<&str>,
    place: Place<'a>,
    found: &mut Vec<Candidate<'a>>,
) {
    let known = before.and_then(members).unwrap_or_default();
    for (name, value) in members(stored).unwrap_or_default() {
        match known.get(&name) {
            Some(before) => collect(value.get(), Some(before.get()), place, found),
            None => found.push(Candidate { name, value: value.get(), place }),
        }
    }
    let known = before.map(elements).unwrap_or_default();
    for (index, element) in elements(stored).into_iter().enumerate() {
        collect(element.get(), known.get(index).map(|it| it.get()), place, found);
    }
}

/// Finds out which members the type ignores.
struct Probe<'a> {
    stored: &'a str,
    recode: Recode<'a>,
    value: Value,
    /// How many more bytes may be decoded.
    budget: usize,
}

impl<'a> Probe<'a> {
    /// Usually all candidates are unknown, which takes one attempt. Otherwise this bisects.
    fn find_unknown(&mut self, candidates: &[Candidate<'a>]) -> Result<Vec<Candidate<'a>>, String> {
        if candidates.is_empty() || self.are_ignored(candidates)? {
            return Ok(candidates.to_vec());
        }
        if let [known] = candidates {
            let place = match known.place {
                Place::Object(_) => Place::Nowhere,
                place => place,
            };
            let mut inner = Vec::new();
            collect(known.value, None, place, &mut inner);
            return self.find_unknown(&inner);
        }
        let (first, second) = candidates.split_at(candidates.len() / 2);
        Ok([self.find_unknown(first)?, self.find_unknown(second)?].concat())
    }

    fn are_ignored(&mut self, candidates: &[Candidate<'_>]) -> Result<bool, String> {
        let too_many = "too many members are aliases or defaults that are left out; use `set`";
        self.budget = self.budget.checked_sub(self.stored.len()).ok_or(too_many)?;
        let wrong = |it: &Candidate<'_>| (span(self.stored, it.value), WRONG_VALUE.to_owned());
        let changed = splice(self.stored, candidates.iter().map(wrong).collect());
        Ok((self.recode)(&changed).is_ok_and(|text| unordered(&text).as_ref() == Some(&self.value)))
    }
}

/// Hardly any type accepts this, and none takes it for its default.
const WRONG_VALUE: &str = r#"[{"":[]}]"#;

/// Bounds the time of one merge to seconds.
const MAX_PROBED_BYTES: usize = 64 << 20;

fn members(text: &str) -> Option<BTreeMap<String, &RawValue>> {
    if text.trim_start().starts_with('{') { serde_json::from_str(text).ok() } else { None }
}

fn elements(text: &str) -> Vec<&RawValue> {
    let is_array = text.trim_start().starts_with('[');
    if is_array { serde_json::from_str(text).unwrap_or_default() } else { Vec::new() }
}

fn parse(text: &str) -> Option<Value> {
    serde_json::from_str(text).ok()
}

/// Parses `text` and sorts it, because hash sets and hash maps are written in any order.
fn unordered(text: &str) -> Option<Value> {
    fn sort(value: &mut Value) {
        match value {
            Value::Array(elements) => {
                elements.iter_mut().for_each(sort);
                elements.sort_by_cached_key(Value::to_string);
            }
            Value::Object(members) => {
                members.values_mut().for_each(sort);
                members.sort_keys();
            }
            _ => {}
        }
    }
    let mut value = parse(text)?;
    sort(&mut value);
    Some(value)
}

/// Returns the position of `part`, which is a slice of `whole`.
fn span(whole: &str, part: &str) -> Range<usize> {
    let start = part.as_ptr().addr() - whole.as_ptr().addr();
    start..start + part.len()
}

/// Replaces these ranges of `text`, which are equal or disjoint.
fn splice(text: &str, mut edits: Vec<(Range<usize>, String)>) -> String {
    edits.sort_by_key(|(range, _)| range.start);
    let mut result = String::new();
    let mut copied = 0;
    for (range, new) in edits {
        let Some(unchanged) = text.get(copied..range.start) else { continue };
        result += unchanged;
        // The first member of an object has no comma before it.
        result += new.strip_prefix(',').filter(|_| result.ends_with('{')).unwrap_or(&new);
        copied = range.end;
    }
    result + text.get(copied..).unwrap_or_default()
}
