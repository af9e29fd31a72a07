//! Commands about secrets, and the versions that definitions and tasks name.
//!
//! Every current definition names the current version of its secrets: a new value is applied in one list with the apps and jobs that name
//! it ([`crate::requests::secret_change`]). The value before the current one stays, because it may be the only way into a database. Earlier ones stay
//! for as long as a task was launched with them.
//!
//! The copies in a rehearsal are the exception. Production must not wait for them, so a change of their secret ends the rehearsal.

use crate::model::apps::app::App;
use crate::model::apps::rehearsal_path::is_copy;
use crate::model::cluster::secret::{SealedValue, SecretError, SecretRecord, SecretRef};
use crate::model::event::EventKind;
use crate::model::ids::{SecretName, TaskId};
use crate::model::jobs::job::Job;
use crate::model::tasks::file::FileContent;
use crate::model::tasks::secret_template::SecretVariable;
use crate::model::tasks::task_options::TaskOptions;
use crate::state::byte_counts::bytes_of_secret;
use crate::state::{AppRecord, ClusterState, EventSink, JobEntry, NewSecret, Rejection};
use itertools::Itertools;
use std::collections::BTreeMap;

impl ClusterState {
    /// The value that a task or a definition names.
    pub fn sealed_value(&self, secret: &SecretRef) -> Option<&SealedValue> {
        self.secrets.get(&secret.name)?.values.get(&secret.version)
    }

    /// The version of the next value of a secret. Tasks may still run with a deleted one of this name, and must not count as current.
    pub fn next_secret_version(&self, name: &SecretName) -> u64 {
        let in_tasks = self.versions_in_tasks(name, 0).last();
        self.secrets.get(name).map(|record| record.version).max(in_tasks).unwrap_or(0).saturating_add(1)
    }

    /// The apps and the jobs whose current definition names a secret, or one that they may still get, without the copies in rehearsals.
    /// Looks at all definitions.
    pub fn users_of_secret(&self, name: &SecretName) -> (Vec<&App>, Vec<&Job>) {
        let names_it = |options: &TaskOptions| options.secrets().any(|secret| secret.name == *name);
        // A rollout may launch or restore the version before.
        let may_use = |record: &&AppRecord| record.needed_versions().chain([&record.app]).any(|app| names_it(&app.options));
        let apps = self.apps.values().filter(may_use).map(|record| &record.app).filter(|app| !is_copy(app.id.as_str()));
        let will_use = |entry: &JobEntry| entry.record.pending.as_ref().is_some_and(|pending| names_it(&pending.job.options));
        let jobs = self.jobs.values().filter(|entry| names_it(&entry.job.options) || will_use(entry)).map(|entry| &entry.job);
        (apps.collect_vec(), jobs.collect_vec())
    }

    /// Gives all secrets of a definition their current version, also those that had an earlier one. Returns the errors.
    pub fn fill_in_secrets(&self, options: &mut TaskOptions) -> Vec<SecretError> {
        fn of_env(
            at: String,
            env: &mut BTreeMap<String, SecretVariable>,
        ) -> impl Iterator<Item = (String, bool, &mut SecretRef)> {
            let named =
                env.iter_mut().flat_map(|(name, value)| value.secrets_mut().into_iter().map(move |secret| (name, secret)));
            named.map(move |(name, secret)| (format!("{at}/env/{name}"), true, secret))
        }
        let variables = of_env(String::new(), &mut options.secret_env);
        let pull = options.pull_secret.iter_mut().map(|secret| ("/container".to_owned(), false, secret));
        let files = options.files.iter_mut().flat_map(|file| match &mut file.content {
            FileContent::Secret(secret) => vec![secret],
            FileContent::Template(template) => template.secrets.values_mut().collect(),
            FileContent::Stored(_) => Vec::new(),
        });
        let files = files.map(|secret| ("/files".to_owned(), false, secret));
        let mut of_sidecars = Vec::new();
        for (list, all) in [("init", &mut options.init), ("sidecars", &mut options.sidecars)] {
            for (index, one) in all.iter_mut().enumerate() {
                of_sidecars.extend(of_env(format!("/{list}({index})"), &mut one.secret_env));
                of_sidecars
                    .extend(one.pull_secret.as_mut().map(|secret| (format!("/{list}({index})/container"), false, secret)));
            }
        }
        let mut errors = Vec::new();
        for (member, is_variable, secret) in variables.chain(pull).chain(files).chain(of_sidecars) {
            let name = secret.name.clone();
            match self.secrets.get(&name) {
                None => errors.push(SecretError::Missing { member, name }),
                Some(record) if is_variable && record.current().is_some_and(|value| value.is_binary) => {
                    errors.push(SecretError::Binary { member, name });
                }
                Some(record) => secret.version = record.version,
            }
        }
        errors
    }

    /// The secrets of a definition that do not have the version that it names any more.
    pub fn replaced_secrets<'a>(&'a self, options: &'a TaskOptions) -> impl Iterator<Item = &'a SecretName> {
        let is_replaced = |secret: &&SecretRef| self.secrets.get(&secret.name).is_none_or(|now| now.version != secret.version);
        options.secrets().filter(is_replaced).map(|secret| &secret.name)
    }

    /// Rejects a definition or a launch that was planned before one of its secrets has changed.
    pub(in crate::state) fn check_secrets(&self, options: &TaskOptions) -> Result<(), Rejection> {
        self.replaced_secrets(options).next().map_or(Ok(()), |name| Err(Rejection::Stale(format!("secret {name}"))))
    }

    pub(in crate::state) fn put_secret(&mut self, new: &NewSecret, events: &mut EventSink) -> Result<(), Rejection> {
        let NewSecret { name, version, value, key_before, planned_on } = new;
        if *key_before != self.secret_key {
            return Err(Rejection::Stale("the key of the secrets".to_owned()));
        }
        if *version != self.next_secret_version(name) {
            return Err(Rejection::Stale(format!("secret {name}")));
        }
        if *planned_on != self.definitions_changed_at {
            return Err(Rejection::Stale("a definition".to_owned()));
        }
        self.check_state_size(|_| self.bytes_added_by_secret(new))?;
        let empty = || SecretRecord { version: 0, changed_at: events.at, values: BTreeMap::new() };
        let record = self.secrets.get_or_insert_with(name.clone(), empty);
        let earlier = SecretRef { name: name.clone(), version: record.version.saturating_sub(1) };
        (record.version, record.changed_at) = (*version, events.at);
        record.values.insert(*version, value.clone());
        self.index.byte_counts.change_secrets(0, bytes_of_secret(value));
        self.secret_key = Some(value.key.clone());
        self.drop_value_if_unused(&earlier);
        self.end_rehearsals_with_secret(name);
        events.push(EventKind::SecretChanged { name: name.clone(), version: Some(*version) });
        Ok(())
    }

    /// By how many bytes a value is larger than the one that it replaces. That one stays, but a full state must not keep a leaked value
    /// from being replaced.
    pub(in crate::state) fn bytes_added_by_secret(&self, new: &NewSecret) -> i64 {
        let before = self.secrets.get(&new.name).and_then(SecretRecord::current).map_or(0, bytes_of_secret);
        bytes_of_secret(&new.value).cast_signed() - before.cast_signed()
    }

    pub(in crate::state) fn remove_secret(&mut self, name: &SecretName, events: &mut EventSink) -> Result<(), Rejection> {
        let (apps, jobs) = self.users_of_secret(name);
        let is_setting = self.settings_with_secret(name).next().is_some();
        if !apps.is_empty() || !jobs.is_empty() || self.is_destination(name) || is_setting {
            return Err(Rejection::Stale(format!("the use of secret {name}")));
        }
        let removed = self.secrets.remove(name).ok_or_else(|| Rejection::NotFound(format!("secret {name}")))?;
        self.index.byte_counts.change_secrets(removed.values.values().map(bytes_of_secret).sum(), 0);
        if let Some(exposure) = &mut self.rotation.exposure {
            std::sync::Arc::make_mut(exposure).secrets.remove(name);
        }
        self.end_rehearsals_with_secret(name);
        events.push(EventKind::SecretChanged { name: name.clone(), version: None });
        Ok(())
    }

    /// Removes a value if it is older than the previous one and neither a task nor a rollout has it.
    pub(in crate::state) fn drop_value_if_unused(&mut self, secret: &SecretRef) {
        let is_old = self.secrets.get(&secret.name).is_some_and(|record| secret.version < record.version.saturating_sub(1));
        if is_old
            && self.versions_in_tasks(&secret.name, secret.version).next() != Some(secret.version)
            && !self.is_pinned(secret)
            && let Some(value) = self.secrets.get_mut(&secret.name).and_then(|record| record.values.remove(&secret.version))
        {
            self.index.byte_counts.change_secrets(bytes_of_secret(&value), 0);
        }
    }

    /// The version of a secret in each task that has `first` or a later one, in ascending order.
    fn versions_in_tasks<'a>(&'a self, name: &'a SecretName, first: u64) -> impl Iterator<Item = u64> {
        let uses = self.index.secret_uses.range::<_, (SecretName, u64, TaskId)>((name.clone(), first, TaskId::new(""))..);
        uses.take_while(move |(used, ..)| used == name).map(|(_, version, _)| *version)
    }
}
