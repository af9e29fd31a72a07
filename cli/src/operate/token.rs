//! `drover token`: join tokens, which new machines need to join the cluster.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::operate::machines::{self, JoinCommand, Roles};
use crate::screen::{Listing, StatusDot, Table};
use crate::text;
use clap::ValueEnum;
use drover_api::drover::{MasterRole, NodeRole, TokenRequest, Tokens, UnusedToken};
use drover_api::routes;
use drover_pki::JoinToken;
use drover_pki::token::ID_LENGTH;
use std::time::Duration;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a join token and print it
    #[command(after_help = "\
Only the token is written to standard output. Keep it secret: it admits any machine to the cluster.
The command for the new machine goes to standard error. It contains the token only if both outputs go to the same place.

Examples:
  drover token create
  drover token create --replaces n3
  drover token create --role master --ttl 10min > token")]
    Create {
        /// What the joining machine will be [default: agent, or what the machine of --replaces was]
        #[arg(long, value_enum)]
        role: Option<RoleChoice>,
        /// A machine that is gone. The new one gets its settings and its admission as an edge, and retires it
        #[arg(long, value_name = "NODE", conflicts_with = "uses")]
        replaces: Option<String>,
        /// How long it is valid
        #[arg(long, value_name = "SPAN", default_value = "1h", value_parser = text::parse_span)]
        ttl: Duration,
        /// How many machines may use it
        #[arg(long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u32).range(1..))]
        uses: u32,
    },
    /// List the valid join tokens, without their secrets
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover token list
  drover token list -o json"
    )]
    List,
    /// Revoke a join token immediately, on all masters
    #[command(
        visible_alias = "rm",
        after_help = "\
Machines that have joined with it remain in the cluster. To remove one: drover nodes remove, drover masters remove.

Examples:
  drover token revoke 3f9a0c1b2d4e     an id from `drover token list`
  drover token list -o name | xargs -r -n1 drover token revoke     all of them"
    )]
    Revoke {
        /// Its id, or the token itself
        token: String,
    },
}

/// The roles of machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleChoice {
    /// Runs tasks
    Agent,
    /// Is a member of the Raft cluster
    Master,
}

/// `drover token …`.
pub(crate) async fn run(context: &CommandContext, command: TokenCommand) -> Result<Exit, Failure> {
    match command {
        TokenCommand::Create { role, replaces, ttl, uses } => create(context, role, replaces, ttl, uses).await,
        TokenCommand::List => list(context).await,
        TokenCommand::Revoke { token } => {
            let id = token_id(&token)?;
            context.client.call(routes::RevokeToken::at(&id)).await?;
            context.screen.notice(&format!("join token {id} is revoked"));
            Ok(Exit::Ok)
        }
    }
}

/// The id of a token, which is given as its id or as the token itself. Other texts are not sent: they may contain the secret of
/// a token, and masters log the paths of requests.
fn token_id(text: &str) -> Result<String, Failure> {
    if let Ok(token) = text.parse::<JoinToken>() {
        return Ok(token.id());
    }
    match text.len() == ID_LENGTH && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        true => Ok(text.to_owned()),
        false => Err(Failure::new(Exit::Usage, "this is neither a join token nor the id of one").remedy("drover token list")),
    }
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListTokens::at()).await?;
    let Tokens { tokens, .. } = reply.decode()?;
    let now = context.screen.now();
    let mut table = Table::new(&["ID", "ROLE", "USES", "EXPIRES", "CREATED BY"]);
    for token @ UnusedToken { id, role, uses_left, expires_at, created_by, replaces } in &tokens {
        let (uses, expires) = match token.is_permanent() {
            true => ("any".to_owned(), "never".to_owned()),
            false => (uses_left.to_string(), text::relative(*expires_at, now)),
        };
        let replaces = replaces.as_ref().map(|name| format!(", replaces {name}")).unwrap_or_default();
        table.row(
            Some(StatusDot::Good),
            vec![id.clone(), label(*role).to_owned() + &replaces, uses, expires, created_by.clone().unwrap_or_default()],
        );
    }
    let names = tokens.iter().map(|token| token.id.clone()).collect();
    let empty = "No valid join tokens. Create one: drover token create";
    context.screen.list(&Listing { kind: "tokens", items: reply.items("tokens"), names, table, empty })?;
    Ok(Exit::Ok)
}

fn label(role: NodeRole) -> &'static str {
    match role {
        NodeRole::Agent => "agent",
        NodeRole::Master => "master",
    }
}

async fn create(
    context: &CommandContext,
    role: Option<RoleChoice>,
    replaces: Option<String>,
    ttl: Duration,
    uses: u32,
) -> Result<Exit, Failure> {
    let former = match &replaces {
        Some(name) => Some(context.client.read(routes::ShowMachine::at(name)).await?),
        None => None,
    };
    let role = match role {
        Some(RoleChoice::Master) => NodeRole::Master,
        None if former.as_ref().is_some_and(|former| former.is_master) => NodeRole::Master,
        Some(RoleChoice::Agent) | None => NodeRole::Agent,
    };
    let role_word = label(role);
    if ttl.as_secs() == 0 {
        return Err(
            Failure::new(Exit::Usage, "a token must be valid for at least one second").remedy("drover token create --ttl 1h")
        );
    }
    let request = TokenRequest { role, ttl_seconds: ttl.as_secs(), uses, replaces };
    let reply = context.client.send(routes::CreateToken::at(), &request).await?;
    let token = reply.decode()?;
    let screen = &context.screen;
    screen.object(&reply.json, &token.token, || format!("{}\n", token.token))?;
    let until = text::instant(token.expires_at, &screen.zone);
    screen.notice(&format!("valid for {} of role {role_word} until {until}", text::count(uses.into(), "machine")));
    if let Some(former) = &former {
        screen.notice(&format!("that machine replaces {} ({})", former.name, Roles::from(former)));
        machines::warn_of_paths(context, &former.name).await?;
        machines::warn_of_reflinks(context, &former.name, machines::ADD_VOLUME_FILE).await?;
    }
    if !screen.is_for_programs() {
        let masters = context.client.read(routes::ListMasters::at()).await.map(|list| list.masters).unwrap_or_default();
        let leader = masters.iter().min_by_key(|master| master.role != MasterRole::Leader);
        let is_master = role == NodeRole::Master;
        let roles = match &former {
            Some(former) => Roles::from(former),
            None if is_master => usual_roles(context, masters.iter().map(|master| &master.name).collect()).await,
            None => Roles::default(),
        };
        // A script that saves the token must not get it into its log.
        let shown = context.screen.has_one_output().then_some(token.token.as_str());
        screen.notice(if shown.is_some() {
            "next, on the new machine:"
        } else {
            "next, on the new machine, with the token in FILE:"
        });
        let master = leader.map_or("MASTER:7071", |leader| leader.address.as_str());
        let command = JoinCommand {
            roles: Roles { is_master, ..roles },
            replaces: request.replaces.as_deref(),
            volume_file: None,
            master,
            token: shown,
        };
        screen.message(&format!("  {command}\n"));
    }
    Ok(Exit::Ok)
}

/// The roles of at least half of the masters, which a new one gets too. The token exists already, so an error only shortens the command.
async fn usual_roles(context: &CommandContext, masters: Vec<&String>) -> Roles {
    let edges = context.client.read(routes::ListEdges::at()).await.map(|list| list.edges).unwrap_or_default();
    let (mut with_agent, mut with_edge) = (0, 0);
    for &name in &masters {
        let nodes = context.client.read(routes::ListNodes::at().with("search", name)).await;
        with_agent += usize::from(nodes.is_ok_and(|list| list.nodes.iter().any(|node| node.name == *name)));
        with_edge += usize::from(edges.iter().any(|edge| edge.host == *name));
    }
    let is_usual = |count: usize| count > 0 && 2 * count >= masters.len();
    Roles { is_master: true, is_agent: is_usual(with_agent), is_edge: is_usual(with_edge) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_id_of_a_token_is_sent() {
        let (fingerprint, secret) = ("a".repeat(64), "b".repeat(64));
        let token = format!("drover1.{fingerprint}.{secret}");
        let id = token_id(&token).unwrap();
        assert_eq!((id.len(), token_id(&id)), (ID_LENGTH, Ok(id.clone())));
        for malformed in [&token[..token.len() - 1], &token[1..], secret.as_str(), "web", ""] {
            assert_eq!(token_id(malformed).unwrap_err().exit, Exit::Usage, "{malformed}");
        }
    }
}
