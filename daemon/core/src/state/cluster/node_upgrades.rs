//! The command about the [upgrade of nodes](crate::model::cluster::node_upgrade). A node is drained and resumed by the command that records its step,
//! so no change of leader comes between the two.

use crate::model::cluster::agent::{Cordon, Drain};
use crate::model::cluster::node_upgrade::{
    Advance, OwnDrain, Upgrade, UpgradeChange, UpgradeFailure, UpgradeStep, UpgradedNode,
};
use crate::model::cluster::notice::{Cause, Notice, Subject};
use crate::model::event::EventKind;
use crate::model::time::Millis;
use crate::state::{ClusterState, Command, EventSink, Rejection};
use itertools::Itertools;
use std::sync::Arc;

/// The deadline of an upgrade's drain is this much later than the timeout of its step. So the upgrade fails before the drain kills
/// healthy instances whose replacements do not come up.
const DRAIN_MARGIN: Millis = Millis::from_secs(3600);

impl ClusterState {
    pub(in crate::state) fn change_upgrade(&mut self, change: &UpgradeChange, events: &mut EventSink) -> Result<(), Rejection> {
        let current = self.upgrade.as_deref().filter(|upgrade| upgrade.is_in_progress());
        let label_before = current.map(Upgrade::label);
        let stale = || Rejection::Stale("the upgrade".to_owned());
        let (mut upgrade, advances) = match change {
            UpgradeChange::StartUpgrade { .. } if current.is_some() => return Err(Rejection::Exists("an upgrade".to_owned())),
            UpgradeChange::StartUpgrade { upgrade } => (upgrade.clone(), Vec::new()),
            UpgradeChange::AdvanceUpgrade { id, revision, advances } => {
                let upgrade = current.filter(|upgrade| upgrade.id == *id && upgrade.revision == *revision).ok_or_else(stale)?;
                // An operator may have resumed the node since the decision.
                let is_empty = |agent| self.is_draining(agent) && self.task_count_of_agent(agent) == 0;
                if advances.iter().any(|advance| advance.to.changes_machine() && !is_empty(&advance.agent)) {
                    return Err(stale());
                }
                (upgrade.clone(), advances.clone())
            }
            UpgradeChange::CancelUpgrade { id, force } => {
                let upgrade = current.filter(|upgrade| upgrade.id == *id).ok_or_else(stale)?;
                let abandoned = upgrade.wave().filter(|node| *force && node.step.changes_machine()).map(abandon);
                (Upgrade { is_cancelled: true, ..upgrade.clone() }, abandoned.collect_vec())
            }
        };
        for advance in advances {
            self.advance_node(&mut upgrade, advance, events);
        }
        upgrade.revision = upgrade.revision.saturating_add(1);
        upgrade.changed_at = events.at;
        if label_before != Some(upgrade.label()) {
            events.push(EventKind::UpgradeChanged { host: None, state: upgrade.label().to_owned(), message: String::new() });
        }
        self.upgrade = Some(Arc::new(upgrade));
        Ok(())
    }

    /// A recovered state may be months old, and so may the closures of its upgrade.
    pub(in crate::state) fn abandon_upgrade(&mut self, events: &mut EventSink) {
        if let Some(id) = self.upgrade.as_ref().map(|upgrade| upgrade.id.clone()) {
            // It is rejected if the upgrade has ended.
            self.change_upgrade(&UpgradeChange::CancelUpgrade { id, force: true }, events).ok();
        }
    }

    fn advance_node(&mut self, upgrade: &mut Upgrade, Advance { agent, to, boot, failure }: Advance, events: &mut EventSink) {
        let (settings, started_at, at) = (upgrade.settings, upgrade.started_at, events.at);
        let Some(node) = upgrade.nodes.iter_mut().find(|node| node.agent == agent) else { return };
        let message = failure.as_ref().map(|failure| failure.why.clone()).unwrap_or_default();
        if to == UpgradeStep::Failed {
            let notice = Notice::new(Subject::Node(node.host.clone()), Cause::UpgradeFailed, at).because(&message);
            self.notify(&Notice { agent: Some(agent.clone()), host: Some(node.host.clone()), ..notice });
        }
        events.push(EventKind::UpgradeChanged { host: Some(node.host.clone()), state: to.as_str().to_owned(), message });
        (node.step, node.since, node.boot, node.failure) = (to, at, boot.or(node.boot), failure);

        let Some(known) = self.agents.get(&agent) else { return };
        node.own_drain = node.current_drain(known).cloned();
        let has_failed_before = node.own_drain.as_ref().is_some_and(|own| own.drain.since < started_at);
        let cordon = match to {
            UpgradeStep::Draining if known.drain().is_none() => {
                let drain = Drain { since: at, deadline: at + settings.deadline + settings.timeout + DRAIN_MARGIN };
                node.own_drain = Some(OwnDrain { drain, before: known.cordon.clone() });
                Some(Box::new(Cordon { since: at, drain: Some(drain) }))
            }
            UpgradeStep::Draining | UpgradeStep::Upgrading | UpgradeStep::Rebooting | UpgradeStep::Done => return,
            // A machine that may be broken gets no tasks.
            UpgradeStep::Pending | UpgradeStep::Failed if has_failed_before => return,
            UpgradeStep::Failed if node.failure.as_ref().is_some_and(|failure| failure.step != UpgradeStep::Draining) => return,
            UpgradeStep::Pending | UpgradeStep::Recovering | UpgradeStep::Failed => match node.own_drain.take() {
                Some(own) => own.before,
                None => return,
            },
        };
        let result = self.dispatch(&Command::CordonAgent { agent, cordon, at }, events);
        debug_assert_eq!(result, Ok(()), "the agent exists");
    }
}

fn abandon(node: &UpgradedNode) -> Advance {
    let why = format!("the upgrade was cancelled while it was {}", node.step.as_str());
    let failure = UpgradeFailure { step: node.step, why, log: Vec::new() };
    Advance { agent: node.agent.clone(), to: UpgradeStep::Failed, boot: None, failure: Some(failure) }
}
