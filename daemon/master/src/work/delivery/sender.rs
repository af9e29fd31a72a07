//! One attempt to deliver some notices: opens the secrets, composes the message, and sends it.

use super::compose::{self, Details};
use super::mail::{self, Account};
use super::mask::Mask;
use super::outcome::{Failure, Outcome};
use super::webhook::{Webhooks, parse_url};
use crate::config::MasterConfig;
use crate::secret_keys::{OpenError, SecretKeys};
use drover_api::drover::NotificationItem;
use drover_core::decide::ways_back;
use drover_core::model::cluster::notice::{Cause, Notice, Subject};
use drover_core::model::cluster::notifier::{Channel, Notifier, Setting};
use drover_core::model::cluster::secret::SecretRef;
use drover_core::model::ids::{JobName, SecretName};
use drover_core::state::ClusterState;
use itertools::Itertools;
use reqwest::Url;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What all attempts share.
pub(super) struct Sender {
    keys: Arc<SecretKeys>,
    config: Arc<MasterConfig>,
    cluster: uuid::Uuid,
    webhooks: Webhooks,
}

impl Sender {
    pub(super) fn new(keys: Arc<SecretKeys>, config: Arc<MasterConfig>, cluster: uuid::Uuid) -> Self {
        Self { keys, config, cluster, webhooks: Webhooks::default() }
    }

    /// The notices as they are sent. `details` are by position.
    pub(super) fn items(
        &self,
        state: &ClusterState,
        notices: &[Notice],
        mut details: BTreeMap<usize, Details>,
    ) -> Vec<NotificationItem> {
        let item = |(position, notice): (usize, &Notice)| {
            let mut details = details.remove(&position).unwrap_or_default();
            details.warning = ways_back::newer_data_in(state, notice);
            let (mask, is_complete) = self.mask_of(state, notice);
            if !is_complete {
                details.log.clear();
            }
            compose::item(notice, &details, &mask)
        };
        notices.iter().enumerate().map(item).collect_vec()
    }

    /// Sends one message. `owner`: the address that gets it in place of those of a mail notifier.
    pub(super) async fn send(
        &self,
        state: &ClusterState,
        notifier: &Notifier,
        owner: Option<&str>,
        items: Vec<NotificationItem>,
        dropped: u64,
    ) -> Outcome {
        let message = compose::notification(self.config.cluster_name.as_deref(), notifier.name.as_str(), items, dropped);
        let value = |setting: &Setting| self.value(state, setting);
        match &notifier.channel {
            Channel::Webhook { url, format } => self.webhooks.post(&parse_url(&value(url)?)?, *format, &message).await,
            Channel::Mail(server) => {
                let to: Vec<String> = match owner {
                    Some(address) => vec![address.to_owned()],
                    None => server.to.iter().map(value).collect::<Result<_, _>>()?,
                };
                let login = match (&server.user, &server.password) {
                    (Some(user), Some(password)) => Some((value(user)?, value(password)?)),
                    _ => None,
                };
                let account = Account { server, from: value(&server.from)?, to, login };
                mail::send(&account, &self.config.name, self.cluster, &message).await
            }
            Channel::Job(job) => Err(Failure::temporary(format!("the notifier runs the job {job} now"))),
        }
    }

    /// The URL of a job's watchdog.
    pub(super) fn watchdog(&self, state: &ClusterState, job: &JobName) -> Result<Url, Failure> {
        let setting = state.jobs.get(job).and_then(|entry| entry.job.notify.ping.as_ref());
        parse_url(&self.value(state, setting.ok_or_else(|| Failure::temporary("the job has no `ping` any more"))?)?)
    }

    pub(super) async fn ping(&self, url: &Url, cause: Cause) -> Outcome {
        self.webhooks.ping(url, cause).await
    }

    fn value(&self, state: &ClusterState, setting: &Setting) -> Result<String, Failure> {
        match setting {
            Setting::Plain(text) => Ok(text.clone()),
            Setting::Secret(name) => {
                let version = state.secrets.get(name).map_or(0, |record| record.version);
                let value = self.open(state, name, version).map_err(|error| Failure::temporary(error.to_string()))?;
                Ok(value.trim().to_owned())
            }
        }
    }

    fn open(&self, state: &ClusterState, name: &SecretName, version: u64) -> Result<String, OpenError> {
        let value = self.keys.open(state, &SecretRef { name: name.clone(), version })?;
        Ok(String::from_utf8_lossy(&value).into_owned())
    }

    /// The secrets of the notice's app or job, and whether they are all that its task can have had.
    fn mask_of(&self, state: &ClusterState, notice: &Notice) -> (Mask, bool) {
        let definition = match &notice.subject {
            Subject::App(id) => state.apps.get(id).map(|record| (&record.app.options, record.app.last_config_change_at)),
            Subject::Job(name) => state.jobs.get(name).map(|entry| (&*entry.job.options, entry.job.changed_at)),
            Subject::Node(_) | Subject::Cluster => None,
        };
        let (mut mask, since) = (Mask::default(), notice.since.unwrap_or(notice.at));
        // An earlier definition may have named other secrets.
        let mut is_complete = definition.is_some_and(|(_, changed_at)| changed_at <= since || state.secrets.is_empty());
        for secret in definition.into_iter().flat_map(|(options, _)| options.secrets()) {
            let record = state.secrets.get(&secret.name);
            // The state loses a replaced value with the last task that has it.
            is_complete &= record.is_some_and(|record| record.version == 1 || record.changed_at <= since);
            for version in record.into_iter().flat_map(|record| record.values.keys()) {
                match self.open(state, &secret.name, *version) {
                    Ok(value) => mask.add(&value),
                    Err(_) => is_complete = false,
                }
            }
        }
        (mask, is_complete)
    }
}
