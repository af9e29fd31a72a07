//! The record of `drover apply --record`: the files that this machine applied last, and those that no leader has accepted yet. A machine that
//! was off or disconnected must not restore an old state of the cluster. So the first attempt of a boot does not apply the same files again,
//! and files that waited are dropped if newer ones were applied meanwhile.
//!
//! ```text
//! last attempt                        next attempt in the same boot     first attempt of the next boot
//! accepted                            applies the files                 does nothing
//! no leader; systemd tries again      applies them if not outdated      applies them if not outdated
//! rejected, or the process stopped    applies the files                 applies them if not outdated
//! ```
//! Files are outdated if newer ones were applied since the first attempt.

use crate::client::own_code;
use crate::definitions::documents::Documents;
use crate::exit::{Exit, Failure};
use crate::screen::Screen;
use drover_api::drover::{Time, code};
use drover_files::Durability;
use drover_pki::sha256_hex;
use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Between two requests while there is no leader.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// After an unknown outcome, the waiting time restarts if it was shorter than this. Files that have waited longer might undo
/// newer ones.
const SHORT_WAIT_MS: u64 = 60_000;

/// By how much the clocks of two machines may differ.
const CLOCK_DIFFERENCE_MS: i64 = 60_000;

/// The content of the file.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Record {
    /// The boot of the last attempt ([`crate::setup::service::current_boot`]). Earlier releases did not write it.
    boot: String,
    applied: Option<Applied>,
    #[serde(rename = "waiting")]
    pending: Option<Pending>,
}

/// Identifies the definitions in an owner's files, whatever their order and format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Files {
    owner: String,
    /// SHA-256 of the apps and jobs, in hex.
    digest: String,
}

/// Files that need not be applied again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Applied {
    #[serde(flatten)]
    files: Files,
    /// The id of the cluster. A new cluster does not have the definitions.
    cluster: String,
    /// When the masters accepted them, or reported newer ones.
    at: Time,
}

/// Files that no leader has accepted yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Pending {
    #[serde(flatten)]
    files: Files,
    /// Time of the first attempt.
    since: Moment,
    /// Whether one of the attempts was the first of a boot.
    at_boot: bool,
    /// Whether systemd makes the next attempt. Earlier releases only stored such files.
    #[serde(default = "yes")]
    is_retried: bool,
}

fn yes() -> bool {
    true
}

/// A point in time. While a machine starts, its clock may be wrong, so durations within one boot are measured with the monotonic clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Moment {
    at: Time,
    /// The kernel's boot id; empty if it cannot be read.
    boot: String,
    since_boot_ms: i64,
}

impl Moment {
    fn now() -> Self {
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        let clock = cfg_select! {
            target_os = "linux" => ClockId::CLOCK_BOOTTIME,
            _ => ClockId::CLOCK_MONOTONIC,
        };
        let since_boot = clock_gettime(clock).expect("the system has this clock");
        let since_boot_ms = since_boot.tv_sec() * 1000 + since_boot.tv_nsec() / 1_000_000;
        Self { at: now(), boot: boot.trim().to_owned(), since_boot_ms }
    }

    fn is_in(&self, boot: &str) -> bool {
        !boot.is_empty() && self.boot == boot
    }

    /// Sets `at` to the time of the masters, unless the machine has restarted since. `clock_behind_ms`: by how much its clock is behind.
    fn in_time_of_masters(self, clock_behind_ms: i64) -> Self {
        let now = Self::now();
        if !self.is_in(&now.boot) {
            return self;
        }
        let elapsed_ms = now.since_boot_ms - self.since_boot_ms;
        Self { at: Time(now.at.0 + (clock_behind_ms - elapsed_ms) * 1000), ..self }
    }

    /// The time since then. `clock_behind_ms`: by how much the clock of this machine is behind.
    fn elapsed_ms(&self, clock_behind_ms: i64) -> u64 {
        let now = Self::now();
        if self.is_in(&now.boot) {
            return u64::try_from(now.since_boot_ms - self.since_boot_ms).unwrap_or_default();
        }
        let elapsed_ms = (now.at.0 - self.at.0) / 1000 + clock_behind_ms;
        if elapsed_ms < -CLOCK_DIFFERENCE_MS {
            // One of the clocks was wrong, so it may have been long ago.
            return u64::MAX;
        }
        u64::try_from(elapsed_ms).unwrap_or_default()
    }
}

/// An attempt to apply files.
#[derive(Debug, Clone)]
pub(crate) struct Attempt {
    path: PathBuf,
    cluster: String,
    /// By how much the clock of this machine is behind that of the masters.
    clock_behind_ms: i64,
    /// The current boot.
    boot: String,
    /// Whether there were attempts before, by this process or an earlier one.
    is_repeated: bool,
    pending: Pending,
    applied: Option<Applied>,
    /// When this process stops waiting for a leader.
    deadline: Instant,
    has_printed_wait: bool,
}

impl Attempt {
    /// Reads the record, and compares it with an owner's files. `boot`: the current boot. `is_starting`: systemd has not started
    /// all units yet, or repeats an attempt that may be from then. `timeout`: how long to wait for a leader.
    pub(crate) fn new(
        path: PathBuf,
        owner: &str,
        documents: &Documents,
        boot: String,
        is_starting: bool,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let mut jobs: Vec<_> = documents.jobs.iter().collect();
        jobs.sort_by(|(a, _), (b, _)| a.cmp(b));
        // Files without notifiers have the digest that earlier releases have recorded.
        let notifiers = (!documents.notifiers.is_empty()).then(|| json!(documents.notifiers));
        let all: serde_json::Value = [json!(documents.apps), json!(jobs)].into_iter().chain(notifiers).collect();
        let digest = sha256_hex(all.to_string().as_bytes());
        let files = Files { owner: owner.to_owned(), digest };
        let now = Moment::now();
        let record = match read(&path) {
            // Once the machine has started, the files are applied without a record, too. They then count as new, even if they
            // have waited.
            Err(_) if !is_starting => Record::default(),
            record => record?,
        };
        let is_same_boot = record.is_of(&boot, &now.boot);
        // If a unit never finishes starting, the machine is `starting` for ever.
        let at_boot = is_starting && !is_same_boot;
        let is_continued = |pending: &Pending| pending.files == files && (at_boot || (is_same_boot && pending.is_retried));
        let previous = record.pending.filter(is_continued);
        let is_repeated = previous.is_some();
        let pending = match previous {
            Some(previous) => Pending { at_boot: previous.at_boot || at_boot, ..previous },
            None => Pending { files, since: now, at_boot, is_retried: false },
        };
        Ok(Self {
            path,
            cluster: String::new(),
            clock_behind_ms: 0,
            boot,
            is_repeated,
            pending,
            applied: record.applied,
            deadline: Instant::now() + timeout,
            has_printed_wait: false,
        })
    }

    /// Sets the cluster to which the files are applied, and the time there.
    pub(crate) fn set_cluster(&mut self, id: String, date: Option<Time>) {
        self.cluster = id;
        if let Some(date) = date {
            self.clock_behind_ms = (date.0 - now().0) / 1000;
            self.pending.since = self.pending.since.clone().in_time_of_masters(self.clock_behind_ms);
        }
    }

    /// Whether one of the attempts was the first of a boot.
    pub(crate) fn is_at_boot(&self) -> bool {
        self.pending.at_boot
    }

    /// Time since the first attempt, in milliseconds. `None` if this is the first.
    pub(crate) fn waited_ms(&self) -> Option<u64> {
        self.is_repeated.then(|| self.pending.since.elapsed_ms(self.clock_behind_ms))
    }

    /// Leaves this time out of the timeout.
    pub(crate) fn extend(&mut self, by: Duration) {
        self.deadline += by;
    }

    /// The rest of the timeout.
    pub(crate) fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Records a failed request and waits a moment, so that the caller can repeat it: while several masters are restarted for a new
    /// configuration, there are times without a leader. Returns the failure if it is permanent or the timeout is over. While the machine
    /// starts, it returns the failure immediately, so as not to delay the boot: systemd restarts the unit.
    pub(crate) async fn wait_for_leader(&mut self, screen: &Screen, failure: Failure) -> Result<(), Failure> {
        if !failure.is_transient() || self.is_at_boot() {
            return Err(failure);
        }
        if self.time_left() < RETRY_INTERVAL {
            return Err(failure.because("no leader has accepted the files within --timeout"));
        }
        self.fail(&failure)?;
        if !std::mem::replace(&mut self.has_printed_wait, true) {
            let because = failure.because.first().map(|because| format!(" ({because})")).unwrap_or_default();
            screen.notice(&format!("waiting for a leader: {}{because}", failure.error));
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
        Ok(())
    }

    /// When this machine applied these files, if they are the last ones that it applied to this cluster.
    pub(crate) fn done_at(&self) -> Option<Time> {
        let is_same = |applied: &&Applied| (&applied.files, &applied.cluster) == (&self.pending.files, &self.cluster);
        self.applied.as_ref().filter(is_same).map(|applied| applied.at)
    }

    /// Records the attempt before the files are sent. If the power fails before there is a response, the next boot knows how old they are.
    pub(crate) fn begin(&self) -> Result<(), Failure> {
        self.write(self.unaffected())
    }

    /// Records that the files need not be applied again.
    pub(crate) fn finish(self) -> Result<(), Failure> {
        let at = self.done_at().unwrap_or_else(now);
        let applied = Applied { files: self.pending.files, cluster: self.cluster, at };
        write(&self.path, &Record { boot: self.boot, applied: Some(applied), pending: None })
    }

    /// Records that the masters have not accepted the files, and whether there will be another attempt.
    pub(crate) fn fail(&mut self, failure: &Failure) -> Result<(), Failure> {
        // The failures after which droverd-apply.service is restarted. A reverse proxy that starts may return 404.
        self.pending.is_retried = matches!(failure.exit, Exit::Unavailable | Exit::Failed | Exit::NotFound);
        if failure.code.as_deref() == Some(code::UNKNOWN) {
            self.applied = self.unaffected();
            // The files may have been applied: only later changes are newer.
            if self.pending.since.elapsed_ms(self.clock_behind_ms) < SHORT_WAIT_MS {
                self.pending.since = Moment::now().in_time_of_masters(self.clock_behind_ms);
            }
        }
        self.is_repeated = true;
        self.write(self.applied.clone())
    }

    /// The applied files, if they are those of this attempt: otherwise they may not be the last ones any more.
    fn unaffected(&self) -> Option<Applied> {
        self.applied.clone().filter(|applied| applied.files == self.pending.files)
    }

    fn write(&self, applied: Option<Applied>) -> Result<(), Failure> {
        write(&self.path, &Record { boot: self.boot.clone(), applied, pending: Some(self.pending.clone()) })
    }
}

impl Record {
    /// Whether there was an attempt in this boot. `kernel_boot`: the kernel's boot id.
    fn is_of(&self, boot: &str, kernel_boot: &str) -> bool {
        match &self.pending {
            Some(pending) if self.boot.is_empty() => pending.since.is_in(kernel_boot),
            _ => self.boot == boot,
        }
    }
}

fn now() -> Time {
    Time(jiff::Timestamp::now().as_microsecond())
}

fn read(path: &Path) -> Result<Record, Failure> {
    match std::fs::read(path) {
        Ok(text) => serde_json::from_slice(&text).map_err(|error| unusable(path, "is corrupt", &error)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Record::default()),
        Err(error) => Err(unusable(path, "cannot be read", &error)),
    }
}

fn write(path: &Path, record: &Record) -> Result<(), Failure> {
    let text = serde_json::to_vec(record).expect("it is plain data");
    drover_files::replace(path, &path.with_added_extension("new"), 0o600, Durability::ContentAndName, &text)
        .map_err(|error| unusable(path, "cannot be written", &error))
}

fn unusable(path: &Path, what: &str, error: &dyn std::error::Error) -> Failure {
    Failure::new(Exit::Usage, format!("the record {} {what}", path.display()))
        .caused_by(error)
        .remedy(format!("rm {}   # then run the command again", path.display()))
        .code(own_code::BAD_FILE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definitions::documents;
    use std::os::unix::fs::PermissionsExt;

    /// The first attempt to apply a file.
    fn start_attempt(record: &Path, owner: &str, text: &str, is_starting: bool) -> Result<Attempt, Failure> {
        let files = tempfile::tempdir().unwrap();
        std::fs::write(files.path().join("a.json"), text).unwrap();
        let (documents, errors) = documents::read(&[files.path().to_owned()], false, true);
        assert_eq!(errors, [""; 0]);
        let mut attempt = Attempt::new(record.to_owned(), owner, &documents, "this boot".into(), is_starting, Duration::ZERO)?;
        attempt.set_cluster("c1".into(), None);
        Ok(attempt)
    }

    fn job(name: &str) -> String {
        format!(r#"{{"name": "{name}", "schedule": "@daily"}}"#)
    }

    #[test]
    fn the_same_files_are_recognised_and_others_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let record = dir.path().join("applied.json");
        let first =
            start_attempt(&record, "n1", &format!(r#"[{{"id": "a", "cpus": 1}}, {}, {}]"#, job("x"), job("y")), true).unwrap();
        assert_eq!(first.done_at(), None);
        first.finish().unwrap();
        assert_eq!(std::fs::metadata(&record).unwrap().permissions().mode() & 0o777, 0o600);
        let same = format!(r#"[{}, {}, {{"cpus": 1, "id": "/a"}}]"#, job("y"), job("x"));
        for (owner, text, cluster, is_done) in [
            ("n1", &same, "c1", true),
            ("n1", &same, "c2", false),
            ("n2", &same, "c1", false),
            ("n1", &same.replace('1', "2"), "c1", false),
            ("n1", &"[]".to_owned(), "c1", false),
        ] {
            let mut again = start_attempt(&record, owner, text, true).unwrap();
            again.set_cluster(cluster.into(), None);
            assert_eq!(again.done_at().is_some(), is_done, "{owner} {text} {cluster}");
        }
        std::fs::write(&record, "").unwrap();
        let error = start_attempt(&record, "n1", "[]", true).unwrap_err();
        assert!(error.error.ends_with("is corrupt") && error.remedy.is_some(), "{error:?}");
        start_attempt(&record, "n1", "[]", false).unwrap().finish().unwrap();
        assert!(start_attempt(&record, "n1", "[]", true).unwrap().done_at().is_some());
    }

    /// What the record looks like in the next boot.
    fn reboot(path: &Path) {
        let mut record = read(path).unwrap();
        record.boot = "before".into();
        record.pending.iter_mut().for_each(|pending| pending.since.boot = "before".into());
        write(path, &record).unwrap();
    }

    #[test]
    fn a_wrong_clock_does_not_make_old_files_look_new() {
        const HOUR: i64 = 3_600_000;
        let now = Moment::now();
        for (hours, clock_behind, expect) in [(-2, 0, 2), (-2, 3, 5), (2, 3, 1), (2, 0, u64::MAX / 3_600_000)] {
            let at = Time(now.at.0 + hours * HOUR * 1000);
            let moment = Moment { at, ..now.clone() };
            assert!(moment.elapsed_ms(clock_behind * HOUR) < 60_000, "within one boot the clock does not matter");
            let before = Moment { at, boot: "another".into(), ..now.clone() };
            assert_eq!(before.elapsed_ms(clock_behind * HOUR) / 3_600_000, expect, "{hours} h, {clock_behind} h behind");
        }
        let moment = Moment { at: Time(now.at.0 + 5_000_000), boot: "another".into(), ..now };
        assert_eq!(moment.elapsed_ms(0), 0, "the clocks of two machines always differ a little");
        let before = Moment { boot: "another".into(), ..Moment::now().in_time_of_masters(HOUR) };
        assert!(before.elapsed_ms(HOUR) < 60_000, "the clock was wrong at the first attempt, too");
    }

    #[test]
    fn files_wait_until_a_leader_responds() {
        let dir = tempfile::tempdir().unwrap();
        let record = dir.path().join("applied.json");
        let fail = |text: &str, is_starting: bool, exit: Exit, code: &str| {
            start_attempt(&record, "n1", text, is_starting).unwrap().fail(&Failure::new(exit, "").code(code)).unwrap();
        };
        let waited = |text: &str| start_attempt(&record, "n1", text, false).unwrap().waited_ms();
        assert_eq!(waited("[]"), None);
        fail("[]", true, Exit::Unavailable, code::NO_LEADER);
        assert!(waited("[]").is_some());
        assert!(start_attempt(&record, "n1", "[]", false).unwrap().is_at_boot(), "a later attempt of the same start");
        assert_eq!(waited(&job("x")), None, "other files did not wait");
        // The time of the first attempt does not change, unless the files may have been applied.
        let since = || read(&record).unwrap().pending.unwrap().since.at;
        let first = since();
        fail("[]", false, Exit::Failed, code::CONFLICT);
        fail("[]", false, Exit::NotFound, code::NO_LEADER);
        assert_eq!(since(), first);
        fail("[]", false, Exit::Unavailable, code::UNKNOWN);
        assert!(since() > first);
        // If they have waited for long, others may have applied newer files since.
        let mut old = read(&record).unwrap();
        old.pending.as_mut().unwrap().since.since_boot_ms -= 3_600_000;
        write(&record, &old).unwrap();
        fail("[]", false, Exit::Unavailable, code::UNKNOWN);
        assert!(waited("[]") >= Some(3_600_000));
    }

    #[test]
    fn rejected_files_are_old_at_the_next_boot_and_new_for_an_operator() {
        let dir = tempfile::tempdir().unwrap();
        let record = dir.path().join("applied.json");
        let start = |text: &str, is_starting: bool| start_attempt(&record, "n1", text, is_starting).unwrap();
        start("[]", false).finish().unwrap();
        let next = job("x");
        // They were rejected, or the power failed before there was a response.
        for end in [|mut attempt: Attempt| attempt.fail(&Failure::new(Exit::Usage, "")), |attempt: Attempt| attempt.begin()] {
            end(start(&next, false)).unwrap();
            assert_eq!(start(&next, false).waited_ms(), None);
            reboot(&record);
            assert!(start(&next, true).waited_ms().is_some());
            assert_eq!(start(&next, false).waited_ms(), None, "the unit is not enabled, and an operator starts it");
        }
        // While the outcome is unknown, the files before may not be the last ones any more.
        assert_eq!(start("[]", true).done_at(), None);
        start(&next, false).fail(&Failure::new(Exit::Usage, "")).unwrap();
        start("[]", false).finish().unwrap();
        start(&next, false).fail(&Failure::new(Exit::Usage, "")).unwrap();
        assert!(start("[]", true).done_at().is_some());
    }

    #[test]
    fn only_the_first_attempt_of_a_boot_is_the_one_at_boot() {
        let dir = tempfile::tempdir().unwrap();
        let record = dir.path().join("applied.json");
        let is_at_boot = |is_starting: bool| {
            let attempt = start_attempt(&record, "n1", "[]", is_starting).unwrap();
            let is_at_boot = attempt.is_at_boot();
            attempt.finish().unwrap();
            is_at_boot
        };
        assert!(is_at_boot(true));
        assert!(!is_at_boot(true), "another unit never finishes starting");
        reboot(&record);
        assert!(is_at_boot(true));
        reboot(&record);
        assert!(!is_at_boot(false));
    }

    #[test]
    fn records_of_earlier_releases_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let record = dir.path().join("applied.json");
        let digest = start_attempt(&record, "n1", "[]", false).unwrap().pending.files.digest;
        let boot = Moment::now().boot;
        let files = format!(r#""owner":"n1","digest":"{digest}""#);
        let since = format!(r#"{{"at":"2026-01-01T00:00:00.000Z","boot":"{boot}","sinceBootMs":0}}"#);
        let waiting = format!(r#"{{{files},"since":{since},"atBoot":true}}"#);
        std::fs::write(&record, format!(r#"{{"applied":null,"waiting":{waiting}}}"#)).unwrap();
        let attempt = start_attempt(&record, "n1", "[]", false).unwrap();
        assert!(attempt.is_at_boot() && attempt.waited_ms() > Some(0), "{attempt:?}");
        let applied = format!(r#"{{{files},"cluster":"c1","at":"2026-01-01T00:00:00.000Z"}}"#);
        std::fs::write(&record, format!(r#"{{"applied":{applied},"waiting":null}}"#)).unwrap();
        let attempt = start_attempt(&record, "n1", "[]", true).unwrap();
        assert!(attempt.is_at_boot() && attempt.done_at().is_some(), "{attempt:?}");
    }
}
