//! A service while it is being translated.

use crate::app::App;
use crate::field::Field;
use crate::mounts::Mount;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Service<'a> {
    pub(crate) at: Field<'a>,
    pub(crate) app: App,
    pub(crate) mounts: Vec<Mount<'a>>,
    /// The services that it waits for, each with the condition.
    pub(crate) needs: BTreeMap<String, &'static str>,
    pub(crate) runs_once: bool,
}

pub(crate) type Services<'a> = BTreeMap<String, Service<'a>>;

impl Service<'_> {
    /// Whether it says that others connect to it.
    pub(crate) fn has_ports(&self) -> bool {
        self.at.member("ports").is_set() || self.at.member("expose").is_set() || !self.app.0["routes"].is_null()
    }
}

/// The names, each after those that it needs. Those that wait for each other, or for such a one, are missing.
pub(crate) fn start_order(services: &Services<'_>) -> Vec<String> {
    let (mut order, mut started) = (Vec::new(), BTreeSet::new());
    loop {
        let before = order.len();
        for (name, service) in services {
            if !started.contains(name) && service.needs.keys().all(|need| started.contains(need)) {
                started.insert(name);
                order.push(name.clone());
            }
        }
        if order.len() == before {
            return order;
        }
    }
}
