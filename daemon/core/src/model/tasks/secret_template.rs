//! Texts that contain the values of secrets, such as the address of a database. The leader fills them in for each task.

use crate::model::cluster::secret::SecretRef;
use crate::model::tasks::references::{Piece, pieces};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What follows the `$` of a reference.
pub const OPENING: &str = "{secret.";

/// Most bytes in the template of a variable, and in those of all files of a definition. Each task has a copy of them.
pub const TEMPLATE_BYTES_MAX: usize = 64 << 10;

/// Most bytes in all templates of a task, with the values.
pub const FILLED_BYTES_MAX: usize = 1 << 20;

/// The `template` of a variable or a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretTemplate {
    /// As it was written. Its [`parts`] are valid.
    pub text: String,
    /// The secrets, by the names that the text has for them.
    pub secrets: BTreeMap<String, SecretRef>,
}

/// The value of a variable that is not in its definition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum SecretVariable {
    /// That of a secret.
    Whole(SecretRef),
    /// A text with those of secrets.
    Template(SecretTemplate),
}

/// A part of a template.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part<'a> {
    /// It stays.
    Text(&'a str),
    /// The value of the secret with this name.
    Value(&'a str),
    /// The same with `|url`: percent-encoded.
    ForUrl(&'a str),
}

/// Splits the text of a template.
///
/// # Errors
/// The first rule that it violates. The message has none of the text.
pub fn parts(text: &str) -> Result<Vec<Part<'_>>, String> {
    let part = |piece| match piece {
        Piece::Text(text) => Ok(Part::Text(text)),
        Piece::Reference(inner) => match inner.split_once('|') {
            None => Ok(Part::Value(inner.trim())),
            Some((name, filter)) if filter.trim() == "url" => Ok(Part::ForUrl(name.trim())),
            Some(_) => Err("has an unknown filter; the only one is url, as in ${secret.NAME|url}".to_owned()),
        },
    };
    pieces(text, OPENING)?.into_iter().map(part).collect()
}

impl SecretVariable {
    /// Its template, if it has one.
    pub fn template(&self) -> Option<&SecretTemplate> {
        match self {
            Self::Whole(_) => None,
            Self::Template(template) => Some(template),
        }
    }

    /// The secrets that it names.
    pub fn secrets(&self) -> Vec<&SecretRef> {
        match self {
            Self::Whole(secret) => vec![secret],
            Self::Template(template) => template.secrets.values().collect(),
        }
    }

    pub(crate) fn secrets_mut(&mut self) -> Vec<&mut SecretRef> {
        match self {
            Self::Whole(secret) => vec![secret],
            Self::Template(template) => template.secrets.values_mut().collect(),
        }
    }
}
