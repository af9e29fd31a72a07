use super::*;
use crate::decide::change::{self, Edit, Request};
use crate::leader::work::{ForBackups, Observations, Work, wanted};
use crate::model::apps::app::App;
use crate::model::apps::app_spec::task_spec;
use crate::model::cluster::agent::{Cordon, Drain, test_agent};
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{AppId, DeploymentId, TaskId};
use crate::model::tasks::resources::{Allocation, Scalars};
use crate::model::tasks::task::Program;
use crate::model::volumes::standby::{Fence, Promotion, RoundMark};
use crate::model::volumes::volume::{BoundVolume, INSTANCE_VARIABLE, VolumeRequest};
use crate::model::volumes::volume_change::VolumeChange;
use crate::model::volumes::volume_copy::Directory;
use crate::model::volumes::volume_transfer::{Phase, Transfer};
use crate::state::Command;
use std::sync::Arc;

/// The nodes a, b and c. The app /db has the volume `v` on a, and a standby every minute.
struct Cluster {
    state: ClusterState,
    now: Timestamp,
}

fn db() -> StandbyId {
    StandbyId { app: AppId::parse("/db").unwrap(), instance: 0 }
}

impl Cluster {
    fn new() -> Self {
        let mut cluster = Self { state: ClusterState::at_newest_version(), now: Timestamp(1_704_103_200_000) };
        cluster.run("up a, up b, up c, define, add v data");
        cluster
    }

    /// `steps` are separated by commas; one with `!` must be rejected.
    #[track_caller]
    fn run(&mut self, steps: &str) {
        for step in steps.split(", ") {
            let words = step.trim_start_matches('!').split(' ').collect_vec();
            let is_applied = self.step(&words);
            assert_eq!(is_applied, !step.starts_with('!'), "{step} of {steps}: {}", self.shown());
            let rounds = self.state.standbys.values().flat_map(Standby::rounds).flat_map(|round| &round.directories);
            let known = self.state.volumes.values().chain(self.state.copies.all()).chain(self.state.discarded.values());
            assert!(rounds.map(|it| &it.copy).chain(known).map(|it| &it.id).all_unique(), "after {step}: {}", self.shown());
        }
    }

    fn step(&mut self, words: &[&str]) -> bool {
        let (at, agent) = (self.now, |host: &str| AgentId::new(host));
        let command = match *words {
            ["wait", seconds] => {
                self.now = at + Millis::from_secs(seconds.parse().unwrap());
                return true;
            }
            ["add", id, name] => return self.add_volume(id, name),
            ["round", id] => return self.step(&["begin", id]) && self.step(&["end", id]),
            ["decide"] => return self.decide().1.iter().all(|command| self.state.apply(command).result.is_ok()),
            ["list", host, ref ids @ ..] => return self.list(host, ids),
            ["up", host, ref traits @ ..] => Command::AdmitAgent { info: Box::new(node(host, traits)), at },
            ["lose", host] => Command::MarkAgentUnreachable { agent: agent(host), at },
            ["restart", host] => Command::MarkAgentAbsent { agent: agent(host), absence: Some(Millis(600_000)), at },
            ["remove", host] => Command::RemoveAgent { agent: agent(host), at },
            [verb @ ("cordon" | "drain"), host] => {
                let drain = (verb == "drain").then_some(Drain { since: at, deadline: at });
                Command::CordonAgent { agent: agent(host), cordon: Some(Box::new(Cordon { since: at, drain })), at }
            }
            ["recover"] => Command::RecoverCluster { lost: Vec::new(), at },
            ["define", ref how @ ..] => self.define(how),
            ["launch"] => self.launch(),
            _ => Command::ChangeVolumes { change: Box::new(self.change(words)), at },
        };
        self.state.apply(&command).result.is_ok()
    }

    fn change(&self, words: &[&str]) -> VolumeChange {
        let (state, at, volume) = (&self.state, self.now, |id: &str| VolumeId::new(id));
        let step = |step| VolumeChange::ChangeStandby { of: db(), step };
        let transfer = |id: &str, to: &str| Transfer::new(id, &node(to, &[]), at);
        match *words {
            ["begin", id] => step(begin(state, &db(), &Measured { disks: &Disks::default(), used: &|_| 0 }, id, at)),
            ["end", id, ref empty @ ..] => step(conclude(state, &db(), id, at, empty.iter().copied().map(volume).collect())),
            ["fail", id] => step(StandbyStep::Fail { round: Some(id.to_owned()), why: "the disk is full".into() }),
            ["promote", round, ref fence @ ..] => {
                let fence = match fence {
                    [] => Fence::NoTask,
                    ["force"] => Fence::Vouched,
                    _ => Fence::LeaseEnded { lost_since: at },
                };
                VolumeChange::Promote(Promotion { of: db(), round: round.to_owned(), fence })
            }
            ["move", id, to] => VolumeChange::StartMove { volumes: vec![volume(id)], transfer: transfer("t", to) },
            ["import", id, to] => VolumeChange::StartImport { volume: volume(id), transfer: transfer("t", to) },
            ["stop"] => VolumeChange::StopTasks { transfer: "t".into() },
            ["switch"] => VolumeChange::Switch { transfer: "t".into() },
            ["adopt", id] => VolumeChange::Adopt { volume: volume(id) },
            ["delete", id] => VolumeChange::DeleteVolume { volume: volume(id), is_forced: true },
            _ => panic!("{words:?} is no step"),
        }
    }

    fn define(&self, how: &[&str]) -> Command {
        let mut app = App { resources: Scalars::ZERO, ..App::new(db().app, Program::Shell("true".into())) };
        app.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }];
        app.standby = (how != ["plain"]).then_some(StandbyPolicy { every: Millis::from_secs(60), failover: None });
        app.instances = u32::from(how != ["stopped"]);
        let edit = if how == ["nothing"] { Edit::Remove } else { Edit::Put(Box::new(app)) };
        let (edits, deployment) = ([(db().app, edit)].into(), DeploymentId::new(format!("d{}", how.concat())));
        let request = Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: self.now };
        change::plan(&self.state, request).unwrap().command()
    }

    fn launch(&self) -> Command {
        let (task, volume) = (TaskId::new("db.1"), self.state.volume_of(&db().owner(), 0, "data").unwrap());
        let mut spec = task_spec(&self.state.apps[&db().app].app, &task, &[], &volume.host);
        spec.options.volumes[0].bound = Some(BoundVolume { id: volume.id.clone(), is_new: false });
        spec.env.extend([(INSTANCE_VARIABLE.to_owned(), "0".to_owned())]);
        let launch = Launch { task, agent: volume.agent.clone(), allocation: Allocation::default(), spec: Arc::new(spec) };
        Command::LaunchTask { launch: Box::new(launch), at: self.now }
    }

    fn add_volume(&mut self, id: &str, name: &str) -> bool {
        let volume = Volume {
            id: VolumeId::new(id),
            owner: db().owner(),
            name: name.into(),
            instance: 0,
            agent: AgentId::new("a"),
            host: "a".into(),
            size: None,
            created_at: self.now,
            version: None,
            is_new: false,
            phase: Phase::Ready,
        };
        self.state.volumes.insert(volume.id.clone(), volume);
        self.state.rebuild_indexes();
        true
    }

    /// `v--1/2` has the mark of a round with two directories.
    fn list(&mut self, host: &str, ids: &[&str]) -> bool {
        let directory = |text: &&str| {
            let (id, count) = text.split_once('/').map_or((*text, None), |(id, count)| (id, count.parse().ok()));
            let volume = if id.starts_with('v') { "/db:data:0" } else { "/db:wal:0" }.to_owned();
            let standby = count.map(|directories| RoundMark { begun_at: self.now, directories });
            Directory { id: VolumeId::new(id), volume, group: "/".into(), created_at: self.now, standby, is_kept: false }
        };
        let (agent, listed) = (AgentId::new(host), ids.iter().map(directory).collect_vec());
        let mut changes = self.state.plan_found_rounds(&agent, &listed);
        changes.extend(self.state.plan_listing(&agent, Some(&listed)));
        let mut commands = changes.into_iter().map(|it| Command::ChangeVolumes { change: Box::new(it), at: self.now });
        commands.all(|command| self.state.apply(&command).result.is_ok())
    }

    /// Whether a round is wanted, and the commands.
    fn decide(&self) -> (bool, Vec<Command>) {
        let (running, for_backups) = (BTreeSet::new(), Some(ForBackups { is_connected: &|_| true, authority: 0 }));
        let seen =
            Observations { running: &running, queue: &[], is_being_written: &|_| true, for_backups, for_certificates: None };
        let decision = wanted(&self.state, &seen, self.now, &mut String::new);
        (decision.work.contains(&Work::Round(db())), decision.commands)
    }

    /// The volumes; `=` before the whole round and `>` before that in progress; `-` before discarded directories, `?` before found and `~`
    /// before superseded copies.
    fn shown(&self) -> String {
        let (state, standby) = (&self.state, self.state.standby(&db()));
        let round =
            |round: Option<&Round>| round.into_iter().flat_map(|it| &it.directories).map(|it| it.copy.clone()).collect_vec();
        let parts = [
            ("", state.volumes.values().cloned().collect_vec()),
            ("=", round(standby.and_then(|it| it.whole.as_ref()))),
            (">", round(standby.and_then(|it| it.begun.as_ref()))),
            ("-", state.discarded.values().cloned().collect_vec()),
            ("?", state.copies.found.values().cloned().collect_vec()),
            ("~", state.copies.superseded.values().cloned().collect_vec()),
        ];
        parts.iter().flat_map(|(mark, all)| all.iter().map(move |it| format!("{mark}{}@{}", it.id, it.host))).join(" ")
    }
}

/// `traits`: `ext4`, `old`, or the name of a zone.
fn node(host: &str, traits: &[&str]) -> AgentInfo {
    let mut info = AgentInfo { abilities: Ability::names_of_this_release(), ..test_agent(host) };
    match traits {
        ["ext4"] => return info,
        ["old"] => _ = info.abilities.remove(Ability::LocalCopies.as_str()),
        [zone] => _ = info.attributes.insert("zone".to_owned(), (*zone).to_owned()),
        _ => {}
    }
    info.abilities.insert(reflinks::REFLINKS.to_owned());
    info
}

fn after(steps: &str) -> Cluster {
    let mut cluster = Cluster::new();
    cluster.run(steps);
    cluster
}

#[track_caller]
fn check(steps: &str, expected: &str) {
    assert_eq!(after(steps).shown(), expected, "{steps}");
}

#[test]
fn only_a_whole_round_of_all_volumes_replaces_a_standby() {
    check("begin 1, !begin 2, !end 2", "v@a >v--1@b");
    check("add w wal, round 1, begin 2", "v@a w@a =v--1@b =w--1@b >v--2@b >w--2@b");
    check("round 1, round 2, !end 2", "v@a =v--2@b -v--1@b");
    check("round 1, begin 2, fail 2, !end 2", "v@a =v--1@b -v--2@b");
    check("round 1, begin 2, add w wal, !end 2, decide", "v@a w@a =v--1@b -v--2@b");
    check("round 1, begin 2, lose a, decide, up a, !end 2", "v@a =v--1@b -v--2@b");
    check("round 1, begin 2, restart b, decide, up b, end 2", "v@a =v--2@b -v--1@b");
}

#[test]
fn a_volume_that_a_restore_has_left_behind_prevents_no_round_and_no_promotion() {
    const RESTORED: &str = "add w wal, lose a, import v c, switch, round 1";
    let shown = after(RESTORED).shown();
    assert!(shown.contains("w@a =v--1@b "), "{shown}");
    let shown = after(&format!("{RESTORED}, lose c, promote 1")).shown();
    assert!(shown.starts_with("v--1@b w@a "), "{shown}");
}

#[test]
fn an_empty_volume_does_not_replace_a_standby_with_data() {
    check("round 1, begin 2, end 2 v--2", "v@a =v--1@b -v--2@b");
    check("begin 1, end 1 v--1, begin 2, end 2 v--2", "v@a =v--2@b -v--1@b");
    check("launch, round 1, begin 2, end 2 v--2, !promote 1, promote 1 force", "v--1@b -v--2@b ~v@a");
}

#[test]
fn a_standby_goes_where_its_instance_could_run() {
    for (steps, expected) in [
        ("up c east", "c"),
        ("up a east, up b east, up c west", "c"),
        ("up b ext4", "c"),
        ("up b old", "c"),
        ("cordon b", "c"),
        ("begin 1, fail 1", "c"),
        ("begin 1, fail 1, wait 3600", "b"),
        ("round 1, begin 2, fail 2, begin 3, fail 3", "b"),
        ("round 1, begin 2, fail 2, begin 3, fail 3, begin 4, fail 4", "c"),
        ("round 1, lose b", "c"),
        ("round 1, drain b", "c"),
        ("round 1, up c east", "c"),
        ("round 1, lose c, cordon b", "b, although the node is cordoned"),
        (
            "round 1, lose c, drain b",
            "no other node could run the instance. b: the node is cordoned. c: the node does not answer",
        ),
        ("remove b, remove c", "there is no other node"),
        ("up a ext4", "its volumes are on a: a has no reflinks"),
    ] {
        let chosen = match after(steps).change(&["begin", "9"]) {
            VolumeChange::ChangeStandby { step: StandbyStep::Begin(round), .. } => {
                round.host + &round.misfit.map(|why| format!(", although {why}")).unwrap_or_default()
            }
            VolumeChange::ChangeStandby { step: StandbyStep::Fail { why, .. }, .. } => why,
            other => panic!("{other}"),
        };
        assert!(chosen == expected || (expected.len() > 1 && chosen.starts_with(expected)), "{steps}: {chosen}");
    }
    check("round 1, lose b, begin 2", "v@a =v--1@b >v--2@c");
    check("round 1, lose b, round 2", "v@a =v--2@c -v--1@b");
}

#[test]
fn a_round_is_due_after_its_interval_or_when_the_standby_is_of_no_use() {
    for (steps, expected) in [
        ("wait 0", true),
        ("define plain", false),
        ("begin 1", true),
        ("round 1, wait 59", false),
        ("round 1, wait 60", true),
        ("round 1, define stopped, wait 60", true),
        ("round 1, lose b", true),
        ("round 1, drain b", true),
        ("round 1, move v b, stop, switch", true),
        ("round 1, restart b, wait 60", false),
        ("round 1, restart b, wait 210", true),
        ("round 1, lose a, wait 60", false),
        ("round 1, import v a, wait 60", false),
        ("begin 1, fail 1, wait 4", false),
        ("begin 1, fail 1, wait 5", true),
        ("begin 1, fail 1, begin 2, fail 2, wait 9", false),
        ("recover, list a v", false),
    ] {
        assert_eq!(after(steps).decide().0, expected, "{steps}");
    }
}

#[test]
fn a_promotion_needs_a_lost_node_and_a_stopped_instance() {
    check("round 1, !promote 1, !promote 1 force, !promote 1 lease", "v@a =v--1@b");
    check("round 1, lose a, !promote 2, promote 1, !promote 1", "v--1@b ~v@a");
    check("launch, round 1, lose a, !promote 1, promote 1 force", "v--1@b ~v@a");
    check("launch, round 1, restart a, !promote 1 force, remove a, promote 1", "v--1@b ~v@a");
    check("launch, round 1, lose a, promote 1 lease", "v--1@b ~v@a");
    check("launch, round 1, wait 1, lose a, up a, wait 1, lose a, wait 1, !promote 1 lease", "v@a =v--1@b");
    check("round 1, lose a, lose b, !promote 1", "v@a =v--1@b");
    check("round 1, begin 2, lose a, promote 1, up a, !end 2", "v--1@b -v--2@b ~v@a");
    check("round 1, add w wal, lose a, promote 1", "v--1@b ~v@a ~w@a");
    check("round 1, lose a, promote 1, up a, lose c, list a v, round 2", "v--1@b =v--2@a ~v@a");
    let promoted = after("launch, round 1, lose a, promote 1 force");
    assert!(promoted.state.tasks.values().all(|task| task.kill.is_some() && !promoted.state.holds_volume(task)));
}

#[test]
fn a_standby_follows_a_move_and_never_brings_back_replaced_data() {
    check("round 1, move v c, begin 2, stop, switch, !end 2, lose c, promote 1", "v--1@b -v@a -v--2@b ~v--t@c");
    check("round 1, begin 2, import v a, switch, !end 2", "v--t@a -v--1@b -v--2@b ~v@a");
    check("import v a, switch, round 1, adopt v", "v@a -v--1@b ~v--t@a");
    check("round 1, lose a, import v c, !promote 1, switch, !promote 1", "v--t@c ~v@a ~v--1@b");
    check("round 1, adopt v", "v@a =v--1@b");
}

#[test]
fn a_standby_ends_with_its_purpose_unless_it_is_all_that_is_left() {
    for (steps, expected) in [
        ("round 1, begin 2, define plain, decide", "v@a -v--1@b -v--2@b"),
        ("round 1, define nothing, decide", "v@a -v--1@b"),
        ("round 1, lose a, define plain, decide, up a, decide", "v@a -v--1@b"),
        ("round 1, begin 2, lose a, delete v, decide", "-v@a -v--1@b -v--2@b"),
    ] {
        let cluster = after(steps);
        assert_eq!((cluster.shown().as_str(), cluster.state.standbys.len()), (expected, 0), "{steps}");
    }
    check("round 1, lose a, define nothing, decide", "v@a =v--1@b");
    check("round 1, remove a, define plain, decide, promote 1", "v--1@b ~v@a");
    check("round 1, begin 2, remove b", "v@a");
    check("add w wal, round 1, delete w", "v@a =v--1@b -w@a -w--1@b");
}

#[test]
fn restored_masters_tell_a_standby_from_a_promoted_one() {
    check("round 1, begin 2, list b v--1/1 v--2/1", "v@a =v--1@b >v--2@b");
    check("round 1, recover, list a v, list b v--7/1, list c, launch", "v@a =v--7@b");
    check("recover, list a v, list b v--7/1, list b v--7/1, list c, round 8", "v@a =v--8@b ~v--7@b");
    check("recover, list b v--7/1, list c, lose a, !promote 7 lease, promote 7", "v--7@b ~v@a");
    check("recover, list b v--7/2", "v@a -v--7@b");
    check("round 1, recover, list a v, list b v--1, list c, !launch, !begin 2", "v@a ?v--1@b");
    check("recover, list b v--7 w--7/2", "v@a ?v--7@b ?w--7@b");
    check("recover, list b v--7, list c v--8/1, lose a, !promote 8 force", "v@a =v--8@c ?v--7@b");
    check("round 1, list c v--7/1", "v@a =v--1@b ~v--7@c");
}

#[test]
fn three_missed_rounds_are_counted_from_the_moment_of_the_data() {
    for (steps, expected) in
        [("round 1, wait 89", 0), ("round 1, wait 90", 1), ("round 1, wait 210", 3), ("begin 1, wait 210", 3)]
    {
        let Cluster { state, now } = after(steps);
        assert_eq!(state.standby(&db()).unwrap().missed_rounds(state.standby_policy(&db()).unwrap(), now), expected, "{steps}");
    }
}

#[test]
fn only_a_change_of_failover_restarts_an_instance() {
    let app = |every: Option<u64>, failover: Option<u64>| App {
        standby: every.map(|every| StandbyPolicy { every: Millis(every), failover: failover.map(Millis) }),
        ..App::new(db().app, Program::Shell("true".into()))
    };
    let others = [app(None, None), app(Some(2), None), app(Some(1), Some(1))];
    assert_eq!(others.map(|other| app(Some(1), None).can_keep_instances(&other)), [true, true, false]);
}
