//! Prints the definition of an app as the options of the NixOS module.

use serde_json::{Map, Value};

/// Members that are options of the same name. The others go into the option `definition`.
const OPTIONS: [&str; 25] = [
    "aliases",
    "args",
    "backup",
    "beforeDeploy",
    "constraints",
    "cpus",
    "env",
    "everyNode",
    "files",
    "gpus",
    "healthChecks",
    "highPriority",
    "image",
    "instances",
    "labels",
    "mem",
    "network",
    "portVariables",
    "resourceLimits",
    "restart",
    "rollout",
    "routes",
    "stableAddress",
    "user",
    "volumes",
];

const KEYWORDS: [&str; 10] = ["assert", "else", "if", "in", "inherit", "let", "or", "rec", "then", "with"];

/// A longer list or set has a line for each item.
const LINE_BYTES_MAX: usize = 100;

/// The attribute of an app with these members.
pub(super) fn app(members: &[(&str, &Value)]) -> String {
    let id = members.iter().find(|(name, _)| *name == "id").and_then(|(_, id)| id.as_str()).unwrap_or_default();
    let group = id.rsplit_once('/').map_or("", |(group, _)| group);
    // In the module a relative name is that of an attribute.
    let absolute = |name: &mut Value| {
        if let Some(relative) = name.as_str().filter(|name| !name.starts_with('/')) {
            *name = format!("{group}/{relative}").into();
        }
    };
    let (mut text, mut rest) = (format!("  services.drover.apps.{} = {{\n", string(id.trim_start_matches('/'))), Map::new());
    for (name, value) in members.iter().filter(|(name, _)| *name != "id") {
        let mut value = Value::clone(value);
        for item in value.as_array_mut().into_iter().flatten() {
            match *name {
                "dependencies" => absolute(item),
                "volumes" => item.get_mut("of").into_iter().for_each(absolute),
                "healthChecks" if item["command"].is_object() => {
                    let line = item["command"]["value"].take();
                    item["command"] = line;
                }
                _ => {}
            }
        }
        match *name {
            "dependencies" => text += &format!("    after = {};\n", render(&value, false, 2)),
            name if OPTIONS.contains(&name) => text += &format!("    {name} = {};\n", render(&value, name == "files", 2)),
            name => _ = rest.insert(name.to_owned(), value),
        }
    }
    if !rest.is_empty() {
        text += &format!("    definition = {};\n", render(&rest.into(), false, 2));
    }
    text + "  };\n"
}

/// `has_paths`: a member `source` is a path.
fn render(value: &Value, has_paths: bool, depth: usize) -> String {
    let member = |(name, value): (&String, &Value)| match value.as_str() {
        Some(source) if has_paths && name == "source" => format!("source = {};", path(source)),
        _ => format!("{} = {};", attribute(name), render(value, has_paths, depth + 1)),
    };
    let (open, parts, close): (char, Vec<String>, char) = match value {
        Value::String(text) => return string(text),
        Value::Array(items) => ('[', items.iter().map(|item| render(item, has_paths, depth + 1)).collect(), ']'),
        Value::Object(members) => ('{', members.iter().map(member).collect(), '}'),
        other if other.as_f64().is_some_and(|number| number < 0.0) => return format!("({other})"),
        other => return other.to_string(),
    };
    let (line, indent) = (parts.iter().map(|part| format!("{part} ")).collect::<String>(), "  ".repeat(depth));
    match line.len() > LINE_BYTES_MAX {
        true => {
            format!("{open}\n{}{indent}{close}", parts.iter().map(|part| format!("{indent}  {part}\n")).collect::<String>())
        }
        false => format!("{open} {line}{close}"),
    }
}

fn string(text: &str) -> String {
    let escapes = [("\\", "\\\\"), ("\"", "\\\""), ("$", "\\$"), ("\n", "\\n"), ("\r", "\\r"), ("\t", "\\t")];
    format!("\"{}\"", escapes.into_iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to)))
}

fn attribute(name: &str) -> String {
    let is_bare = name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    if is_bare && !KEYWORDS.contains(&name) { name.to_owned() } else { string(name) }
}

fn path(source: &str) -> String {
    let (start, rest) = source.strip_prefix('/').map_or(("./", source), |rest| ("/", rest));
    match rest.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-+/".contains(&byte)) && !rest.ends_with('/') {
        true => format!("{start}{rest}"),
        false => format!("{start}. + {}", string(&format!("/{rest}"))),
    }
}
