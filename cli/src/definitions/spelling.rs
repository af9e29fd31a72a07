//! Gives the changed fields of an app or a job the names that its file uses. The masters report them with those of Marathon and Chronos.

use drover_api::drover::{FieldChange, changed_fields};
use serde_json::{Value, json};

/// The path of a field in responses, and drover's own one.
const OWN_PATHS: [(&str, &str); 4] = [
    ("/container/docker/image", "/image"),
    ("/container/image", "/image"),
    ("/environmentVariables", "/env"),
    ("/runAsUser", "/user"),
];

/// The members of Chronos that together are `cmd` or `args`.
const PROGRAM: [&str; 3] = ["/command", "/shell", "/arguments"];

/// `file`: the new definition as it was sent. Without one, the changes stay as they are.
pub(crate) fn as_in(file: Option<&Value>, changes: Vec<FieldChange>) -> Vec<FieldChange> {
    let Some(file) = file else { return changes };
    let has = |path: &str| file.pointer(path).is_some();
    // The spelling of the program decides about fields that the file no longer has.
    let is_chronos = has("/command");
    let is_own_job = has("/name") && !is_chronos;
    let (program, mut changes): (Vec<_>, Vec<_>) =
        changes.into_iter().partition(|change| is_own_job && PROGRAM.contains(&change.path.as_str()));
    for change in &mut changes {
        for (shown, own) in OWN_PATHS.into_iter().filter(|(shown, own)| !has(shown) && (has(own) || !is_chronos)) {
            if let Some(rest) = change.path.strip_prefix(shown).filter(|rest| rest.is_empty() || rest.starts_with('/')) {
                change.path = format!("{own}{rest}");
            }
        }
        if change.path == "/constraints" && is_own_job && !file["constraints"].to_string().contains("EQUALS") {
            let constraints =
                [&mut change.before, &mut change.after].into_iter().filter_map(|list| list.as_mut()?.as_array_mut());
            let operators = constraints.flatten().filter_map(|constraint| constraint.get_mut(1));
            operators.filter(|operator| **operator == "EQUALS").for_each(|operator| *operator = json!("IS"));
        }
    }
    let [before, after] = [|change: &FieldChange| change.before.clone(), |change: &FieldChange| change.after.clone()]
        .map(|side: fn(&FieldChange) -> Option<Value>| own_program(file, &program, side));
    changes.extend(changed_fields(&before, &after));
    changes.sort_by(|a, b| a.path.cmp(&b.path));
    changes
}

/// The program of a job on one `side` of its `changes`, with `cmd` or `args`. What does not change is as in the file.
fn own_program(file: &Value, changes: &[FieldChange], side: fn(&FieldChange) -> Option<Value>) -> Value {
    let args = file["args"].as_array().filter(|args| !args.is_empty());
    let has_image = file.get("image").or(file.pointer("/container/image")).is_some();
    let in_file = match args.and_then(|args| args.split_first()) {
        // In an image, all of them are arguments of the entry point.
        Some(_) if has_image => [json!(""), json!(false), file["args"].clone()],
        Some((command, arguments)) => [command.clone(), json!(false), json!(arguments)],
        None => [file["cmd"].clone(), json!(file["cmd"].is_string()), file["arguments"].clone()],
    };
    let changed = |path: &str| changes.iter().find(|change| change.path == path).map(|change| side(change).unwrap_or_default());
    let [command, shell, arguments] = std::array::from_fn(|at| changed(PROGRAM[at]).unwrap_or_else(|| in_file[at].clone()));
    if shell == true {
        return json!({"cmd": command, "arguments": arguments});
    }
    if file.get("arguments").is_some() && command.as_str().is_none_or(str::is_empty) {
        return json!({"arguments": arguments});
    }
    // A plan has shortened a long list to a text.
    let arguments = arguments.as_array().cloned().unwrap_or_else(|| vec![arguments.clone()]);
    let command = Some(command).filter(|command| command != "");
    json!({"args": command.into_iter().chain(arguments).filter(|word| !word.is_null()).collect::<Vec<_>>()})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definitions::changes::field_line;
    use drover_api::chronos::{self, Version};
    use drover_core::model::time::Timestamp;
    use drover_core::state::JobEntry;

    /// The file of a job, and the job as the masters return it.
    fn job(members: &Value) -> (Value, Value) {
        let mut file = json!({"name": "a", "schedule": "@daily"});
        file.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
        let job = chronos::read_applied(std::slice::from_ref(&file), Timestamp(0)).0.remove(0).job;
        let entry = JobEntry { job, record: Default::default() };
        (file, drover_api::secret::reveal(true, || serde_json::to_value(chronos::job(&entry, Version::Three)).unwrap()))
    }

    fn lines(file: &Value, before: &Value, after: &Value) -> String {
        let changes = as_in(Some(file), changed_fields(before, after));
        changes.iter().map(|change| field_line(change, ">").replace('"', "")).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn the_changes_of_a_job_have_the_names_of_its_file() {
        let variable = |value| json!([{"name": "A", "value": value}]);
        for (before, after, expect) in [
            (json!({"cmd": "a", "user": "u", "env": {"A": "1"}}), json!({"cmd": "b"}), "cmd a>b; env.A 1>(unset); user u>"),
            (json!({"cmd": "a", "mem": 64}), json!({"cmd": "a", "mem": 32}), "mem 64.0>32.0"),
            (json!({"args": ["a", "1"]}), json!({"args": ["a", "2"]}), "args [a,1]>[a,2]"),
            (json!({"args": ["a", "1"]}), json!({"args": ["b", "1"]}), "args [a,1]>[b,1]"),
            (json!({"cmd": "a"}), json!({"args": ["a"]}), "args (unset)>[a]; cmd a>(unset)"),
            (json!({"args": ["a", "1"]}), json!({"cmd": "b"}), "args [a,1]>(unset); cmd (unset)>b"),
            (json!({"image": "a:1", "args": ["x"]}), json!({"image": "a:2", "args": ["y"]}), "args [x]>[y]; image a:1>a:2"),
            (json!({"image": "a:1"}), json!({"container": {"image": "a:2", "network": "USER"}}), "container.image a:1>a:2"),
            (
                json!({"cmd": "a"}),
                json!({"cmd": "a", "constraints": [["rack", "IS", "a"]]}),
                "constraints (unset)>[[rack,IS,a]]",
            ),
            (
                json!({"command": "a", "runAsUser": "u", "environmentVariables": variable("1")}),
                json!({"command": "b", "environmentVariables": variable("2")}),
                "command a>b; environmentVariables.A 1>2; runAsUser u>",
            ),
        ] {
            let (file, after) = job(&after);
            assert_eq!(lines(&file, &job(&before).1, &after), expect);
        }
    }

    #[test]
    fn the_image_of_an_app_has_the_name_of_its_file() {
        let app = |image| json!({"id": "/a", "container": {"docker": {"image": image}}});
        assert_eq!(lines(&json!({"id": "/a", "image": "b"}), &app("a"), &app("b")), "image a>b");
        assert_eq!(lines(&app("b"), &app("a"), &app("b")), "container.docker.image a>b");
    }
}
