//! Starts units with systemd and does nothing else: the baseline for the start rate of an agent. Only run it on a disposable
//! machine.
//!
//! `bare_starts COUNT AT_ONCE PROGRAM [ARGUMENT…]` starts COUNT units `bare.*.service` without any sandbox, limit or directory, in
//! slices of the size that an agent uses. It starts AT_ONCE units concurrently over one connection and only waits for the results
//! of their unit jobs. The units are not removed.

use anyhow::{Context, Result, ensure};
use drover_core::node::unit::SLICE_UNITS_MAX;
use futures_util::{StreamExt, TryStreamExt};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use tokio::sync::oneshot;
use zbus::connection::Builder;
use zbus::{Connection, MessageStream, OwnedObjectPath, Variant};

const SYSTEMD: &str = "org.freedesktop.systemd1";
const PATH: &str = "/org/freedesktop/systemd1";
const MANAGER: &str = "org.freedesktop.systemd1.Manager";
const BUS: &str = "org.freedesktop.DBus";

/// The pending starts, by unit.
type PendingStarts = Arc<Mutex<HashMap<String, oneshot::Sender<String>>>>;

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    ensure!(arguments.len() > 2, "usage: bare_starts COUNT AT_ONCE PROGRAM [ARGUMENT…]");
    let (count, at_once) = (arguments[0].parse().context("COUNT")?, arguments[1].parse().context("AT_ONCE")?);

    let connection = Builder::system().build().await.context("cannot connect to the system bus")?;
    let pending = PendingStarts::default();
    let rule = format!("type='signal',sender='{SYSTEMD}',interface='{MANAGER}',member='JobRemoved'");
    connection.call_method(Some(BUS), "/org/freedesktop/DBus", Some(BUS), "AddMatch", &(rule.as_str(),)).await?;
    connection.call_method(Some(SYSTEMD), PATH, Some(MANAGER), "Subscribe", &()).await?;
    tokio::spawn(handle_signals(MessageStream::from(&connection), Arc::clone(&pending)));

    futures_util::stream::iter(0..count)
        .map(|number| start(&connection, &pending, number, &arguments[2..]))
        .buffer_unordered(at_once)
        .try_collect()
        .await
}

async fn start(connection: &Connection, pending: &PendingStarts, number: usize, argv: &[String]) -> Result<()> {
    let name = format!("bare.{number}.service");
    let (sender, receiver) = oneshot::channel();
    pending.lock().expect("no holder of this lock panics").insert(name.clone(), sender);
    let properties = vec![
        ("Type", Variant::from("exec")),
        ("Slice", Variant::from(format!("bare-{}.slice", number / SLICE_UNITS_MAX))),
        ("ExecStart", Variant::from(vec![(argv[0].clone(), argv.to_vec(), false)])),
    ];
    let none: Vec<(&str, Vec<(&str, Variant<'_>)>)> = Vec::new();
    let body = (name.as_str(), "fail", properties, none);
    connection.call_method(Some(SYSTEMD), PATH, Some(MANAGER), "StartTransientUnit", &body).await?;
    let result = receiver.await.context("the bus connection is closed")?;
    ensure!(result == "done", "{name}: {result}");
    Ok(())
}

async fn handle_signals(mut signals: MessageStream, pending: PendingStarts) {
    while let Some(Ok(message)) = signals.next().await {
        if message.header().member().is_some_and(|member| member.as_str() == "JobRemoved") {
            let body = message.body();
            let read: zbus::Result<(u32, OwnedObjectPath, String, String)> = body.deserialize();
            if let Ok((_, _, unit, result)) = read
                && let Some(sender) = pending.lock().expect("no holder of this lock panics").remove(&unit)
            {
                // The receiver exists until the program exits.
                sender.send(result).ok();
            }
        }
    }
}
