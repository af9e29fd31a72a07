//! Reads the job definitions that clients send.

use super::container;
use super::error::{Error, ValidationErrors};
use super::read::{JsonField, item_path};
use crate::members::{Asked, Search};
use crate::validation::CONSTRAINTS_MAX;
use drover_core::app::{Constraint, Operator};
use drover_core::exec::{self, TooLarge};
use drover_core::ids::JobName;
use drover_core::job::{EPSILON_DEFAULT, JOB_RESOURCES_DEFAULT, Job, LEASE_MIN, RETRIES_DEFAULT, RETRY_DELAY_DEFAULT, Trigger};
use drover_core::resources::Scalars;
use drover_core::run_spec::{largest_spec, with_arguments};
use drover_core::schedule::{self, Part};
use drover_core::task::Program;
use drover_core::time::{Millis, Timestamp};
use drover_core::{constraint, sandbox, store_paths};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Schedule of a job that is posted without one: once, immediately.
pub const SCHEDULE_WHEN_MISSING: &str = "R1//PT24H";

/// Most retries of a run.
const RETRIES_MAX: u32 = 10_000;

/// Longest `maxCompletionTime`, in seconds.
const COMPLETION_SECONDS_MAX: u32 = 3_153_600_000;

/// Longest command in bytes: the kernel accepts 128 KiB for one argument, including the final zero byte.
const COMMAND_BYTES_MAX: usize = 128 * 1024 - 1;

/// What drover adds to a program with less text than this cannot exceed a limit of the kernel.
const PROGRAM_BYTES_CHECKED: usize = 4 << 10;

/// Most CPUs of a run.
const CPUS_MAX: f64 = 1_000_000.0;

/// Most memory or disk of a run, in MiB: one pebibyte.
const MEBIBYTES_MAX: f64 = 1_073_741_824.0;

/// The route that the job was posted to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `/iso8601`: a job with a schedule.
    Scheduled,
    /// `/dependency`: a job that runs after other jobs.
    Dependent,
}

/// Members of Chronos that drover does not support. They are accepted if they are blank.
const UNSUPPORTED: [(&str, &str); 7] = [
    ("executor", "drover has no custom executors"),
    ("executorFlags", "drover has no custom executors"),
    ("taskInfoData", "drover has no custom executors"),
    ("uris", "drover does not download files for a job; download them in the command"),
    ("fetch", "drover does not download files for a job; download them in the command"),
    ("async", "a run finishes when its process exits; callbacks are not supported"),
    ("dataProcessingJobType", "drover does not count processed elements"),
];

/// Members that the API adds to its responses, and ignores in requests. A dependent job has no use for a time zone.
const READ_ONLY: [&str; 6] =
    ["errorCount", "errorsSinceLastSuccess", "lastError", "lastSuccess", "successCount", "scheduleTimeZone"];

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
    if !document.is_object() {
        return Err(Error::NotJson("it is another type of JSON".into()));
    }
    let (asked, mut errors) = (Asked::default(), ValidationErrors::default());
    let job = Reader { document: JsonField::root(document, &asked), errors: &mut errors }.job(kind, now);
    asked.ignore(document, &READ_ONLY);
    let unknown = search.unknown_in(document, &asked, item_path);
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
    fn job(&mut self, kind: Kind, now: Timestamp) -> Option<Job> {
        for (name, why) in UNSUPPORTED {
            if let Some(at) = self.member(name).filter(|at| !at.is_blank()) {
                at.error(self.errors, format!("is not supported: {why}"));
            }
        }
        let name = self.name();
        let trigger = match kind {
            Kind::Scheduled => self.schedule(now),
            Kind::Dependent => self.parents(name.as_ref()),
        };
        let arguments = self.member("arguments").and_then(|at| at.words(self.errors)).unwrap_or_default();
        let container = self.member("container").filter(|at| !at.is_blank());
        let container = container.and_then(|at| container::read(&at, self.errors)).map(Box::new);
        let program = self.program(&arguments, container.is_some());
        let user = self.text("runAsUser").filter(|user| !user.is_empty());
        let properties = self.properties(user.as_deref(), container.is_some());
        let retries = self.member("retries").and_then(|at| at.whole(self.errors, RETRIES_MAX)).unwrap_or(RETRIES_DEFAULT);
        let retry_delay = self.duration("retryDelay").unwrap_or(RETRY_DELAY_DEFAULT);
        let epsilon = self.duration("epsilon").unwrap_or(EPSILON_DEFAULT);
        let lease = self.lease();
        let resources = self.resources();
        let [disabled, concurrent, soft_error, high_priority] =
            ["disabled", "concurrent", "softError", "highPriority"].map(|name| self.boolean(name, false));
        let env = self.env();
        let constraints = self.constraints();
        let run_time_max = self.run_time_max();
        let [owner, owner_name, description] =
            ["owner", "ownerName", "description"].map(|name| self.text(name).unwrap_or_default());
        // Return early only now, so that all errors are reported together.
        let job = Job {
            name: name?,
            trigger: trigger?,
            program: program?,
            arguments,
            retries,
            retry_delay,
            epsilon,
            resources,
            disabled,
            concurrent,
            soft_error,
            high_priority,
            user,
            container,
            env,
            constraints,
            run_time_max,
            properties,
            contact: owner,
            contact_name: owner_name,
            description,
            lease,
            kill_grace: None,
            options: Default::default(),
            changed_at: Timestamp(0),
        };
        self.check_size(&job);
        Some(job)
    }

    /// Checks that the kernel accepts the arguments and the environment of the job, including the variables that drover adds.
    fn check_size(&mut self, job: &Job) {
        if let Some(why) = store_paths::check(&store_paths::of_run(job, &[])) {
            self.errors.push("", why);
        }
        // The check describes a whole task, which takes as long as reading a usual definition.
        if program_bytes(job) < PROGRAM_BYTES_CHECKED {
            return;
        }
        for too_large in exec::check(&largest_spec(job)) {
            match too_large {
                // Already reported by `program` and `env`.
                TooLarge::Argument => {}
                TooLarge::Variable(name) if job.env.contains_key(&name) => {}
                TooLarge::Variable(name) => {
                    self.errors.push("/owner", format!("makes {name} longer than 128 KiB, the limit of the kernel"));
                }
                TooLarge::Environment(why) => self.errors.push("/environmentVariables", format!("must be smaller: {why}")),
                TooLarge::Arguments(why) => self.errors.push("/arguments", format!("must be smaller: {why}")),
            }
        }
    }

    fn member(&self, name: &'static str) -> Option<JsonField<'a>> {
        self.document.get(name)
    }

    fn text(&mut self, name: &'static str) -> Option<String> {
        self.member(name).and_then(|at| at.text(self.errors))
    }

    fn boolean(&mut self, name: &'static str, default: bool) -> bool {
        self.member(name).and_then(|at| at.boolean(self.errors)).unwrap_or(default)
    }

    fn name(&mut self) -> Option<JobName> {
        let Some(at) = self.member("name") else {
            self.errors.push("/name", "must be given");
            return None;
        };
        let name = at.name(self.errors)?;
        JobName::parse(&name).map_err(|bad| at.error(self.errors, bad.0)).ok()
    }

    fn schedule(&mut self, now: Timestamp) -> Option<Trigger> {
        if let Some(at) = self.member("parents").filter(|at| !at.is_blank()) {
            at.error(self.errors, "makes this a dependent job: post it to /dependency, without a schedule");
        }
        let text = match self.member("schedule") {
            Some(at) => at.text(self.errors)?,
            None => SCHEDULE_WHEN_MISSING.to_owned(),
        };
        // Chronos returns a missing time zone as the text "null", and clients post it back.
        let zone = self.text("scheduleTimeZone").filter(|zone| zone != "null").unwrap_or_default();
        match schedule::parse(&text, &zone, now) {
            Ok(schedule) => Some(Trigger::Schedule(schedule)),
            Err(all) => {
                for error in all {
                    match error.part {
                        Part::Zone => self.errors.push("/scheduleTimeZone", error.reason),
                        Part::Format => self.errors.push("/schedule", error.reason),
                        part => self.errors.push("/schedule", format!("{part}: {}", error.reason)),
                    }
                }
                None
            }
        }
    }

    fn parents(&mut self, own: Option<&JobName>) -> Option<Trigger> {
        if let Some(at) = self.member("schedule").filter(|at| !at.is_blank()) {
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
            let Some(text) = item.name(self.errors) else { continue };
            match JobName::parse(&text) {
                Ok(parent) if Some(&parent) == own => item.error(self.errors, "must not be the job itself"),
                Ok(parent) => drop(parents.insert(parent)),
                Err(bad) => item.error(self.errors, bad.0),
            }
        }
        Some(Trigger::Parents(parents))
    }

    fn program(&mut self, arguments: &[String], has_image: bool) -> Option<Program> {
        let shell = self.boolean("shell", true);
        if has_image && self.member("command").is_none_or(|at| at.is_empty_text()) {
            return Some(Program::Argv(arguments.to_vec()));
        }
        let Some(at) = self.member("command") else {
            self.errors.push("/command", "must be given");
            return None;
        };
        let command = at.text(self.errors)?;
        if command.trim().is_empty() {
            at.error(self.errors, "must not be empty");
            return None;
        }
        if ["http://", "https://", "ftp://"].iter().any(|scheme| command.starts_with(scheme)) {
            at.error(self.errors, "must not be an address: drover does not download files for a job");
        }
        if command.len() + arguments.iter().map(|argument| argument.len() + 1).sum::<usize>() > COMMAND_BYTES_MAX {
            at.error(
                self.errors,
                format!("must have at most {COMMAND_BYTES_MAX} bytes, arguments included: the limit of the kernel"),
            );
        }
        let program = if shell { Program::Shell(command) } else { Program::Argv(vec![command]) };
        Some(with_arguments(&program, arguments))
    }

    fn duration(&mut self, name: &'static str) -> Option<Millis> {
        let at = self.member(name)?;
        let text = at.text(self.errors).filter(|text| !text.is_empty())?;
        schedule::parse_duration(&text).map_err(|why| at.error(self.errors, why)).ok()
    }

    fn lease(&mut self) -> Option<Millis> {
        let lease = self.duration("lease")?;
        if lease < LEASE_MIN {
            self.errors.push("/lease", "must be at least PT10S: a shorter lease would expire at each change of leader");
        }
        Some(lease)
    }

    fn run_time_max(&mut self) -> Option<Millis> {
        let seconds = self.member("maxCompletionTime")?.whole(self.errors, COMPLETION_SECONDS_MAX)?;
        (seconds > 0).then(|| Millis::from_secs(seconds.into()))
    }

    /// Zero or a missing value means the default.
    fn resources(&mut self) -> Scalars {
        let mut resources = JOB_RESOURCES_DEFAULT;
        let mut read = |name: &'static str, unit: f64, max: f64, field: &mut u64| {
            let Some(at) = self.member(name) else { return };
            let Some(number) = at.number(self.errors) else { return };
            if !(0.0..=max).contains(&number) {
                at.error(self.errors, format!("must be from 0 to {max}"));
            } else if number > 0.0 {
                *field = ((number * unit).round() as u64).max(1);
            }
        };
        const MIB: f64 = (1u32 << 20) as f64;
        read("cpus", 1000.0, CPUS_MAX, &mut resources.cpus_milli);
        read("mem", MIB, MEBIBYTES_MAX, &mut resources.mem_bytes);
        read("disk", MIB, MEBIBYTES_MAX, &mut resources.disk_bytes);
        resources
    }

    fn env(&mut self) -> BTreeMap<String, String> {
        let mut env = BTreeMap::new();
        let Some(list) = self.member("environmentVariables").and_then(|at| at.list(self.errors)) else { return env };
        for item in list {
            if !item.is_object(self.errors) {
                continue;
            }
            let value = item.get("value");
            let Some(name) = item.get("name") else {
                item.error(self.errors, "must have a name");
                continue;
            };
            let Some(name) = name.text(self.errors) else { continue };
            let value = value.and_then(|at| at.word(self.errors)).unwrap_or_default();
            for error in sandbox::check_env([(name.as_str(), value.as_str())]) {
                item.error(self.errors, error.why);
            }
            env.insert(name, value);
        }
        env
    }

    fn constraints(&mut self) -> Vec<Constraint> {
        let list = self.member("constraints").and_then(|at| at.list_up_to(CONSTRAINTS_MAX, self.errors)).unwrap_or_default();
        list.iter().filter_map(|item| self.constraint(item)).collect()
    }

    fn constraint(&mut self, at: &JsonField<'_>) -> Option<Constraint> {
        let words = at.words(self.errors)?;
        let [field, operator, value] = words.as_slice() else {
            at.error(self.errors, "must have three parts: attribute, operator, value");
            return None;
        };
        let operator = match operator.to_ascii_uppercase().as_str() {
            "EQUALS" => Operator::Is,
            "LIKE" => Operator::Like,
            "UNLIKE" => Operator::Unlike,
            _ => {
                at.error(self.errors, format!("must have the operator EQUALS, LIKE or UNLIKE, not '{operator}'"));
                return None;
            }
        };
        if operator != Operator::Is
            && let Err(error) = constraint::compile(value)
        {
            let line = error.to_string().lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned();
            at.error(self.errors, format!("'{value}' is not a regular expression: {line}"));
            return None;
        }
        Some(Constraint { field: field.clone(), operator, value: Some(value.clone()) })
    }

    fn properties(&mut self, user: Option<&str>, has_image: bool) -> BTreeMap<String, String> {
        let properties = self.member("unit").and_then(|at| at.text_map(self.errors)).unwrap_or_default();
        let check = if has_image { sandbox::check_with_image } else { sandbox::check_of_job };
        for error in check(&properties, user) {
            let is_user = !properties.contains_key(&error.property);
            let path = if is_user { "/runAsUser".to_owned() } else { format!("/unit/{}", error.property) };
            self.errors.push(&path, error.why);
        }
        properties
    }
}

/// Approximate size of the arguments and the environment of a job. Each text counts with more than the kernel and drover add to it.
fn program_bytes(job: &Job) -> usize {
    let words = match &job.program {
        Program::Shell(command) => std::slice::from_ref(command),
        Program::Argv(words) => words,
    };
    let texts = words.iter().chain([&job.contact]).chain(job.env.iter().flat_map(|(name, value)| [name, value]));
    texts.map(|text| text.len() + 16).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn small_programs_exceed_no_limit_of_the_kernel() {
        // systemd rejects these names, so drover passes each of them in an argument, too.
        let env: Vec<Value> = (0..109).map(|number| json!({ "name": format!("a.{number:03}"), "value": "" })).collect();
        for (member, value) in [
            ("environmentVariables", json!(env)),
            ("arguments", json!(vec!["x"; 230])),
            // systemd's file has four bytes for each of these.
            ("command", json!("$".repeat(4000))),
        ] {
            let mut document = json!({ "name": "x".repeat(180), "command": "true", "schedule": "R/2030-01-01T00:00:00Z/PT1H" });
            document[member] = value;
            let job = read_job(&document, Kind::Scheduled, Timestamp(0)).unwrap();
            assert!((PROGRAM_BYTES_CHECKED * 9 / 10..PROGRAM_BYTES_CHECKED).contains(&program_bytes(&job)), "{member}");
            let job = Job { properties: [("LimitSTACK".to_owned(), "1K".to_owned())].into(), ..job };
            assert_eq!(exec::check(&largest_spec(&job)), [], "{member}");
        }
    }
}
