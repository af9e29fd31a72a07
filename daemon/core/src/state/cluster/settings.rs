//! The command about the [settings](crate::model::cluster::settings) of the cluster. Every secret that they name exists.

use crate::model::cluster::settings::Settings;
use crate::model::ids::SecretName;
use crate::state::{ClusterState, Rejection};
use std::collections::BTreeMap;
use std::sync::Arc;

impl ClusterState {
    /// The keys of the settings that name a secret.
    pub fn settings_with_secret<'a>(&'a self, name: &'a SecretName) -> impl Iterator<Item = &'a str> {
        self.settings.secrets().filter(move |(_, secret)| secret == name).map(|(key, _)| key)
    }

    /// The settings after these changes.
    pub(crate) fn settings_after(&self, changes: &BTreeMap<String, Option<String>>) -> Settings {
        let kept = self.settings.0.iter().filter(|(key, _)| !changes.contains_key(*key));
        let set = changes.iter().filter_map(|(key, value)| Some((key, value.as_ref()?)));
        Settings(kept.chain(set).map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    pub(in crate::state) fn change_settings(&mut self, changes: &BTreeMap<String, Option<String>>) -> Result<(), Rejection> {
        let settings = self.settings_after(changes);
        if let Some((_, name)) = settings.secrets().find(|(_, name)| !self.secrets.contains_key(name)) {
            return Err(Rejection::Stale(format!("secret {name}")));
        }
        self.settings = Arc::new(settings);
        // The change may have corrected what the authority has rejected.
        if changes.keys().any(|key| key.starts_with("acme.")) {
            self.certificates.setback.take_if(|setback| setback.paused_until.is_none());
        }
        Ok(())
    }
}
