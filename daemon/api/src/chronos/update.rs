//! Updates of a job through Chronos' API.

use super::definition::{Kind, read_job};
use super::error::{Error, ValidationErrors};
use super::policies;
use super::shown::{self, Version};
use crate::read::{Dialect, Reading};
use crate::template::{network, options, system, volumes};
use drover_core::model::jobs::job::{Job, Trigger};
use drover_core::model::jobs::schedule;
use drover_core::model::time::Timestamp;
use drover_core::state::JobEntry;
use serde_json::Value;

/// Completes a job that was `read` from a `document` in Chronos' API with what clients of Chronos do not know. The group, the
/// notifications, `backup` and the time to stop stay as they are in `before`, and so do the GPUs, the volumes and the options in
/// the tables of `template::options` unless the document has those members.
/// A job stays on the cluster network, unless its container names another one.
/// The policies stay, except those that the new trigger or `concurrent` contradict.
/// Secrets stay, except that of a variable which gets a plain value, and that of an image which is removed.
/// A job that runs on request stays one, unless the document has a schedule or parents.
/// Constraints with operators that Chronos does not have are accepted if the list is unchanged.
///
/// # Errors
/// The document has errors.
pub fn keep_own_members(
    read: Result<Job, Error>,
    document: &Value,
    kind: Kind,
    before: &JobEntry,
    now: Timestamp,
) -> Result<Job, Error> {
    let has_no_trigger =
        document["schedule"].is_null() && document["parents"].as_array().map_or(document["parents"].is_null(), Vec::is_empty);
    let kind = if before.job.is_on_request() && has_no_trigger { Kind::OnRequest } else { kind };
    let read = if kind == Kind::OnRequest { read_job(document, kind, now) } else { read };
    let shown = || drover_core::model::json::to_value(&shown::job(before, Version::Three));
    let has_own_operator = before.job.constraints.iter().any(|constraint| constraint.operator.counts_tasks());
    let keeps_constraints = has_own_operator && document["constraints"] == shown()["constraints"];
    let mut job = if keeps_constraints || !document["egress"].is_null() {
        let mut document = document.clone();
        // Whether it can be enforced depends on the network, which the job only gets below.
        document["egress"].take();
        if keeps_constraints {
            document["constraints"].take();
        }
        read_job(&document, kind, now)?
    } else {
        read?
    };
    if keeps_constraints {
        job.constraints.clone_from(&before.job.constraints);
    }
    let mut options = (*before.job.options).clone();
    options.downloads.clone_from(&job.options.downloads);
    options.service.clone_from(&job.options.service);
    if volumes::is_given(document) {
        options.volumes.clone_from(&job.options.volumes);
    }
    job.resources.gpus = before.job.resources.gpus;
    let mut errors = ValidationErrors::default();
    let reading = Reading::original(Dialect::Chronos);
    options::read(&reading.root(document, String::new()), &mut job.resources, &mut options, &mut errors);
    options.secret_env.retain(|name, _| !job.env.contains_key(name));
    options.pull_secret = options.pull_secret.filter(|_| job.container.is_some());
    if job.options.network.is_some() || document["container"]["network"].as_str().is_some_and(|name| !name.trim().is_empty()) {
        options.network = job.options.network.clone().map(|new| options.network.take().unwrap_or(new));
    }
    network::complete(options.network.as_mut(), None, &job.properties, "", &mut errors);
    volumes::check_job(&job.name, options.group.as_ref(), &options.volumes, job.container.as_deref(), &mut errors);
    options::check(&options, &job.resources, "", &mut errors);
    crate::template::files::check(&options, job.container.as_deref(), &job.properties, "", &mut errors);
    crate::template::resources::check(&options.limits, &job.resources, &job.properties, "", &mut errors);
    let mut policies = policies::kept(&before.job.policies, &job, document);
    let context = policies::Context {
        has_schedule: matches!(job.trigger, Trigger::Schedule(_)),
        has_parents: kind == Kind::Dependent,
        has_volumes: !options.volumes.is_empty(),
        constraints: &job.constraints,
        epsilon: job.epsilon,
        retry_delay: job.retry_delay,
    };
    policies::check(&policies, &context, &mut errors);
    if let (Trigger::Schedule(old), Trigger::Schedule(new)) = (&before.job.trigger, &job.trigger)
        && old.zone.name() != new.zone.name()
    {
        for other in &mut policies.more_schedules {
            match schedule::parse(&other.text, new.zone.name(), now) {
                Ok(moved) => *other = moved,
                Err(_) => errors.push("/scheduleTimeZone", format!("contradicts the schedule '{}'", other.text)),
            }
        }
    }
    let job = Job {
        kill_grace: before.job.kill_grace,
        notify: before.job.notify.clone(),
        backup: before.job.backup.clone(),
        policies: policies.into(),
        options: options.into(),
        ..job
    };
    system::check_job(&job, &mut errors);
    crate::template::egress::check(job.template(), "", &mut errors);
    if errors.is_empty() { Ok(job) } else { Err(Error::Invalid(errors)) }
}
