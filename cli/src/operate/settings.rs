//! `drover cluster settings`: the settings that are equal on all machines.

use crate::client::calls::Reply;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Format, Listing, Table};
use crate::text;
use crate::warning::warn;
use drover_api::drover::{Setting, Settings, SettingsRequest};
use drover_api::routes;
use drover_api::settings::PEM_BYTES_MAX;
use std::io::Read;
use std::path::Path;

/// Most machines that a row names.
const NAMED_MAX: usize = 5;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
They take effect on all machines without a restart, and are in the masters' backup. A key in the drover.toml of a machine takes
precedence on that machine.

Examples:
  drover cluster settings
  drover cluster settings set acme.contact=ops@example.org")]
pub(crate) struct SettingsArgs {
    #[command(subcommand)]
    command: Option<SettingsCommand>,
}

#[derive(Debug, clap::Subcommand)]
enum SettingsCommand {
    /// Show the settings, and the machines whose drover.toml takes precedence
    #[command(after_help = "\
Examples:
  drover cluster settings show
  drover cluster settings show -o json")]
    Show,
    /// Set settings, all of them or none
    #[command(after_help = "\
Keys:
  api_listen                  where the API of all masters listens, with TLS: 0.0.0.0:PORT or [::]:PORT
  acme.contact                the mail address for the authority from which the cluster orders certificates
  acme.directory              the URL of that authority's directory [default: that of Let's Encrypt]
  acme.ca                     further CA certificates for the connection to it, in PEM
  acme.dns.ZONE.provider      lego's code of the DNS provider, for wildcards and private names
  acme.dns.ZONE.secret        the secret with the provider's variables, as lines of NAME=VALUE
  acme.dns.ZONE.resolvers     the name servers that lego asks, separated by commas
  registries.HOST.secret      the secret with USER:PASSWORD, or with Docker's config.json
  registries.HOST.mirrors     the registries that nodes try first, separated by commas
  registries.HOST.ca          further CA certificates for the registry, in PEM
  registries.HOST.insecure    true for plain HTTP

Examples:
  drover cluster settings set api_listen=0.0.0.0:7070
  drover cluster settings set registries.registry.example.org.secret=/cluster/registry
  drover cluster settings set acme.directory=https://ca.example.org/directory acme.ca=@root.pem")]
    Set {
        /// A key and its value; KEY=@FILE reads the value from a file
        #[arg(value_name = "KEY=VALUE", required = true)]
        settings: Vec<String>,
    },
    /// Remove settings
    #[command(after_help = "\
Examples:
  drover cluster settings unset api_listen
  drover cluster settings unset acme.dns.example.org     all keys of this zone")]
    Unset {
        /// A key, or a table of keys
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
    },
}

/// `drover cluster settings …`.
pub(crate) async fn run(context: &CommandContext, args: SettingsArgs) -> Result<Exit, Failure> {
    let request = match args.command.unwrap_or(SettingsCommand::Show) {
        SettingsCommand::Show => return show(context, &context.client.call(routes::ShowSettings::at()).await?),
        SettingsCommand::Set { settings } => request_to_set(&settings)?,
        SettingsCommand::Unset { keys } => SettingsRequest { unset: keys, ..SettingsRequest::default() },
    };
    context.name_cluster();
    show(context, &context.client.send(routes::ChangeSettings::at(), &request).await?)
}

/// Reads a value from a file. Of one that is too large, it reads enough for the check to reject it.
pub(crate) fn read_value(path: &Path) -> Result<String, String> {
    let mut text = String::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(PEM_BYTES_MAX as u64 + 1).read_to_string(&mut text));
    read.map(|_| text).map_err(|error| format!("{} cannot be read: {error}", path.display()))
}

fn request_to_set(settings: &[String]) -> Result<SettingsRequest, Failure> {
    let (mut request, mut because) = (SettingsRequest::default(), Vec::new());
    for setting in settings {
        let Some((key, value)) = setting.split_once('=') else {
            because.push(format!("{setting}: write KEY=VALUE"));
            continue;
        };
        match value.strip_prefix('@').map_or_else(|| Ok(value.to_owned()), |path| read_value(Path::new(path))) {
            Ok(value) => because
                .extend(request.set.insert(key.to_owned(), value.trim().to_owned()).map(|_| format!("{key}: is given twice"))),
            Err(why) => because.push(format!("{key}: {why}")),
        }
    }
    if because.is_empty() {
        return Ok(request);
    }
    because.extend(
        request
            .set
            .iter()
            .filter_map(|(key, value)| Some(format!("{key}: {}", drover_api::settings::check(key, value).err()?))),
    );
    Err(Failure { because, ..Failure::new(Exit::Usage, "no setting was changed") }.remedy("drover cluster settings set --help"))
}

fn show(context: &CommandContext, reply: &Reply<Settings>) -> Result<Exit, Failure> {
    let (Settings { settings, warnings, .. }, screen) = (reply.decode()?, &context.screen);
    let mut table = Table::new(&["KEY", "VALUE", "OVERRIDDEN BY DROVER.TOML ON"]);
    for Setting { key, value, overridden_on } in &settings {
        let value = match value.as_deref().map(|value| (value, value.matches("-----BEGIN").count())) {
            None => screen.out.none().to_owned(),
            Some((value, 0)) => value.to_owned(),
            Some((_, count)) => text::count(count as u64, "certificate"),
        };
        let mut machines: Vec<String> = overridden_on.iter().take(NAMED_MAX).cloned().collect();
        machines.extend((overridden_on.len() > NAMED_MAX).then(|| format!("{} more", overridden_on.len() - NAMED_MAX)));
        table.row(None, vec![key.clone(), value, machines.join(", ")]);
    }
    if screen.format == Format::Json {
        screen.object(&reply.json, "", String::new)?;
    } else {
        let names = settings.into_iter().map(|setting| setting.key).collect();
        let empty = "No settings. The keys: drover cluster settings set --help";
        screen.list(&Listing { kind: "settings", items: reply.items("settings"), names, table, empty })?;
    }
    warn(screen, &warnings);
    Ok(Exit::Ok)
}
