//! Turns the values of a task's secrets into variables. The agent calls it, because only the node has them with the task's others.

use crate::model::tasks::command_line::Environment;
use crate::model::tasks::kernel_limits::{self, TooLarge};
use crate::model::tasks::task::{Program, TaskSpec};
use std::collections::BTreeMap;

/// Returns the content of [`CONTENTS_VARIABLES`](crate::node::unit::CONTENTS_VARIABLES). `values` has the value of each of the task's `secret_env`.
///
/// # Errors
/// A value cannot be a variable. The reason does not contain it.
pub fn secret_variables(spec: &TaskSpec, values: &BTreeMap<&str, &[u8]>) -> Result<String, String> {
    let mut secrets = BTreeMap::new();
    for (name, value) in values {
        // systemd rejects Unicode's noncharacters, and would log the value.
        let is_invalid = |c: char| matches!(u32::from(c), 0 | 0xfdd0..=0xfdef) || u32::from(c) & 0xfffe == 0xfffe;
        let text = std::str::from_utf8(value).ok().filter(|text| !text.contains(is_invalid));
        let why = || format!("the secret of the variable {name} is not text, or has a null character; use it as a file");
        secrets.insert(*name, text.ok_or_else(why)?);
    }
    let all: BTreeMap<&str, &str> = spec.env.iter().chain(secrets.clone()).collect();
    // The node's own program is empty with an image, and the kernel's limits are about the same for any.
    let program = if spec.image.is_some() { Program::Shell(String::new()) } else { spec.program.clone() };
    match kernel_limits::check(&TaskSpec { env: all.clone().into(), program, ..spec.clone() }).into_iter().next() {
        Some(TooLarge::Variable(name)) => Err(format!("the secret of the variable {name} is too long; use it as a file")),
        Some(TooLarge::Environment(why)) => Err(format!("with its secrets, its environment has {why}; use them as files")),
        _ if spec.image.is_some() => Ok(crate::model::json::to_string(&secrets)),
        // All variables, because those with names that systemd rejects are numbered.
        _ => Ok(Environment::new(&all).text()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::unit::contents_tests::{in_image, spec};

    #[test]
    fn a_value_that_cannot_be_a_variable_is_not_in_the_reason() {
        let long = format!("planted{}", "x".repeat(128 << 10));
        for spec in [spec(&["A"], &[]), in_image(spec(&["A"], &[]))] {
            for (value, why) in [
                (&b"planted\0"[..], "has a null character"),
                (b"planted\xff", "is not text"),
                ("planted\u{fffe}".as_bytes(), "is not text"),
                (long.as_bytes(), "is too long"),
            ] {
                let error = secret_variables(&spec, &[("A", value)].into()).unwrap_err();
                assert!(error.contains(why) && !error.contains("planted"), "{error}");
            }
        }
        let names: Vec<String> = (0..20).map(|number| format!("V{number}")).collect();
        let values = names.iter().map(|name| (name.as_str(), &long.as_bytes()[..64 << 10])).collect();
        assert!(secret_variables(&spec(&[], &[]), &values).unwrap_err().starts_with("with its secrets, its environment has"));
    }
}
