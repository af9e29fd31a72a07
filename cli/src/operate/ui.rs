//! `drover ui`: prints a link that opens the web interface and signs the browser in.
//!
//! Browsers need an API token. For a user of a master's socket, who has none, the command creates one.

use crate::client::{self, Client};
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::text;
use drover_api::drover::{AccessGrant, AccessRequest, LinkRequest, SessionLink, WhoAmI};
use drover_api::routes;
use serde_json::json;
use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// Validity of the token that is created for a user of the socket.
const TOKEN_TTL: &str = "12h";

/// The file in the user's runtime directory that redirects the browser to the link.
const REDIRECT_FILE: &str = "drover-ui.html";

#[derive(Debug, clap::Args)]
#[command(after_help = "\
The link works once, within two minutes. Keep it secret, as a password.
At a master's socket it uses a new token that is valid for 12 hours. To revoke it earlier: drover access list, drover access revoke NAME.

Examples:
  drover ui --open
  drover --addr https://n1:7070 --api-token-file ci.token ui     with the rights of that token")]
pub(crate) struct UiArgs {
    /// Also open the link in your browser
    #[arg(long)]
    open: bool,
}

/// `drover ui`.
pub(crate) async fn run(context: &CommandContext, args: &UiArgs) -> Result<Exit, Failure> {
    let client = &context.client;
    let me = client.read(routes::WhoAmI::at()).await?;
    let (token, note) = match client.token() {
        Some(token) => (token.to_owned(), String::new()),
        None if me.via == "socket" => {
            let grant = make_token(client, &me).await?;
            (grant.token, format!("; the browser stays signed in as {} for {TOKEN_TTL}", grant.principal.name))
        }
        // The API is open to everyone.
        None => return show(context, args, &page(client, "/ui/")?, None, "sign-in is not needed"),
    };
    let link = client.send(routes::CreateLink::at(), &LinkRequest { token }).await?.decode()?;
    let until = text::instant(link.expires_at, &context.screen.zone);
    let note = format!("valid for one browser, until {until}{note}");
    show(context, args, &page(client, &link.link)?, Some(&link), &note)
}

/// Creates a token for a user of the socket, with the name `page-anna-3f9a`.
async fn make_token(client: &Client, me: &WhoAmI) -> Result<AccessGrant, Failure> {
    let user = me.name.split('@').next().unwrap_or_default();
    let request = AccessRequest {
        name: format!("page-{user:.32}-{}", drover_pki::random_hex(2)),
        role: me.role,
        path: me.path.clone(),
        resource_roles: me.resource_roles.clone(),
        exec: false,
        expires_in: Some(TOKEN_TTL.to_owned()),
    };
    client.send(routes::GrantAccess::at(), &request).await?.decode()
}

/// The URL of a link: at the master that this client uses, or, if that is a socket, at the address that the masters return.
fn page(client: &Client, link: &str) -> Result<String, Failure> {
    let path = link.find("/ui/").map_or(link, |at| &link[at..]);
    match client.web_address() {
        Some(address) => Ok(format!("{address}{path}")),
        None if link.starts_with("http") => Ok(link.to_owned()),
        None => Err(Failure::new(Exit::Failed, "the web interface has no address that a browser can open")
            .because("the leader's API only listens on its socket: [master] api_listen is \"off\"")
            .remedy("drover --addr https://MASTER:7070 --api-token-file FILE ui   # a master that listens on the network")),
    }
}

fn show(context: &CommandContext, args: &UiArgs, url: &str, link: Option<&SessionLink>, note: &str) -> Result<Exit, Failure> {
    let mut value = json!({ "apiVersion": "drover/v1", "link": url });
    if let Some(link) = link {
        value["expiresAt"] = json!(link.expires_at);
    }
    context.screen.object(&value, url, || format!("{url}\n"))?;
    context.screen.notice(note);
    if args.open {
        open(url)?;
    }
    Ok(Exit::Ok)
}

/// Opens a link in the user's browser, through a file that only this user can read: other users of the machine can see the command lines
/// of `xdg-open` and the browser, and could use the link first.
fn open(url: &str) -> Result<(), Failure> {
    let failure =
        |why: &str| Failure::new(Exit::Failed, "the browser cannot be opened").because(why).remedy("open the link yourself");
    let (directory, opener) = if cfg!(target_os = "macos") { ("TMPDIR", "open") } else { ("XDG_RUNTIME_DIR", "xdg-open") };
    let runtime_dir = std::env::var_os(directory);
    let runtime_dir = runtime_dir.as_deref().map(Path::new).filter(|dir| client::is_own(dir));
    let file = runtime_dir.ok_or_else(|| failure("this user has no desktop session here"))?.join(REDIRECT_FILE);
    // The link of an earlier file has expired.
    std::fs::remove_file(&file).ok();
    let written = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&file).and_then(|mut file| {
        let url = url.replace('&', "&amp;").replace('"', "&quot;");
        writeln!(file, "<!doctype html><title>drover</title><meta http-equiv=\"refresh\" content=\"0; url={url}\">")
    });
    written.map_err(|error| failure(&format!("{}: {error}", file.display())))?;
    // Some desktops return only when the browser is closed.
    let started = Command::new(opener).arg(&file).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    started.map(drop).map_err(|error| failure(&format!("{opener}: {error}")))
}
