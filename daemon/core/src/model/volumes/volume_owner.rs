//! Whose a volume or a backup is.

use crate::model::ids::{AppId, GroupId, JobName};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The app or job that a volume belongs to. It need not exist any more.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum VolumeOwner {
    /// An app.
    App(AppId),
    /// A job. Whoever may write one group chooses the names of its jobs, so the name alone must give no access to data.
    Job {
        /// Its name.
        name: JobName,
        /// Its group; never the root.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        group: Option<GroupId>,
    },
}

impl VolumeOwner {
    /// The id of the app, or the name of the job.
    pub fn as_str(&self) -> &str {
        match self {
            Self::App(id) => id.as_str(),
            Self::Job { name, .. } => name.as_str(),
        }
    }

    /// Its group.
    pub fn group(&self) -> GroupId {
        match self {
            Self::App(id) => id.group(),
            Self::Job { group, .. } => group.clone().unwrap_or_else(GroupId::root),
        }
    }

    /// What `of` can mean in its definition: an app and a job, both of its own group. So `of` reaches no other group, whatever is
    /// defined later. Empty for a name outside the group.
    pub fn neighbours(&self, of: &str) -> Vec<Self> {
        let group = self.group();
        let app = AppId::resolve(of, &group).ok().filter(|app| app.group() == group).map(Self::App);
        let group = Some(group).filter(|group| *group != GroupId::root());
        let job = JobName::parse(of).ok().map(|name| Self::Job { name, group });
        app.into_iter().chain(job).collect()
    }

    /// How users write one of its volumes: `/shop/db:data:0`, `backup:dumps`.
    pub fn reference(&self, name: &str, instance: u32) -> String {
        match self {
            Self::App(id) => format!("{id}:{name}:{instance}"),
            Self::Job { name: job, .. } => format!("{job}:{name}"),
        }
    }
}

impl fmt::Display for VolumeOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
