//! JSON Schemas (2020-12) of definitions in files and in drover's own API, for editors and for the OpenAPI document. They describe
//! names and types; the reader checks the rest. The members come from the readers' own tables, which `field.rs` describes. A test
//! compares the result with the members that the readers ask for.

pub(crate) mod parts;

use crate::field::members;
use crate::{chronos, notifier, template, v2};
use parts::{ignored, object, required, text, unsupported};
use serde_json::{Value, json};

/// A file of definitions: `{apps, jobs, notifiers}`, one app, one job, or a list of them.
pub fn file() -> Value {
    let [app_ref, job_ref] = ["app", "job"].map(|name| json!({ "$ref": format!("#/$defs/{name}") }));
    let [mut app, mut job] = [app(), job()];
    for definition in [&mut app, &mut job] {
        definition["patternProperties"] = json!({ "^\\$schema$": text() });
    }
    // Outside the list of jobs, only these members show that it is one.
    let single_job = json!({ "allOf": [job_ref], "anyOf": [{ "required": ["schedule"] }, { "required": ["schedules"] }, { "required": ["parents"] }] });
    // As in Compose files, `x-` marks a place for YAML anchors.
    let lists = json!({ "patternProperties": { "^(apps$|jobs$|notifiers$|vars$|\\$schema$|x-)": true }, "additionalProperties": false });
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Apps and jobs of drover",
        "type": ["object", "array"],
        "items": { "$ref": "#" },
        "properties": {
            "vars": { "type": "object", "description": "Variables for ${var.NAME} in this file: NAME = DEFAULT, or NAME = { required = true }." },
            "apps": { "type": "array", "items": app_ref, "description": "Apps: programs that are kept running." },
            "jobs": { "type": "array", "items": job_ref, "description": "Jobs: programs that run on a schedule, after other jobs, or on request." },
            "notifiers": { "type": "array", "items": notifier(), "description": "Notifiers: where notices of failures are sent." },
        },
        "if": { "type": "object", "required": ["id"] },
        "then": app_ref,
        "else": { "if": { "type": "object", "required": ["name"] }, "then": single_job, "else": lists },
        "$defs": { "app": app, "job": job },
    })
}

/// An app. The schema has no references.
pub fn app() -> Value {
    let own = members(v2::definition::FIELDS).chain(members(v2::sidecars::FIELDS)).chain(members(notifier::APP_FIELDS));
    let app = unsupported(object(template::members().chain(own)), &v2::fields::UNSUPPORTED);
    let app = ignored(ignored(unsupported(app, &["executor"]), &v2::definition::OBSOLETE), &v2::definition::READ_ONLY);
    required(app, &["id"])
}

/// A job. The schema has no references.
pub fn job() -> Value {
    let own =
        members(chronos::definition::FIELDS).chain(members(chronos::policies::FIELDS)).chain(members(notifier::JOB_FIELDS));
    let job = unsupported(object(template::members().chain(own)), &chronos::definition::UNSUPPORTED.map(|(name, _)| name));
    required(ignored(job, &chronos::definition::READ_ONLY), &["name"])
}

/// A notifier. The schema has no references.
pub fn notifier() -> Value {
    notifier::schema()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::Search;
    use crate::read::{Dialect, Reading};
    use crate::validation::ValidationErrors;
    use drover_core::model::time::Timestamp;
    use serde_json::Map;
    use std::collections::BTreeSet;

    /// The last of the alternatives, which has the most members.
    fn fullest(schema: &Value) -> &Value {
        schema["anyOf"].as_array().and_then(|all| all.last()).unwrap_or(schema)
    }

    /// A value that has every member of the schema. Where the schema says nothing about a member, it is an object, so that the test
    /// sees if the reader looks into it.
    fn example(schema: &Value) -> Value {
        let schema = fullest(schema);
        match (schema["type"].as_str(), schema["properties"].as_object(), schema["enum"].as_array()) {
            (_, Some(members), _) => members.iter().map(|(name, member)| (name.clone(), example(member))).collect(),
            (.., Some(words)) => words.last().unwrap().clone(),
            (Some("array"), ..) => json!([example(&schema["items"])]),
            _ => json!({ "any": 1 }),
        }
    }

    /// Returns the number of objects that were compared.
    fn compare(schema: &Value, value: &Value, reading: &Reading, path: &str) -> usize {
        let schema = fullest(schema);
        match value {
            Value::Array(items) => compare(&schema["items"], &items[0], reading, path),
            Value::Object(members) => {
                let described = schema["properties"].as_object().into_iter().flat_map(Map::keys);
                let described: BTreeSet<&str> = described.map(String::as_str).collect();
                assert_eq!(described, reading.asked.names(members), "the schema and the reader differ at {path}");
                let inner =
                    |name: &&str| compare(&schema["properties"][*name], &members[*name], reading, &format!("{path}/{name}"));
                described.iter().map(inner).sum::<usize>() + usize::from(!described.is_empty())
            }
            _ => 0,
        }
    }

    #[test]
    fn the_schemas_have_the_members_of_the_reader_at_every_depth() {
        let (mut document, reading) = (example(&app()), Reading::own(Dialect::Marathon));
        // The reader looks into only one of two spellings.
        document["container"]["docker"]["portMappings"].take();
        let at = reading.root(&document, String::new());
        v2::definition::read(&at, None, v2::definition::Mode::Apply, &|_| None, &mut ValidationErrors::default());
        assert!(compare(&app(), &document, &reading, "app") >= 13);
        let (mut document, reading) = (example(&job()), Reading::own(Dialect::Chronos));
        document["env"].take();
        chronos::definition::read_in(&reading, &document, chronos::Kind::Scheduled, None, Timestamp(0), &mut Search::default())
            .unwrap_err();
        assert!(compare(&job(), &document, &reading, "job") >= 5);
        let (document, reading) = (example(&notifier()), Reading::own(Dialect::Chronos));
        crate::notifier::read(&reading.root(&document, String::new()), &mut ValidationErrors::default());
        assert!(compare(&notifier(), &document, &reading, "notifier") >= 6);
    }
}
