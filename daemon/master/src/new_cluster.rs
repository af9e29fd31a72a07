//! Gives a new cluster the newest cluster version, and the join tokens of `drover cluster secrets` if it is created with their authority.
//!
//! This happens at the first start of the first master, before it listens. So no request meets version 1, no machine is rejected
//! because it was too early, and no token can have been revoked yet.

use crate::clock;
use drover_consensus::Consensus;
use drover_core::model::cluster::join_token::{JoinToken, NodeRole};
use drover_core::state::{ClusterState, Command};
use drover_pki::authority::AuthorityKey;
use drover_pki::{Credentials, Role};

/// Does what is still to do. Safe to repeat after a crash.
pub(crate) async fn prepare(consensus: &Consensus, credentials: &mut Credentials) -> anyhow::Result<()> {
    let is_alone = consensus.members().iter().all(|member| member.id == consensus.local_master().id);
    let has_pending_tokens = credentials.identity.has_pending_tokens;
    let is_new = || has_pending_tokens || consensus.read(ClusterState::is_new);
    if !(credentials.identity.bootstrap && is_alone && is_new()) {
        return Ok(());
    }
    let (mut leadership, mut fatal) = (consensus.leadership(), consensus.fatal());
    tokio::select! {
        leads = leadership.wait_for(|leadership| leadership.is_me) => drop(leads?),
        // The caller reports it.
        _ = fatal.wait_for(Option::is_some) => return Ok(()),
    }
    // Only now does the state contain the whole log.
    if is_new() {
        consensus.raise_version(None, None, clock::now()).await?;
    }
    if has_pending_tokens {
        store_tokens(consensus, credentials).await?;
    }
    Ok(())
}

/// The commands that store the join tokens of an authority from `drover cluster secrets`.
pub(crate) fn permanent_tokens(key: &AuthorityKey) -> [Command; 2] {
    [(Role::Master, NodeRole::Master), (Role::Agent, NodeRole::Agent)].map(|(role, node_role)| Command::PutJoinToken {
        hash: key.token(role).hash(),
        token: JoinToken::permanent(node_role),
        at: clock::now(),
    })
}

async fn store_tokens(consensus: &Consensus, credentials: &mut Credentials) -> anyhow::Result<()> {
    for command in permanent_tokens(&credentials.load_authority()?.key()) {
        consensus.propose(command).await?;
    }
    Ok(credentials.update_identity(|identity| identity.has_pending_tokens = false)?)
}
