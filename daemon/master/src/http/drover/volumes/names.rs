//! How requests name a volume: by its id, or as `OWNER:NAME[:INSTANCE]`. Only with `@TAG` after that do they name a copy.

use crate::http::problem::ProblemResponse;
use drover_api::check_volume_name;
use drover_core::model::ids::{AppId, JobName};
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::state::ClusterState;
use hyper::StatusCode;
use itertools::Itertools;

/// `OWNER:NAME[:INSTANCE]`.
struct Reference<'a> {
    owner: &'a str,
    name: &'a str,
    instance: Option<u32>,
}

impl<'a> Reference<'a> {
    /// `None`: it is an id.
    fn parse(text: &'a str) -> Result<Option<Self>, ProblemResponse> {
        let parts: Vec<&str> = text.split(':').collect_vec();
        match parts[..] {
            [_] => Ok(None),
            [owner, name] => Ok(Some(Self { owner, name, instance: None })),
            [owner, name, instance] => {
                Ok(Some(Self { owner, name, instance: Some(instance.parse().map_err(|_| invalid(text))?) }))
            }
            _ => Err(invalid(text)),
        }
    }

    /// The first slash of an app may be left out.
    fn matches(&self, volume: &Volume) -> bool {
        let owner = volume.owner.as_str();
        (owner == self.owner || owner.strip_prefix('/') == Some(self.owner))
            && volume.name == self.name
            && self.instance.is_none_or(|instance| instance == volume.instance)
    }
}

/// The volume that a text names. Without a number it is that of instance 0, unless other instances have such a volume.
pub(super) fn find<'a>(state: &'a ClusterState, text: &str) -> Result<&'a Volume, ProblemResponse> {
    let (name, tag) = text.split_once('@').map_or((text, None), |(name, tag)| (name, Some(tag)));
    let reference = Reference::parse(name)?;
    let is_named = |volume: &&Volume| match &reference {
        Some(reference) => reference.matches(volume),
        None => volume.id.stem() == name || volume.id.as_str() == name,
    };
    let found: Vec<&Volume> = match tag {
        Some(tag) => state.copies.all().filter(|copy| copy.tag() == tag).filter(is_named).take(5).collect_vec(),
        None => state.volumes.values().filter(is_named).take(5).collect_vec(),
    };
    match found[..] {
        [] => Err(ProblemResponse::not_found(format!("volume {text}")).remedy("drover volumes list   # OWNER:NAME[:INSTANCE]")),
        [one] if one.instance == 0 || tag.is_some() || reference.is_none_or(|reference| reference.instance.is_some()) => {
            Ok(one)
        }
        _ => {
            let found: Vec<String> = found.iter().map(|volume| format!("{volume} (id {})", volume.id.stem())).collect_vec();
            Err(ProblemResponse::bad_request(format!("{text} does not say which volume is meant"))
                .because(format!("it may be {}", found.join(", ")))
                .remedy("the same command with the number of the instance, or with the id"))
        }
    }
}

/// The owner, the name and the instance of a volume that does not exist yet. An app need not be defined. A job must be, because its
/// volumes belong to its group.
pub(super) fn of_new<'a>(state: &ClusterState, text: &'a str) -> Result<(VolumeOwner, &'a str, u32), ProblemResponse> {
    let Reference { owner, name, instance } = Reference::parse(text)?.ok_or_else(|| invalid(text))?;
    check_volume_name(name).map_err(|rule| invalid(text).because(format!("its name {rule}")))?;
    let instance = instance.unwrap_or(0);
    Ok((owner_named(state, owner, instance)?.ok_or_else(|| invalid(text))?, name, instance))
}

/// The app or job of `OWNER[:INSTANCE]`, as [`of_new`] finds it, and the number if the text has one.
pub(in crate::http::drover) fn instance_named(
    state: &ClusterState,
    text: &str,
) -> Result<(VolumeOwner, Option<u32>), ProblemResponse> {
    let invalid =
        || ProblemResponse::bad_request(format!("{text:?} is not an instance")).because("write APP[:INSTANCE] or JOB");
    let (owner, number) = text.split_once(':').map_or((text, None), |(owner, number)| (owner, Some(number)));
    let number = number.map(str::parse).transpose().map_err(|_| invalid())?;
    let owner = owner_named(state, owner, number.unwrap_or(0))?.ok_or_else(invalid)?;
    let number = if matches!(owner, VolumeOwner::App(_)) { number } else { Some(0) };
    Ok((owner, number))
}

/// `None`: the text or the number is invalid.
fn owner_named(state: &ClusterState, owner: &str, instance: u32) -> Result<Option<VolumeOwner>, ProblemResponse> {
    let job = JobName::parse(owner).ok().and_then(|name| state.jobs.get(&name));
    let app = AppId::parse(&format!("/{}", owner.trim_start_matches('/'))).ok();
    match (job, app) {
        (Some(entry), _) if instance == 0 => Ok(Some(VolumeOwner::of_job(&entry.job))),
        (None, Some(app)) if owner.contains('/') || state.apps.contains_key(&app) => Ok(Some(VolumeOwner::App(app))),
        (None, _) if !owner.contains('/') => Err(ProblemResponse::not_found(format!("app or job {owner}"))
            .remedy("define the job first, disabled; or write the id of an app with its first slash")),
        _ => Ok(None),
    }
}

/// Whether an error of [`find`] means that the text names nothing.
pub(super) fn is_unknown(error: &ProblemResponse) -> bool {
    error.status == StatusCode::NOT_FOUND
}

fn invalid(text: &str) -> ProblemResponse {
    ProblemResponse::bad_request(format!("{text:?} is not a volume"))
        .because("write APP:NAME[:INSTANCE] or JOB:NAME, such as /shop/db:data")
}
