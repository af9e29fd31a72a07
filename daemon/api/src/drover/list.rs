//! Counters that all lists have.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Number of items in a list, of which a response may contain only a part. All zero if the responding master is too old to send
/// them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ListCounts {
    /// Items before filtering by `search` and `state`.
    pub total: u32,
    /// Items that match `search` and `state`.
    pub matched: u32,
    /// Number of items in each state, before filtering. States without items are left out.
    pub states: BTreeMap<String, u32>,
}
