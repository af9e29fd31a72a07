//! Upgrades of nodes, with the real scheduler and a model of machines and masters.

use super::*;
use crate::leader::upgrades::{self, Observations, Voter};
use crate::model::cluster::agent::Cordon;
use crate::model::cluster::node_upgrade::{
    BootState, RUNS_COMMAND, Reboot, SWITCHES_CLOSURE, Upgrade, UpgradeChange, UpgradeOrder, UpgradeReport, UpgradeSettings,
    UpgradeStep,
};
use crate::model::volumes::volume::VolumeRequest;
use proptest::prelude::*;

const SETTINGS: UpgradeSettings =
    UpgradeSettings { parallel: 1, reboot: Reboot::Always, deadline: Millis::from_secs(20), timeout: Millis::from_secs(40) };

/// Machines whose name starts with `m` have a master.
struct Fleet {
    sim: Sim,
    machines: BTreeMap<String, Machine>,
    leader: String,
    /// The machines in the order in which they have started their unit.
    started: Vec<String>,
    /// Called after each second.
    is_safe: fn(&Sim) -> bool,
}

#[derive(Default)]
struct Machine {
    /// The upgrade of its last unit.
    id: String,
    has_rebooted: bool,
    needs_reboot: bool,
    fails: bool,
    /// The seconds that its unit still takes, its boot, and its master's catching up.
    busy: u32,
    down: u32,
    behind: u32,
}

impl Fleet {
    fn new(hosts: &[&str]) -> Self {
        let machines = hosts.iter().map(|host| ((*host).to_owned(), Machine::default())).collect();
        let mut fleet =
            Self { sim: Sim::with_webhook(hosts), machines, leader: "m1".into(), started: Vec::new(), is_safe: |_| true };
        hosts.iter().for_each(|host| fleet.admit(host, |info| _ = info.abilities.insert(RUNS_COMMAND.into())));
        fleet
    }

    fn admit(&mut self, host: &str, edit: impl FnOnce(&mut AgentInfo)) {
        let mut info = AgentInfo::clone(&self.sim.state.agents[&AgentId::new(host)].info);
        edit(&mut info);
        self.sim.apply(Command::AdmitAgent { info: Box::new(info), at: self.sim.now }).result.unwrap();
    }

    fn machine(&mut self, host: &str) -> &mut Machine {
        self.machines.get_mut(host).unwrap()
    }

    fn deploy(&mut self, path: &str, instances: u32, has_volume: bool) {
        let volume = VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() };
        let volumes = Vec::from_iter(has_volume.then_some(volume));
        self.sim.put_app(path, |app| (app.instances, app.options.volumes) = (instances, volumes), false);
        self.sim.pass_with_decisions(3);
    }

    fn plan(&self, settings: UpgradeSettings) -> Result<Upgrade, Vec<(String, String)>> {
        let all: Vec<_> = self.sim.state.agents.values().map(|agent| (agent, None)).collect();
        upgrades::plan(&self.sim.state, self.sim.entry.to_string(), &all, settings, self.sim.now)
    }

    fn change(&mut self, change: UpgradeChange) -> bool {
        self.sim.apply(Command::ChangeUpgrade { change: Box::new(change), at: self.sim.now }).result.is_ok()
    }

    fn start(&mut self, settings: UpgradeSettings) {
        assert!(self.change(UpgradeChange::StartUpgrade { upgrade: self.plan(settings).unwrap() }));
    }

    fn upgrade(&self) -> &Upgrade {
        self.sim.state.upgrade.as_deref().unwrap()
    }

    fn cordon(&mut self, host: &str) {
        let cordon = Some(Box::new(Cordon { since: self.sim.now, drain: None }));
        self.sim.apply(Command::CordonAgent { agent: AgentId::new(host), cordon, at: self.sim.now }).result.unwrap();
    }

    fn cordons(&self) -> Vec<(String, Cordon)> {
        let agents = self.sim.state.agents.values();
        agents.filter_map(|agent| Some((agent.info.host.clone(), *agent.cordon.clone()?))).collect()
    }

    fn voters(&self) -> Vec<Voter> {
        let voter = |(name, machine): (&String, &Machine)| Voter {
            name: name.clone(),
            is_leader: *name == self.leader,
            is_current: machine.down + machine.behind == 0,
        };
        self.machines.iter().filter(|(name, _)| name.starts_with('m')).map(voter).collect()
    }

    fn elect(&mut self) {
        if let Some(next) = self.voters().into_iter().find(|voter| voter.is_current && !voter.is_leader) {
            self.leader = next.name;
        }
        self.sim.new_leader();
    }

    fn reply(&mut self, agent: &AgentId, order: UpgradeOrder) -> Result<UpgradeReport, String> {
        let machine = self.machines.get_mut(agent.as_str()).unwrap();
        if machine.down > 0 {
            return Err("is not connected".into());
        }
        if machine.id != order.id {
            assert_eq!(self.sim.state.task_count_of_agent(agent), 0);
            (machine.id, machine.busy, machine.has_rebooted) = (order.id, 2, false);
            self.started.push(agent.to_string());
        }
        Ok(match *machine {
            Machine { busy: 1.., .. } => UpgradeReport::Running,
            Machine { fails: true, .. } => {
                UpgradeReport::Failed { why: "it broke".into(), log: vec!["E: no space".into(); 30] }
            }
            Machine { has_rebooted: true, .. } => UpgradeReport::Succeeded(BootState::Rebooted),
            _ if order.reboot => {
                (machine.down, machine.behind, machine.has_rebooted) = (3, 4, true);
                self.sim.cut.insert(agent.clone());
                self.sim
                    .apply(Command::MarkAgentAbsent { agent: agent.clone(), absence: None, at: self.sim.now })
                    .result
                    .unwrap();
                if self.leader == agent.as_str() {
                    self.elect();
                }
                UpgradeReport::Running
            }
            Machine { needs_reboot: true, .. } => UpgradeReport::Succeeded(BootState::Outdated),
            _ => UpgradeReport::Succeeded(BootState::Current),
        })
    }

    /// One second. `loses_leader`: the leader has sent its orders, and is replaced before its commands are committed.
    fn tick(&mut self, loses_leader: bool) {
        self.sim.pass(1000);
        let mut booted = Vec::new();
        for (host, machine) in &mut self.machines {
            booted.extend((machine.down == 1).then(|| host.clone()));
            let timer = if machine.down > 0 { &mut machine.down } else { &mut machine.behind };
            *timer = timer.saturating_sub(1);
            machine.busy = machine.busy.saturating_sub(1);
        }
        for host in booted {
            self.sim.cut.remove(&AgentId::new(host.as_str()));
            self.admit(&host, |_| ());
        }
        let orders: Vec<_> = self.upgrade().orders().map(|(agent, order)| (agent.clone(), order)).collect();
        let reports = orders.into_iter().map(|(agent, order)| (agent.clone(), self.reply(&agent, order))).collect();
        let observed = Observations { voters: self.voters(), reports, leading_for: Millis::from_secs(60) };
        if loses_leader {
            self.elect();
        } else {
            for command in upgrades::decide(&self.sim.state, &observed, self.sim.now).commands {
                self.sim.apply(command.clone()).result.unwrap();
                if matches!(command, Command::ChangeUpgrade { .. }) {
                    assert!(self.sim.apply(command).result.is_err(), "another leader cannot repeat a step");
                }
            }
        }
        self.sim.settle();
        let is_away =
            |(name, machine): &(&String, &Machine)| name.starts_with('m') && machine.busy + machine.down + machine.behind > 0;
        assert!(self.machines.iter().filter(is_away).count() <= 1, "two masters are away");
        assert!(self.upgrade().wave().count() <= self.upgrade().settings.parallel as usize);
        assert!((self.is_safe)(&self.sim), "{:?}", self.steps());
    }

    fn run_until(&mut self, is_reached: impl Fn(&Self) -> bool) {
        for _ in 0..500 {
            if is_reached(self) {
                return;
            }
            self.tick(false);
        }
        panic!("it does not end: {:?}", self.upgrade());
    }

    fn reach(&mut self, step: UpgradeStep) {
        self.run_until(|fleet| fleet.upgrade().nodes.iter().any(|node| node.step == step));
    }

    fn finish(&mut self) -> &'static str {
        self.run_until(|fleet| !fleet.upgrade().is_in_progress());
        self.upgrade().label()
    }

    fn steps(&self) -> Vec<&'static str> {
        self.upgrade().nodes.iter().map(|node| node.step.as_str()).collect()
    }

    fn why(&self) -> &str {
        &self.upgrade().nodes.iter().find_map(|node| node.failure.as_ref()).unwrap().why
    }
}

fn running(sim: &Sim, app: &str) -> usize {
    sim.state.tasks_of_app(&AppId::parse(app).unwrap()).filter(|task| task.is_running()).count()
}

#[test]
fn workers_go_first_and_the_leader_last() {
    let mut fleet = Fleet::new(&["m1", "m2", "m3", "w1"]);
    fleet.deploy("/web", 3, false);
    fleet.is_safe = |sim| running(sim, "/web") >= 3;
    fleet.start(SETTINGS);
    assert!(!fleet.change(UpgradeChange::StartUpgrade { upgrade: fleet.plan(SETTINGS).unwrap() }), "one at a time");
    assert_eq!(fleet.finish(), "succeeded");
    assert_eq!(fleet.started, ["w1", "m2", "m3", "m1"]);
    assert!(fleet.cordons().is_empty() && fleet.sim.headlines().is_empty());
}

#[test]
fn nodes_reboot_as_requested() {
    for (reboot, expected) in [(Reboot::Needed, [true, false]), (Reboot::Always, [true, true]), (Reboot::Never, [false, false])]
    {
        let mut fleet = Fleet::new(&["w1", "w2"]);
        fleet.machine("w1").needs_reboot = true;
        fleet.start(UpgradeSettings { reboot, ..SETTINGS });
        assert_eq!(fleet.finish(), "succeeded");
        assert_eq!(["w1", "w2"].map(|host| fleet.machines[host].has_rebooted), expected, "{reboot:?}");
    }
}

#[test]
fn all_nodes_that_cannot_be_upgraded_are_named() {
    let mut fleet = Fleet::new(&["w1", "w2", "w3", "w4", "w5"]);
    fleet.deploy("/db", 1, true);
    fleet.cordon("w1");
    fleet.admit("w2", |info| info.abilities.clear());
    fleet.admit("w3", |info| info.abilities = [SWITCHES_CLOSURE.to_owned()].into());
    fleet.sim.apply(Command::MarkAgentUnreachable { agent: AgentId::new("w4"), at: fleet.sim.now }).result.unwrap();
    let errors = fleet.plan(SETTINGS).unwrap_err();
    let expected = [("w1", "/db could not return"), ("w2", "not opted in"), ("w3", "--closure"), ("w4", "not connected")];
    assert_eq!(errors.len(), expected.len(), "{errors:?}");
    for ((host, why), (expected_host, part)) in errors.iter().zip(expected) {
        assert!(host == expected_host && why.contains(part), "{host}: {why}");
    }
}

#[test]
fn a_failure_stops_it_and_the_next_upgrade_resumes_the_node() {
    let mut fleet = Fleet::new(&["w1", "w2", "w3"]);
    fleet.deploy("/db", 3, true);
    fleet.is_safe = |sim| running(sim, "/db") >= 2;
    fleet.machine("w2").fails = true;
    fleet.start(SETTINGS);
    assert_eq!((fleet.finish(), fleet.steps()), ("failed", vec!["done", "failed", "pending"]));
    assert_eq!(fleet.upgrade().nodes[1].failure.as_ref().unwrap().log.len(), 20);
    assert_eq!((fleet.cordons().len(), fleet.sim.headlines()), (1, vec!["node w2 has failed its upgrade".to_owned()]));
    fleet.machine("w2").fails = false;
    fleet.start(SETTINGS);
    assert!(fleet.upgrade().unhealthy.is_empty(), "the instance on w2 has to return");
    assert_eq!(fleet.finish(), "succeeded");
    assert_eq!(fleet.started, ["w1", "w2", "w2", "w1", "w3"]);
    assert!(fleet.cordons().is_empty() && running(&fleet.sim, "/db") == 3);
}

#[test]
fn a_step_that_does_not_end_times_out() {
    type Fault = fn(&mut Fleet);
    let faults: [(UpgradeStep, Fault, &str, usize); 4] = [
        (UpgradeStep::Upgrading, |fleet| fleet.machine("w1").down = 1000, "the result of droverd-upgrade.service", 1),
        (UpgradeStep::Rebooting, |fleet| fleet.machine("w1").down = 1000, "its reboot", 1),
        (UpgradeStep::Rebooting, |fleet| _ = fleet.sim.broken.insert(AgentId::new("w1")), "/db to be healthy, with 0 of 1", 0),
        (UpgradeStep::Upgrading, |fleet| fleet.sim.drain("w1", None), "has ended its drain", 0),
    ];
    for (step, fault, expected, drained) in faults {
        let mut fleet = Fleet::new(&["w1", "w2"]);
        fleet.deploy("/db", 1, true);
        fleet.start(SETTINGS);
        fleet.reach(step);
        fault(&mut fleet);
        assert_eq!((fleet.finish(), fleet.steps(), fleet.cordons().len()), ("failed", vec!["failed", "pending"], drained));
        assert!(fleet.why().contains(expected), "{}", fleet.why());
    }
}

#[test]
fn healthy_instances_stay_if_their_replacements_do_not_come_up() {
    let mut fleet = Fleet::new(&["w1", "w2"]);
    fleet.deploy("/web", 2, false);
    fleet.sim.broken.insert(AgentId::new("w2"));
    fleet.is_safe = |sim| running(sim, "/web") >= 2;
    fleet.start(SETTINGS);
    assert_eq!(fleet.finish(), "failed");
    assert!(fleet.why().contains("/web") && fleet.started.is_empty() && fleet.cordons().is_empty(), "{}", fleet.why());
}

#[test]
fn an_app_that_was_not_healthy_does_not_block_it() {
    let mut fleet = Fleet::new(&["w1", "w2"]);
    // Its instances run, and never count as up.
    fleet.sim.put(|app| (app.instances, app.settling) = (2, Some(Millis::from_secs(3600))));
    fleet.sim.settle();
    fleet.start(UpgradeSettings { deadline: Millis::from_secs(3600), ..SETTINGS });
    assert_eq!(Vec::from_iter(fleet.upgrade().unhealthy.values().copied()), [2]);
    assert_eq!(fleet.finish(), "succeeded");
}

#[test]
fn no_master_starts_while_another_is_down() {
    let mut fleet = Fleet::new(&["m1", "m2", "m3", "w1"]);
    fleet.machine("m3").behind = 1000;
    fleet.start(SETTINGS);
    assert_eq!((fleet.finish(), fleet.started.clone()), ("failed", vec!["w1".to_owned()]));
    assert!(fleet.why().contains("the master m3") && fleet.cordons().is_empty(), "{}", fleet.why());
}

#[test]
fn a_wave_leaves_an_edge_out() {
    let mut fleet = Fleet::new(&["w1", "w2", "w3"]);
    for host in ["w1", "w2"] {
        fleet.admit(host, |info| info.is_edge = true);
        fleet.sim.apply(Command::AdmitEdge { agent: AgentId::new(host), is_admitted: true, at: fleet.sim.now }).result.unwrap();
    }
    fleet.start(UpgradeSettings { parallel: 3, ..SETTINGS });
    fleet.tick(false);
    assert_eq!(fleet.steps(), ["draining", "pending", "draining"]);
}

#[test]
fn a_cancelled_upgrade_finishes_what_has_started() {
    for (step, force, first, drained) in [
        (UpgradeStep::Draining, false, "pending", 0),
        (UpgradeStep::Upgrading, false, "done", 0),
        (UpgradeStep::Rebooting, true, "failed", 1),
    ] {
        let mut fleet = Fleet::new(&["w1", "w2"]);
        fleet.start(SETTINGS);
        fleet.reach(step);
        assert!(fleet.change(UpgradeChange::CancelUpgrade { id: fleet.upgrade().id.clone(), force }));
        assert_eq!((fleet.finish(), fleet.steps(), fleet.cordons().len()), ("cancelled", vec![first, "pending"], drained));
    }
}

#[test]
fn a_cordon_that_an_operator_sets_meanwhile_stays() {
    let mut fleet = Fleet::new(&["w1", "w2"]);
    fleet.start(SETTINGS);
    fleet.reach(UpgradeStep::Rebooting);
    fleet.cordon("w1");
    let cordons = fleet.cordons();
    assert_eq!((fleet.finish(), fleet.cordons()), ("succeeded", cordons));
}

#[test]
fn a_restored_backup_upgrades_no_machine() {
    for step in [UpgradeStep::Draining, UpgradeStep::Upgrading] {
        let mut fleet = Fleet::new(&["w1", "w2"]);
        fleet.start(SETTINGS);
        fleet.reach(step);
        fleet.sim.apply(Command::RecoverCluster { lost: Vec::new(), at: fleet.sim.now }).result.unwrap();
        assert_eq!((fleet.finish(), fleet.started.len()), ("cancelled", 0), "{step:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 8, ..ProptestConfig::with_cases(6) })]
    /// `tick` checks that at most one master is away, and that no node starts its unit while it has tasks.
    #[test]
    fn every_upgrade_ends_safely_whenever_leaders_are_lost(
        parallel in 1u32..5,
        losses in prop::collection::vec(any::<bool>(), 0..120),
        failing in prop::option::weighted(0.3, 0usize..6),
        is_drained in any::<bool>(),
    ) {
        let hosts = ["m1", "m2", "m3", "w1", "w2", "w3"];
        let mut fleet = Fleet::new(&hosts);
        if is_drained { fleet.sim.drain("w3", Some(Millis::from_secs(5))) } else { fleet.cordon("w3") }
        fleet.deploy("/db", 4, true);
        fleet.deploy("/web", 2, false);
        fleet.is_safe = |sim| running(sim, "/db") >= 3 && running(sim, "/web") >= 2;
        failing.iter().for_each(|index| fleet.machine(hosts[*index]).fails = true);
        let cordons = fleet.cordons();
        fleet.start(UpgradeSettings { parallel, ..SETTINGS });
        for loses_leader in losses {
            if fleet.upgrade().is_in_progress() {
                fleet.tick(loses_leader);
            }
        }
        prop_assert_eq!(fleet.finish(), if failing.is_some() { "failed" } else { "succeeded" });
        let distinct: BTreeSet<&String> = fleet.started.iter().collect();
        prop_assert_eq!(distinct.len(), fleet.started.len());
        prop_assert!(failing.is_some() || distinct.len() == hosts.len());
        let is_kept = |(host, _): &(String, Cordon)| failing.is_none_or(|index| hosts[index] != host);
        let kept = |cordons: Vec<(String, Cordon)>| cordons.into_iter().filter(is_kept).collect::<Vec<_>>();
        prop_assert_eq!(kept(fleet.cordons()), kept(cordons));
    }
}
