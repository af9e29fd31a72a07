//! What the translation has to say about a project, and the budget that keeps its work small.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt;

/// Most bytes that files, variables, `extends` and `include` may add up to.
const EXPANDED_BYTES_MAX: usize = 16 << 20;

/// Most findings of each kind.
const FINDINGS_MAX: usize = 500;

/// A key that is refused, or whose effect differs from that in Compose.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    /// Its path, such as `services.web.ports[0]`, or the name of a file.
    pub key: String,
    /// The reason, and what to do.
    pub message: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.key, self.message)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) refusals: RefCell<BTreeSet<Finding>>,
    pub(crate) reports: RefCell<BTreeSet<Finding>>,
    expanded_bytes: Cell<usize>,
}

impl Findings {
    /// The project cannot be applied.
    pub(crate) fn refuse(&self, key: &str, message: &str) {
        // What follows an exhausted budget is only its consequence.
        if !self.is_exhausted() {
            add(&self.refusals, key, message);
        }
    }

    /// The project can be applied, with a difference.
    pub(crate) fn report(&self, key: &str, message: &str) {
        add(&self.reports, key, message);
    }

    /// Takes bytes from the budget, and returns whether it had them.
    pub(crate) fn spend(&self, key: &str, bytes: usize) -> bool {
        let spent = self.expanded_bytes.get().saturating_add(bytes);
        if spent > EXPANDED_BYTES_MAX {
            let most = EXPANDED_BYTES_MAX >> 20;
            self.refuse(key, &format!("the project expands to more than {most} MiB with its variables, extends and include"));
        }
        self.expanded_bytes.set(spent);
        !self.is_exhausted()
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.expanded_bytes.get() > EXPANDED_BYTES_MAX
    }
}

fn add(findings: &RefCell<BTreeSet<Finding>>, key: &str, message: &str) {
    let mut findings = findings.borrow_mut();
    let is_listed = findings.len() < FINDINGS_MAX;
    findings.insert(match is_listed {
        true => Finding { key: key.to_owned(), message: message.to_owned() },
        false => Finding { key: "…".to_owned(), message: format!("only the first {FINDINGS_MAX} are listed") },
    });
}
