//! Patterns of paths. `{name}` stands for one segment, `{name+}` for one or more, and `{name*}` for any number. A pattern has at most one
//! parameter of the last two forms. All other segments are literal, also `*`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// What is encoded in a segment or in a value of a query.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b':').remove(b'@');

/// Whether the decoded segments of a path match a pattern. Calls `found` with the segments of each parameter, also of a path that only
/// begins like the pattern.
pub fn matches<'a>(pattern: &str, mut path: &'a [String], mut found: impl FnMut(&'a [String])) -> bool {
    let mut parts = pattern.split('/').skip(1);
    while let Some(part) = parts.next() {
        let length = match part.as_bytes() {
            [b'{', .., b'*', b'}'] => path.len().saturating_sub(parts.clone().count()),
            [b'{', .., b'+', b'}'] => path.len().saturating_sub(parts.clone().count()).max(1),
            _ => 1,
        };
        let Some((segments, rest)) = path.split_at_checked(length) else { return false };
        if part.starts_with('{') {
            found(segments);
        } else if segments[0] != part {
            return false;
        }
        path = rest;
    }
    path.is_empty()
}

/// Appends the path that has these values for the parameters of the pattern.
pub(super) fn fill(pattern: &str, values: &[&str], path: &mut String) {
    let mut values = values.iter();
    for part in pattern.split('/').skip(1) {
        let mut push = |segment| path.extend(["/"].into_iter().chain(utf8_percent_encode(segment, RESERVED)));
        match part.starts_with('{').then(|| values.next()).flatten() {
            Some(value) if part.ends_with("+}") || part.ends_with("*}") => {
                value.split('/').filter(|segment| !segment.is_empty()).for_each(push);
            }
            Some(value) => push(value),
            None => path.extend(["/", part]),
        }
    }
}

/// Appends a parameter to the query of a path.
pub(super) fn add_to_query(name: &str, value: &str, target: &mut String) {
    const IN_QUERY: &AsciiSet = &RESERVED.remove(b'/');
    let separator = if target.contains('?') { "&" } else { "?" };
    target.extend([separator, name, "="].into_iter().chain(utf8_percent_encode(value, IN_QUERY)));
}
