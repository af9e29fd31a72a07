//! How a failed check is reported.

/// A violated invariant: its name, and details.
pub(crate) type Violation = (&'static str, String);
