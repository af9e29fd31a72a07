//! The member `backup` of an app or a job, an extension of drover.

use crate::field::Read::Any;
use crate::field::{self, Field};
use crate::read::{JsonField, set};
use crate::schema::parts::{self, boolean, text, whole};
use crate::units;
use crate::validation::ValidationErrors;
use drover_core::model::jobs::schedule::{self, Schedule};
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::backup::{BackupPolicy, Keep};
use serde::Serialize;
use serde_json::{Value, json};
use std::ops::RangeInclusive;

const COMMAND_BYTES_MAX: usize = 16 << 10;

/// Most days or months that are kept.
const KEPT_MAX: u32 = 1000;

const FREEZES: RangeInclusive<Millis> = Millis(1)..=Millis::from_secs(600);
const UP_TO_TEN_YEARS: RangeInclusive<Millis> = Millis(0)..=Millis::from_secs(3650 * 86_400);
const AN_HOUR_TO_TEN_YEARS: RangeInclusive<Millis> = Millis::from_secs(3600)..=*UP_TO_TEN_YEARS.end();

/// How the volumes are backed up; `false` for not at all.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "BackupPolicy"))]
#[serde(untagged, rename_all_fields = "camelCase")]
pub(crate) enum BackupView<'a> {
    Off(bool),
    Tuned {
        #[serde(skip_serializing_if = "Option::is_none")]
        schedule: Option<&'a str>,
        #[serde(skip_serializing_if = "Option::is_none")]
        keep: Option<KeepView>,
        #[serde(skip_serializing_if = "Option::is_none")]
        max_freeze: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        cmd: Option<&'a str>,
        #[serde(skip_serializing_if = "Option::is_none")]
        check: Option<String>,
    },
}

/// Which backups stay.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "KeptBackups"))]
pub(crate) struct KeepView {
    within: String,
    daily: u32,
    monthly: u32,
}

impl<'a> BackupView<'a> {
    pub(crate) fn of(policy: &'a BackupPolicy) -> Option<Self> {
        let BackupPolicy { is_off, schedule, keep: keep @ Keep { within, daily, monthly }, max_freeze, command, check } =
            policy;
        let tuned = || Self::Tuned {
            schedule: schedule.as_ref().map(|schedule| schedule.text.as_str()),
            keep: (*keep != Keep::default()).then(|| KeepView {
                within: units::period(*within),
                daily: *daily,
                monthly: *monthly,
            }),
            max_freeze: max_freeze.map(units::period),
            cmd: command.as_deref(),
            check: check.map(units::period),
        };
        (*policy != BackupPolicy::default()).then(|| if *is_off { Self::Off(false) } else { tuned() })
    }
}

/// The description of the member `backup`.
pub(crate) const DESCRIPTION: &str = "How the volumes of the app or job are backed up. With false, they are not backed up. Default: daily, once the cluster has a destination.";

#[rustfmt::skip]
const FIELDS: &[Field<BackupPolicy>] = &[
    ("cmd", text, "In place of a snapshot: a command line in the instance that prints a tar archive of the volume.",
        Any(|at, policy, errors| policy.command = read_command(at, errors))),
    ("schedule", text, "A cron line, or OnCalendar= with a calendar event of systemd. Default: @daily.",
        Any(|at, policy, errors| policy.schedule = calendar(at, errors))),
    ("keep", || field::schema(KEEP), "Which backups stay besides the newest.",
        Any(|at, policy, errors| read_keep(at, &mut policy.keep, errors))),
    ("maxFreeze", parts::duration, "How long a snapshot may freeze the tasks. Default: 5 s.",
        Any(|at, policy, errors| policy.max_freeze = duration(at, FREEZES, "from 1ms to 10min", errors))),
    ("check", parts::duration, "The time between two trial restores; 0 for none. Default: 30d.",
        Any(|at, policy, errors| policy.check = read_check(at, errors))),
];

#[rustfmt::skip]
const KEEP: &[Field<Keep>] = &[
    ("within", parts::duration, "All backups of this time are kept. Default: 1d.",
        Any(|at, keep, errors| set(&mut keep.within, duration(at, UP_TO_TEN_YEARS, "such as \"2d\"", errors)))),
    ("daily", whole, "The last backup of each of this many days is kept. Default: 14.",
        Any(|at, keep, errors| set(&mut keep.daily, at.whole(errors, 0..=KEPT_MAX)))),
    ("monthly", whole, "The last backup of each of this many months is kept. Default: 6.",
        Any(|at, keep, errors| set(&mut keep.monthly, at.whole(errors, 0..=KEPT_MAX)))),
];

pub(crate) fn schema() -> Value {
    json!({ "anyOf": [boolean(), field::schema(FIELDS)] })
}

pub(crate) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> BackupPolicy {
    if !at.value.is_object() {
        if !at.value.is_boolean() {
            at.error(errors, "must be false, or an object such as { schedule = \"@hourly\" }");
        }
        return BackupPolicy { is_off: at.value == false, ..BackupPolicy::default() };
    }
    // In Marathon's API too: a misspelt member would go unnoticed until a backup is needed.
    at.reject_unknown();
    let mut policy = BackupPolicy::default();
    field::read(FIELDS, at, &mut policy, errors);
    policy
}

/// Checks the policy of the complete app or job at `path` against its volumes.
pub(crate) fn check(policy: &BackupPolicy, options: &TaskOptions, path: &str, errors: &mut ValidationErrors) {
    match options.volumes.iter().filter(|request| request.is_own()).count() {
        0 if !policy.is_off && *policy != BackupPolicy::default() => {
            errors.push(&format!("{path}/backup"), "needs a volume of its own: add one to 'volumes', or leave it out");
        }
        2.. if policy.command.is_some() => {
            errors.push(
                &format!("{path}/backup/cmd"),
                "prints one archive, so it needs exactly one volume: leave it out for a snapshot",
            );
        }
        _ => {}
    }
}

/// Warns of durations in `backup` that have no unit or are below an hour. The numbers beside them count days and months, and restic
/// takes `6m` for six months.
pub(crate) fn doubts(backup: &Value) -> impl Iterator<Item = String> {
    let members = [("keep.within", &backup["keep"]["within"]), ("check", &backup["check"])];
    members.into_iter().filter_map(|(name, value)| {
        let seconds = value.as_f64().or_else(|| Some(units::duration(value.as_str()?)?.as_secs_f64()))?;
        let read = match seconds as u64 {
            whole if whole >= 60 && whole % 60 == 0 && value.is_string() => units::count(whole / 60, "minute"),
            whole => units::count(whole, "second"),
        };
        // A `check` of 0 means none.
        let is_doubtful = (value.is_number() || seconds < 3600.0) && (seconds > 0.0 || name != "check");
        is_doubtful
            .then(|| format!("backup.{name} = {value} is read as {read}; for days write \"7d\", and for six months \"180d\""))
    })
}

fn read_command(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<String> {
    let line = at.text(errors)?;
    if line.trim().is_empty() || line.len() > COMMAND_BYTES_MAX || line.contains('\0') {
        at.error(errors, format!("must be a command line of at most {COMMAND_BYTES_MAX} bytes"));
    }
    Some(line.to_owned())
}

fn read_keep(at: &JsonField<'_>, keep: &mut Keep, errors: &mut ValidationErrors) {
    if at.is_object(errors) {
        at.reject_unknown();
        field::read(KEEP, at, keep, errors);
    }
}

fn read_check(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Millis> {
    // A number is in seconds, although that beside it in `keep` is in days.
    let lengths = if at.as_number() == Some(0.0) || at.value.is_string() { UP_TO_TEN_YEARS } else { AN_HOUR_TO_TEN_YEARS };
    duration(at, lengths, "such as \"7d\", or 0 for none", errors)
}

fn calendar(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Schedule> {
    let text = at.text(errors)?;
    // Its start could depend on when it is read, and it could run out.
    if text.trim_start().starts_with('R') {
        at.error(errors, "must be a cron line such as \"30 2 * * *\" or \"@hourly\", or OnCalendar= with a calendar event");
        return None;
    }
    let report = |mistakes: Vec<schedule::ValidationError>| mistakes.into_iter().for_each(|one| at.error(errors, one.reason));
    schedule::parse(text, "", Timestamp(0)).map_err(report).ok()
}

/// A text with a unit, or a number of seconds.
pub(crate) fn duration(
    at: &JsonField<'_>,
    range: RangeInclusive<Millis>,
    rule: &str,
    errors: &mut ValidationErrors,
) -> Option<Millis> {
    let of_number = || std::time::Duration::try_from_secs_f64(at.as_number()?).ok();
    let span = at.value.as_str().and_then(units::duration).or_else(of_number);
    let span = span.and_then(|span| span.as_millis().try_into().ok()).map(Millis).filter(|span| range.contains(span));
    if span.is_none() {
        at.error(errors, format!("must be a duration {rule}"));
    }
    span
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::{Dialect, Reading};
    use drover_core::model::volumes::volume::VolumeRequest;

    /// What the API shows, or the errors.
    fn shown(backup: &Value, volumes: usize) -> Result<Value, String> {
        let (reading, mut errors) = (Reading::own(Dialect::Marathon), ValidationErrors::default());
        let policy = read(&reading.root(backup, "/backup".to_owned()), &mut errors);
        check(
            &policy,
            &TaskOptions { volumes: vec![VolumeRequest::default(); volumes], ..TaskOptions::default() },
            "",
            &mut errors,
        );
        if errors.is_empty() { Ok(json!(BackupView::of(&policy))) } else { Err(format!("{errors:?}")) }
    }

    #[test]
    fn what_is_shown_is_read_as_the_same() {
        for (backup, expected) in [
            (json!(true), Value::Null),
            (json!(false), json!(false)),
            (json!({"schedule": "@hourly", "cmd": "dump"}), json!({"schedule": "@hourly", "cmd": "dump"})),
            (json!({"keep": {"daily": 0}}), json!({"keep": {"within": "PT24H", "daily": 0, "monthly": 6}})),
            (json!({"maxFreeze": "500ms", "check": 0}), json!({"maxFreeze": "PT0.5S", "check": "PT0S"})),
        ] {
            assert_eq!(shown(&backup, 1).as_ref(), Ok(&expected));
            assert!(expected.is_null() || shown(&expected, 1) == Ok(expected.clone()), "{expected}");
        }
    }

    #[test]
    fn a_retention_without_a_unit_or_below_an_hour_gets_a_warning() {
        for (backup, expected) in [
            (json!({"keep": {"within": 7}}), "backup.keep.within = 7 is read as 7 seconds"),
            (json!({"keep": {"within": 86400}}), "backup.keep.within = 86400 is read as 86400 seconds"),
            (json!({"keep": {"within": "6m"}}), "backup.keep.within = \"6m\" is read as 6 minutes"),
            (json!({"check": "1m"}), "backup.check = \"1m\" is read as 1 minute"),
            (json!({"keep": {"within": "1h", "daily": 7}, "check": 0, "maxFreeze": 5}), ""),
            (json!(false), ""),
        ] {
            assert_eq!(doubts(&backup).collect::<String>().split(';').next(), Some(expected));
        }
    }

    #[test]
    fn all_mistakes_are_reported_together() {
        let backup =
            json!({"schedule": "R1//P1D", "keep": {"daily": -1}, "maxFreeze": "1h", "check": "monthly", "cmd": "dump"});
        let errors = shown(&backup, 2).unwrap_err();
        for member in ["schedule", "keep/daily", "maxFreeze", "check", "cmd"] {
            assert!(errors.contains(&format!("/backup/{member}")), "{member}: {errors}");
        }
        assert!(shown(&json!({"check": 30}), 1).unwrap_err().contains("7d"));
        assert!(shown(&json!({"cmd": "dump"}), 0).unwrap_err().contains("needs a volume") && shown(&json!(false), 0).is_ok());
    }
}
