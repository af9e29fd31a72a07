//! `drover files`: the files in the directory of a task. It uses the endpoints `/files` of Mesos.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Listing, Table};
use crate::{names, text};
use drover_api::drover::Time;
use drover_api::routes;
use serde::Deserialize;
use serde_json::Value;

/// The latest time that is shown, in the year 9892. A task can give its files any time.
const SECONDS_MAX: i64 = 250_000_000_000;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum FilesCommand {
    /// List a directory of a task
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover files list shop_web.0b1c
  drover files list shop_web.0b1c cache/images"
    )]
    List {
        #[command(flatten)]
        task: TaskArgs,
        /// Relative to the directory of the task
        #[arg(default_value = ".")]
        directory: String,
    },
    /// Print a file of a task. On a terminal, control characters are escaped
    #[command(after_help = "\
Examples:
  drover files cat shop_web.0b1c heap.prof > heap.prof
  drover files cat --node n07 ct:1704103200000:0:etl: report.csv     of a task that has terminated")]
    Cat {
        #[command(flatten)]
        task: TaskArgs,
        /// Relative to the directory of the task
        file: String,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct TaskArgs {
    /// Its id, or the start of it
    task: String,
    /// The node of a task that has terminated. The id of the task must then be complete
    #[arg(long)]
    node: Option<String>,
}

/// An entry in the response of `/files/browse`.
#[derive(Debug, Deserialize)]
struct Entry {
    path: String,
    mode: String,
    size: u64,
    /// In seconds since 1970.
    mtime: i64,
}

/// `drover files …`.
pub(crate) async fn run(context: &CommandContext, command: FilesCommand) -> Result<Exit, Failure> {
    match command {
        FilesCommand::List { task, directory } => list(context, &path_of(context, task, &directory).await?).await?,
        FilesCommand::Cat { task, file } => {
            let path = path_of(context, task, &file).await?;
            let mut download = context.client.open_file(routes::DownloadFile::at().with("path", path)).await?;
            while let Some(bytes) = download.next().await? {
                context.screen.print_bytes(&bytes)?;
            }
        }
    }
    Ok(Exit::Ok)
}

/// The path by which the masters know a file of a task.
async fn path_of(context: &CommandContext, TaskArgs { task, node }: TaskArgs, file: &str) -> Result<String, Failure> {
    let sandbox = match node {
        Some(node) => format!("/slaves/{}/tasks/{task}", names::node(context, &node).await?.id),
        None => format!("/tasks/{}", names::task(context, &task).await?.id),
    };
    Ok(if file == "." { sandbox } else { format!("{sandbox}/{file}") })
}

async fn list(context: &CommandContext, directory: &str) -> Result<(), Failure> {
    let (mut items, mut names) = (Vec::<Value>::new(), Vec::<String>::new());
    let mut table = Table::new(&["MODE", "SIZE", "MODIFIED", "NAME"]);
    loop {
        let target = routes::BrowseFiles::at().with("path", directory).with_all("after", names.last());
        let reply = context.client.call(target).await?;
        items.extend(reply.json.as_array().into_iter().flatten().cloned());
        let entries: Vec<Entry> = reply.decode_as()?;
        // The warning says that there are more entries.
        let is_last = reply.warnings().is_empty() || entries.is_empty();
        for Entry { path, mode, size, mtime } in entries {
            let name = path.rsplit('/').next().unwrap_or_default();
            let modified = text::instant(Time(mtime.clamp(0, SECONDS_MAX) * 1_000_000), &context.screen.zone);
            table.row(None, vec![mode, text::size(size), modified, name.to_owned()]);
            names.push(name.to_owned());
        }
        if is_last {
            return context.screen.list(&Listing { kind: "files", items: &items, names, table, empty: "No files." });
        }
    }
}
