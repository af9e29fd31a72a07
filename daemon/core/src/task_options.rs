//! The fields that go unchanged from the definition of an app, a job or a framework's task to its agent. A new field of that kind is added
//! here, once. The compiler then asks for its cluster version and for what its agent must support.

use crate::ability::Ability;
use crate::feature::Feature;
use crate::ids::GroupId;
use serde::{Deserialize, Serialize};

/// Part of [`App`](crate::app::App), [`Job`](crate::job::Job), [`TaskInfo`](crate::framework::TaskInfo) and
/// [`TaskSpec`](crate::task::TaskSpec). They omit it while it is empty, and it omits each field that is not set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskOptions {
    /// The group that a job belongs to; never the root. That of an app is part of its id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupId>,
}

impl TaskOptions {
    /// For each field that is set, what the cluster and the agent need for it.
    pub fn needs(&self) -> impl Iterator<Item = (Feature, Ability)> {
        let Self { group } = self;
        let fields = [(group.is_some(), Feature::JobGroups, Ability::JobGroups)];
        fields.into_iter().filter(|(is_set, ..)| *is_set).map(|(_, feature, ability)| (feature, ability))
    }
}
