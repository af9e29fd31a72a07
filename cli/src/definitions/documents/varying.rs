//! What the variables of files do to the names of their definitions. It tells one copy of the files from another.

use std::collections::{BTreeMap, BTreeSet};

/// The definitions of the files with variables. Their keys are as in a plan: only the id of an app begins with a slash.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Varying {
    /// Those whose id or name contains variables.
    pub(crate) names: BTreeMap<String, Pattern>,
    /// The others, each with the variables that it uses.
    pub(crate) shared: BTreeMap<String, BTreeSet<String>>,
    /// The variables that are in an id or a name, with their values.
    pub(crate) naming: BTreeMap<String, String>,
    /// The variables whose value is not their default.
    pub(crate) overridden: BTreeSet<String>,
}

/// The form of an id or a name, without outer slashes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pattern {
    /// What comes before its first variable.
    pub(crate) start: String,
    /// That, with the value of the variable.
    pub(crate) stem: String,
    /// What comes after its last variable.
    pub(crate) end: String,
}
