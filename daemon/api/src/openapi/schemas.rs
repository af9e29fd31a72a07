//! The schemas of the document: derived from the types, and simplified for readers and for generators of clients.

use crate::chronos::JobView;
use crate::v2::app::App;
use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

/// The parts of a rehearsal's report. A client sends it in the form in which it is returned, so the schema of the response describes both.
const SENT_AS_RETURNED: [&str; 4] = ["RefusedTarget", "RehearsalReport", "RehearsalTest", "RehearsedApp"];

/// Collects the named schemas. A member that a response leaves out may be `null` in a request, so each direction has its generator.
pub(super) struct Schemas {
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

impl Schemas {
    pub(super) fn new() -> Self {
        let settings = SchemaSettings::draft2020_12().with(|settings| settings.definitions_path = "/components/schemas".into());
        Self { requests: settings.clone().for_deserialize().into(), responses: settings.for_serialize().into() }
    }

    /// The schema of a request; `None` for `()`.
    pub(super) fn request<T: JsonSchema>(&mut self) -> Option<Value> {
        Some(self.requests.subschema_for::<T>().to_value()).filter(|schema| schema["type"] != "null")
    }

    /// The schema of a response; `None` for `()`.
    pub(super) fn response<T: JsonSchema>(&mut self) -> Option<Value> {
        Some(self.responses.subschema_for::<T>().to_value()).filter(|schema| schema["type"] != "null")
    }

    /// The content of `components.schemas`.
    pub(super) fn named(mut self) -> Map<String, Value> {
        let mut named = Map::new();
        for (generator, is_response) in [(&mut self.requests, false), (&mut self.responses, true)] {
            for (name, schema) in generator.take_definitions(false) {
                let mut schema = Schema::try_from(schema).unwrap();
                RecursiveTransform(|schema: &mut Schema| simplify(schema, is_response)).transform(&mut schema);
                let schema = schema.to_value();
                let other = named.insert(name.clone(), schema.clone());
                let is_one = SENT_AS_RETURNED.contains(&name.as_str()) || other.is_none_or(|other| other == schema);
                assert!(is_one, "{name} has different schemas in requests and responses");
            }
        }
        let of_server = ["deployments", "lastTaskFailure", "readinessCheckResults", "taskStats", "tasks", "versionInfo"];
        named.insert("MarathonAppUpdate".into(), update::<App<'static>>(&of_server));
        named.insert("ChronosJobUpdate".into(), update::<JobView<'static>>(&[]));
        named.insert("AppDefinition".into(), crate::schema::app());
        named.insert("NotifierDefinition".into(), crate::schema::notifier());
        let mut job = crate::schema::job();
        // Without the spellings in lower case, for which generators of clients would make a second constant of the same name.
        job["properties"]["container"]["properties"]["type"]["enum"] = json!(["DOCKER", "MESOS"]);
        named.insert("JobDefinition".into(), job);
        named
    }
}

/// A definition in a request of Marathon or Chronos: as it is returned, with all members optional. Members that begin with one of
/// `of_server` are left out.
fn update<T: JsonSchema>(of_server: &[&str]) -> Value {
    let settings = SchemaSettings::draft2020_12().for_serialize().with(|settings| settings.inline_subschemas = true);
    let mut schema = settings.into_generator().subschema_for::<T>();
    let make_optional = |schema: &mut Schema| {
        schema.remove("required");
        schema.remove("description");
        simplify(schema, true);
    };
    RecursiveTransform(make_optional).transform(&mut schema);
    let mut schema = schema.to_value();
    schema["properties"].as_object_mut().unwrap().retain(|name, _| !of_server.iter().any(|start| name.starts_with(start)));
    schema["description"] = "A definition in a request. Unknown members are ignored.".into();
    schema
}

fn simplify(schema: &mut Schema, is_response: bool) {
    let Some(schema) = schema.as_object_mut() else { return };
    merge_constants(schema);
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = without_rust(text);
    }
    // OpenAPI has no unsigned formats.
    if let Some(bits) = schema.get("format").and_then(|format| format.as_str()?.strip_prefix("uint")) {
        let (format, is_u32) = (if matches!(bits, "8" | "16") { "int32" } else { "int64" }, bits == "32");
        schema.insert("format".into(), format.into());
        schema.extend(is_u32.then(|| ("maximum".into(), u32::MAX.into())));
    }
    if schema.get("type").is_some_and(|kind| kind == "array") {
        schema.entry("items").or_insert(json!({}));
    }
    if is_response {
        schema.remove("default");
        let required = schema.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
        let members = schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten();
        members.filter(|(name, _)| !required.contains(&json!(name))).for_each(|(_, member)| remove_null(member));
    }
}

/// Replaces `oneOf` constants by an `enum`, and lists their meanings in the description.
fn merge_constants(schema: &mut Map<String, Value>) {
    let Some(variants) = schema.get("oneOf").and_then(Value::as_array) else { return };
    let mut values = Vec::new();
    let mut text = schema.get("description").and_then(Value::as_str).unwrap_or_default().to_owned() + "\n";
    for variant in variants {
        match (variant["const"].as_str(), variant["enum"].as_array()) {
            (Some(value), _) => {
                values.push(json!(value));
                text += &format!("\n- `{value}`: {}", variant["description"].as_str().unwrap_or_default().replace('\n', " "));
            }
            (None, Some(undocumented)) => values.extend(undocumented.iter().cloned()),
            (None, None) => return,
        }
    }
    schema.remove("oneOf");
    schema.extend([("type".into(), "string".into()), ("enum".into(), values.into()), ("description".into(), text.into())]);
}

/// For a member that is left out if it has no value.
fn remove_null(member: &mut Value) {
    let Some(member) = member.as_object_mut() else { return };
    if let Some([kind, null]) = member.get("type").and_then(Value::as_array).cloned().as_deref()
        && null == "null"
    {
        member.insert("type".into(), kind.clone());
    }
    if let Some([Value::Object(schema), null]) = member.get("anyOf").and_then(Value::as_array).cloned().as_deref()
        && null["type"] == "null"
    {
        member.remove("anyOf");
        member.extend(schema.clone());
    }
}

/// A comment without its links to Rust items, and without `None`.
fn without_rust(comment: &str) -> String {
    let text = comment.replace("[`", "`").replace("`]", "`").replace(". `None`", ". No value").replace("`None`", "no value");
    let mut parts = text.split("(super::");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.split_once(')').map_or(part, |(_, rest)| rest))
}
