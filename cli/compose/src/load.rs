//! Makes one model of a project's files, as `docker compose config` does: with variables, `extends`, overrides, `include`, the files of
//! variables, and profiles.

use crate::field::Field;
use crate::findings::Findings;
use crate::forms::{self, OVERRIDE, clean, rebase, to_list};
use crate::input::{Input, Source};
use crate::merge::{drop_repeated, merge, untag};
use crate::variables::{self, Interpolation, Variables};
use crate::yaml::{self, Node};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Largest Compose file, file of variables or secret, in bytes.
pub(crate) const FILE_BYTES_MAX: usize = 1 << 20;

/// Most memory for what the aliases of one file repeat, in bytes.
const COPIED_BYTES_MAX: usize = 8 << 20;

/// Most bytes that are parsed again because of brackets.
const REPARSED_BYTES_MAX: usize = 4 << 20;

/// Longest chain of `extends` or `include`.
const DEPTH_MAX: usize = 16;

/// What reading a file takes from the budget besides its size, so that small ones cannot be read without end.
const FILE_COST_BYTES: usize = 4096;

const SERVICES_MAX: usize = 1000;

/// The keys at the top that are maps of named things.
pub(crate) const SECTIONS: [&str; 5] = ["services", "volumes", "networks", "secrets", "configs"];

/// A project in its long forms, with only the services that its profiles enable.
pub(crate) struct Model {
    pub(crate) name: String,
    pub(crate) value: Value,
    pub(crate) variables: Variables,
}

pub(crate) fn load(input: &Input, findings: &Findings) -> Model {
    let mut loader = Loader { input, findings, profiles: input.profiles.iter().cloned().collect() };
    // The files of the command line are relative to the working directory.
    let env_files: Vec<PathBuf> =
        input.env_files.iter().map(|path| std::path::absolute(path).unwrap_or(path.clone())).collect();
    let mut variables = loader.variables(&input.environment, &env_files, Path::new(""));
    let parsed = |source: &Source| loader.parse(&source.name, &source.text);
    let documents: Vec<Value> = input.files.iter().flat_map(parsed).collect();
    let name = loader.name(&documents, &variables);
    variables.insert("COMPOSE_PROJECT_NAME".to_owned(), name.clone());
    if let Some(all) = variables.get("COMPOSE_PROFILES").filter(|_| input.profiles.is_empty()) {
        loader.profiles = all.split(',').map(|profile| profile.trim().to_owned()).collect();
    }
    let mut value = loader.project(documents, Path::new(""), &variables, 0);
    if let Some(services) = value.get_mut("services").and_then(Value::as_object_mut) {
        services.retain(|name, service| loader.is_enabled(name, service));
    }
    Model { name, value, variables }
}

/// The documents of a text, without the place for anchors, `x-…`.
pub(crate) fn parse(text: &str) -> Result<Vec<Value>, String> {
    if text.len() > FILE_BYTES_MAX {
        return Err(format!("a Compose file may have {} MiB at most", FILE_BYTES_MAX >> 20));
    }
    let nodes = load_yaml(text)?;
    let document = |mut node| {
        if let Node::Map(members) = &mut node {
            members.retain(|key, _| !key.starts_with("x-"));
        }
        value_of(node)
    };
    Ok(nodes.into_iter().map(document).filter(|value| !value.is_null()).collect())
}

/// Compose accepts a closing bracket below its key, which YAML forbids. Such a line is indented when the parser stops at it.
fn load_yaml(text: &str) -> Result<Vec<Node>, String> {
    let mut lines: Vec<String> = text.split('\n').map(|line| line.strip_suffix('\r').unwrap_or(line).to_owned()).collect();
    let mut repeats = 0..REPARSED_BYTES_MAX / (text.len() + FILE_COST_BYTES);
    loop {
        let error = match yaml::load(&lines.join("\n"), &["reset", "override"], COPIED_BYTES_MAX) {
            Ok(nodes) => return Ok(nodes),
            Err(error) => error,
        };
        match lines.get_mut(error.line.saturating_sub(1)).filter(|line| line.trim_start().starts_with([']', '}'])) {
            Some(line) if error.why.contains("indentation") && repeats.next().is_some() => line.insert_str(0, "    "),
            _ => return Err(error.to_string()),
        }
    }
}

struct Loader<'a> {
    input: &'a Input,
    findings: &'a Findings,
    profiles: BTreeSet<String>,
}

/// A file with its variables replaced. `base` is its directory, relative to the project.
struct Document<'a> {
    value: &'a Value,
    base: &'a Path,
    variables: &'a Variables,
}

impl Loader<'_> {
    fn is_enabled(&self, name: &str, service: &Value) -> bool {
        let own =
            Field { value: service, path: format!("services.{name}"), findings: self.findings }.member("profiles").texts();
        own.is_empty() || self.profiles.contains("*") || own.iter().any(|own| self.profiles.contains(own))
    }

    fn read(&self, key: &str, path: &Path) -> Option<String> {
        let path = self.findings.spend(key, FILE_COST_BYTES).then(|| self.input.locate(path))?;
        let text = self.input.check_file(&path, FILE_BYTES_MAX).and_then(|()| (self.input.read_text)(&path));
        let text = text.map_err(|error| self.findings.refuse(key, &format!("{}: {error}", path.display()))).ok()?;
        self.findings.spend(key, text.len()).then_some(text)
    }

    fn parse(&self, file: &str, text: &str) -> Vec<Value> {
        let mut documents = parse(text).map_err(|why| self.findings.refuse(file, &why)).unwrap_or_default();
        let is_map = |document: &Value| document.is_object() && document.get(OVERRIDE).is_none();
        if !documents.iter().all(is_map) {
            self.findings.refuse(file, "must be a map with services");
        }
        documents.retain(|document| is_map(document) && self.findings.spend(file, document.to_string().len()));
        documents
    }

    /// `outer` with the variables of `files`, or else of `.env` in `base`.
    fn variables(&self, outer: &Variables, files: &[PathBuf], base: &Path) -> Variables {
        let default = Some(base.join(".env")).filter(|path| files.is_empty() && self.input.locate(path).is_file());
        let mut own = Variables::new();
        for path in files.iter().chain(&default) {
            let file = path.display().to_string();
            let text = self.read("the file of variables", path).unwrap_or_default();
            variables::read_file(&text, &file, false, outer, &mut own, self.findings);
        }
        self.findings.spend("the variables", outer.iter().map(|(name, value)| name.len() + value.len()).sum());
        own.extend(outer.clone());
        own
    }

    fn name(&self, documents: &[Value], variables: &Variables) -> String {
        let of_files = || {
            let mut name = documents.iter().rev().find_map(|document| document.get("name"))?.clone();
            Interpolation { layers: &[variables], findings: self.findings }.value(&mut name, "name");
            Field::root(&json!({ "name": name }), self.findings).member("name").word()
        };
        let of_directory = || {
            let directory = clean(&std::path::absolute(self.input.locate(Path::new("."))).ok()?);
            Some(directory.file_name()?.to_string_lossy().into_owned())
        };
        let of_variable = variables.get("COMPOSE_PROJECT_NAME").filter(|name| !name.is_empty()).cloned();
        let name = self.input.name.clone().or(of_variable).or_else(of_files).or_else(of_directory).unwrap_or_default();
        let is_kept = |letter: &char| letter.is_ascii_alphanumeric() || "_-".contains(*letter);
        name.to_ascii_lowercase().chars().filter(is_kept).collect::<String>().trim_start_matches(['_', '-']).to_owned()
    }

    /// Merges documents whose paths are relative to `base`, and adds what they include.
    fn project(&self, documents: Vec<Value>, base: &Path, variables: &Variables, depth: usize) -> Value {
        let mut project = json!({});
        for mut document in documents {
            Interpolation { layers: &[variables], findings: self.findings }.value(&mut document, "");
            if let Some(services) = document["services"].as_object().filter(|all| !all.keys().any(|key| key.starts_with('!'))) {
                let own = Document { value: &document, base, variables };
                let service = |name: &String| (name.clone(), self.service(&own, name, &format!("services.{name}"), 0));
                if services.len() > SERVICES_MAX {
                    self.findings.refuse("services", &format!("may have {SERVICES_MAX} services at most"));
                }
                document["services"] = services.keys().take(SERVICES_MAX).map(service).collect::<Map<_, _>>().into();
            }
            for section in ["secrets", "configs"] {
                members(&mut document, section).for_each(|(_, item)| rebase(item, "file", base));
            }
            // What a file includes is below it and its overrides.
            let includes = document.as_object_mut().and_then(|members| members.remove("include")).unwrap_or_default();
            for include in (Field { value: &includes, path: "include".to_owned(), findings: self.findings }).items() {
                self.include(&include, &mut project, base, variables, depth);
            }
            merge(&mut project, document, "");
            untag(&mut project);
        }
        for (name, service) in members(&mut project, "services").filter(|(name, service)| self.is_enabled(name, service)) {
            drop_repeated(service);
            self.add_variables(service, &format!("services.{name}"), variables);
        }
        project
    }

    /// A service in its long forms, merged into the one that it extends. `key` is the path of the one that needs it.
    fn service(&self, document: &Document<'_>, name: &str, key: &str, depth: usize) -> Value {
        let mut service = document.value["services"][name].clone();
        if !self.findings.spend(key, service.to_string().len()) {
            return Value::Null;
        }
        let own = if service.get(OVERRIDE).is_some() { &mut service[OVERRIDE] } else { &mut service };
        forms::lengthen(own, document.base);
        let Some(extends) = own.as_object_mut().and_then(|members| members.remove("extends")) else { return service };
        let extends = if extends.is_string() { json!({ "service": extends }) } else { extends };
        let at = Field { value: &extends, path: format!("{key}.extends"), findings: self.findings };
        refuse_others(&at, &["service", "file"]);
        let parent = at.member("service").text().unwrap_or_default();
        let within = |document: &Document<'_>| {
            if depth >= DEPTH_MAX {
                at.refuse(format!("leads back to itself, or through more than {DEPTH_MAX} services"));
            } else if document.value["services"].get(&parent).is_none() {
                at.refuse(format!("there is no service {parent:?}"));
            } else {
                return Some(self.service(document, &parent, key, depth + 1));
            }
            None
        };
        let below = match at.member("file").word().map(|file| clean(&document.base.join(file))) {
            None => within(document),
            Some(path) => self.read(&at.path, &path).and_then(|text| {
                let mut value = self.parse(&path.display().to_string(), &text).into_iter().next()?;
                Interpolation { layers: &[document.variables], findings: self.findings }.value(&mut value, "");
                within(&Document { value: &value, base: path.parent()?, variables: document.variables })
            }),
        };
        if let Some(mut below) = below {
            untag(&mut below);
            merge(&mut below, own.take(), "");
            *own = below;
        }
        service
    }

    fn include(&self, at: &Field<'_>, project: &mut Value, base: &Path, variables: &Variables, depth: usize) {
        if depth >= DEPTH_MAX {
            return at.refuse(format!("leads back to itself, or through more than {DEPTH_MAX} files"));
        }
        let mut long = if at.value.is_string() { json!({ "path": at.value }) } else { at.value.clone() };
        ["path", "env_file"].into_iter().for_each(|member| long.get_mut(member).into_iter().for_each(to_list));
        let at = Field { value: &long, ..at.clone() };
        refuse_others(&at, &["path", "env_file", "project_directory"]);
        let paths = |member| at.member(member).texts().iter().map(|path| clean(&base.join(path))).collect::<Vec<_>>();
        let files = paths("path");
        let Some(first) = files.first().and_then(|path| path.parent()) else { return at.refuse("needs a path") };
        let base = at.member("project_directory").word().map_or(first.to_owned(), |directory| base.join(directory));
        let variables = self.variables(variables, &paths("env_file"), &base);
        let parsed = |path: &PathBuf| Some(self.parse(&path.display().to_string(), &self.read(&at.path, path)?));
        let mut included = self.project(files.iter().filter_map(parsed).flatten().collect(), &base, &variables, depth + 1);
        for (key, value) in included.as_object_mut().into_iter().flatten().filter(|(key, _)| *key != "name") {
            for (name, item) in value.as_object_mut().into_iter().flatten() {
                if project[key].get(name).is_some_and(|first| first != item) {
                    at.refuse(format!("defines {key}.{name}, which another included file defines differently"));
                }
            }
            if project.get(key).is_none() {
                project[key] = value.take();
            } else if let (Some(all), Some(more)) = (project[key].as_object_mut(), value.as_object_mut()) {
                all.append(more);
            }
        }
    }

    /// Moves the contents of `env_file` and `label_file` into their maps, and gives variables without a value that of the project.
    fn add_variables(&self, service: &mut Value, key: &str, variables: &Variables) {
        for (name, value) in members(service, "environment").filter(|(_, value)| value.is_null()) {
            *value = variables.get(name).filter(|value| self.findings.spend(key, value.len())).cloned().into();
        }
        for (list, map) in [("env_file", "environment"), ("label_file", "labels")] {
            let Some(files) = service.as_object_mut().and_then(|members| members.remove(list)) else { continue };
            // The files can use the variables of the service.
            let mut outer: Variables = members(service, "environment")
                .filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())))
                .collect();
            outer.extend(variables.clone());
            let mut own = Variables::new();
            for file in (Field { value: &files, path: format!("{key}.{list}"), findings: self.findings }).items() {
                refuse_others(&file, &["path", "required", "format"]);
                let path = PathBuf::from(file.member("path").text().unwrap_or_default());
                if file.member("required").boolean() != Some(false) || self.input.locate(&path).exists() {
                    let (text, is_raw) = (self.read(&file.path, &path), file.member("format").choice(&["raw"]).is_some());
                    variables::read_file(
                        &text.unwrap_or_default(),
                        &path.display().to_string(),
                        is_raw,
                        &outer,
                        &mut own,
                        self.findings,
                    );
                }
            }
            if service[map].is_null() {
                service[map] = json!({});
            }
            if let Some(map) = service[map].as_object_mut() {
                own.into_iter().for_each(|(name, value)| _ = map.entry(name).or_insert(value.into()));
            }
        }
    }
}

fn members<'a>(value: &'a mut Value, key: &str) -> impl Iterator<Item = (&'a String, &'a mut Value)> + use<'a> {
    value.get_mut(key).and_then(Value::as_object_mut).into_iter().flatten()
}

/// For the keys that are gone when the table of keys is applied.
fn refuse_others(at: &Field<'_>, known: &[&str]) {
    for (_, member) in at.members().iter().filter(|(name, _)| !known.contains(name)) {
        member.refuse(format!("is unknown; there are {}", known.join(", ")));
    }
}

/// Scalars have the types that Compose gives them, so `0644` is octal and `1.10` is 1.1.
fn value_of(node: Node) -> Value {
    match node {
        Node::Plain(text) => match text.as_str() {
            "" | "~" | "null" | "Null" | "NULL" => Value::Null,
            "true" | "True" | "TRUE" => true.into(),
            "false" | "False" | "FALSE" => false.into(),
            _ => number_of(&text).unwrap_or(text.into()),
        },
        Node::Quoted(text) => text.into(),
        Node::List(items) => items.into_iter().map(value_of).collect(),
        Node::Map(members) => members.into_iter().map(|(key, value)| (key, value_of(value))).collect(),
        Node::Tagged(tag, inner) => [(format!("!{tag}"), value_of(*inner))].into_iter().collect(),
    }
}

fn number_of(text: &str) -> Option<Value> {
    let digits =
        text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)).then(|| text.replace('_', ""))?;
    let mut prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)].into_iter();
    let whole = prefixes.find_map(|(prefix, radix)| {
        i64::from_str_radix(
            digits.strip_prefix(prefix).filter(|rest| prefix.is_empty() || !rest.starts_with(['+', '-']))?,
            radix,
        )
        .ok()
    });
    // A longer number is a key or an id, which Compose would round.
    whole.map(Value::from).or_else(|| digits.parse().ok().filter(|number: &f64| number.abs() < 1e15).map(Value::from))
}
