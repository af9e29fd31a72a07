//! Reads how far apps are from their definitions.

pub(crate) mod previous_release;

use crate::client::Client;
use crate::exit::Failure;
use drover_api::drover::DeployProgress;
use drover_api::routes;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// Up to this number of apps, a request names them; beyond it, all apps of the cluster are read.
const NAMED_MAX: usize = 8;

/// The apps that exist, by id.
pub(crate) type Apps = BTreeMap<String, DeployProgress>;

/// A deployment in progress.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Deployment {
    pub(crate) id: String,
    pub(crate) affected_apps: Vec<String>,
}

/// The deployments in progress.
pub(crate) async fn deployments(client: &Client) -> Result<Vec<Deployment>, Failure> {
    client.call(routes::GetDeployments::at()).await?.decode_as()
}

/// Reads the same apps again and again.
pub(crate) struct ProgressReader<'a> {
    client: &'a Client,
    ids: BTreeSet<&'a String>,
    /// Whether the leader has turned out to be of the previous release.
    is_previous_release: bool,
}

impl<'a> ProgressReader<'a> {
    pub(crate) fn new(client: &'a Client, ids: impl Iterator<Item = &'a String>) -> Self {
        Self { client, ids: ids.collect(), is_previous_release: false }
    }

    /// Whether each read has all apps of the cluster.
    pub(crate) fn reads_all(&self) -> bool {
        self.ids.len() > NAMED_MAX
    }

    /// The apps, all at the same moment.
    pub(crate) async fn read(&mut self) -> Result<Apps, Failure> {
        if self.ids.is_empty() {
            return Ok(Apps::new());
        }
        let named = self.ids.iter().copied().filter(|_| !self.reads_all());
        if !self.is_previous_release {
            let listed = self.client.read(routes::ListApps::at().with("progress", true).with_all("app", named)).await?;
            let own = listed.apps.into_iter().filter(|app| self.ids.contains(&app.id));
            match own.map(|app| Some((app.id, *app.progress?))).collect() {
                Some(apps) => return Ok(apps),
                None => self.is_previous_release = true,
            }
        }
        match self.reads_all() {
            true => previous_release::read_together(self.client, &self.ids).await,
            false => previous_release::read_each(self.client, &self.ids).await,
        }
    }
}
