//! Splits DER into its elements. The crate `der` comes only with the feature `keystore`.

/// A value in DER.
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    pub(super) content: &'a [u8],
}

/// Returns the elements of the sequence at the start of `bytes`.
pub(super) fn sequence(bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    elements(split_element(bytes)?.0.content)
}

/// Returns the elements that follow each other in `bytes`.
fn elements(mut bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let (element, rest) = split_element(bytes)?;
        all.push(element);
        bytes = rest;
    }
    Some(all)
}

/// Returns the first element, and the bytes after it. Like a file, an element is below 16 MiB.
pub(super) fn split_element(bytes: &[u8]) -> Option<(Element<'_>, &[u8])> {
    let (&[tag, first], rest) = bytes.split_first_chunk()?;
    let (len, rest) = match first.checked_sub(0x80) {
        None => (first.into(), rest),
        Some(count @ 1..=3) => {
            let (digits, rest) = rest.split_at_checked(count.into())?;
            (digits.iter().fold(0, |len, &digit| (len << 8) | usize::from(digit)), rest)
        }
        Some(_) => return None,
    };
    let (content, rest) = rest.split_at_checked(len)?;
    Some((Element { tag, content }, rest))
}

/// Returns the id and the value of each extension of a certificate or of a revocation list.
/// `field` is the content of the tagged field that has them.
pub(super) fn extensions(field: &[u8]) -> Option<Vec<(&[u8], &[u8])>> {
    let mut all = Vec::new();
    for extension in sequence(field)? {
        let parts = elements(extension.content)?;
        let [id, .., value] = parts.as_slice() else { return None };
        all.push((id.content, value.content));
    }
    Some(all)
}
