//! Where the parsers of TOML and YAML read every value as text.

/// Members that contain only text. In TOML and YAML, numbers and booleans in them need no quotes, and stay as they are written.
pub(super) const TEXTS: [&str; 14] = [
    "args",
    "arguments",
    "constraints",
    "dependencies",
    "env",
    "environmentVariables",
    "files",
    "labels",
    "name",
    "notify",
    "parameters",
    "parents",
    "unit",
    "vars",
];
