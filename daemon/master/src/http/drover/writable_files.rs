//! Asks the nodes whether their volumes can take the [writable files](drover_core::model::volumes::writable_files) of a request, so that a plan
//! and an apply fail while the tasks still run. It also carries out the caller's choice between the two versions of a file.

use crate::http::api::Api;
use crate::http::problem::ProblemResponse;
use drover_api::agent::{FileComparison, NodeQuery, NodeReply, VolumeFilesQuery};
use drover_api::drover::{Applied, ApplyRequest};
use drover_api::files::mark_of;
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::model::volumes::volume::{Volume, VolumeOwner, VolumeRequest};
use drover_core::model::volumes::writable_files::{Version, Versions, resolve, wanted_in};
use drover_core::state::{ClusterState, Command};
use futures_util::{StreamExt, future, stream};
use itertools::Itertools;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// How many volumes are compared at a time.
const QUERIES_MAX: usize = 8;

/// Most files that an error names.
const NAMED_MAX: usize = 20;

/// A volume that has data, with the files that an app or a job wants in it.
struct Target<'a> {
    user: VolumeOwner,
    mount: &'a VolumeRequest,
    volume: &'a Volume,
    wanted: Versions,
    /// The files of the current definition and of the kept versions, the newest first.
    earlier: Vec<Versions>,
}

#[derive(Default)]
struct Finding {
    /// As `USER:PATH`.
    conflicts: Vec<String>,
    warning: Option<String>,
    /// What the node has to record before the next start.
    record: Option<VolumeFilesQuery>,
}

/// Whether a request is worth a [`check`].
pub(super) fn are_in(request: &ApplyRequest) -> bool {
    let has_any = |one: &Value| one["files"].as_array().is_some_and(|all| all.iter().any(|file| !file["writable"].is_null()));
    request.apps.iter().chain(&request.jobs).any(has_any)
}

/// Returns warnings, or an error if the request changes a file that a task has changed. `is_applied`: nodes record the choices.
pub(super) async fn check(
    api: &Api,
    state: &ClusterState,
    request: &ApplyRequest,
    (commands, response): (&[Command], &Applied),
    is_applied: bool,
) -> Result<Vec<String>, ProblemResponse> {
    let targets = if are_in(request) { targets(state, commands, response) } else { Vec::new() };
    let comparisons = targets.iter().map(|target| target.compare(api, state, request)).collect_vec();
    let findings: Vec<Finding> = stream::iter(comparisons).buffered(QUERIES_MAX).collect().await;
    let conflicts = findings.iter().flat_map(|finding| &finding.conflicts).unique().collect_vec();
    if let Some(first) = conflicts.first() {
        let more = Some(conflicts.len().saturating_sub(NAMED_MAX)).filter(|more| *more > 0).map(|more| format!("{more} more"));
        return Err(ProblemResponse::conflict("tasks have changed files that the definitions change too; nothing was changed")
            .because(conflicts.iter().take(NAMED_MAX).copied().chain(&more).join(", "))
            .remedy(format!(
                "add --keep-file {first} for the task's version, or --overwrite-file {first} for yours; both also take a directory, \
                 and drover cp saves a file first"
            )));
    }
    let records = targets.iter().zip(&findings).filter(|_| is_applied);
    let records = records.filter_map(|(target, finding)| Some(ask(api, target.volume, finding.record.clone()?))).collect_vec();
    let results = stream::iter(records).buffered(QUERIES_MAX).filter_map(|result| future::ready(result.err()));
    match results.collect::<Vec<String>>().await.first() {
        Some(why) => {
            Err(ProblemResponse::conflict("a volume cannot be prepared for its files; no app was changed").because(why))
        }
        None => Ok(findings.into_iter().filter_map(|finding| finding.warning).collect_vec()),
    }
}

/// Sends a query about a volume to its node.
pub(super) async fn ask(api: &Api, volume: &Volume, query: VolumeFilesQuery) -> Result<NodeReply, String> {
    let query = NodeQuery::VolumeFiles { volume: volume.id.clone(), query };
    api.agents.query_in_turn(&volume.agent, query).await.map_err(|why| format!("node {} {why}", volume.host))
}

fn targets<'a>(state: &'a ClusterState, commands: &'a [Command], response: &'a Applied) -> Vec<Target<'a>> {
    let mut users: BTreeMap<&str, (VolumeOwner, &TaskOptions)> = BTreeMap::new();
    for name in response.apps.iter().chain(&response.jobs).filter(|it| it.after.is_some()).map(|it| it.name.as_str()) {
        users.extend(state.apps.get(name).map(|it| (name, (VolumeOwner::App(it.app.id.clone()), &it.app.options))));
        users.extend(state.jobs.get(name).map(|it| (name, (VolumeOwner::of_job(&it.job), &*it.job.options))));
    }
    for command in commands.iter().flat_map(Command::members) {
        match command {
            Command::ChangeApps { changes, .. } => {
                let apps = changes.iter().filter_map(|change| change.to.as_ref());
                users.extend(apps.map(|app| (app.id.as_str(), (VolumeOwner::App(app.id.clone()), &app.options))));
            }
            Command::PutJob { job, .. } => _ = users.insert(job.name.as_str(), (VolumeOwner::of_job(job), &job.options)),
            _ => {}
        }
    }
    let mut targets: Vec<Target<'a>> = Vec::new();
    for (name, (user, options)) in users {
        let (app, job) = (state.apps.get(name), state.jobs.get(name).map(|entry| &*entry.job.options));
        let versions = app.into_iter().flat_map(|it| it.versions.values().collect_vec().into_iter().rev());
        let before = app.map(|it| &it.app).into_iter().chain(versions).map(|app| &app.options).chain(job).collect_vec();
        for mount in &options.volumes {
            let wanted = wanted_in(options, mount);
            let Some((owner, _)) = mount.created_for(&user, 0).filter(|_| !wanted.is_empty()) else { continue };
            let files_of = |options: &&TaskOptions| {
                let same = options.volumes.iter().find(|other| other.name == mount.name);
                same.map(|same| wanted_in(options, same)).unwrap_or_default()
            };
            let earlier = before.iter().map(files_of).dedup().collect_vec();
            let is_meant = |it: &&Volume| it.name == mount.name && !it.is_new && (it.instance == 0 || !mount.is_shared);
            for volume in state.volumes_of(&owner).filter(is_meant) {
                if !targets.iter().any(|other| other.volume.id == volume.id && other.wanted == wanted) {
                    targets.push(Target {
                        user: user.clone(),
                        mount,
                        volume,
                        wanted: wanted.clone(),
                        earlier: earlier.clone(),
                    });
                }
            }
        }
    }
    targets
}

impl Target<'_> {
    /// A node that cannot be asked does not hold up the request, which may be the repair. The start compares the files again.
    async fn compare(&self, api: &Api, state: &ClusterState, request: &ApplyRequest) -> Finding {
        self.try_to_compare(api, state, request).await.unwrap_or_else(|why| {
            let warning = format!("it is unknown whether {} can take the changed files: {why}", self.volume);
            Finding { warning: self.is_changed().then_some(warning), ..Finding::default() }
        })
    }

    async fn try_to_compare(&self, api: &Api, state: &ClusterState, request: &ApplyRequest) -> Result<Finding, String> {
        let mut found = self.query(api, None).await?;
        let mut assumed = None;
        if found.copied.is_none()
            && let Some(files) = self.earlier.iter().find(|files| mark_in(state, files).as_ref() == Some(&found.mark))
        {
            assumed = Some(files.clone());
            found = self.query(api, assumed.clone()).await?;
        }
        let is_known = found.copied.is_some();
        let copied = found.copied.clone().unwrap_or_default();
        let keeps = |path: &str| choice(request, self.user.as_str(), &self.shown(path));
        assumed = resolve(&copied, &self.wanted, self.mount.is_shared, &found.conflicts, &keeps).or(assumed);
        if assumed.is_some() && assumed != found.copied {
            found = self.query(api, assumed.clone()).await?;
        }
        let user = self.user.as_str();
        let mut conflicts = found.conflicts.keys().map(|path| format!("{user}:{}", self.shown(path).display())).collect_vec();
        let warning = match conflicts.first() {
            _ if self.is_changed() => None,
            // An import has brought other data, and the request asks for nothing new.
            Some(first) if !is_known => Some(format!(
                "{first} differs from the definition, so no file is copied to {}; choose with --keep-file or --overwrite-file",
                self.volume
            )),
            None if found.is_pending && matches!(self.user, VolumeOwner::App(_)) => {
                Some(format!("{} only gets the changed files at the next start: drover apps restart {user}", self.volume))
            }
            _ => None,
        };
        conflicts.retain(|_| warning.is_none());
        let record = assumed.map(|files| VolumeFilesQuery::Record { mark: found.mark, files, wanted: self.wanted.clone() });
        Ok(Finding { conflicts, warning, record })
    }

    async fn query(&self, api: &Api, assumed: Option<Versions>) -> Result<FileComparison, String> {
        let query = VolumeFilesQuery::Compare { wanted: self.wanted.clone(), assumed, is_shared: self.mount.is_shared };
        match ask(api, self.volume, query).await? {
            NodeReply::FileComparison(comparison) => Ok(comparison),
            _ => Err(format!("node {} sent an invalid reply", self.volume.host)),
        }
    }

    fn is_changed(&self) -> bool {
        self.earlier.first() != Some(&self.wanted)
    }

    /// Where the task sees a path of the volume.
    fn shown(&self, path: &str) -> PathBuf {
        let inner = Path::new(path).strip_prefix(self.mount.sub_path.as_deref().unwrap_or_default());
        Path::new(&self.mount.path).iter().chain(inner.unwrap_or(Path::new(path))).collect()
    }
}

fn mark_in(state: &ClusterState, files: &Versions) -> Option<String> {
    let mut all = Vec::new();
    for (path, Version(hash, mode)) in files {
        all.push((path.as_str(), state.contents.get(hash)?.bytes(), *mode));
    }
    Some(mark_of(all.into_iter()))
}

/// Whether the request keeps the task's version of a file, or overwrites it. The longest path decides, and in doubt the file is kept.
fn choice(request: &ApplyRequest, user: &str, path: &Path) -> Option<bool> {
    let length = |text: &String| {
        let above = text.strip_prefix(user).and_then(|rest| rest.strip_prefix(':')).unwrap_or(text);
        (above.starts_with('/') && path.starts_with(above)).then(|| Path::new(above).components().count())
    };
    let [keep, overwrite] = [&request.keep_files, &request.overwrite_files].map(|all| all.iter().filter_map(length).max());
    keep.or(overwrite).map(|_| keep >= overwrite)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_named_file_is_overwritten() {
        for (keep, overwrite, expect) in [
            ("", "", None),
            ("", "/web:/app/a", Some(false)),
            ("", "/app/", Some(false)),
            ("", "/other:/app/a", None),
            ("", "/ap", None),
            ("", "/web:", None),
            ("/", "/app/a", Some(false)),
            ("/app/a", "/web:/app", Some(true)),
            ("/app/a", "/app/a", Some(true)),
        ] {
            let request =
                ApplyRequest { keep_files: vec![keep.into()], overwrite_files: vec![overwrite.into()], ..Default::default() };
            assert_eq!(choice(&request, "/web", Path::new("/app/a")), expect, "{keep} {overwrite}");
        }
    }
}
