//! `drover apps run`: runs a command in a fresh task with the definition of an app.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::workloads::logs;
use crate::workloads::termination::{describe_task, exit_of};
use crate::{names, text};
use drover_api::drover::{OneOff, OneOffCommand, TaskState};
use drover_api::routes;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

/// Interval between two reads while the task is queued, or its result is not recorded yet.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// After this time in the queue, the reason is printed.
const REASON_AFTER: Duration = Duration::from_secs(4);

#[derive(Debug, clap::Args)]
pub(crate) struct RunArgs {
    /// The id of the app
    app: String,
    /// Kill the task if it runs longer
    #[arg(long, value_name = "SPAN", default_value = "1h", value_parser = text::parse_span)]
    timeout: Duration,
    /// Print the id of the task and return
    #[arg(long, alias = "detach")]
    no_block: bool,
    /// The program with its arguments; with an image, the arguments of its entry point
    #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) async fn run(context: &CommandContext, args: RunArgs) -> Result<Exit, Failure> {
    let app = names::exact_app(&context.client, &args.app).await?;
    let timeout = Some(format!("{}s", args.timeout.as_secs()));
    let request = OneOffCommand { cmd: None, args: Some(args.command), timeout };
    let reply = context.client.send(routes::QueueOneOff::at(&app), &request).await?;
    let task = reply.json["task"].as_str().unwrap_or_default().to_owned();
    if args.no_block {
        context.screen.object(&reply.json, &task, || format!("{task}\n"))?;
        context.screen.hint(&format!("next: drover logs -f {task}"));
        return Ok(Exit::Ok);
    }
    let mut terminated = signal(SignalKind::terminate()).map_err(|error| Failure::new(Exit::Failed, error.to_string()))?;
    let interrupted =
        || Err(Failure::new(Exit::Detached, format!("interrupted; {} is being stopped", names::short_task(&task))));
    let outcome = tokio::select! {
        exit = follow(context, &app, &task) => exit,
        _ = tokio::signal::ctrl_c() => interrupted(),
        _ = terminated.recv() => interrupted(),
    };
    if outcome.is_err()
        && let Err(failure) = context.client.find(routes::StopTask::at(&task)).await
    {
        return Err(failure.remedy(format!("drover tasks stop {task}")));
    }
    outcome
}

/// Prints the output of the task, and returns its exit code.
async fn follow(context: &CommandContext, app: &str, task: &str) -> Result<Exit, Failure> {
    if wait_for(context, app, task, &|_| true).await?.1 != TaskState::Dropped {
        match logs::follow_output(context, task).await {
            // Nobody reads the output any more.
            Err(failure) if failure.error.is_empty() => return Err(failure),
            // Only the command decides the exit code, or a script that retries would run it twice.
            Err(failure) => context.screen.notice(&failure.error),
            Ok(()) => {}
        }
    }
    let (one, state) = wait_for(context, app, task, &|state| !matches!(state, TaskState::Staging | TaskState::Running)).await?;
    if state != TaskState::Finished {
        context.screen.notice(&describe_task(task, state, one.exit, &one.message));
    }
    Ok(exit_of(state, one.exit))
}

/// Waits until the task has left the queue, and has such a state.
async fn wait_for(
    context: &CommandContext,
    app: &str,
    task: &str,
    is_wanted: &dyn Fn(TaskState) -> bool,
) -> Result<(OneOff, TaskState), Failure> {
    let mut reason_at = Some(Instant::now() + REASON_AFTER);
    let read = async || {
        let one = context.client.read(routes::ShowApp::at(app)).await?.one_offs.into_iter().find(|one| one.task == task);
        let one = one.ok_or_else(|| Failure::new(Exit::Failed, format!("the result of {task} is no longer available")))?;
        if one.state.is_none() && reason_at.take_if(|at| *at <= Instant::now()).is_some() {
            context.screen.notice(&context.client.read(routes::WhyApp::at(app)).await?.summary);
        }
        Ok(one.state.filter(|state| is_wanted(*state)).map(|state| (one, state)))
    };
    crate::follow::poll(&context.screen, POLL_INTERVAL, read).await
}
