//! Reads and shows the members of a definition that name secrets.
//!
//! A name is a key of Marathon's `secrets`, if the app has that key. Otherwise it is a path, which may be relative to the group.

use crate::read::{JsonField, SecretScope};
use crate::schema::parts::{Member, map, object, required, text};
use crate::secret::Secret;
use crate::validation::ValidationErrors;
use drover_core::model::cluster::secret::SecretRef;
use drover_core::model::ids::{GroupId, SecretName};
use drover_core::model::tasks::secret_template::{Part, SecretTemplate, SecretVariable, TEMPLATE_BYTES_MAX, parts};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The permissions of a file with a secret, unless the definition sets others.
pub(crate) const FILE_MODE: u32 = 0o400;

/// The value of a variable, as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "VariableValue"))]
#[serde(untagged)]
pub(crate) enum ValueView<'a> {
    Plain(Secret<&'a str>),
    Named(RefView<'a>),
    Template {
        /// A text with `${secret.NAME}`.
        template: Secret<&'a str>,
    },
}

impl<'a> ValueView<'a> {
    /// `name`: how the definition names a secret.
    pub(crate) fn of(variable: &'a SecretVariable, name: impl FnOnce(&'a SecretRef) -> RefView<'a>) -> Self {
        match variable {
            SecretVariable::Whole(secret) => Self::Named(name(secret)),
            SecretVariable::Template(template) => Self::Template { template: Secret(template.text.as_str()) },
        }
    }
}

/// The name of a secret, as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "SecretReference"))]
pub(crate) struct RefView<'a> {
    /// The path of the secret, or a key of `secrets`.
    pub(crate) secret: &'a str,
}

/// Reads the name of a secret. The leader fills in its version.
pub(crate) fn read_ref(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<SecretRef> {
    let text = at.text(errors)?;
    let SecretScope { group, aliases } = at.secret_scope();
    let name = aliases.get(text).cloned().map_or_else(|| SecretName::resolve(text, group), Ok);
    Some(SecretRef { name: name.map_err(|bad| at.error(errors, bad.0)).ok()?, version: 0 })
}

/// The member of a schema that names a secret.
pub(crate) fn secret_member() -> Member {
    ("secret", text(), "The path of a secret; it may be relative to the group.")
}

pub(crate) fn schema() -> Value {
    required(object([secret_member()]), &["secret"])
}

/// Reads `{secret: NAME}`.
pub(crate) fn read_object(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<SecretRef> {
    let Some(secret) = at.get("secret") else {
        at.error(errors, "must have the name of a `secret`");
        return None;
    };
    reject_others(at, "secret", errors);
    read_ref(&secret, errors)
}

pub(super) fn template_schema() -> Value {
    required(
        object([("template", text(), "A text with ${secret.NAME}, or percent-encoded with ${secret.NAME|url}.")]),
        &["template"],
    )
}

/// Reads `{secret: NAME}` or `{template: TEXT}`.
pub(crate) fn read_variable(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<SecretVariable> {
    let Some(template) = at.get("template") else { return read_object(at, errors).map(SecretVariable::Whole) };
    reject_others(at, "template", errors);
    read_template(&template, errors).map(SecretVariable::Template)
}

fn reject_others(at: &JsonField<'_>, only: &str, errors: &mut ValidationErrors) {
    if at.value.as_object().into_iter().flatten().any(|(name, value)| name != only && !value.is_null()) {
        at.error(errors, format!("must have no other member than `{only}`"));
    }
}

/// Reads a text with `${secret.NAME}`. Its names are paths, and never keys of `secrets`.
pub(crate) fn read_template(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<SecretTemplate> {
    let text = at.text(errors)?;
    let parts = match parts(text) {
        _ if text.len() > TEMPLATE_BYTES_MAX => Err(format!("must have at most {TEMPLATE_BYTES_MAX} bytes")),
        _ if text.contains('\0') => Err("must not contain a null character".to_owned()),
        Ok(parts) if parts.iter().all(|part| matches!(part, Part::Text(_))) => {
            Err("must name a secret, as in ${secret.NAME} or ${secret.NAME|url}".to_owned())
        }
        parts => parts,
    };
    let mut secrets = BTreeMap::new();
    for part in parts.map_err(|why| at.error(errors, why)).ok()? {
        let (Part::Value(written) | Part::ForUrl(written)) = part else { continue };
        match SecretName::resolve(written, &at.secret_scope().group) {
            Ok(name) => _ = secrets.insert(written.to_owned(), SecretRef { name, version: 0 }),
            Err(bad) => at.error(errors, format!("the secret {:?} {}", format!("{written:.64}"), bad.0)),
        }
    }
    Some(SecretTemplate { text: text.to_owned(), secrets })
}

pub(crate) fn pull_config_member() -> Member {
    ("pullConfig", schema(), "A secret with credentials for the registry, in the form of Docker's config.json.")
}

/// Reads the secret with the credentials for the registry, from the `container` of an app or a job.
pub(crate) fn read_pull_config(container: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<SecretRef> {
    let config = match container.is_job() {
        true => container.get_own("pullConfig"),
        false => container.get("docker").and_then(|docker| docker.get("pullConfig")),
    };
    read_object(&config.filter(|config| !config.is_blank())?, errors)
}

pub(crate) fn aliases_schema() -> Value {
    map(object([("source", text(), "The path of the secret.")]))
}

/// Reads Marathon's `secrets`: `{NAME: {source: PATH}}`. A name that is the path itself says nothing, and is left out.
pub(crate) fn read_aliases(at: &JsonField<'_>, errors: &mut ValidationErrors) -> BTreeMap<String, SecretName> {
    let mut aliases = BTreeMap::new();
    let entries = if at.is_blank() { None } else { at.entries(errors) };
    for (alias, entry) in entries.unwrap_or_default() {
        let Some(source) = entry.get("source") else {
            entry.error(errors, "must have the path of a secret in `source`");
            continue;
        };
        match source.text(errors).map(|text| SecretName::resolve(text, &GroupId::root())) {
            Some(Ok(name)) if name.as_str() == alias => {}
            Some(Ok(_)) if alias.starts_with('/') => {
                entry.error(errors, "is the path of another secret: choose a name without '/'")
            }
            Some(Ok(name)) => _ = aliases.insert(alias.to_owned(), name),
            Some(Err(bad)) => source.error(errors, bad.0),
            None => {}
        }
    }
    aliases
}
