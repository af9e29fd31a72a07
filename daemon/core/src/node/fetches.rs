//! The Nix store paths that this node's tasks name. Missing paths are fetched before a task starts, and all are kept
//! for as long as a task names them. The image of a task takes the same way, with `Effect::Pull`, after the paths, of which
//! one may be its archive. So do its secrets and files,
//! with `Effect::FetchContents`; they come first, because a pull may need a secret. It then waits for the cluster network
//! (`Effect::JoinNetwork`). Its downloads follow, with `Effect::Download`, because one may copy a store path or come from an app.
//! Last, its new volumes are made (`Effect::PrepareVolumes`): once its start is recorded, no task may make them.
//!
//! ```text
//!  a task is to start ─▶ Wanted ─▶ Effect::Fetch ─▶ Present ──▶ the task starts
//!                                     │   ▲     └─▶ Failed ───▶ the task fails
//!                                     └───┘ NotRun: repeated at the next tick
//! ```

use super::effect::Effect;
use crate::model::apps::sidecar::StepKind;
use crate::model::cluster::secret::SecretRef;
use crate::model::ids::TaskId;
use crate::model::tasks::image::ImageSource;
use crate::model::tasks::store_paths::{self, StorePath};
use crate::model::tasks::task::TaskSpec;
use crate::node::unit::{
    Fetch, Ledger, NodeFacts, Phase, download_unit_name, fetch_unit_name, has_contents, plan_contents, plan_download,
    plan_fetch, plan_pull, pull_unit_name,
};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// A fetch that takes longer than this is reported to the masters.
const SLOW: Duration = Duration::from_secs(2);

/// Ticks after which a fetch that no task needs is stopped again. It may have waited for its turn and started since.
const STOP_RETRY_TICKS: u32 = 30;

/// Result of fetching store paths, an image, secrets and files, or downloads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FetchOutcome {
    /// All paths are present and protected from garbage collection.
    Present,
    /// The paths are not available, for this reason.
    Failed(String),
    /// The fetch was not run or was interrupted. It is repeated.
    NotRun,
}

/// What must be on the node before a task starts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Needs {
    Paths(Arc<BTreeSet<StorePath>>),
    /// With the secret for its registry.
    Image(ImageSource, Option<SecretRef>),
    /// The secrets and the files of this task.
    Contents(TaskId),
    /// The downloads of this task.
    Downloads(TaskId),
    /// The directories of the new volumes of this task, and the comparison of its volumes with those of its image.
    Volumes(TaskId),
    /// The place of this task on the cluster network, or only the resolver.
    Network(TaskId),
}

impl Needs {
    fn count(&self) -> usize {
        match self {
            Self::Paths(paths) => paths.len(),
            Self::Image(..) | Self::Contents(_) | Self::Downloads(_) | Self::Volumes(_) | Self::Network(_) => 1,
        }
    }
}

/// What a task needs, in the order in which it is fetched.
#[derive(Debug)]
struct Steps {
    all: Vec<Needs>,
    /// How many of them are present.
    done: usize,
    /// What the preparation of its volumes has found.
    unkept_paths: Option<Box<str>>,
}

impl Steps {
    /// Leaves out what this node cannot fetch.
    fn of(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> Self {
        let paths = facts.nix_store.is_some().then(|| Needs::Paths(Arc::new(store_paths::of_task(spec))));
        let image = spec.image.as_ref().filter(|_| facts.images.is_some() && spec.step_kind() != Some(StepKind::Network));
        let image = image.map(|image| Needs::Image(image.source.clone(), spec.options.pull_secret.clone()));
        let contents = has_contents(spec).then(|| Needs::Contents(task.clone()));
        let downloads = (!spec.options.downloads.is_empty()).then(|| Needs::Downloads(task.clone()));
        let mut own = spec
            .options
            .volumes
            .iter()
            .filter(|request| request.is_own() || request.is_shared)
            .filter_map(|request| request.bound.as_ref());
        let volumes = (spec.step_kind().is_none() && own.any(|bound| bound.is_new || image.is_some()))
            .then(|| Needs::Volumes(task.clone()));
        let network = (spec.uses_cluster_resolver() && (spec.step_kind().is_none() || downloads.is_some()))
            .then(|| Needs::Network(task.clone()));
        Self {
            all: [contents, paths, image, network, downloads, volumes]
                .into_iter()
                .flatten()
                .filter(|needs| needs.count() > 0)
                .collect_vec(),
            done: 0,
            unkept_paths: None,
        }
    }

    fn next(&self) -> Option<&Needs> {
        self.all.get(self.done)
    }
}

/// The needs of tasks, and their fetches.
#[derive(Debug, Default)]
pub(super) struct Fetches {
    /// What each task names, for tasks that have not terminated.
    named: BTreeMap<TaskId, Steps>,
    /// Fetches in progress.
    running: BTreeMap<Needs, RunningFetch>,
    /// Failures, for the tasks that waited for them.
    failures: BTreeMap<TaskId, Fetch>,
    /// Number of changes of `named`.
    revision: u64,
}

#[derive(Debug)]
struct RunningFetch {
    since: Duration,
    /// It was not completed, and is repeated at the next tick.
    is_backing_off: bool,
    /// Number of ticks for which no task has needed it.
    unneeded_ticks: u32,
}

impl Fetches {
    /// Applies changes of the ledger. Each task is searched for paths only once, because its environment may be long.
    pub(super) fn update(&mut self, ledger: &Ledger, facts: &NodeFacts) {
        let is_live = |id: &TaskId| ledger.tasks.get(id).is_some_and(|task| !task.is_terminal());
        let before = self.named.len();
        self.named.retain(|id, _| is_live(id));
        let mut is_changed = self.named.len() < before;
        self.failures.retain(|id, _| is_live(id));
        for (id, task) in ledger.tasks.iter().filter(|(_, task)| !task.is_terminal()) {
            if !self.named.contains_key(id) {
                let steps = Steps::of(id, &task.spec, facts);
                let done = if task.phase == Phase::NotStarted { 0 } else { steps.all.len() };
                self.named.insert(id.clone(), Steps { done, ..steps });
                is_changed = true;
            }
        }
        self.revision += u64::from(is_changed);
    }

    /// Progress of the fetch for each task that is to start and needs anything.
    pub(super) fn of_waiting(&self, ledger: &Ledger, now: Duration) -> BTreeMap<TaskId, Fetch> {
        let is_waiting = |id: &TaskId| ledger.tasks.get(id).is_some_and(|task| task.phase == Phase::NotStarted);
        let waiting = self.named.iter().filter(|(id, steps)| !steps.all.is_empty() && is_waiting(id));
        let state = |id, needs: &Needs| match (self.failures.get(id), self.running.get(needs), needs) {
            (Some(failure), ..) => failure.clone(),
            (None, None, _) => Fetch::Wanted,
            (None, Some(fetch), _) if now.saturating_sub(fetch.since) < SLOW => Fetch::Started,
            (None, Some(_), Needs::Contents(_)) => Fetch::SlowContents,
            (None, Some(_), Needs::Downloads(_)) => Fetch::SlowDownloads,
            (None, Some(_), Needs::Volumes(_)) => Fetch::Started,
            (None, Some(_), Needs::Network(_)) => Fetch::SlowNetwork,
            (None, Some(_), _) => Fetch::Slow { count: needs.count() },
        };
        waiting.map(|(id, steps)| (id.clone(), steps.next().map_or(Fetch::Present, |needs| state(id, needs)))).collect()
    }

    /// Records the result of a fetch.
    pub(super) fn finish(&mut self, needs: &Needs, outcome: FetchOutcome) {
        let failure = match (outcome, needs) {
            (FetchOutcome::Present, _) => None,
            (FetchOutcome::Failed(reason), Needs::Contents(_)) => Some(Fetch::NoContents { reason }),
            (FetchOutcome::Failed(reason), Needs::Downloads(_)) => Some(Fetch::NoDownloads { reason }),
            (FetchOutcome::Failed(reason), Needs::Volumes(_)) => Some(Fetch::NoVolumes { reason }),
            (FetchOutcome::Failed(reason), Needs::Network(_)) => Some(Fetch::NoNetwork { reason }),
            (FetchOutcome::Failed(reason), _) => Some(Fetch::Failed { reason }),
            (FetchOutcome::NotRun, _) => {
                if let Some(fetch) = self.running.get_mut(needs) {
                    fetch.is_backing_off = true;
                }
                return;
            }
        };
        self.running.remove(needs);
        for (id, steps) in self.named.iter_mut().filter(|(_, steps)| steps.next() == Some(needs)) {
            match &failure {
                Some(failure) => drop(self.failures.insert(id.clone(), failure.clone())),
                None => steps.done += 1,
            }
        }
    }

    /// Records the result of the preparation of a task's volumes.
    pub(super) fn finish_volumes(&mut self, task: TaskId, outcome: FetchOutcome, unkept_paths: Option<Box<str>>) {
        if let Some(steps) = self.named.get_mut(&task) {
            steps.unkept_paths = unkept_paths;
        }
        self.finish(&Needs::Volumes(task), outcome);
    }

    /// The [unkept paths](crate::model::tasks::health::Health::unkept_paths) of a task. After a restart of the agent, only the ledger has them.
    pub(super) fn unkept_paths(&self, task: &TaskId, ledger: &Ledger) -> Option<Box<str>> {
        let recorded = || ledger.tasks.get(task)?.status.as_ref()?.health.unkept_paths.clone();
        self.named.get(task).and_then(|steps| steps.unkept_paths.clone()).or_else(recorded)
    }

    /// Returns a task that waits for this.
    fn waiting_for(&self, needs: &Needs) -> Option<TaskId> {
        match needs {
            Needs::Contents(task) | Needs::Downloads(task) | Needs::Volumes(task) | Needs::Network(task) => {
                self.named.contains_key(task).then(|| task.clone())
            }
            _ => self.named.iter().find(|(_, steps)| steps.next() == Some(needs)).map(|(id, _)| id.clone()),
        }
    }

    /// Changes whenever [`paths`](Self::paths) changes.
    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    /// All store paths that tasks name.
    pub(super) fn paths(&self) -> BTreeSet<&StorePath> {
        let all = self.named.values().flat_map(|steps| &steps.all);
        let all = all.filter_map(|named| if let Needs::Paths(paths) = named { Some(paths.iter()) } else { None });
        all.flatten().collect()
    }

    /// Fetches what a task needs next, unless that is being fetched for another.
    pub(super) fn start(&mut self, task: &TaskId, ledger: &Ledger, facts: &NodeFacts, now: Duration) -> Option<Effect> {
        let needs = self.named.get(task)?.next().filter(|needs| !self.running.contains_key(*needs))?.clone();
        self.running.insert(needs.clone(), RunningFetch { since: now, is_backing_off: false, unneeded_ticks: 0 });
        fetch(task, needs, ledger, facts)
    }

    /// Repeats fetches that were not completed and stops those that no task needs.
    pub(super) fn tick(&mut self, ledger: &Ledger, facts: &NodeFacts) -> Vec<Effect> {
        self.update(ledger, facts);
        let mut effects = Vec::new();
        let running: Vec<Needs> = self.running.keys().cloned().collect_vec();
        for needs in running {
            let waiting = self.waiting_for(&needs);
            let running = self.running.get_mut(&needs).expect("it was just there");
            match (waiting, running.is_backing_off) {
                (None, true) => drop(self.running.remove(&needs)),
                (None, false) if !running.unneeded_ticks.is_multiple_of(STOP_RETRY_TICKS) => running.unneeded_ticks += 1,
                (None, false) => {
                    running.unneeded_ticks += 1;
                    let (unit, reason) = match &needs {
                        Needs::Paths(paths) => (fetch_unit_name(paths), "no task needs these store paths any more".into()),
                        Needs::Image(source, secret) => {
                            (pull_unit_name(source, secret.as_ref()), "no task needs this image any more".into())
                        }
                        Needs::Downloads(task) => (download_unit_name(task), "its task has terminated".into()),
                        // These have a timeout.
                        Needs::Contents(_) | Needs::Volumes(_) | Needs::Network(_) => continue,
                    };
                    effects.push(Effect::Stop { task: None, unit, reason, kill_after: None });
                }
                (Some(task), true) => {
                    running.is_backing_off = false;
                    effects.extend(fetch(&task, needs, ledger, facts));
                }
                (Some(_), false) => running.unneeded_ticks = 0,
            }
        }
        effects
    }
}

fn fetch(task: &TaskId, needs: Needs, ledger: &Ledger, facts: &NodeFacts) -> Option<Effect> {
    let spec = &ledger.tasks.get(task)?.spec;
    let workload = &spec.workload;
    Some(match needs {
        Needs::Paths(paths) => {
            let plan = plan_fetch(task, workload, paths, facts.nix_store.as_ref()?, facts);
            Effect::Fetch { task: task.clone(), plan: Box::new(plan) }
        }
        Needs::Image(source, secret) => {
            Effect::Pull { task: task.clone(), plan: Box::new(plan_pull(task, workload, source, secret, facts)) }
        }
        Needs::Downloads(task) => Effect::Download { plan: Box::new(plan_download(&task, spec, facts)?), task },
        Needs::Volumes(task) => Effect::PrepareVolumes { task },
        Needs::Network(task) => Effect::JoinNetwork { task },
        Needs::Contents(task) => Effect::FetchContents { plan: Box::new(plan_contents(&task, spec, facts)), task },
    })
}
