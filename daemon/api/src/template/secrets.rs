//! Reads and shows the members of a definition that name secrets.
//!
//! A name is a key of Marathon's `secrets`, if the app has that key. Otherwise it is a path, which may be relative to the group.

use crate::read::{JsonField, SecretScope};
use crate::secret::Secret;
use crate::validation::ValidationErrors;
use drover_core::model::ids::{GroupId, SecretName};
use drover_core::model::secret::SecretRef;
use serde::Serialize;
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

/// Reads `{secret: NAME}`.
pub(crate) fn read_object(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<SecretRef> {
    let Some(secret) = at.get("secret") else {
        at.error(errors, "must have the name of a `secret`");
        return None;
    };
    let has_others = at.value.as_object().into_iter().flatten().any(|(name, value)| name != "secret" && !value.is_null());
    if has_others {
        at.error(errors, "must have no other member than `secret`");
    }
    read_ref(&secret, errors)
}

/// Reads the secret with the credentials for the registry, from the `container` of an app or a job.
pub(crate) fn read_pull_config(container: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<SecretRef> {
    let config = match container.is_job() {
        true => container.get_own("pullConfig"),
        false => container.get("docker").and_then(|docker| docker.get("pullConfig")),
    };
    read_object(&config.filter(|config| !config.is_blank())?, errors)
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
