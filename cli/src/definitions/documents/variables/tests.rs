use super::super::{ComposeArgs, Documents, read_with};
use super::*;
use serde_json::json;

/// Reads the first file. The others are files of values.
fn read(files: &[(&str, &[u8])], var: &[&str]) -> (Documents, Vec<String>) {
    let dir = tempfile::tempdir().unwrap();
    let mut paths: Vec<PathBuf> = files.iter().map(|(name, _)| dir.path().join(name)).collect();
    paths.iter().zip(files).for_each(|(path, (_, bytes))| std::fs::write(path, bytes).unwrap());
    let args = VariableArgs { var: var.iter().map(|pair| read_pair(pair).unwrap()).collect(), var_file: paths.split_off(1) };
    let (documents, errors) = read_with(&paths, false, false, &ComposeArgs::default(), &args);
    (documents, errors.iter().map(|error| error.replace(&format!("{}/", dir.path().display()), "")).collect())
}

fn app(file: &str, var: &[&str]) -> Value {
    let (documents, errors) = read(&[("a.toml", file.as_bytes())], var);
    assert_eq!(errors, [""; 0]);
    documents.apps.into_values().next().unwrap()
}

#[test]
fn the_field_decides_whether_a_value_is_a_number() {
    let file = r#"
        vars = { env = "shop", n = 3, tag = 1.10, on = true }
        id = "/${var.env}/web"
        image = "web:${var.tag}"
        cmd = "${var.on}"
        instances = "${var.n}"
        mem = "${var.n}G"
        env = { A = "${var.n}", B = "${PORT0} $${var.n} $$" }
        routes = [{ host = "${var.n}", port = "800${var.n}", https = "${var.on}" }]"#;
    let expect = json!({
        "id": "/staging/web", "image": "web:1.10", "cmd": "true", "instances": 2, "mem": 2048,
        "env": {"A": "2", "B": "${PORT0} ${var.n} $$"}, "routes": [{"host": "2", "port": 8002, "https": true}],
    });
    assert_eq!(app(file, &["env=staging", "n=1", "n=2"]), expect);
}

#[test]
fn a_value_stays_text_whatever_it_contains() {
    let file = r#"vars.v = ""
        id = "/a"
        env = { template = "${var.v}", B = { template = "${var.v}${secret.a} ${var.v}{secret.b}" } }"#;
    for value in ["\"\n[x]\n", "${var.v}", "${secret.other}", "$${secret.other}", "$", "$$", "a=b", "null", "é\\"] {
        let env = &app(file, &[&format!("v={value}")])["env"];
        assert_eq!(env["template"], value);
        let shown = |piece| match piece {
            Piece::Text(text) => text.to_owned(),
            Piece::Reference(name) => format!("<{name}>"),
        };
        let filled = pieces(env["B"]["template"].as_str().unwrap(), SECRET_OPENING).unwrap().into_iter().map(shown);
        assert_eq!(filled.collect::<String>(), format!("{value}<a> {value}{{secret.b}}"));
    }
}

#[test]
fn a_file_without_vars_stays_as_it_is() {
    let (documents, errors) = read(&[("a.toml", b"id = '/a'\ncmd = '$${var.a} ${var.a}'")], &[]);
    assert_eq!((&documents.apps["/a"]["cmd"], errors.len()), (&json!("$${var.a} ${var.a}"), 0));
    assert!(documents.varying.is_none() && documents.warnings[0].contains("has no vars"), "{documents:?}");
}

#[test]
fn all_errors_of_variables_come_together() {
    let file = br#"
        vars = { a = { required = true }, b = { required = true }, c = [1], d = "${var.a}" }
        [[apps]]
        id = "/${var.a}/${var.e}"
        cmd = "${var.a"
        env = { "${var.a}" = "" }"#;
    let errors = read(&[("a.toml", file), ("empty.toml", b"# none\n"), ("v.yaml", b"f: 1\na: [1]")], &["b=", "g=1"]).1;
    let expect = [
        "empty.toml: has no values",
        "v.yaml: a: must be a text",
        "a.toml: vars/a: is required; add --var a=VALUE",
        "a.toml: vars/b: is required, but empty in --var",
        "a.toml: vars/c: must be a text",
        "a.toml: vars/d: cannot contain another variable",
        "a.toml: apps/0/id: the variable \"e\" is not in vars; declared are a, b, c, d",
        "a.toml: apps/0/cmd: has a ${var. without its }",
        "a.toml: apps/0/env/${var.a}: a key cannot",
        "v.yaml: no file declares \"f\"",
        "--var: no file declares \"g\"",
    ];
    assert_eq!(errors.len(), expect.len(), "{errors:#?}");
    assert!(expect.iter().all(|start| errors.iter().any(|error| error.starts_with(start))), "{errors:#?}");
}

#[test]
fn files_of_values_are_read_as_people_save_them() {
    let file = ("a.yaml", &b"vars: {tag: 007, host: a}\n---\nid: /a\ncmd: ${var.tag} ${var.host}\n"[..]);
    assert_eq!(read(&[file], &[]).0.apps["/a"]["cmd"], "007 a");
    let json = read(&[("a.json", br#"{"vars": {"tag": 1.10}, "id": "/a", "cmd": "${var.tag}", "cpus": 1.10}"#)], &[]).0;
    assert_eq!(json.apps["/a"], json!({"id": "/a", "cmd": "1.10", "cpus": 1.1}));
    let utf16: Vec<u8> = "\u{feff}tag = 1.10\r\nhost = 'é'\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for values in [
        ("v.toml", "\u{feff}# staging\r\n[vars]\r\ntag = 1.10\r\nhost = \"é\"".as_bytes()),
        ("V.TOML", &utf16),
        ("v.yml", "---\ntag: 1.10\nhost: é\n".as_bytes()),
        ("staging", r#"{"tag": 1.10, "host": "é"}"#.as_bytes()),
    ] {
        let (documents, errors) = read(&[file, ("first.toml", b"host = 'b'"), values], &[]);
        assert_eq!((&documents.apps["/a"]["cmd"], errors.len()), (&json!("1.10 é"), 0), "{}", values.0);
    }
}

#[test]
fn a_misspelt_reference_and_an_empty_part_of_an_id_are_errors() {
    let file =
        b"vars.env = 'a'\napps = [{ id = '/${var.env}/web', cmd = '${vars.other} ${vars.env}' }, { id = '/b${var.env}/web' }]";
    let expect = [
        "a.toml: apps/0/cmd: has ${vars.env}; write ${var.env}",
        "a.toml: vars/env: is empty, so \"//web\" lacks a part; give it a value",
    ];
    assert_eq!(read(&[("a.toml", file)], &["env="]).1, expect);
    assert!(read(&[("a.toml", file)], &["env=x/../shop"]).1[1].contains("cannot have the parts"));
}

#[test]
fn the_inserted_bytes_are_limited() {
    let file = format!("vars.v = '{}'\nid = '/a'\ncmd = '{}'", "x".repeat(1 << 20), "${var.v}".repeat(10_000));
    assert_eq!(read(&[("a.toml", file.as_bytes())], &[]).1, ["a.toml: cmd: the variables add more than 64 MiB to the files"]);
}
