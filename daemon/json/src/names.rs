//! The names of the types that reader and writer treat specially.

/// serde_json does not export it; a test fails if it changes.
pub(crate) const RAW_VALUE: &str = "$serde_json::private::RawValue";

pub(crate) const WITH_TEXT: &str = "$drover_json::WithText";
