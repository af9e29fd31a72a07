//! The addresses of apps. Once the cluster network is in use, an app has one from its creation until its last task has terminated.
//!
//! Clients may keep an address for as long as they run. So an app that is created again gets the one that it had, and other apps get it
//! as late as possible.

use crate::model::cluster::feature::Feature;
use crate::model::cluster::network::{Addresses, NetworkSettings, Subnet};
use crate::model::event::{Event, EventKind};
use crate::model::ids::AppId;
use crate::model::tasks::task::Task;
use crate::state::ClusterState;
use std::sync::Arc;

impl ClusterState {
    /// How many nodes can get a subnet with these settings.
    pub fn nodes_max(&self, settings: &NetworkSettings) -> u32 {
        settings.subnet_count() - self.reserved_range(settings).map_or(0, |range| settings.subnets_in(range))
    }

    /// The part of the range in which no node gets a subnet with these settings.
    pub(crate) fn reserved_range(&self, settings: &NetworkSettings) -> Option<Subnet> {
        let has_one = |current: &NetworkSettings| current.has_same_subnets(settings) && current.app_range().is_some();
        let is_reserved =
            if self.network.as_ref().is_some_and(has_one) { self.app_range.is_some() } else { self.has(Feature::AppAddresses) };
        settings.app_range().filter(|_| is_reserved)
    }

    /// Must be called after each command, with its events.
    pub(in crate::state) fn update_app_addresses(&mut self, events: &[Event]) {
        for event in events {
            match &event.kind {
                EventKind::VersionRaised(_) if self.app_range.is_some() => self.update_all_app_addresses(),
                EventKind::VersionRaised(_) | EventKind::NetworkChanged { node: None, .. } => self.reserve_app_range(),
                EventKind::AppChanged(app) => self.update_app_address(&app.id),
                EventKind::AppRemoved(app) => self.update_app_address(app),
                EventKind::TaskChanged(task) if self.keeps_app_address(task) => {
                    if let Some(app) = task.spec.instance_of() {
                        self.update_app_address(app);
                    }
                }
                _ => {}
            }
        }
    }

    /// At an earlier cluster version, a node may have got a subnet in that range. Then apps have no addresses until it is removed.
    pub(in crate::state) fn reserve_app_range(&mut self) {
        let settings = self.network.filter(|_| self.app_range.is_none() && self.has(Feature::AppAddresses));
        let Some(range) = settings.and_then(|settings| settings.app_range()) else { return };
        if !self.subnets.values().any(|subnet| subnet.overlaps(range)) {
            self.app_range = Some(Arc::new(Addresses::new(range)));
            self.update_all_app_addresses();
        }
    }

    fn update_all_app_addresses(&mut self) {
        self.apps.clone().keys().for_each(|app| self.update_app_address(app));
    }

    fn keeps_app_address(&self, task: &Task) -> bool {
        let is_for_all = self.app_range.is_some() && self.has(Feature::AddressesOfAllApps);
        task.spec.cluster_address().is_some() || (is_for_all && task.spec.instance_of().is_some())
    }

    fn update_app_address(&mut self, app: &AppId) {
        let current = self.app_addresses.get(app).copied();
        // Half of the range is left to the apps on the cluster network, whose clients depend on the address.
        let has_spare = current.is_some() || self.app_range.as_ref().is_some_and(|range| range.free_count() > range.used());
        let is_for_all = has_spare && self.has(Feature::AddressesOfAllApps);
        let is_needed = self.apps.get(app).is_some_and(|record| is_for_all || record.app.options.network.is_some())
            || (current.is_some() && self.tasks_of_app(app).any(|task| self.keeps_app_address(task)));
        let Some(range) = self.app_range.as_mut().filter(|_| is_needed != current.is_some()) else { return };
        let holder = (app.clone(), None);
        if let Some(address) = current {
            Arc::make_mut(range).release(address, Some(holder));
            self.app_addresses.remove(app);
        } else if let Some(address) = range.choose(Some(&holder)) {
            Arc::make_mut(range).take(address);
            self.app_addresses.insert(app.clone(), address);
        }
    }
}
