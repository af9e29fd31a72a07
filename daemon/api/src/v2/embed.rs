//! The query parameter `embed`, which selects the additional parts of a response.

/// The parts of apps and groups that a response contains.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Embed {
    /// `tasks`, and with them `deployments`.
    pub tasks: bool,
    /// `tasksStaged`, `tasksRunning`, `tasksHealthy` and `tasksUnhealthy`.
    pub counts: bool,
    /// Ids of the deployments that change the app.
    pub deployments: bool,
    /// `readinessCheckResults`.
    pub readiness: bool,
    /// `lastTaskFailure`.
    pub last_task_failure: bool,
    /// `taskStats`.
    pub task_stats: bool,
    /// `unit`, an extension of drover. Only on request, because some clients fail on unknown keys.
    pub unit: bool,
    /// `settlingSeconds`, the number of tasks that are up, and which ones. Also an extension of drover.
    /// This and `unit` each add `notify` and `notifyAfter`, if they are set.
    pub settling: bool,
    /// Subgroups of a group.
    pub groups: bool,
    /// Apps of a group.
    pub apps: bool,
    /// Pods of a group. In a list of apps: pods, as the apps that they are; an extension of drover, which `settling` includes.
    pub pods: bool,
}

impl Embed {
    /// Default for lists of apps.
    pub fn list() -> Self {
        Self { counts: true, deployments: true, ..Self::default() }
    }

    /// Default for a single app.
    pub fn one() -> Self {
        Self { tasks: true, last_task_failure: true, ..Self::list() }
    }

    /// Adds the parts that the values of `embed` name. Ignores unknown values.
    #[must_use]
    pub fn with<'a>(mut self, values: impl IntoIterator<Item = &'a str>) -> Self {
        for value in values {
            let of_app = ["group.apps.", "apps.", "app."].iter().find_map(|prefix| value.strip_prefix(prefix));
            match of_app.unwrap_or(value) {
                "tasks" => (self.tasks, self.deployments) = (true, true),
                "count" | "counts" => self.counts = true,
                "deployments" => self.deployments = true,
                "readiness" => self.readiness = true,
                "lastTaskFailure" => self.last_task_failure = true,
                "failures" => (self.last_task_failure, self.tasks, self.deployments) = (true, true, true),
                "taskStats" => self.task_stats = true,
                "unit" => self.unit = true,
                "settling" => self.settling = true,
                "group.groups" => self.groups = true,
                "group.apps" => self.apps = true,
                "group.pods" | "pods" => self.pods = true,
                _ => {}
            }
        }
        self
    }

    /// For groups: if none of subgroups, apps and pods is requested, adds all three.
    #[must_use]
    pub fn or_whole_group(self) -> Self {
        if self.groups || self.apps || self.pods { self } else { Self { groups: true, apps: true, pods: true, ..self } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_prefixes_are_accepted_and_unknown_values_ignored() {
        for text in ["tasks", "apps.tasks", "app.tasks", "group.apps.tasks"] {
            let embed = Embed::default().with([text, "apps.unknown", ""]);
            assert_eq!(embed, Embed { tasks: true, deployments: true, ..Embed::default() }, "{text}");
        }
        assert!(Embed::default().with(["apps.count"]).counts && Embed::default().with(["counts"]).counts);
        assert!(Embed::default().or_whole_group().pods);
        assert!(!Embed::default().with(["group.apps"]).or_whole_group().groups);
    }
}
