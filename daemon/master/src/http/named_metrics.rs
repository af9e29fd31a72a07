//! The metrics with the name of a job, an app or a volume. Only the leader has them, so sums over all masters count each once.
//!
//! `[master.limits] named_metrics` bounds their number. Those in trouble come first, and then the first by name. The choice only depends
//! on the state and the time, so it stays the same between scrapes and with a new leader.

use super::task_index::TaskIndex;
use crate::agents::UsageOfNodes;
use crate::metrics;
use drover_core::model::apps::rehearsal_path::is_copy;
use drover_core::model::jobs::job::{Run, RunState};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::backup::BackupSubject;
use drover_core::state::{AppRecord, ClusterState, JobEntry};
use drover_telemetry::Samples;
use itertools::Itertools;

/// How long a slot may be due before its job counts as in trouble.
const LATE_AFTER: Millis = Millis::from_secs(60);

/// How long an app counts as in trouble after a failure, so that its series have no gaps between two crashes.
const TROUBLE_AFTER_FAILURE: Millis = Millis::from_secs(3600);

/// The order in which jobs and apps get series.
#[derive(Clone, Copy)]
enum Rank {
    InTrouble,
    Working,
    /// A disabled job, an app that is scaled to 0, or a volume that no definition names.
    Off,
}

/// Adds the series of at most `max` jobs, apps and volumes each.
pub(super) fn observe(
    samples: &mut Samples,
    state: &ClusterState,
    usage: &UsageOfNodes,
    index: &mut TaskIndex,
    max: usize,
    now: Timestamp,
) {
    let jobs = state.jobs.values().map(|entry| (rank_of_job(entry, now), entry));
    for entry in choose(samples, "job", jobs, max) {
        observe_job(samples, entry);
    }
    let index = index.update(state, now);
    // No alert may fire for what fails in a rehearsal.
    let apps = state.apps.iter().filter(|(id, _)| !is_copy(id.as_str())).map(|(id, record)| {
        let healthy = index.tally(id).up();
        (rank_of_app(record, healthy, now), (record, healthy))
    });
    for (record @ AppRecord { app, failures, .. }, healthy) in choose(samples, "app", apps, max) {
        let name = [app.id.as_str()];
        samples.put(&metrics::APP_WANTED, name, f64::from(record.wanted()));
        samples.put(&metrics::APP_HEALTHY, name, f64::from(healthy));
        samples.put(&metrics::APP_LAST_FAILURE, name, if failures.count > 0 { seconds(failures.last_at) } else { 0.0 });
        let used = usage.of_tasks(state.tasks_of_app(&app.id)).unwrap_or_default();
        if let Some(cpus) = used.cpus {
            samples.put(&metrics::APP_CPUS, name, cpus);
        }
        if let Some(bytes) = used.mem_bytes {
            samples.put(&metrics::APP_MEMORY, name, bytes as f64);
        }
    }
    let volumes = state.volumes.values().filter(|volume| !is_copy(volume.owner.as_str()));
    let volumes = volumes.map(|volume| (if state.is_volume_named(volume) { Rank::Working } else { Rank::Off }, volume));
    // A job that has changed its group has left a volume with the same name behind.
    for volume in choose(samples, "volume", volumes, max).into_iter().unique_by(ToString::to_string) {
        let name = volume.to_string();
        if let Some(measured) = usage.of_volume(volume) {
            samples.put(&metrics::VOLUME_USED, [name.as_str()], measured.used_bytes as f64);
        }
        if let Some(size) = volume.size {
            samples.put(&metrics::VOLUME_SIZE, [name.as_str()], size as f64);
        }
    }
    if !state.standbys.is_empty() {
        observe_standbys(samples, state, max, now);
    }
    if state.backups.destination.is_some() {
        observe_backups(samples, state, max);
    }
}

fn observe_standbys(samples: &mut Samples, state: &ClusterState, max: usize, now: Timestamp) {
    let standbys = state.standbys.iter().map(|(name, standby)| {
        let missed = state.standby_policy(&standby.id).map_or(0, |policy| standby.missed_rounds(policy, now));
        (if missed > 0 { Rank::InTrouble } else { Rank::Working }, (name, standby, missed))
    });
    for (name, standby, missed) in choose(samples, "standby", standbys, max) {
        samples.put(&metrics::STANDBY_DATA, [name.as_str()], standby.whole.as_ref().map_or(0.0, |round| seconds(round.at)));
        samples.put(&metrics::STANDBY_MISSED, [name.as_str()], missed as f64);
    }
}

fn observe_backups(samples: &mut Samples, state: &ClusterState, max: usize) {
    let subjects = [BackupSubject::Masters].into_iter().chain(state.instances_to_back_up());
    let subjects = subjects.filter(|subject| !state.backup_policy(subject).is_off).map(|subject| {
        let record = state.backups.record_of(&subject);
        let rank = if record.is_some_and(|record| record.failure.is_some()) { Rank::InTrouble } else { Rank::Working };
        (rank, (subject.to_string(), record.and_then(|record| record.newest())))
    });
    for (name, newest) in choose(samples, "backup", subjects, max) {
        samples.put(&metrics::BACKUP_LAST_SUCCESS, [name.as_str()], newest.map_or(0.0, |newest| seconds(newest.at)));
        samples.put(&metrics::BACKUP_SIZE, [name.as_str()], newest.map_or(0.0, |newest| newest.bytes as f64));
    }
}

/// The first `max` by rank. Adds the numbers of the others to `samples`.
fn choose<T>(samples: &mut Samples, kind: &str, all: impl Iterator<Item = (Rank, T)>, max: usize) -> Vec<T> {
    let mut by_rank: [Vec<T>; 3] = Default::default();
    let (mut count, mut in_trouble) = (0_usize, 0_usize);
    for (rank, item) in all {
        count += 1;
        in_trouble += usize::from(matches!(rank, Rank::InTrouble));
        let chosen = &mut by_rank[rank as usize];
        if chosen.len() < max {
            chosen.push(item);
        }
    }
    let hidden = in_trouble.saturating_sub(max);
    samples.put(&metrics::LEFT_OUT, [kind, "trouble"], hidden as f64);
    samples.put(&metrics::LEFT_OUT, [kind, "other"], (count.saturating_sub(max) - hidden) as f64);
    by_rank.into_iter().flatten().take(max).collect_vec()
}

fn rank_of_job(JobEntry { job, record }: &JobEntry, now: Timestamp) -> Rank {
    match () {
        () if job.disabled => Rank::Off,
        () if record.errors_since_success > 0 || record.next.is_some_and(|slot| now.since(slot) > LATE_AFTER) => {
            Rank::InTrouble
        }
        () => Rank::Working,
    }
}

fn rank_of_app(record @ AppRecord { failures, .. }: &AppRecord, healthy: u32, now: Timestamp) -> Rank {
    match () {
        () if record.wanted() == 0 => Rank::Off,
        () if healthy < record.wanted() || (failures.count > 0 && now.since(failures.last_at) < TROUBLE_AFTER_FAILURE) => {
            Rank::InTrouble
        }
        () => Rank::Working,
    }
}

fn observe_job(samples: &mut Samples, JobEntry { job, record }: &JobEntry) {
    let name = [job.name.as_str()];
    samples.put(&metrics::JOB_ENABLED, name, f64::from(u8::from(!job.disabled)));
    samples.put(&metrics::JOB_FAILURES, name, record.error_count as f64);
    samples.put(&metrics::JOB_CONSECUTIVE_FAILURES, name, record.errors_since_success as f64);
    // With 0, a rule about the age of the last success also finds a job that never had one.
    samples.put(&metrics::JOB_LAST_SUCCESS, name, record.last_success.map_or(0.0, seconds));
    if let Some(duration) = record.history.iter().rev().find_map(duration) {
        samples.put(&metrics::JOB_LAST_DURATION, name, duration.0 as f64 / 1000.0);
    }
    if let Some(slot) = record.next.filter(|_| !job.disabled) {
        samples.put(&metrics::JOB_NEXT_SLOT, name, seconds(slot));
    }
}

/// How long the last attempt of a finished run has been running; `None` if it never started.
fn duration(run: &Run) -> Option<Millis> {
    let RunState::Done { at, .. } = run.state else { return None };
    Some(run.ended_at.unwrap_or(at).since(run.started_at?))
}

fn seconds(at: Timestamp) -> f64 {
    at.0 as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::{JobName, RunId};
    use drover_core::model::jobs::job::{Cause, Job, JobRecord, Trigger};
    use drover_core::model::tasks::task::{Program, TaskState};
    use drover_telemetry::Format;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn add_job(state: &mut ClusterState, name: &str, disabled: bool, record: JobRecord) {
        let name = JobName::parse(name).unwrap();
        let job = Job { disabled, ..Job::new(name.clone(), Trigger::Parents([].into()), Program::Shell("true".into())) };
        state.jobs.insert(name, JobEntry { job, record });
    }

    /// The series that begin with `prefix`, without it.
    fn series(state: &ClusterState, max: usize, prefix: &str) -> Vec<String> {
        let mut samples = Samples::default();
        observe(&mut samples, state, &UsageOfNodes::default(), &mut TaskIndex::default(), max, NOW);
        let page = drover_telemetry::page(&[metrics::MASTER], samples, Format::Prometheus).replace('"', "");
        page.lines().filter_map(|line| line.strip_prefix("drover_master_")?.strip_prefix(prefix)).map(str::to_owned).collect()
    }

    #[test]
    fn a_job_has_the_figures_of_its_record() {
        let name = JobName::parse("etl").unwrap();
        let run = |state, started_at| Run {
            state: RunState::Done { state, at: Timestamp(9000) },
            started_at,
            ended_at: Some(Timestamp(7500)),
            ..Run::new(&name, RunId::of(&name, 0), Timestamp(0), Cause::Slot, Timestamp(0))
        };
        let history = [
            run(TaskState::Finished, Some(Timestamp(0))),
            run(TaskState::Failed, Some(Timestamp(5000))),
            run(TaskState::Dropped, None),
        ]
        .into_iter()
        .collect();
        let (last_success, next) = (Some(Timestamp(4000)), Some(Timestamp(2_000_000)));
        let mut state = ClusterState::at_newest_version();
        add_job(
            &mut state,
            "etl",
            false,
            JobRecord { error_count: 5, errors_since_success: 2, last_success, next, history, ..JobRecord::default() },
        );
        assert_eq!(
            series(&state, 1, "job_"),
            [
                "enabled{name=etl} 1.0",
                "last_success_timestamp_seconds{name=etl} 4.0",
                "last_duration_seconds{name=etl} 2.5",
                "next_slot_timestamp_seconds{name=etl} 2000.0",
                "failures_total{name=etl} 5.0",
                "consecutive_failures{name=etl} 2.0",
            ]
        );
    }

    #[test]
    fn jobs_in_trouble_come_first_and_the_rest_is_counted() {
        let mut state = ClusterState::at_newest_version();
        let failed = || JobRecord { errors_since_success: 1, ..JobRecord::default() };
        add_job(&mut state, "a-off", true, failed());
        add_job(&mut state, "b", false, JobRecord { next: Some(NOW), ..JobRecord::default() });
        add_job(&mut state, "c", false, JobRecord::default());
        add_job(&mut state, "y-late", false, JobRecord { next: Some(Timestamp(0)), ..JobRecord::default() });
        add_job(&mut state, "z-failed", false, failed());
        for (max, names, trouble, other) in
            [(0, "", 2, 3), (1, "y-late", 1, 3), (3, "y-late z-failed b", 0, 2), (9, "y-late z-failed b c a-off", 0, 0)]
        {
            let chosen = series(&state, max, "job_enabled{name=");
            assert_eq!(chosen.iter().filter_map(|line| line.split('}').next()).collect::<Vec<_>>().join(" "), names);
            let left_out = series(&state, max, "names_left_out{kind=job,state=");
            assert_eq!(left_out, [format!("trouble}} {trouble}.0"), format!("other}} {other}.0")], "{max}");
        }
    }
}
