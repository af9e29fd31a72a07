//! Reads `constraints`: `[[field, operator, value?], …]`. In drover's own API a job has the operators of both Marathon and Chronos.

use crate::read::JsonField;
use crate::schema::parts::{word, words};
use crate::validation::ValidationErrors;
use drover_core::model::apps::app::{Constraint, Operator};
use drover_core::model::tasks::constraint;
use itertools::Itertools;
use serde_json::{Value, json};

/// Most constraints of an app or job. Each may be a regular expression, which takes milliseconds to compile.
const CONSTRAINTS_MAX: usize = 100;

pub(super) fn schema() -> Value {
    let operator = words("UNIQUE CLUSTER GROUP_BY MAX_PER LIKE UNLIKE IS EQUALS");
    json!({ "type": "array", "prefixItems": [word(), operator, word()], "minItems": 2, "maxItems": 3 })
}

pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<Constraint>> {
    let items = at.list_up_to(CONSTRAINTS_MAX, errors)?;
    let read = |item: &JsonField<'_>| {
        let is_chronos = item.is_job() && (!item.is_own() || item.value[1].as_str().and_then(chronos_operator).is_some());
        if is_chronos { read_chronos(item, errors) } else { read_marathon(item, errors) }
    };
    Some(items.iter().filter_map(read).collect_vec())
}

fn read_marathon(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Constraint> {
    let parts: Vec<Option<String>> = at.list(errors)?.iter().map(|part| part.word(errors)).collect();
    let (field, operator, value) = match parts.as_slice() {
        [Some(field), Some(operator)] => (field, operator, None),
        [Some(field), Some(operator), Some(value)] => (field, operator, Some(value.as_str())),
        [None, ..] | [_, None, ..] | [_, _, None, ..] => return None,
        _ => {
            at.error(errors, "must consist of a field, an operator and at most one value");
            return None;
        }
    };
    if field.is_empty() {
        at.error(errors, "the field must not be empty");
    }
    let Some((_, operator)) = Operator::ALL.into_iter().find(|(wire, _)| *wire == operator.as_str()) else {
        let known = Operator::ALL.map(|(wire, _)| wire).join(", ");
        at.error(errors, format!("the operator must be one of {known}; '{operator}' is not"));
        return None;
    };
    // A job is shown with three parts in each constraint.
    let value = value.filter(|value| !(at.is_job() && operator.counts_tasks() && value.is_empty()));
    if let Err(why) = check_value(operator, value) {
        at.error(errors, why);
    }
    Some(Constraint { field: field.clone(), operator, value: value.map(str::to_owned) })
}

fn check_value(operator: Operator, value: Option<&str>) -> Result<(), String> {
    let name = operator.as_str();
    let is_count = |value: &str| value.parse::<u32>().is_ok_and(|count| count > 0);
    match (operator, value) {
        (Operator::Unique, None) | (Operator::Cluster | Operator::GroupBy, None) | (Operator::Cluster, Some(_)) => Ok(()),
        (Operator::Unique, Some(_)) => Err("UNIQUE takes no value".into()),
        (Operator::GroupBy | Operator::MaxPer, Some(value)) if is_count(value) => Ok(()),
        (Operator::GroupBy | Operator::MaxPer, Some(_)) => Err(format!("the value of {name} must be a whole number above 0")),
        (Operator::Is, Some(_)) => Ok(()),
        (Operator::Like | Operator::Unlike, Some(expression)) => match constraint::compile(expression) {
            Ok(_) => Ok(()),
            Err(error) => Err(format!("the value of {name} must be a regular expression: {error}")),
        },
        (Operator::MaxPer | Operator::Is | Operator::Like | Operator::Unlike, None) => Err(format!("{name} needs a value")),
    }
}

fn read_chronos(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Constraint> {
    let words = at.words(errors)?;
    let [field, operator, value] = words.as_slice() else {
        at.error(errors, "must have three parts: attribute, operator, value");
        return None;
    };
    let Some(operator) = chronos_operator(operator) else {
        at.error(errors, format!("must have the operator EQUALS, LIKE or UNLIKE, not '{operator}'"));
        return None;
    };
    if operator != Operator::Is
        && let Err(error) = constraint::compile(value)
    {
        let line = error.to_string().lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned();
        at.error(errors, format!("'{value}' is not a regular expression: {line}"));
        return None;
    }
    Some(Constraint { field: field.clone(), operator, value: Some(value.clone()) })
}

fn chronos_operator(name: &str) -> Option<Operator> {
    match name.to_ascii_uppercase().as_str() {
        "EQUALS" => Some(Operator::Is),
        "LIKE" => Some(Operator::Like),
        "UNLIKE" => Some(Operator::Unlike),
        _ => None,
    }
}
