//! Users' texts as words of HAProxy's configuration.

/// One word. HAProxy interprets nothing between single quotes.
pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// One word where HAProxy expects a log format.
pub(super) fn literal(text: &str) -> String {
    quoted(&text.replace('%', "%%"))
}
