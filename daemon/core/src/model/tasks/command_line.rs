//! The arguments and variables with which systemd starts a task. Masters check their size, and agents put them into the unit.

use crate::model::tasks::task::{Program, TaskSpec};
use itertools::Itertools;
use std::collections::BTreeMap;

/// A task's environment, and the arguments for `/usr/bin/env -S` that add the variables which systemd cannot set.
pub(crate) struct Environment<'a> {
    /// Variables that systemd sets.
    variables: BTreeMap<String, &'a str>,
    /// Variables whose names systemd rejects although a program can have them, such as Marathon's `PORT_HTTP-API`. Each
    /// comes with the name under which systemd sets its value. (A shell would drop such variables.)
    renamed: Vec<(&'a str, String)>,
}

impl<'a> Environment<'a> {
    pub(crate) fn new(all: &BTreeMap<&'a str, &'a str>) -> Self {
        let is_systemds = |name: &str| {
            name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_') && !name.starts_with(|c: char| c.is_ascii_digit())
        };
        let mut free = (0..).map(|number| format!("DROVER_VARIABLE_{number}")).filter(|name| !all.contains_key(name.as_str()));
        let (mut variables, mut renamed) = (BTreeMap::new(), Vec::new());
        for (name, value) in all {
            if is_systemds(name) {
                variables.insert((*name).to_owned(), *value);
            } else {
                let other = free.next().expect("there are more numbers than variables");
                variables.insert(other.clone(), *value);
                renamed.push((*name, other));
            }
        }
        Self { variables, renamed }
    }

    /// Returns the variables in systemd's format: within double quotes a backslash escapes `"`, `\`, `` ` `` and `$`. All
    /// other characters are literal, including line breaks.
    pub(crate) fn text(&self) -> String {
        let mut content = String::new();
        for (name, value) in &self.variables {
            content.push_str(name);
            content.push_str("=\"");
            for c in value.chars() {
                if "\"\\`$".contains(c) {
                    content.push('\\');
                }
                content.push(c);
            }
            content.push_str("\"\n");
        }
        content
    }

    /// Returns one argument for `env -S` that restores the original names, or `None` if none was changed. It contains
    /// no values.
    pub(crate) fn restore(&self) -> Option<String> {
        let quoted = |name: &str| format!("'{}'", name.replace('\\', r"\\").replace('\'', r"\'"));
        let words = self.renamed.iter().map(|(_, other)| format!("-u {other}"));
        let words: Vec<String> =
            words.chain(self.renamed.iter().map(|(name, other)| format!("{}=${{{other}}}", quoted(name)))).collect();
        (!words.is_empty()).then(|| words.join(" "))
    }
}

/// Returns the program and arguments of a task, after the shell or env(1) that it needs.
pub(crate) fn command_line(spec: &TaskSpec, environment: &Environment<'_>) -> Vec<String> {
    let argv = match &spec.program {
        Program::Shell(line) => vec!["/bin/sh".into(), "-c".into(), line.clone()],
        Program::Argv(argv) => argv.clone(),
    };
    // systemd finds absolute paths, and bare names in its own search path. env(1) handles the other cases: a path
    // relative to the working directory, a task with its own PATH, and variables that systemd rejects.
    // The program is only missing in an invalid definition that is being checked.
    let program = argv.first().map_or("", String::as_str);
    let is_found = program.starts_with('/') || (!program.contains('/') && spec.env.get("PATH").is_none());
    let restore = environment.restore();
    if is_found && restore.is_none() {
        argv
    } else {
        // env would treat the name of this program as a variable.
        let guard = program.contains('=').then_some(["/bin/sh", "-c", r#"exec "$0" "$@""#].map(str::to_owned));
        let restore = restore.map(|words| ["-S".to_owned(), words]);
        let by_env = std::iter::once("/usr/bin/env".to_owned()).chain(restore.into_iter().flatten());
        by_env.chain(guard.into_iter().flatten()).chain(argv).collect_vec()
    }
}
