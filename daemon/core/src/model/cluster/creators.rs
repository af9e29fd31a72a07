//! Who has created a token. Each token has the whole line of its creators, so a revocation also finds it when a token between them has
//! expired or was revoked.

use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Most creators that a token records.
pub const CREATORS_MAX: usize = 32;

/// A caller that has created a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Creator {
    /// Its name in logs and events: `ci`, `root@m1` or `anonymous`.
    pub name: String,
    /// When its own token was created, if it has one. This distinguishes the tokens that have had one name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
}

/// The creators of a token that `creator` creates, whose own are `line`. `None` if more than [`CREATORS_MAX`] would be valid.
///
/// Tokens that create their successors make a line without end. It loses an invalid creator near its middle, so that it keeps both its
/// origin and its recent past.
pub fn extended(line: &[Creator], creator: Creator, is_valid: impl Fn(&Creator) -> bool) -> Option<Vec<Creator>> {
    let mut line = line.to_vec();
    if line.len() >= CREATORS_MAX {
        line.remove((1..line.len()).filter(|at| !is_valid(&line[*at])).min_by_key(|at| at.abs_diff(CREATORS_MAX / 2))?);
    }
    line.push(creator);
    Some(line)
}
