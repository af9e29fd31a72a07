//! `drover node join`: adds this machine to a cluster with a join token.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::operate::machines::Roles;
use crate::operate::token::RoleChoice;
use crate::retry::{AttemptError, HANDOVER_TIMEOUT, combine, retry};
use crate::setup::defaults::{API_PORT, CLUSTER_PORT};
use crate::setup::machine::{Identities, MachineArgs, directory_failure, own_address, print_next, with_port};
use crate::setup::volume_file::{self, size::Size};
use crate::setup::{cluster_secrets, edge, replace};
use drover_api::drover::{Succession, code};
use drover_pki::token::MalformedToken;
use drover_pki::{Identity, JoinToken, Role};
use drover_transport::client::ClientError;
use drover_transport::join::{self, JoinError, JoinOptions};
use hyper::StatusCode;
use std::path::PathBuf;

/// Arguments of `drover node join`.
#[derive(Debug, clap::Args)]
pub(crate) struct JoinArgs {
    /// The token, as printed by `drover token create`
    #[arg(
        long,
        env = "DROVER_TOKEN",
        hide_env_values = true,
        required_unless_present = "token_file",
        conflicts_with = "token_file"
    )]
    token: Option<String>,
    /// A file with the token; more secure, because all users of this machine can read command lines
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The cluster address of a master. Can be repeated: any that responds is used
    #[arg(long, value_name = "HOST:PORT", required = true)]
    master: Vec<String>,
    /// The role of this machine
    #[arg(long, value_enum, default_value = "agent")]
    role: RoleChoice,
    /// With --role master: also run tasks on this machine
    #[arg(long)]
    agent: bool,
    /// Take the roles and the settings of this machine, which is gone, and retire it. Needs a token of `drover token create --replaces`
    #[arg(long, value_name = "NODE")]
    replaces: Option<String>,
    /// Also serve the routes of apps on this machine, with HAProxy; includes --agent. Unless it is a master, it needs `drover proxy admit`
    #[arg(long)]
    edge: bool,
    /// Keep the volumes in an XFS file of this size, which gives them reflinks, unless they have those already; includes --agent
    #[arg(long, value_name = "SIZE")]
    volume_file: Option<Size>,
    /// Keep trying, without a time limit, while the token's file is missing or empty, or no master can admit this machine yet
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    machine: MachineArgs,
}

/// `drover node join`.
pub(crate) async fn join(context: &CommandContext, mut args: JoinArgs) -> Result<Exit, Failure> {
    if args.edge {
        edge::check(&args.machine)?;
    }
    volume_file::check(&args.machine, args.volume_file).await?;
    args.agent |= args.edge || args.volume_file.is_some();
    if let Some(former) = &args.replaces {
        let wanted = Roles { is_master: args.role == RoleChoice::Master, is_agent: args.agent, is_edge: args.edge };
        let roles =
            replace::before_join(context, former, &args.machine, (wanted, args.wait), async || args.ask_former().await).await?;
        (args.role, args.agent) =
            (if roles.is_master { RoleChoice::Master } else { RoleChoice::Agent }, roles.is_agent || args.agent);
    }
    let role = match args.role {
        RoleChoice::Agent => Role::Agent,
        RoleChoice::Master => Role::Master,
    };
    let with_agent = args.agent && role == Role::Master;
    let machine = &args.machine;
    let before = match with_agent {
        true => machine.identities()?,
        // The directory of the other role may not be readable.
        false => Identities::only(machine.existing(role)?),
    };
    let existing = before.of(role);
    let name = machine.name(existing.or(before.agent.as_ref()))?;
    let advertise = match role {
        Role::Agent => None,
        Role::Master => Some(machine.advertised(&name, existing)?),
    };
    let masters = args.master.iter().map(|master| with_port(master)).collect::<Result<Vec<_>, _>>()?;
    let options = JoinOptions { data_dir: &machine.data_dir, role, name: &name, advertise: advertise.as_deref() };
    let attempt = async || {
        let token = match args.read_token(role) {
            // The file may be deleted when the machine has joined.
            Err(AttemptError::Temporary(_)) if existing.is_some() => None,
            Err(AttemptError::Temporary(reasons)) if !args.wait => return Err(combine(reasons).into()),
            token => Some(token?),
        };
        match request(token.as_ref(), &masters, options, with_agent).await {
            Err(AttemptError::Temporary(reasons)) if !args.wait => Err(AttemptError::temporary_if_handover(reasons)),
            result => result,
        }
    };
    let identity = retry(&context.screen, (!args.wait).then_some(HANDOVER_TIMEOUT), attempt).await?;
    args.replaces.iter().for_each(|former| context.screen.notice(&format!("{former} is retired")));
    volume_file::configure(context, machine, args.volume_file).await?;
    if args.edge {
        edge::configure(context, machine).await?;
    }
    machine.complete(context, &identity, with_agent, &before).await?;
    match role {
        _ if !args.edge || machine.no_start => {}
        Role::Master => edge::wait_until_serving(context, &name).await?,
        Role::Agent => {
            let unless = args.replaces.as_ref().map(|former| format!(", unless {former} was an admitted edge"));
            print_next(context, &format!("drover proxy admit {name}   # on a master{}", unless.unwrap_or_default()));
        }
    }
    if !machine.no_start {
        print_next(
            context,
            &format!("drover {role}s list   # on a master", role = if role == Role::Agent { "node" } else { "master" }),
        );
    }
    Ok(Exit::Ok)
}

impl JoinArgs {
    fn read_token(&self, role: Role) -> Result<JoinToken, AttemptError> {
        let token = match (&self.token, &self.token_file) {
            (Some(text), _) => text.parse().map_err(|error: MalformedToken| Failure::new(Exit::Usage, error.to_string()))?,
            (None, Some(file)) => cluster_secrets::read_token(file, role)?,
            (None, None) => unreachable!("clap requires one of the two"),
        };
        replace::check_token(token, self.replaces.as_deref())
    }

    /// Asks one master after the other what the token replaces.
    async fn ask_former(&self) -> Result<Succession, AttemptError> {
        let temporary =
            |reasons| if self.wait { AttemptError::Temporary(reasons) } else { AttemptError::temporary_if_handover(reasons) };
        let token = self.read_token(Role::Agent).map_err(|error| match error {
            AttemptError::Temporary(reasons) => temporary(reasons),
            permanent @ AttemptError::Permanent(_) => permanent,
        })?;
        let mut failures = Vec::new();
        for master in &self.master {
            let master = with_port(master)?;
            match join::former(&token, &master).await {
                Ok(replacement) => return Ok(replacement),
                Err(error) if error.is_temporary() => failures.push(join_failure(&error, &master, Role::Agent)),
                Err(error) => return Err(join_failure(&error, &master, Role::Agent).into()),
            }
        }
        Err(temporary(failures))
    }
}

/// Asks one master after the other for an identity, unless this machine has it. `with_agent`: it will be an agent too.
pub(crate) async fn request(
    token: Option<&JoinToken>,
    masters: &[String],
    options: JoinOptions<'_>,
    with_agent: bool,
) -> Result<Identity, AttemptError> {
    let role = options.role;
    let resume = |options| join::resume(token, options).map_err(|error| join_failure(&error, &masters[0], role));
    if with_agent {
        // An agent of another cluster is an error before the token is used.
        resume(JoinOptions { role: Role::Agent, advertise: None, ..options })?;
    }
    if let Some(identity) = resume(options)? {
        return Ok(identity);
    }
    let token = token.ok_or_else(|| Failure::new(Exit::Failed, "the identity of this machine was removed meanwhile"))?;
    let (mut failures, mut is_temporary) = (Vec::new(), false);
    for master in masters {
        let error = match join::join(token, master, options).await {
            Ok(identity) => return Ok(identity),
            Err(error) => error,
        };
        let failure = join_failure(&error, master, options.role);
        is_temporary |= error.is_temporary();
        match error {
            JoinError::Client(_) => failures.push(failure),
            // The response of a master says more than a failed connection to another one.
            _ if error.is_temporary() => failures.insert(0, failure),
            _ => return Err(failure.into()),
        }
    }
    Err(if is_temporary { AttemptError::Temporary(failures) } else { combine(failures).into() })
}

/// The remedy for a wrong clock.
pub(crate) const SET_CLOCK: &str = "timedatectl set-ntp true   # and compare `date` here and on a master";

/// Added to errors before the token is sent.
const NOTHING_USED: &str = "nothing was written, and the token was not used";

fn join_failure(error: &JoinError, master: &str, role: Role) -> Failure {
    let not_admitted = "the cluster did not admit this machine";
    match error {
        JoinError::Directory(error) => directory_failure(error),
        JoinError::Name(error) => Failure::new(Exit::Usage, error.to_string()),
        JoinError::Clock(why) => Failure::new(Exit::Failed, "this machine did not join: the clocks disagree")
            .because(why)
            .because(NOTHING_USED)
            .remedy(format!("{SET_CLOCK}; then run the command again")),
        JoinError::Client(ClientError::Handshake { .. }) => {
            Failure::new(Exit::NotPermitted, format!("{master} is not a master of the token's cluster"))
                .caused_by(error)
                .because("a token from before `drover cluster rotate` fails in the same way")
                .because(NOTHING_USED)
                .remedy("drover token create   # on a master of the cluster to join; then use its address with --master")
        }
        JoinError::Client(cause) => {
            let failure =
                Failure::new(Exit::Unavailable, format!("the request to the master at {master} failed")).caused_by(cause);
            let failure = match cause {
                ClientError::BadAddress(_)
                | ClientError::NoAddress { .. }
                | ClientError::Unreachable { .. }
                | ClientError::Closed { .. } => failure.because(NOTHING_USED),
                ClientError::Broken { .. } => failure.code(code::UNKNOWN),
                _ => failure,
            };
            failure.remedy(reach_remedy(cause, master))
        }
        JoinError::Rejected { status: StatusCode::SERVICE_UNAVAILABLE, why, .. } => {
            Failure::new(Exit::NotPermitted, not_admitted).because(why).code(code::NO_LEADER).remedy(
                "try again in a few seconds; if a majority of the masters is lost permanently: drover cluster recover   # on a remaining one",
            )
        }
        JoinError::Rejected { status: StatusCode::GATEWAY_TIMEOUT, why, remedy: Some(remedy), .. } => {
            Failure::new(Exit::NotPermitted, not_admitted).because(why).code(code::UNKNOWN).remedy(remedy)
        }
        JoinError::Rejected { why, remedy: Some(remedy), .. } => {
            let address = own_address(master).unwrap_or_else(|| "ADDRESS".to_owned());
            Failure::new(Exit::NotPermitted, not_admitted).because(why).remedy(remedy.replace("ADDRESS", &address))
        }
        JoinError::Rejected { why, remedy: None, .. } => Failure::new(Exit::NotPermitted, not_admitted)
            .because(why)
            .remedy(format!("drover token create --role {role}   # on a master; or with --replaces NODE, if this machine replaces one")),
        other => Failure::new(Exit::Failed, "this machine could not join").caused_by(other),
    }
}

/// The remedy for a master that cannot be reached.
pub(crate) fn reach_remedy(error: &ClientError, address: &str) -> String {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    match error {
        ClientError::BadAddress(_) | ClientError::NoAddress { .. } => {
            format!("getent hosts {host}   # the name has to be in DNS or in /etc/hosts here; or use an address")
        }
        _ if port == API_PORT.to_string() => {
            format!(
                "run the command again with {host}:{CLUSTER_PORT}   # the port for other nodes; {port} is the port of the API"
            )
        }
        ClientError::Handshake { .. } => {
            "drover masters list   # on a master of the cluster: the addresses of its masters".to_owned()
        }
        _ => format!("systemctl status droverd-master   # on {host}; and its port {port} has to be open to this machine"),
    }
}
