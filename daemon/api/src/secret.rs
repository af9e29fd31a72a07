//! Values that viewers must not see. Their type hides them: they are serialised as [`HIDDEN`], unless that happens inside [`reveal`].
//!
//! A master calls [`reveal`] around the handler of a request and around the encoding of an event, for callers that may read environments.
//! So a `serde_json::Value` that a handler makes on the way already has what its caller may see. Code that runs on another thread or in
//! another task is outside of that call and gets hidden values: a mistake hides too much, never too little.

use serde::{Serialize, Serializer};
use std::cell::Cell;
use std::fmt;

/// What stands in place of a value.
pub const HIDDEN: &str = "(hidden)";

thread_local! {
    static IS_REVEALED: Cell<bool> = const { Cell::new(false) };
}

/// A value of a response that only callers see who may read environments.
#[derive(Clone, Copy)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline, description = "A viewer gets `(hidden)`."))]
pub struct Secret<T>(#[cfg_attr(test, schemars(with = "String"))] pub T);

/// `NAME=VALUE`, whose value is a secret.
#[derive(Clone, Copy)]
pub(crate) struct Assignment<'a>(pub(crate) &'a str);

/// Calls `run`. Secrets that it serialises on this thread have their values if `may_read` is set, and are hidden if not.
pub fn reveal<T>(may_read: bool, run: impl FnOnce() -> T) -> T {
    /// Also after a panic, because the thread then serves other callers.
    struct Restore(bool);

    impl Drop for Restore {
        fn drop(&mut self) {
            IS_REVEALED.set(self.0);
        }
    }

    let _restore = Restore(IS_REVEALED.replace(may_read));
    run()
}

impl<T: Serialize> Serialize for Secret<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if IS_REVEALED.get() { self.0.serialize(serializer) } else { serializer.serialize_str(HIDDEN) }
    }
}

impl<T> fmt::Debug for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

impl Serialize for Assignment<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if IS_REVEALED.get() { serializer.serialize_str(self.0) } else { serializer.collect_str(&format_args!("{self:?}")) }
    }
}

impl fmt::Debug for Assignment<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={HIDDEN}", self.0.split_once('=').unwrap_or_default().0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn shown() -> Value {
        json!([Secret("s3cret"), Assignment("A=s3cret=")])
    }

    #[test]
    fn a_secret_is_only_serialised_inside_reveal() {
        let hidden = json!(["(hidden)", "A=(hidden)"]);
        assert_eq!(shown(), hidden);
        reveal(true, || {
            assert_eq!(reveal(false, shown), hidden);
            assert_eq!(shown(), json!(["s3cret", "A=s3cret="]));
            assert_eq!(std::thread::spawn(shown).join().unwrap(), hidden);
            assert_eq!(format!("{:?}", (Secret("s3cret"), Assignment("s3cret"))), "((hidden), =(hidden))");
        });
        assert!(std::panic::catch_unwind(|| reveal(true, || panic!("in a handler"))).is_err());
        assert_eq!(shown(), hidden);
    }
}
