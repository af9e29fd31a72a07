//! `drover notifiers`: the webhooks, mail servers and jobs to which the leader reports problems.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{KeyValueList, Listing, StatusDot, Table};
use crate::text;
use drover_api::drover::{DeliveryAttempt, NotifierDetail, NotifierItem};
use drover_api::routes;
use jiff::Timestamp;
use serde_json::Value;

/// Names in one line at most.
const NAMES_LISTED: usize = 5;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum NotifiersCommand {
    /// List the notifiers, with what waits for each and its last delivery
    #[command(
        visible_alias = "ls",
        after_help = "\
`drover apply` defines notifiers.

Examples:
  drover notifiers list
  drover notifiers list -o json"
    )]
    List,
    /// Show a notifier: its definition, the notices that wait, its last delivery and its last error
    #[command(after_help = "\
Examples:
  drover notifiers show ops
  drover notifiers show ops -o json")]
    Show {
        /// Its name
        name: String,
    },
    /// Make the leader send a test message, and show the response of the receiver
    #[command(after_help = "\
For a notifier that runs a job, it queues a run.

Examples:
  drover notifiers test ops
  drover notifiers test ops -o json

Exit codes: 0 the receiver has accepted the message; 1 it has not; 4 not found.")]
    Test {
        /// Its name
        name: String,
    },
    /// Delete a notifier that no app or job names, with the notices that wait for it
    #[command(
        visible_alias = "rm",
        after_help = "\
Examples:
  drover notifiers delete ops
  drover notifiers delete ops --yes     without confirmation"
    )]
    Delete {
        /// Its name
        name: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// `drover notifiers …`.
pub(crate) async fn run(context: &CommandContext, command: NotifiersCommand) -> Result<Exit, Failure> {
    let screen = &context.screen;
    match command {
        NotifiersCommand::List => {
            let reply = context.client.call(routes::ListNotifiers::at()).await?;
            let notifiers = reply.decode()?.notifiers;
            let names = notifiers.iter().map(|notifier| notifier.name.clone()).collect();
            let (table, empty) = (table(&notifiers, screen.now()), "No notifiers. Declare one in a file: drover apply -f FILE");
            screen.list(&Listing { kind: "notifiers", items: reply.items("notifiers"), names, table, empty })?;
        }
        NotifiersCommand::Show { name } => {
            let reply = context.client.call(routes::ShowNotifier::at(&name)).await?;
            let detail = reply.decode()?;
            let (dot, state) = state(&detail.notifier);
            screen.object(&reply.json, &name, || {
                format!("{} {name}  {state}\n{}", screen.out.dot(dot), page(&detail, screen.now()))
            })?;
        }
        NotifiersCommand::Test { name } => {
            let reply = context.client.call(routes::TestNotifier::at(&name)).await?;
            let test = reply.decode()?;
            if test.delivered || screen.is_for_programs() {
                screen.object(&reply.json, &name, || format!("{name}: {}\n", test.response))?;
            }
            if !test.delivered {
                return Err(Failure::new(Exit::Failed, format!("the test message of {name} was not delivered"))
                    .because(test.response)
                    .remedy(format!("drover notifiers show {name}")));
            }
            if let Some(run) = test.run {
                screen.hint(&format!("drover logs -f {run}"));
            }
        }
        NotifiersCommand::Delete { name, yes } => {
            let waiting = context.client.call(routes::ShowNotifier::at(&name)).await?.decode()?.notifier.waiting;
            let notices =
                if waiting > 0 { format!(" and {}", text::count(waiting.into(), "undelivered notice")) } else { String::new() };
            context.confirm(&format!("This deletes the notifier {name}{notices}"), yes)?;
            context.client.call(routes::DeleteNotifier::at(&name)).await?;
            screen.notice(&format!("deleted notifier {name}"));
        }
    }
    Ok(Exit::Ok)
}

fn state(notifier: &NotifierItem) -> (StatusDot, &'static str) {
    let [delivered_at, failed_at] =
        [&notifier.last_delivery, &notifier.last_error].map(|last| last.as_ref().map(|last| last.at));
    match () {
        () if notifier.failing || failed_at > delivered_at => (StatusDot::Bad, "failing"),
        () if notifier.waiting > 0 => (StatusDot::Busy, "sending"),
        () if delivered_at.is_some() => (StatusDot::Good, "ok"),
        () => (StatusDot::Off, "idle"),
    }
}

fn users(notifier: &NotifierItem) -> String {
    let nodes = notifier.nodes.then_some("(nodes)");
    let covered: Vec<String> = notifier.covers.iter().map(|path| format!("(all in {path})")).collect();
    let users: Vec<&str> =
        nodes.into_iter().chain(covered.iter().chain(&notifier.apps).chain(&notifier.jobs).map(String::as_str)).collect();
    text::listed(users.iter().copied().take(NAMES_LISTED), users.len())
}

fn table(notifiers: &[NotifierItem], now: Timestamp) -> Table {
    let mut table = Table::new(&["NAME", "KIND", "STATE", "WAITING", "DELIVERED", "USED BY", "ERROR"]);
    for notifier in notifiers {
        let (dot, state) = state(notifier);
        let error = notifier.last_error.as_ref().filter(|_| state == "failing");
        table.row(
            Some(dot),
            vec![
                notifier.name.clone(),
                notifier.kind.clone(),
                state.to_owned(),
                notifier.waiting.to_string(),
                notifier.last_delivery.as_ref().map(|last| text::relative(last.at, now)).unwrap_or_default(),
                users(notifier),
                error.map(|error| error.response.clone()).unwrap_or_default(),
            ],
        );
    }
    table
}

fn page(NotifierDetail { notifier, definition, notices, .. }: &NotifierDetail, now: Timestamp) -> String {
    let mail = &definition["mail"];
    let attempt = |last: &Option<DeliveryAttempt>| {
        last.as_ref().map(|last| format!("{}: {}", text::relative(last.at, now), last.response)).unwrap_or_default()
    };
    let mut list = KeyValueList::default();
    for (label, value) in [
        ("Webhook", &definition["webhook"]),
        ("Format", &definition["format"]),
        ("Job", &definition["job"]),
        ("Mail server", &mail["server"]),
        ("TLS", &mail["tls"]),
        ("User", &mail["user"]),
        ("From", &mail["from"]),
        ("To", &mail["to"]),
        ("Owners in", &mail["owners"]),
    ] {
        list.line(label, setting(value));
    }
    list.line("Owner", notifier.owner.clone().unwrap_or_default());
    list.line("Used by", users(notifier));
    list.line("Last delivery", attempt(&notifier.last_delivery));
    list.line("Last error", attempt(&notifier.last_error));
    list.line("Dropped", if notifier.dropped > 0 { text::count(notifier.dropped, "notice") } else { String::new() });
    let older = (notifier.waiting as usize).saturating_sub(notices.len());
    let older = (older > 0).then(|| text::count(older as u64, "older notice"));
    let newest = notices.iter().map(|notice| format!("{}: {}", text::relative(notice.at, now), notice.headline));
    list.line("Waiting", older.into_iter().chain(newest).collect::<Vec<_>>().join("\n"));
    list.render()
}

/// A text, the name of a secret, or a list of these.
fn setting(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(setting).collect::<Vec<_>>().join(", "),
        _ => value["secret"].as_str().map(|name| format!("secret {name}")).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_notifier_is_shown_with_its_error_and_what_waits_but_without_its_password() {
        let at = "2026-11-22T10:00:00.000Z";
        let detail: NotifierDetail = serde_json::from_value(json!({
            "apiVersion": "drover/v1",
            "notifier": {
                "name": "ops", "kind": "mail", "apps": ["/web"], "jobs": ["backup"], "nodes": true, "waiting": 3, "dropped": 0,
                "failing": true, "lastError": {"at": at, "response": "451 later"},
            },
            "definition": {"mail": {"server": "mx:587", "to": ["a@b.example", {"secret": "/ops/to"}], "password": "s3cret"}},
            "notices": [{"id": "1", "at": at, "headline": "job backup failed"}],
        }))
        .unwrap();
        let page = page(&detail, "2026-11-22T10:12:00Z".parse().unwrap());
        for part in ["a@b.example, secret /ops/to", "/web", "12min ago: 451 later", "2 older notices", "ago: job backup failed"]
        {
            assert!(page.contains(part) && !page.contains("s3cret"), "{part}: {page}");
        }
        assert_eq!(state(&detail.notifier).1, "failing");
    }
}
