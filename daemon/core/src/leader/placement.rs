//! Chooses the best agent for each task of a launch. `Scheduler::launch` decides which launch comes next.

use super::capacities::{AgentCapacities, AgentCapacity};
use super::changes::WorkloadId;
use super::disks::Disks;
use super::fetch_locations::Fetched;
use super::launch::{LaunchKey, definition_of, recent_failures, role_of_app, role_of_jobs};
use super::quotas::Quotas;
use crate::decide::data_nodes::{DataNodes, with_data};
use crate::decide::failovers;
use crate::decide::matcher::{NoMatchReason, Offered, Rank, Requirements, allocate, count_tasks, fits, no_match_reasons};
use crate::decide::prefetches;
use crate::decide::released_ports::ReleasedPorts;
use crate::decide::runs;
use crate::decide::service_places::ServicePlaces;
use crate::decide::services::routed_ports;
use crate::decide::settling;
use crate::decide::sharers::volume_places;
use crate::decide::volume_places::VolumePlaces;
use crate::model::apps::app::{App, Constraint, Operator};
use crate::model::apps::app_spec;
use crate::model::apps::one_off::OneOffKind;
use crate::model::apps::rollout::Held;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::network::NoAddress;
use crate::model::frameworks::framework::Launch;
use crate::model::frameworks::quota::unreserved_part;
use crate::model::ids::{AgentId, Role, TaskId};
use crate::model::jobs::job::{Job, LEASE_DEFAULT, Run};
use crate::model::tasks::constraint::{CompiledConstraint, TaskCounts};
use crate::model::tasks::resources::{Pools, Scalars};
use crate::model::tasks::run_spec;
use crate::model::tasks::task::{Task, TaskSpec, Workload};
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::volume::VolumeOwner;
use crate::state::ClusterState;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

/// An app's missing instances, or a run.
pub(super) struct LaunchRequest<'a> {
    pub(super) role: Role,
    pub(super) requirements: Requirements,
    pub(super) counts: TaskCounts<'a>,
    /// How many tasks are still to be launched.
    pub(super) left: u32,
    /// Whether the quotas allow the next task to use unreserved resources. During a decision, this only changes to `false`.
    pub(super) uses_unreserved: bool,
    state: &'a ClusterState,
    source: Source<'a>,
    /// Number of tasks that were launched on each agent.
    launched_on: BTreeMap<AgentId, u32>,
    /// The agents with the volumes of missing tasks that have not been found too full. They come first: otherwise a new instance
    /// could keep an older one from its volumes, because of a constraint.
    returning: VecDeque<AgentId>,
    /// With `everyNode`, the nodes that get an instance now and have not been tried.
    pub(super) due_nodes: BTreeSet<AgentId>,
    /// The nodes that have fetched what the instances need, and have not been tried.
    prefetched: Vec<AgentId>,
    disks: Option<Arc<Disks>>,
    /// The disk space of the copies of volumes on each node, if the tasks need any.
    copies: BTreeMap<&'a AgentId, u64>,
    now: Option<Timestamp>,
    search: Search,
}

enum Source<'a> {
    App(&'a App),
    Run(&'a Job, &'a Run),
    /// With its own definition, and its timeout.
    OneOff(Box<App>, TaskId, Millis),
}

/// The progress of the search for the best agent. During a decision, the free resources of agents only decrease and their
/// ranks only get worse. So an agent that was examined is only examined again when it is the best candidate.
struct Search {
    /// The candidates: agents on which the task fitted when they were examined, by their rank at that time.
    candidates: BinaryHeap<Reverse<(Rank, AgentId)>>,
    /// The ids of the candidates. A launch moves an agent back in the order of `AgentCapacities`, so the search reaches it
    /// again, but must not add it twice.
    candidate_ids: BTreeSet<AgentId>,
    /// The last agent that was examined, in the order of `AgentCapacities`: the least used agents first. `Unbounded`: none yet.
    last_examined: Bound<(u64, AgentId)>,
}

impl Search {
    /// The preferred agents are candidates from the start, with the best rank there is. Otherwise the search would have to examine
    /// most agents to find them.
    fn new(requirements: &Requirements) -> Self {
        let candidate_ids = requirements.preferred_agents.clone();
        let candidates = candidate_ids.iter().map(|id| Reverse((Rank::default(), id.clone()))).collect();
        Self { candidates, candidate_ids, last_examined: Bound::Unbounded }
    }
}

/// Whether `CLUSTER` and `GROUP_BY` count this instance. One that leaves its node is replaced.
pub(super) fn stays(state: &ClusterState, task: &Task) -> bool {
    task.is_active() && !state.is_leaving(task)
}

fn is_in_maintenance(agent: &Agent, now: Option<Timestamp>) -> bool {
    now.is_some_and(|now| agent.is_in_maintenance(now))
}

/// What a one-off task of `app` needs of its agent. `one_off` is its own definition.
pub(super) fn requirements_of_one_off(
    state: &ClusterState,
    app: &App,
    one_off: &App,
    released_ports: Arc<ReleasedPorts>,
) -> Requirements {
    let volumes = volume_places(state, &VolumeOwner::App(app.id.clone()), one_off.template(), 1, &|_| false);
    let with_data = if app.is_exclusive() { with_data(state, app) } else { Vec::new() };
    let node = with_data.first().map(|agent| agent.info.id.clone());
    // What is held for the app's instances stays theirs, unless none of them can start before this task has ended.
    let comes_first = one_off.options.one_off == Some(OneOffKind::BeforeDeploy)
        && state.apps.get(&app.id).is_some_and(|record| record.held() == Some(Held::default()));
    let app = comes_first.then(|| app.id.clone());
    Requirements { volumes, node, app, comes_first, ..Requirements::of_app(one_off, None, released_ports) }
}

/// Corrects what the matcher concludes from one agent alone. An agent without a subnet gets none if the range is full.
/// `frees_address`: a task with an address terminates there before.
pub(super) fn name_network_reasons(state: &ClusterState, frees_address: bool, reasons: &mut Vec<NoMatchReason>) {
    reasons.retain_mut(|reason| match (&*reason, state.network) {
        (NoMatchReason::Network(NoAddress::NoSubnet), Some(settings)) if state.is_range_full() => {
            *reason = NoMatchReason::Network(NoAddress::RangeFull(settings.range));
            true
        }
        (NoMatchReason::Network(NoAddress::SubnetFull(_)), _) => !frees_address,
        _ => true,
    });
}

impl<'a> LaunchRequest<'a> {
    /// `None`: there is no such app or run. `now` is only needed to choose an agent, not to check one. `is_gone`: whether an instance is
    /// taken to have terminated.
    pub(super) fn new(
        state: &'a ClusterState,
        capacities: &AgentCapacities,
        key: &LaunchKey,
        count: u32,
        released_ports: &Arc<ReleasedPorts>,
        now: Option<Timestamp>,
        is_gone: impl Fn(&Task) -> bool,
    ) -> Option<Self> {
        let (source, role, requirements) = match key {
            LaunchKey::App(id) | LaunchKey::Lost(id) => {
                // A rollout may launch an old instance, but the new version decides how many there are, and whether each node needs one.
                let (app, current) = (definition_of(state, key)?, &state.apps.get(id)?.app);
                let data_nodes = DataNodes::of(state, app, &is_gone);
                let is_own_gone = |task: &Task| task.spec.workload.name() == id.as_str() && is_gone(task);
                let mut volumes =
                    volume_places(state, &VolumeOwner::App(id.clone()), app.template(), current.instances, &is_own_gone);
                let seats = state.seats_for(app);
                volumes.iter_mut().zip(&seats).for_each(|(places, seats)| places.limit_to(seats));
                let mut requirements = Requirements::of_app(app, data_nodes, Arc::clone(released_ports)).of_instance(current);
                if app.every_node && !current.every_node {
                    let unique = Constraint { field: "hostname".to_owned(), operator: Operator::Unique, value: None };
                    requirements.constraints.push(CompiledConstraint::new(&unique));
                }
                (Source::App(app), role_of_app(app), Requirements { volumes, seats, ..requirements })
            }
            LaunchKey::Run(id) => {
                let run = state.runs.get(id)?;
                let job = &state.jobs.get(&run.job)?.job;
                let requirements = Requirements::of_run(job, &run.arguments, Arc::clone(released_ports));
                let volumes = volume_places(state, &VolumeOwner::of_job(job), job.template(), 1, &|_| false);
                let (service, node) = (ServicePlaces::of(state, job), run.node.clone());
                (Source::Run(job, run), role_of_jobs(), Requirements { volumes, service, node, ..requirements })
            }
            LaunchKey::OneOff(id, task) => {
                let ((app, command), whole) = (state.definition_of_one_off(id, task)?, &state.apps.get(id)?.app);
                let requirements = requirements_of_one_off(state, whole, &app, Arc::clone(released_ports));
                (Source::OneOff(Box::new(app), task.clone(), command.timeout), role_of_app(whole), requirements)
            }
        };
        let requirements = requirements.under_seal(state);
        let (instances, runs) = match &source {
            Source::App(app) => (Some(state.tasks_of_app(&app.id)), None),
            Source::Run(job, _) => (None, Some(state.tasks_of_job(&job.name))),
            Source::OneOff(..) => (None, None),
        };
        let tasks = instances.into_iter().flatten().chain(runs.into_iter().flatten()).filter(|task| !is_gone(task));
        let placed = tasks.map(|task| (&task.agent, stays(state, task)));
        let offered = capacities.iter().filter_map(|(id, capacity)| -> Option<Offered<'a, '_>> {
            let (free, free_task_count) = capacity.offered_to(&role, requirements.returning_to(id));
            Some((state.agents.get(id)?, free, free_task_count))
        });
        // `GROUP_BY` must not insist on such a node.
        let offered = offered.filter(|(agent, ..)| !is_in_maintenance(agent, now));
        let failures_by_agent = now.map(|now| recent_failures(state, key, now)).unwrap_or_default();
        let counts = count_tasks(&requirements, offered, placed, |id| state.agents.get(id), failures_by_agent);
        let (launched_on, search) = (BTreeMap::new(), Search::new(&requirements));
        let returning = requirements.volumes.iter().flat_map(VolumePlaces::returning).cloned().collect();
        let prefetched = match source {
            Source::App(app) if !app.stays_on_its_nodes() => prefetches::nodes(state, app),
            _ => Vec::new(),
        };
        Some(Self {
            role,
            requirements,
            counts,
            left: count,
            uses_unreserved: true,
            state,
            source,
            launched_on,
            returning,
            due_nodes: BTreeSet::new(),
            prefetched,
            disks: None,
            copies: BTreeMap::new(),
            now,
            search,
        })
    }

    /// Counts the tasks that this decision has launched for other runs of the same job, if a constraint depends on them.
    pub(super) fn count_other_runs<'b>(&mut self, proposed: impl Iterator<Item = (&'b WorkloadId, &'b AgentId)>) {
        let Source::Run(job, _) = self.source else { return };
        if job.constraints.iter().any(|constraint| constraint.operator.counts_tasks()) {
            let own = self.workload();
            for agent in proposed.filter(|(workload, _)| **workload == own).filter_map(|(_, id)| self.state.agents.get(id)) {
                self.counts.add(&self.requirements.constraints, agent);
            }
        }
    }

    /// Whether at least one task was launched.
    pub(super) fn has_launched(&self) -> bool {
        !self.launched_on.is_empty()
    }

    /// The app or job to launch.
    pub(super) fn workload(&self) -> WorkloadId {
        match &self.source {
            Source::App(app) => WorkloadId::App(app.id.clone()),
            Source::OneOff(app, ..) => WorkloadId::App(app.id.clone()),
            Source::Run(job, _) => WorkloadId::Job(job.name.clone()),
        }
    }

    /// The resources of an agent that the next task may use, and how many more tasks the agent takes.
    fn usable<'b>(&self, capacity: &'b AgentCapacity) -> (Cow<'b, Pools>, u32) {
        let (mut free, free_task_count) =
            capacity.offered_to(&self.role, self.requirements.returning_to(&capacity.agent.info.id));
        if !self.uses_unreserved {
            free.to_mut().scalars.retain(|pool, _| !pool.is_unreserved());
        }
        (free, free_task_count)
    }

    /// Whether an agent takes one more task.
    pub(super) fn fits_on(&self, capacity: &AgentCapacity) -> bool {
        let (free, free_task_count) = self.usable(capacity);
        (!self.requirements.every_node || self.due_nodes.contains(&capacity.agent.info.id))
            && fits(&self.requirements, &self.counts, &capacity.agent, &free, free_task_count)
    }

    pub(super) fn rank(&self, capacity: &AgentCapacity) -> Rank {
        let (id, free) = (&capacity.agent.info.id, self.usable(capacity).0);
        let (placed, current) = match self.source {
            Source::App(app) => match self.state.active_count_on(id, app) {
                0 => (0, 0),
                placed => (placed, self.state.current_count_on(id, app)),
            },
            // A run has one task, and it does not matter where the other runs of its job are.
            Source::Run(..) | Source::OneOff(..) => (0, 0),
        };
        let launched = self.launched_on.get(id).copied().unwrap_or(0);
        // Copies only lower the rank. Otherwise the copy that a restore leaves could keep an instance from its own volume.
        let is_taken = |copies: &u64| free.total().disk_bytes.saturating_sub(*copies) < self.requirements.scalars.disk_bytes;
        Rank::new(&self.requirements, &self.counts, placed + launched, &capacity.agent, &free)
            .with_maintenance(is_in_maintenance(&capacity.agent, self.now))
            .with_disk(self.has_full_disk(id) || self.copies.get(id).is_some_and(is_taken))
            .with_current(current + launched)
    }

    /// Lets the disks of the agents count for their ranks.
    pub(super) fn consider(&mut self, disks: &Arc<Disks>) {
        if self.requirements.scalars.disk_bytes > 0 {
            self.copies = disks.copies_by_agent(self.state);
        }
        self.disks = Some(Arc::clone(disks));
    }

    pub(super) fn has_full_disk(&self, agent: &AgentId) -> bool {
        self.disks.as_ref().is_some_and(|disks| disks.full.contains(agent))
    }

    /// Launches one task on the best agent. `None`: no agent takes it.
    pub(super) fn launch(&mut self, capacities: &mut AgentCapacities, new_id: &mut dyn FnMut() -> String) -> Option<Launch> {
        let id = self.best_agent(capacities)?;
        let capacity = capacities.get(&id)?;
        let allocation = allocate(&self.requirements, &capacity.agent, &self.role, &self.usable(capacity).0)?;
        let held_for = self.requirements.returning_to(&id).cloned();
        // What clients get as the task's `host`. The node's name may not resolve, or to a loopback address. But an IPv6
        // address would break `http://$HOST:$PORT0/`.
        let info = &capacity.agent.info;
        let host =
            &info.address.filter(|address| address.is_ipv4()).map_or_else(|| info.host.clone(), |address| address.to_string());
        let (task, mut spec) = match &self.source {
            Source::App(app) => {
                let task = TaskId::of_app(&app.id, &new_id());
                let mut spec = app_spec::task_spec(app, &task, &allocation.ports, host);
                prefetches::skip_pulls(self.state, app, &id, &mut spec);
                if self.state.has(Feature::PortChecks) && info.can(Ability::PortChecks) {
                    let ports = routed_ports(app, &spec, &allocation.ports);
                    // Borrowing the options mutably would allocate them.
                    if !ports.is_empty() {
                        spec.options.routed_ports = ports;
                    }
                }
                if self.state.has(Feature::ConfirmedSettling)
                    && info.can(Ability::ConfirmedSettling)
                    && let Some(time) = settling::to_confirm(self.state, app)
                {
                    spec.options.settling = Some(time);
                }
                (task, spec)
            }
            Source::Run(job, run) => {
                (run_spec::task_id(run), run_spec::task_spec(job, run, runs::lease(self.state, job), host))
            }
            Source::OneOff(app, task, timeout) => {
                // With a lease, a task on a lost node has stopped before the next `beforeDeploy` starts.
                let spec = app_spec::task_spec(app, task, &[], host);
                (task.clone(), TaskSpec { run_time_max: Some(*timeout), lease: Some(LEASE_DEFAULT), ..spec })
            }
        };
        // `GROUP_BY` may now allow agents that it did not allow before.
        if self.counts.add(&self.requirements.constraints, &capacity.agent) {
            self.search = Search::new(&self.requirements);
        }
        self.requirements.data_nodes.iter_mut().for_each(|nodes| nodes.add(&id));
        self.requirements.volumes.iter_mut().for_each(|places| places.bind(&id, &mut spec, new_id));
        if let Some(places) = &self.requirements.service {
            run_spec::bind_to_instance(&mut spec, self.state.tasks.get(places.instances.get(&id)?)?);
        }
        if let Some(lease) = failovers::lease_of(self.state, &spec, info) {
            spec.options.write_lease = Some(lease);
        }
        spec.connect(&capacity.agent);
        self.state.put_under_seal(&mut spec);
        self.left -= 1;
        *self.launched_on.entry(id.clone()).or_default() += 1;
        capacities.record_launch(&id, &allocation, held_for.as_ref());
        capacities.record_address(&id, &spec);
        Some(Launch { task, agent: id, allocation, spec: Arc::new(spec) })
    }

    /// What the node of the task fetches first, if anything.
    pub(super) fn fetched(&self) -> Option<Fetched> {
        let container = match &self.source {
            Source::App(app) => &app.container,
            Source::OneOff(app, ..) => &app.container,
            Source::Run(job, _) => &job.container,
        };
        let container = container.as_ref().filter(|container| !container.source.is_system);
        let image = container.and_then(|container| container.source.reference.parse().ok()).map(Fetched::Image);
        let paths = &self.requirements.store_paths;
        image.or_else(|| (!paths.is_empty()).then(|| Fetched::Paths(paths.clone())))
    }

    /// Prefers these agents, which probably have that.
    pub(super) fn prefer(&mut self, agents: BTreeSet<AgentId>) {
        self.requirements.preferred_agents = agents;
        self.search = Search::new(&self.requirements);
    }

    /// The agent with the best rank that takes one more task.
    fn best_agent(&mut self, capacities: &AgentCapacities) -> Option<AgentId> {
        if let Some(node) = &self.requirements.node {
            return capacities.get(node).filter(|capacity| self.fits_on(capacity)).map(|_| node.clone());
        }
        while self.requirements.every_node {
            let fits = capacities.get(self.due_nodes.first()?).is_some_and(|capacity| self.fits_on(capacity));
            let node = self.due_nodes.pop_first();
            if fits {
                return node;
            }
        }
        while let Some(id) = self.returning.front() {
            let has_volumes = self.requirements.volumes.as_ref().is_some_and(|places| places.returns_to(id));
            if has_volumes && capacities.get(id).is_some_and(|capacity| self.fits_on(capacity)) {
                return Some(id.clone());
            }
            self.returning.pop_front();
        }
        if self.requirements.volumes.as_ref().is_some_and(|places| !places.has_fresh()) {
            return None;
        }
        while let Some(id) = self.prefetched.pop() {
            let is_vacant = matches!(self.source, Source::App(app) if self.state.active_count_on(&id, app) == 0);
            let takes_it = |capacity: &AgentCapacity| !is_in_maintenance(&capacity.agent, self.now) && self.fits_on(capacity);
            if is_vacant && capacities.get(&id).is_some_and(takes_it) {
                return Some(id);
            }
        }
        let mut last_added: Option<AgentId> = None;
        loop {
            let next = capacities.next_after(&self.search.last_examined);
            // Whether a candidate is at least as good as every agent that has not been examined.
            let is_best = |Reverse((rank, id)): &Reverse<(Rank, AgentId)>| {
                next.is_none_or(|(utilization, next)| {
                    (*rank, id) <= (Rank::best_with_utilization(&self.requirements, *utilization), next)
                })
            };
            if self.search.candidates.peek().is_some_and(is_best)
                && let Some(Reverse((rank, id))) = self.search.candidates.pop()
            {
                // Nothing has been launched since its rank was computed.
                if last_added.as_ref() == Some(&id) {
                    self.search.candidates.push(Reverse((rank, id.clone())));
                    return Some(id);
                }
                let capacity = capacities.get(&id).filter(|capacity| self.fits_on(capacity));
                let Some(now) = capacity.map(|capacity| self.rank(capacity)) else {
                    self.search.candidate_ids.remove(&id);
                    continue;
                };
                self.search.candidates.push(Reverse((now, id.clone())));
                if now == rank {
                    return Some(id);
                }
            } else if let Some(position) = next {
                let id = &position.1;
                if let Some(capacity) = capacities.get(id).filter(|capacity| self.fits_on(capacity))
                    && self.search.candidate_ids.insert(id.clone())
                {
                    self.search.candidates.push(Reverse((self.rank(capacity), id.clone())));
                    last_added = Some(id.clone());
                }
                self.search.last_examined = Bound::Excluded(position.clone());
            } else {
                return None;
            }
        }
    }
}

/// Why the replacement of an instance would not fit on its agent after the instance has terminated. `taken` is not free there.
pub(super) fn reasons_against(
    state: &ClusterState,
    capacities: &AgentCapacities,
    quotas: &Quotas,
    released_ports: &Arc<ReleasedPorts>,
    task: &Task,
    taken: &Scalars,
) -> Vec<NoMatchReason> {
    let Workload::App { app, .. } = &task.spec.workload else { return Vec::new() };
    let (key, is_gone) = (LaunchKey::App(app.clone()), |other: &Task| other.id == task.id);
    let request = LaunchRequest::new(state, capacities, &key, 1, released_ports, None, is_gone);
    let (Some(request), Some(capacity)) = (request, capacities.without_offers(&task.agent)) else { return Vec::new() };
    let mut free = capacity.free_after(&task.allocation);
    free.reduce(taken.clone());
    let free = free.offered_to(&request.role);
    let mut reasons = no_match_reasons(&request.requirements, &request.counts, &capacity.agent, &free, 1);
    name_network_reasons(state, task.spec.cluster_address().is_some(), &mut reasons);
    reasons.retain(|reason| *reason != NoMatchReason::Network(NoAddress::BridgeFull) || !task.spec.is_on_bridge());
    let (wanted, released) = (&request.requirements.scalars, unreserved_part(&task.allocation.scalars));
    let unreserved = capacities.unreserved().plus(&released);
    let is_reserved = free.usable_by(&request.role).minus(&unreserved_part(&free.scalars)).contains(wanted);
    if !is_reserved && !quotas.allowance_without(&request.role, &released, &unreserved).allows(wanted) {
        let why = quotas.reason(&request.role, wanted, &capacities.unreserved());
        reasons.extend(why.map(|why| NoMatchReason::Quota { why: why.to_string() }));
    }
    reasons
}
