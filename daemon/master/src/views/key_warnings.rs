//! Warnings about masters that lack the key of the secrets.

use super::problem_list::warning;
use super::words;
use crate::http::api::Api;
use crate::secret_keys::RESTORE_KEY;
use drover_api::drover::{Severity, SubjectKind, Warning};
use itertools::Itertools;

/// Those about this master, and about the others if it leads.
pub(super) fn of_masters(api: &Api) -> Vec<Warning> {
    let locked = api.read(|state| {
        let values = state.secrets.values().filter_map(|record| record.current());
        values.filter(|value| !api.secret_keys.has(&value.key)).count() as u64
    });
    let name = &api.config.name;
    let own = (locked > 0).then(|| Warning {
        because: Some(
            "No master that responds has it. A file of `drover cluster snapshot save` does not contain it.".to_owned(),
        ),
        next: Some("No task that needs one of them can start. Restore the key, or set their values again.".to_owned()),
        remedy: Some(format!("{RESTORE_KEY}   # on {name}")),
        ..warning(
            SubjectKind::Master,
            name,
            Severity::Error,
            format!("master {name} lacks the key of {}", words::count(locked, "secret")),
        )
    });
    let others = api.secret_keys.masters_without_key().into_iter().map(|name| Warning {
        because: Some("It cannot get the key from another master, or cannot write it to its disk.".to_owned()),
        next: Some("It tries again. If it leads before that, no task with a secret can start.".to_owned()),
        remedy: Some(format!("drover doctor   # on {name}")),
        ..warning(SubjectKind::Master, &name, Severity::Warning, format!("master {name} lacks the key of the secrets"))
    });
    own.into_iter().chain(others).collect_vec()
}
