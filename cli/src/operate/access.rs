//! `drover access`: API tokens, for clients that use the network and not a master's socket.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{KeyValueList, Listing, StatusDot, Table};
use crate::text;
use clap::ValueEnum;
use drover_api::drover::{AccessList, AccessPrincipal, AccessRequest, AccessRole, CreatedToken, TokenKind};
use drover_api::routes;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum AccessCommand {
    /// Create an API token and print it
    #[command(after_help = "\
The token is only shown once: the masters store its hash. It gives everyone the rights of its role, so keep it in a file that only you can
read.

Examples:
  (umask 077; drover access create ci --role deployer --path /shop > ci.token)
  (umask 077; drover access create render --role deployer --path /render --resource-role render > render.token)
  drover access create prometheus --role viewer --expires 1y > /etc/prometheus/drover.token
  drover --addr https://n1:7070 --api-token-file ci.token apps list")]
    Create {
        /// Name of its user or program, for the journal and for events
        name: String,
        /// What it allows
        #[arg(long, value_enum)]
        role: RoleChoice,
        /// The path of the apps that a deployer may write; / includes jobs
        #[arg(long, value_name = "PATH", required_if_eq("role", "deployer"))]
        path: Option<String>,
        /// A role, as in `drover roles`, that a deployer may use for frameworks, apps and jobs; it can use no others. Can be repeated
        #[arg(long = "resource-role", value_name = "ROLE")]
        resource_roles: Vec<String>,
        /// Let a deployer use `drover exec`, `cp` and `forward` in the tasks below its path
        #[arg(long)]
        exec: bool,
        /// How long it is valid, such as 12h or 90d [default: set by the masters]
        #[arg(long, value_name = "SPAN")]
        expires: Option<String>,
    },
    /// List the API tokens with their roles and expiry
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover access list
  drover access list -o json"
    )]
    List,
    /// Revoke an API token immediately, on all masters
    #[command(
        visible_alias = "rm",
        after_help = "\
Names the API tokens and join tokens that were created with it, directly or not. They stay valid without --recursive.
With --recursive, NAME can also be a token that was revoked earlier, or the user of a master's socket, such as anna@n1.

Examples:
  drover access revoke ci
  drover access revoke anna --recursive
  drover access list -o name | xargs -r -n1 drover access revoke     all of them"
    )]
    Revoke {
        /// The complete name in the token
        name: String,
        /// Also revoke the tokens that were created with it
        #[arg(short = 'R', long)]
        recursive: bool,
        /// Do not ask before those are revoked
        #[arg(short, long)]
        yes: bool,
    },
    /// Show your name, role and path, as the masters see you
    #[command(after_help = "\
Examples:
  drover access whoami
  drover --api-token-file ci.token access whoami")]
    Whoami,
}

/// The roles of API tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleChoice {
    /// Everything, including tokens and machines
    Admin,
    /// Reads everything, and writes apps and groups of jobs below a path
    Deployer,
    /// Reads everything but the values of environment variables
    Viewer,
}

impl From<RoleChoice> for AccessRole {
    fn from(role: RoleChoice) -> Self {
        match role {
            RoleChoice::Admin => Self::Admin,
            RoleChoice::Deployer => Self::Deployer,
            RoleChoice::Viewer => Self::Viewer,
        }
    }
}

/// `drover access …`.
pub(crate) async fn run(context: &CommandContext, command: AccessCommand) -> Result<Exit, Failure> {
    match command {
        AccessCommand::Create { name, role, path, resource_roles, exec, expires } => {
            create(context, AccessRequest { name, role: role.into(), path, resource_roles, exec, expires_in: expires }).await
        }
        AccessCommand::List => list(context).await,
        AccessCommand::Revoke { name, recursive, yes } => revoke(context, &name, recursive, yes).await,
        AccessCommand::Whoami => whoami(context).await,
    }
}

async fn create(context: &CommandContext, request: AccessRequest) -> Result<Exit, Failure> {
    let reply = context.client.send(routes::GrantAccess::at(), &request).await?;
    let grant = reply.decode()?;
    let screen = &context.screen;
    screen.object(&reply.json, &grant.token, || format!("{}\n", grant.token))?;
    let until = text::instant(grant.principal.expires_at, &screen.zone);
    screen.notice(&format!(
        "{} {}, until {until}; the token is not shown again",
        grant.principal.name,
        allows(&grant.principal)
    ));
    screen.hint("next: drover --addr https://MASTER:7070 --api-token-file FILE access whoami");
    Ok(Exit::Ok)
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListAccess::at()).await?;
    let list = reply.decode()?;
    let screen = &context.screen;
    let now = screen.now();
    let mut table = Table::new(&["NAME", "ROLE", "PATH", "CREATED", "EXPIRES", "RESOURCE ROLES", "CREATED BY"]);
    for principal in &list.principals {
        let is_over = principal.expires_at.millis() <= now.as_millisecond();
        table.row(
            Some(if is_over { StatusDot::Off } else { StatusDot::Good }),
            vec![
                principal.name.clone(),
                format!("{}{}", label(principal.role), if principal.exec { "+exec" } else { "" }),
                principal.path.clone().unwrap_or_default(),
                text::relative(principal.created_at, now),
                text::relative(principal.expires_at, now),
                principal.resource_roles.join(","),
                principal.created_by.clone().unwrap_or_default(),
            ],
        );
    }
    let names = list.principals.iter().map(|principal| principal.name.clone()).collect();
    screen.list(&Listing {
        kind: "principals",
        items: reply.items("principals"),
        names,
        table,
        empty: "No tokens: the API is only available on the masters' sockets.",
    })?;
    Ok(Exit::Ok)
}

async fn revoke(context: &CommandContext, name: &str, recursive: bool, yes: bool) -> Result<Exit, Failure> {
    let mut target = routes::RevokeAccess::at(name);
    if recursive {
        let reply = context.client.call(routes::ListCreatedTokens::at(name)).await?;
        let all: Vec<_> = reply.decode()?.created.iter().filter(|token| !token.is_of_earlier_token).map(described).collect();
        context.confirm(&format!("With {name}, this revokes {}", all.join(", ")), yes || all.is_empty())?;
        target = target.with("recursive", true);
    }
    let reply = context.client.call(target).await?;
    let (AccessList { created, machines, .. }, screen) = (reply.decode()?, &context.screen);
    screen.notice(&match name.split_once('@') {
        Some((user, master)) => format!("{user} has no token; the accounts of {master} decide who can use its socket"),
        None => format!("the token of {name} is revoked"),
    });
    for token in &created {
        screen.notice(&match (token.is_of_earlier_token, recursive) {
            (true, _) => format!("{} stays valid; it stems from an earlier token of {name}", described(token)),
            (false, false) => format!("{} stays valid", described(token)),
            (false, true) => format!("{} is revoked", described(token)),
        });
    }
    if !machines.is_empty() {
        screen.notice(&format!(
            "these machines have joined with tokens that stem from {name}, and stay: {}",
            machines.join(", ")
        ));
        screen.notice("to lock one out: drover nodes remove NAME --compromised");
    }
    if created.iter().any(|token| token.is_of_earlier_token || !recursive) {
        screen.notice(&format!("to revoke what stays: drover access revoke {name} --recursive"));
    }
    Ok(Exit::Ok)
}

fn described(CreatedToken { kind, name, created_by, .. }: &CreatedToken) -> String {
    format!("{} token {name} (created by {created_by})", if *kind == TokenKind::Join { "join" } else { "API" })
}

async fn whoami(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::WhoAmI::at()).await?;
    let me = reply.decode()?;
    context.screen.object(&reply.json, &me.name, || {
        let mut list = KeyValueList::default();
        list.line("Name", &me.name);
        list.line("Role", label(me.role));
        list.line("Path", me.path.clone().unwrap_or_default());
        if !me.resource_roles.is_empty() {
            list.line("Resource roles", me.resource_roles.join(", "));
        }
        if me.exec && me.role == AccessRole::Deployer {
            list.line("Exec", "allowed");
        }
        list.line("By", &me.via);
        list.render()
    })?;
    Ok(Exit::Ok)
}

fn label(role: AccessRole) -> &'static str {
    match role {
        AccessRole::Admin => "admin",
        AccessRole::Deployer => "deployer",
        AccessRole::Viewer => "viewer",
    }
}

/// The rights of a principal.
fn allows(principal: &AccessPrincipal) -> String {
    match (principal.role, principal.path.as_deref().unwrap_or("/")) {
        (AccessRole::Admin, _) => "may do everything".to_owned(),
        (AccessRole::Deployer, path) if !principal.resource_roles.is_empty() => {
            let roles = principal.resource_roles.join(", ");
            format!("reads everything, and writes frameworks, and apps below {path}, with the roles {roles}")
        }
        (AccessRole::Deployer, "/") => "reads everything, and writes apps and jobs".to_owned(),
        (AccessRole::Deployer, path) => format!("reads everything, and writes apps and groups of jobs below {path}"),
        (AccessRole::Viewer, _) => "reads".to_owned(),
    }
}
