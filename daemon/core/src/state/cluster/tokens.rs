//! Commands about join tokens.

use crate::model::cluster::feature::Feature;
use crate::model::cluster::join_token::{JoinToken, Joined, NodeRole};
use crate::model::time::Timestamp;
use crate::state::index::take_first;
use crate::state::{ClusterState, Rejection};

/// Number of join tokens below which expired ones are kept; the same for principals and removed nodes.
const EXPIRED_KEPT: usize = 2000;

impl ClusterState {
    /// Number of join tokens that have not expired.
    pub fn unexpired_tokens(&self, now: Timestamp) -> usize {
        self.tokens.len() - self.index.tokens.iter().take_while(|(expires_at, _)| *expires_at <= now).count()
    }

    /// Number of entries below which expired ones are kept. A leader whose clock is years ahead would otherwise remove all of
    /// them at once. Without [`Feature::TokenUpkeep`] all expired entries are removed.
    pub(in crate::state) fn expired_kept(&self) -> usize {
        if self.has(Feature::TokenUpkeep) { EXPIRED_KEPT } else { 0 }
    }

    pub(in crate::state) fn put_join_token(&mut self, hash: &str, token: &JoinToken, at: Timestamp) -> Result<(), Rejection> {
        let kept = self.expired_kept();
        while self.tokens.len() >= kept
            && let Some(expired) = take_first(&mut self.index.tokens, |expires_at| expires_at <= at)
        {
            self.tokens.remove(&expired);
        }
        if let Some(before) = self.tokens.insert(hash.to_owned(), token.clone()) {
            self.index.tokens.remove(&(before.expires_at, hash.to_owned()));
        }
        self.index.tokens.insert((token.expires_at, hash.to_owned()));
        Ok(())
    }

    /// Checks that a node can join with a token in this role.
    ///
    /// # Errors
    /// [`Rejection::BadToken`] with the reason.
    pub fn check_join_token(&self, hash: &str, role: NodeRole, at: Timestamp) -> Result<(), Rejection> {
        let invalid = |why: &str| Err(Rejection::BadToken(why.to_owned()));
        match self.tokens.get(hash) {
            None => invalid(
                "the join token is unknown, used up or expired; make a new one with `drover token create` (a recovery or a \
                 restore of the cluster removes all tokens)",
            ),
            Some(token) if token.expires_at == JoinToken::REVOKED && token.expires_at <= at => {
                invalid("the join token was revoked; make a new one with `drover token create`")
            }
            Some(token) if token.expires_at <= at => {
                invalid("the join token has expired; make a new one with `drover token create`")
            }
            Some(token) if token.role != role => {
                invalid("the join token is for the other role; make one with `drover token create --role`")
            }
            Some(_) => Ok(()),
        }
    }

    pub(in crate::state) fn use_join_token(
        &mut self,
        hash: &str,
        role: NodeRole,
        node: Option<&(String, String)>,
        at: Timestamp,
    ) -> Result<(), Rejection> {
        self.check_join_token(hash, role, at)?;
        if let Some(token) = self.tokens.get_mut(hash) {
            if let Some((id, name)) = node.filter(|_| !token.creators.is_empty()) {
                self.joined.insert(id.clone(), Joined { name: name.clone(), creators: token.creators.clone() });
            }
            token.uses_left = token.uses_left.saturating_sub(1);
            if token.uses_left == 0 {
                self.index.tokens.remove(&(token.expires_at, hash.to_owned()));
                self.tokens.remove(hash);
            }
        }
        Ok(())
    }
}
