//! The status that a daemon sends to systemd (`STATUS=` of sd_notify(3)). `systemctl status` shows it, and `drover node join`
//! waits until it reports that the node is a member of the cluster.

use crate::earlier_releases;
use std::fmt;

const WAITING: &str = "waiting: ";

/// Follows [`WAITING`] in the status of a daemon whose node was removed.
const REMOVED: &str = "(removed) ";

/// Whether a daemon is a member of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipStatus {
    /// It is; with details.
    Member(String),
    /// Not yet, or not at the moment; with the reason.
    Waiting(String),
    /// Its node was removed, and cannot join again with its identity; with details.
    Removed(String),
}

impl fmt::Display for MembershipStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member(how) => f.write_str(how),
            Self::Waiting(why) => write!(f, "{WAITING}{why}"),
            Self::Removed(why) => write!(f, "{WAITING}{REMOVED}{why}"),
        }
    }
}

impl MembershipStatus {
    /// Parses the status text. A daemon without one is waiting.
    pub fn parse(text: &str) -> Self {
        match text.strip_prefix(WAITING) {
            Some(why) if let Some(why) = why.strip_prefix(REMOVED) => Self::Removed(why.to_owned()),
            Some(why) if earlier_releases::is_removal(why) => Self::Removed(why.to_owned()),
            Some(why) => Self::Waiting(why.to_owned()),
            None if text.is_empty() => Self::Waiting("it has not reported its status".to_owned()),
            None => Self::Member(text.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_is_read_back() {
        for membership_status in [
            MembershipStatus::Member("follows n1".into()),
            MembershipStatus::Waiting("no leader".into()),
            MembershipStatus::Removed("gone".into()),
        ] {
            assert_eq!(MembershipStatus::parse(&membership_status.to_string()), membership_status);
        }
        assert!(matches!(MembershipStatus::parse(""), MembershipStatus::Waiting(_)));
    }
}
