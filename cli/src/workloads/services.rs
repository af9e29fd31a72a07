//! `drover services`: the service ports of apps and their endpoints, once or with all changes.

use crate::client::own_code;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names::short_task;
use crate::screen::{Format, Listing, Table};
use drover_api::drover::{
    InstanceState, ServiceChange, ServiceInstance, ServiceItem, ServiceLine, ServiceMark, Services, Target, state_word,
};
use drover_api::routes;
use std::net::IpAddr;
use std::time::Duration;

/// Delay before a lost stream is opened again.
const REOPEN_DELAY: Duration = Duration::from_secs(1);
/// Attempts to open a lost stream again.
const REOPEN_TRIES_MAX: u32 = 60;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
With --follow -o json each line is a change: define, remove, set-instance or remove-instance. A line complete follows each group of
related changes.

Examples:
  drover services
  drover services --follow -o json | ./write-nginx-upstreams")]
pub(crate) struct ServicesArgs {
    /// Continue with changes
    #[arg(short, long)]
    follow: bool,
}

/// `drover services`.
pub(crate) async fn run(context: &CommandContext, args: ServicesArgs) -> Result<Exit, Failure> {
    if !args.follow {
        return list(context).await;
    }
    if context.screen.format == Format::Name {
        return Err(Failure::new(Exit::Usage, "changes have no names").remedy("drover services --follow -o jsonl"));
    }
    let interrupt = tokio::signal::ctrl_c();
    tokio::select! {
        outcome = follow(context) => outcome,
        _ = interrupt => Ok(Exit::Detached),
    }
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListServices::at()).await?;
    let list = reply.decode()?;
    let listing = Listing {
        kind: "services",
        names: list.services.iter().map(|item| item.app.to_string()).collect(),
        table: table(&list.services),
        items: reply.items("services"),
        empty: "No app has a port.",
    };
    context.screen.list(&listing)?;
    Ok(Exit::Ok)
}

fn table(services: &[ServiceItem]) -> Table {
    let mut table = Table::new(&["APP", "PORT", "NAME", "READY", "ENDPOINTS"]);
    for ServiceItem { app, service } in services {
        let ready = service.instances.values().filter(|instance| instance.state == InstanceState::Ready);
        let mut row = |port: String, name: Option<&str>, endpoints: Vec<String>| {
            let count = format!("{}/{}", endpoints.len(), service.instances.len());
            table.row(None, vec![app.to_string(), port, name.unwrap_or_default().to_owned(), count, endpoints.join(" ")]);
        };
        for (index, port) in service.definition.ports.iter().enumerate() {
            row(
                port.port.to_string(),
                port.name.as_deref(),
                ready.clone().filter_map(|instance| endpoint(instance, index)).collect(),
            );
        }
        if service.definition.ports.is_empty() {
            row(String::new(), None, ready.map(address).collect());
        }
    }
    table
}

fn endpoint(instance: &ServiceInstance, index: usize) -> Option<String> {
    instance.socket(Target::Declared(index), true).map(|socket| socket.to_string())
}

fn address(instance: &ServiceInstance) -> String {
    instance.cluster_address().map_or(instance.address, IpAddr::from).to_string()
}

/// Prints changes. After a lost connection, only the changes since then.
async fn follow(context: &CommandContext) -> Result<Exit, Failure> {
    let (mut shown, mut tries) = (Services::default(), 0);
    loop {
        match read(context, &mut shown, &mut tries).await {
            Ok(()) => context.screen.notice("-- the master closed the stream; continuing --"),
            Err(failure) if failure.is_transient() && tries < REOPEN_TRIES_MAX => {
                if tries == 0 {
                    context.screen.notice(&format!("-- {}; continuing --", failure.error));
                }
                tries += 1;
            }
            Err(failure) => return Err(failure),
        }
        tokio::time::sleep(REOPEN_DELAY).await;
    }
}

async fn read(context: &CommandContext, shown: &mut Services, tries: &mut u32) -> Result<(), Failure> {
    let mut stream = context.client.open_lines(routes::ListServices::at().with("follow", 1), &()).await?;
    // First the complete state, then changes.
    let (mut all, mut changes) = (None, Vec::new());
    while let Some(line) = stream.next().await? {
        *tries = 0;
        let line: ServiceLine = serde_json::from_str(&line).map_err(|error| {
            Failure::new(Exit::Failed, "a change is invalid").because(&line).caused_by(&error).code(own_code::INVALID_RESPONSE)
        })?;
        match (line, &mut all) {
            (ServiceLine::Mark(ServiceMark::Begin), all) => *all = Some(Services::default()),
            (ServiceLine::Change(change), Some(all)) => all.apply(change),
            (ServiceLine::Change(change), None) => changes.push(change),
            (ServiceLine::Mark(ServiceMark::Complete), complete) => {
                if let Some(all) = complete.take() {
                    changes = shown.changes_to(&all);
                }
                print(context, &changes)?;
                changes.drain(..).for_each(|change| shown.apply(change));
            }
        }
    }
    Ok(())
}

fn print(context: &CommandContext, changes: &[ServiceChange]) -> Result<(), Failure> {
    if changes.is_empty() {
        return Ok(());
    }
    if context.screen.is_for_programs() {
        let lines = changes.iter().cloned().map(ServiceLine::Change).chain([ServiceLine::Mark(ServiceMark::Complete)]);
        let text = lines.map(|line| serde_json::to_string(&line).expect("plain data encodes") + "\n");
        return context.screen.print(&text.collect::<String>());
    }
    context.screen.print(&changes.iter().map(line).collect::<String>())
}

/// `/shop/web  web.0b1c2d3e  ready  10.0.0.7:31000`.
fn line(change: &ServiceChange) -> String {
    match change {
        ServiceChange::Define { app, definition } if definition.ports.is_empty() => format!("{app}  defined\n"),
        ServiceChange::Define { app, definition } => {
            let ports: Vec<String> = definition.ports.iter().map(|port| port.port.to_string()).collect();
            format!("{app}  defined  port {}\n", ports.join(", "))
        }
        ServiceChange::Remove { app } => format!("{app}  removed\n"),
        ServiceChange::SetInstance { app, task, instance } => {
            let endpoints = (0..instance.ports.len()).filter_map(|index| endpoint(instance, index));
            let endpoints: Vec<String> = endpoints.chain(instance.ports.is_empty().then(|| address(instance))).collect();
            format!("{app}  {}  {}  {}\n", short_task(task.as_str()), state_word(instance.state), endpoints.join(" "))
        }
        ServiceChange::RemoveInstance { app, task } => format!("{app}  {}  removed\n", short_task(task.as_str())),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use drover_api::drover::ServiceList;
    use serde_json::json;

    #[test]
    fn each_port_has_its_endpoints() {
        let list: ServiceList = serde_json::from_value(json!({"apiVersion": "drover/v1", "services": [{
            "app": "/shop/web",
            "definition": {"ports": [{"port": 10000, "name": "http", "tcp": true, "udp": false}, {"port": 10001, "tcp": true, "udp": false}]},
            "instances": {
                "web.1": {"address": "10.0.0.7", "ports": [31000, 31001], "state": "ready"},
                "web.2": {"address": "10.0.0.8", "ports": [31005, 0], "state": "ready"},
                "web.3": {"address": "10.0.0.9", "ports": [31000, 31001], "state": "leaving"},
            },
        }, {
            "app": "/shop/db",
            "definition": {"ports": []},
            "instances": {"db.1": {"address": "10.0.0.7", "ports": [], "state": "ready", "own": {"address": "10.208.0.3"}}},
        }]}))
        .unwrap();
        assert_eq!(
            table(&list.services).render(PLAIN, true),
            "APP        PORT   NAME  READY  ENDPOINTS
/shop/web  10000  http  2/3    10.0.0.7:31000 10.0.0.8:31005
/shop/web  10001  –     1/3    10.0.0.7:31001
/shop/db   –      –     1/1    10.208.0.3
"
        );
        let change = ServiceChange::SetInstance {
            app: list.services[0].app.clone(),
            task: list.services[0].service.instances.keys().next().unwrap().clone(),
            instance: list.services[0].service.instances.values().next().unwrap().clone(),
        };
        assert_eq!(line(&change), "/shop/web  web.1  ready  10.0.0.7:31000 10.0.0.7:31001\n");
    }
}
