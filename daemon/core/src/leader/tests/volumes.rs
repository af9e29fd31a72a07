//! Apps and jobs with volumes: where their tasks run, what they wait for, and which launches `apply` rejects.

use super::*;
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{GroupId, JobName, VolumeId};
use crate::model::tasks::task::TaskSpec;
use crate::model::volumes::volume::{BoundVolume, INSTANCE_VARIABLE, VolumeRequest};
use crate::state::{Rejection, VolumeWait};

type Operation = fn(&mut Sim);

fn own(name: &str) -> VolumeRequest {
    VolumeRequest { name: name.into(), path: name.into(), ..VolumeRequest::default() }
}

fn borrowed(of: &str, is_read_only: bool) -> VolumeRequest {
    VolumeRequest { of: Some(of.into()), is_read_only, ..own("data") }
}

fn with_data(app: &mut App) {
    (app.instances, app.options.volumes) = (1, vec![own("data")]);
}

/// `/web` with one volume on `b1`. Without it, the leader would launch the instance on `a1`.
fn database() -> Sim {
    let mut sim = Sim::new(&["b1"]);
    sim.put(with_data);
    sim.settle();
    sim.connect("a1");
    sim.pass(1000);
    sim
}

impl Sim {
    /// Each task of an app or a job as `NUMBER HOST VOLUMES`, in order. A volume that the agent may make has a `+`.
    fn placed(&self, name: &str) -> Vec<String> {
        let text = |task: &Task| {
            let bound = task.spec.options.volumes.iter().filter_map(|mount| mount.bound.as_ref());
            let volumes =
                bound.map(|BoundVolume { id, is_new }| format!("{}{}", self.state.volumes[id], if *is_new { "+" } else { "" }));
            let number = task.spec.env.get(INSTANCE_VARIABLE).unwrap_or("-");
            format!("{number} {} {}", task.host, volumes.collect::<Vec<_>>().join(" "))
        };
        let mut all: Vec<String> =
            self.state.tasks.values().filter(|task| task.spec.workload.name() == name).map(text).collect();
        all.sort();
        all
    }

    fn end_first(&mut self, name: &str, state: TaskState, reason: Reason) {
        let task = self.state.tasks.values().find(|task| task.spec.workload.name() == name).unwrap().clone();
        let status = Box::new(TaskStatus { reason, ..self.status(&task.id, task.seq + 1, state) });
        self.apply(Command::RecordStatus { agent: task.agent, status, at: self.now }).result.unwrap();
    }

    /// Defines a job that may overlap and is not due for long, and starts some runs.
    fn run_job(&mut self, name: &str, group: Option<&str>, volume: VolumeRequest, runs: usize) {
        let mut job = Job { concurrent: true, ..job(name, "R/2100-01-01T00:00:00Z/P1D", self.now) };
        (job.options.group, job.options.volumes) = (group.map(|group| GroupId::parse(group).unwrap()), vec![volume]);
        let put = crate::requests::job_change::plan_put(
            &self.state,
            job,
            crate::requests::job_change::DefinitionRules::chronos(9),
            self.now,
        )
        .unwrap();
        self.apply(put).result.unwrap();
        for _ in 0..runs {
            let run = runs::manual_run(&self.state, &JobName::parse(name).unwrap(), Vec::new(), self.now).unwrap();
            self.apply(run).result.unwrap();
        }
        self.settle();
    }

    /// What the first queued launch waits for on a node.
    fn volume_wait(&self, host: &str) -> Option<VolumeWait> {
        let reasons = self.queue.no_match_reasons(&self.state, self.queue.iter().next()?.0).remove(&AgentId::new(host))?;
        reasons.into_iter().find_map(|reason| if let NoMatchReason::Volume(wait) = reason { Some(wait) } else { None })
    }

    fn shut_down(&mut self, host: &str) {
        self.cut.insert(AgentId::new(host));
        self.apply(Command::MarkAgentAbsent { agent: AgentId::new(host), absence: None, at: self.now }).result.unwrap();
    }

    fn boot(&mut self, host: &str) {
        self.cut.clear();
        self.connect(host);
    }
}

/// Ways in which the task of an instance ends although the instance is wanted afterwards.
const RESTARTS: [Operation; 5] = [
    |sim| sim.put(|app| app.program = Program::Shell("new".into())),
    |sim| sim.edit(Edit::Restart),
    |sim| {
        let task = sim.state.tasks_of_app(&AppId::parse("/web").unwrap()).next().unwrap().id.clone();
        sim.apply(Command::KillTask { task, why: "requested".into(), at: sim.now }).result.unwrap();
    },
    |sim| sim.end_first("/web", TaskState::Failed, Reason::ExitCode),
    |sim| {
        sim.shut_down("b1");
        sim.pass_with_decisions(3);
        sim.boot("b1");
        sim.end_first("/web", TaskState::Gone, Reason::Reboot);
    },
];

#[test]
fn an_instance_returns_to_its_volume_after_its_last_task_has_terminated() {
    let pauses: [Operation; 3] = [
        |sim| {
            sim.put(|app| app.instances = 0);
            sim.settle();
            sim.put(|app| app.instances = 1);
        },
        |sim| {
            sim.edit(Edit::Remove);
            sim.settle();
            sim.put(with_data);
        },
        |sim| {
            sim.edit(Edit::Remove);
            sim.decide_all();
            sim.put_by_force(with_data);
        },
    ];
    for (number, end) in RESTARTS.into_iter().chain(pauses).enumerate() {
        let mut sim = database();
        assert_eq!(sim.placed("/web"), ["0 b1 /web:data:0+"]);
        end(&mut sim);
        sim.decide_all();
        assert!(sim.state.tasks.len() <= 1, "{number}");
        sim.new_leader();
        sim.pass_with_decisions(2);
        assert_eq!(sim.placed("/web"), ["0 b1 /web:data:0"], "{number}");
        assert_eq!((sim.state.volumes.len(), sim.state.deployments.len()), (1, 0), "{number}");
    }
}

#[test]
fn no_waiting_app_takes_the_room_of_an_instance_that_returns() {
    for (number, end) in RESTARTS.into_iter().enumerate() {
        let mut sim = database();
        sim.put_app("/batch", |app| app.instances = 15, false);
        sim.settle();
        // Its role has the smaller share, so it comes first.
        sim.put_app("/greedy", |app| (app.instances, app.role) = (20, Role::new("greedy")), false);
        sim.settle();
        assert_eq!(sim.state.tasks.len(), 16);
        end(&mut sim);
        sim.pass_with_decisions(3);
        assert_eq!(sim.placed("/web"), ["0 b1 /web:data:0"], "{number}");
        sim.put(|app| app.instances = 0);
        sim.settle();
        assert_eq!((sim.placed("/web").len(), sim.state.tasks.len()), (0, 16), "{number}: nothing is held for it any more");
    }
}

#[test]
fn the_size_of_a_volume_counts_as_disk() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.options.volumes) = (3, vec![VolumeRequest { size: Some(4 << 30), ..own("data") }]));
    sim.settle();
    assert_eq!(sim.placed("/web"), ["0 a1 /web:data:0+", "1 a1 /web:data:1+"]);
    assert_eq!(sim.waiting().1[&AgentId::new("a1")], [NoMatchReason::Disk { wanted: 4 << 30, free: 2 << 30 }]);
}

#[test]
fn instances_keep_their_numbers_and_are_replaced_one_at_a_time() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    sim.put(|app| app.options.volumes = vec![own("data")]);
    sim.settle();
    assert_eq!(sim.placed("/web"), ["0 a1 /web:data:0+", "1 b1 /web:data:1+", "2 c1 /web:data:2+"]);
    sim.connect("a0");
    sim.pass(1000);
    sim.put(|app| app.options.volumes.push(own("wal")));
    while sim.step() {
        assert!(sim.state.tasks.len() <= 3 && sim.state.tasks.values().filter(|task| task.is_running()).count() >= 2);
    }
    assert_eq!(sim.placed("/web")[1], "1 b1 /web:data:1 /web:wal:1+");
    sim.put(|app| (app.instances, app.kill_selection) = (1, KillSelection::OldestFirst));
    sim.settle();
    assert_eq!(sim.placed("/web"), ["0 a1 /web:data:0 /web:wal:0+"]);
    sim.put(|app| (app.instances, app.options.volumes) = (4, vec![own("other")]));
    sim.settle();
    assert_eq!(sim.placed("/web"), ["0 a1 /web:other:0+", "1 b1 /web:other:1+", "2 c1 /web:other:2+", "3 a0 /web:other:3+"]);
    assert_eq!(sim.state.volumes.len(), 10);
}

#[test]
fn an_instance_waits_for_a_node_that_is_lost_or_removed() {
    let mut sim = database();
    sim.cut.insert(AgentId::new("b1"));
    sim.pass_with_decisions(30);
    let task = sim.state.tasks.values().next().unwrap().clone();
    assert_eq!((sim.state.tasks.len(), task.state), (1, TaskState::Unreachable));
    let expunge = Command::ExpungeTask { task: task.id, state: TaskState::Lost, message: String::new(), at: sim.now };
    assert!(matches!(sim.apply(expunge).result, Err(Rejection::Stale(_))));

    sim.edit(Edit::Remove);
    sim.settle();
    assert!(sim.state.deployments.is_empty(), "the removal of the app does not wait for the node");
    sim.put(with_data);
    sim.settle();
    let (volume, host) = ("/web:data:0".to_owned(), "b1".to_owned());
    assert_eq!(
        sim.volume_wait("b1"),
        Some(VolumeWait::Unreachable { volume: volume.clone(), host: host.clone(), backup: None, standby: None })
    );
    assert_eq!(sim.waiting().1[&AgentId::new("a1")], [NoMatchReason::VolumeElsewhere { hosts: host.clone() }]);

    sim.apply(Command::RemoveAgent { agent: AgentId::new("b1"), at: sim.now }).result.unwrap();
    sim.pass_with_decisions(3);
    assert_eq!(
        (sim.volume_wait("a1"), sim.state.tasks.len()),
        (Some(VolumeWait::Removed { volume, host, backup: None, standby: None }), 0)
    );
}

#[test]
fn an_instance_that_was_scaled_down_on_a_lost_node_does_not_block_deployments() {
    let mut sim = database();
    sim.put(|app| app.instances = 2);
    sim.settle();
    sim.shut_down("a1");
    sim.put(|app| app.instances = 1);
    sim.settle();
    sim.edit(Edit::Restart);
    sim.settle();
    assert_eq!(sim.placed("/web"), ["0 b1 /web:data:0", "1 a1 /web:data:1+"]);
    assert!(sim.state.deployments.is_empty());
}

#[test]
fn a_volume_is_new_only_while_no_task_can_have_written_it() {
    for (state, reason, is_new) in [
        (TaskState::Failed, Reason::Resources, true),
        (TaskState::Error, Reason::BadUnit, true),
        (TaskState::Dropped, Reason::UnitMissing, true),
        (TaskState::Killed, Reason::KillRequested, true),
        (TaskState::Failed, Reason::ExitCode, false),
        (TaskState::Finished, Reason::Normal, false),
        (TaskState::Gone, Reason::Reboot, false),
        (TaskState::Lost, Reason::UnitMissing, false),
    ] {
        let mut sim = Sim::new(&["a1", "b1"]);
        sim.put(with_data);
        sim.decide_all();
        sim.end_first("/web", state, reason);
        sim.pass(2000);
        sim.decide_all();
        assert_eq!(sim.placed("/web"), [if is_new { "0 a1 /web:data:0+" } else { "0 a1 /web:data:0" }], "{state:?} {reason:?}");
    }
}

#[test]
fn an_instance_is_not_stopped_for_a_replacement_that_does_not_fit_on_its_node() {
    let mut sim = Sim::new(&["b1"]);
    sim.put(with_data);
    sim.put_app("/batch", |app| app.instances = 6, false);
    sim.settle();
    sim.connect("a1");
    let first = sim.state.tasks_of_app(&AppId::parse("/web").unwrap()).next().unwrap().id.clone();
    sim.put(|app| (app.resources.cpus_milli, app.program) = (1500, Program::Shell("exec next".into())));
    sim.pass_with_decisions(3);
    let (task, reasons) = sim.queue.kept_instance(&sim.state, &AppId::parse("/web").unwrap()).unwrap();
    assert!(task.id == first && task.is_running());
    assert_eq!(reasons, [NoMatchReason::Cpus { wanted_milli: 1500, free_milli: 1000 }]);
    sim.put_app("/batch", |app| app.instances = 5, false);
    sim.settle();
    assert_eq!((sim.placed("/web"), sim.state.deployments.len()), (vec!["0 b1 /web:data:0".to_owned()], 0));
}

#[test]
fn a_reader_runs_beside_the_owner_once_the_volume_exists() {
    let mut sim = Sim::new(&["b1"]);
    sim.put_app("/reader", |app| (app.instances, app.options.volumes) = (2, vec![borrowed("web", true)]), false);
    sim.settle();
    assert_eq!(sim.volume_wait("b1"), Some(VolumeWait::Missing { name: "data".into(), of: "web".into() }));
    sim.put(with_data);
    sim.decide_all();
    sim.connect("a1");
    sim.settle();
    assert_eq!(sim.placed("/reader"), ["- b1 /web:data:0", "- b1 /web:data:0"]);
    sim.edit(Edit::Restart);
    sim.settle();
    assert_eq!(sim.placed("/web"), ["0 b1 /web:data:0"]);
}

#[test]
fn a_job_writes_the_volume_of_an_app_only_while_that_has_no_instances() {
    let mut sim = database();
    sim.run_job("restore", None, borrowed("web", false), 1);
    sim.edit(Edit::Restart);
    sim.settle();
    assert_eq!(sim.volume_wait("b1"), Some(VolumeWait::Wanted { volume: "/web:data:0".into(), app: "/web".into() }));
    sim.put(|app| app.instances = 0);
    sim.settle();
    sim.put(|app| app.instances = 1);
    sim.settle();
    assert_eq!((sim.placed("restore"), sim.placed("/web").len()), (vec!["- b1 /web:data:0".to_owned()], 0));
    sim.finish_runs();
    sim.settle();
    assert_eq!(sim.placed("/web"), ["0 b1 /web:data:0"]);
}

#[test]
fn runs_that_may_overlap_take_turns_with_their_volume() {
    let mut sim = Sim::new(&["b1"]);
    sim.run_job("backup", None, own("data"), 3);
    sim.connect("a1");
    for expect in ["0 b1 backup:data+", "0 b1 backup:data", "0 b1 backup:data"] {
        sim.settle();
        assert_eq!(sim.placed("backup"), [expect]);
        sim.finish_runs();
    }
    sim.run_job("backup", None, own("data"), 1);
    sim.cut.insert(AgentId::new("b1"));
    sim.pass_with_decisions(60);
    assert_eq!(sim.state.tasks.values().map(|task| task.state).collect::<Vec<_>>(), [TaskState::Unreachable]);
}

#[test]
fn the_name_of_a_job_gives_no_access_to_the_data_of_another_group() {
    let mut sim = Sim::new(&["a1"]);
    sim.run_job("backup", Some("/shop"), own("data"), 1);
    sim.finish_runs();
    sim.settle();
    sim.run_job("spy", Some("/blog"), borrowed("backup", true), 1);
    assert!(sim.state.tasks.is_empty());
    let remove = Command::RemoveJob { name: JobName::parse("backup").unwrap(), children: Vec::new(), owner: None, at: sim.now };
    sim.apply(remove).result.unwrap();
    sim.pass(1000);
    sim.run_job("backup", Some("/other"), own("data"), 1);
    assert_eq!((sim.placed("backup"), sim.state.volumes.len()), (vec!["0 a1 backup:data+".to_owned()], 2));
    assert!(sim.placed("spy").is_empty());
}

#[test]
fn apply_rejects_a_launch_that_does_not_have_the_volumes_of_its_instance() {
    fn bound(launch: &mut Launch) -> &mut Option<BoundVolume> {
        &mut Arc::<TaskSpec>::make_mut(&mut launch.spec).options.volumes[0].bound
    }
    type Change = fn(&mut Launch);
    let changes: [(Change, bool); 6] = [
        (|_| {}, true),
        (|launch| launch.agent = AgentId::new("a1"), false),
        (|launch| bound(launch).as_mut().unwrap().is_new = true, false),
        (|launch| *bound(launch) = Some(BoundVolume { id: VolumeId::new("empty"), is_new: true }), false),
        (|launch| *bound(launch) = None, false),
        (|launch| Arc::make_mut(&mut launch.spec).env.extend([(INSTANCE_VARIABLE.to_owned(), "1".to_owned())]), false),
    ];
    for (number, (change, is_applied)) in changes.into_iter().enumerate() {
        let mut sim = database();
        sim.stop_on("b1");
        sim.agents_act();
        let (decision, _) = sim.decide(&mut sim.scheduler.clone(), sim.clock());
        let mut launch = decision.commands.iter().flat_map(Command::launches).next().unwrap().clone();
        change(&mut launch);
        let command = |launch: &Launch| Command::LaunchTask { launch: Box::new(launch.clone()), at: Timestamp(0) };
        assert_eq!(sim.apply(command(&launch)).result.is_ok(), is_applied, "{number}");
        if is_applied {
            // The app needs an instance again, but the last one may still write.
            sim.stop_on("b1");
            let spec = Arc::clone(&launch.spec);
            let mut second = Launch { task: TaskId::new("web.second"), spec, ..launch };
            second.allocation.ports.clear();
            assert_eq!(sim.apply(command(&second)).result, Err(Rejection::Stale("a volume of /web".into())));
        }
    }
}

#[test]
fn an_instance_is_replaced_when_the_last_quota_is_removed() {
    use crate::model::frameworks::quota::{Limit, Quota};
    let mut sim = Sim::new(&["b1"]);
    let set = |sim: &mut Sim, quota| {
        assert_eq!(sim.apply(Command::SetQuotas { quotas: [(Role::new("db"), quota)].into(), at: sim.now }).result, Ok(()));
        sim.settle();
    };
    set(&mut sim, Some(Quota { limit: Limit { cpus_milli: Some(600), ..Limit::default() }, ..Quota::default() }));
    sim.put(|app| (app.role, app.instances, app.options.volumes) = (Role::new("db"), 1, vec![own("data")]));
    sim.pass_with_decisions(1);
    sim.put(|app| (app.program, app.resources.cpus_milli) = (Program::Shell("new".into()), 1000));
    sim.settle();
    assert_eq!(sim.state.deployments.len(), 1);
    set(&mut sim, None);
    assert!(sim.state.deployments.is_empty());
}

#[test]
fn a_node_that_has_become_too_small_for_an_instance_holds_nothing_for_it() {
    let mut sim = Sim::new(&["b1"]);
    sim.put(with_data);
    sim.settle();
    sim.end_first("/web", TaskState::Failed, Reason::Normal);
    sim.settle();
    let known = &sim.state.agents[&AgentId::new("b1")].info;
    let scalars = Scalars { mem_bytes: 100 << 20, ..known.resources.total() };
    let info = AgentInfo { resources: unreserved(scalars, Ports::from_ranges([(31000, 31999)])), ..AgentInfo::clone(known) };
    assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
    sim.put_app("/small", |app| (app.instances, app.resources.mem_bytes) = (1, 64 << 20), false);
    sim.settle();
    assert_eq!((sim.placed("/web").len(), sim.placed("/small").len()), (0, 1));
}

fn shared(name: &str, of: Option<&str>) -> VolumeRequest {
    VolumeRequest { of: of.map(Into::into), is_shared: true, ..own(name) }
}

#[test]
fn all_instances_of_all_sharers_write_one_volume_which_any_of_them_creates() {
    let mut sim = Sim::new(&["b1"]);
    sim.put(|app| (app.instances, app.options.volumes) = (0, vec![shared("data", None)]));
    sim.put_app("/worker", |app| (app.instances, app.options.volumes) = (2, vec![shared("data", Some("web"))]), false);
    sim.settle();
    sim.connect("a1");
    sim.put(|app| app.instances = 2);
    sim.run_job("report", None, shared("data", Some("web")), 2);
    assert_eq!((sim.state.volumes.len(), sim.hosts()), (1, vec!["b1"; 6]));
    assert_eq!(sim.placed("/web"), ["0 b1 /web:data:0", "1 b1 /web:data:0"]);

    // Without `shared` a writer needs the volume for itself.
    sim.put(|app| app.instances = 0);
    sim.run_job("restore", None, borrowed("web", false), 1);
    assert!(matches!(sim.volume_wait("b1"), Some(VolumeWait::Used { .. })));
}

#[test]
fn the_first_task_chooses_a_node_for_all_apps_that_volumes_connect() {
    for host in ["a1", "b1", "c1"] {
        let mut sim = Sim::new(&["a1", "b1", "c1"]);
        for id in ["/left", "/right"] {
            sim.put_app(id, |app| (app.instances, app.options.volumes) = (1, vec![shared("data", None)]), false);
        }
        sim.put(|app| {
            use crate::model::apps::app::{Constraint, Operator};
            (app.instances, app.options.volumes) = (1, vec![shared("data", Some("left")), shared("data", Some("right"))]);
            app.constraints = vec![Constraint { field: "hostname".into(), operator: Operator::Is, value: Some(host.into()) }];
        });
        sim.settle();
        assert_eq!((sim.state.volumes.len(), sim.hosts()), (2, vec![host; 3]));
    }
}

#[test]
fn a_sharer_waits_until_the_owner_shares() {
    let mut sim = database();
    sim.put_app("/worker", |app| (app.instances, app.options.volumes) = (1, vec![shared("data", Some("web"))]), false);
    sim.settle();
    assert!(matches!(sim.volume_wait("b1"), Some(VolumeWait::Wanted { .. })));
    sim.put(|app| app.options.volumes[0].is_shared = true);
    sim.settle();
    assert_eq!([sim.placed("/web"), sim.placed("/worker")], [["0 b1 /web:data:0"], ["- b1 /web:data:0"]]);
}

#[test]
fn after_a_restore_an_instance_does_not_wait_for_the_absence_that_another_node_has_announced() {
    let mut sim = database();
    let (absent, own) = (AgentId::new("a1"), AgentId::new("b1"));
    sim.cut.insert(absent.clone());
    let absence = Some(Millis::from_secs(600));
    sim.apply(Command::MarkAgentAbsent { agent: absent, absence, at: sim.now }).result.unwrap();
    sim.apply(Command::RecoverCluster { lost: Vec::new(), at: sim.now }).result.unwrap();
    sim.new_leader();
    sim.state.copies.unlisted.remove(&own);
    sim.end_first("/web", TaskState::Lost, Reason::UnitMissing);
    sim.pass_with_decisions(5);
    assert_eq!(sim.placed("/web"), [""; 0]);
    sim.pass_with_decisions(AGENT_TIMEOUT.0 / 1000);
    assert_eq!(sim.placed("/web"), ["0 b1 /web:data:0"]);
}

/// Starts a restore of the only volume on a node.
fn start_restore(sim: &mut Sim, host: &str) {
    use crate::model::volumes::{backup::Generation, restore::Restore, volume_transfer::Transfer};
    let volume = sim.state.volumes.values().next().unwrap();
    let (source, generation) = (volume.backup_subject(), Generation { at: sim.now, bytes: 1 });
    let restore = Restore { source, key_id: "r".into(), generation, archives: [].into(), is_privileged: true, warnings: None };
    let transfer = Transfer::new("1", &sim.state.agent_by_host(host).unwrap().info, sim.now);
    let change = Box::new(crate::decide::transfers::start_restore(&sim.state, volume, transfer, &Arc::new(restore)));
    assert_eq!(sim.apply(Command::ChangeVolumes { change, at: sim.now }).result, Ok(()));
}

#[test]
fn the_deadline_of_a_rollout_starts_when_a_restore_has_ended() {
    let mut sim = database();
    start_restore(&mut sim, "b1");
    sim.put(|app| (app.program, app.rollout.deadline) = (Program::Shell("v2".into()), Some(Millis::from_secs(30))));
    sim.pass_with_decisions(60);
    assert!(!sim.state.apps["/web"].has_failed_rollout());
    let change =
        Box::new(crate::model::volumes::volume_change::VolumeChange::Abort { transfer: "1".into(), why: String::new() });
    assert_eq!(sim.apply(Command::ChangeVolumes { change, at: sim.now }).result, Ok(()));
    sim.settle();
    assert_eq!((canaries::programs(&sim, "/web").as_str(), &sim.state.apps["/web"].failed_rollout), ("v2", &None));
}

#[test]
fn the_target_of_a_restore_fetches_for_an_instance_that_is_down() {
    let mut sim = database();
    let program = crate::model::tasks::store_paths::tests::path('a', "db");
    sim.put(|app| app.program = Program::Shell(program.clone()));
    sim.end_first("/web", TaskState::Failed, Reason::ExitCode);
    start_restore(&mut sim, "a1");
    let (volumes, to) = (Vec::from_iter(sim.state.volumes.values().cloned()), &sim.state.agent_by_host("a1").unwrap().info.id);
    let prefetches = crate::decide::volume_moves::prefetches(&sim.state, &volumes, to);
    assert!(
        matches!(prefetches.as_slice(), [(_, spec)] if spec.program == Program::Shell(format!(": {program}"))),
        "{prefetches:?}"
    );
}
