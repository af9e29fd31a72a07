//! The paths of its node that a task writes, and which apps must be their only writer. Such an *exclusive* app is replaced
//! stop-first ([`crate::decide::scaling`]), on the nodes that have its data ([`crate::decide::data_nodes`]). Agents start no task while one that
//! is being stopped writes the same path ([`crate::node::unit`]).
//!
//! `apply` uses these rules, so a change of them needs a new cluster version.

use crate::model::apps::app::{App, Constraint, Operator, UnreachableStrategy};
use crate::model::jobs::job::Job;
use crate::model::tasks::container::ContainerOptions;
use crate::model::tasks::sandbox::{SERVICES, plain_path};
use crate::model::tasks::task::{TaskSpec, Workload};
use crate::model::tasks::task_options::TaskOptions;
use crate::model::volumes::volume::VolumeRequest;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The label with the paths that instances may write at the same time, and may leave behind on a node. They are separated by
/// spaces, and each includes what is below it.
pub const SHARED_LABEL: &str = "DROVER_SHARED_PATHS";

/// The variable in which the description of an instance has [`SHARED_LABEL`].
pub(crate) const SHARED_VARIABLE: &str = "MARATHON_APP_LABEL_DROVER_SHARED_PATHS";

/// These contain sockets and the state of the kernel, but no data that outlives a reboot.
const VOLATILE: [&str; 5] = ["/dev/shm", "/proc", "/run", "/sys", "/var/run"];

/// Devices are no data for a backup. As [`SHARED_LABEL`] would name them.
const DEVICES: &str = "/dev";

/// Writable volumes and `ReadWritePaths`, without those that may be shared or hold no data.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WrittenPaths(BTreeSet<String>);

impl WrittenPaths {
    /// Those of each instance of an app.
    pub fn of_app(app: &App) -> Self {
        let options = app.container.as_ref().map(|container| &container.options);
        Self::new(&app.properties, options, &app.options, &|| app.labels.get(SHARED_LABEL).map(String::as_str))
    }

    /// Those of an app that can have data, also if it shares them. No backup has these.
    pub fn with_data_of_app(app: &App) -> Self {
        let options = app.container.as_ref().map(|container| &container.options);
        Self::new(&app.properties, options, &app.options, &|| Some(DEVICES))
    }

    /// The same for a job.
    pub fn with_data_of_job(job: &Job) -> Self {
        let options = job.container.as_ref().map(|container| &container.options);
        Self::new(&job.properties, options, &job.options, &|| Some(DEVICES))
    }

    /// The same for a task.
    pub fn with_data_of_task(spec: &TaskSpec) -> Self {
        Self::new(&spec.properties, spec.image.as_ref().map(|image| &image.options), &spec.options, &|| Some(DEVICES))
    }

    /// Those of a task.
    pub fn of_task(spec: &TaskSpec) -> Self {
        // The volumes of such a task are shared directories.
        if matches!(spec.workload, Workload::Framework { .. }) && spec.image.is_none() {
            return Self::default();
        }
        Self::new(&spec.properties, spec.image.as_ref().map(|image| &image.options), &spec.options, &|| {
            spec.env.get(SHARED_VARIABLE)
        })
    }

    fn new<'a>(
        properties: &BTreeMap<String, String>,
        options: Option<&ContainerOptions>,
        task: &TaskOptions,
        shared: &dyn Fn() -> Option<&'a str>,
    ) -> Self {
        if properties.is_empty() && options.is_none() && !task.has_steps() && task.host_volumes.is_empty() {
            return Self::default();
        }
        let of_sidecars = task.all_sidecars().filter_map(|one| Some(&one.container.as_ref()?.options));
        let volumes = options.into_iter().chain(of_sidecars).flat_map(|options| &options.volumes);
        let volumes = volumes.chain(task.all_host_volumes()).filter(|volume| volume.is_writable);
        // A relative one is in the sandbox.
        let volumes = volumes.map(|volume| volume.host_path.as_str()).filter(|path| path.starts_with('/'));
        let properties = [properties].into_iter().chain(task.all_sidecars().map(|one| &one.properties));
        let opened =
            properties.filter_map(|properties| properties.get("ReadWritePaths")).flat_map(|text| text.split_whitespace());
        let mut paths: BTreeSet<String> = volumes.chain(opened).map(plain_path).collect();
        if !paths.is_empty() {
            let shared = shared().unwrap_or_default().split_whitespace().filter(|path| path.starts_with('/')).map(plain_path);
            let exempt: BTreeSet<String> =
                shared.chain(VOLATILE.iter().chain(SERVICES).map(|path| (*path).to_owned())).collect();
            paths.retain(|path| !is_within_any(path, &exempt));
        }
        Self(paths)
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The paths, in order.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// Whether a path is one of them, or below one.
    pub fn contains(&self, path: &str) -> bool {
        is_within_any(path, &self.0)
    }

    /// Whether a file can be in both.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.0.iter().any(|path| is_within_any(path, &other.0)) || other.0.iter().any(|path| is_within_any(path, &self.0))
    }
}

/// In the form of [`SHARED_LABEL`].
impl fmt::Display for WrittenPaths {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.iter().collect_vec().join(" "))
    }
}

impl App {
    /// Whether it writes paths of its nodes, and has one instance or at most one on each node.
    pub fn is_exclusive(&self) -> bool {
        let allows_one = |constraint: &Constraint| match constraint.operator {
            Operator::Unique => true,
            Operator::MaxPer => constraint.value.as_deref().and_then(|most| most.parse().ok()) == Some(1_u32),
            _ => false,
        };
        let has_fixed_port = || match self.mappings() {
            [] => self.require_ports && !self.ports.is_empty(),
            mappings => mappings.iter().any(|mapping| mapping.host_port != 0),
        };
        (self.every_node || self.instances <= 1 || self.constraints.iter().any(allows_one) || has_fixed_port())
            && !WrittenPaths::of_app(self).is_empty()
    }

    /// Whether its instances can only run where their data is: it is exclusive, or has volumes. With `everyNode`, each other node has one.
    pub fn stays_on_its_nodes(&self) -> bool {
        self.every_node || !self.options.volumes.is_empty() || self.is_exclusive()
    }

    /// Whether an instance must terminate before its replacement starts, because both would write the same data, or be on the same node with `everyNode`.
    pub fn stops_first(&self) -> bool {
        self.every_node
            || self.options.volumes.iter().any(|volume| volume.is_own() || !volume.is_read_only)
            || self.is_exclusive()
    }

    /// Why an app without `everyNode` [stops first](Self::stops_first), if its volumes are the reason. Continues "because".
    pub fn volume_rule(&self) -> &'static str {
        let is_unshared = |volume: &VolumeRequest| !volume.is_shared && (volume.is_own() || !volume.is_read_only);
        if self.options.volumes.iter().any(is_unshared) { "a volume has one writer" } else { "it has a shared volume" }
    }

    /// What happens to its instances on an unreachable agent. No other agent can replace one whose data is there, so it continues.
    pub fn unreachable_strategy(&self) -> UnreachableStrategy {
        if self.stays_on_its_nodes() { UnreachableStrategy::Disabled } else { self.unreachable }
    }
}

/// Takes time for each part of `path`, not for each of `others`.
fn is_within_any(path: &str, others: &BTreeSet<String>) -> bool {
    with_parents(path).any(|above| others.contains(above))
}

/// The directories above a path, from `/` on, and then the path.
pub(crate) fn with_parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(at, _)| &path[..at.max(1)]).chain([path])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::apps::app::Program;
    use crate::model::apps::app_spec::task_spec;
    use crate::model::ids::{AppId, TaskId};

    fn app(paths: &str, shared: &str) -> App {
        let mut app = App::new(AppId::parse("/db").unwrap(), Program::Shell("db".into()));
        app.properties.insert("ReadWritePaths".into(), paths.into());
        app.labels.insert(SHARED_LABEL.into(), shared.into());
        app
    }

    #[test]
    fn an_app_and_its_instances_write_what_is_neither_shared_nor_volatile() {
        for (paths, shared, expect) in [
            ("-/srv//db/ +/srv/logs", "", "/srv/db /srv/logs"),
            ("/srv/db /srv/logs/db /srv/logs2", "/srv/logs/", "/srv/db /srv/logs2"),
            ("/srv/db", "/", ""),
            ("/srv/db", "true srv", "/srv/db"),
            ("/dev/shm /run/dbus /var/run/docker.sock /nix/var/nix/daemon-socket /running", "", "/running"),
        ] {
            let app = app(paths, shared);
            assert_eq!(WrittenPaths::of_app(&app).to_string(), expect);
            assert_eq!(WrittenPaths::of_task(&task_spec(&app, &TaskId::new("db.1"), &[], "a")).to_string(), expect);
            assert_eq!(app.is_exclusive(), !expect.is_empty());
        }
    }

    #[test]
    fn only_the_label_lets_an_instance_share_a_path_however_long_it_is() {
        let of_instance = |app: &App| WrittenPaths::of_task(&task_spec(app, &TaskId::new("db.1"), &[], "a")).to_string();
        assert_eq!(of_instance(&app("/srv/db", &"/srv/db ".repeat(100))), "");
        let mut app = app("/srv/db", "");
        app.labels = [(SHARED_LABEL.to_lowercase(), "/srv".into())].into();
        assert_eq!(of_instance(&app), "/srv/db");
        app.env.insert(SHARED_VARIABLE.into(), "/srv".into());
        assert_eq!(of_instance(&app), "/srv/db");
    }

    #[test]
    fn a_directory_overlaps_with_what_is_in_it() {
        let paths = |text| WrittenPaths::of_app(&app(text, ""));
        for (other, expect) in [("/srv/db", true), ("/srv", true), ("/", true), ("/a /srv/db/wal", true), ("/srv/db2", false)] {
            assert_eq!(paths("/srv/db").overlaps(&paths(other)), expect, "{other}");
        }
    }
}
