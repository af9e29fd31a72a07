//! `drover apps run`: runs a command in a fresh task with the definition of an app.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::termination::{describe_task, exit_of};
use crate::{logs, names, text};
use drover_api::drover::{OneOff, OneOffCommand, TaskState};
use drover_api::routes;
use std::time::Duration;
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
    tokio::select! {
        exit = follow(context, &app, &task) => exit,
        _ = tokio::signal::ctrl_c() => {
            context.client.call(routes::StopTask::at(&task)).await?;
            Err(Failure::new(Exit::Detached, format!("interrupted; {} is being stopped", names::short_task(&task))))
        }
    }
}

/// Prints the output of the task, and returns its exit code.
async fn follow(context: &CommandContext, app: &str, task: &str) -> Result<Exit, Failure> {
    let (_, state) = wait_for(context, app, task, &|_| true).await?;
    let output = if state == TaskState::Dropped { Ok(()) } else { logs::follow_output(context, task).await };
    let (one, state) = wait_for(context, app, task, &|state| !matches!(state, TaskState::Staging | TaskState::Running)).await?;
    if state != TaskState::Finished {
        context.screen.notice(&describe_task(task, state, one.exit, &one.message));
        return Ok(exit_of(state, one.exit));
    }
    output.map(|()| Exit::Ok)
}

/// Waits until the task has left the queue, and has such a state.
async fn wait_for(
    context: &CommandContext,
    app: &str,
    task: &str,
    is_wanted: &dyn Fn(TaskState) -> bool,
) -> Result<(OneOff, TaskState), Failure> {
    let mut reason_at = Some(Instant::now() + REASON_AFTER);
    loop {
        match context.client.read(routes::ShowApp::at(app)).await {
            // There is no leader. The request is committed, so continue.
            Err(failure) if failure.is_transient() => {}
            detail => {
                let one = detail?.one_offs.into_iter().find(|one| one.task == task);
                let one =
                    one.ok_or_else(|| Failure::new(Exit::Failed, format!("the result of {task} is no longer available")))?;
                match one.state {
                    Some(state) if is_wanted(state) => return Ok((one, state)),
                    None if reason_at.take_if(|at| *at <= Instant::now()).is_some() => {
                        let why = context.client.read(routes::WhyApp::at(app)).await;
                        why.iter().for_each(|why| context.screen.notice(&why.summary));
                    }
                    _ => {}
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
