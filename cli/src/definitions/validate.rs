//! `drover validate`: checks files without a cluster.

use crate::context::CommandContext;
use crate::definitions::apply_request::{OwnerArgs, TOO_LARGE_REMEDY, request_of};
use crate::definitions::documents;
use crate::definitions::sources::SourceArgs;
use crate::exit::{Exit, Failure};
use crate::text;
use crate::warning::warn;
use drover_api::drover::{APPLY_BYTES_DEFAULT, Time};

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Checks each app and job by itself, as masters of this release do. Use drover plan for checks that need a cluster, such as whether the
parents of a job exist or a port is free.

Exit code: 0 if all definitions are valid, 2 if not.

Examples:
  drover validate -f shop/
  drover validate .#prod")]
pub(crate) struct ValidateArgs {
    #[command(flatten)]
    sources: SourceArgs,
}

/// `drover validate -f …`.
pub(crate) async fn run(context: &CommandContext, args: ValidateArgs) -> Result<Exit, Failure> {
    let (documents, mut errors) = args.sources.read(&context.screen, true).await?;
    let now = Time(jiff::Timestamp::now().as_microsecond());
    let request = request_of(&documents, false, &OwnerArgs::default());
    let found = request.check(now);
    errors.extend(found.iter().map(|error| documents.with_source(error)));
    if !errors.is_empty() {
        return Err(documents::invalid_files(errors));
    }
    warn(&context.screen, &request.doubts());
    let bytes = serde_json::to_vec(&request).expect("plain data encodes").len();
    if bytes > APPLY_BYTES_DEFAULT {
        let (size, limit) = (text::size(bytes as u64), text::size(APPLY_BYTES_DEFAULT as u64));
        warn(
            &context.screen,
            &[format!("{size} is more than masters accept together by default, {limit}: {TOO_LARGE_REMEDY}")],
        );
    }
    let (apps, jobs) = (text::count(documents.apps.len() as u64, "app"), text::count(documents.jobs.len() as u64, "job"));
    context.screen.notice(&match documents.notifiers.len() as u64 {
        0 => format!("{apps} and {jobs} are valid"),
        notifiers => format!("{apps}, {jobs} and {} are valid", text::count(notifiers, "notifier")),
    });
    Ok(Exit::Ok)
}
