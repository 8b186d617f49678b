//! Changes as lines, for `diff` and for dry runs.

use serde::Serialize;

use super::{Change, place};
use crate::acl::AclList;
use crate::context::Context;
use crate::failure::Failure;
use crate::output::{AnsiColor, shortened};

#[derive(Serialize)]
struct Difference {
    path: String,
    change: &'static str,
    /// What differs, if both subtrees have the node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<&'static str>,
}

/// Prints `- path` for what is only in the first subtree, `+ path` for what is only in the second,
/// and `~ path` for what differs. With `values`, what differs follows in the lines below.
pub(crate) fn print(
    context: &Context,
    root: &str,
    change: &Change,
    values: bool,
) -> Result<(), Failure> {
    let (sign, color, name, record) = match change {
        Change::Both(one, other) if one.is_like(other) => return Ok(()),
        Change::LeftOut(_) | Change::Occupied(_) => return Ok(()),
        Change::OnlyFirst(record) => ("-", AnsiColor::Red, "removed", record),
        Change::OnlySecond(record) => ("+", AnsiColor::Green, "added", record),
        Change::Both(record, _) => ("~", AnsiColor::Yellow, "changed", record),
    };
    let path = place(root, &record.path);
    let mut text = context.output.paint(color, format_args!("{sign} {path}"));
    let mut fields = Vec::new();
    if let Change::Both(before, after) = change {
        let mut differing = Vec::new();
        if before.bytes() != after.bytes() {
            differing.push(("data", shortened(before.bytes()), shortened(after.bytes())));
        }
        if before.acl != after.acl {
            differing.push(("acl", AclList::text(&before.acl), AclList::text(&after.acl)));
        }
        for (field, before, after) in differing {
            fields.push(field);
            if values {
                text += &format!("\n    - {before}\n    + {after}");
            }
        }
        if !values {
            text += &format!(" ({})", fields.join(", "));
        }
    }
    context.output.record(&Difference { path, change: name, fields }, text)
}
