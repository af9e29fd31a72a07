//! The list of problems, and their kinds. [`super::problems`] fills it.

use drover_api::drover::{Severity, Subject, SubjectKind, Warning};
use drover_core::model::apps::rehearsal_path::is_copy;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of problems of one kind in a response, so that a hundred failed jobs do not hide an unreachable node.
pub(super) const PER_KIND_MAX: usize = 20;

/// When a problem causes the notice `problem`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Notified {
    Immediately,
    /// After `notifyAfter`, unless its subject is down, late or lost: it may be a consequence of that.
    IfItLasts,
    /// `core` records a notice with a cause of its own, or there is nothing to do.
    Never,
}

macro_rules! kinds {
    ($($kind:ident $code:literal $notified:ident,)*) => {
        /// The kinds of problems. With the same severity, the first does the most harm.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Kind {
            $($kind,)*
        }

        const KINDS: &[(Kind, &str, Notified)] = &[$((Kind::$kind, $code, Notified::$notified),)*];
    };
}

kinds! {
    AppDown "app_down" Never,
    FailoverBlocked "failover_blocked" Immediately,
    VolumeFound "volume_found" IfItLasts,
    DataNotKept "data_not_kept" Immediately,
    FilesNotCopied "files_not_copied" Immediately,
    FailedOver "failed_over" Immediately,
    VolumeFull "volume_full" Immediately,
    DiskFull "disk_full" Immediately,
    ReserveInUse "reserve_in_use" Immediately,
    NotMeasured "not_measured" IfItLasts,
    NoNodes "no_nodes" IfItLasts,
    StateFull "state_full" Immediately,
    MasterLost "master_lost" IfItLasts,
    EdgeBroken "edge_broken" IfItLasts,
    EdgeNotAdmitted "edge_not_admitted" IfItLasts,
    AppDegraded "app_degraded" IfItLasts,
    AppHeldUp "app_held_up" IfItLasts,
    RestoreRunning "restore_running" Never,
    AppRecovering "app_recovering" Never,
    AppNotServed "app_not_served" IfItLasts,
    RecoveryKeyUnsaved "recovery_key_unsaved" IfItLasts,
    BackupFailed "backup_failed" IfItLasts,
    BackupLate "backup_late" Immediately,
    BackupDisturbed "backup_disturbed" Immediately,
    StandbyLate "standby_late" Immediately,
    StandbyUnfit "standby_unfit" IfItLasts,
    CertificateExpiring "certificate_expiring" Never,
    CertificateNeeded "certificate_needed" IfItLasts,
    JobFailed "job_failed" Never,
    JobBlocked "job_blocked" IfItLasts,
    JobSkipped "job_skipped" Never,
    RepairStopped "repair_stopped" Never,
    CallbackMissing "callback_missing" IfItLasts,
    NodeLost "node_lost" Never,
    NodesAwaited "nodes_awaited" Never,
    NodeCutOff "node_cut_off" IfItLasts,
    PortTaken "port_taken" IfItLasts,
    NodeLacksMemory "node_lacks_memory" IfItLasts,
    NodeOnLoopback "node_on_loopback" IfItLasts,
    NodeCordoned "node_cordoned" IfItLasts,
    AppCrowded "app_crowded" IfItLasts,
    FailoverUnprepared "failover_unprepared" IfItLasts,
    RolloutFailed "rollout_failed" Never,
    JobNotUpdated "job_not_updated" Never,
    RolloutHeld "rollout_held" IfItLasts,
    UpgradeFailed "upgrade_failed" Never,
    JobLate "job_late" Never,
    StopForced "stop_forced" Never,
    CopiesPileUp "copies_pile_up" IfItLasts,
    GrantMissing "grant_missing" IfItLasts,
    KeyMissing "key_missing" IfItLasts,
    ApiNotListening "api_not_listening" IfItLasts,
    RotationPending "rotation_pending" IfItLasts,
    SecretsExposed "secrets_exposed" IfItLasts,
    MatchesNothing "matches_nothing" IfItLasts,
    NotifierFailing "notifier_failing" IfItLasts,
    NetworkBroken "network_broken" IfItLasts,
}

/// A problem in the list.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) kind: Kind,
    /// Stays the same while the problem lasts.
    pub(crate) key: String,
    pub(crate) warning: Warning,
}

/// The list.
#[derive(Debug)]
pub(crate) struct Problems {
    rows: Vec<Row>,
    /// How many of a kind get a row. Further ones are only counted, because explaining one may look at all nodes.
    rows_max: fn(Kind) -> usize,
    counts: BTreeMap<Kind, usize>,
    /// The starts of the keys of problems that may exist without a row.
    kept_open: BTreeSet<String>,
}

/// A warning with a subject, a severity and a message. The callers add the rest.
pub(crate) fn warning(kind: SubjectKind, name: &str, severity: Severity, message: String) -> Warning {
    Warning { message, subject: Some(Subject { kind, name: name.to_owned() }), severity: Some(severity), ..Warning::default() }
}

impl Kind {
    /// Its name in the status, in metrics and in notices.
    pub(crate) fn code(self) -> &'static str {
        KINDS[self as usize].1
    }

    pub(crate) fn notified(self) -> Notified {
        KINDS[self as usize].2
    }

    /// Whether the problem with this key follows from a measurement. No other problem hides such a one.
    pub(crate) fn is_measured(key: &str) -> bool {
        key.split_once(' ').is_some_and(|(code, _)| [Self::VolumeFull.code(), Self::DiskFull.code()].contains(&code))
    }

    /// The key of the problem of this kind with something. Keys are replicated, so they must not change.
    pub(super) fn key(self, name: &str) -> String {
        format!("{} {name}", self.code())
    }
}

impl Default for Problems {
    fn default() -> Self {
        Self::new(|_| PER_KIND_MAX)
    }
}

impl Problems {
    pub(crate) fn new(rows_max: fn(Kind) -> usize) -> Self {
        Self { rows: Vec::new(), rows_max, counts: BTreeMap::new(), kept_open: BTreeSet::new() }
    }

    /// Adds a problem for each of these subjects.
    pub(crate) fn add<T>(&mut self, kind: Kind, subjects: Vec<T>, warning: impl Fn(T) -> Option<Warning>) {
        for subject in subjects {
            if self.count(kind)
                && let Some(warning) = warning(subject)
            {
                let name = warning.subject.as_ref().map(|subject| subject.name.clone()).unwrap_or_default();
                self.push(kind, &name, warning);
            }
        }
    }

    /// Adds a problem with something of which its subject can have several: a disk, a volume or a host name.
    pub(super) fn add_named(&mut self, kind: Kind, name: &str, warning: Warning) {
        if self.count(kind) {
            self.push(kind, name, warning);
        }
    }

    /// Keeps the problem with one thing, or with all, from ending: a report is missing, or a worse problem hides it.
    pub(crate) fn keep_open(&mut self, kind: Kind, name: Option<&str>) {
        self.kept_open.insert(name.map_or_else(|| kind.code().to_owned(), |name| kind.key(name)));
    }

    /// Whether the problem with this key may exist although it has no row.
    pub(crate) fn is_kept_open(&self, key: &str) -> bool {
        self.kept_open.contains(key) || key.match_indices(' ').any(|(end, _)| self.kept_open.contains(&key[..end]))
    }

    /// The number of problems with each code.
    pub(crate) fn counts(&self) -> impl Iterator<Item = (&'static str, usize)> {
        KINDS.iter().map(move |(kind, code, _)| (*code, self.counts.get(kind).copied().unwrap_or(0)))
    }

    /// The number of problems without a row.
    pub(super) fn left_out(&self) -> u32 {
        let beyond = self.counts.iter().map(|(kind, count)| count.saturating_sub((self.rows_max)(*kind)));
        u32::try_from(beyond.sum::<usize>()).unwrap_or(u32::MAX)
    }

    /// The rows in the order of their harm.
    pub(crate) fn by_harm(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().sorted_by_key(|row| (row.warning.severity, row.kind))
    }

    /// The same for a response.
    pub(super) fn to_api(&self) -> Vec<Warning> {
        self.by_harm().map(|row| Warning { code: Some(row.kind.code().to_owned()), ..row.warning.clone() }).collect_vec()
    }

    /// Gives a counted problem its row. What fails in a rehearsal is no problem of the cluster, and no alert may count it.
    fn push(&mut self, kind: Kind, name: &str, warning: Warning) {
        if is_copy(name) {
            self.counts.entry(kind).and_modify(|count| *count -= 1);
        } else {
            self.rows.push(Row { kind, key: kind.key(name), warning });
        }
    }

    /// Counts a problem, and returns whether it gets a row.
    fn count(&mut self, kind: Kind) -> bool {
        let count = self.counts.entry(kind).or_default();
        *count += 1;
        let fits = *count <= (self.rows_max)(kind);
        if !fits {
            self.keep_open(kind, None);
        }
        fits
    }
}
