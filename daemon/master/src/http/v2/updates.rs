//! The changes of apps that a request asks for.

use super::request::ParsedRequest;
use drover_api::files::Given;
use drover_api::members::{Search, ignored};
use drover_api::routes::Marathon;
use drover_api::v2::Error;
use drover_api::v2::definition::{AppUpdate, Mode, read_app, read_apps};
use drover_api::v2::pod::{Origins, read_pod};
use drover_core::model::apps::app::App;
use drover_core::model::ids::AppId;
use drover_core::state::ClusterState;
use serde_json::Value;
use std::collections::BTreeMap;

/// The current definitions of the apps in a request; `None` for an app that does not exist.
pub(in crate::http) struct CurrentApps(BTreeMap<AppId, Option<App>>);

impl CurrentApps {
    pub(in crate::http) fn copy(state: &ClusterState, ids: impl Iterator<Item = AppId>) -> Self {
        let copy = |id: AppId| (state.apps.get(&id).map(|record| record.app.clone()), id);
        Self(ids.map(copy).map(|(app, id)| (id, app)).collect::<BTreeMap<_, _>>())
    }

    pub(in crate::http) fn get(&self, id: &AppId) -> Option<&App> {
        self.0.get(id)?.as_ref()
    }

    /// Whether none of the apps has changed.
    pub(in crate::http) fn are_current(&self, state: &ClusterState) -> bool {
        let version = |app: Option<&App>| app.map(|app| app.version);
        self.0.iter().all(|(id, app)| version(app.as_ref()) == version(state.apps.get(id).map(|record| &record.app)))
    }
}

/// The updates in a document.
pub(super) struct Updates {
    result: Result<Vec<AppUpdate>, Error>,
    /// The contents of their files.
    pub(super) contents: Given,
    /// A warning about the unknown members, if there are any.
    pub(super) ignored: Option<String>,
    /// If the document is a pod: where it has the members of its app.
    pub(super) origins: Origins,
}

impl Updates {
    /// Copies the apps that the request may change.
    pub(super) fn current_apps(request: &ParsedRequest, state: &ClusterState) -> CurrentApps {
        let documents = match (request.route, request.document()) {
            (Marathon::PutApps | Marathon::PatchApps, Ok(Value::Array(documents))) => documents.as_slice(),
            (Marathon::PutApp | Marathon::PatchApp, _) => &[],
            _ => return CurrentApps(BTreeMap::new()),
        };
        let listed = documents.iter().filter_map(|document| AppId::parse(document.get("id")?.as_str()?).ok());
        CurrentApps::copy(state, AppId::parse(&request.path[0]).ok().into_iter().chain(listed))
    }

    /// Reads the updates from the document of a request.
    pub(super) fn read(request: &ParsedRequest, apps: CurrentApps) -> Self {
        let current = |id: &AppId| apps.get(id);
        let (mut search, mut origins) = (Search::default(), Origins::default());
        let mut one = |id, mode| read_app(request.document()?, id, mode, current, &mut search).map(|update| vec![update]);
        let mode = if request.flag("partialUpdate", true) { Mode::Partial } else { Mode::Full };
        let result = match request.route {
            Marathon::CreateApp => one(None, Mode::Full),
            Marathon::PutApps => request.document().and_then(|list| read_apps(list, mode, current, &mut search)),
            Marathon::PatchApps => request.document().and_then(|list| read_apps(list, Mode::Partial, current, &mut search)),
            Marathon::PutApp => match AppId::parse(&request.path[0]) {
                Ok(id) => one(Some(&id), mode),
                // The id is invalid. Check the rest of the document with another one, to report all errors together.
                Err(_) => one(Some(&AppId::parse("/app").expect("the id is valid")), Mode::Full),
            },
            Marathon::PatchApp => match AppId::parse(&request.path[0]) {
                Ok(id) => one(Some(&id), Mode::Partial),
                Err(_) => Ok(Vec::new()),
            },
            Marathon::CreatePod | Marathon::PutPod => request.document().and_then(|pod| {
                let url = (request.route == Marathon::PutPod).then_some(request.path[0].as_str());
                read_pod(pod, url, &mut origins, &mut search).map(|update| vec![update])
            }),
            _ => Ok(Vec::new()),
        };
        let documents = request.document().ok().filter(|_| result.as_ref().is_ok_and(|updates| !updates.is_empty()));
        let documents = documents.map(|document| document.as_array().map_or(std::slice::from_ref(document), Vec::as_slice));
        Self {
            result,
            contents: Given::in_definitions(documents.unwrap_or_default()),
            ignored: ignored(&search.ignored),
            origins,
        }
    }

    /// The update of each app in the document.
    pub(super) fn all(&self) -> Result<Vec<AppUpdate>, Error> {
        self.result.clone()
    }

    /// The update of the only app in the document.
    pub(super) fn one(&self) -> Result<AppUpdate, Error> {
        Ok(self.all()?.pop().expect("a request that defines an app has a document"))
    }
}
