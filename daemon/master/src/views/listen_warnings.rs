//! Warnings about masters that do not listen at the cluster's setting `api_listen`.

use super::problem_list::{Kind, Problems, warning};
use super::words;
use drover_api::drover::{Severity, SubjectKind, Warning};
use std::collections::BTreeMap;

/// `errors`: for each master that has reported, the reason why it does not listen there, if any.
pub(super) fn add<'a>(
    masters: impl Iterator<Item = &'a str>,
    errors: &BTreeMap<String, Option<String>>,
    problems: &mut Problems,
) {
    for name in masters {
        match errors.get(name) {
            None => problems.keep_open(Kind::ApiNotListening, Some(name)),
            Some(None) => {}
            Some(Some(error)) => {
                let message = format!("the setting api_listen has no effect on master {name}");
                let found = Warning {
                    because: Some(words::sentence(error)),
                    next: Some("The master keeps its former address, and tries again.".to_owned()),
                    remedy: Some("drover cluster settings".to_owned()),
                    ..warning(SubjectKind::Master, name, Severity::Warning, message)
                };
                problems.add_named(Kind::ApiNotListening, name, found);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_a_problem_and_a_missing_report_does_not_resolve_it() {
        let errors = BTreeMap::from([("m1".to_owned(), None), ("m2".to_owned(), Some("the port is taken".to_owned()))]);
        let (masters, mut problems) = (["m1", "m2", "m3"], Problems::default());
        add(masters.into_iter(), &errors, &mut problems);
        assert_eq!(masters.map(|name| problems.is_kept_open(&Kind::ApiNotListening.key(name))), [false, false, true]);
        assert_eq!(problems.by_harm().map(|row| row.key.as_str()).collect::<Vec<_>>(), ["api_not_listening m2"]);
    }
}
