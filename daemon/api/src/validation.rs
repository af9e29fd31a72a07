//! The errors of definitions, and the limits that keep the time to find them and the size of the response small.

use std::collections::BTreeMap;

/// Most items of a list or map in a definition. systemd needs quadratic time for arguments and variables.
pub const ITEMS_MAX: usize = 4096;

/// Marathon's error for an app with no program or with two.
pub(crate) const NO_PROGRAM: &str = "AppDefinition must either contain one of 'cmd' or 'args', and/or a 'container'.";

/// Longest text in a definition, in bytes.
const TEXT_BYTES_MAX: usize = 1 << 20;

/// Most errors that are reported together.
const ERRORS_MAX: usize = 500;

/// Longest path or message of an error, in bytes. Both may repeat the input.
const ERROR_BYTES_MAX: usize = 1024;

/// The validation errors of a document, by path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ValidationErrors {
    by_path: BTreeMap<String, Vec<String>>,
    count: usize,
}

impl ValidationErrors {
    /// Adds an error. An empty path means the document itself. After too many errors, one says that there are more.
    pub fn push(&mut self, path: &str, why: impl Into<String>) {
        let (path, why) = match self.count {
            ..ERRORS_MAX => (if path.is_empty() { "/" } else { path }, why.into()),
            ERRORS_MAX => ("/", format!("has more errors than these {ERRORS_MAX}")),
            _ => return,
        };
        self.count += 1;
        self.by_path.entry(shortened(path)).or_default().push(shortened(&why));
    }

    /// Whether there are no errors.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Whether further errors are dropped, so that reading can stop.
    pub(crate) fn is_full(&self) -> bool {
        self.count > ERRORS_MAX
    }

    /// All errors with their paths.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.by_path.iter().flat_map(|(path, errors)| errors.iter().map(move |why| (path.as_str(), why.as_str())))
    }

    /// The member `details` of an error of Marathon or Chronos.
    pub(crate) fn details(&self) -> serde_json::Value {
        self.by_path.iter().map(|(path, errors)| serde_json::json!({ "path": path, "errors": errors })).collect()
    }

    /// Whether the list or map at `path` has at most `max` items. Adds an error if not.
    pub(crate) fn check_count(&mut self, path: &str, count: usize, max: usize) -> bool {
        if count > max {
            self.push(path, format!("must have at most {max} items, and has {count}"));
        }
        count <= max
    }

    /// Whether the text at `path` is short enough. Adds an error if not.
    pub(crate) fn check_length(&mut self, path: &str, text: &str) -> bool {
        if text.len() > TEXT_BYTES_MAX {
            self.push(path, format!("must be shorter: no text in a definition may have more than {TEXT_BYTES_MAX} bytes"));
        }
        text.len() <= TEXT_BYTES_MAX
    }
}

/// Removes the middle of a long text, because the reason is often at its end.
fn shortened(text: &str) -> String {
    if text.len() <= ERROR_BYTES_MAX {
        return text.to_owned();
    }
    let kept = ERROR_BYTES_MAX / 2 - 2;
    format!("{}…{}", &text[..text.floor_char_boundary(kept)], &text[text.ceil_char_boundary(text.len() - kept)..])
}
