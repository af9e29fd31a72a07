//! What the variables of files do to the names of their definitions. It tells one copy of the files from another.

use std::collections::{BTreeMap, BTreeSet};

/// The definitions of the files with variables. Their keys are as in a plan: only the id of an app begins with a slash.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Varying {
    /// Those whose id or name contains variables.
    pub(crate) names: BTreeMap<String, Pattern>,
    /// All definitions, each with the variables that it uses.
    pub(crate) used: BTreeMap<String, BTreeSet<String>>,
    /// The jobs whose group contains variables.
    pub(crate) grouped: BTreeSet<String>,
    /// The variables that are in an id or a name, with their values.
    pub(crate) naming: BTreeMap<String, String>,
    /// The variables whose value is not their default.
    pub(crate) overridden: BTreeSet<String>,
    /// The variables that the user has given a value, which may be their default.
    pub(crate) given: BTreeSet<String>,
    /// The variables in each of `names`.
    pub(crate) variables: BTreeMap<String, BTreeSet<String>>,
}

impl Varying {
    /// The defaults that choose the copy, as `env=shop`, if the user has only changed other variables. The user has probably forgotten one.
    pub(crate) fn implied_copy(&self) -> Option<String> {
        let is_implied = !self.overridden.is_empty() && self.naming.keys().all(|variable| !self.given.contains(variable));
        let values: Vec<String> = self.naming.iter().map(|(variable, value)| format!("{variable}={value}")).collect();
        (is_implied && !values.is_empty()).then(|| values.join(" and "))
    }

    /// Whether a definition belongs to this copy alone. If its name lacks a variable of other names, the copies that differ in that
    /// variable share it.
    pub(crate) fn is_own(&self, name: &str) -> bool {
        self.naming.keys().all(|variable| self.variables.get(name).is_some_and(|own| own.contains(variable)))
    }

    /// Whether the copies that differ in `variable` share a definition. They do if another name has that variable in addition to those
    /// of this name. Variables that no name combines should change together, so they also do if only that variable has changed.
    pub(crate) fn is_shared_across(&self, name: &str, variable: &str) -> bool {
        let Some(own) = self.variables.get(name) else { return true };
        let is_combined = self.variables.values().any(|other| other.contains(variable) && other.is_superset(own));
        !own.contains(variable) && (is_combined || (self.overridden.contains(variable) && self.overridden.is_disjoint(own)))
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
    fn a_definition_is_only_a_copys_own_if_its_name_has_all_variables_of_the_names() {
        for (of_a, of_b, own) in [("", "", "a b c"), ("env", "env", "a b"), ("team", "team branch", "b"), ("x", "y", "")] {
            let variables = [("a", of_a), ("b", of_b)]
                .map(|(name, all)| (name.to_owned(), all.split_whitespace().map(str::to_owned).collect()));
            let variables: BTreeMap<String, BTreeSet<String>> = variables.into();
            let naming = variables.values().flatten().map(|variable| (variable.clone(), String::new())).collect();
            let varying = Varying { variables, naming, ..Varying::default() };
            assert_eq!(["a", "b", "c"].into_iter().filter(|name| varying.is_own(name)).collect::<Vec<_>>().join(" "), own);
        }
    }

    #[test]
    fn a_copy_is_only_implied_if_other_variables_have_changed() {
        let set = |names: &str| -> BTreeSet<String> { names.split_whitespace().map(str::to_owned).collect() };
        for (given, overridden, implied) in [
            ("", "", None),
            ("host", "host", Some("env=shop")),
            ("host", "", None),
            ("env host", "host", None),
            ("env", "env", None),
        ] {
            let naming = [("env".to_owned(), "shop".to_owned())].into();
            let varying = Varying { naming, given: set(given), overridden: set(overridden), ..Varying::default() };
            assert_eq!(varying.implied_copy().as_deref(), implied, "{given}");
        }
    }
}
