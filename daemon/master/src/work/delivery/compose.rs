//! Composes the message for some notices. The caller has fetched what the message adds to them.

use super::mask::Mask;
use super::text;
use drover_api::drover::{ApiVersion, ExitStatus, Notification, NotificationItem};
use drover_api::units::count;
use drover_core::model::cluster::notice::{Cause, Notice, Subject};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Number of lines of a log in a notice.
pub(crate) const LOG_LINES: u64 = 20;

/// Size limits in bytes: of a line of a log, of all lines, and of a reason.
const LOG_LINE_BYTES_MAX: usize = 400;
const LOG_BYTES_MAX: usize = 2000;
const REASON_BYTES_MAX: usize = 600;

/// Number of notices in a message that get [`Details`].
const EXPLAINED_MAX: usize = 3;

/// What the leader finds out about a notice when it sends it.
#[derive(Debug, Default)]
pub(crate) struct Details {
    /// The summary of `drover why`.
    pub(crate) why: Option<String>,
    /// The last lines of the task's output.
    pub(crate) log: Vec<String>,
    /// A command that helps more than the usual one.
    pub(crate) next: Option<String>,
    /// That a rollback gives newer data to old code.
    pub(crate) warning: Option<&'static str>,
}

/// The positions of the notices that get [`Details`]: the newest problems, each of another subject. A row of the
/// list of problems has its own explanation.
pub(super) fn to_explain(notices: &[Notice]) -> Vec<usize> {
    let mut subjects = BTreeSet::new();
    let problems = notices.iter().enumerate().rev().filter(|(_, notice)| notice.cause.is_problem() && notice.problem.is_none());
    let newest = problems.filter(|(_, notice)| subjects.insert(notice.subject.to_string()));
    newest.take(EXPLAINED_MAX).map(|(position, _)| position).collect_vec()
}

/// A notice as it is sent. `mask` has the secrets of its app or job.
pub(super) fn item(notice: &Notice, details: &Details, mask: &Mask) -> NotificationItem {
    let reason = |text: &str| Some(mask.line(text, REASON_BYTES_MAX)).filter(|line| !line.is_empty());
    let mut bytes = 0;
    let lines = details.log.iter().rev().map(|line| mask.line(line, LOG_LINE_BYTES_MAX));
    let newest = lines.take_while(|line| {
        bytes += line.len() + 1;
        bytes <= LOG_BYTES_MAX
    });
    let mut log: Vec<String> = newest.collect_vec();
    log.reverse();
    let exit = ExitStatus::from(notice.exit);
    NotificationItem {
        id: notice.id(),
        at: notice.at.into(),
        kind: notice.subject.kind().to_owned(),
        name: notice.subject.name().to_owned(),
        cause: notice.cause.as_str().to_owned(),
        code: notice.problem.as_ref().map(|problem| problem.code.clone()),
        problem: notice.cause.is_problem(),
        headline: mask.line(&notice.headline(), REASON_BYTES_MAX),
        detail: reason(&notice.detail),
        warning: details.warning.map(str::to_owned),
        since: notice.since.map(Into::into),
        run: notice.run.as_ref().map(ToString::to_string),
        task: notice.task.as_ref().map(ToString::to_string),
        node: notice.host.clone(),
        exit_code: exit.exit_code,
        signal: exit.signal,
        failures: notice.failures,
        why: details.why.as_deref().and_then(reason),
        log,
        next: details.next.clone().or_else(|| next_command(notice)),
    }
}

/// The message with these notices. `dropped`: how many the outbox has lost before them.
pub(super) fn notification(
    cluster: Option<&str>,
    notifier: &str,
    notices: Vec<NotificationItem>,
    dropped: u64,
) -> Notification {
    let (id, title) = match notices.as_slice() {
        [] => (crate::clock::new_id(), format!("{} dropped", count(dropped, "notice"))),
        [only] => (only.id.clone(), only.headline.clone()),
        [.., last] => (format!("{}+{}", last.id, notices.len() - 1), summary(&notices)),
    };
    let mut message = Notification {
        api_version: ApiVersion,
        id,
        cluster: cluster.map(|name| Mask::default().line(name, REASON_BYTES_MAX)),
        notifier: notifier.to_owned(),
        title,
        text: String::new(),
        notices,
        dropped,
    };
    message.text = text::for_chat(&message);
    message
}

/// `997 jobs failed, 1 node lost, 2 jobs recovered`.
fn summary(notices: &[NotificationItem]) -> String {
    let mut names: BTreeMap<(bool, &str, &str), BTreeSet<&str>> = BTreeMap::new();
    let (listed, others): (Vec<_>, Vec<_>) = notices.iter().partition(|notice| notice.code.is_some());
    for notice in others {
        names.entry((!notice.problem, notice.kind.as_str(), notice.cause.as_str())).or_default().insert(&notice.name);
    }
    let parts = names.iter().map(|((_, kind, cause), names)| {
        let who = match names.first() {
            Some(name) if names.len() == 1 => format!("{kind} {name}"),
            _ => count(names.len() as u64, kind),
        };
        format!("{who} {}", cause.replace('_', " "))
    });
    let first = listed.iter().min_by_key(|notice| !notice.problem).map(|notice| notice.headline.clone());
    let parts = parts.chain(first).chain((listed.len() > 1).then(|| format!("and {} more", listed.len() - 1)));
    Mask::default().line(&parts.collect_vec().join(", "), REASON_BYTES_MAX)
}

fn next_command(notice: &Notice) -> Option<String> {
    let (verb, target) = match (&notice.subject, notice.cause, &notice.run) {
        _ if !notice.cause.is_problem() => return None,
        (_, Cause::Problem, _) | (Subject::Cluster, _, _) => return notice.problem.as_ref()?.remedy.clone(),
        (Subject::Job(_), Cause::Failed, Some(run)) if notice.task.is_some() => ("logs", run.to_string()),
        (Subject::Job(name), _, _) => ("why", format!("job:{name}")),
        (Subject::App(id), Cause::RolledBack, _) => ("apps history", id.to_string()),
        (Subject::App(id), _, _) => ("why", id.to_string()),
        (Subject::Node(_), Cause::UpgradeFailed, _) => ("nodes upgrade", "--status".to_owned()),
        (Subject::Node(host), _, _) => ("nodes show", host.clone()),
    };
    Some(format!("drover {verb} {}", shlex::try_quote(&target).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::{JobName, RunId, TaskId};
    use drover_core::model::time::Timestamp;

    fn notice(job: &str, cause: Cause, number: u64) -> Notice {
        let name = JobName::parse(job).unwrap();
        let mut notice = Notice::new(Subject::Job(name.clone()), cause, Timestamp(1000));
        (notice.number, notice.run, notice.task) = (number, Some(RunId::of(&name, 0)), Some(TaskId::new("t")));
        notice.detail = "exited with status 3".to_owned();
        notice
    }

    #[test]
    fn a_notice_has_the_end_of_its_log_without_secrets() {
        let mut mask = Mask::default();
        mask.add("s3cret");
        let mut log = vec!["x".repeat(1000); 19];
        log.push("login with s3cret failed".to_owned());
        let item = item(
            &notice("backup", Cause::Failed, 1),
            &Details { why: Some("s3cret".into()), log, ..Details::default() },
            &mask,
        );
        assert_eq!((item.log.len(), item.log[4].as_str()), (5, "login with (hidden) failed"));
        assert_eq!(item.why.as_deref(), Some("(hidden)"));
        assert!(item.next.unwrap().starts_with("drover logs backup@"));
    }

    #[test]
    fn a_storm_is_summarised() {
        let mut notices: Vec<Notice> = (0..1000).map(|n| notice(&format!("j{n}"), Cause::Failed, n)).collect();
        notices.extend([notice("j999", Cause::Failed, 1000), notice("j0", Cause::Recovered, 1001)]);
        assert_eq!(to_explain(&notices), [1000, 998, 997]);
        let message = |notices: &[Notice]| {
            let items = notices.iter().map(|notice| item(notice, &Details::default(), &Mask::default()));
            notification(None, "ops", items.collect(), 7)
        };
        let all = message(&notices);
        assert_eq!((all.title.as_str(), all.notices.len()), ("1000 jobs failed, job j0 recovered", 1002));
        assert!(all.text.len() < 4000, "{}", all.text);
        for part in ["job j999 failed (2 times): exited with status 3", "and 991 more", "7 earlier notices were dropped"] {
            assert!(all.text.contains(part), "{part}: {}", all.text);
        }
        assert_eq!(text::for_mail(&all).matches("failed: exited").count(), 999);
        assert_eq!(all.id, message(&notices).id);
        assert_ne!(all.id, message(&notices[1..]).id);
    }
}
