//! How much of a limit each token uses. One token gets three quarters of it, so a client that hangs or runs in a loop leaves the rest to
//! the others. Callers without a token cannot be told apart, and only the limit itself applies to them.

use super::caller::{AuthMethod, Caller};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

/// The shares of one limit; clones share them.
#[derive(Clone)]
pub(super) struct TokenShares {
    /// What one token may use.
    max: usize,
    /// By the name of the token. No entry is 0.
    used: Arc<Mutex<HashMap<String, usize>>>,
}

/// What a caller uses until this is dropped.
pub(super) struct TokenShare {
    shares: TokenShares,
    /// `None`: the caller has no token.
    token: Option<String>,
    amount: usize,
}

impl TokenShares {
    pub(super) fn new(limit: usize) -> Self {
        Self { max: limit - limit / 4, used: Arc::default() }
    }

    fn used(&self) -> MutexGuard<'_, HashMap<String, usize>> {
        self.used.lock().expect("nothing panics while it holds the shares")
    }

    /// Adds to the share of the caller. `None`: its token would use too much. A token that uses nothing gets any amount.
    pub(super) fn try_take(&self, caller: &Caller, amount: usize) -> Option<TokenShare> {
        self.take_up_to(caller, amount, self.max)
    }

    /// The same for something that replaces what the caller uses. For a moment, its token uses both.
    pub(super) fn try_replace(&self, caller: &Caller, amount: usize) -> Option<TokenShare> {
        self.take_up_to(caller, amount, self.max.saturating_mul(2))
    }

    fn take_up_to(&self, caller: &Caller, amount: usize, max: usize) -> Option<TokenShare> {
        let token = (matches!(caller.auth_method, AuthMethod::Token(_)) && amount > 0).then(|| caller.name.clone());
        if let Some(token) = &token {
            let mut used = self.used();
            let used = used.entry(token.clone()).or_default();
            if *used > 0 && used.saturating_add(amount) > max {
                return None;
            }
            *used += amount;
        }
        Some(TokenShare { shares: self.clone(), token, amount })
    }
}

impl TokenShare {
    /// Returns what exceeds `amount`.
    pub(super) fn shrink_to(&mut self, amount: usize) {
        let returned = self.amount.saturating_sub(amount);
        self.amount -= returned;
        let Some(token) = self.token.as_ref().filter(|_| returned > 0) else { return };
        let mut used = self.shares.used();
        let left = used.get_mut(token).expect("the amount was added to this entry");
        *left -= returned;
        if *left == 0 {
            used.remove(token);
        }
    }
}

impl Drop for TokenShare {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::principal::Grant;

    #[test]
    fn a_token_uses_three_quarters_of_a_limit() {
        let caller = |name: &str, auth_method| Caller { name: name.to_owned(), grant: Grant::Admin, auth_method };
        let [ci, other] = ["ci", "other"].map(|name| caller(name, AuthMethod::Token(name.to_owned())));
        let shares = TokenShares::new(8);
        let mut first = shares.try_take(&ci, 5).unwrap();
        assert!(shares.try_take(&ci, 2).is_none() && shares.try_replace(&ci, 2).is_some());
        assert!(shares.try_take(&other, 8).is_some(), "a body may be as large as the limit");
        first.shrink_to(4);
        let second = shares.try_take(&ci, 2).unwrap();
        let anonymous = [0; 3].map(|_| shares.try_take(&caller("anonymous", AuthMethod::Anonymous), 8).unwrap());
        drop((first, second, anonymous));
        assert!(shares.used().is_empty());
    }
}
