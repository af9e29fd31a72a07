//! Writes a task's environment as a file for systemd's `EnvironmentFile=`.
//!
//! Every user of the node can read command lines and the `Environment=` of a transient unit (in
//! `/run/systemd/transient` and over D-Bus). The environment may contain secrets, so it is passed in a file that only
//! root can read.

use super::facts::NodeFacts;
use super::name::sandbox_directory;
use crate::model::ids::TaskId;
use crate::model::tasks::command_line::Environment;
use std::collections::BTreeMap;

/// Directory of the files, below [`NodeFacts::runtime`].
pub const ENVIRONMENTS: &str = "environment";

/// A file that must exist when the unit is started.
#[derive(Clone, PartialEq, Eq)]
pub struct EnvironmentFile {
    /// Path of the file.
    pub path: String,
    /// Content of the file.
    pub content: String,
}

impl EnvironmentFile {
    pub(super) fn path_of(task: &TaskId, facts: &NodeFacts) -> String {
        format!("{}/{ENVIRONMENTS}/{}", facts.runtime, environment_file_name(task))
    }
}

/// Prints only the path, because the content may be secret.
impl std::fmt::Debug for EnvironmentFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EnvironmentFile").field("path", &self.path).finish_non_exhaustive()
    }
}

/// Returns the name of the file with a task's environment. It has no glob character, because systemd treats the path as
/// a glob.
pub fn environment_file_name(task: &TaskId) -> String {
    sandbox_directory(task).replace('/', "-")
}

impl EnvironmentFile {
    /// The file of a unit that is no task. systemd must accept the names.
    pub fn new(path: String, variables: &BTreeMap<String, String>) -> Self {
        let variables = variables.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        Self { path, content: Environment::new(&variables).text() }
    }
}

impl Environment<'_> {
    /// Returns the task's file with these variables.
    pub(super) fn file(&self, task: &TaskId, facts: &NodeFacts) -> EnvironmentFile {
        EnvironmentFile { path: EnvironmentFile::path_of(task, facts), content: self.text() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::unit::plan::tests::facts;
    use proptest::prelude::*;

    /// Parses the part of systemd's format that is written here (`parse_env_file_internal` in env-file.c).
    fn read(text: &str) -> BTreeMap<String, String> {
        let mut found = BTreeMap::new();
        let mut rest = text.chars();
        loop {
            let name: String = rest.by_ref().take_while(|c| *c != '=').collect();
            if name.is_empty() {
                return found;
            }
            assert_eq!(rest.next(), Some('"'));
            let mut value = String::new();
            loop {
                match rest.next().expect("a quoted value ends") {
                    '"' => break,
                    '\\' => match rest.next().expect("something is escaped") {
                        c @ ('"' | '\\' | '`' | '$') => value.push(c),
                        '\n' => {}
                        c => value.extend(['\\', c]),
                    },
                    c => value.push(c),
                }
            }
            assert_eq!(rest.next(), Some('\n'));
            found.insert(name, value);
        }
    }

    #[test]
    fn variables_that_systemd_does_not_accept_are_set_by_env() {
        let all = [("PORT", "1"), ("PORT_HTTP-API", "2"), ("it's \\ odd", "secret"), ("DROVER_VARIABLE_0", "mine")].into();
        let environment = Environment::new(&all);
        let file = environment.file(&TaskId::new("ct:1:0:a:"), &facts());
        assert_eq!(file.path, "/run/drover/environment/drover-ct@1@0@a@");
        let expect = "DROVER_VARIABLE_0=\"mine\"\nDROVER_VARIABLE_1=\"2\"\nDROVER_VARIABLE_2=\"secret\"\nPORT=\"1\"\n";
        assert_eq!(file.content, expect);
        assert!(!format!("{file:?}").contains("secret"));
        let words = r"-u DROVER_VARIABLE_1 -u DROVER_VARIABLE_2 'PORT_HTTP-API'=${DROVER_VARIABLE_1} 'it\'s \\ odd'=${DROVER_VARIABLE_2}";
        assert_eq!(environment.restore().as_deref(), Some(words));
        assert_eq!(Environment::new(&[("A", "1")].into()).restore(), None);
    }

    proptest! {
        /// systemd reads every value as it was written.
        #[test]
        fn what_is_written_is_read(values in proptest::collection::vec("([\"'\\\\`$#;=%\n\r\t a-c{}é]|\\PC){0,24}", 0..5)) {
            let names: Vec<String> = (0..values.len()).map(|n| format!("V{n}")).collect();
            let all = names.iter().map(String::as_str).zip(values.iter().map(String::as_str)).collect();
            let text = Environment::new(&all).file(&TaskId::new("t"), &facts()).content;
            prop_assert_eq!(read(&text), names.into_iter().zip(values).collect());
        }
    }
}
