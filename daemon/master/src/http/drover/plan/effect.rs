//! Describes in sentences how a change affects running instances and jobs.

use crate::http::drover::schedule::in_words;
use drover_core::decide::scaling::ReplacementLimits;
use drover_core::decide::ways_back;
use drover_core::leader::{placement_preview, resizes, role_of_app, role_of_jobs};
use drover_core::model::apps::app::App;
use drover_core::model::apps::deployment::ActionKind;
use drover_core::model::ids::{AppId, Role};
use drover_core::model::jobs::job::Job;
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::task::Task;
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::model::tasks::written_paths::WrittenPaths;
use drover_core::requests::data_rollback;
use drover_core::requests::definition_change::fits::{Fit, Fits, distance};
use drover_core::requests::dry_run::{DryRun, Shortage, Unplaced};
use drover_core::state::{AppChange, ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// Maximum number of names in a sentence.
const NAMED_MAX: usize = 5;

/// Maximum number of different reasons if a task fits on no node.
const REASONS_MAX: usize = 3;

/// Describes the effects of the commands of one request.
pub(super) struct Effects<'a> {
    state: &'a ClusterState,
    /// The changes that create or update an app.
    changed_apps: BTreeMap<&'a str, &'a AppChange>,
    /// Apps that are restarted. Instances that the change does not affect are kept.
    restarts: BTreeSet<&'a AppId>,
    /// Whether conflicting deployments are cancelled.
    is_forced: bool,
    jobs: BTreeMap<&'a str, &'a Job>,
    /// Beyond its limit, definitions are described without nodes and quotas.
    fits: Fits,
    /// `None` if no app changes, and beyond its limit.
    dry_run: Option<DryRun>,
    /// What the sentences so far have said about free resources.
    pub(super) room: Room,
}

/// What does not fit.
#[derive(Default)]
pub(super) struct Room {
    /// Apps and jobs.
    pub(super) unplaced: BTreeSet<String>,
    /// Apps whose next version does not fit.
    pub(super) unplaced_next: BTreeSet<String>,
    /// Whether a limit has kept something from being examined.
    pub(super) is_incomplete: bool,
}

impl<'a> Effects<'a> {
    pub(super) fn new(state: &'a ClusterState, commands: &'a [Command], fits: Fits) -> Self {
        let (changed_apps, restarts, jobs) = (BTreeMap::new(), BTreeSet::new(), BTreeMap::new());
        let mut effects =
            Self { state, changed_apps, restarts, is_forced: false, jobs, fits, dry_run: None, room: Room::default() };
        for command in commands.iter().flat_map(Command::members) {
            match command {
                Command::ChangeApps { changes, deployment, force, at } => {
                    effects.dry_run = DryRun::of(state, commands, *at);
                    let apps = changes.iter().filter(|change| change.to.is_some()).map(|change| (change.id.as_str(), change));
                    effects.changed_apps.extend(apps);
                    let actions = deployment.steps.iter().flatten();
                    let restarts = actions.filter(|action| action.kind == ActionKind::RestartApplication);
                    effects.restarts.extend(restarts.map(|action| &action.app));
                    effects.is_forced = *force;
                }
                Command::PutJob { job, .. } => _ = effects.jobs.insert(job.name.as_str(), job.as_ref()),
                _ => {}
            }
        }
        effects
    }

    /// The nodes of the volumes that the changed apps create.
    pub(super) fn new_volumes(&self) -> BTreeMap<String, String> {
        let changes = self.dry_run.iter().flat_map(|run| run.state().volumes.changes_since(&self.state.volumes));
        let new = changes.filter_map(|(_, before, after)| after.filter(|_| before.is_none()));
        let own = new.filter(|volume| self.changed_apps.contains_key(volume.owner.as_str()));
        own.map(|volume| (volume.to_string(), volume.host.clone())).collect()
    }

    /// That the apps could not be placed together.
    pub(super) fn warning(&self) -> Option<String> {
        if self.dry_run.as_ref().is_some_and(DryRun::is_exhausted) {
            return Some("there are too many apps to check for each whether its next version fits".to_owned());
        }
        (self.dry_run.is_none() && !self.changed_apps.is_empty()).then(|| {
            "the change or the cluster is too large to place all instances together: the plan only says where one of each app fits".to_owned()
        })
    }

    /// What happens to the instances of a new or changed app.
    pub(super) fn app(&mut self, id: &str) -> Vec<String> {
        let Some(change @ AppChange { to: Some(app), .. }) = self.changed_apps.get(id).copied() else { return Vec::new() };
        let before = self.state.apps.get(id).map(|record| &record.app);
        let instances = self.state.instances_of_app(&app.id).filter(|instance| instance.is_active()).count();
        let is_restart = self.restarts.contains(&app.id);
        let kept = if is_restart { self.state.instances_to_keep(app) } else { Vec::new() };
        let resized = if is_restart { resizes::preview(self.state, app) } else { Vec::new() };
        let resized = resized.iter().filter(|task| kept.binary_search(task).is_err()).count();
        let kept = if is_restart { kept.len() + resized } else { instances };
        let replaced = instances.saturating_sub(kept).min(app.instances as usize);
        let limits = ReplacementLimits::of(app);

        let mut effect = self.cancelled_deployments(&app.id);
        if self.state.apps.get(id).is_some_and(|record| record.has_failed_rollout() && record.app.same_config(app)) {
            effect.push("its failed rollout is tried again".to_owned());
        }
        if let Some(one_off) = self.state.before_deploy_of(change) {
            effect.extend(self.before_deploy(app, &one_off));
        }
        if replaced > 0 && app.rollout.canary > 0 {
            let canaries = instances_are(app.rollout.canary.min(app.instances) as usize, "canary ", "started");
            let until = if app.rollout.promote.is_some() { "that has stayed up" } else { "`drover apps promote`" };
            effect.push(format!("{canaries} first; nothing is replaced until {until}"));
        }
        if resized > 0 && app.instances > 0 {
            effect.push(instances_are(resized.min(app.instances as usize), "", "given the new resources without a restart"));
        }
        if replaced > 0 {
            let at_once = limits.max_capacity.saturating_sub(limits.min_healthy).clamp(1, replaced);
            let stays_up = match limits.min_healthy.min(instances) {
                0 => "all may be down at the same time".to_owned(),
                1 => "at least 1 stays up".to_owned(),
                up => format!("at least {up} stay up"),
            };
            effect.push(format!("{}, at most {at_once} at a time; {stays_up}", instances_are(replaced, "", "replaced")));
            if app.every_node {
                effect.push("on each node, the instance stops before its replacement starts".to_owned());
            } else if app.stops_first() && !app.is_exclusive() {
                effect.push(format!("an instance stops before its replacement starts, because {}", app.volume_rule()));
            } else if app.is_exclusive() {
                effect.push(format!(
                    "an instance stops before its replacement starts, because it writes {}",
                    WrittenPaths::of_app(app)
                ));
            }
            if app.stops_first() && app.instances == 1 {
                let otherwise =
                    if app.rollout.rollback { "or until it is rolled back" } else { "and stays down if that does not come up" };
                effect.push(format!("it is down until the new instance is up, {otherwise}"));
            }
        } else if is_restart && instances > 0 && resized == 0 {
            let why = match before {
                Some(before) if before.routes != app.routes => "the edges change their routes while it runs",
                Some(before) if before.options.network != app.options.network => {
                    "the nodes change who reaches it while it runs"
                }
                _ => "the changed settings only affect how drover schedules the app",
            };
            effect.push(format!("no instance is replaced: {why}"));
        }
        if self.state.apps.get(id).is_some_and(|it| it.finished.range(..app.instances).count() > it.finished_with(app).len()) {
            effect.push("what has finished runs again".to_owned());
        }
        if self.state.apps.get(id).is_some_and(|it| it.given_up() > 0) && app.instances > 0 {
            effect.push("what has failed is started again".to_owned());
        }
        effect.extend(network_change(before.map(|before| &before.options), &app.options));
        let (had, has) = (before.map_or(0, |before| before.instances as usize), app.instances as usize);
        match before {
            Some(_) if has > had => effect.push(instances_are(has - had, "more ", "started")),
            Some(_) if has < had => effect.push(instances_are(had - has, "", "ended")),
            None if app.every_node => {
                effect.push(format!("{}, one on each node that fits its constraints", instances_are(has, "", "started")))
            }
            None if has > 0 => effect.push(instances_are(has, "", "started")),
            None => effect.push("no instance is started until it is scaled up".to_owned()),
            _ => {}
        }
        let earlier: Vec<&str> = self.state.dependencies_of(app).filter(|path| self.is_changed_at_or_below(path)).collect_vec();
        if !earlier.is_empty() && (has > 0 || had == 0) {
            effect.push(format!("that begins once {} {} up", list(&earlier), if earlier.len() == 1 { "is" } else { "are" }));
        }
        if replaced > 0 || has > had {
            // If not all instances have to stay up, some are killed before their replacements start, which frees resources.
            let without_instances = app.every_node || (replaced > 0 && has <= had && limits.min_healthy < instances);
            effect.extend(self.placement(app, without_instances));
            // In the end it has its instances, and a replacement that starts first needs one more.
            let starts_first = replaced > 0 && has <= instances && limits.min_healthy >= has;
            let role = role_of_app(app);
            let current = self.state.tasks_of_app(&app.id).filter(|task| task.role() == role.as_str());
            let first = starts_first.then(|| self.quota(&role, &app.template().room(), 1, std::iter::empty())).flatten();
            let quota = first.or_else(|| self.quota(&role, &app.template().room(), has, current));
            effect.extend(quota.filter(|_| !self.is_deployed(app)));
        } else {
            effect.extend(self.missing_instances(app).unwrap_or_default());
        }
        let kept = data_rollback::preview(self.state, change);
        effect.extend(ways_back::newer_data_after(self.state, app).filter(|_| kept.is_empty()).map(str::to_owned));
        effect.extend(kept);
        effect.extend(self.next_version(id));
        self.room.is_incomplete |= self.dry_run.is_none();
        self.room.unplaced.extend(self.shortage(app).map(|_| id.to_owned()));
        effect
    }

    /// Where the new instances of an app fit, or what keeps them waiting.
    fn placement(&mut self, app: &App, without_instances: bool) -> Vec<String> {
        let (is_deployed, missing) = (self.is_deployed(app), self.missing_instances(app));
        // Each instance that is placed changes where the next one fits.
        let depends_on_others =
            app.instances > 1 && app.constraints.iter().any(|constraint| constraint.operator.counts_tasks());
        let subject = if depends_on_others { "its next instance" } else { "it" };
        match self.fits.of_app(self.state, app, without_instances) {
            Some(alone) if fits_nowhere(alone) && is_deployed => vec!["it fits once other instances have stopped".to_owned()],
            Some(alone) if fits_nowhere(alone) || missing.is_none() => describe_nodes(alone, subject),
            _ => missing.unwrap_or_default(),
        }
    }

    fn is_deployed(&self, app: &App) -> bool {
        self.dry_run.as_ref().is_some_and(|run| run.is_deployed(&app.id))
    }

    fn shortage(&self, app: &App) -> Option<&Shortage> {
        self.dry_run.as_ref()?.shortage(&app.id)
    }

    fn missing_instances(&self, app: &App) -> Option<Vec<String>> {
        let Shortage { tasks, nodes } = self.shortage(app)?;
        let tasks = match tasks {
            Unplaced::BeforeDeploy => return None,
            Unplaced::Canaries(1) => "1 canary".to_owned(),
            Unplaced::Canaries(count) => format!("{count} canaries"),
            Unplaced::Instances(_) if app.instances == 1 => "its instance".to_owned(),
            Unplaced::Instances(count) => format!("{count} of its {} instances", app.instances),
        };
        Some(will_not_fit(&tasks, nodes))
    }

    /// That the change leaves no room for the next rollout of an app.
    fn next_version(&mut self, id: &str) -> Vec<String> {
        let Some(run) = &mut self.dry_run else { return Vec::new() };
        let Some(nodes) = run.next_version(id) else { return Vec::new() };
        self.room.unplaced_next.insert(id.to_owned());
        if run.state().apps.get(id).is_some_and(|record| record.app.rollout.canary > 0) {
            return will_not_fit("the canaries of its next version", &nodes);
        }
        let why = "its next version will wait: upgradeStrategy keeps all instances up, and one more fits on no node";
        std::iter::once(why.to_owned()).chain(reason_lines(&nodes)).collect_vec()
    }

    /// That an app lacks instances that fit nowhere, or that the changed apps leave no room for its next version.
    pub(super) fn unchanged_app(&mut self, id: &str) -> Vec<String> {
        let state = self.dry_run.as_ref().map_or(self.state, DryRun::state);
        let record = state.apps.get(id).filter(|record| state.instance_count_of_app(&record.app.id) < record.wanted() as usize);
        let Some(record) = record else { return self.next_version(id) };
        let fit = self.fits.of_app(state, &record.app, false);
        self.room.is_incomplete |= fit.is_none();
        let Some(nodes) = fit.filter(|nodes| fits_nowhere(nodes)) else { return Vec::new() };
        self.room.unplaced.insert(id.to_owned());
        describe_nodes(nodes, "it")
    }

    /// That there is no room for a job.
    pub(super) fn unchanged_job(&mut self, name: &str) -> Vec<String> {
        let job = self.state.jobs.get(name).map(|entry| &entry.job).filter(|job| !job.disabled);
        // A current run has its room, and frees it for the next.
        let Some(job) = job.filter(|job| self.state.tasks_of_job(&job.name).next().is_none()) else { return Vec::new() };
        let fit = self.fit_of_job(job).filter(|nodes| !nodes.is_empty() && fits_nowhere(nodes));
        fit.map(|nodes| will_not_fit("its runs", &nodes)).unwrap_or_default()
    }

    /// Where the runs of a job fit when the apps are deployed.
    fn placement_of_job(&mut self, job: &Job) -> Vec<String> {
        let Some(after) = self.fit_of_job(job) else { return Vec::new() };
        let is_displaced = fits_nowhere(&after) && self.fits.of_job(self.state, job).is_some_and(|now| !fits_nowhere(&now));
        if is_displaced { will_not_fit("its runs", &after) } else { describe_nodes(&after, "it") }
    }

    fn fit_of_job(&mut self, job: &Job) -> Option<Fit> {
        let fit = self.fits.of_job(self.dry_run.as_ref().map_or(self.state, DryRun::state), job);
        self.room.is_incomplete |= fit.is_none();
        self.room.unplaced.extend(fit.as_ref().is_some_and(fits_nowhere).then(|| job.name.to_string()));
        fit
    }

    /// That the `beforeDeploy` of an app runs, and what it will wait for. No old instance stops for it.
    fn before_deploy(&mut self, app: &App, one_off: &App) -> Vec<String> {
        let fit = self.fits.of_one_off(self.state, app, one_off);
        let nowhere = match self.shortage(app).filter(|shortage| shortage.tasks == Unplaced::BeforeDeploy) {
            Some(shortage) => Some(will_not_fit("it", &shortage.nodes)),
            None => fit.filter(fits_nowhere).map(|nodes| describe_nodes(&nodes, "it")),
        };
        let quota = self.quota(&role_of_app(app), &one_off.template().room(), 1, std::iter::empty());
        let waits = nowhere
            .into_iter()
            .flatten()
            .chain(quota)
            .filter(|_| !self.is_deployed(app))
            .map(|line| format!("beforeDeploy: {line}"));
        std::iter::once("beforeDeploy runs first".to_owned()).chain(waits).collect_vec()
    }

    /// What happens to the instances of a removed app.
    pub(super) fn removed_app(&self, id: &str) -> Vec<String> {
        let Some(record) = self.state.apps.get(id) else { return Vec::new() };
        let instances = self.state.instances_of_app(&record.app.id).filter(|instance| instance.is_active()).count();
        let mut effect = self.cancelled_deployments(&record.app.id);
        effect.extend((instances > 0).then(|| instances_are(instances, "", "ended")));
        effect
    }

    /// The deployments of an app that the change cancels.
    pub(super) fn cancels(&self, app: &str) -> Vec<String> {
        let record = self.state.apps.get(app).filter(|_| self.is_forced);
        record
            .into_iter()
            .flat_map(|record| self.state.deployments_of(&record.app.id))
            .map(|other| other.id.to_string())
            .collect()
    }

    fn cancelled_deployments(&self, app: &AppId) -> Vec<String> {
        self.cancels(app.as_str()).iter().map(|id| format!("deployment {id}, which changes it now, is cancelled")).collect_vec()
    }

    /// What happens to the runs of a removed job.
    pub(super) fn removed_job(&self, name: &str) -> Vec<String> {
        let runs = self.state.jobs.get(name).map_or(0, |entry| self.state.runs_of_job(&entry.job.name).count());
        match runs {
            0 => Vec::new(),
            1 => vec!["its run is ended".to_owned()],
            runs => vec![format!("its {runs} runs are ended")],
        }
    }

    /// When a new or changed job runs.
    pub(super) fn job(&mut self, name: &str) -> Vec<String> {
        let Some(job) = self.jobs.get(name).copied() else { return Vec::new() };
        let before = self.state.jobs.get(name).map(|entry| &entry.job);
        let mut effect = Vec::new();
        if job.disabled {
            effect.push("it is disabled: it only runs manually".to_owned());
        } else if before.is_none_or(|before| {
            before.disabled || !before.schedules().eq(job.schedules()) || in_words(before) != in_words(job)
        }) {
            effect.push(format!("it runs {}", in_words(job)));
        }
        effect.extend(network_change(before.map(|before| &*before.options), &job.options));
        if self.state.runs_of_job(&job.name).next().is_some() {
            effect.push("its current runs continue unchanged".to_owned());
        }
        if !job.disabled {
            effect.extend(self.placement_of_job(job));
            let quota = self.quota(&role_of_jobs(), &job.resources, 1, self.state.tasks_of_job(&job.name));
            self.room.unplaced.extend(quota.is_some().then(|| name.to_owned()));
            effect.extend(quota);
        }
        effect
    }

    /// Whether the change affects the app with this path, or an app in the group with this path.
    fn is_changed_at_or_below(&self, path: &str) -> bool {
        let group = format!("{}/", path.trim_end_matches('/'));
        let below = self.changed_apps.range::<str, _>((Bound::Excluded(group.as_str()), Bound::Unbounded)).next();
        self.changed_apps.contains_key(path) || below.is_some_and(|(id, _)| id.starts_with(&group))
    }

    /// Whether the quotas allow `count` tasks in place of `released`. Other changes of the same request are not counted.
    fn quota(&self, role: &Role, each: &Scalars, count: usize, released: impl Iterator<Item = &'a Task>) -> Option<String> {
        if self.fits.is_exhausted(self.state) {
            return None;
        }
        let reason = placement_preview::quota_reason(self.state, role, each, count, released)?;
        Some(format!("it will wait for a quota: {reason}"))
    }
}

/// That an app or a job joins or leaves the cluster network, which its file may not say.
fn network_change(before: Option<&TaskOptions>, after: &TaskOptions) -> Option<String> {
    match (before.is_some_and(|before| before.network.is_some()), after.network.is_some()) {
        (false, true) => Some("it runs on the cluster network".to_owned()),
        (true, false) => Some("it leaves the cluster network".to_owned()),
        _ => None,
    }
}

/// `1 instance is started`, `2 more instances are started`.
fn instances_are(count: usize, more: &str, verb: &str) -> String {
    if count == 1 { format!("1 {more}instance is {verb}") } else { format!("{count} {more}instances are {verb}") }
}

fn fits_nowhere(nodes: &Fit) -> bool {
    nodes.iter().all(|(_, reasons)| !reasons.is_empty())
}

fn will_not_fit(tasks: &str, nodes: &Fit) -> Vec<String> {
    std::iter::once(format!("{tasks} will not fit when everything is placed together")).chain(reason_lines(nodes)).collect_vec()
}

/// The reasons of the nodes that come closest.
pub(super) fn reason_lines(nodes: &Fit) -> Vec<String> {
    let mut reasons: BTreeMap<((bool, usize), String), Vec<&str>> = BTreeMap::new();
    for (host, against) in nodes.iter().filter(|(_, against)| !against.is_empty()) {
        let text = against.iter().map(ToString::to_string).collect_vec().join("; ");
        reasons.entry((distance(against), text)).or_default().push(host);
    }
    reasons.into_iter().take(REASONS_MAX).map(|((_, text), hosts)| format!("{}: {text}", list(&hosts))).collect_vec()
}

/// `subject` is what fits, if only some nodes are possible.
fn describe_nodes(nodes: &Fit, subject: &str) -> Vec<String> {
    let fitting: Vec<&str> =
        nodes.iter().filter(|(_, against)| against.is_empty()).map(|(host, _)| host.as_str()).collect_vec();
    match (fitting.len(), nodes.len()) {
        (_, 0) => vec!["it waits: the cluster has no nodes".to_owned()],
        (0, all) => {
            let reasons = reason_lines(nodes);
            let nodes = if all == 1 { "the only node".to_owned() } else { format!("any of {all} nodes") };
            std::iter::once(format!("it waits, because it does not fit on {nodes} now")).chain(reasons).collect_vec()
        }
        (some, all) if some == all => {
            vec![if all == 1 { "it fits on the only node".to_owned() } else { format!("it fits on all {all} nodes") }]
        }
        (some, all) => vec![format!("{subject} fits on {some} of {all} nodes: {}", list(&fitting))],
    }
}

/// The first names, and the number of others.
fn list(names: &[&str]) -> String {
    let named = names.iter().take(NAMED_MAX).copied().collect_vec().join(", ");
    match names.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
