//! Copies of several volumes of one node: the passes of a move, and copies with the state of one moment.
//!
//! Within a node, one unit copies all volumes, and no byte passes the leader. That, and each copy of one moment, needs
//! [`Ability::LocalCopies`](drover_core::model::cluster::ability::Ability::LocalCopies) on the agents.
//!
//! No order changes a directory that has its name. New directories are deleted like all others, also if their copy has failed.

use super::transfers::{Place, Side, TransferError, follow};
use super::{Agents, Opened};
use crate::clock;
use drover_api::agent::{CopiedVolume, TransferOrder, TransferProgress};
use drover_core::model::ids::VolumeId;
use drover_core::model::time::{Millis, Timestamp};
use drover_transport::client;
use itertools::Itertools;
use std::sync::Arc;
use tokio::sync::watch;

/// A volume and its new directory. All of one call have the same two agents. The directory of the volume must exist.
#[derive(Debug, Clone)]
pub(crate) struct VolumeCopy {
    pub(crate) from: Place,
    pub(crate) to: Place,
    /// For a copy of one moment on another node: the directory there that the previous call has made. It stays unchanged. If it is
    /// missing, or not what the source remembers, the copy is still right, but reads the whole volume.
    pub(crate) base: Option<VolumeId>,
}

/// The limits of a copy of one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MomentLimits {
    /// How long the tasks may be frozen.
    pub(crate) max_freeze: Millis,
    /// For a copy on another node: how long the source keeps its snapshot, with which the next call finds the changed blocks. The
    /// source removes it by itself after that time, when its disk is nearly full, and with the volume.
    pub(crate) keep_snapshot: Millis,
}

/// The result of a copy of one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Copied {
    /// The copy has all that was written before this time, by the leader's clock. `None` if an earlier call has made the directories:
    /// they are whole too, and have one moment of that call.
    pub(crate) moment: Option<Timestamp>,
    /// The data that was sent to the other node. Within a node, what was written while the tasks were frozen.
    pub(crate) bytes_sent: u64,
}

impl Agents {
    /// Runs one pass of a move. After the last one, the copy is verified, on disk, and has the name of its volume.
    pub(crate) async fn copy_volume(
        self: &Arc<Self>,
        from: &Place,
        to: &Place,
        is_last: bool,
        progress: &watch::Sender<TransferProgress>,
    ) -> Result<TransferProgress, TransferError> {
        if from.agent == to.agent {
            let copy = VolumeCopy { from: from.clone(), to: to.clone(), base: None };
            return self.copy_within_node(&[copy], is_last, progress).await;
        }
        let mut sides = self.connect((from, TransferOrder::Send { is_last }), (to, TransferOrder::Receive)).await?;
        follow(&mut sides, progress, false).await?;
        Ok(*progress.borrow())
    }

    /// Runs one pass for several volumes whose new directories are on their own node. `progress` gets the sum. A pass fails rather than
    /// take the last twentieth of the disk, and without reflinks it does so before it copies a volume that would not fit.
    pub(crate) async fn copy_within_node(
        self: &Arc<Self>,
        copies: &[VolumeCopy],
        is_last: bool,
        progress: &watch::Sender<TransferProgress>,
    ) -> Result<TransferProgress, TransferError> {
        let Some(first) = copies.first() else { return Ok(TransferProgress::default()) };
        let (side, _open) = self.order_alone(&first.to, TransferOrder::Copy { volumes: ordered(copies)?, is_last }).await?;
        follow(&mut [side], progress, false).await?;
        Ok(*progress.borrow())
    }

    /// Makes whole directories on disk with the data that the volumes had at one moment. Their tasks are frozen for that moment.
    /// A copy on another node is a *round*: it needs reflinks on both nodes, and runs with a low weight.
    ///
    /// After an interruption, the call can be repeated with the same list, and continues. After [`TransferError::Failed`], use new
    /// directories. An empty list succeeds.
    pub(crate) async fn copy_at_one_moment(
        self: &Arc<Self>,
        copies: &[VolumeCopy],
        MomentLimits { max_freeze, keep_snapshot }: MomentLimits,
        progress: &watch::Sender<TransferProgress>,
    ) -> Result<Copied, TransferError> {
        let Some(VolumeCopy { from, to, .. }) = copies.first() else {
            return Ok(Copied { moment: Some(clock::now()), bytes_sent: 0 });
        };
        let volumes = ordered(copies)?;
        // The report of the snapshot can be late by any time, so only the order is known to precede the freeze.
        let ordered_at = clock::now();
        let (mut sides, _open) = if from.agent == to.agent {
            let (side, open) = self.order_alone(to, TransferOrder::Snapshot { volumes, max_freeze }).await?;
            (vec![side], Some(open))
        } else {
            let send = TransferOrder::SendRound { volumes: volumes.clone(), max_freeze, keep_snapshot };
            (self.connect((from, send), (to, TransferOrder::ReceiveRound { volumes })).await?.into(), None)
        };
        let moment = follow(&mut sides, progress, true).await?.map(|_| ordered_at);
        follow(&mut sides, progress, false).await?;
        Ok(Copied { moment, bytes_sent: progress.borrow().bytes_sent })
    }

    /// Gives the orders to a source and a target, and lets each receive what the other sends.
    async fn connect(
        self: &Arc<Self>,
        (from, send): (&Place, TransferOrder),
        (to, receive): (&Place, TransferOrder),
    ) -> Result<[Side; 2], TransferError> {
        let ((source, of_source), (target, of_target)) = tokio::try_join!(self.order(from, send), self.order(to, receive))?;
        // If an agent has gone, its reports end too.
        of_source.to_agent.send(of_target.from_agent).ok();
        of_target.to_agent.send(of_source.from_agent).ok();
        Ok([source, target])
    }

    /// Gives an order that needs no bytes. The body keeps the agent's request open.
    async fn order_alone(self: &Arc<Self>, place: &Place, order: TransferOrder) -> Result<(Side, client::Body), TransferError> {
        let (side, Opened { from_agent, to_agent }) = self.order(place, order).await?;
        to_agent.send(client::empty()).ok();
        Ok((side, from_agent))
    }
}

fn ordered(copies: &[VolumeCopy]) -> Result<Vec<CopiedVolume>, TransferError> {
    if !copies.iter().map(|copy| (&copy.from.agent, &copy.to.agent)).all_equal() {
        return Err(TransferError::Failed("the volumes of one copy are on different nodes".to_owned()));
    }
    let one = |VolumeCopy { from, to, base }: &VolumeCopy| CopiedVolume {
        from: from.volume.clone(),
        to: to.volume.clone(),
        base: base.clone(),
        record: to.record.clone(),
    };
    Ok(copies.iter().map(one).collect())
}
