//! What is said of each place of an app while its instances change.

use super::*;
use crate::decide::scaling::progress::{InstanceReplacement, WaitsFor, replacements};
use crate::model::apps::instance::Instance;

impl Sim {
    /// `old>new:what it waits for`, a word for each place.
    fn places(&self) -> String {
        let record = &self.state.apps["/web"];
        let state = |task: Option<&Task>| match task {
            None => "-",
            Some(task) if task.kill.is_some() => "ending",
            Some(task) if task.is_running() => "runs",
            Some(task) if task.state == TaskState::Unreachable => "silent",
            Some(task) if task.state == TaskState::Killing => "stops",
            Some(_) => "starts",
        };
        let word = |InstanceReplacement { old, new, waits_for }: InstanceReplacement<'_>| {
            let waits_for = waits_for.map_or_else(String::new, |what| match what {
                WaitsFor::EarlierStep => ":step".to_owned(),
                WaitsFor::Others { stay_up } => format!(":others-{stay_up}"),
                WaitsFor::Termination => ":end".to_owned(),
                WaitsFor::Node => ":node".to_owned(),
                WaitsFor::BackOff { until, failures } => format!(":{}ms-after-{failures}", until.since(self.now).0),
                WaitsFor::Start => ":start".to_owned(),
                WaitsFor::Stop => ":stop".to_owned(),
                WaitsFor::Checks => ":checks".to_owned(),
                WaitsFor::Settling { until } => format!(":{}ms", until.since(self.now).0),
                WaitsFor::Reconnection => ":answer".to_owned(),
                WaitsFor::Held => ":held".to_owned(),
            });
            format!("{}>{}{waits_for}", state(old.map(Instance::task)), state(new.map(Instance::task)))
        };
        let places = replacements(&self.state, record, RESTART_PAUSE, self.now);
        places.into_iter().map(word).collect::<Vec<_>>().join(" ")
    }

    /// Four instances, of which so many thousandths stay up and so many more may exist while they are replaced.
    fn with_four(min_health_milli: u32, max_over_milli: u32) -> Self {
        let mut sim = Self::new(&["a1", "b1"]);
        sim.put(|app| {
            app.instances = 4;
            app.upgrade = UpgradeStrategy { min_health_milli, max_over_milli };
        });
        sim.settle();
        sim.pass(1000);
        sim
    }

    /// The places before each decision, until nothing happens any more.
    fn story(&mut self) -> Vec<String> {
        let mut story = vec![self.places()];
        while self.step() {
            let places = self.places();
            if story.last() != Some(&places) {
                story.push(places);
            }
        }
        story
    }
}

fn second_version(app: &mut App) {
    app.program = Program::Shell("exec web2".into());
}

#[test]
fn instances_change_places_as_many_at_a_time_as_may() {
    let mut sim = Sim::with_four(500, 0);
    assert_eq!(sim.places(), "->runs ->runs ->runs ->runs");
    sim.put(second_version);
    let story = [
        "runs>-:others-2 runs>-:others-2 runs>-:others-2 runs>-:others-2",
        "->-:node ->-:node runs>-:others-2 runs>-:others-2",
        "->runs ->runs runs>-:others-2 runs>-:others-2",
        "->runs ->runs ->-:node ->-:node",
        "->runs ->runs ->runs ->runs",
    ];
    assert_eq!(sim.story(), story);

    let mut sim = Sim::with_four(1000, 1000);
    sim.put(second_version);
    let story = [
        "runs>-:node runs>-:node runs>-:node runs>-:node",
        "runs>runs:others-4 runs>runs:others-4 runs>runs:others-4 runs>runs:others-4",
        "->runs ->runs ->runs ->runs",
    ];
    assert_eq!(sim.story(), story);
}

#[test]
fn a_place_says_what_it_waits_for() {
    type Row = (&'static str, fn(&mut App), fn(&mut Sim));
    let rows: [Row; 7] = [
        ("->-:node", |app| app.resources.cpus_milli = 100_000, |_| {}),
        ("->-:1000ms-after-1", second_version, |sim| sim.crashing = true),
        ("->runs:5000ms", |app| app.settling = Some(Millis(7000)), |_| {}),
        ("->runs:checks", |app| app.checks.health = vec![super::health::tcp()], |_| {}),
        ("ending>-:end", second_version, |sim| sim.cut = ["a1", "b1"].map(AgentId::new).into()),
        ("->starts:start", second_version, |sim| {
            sim.step();
            sim.cut = ["a1", "b1"].map(AgentId::new).into();
        }),
        ("->stops:stop", second_version, |sim| {
            sim.step();
            sim.cut = ["a1", "b1"].map(AgentId::new).into();
            sim.settle();
            let new = sim.state.tasks.values().find(|task| task.state == TaskState::Staging).expect("it starts").clone();
            sim.report(&new.agent, &new.id, new.seq + 1, TaskState::Killing);
        }),
    ];
    for (first, edit, before) in rows {
        let mut sim = Sim::with_four(750, 0);
        // Their instances have been up for longer than any settling time.
        sim.pass(10_000);
        sim.settle();
        sim.put(|app| {
            second_version(app);
            edit(app);
        });
        before(&mut sim);
        sim.settle();
        if first.contains("5000ms") {
            sim.pass(2000);
        }
        assert_eq!(sim.places(), format!("{first} runs>-:others-3 runs>-:others-3 runs>-:others-3"));
    }
}

#[test]
fn what_is_on_a_silent_node_waits_for_it() {
    let mut sim = Sim::with_four(750, 0);
    sim.put(|app| app.unreachable = UnreachableStrategy::Disabled);
    sim.settle();
    sim.cut.insert(AgentId::new("a1"));
    sim.pass_with_decisions(20);
    assert_eq!(sim.places(), "->runs ->runs ->silent:answer ->silent:answer");
    sim.put(|app| app.instances = 5);
    sim.settle();
    assert!(sim.state.deployments.is_empty(), "a change of the number of instances does not wait for the node");
}

#[test]
fn an_app_waits_for_the_one_that_it_depends_on() {
    let mut sim = Sim::with_four(750, 0);
    let db = AppId::parse("/db").unwrap();
    let mut edits: BTreeMap<AppId, Edit> = BTreeMap::new();
    edits.insert(
        db.clone(),
        Edit::Put(Box::new(App { resources: Scalars { cpus_milli: 100_000, ..Scalars::default() }, ..web(&db) })),
    );
    let mut app = sim.state.apps["/web"].app.clone();
    second_version(&mut app);
    app.dependencies = ["/db".to_owned()].into();
    edits.insert(app.id.clone(), Edit::Put(Box::new(app)));
    let deployment = DeploymentId::new("both");
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: sim.now };
    let command = change::plan(&sim.state, request).expect("the change can be planned").command();
    assert_eq!(sim.apply(command).result, Ok(()));
    sim.settle();
    assert_eq!(sim.places(), "runs>-:step runs>-:step runs>-:step runs>-:step");
}
