//! Makes one model of a project's files, as `docker compose config` does: with variables, `extends`, overrides, `include`, the files of
//! variables, and profiles.

use crate::app::segment;
use crate::field::{Field, text_of};
use crate::findings::Findings;
use crate::forms::{self, OVERRIDE, clean, rebase, to_list};
use crate::input::{Input, Source};
use crate::merge::{drop_repeated, merge, untag};
use crate::syntax::{self, FILE_BYTES_MAX};
use crate::variables::{self, Interpolation, Variables};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Longest chain of `extends` or `include`.
const DEPTH_MAX: usize = 16;

/// What reading a file takes from the budget besides its size, so that small ones cannot be read without end.
const FILE_COST_BYTES: usize = 4096;

/// How the addresses start that Compose takes in place of a path.
const REMOTE: [&str; 6] = ["oci:", "http:", "https:", "ssh:", "git:", "git@"];

/// The key for the contents of an included service's files of variables. They stay in its list, which an override can extend or replace.
const READ: &str = "!read";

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
    let mut variables = project_variables(input, findings);
    let parsed = |source: &Source| loader.parse(&source.name, &source.text);
    let documents: Vec<Value> = input.files.iter().flat_map(parsed).collect();
    let name = loader.name(&documents, &variables);
    variables.insert("COMPOSE_PROJECT_NAME".to_owned(), name.clone());
    if input.profiles.is_empty() {
        let all = variables.get("COMPOSE_PROFILES").map_or("", String::as_str);
        loader.profiles = all.split(',').map(|profile| profile.trim().to_owned()).collect();
    }
    let mut value = loader.project(documents, Path::new(""), &variables, 0);
    if let Some(services) = value.get_mut("services").and_then(Value::as_object_mut) {
        services.retain(|name, service| loader.is_enabled(name, service));
    }
    for (name, _) in members(&mut value, "services").filter(|(name, _)| segment(name).is_empty()) {
        findings.refuse(&format!("services.{name}"), "needs a name with letters or digits");
    }
    Model { name, value, variables }
}

/// The environment, with the variables of `--env-file`, `$COMPOSE_ENV_FILES` or `.env`.
pub(crate) fn project_variables(input: &Input, findings: &Findings) -> Variables {
    let variable = |name: &str| input.environment.get(name).map_or("", String::as_str);
    let listed = variable("COMPOSE_ENV_FILES").split(',').filter(|path| !path.is_empty() && input.env_files.is_empty());
    // Both kinds are relative to the working directory.
    let named = input.env_files.iter().cloned().chain(listed.map(PathBuf::from));
    let files: Vec<PathBuf> = named.map(|path| std::path::absolute(&path).unwrap_or(path)).collect();
    if files.is_empty() && ["1", "t", "true"].contains(&variable("COMPOSE_DISABLE_ENV_FILE").to_ascii_lowercase().as_str()) {
        return input.environment.clone();
    }
    Loader { input, findings, profiles: BTreeSet::new() }.variables(&input.environment, &files, Path::new(""))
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
        if path.iter().filter_map(|part| part.to_str()).any(|part| REMOTE.iter().any(|start| part.starts_with(start))) {
            self.findings.refuse(key, "drover reads only local files; download it, and name its path");
            return None;
        }
        let path = self.findings.spend(key, FILE_COST_BYTES).then(|| self.input.locate(path))?;
        let text = self.input.check_file(&path, FILE_BYTES_MAX).and_then(|()| (self.input.read_text)(&path));
        let text = text.map_err(|error| self.findings.refuse(key, &format!("{}: {error}", path.display()))).ok()?;
        self.findings.spend(key, text.len()).then_some(text)
    }

    fn parse(&self, file: &str, text: &str) -> Vec<Value> {
        let mut documents =
            syntax::parse(text, self.findings).map_err(|why| self.findings.refuse(file, &why)).unwrap_or_default();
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
            variables::read_file(&text, &file, false, &[outer], &mut own, self.findings);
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
            if let Some(services) = document["services"].get_mut(OVERRIDE) {
                document["services"] = services.take();
                project["services"] = json!({});
            }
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
            self.add_variables(service, &format!("services.{name}"), variables, depth > 0);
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
                let mut documents = self.parse(&path.display().to_string(), &text);
                if documents.len() != 1 {
                    at.refuse(format!("{} must have one document; join those that --- separates", path.display()));
                }
                let mut value = documents.pop()?;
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
            // Two files can include the same third one.
            if let Some(items) = value.as_object_mut() {
                items.retain(|name, item| project[key].get(name) != Some(item));
            }
            merge(&mut project[key], value.take(), "");
        }
    }

    /// Moves the contents of `env_file` and `label_file` into their maps, and gives variables without a value that of the project.
    fn add_variables(&self, service: &mut Value, key: &str, variables: &Variables, is_included: bool) {
        for (name, value) in members(service, "environment").filter(|(_, value)| value.is_null()) {
            *value = variables.get(name).filter(|value| self.findings.spend(key, value.len())).cloned().into();
        }
        for (list, map) in [("env_file", "environment"), ("label_file", "labels")] {
            let Some(files) = service.as_object_mut().and_then(|members| members.remove(list)) else { continue };
            // Files of variables can use the variables of the service.
            let of_service: Variables = members(service, "environment")
                .filter(|_| list == "env_file")
                .filter_map(|(name, value)| Some((name.clone(), text_of(value)?)))
                .collect();
            let mut own = Variables::new();
            for file in (Field { value: &files, path: format!("{key}.{list}"), findings: self.findings }).items() {
                if file.member(READ).is_set() {
                    own.extend(
                        file.member(READ).members().iter().filter_map(|(name, at)| Some(((*name).to_owned(), at.text()?))),
                    );
                    continue;
                }
                refuse_others(&file, &["path", "required", "format"]);
                let path = PathBuf::from(file.member("path").text().unwrap_or_default());
                if file.member("required").boolean() != Some(false) || self.input.locate(&path).exists() {
                    let (text, is_raw) = (self.read(&file.path, &path), file.member("format").choice(&["raw"]).is_some());
                    variables::read_file(
                        &text.unwrap_or_default(),
                        &path.display().to_string(),
                        is_raw,
                        &[variables, &of_service],
                        &mut own,
                        self.findings,
                    );
                }
            }
            if is_included {
                service[list] = json!([{ READ: own }]);
                continue;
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
