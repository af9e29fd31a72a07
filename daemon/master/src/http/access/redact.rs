//! Hides the values of environment variables, and the output of failed checks, from callers that may not read them. Works on the JSON of every response, so that no
//! handler has to do it.

use drover_core::health::replace_output;
use serde_json::Value;

/// Replaces a value.
const HIDDEN: &str = "(hidden)";

/// Hides the values in `env` (apps), in `environmentVariables` (jobs), in the `env` parameters of containers and in the field changes of a plan, which have a path. Names stay. A
/// label or an attribute can also be called `env`: its value is a string and stays, too.
pub(in crate::http) fn hide_secrets(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(hide_secrets),
        Value::Object(members) => {
            let path = members.get("path").and_then(Value::as_str).unwrap_or_default();
            let is_variable =
                path.starts_with("/env/") || path.starts_with("/environmentVariables/") || path.contains("/parameters");
            for key in ["before", "after"].into_iter().filter(|_| is_variable) {
                members.entry(key).and_modify(|value| *value = HIDDEN.into());
            }
            for (key, member) in members {
                match (key.as_str(), member) {
                    ("env", Value::Object(variables)) => {
                        variables.values_mut().for_each(|variable| *variable = HIDDEN.into());
                    }
                    ("environmentVariables", Value::Array(variables)) => {
                        for variable in variables {
                            match variable.get_mut("value") {
                                Some(value) => *value = HIDDEN.into(),
                                None => *variable = HIDDEN.into(),
                            }
                        }
                    }
                    ("parameters", Value::Array(parameters)) => {
                        for parameter in parameters.iter_mut().filter(|one| one["key"] == "e" || one["key"] == "env") {
                            let name = parameter["value"].as_str().and_then(|text| text.split_once('=')).unwrap_or_default().0;
                            parameter["value"] = format!("{name}={HIDDEN}").into();
                        }
                    }
                    (_, member) => hide_secrets(member),
                }
            }
        }
        Value::String(text) => {
            if let Some(hidden) = replace_output(text, "; output: (hidden)") {
                *text = hidden;
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn values_are_hidden_and_names_are_not() {
        let mut response = json!({
            "apps": [{ "id": "/a", "env": { "PASSWORD": "s3cret", "K": { "secret": "s3cret" } }, "labels": { "env": "prod" } }],
            "container": { "docker": { "parameters": [{ "key": "env", "value": "PASSWORD=s3cret=" }, { "key": "e", "value": "A=s3cret" }] } },
            "changes": [{ "path": "/container/docker/parameters", "after": [{ "key": "env", "value": "A=s3cret" }] }],
            "summary": "1 instance fails (status 1; output: \"s3cret\")",
            "appDefinition": { "env": { "PASSWORD": "s3cret" } },
            "jobs": [{ "environmentVariables": [{ "name": "PASSWORD", "value": "s3cret" }, "s3cret"] }],
            "fields": [{ "path": "/env/KEY", "before": "s3cret" }, { "path": "/environmentVariables/KEY", "after": "s3cret" }],
        });
        hide_secrets(&mut response);
        let text = response.to_string();
        assert!(!text.contains("s3cret"), "{text}");
        assert_eq!(text.matches("PASSWORD").count(), 4, "{text}");
        assert_eq!(response["apps"][0]["labels"]["env"], "prod");
    }
}
