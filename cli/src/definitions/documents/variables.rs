//! Variables: a file that has `vars` may use `${var.NAME}` in its texts. They are replaced after parsing, and only once, so a value
//! cannot change the structure of a file.

use super::format::Format;
use super::shape::{Shape, TEXT};
use super::varying::{Pattern, Varying};
use drover_api::references::{Piece, pieces};
use drover_api::{SECRET_OPENING, encoding};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// What follows the `$` of a reference.
const OPENING: &str = "{var.";

/// Most bytes that are inserted into all files together.
const INSERTED_BYTES_MAX: usize = 64 << 20;

/// More than any valid id or name has.
const NAME_CHARS_MAX: usize = 1024;

/// Stands for a `$` of a value, until it is known what follows it. No value contains it.
const DOLLAR: &str = "\0";

/// The options that give variables their values.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct VariableArgs {
    /// A value for the files that declare NAME in vars; may be repeated, and overrides --var-file
    #[arg(long, value_name = "NAME=VALUE", value_parser = read_pair, help_heading = "Variables")]
    var: Vec<(String, String)>,
    /// A TOML, YAML or JSON file with such values; may be repeated, and the last one wins
    #[arg(long, value_name = "FILE", help_heading = "Variables")]
    var_file: Vec<PathBuf>,
}

fn read_pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())).ok_or("it must be NAME=VALUE")
}

/// The variables of all files of a command.
#[derive(Debug, Clone, Default)]
pub(super) struct Variables {
    /// The values of the options, each with its origin.
    given: BTreeMap<String, (String, String)>,
    declared: BTreeSet<String>,
    inserted_bytes: usize,
    /// `None`: no file has `vars`.
    pub(super) varying: Option<Varying>,
}

impl Variables {
    pub(super) fn new(args: &VariableArgs, errors: &mut Vec<String>) -> Self {
        let mut given = BTreeMap::new();
        for path in &args.var_file {
            let origin = path.display().to_string();
            let fail = |errors: &mut Vec<String>, why: &str| errors.extend(why.lines().map(|line| format!("{origin}: {line}")));
            for (name, value) in read_values(path).map_err(|why| fail(errors, &why)).unwrap_or_default() {
                match text_of(&value) {
                    Ok(text) => _ = given.insert(name, (text, origin.clone())),
                    Err(why) => fail(errors, &format!("{name}: {why}")),
                }
            }
        }
        given.extend(args.var.iter().map(|(name, value)| (name.clone(), (value.clone(), "--var".to_owned()))));
        Self { given, ..Self::default() }
    }

    /// Removes `vars` from the documents of one file, and replaces the references. Returns the errors. A file without `vars` stays as it
    /// is, and returns `None`.
    pub(super) fn substitute(&mut self, documents: &mut Vec<Value>) -> Option<Vec<String>> {
        let tables: Vec<Value> = documents.iter_mut().filter_map(|document| document.as_object_mut()?.remove("vars")).collect();
        if tables.is_empty() {
            return None;
        }
        documents.retain(|document| document.as_object().is_none_or(|members| !members.is_empty()));
        let (mut values, mut errors) = (BTreeMap::new(), Vec::new());
        if documents.is_empty() {
            errors.push(
                "has only vars, which no other file sees; declare them where they are used, or use --var-file".to_owned(),
            );
        }
        for table in &tables {
            errors
                .extend((!table.is_object() && !table.is_null()).then(|| "vars: must be a table of NAME = DEFAULT".to_owned()));
            for (name, declaration) in table.as_object().into_iter().flatten() {
                let value = self.value_of(name, declaration).map_err(|why| errors.push(format!("vars/{name}: {why}")));
                self.varying.get_or_insert_default().given.extend(self.given.contains_key(name).then(|| name.clone()));
                if value.as_ref().ok() != text_of(declaration).ok().as_ref() {
                    self.varying.get_or_insert_default().overridden.insert(name.clone());
                }
                if values.insert(name.as_str(), value.ok()).is_some() {
                    errors.push(format!("vars/{name}: is declared twice; remove one"));
                }
                self.declared.insert(name.clone());
            }
        }
        let mut file = File {
            values,
            errors,
            inserted_bytes: &mut self.inserted_bytes,
            varying: self.varying.get_or_insert_default(),
            used: None,
        };
        documents.iter_mut().for_each(|document| file.replace(document, &mut String::new(), "", Shape::of_file()));
        Some(file.errors)
    }

    fn value_of(&self, name: &str, declaration: &Value) -> Result<String, String> {
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c)) {
            return Err("must have a name of letters, digits, '_' and '-'".to_owned());
        }
        let default = match declaration {
            Value::Object(members) if members.len() == 1 && text_of(&declaration["required"]).is_ok_and(|it| it == "true") => {
                None
            }
            other => Some(text_of(other).map_err(|why| format!("{why}, or {{ required = true }}"))?),
        };
        match (self.given.get(name), default) {
            (_, Some(default)) if is_mentioned(&default) => {
                Err("cannot contain another variable; write both where they are used".into())
            }
            (Some((value, origin)), None) if value.is_empty() => Err(format!("is required, but empty in {origin}")),
            (Some((value, _)), _) => Ok(value.clone()),
            (None, default) => default.ok_or_else(|| format!("is required; add --var {name}=VALUE, or a --var-file")),
        }
    }

    /// The errors for the values that no file has asked for.
    pub(super) fn undeclared(&self) -> impl Iterator<Item = String> {
        let undeclared = self.given.iter().filter(|(name, _)| !self.declared.contains(*name));
        undeclared.map(|(name, (_, origin))| format!("{origin}: no file declares {name:?} in vars; {}", listed(&self.declared)))
    }
}

/// Whether a text seems to use a variable.
pub(super) fn is_mentioned(text: &str) -> bool {
    text.contains("${var.")
}

fn listed(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    const SHOWN_MAX: usize = 10;
    let names: Vec<String> = names.into_iter().take(SHOWN_MAX + 1).map(|name| format!("{:.64}", name.as_ref())).collect();
    match names.len() {
        0 => "there are no variables".to_owned(),
        1..=SHOWN_MAX => format!("declared are {}", names.join(", ")),
        _ => format!("declared are {}, …", names[..SHOWN_MAX].join(", ")),
    }
}

/// The members of a file of values, which may be in a table `vars`.
fn read_values(path: &Path) -> Result<Vec<(String, Value)>, String> {
    let text = encoding::read_file(path).map_err(|error| error.to_string())?;
    let mut values = Vec::new();
    for document in Format::of_path(path).unwrap_or_else(|| Format::of_text(&text)).parse_as(&text, &TEXT)? {
        let members = document.as_object().ok_or("must be a table of NAME = VALUE")?;
        values.extend(document["vars"].as_object().filter(|_| members.len() == 1).unwrap_or(members).clone());
    }
    // The defaults, often those of production, would apply in silence.
    if values.is_empty() { Err("has no values; add them, or leave the option out".to_owned()) } else { Ok(values) }
}

fn text_of(value: &Value) -> Result<String, &'static str> {
    match value {
        Value::String(text) if text.contains(DOLLAR) => Err("must be a text without null characters"),
        Value::String(text) => Ok(text.clone()),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        _ => Err("must be a text, a number or a boolean"),
    }
}

/// One file with `vars`.
struct File<'a> {
    /// `None`: its error has been reported.
    values: BTreeMap<&'a str, Option<String>>,
    errors: Vec<String>,
    inserted_bytes: &'a mut usize,
    varying: &'a mut Varying,
    /// In a definition: the variables that it has used so far.
    used: Option<BTreeSet<String>>,
}

impl File<'_> {
    /// `member`: the name of `value`, or of its list.
    fn replace(&mut self, value: &mut Value, path: &mut String, member: &str, shape: &'static Shape) {
        if self.used.is_none()
            && let Some(key) = ["id", "name"].into_iter().find(|key| value[key].is_string())
        {
            let written = value[key].as_str().unwrap_or_default().to_owned();
            let has_varying_group = value["group"].as_str().is_some_and(is_mentioned);
            self.used = Some(BTreeSet::new());
            self.replace(value, path, member, shape);
            self.varying.grouped.extend(value[key].as_str().filter(|_| has_varying_group).map(str::to_owned));
            return self.record_definition(key == "id", &written, value[key].as_str().unwrap_or_default());
        }
        let mut descend = |this: &mut Self, value: &mut Value, step: &str, member: &str, shape| {
            let length = path.len();
            path.extend(["/", step]);
            if is_mentioned(step) {
                this.errors.push(format!("{}: a key cannot contain a variable", &path[1..]));
            }
            this.replace(value, path, member, shape);
            path.truncate(length);
        };
        match value {
            Value::Array(items) => {
                items.iter_mut().enumerate().for_each(|(at, item)| descend(self, item, &at.to_string(), member, shape))
            }
            // The keys of these are the user's: a label may be called `template`.
            Value::Object(members) if ["env", "labels"].contains(&member) => {
                members.iter_mut().for_each(|(key, item)| descend(self, item, key, "", shape.member(key)))
            }
            Value::Object(members) => {
                members.iter_mut().for_each(|(key, item)| descend(self, item, key, key, shape.member(key)))
            }
            Value::String(text) if let Some(name) = self.misspelt(text) => {
                self.errors.push(format!("{:.200}: has ${{vars.{name}}}; write ${{var.{name}}}", path.trim_start_matches('/')));
            }
            Value::String(text) if text.contains(OPENING) => match self.expand(text, member, shape) {
                Ok(new) => *value = new,
                Err(all) => self.errors.extend(all.iter().map(|why| format!("{:.200}: {why}", path.trim_start_matches('/')))),
            },
            _ => {}
        }
    }

    /// A variable that is used with the name of its table.
    fn misspelt(&self, text: &str) -> Option<String> {
        let mut names = text.split("${vars.").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
        names.find(|name| self.values.contains_key(name)).map(str::to_owned)
    }

    /// Records the definition that has just been replaced, whose `name` is `written` so in the file.
    fn record_definition(&mut self, is_app: bool, written: &str, name: &str) {
        let key = if is_app { format!("/{}", name.trim_matches('/')) } else { name.to_owned() };
        let (used, pieces) = (self.used.take().unwrap_or_default(), pieces(written, OPENING).unwrap_or_default());
        let with_value = |piece: &Piece| match *piece {
            Piece::Reference(variable) => Some((variable.to_owned(), self.values.get(variable)?.as_deref()?)),
            Piece::Text(_) => None,
        };
        let variables: Vec<_> = pieces.iter().filter_map(with_value).collect();
        self.varying.used.insert(key.clone(), used);
        let Some((_, first)) = variables.first() else { return };
        // This is what an unset variable of the shell leaves. The id would become that of another app.
        if let Some((empty, _)) = variables.iter().find(|(_, value)| value.is_empty())
            && (name.contains("//") || name.ends_with('/'))
        {
            self.errors.push(format!("vars/{empty}: is empty, so \"{name:.200}\" lacks a part; give it a value"));
        }
        if name.split('/').any(|part| [".", ".."].contains(&part)) {
            self.errors.push(format!("\"{name:.200}\": an id with variables cannot have the parts . and ..; remove them"));
        }
        let fixed = |piece| if let Some(&Piece::Text(text)) = piece { text } else { "" };
        let (start, end) = (fixed(pieces.first()).trim_start_matches('/'), fixed(pieces.last()).trim_end_matches('/'));
        let stem = format!("{start}{first:.NAME_CHARS_MAX$}").trim_matches('/').to_owned();
        self.varying.variables.insert(key.clone(), variables.iter().map(|(variable, _)| variable.clone()).collect());
        self.varying.names.insert(key, Pattern { start: start.to_owned(), stem, end: end.to_owned() });
        self.varying
            .naming
            .extend(variables.into_iter().map(|(variable, value)| (variable, format!("{value:.NAME_CHARS_MAX$}"))));
    }

    fn expand(&mut self, text: &str, member: &str, shape: &'static Shape) -> Result<Value, Vec<String>> {
        let pieces = pieces(text, OPENING).map_err(|why| vec![why])?;
        let is_template = member == "template" && !text.contains(DOLLAR);
        let (mut new, mut errors) = (String::new(), Vec::new());
        for piece in &pieces {
            match *piece {
                Piece::Text(text) => new.push_str(text),
                Piece::Reference(name) => match self.values.get(name) {
                    None => errors.push(format!("the variable \"{name:.64}\" is not in vars; {}", listed(self.values.keys()))),
                    Some(None) => {}
                    Some(Some(value)) if *self.inserted_bytes + value.len() > INSERTED_BYTES_MAX => {
                        return Err(vec![format!("the variables add more than {} MiB to the files", INSERTED_BYTES_MAX >> 20)]);
                    }
                    Some(Some(value)) => {
                        *self.inserted_bytes += value.len();
                        self.used.iter_mut().for_each(|used| _ = used.insert(name.to_owned()));
                        new.push_str(&value.replace('$', if is_template { DOLLAR } else { "$" }));
                    }
                },
            }
        }
        if !errors.is_empty() {
            return Err(errors);
        }
        Ok(match serde_json::from_str(&new) {
            _ if is_template => keep_dollars_as_text(&new).into(),
            Ok(typed @ (Value::Number(_) | Value::Bool(_))) if shape.is_typed() => typed,
            _ => new.into(),
        })
    }
}

/// Restores each [`DOLLAR`] in a template, so that it neither begins nor escapes the reference to a secret.
fn keep_dollars_as_text(template: &str) -> String {
    let restored = template.split_inclusive(SECRET_OPENING).map(|part| match part.strip_suffix(SECRET_OPENING) {
        Some(before) => {
            let (text, dollars) = before.split_at(before.trim_end_matches(['$', '\0']).len());
            [&text.replace(DOLLAR, "$"), &dollars.replace(DOLLAR, "$$"), SECRET_OPENING].concat()
        }
        None => part.replace(DOLLAR, "$"),
    });
    restored.collect()
}

#[cfg(test)]
mod tests;
