//! Follows the leader's backups, checks, restores and deletions.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::{detachable, poll};
use crate::text;
use crate::workloads::volumes::progress::Progress;
use drover_api::drover::BackupOperation;
use drover_api::routes;
use serde_json::json;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Prints the progress until all have finished, and returns them.
pub(super) async fn wait(
    context: &CommandContext,
    mut operations: Vec<BackupOperation>,
) -> Result<Vec<BackupOperation>, Failure> {
    let names: Vec<String> = operations.iter().map(|operation| operation.name.clone()).collect();
    let mut lines: Vec<Progress> = names.iter().map(|name| Progress::new(&context.screen, name)).collect();
    let only = names.first().filter(|_| names.len() == 1);
    let all = poll(&context.screen, POLL_INTERVAL, async || {
        let listed = context.client.read(routes::ListBackups::at().with_all("name", only)).await?.operations;
        for (operation, line) in operations.iter_mut().zip(&mut lines).filter(|(operation, _)| !is_finished(operation)) {
            match listed.iter().find(|other| other.id == operation.id) {
                Some(newer) => operation.clone_from(newer),
                None => {
                    let why = "the leader has changed, which aborts it unless it was just complete: repeat the command";
                    (operation.step, operation.message) = ("failed".to_owned(), Some(why.to_owned()));
                }
            }
            if operation.is_stopping_tasks {
                line.report("stopping", || "the data has arrived; stopping the tasks for the switch".to_owned());
            } else if operation.step == "running" {
                line.report("running", || progress(operation));
            } else if let Some(what) = operation.message.as_ref().filter(|_| operation.step == "waiting" && only.is_some()) {
                line.report("waiting", || what.clone());
            }
        }
        Ok(operations.iter().all(is_finished).then_some(()))
    });
    detachable(&context.screen, "it continues in the cluster: drover backups list", all).await?;
    Ok(operations)
}

/// Prints what has succeeded. Fails if anything has not.
pub(super) fn report(context: &CommandContext, operations: &[BackupOperation]) -> Result<(), Failure> {
    let screen = &context.screen;
    let (failed, succeeded): (Vec<_>, Vec<_>) = operations.iter().partition(|operation| operation.step == "failed");
    let line = |BackupOperation { kind, name, node, backup, message, .. }: &&BackupOperation| {
        let backup =
            backup.map(|it| format!("{} ({})", text::instant(it.at, screen.now_zoned().time_zone()), text::size(it.bytes)));
        let (backup, node) = (backup.unwrap_or_default(), node.as_deref().unwrap_or_default());
        let more = message.as_ref().map(|more| format!(": {more}")).unwrap_or_default();
        match kind.as_str() {
            "restore" => format!("{name} has the backup of {backup}, on {node}\n"),
            "check" => format!("{name}: the backup of {backup} can be restored{more}\n"),
            "deletion" => format!("{name}: deleted {}\n", message.as_deref().unwrap_or_default()),
            _ => format!("{name} is saved as of {backup}{more}\n"),
        }
    };
    let names: Vec<&str> = succeeded.iter().map(|operation| operation.name.as_str()).collect();
    let value = json!({"apiVersion": "drover/v1", "operations": operations});
    screen.object(&value, &names.join("\n"), || succeeded.iter().map(line).collect())?;
    let Some(first) = failed.first() else { return Ok(()) };
    let names = text::listed(failed.iter().take(5).map(|operation| operation.name.as_str()), failed.len());
    let failure = Failure::new(Exit::Failed, format!("the {} of {names} has failed", first.kind));
    let reason = |one: &&BackupOperation| format!("{}: {}", one.name, one.message.as_deref().unwrap_or_default());
    Err(failed.iter().map(reason).fold(failure, Failure::because))
}

/// Prints the results of `drover backups cancel`.
pub(super) fn report_cancelled(context: &CommandContext, operations: &[BackupOperation]) -> Result<(), Failure> {
    if operations.is_empty() {
        context.screen.notice("nothing is in progress");
    }
    let line = |BackupOperation { kind, name, step, .. }: &BackupOperation| {
        format!("the {kind} of {name} {}\n", if step == "succeeded" { "was complete already" } else { "is cancelled" })
    };
    let names: Vec<&str> = operations.iter().map(|operation| operation.name.as_str()).collect();
    let value = json!({"apiVersion": "drover/v1", "operations": operations});
    context.screen.object(&value, &names.join("\n"), || operations.iter().map(line).collect())
}

/// `restore on n2: 1.2G of 2.0G`, and why it makes no progress.
pub(super) fn progress(BackupOperation { kind, node, backup, bytes, obstacle, .. }: &BackupOperation) -> String {
    let obstacle = obstacle.as_ref().map(|why| format!("; {why}")).unwrap_or_default();
    let total = backup.map(|backup| format!(" of {}", text::size(backup.bytes))).unwrap_or_default();
    format!("{kind} on {}: {}{total}{obstacle}", node.as_deref().unwrap_or_default(), text::size(*bytes))
}

fn is_finished(operation: &BackupOperation) -> bool {
    matches!(operation.step.as_str(), "succeeded" | "failed")
}
