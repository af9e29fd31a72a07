//! The status line in `systemctl status droverd-master`: whether this master takes part in consensus, and if not, why.

use drover_api::membership_status::MembershipStatus;
use drover_consensus::{Consensus, Leadership, Member, MemberRole};
use drover_telemetry::report_status;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Update interval while the leader stays the same.
const INTERVAL: Duration = Duration::from_secs(1);

/// Reports the status to systemd until `stop`.
pub(crate) async fn report(consensus: Consensus, stop: CancellationToken) {
    let mut leadership = consensus.leadership();
    loop {
        let current = leadership.borrow_and_update().clone();
        let members = consensus.members();
        let local = members.iter().find(|member| member.id == consensus.local_master().id);
        report_status("master", &membership_status(&current, local, *consensus.removed().borrow()));
        tokio::select! {
            changed = tokio::time::timeout(INTERVAL, leadership.changed()) => if let Ok(Err(_)) = changed { return },
            () = stop.cancelled() => return,
        }
    }
}

fn membership_status(leadership: &Leadership, local: Option<&Member>, is_removed: bool) -> MembershipStatus {
    match (local.map(|member| member.role), &leadership.leader) {
        _ if is_removed => MembershipStatus::Removed("it was removed from the cluster".to_owned()),
        (None | Some(MemberRole::Learner), _) => MembershipStatus::Waiting("it has no vote yet".to_owned()),
        (_, None) => MembershipStatus::Waiting("no master leads".to_owned()),
        (_, Some(_)) if leadership.is_me => MembershipStatus::Member(format!("leads, term {}", leadership.term)),
        (_, Some(leader)) => MembershipStatus::Member(format!("follows {}, term {}", leader.name, leadership.term)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_of_a_removed_master_is_that_it_was_removed() {
        // Its own log may still list it as a member, without a leader.
        let membership_status = membership_status(&Leadership::default(), None, true);
        assert_eq!(membership_status, MembershipStatus::Removed("it was removed from the cluster".to_owned()));
    }
}
