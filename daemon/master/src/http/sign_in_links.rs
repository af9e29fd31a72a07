//! The links that `drover ui` opens. Each signs a browser in, once.

use super::problem::ProblemResponse;
use drover_core::model::time::{Millis, Timestamp};
use drover_pki::{random_hex, sha256_hex};
use std::collections::HashMap;
use std::sync::Mutex;

/// How long a link is valid.
const LINK_LIFETIME: Millis = Millis::from_secs(120);

/// The valid links, by the hash of their secret. Only the leader has any.
#[derive(Default)]
pub(super) struct SignInLinks(Mutex<HashMap<String, Link>>);

struct Link {
    /// The API token that the browser gets.
    token: String,
    expires_at: Timestamp,
}

impl SignInLinks {
    /// Creates a link for a token. It replaces the token's previous link, so there are never more links than tokens.
    pub(super) fn create(&self, token: String, now: Timestamp) -> (String, Timestamp) {
        let (secret, expires_at) = (random_hex(16), now + LINK_LIFETIME);
        let mut links = self.0.lock().expect("no thread panics while it holds the links");
        links.retain(|_, link| link.expires_at > now && link.token != token);
        links.insert(sha256_hex(secret.as_bytes()), Link { token, expires_at });
        (secret, expires_at)
    }

    /// Returns the token of a link and removes the link.
    pub(super) fn redeem(&self, secret: &str, now: Timestamp) -> Result<String, ProblemResponse> {
        let mut links = self.0.lock().expect("no thread panics while it holds the links");
        let link = links.remove(&sha256_hex(secret.as_bytes())).filter(|link| link.expires_at > now);
        link.map(|link| link.token).ok_or_else(|| {
            ProblemResponse::unauthenticated("this link is not valid")
                .because("a link signs in once, within two minutes, and as long as the same master leads")
                .remedy("drover ui   # for another one. If somebody else has used it: drover access list, and revoke its token")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_valid_once_for_two_minutes() {
        let links = SignInLinks::default();
        let redeem = |secret: &str, at: i64| links.redeem(secret, Timestamp(at)).ok();
        let (first, expires_at) = links.create("a".into(), Timestamp(0));
        assert_eq!(expires_at, Timestamp(120_000));
        assert_eq!(redeem("", 1), None);
        assert_eq!(redeem(&first, 1).as_deref(), Some("a"));
        assert_eq!(redeem(&first, 1), None, "used");

        let (expired, _) = links.create("a".into(), Timestamp(0));
        assert_eq!(redeem(&expired, 120_000), None, "too old");

        let (replaced, _) = links.create("a".into(), Timestamp(0));
        let (other, _) = links.create("b".into(), Timestamp(0));
        let (newest, _) = links.create("a".into(), Timestamp(0));
        assert_eq!(redeem(&replaced, 1), None);
        assert_eq!((redeem(&newest, 1).as_deref(), redeem(&other, 1).as_deref()), (Some("a"), Some("b")));

        for n in 0..10 {
            links.create(n.to_string(), Timestamp(n * 60_000));
        }
        assert_eq!(links.0.lock().unwrap().len(), 2, "expired links are removed");
    }
}
