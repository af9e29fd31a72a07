//! Prints the parts of a stack: what `drover delete` deletes, and what it or `drover groups delete` leaves.

use crate::context::CommandContext;
use crate::text;
use drover_api::drover::{DeleteRequest, StackPart};
use drover_api::routes;

/// Most lines about what stays.
const LISTED_MAX: usize = 50;

/// Whether users know it. The masters also list the place of backups that were all deleted.
pub(crate) fn is_shown(part: &&StackPart) -> bool {
    part.count != Some(0)
}

/// `volume /shop/db:data:0 on n2`.
pub(crate) fn describe(StackPart { kind, name, node, count, reason, .. }: &StackPart) -> String {
    let what = count.map_or_else(|| kind.clone(), |count| format!("{} of", text::count(count, "backup")));
    let node = node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
    let reason = reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
    format!("{what} {name}{node}{reason}")
}

/// One line for each part that stays.
pub(crate) fn staying(parts: &[StackPart]) -> Vec<String> {
    let shown = parts.iter().filter(is_shown);
    let more = shown.clone().count().saturating_sub(LISTED_MAX);
    let lines = shown.take(LISTED_MAX).map(|part| format!("stays    {}", describe(part)));
    lines.chain((more > 0).then(|| format!("stays    {more} more"))).collect()
}

/// Names the jobs and the data that a group still has after its apps were deleted.
pub(crate) async fn print_rest_of_group(context: &CommandContext, group: &str) {
    let request = DeleteRequest { groups: [group.to_owned()].into(), dry_run: true, ..DeleteRequest::default() };
    let kept = match context.client.send(routes::DeleteStack::at(), &request).await.and_then(|reply| reply.decode()) {
        Ok(deletion) => deletion.kept,
        Err(failure) => {
            return context.screen.notice(&format!("jobs and data of {group} stay, and cannot be listed: {}", failure.error));
        }
    };
    let rest: Vec<StackPart> = kept.into_iter().map(|part| StackPart { reason: None, ..part }).collect();
    staying(&rest).iter().for_each(|line| context.screen.notice(line));
    if !rest.is_empty() {
        context.screen.hint("to delete these too, name the files that have defined them: drover delete -f FILE --data");
    }
}
