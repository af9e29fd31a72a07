//! `GET /drover/v1/files`: the files of an app or a job with their contents. Only a caller that may change the definition gets them.

use crate::http::problem::ProblemResponse;
use drover_api::drover::{ApiVersion, DefinedFile, DefinedFiles};
use drover_api::files::encode;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::AppId;
use drover_core::model::tasks::file::{FileContent, TaskFile};
use drover_core::model::time::Timestamp;
use drover_core::requests::access::{Object, Verb, check};
use drover_core::state::ClusterState;
use itertools::Itertools;

pub(super) fn show(state: &ClusterState, grant: &Grant, query: &[(String, String)]) -> Result<DefinedFiles, ProblemResponse> {
    let value = |name: &str| query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
    let (object, options) = match (value("app"), value("job"), value("version")) {
        (Some(id), None, version) => {
            let record = AppId::parse(id).ok().and_then(|id| state.apps.get(&id));
            let record = record.ok_or_else(|| ProblemResponse::not_found(format!("app {id}")).remedy("drover apps list"))?;
            let app = version.map_or(Some(&record.app), |version| record.versions.get(&Timestamp::parse(version)?));
            let missing =
                || ProblemResponse::not_found(format!("this version of {id}")).remedy(format!("drover apps history {id}"));
            (Object::App(&record.app.id), &app.ok_or_else(missing)?.options)
        }
        (None, Some(name), None) => {
            let missing = || ProblemResponse::not_found(format!("job {name}")).remedy("drover jobs list");
            let job = &state.jobs.get(name).ok_or_else(missing)?.job;
            (Object::Job(&job.name, job.options.group.as_ref()), &*job.options)
        }
        _ => return Err(ProblemResponse::bad_request("the query must have either app, perhaps with version, or job")),
    };
    check(grant, Verb::Write, object)
        .map_err(|missing| ProblemResponse::forbidden(format!("{grant} may not read the files of {object}: {missing}")))?;
    let with_content = |TaskFile { path, content, mode, owner, is_writable, .. }: &TaskFile| {
        let file = DefinedFile {
            path: path.clone(),
            mode: format!("{mode:04o}"),
            owner: owner.clone(),
            writable: *is_writable,
            ..DefinedFile::default()
        };
        match content {
            FileContent::Secret(secret) => DefinedFile { secret: Some(secret.name.to_string()), ..file },
            FileContent::Template(template) => DefinedFile { template: Some(template.text.clone()), ..file },
            FileContent::Stored(hash) => match encode(state.contents[hash].bytes()) {
                ("text", text) => DefinedFile { text: Some(text), ..file },
                (_, base64) => DefinedFile { base64: Some(base64), ..file },
            },
        }
    };
    Ok(DefinedFiles { api_version: ApiVersion, files: options.files.iter().map(with_content).collect_vec() })
}
