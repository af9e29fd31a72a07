//! The changes that a request to `/apply` would make.

use super::file::FileChange;
use super::{ApiVersion, SubjectKind};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Response of `POST /plan`. The request changes nothing.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Apps, then jobs, then notifiers, in the order of the request; each list is followed by the removed ones.
    pub changes: Vec<PlannedChange>,
    /// The secrets that get a new value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// The images to pull before the request is applied, because instances stop before their replacements pull them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pulls: Vec<PlannedPull>,
    /// Settings that are valid but probably not intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Those of the warnings that an interactive client lets its user confirm.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to_confirm: Vec<String>,
    /// The name of the node that each new volume of an app would get, by `APP:NAME:INSTANCE`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub new_volumes: BTreeMap<String, String>,
    /// For each app of the request that has written paths of nodes, also before it was deleted, the names of these nodes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub data_on_nodes: BTreeMap<String, Vec<String>>,
    /// Whether all apps and jobs of the request fit together. Left out if that is unknown, and by masters of 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fits: Option<bool>,
    /// The apps and jobs of which some tasks do not fit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unplaced: Vec<String>,
    /// The apps that fit, but whose next version would not start beside their instances.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unplaced_next: Vec<String>,
}

/// An image that nodes need for a planned change. They may have it already.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PlannedPull {
    /// Its complete reference, as in the list of a node's images.
    pub image: String,
    /// The ids of the nodes.
    pub nodes: Vec<String>,
    /// Whether a task asks the registry even if its node has the image.
    pub force: bool,
}

/// A planned change of an app or job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PlannedChange {
    /// Whether it is an app, a job or a notifier.
    pub kind: SubjectKind,
    /// App id or job name.
    pub name: String,
    /// Type of the change.
    pub change: ChangeKind,
    /// Changed fields of an update.
    #[serde(default)]
    pub fields: Vec<FieldChange>,
    /// Changed contents of the files of an update.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<FileChange>,
    /// Consequences for running tasks, in sentences.
    #[serde(default)]
    pub effect: Vec<String>,
    /// The deployments that the change cancels. `effect` starts with a sentence for each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cancels: Vec<String>,
}

/// Types of changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ChangeKind {
    /// The definition is new.
    Create,
    /// The definition or its owner changes.
    Update,
    /// The definition is removed.
    Remove,
    /// The definition is the same.
    None,
}

impl ChangeKind {
    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Remove => "remove",
            Self::None => "none",
        }
    }
}

/// A changed field of a definition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct FieldChange {
    /// JSON pointer to the field, `/env/CACHE`. For environment variables of a job it contains the name:
    /// `/environmentVariables/CACHE`; for a file the path: `/files/~1etc~1shop.ini`.
    pub path: String,
    /// Previous value, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// New value, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
    /// For a list of objects in which few values change: these changes, `/container/portMappings/0/hostPort`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<FieldChange>,
}

/// A list with more changed values is only compared as a whole.
const PARTS_MAX: usize = 8;

/// Members that the server adds to a definition. They are not part of the configuration.
const SERVER_MEMBERS: [&str; 20] = [
    "id",
    "name",
    "version",
    "versionInfo",
    "tasks",
    "tasksStaged",
    "tasksRunning",
    "tasksHealthy",
    "tasksUnhealthy",
    "deployments",
    "lastTaskFailure",
    "readinessCheckResults",
    "taskStats",
    "tasksStats",
    "fetchedAt",
    "successCount",
    "errorCount",
    "lastSuccess",
    "lastError",
    "errorsSinceLastSuccess",
];

/// Compares two definitions of an app or job, as the API returns them; `before` is null if there was none.
pub fn changed_fields(before: &Value, after: &Value) -> Vec<FieldChange> {
    let with_parts = |change: FieldChange| FieldChange { parts: parts(&change).unwrap_or_default(), ..change };
    compare(fields(before, after), fields(after, before)).into_iter().map(with_parts).collect_vec()
}

/// The changes within a list of objects that exists before and after.
fn parts(change: &FieldChange) -> Option<Vec<FieldChange>> {
    let values = |list: &Option<Value>| {
        let items = list.as_ref()?.as_array().filter(|items| items.iter().all(Value::is_object))?;
        let mut values = BTreeMap::new();
        items.iter().enumerate().for_each(|(index, item)| add(format!("{}/{index}", change.path), item, &mut values));
        Some(values)
    };
    Some(compare(values(&change.before)?, values(&change.after)?)).filter(|parts| parts.len() <= PARTS_MAX)
}

fn compare(mut before: BTreeMap<String, Value>, mut after: BTreeMap<String, Value>) -> Vec<FieldChange> {
    let paths: BTreeSet<String> = before.keys().chain(after.keys()).cloned().collect();
    let change = |path: String| {
        let (before, after) = (before.remove(&path), after.remove(&path));
        (before != after).then_some(FieldChange { path, before, after, parts: Vec::new() })
    };
    paths.into_iter().filter_map(change).collect_vec()
}

/// The values by their paths, of those members of a definition that differ in the `other`. A list is one value.
fn fields(definition: &Value, other: &Value) -> BTreeMap<String, Value> {
    let mut fields = BTreeMap::new();
    let members = definition.as_object().into_iter().flatten();
    for (key, value) in members.filter(|(key, value)| other.get(key) != Some(value) && !SERVER_MEMBERS.contains(&key.as_str()))
    {
        let path = format!("/{}", escape(key));
        match value {
            Value::Array(variables) if key == "environmentVariables" => {
                for variable in variables {
                    let name = variable.get("name").and_then(Value::as_str).unwrap_or_default();
                    let value = variable.get("value").cloned().unwrap_or_default();
                    fields.insert(format!("{path}/{}", escape(name)), value);
                }
            }
            Value::Array(files) if key == "files" => {
                let path_of = |file: &Value| format!("{path}/{}", escape(file["path"].as_str().unwrap_or_default()));
                fields.extend(files.iter().map(|file| (path_of(file), summary(file))));
            }
            value => add(path, value, &mut fields),
        }
    }
    fields
}

/// A file in a few words, `0644 sha256:87428fc522803d31`. Only one in the form that the API returns has such words.
fn summary(file: &Value) -> Value {
    match ["mode", "sha256", "secret"].map(|name| file[name].as_str()) {
        _ if file.as_object().is_some_and(|members| members.len() > 3) => file.clone(),
        [Some(mode), Some(hash), None] => format!("{mode} sha256:{}", hash.get(..16).unwrap_or(hash)).into(),
        [Some(mode), None, Some(secret)] => format!("{mode} secret:{secret}").into(),
        _ => file.clone(),
    }
}

fn add(path: String, value: &Value, fields: &mut BTreeMap<String, Value>) {
    match value {
        Value::Object(members) => {
            members.iter().for_each(|(key, value)| add(format!("{path}/{}", escape(key)), value, fields));
        }
        Value::Null => {}
        // Any other empty list means the same as a missing one.
        Value::Array(items) if items.is_empty() && path != "/egress" => {}
        other => _ = fields.insert(path, other.clone()),
    }
}

/// Escapes the name of a member for a JSON pointer (RFC 6901).
fn escape(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}

/// Longest value in a plan, in characters.
const TEXT_MAX: usize = 160;

/// Number of characters that are shown before the first difference of a long value.
const CONTEXT: usize = 40;

impl FieldChange {
    /// Shortens long values to a text that starts shortly before the first difference.
    #[must_use]
    pub fn shortened(self) -> Self {
        let text = |value: &Option<Value>| match value {
            Some(Value::String(text)) => text.clone(),
            Some(value) => value.to_string(),
            None => String::new(),
        };
        let (before, after) = (text(&self.before), text(&self.after));
        let same = before.chars().zip(after.chars()).take_while(|(a, b)| a == b).count();
        let skipped = same.saturating_sub(CONTEXT);
        let shorten = |value: Option<Value>, text: &str| {
            let length = text.chars().count();
            if length <= TEXT_MAX {
                return value;
            }
            let part: String = text.chars().skip(skipped).take(TEXT_MAX).collect();
            let (start, end) = (if skipped > 0 { "…" } else { "" }, if skipped + TEXT_MAX < length { "…" } else { "" });
            Some(Value::String(format!("{start}{part}{end}")))
        };
        Self {
            path: self.path,
            before: shorten(self.before, &before),
            after: shorten(self.after, &after),
            parts: self.parts.into_iter().map(Self::shortened).collect_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn texts(changes: &[FieldChange]) -> Vec<String> {
        let text = |value: &Option<Value>| value.as_ref().map_or_else(|| "-".to_owned(), Value::to_string);
        changes.iter().map(|change| format!("{} {} {}", change.path, text(&change.before), text(&change.after))).collect()
    }

    #[test]
    fn members_added_by_the_server_are_not_compared() {
        let before = json!({"id": "/a", "version": "1", "env": {"A": "1", "B/C": "2"}, "cpus": 1, "labels": {}, "tasks": [1], "args": []});
        let after =
            json!({"id": "/a", "version": "2", "env": {"A": "0", "C": "3"}, "cpus": 1, "constraints": [["rack", "UNIQUE"]]});
        assert_eq!(
            texts(&changed_fields(&before, &after)),
            [r#"/constraints - [["rack","UNIQUE"]]"#, r#"/env/A "1" "0""#, r#"/env/B~1C "2" -"#, r#"/env/C - "3""#]
        );
        assert!(changed_fields(&before, &before).is_empty());
        let job = |value: &str| json!({"successCount": value, "environmentVariables": [{"name": "K", "value": value}]});
        assert_eq!(texts(&changed_fields(&job("1"), &job("2"))), [r#"/environmentVariables/K "1" "2""#]);
    }

    #[test]
    fn a_long_value_is_shortened_to_its_first_difference() {
        let long = |end: &str| Some(Value::String(format!("{}{end}", "x".repeat(1000))));
        let change =
            FieldChange { path: "/cmd".into(), before: long("old"), after: long(&"new".repeat(200)), parts: Vec::new() };
        let short = change.shortened();
        assert_eq!(short.before, Some(json!(format!("…{}old", "x".repeat(CONTEXT)))));
        let after = short.after.as_ref().and_then(Value::as_str).unwrap();
        assert!(after.starts_with(&format!("…{}new", "x".repeat(CONTEXT))) && after.ends_with('…'), "{after}");
        let small = FieldChange { path: "/mem".into(), before: Some(json!(512)), after: Some(json!(768)), parts: Vec::new() };
        assert_eq!(small.clone().shortened(), small);
    }
}
