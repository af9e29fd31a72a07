//! Tests of notifiers: who may write and name them, and how their notices wait, leave and are dropped.

use super::*;
use crate::decide::outbox::{self, Batch};
use crate::decide::runs::manual_run;
use crate::model::cluster::notice::{Cause, Recipient};
use crate::model::cluster::notifier::{Channel, Format, Mail, Notify, Setting, Tls};
use crate::model::cluster::principal::Grant;
use crate::model::cluster::secret::SealedValue;
use crate::model::ids::{GroupId, JobName, SecretKeyId, SecretName};
use crate::model::jobs::job::{Job, RunState};
use crate::model::tasks::task::TaskState;
use crate::requests::access::check_all;
use crate::requests::job_change::{self, Children, DefinitionRules};
use crate::state::tests::jobs::job;
use crate::state::{NOTICES_MAX, NewSecret, RunOutcome};

const NOW: Timestamp = Timestamp(1_714_564_800_000);

fn notifier(name: &str, channel: Channel) -> Notifier {
    Notifier {
        name: NotifierName::parse(name).unwrap(),
        channel,
        nodes: false,
        covers: [].into(),
        owner: None,
        changed_at: Timestamp(0),
    }
}

fn plain(text: &str) -> Setting {
    Setting::Plain(text.into())
}

fn secret_name() -> SecretName {
    SecretName::resolve("/shop/url", &GroupId::root()).unwrap()
}

fn put_secret(state: &ClusterState) -> Command {
    let value = SealedValue { key: SecretKeyId::new("key"), sealed: "c2VhbGVk".into(), is_binary: false };
    let (version, key_before) = (state.next_secret_version(&secret_name()), state.secret_key.clone());
    let secret = NewSecret { name: secret_name(), version, value, key_before, planned_on: state.definitions_changed_at };
    Command::PutSecret { secret: Box::new(secret), at: NOW }
}

/// A job of the group `/shop`.
fn notifying(name: &str, notifiers: &[&str], ping: Option<&str>) -> Job {
    let notifiers = notifiers.iter().map(|name| NotifierName::parse(name).unwrap()).collect();
    let mut job =
        Job { notify: Notify { notifiers, after: None, ping: ping.map(plain) }.into(), ..job(&format!("{name}=R//P1D")) };
    job.options.group = Some(GroupId::parse("/shop").unwrap());
    job
}

fn plan_job(state: &ClusterState, job: Job) -> Command {
    job_change::plan_put(state, job, DefinitionRules::chronos(10_000), NOW).unwrap()
}

fn apply(state: &mut ClusterState, command: &Command) {
    assert_eq!(state.apply(command).result, Ok(()), "{command:?}");
}

fn put_job(state: &mut ClusterState, job: Job) {
    let command = plan_job(state, job);
    apply(state, &command);
}

/// It has the webhook `ops` with a secret URL, `mail` for owners in example.org, and `pager`, which runs the job `page`.
fn cluster() -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    let command = put_secret(&state);
    apply(&mut state, &command);
    put_job(&mut state, job("page=R//P1D"));
    let mail = Mail {
        host: "smtp".into(),
        port: 25,
        tls: Tls::None,
        from: plain("drover@example.org"),
        to: vec![plain("ops@example.org")],
        user: None,
        password: None,
        owners: ["example.org".to_owned()].into(),
    };
    for new in [
        notifier("ops", Channel::Webhook { url: Setting::Secret(secret_name()), format: Format::Json }),
        notifier("mail", Channel::Mail(Box::new(mail))),
        notifier("pager", Channel::Job(JobName::parse("page").unwrap())),
    ] {
        let commands = plan(&state, &new.name.clone(), Some(new), NOW).unwrap();
        apply(&mut state, &commands[0]);
    }
    state
}

/// Lets a job have a run with this result.
fn run(state: &mut ClusterState, name: &str, outcome: RunOutcome, at: Timestamp) {
    let name = JobName::parse(name).unwrap();
    let start = manual_run(state, &name, Vec::new(), at).unwrap();
    apply(state, &start);
    let run = state.runs_of_job(&name).next().unwrap().id.clone();
    state.runs.get_mut(&run).unwrap().state = RunState::AttemptEnded { state: TaskState::Failed, at };
    apply(state, &Command::FinishRun { run, outcome, release: false, disable: false, at });
}

/// Acknowledges what is due, and returns it.
fn deliver(state: &mut ClusterState, now: Timestamp) -> Vec<Batch> {
    let due = outbox::due(state, now);
    due.batches.iter().map(|batch| batch.acknowledge(now)).chain(due.stale).for_each(|command| apply(state, &command));
    due.batches
}

#[test]
fn failures_and_recoveries_have_notices_and_other_results_do_not() {
    use RunOutcome::{Cancelled, Failed, Succeeded};
    for (outcomes, expect) in [
        (vec![Succeeded, Succeeded, Cancelled], vec![]),
        (vec![Failed, Failed, Succeeded, Succeeded], vec![(Cause::Failed, 1), (Cause::Failed, 2), (Cause::Recovered, 2)]),
        (vec![Failed, Cancelled], vec![(Cause::Failed, 1)]),
    ] {
        let mut state = cluster();
        put_job(&mut state, notifying("backup", &["ops"], None));
        outcomes.iter().for_each(|outcome| run(&mut state, "backup", *outcome, NOW));
        let notices = deliver(&mut state, NOW + Millis(500)).into_iter().flat_map(|batch| batch.notices);
        assert_eq!(notices.map(|notice| (notice.cause, notice.failures)).collect::<Vec<_>>(), expect, "{outcomes:?}");
        assert!(state.outbox.is_empty());
    }
}

#[test]
fn owners_get_mail_only_in_the_domains_of_a_notifier() {
    for (contact, notifiers, expect) in [
        ("anna@example.org, bob@EXAMPLE.org,anna@example.org", vec![], vec!["anna@example.org", "bob@EXAMPLE.org"]),
        ("eve@example.com, eve@sub.example.org, eve%example.com@example.org, the team", vec![], vec![]),
        ("a@example.org\r\nBcc: b@example.org", vec![], vec![]),
        ("ops@example.org", vec!["mail"], vec!["mail"]),
    ] {
        let mut state = cluster();
        put_job(&mut state, Job { contact: contact.into(), ..notifying("backup", &notifiers, None) });
        run(&mut state, "backup", RunOutcome::Failed, NOW);
        let recipient = |batch: Batch| match batch.to {
            Recipient::Owner(_, address) => address,
            Recipient::Notifier(name) => name.to_string(),
            Recipient::Ping(job) => panic!("{job} has no ping"),
        };
        assert_eq!(deliver(&mut state, NOW + Millis(500)).into_iter().map(recipient).collect::<Vec<_>>(), expect, "{contact}");
    }
}

#[test]
fn one_failure_leaves_within_a_second_and_a_thousand_share_a_few_messages() {
    // The number of failures, the time between two, the most messages, and the longest wait of a notice.
    for (count, every, messages_max, wait_max) in [(1, 10, 1, 500), (1000, 1, 1, 1500), (1000, 30, 7, 20_000)] {
        let mut state = cluster();
        put_job(&mut state, notifying("backup", &["ops"], None));
        let (mut messages, mut waits) = (0, Vec::new());
        let mut deliver_at = |state: &mut ClusterState, now: Timestamp| {
            for batch in deliver(state, now) {
                messages += 1;
                waits.extend(batch.notices.iter().map(|notice| now.since(notice.at).0));
            }
        };
        let mut now = NOW;
        for number in 0..count {
            now = NOW + Millis(number * every);
            run(&mut state, "backup", RunOutcome::Failed, now);
            if number % 10 == 0 {
                deliver_at(&mut state, now);
            }
        }
        deliver_at(&mut state, now);
        let wake_at = outbox::due(&state, now).wake_at.unwrap();
        deliver_at(&mut state, wake_at);
        assert_eq!(waits.len() as u64, count);
        let longest = waits.into_iter().max().unwrap();
        assert!(messages <= messages_max && longest <= wait_max, "{count} every {every} ms: {messages}, {longest} ms");
    }
}

#[test]
fn a_full_queue_drops_its_oldest_notices_and_the_next_message_counts_them() {
    let mut state = cluster();
    put_job(&mut state, notifying("backup", &["ops"], None));
    put_job(&mut state, Job { contact: "gone@example.org".into(), ..notifying("other", &[], None) });
    (0..NOTICES_MAX + 7).for_each(|_| run(&mut state, "backup", RunOutcome::Failed, NOW));
    run(&mut state, "other", RunOutcome::Failed, NOW);
    // A clock that was set back delays nothing.
    let now = NOW - Millis::from_secs(3600);
    let [owner, ops] = outbox::due(&state, now).batches.try_into().unwrap();
    assert_eq!((ops.notices.len(), ops.notices[0].failures, ops.dropped), (NOTICES_MAX, 8, 7));
    apply(&mut state, &ops.acknowledge(now));
    assert!(state.apply(&ops.acknowledge(now)).result.is_err(), "a second leader has sent it too");
    apply(&mut state, &owner.give_up(now));
    let mail = Recipient::Notifier(NotifierName::parse("mail").unwrap());
    assert_eq!(deliver(&mut state, now), [Batch { to: mail, notices: Vec::new(), dropped: 1 }]);
    assert!(state.outbox.is_empty() && state.outbox.queues.values().all(|queue| queue.bytes == 0));
}

#[test]
fn an_owner_may_have_a_name_before_the_address() {
    let mut state = cluster();
    let contact = "Doe, Ann <ann@example.org>, bob@example.org".into();
    put_job(&mut state, Job { contact, ..notifying("backup", &[], None) });
    run(&mut state, "backup", RunOutcome::Failed, NOW);
    let owners: Vec<_> = state.outbox.queues["mail"].notices.values().map(|notice| notice.owner.as_deref()).collect();
    assert_eq!(owners, [Some("ann@example.org"), Some("bob@example.org")]);
}

#[test]
fn pings_leave_in_order_unless_they_are_outdated() {
    use RunOutcome::{Failed, Succeeded};
    for (outcomes, seconds_later, expect) in [
        (vec![Failed, Succeeded], 0, vec![Cause::Failed, Cause::Succeeded]),
        (vec![Failed, Succeeded, Succeeded, Succeeded, Succeeded], 299, vec![Cause::Succeeded; 4]),
        (vec![Succeeded], 300, vec![]),
    ] {
        let mut state = cluster();
        put_job(&mut state, notifying("backup", &[], Some("http://watchdog")));
        outcomes.iter().for_each(|outcome| run(&mut state, "backup", *outcome, NOW));
        let sent = std::iter::from_fn(|| deliver(&mut state, NOW + Millis::from_secs(seconds_later)).pop());
        assert_eq!(sent.map(|batch| batch.notices[0].cause).collect::<Vec<_>>(), expect, "{outcomes:?}");
        assert!(state.outbox.is_empty());
    }
}

#[test]
fn only_administrators_decide_where_masters_connect() {
    let mut state = cluster();
    put_job(&mut state, notifying("old", &["pager"], Some("http://a")));
    let deployer = Grant::Deployer { path: GroupId::parse("/shop").unwrap(), exec: false, resource_roles: Default::default() };
    let removal = plan(&state, &NotifierName::parse("mail").unwrap(), None, NOW).unwrap().remove(0);
    for (command, is_allowed) in [
        (plan_job(&state, notifying("new", &["ops", "mail"], None)), true),
        (plan_job(&state, Job { retries: 7, ..notifying("old", &["pager"], Some("http://a")) }), true),
        (plan_job(&state, notifying("old", &[], None)), true),
        (plan_job(&state, notifying("old", &[], Some("http://b"))), false),
        (plan_job(&state, notifying("new", &[], Some("http://a"))), false),
        // It could start a job outside its path.
        (plan_job(&state, notifying("new", &["pager"], None)), false),
        (put_secret(&state), false),
        (removal, false),
    ] {
        assert_eq!(check_all(&deployer, [&command], &state).is_ok(), is_allowed, "{command:?}");
    }
}

#[test]
fn apply_rejects_what_was_planned_before_a_conflicting_change() {
    let mut state = cluster();
    let name = NotifierName::parse("ops").unwrap();
    let (removal, user) = (plan(&state, &name, None, NOW).unwrap().remove(0), plan_job(&state, notifying("a", &["ops"], None)));
    for (first, second) in [(&removal, &user), (&user, &removal)] {
        let mut state = state.clone();
        apply(&mut state, first);
        assert!(state.apply(second).result.is_err(), "{second:?}");
    }
    assert!(state.apply(&Command::RemoveSecret { name: secret_name(), at: NOW }).result.is_err());
    let error = job_change::plan_remove(&state, &JobName::parse("page").unwrap(), Children::Refuse, NOW).unwrap_err();
    assert!(error.to_string().contains("notifier pager runs it"), "{error}");
}
