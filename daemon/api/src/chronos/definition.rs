//! Reads the job definitions that clients send.

use super::container;
use super::error::{Error, ValidationErrors};
use super::{network, policies};
use crate::field::Read::{Any, Joint, Own};
use crate::field::{self, Field};
use crate::members::Search;
use crate::notifier::read_notify;
use crate::read::{Dialect, JsonField, Reading, set};
use crate::schema::parts::{boolean, duration, list, period, text, whole, word};
use crate::template::network::NetworkMode;
use crate::template::{SECONDS_MAX, SharedMembers, backup, system, variables_schema};
use drover_core::model::ids::{GroupId, JobName};
use drover_core::model::jobs::job::{
    EPSILON_DEFAULT, JOB_RESOURCES_DEFAULT, Job, LEASE_MIN, RETRIES_DEFAULT, RETRY_DELAY_DEFAULT, Trigger,
};
use drover_core::model::jobs::job_policies::{Policies, SCHEDULES_MAX};
use drover_core::model::jobs::schedule::{self, Part, Schedule};
use drover_core::model::tasks::kernel_limits::{self, TooLarge};
use drover_core::model::tasks::run_spec::largest_spec;
use drover_core::model::tasks::task::Program;
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::model::tasks::{sandbox, store_paths};
use drover_core::model::time::{Millis, Timestamp};
use itertools::Itertools;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Schedule of a job that is posted without one: once, immediately.
pub const SCHEDULE_WHEN_MISSING: &str = "R1//PT24H";

/// Most retries of a run.
const RETRIES_MAX: u32 = 10_000;

/// The route that the job was posted to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `/iso8601`: a job with a schedule.
    Scheduled,
    /// `/dependency`: a job that runs after other jobs.
    Dependent,
    /// No route: a job of drover's own API that only runs on request.
    OnRequest,
}

/// Members of Chronos that drover does not support. They are accepted if they are blank.
pub(crate) const UNSUPPORTED: [(&str, &str); 3] = [
    ("executor", "drover has no custom executors"),
    ("executorFlags", "drover has no custom executors"),
    ("taskInfoData", "drover has no custom executors"),
];

/// Members that the API adds to its responses, and ignores in requests. A dependent job has no use for a time zone.
pub(crate) const READ_ONLY: [&str; 6] =
    ["errorCount", "errorsSinceLastSuccess", "lastError", "lastSuccess", "successCount", "scheduleTimeZone"];

/// The fields that only jobs have, besides their [policies] and those about notifications.
#[rustfmt::skip]
pub(crate) const FIELDS: &[Field<Job>] = &[
    ("name", name_schema, "The name of the job, which is unique in the cluster. It consists of letters, digits, '_', '.' and '-'.", Joint),
    ("group", text, "The group that the job belongs to, such as /shop. It decides which tokens may change the job, and which rights nodes grant it.", Joint),
    ("schedule", || json!({ "anyOf": [list(text()), text()] }), "A cron line (30 2 * * *), OnCalendar= with a calendar event of systemd, or R/START/PERIOD. Or a list of up to 16.", Joint),
    ("schedules", || list(text()), "The form in which the API shows a job with several schedules: this field lists all of them, and schedule has the first.", Joint),
    ("scheduleTimeZone", text, "The time zone of the schedule, such as Europe/Berlin. Default: UTC.", Joint),
    ("parents", || list(name_schema()), "In place of a schedule: the job runs when each of these jobs has succeeded.", Joint),
    ("container", container::schema, "Options for the container in which the image runs.", Joint),
    ("arguments", || list(word()), "Arguments of the command: $1, $2 and so on.", Joint),
    ("service", text, "A systemd service that each run starts and waits for, in place of a program. It runs in the NixOS system of the field app, or of the field system.", Joint),
    ("app", text, "Only together with service: an app that boots a NixOS system. Each run starts the service in one running instance of that app.", Joint),
    ("command", text, "Chronos' spelling of cmd.", Joint),
    ("shell", boolean, "If false, command is the path of a program. Chronos' spelling of args.", Joint),
    ("runAsUser", text, "Chronos' spelling of user.", Joint),
    ("environmentVariables", variables_schema, "Chronos' spelling of env.", Joint),
    ("retries", whole, "The number of attempts after the first. Default: 2.",
        Any(|at, job, errors| set(&mut job.retries, at.whole(errors, 0..=RETRIES_MAX)))),
    ("retryDelay", period, "The delay before a retry, such as \"90s\". Default: 1 min.",
        Any(|at, job, errors| set(&mut job.retry_delay, at.period(errors)))),
    ("epsilon", period, "How late a scheduled time may be and still get a run of its own. The field missed decides about later ones. Default: 1 min.",
        Any(|at, job, errors| set(&mut job.epsilon, at.period(errors)))),
    ("lease", period, "How long a run continues on a node without contact to the masters. Default: 5 min.",
        Any(|at, job, errors| job.lease = read_lease(at, errors))),
    ("disabled", boolean, "If true, neither the schedule nor parents start the job. Default: the current value.",
        Any(|at, job, errors| set(&mut job.disabled, at.boolean(errors)))),
    ("concurrent", boolean, "Whether a run may start while another one is active.",
        Any(|at, job, errors| set(&mut job.concurrent, at.boolean(errors)))),
    ("softError", boolean, "Whether dependent jobs run even if this one has failed.",
        Any(|at, job, errors| set(&mut job.soft_error, at.boolean(errors)))),
    ("highPriority", boolean, "Whether the job is placed before other jobs.",
        Any(|at, job, errors| set(&mut job.high_priority, at.boolean(errors)))),
    ("maxCompletionTime", duration, "An attempt is stopped after this time. Default: no limit.",
        Any(|at, job, errors| job.run_time_max = read_run_time_max(at, errors))),
    ("owner", text, "Mail addresses, separated by commas, that get its notices. Also available as $CHRONOS_JOB_OWNER.",
        Any(|at, job, errors| set(&mut job.contact, at.text(errors).map(Into::into)))),
    ("ownerName", text, "The name of the person who is responsible for the job.",
        Any(|at, job, errors| set(&mut job.contact_name, at.text(errors).map(Into::into)))),
    ("description", text, "A description of the job. It has no effect.",
        Any(|at, job, errors| set(&mut job.description, at.text(errors).map(Into::into)))),
    ("backup", backup::schema, backup::DESCRIPTION,
        Own(|at, job, errors| job.backup = backup::read(at, errors).into())),
];

/// Parses the body of a request.
///
/// # Errors
/// The body is not JSON.
pub fn parse(body: &[u8]) -> Result<Value, Error> {
    crate::encoding::json(body).map_err(Error::NotJson)
}

/// Reads a job definition. Ignores the counters and dates that the server maintains. `now` replaces an empty start time.
///
/// # Errors
/// The document is not an object, or the definition has errors; all of them are returned.
pub fn read_job(document: &Value, kind: Kind, now: Timestamp) -> Result<Job, Error> {
    read_job_with_search(document, kind, now, &mut Search::default())
}

/// As [`read_job`]. `search` gets the unknown members, also if the job has errors.
///
/// # Errors
/// As [`read_job`].
pub fn read_job_with_search(document: &Value, kind: Kind, now: Timestamp, search: &mut Search) -> Result<Job, Error> {
    read_in(&Reading::original(Dialect::Chronos), document, kind, None, now, search)
}

/// As [`read_job_with_search`], also for drover's own API. `before`: the network of the job that it replaces.
pub(crate) fn read_in(
    reading: &Reading,
    document: &Value,
    kind: Kind,
    before: Option<NetworkMode>,
    now: Timestamp,
    search: &mut Search,
) -> Result<Job, Error> {
    if !document.is_object() {
        return Err(Error::NotJson("it is another type of JSON".into()));
    }
    let mut errors = ValidationErrors::default();
    let job = Reader { document: reading.root(document, String::new()), errors: &mut errors }.job(kind, before, now);
    let unknown = reading.unknown_in(document, search);
    search.ignored.extend(unknown);
    match job {
        Some(job) if errors.is_empty() => Ok(job),
        _ => Err(Error::Invalid(errors)),
    }
}

struct Reader<'a, 'f> {
    document: JsonField<'a>,
    errors: &'f mut ValidationErrors,
}

impl<'a> Reader<'a, '_> {
    fn job(&mut self, kind: Kind, before: Option<NetworkMode>, now: Timestamp) -> Option<Job> {
        self.document.ignore(&READ_ONLY);
        for (name, why) in UNSUPPORTED {
            if let Some(at) = self.member(name).filter(|at| !at.is_blank()) {
                at.error(self.errors, format!("is not supported: {why}"));
            }
        }
        let name = self.name();
        let mut more_schedules = Vec::new();
        let trigger = match kind {
            Kind::Scheduled => {
                more_schedules = self.schedules(now);
                (!more_schedules.is_empty()).then(|| Trigger::Schedule(more_schedules.remove(0)))
            }
            Kind::Dependent => self.parents(name.as_ref()),
            Kind::OnRequest => {
                // The caller has seen that they are empty.
                _ = (self.member("parents"), self.member("schedule"), self.document.get_own("schedules"));
                Some(Trigger::Parents(BTreeSet::new()))
            }
        };
        let (mut resources, mut options) = (JOB_RESOURCES_DEFAULT, TaskOptions::default());
        let SharedMembers { program, arguments, user, container, env, constraints, mut kill_grace, volumes, properties } =
            SharedMembers::read(&self.document, &mut resources, &mut options, container::read, self.errors);
        let (mut container, properties) = (container.flatten().map(Box::new), properties.unwrap_or_default());
        if container.as_ref().is_some_and(|container| container.source.is_system) {
            // A job gets no volume by default.
            system::set_defaults(&self.document, &mut resources, &mut kill_grace);
        }
        self.check_sandbox(&properties, user.as_deref(), container.is_some());
        options.volumes = volumes.unwrap_or_default();
        network::read(&self.document, before, container.as_deref_mut(), &mut options, &properties, self.errors);
        crate::template::options::check(&options, &resources, "", self.errors);
        crate::template::downloads::check(&options, container.is_some(), "", self.errors);
        crate::template::files::check(&options, container.as_deref(), &properties, "", self.errors);
        // Chronos' API does not set the group, but a client sends back the one that it got.
        if let Some(name) = name.as_ref().filter(|_| !options.volumes.is_empty()) {
            let shown_group = self.document.value["group"].as_str().and_then(|group| GroupId::parse(group).ok());
            let group = shown_group.as_ref().filter(|group| **group != GroupId::root());
            crate::template::volumes::check_job(name, group, &options.volumes, container.as_deref(), self.errors);
        }
        crate::template::resources::check(&options.limits, &resources, &properties, "", self.errors);
        // Without one of these the result cannot be used, but the other members are still validated.
        let is_complete = name.is_some() && trigger.is_some() && program.is_some();
        let name = name.unwrap_or_else(|| JobName::parse("job").expect("job is a valid name"));
        let trigger = trigger.unwrap_or(Trigger::Parents(BTreeSet::new()));
        let mut job = Job {
            arguments,
            retries: RETRIES_DEFAULT,
            retry_delay: RETRY_DELAY_DEFAULT,
            epsilon: EPSILON_DEFAULT,
            resources,
            user,
            container,
            env: env.unwrap_or_default(),
            constraints: constraints.unwrap_or_default(),
            properties,
            kill_grace,
            options: options.into(),
            ..Job::new(name, trigger, program.unwrap_or(Program::Argv(Vec::new())))
        };
        field::read(FIELDS, &self.document, &mut job, self.errors);
        job.policies = Policies { more_schedules, ..policies::read(&self.document, &mut job.concurrent, self.errors) }.into();
        job.notify = read_notify(&self.document, self.errors).into();
        let context = policies::Context {
            has_schedule: kind == Kind::Scheduled,
            has_parents: kind == Kind::Dependent,
            has_volumes: !job.options.volumes.is_empty(),
            constraints: &job.constraints,
            epsilon: job.epsilon,
            retry_delay: job.retry_delay,
        };
        policies::check(&job.policies, &context, self.errors);
        backup::check(&job.backup, &job.options, "", self.errors);
        if !is_complete {
            return None;
        }
        system::check_job(&job, self.errors);
        crate::template::egress::check(job.template(), "", self.errors);
        self.check_size(&job);
        Some(job)
    }

    /// Checks that the kernel accepts the arguments and the environment of the job, including the variables that drover adds.
    fn check_size(&mut self, job: &Job) {
        if let Some(why) = store_paths::check(&store_paths::of_run(job, &[])) {
            self.errors.push("", why);
        }
        for too_large in kernel_limits::check(&largest_spec(job)) {
            match too_large {
                // Already reported by `SharedMembers::read`.
                TooLarge::Argument => {}
                TooLarge::Variable(name) if job.env.contains_key(&name) => {}
                TooLarge::Variable(name) => {
                    self.errors.push("/owner", format!("makes {name} longer than 128 KiB, the limit of the kernel"));
                }
                TooLarge::Environment(why) => {
                    self.errors.push(&self.path_of("env", "environmentVariables"), format!("must be smaller: {why}"))
                }
                TooLarge::Arguments(why) => {
                    self.errors.push(&self.path_of("args", "arguments"), format!("must be smaller: {why}"))
                }
            }
        }
    }

    fn member(&self, name: &'static str) -> Option<JsonField<'a>> {
        self.document.get(name)
    }

    fn name(&mut self) -> Option<JobName> {
        let Some(at) = self.member("name") else {
            self.errors.push("/name", "must be given");
            return None;
        };
        read_name(&at, self.errors)
    }

    /// The valid schedules: `schedule` as a text or a list, or `schedules`, whose first is then also in `schedule`.
    fn schedules(&mut self, now: Timestamp) -> Vec<Schedule> {
        if let Some(at) = self.member("parents").filter(|at| !at.is_blank()) {
            at.error(self.errors, "makes this a dependent job: post it to /dependency, without a schedule");
        }
        let (one, all) = (self.member("schedule"), self.document.get_own("schedules").filter(|all| !all.is_blank()));
        if let Some((one, _)) = one.as_ref().zip(all.as_ref()).filter(|(one, all)| all.value[0] != *one.value) {
            one.error(self.errors, "must be the first of `schedules`: change it there, and remove this member");
        }
        let texts: Vec<(String, &str)> = match all.or(one) {
            None => vec![("/schedule".to_owned(), SCHEDULE_WHEN_MISSING)],
            Some(at) if at.is_own() && at.value.is_array() => {
                if at.value.get(0).is_none() {
                    at.error(self.errors, "must have at least one schedule; a job without this member runs on request");
                }
                let items = at.list_up_to(SCHEDULES_MAX, self.errors).unwrap_or_default();
                items.iter().filter_map(|item| Some((item.path.clone(), item.text(self.errors)?))).collect_vec()
            }
            Some(at) => at.text(self.errors).map(|text| (at.path, text)).into_iter().collect_vec(),
        };
        // Chronos returns a missing time zone as the text "null", and clients post it back.
        let zone = self.member("scheduleTimeZone").and_then(|zone| zone.text(self.errors));
        let zone = zone.filter(|zone| *zone != "null").unwrap_or_default();
        let mut schedules: Vec<Schedule> = Vec::new();
        for (path, text) in &texts {
            match schedule::parse(text, zone, now) {
                Ok(schedule) if texts.len() > 1 && schedule.repeats().is_some() => {
                    self.errors.push(path, "must repeat without end, as one of several schedules: write R/ without a number");
                }
                Ok(schedule) if schedules.contains(&schedule) => self.errors.push(path, "must not be in the list twice"),
                Ok(schedule) => schedules.push(schedule),
                Err(all) => {
                    for error in all {
                        match error.part {
                            Part::Zone
                                if self.errors.iter().any(|known| known == ("/scheduleTimeZone", error.reason.as_str())) => {}
                            Part::Zone => self.errors.push("/scheduleTimeZone", error.reason),
                            Part::Format | Part::Days => self.errors.push(path, error.reason),
                            part => self.errors.push(path, format!("{part}: {}", error.reason)),
                        }
                    }
                }
            }
        }
        schedules
    }

    fn parents(&mut self, own: Option<&JobName>) -> Option<Trigger> {
        for at in [self.member("schedule"), self.document.get_own("schedules")].iter().flatten().filter(|at| !at.is_blank()) {
            at.error(self.errors, "must not be given for a dependent job: it runs after its parents");
        }
        let Some(at) = self.member("parents") else {
            self.errors.push("/parents", "must name at least one job");
            return None;
        };
        let list = at.list(self.errors)?;
        if list.is_empty() {
            at.error(self.errors, "must name at least one job");
            return None;
        }
        let mut parents = BTreeSet::new();
        for item in list {
            match read_name(&item, self.errors) {
                Some(parent) if Some(&parent) == own => item.error(self.errors, "must not be the job itself"),
                parent => parents.extend(parent),
            }
        }
        Some(Trigger::Parents(parents))
    }

    fn check_sandbox(&mut self, properties: &BTreeMap<String, String>, user: Option<&str>, has_image: bool) {
        let check = if has_image { sandbox::check_with_image } else { sandbox::check_of_job };
        for error in check(properties, user) {
            let is_user = !properties.contains_key(&error.property);
            let path = if is_user { self.path_of("user", "runAsUser") } else { format!("/unit/{}", error.property) };
            self.errors.push(&path, error.why);
        }
    }

    /// The path of a member in the spelling of the document.
    fn path_of(&self, name: &'static str, in_chronos: &str) -> String {
        self.document.get_own(name).map_or_else(|| format!("/{in_chronos}"), |at| at.path)
    }
}

fn read_lease(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Millis> {
    let lease = at.period(errors)?;
    if lease < LEASE_MIN {
        at.error(errors, "must be at least PT10S: a shorter lease would expire at each change of leader");
    }
    Some(lease)
}

fn read_run_time_max(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Millis> {
    let seconds = at.whole(errors, 0..=SECONDS_MAX as u32)?;
    (seconds > 0).then(|| Millis::from_secs(seconds.into()))
}

fn name_schema() -> Value {
    json!({ "type": ["string", "number"] })
}

/// Reads the name of a job: text, or a number as it is written, because YAML reads `name: 36` as a number.
fn read_name(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<JobName> {
    let name = if at.value.is_number() { at.word(errors)? } else { at.text(errors)?.to_owned() };
    JobName::parse(&name).map_err(|bad| at.error(errors, bad.0)).ok()
}
