//! The unit that fetches a task's store paths, or pulls its image, before the task starts.
//!
//! The first only sends a request to the node's Nix daemon. The daemon does the work, and the node's configuration determines
//! the sources of paths and the accepted signatures. The unit therefore has no network, no capabilities and no writable
//! directories. An app's definition chooses the paths and nothing else: a store path is not a derivation, so there is
//! nothing to evaluate or build. Builds are also disabled.

use super::contents::{CONTENTS_REGISTRY, contents_directory};
use super::facts::NodeFacts;
use super::name::{fetch_unit_name, pull_unit_name, slice_of};
use super::plan::{describe, identifier, journal_fields, usec};
use crate::model::cluster::secret::SecretRef;
use crate::model::ids::TaskId;
use crate::model::tasks::image::ImageSource;
use crate::model::tasks::sandbox::{GUARD_CAPABILITY, PropertyValue};
use crate::model::tasks::store_paths::{FETCH_TIMEOUT, StorePath};
use crate::model::tasks::task::Workload;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Options of the request.
const OPTIONS: &[(&str, &str)] = &[
    ("builders", ""),
    ("max-jobs", "0"),
    // Nix caches for an hour that a substituter lacks a path, and for a month that it has one with a certain signature.
    // After a failed start, a path that has since been uploaded or signed must be found.
    ("narinfo-cache-negative-ttl", "0"),
    ("narinfo-cache-positive-ttl", "0"),
];

/// Progress of fetching what a task needs: first its secrets and files, then its store paths or its image, then its downloads, then its network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fetch {
    /// The fetch has not started.
    Wanted,
    /// The paths are being looked up.
    Started,
    /// The paths are being fetched, which takes a while.
    Slow {
        /// Number of paths; 1 for an image.
        count: usize,
    },
    /// The leader has not sent the secrets and the files for a while.
    SlowContents,
    /// The task cannot have its secrets or its files.
    NoContents {
        /// The reason.
        reason: String,
    },
    /// Its downloads have taken a while.
    SlowDownloads,
    /// One of its downloads has failed.
    NoDownloads {
        /// The reason.
        reason: String,
    },
    /// Its new volumes cannot be made.
    NoVolumes {
        /// The reason.
        reason: String,
    },
    /// Its node has not had the cluster network for a while.
    SlowNetwork,
    /// Its node cannot connect it to the cluster network.
    NoNetwork {
        /// The reason.
        reason: String,
    },
    /// All paths are present.
    Present,
    /// The paths are not available.
    Failed {
        /// The reason.
        reason: String,
    },
}

/// Store paths of a task, and the unit that fetches them if they are missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchPlan {
    /// Slice of the app or job that needs them. Each has a limited share of the node's fetches.
    pub workload_slice: String,
    /// The paths.
    pub paths: Arc<BTreeSet<StorePath>>,
    /// The unit's name.
    pub unit: String,
    /// Arguments of `StartTransientUnit`.
    pub properties: Vec<(String, PropertyValue)>,
}

/// The image of a task, and the unit that pulls it if that is necessary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PullPlan {
    /// As [`FetchPlan::workload_slice`].
    pub workload_slice: String,
    /// The image.
    pub source: ImageSource,
    /// The secret that replaces the node's credentials for the registry, and the file in which the agent has written those.
    pub secret: Option<(SecretRef, String)>,
    /// The unit's name.
    pub unit: String,
    /// Arguments of `StartTransientUnit`. The agent adds the program and its sandbox, which follow from its configuration.
    pub properties: Vec<(String, PropertyValue)>,
}

/// Plans a pull for a task. Other tasks may need the same image; the unit's output appears in the log of this one.
pub fn plan_pull(
    task: &TaskId,
    workload: &Workload,
    source: ImageSource,
    secret: Option<SecretRef>,
    facts: &NodeFacts,
) -> PullPlan {
    let properties =
        properties_for_task("image", task, workload, facts).map(|(name, value)| (name.to_owned(), value)).collect();
    let unit = pull_unit_name(&source, secret.as_ref());
    let secret = secret.map(|secret| (secret, format!("{}/{CONTENTS_REGISTRY}", contents_directory(task, facts))));
    PullPlan { workload_slice: slice_of(&facts.task_slice, workload), unit, source, secret, properties }
}

/// Plans a pull that an operator has requested. `id` is valid in the name of a unit. All of these pulls together have the share
/// of one app.
pub fn plan_requested_pull(id: &str, reference: String, facts: &NodeFacts) -> PullPlan {
    let properties = base_properties(format!("drover: pull of {reference}"), facts);
    PullPlan {
        workload_slice: facts.task_slice.clone(),
        source: ImageSource { reference, force_pull: true, is_system: false },
        secret: None,
        unit: format!("droverd-images-pull-{id}.service"),
        properties: properties.map(|(name, value)| (name.to_owned(), value)).into(),
    }
}

pub(super) fn properties_for_task(
    what: &str,
    task: &TaskId,
    workload: &Workload,
    facts: &NodeFacts,
) -> impl Iterator<Item = (&'static str, PropertyValue)> {
    base_properties(format!("{what} of {}", describe(workload)), facts).into_iter().chain([
        ("SyslogIdentifier", PropertyValue::Text(identifier(workload))),
        ("LogExtraFields", PropertyValue::ByteTexts(journal_fields(task, workload))),
    ])
}

fn base_properties(description: String, facts: &NodeFacts) -> [(&'static str, PropertyValue); 11] {
    use PropertyValue as V;
    let text = |text: &str| V::Text(text.to_owned());
    [
        ("Type", text("oneshot")),
        ("Description", V::Text(description)),
        ("Slice", V::Text(facts.task_slice.clone())),
        ("TimeoutStartUSec", V::U64(usec(FETCH_TIMEOUT))),
        ("CollectMode", text("inactive-or-failed")),
        // The standard output of Nix only repeats the paths.
        ("StandardOutput", text("null")),
        ("StandardError", text("journal")),
        // Nothing is reserved for it. The default weight is that of a whole CPU, or of ten small apps.
        ("CPUWeight", V::U64(25)),
        ("OOMScoreAdjust", V::I32(1000)),
        ("MemoryMax", V::U64(1 << 30)),
        ("TasksMax", V::U64(64)),
    ]
}

/// Plans a fetch for a task. Other tasks may need the same paths; the unit's output appears in the log of this one.
/// `nix_store` is the path of the program.
pub fn plan_fetch(
    task: &TaskId,
    workload: &Workload,
    paths: Arc<BTreeSet<StorePath>>,
    nix_store: &str,
    facts: &NodeFacts,
) -> FetchPlan {
    use PropertyValue as V;
    let text = |text: &str| V::Text(text.to_owned());
    let options = OPTIONS.iter().flat_map(|(name, value)| ["--option", name, value]);
    let words = [nix_store, "--realise", "--no-gc-warning"].into_iter().chain(options).map(str::to_owned);
    let argv = words.chain(paths.iter().map(ToString::to_string)).collect_vec();
    let own = [
        ("ExecStart", V::Exec { path: nix_store.to_owned(), argv }),
        ("Environment", V::Texts(vec!["NIX_REMOTE=daemon".to_owned()])),
        // The unit runs as root, because the daemon accepts the options above only from trusted users.
        ("CapabilityBoundingSet", V::U64(GUARD_CAPABILITY)),
        ("NoNewPrivileges", V::Bool(true)),
        ("PrivateDevices", V::Bool(true)),
        ("PrivateNetwork", V::Bool(true)),
        ("PrivateTmp", V::Bool(true)),
        ("ProtectHome", text("tmpfs")),
        ("ProtectSystem", text("strict")),
    ];
    let properties = properties_for_task("store paths", task, workload, facts).chain(own);
    let properties = properties.map(|(name, value)| (name.to_owned(), value)).collect();
    FetchPlan { workload_slice: slice_of(&facts.task_slice, workload), unit: fetch_unit_name(&paths), paths, properties }
}

#[cfg(test)]
mod tests {
    use super::super::plan::tests::facts;
    use super::*;
    use crate::model::ids::AppId;
    use crate::model::tasks::store_paths::in_text;
    use crate::model::tasks::store_paths::tests::path;
    use crate::model::time::Timestamp;
    use crate::node::unit::{is_fetch_unit, is_unit_of_a_task};

    fn plan(task: &str, names: &[&str]) -> FetchPlan {
        let workload = Workload::App { app: AppId::parse("/prod/web").unwrap(), version: Timestamp(1) };
        let text: Vec<String> = names.iter().map(|name| path('a', name)).collect();
        let paths = Arc::new(in_text(&text.join(" ")).collect());
        plan_fetch(&TaskId::new(task), &workload, paths, "/usr/bin/nix-store", &facts())
    }

    #[test]
    fn tasks_with_the_same_paths_share_a_fetch_unit() {
        let one = plan("prod_web.1", &["hello", "bash"]);
        assert_eq!(one.unit, plan("prod_web.2", &["bash", "hello", "hello"]).unit);
        assert_ne!(one.unit, plan("prod_web.1", &["hello"]).unit);
        assert!(is_fetch_unit(&one.unit) && !is_unit_of_a_task(&one.unit), "{}", one.unit);
    }

    #[test]
    fn a_task_only_determines_the_paths_of_its_fetch() {
        let plan = plan("prod_web.1", &["hello", "bash"]);
        let of = |name: &str| plan.properties.iter().find(|(known, _)| known == name).map(|(_, value)| value.clone());
        let Some(PropertyValue::Exec { argv, .. }) = of("ExecStart") else { panic!("{plan:?}") };
        let (bash, hello) = (path('a', "bash"), path('a', "hello"));
        assert_eq!(argv[..3], ["/usr/bin/nix-store", "--realise", "--no-gc-warning"]);
        assert_eq!(argv[3 + 3 * OPTIONS.len()..], [bash, hello]);
        assert_eq!(of("CapabilityBoundingSet"), Some(PropertyValue::U64(GUARD_CAPABILITY)));
        let fields = ["DROVER_TASK=prod_web.1", "DROVER_FRAMEWORK=apps", "DROVER_APP=/prod/web"];
        assert_eq!(of("LogExtraFields"), Some(PropertyValue::ByteTexts(fields.map(|field| field.into()).to_vec())));
    }
}
