//! Rejects the plan of files with variables if it takes from another copy of them, as staging would from production. The masters
//! themselves guard host names.

use crate::client::own_code;
use crate::definitions::documents::{Documents, Varying};
use crate::exit::{Exit, Failure};
use drover_api::drover::{ChangeKind, FieldChange, Plan, PlannedChange, SubjectKind};
use serde_json::Value;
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

fn losses(copy: &Varying, changes: &[PlannedChange]) -> Vec<String> {
    let Varying { names, used, grouped, naming, overridden, .. } = copy;
    let varying = || changes.iter().filter_map(|change| Some((change, names.get(&change.name)?)));
    let has_own = varying().any(|(change, _)| copy.is_own(&change.name));
    let mut telling = varying().filter(|(change, _)| !has_own || copy.is_own(&change.name)).peekable();
    let is_new_copy = telling.peek().is_some() && telling.all(|(change, _)| change.change == ChangeKind::Create);
    let patterns: BTreeSet<_> = varying().map(|(change, pattern)| (change.kind == SubjectKind::App, pattern)).collect();
    let kept = changes.iter().filter(|change| change.change != ChangeKind::Remove);
    let own_groups: BTreeSet<&str> = kept.map(|change| group_of(&change.name)).collect();
    let loss = |PlannedChange { kind, name, change, fields, .. }: &PlannedChange| {
        let (is_app, bare) = (*kind == SubjectKind::App, name.trim_matches('/'));
        let alike = || patterns.iter().filter(|(app, it)| *app == is_app && bare.starts_with(&it.start)).map(|(_, it)| it);
        let is_copy = || alike().any(|it| bare.ends_with(&it.end));
        let is_in_other_group = || {
            let is_below = |stem| bare.strip_prefix(stem).is_some_and(|rest| rest.starts_with('/'));
            bare.contains('/')
                && !own_groups.contains(group_of(name))
                && alike().next().is_some()
                && !alike().any(|it| is_below(&it.stem))
        };
        let group = fields.iter().find(|field| field.path == "/group").and_then(|field| field.before.as_ref()?.as_str());
        match (change, group) {
            (ChangeKind::Remove, _) if is_new_copy || is_copy() || is_in_other_group() => {
                Some(format!("{name} would be removed"))
            }
            (ChangeKind::Update, Some(group)) => Some(format!("{group} would lose its job {name}")),
            // It is in the group of this copy already.
            (ChangeKind::Update, None) if grouped.contains(name) && naming.len() == 1 => None,
            (ChangeKind::Update, _) if is_new_copy => Some(format!("{name} exists, and would be changed for a new copy")),
            (ChangeKind::Update, _) => {
                let lacked = || naming.iter().filter(|(variable, _)| copy.is_shared_across(name, variable));
                let own = used.get(name)?;
                let mut used = lacked().filter(|(variable, _)| own.contains(*variable)).peekable();
                let (variable, value) = match used.peek() {
                    Some(_) => used.find(|(_, value)| fields.iter().any(|field| gains(field, value)))?,
                    // Nothing in it shows its copy, so it belongs to the one with the default names.
                    None => lacked().find(|(variable, _)| overridden.contains(*variable))?,
                };
                Some(format!("{name} has this name in every copy, and would be changed for {variable}={value}"))
            }
            _ => None,
        }
    };
    changes.iter().filter_map(loss).collect()
}

/// Whether a field that exists has `text` more often afterwards.
fn gains(field: &FieldChange, text: &str) -> bool {
    let count = |value: &Option<Value>| Some(value.as_ref()?.to_string().matches(text).count());
    !text.is_empty() && field.before.is_some() && count(&field.after) > count(&field.before)
}

fn group_of(id: &str) -> &str {
    id.rsplit_once('/').map_or("", |(group, _)| group)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_copy_changes_only_what_is_its_own() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = r#"vars = { env = "staging", tag = "2" }
            apps = [{ id = "/${var.env}/db", env.name = "${var.tag}" }]
            jobs = [{ name = "mail", cmd = "mail:${var.tag}" }, { name = "dump", cmd = "dump ${var.env}" }, { name = "backup", cmd = "backup:${var.tag} ${var.env}" }]"#;
        std::fs::write(&file, text).unwrap();
        let varying = crate::definitions::documents::read(&[file.path().to_owned()], false, false).0.varying.unwrap();
        let change = |(name, change): (&str, &str)| {
            let (path, before, after) = match name {
                "moved" => ("/group", "/shop", "/staging"),
                "dump" => ("/command", "dump shop", "dump staging"),
                _ => ("/command", "backup:1 staging", "backup:2 staging"),
            };
            let fields = json!([{"path": path, "before": before, "after": after}]);
            json!({"kind": if name.starts_with('/') { "app" } else { "job" }, "name": name, "change": change, "fields": fields, "effect": []})
        };
        for (own, other, is_loss) in [
            ("create", ("backup", "none"), false),
            ("create", ("backup", "update"), true),
            ("create", ("/shop/web", "remove"), true),
            ("update", ("backup", "update"), false),
            ("update", ("moved", "update"), true),
            ("none", ("dump", "update"), true),
            ("none", ("mail", "update"), false),
            ("none", ("/staging/cache", "remove"), false),
            ("none", ("/staging/old/cache", "remove"), false),
            ("none", ("/shop/db", "remove"), true),
            ("none", ("/staging2/cache", "remove"), true),
        ] {
            let changes: Vec<PlannedChange> =
                serde_json::from_value(Value::from_iter([("/staging/db", own), other].map(change))).unwrap();
            assert_eq!(losses(&varying, &changes).len(), usize::from(is_loss), "{own}, {other:?}");
        }
        let changes: Vec<PlannedChange> = serde_json::from_value(json!([change(("mail", "update"))])).unwrap();
        for (variable, count) in [("tag", 0), ("env", 1)] {
            assert_eq!(losses(&Varying { overridden: [variable.to_owned()].into(), ..varying.clone() }, &changes).len(), count);
        }
    }

    /// The losses of a plan in which each update changes a command.
    fn losses_of(text: &str, overridden: &str, changes: &[(&str, &str)]) -> usize {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let varying = crate::definitions::documents::read(&[file.path().to_owned()], false, false).0.varying.unwrap();
        let change = |(name, change): &(&str, &str)| {
            let fields = json!([{"path": "/command", "before": "old", "after": "new"}]);
            json!({"kind": if name.starts_with('/') { "app" } else { "job" }, "name": name, "change": change, "fields": fields, "effect": []})
        };
        let changes: Vec<PlannedChange> = serde_json::from_value(Value::from_iter(changes.iter().map(change))).unwrap();
        losses(&Varying { overridden: overridden.split(' ').map(str::to_owned).collect(), ..varying }, &changes).len()
    }

    #[test]
    fn a_name_that_lacks_one_of_several_variables_is_shared() {
        let text = r#"vars = { team = "a", branch = "main" }
            apps = [{ id = "/${var.team}/db" }, { id = "/${var.team}/web-${var.branch}" }]"#;
        for (overridden, db, web, count) in [
            ("branch", "update", "none", 1),
            ("team", "update", "create", 1),
            ("team", "update", "update", 0),
            ("branch", "none", "create", 0),
            ("branch", "none", "update", 0),
        ] {
            assert_eq!(losses_of(text, overridden, &[("/a/db", db), ("/a/web-main", web)]), count, "{overridden} {db} {web}");
        }
    }

    #[test]
    fn names_with_separate_variables_are_only_shared_if_one_keeps_its_default() {
        let text = r#"vars = { env = "shop", job = "report" }
            apps = [{ id = "/${var.env}/web" }]
            jobs = [{ name = "${var.job}" }]"#;
        for (overridden, count) in [("", 0), ("env job", 0), ("env", 1), ("job", 1)] {
            assert_eq!(losses_of(text, overridden, &[("/shop/web", "update"), ("report", "update")]), count, "{overridden}");
        }
    }

    #[test]
    fn a_job_that_a_deleted_group_has_left_belongs_to_its_copy() {
        let text = r#"vars = { env = "staging" }
            apps = [{ id = "/${var.env}/db" }]
            jobs = [{ name = "mail", group = "/${var.env}" }]"#;
        assert_eq!(losses_of(text, "env", &[("/staging/db", "create"), ("mail", "update")]), 0);
    }
}
