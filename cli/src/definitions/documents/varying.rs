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
    /// Those of `names` that contain such a variable.
    pub(crate) renamed: BTreeSet<String>,
}

impl Varying {
    /// Whether a definition belongs to this copy alone. A name that only has defaults is also that in the original.
    pub(crate) fn is_own(&self, name: &str) -> bool {
        match self.renamed.is_empty() {
            true => self.names.is_empty() || self.names.contains_key(name),
            false => self.renamed.contains(name),
        }
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_definition_is_only_a_copys_own_if_its_name_tells_it_from_the_original() {
        let pattern = Pattern { start: String::new(), stem: String::new(), end: String::new() };
        for (names, renamed, own) in
            [(&[][..], &[][..], &["/a", "b", "c"][..]), (&["/a", "b"], &[], &["/a", "b"]), (&["/a", "b"], &["/a"], &["/a"])]
        {
            let names = names.iter().map(|name: &&str| ((*name).to_owned(), pattern.clone())).collect();
            let renamed = renamed.iter().map(|name: &&str| (*name).to_owned()).collect();
            let varying = Varying { names, renamed, ..Varying::default() };
            assert_eq!(["/a", "b", "c"].into_iter().filter(|name| varying.is_own(name)).collect::<Vec<_>>(), own);
        }
    }
}
