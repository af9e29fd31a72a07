//! Tests of repairs beside the regular cycle. Every decision is made by a new leader, and is also applied a second time, as the late
//! proposal of an old one.
//!
//! A story starts on 10 May at noon, when the roots run for the slot of that night. Its log has each start of a job with the day of
//! the slot, in upper case if a repair has caused it.

use crate::leader::Scheduler;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::{AgentInfo, unreserved};
use crate::model::cluster::principal::Grant;
use crate::model::event::EventKind;
use crate::model::ids::{AgentId, GroupId, JobName};
use crate::model::jobs::job::{Job, Run, RunState, Trigger};
use crate::model::jobs::job_policies::{Overlap, RunOn};
use crate::model::jobs::repair::{RepairChange, RepairEnd, RepairKind, Step};
use crate::model::tasks::resources::{Ports, Scalars};
use crate::model::tasks::task::{Reason, TaskState, TaskStatus};
use crate::model::time::{Millis, Now, Timestamp};
use crate::requests::access;
use crate::requests::job_change::{Children, DefinitionRules, plan_put, plan_remove};
use crate::requests::repair_plan::{Plan, PlanError, Request, Results, plan};
use crate::state::tests::jobs::job;
use crate::state::{ClusterState, Command};
use proptest::prelude::*;
use std::time::Duration;

const DAY: Millis = Millis::from_secs(86_400);

const LINE: &str = "a b=a c=b";
const DIAMOND: &str = "a b=a c=a d=b+c";
const SHORTCUT: &str = "a b=a c=b d=a+c";
const TWO_ROOTS: &str = "a r x=a+r y=x";

fn name(text: &str) -> JobName {
    JobName::parse(text).unwrap()
}

fn midnight(day: &str) -> Timestamp {
    Timestamp::parse(&format!("2024-05-{day:0>2}T00:00:00Z")).unwrap()
}

/// `a` runs at 02:00 and `r` at 05:00, and `z` on request. `d=b+c` has parents. Options follow after colons.
fn define(text: &str) -> Job {
    let mut parts = text.split(':');
    let mut job = match parts.next().unwrap() {
        "a" => job("a=R/2024-05-01T02:00:00Z/P1D"),
        "r" => job("r=R/2024-05-01T05:00:00Z/P1D"),
        "z" => Job { trigger: Trigger::Parents([].into()), ..job("z=a") },
        other => job(other),
    };
    job.retries = 0;
    for option in parts {
        match option {
            "soft" => job.soft_error = true,
            "concurrent" => job.concurrent = true,
            "off" => job.disabled = true,
            "failure" => job.policies.run_on = RunOn::Failure,
            "always" => job.policies.run_on = RunOn::Always,
            "replace" => job.policies.overlap = Overlap::Replace,
            "skip" => job.policies.overlap = Overlap::Skip,
            "deadline" => job.policies.start_deadline = Some(DAY),
            "nodes" => job.policies.every_node = true,
            "pool" => job.policies.pools = [("db".to_owned(), 1)].into(),
            group => job.options.group = Some(GroupId::parse(group).unwrap()),
        }
    }
    job
}

struct Story {
    state: ClusterState,
    now: Timestamp,
    /// What the history would have.
    finished: Vec<Run>,
    started: Vec<Run>,
    log: Vec<String>,
}

impl Story {
    fn new(jobs: &str) -> Self {
        let (state, now) = (ClusterState::at_newest_version(), midnight("10") + Millis(DAY.0 / 2));
        let mut story = Self { state, now, finished: Vec::new(), started: Vec::new(), log: Vec::new() };
        for node in ["n1", "n2"] {
            let unlimited = Scalars { cpus_milli: 1 << 40, mem_bytes: 1 << 60, disk_bytes: 1 << 60, ..Scalars::default() };
            let resources = unreserved(unlimited, Ports::default());
            let abilities = Ability::names_of_this_release();
            let info = AgentInfo { resources, abilities, tasks_max: 1000, ..AgentInfo::new(AgentId::new(node), node.into()) };
            story.apply(&Command::AdmitAgent { info: Box::new(info), at: now });
        }
        jobs.split(' ').for_each(|job| story.put(job));
        story.decide();
        story
    }

    fn put(&mut self, text: &str) {
        self.apply(&plan_put(&self.state, define(text), DefinitionRules::chronos(2000), self.now).unwrap());
    }

    fn apply(&mut self, command: &Command) {
        assert!(self.try_apply(command), "{command:?}");
    }

    fn try_apply(&mut self, command: &Command) -> bool {
        let applied = self.state.apply(command);
        if applied.result.is_err() {
            return false;
        }
        for member in command.members() {
            match member {
                Command::StartRun { run, .. } => {
                    let word = format!("{}{}", run.job, run.slot.to_string()[8..10].trim_start_matches('0'));
                    self.log.push(if run.repair.is_some() { word.to_uppercase() } else { word });
                    self.started.push(Run::clone(run));
                }
                Command::ChangeRepair { .. } => assert!(self.state.apply(command).result.is_err(), "twice: {command:?}"),
                _ => {}
            }
        }
        self.finished.extend(applied.events.into_iter().filter_map(|event| match event.kind {
            EventKind::RunChanged(run) if !run.is_live() => Some(*run),
            _ => None,
        }));
        true
    }

    fn decide(&mut self) {
        for _ in 0..1000 {
            self.now = self.now + Millis(10);
            let now = Now { time: self.now, monotonic: Duration::ZERO };
            let mut leader = Scheduler::new(Millis::from_secs(60), Millis(0), now);
            let commands = leader.decide(&self.state, &|_| Some(Duration::ZERO), now, &mut String::new).commands;
            if commands.is_empty() {
                return;
            }
            commands.iter().for_each(|command| _ = self.try_apply(command));
        }
        panic!("the decisions do not end");
    }

    /// The runs that have a task, oldest first.
    fn active(&self) -> Vec<Run> {
        let mut runs: Vec<Run> =
            self.state.runs.values().filter(|run| matches!(run.state, RunState::Active { .. })).cloned().collect();
        runs.sort_by_key(|run| run.queued_at);
        runs
    }

    fn terminate(&mut self, run: &Run, state: TaskState) {
        let RunState::Active { task } = &run.state else { panic!("{run:?} has no task") };
        let agent = self.state.tasks[task].agent.clone();
        for (seq, state) in [(8, TaskState::Running), (9, state)] {
            let status = TaskStatus {
                task: task.clone(),
                seq,
                state,
                reason: Reason::Normal,
                message: String::new(),
                at: self.now,
                exit: None,
                invocation: None,
                usage: None,
                health: Default::default(),
                update: None,
                restarts: None,
                is_provisional: false,
            };
            self.apply(&Command::RecordStatus { agent: agent.clone(), status: Box::new(status), at: self.now });
            self.now = self.now + Millis::from_secs(1);
        }
        self.decide();
    }

    /// `rerun,a`, `rerun,a,9,only`, `skip,c`, `backfill,a,7,9,all`.
    fn plan(&self, text: &str) -> Result<Plan, PlanError> {
        let words: Vec<&str> = text.split(',').collect();
        let kind = match words[0] {
            "rerun" => RepairKind::Rerun,
            "skip" => RepairKind::Skip,
            "backfill" => RepairKind::Backfill,
            other => panic!("unknown word {other}"),
        };
        let days: Vec<Timestamp> = words.iter().filter(|word| word.parse::<u8>().is_ok()).map(|day| midnight(day)).collect();
        let times = days.first().zip(days.last()).map(|(first, last)| *first..=*last + DAY - Millis(1));
        let request = Request { kind, job: name(words[1]), times, only: words.contains(&"only"), all: words.contains(&"all") };
        let mut results = Results::default();
        self.finished.iter().for_each(|run| results.add_run(run));
        plan(&self.state, &request, results, self.now)
    }

    fn change(&self, change: RepairChange) -> Command {
        Command::ChangeRepair { change: Box::new(change), at: self.now }
    }

    /// `+a`, `-a`, `!a`: the oldest task of a job succeeds, fails, is killed. `...`: all succeed until none is left. `?` logs the jobs
    /// that have a task.
    fn tell(&mut self, words: &str) {
        for word in words.split(' ') {
            match word.split_at(1) {
                (sign @ ("+" | "-" | "!"), job) => {
                    let run = self.active().into_iter().find(|run| run.job == name(job));
                    let run = run.unwrap_or_else(|| panic!("{job} has no task after {:?} of {words}", self.log));
                    let states = [("+", TaskState::Finished), ("-", TaskState::Failed), ("!", TaskState::Killed)];
                    self.terminate(&run, states.iter().find(|(known, _)| *known == sign).unwrap().1);
                }
                (".", _) => {
                    while let Some(run) = self.active().first() {
                        self.terminate(run, TaskState::Finished);
                    }
                }
                ("?", _) => {
                    let jobs: String = self.active().iter().map(|run| run.job.to_string()).collect();
                    self.log.push(format!("[{jobs}]"));
                }
                _ if word == "night" => self.now = self.now + DAY,
                _ => match word.split_once(',').unwrap() {
                    ("put", job) => self.put(job),
                    ("remove", job) => self.apply(&plan_remove(&self.state, &name(job), Children::Inherit, self.now).unwrap()),
                    ("cancel", job) => {
                        let tag = self.state.repair_of(&name(job)).unwrap().tag.clone();
                        self.apply(&self.change(RepairChange::Cancel { tag }));
                    }
                    _ => match self.plan(word).map(|plan| plan.repair) {
                        Ok(Some(repair)) => self.apply(&self.change(RepairChange::Start(repair))),
                        Ok(None) => self.log.push("(nothing)".to_owned()),
                        Err(error) => self.log.push(format!("({})", format!("{error:?}").split(['(', ' ']).next().unwrap())),
                    },
                },
            }
            self.decide();
        }
    }

    /// How the last repair has finished.
    fn end(&self) -> String {
        match self.state.repairs.values().max_by_key(|repair| repair.tag.at).map(|repair| repair.end.as_ref()) {
            None => "none".to_owned(),
            Some(None) => "running".to_owned(),
            Some(Some((RepairEnd::Succeeded, _))) => "succeeded".to_owned(),
            Some(Some((RepairEnd::Cancelled, _))) => "cancelled".to_owned(),
            Some(Some((RepairEnd::Failed(job), _))) => format!("{job} failed"),
            Some(Some((RepairEnd::Removed(job), _))) => format!("{job} removed"),
        }
    }
}

/// Each case has the jobs, the story, and its log with the end of the last repair. Starts in one decision are in the leader's order.
fn check(cases: &[(&str, &str, &str)]) {
    let wrong = cases.iter().filter_map(|(jobs, words, expect)| {
        let mut story = Story::new(jobs);
        story.tell(words);
        let found = format!("{}: {}", story.log.join(" "), story.end());
        (found != *expect).then(|| format!("{jobs} | {words}\n  expected {expect}\n     found {found}\n"))
    });
    let wrong: String = wrong.collect();
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn a_rerun_continues_a_chain_from_what_failed() {
    check(&[
        (LINE, "+a -b rerun,a ...", "a10 b10 B10 C10: succeeded"),
        (LINE, "+a -b rerun,c ...", "a10 b10 B10 C10: succeeded"),
        (LINE, "+a !b rerun,b ...", "a10 b10 B10 C10: succeeded"),
        (LINE, "+a -b rerun,a -b", "a10 b10 B10: b failed"),
        (LINE, "+a -b rerun,a !b", "a10 b10 B10: b failed"),
        (LINE, "+a -b rerun,a +b -c rerun,a ... rerun,a", "a10 b10 B10 C10 C10 (NoFailure): succeeded"),
        (LINE, "+a -b rerun,b,only ... rerun,a,10 ...", "a10 b10 B10 C10: succeeded"),
        (LINE, "+a -b rerun,a rerun,c", "a10 b10 B10 (InProgress): running"),
        (LINE, "... rerun,a,10 rerun,a,11 rerun,z", "a10 b10 c10 (nothing) (NoSlot) (UnknownJob): none"),
        // A slot that was missed.
        (LINE, "... rerun,c,9 ...", "a10 b10 c10 A9 B9 C9: succeeded"),
        // The newest failure first.
        (LINE, "-a night +a -b rerun,a ... rerun,a ...", "a10 a11 b11 B11 C11 A10 B10 C10: succeeded"),
    ]);
}

#[test]
fn a_repair_and_the_regular_cycle_do_not_disturb_each_other() {
    check(&[
        // The success of b on the 10th does not count again with that of c on the 11th.
        ("z a b=a c=a d=b+c", "+a +b -c rerun,a ... put,b=z night +a +c", "a10 c10 b10 C10 D10 a11 c11: succeeded"),
        (DIAMOND, "+a +b -c rerun,a ... night ...", "a10 c10 b10 C10 D10 a11 c11 b11 d11: succeeded"),
        // While b is still running, d is left to the regular cycle, whichever parent ends first.
        (DIAMOND, "+a -c rerun,a +c ? ...", "a10 c10 b10 C10 [b] d10: succeeded"),
        (DIAMOND, "+a -c rerun,a +b ? ...", "a10 c10 b10 C10 [c] d10: succeeded"),
        // The next night starts during the repair: d gets each slot once, after both parents.
        (DIAMOND, "+a +b -c rerun,a night +a +b +c ? ...", "a10 c10 b10 C10 a11 b11 c11 D10 [cd] d11: succeeded"),
        // The result for the 10th does not join that of b for the 11th.
        (DIAMOND, "+a -c rerun,a +b night +a +b +c ? ...", "a10 c10 b10 C10 a11 b11 c11 [c] d11: succeeded"),
        // A backfill does not use up the success of b that waits for c.
        (DIAMOND, "+a +b backfill,a,9,9 +a +b +c ...", "a10 c10 b10 A9 B9 C9 d10 D9: succeeded"),
        // A slot waits for a run of the repair, whatever the policy, and starts before the next one.
        ("a:replace", "+a backfill,a,8,9 night ? +a ? ...", "a10 A8 [a] a11 A9 [a]: succeeded"),
        ("a:skip", "+a backfill,a,8,9 night +a ...", "a10 A8 a11 A9: succeeded"),
        ("a:replace", "backfill,a,9,9 ? +a ? +a", "a10 A9 [a] [a]: succeeded"),
        ("a:deadline", "+a backfill,a,1,1 +a", "a10 A1: succeeded"),
    ]);
}

#[test]
fn a_late_branch_does_not_start_a_job_for_a_slot_that_a_repair_has_planned() {
    let begin = "+a night +b +a -b backfill,a,11,11 +c ?";
    check(&[
        (SHORTCUT, &format!("{begin} ..."), "a10 b10 a11 c10 b11 B11 [b] C11 D11: succeeded"),
        (SHORTCUT, &format!("{begin} ... night ..."), "a10 b10 a11 c10 b11 B11 [b] C11 D11 a12 b12 c12 d12: succeeded"),
        // The regular cycle continues as if there had been no repair.
        (SHORTCUT, &format!("{begin} cancel,a"), "a10 b10 a11 c10 b11 B11 [b] d11: cancelled"),
    ]);
}

#[test]
fn a_branch_that_was_late_once_is_awaited_in_the_next_cycle() {
    let words = "+a night +b +a +c ... night ...";
    check(&[
        (SHORTCUT, words, "a10 b10 a11 c10 b11 d11 c11 a12 b12 c12 d12: none"),
        (
            "a b=a c=b e=a d=c+e",
            "+a +e night +b +a +e +c ... night +a +e ? ...",
            "a10 e10 b10 a11 c10 e11 b11 d11 c11 a12 e12 b12 [b] c12 d12: none",
        ),
        // A branch that is always late still starts the job in each cycle.
        (SHORTCUT, "+a +b night +c +a +d +b night +c +a", "a10 b10 c10 a11 d11 b11 c11 a12 d12 b12: none"),
    ]);
    let mut story = Story::new(SHORTCUT);
    story.state.version = crate::state::ClusterVersion(13);
    story.tell(words);
    assert_eq!(story.log.join(" "), "a10 b10 a11 c10 b11 d11 c11 a12 d12 b12 c12");
}

#[test]
fn a_child_of_two_roots_runs_once_for_both() {
    check(&[
        (TWO_ROOTS, "-a +r rerun,a ...", "r10 a10 A10 X10 Y10: succeeded"),
        (TWO_ROOTS, "-a rerun,a +a ? ...", "r10 a10 A10 [r] x10 y10: succeeded"),
        (TWO_ROOTS, "-a -r rerun,a +a ? rerun,r ...", "r10 a10 A10 [] R10 X10 Y10: succeeded"),
        (TWO_ROOTS, "-a -r night ... rerun,a ... rerun,r ...", "r10 a10 r11 a11 x11 y11 A10 R10 X10 Y10: succeeded"),
        // The runs of x and y have the slot of r, which is later than that of a.
        (TWO_ROOTS, "... backfill,a,9,10 ...", "r10 a10 x10 y10 A9 X9 Y9: succeeded"),
        (TWO_ROOTS, "... backfill,x,9,10", "r10 a10 x10 y10 (NoSchedule): none"),
    ]);
    let mut story = Story::new(TWO_ROOTS);
    story.tell("-a +r rerun,a ...");
    assert_eq!(story.state.jobs[&name("x")].record.parents_awaited().count(), 2, "the success of r is used up");
}

#[test]
fn a_repair_follows_the_policies_of_its_jobs() {
    check(&[
        ("a b=a f=a:failure", "... backfill,a,8,9 ...", "a10 b10 A8 B8 A9 B9: succeeded"),
        ("a b=a f=a:failure", "... backfill,a,8,9 -a ...", "a10 b10 A8 F8: a failed"),
        ("a b=a e=a:always", "... backfill,a,8,9 -a ...", "a10 e10 b10 A8 E8: a failed"),
        ("a b=a e=a:always", "-a +e rerun,a ...", "a10 e10 A10 B10: succeeded"),
        ("a:soft b=a", "... backfill,a,8,9 -a ...", "a10 b10 A8 B8 A9 B9: succeeded"),
        ("a:soft b=a", "-a +b rerun,b ...", "a10 b10 A10: succeeded"),
        ("a b=a:off c=b d=a", "... backfill,a,9,9 ...", "a10 d10 A9 D9: succeeded"),
        ("a b=a", "... put,a:off backfill,a,9,9 ...", "a10 b10 A9 B9: succeeded"),
        ("a b=a:pool c=a:pool", "... backfill,a,9,9 +a ? +b ? +c", "a10 c10 b10 A9 B9 C9 [b] [c]: succeeded"),
        ("a:nodes b=a", "... backfill,a,9,9 ? +a ? +a +b", "a10 b10 A9 [aa] [a] B9: succeeded"),
        ("a:nodes b=a", "-a +a rerun,a -a +a", "a10 A10: a failed"),
    ]);
}

#[test]
fn a_chain_continues_behind_a_skipped_job() {
    check(&[
        (LINE, "+a -b skip,b ... rerun,a", "a10 b10 C10 (NoFailure): succeeded"),
        (LINE, "+a -b skip,b -c rerun,a ...", "a10 b10 C10 C10: succeeded"),
        (LINE, "+a -b skip,b ... rerun,b ...", "a10 b10 C10 B10: succeeded"),
        (LINE, "+a +b -c skip,b skip,c", "a10 b10 c10 (NoFailure) (NothingBehind): none"),
        (DIAMOND, "+a -c skip,c ? ...", "a10 c10 b10 [b] d10: succeeded"),
        (DIAMOND, "+a -b -c skip,b ? skip,c ...", "a10 c10 b10 [] D10: succeeded"),
        // A child that a late result has started before the failure is no sign of a skip.
        ("a b=a c=a+b", "+a night +b +a -b rerun,a ...", "a10 b10 a11 c11 b11 B11: succeeded"),
        ("a b=a:concurrent c=a+b", "+a night +a +b -b +c rerun,a ...", "a10 b10 a11 b11 c11 B11: succeeded"),
    ]);
}

#[test]
fn a_backfill_runs_the_oldest_slot_first_and_can_be_continued() {
    check(&[
        ("a b=a", "... backfill,a,8,31 ...", "a10 b10 A8 B8 A9 B9: succeeded"),
        ("a b=a", "... backfill,a,9,10,all ...", "a10 b10 A9 B9 A10 B10: succeeded"),
        ("a b=a", "... backfill,a,8,9,only ... backfill,b,7,9 ...", "a10 b10 A8 A9 B7 B8 B9: succeeded"),
        ("a b=a", "... backfill,a,8,9 +a -b ? backfill,a,8,9 ...", "a10 b10 A8 B8 [] B8 A9 B9: succeeded"),
        ("a b=a", "... backfill,a,8,9 cancel,b ...", "a10 b10 A8: cancelled"),
        // Its queued run is cancelled.
        ("a b=a", "backfill,a,8,9 cancel,a +a ?", "a10 A8 b10 [b]: cancelled"),
        (LINE, "... backfill,a,8,9 remove,b ...", "a10 b10 c10 A8: b removed"),
        (LINE, "... backfill,a,8,9 remove,a", "a10 b10 c10 A8: none"),
        (LINE, "... backfill,a,8,9 +a +b put,b=a:off ...", "a10 b10 c10 A8 B8 C8 A9: succeeded"),
        ("z a b=a c=b", "... backfill,a,9,9 put,c=z ...", "a10 b10 c10 A9 B9 C9: succeeded"),
    ]);
}

#[test]
fn a_preview_has_the_runs_and_the_longest_path() {
    let mut story = Story::new("a b=a c=a d=b+c f=a:failure");
    assert_eq!(story.plan("backfill,a,9,10").unwrap().duration, None);
    story.tell("...");
    let plan = story.plan("backfill,a,8,10").unwrap();
    let steps = |index: usize| plan.slots[index].steps.values().copied().collect::<Vec<_>>();
    assert_eq!(steps(0), [Step::Started, Step::Started, Step::Started, Step::Started, Step::LeftOut]);
    assert_eq!(steps(2), [Step::Succeeded, Step::Succeeded, Step::Succeeded, Step::Succeeded, Step::LeftOut]);
    assert_eq!(plan.duration, Some(Millis::from_secs(2 * 3)));
    assert_eq!(plan.repair.unwrap().slots_planned, 2);
}

#[test]
fn a_backfill_is_limited() {
    let first = midnight("1");
    let too_many =
        |max: usize, jobs| PlanError::TooManySlots { max, jobs, last_allowed: first + Millis::from_secs(max as u64 - 1) };
    let children: String = (0..19).map(|number| format!(" c{number}=s")).collect();
    let story = Story::new(&format!("s=R/2000-01-01/PT1S{children}"));
    assert_eq!(story.plan("backfill,s,1,9,only"), Err(too_many(1000, 1)));
    assert_eq!(story.plan("backfill,s,1,9"), Err(too_many(500, 20)));
}

#[test]
fn a_caller_must_be_allowed_to_write_each_job_that_starts() {
    let mut story = Story::new("a:/data b=a:/shop c=b:/shop");
    story.tell("+a -b");
    let grant: Grant = serde_json::from_value(serde_json::json!({"deployer": {"path": "/shop"}})).unwrap();
    for (request, forbidden) in [("rerun,b", None), ("backfill,b,9,9", None), ("rerun,b,9", Some("job a"))] {
        let command = story.change(RepairChange::Start(story.plan(request).unwrap().repair.unwrap()));
        let found = access::check_all(&grant, [&command], &story.state).err().map(|error| error.objects.join(", "));
        assert_eq!(found.as_deref(), forbidden, "{request}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 4))]

    /// Whatever fails and whenever repairs and nights start, a repair runs a job only after its parents and never doubles a success,
    /// and a backfill completes every slot.
    #[test]
    fn repairs_complete_each_slot_once(parents in [1..2u8, 1..4u8, 1..8u8], actions in prop::collection::vec((0..12u8, 0..4usize), 0..30)) {
        let names = ["a", "b", "c", "d"];
        let parents_of = |index: usize| -> Vec<&str> {
            (0..index).filter(|parent| parents[index - 1] & (1 << parent) != 0).map(|parent| names[parent]).collect()
        };
        let jobs: String = (1..4).map(|index| format!(" {}={}", names[index], parents_of(index).join("+"))).collect();
        let mut story = Story::new(&format!("a{jobs}"));
        for (action, index) in actions {
            let active = story.active();
            match (action, active.get(index % active.len().max(1))) {
                (0..=4, Some(run)) => story.terminate(run, TaskState::Finished),
                (5..=6, Some(run)) => story.terminate(run, TaskState::Failed),
                (7, _) if story.now < midnight("13") => story.tell("night"),
                (8, _) => story.tell("backfill,a,9,13"),
                (9, _) if story.state.repair_of(&name("a")).is_some() => story.tell("cancel,a"),
                _ => story.tell(&format!("rerun,{}", names[index])),
            }
        }
        story.tell("... backfill,a,9,13 ... backfill,a,9,13");
        prop_assert_eq!(story.log.last().unwrap(), "(nothing)");
        let successes = |job: &str, slot: Timestamp| -> Vec<&Run> {
            let is_success = |run: &&Run| matches!(run.state, RunState::Done { state: TaskState::Finished, .. });
            story.finished.iter().filter(|run| run.job == name(job) && run.slot == slot).filter(is_success).collect()
        };
        for run in story.started.iter().filter(|run| run.repair.is_some()) {
            let index = names.iter().position(|job| name(job) == run.job).unwrap();
            let has_ended = |parent: &&Run| matches!(parent.state, RunState::Done { at, .. } if at <= run.queued_at);
            let is_after = |parent: &&str| successes(parent, run.slot).iter().any(has_ended);
            prop_assert!(parents_of(index).iter().all(is_after), "{} is early in {:?}", run.id, story.log);
        }
        let slots = std::iter::successors(Some(midnight("9") + Millis::from_secs(7200)), |slot| Some(*slot + DAY));
        for (slot, job) in slots.take_while(|slot| *slot < story.now).flat_map(|slot| names.map(|job| (slot, job))) {
            let runs = successes(job, slot);
            let is_doubled = runs.len() > 1 && runs.iter().any(|run| run.repair.is_some());
            prop_assert!(!runs.is_empty() && !is_doubled, "{job} has {} successes for {slot} in {:?}", runs.len(), story.log);
        }
    }
}

#[test]
fn a_success_for_an_older_slot_is_no_recovery() {
    let mut story = Story::new("a");
    let record = |story: &Story| story.state.jobs["a"].record.clone();
    story.tell("-a backfill,a,7,8 ...");
    let failing = record(&story);
    assert_eq!((failing.success_count, failing.errors_since_success, failing.last_success), (2, 1, None));
    story.tell("rerun,a ...");
    assert_eq!((record(&story).success_count, record(&story).errors_since_success), (3, 0));
}

#[test]
fn a_parent_that_a_repair_rules_out_counts_beside_one_outside_the_chain() {
    // The first attempt of `a` leaves no result for `e`, which does not exist yet.
    let words = "-a put,e=b+r:always rerun,a -a ? +r";
    check(&[("a r b=a", words, "r10 a10 A10 [r] e10: a failed")]);
    let mut story = Story::new("a r b=a");
    story.state.version = crate::state::ClusterVersion(13);
    story.tell(words);
    assert_eq!(story.log, ["r10", "a10", "A10", "[r]"]);
}

#[test]
fn a_parent_that_cannot_run_has_ended() {
    let (line, branches) = ("a b=a c=b e=c:always f=c:failure", "a b=a f=a:failure e=b+f:always");
    check(&[
        (line, "-a ... night -a ...", "a10 f10 e10 a11 f11 e11: none"),
        (line, "!a ...", "a10 e10: none"),
        (line, "... backfill,a,9,9 -a ...", "a10 b10 c10 e10 A9 E9 F9: a failed"),
        (line, "... rerun,a,9 !a ...", "a10 b10 c10 e10 A9 E9: a failed"),
        (line, "-a ... rerun,a ...", "a10 f10 e10 A10 B10 C10: succeeded"),
        (branches, "+a ? ... night -a ? ...", "a10 b10 [b] e10 a11 f11 [f] e11: none"),
        (branches, "... backfill,a,8,9 +a +b +e -a ...", "a10 b10 e10 A8 B8 E8 A9 F9 E9: a failed"),
        // The end of b on the 10th does not count for the 11th.
        (branches, "put,f=a:failure:off ... put,f=a:failure night +a ? ...", "a10 b10 a11 b11 [b] e11: none"),
        ("a b=a c=a d=b+c f=d:failure", "+a -b +f -c", "a10 c10 b10 f10: none"),
        ("a b=a c=a f=b+c:failure e=f:always", "+a +b ? +c", "a10 c10 b10 [c] e10: none"),
        ("a b=a c=a f=b+c:failure e=f:always", "+a -b +c ? ...", "a10 c10 b10 f10 [f] e10: none"),
        ("a b=a:off e=b:always", "-a", "a10: none"),
    ]);
    let mut story = Story::new(branches);
    assert_eq!(story.plan("backfill,a,9,9").unwrap().slots[0].steps[&name("e")], Step::Started);
    story.state.version = crate::state::ClusterVersion(12);
    story.tell("...");
    assert_eq!(story.log, ["a10", "b10"]);
}
