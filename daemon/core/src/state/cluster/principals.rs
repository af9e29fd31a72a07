//! Principals with an API token. Only the hash of a token is stored. [`crate::requests::access`] decides what a principal may do.

use crate::model::cluster::principal::Principal;
use crate::model::ids::PrincipalName;
use crate::model::time::Timestamp;
use crate::state::index::take_first;
use crate::state::{ClusterState, Rejection};

impl ClusterState {
    /// The principal whose token has this hash, unless it has expired.
    ///
    /// The look-up compares a hash, which the sender cannot choose, so its duration reveals nothing about a token.
    pub fn principal_of_token(&self, hash: &str, now: Timestamp) -> Option<(&PrincipalName, &Principal)> {
        let found = self.principals.get_key_value(self.index.by_token.get(hash)?)?;
        (found.1.expires_at > now).then_some(found)
    }

    /// Number of principals whose token has not expired.
    pub fn unexpired_principals(&self, now: Timestamp) -> usize {
        self.principals.len() - self.index.principals.iter().take_while(|(expires_at, _)| *expires_at <= now).count()
    }

    /// Also removes expired principals once there are [many](Self::expired_kept).
    pub(in crate::state) fn put_principal(
        &mut self,
        name: &PrincipalName,
        principal: &Principal,
        at: Timestamp,
    ) -> Result<(), Rejection> {
        if self.principals.get(name).is_some_and(|current| current.expires_at > at) {
            return Err(Rejection::Exists(format!("principal {name}")));
        }
        self.delete_principal(name);
        let kept = self.expired_kept();
        while self.principals.len() >= kept
            && let Some(expired) = take_first(&mut self.index.principals, |expires_at| expires_at <= at)
        {
            self.delete_principal(&expired);
        }
        self.index.add_principal(name, principal);
        self.principals.insert(name.clone(), principal.clone());
        Ok(())
    }

    pub(in crate::state) fn remove_principal(&mut self, name: &PrincipalName) -> Result<(), Rejection> {
        if self.delete_principal(name) { Ok(()) } else { Err(Rejection::NotFound(format!("principal {name}"))) }
    }

    /// Returns whether the principal existed.
    fn delete_principal(&mut self, name: &PrincipalName) -> bool {
        let current = self.principals.remove(name);
        current.iter().for_each(|current| self.index.remove_principal(name, current));
        current.is_some()
    }
}
