//! `drover rehearse`, and the rehearsal of `drover apply --rehearse`. The client drives the steps, and the leader removes the copies:
//!
//! ```text
//! copy the volumes ─▶ deploy the running definitions ─▶ deploy the change ─▶ run the test ─▶ report
//! ```
//! Until the report, it renews the rehearsal. So one whose client is killed expires.

mod observer;

use crate::context::CommandContext;
use crate::definitions::apply_request::{OwnerArgs, request_of};
use crate::definitions::copy_to::{self, CopyArgs};
use crate::definitions::documents::Documents;
use crate::definitions::sources::SourceArgs;
use crate::definitions::{closures, plan, project_ports, project_volumes};
use crate::exit::{Exit, Failure};
use crate::follow::poll;
use crate::screen::Style;
use crate::text;
use crate::workloads::{exec, logs, rehearsals};
use drover_api::drover::{
    ApplyRequest, Rehearsal, RehearsalAction, RehearsalChanged, RehearsalReport, RehearsalRequest, RehearsalStep,
    RehearsalTest, RehearsedApp, code,
};
use drover_api::rehearsal::KEEP_MAX;
use drover_api::routes;
use observer::{Observed, Observer};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The time between two renewals. A rehearsal outlives several that fail.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(15);

/// The time between two reads while the volumes are copied, and between two attempts of a step.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a step waits for a leader, and how long the details for the report may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
const DETAILS_TIMEOUT: Duration = Duration::from_secs(10);

/// What a report has at most: bytes of the test's output, lines of a log, characters of a line, and refused targets of an app.
const OUTPUT_BYTES_MAX: usize = 16 << 10;
const LOG_LINES: u64 = 40;
const LINE_LENGTH_MAX: usize = 400;
const REFUSED_MAX: usize = 16;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Copies the running apps of the files' groups, with their data and secrets, into a group that reaches neither production nor the outside, and
deploys the files there. Production is not changed. Jobs and notifiers are left out.

Exit code: 0 if the rehearsal has passed, 6 if the deployment or the test has failed, 2 if something cannot be sealed.

Examples:
  drover rehearse -f shop.toml --var tag=43
  drover rehearse -f shop.toml --test 'shop smoke' -o json
  drover rehearse -f shop.toml --keep 2h     then use drover forward, exec and logs
  drover rehearse -f shop.toml --allow 10.1.2.0/24")]
pub(crate) struct RehearseArgs {
    #[command(flatten)]
    sources: SourceArgs,
    #[command(flatten)]
    owner: OwnerArgs,
    /// As if applied with --force
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    copy: CopyArgs,
    #[command(flatten)]
    options: RehearsalOptions,
    /// How long each deployment and the test may take; the default is extended while the deadline of a rollout runs
    #[arg(long, value_name = "SPAN", default_value = "5min", value_parser = text::parse_span)]
    timeout: Duration,
}

/// Options of `rehearse` and `apply --rehearse`.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct RehearsalOptions {
    /// After the change, run this command line in a copy; the rehearsal fails unless it exits with 0
    #[arg(long, value_name = "COMMAND")]
    test: Option<String>,
    /// The app in whose copy the test runs [default: one that changes]
    #[arg(long, value_name = "APP", requires = "test")]
    test_in: Option<String>,
    /// Keep the copies for this time after the report, at most 7d
    #[arg(long, value_name = "SPAN", value_parser = parse_keep)]
    keep: Option<Duration>,
    /// Let the copies reach this address or network, or `internet`; may be repeated
    #[arg(long, value_name = "NETWORK")]
    allow: Vec<String>,
}

/// A rehearsal that has started.
struct Run<'a> {
    context: &'a CommandContext,
    started: &'a Rehearsal,
    options: &'a RehearsalOptions,
    timeout: Duration,
    began: Instant,
}

/// `drover rehearse -f …`.
pub(crate) async fn run(context: &CommandContext, args: RehearseArgs) -> Result<Exit, Failure> {
    context.name_cluster();
    let (mut documents, errors) = args.sources.read(&context.screen, args.owner.owner.is_some()).await?;
    if errors.is_empty() {
        project_ports::complete(context, &mut documents, None).await?;
    }
    let documents = &*project_volumes::keep(context, &documents, &errors).await?;
    let owner = args.owner.or_of(documents);
    plan::request(context, documents, errors, args.force, &owner).await?;
    copy_to::copy(context, &args.copy, documents, false).await?;
    if args.copy.push {
        closures::push_within(context, documents, args.timeout).await?;
    }
    let change = request_of(documents, args.force, &owner);
    let (rehearsal, result) = perform(context, documents, &change, &args.options, args.timeout).await?;
    rehearsals::print(context, &rehearsal, false)?;
    result.map(|()| Exit::Ok)
}

/// Rehearses a change that is to be applied. Returns the id of the rehearsal if it has passed.
pub(crate) async fn before_apply(
    context: &CommandContext,
    documents: &Documents,
    change: &ApplyRequest,
    options: &RehearsalOptions,
    timeout: Duration,
) -> Result<String, Failure> {
    let (rehearsal, result) = perform(context, documents, change, options, timeout).await?;
    match result {
        // Standard output is for the result of the apply.
        Ok(()) => context.screen.message(&rehearsals::describe(&rehearsal, &context.screen, context.screen.err, false)),
        Err(_) => rehearsals::print(context, &rehearsal, false)?,
    }
    result.map(|()| rehearsal.id)
}

/// Returns the rehearsal with its report, and why it has failed. An error means that it has no report.
async fn perform(
    context: &CommandContext,
    documents: &Documents,
    change: &ApplyRequest,
    options: &RehearsalOptions,
    timeout: Duration,
) -> Result<(Rehearsal, Result<(), Failure>), Failure> {
    let began = Instant::now();
    let request = RehearsalRequest { change: change.clone(), allow: options.allow.clone(), has_test: options.test.is_some() };
    let reply = context.client.send(routes::StartRehearsal::at(), &request).await;
    let started = reply.map_err(|failure| with_sources(failure, documents))?.decode()?.rehearsal;
    context.screen.notice(&format!(
        "rehearsing on {} in {}",
        text::count(started.originals.len() as u64, "app"),
        started.group
    ));
    let run = Run { context, started: &started, options, timeout, began };
    let apps = started.originals.iter().map(|id| RehearsedApp { id: id.clone(), ..RehearsedApp::default() });
    let mut report = RehearsalReport { apps: apps.collect(), ..RehearsalReport::default() };
    // One listener for both waits: after a ^C that is lost, `apply` would change production.
    let mut interrupt = std::pin::pin!(tokio::signal::ctrl_c());
    let interrupted = || Failure::new(Exit::Detached, "interrupted; production was not changed");
    let result = tokio::select! {
        biased;
        _ = &mut interrupt => Err(interrupted()),
        result = run.steps(change, &mut report) => result,
        () = run.renew() => Ok(()),
    };
    if result.as_ref().is_err_and(|failure| matches!(failure.exit, Exit::Detached | Exit::Usage)) {
        // Without this request, it expires.
        _ = context.client.send(routes::ChangeRehearsal::at(&started.id), &step(RehearsalAction::End)).await;
        return result.map(|()| (started.clone(), Ok(())));
    }
    tokio::select! {
        biased;
        _ = &mut interrupt => Err(interrupted()),
        concluded = run.conclude(report, result) => concluded,
    }
}

impl Run<'_> {
    async fn steps(&self, change: &ApplyRequest, report: &mut RehearsalReport) -> Result<(), Failure> {
        let (context, group) = (self.context, &self.started.group);
        let chosen = self.options.test_in.as_ref().map(|app| format!("/{}", app.trim_matches('/')));
        if let Some(app) = chosen.as_ref().filter(|app| !self.started.originals.contains(app)) {
            let copied = text::listed(self.started.originals.iter().take(10).map(String::as_str), self.started.originals.len());
            let failure = Failure::new(Exit::Usage, format!("--test-in: the rehearsal has no copy of {app}"));
            return Err(failure.because(format!("it copies {copied}")));
        }
        poll(&context.screen, POLL_INTERVAL, async || Ok((self.read().await?.state != "copying").then_some(()))).await?;
        let copy_ms = text::millis(self.began.elapsed());

        let observer = Observer::open(context, self.timeout).await;
        let running = self.request(&step(RehearsalAction::Start)).await?;
        report.copy_ms = Some(copy_ms);
        let (seen, result) = observer.follow(&running, &Observed::default()).await;
        for app in &mut report.apps {
            app.start_ms = seen.of(&format!("{group}{}", app.id)).start_ms;
        }
        let not_up = "the copy of the running version has not come up, so the change was not tried";
        self.with_log(result.map_err(|failure| failure.because(not_up)), &seen, report).await?;
        report.up_ms = Some(text::millis(self.began.elapsed()));

        let observer = Observer::open(context, self.timeout).await;
        let changed = self.request(&RehearsalStep { change: Some(change.clone()), ..step(RehearsalAction::Change) }).await?;
        let (seen, result) = observer.follow(&changed, &seen).await;
        for app in &mut report.apps {
            let found = seen.of(&format!("{group}{}", app.id));
            (app.migration_ms, app.new_start_ms) = (found.migration_ms, found.start_ms);
            // After a failure, the checks may not have had their time.
            app.old_version_passed = found.old_version_passed.filter(|passed| !passed || result.is_ok());
        }
        self.with_log(result, &seen, report).await?;

        let Some(command) = &self.options.test else { return Ok(()) };
        let copy = chosen.map(|app| format!("{group}{app}")).or(changed.test_in);
        let copy =
            copy.ok_or_else(|| Failure::new(Exit::DeploymentFailed, "no app has an instance in which the test could run"))?;
        self.test(&copy, command, report).await
    }

    async fn test(&self, copy: &str, command: &str, report: &mut RehearsalReport) -> Result<(), Failure> {
        let (began, mut output) = (Instant::now(), Vec::new());
        self.context.screen.notice(&format!("testing in {copy}"));
        let words = ["/bin/sh", "-c", command].map(str::to_owned).to_vec();
        let ran = timeout(self.timeout, exec::capture(&self.context.client, copy, words, &mut output, OUTPUT_BYTES_MAX)).await;
        report.test = Some(RehearsalTest {
            app: copy.strip_prefix(self.started.group.as_str()).unwrap_or(copy).to_owned(),
            command: command.to_owned(),
            exit_code: ran.as_ref().ok().and_then(|ran| ran.as_ref().ok()).copied(),
            elapsed_ms: text::millis(began.elapsed()),
            output: String::from_utf8_lossy(&output).into_owned(),
        });
        let failed = |what: String| Failure::new(Exit::DeploymentFailed, what);
        match ran {
            Ok(Ok(0)) => Ok(()),
            Ok(Ok(code)) => Err(failed(format!("the test has exited with {code}"))),
            Ok(Err(failure)) => {
                Err(Failure { because: failure.because, ..failed(format!("the test could not run: {}", failure.error)) })
            }
            Err(_) => Err(failed(format!("the test has not exited within {}", text::span(text::millis(self.timeout))))),
        }
    }

    /// Adds the last lines of the task that has failed a deployment to the report.
    async fn with_log(
        &self,
        result: Result<(), Failure>,
        seen: &Observed,
        report: &mut RehearsalReport,
    ) -> Result<(), Failure> {
        if let Some(task) = seen.failed_task().filter(|_| result.is_err()) {
            let lines = logs::newest(self.context, "task", task, LOG_LINES, Style::default(), DETAILS_TIMEOUT).await;
            report.log = lines.iter().map(|line| shortened(line.trim_end())).collect();
        }
        result
    }

    /// Completes the report, and gives it to the masters.
    async fn conclude(
        &self,
        mut report: RehearsalReport,
        result: Result<(), Failure>,
    ) -> Result<(Rehearsal, Result<(), Failure>), Failure> {
        let Self { context, started, options, .. } = *self;
        let details = async {
            for app in &mut report.apps {
                // The change may have removed it.
                if let Ok(why) = context.client.read(routes::WhyApp::at(&format!("{}{}", started.group, app.id))).await {
                    app.refused = why.refused.into_iter().take(REFUSED_MAX).collect();
                }
            }
            self.read().await.ok()?.why
        };
        let ended = timeout(DETAILS_TIMEOUT, details).await.ok().flatten();
        let result = result.map_err(|failure| {
            let (exit, mut because) = (failure.exit, [vec![failure.error], failure.because].concat());
            if let Some(why) = ended {
                because = vec![format!("it has ended early: {why}")];
            }
            // A unit that applies files repeats its command after the other codes.
            let is_verdict = matches!(exit, Exit::CannotPlace | Exit::TimedOut | Exit::NotPermitted | Exit::Unavailable);
            let exit = if is_verdict { exit } else { Exit::DeploymentFailed };
            let remedy = match options.keep {
                Some(_) => failure.remedy,
                None => Some("repeat the command with --keep 1h, to look into the copies".to_owned()),
            };
            Failure { because, remedy, ..Failure::new(exit, "the rehearsal has failed; production was not changed") }
        });
        (report.passed, report.elapsed_ms) = (result.is_ok(), text::millis(self.began.elapsed()));
        report.failure =
            result.as_ref().err().into_iter().flat_map(|it| it.because.iter().take(20)).map(|it| shortened(it)).collect();
        let keep_ms = options.keep.map(|keep| text::millis(keep).cast_unsigned());
        match (self.request(&RehearsalStep { report: Some(report), keep_ms, ..step(RehearsalAction::Report) }).await, result) {
            (Ok(reported), result) => Ok((reported.rehearsal, result)),
            (Err(failure), Ok(())) | (Err(_), Err(failure)) => Err(failure),
        }
    }

    /// Never returns. The steps find out if the rehearsal has expired.
    async fn renew(&self) {
        loop {
            sleep(RENEWAL_INTERVAL).await;
            _ = self.request(&step(RehearsalAction::Renew)).await;
        }
    }

    /// Requests a step, and repeats that while there is no leader.
    async fn request(&self, step: &RehearsalStep) -> Result<RehearsalChanged, Failure> {
        let send =
            async || self.context.client.send(routes::ChangeRehearsal::at(&self.started.id), step).await?.decode().map(Some);
        let sent = timeout(STEP_TIMEOUT, poll(&self.context.screen, POLL_INTERVAL, send)).await;
        sent.unwrap_or_else(|_| Err(Failure::new(Exit::Unavailable, "no leader has accepted the next step of the rehearsal")))
    }

    async fn read(&self) -> Result<Rehearsal, Failure> {
        rehearsals::find(self.context, &self.started.id).await
    }
}

fn step(action: RehearsalAction) -> RehearsalStep {
    RehearsalStep { action, ..RehearsalStep::default() }
}

fn shortened(line: &str) -> String {
    line.chars().take(LINE_LENGTH_MAX).collect()
}

/// Names the file of each error.
fn with_sources(mut failure: Failure, documents: &Documents) -> Failure {
    let faults = std::mem::take(&mut failure.faults);
    failure.because.extend(faults.iter().map(|fault| documents.with_source(fault)));
    if failure.code.as_deref() == Some(code::BAD_REQUEST) {
        (failure.exit, failure.error) = (Exit::Usage, "the files cannot be rehearsed; nothing was changed".to_owned());
    }
    failure
}

fn parse_keep(text: &str) -> Result<Duration, String> {
    let keep = text::parse_span(text)?;
    if keep <= KEEP_MAX.to_duration() { Ok(keep) } else { Err("must be at most 7d".to_owned()) }
}
