//! `drover`, the client. It uses only the public HTTP API, except for commands about this machine: `cluster init` and `node join` write its
//! identity and start its daemons, and `doctor` checks it.
//!
//! There is one module per command, most of them in [`definitions`], [`workloads`], [`operate`] and [`setup`].
//! They share [`context`] (client and output), [`wait`] (until a change is deployed), [`names`] (what users
//! type), [`client`], [`endpoint`] and [`stream`] (HTTP), [`screen`] and [`text`] (output), and [`exit`] (exit codes).
//! A new command needs a group in [`help`].

mod client;
mod context;
mod contexts;
mod definitions;
mod endpoint;
mod events;
mod exit;
mod follow;
mod former_authority;
mod generate;
mod help;
mod names;
mod operate;
mod other_systems;
mod outage;
mod progress;
mod retry;
mod screen;
mod setup;
mod status;
mod stream;
mod text;
mod wait;
mod warning;
mod workloads;

use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use client::Client;
use context::CommandContext;
use contexts::Reach;
use exit::{Exit, Failure};
use screen::{Color, ColorChoice, Format, Screen};
use std::process::ExitCode;

/// Runs apps and jobs on a cluster of systemd machines.
#[derive(Debug, Parser)]
#[command(
    name = "drover",
    version,
    disable_help_subcommand = false,
    infer_subcommands = false,
    after_help = "\
Examples:
  drover                      without a command, show the state of the cluster
  drover apply -f web.toml    deploy the apps and jobs of this file
  drover why /web             show why this app is not running"
)]
struct Cli {
    #[command(flatten)]
    options: Options,
    #[command(subcommand)]
    command: Option<Command>,
}

/// Options of every command.
#[derive(Debug, Args)]
struct Options {
    #[command(flatten)]
    access: client::Access,
    /// Output format
    #[arg(short, long, global = true, env = "DROVER_OUTPUT", value_enum, default_value = "table", help_heading = "Everywhere")]
    output: Format,
    /// Colours
    #[arg(long, global = true, value_enum, value_name = "WHEN", default_value = "auto", help_heading = "Everywhere")]
    color: ColorChoice,
    /// Tables without headings
    #[arg(long, global = true, help_heading = "Everywhere")]
    no_legend: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the state of the cluster, or of an app, job, task or node
    Status(status::StatusArgs),
    /// Apps: programs that are kept running
    #[command(subcommand, visible_alias = "app")]
    Apps(workloads::apps::AppsCommand),
    /// Groups: apps that are deployed, scaled and rolled back together
    #[command(subcommand, visible_alias = "group")]
    Groups(workloads::groups::GroupsCommand),
    /// Jobs: programs that run on a schedule or after other jobs
    #[command(subcommand, visible_alias = "job")]
    Jobs(workloads::jobs::JobsCommand),
    /// Tasks: the running instances and runs, one systemd unit each
    #[command(subcommand, visible_alias = "task")]
    Tasks(workloads::tasks::TasksCommand),
    /// Show the tasks or nodes that use most CPU and memory
    Top(workloads::top::TopArgs),
    /// Show the logs of apps and jobs, from all machines in one stream
    #[command(visible_alias = "log")]
    Logs(workloads::logs::LogsArgs),
    /// Run a command or a shell in a running task
    Exec(workloads::exec::ExecArgs),
    /// Copy a file or a directory from or into a running task
    Cp(workloads::exec::cp::CpArgs),
    /// Make a port of a running task reachable on this machine
    Forward(workloads::exec::forward::ForwardArgs),
    /// Files in the directories of tasks
    #[command(subcommand, visible_alias = "file")]
    Files(workloads::files::FilesCommand),
    /// Secrets: values that the masters store encrypted, and give only to tasks
    #[command(subcommand, visible_alias = "secret")]
    Secrets(workloads::secrets::SecretsCommand),
    /// Notifiers: the webhooks, mail servers and jobs to which the leader reports problems
    #[command(subcommand, visible_alias = "notifier")]
    Notifiers(operate::notifiers::NotifiersCommand),
    /// Show why an app, job or task is not running
    Why(workloads::why::WhyArgs),
    /// Show what applying files would change, and its effect on tasks
    Plan(definitions::plan::PlanArgs),
    /// Check files without a cluster
    Validate(definitions::validate::ValidateArgs),
    /// Print the definitions for the files of another system
    #[command(subcommand)]
    Convert(definitions::convert::ConvertCommand),
    /// Print a JSON Schema of the files, for editors
    #[command(after_help = definitions::schema::AFTER_HELP)]
    Schema,
    /// Apply the definitions in files, and wait until they are deployed
    Apply(definitions::apply::ApplyArgs),
    /// Try files on a sealed copy of the running apps and their data
    Rehearse(definitions::rehearse::RehearseArgs),
    /// Rehearsals: their reports, and the copies that are kept
    #[command(subcommand, visible_alias = "rehearsal")]
    Rehearsals(workloads::rehearsals::RehearsalsCommand),
    /// Delete the apps and jobs that files define, and on request their data
    Delete(definitions::delete::DeleteArgs),
    /// Frameworks: programs that launch tasks themselves, with offered resources
    #[command(visible_alias = "framework")]
    Frameworks(operate::frameworks::FrameworksArgs),
    /// Roles: how apps, jobs and frameworks share the cluster, with weights and quotas
    #[command(visible_aliases = ["role", "quota"])]
    Roles(operate::roles::RolesArgs),
    /// Show the resources that are offered to frameworks
    #[command(visible_alias = "offer", after_help = operate::offers::AFTER_HELP)]
    Offers,
    /// Show the service ports of apps and their endpoints
    #[command(visible_alias = "service")]
    Services(workloads::services::ServicesArgs),
    /// The cluster network: the subnets of the nodes, and a test from node to node
    Network(operate::network::NetworkArgs),
    /// Edges: nodes whose HAProxy routes requests to apps
    #[command(subcommand)]
    Proxy(operate::proxy::ProxyCommand),
    /// Show the events of the cluster
    #[command(visible_alias = "event")]
    Events(events::EventsArgs),
    /// Nodes: the machines that run tasks
    #[command(subcommand, visible_alias = "node")]
    Nodes(operate::nodes::NodesCommand),
    /// Images: the OCI images that nodes have pulled
    #[command(subcommand, visible_alias = "image")]
    Images(operate::images::ImagesCommand),
    /// Closures: the paths of the Nix store that the masters keep for the nodes
    #[command(subcommand, visible_alias = "closure")]
    Closures(definitions::closures::ClosuresCommand),
    /// Volumes: the data of apps and jobs
    #[command(subcommand, visible_alias = "volume")]
    Volumes(workloads::volumes::VolumesCommand),
    /// Backups: of every volume and of the masters
    #[command(subcommand, visible_alias = "backup")]
    Backups(workloads::backups::BackupsCommand),
    /// Masters: the members of the Raft cluster
    #[command(subcommand, visible_alias = "master")]
    Masters(operate::masters::MastersCommand),
    /// Join tokens for new machines
    #[command(subcommand, visible_alias = "tokens")]
    Token(operate::token::TokenCommand),
    /// API tokens for clients on other machines
    #[command(subcommand)]
    Access(operate::access::AccessCommand),
    /// Contexts: names for the clusters that you use from this machine
    #[command(subcommand, visible_alias = "contexts")]
    Context(contexts::ContextCommand),
    /// Print a link that opens the web interface and signs you in
    Ui(operate::ui::UiArgs),
    /// Create, back up, restore or upgrade a cluster
    #[command(subcommand)]
    Cluster(operate::cluster::ClusterCommand),
    /// Check whether this machine works as a node, with a remedy for each problem
    Doctor(setup::doctor::DoctorArgs),
    /// List the options that every command accepts
    #[command(after_help = help::OPTIONS_EXAMPLES)]
    Options,
    /// List the exit codes
    #[command(after_help = exit::TABLE)]
    ExitCodes,
    /// Print completions for a shell
    Completion(generate::CompletionArgs),
    /// Write man pages, one for each command
    #[command(hide = true)]
    ManPages(generate::ManPagesArgs),
}

impl Command {
    /// Whether an upgrade needs it, so that it also runs with masters that are older than the previous release. The switch of a NixOS
    /// machine sets secrets, pushes closures and applies files while the leader may still be old.
    fn serves_upgrades(&self) -> bool {
        use Command::{Apply, Closures, Cluster, Doctor, Masters, Nodes, Plan, Proxy, Secrets, Status};
        matches!(
            self,
            Status(_)
                | Masters(_)
                | Nodes(_)
                | Cluster(_)
                | Doctor(_)
                | Proxy(_)
                | Apply(_)
                | Plan(_)
                | Secrets(_)
                | Closures(_)
        )
    }

    fn reach(&self) -> Reach {
        use operate::cluster::ClusterCommand::{AcceptCopy, Init, Recover, Secrets, Snapshot};
        use operate::nodes::NodesCommand::{Join, VolumeFile};
        match self {
            Self::Cluster(Init(_)) | Self::Nodes(Join(_) | VolumeFile(_)) => Reach::Machine { asks_masters: false },
            Self::Cluster(Recover { .. } | AcceptCopy { .. } | Snapshot(_)) | Self::Doctor(_) => {
                Reach::Machine { asks_masters: true }
            }
            Self::Cluster(Secrets { .. })
            | Self::Context(_)
            | Self::Validate(_)
            | Self::Convert(_)
            | Self::Schema
            | Self::Options
            | Self::ExitCodes
            | Self::Completion(_)
            | Self::ManPages(_) => Reach::Files,
            _ => Reach::Cluster,
        }
    }
}

fn main() -> ExitCode {
    let parsed =
        help::shortened(Cli::command()).try_get_matches().and_then(|matches| Ok((Cli::from_arg_matches(&matches)?, matches)));
    let (cli, matches) = parsed.unwrap_or_else(|error| other_systems::with_equivalent_command(error).exit());
    let screen = Screen::new(cli.options.output, cli.options.color, !cli.options.no_legend);
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("the kernel provides epoll and timers");
    let result = runtime.block_on(run(cli, &matches, screen.clone()));
    // Without waiting for the lookup of a name that has timed out.
    runtime.shutdown_background();
    match result {
        Ok(exit) => exit.into(),
        Err(failure) => {
            screen.message(&failure.render(|word| screen.err.paint(Color::Red, word)));
            failure.exit.into()
        }
    }
}

async fn run(cli: Cli, matches: &ArgMatches, screen: Screen) -> Result<Exit, Failure> {
    if screen.format == Format::Dot && !matches!(cli.command, Some(Command::Jobs(workloads::jobs::JobsCommand::Graph { .. }))) {
        return Err(Failure::new(Exit::Usage, "-o dot is only for graphs").remedy("drover jobs graph -o dot"));
    }
    let access = contexts::choose(&cli.options.access, matches, cli.command.as_ref().map_or(Reach::Cluster, Command::reach))?;
    let mut client = Client::new(&access)?;
    if !cli.command.as_ref().is_none_or(Command::serves_upgrades) {
        client.reject_old_masters();
    }
    let context = CommandContext { client, screen, cluster: access.context };
    match run_command(&context, cli, matches).await {
        Err(failure) => Err(context.client.explain_old_masters(failure).await),
        done => done,
    }
}

async fn run_command(context: &CommandContext, cli: Cli, matches: &ArgMatches) -> Result<Exit, Failure> {
    match cli.command {
        None => status::overview(context).await,
        Some(Command::Status(args)) => status::run(context, args).await,
        Some(Command::Apps(command)) => workloads::apps::run(context, command).await,
        Some(Command::Groups(command)) => workloads::groups::run(context, command).await,
        Some(Command::Jobs(command)) => workloads::jobs::run(context, command).await,
        Some(Command::Tasks(command)) => workloads::tasks::run(context, command).await,
        Some(Command::Top(args)) => workloads::top::run(context, args).await,
        Some(Command::Logs(args)) => workloads::logs::run(context, args).await,
        Some(Command::Exec(args)) => workloads::exec::run(context, args).await,
        Some(Command::Cp(args)) => workloads::exec::cp::run(context, args).await,
        Some(Command::Forward(args)) => workloads::exec::forward::run(context, args).await,
        Some(Command::Files(command)) => workloads::files::run(context, command).await,
        Some(Command::Secrets(command)) => workloads::secrets::run(context, command).await,
        Some(Command::Notifiers(command)) => operate::notifiers::run(context, command).await,
        Some(Command::Why(args)) => workloads::why::run(context, args).await,
        Some(Command::Plan(args)) => definitions::plan::run(context, args).await,
        Some(Command::Validate(args)) => definitions::validate::run(context, args).await,
        Some(Command::Convert(command)) => definitions::convert::run(context, &command),
        Some(Command::Schema) => definitions::schema::run(context),
        Some(Command::Apply(args)) => definitions::apply::run(context, args).await,
        Some(Command::Rehearse(args)) => definitions::rehearse::run(context, args).await,
        Some(Command::Rehearsals(command)) => workloads::rehearsals::run(context, command).await,
        Some(Command::Delete(args)) => definitions::delete::run(context, args).await,
        Some(Command::Frameworks(args)) => operate::frameworks::run(context, args).await,
        Some(Command::Roles(args)) => operate::roles::run(context, args).await,
        Some(Command::Offers) => operate::offers::run(context).await,
        Some(Command::Services(args)) => workloads::services::run(context, args).await,
        Some(Command::Network(args)) => operate::network::run(context, args).await,
        Some(Command::Proxy(command)) => operate::proxy::run(context, command).await,
        Some(Command::Events(args)) => events::run(context, args).await,
        Some(Command::Nodes(command)) => operate::nodes::run(context, command).await,
        Some(Command::Images(command)) => operate::images::run(context, command).await,
        Some(Command::Closures(command)) => definitions::closures::run(context, command).await,
        Some(Command::Backups(command)) => workloads::backups::run(context, command).await,
        Some(Command::Volumes(command)) => workloads::volumes::run(context, command).await,
        Some(Command::Masters(command)) => operate::masters::run(context, command).await,
        Some(Command::Token(command)) => operate::token::run(context, command).await,
        Some(Command::Access(command)) => operate::access::run(context, command).await,
        Some(Command::Context(command)) => contexts::run(&context.screen, command, &cli.options.access, matches),
        Some(Command::Ui(args)) => operate::ui::run(context, &args).await,
        Some(Command::Cluster(command)) => operate::cluster::run(context, command).await,
        Some(Command::Doctor(args)) => setup::doctor::run(context, &args).await,
        Some(Command::Completion(args)) => generate::completion(context, &args, Cli::command()),
        Some(Command::ManPages(args)) => generate::man_pages(context, &args, Cli::command()),
        Some(Command::Options) => help::options(context, &Cli::command()),
        Some(Command::ExitCodes) => {
            context.screen.print(&format!("{}\n", exit::TABLE))?;
            Ok(Exit::Ok)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn singular_and_plural_are_equivalent() {
        for (words, expect) in [
            ("drover apps list", "Apps"),
            ("drover app ls", "Apps"),
            ("drover node list", "Nodes"),
            ("drover node join --token x --master n1:7071", "Nodes"),
            ("drover job run etl --wait -- --day 21", "Jobs"),
            ("drover jobs graph etl -o dot", "Jobs"),
            ("drover log -f /web -n 5", "Logs"),
            ("drover task kill x --scale", "Tasks"),
            ("drover framework rm render --yes", "Frameworks"),
            ("drover quota set eng --limit cpus=10,mem=20G --force", "Roles"),
            ("drover quota remove eng", "Roles"),
            ("drover frameworks", "Frameworks"),
            ("drover offers -o wide", "Offers"),
            ("drover tokens create --role master", "Token"),
            ("drover access create ci --role deployer --path /shop --expires 30d", "Access"),
        ] {
            let cli = Cli::try_parse_from(words.split(' ')).unwrap_or_else(|error| panic!("{words}: {error}"));
            let shown = format!("{:?}", cli.command.expect("a command"));
            assert!(shown.starts_with(expect), "{words}: {shown}");
        }
    }

    #[test]
    fn options_may_be_before_or_after_the_command() {
        for words in ["drover -o json --addr n1 apps list", "drover apps list --addr n1 -o json"] {
            let cli = Cli::try_parse_from(words.split(' ')).unwrap();
            assert_eq!((cli.options.output, cli.options.access.addr.as_deref()), (Format::Json, Some("n1")), "{words}");
        }
        assert!(Cli::try_parse_from(["drover", "apps", "scale"]).is_err());
        assert!(Cli::try_parse_from(["drover", "-o", "xml"]).is_err());
    }

    #[test]
    fn every_command_has_two_examples() {
        fn check(command: &clap::Command, path: &str) {
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            if command.get_subcommands().next().is_none() && command.get_name() != "exit-codes" {
                let examples = help.lines().filter(|line| line.starts_with("  drover ")).count();
                assert!(examples >= 2, "{path}: {examples} examples");
            }
            for sub in command.get_subcommands() {
                check(sub, &format!("{path} {}", sub.get_name()));
            }
        }
        check(&Cli::command(), "drover");
    }
}
