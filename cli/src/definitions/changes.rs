//! Prints changes of apps and jobs.

use crate::definitions::spelling;
use crate::screen::{Color, Screen, Style};
use crate::text;
use drover_api::drover::{Change, ChangeKind, FieldChange, OwnerChange, changed_fields};
use drover_api::secret::HIDDEN;
use serde_json::Value;

/// Changed fields of one app that are printed at most.
const FIELDS_MAX: usize = 8;

/// The members that have variables, in Marathon's and Chronos' spelling, and the secrets of routes.
const VARIABLES: [&str; 5] = ["env", "environment", "environmentVariables", "basicAuth", "requestHeaders"];

/// The lists whose items can have variables.
const LISTS: [&str; 4] = ["init", "sidecars", "containers", "parameters"];

/// Prints a change of an app or job. `file`: its new definition as it was sent.
pub(crate) fn print_change(screen: &Screen, kind: &str, change: &Change, file: Option<&Value>) {
    print_fields(screen, kind, change, file);
    if !change.waits_for.is_empty() {
        let apps = text::listed(change.waits_for.iter().take(FIELDS_MAX).map(String::as_str), change.waits_for.len());
        screen.notice(&format!("  its new definition waits for {apps}"));
    }
}

fn print_fields(screen: &Screen, kind: &str, change: &Change, file: Option<&Value>) {
    let (name, change_kind) = (&change.name, kind_of(change));
    let verb = match change_kind {
        ChangeKind::Create => "created",
        ChangeKind::Update => "changed",
        ChangeKind::Remove => "removed",
        ChangeKind::None => "unchanged",
    };
    let verb = paint(screen.err, change_kind, verb);
    let instances = change.after.as_ref().and_then(|after| after.get("instances")?.as_u64());
    let (Some(before), Some(after), ChangeKind::Update) = (&change.before, &change.after, change_kind) else {
        let is_new = change_kind == ChangeKind::Create;
        let more = instances.filter(|_| is_new).map(|count| format!(", {}", text::count(count, "instance")));
        screen.notice(&format!("{verb} {kind}{name}{}", more.unwrap_or_default()));
        return;
    };
    let changes = spelling::as_in(file, changed_fields(before, after));
    let owner = change.owner.as_ref().map(|OwnerChange { before, after }| match before {
        None => format!("adopted by {after}"),
        Some(before) => format!("taken over by {after} from {before}"),
    });
    let fields =
        changes.iter().take(FIELDS_MAX).map(|change| field_line(&without_variables(change.clone()), screen.err.arrow()));
    let shown: Vec<String> = owner.into_iter().chain(fields).collect();
    let more = changes.len().saturating_sub(FIELDS_MAX);
    let more = if more == 0 { String::new() } else { format!("  and {more} more") };
    screen.notice(&format!("{verb} {kind}{name}  {}{more}", shown.join("  ")));
}

/// The kind of a change.
pub(crate) fn kind_of(change: &Change) -> ChangeKind {
    match (&change.before, &change.after) {
        (_, None) => ChangeKind::Remove,
        (None, Some(_)) => ChangeKind::Create,
        (Some(before), Some(after)) if change.owner.is_none() && changed_fields(before, after).is_empty() => ChangeKind::None,
        (Some(_), Some(_)) => ChangeKind::Update,
    }
}

/// The text in the colour of the change.
pub(crate) fn paint(style: Style, change: ChangeKind, word: &str) -> String {
    match change {
        ChangeKind::Create => style.paint(Color::Green, word),
        ChangeKind::Update => style.paint(Color::Yellow, word),
        ChangeKind::Remove => style.paint(Color::Red, word),
        ChangeKind::None => word.to_owned(),
    }
}

/// Hides the values of variables. They are often passwords, and the output of a deployment is kept in the logs of other systems.
pub(crate) fn without_variables(mut change: FieldChange) -> FieldChange {
    let path: Vec<&str> = change.path.split('/').collect();
    [&mut change.before, &mut change.after].into_iter().flatten().for_each(|value| hide(&path, value));
    FieldChange { parts: change.parts.into_iter().map(without_variables).collect(), ..change }
}

fn hide(path: &[&str], value: &mut Value) {
    let is_variable = match path {
        ["", "labels", ..] | [.., "env" | "environment", _, "secret"] => false,
        // The option `env` of `docker run`.
        [.., "parameters", _, "value"] => value.as_str().is_some_and(|text| text.contains('=')),
        // A plan has shortened the list to a text.
        [.., "routes"] => value.as_str().is_some_and(|text| text.contains("basicAuth") || text.contains("requestHeaders")),
        [.., last] if LISTS.contains(last) && value.is_string() => true,
        _ => path.iter().any(|segment| VARIABLES.contains(segment)),
    };
    match value {
        Value::Object(members) => members.iter_mut().for_each(|(key, value)| hide(&[path, &[key.as_str()]].concat(), value)),
        Value::Array(items) => items.iter_mut().for_each(|item| hide(&[path, &["0"]].concat(), item)),
        _ if is_variable => *value = HIDDEN.into(),
        _ => {}
    }
}

/// `env.CACHE "off"→"on"`.
pub(crate) fn field_line(change: &FieldChange, arrow: &str) -> String {
    if !change.parts.is_empty() {
        return change.parts.iter().map(|part| field_line(part, arrow)).collect::<Vec<_>>().join("  ");
    }
    let shown = |value: &Option<Value>| match value {
        None => "(unset)".to_owned(),
        Some(value) if value == HIDDEN => HIDDEN.to_owned(),
        Some(value) => value.to_string(),
    };
    let path = change.path.strip_prefix("/files/").map_or_else(|| change.path.clone(), |file| format!("file {file}"));
    let path = path.trim_start_matches('/').replace('/', ".").replace("~1", "/").replace("~0", "~");
    format!("{path} {}{arrow}{}", shown(&change.before), shown(&change.after))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn masters_may_leave_out_definitions_that_do_not_change() {
        let change = |before, after| Change { name: "/web".into(), before, after, owner: None, waits_for: Vec::new() };
        assert_eq!(kind_of(&change(Some(json!({})), Some(json!({})))), ChangeKind::None);
        assert_eq!(kind_of(&change(None, Some(json!({})))), ChangeKind::Create);
    }

    #[test]
    fn a_field_is_shown_with_dots() {
        let change = FieldChange { path: "/labels/a~1b~0".into(), before: None, after: Some(json!("x")), parts: Vec::new() };
        assert_eq!(field_line(&change, "→"), "labels.a/b~ (unset)→\"x\"");
    }

    #[test]
    fn of_a_list_only_the_changed_values_are_shown() {
        let line = |before, after| field_line(&changed_fields(&before, &after)[0].clone().shortened(), "→");
        let ports =
            |port: u16| json!({"container": {"portMappings": [{"hostPort": 0}, {"name": "x".repeat(200), "hostPort": port}]}});
        assert_eq!(line(ports(5432), ports(5433)), "container.portMappings.1.hostPort 5432→5433");
        let checks = |line: &str| json!({"healthChecks": [{"command": {"value": line}}]});
        assert_eq!(line(checks("a"), checks("b")), "healthChecks.0.command.value \"a\"→\"b\"");
        assert_eq!(line(json!({"args": ["a"]}), json!({"args": ["b"]})), "args [\"a\"]→[\"b\"]");
    }
}
