//! Rehearsals. The leader is lost after every step, and copies of volumes take no time unless a test holds them.

use super::*;
use crate::decide::transfers::{Need, need};
use crate::model::apps::one_off::OneOffCommand;
use crate::model::apps::rehearsal::{LEASE, Rehearsal, RehearsalChange, RehearsalStage};
use crate::model::apps::rehearsal_path::group_of;
use crate::model::cluster::agent::{Cordon, Drain};
use crate::model::cluster::network::{ClusterNetwork, Egress, NodeNetwork, Scope};
use crate::model::ids::GroupId;
use crate::model::volumes::kept_data::KeepChange;
use crate::model::volumes::volume::{Volume, VolumeRequest};
use crate::model::volumes::volume_change::VolumeChange;
use crate::requests::access::{self, tests::deployer};
use crate::requests::group_change::{self, GroupEdit};
use crate::requests::rehearsal_steps::{self, StartError};
use crate::state::Rejection;

const ID: &str = "1a2b3c4d";
const GROUP: &str = "/rehearsal--1a2b3c4d";

type Operation = fn(&mut Shop);
type Redefinition = fn(&mut App);

/// `/shop/web` and its database on one node with four CPUs. Each instance takes half a CPU.
struct Shop {
    sim: Sim,
    /// Whether transfers stay as they are.
    is_stalled: bool,
    /// The nodes with a nearly full disk.
    full: BTreeSet<AgentId>,
}

fn on_network(app: &mut App) {
    (app.instances, app.ports, app.options.network) = (1, Vec::new(), Some(ClusterNetwork::default()));
}

fn migrated_by(line: &str) -> Option<Box<OneOffCommand>> {
    Some(Box::new(OneOffCommand { program: Program::Shell(line.into()), timeout: Millis(60_000) }))
}

impl Shop {
    fn new() -> Self {
        let mut shop = Self { sim: Sim::new(&["a1"]), is_stalled: false, full: BTreeSet::new() };
        let info = AgentInfo { network: Some(NodeNetwork::default()), ..AgentInfo::clone(&shop.sim.state.agents["a1"].info) };
        shop.sim.apply(Command::AdmitAgent { info: Box::new(info), at: shop.sim.now }).result.unwrap();
        shop.put("/shop/db", |app| {
            on_network(app);
            app.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }];
        });
        shop.put("/shop/web", |app| {
            on_network(app);
            (app.instances, app.dependencies) = (2, ["/shop/db".to_owned()].into());
        });
        shop
    }

    /// With a rehearsal whose copies run.
    fn rehearsing() -> Self {
        let mut shop = Self::new();
        shop.begin();
        shop.deploy(rehearsal_steps::copies(&shop.sim.state, shop.rehearsal()));
        shop
    }

    fn put(&mut self, path: &str, edit: impl FnOnce(&mut App)) {
        self.sim.put_app(path, edit, true);
        self.pass(1);
    }

    fn plan_start(&self, change: &[Command]) -> Result<Command, StartError> {
        let named = [AppId::parse("/shop/web").unwrap()];
        rehearsal_steps::start(&self.sim.state, &named, change, group_of(ID).unwrap(), Egress::default(), self.sim.now)
    }

    fn begin(&mut self) {
        let command = self.plan_start(&[]).unwrap();
        self.sim.apply(command).result.unwrap();
        self.pass(1);
    }

    fn deploy(&mut self, edits: BTreeMap<AppId, Edit>) {
        let deployment = DeploymentId::new(format!("r{}", self.sim.now.0));
        let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: self.sim.now };
        let command = change::plan(&self.sim.state, request).unwrap().command();
        self.sim.apply(command).result.unwrap();
        self.pass(1);
    }

    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.sim.pass(1000);
            assert!((0..100).any(|_| !self.step()), "it never settles");
        }
    }

    fn step(&mut self) -> bool {
        self.sim.new_leader();
        self.sim.scheduler.set_disks(Disks { full: self.full.clone(), ..Disks::default() });
        let has_decided = self.sim.decide_and_apply();
        let change = match need(&self.sim.state, ID, &|_| false) {
            Some(Need::End(change)) => Some(*change),
            Some(Need::Keep) if !self.is_stalled => {
                Some(VolumeChange::Keep(KeepChange::FinishCopy { set: ID.to_owned(), moment: self.sim.now }))
            }
            _ => None,
        };
        let has_worked = change.is_some();
        change.into_iter().for_each(|change| self.change_volumes(change));
        self.sim.agents_act() || has_decided || has_worked
    }

    fn change_volumes(&mut self, change: VolumeChange) {
        self.sim.apply(Command::ChangeVolumes { change: Box::new(change), at: self.sim.now }).result.unwrap();
    }

    fn end(&mut self) {
        let change = Box::new(RehearsalChange::EndRehearsal { group: group_of(ID).unwrap(), why: "on request".into() });
        self.sim.apply(Command::ChangeRehearsal { change, at: self.sim.now }).result.unwrap();
    }

    fn rehearsal(&self) -> &Rehearsal {
        &self.sim.state.rehearsals[GROUP]
    }

    /// The tasks and the volumes of the shop.
    fn production(&self) -> (Vec<TaskId>, Vec<Volume>) {
        let tasks = self.sim.state.tasks.values().filter(|task| task.spec.workload.name().starts_with("/shop/"));
        let volumes = self.sim.state.volumes.values().filter(|volume| volume.owner.as_str().starts_with("/shop/"));
        (tasks.map(|task| task.id.clone()).collect(), volumes.cloned().collect())
    }

    fn copies(&self) -> Vec<&Task> {
        self.sim.state.tasks_of_rehearsal(&self.rehearsal().group).collect()
    }
}

#[test]
fn the_copies_run_sealed_on_volumes_of_their_own() {
    let (shop, before) = (Shop::rehearsing(), Shop::new().production());
    assert_eq!(shop.production(), before);
    let names: Vec<&str> = shop.copies().iter().map(|task| task.spec.workload.name()).collect();
    assert_eq!(names, ["/rehearsal--1a2b3c4d/shop/db", "/rehearsal--1a2b3c4d/shop/web"]);
    let (original, everybody) = (&before.1[0], [Scope::resolve("/", &GroupId::root()).unwrap()]);
    let (db, copy_of_db) = (Scope::of_app(&AppId::parse("/shop/db").unwrap()), shop.copies()[0].spec.network_scope());
    for task in shop.copies() {
        let scope = task.spec.network_scope();
        assert!(task.is_running() && task.spec.options.egress == Some(Egress::default()));
        assert!(scope.may_reach(&copy_of_db, &[]) && !scope.may_reach(&db, &everybody) && !db.may_reach(&scope, &[]));
        assert!(db.admitted(&everybody).all(|audience| !scope.audiences().contains(&audience)));
    }
    let mounted = shop.copies()[0].spec.options.volumes[0].bound.clone().unwrap();
    assert!(!mounted.is_new && mounted.id.stem() != original.id.stem() && mounted.id.as_str().ends_with(original.id.stem()));
}

#[test]
fn only_a_migration_that_production_would_run_is_rehearsed() {
    for (before, after, runs) in [(None, Some("m2"), true), (Some("m1"), Some("m2"), true), (Some("m1"), Some("m1"), false)] {
        let mut shop = Shop::new();
        shop.put("/shop/web", |app| app.before_deploy = before.and_then(migrated_by));
        let migrations = shop.sim.state.tasks.values().filter(|task| task.spec.options.one_off.is_some());
        for (agent, task, seq) in migrations.map(|task| (task.agent.clone(), task.id.clone(), task.seq)).collect_vec() {
            shop.sim.report(&agent, &task, seq + 1, TaskState::Finished);
        }
        shop.pass(1);
        shop.begin();
        shop.deploy(rehearsal_steps::copies(&shop.sim.state, shop.rehearsal()));
        let is_migrating = |shop: &Shop| shop.copies().iter().any(|task| task.spec.options.one_off.is_some());
        assert!(!is_migrating(&shop));
        let edit = |app: &mut App| (app.before_deploy, app.instances) = (after.and_then(migrated_by), 3);
        let change = [edit_app(&shop.sim.state, "/shop/web", edit, true, 0, shop.sim.now)];
        shop.deploy(rehearsal_steps::edits(&shop.sim.state, shop.rehearsal(), &change));
        assert_eq!(is_migrating(&shop), runs, "{before:?} {after:?}");
    }
}

#[test]
fn a_rehearsal_ends_with_all_its_copies_and_nothing_else() {
    fn other(shop: &mut Shop, cpus_milli: u64) {
        shop.put("/other", |app| (app.instances, app.resources.cpus_milli) = (1, cpus_milli));
    }
    let cases: [(Operation, Option<&str>); 6] = [
        (Shop::end, Some("on request")),
        (|shop| shop.sim.pass(LEASE.0), Some("its client has stopped")),
        (|shop| shop.full = [AgentId::new("a1")].into(), Some("a disk of a1 is nearly full")),
        // Production has 1.5 CPUs, and the rehearsal 1.
        (|shop| other(shop, 2500), Some("/other needs its resources")),
        (|shop| other(shop, 1500), None),
        (|shop| other(shop, 3000), None),
    ];
    for (operation, why) in cases {
        let mut shop = Shop::rehearsing();
        let before = shop.production();
        operation(&mut shop);
        shop.pass(2);
        let (state, rehearsal) = (&shop.sim.state, shop.rehearsal());
        assert_eq!((rehearsal.why.as_str(), shop.production()), (why.unwrap_or_default(), before));
        let is_over = why.is_some();
        assert_eq!(
            (rehearsal.stage == RehearsalStage::Ended, state.has_rest_of_rehearsal(&rehearsal.group)),
            (is_over, !is_over)
        );
        assert_eq!(state.discarded.len(), usize::from(is_over));
        assert!(!is_over || shop.sim.queue.is_empty());
    }
}

#[test]
fn a_change_of_the_root_group_leaves_out_the_copies() {
    let shop = Shop::rehearsing();
    let limits = change::Limits { apps: 9, instances: 9, instances_total: 9, kill_grace: Millis(60_000) };
    for (path, prefix) in [("/", ""), (GROUP, GROUP)] {
        let (id, deployment) = (GroupId::parse(path).unwrap(), DeploymentId::new("group"));
        let request = group_change::Request { id, edit: GroupEdit::Remove, force: true, deployment, now: shop.sim.now };
        let plan = group_change::plan(&shop.sim.state, limits, request).unwrap();
        let removed = plan.apps.changes.iter().map(|change| change.id.as_str()).join(" ");
        assert_eq!(removed, format!("{prefix}/shop/db {prefix}/shop/web"));
    }
}

#[test]
fn no_deployment_has_both_copies_and_other_apps() {
    let (db, web) = (format!("{GROUP}/shop/db"), format!("{GROUP}/shop/web"));
    for (paths, is_accepted) in
        [([db.as_str(), web.as_str()], true), (["/shop/db", "/shop/web"], true), ([db.as_str(), "/shop/web"], false)]
    {
        let mut shop = Shop::rehearsing();
        let stop = |path: &str| {
            let app = App { instances: 0, ..shop.sim.state.apps[path].app.clone() };
            (app.id.clone(), Edit::Put(Box::new(app)))
        };
        let (edits, deployment) = (BTreeMap::from(paths.map(stop)), DeploymentId::new("both"));
        let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: shop.sim.now };
        let command = change::plan(&shop.sim.state, request).unwrap().command();
        assert_eq!(shop.sim.apply(command).result.is_ok(), is_accepted, "{paths:?}");
    }
}

#[test]
fn no_rehearsal_starts_while_the_node_of_a_volume_takes_no_tasks() {
    for (host, is_drained, is_rejected) in [("a1", true, true), ("a1", false, true), ("b1", true, false)] {
        let mut shop = Shop::new();
        shop.sim.connect("b1");
        let at = shop.sim.now;
        let cordon = Some(Box::new(Cordon { since: at, drain: is_drained.then_some(Drain { since: at, deadline: at }) }));
        shop.sim.apply(Command::CordonAgent { agent: AgentId::new(host), cordon, at }).result.unwrap();
        assert_eq!(shop.plan_start(&[]).err(), is_rejected.then(|| StartError::Cordoned(host.to_owned())), "{is_drained}");
    }
}

#[test]
fn a_rehearsal_whose_copy_is_not_finished_never_opens() {
    let abort: Operation =
        |shop| shop.change_volumes(VolumeChange::Abort { transfer: ID.to_owned(), why: "the disk is full".into() });
    for (operation, why) in
        [(abort, "its volumes could not be copied: the disk is full"), (Shop::end as Operation, "on request")]
    {
        let mut shop = Shop { is_stalled: true, ..Shop::new() };
        let before = shop.production();
        shop.begin();
        assert_eq!(shop.rehearsal().stage, RehearsalStage::Copying);
        operation(&mut shop);
        shop.pass(1);
        assert_eq!((shop.rehearsal().stage, shop.rehearsal().why.as_str()), (RehearsalStage::Ended, why));
        assert_eq!((shop.production(), shop.sim.state.volumes.len(), shop.sim.state.discarded.len()), (before, 1, 1));
    }
}

#[test]
fn the_group_of_a_rehearsal_takes_no_app_that_is_not_sealed() {
    let (copy, elsewhere) = (format!("{GROUP}/shop/web"), "/rehearsal--ffffffff/shop/web");
    let cases: [(&str, Redefinition, bool); 5] = [
        (&copy, |app| app.instances = 2, true),
        (&copy, |app| app.options.egress = None, false),
        (&copy, |app| (app.options.network, app.options.egress) = (None, None), false),
        (&copy, |app| app.labels = [("HAPROXY_GROUP".to_owned(), "external".to_owned())].into(), false),
        (elsewhere, on_network, false),
    ];
    for (path, edit, is_accepted) in cases {
        let mut shop = Shop::rehearsing();
        let command = edit_app(&shop.sim.state, path, edit, true, 0, shop.sim.now);
        let result = shop.sim.apply(command).result;
        assert_eq!(
            (result.is_ok(), matches!(result, Err(Rejection::LimitReached(_)))),
            (is_accepted, !is_accepted),
            "{result:?}"
        );
    }
}

#[test]
fn a_rehearsal_takes_the_rights_to_its_originals_and_no_others() {
    let (fresh, open) = (Shop::new(), Shop::rehearsing());
    let start = fresh.plan_start(&[]).unwrap();
    let scale = edit_app(&open.sim.state, &format!("{GROUP}/shop/db"), |app| app.instances = 0, true, 0, open.sim.now);
    for (command, state) in [(&start, &fresh.sim.state), (&scale, &open.sim.state)] {
        let allows = |path: &str| access::check_all(&deployer(path), [command], state).is_ok();
        assert_eq!(["/", "/shop", "/shop/web", "/blog"].map(allows), [true, true, false, false]);
    }
}

#[test]
fn a_rehearsal_copies_the_groups_that_change_and_their_dependencies() {
    for (changed, expected) in [
        ("/shop/web", "/shop/db /shop/web"),
        ("/shop/new", "/shop/db /shop/new /shop/web"),
        ("/blog/web", "/blog/web /shop/db"),
        ("/top", "/top"),
    ] {
        let mut shop = Shop::new();
        shop.put("/beside", on_network);
        shop.put("/blog/web", |app| {
            on_network(app);
            app.dependencies = ["/shop/db".to_owned()].into();
        });
        let edit = |app: &mut App| {
            on_network(app);
            app.program = Program::Shell("v2".into());
        };
        let change = [edit_app(&shop.sim.state, changed, edit, true, 0, shop.sim.now)];
        let command = shop.plan_start(&change).unwrap();
        shop.sim.apply(command).result.unwrap();
        assert_eq!(shop.rehearsal().originals.keys().join(" "), expected);
        assert!(rehearsal_steps::outdated(&shop.sim.state, shop.rehearsal(), &change).is_empty());
        shop.sim.put_app(changed, edit, true);
        assert_eq!(rehearsal_steps::outdated(&shop.sim.state, shop.rehearsal(), &[]).iter().join(" "), changed);
    }
}

#[test]
fn a_token_for_other_apps_puts_nothing_beside_the_copies() {
    let shop = Shop::rehearsing();
    for (path, app) in [("/blog", "/blog/web"), ("/shop/web", "/shop/web")] {
        let edit = |app: &mut App| (app.program, app.instances) = (Program::Shell("v2".into()), 1);
        let command = edit_app(&shop.sim.state, &format!("{GROUP}{app}"), edit, true, 0, shop.sim.now);
        let allows = |path: &str| access::check_all(&deployer(path), [&command], &shop.sim.state).is_ok();
        assert_eq!(["/", path].map(allows), [true, false], "{path}");
    }
}

#[test]
fn a_change_of_a_secret_ends_the_rehearsal_and_does_not_wait_for_it() {
    for is_deleted in [false, true] {
        let mut shop = Shop::new();
        let secret = holds::set_secret(&mut shop.sim, "/shop/web");
        shop.put("/shop/web", |app| app.options.pull_secret = Some(secret.clone()));
        shop.pass(30);
        shop.begin();
        shop.deploy(rehearsal_steps::copies(&shop.sim.state, shop.rehearsal()));
        shop.pass(30);
        holds::set_secret(&mut shop.sim, "/other");
        assert!(shop.rehearsal().is_active());
        if is_deleted {
            shop.put("/shop/web", |app| app.options.pull_secret = None);
            shop.pass(30);
            shop.sim.apply(Command::RemoveSecret { name: secret.name, at: shop.sim.now }).result.unwrap();
        } else {
            holds::set_secret(&mut shop.sim, "/shop/web");
        }
        let is_locked = |app: &AppId| app.as_str().starts_with(GROUP);
        assert!(!shop.sim.state.deployments.values().any(|deployment| deployment.apps().into_iter().any(is_locked)));
        shop.pass(2);
        let rehearsal = shop.rehearsal();
        assert_eq!((rehearsal.stage, rehearsal.why.as_str()), (RehearsalStage::Ended, "the secret /shop/web-key has changed"));
    }
}

#[test]
fn masters_that_do_not_know_a_rehearsal_delete_its_directories_and_no_others() {
    let (later, mut shop) = (Shop::rehearsing(), Shop::new());
    let before = shop.production();
    let left = later.sim.state.volumes_of_rehearsal(&later.rehearsal().group).next().unwrap().clone();
    let other = Volume { id: crate::model::ids::VolumeId::new("other"), ..before.1[0].clone() };
    let copies = vec![left.clone(), other.clone()];
    shop.change_volumes(VolumeChange::RecordListing { agent: left.agent.clone(), copies, missing: Vec::new() });
    let state = &shop.sim.state;
    assert_eq!(state.discarded.keys().collect_vec(), [&left.id]);
    assert_eq!(state.copies.all().map(|copy| &copy.id).collect_vec(), [&other.id]);
    assert_eq!(shop.production(), before);
}
