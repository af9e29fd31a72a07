//! The runner of a simulated leader. drover decides which work is wanted; the tasks, the nodes' part and the destination are models. It only
//! runs in clusters with a destination of backups, with standbys or with kept data. In the others, clients make the steps of moves.

use super::{Proposer, Runner, Task};
use crate::agent::agent_id;
use crate::plan::Ms;
use crate::world::{World, note};
use crate::{Mutant, keys};
use drover_core::decide::backup_queue::Request;
use drover_core::decide::backups::{Kind, expired, has_present_keys, node_of};
use drover_core::decide::transfers::{have_tasks_stopped, may_stop_tasks};
use drover_core::leader::disks::Disks;
use drover_core::leader::standbys::{self, Measured};
use drover_core::leader::work::{ForBackups, Observations, Work, wanted};
use drover_core::model::cluster::rotation::KeyChange;
use drover_core::model::ids::{AgentId, SecretKeyId};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::backup::{BackupChange, BackupFailure, BackupRecord, BackupSubject, Generation, Keep};
use drover_core::model::volumes::kept_data::KeepChange;
use drover_core::model::volumes::standby::StandbyId;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::state::{ClusterState, Command};
use std::collections::BTreeSet;
use std::time::Duration;

/// The pause between two decisions.
const PAUSE: Ms = 400;

/// How long nodes need to copy a volume, to save it, and to read its backup.
const COPY: Ms = 2_000;
const SAVE: Ms = 1_500;
const READ: Ms = 6_000;

/// How long a round of a standby takes.
const ROUND: Ms = 1_000;

/// An agent counts as connected for this time after its last message.
const CONTACT: Duration = Duration::from_secs(5);

/// Only the newest backup stays, so that each backup prunes.
const KEEP: Keep = Keep { within: Millis(0), daily: 0, monthly: 0 };

/// What a task does next.
enum Next {
    Wait,
    Propose(Command),
    /// It proposes the record of a new backup.
    Saved(Timestamp, Command),
    Finish(Option<Command>),
}

impl World {
    /// Queues a backup, as the handler of a client's request does.
    pub(crate) fn request_backup(&mut self, number: usize, nth: usize) {
        self.ids += 1;
        let proc = self.masters[number].proc.as_mut().expect("it leads");
        let subjects: Vec<BackupSubject> = proc.state.instances_to_back_up().collect();
        if let Some(subject) =
            subjects.get(nth % subjects.len().max(1)).cloned().filter(|_| proc.state.backups.destination.is_some())
        {
            proc.runner.queue.push(Request {
                id: format!("b{}", self.ids),
                kind: Kind::Backup,
                subject,
                follows_instances: false,
            });
        }
    }

    /// One decision, and one step of each task. A leader does this at each event, and has one at each heartbeat.
    pub(super) fn run_work(&mut self, number: usize) {
        let (now, time, is_sweep) = (self.now, self.master_now(number).time, !self.is_cleaning_up());
        let Some(proc) = self.masters[number].proc.as_mut().filter(|proc| proc.leads) else { return };
        if proc.runner.term != proc.terms {
            proc.runner = Runner { term: proc.terms, ..Runner::default() };
        }
        let is_proposing = proc.proposals.values().any(|(_, proposer)| matches!(proposer, Proposer::Nobody));
        if !has_runner(&proc.state) || now < proc.runner.decide_at || is_proposing {
            return;
        }
        let (state, mut runner) = (proc.state.clone(), std::mem::take(&mut proc.runner));
        let connected = self.connected_agents(number);
        let is_connected = |agent: &AgentId| connected.contains(agent);
        let for_backups = is_sweep.then_some(ForBackups { is_connected: &is_connected, authority: state.rotation.number() });
        let running = runner.tasks.keys().cloned().collect();
        let seen = Observations {
            running: &running,
            queue: &runner.queue,
            is_being_written: &|_| false,
            for_backups,
            for_certificates: None,
        };
        let decision = wanted(&state, &seen, time, &mut || {
            self.ids += 1;
            format!("b{}", self.ids)
        });
        self.check(crate::reference::backups::a_repository_has_one_user(&decision.work));
        let (mut commands, before) = (decision.commands, std::mem::take(&mut runner.tasks));
        for work in decision.work {
            let mut task = before.get(&work).copied().unwrap_or(Task { started_at: now, saved: None });
            match self.step(&work, task, &state, &connected, time) {
                Next::Wait => {}
                Next::Propose(command) => commands.push(command),
                Next::Saved(at, command) => {
                    task.saved = Some(at);
                    commands.push(command);
                }
                Next::Finish(command) => {
                    commands.extend(command);
                    runner.queue.retain(|request| !matches!(&work, Work::Backups(done) if done == request));
                    continue;
                }
            }
            runner.tasks.insert(work, task);
        }
        runner.decide_at = now + PAUSE;
        self.masters[number].proc.as_mut().expect("it leads").runner = runner;
        if !commands.is_empty() {
            note!(self, "master {number} proposes for its long work {commands:?}");
            self.propose(number, commands, Proposer::Nobody);
        }
    }

    /// The long work that a cluster without faults must finish.
    pub(crate) fn unfinished_work(&self) -> Option<String> {
        let proc = self.leader().filter(|proc| has_runner(&proc.state))?;
        let (state, is_backup) = (&proc.state, |work: &&Work| matches!(work, Work::Backups(_)));
        let of_backups = proc.runner.tasks.keys().find(is_backup).map(|work| format!("{work:?} runs"));
        let of_queue = proc.runner.queue.first().map(|request| format!("{request:?} waits"));
        (state.transfers().next().map(|id| format!("transfer {id} is in progress")))
            .or_else(|| state.discarded.keys().next().map(|id| format!("the directory {id} is not deleted")))
            .or_else(|| state.standbys.values().find_map(|it| Some(format!("round {} is in progress", it.begun.as_ref()?.id))))
            .or_else(|| state.rotation.is_due.then(|| "the keys are not replaced".to_owned()))
            .or_else(|| state.values_to_reseal().next().map(|_| "a secret has a former key".to_owned()))
            .or(of_backups.filter(|_| self.is_cleaning_up()))
            .or(of_queue)
    }

    fn connected_agents(&self, number: usize) -> BTreeSet<AgentId> {
        let (now, proc) = (self.master_now(number).monotonic, self.masters[number].proc.as_ref().expect("it leads"));
        proc.last_contact.iter().filter(|(_, at)| now < **at + CONTACT).map(|(agent, _)| agent.clone()).collect()
    }

    fn step(&mut self, work: &Work, task: Task, state: &ClusterState, connected: &BTreeSet<AgentId>, at: Timestamp) -> Next {
        let age = self.now - task.started_at;
        let change = match work {
            Work::Move(id) if have_tasks_stopped(state, id) => Some(VolumeChange::Switch { transfer: id.clone() }),
            Work::Move(id) => {
                let stop = VolumeChange::StopTasks { transfer: id.clone() };
                (age >= COPY && may_stop_tasks(state, id) && state.check_volume_change(&stop).is_ok()).then_some(stop)
            }
            Work::Keep(id) => keep(state, id, at).filter(|_| age >= COPY),
            Work::Restore(id) => self.read_backups(state, id, connected),
            Work::Round(of) => return self.run_round(of, age, state, connected, at),
            Work::DeleteDirectory(id) => {
                self.check(self.reference.volumes.only_unused_directories_are_deleted(id));
                Some(VolumeChange::ConfirmDeletion { volume: id.clone() })
            }
            Work::Backups(_) if age < SAVE => None,
            Work::Backups(request) => return self.back_up(request, task, state, connected, at),
            Work::ReplaceKeys => {
                self.ids += 1;
                return Next::Finish(Some(keys::rotate(state, true, at, self.ids)));
            }
            Work::Reseal(key) => return reseal(state, key, at),
            Work::FetchForStandby(_)
            | Work::WatchDestination(_)
            | Work::Certificate(_)
            | Work::UpgradeNodes
            | Work::Deliver
            | Work::WatchProblems => None,
        };
        change.map_or(Next::Wait, |change| Next::Propose(Command::ChangeVolumes { change: Box::new(change), at }))
    }

    /// Begins a round, and completes it when both nodes are connected. Its data is that of its start.
    fn run_round(
        &mut self,
        of: &StandbyId,
        age: Ms,
        state: &ClusterState,
        connected: &BTreeSet<AgentId>,
        at: Timestamp,
    ) -> Next {
        let command =
            |step| Command::ChangeVolumes { change: Box::new(VolumeChange::ChangeStandby { of: of.clone(), step }), at };
        let Some(round) = state.standby(of).and_then(|standby| standby.begun.as_ref()) else {
            if age > 0 {
                return Next::Finish(None);
            }
            self.ids += 1;
            let measured = Measured { disks: &Disks::default(), used: &|_| 0 };
            return Next::Propose(command(standbys::begin(state, of, &measured, &format!("r{}", self.ids), at)));
        };
        let mut nodes = state.volumes_of_round(of).into_iter().map(|volume| &volume.agent).chain([&round.agent]);
        if age < ROUND || !nodes.all(|agent| connected.contains(agent)) {
            return Next::Wait;
        }
        Next::Finish(Some(command(standbys::conclude(state, of, &round.id, round.at, Vec::new()))))
    }

    /// Orders the target of a restore to read the backup. It continues without a leader, and starts again after its agent's restart.
    fn read_backups(&mut self, state: &ClusterState, id: &str, connected: &BTreeSet<AgentId>) -> Option<VolumeChange> {
        let mut is_read = true;
        for volume in state.volumes_in_transfer(id) {
            let transfer = volume.phase.transfer().filter(|transfer| connected.contains(&transfer.to))?;
            let (restore, directory) = (transfer.restore.as_ref()?, transfer.copy_of(&volume.id));
            if self.reference.backups.is_written(&directory) {
                continue;
            }
            if !self.reference.backups.has(&restore.source, &restore.key_id, restore.generation.at) {
                return Some(VolumeChange::Abort { transfer: id.to_owned(), why: "its backup was pruned".into() });
            }
            let incarnation =
                self.agents.iter().enumerate().find(|(number, _)| agent_id(*number) == transfer.to)?.1.incarnation;
            let done_at = *self.reads.entry((directory.clone(), incarnation)).or_insert(self.now + READ);
            if done_at <= self.now {
                self.reference.backups.written(directory);
            } else {
                is_read = false;
            }
        }
        (is_read || self.mutant == Some(Mutant::SwitchesUnread)).then(|| VolumeChange::StopTasks { transfer: id.to_owned() })
    }

    /// Saves and records a backup, and prunes in a second step. A check only records its result.
    fn back_up(
        &mut self,
        request: &Request,
        task: Task,
        state: &ClusterState,
        connected: &BTreeSet<AgentId>,
        at: Timestamp,
    ) -> Next {
        let (Some(destination), subject) = (&state.backups.destination, &request.subject) else { return Next::Finish(None) };
        let (key, backups) = (&destination.key_id, &mut self.reference.backups);
        let mut record = state.backups.record_of(subject).cloned().unwrap_or_else(|| BackupRecord::new(subject.clone()));
        let command = |record| Command::ChangeBackups {
            change: Box::new(BackupChange::Record { record: Box::new(record), since: destination.since }),
            at,
        };
        if let Some(newest) = task.saved {
            if !state.sources_of_restores().any(|source| source == subject) {
                let verdict = backups.prune(subject, key, &expired(subject, &backups.times(subject, key), newest, KEEP));
                self.check(verdict);
            }
            return Next::Finish(None);
        }
        let has_keys = subject.owner().is_some() || has_present_keys(state, state.rotation.number());
        if !has_keys || !node_of(state, subject).is_ok_and(|agent| connected.contains(&agent.info.id)) {
            let failure = if request.kind == Kind::Check { &mut record.check_failure } else { &mut record.failure };
            *failure = Some(BackupFailure::after(failure.as_ref(), at, "it has no node".into()));
            return Next::Finish(Some(command(record)));
        }
        if request.kind == Kind::Check {
            return Next::Finish(Some(command(BackupRecord { checked_at: Some(at), check_failure: None, ..record })));
        }
        backups.save(subject, key, at);
        let (times, saved_up_to) =
            (backups.times(subject, key), state.backups.changed_at.filter(|_| subject.owner().is_none()));
        let gone = expired(subject, &times, at, KEEP);
        let generations =
            times.into_iter().rev().filter(|at| !gone.contains(at)).map(|at| Generation { at, bytes: 1 }).collect();
        Next::Saved(at, command(BackupRecord { generations, saved_at: Some(at), failure: None, saved_up_to, ..record }))
    }
}

fn has_runner(state: &ClusterState) -> bool {
    state.backups.destination.is_some()
        || !state.standbys.is_empty()
        || state.apps.values().any(|it| it.app.standby.is_some())
        || !state.copies.kept.is_empty()
        || state.volumes.values().any(|volume| volume.phase.keeping().is_some())
}

/// The next step of a copy for a rollout. `apply` accepts at most one of them.
fn keep(state: &ClusterState, id: &str, moment: Timestamp) -> Option<VolumeChange> {
    let stop = may_stop_tasks(state, id).then(|| VolumeChange::StopTasks { transfer: id.to_owned() });
    let finish = VolumeChange::Keep(KeepChange::FinishCopy { set: id.to_owned(), moment });
    stop.into_iter().chain([finish]).find(|change| state.check_volume_change(change).is_ok())
}

fn reseal(state: &ClusterState, key: &SecretKeyId, at: Timestamp) -> Next {
    let values: Vec<_> = state.values_to_reseal().map(|(secret, value)| (secret, keys::seal(key, &value.sealed))).collect();
    if values.is_empty() { Next::Wait } else { Next::Propose(keys::command(KeyChange::ResealSecrets { values }, at)) }
}
