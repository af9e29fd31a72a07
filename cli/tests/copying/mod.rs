//! What `drover apply` has nix do: copy store paths, and build outputs of flakes. Mostly with a nix that only writes down what it is asked.

use super::support::{Outcome, Server, finish};
use super::{V1, app, applied, file, ok};
use serde_json::json;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const PATH: &str = "/nix/store/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa-web-1.4";

/// Applies an app that names a store path, where `nix` is this script, if it is there at all.
fn apply(nix: Option<&str>) -> (Outcome, usize) {
    let server = Server::start();
    server.on("POST /drover/v1/apply", [applied("d1", None, app("/web", 1, V1, &[]))]);
    let (directory, path) = file("web.toml", &format!("id = \"/web\"\ncmd = \"exec {PATH}/bin/web {PATH}/etc\"\n"));
    let outcome =
        run(&server, &["apply", "-f", &path, "--no-block", "--copy-to", "s3://cache?secret-key=/k"], directory.path(), nix);
    let applied = server.asked_of("POST /drover/v1/apply").len();
    (outcome, applied)
}

/// Runs the client where `nix` is this script, and the only program there is.
fn run(server: &Server, words: &[&str], directory: &Path, nix: Option<&str>) -> Outcome {
    if let Some(script) = nix {
        let program = directory.join("nix");
        std::fs::write(&program, format!("#!/bin/sh\n{script}\n")).unwrap();
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut command = server.drover(words);
    command.env("PATH", directory);
    finish(command)
}

#[test]
fn store_paths_are_copied_before_anything_is_applied() {
    let (outcome, applied) = apply(Some("echo \"$@\" >&2"));
    let asked = format!("nix-command flakes copy --to s3://cache?secret-key=/k {PATH}\n");
    outcome.expect(0, &["copying 1 store path to s3://cache, with all dependencies", &asked]);
    assert_eq!(applied, 1);
}

#[test]
fn nothing_is_applied_that_could_not_be_copied() {
    for (nix, words) in
        [(Some("exit 1"), "error: nix copy failed; nothing was applied"), (None, "--copy-to needs nix on this machine")]
    {
        let (outcome, applied) = apply(nix);
        outcome.expect(1, &[words]);
        assert_eq!(applied, 0, "{words}");
    }
}

const APPLY: &str = "POST /drover/v1/apply";

#[test]
fn outputs_of_flakes_are_built_and_read_like_files() {
    let server = Server::start();
    server.on(APPLY, [applied("d1", None, app("/web", 1, V1, &[]))]);
    server.on("POST /drover/v1/plan", [ok(json!({"apiVersion": "drover/v1", "changes": []}))]);
    let (directory, built) = file("apps.json", r#"{"apps": [{"id": "/web", "cmd": "run"}], "jobs": []}"#);
    let (_more, more) = file("more.toml", "id = \"/more\"\ncmd = \"run\"\n");
    let nix = format!(r#"echo "$@" >&2; echo '[{{"drvPath": "x", "outputs": {{"out": "{built}"}}}}]'"#);
    for (words, path) in [
        (&["apply", "--no-block", "-f", &more, "--", ".#prod", "--impure#x"][..], APPLY),
        (&["apply", "--dry-run", "-f", &more, "--", ".#prod", "--impure#x"], "POST /drover/v1/plan"),
        (&["plan", "-f", &more, "--", ".#prod", "--impure#x"], "POST /drover/v1/plan"),
    ] {
        // What follows `--` is an option for neither.
        let asked = "nix-command flakes build --no-link --json --print-build-logs -- .#prod --impure#x\n";
        run(&server, words, directory.path(), Some(&nix)).expect(0, &[asked]);
        let ids: Vec<_> = server.asked_of(path).last().unwrap().body["apps"]
            .as_array()
            .unwrap()
            .iter()
            .map(|app| app["id"].clone())
            .collect();
        assert_eq!(ids, ["/more", "/web"]);
    }
}

#[test]
fn what_cannot_be_built_is_not_applied() {
    let server = Server::start();
    let directory = tempfile::tempdir().unwrap();
    for (words, nix, code, said) in [
        (
            &["apply", ".#prod"][..],
            Some("echo 'error: no such output' >&2; exit 1"),
            1,
            &["error: no such output\nerror: nix build failed; nothing was applied\n", "try: nix flake show"][..],
        ),
        (&["apply", ".#prod"], Some("echo done"), 1, &["is not JSON"]),
        // 1 would say that something changes.
        (&["plan", ".#prod"], Some("exit 1"), 2, &["nix build failed"]),
        (&["apply", "prod"], Some("exit 1"), 2, &["use -f for a file or a directory"]),
        (&["apply"], Some("exit 1"), 2, &["--file <FILE|DIR>"]),
    ] {
        run(&server, words, directory.path(), nix).expect(code, said);
    }
    std::fs::remove_file(directory.path().join("nix")).unwrap();
    run(&server, &["apply", ".#prod"], directory.path(), None)
        .expect(1, &["error: .#prod needs nix on this machine", "try: apt install nix-bin"]);
    assert!(server.asked().is_empty());
}

/// With the nix of this machine, which `./check` installs, and a store of its own.
#[test]
fn a_flake_is_built_by_a_real_nix() {
    let server = Server::start();
    server.on(APPLY, [ok(json!({"apiVersion": "drover/v1", "apps": [], "jobs": []}))]);
    let (directory, _flake) = file(
        "flake.nix",
        &r#"{
          outputs = { self }: {
            packages.SYSTEM.prod = derivation {
              name = "apps.json";
              system = "SYSTEM";
              builder = "/bin/sh";
              args = [ "-c" "echo \"$text\" > $out" ];
              text = builtins.toJSON { jobs = [ { name = "etl"; schedule = "@daily"; command = "run"; } ]; };
            };
          };
        }"#
        .replace("SYSTEM", &format!("{}-linux", std::env::consts::ARCH)),
    );
    let own = tempfile::tempdir().unwrap();
    let apply = |flake: &str| {
        let mut command = server.drover(&["apply", "--owner", "prod", flake]);
        command.current_dir(directory.path()).env("HOME", own.path());
        for (variable, folder) in
            [("NIX_STORE_DIR", "store"), ("NIX_STATE_DIR", "state"), ("NIX_LOG_DIR", "log"), ("NIX_CONF_DIR", ".")]
        {
            command.env(variable, own.path().join(folder));
        }
        command.env("NIX_CONFIG", "sandbox = false\nbuild-users-group =\nsubstituters =");
        finish(command)
    };
    apply(".#prod").expect(0, &[]);
    assert_eq!(server.asked_of(APPLY)[0].body["jobs"][0]["name"], "etl");
    apply(".#test").expect(1, &["does not provide attribute", "nothing was applied"]);
}
