//! The options of `docker run` that stand for properties of the unit. A definition keeps them as they were sent, and its tasks get the
//! properties in their place.

use super::parameters::{Parameter, parse_size};
use crate::model::tasks::sandbox::check_with_image;
use std::collections::BTreeMap;

/// The kernel's limit of processes, in place of none.
const TASKS_MAX: &str = "4194304";

/// The property that one of `all` stands for, if it sets any.
pub(super) fn of(
    Parameter { key, value }: &Parameter,
    all: &[Parameter],
    mem_bytes: u64,
) -> Result<BTreeMap<String, String>, String> {
    let property = |name: &str, value: &str| BTreeMap::from([(name.to_owned(), value.to_owned())]);
    let number = |text: &str| text.parse::<f64>().map_err(|_| format!("needs a number in place of {text:.32}"));
    let quota = |cpus: f64| property("CPUQuota", &format!("{}%", (cpus * 100.0).round()));
    let period = || all.iter().rfind(|one| one.key == "cpu-period").map_or("100000", |one| &one.value);
    let found = match (key.as_str(), value.as_str()) {
        ("cpus" | "cpu-quota", "0" | "-1") | ("memory-swap", "0") => BTreeMap::new(),
        ("cpus", _) => quota(number(value)?),
        ("cpu-quota", _) => quota(number(value)? / number(period())?),
        ("memory-swap", "-1") => property("MemorySwapMax", "infinity"),
        ("memory-swap", _) => {
            // Docker's value includes the memory.
            let total = parse_size(value).ok_or("must have a size such as 256m, or -1, as its value")?;
            property("MemorySwapMax", &total.saturating_sub(mem_bytes).to_string())
        }
        ("pids-limit", "0" | "-1") => property("TasksMax", TASKS_MAX),
        ("pids-limit", _) => property("TasksMax", value),
        ("stop-signal", _) => property("KillSignal", &value.to_ascii_uppercase()),
        ("ulimit", _) => match value.split_once('=').ok_or("must have the value NAME=SOFT or NAME=SOFT:HARD")? {
            ("nproc", limits) => {
                property("TasksMax", limits.rsplit(':').next().filter(|hard| *hard != "-1").unwrap_or(TASKS_MAX))
            }
            (name, limits) => property(&format!("Limit{}", name.to_ascii_uppercase()), &limits.replace("-1", "infinity")),
        },
        _ => return Ok(BTreeMap::new()),
    };
    match check_with_image(&found, None).pop() {
        Some(error) => Err(format!("stands for the unit property {:.32}, which {}", error.property, error.why)),
        None => Ok(found),
    }
}
