//! Reads files as people save them.

use super::*;
use serde_json::json;

fn read_files(files: &[(&str, &str)], recursive: bool) -> (Documents, Vec<String>) {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = dir.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    read(&[dir.path().to_owned()], recursive, false)
}

#[test]
fn json_and_toml_are_equivalent() {
    let (documents, errors) = read_files(
        &[
            ("a.json", r#"{"id": "shop/web", "cmd": "run", "cpus": 0.5}"#),
            (
                "b.toml",
                "[[apps]]\nid = \"/b\"\ncmd = \"run\"\nenv = { A = \"1\" }\n[[jobs]]\nname = \"etl\"\nschedule = \"R/2026-01-01T00:00:00Z/P1D\"\n",
            ),
            ("c.json", r#"[{"id": "/c"}, {"name": "report", "parents": ["etl"]}]"#),
            ("notes.txt", "not read"),
            ("deeper/d.json", r#"{"id": "/d"}"#),
        ],
        false,
    );
    assert_eq!(errors, [""; 0]);
    assert_eq!(documents.apps.keys().collect::<Vec<_>>(), ["/b", "/c", "/shop/web"]);
    assert_eq!(documents.apps["/b"], json!({"id": "/b", "cmd": "run", "env": {"A": "1"}}));
    assert_eq!(documents.apps["/shop/web"]["id"], json!("/shop/web"));
    assert_eq!(documents.jobs.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>(), ["etl", "report"]);
    assert!(read_files(&[("deeper/d.json", r#"{"id": "/d"}"#)], true).0.apps.contains_key("/d"));
}

#[test]
fn all_errors_are_reported_together() {
    let (documents, errors) = read_files(
        &[
            ("a.json", r#"{"id": "/a"}"#),
            ("b.json", r#"[{"id": "a"}, {"cmd": "x"}, 7]"#),
            ("c.toml", "id = \n"),
            ("d.json", r#"{"name": "j"}"#),
            ("e.json", r#"{"apps": [], "job": []}"#),
        ],
        false,
    );
    assert_eq!(documents.apps.len(), 1, "valid definitions are returned nevertheless");
    let text = errors.join("\n");
    for part in
        ["app /a is already defined in", "neither", "found 7", "c.toml: ", "needs \"schedule\" or", "member \"job\" next to"]
    {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert!(read_files(&[("notes.txt", "")], false).1[0].contains("no app and no job"));
    let dir = tempfile::tempdir().unwrap();
    let (nothing, missing) = (dir.path().to_owned(), dir.path().join("missing"));
    assert_eq!(read(&[nothing], false, true), (Documents::default(), Vec::new()));
    assert_eq!(read(&[missing], false, true).1.len(), 1, "a missing file is an error");
}

#[test]
fn an_error_names_its_file() {
    let files = [("a.json", r#"[{"id": "/b"}, {"id": "a"}]"#), ("jobs.json", r#"{"name": "etl", "schedule": "x"}"#)];
    let (documents, _) = read_files(&files, false);
    for (line, expect) in [
        ("/apps/0/mem: must be a number", "a.json: app /a: mem: must be a number"),
        ("/apps/1/upgradeStrategy/x: is unknown", "a.json: app /b: upgradeStrategy/x: is unknown"),
        ("/apps/1: must have a program", "a.json: app /b: must have a program"),
        ("/jobs/0/schedule: is none", "jobs.json: job etl: schedule: is none"),
        ("/apps/7/mem: x", "/apps/7/mem: x"),
    ] {
        let (path, message) = line.split_once(": ").unwrap();
        let located = documents.with_source(&ValidationError { path: path.into(), message: message.into() });
        assert!(located.ends_with(expect), "{located}");
    }
}

fn read_one(name: &str, bytes: impl AsRef<[u8]>) -> (Documents, Vec<String>) {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(name), bytes).unwrap();
    read(&[dir.path().join(name)], false, true)
}

#[test]
fn every_format_and_encoding_gives_the_same_app() {
    let expect = json!({
        "id": "/a", "cmd": "cd /tmp\ndate\n", "mem": 512, "cpus": 0.5, "taskKillGracePeriodSeconds": 90,
        "env": {"V": "1.10", "mem": "1G", "ON": "true"}, "unit": {"Nice": "5"}, "healthChecks": [{"timeoutSeconds": 0.25}],
    });
    let toml = r#"[[apps]] # web
id = "a"
cmd = """
cd /tmp
date
"""
mem = "0.5G"
cpus = "500m"
taskKillGracePeriodSeconds = "1m 30s"
env = { V = 1.10, mem = "1G", ON = true }
unit.Nice = 5
healthChecks = [{ timeoutSeconds = "250ms" }]
"#;
    let yaml = "# web
x-base: &base {mem: 1, cpus: 0.50, unit: {Nice: 5}}
apps:
  - <<: *base
    id: a
    mem: 512Mi
    cmd: |
      cd /tmp
      date
    taskKillGracePeriodSeconds: 90
    env: {V: 1.10, mem: 1G, ON: true}
    healthChecks:
      - timeoutSeconds: 250ms
---
";
    let json = format!("{expect:#}");
    for (names, text) in
        [(["a.toml", "A.TOML", "a"], toml), (["a.yaml", "a.Yml", "a"], yaml), (["a.json", "a.Json", "a"], &json)]
    {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (name, bytes) in
            names.iter().flat_map(|name| [text.as_bytes(), windows.as_bytes(), &utf16].map(|bytes| (name, bytes)))
        {
            let (documents, errors) = read_one(name, bytes);
            assert_eq!((errors, documents.apps.get("/a")), (vec![], Some(&expect)), "{name}: {text}");
        }
    }
}

#[test]
fn a_job_has_units_and_keeps_its_words() {
    let yaml = "name: 36\ncommand: true\nparents: [7]\narguments: [0755, 1e3, no]\nmaxCompletionTime: 1h\nretryDelay: 90s\nlease: PT5M";
    let expect = json!({
        "name": "36", "command": "true", "parents": ["7"], "arguments": ["0755", "1e3", "no"],
        "maxCompletionTime": 3600, "retryDelay": "PT90S", "lease": "PT5M",
    });
    assert_eq!(read_one("j.yaml", yaml).0.jobs, [("36".to_owned(), expect)]);
    assert_eq!(read_one("a.toml", "id = 'a'\nmem = inf").0.apps["/a"]["mem"], "inf", "the masters reject it");
}

/// For each field below a schema: what contains it, with `@` for its value, and the schema of that value.
fn fields<'a>(schema: &'a Value, around: &str, found: &mut Vec<(String, &'a Value)>) {
    let properties = schema["properties"].as_object().into_iter().flatten().map(|(name, member)| (name.as_str(), member));
    // A name of the user may be that of a field.
    for (name, member) in properties.chain(schema.get("additionalProperties").map(|other| ("mem", other))) {
        fields(member, &around.replace('@', &format!("{{{name} = @}}")), found);
    }
    let items = schema["prefixItems"].as_array().into_iter().flatten().chain(schema.get("items"));
    items.for_each(|item| fields(item, &around.replace('@', "[@]"), found));
    schema["anyOf"].as_array().into_iter().flatten().for_each(|other| fields(other, around, found));
    if !schema["type"].is_null() && schema["type"] != "object" && schema["type"] != "array" {
        found.push((around.to_owned(), schema));
    }
}

#[test]
fn every_field_has_its_type_in_every_format_and_as_a_variable() {
    let (schema, mut all) = (drover_api::schema::file(), Vec::new());
    fields(&schema["$defs"]["app"], "apps = [@]", &mut all);
    fields(&schema["$defs"]["job"], "jobs = [@]", &mut all);
    fields(&schema["properties"]["notifiers"], "notifiers = @", &mut all);
    assert!(all.len() > 400 && all.iter().any(|(around, _)| around == "apps = [{files = [{writable = @}]}]"));
    for (around, schema) in all {
        // As it is written in TOML and YAML, and in JSON.
        let (plain, json) = match schema["type"].get(0).unwrap_or(&schema["type"]).as_str().unwrap() {
            "boolean" => ("true".to_owned(), "true".to_owned()),
            "integer" => ("7".to_owned(), "7".to_owned()),
            "number" => ("1.50".to_owned(), "1.5".to_owned()),
            _ if schema["enum"].is_array() => (schema["enum"][0].to_string(), schema["enum"][0].to_string()),
            _ if schema["pattern"].is_string() => ("\"5%\"".to_owned(), "\"5%\"".to_owned()),
            _ => ("1.10".to_owned(), "\"1.10\"".to_owned()),
        };
        let in_json = format!("{{{around}}}").replace('{', "{\"").replace(" = ", "\": ");
        let expect: Value = serde_json::from_str(&in_json.replace('@', &json)).unwrap();
        let in_yaml = around.replace(" = ", ": ");
        let with_variable = format!("vars.v = {plain}\n{}", around.replace('@', "'${var.v}'"));
        for (format, text) in [
            (Format::Json, in_json.replace('@', &json)),
            (Format::Toml, around.replace('@', &plain)),
            (Format::Yaml, in_yaml.replace('@', &plain)),
            (Format::Toml, with_variable),
        ] {
            let mut documents = format.parse(&text).unwrap();
            assert_eq!(Variables::default().substitute(&mut documents).unwrap_or_default(), [""; 0]);
            units::convert(&mut documents[0], shape::Shape::of_file());
            assert_eq!(documents, std::slice::from_ref(&expect), "{text}");
        }
    }
}

#[test]
fn an_error_names_its_cause() {
    let laughs: String = (1..40).map(|n| format!("x-{n}: &a{n} [*a{0}, *a{0}]\n", n - 1)).collect();
    for (name, text, expect) in [
        ("a.toml", "[[jobs]]\nid = 'j'\ncmd = 'x'", "\"j\" is in \"jobs\", but has an \"id\""),
        ("a.toml", "[[app]]\nid = 'a'", "but \"app\"; did you mean \"apps\"?"),
        (
            "a.toml",
            "[apps.web]\ncmd = 'x'",
            "must be a list ([[apps]] in TOML) whose items have \"id\", not a table with \"web\"",
        ),
        ("a.json", r#"{"id": 7}"#, "\"id\" must be a string, and is 7"),
        ("a.json", r#"{"app": {"id": "/a"}}"#, "\"app\" is unknown"),
        ("a.json", "{\"id\": \"a\", \"env\": {\"A\": \"1\"},\n\"env\": {}}", "\"env\" is given twice at line 2"),
        ("a.json", "{\n// web\n\"id\": \"a\"}", "JSON has no comments"),
        ("a.yaml", "id: a\nmem: 1\nmem: 2", "line 3: \"mem\" is given twice"),
        ("a.yaml", "id: a\ncmd: !include run.sh", "line 2: the tag !include is not supported"),
        ("a.yaml", "id: a\n  cmd: x", "line 2"),
        ("a.yaml", &format!("x-0: &a0 {}\n{laughs}", "x".repeat(1 << 16)), "aliases"),
        ("a.yaml", &"- ".repeat(1000), "nested"),
    ] {
        let errors = read_one(name, text).1.join("\n");
        assert!(errors.contains(expect), "{expect} in {errors}");
    }
    assert!(read_one("a.toml", b"id = 'a'\n# caf\xe9").1[0].contains("line 2 is not UTF-8"));
}

#[test]
fn what_releases_accepted_gets_a_warning_at_most() {
    for (name, text, expect) in [
        ("a.json", r#"{"id": "a", "cmd": "a\r\nb"}"#, Some("app /a: cmd: has lines that end in \\r\\n")),
        ("a.json", r##"{"id": "a", "files": [{"path": "b", "text": "#!/bin/sh\r\n"}]}"##, Some("\"b\" cannot be executed")),
        ("a.json", r##"{"id": "a", "files": [{"path": "b", "text": "\ufeff#!/bin/sh\n"}]}"##, Some("cannot be executed")),
        ("a.json", r##"{"id": "a", "files": [{"path": "b", "text": "# b\r\n"}]}"##, None),
        ("a.json", r#"{"name": "j", "schedule": "x", "mem": 0}"#, Some("job j: mem: 0 means the default")),
        ("a.toml", "[[apps]]\nname = 'j'\nschedule = 'x'", Some("j is a job")),
        ("a.json", r#"{"id": "a", "mem": 4, "mem": 4}"#, None),
        ("a.toml", "id = 'a'\nmem = '64K'", Some("app /a: mem: 64K is too little")),
        ("a.toml", "name = 'j'\nschedule = 'x'\nmem = 2", Some("job j: mem: 2M is too little")),
        ("a.toml", "[apps]\nid = 'a'", None),
    ] {
        let (Documents { warnings, sources, .. }, errors) = read_one(name, text);
        assert_eq!((errors, sources.len(), warnings.len()), (vec![], 1, usize::from(expect.is_some())), "{text}");
        assert!(warnings.iter().zip(expect).all(|(warning, part)| warning.contains(part)), "{warnings:?}");
    }
}

#[test]
fn other_files_in_a_directory_are_no_errors() {
    let others = ["._WEB.TOML", ".old.toml", "ci.yml", "compose.yml", "empty.json", "empty.yaml", "mkdocs.yml", "z.yml"];
    let workflow = "name: CI\njobs: {test: {}}";
    let texts = ["\0\u{5}", "id = 'old'", workflow, "name: shop\nservices: {}", "", "id: source", "index: !ENV A", "id: 7"];
    let mut files = vec![("WEB.TOML", "id = 'web'"), ("none.toml", "# id = 'a'\n"), ("none.yaml", "# id: a\n")];
    files.extend(others.into_iter().zip(texts));
    let (documents, errors) = read_files(&files, false);
    assert_eq!((errors, documents.apps.len()), (vec![], 1));
    assert_eq!(documents.skipped.iter().map(|skipped| skipped.path.file_name().unwrap()).collect::<Vec<_>>(), others);
}

#[test]
fn a_yaml_file_that_has_lost_its_id_or_its_content_lets_nothing_be_removed() {
    for (text, protects) in
        [("cmd: run\nmem: 64", true), ("schedule: '@daily'", true), ("\0\0\0", true), ("theme: dark", false)]
    {
        let (documents, errors) = read_files(&[("a.toml", "id = 'a'"), ("b.yaml", text)], false);
        let skipped = &documents.skipped[0];
        assert_eq!((errors, *skipped == Skipped::lost(&skipped.path, skipped.why)), (vec![], protects), "{text}");
    }
}

#[test]
fn a_file_may_name_its_schema_and_stand_beside_it() {
    let schema = drover_api::schema::file().to_string();
    let files = [
        ("a.json", r#"{"$schema": "schema.json", "id": "/a", "cmd": "x"}"#),
        ("b.json", r#"{"$schema": "schema.json", "apps": [{"id": "/b"}]}"#),
        ("c.yaml", "id: c\nimage: 7"),
        ("schema.json", &schema),
        ("values.yaml", "name: chart\nimage: nginx"),
    ];
    let (documents, errors) = read_files(&files, false);
    let expect = json!({"/a": {"id": "/a", "cmd": "x"}, "/b": {"id": "/b"}, "/c": {"id": "/c", "image": "7"}});
    assert_eq!((errors, json!(documents.apps)), (vec![], expect));
}

#[test]
fn a_shown_job_is_read() {
    let definition = json!({"name": "etl", "schedule": "@daily", "group": "/shop"});
    let shown = json!({"apiVersion": "drover/v1", "job": {"name": "etl"}, "definition": definition, "runs": []});
    assert_eq!(read_one("etl.json", shown.to_string()).0.jobs, [("etl".to_owned(), definition)]);
}

#[test]
fn the_errors_are_limited() {
    let (_, errors) = read_files(&[("a.json", &json!(vec![1; 10 * ERRORS_MAX]).to_string())], false);
    assert_eq!(errors[ERRORS_MAX..], ["there are more than 500 errors"]);
}

#[test]
fn the_source_of_a_file_is_not_a_definition() {
    let shop = "id = \"/shop\"\nfiles = [{ path = \"a\", source = \"app.json\", mode = 0o600 }, { path = \"b\", source = \"conf\" }]\n";
    let (documents, errors) = read_files(
        &[
            ("app.json", r#"{"id": "/of-the-program"}"#),
            ("conf/broken.toml", "="),
            ("shop.toml", shop),
            ("web.json", "{}"),
            (
                "web.yaml",
                "id: /web\ncmd: run\nfiles:\n- {path: a, source: web.json, mode: 0440}\n- {path: b, text: 1.10, mode: 420}\n",
            ),
            // It contains itself and its neighbour, which stay definitions.
            ("whole/all.json", r#"{"id": "/all", "files": [{"path": "all", "source": "."}]}"#),
            ("whole/other.json", r#"{"id": "/other"}"#),
        ],
        true,
    );
    assert_eq!(errors, [""; 0]);
    assert_eq!(documents.apps.keys().collect::<Vec<_>>(), ["/all", "/other", "/shop", "/web"]);
    let app = json!({"path": "a", "text": r#"{"id": "/of-the-program"}"#, "mode": "0600"});
    assert_eq!(documents.apps["/shop"]["files"], json!([app, {"path": "b/broken.toml", "text": "=", "mode": "0644"}]));
    let web = json!([{"path": "a", "text": "{}", "mode": "0440"}, {"path": "b", "text": "1.10", "mode": "420"}]);
    assert_eq!(documents.apps["/web"]["files"], web);
}
