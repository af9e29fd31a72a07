//! Rejects the plan of files with variables if it takes from another copy of them, as staging would from production. The masters
//! themselves give a host name to only one app.

use crate::client::own_code;
use crate::definitions::documents::{Documents, VaryingNames};
use crate::exit::{Exit, Failure};
use drover_api::drover::{ChangeKind, Plan, PlannedChange, SubjectKind};
use std::collections::BTreeSet;

/// `force`: the user has confirmed it.
pub(crate) fn check(documents: &Documents, plan: &Plan, force: bool) -> Result<(), Failure> {
    let because = documents.varying.as_ref().filter(|_| !force).map(|names| losses(names, &plan.changes)).unwrap_or_default();
    if because.is_empty() {
        return Ok(());
    }
    let failure =
        Failure::new(Exit::Usage, "with these variables, the files take from another copy of them; nothing was changed")
            .code(own_code::BAD_FILE)
            .remedy("put a variable into such names, and give each copy its own --owner; or confirm it with --force");
    Err(Failure { because, ..failure })
}

fn losses(names: &VaryingNames, changes: &[PlannedChange]) -> Vec<String> {
    let ends_of = |change: &PlannedChange| names.get(change.name.trim_matches('/'));
    let varying = || changes.iter().filter_map(|change| Some((change, ends_of(change)?)));
    let is_new_copy = varying().next().is_some() && varying().all(|(change, _)| change.change == ChangeKind::Create);
    let patterns: BTreeSet<_> = varying().map(|(change, ends)| (change.kind == SubjectKind::App, ends)).collect();
    let loss = |PlannedChange { kind, name, change, fields, .. }: &PlannedChange| {
        let (is_app, bare) = (*kind == SubjectKind::App, name.trim_matches('/'));
        let is_copy =
            || patterns.iter().any(|(app, (start, end))| *app == is_app && bare.starts_with(start) && bare.ends_with(end));
        let group = fields.iter().find(|field| field.path == "/group").and_then(|field| field.before.as_ref()?.as_str());
        match (change, group) {
            (ChangeKind::Remove, _) if is_new_copy || is_copy() => Some(format!("{name} would be removed")),
            (ChangeKind::Update, Some(group)) => Some(format!("{group} would lose its job {name}")),
            (ChangeKind::Update, _) if is_new_copy => Some(format!("{name} exists, and would be changed for a new copy")),
            _ => None,
        }
    };
    changes.iter().filter_map(loss).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_copy_changes_only_what_is_its_own() {
        let names = [("staging/db".to_owned(), (String::new(), "/db".to_owned()))].into();
        let change = |(name, change): (&str, &str)| {
            let fields =
                if name == "moved" { json!([{"path": "/group", "before": "/shop", "after": "/staging"}]) } else { json!([]) };
            json!({"kind": if name.starts_with('/') { "app" } else { "job" }, "name": name, "change": change, "fields": fields, "effect": []})
        };
        for (own, other, is_loss) in [
            ("create", ("backup", "none"), false),
            ("create", ("backup", "update"), true),
            ("create", ("/shop/web", "remove"), true),
            ("update", ("backup", "update"), false),
            ("update", ("moved", "update"), true),
            ("none", ("/staging/cache", "remove"), false),
            ("none", ("/shop/db", "remove"), true),
        ] {
            let changes: Vec<PlannedChange> =
                serde_json::from_value(Value::from_iter([("/staging/db", own), other].map(change))).unwrap();
            assert_eq!(losses(&names, &changes).len(), usize::from(is_loss), "{own}, {other:?}");
        }
    }
}
