//! How the client shows who it is, and that it does so to nobody else.

use super::support::{Answer, Server, drover, finish};
use super::{ok, run};
use serde_json::json;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const SECRET: &str = "dr0ver-s3cret";

fn token_file(dir: &Path) -> String {
    let path = dir.join("token");
    std::fs::write(&path, format!("{SECRET}\n")).unwrap();
    path.to_str().unwrap().to_owned()
}

fn with_token(mut command: Command, file: &str) -> Command {
    command.env("DROVER_API_TOKEN_FILE", file);
    command
}

#[test]
fn a_socket_is_an_address_like_others() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start_on(&dir.path().join("api.sock"));
    server.on("GET /v2/apps", [ok(json!({"apps": []}))]).on(crate::APPS, [crate::listed(&[])]);
    run(&server, &["apps", "list"]).expect(0, &["No apps."]);
    // As one of several, first and last.
    let gone = format!("unix:{}", dir.path().join("gone.sock").display());
    for both in [format!("{gone},{}", server.address), format!("{},{gone}", server.address)] {
        finish(drover(&["--addr", &both, "apps", "list"])).expect(0, &["No apps."]);
    }
    finish(drover(&["--addr", &gone, "apps", "list"])).expect(69, &["no master can be reached", &gone, "No such file"]);
}

#[test]
fn a_socket_that_is_not_for_everybody_is_77_with_the_next_command() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("api.sock");
    let server = Server::start_on(&socket);
    let permit = |path: &Path, mode| std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
    permit(&socket, 0o000);
    let mut command = server.drover(&["apps", "list"]);
    if std::fs::metadata("/proc/self").unwrap().uid() == 0 {
        // Root may open everything: somebody else tries, who may not even see where the client was built.
        permit(dir.path(), 0o755);
        let copy = dir.path().join("drover");
        std::fs::copy(env!("CARGO_BIN_EXE_drover"), &copy).unwrap();
        command = Command::new(copy);
        command.args(["--addr", &server.address, "apps", "list"]).env_clear().uid(65534).gid(65534);
    }
    finish(command).expect(77, &["only root and the group drover", "Permission denied", "try: sudo drover"]);
}

#[test]
fn a_token_goes_to_the_address_that_it_is_for() {
    let dir = tempfile::tempdir().unwrap();
    let file = token_file(dir.path());
    let (server, other) = (Server::start(), Server::start());
    server.on("GET /v2/apps", [ok(json!({"apps": []}))]).on(crate::APPS, [crate::listed(&[])]);
    finish(with_token(server.drover(&["apps", "list"]), &file)).expect(0, &[]);
    assert_eq!(server.asked()[0].authorization.as_deref(), Some(&*format!("Bearer {SECRET}")));
    // Without one, nothing is said.
    run(&server, &["apps", "list"]).expect(0, &[]);
    assert_eq!(server.asked().last().unwrap().authorization, None);

    server.on("GET /v2/apps", [Answer::redirect(&format!("http://{}/v2/apps", other.address))]);
    finish(with_token(server.drover(&["apps", "list"]), &file)).expect(1, &["does not follow redirects", &other.address]);
    assert!(other.asked().is_empty(), "{:?}", other.asked());

    // Plain text to another machine: refused before anybody is asked, the first address included.
    let both = format!("{},192.0.2.1:7070", server.address);
    let asked = server.asked().len();
    let outcome = finish(with_token(drover(&["--addr", &both, "apps", "list"]), &file));
    outcome.expect(2, &["the token is not sent to http://192.0.2.1:7070", "try: drover --addr https://192.0.2.1:7070"]);
    assert_eq!(server.asked().len(), asked);
}

#[test]
fn a_token_is_never_told() {
    let dir = tempfile::tempdir().unwrap();
    let file = token_file(dir.path());
    let server = Server::start();
    let outcomes = [
        Answer::problem(401, json!({"error": "no such token", "code": "D1005"})),
        Answer::problem(403, json!({"error": "a viewer reads only", "code": "D1005"})),
        Answer::json(500, json!({"message": "no"})),
        Answer::json(200, json!("nonsense")),
    ]
    .map(|answer| {
        server.on("GET /drover/v1/whoami", [answer]);
        finish(with_token(server.drover(&["access", "whoami"]), &file))
    });
    for outcome in outcomes {
        assert_ne!(outcome.code, Some(0), "{outcome:?}");
        assert!(!format!("{outcome:?}").contains(SECRET), "{outcome:?}");
    }
    std::fs::write(&file, format!("{SECRET} {SECRET}")).unwrap();
    let outcome = finish(with_token(server.drover(&["access", "whoami"]), &file));
    outcome.expect(2, &["contains no API token", "a token contains no spaces"]);
    assert!(!format!("{outcome:?}").contains(SECRET), "{outcome:?}");
}

#[test]
fn what_is_not_permitted_is_77_with_the_next_command() {
    let dir = tempfile::tempdir().unwrap();
    let file = token_file(dir.path());
    let server = Server::start();
    let missing = Answer::json(401, json!({"message": "a token is needed"}));
    server.on("GET /v2/apps", [missing.clone()]);
    run(&server, &["apps", "list"]).expect(77, &["error: a token is needed", "try: sudo drover", "--api-token-file FILE"]);
    finish(with_token(server.drover(&["apps", "list"]), &file)).expect(77, &["try: sudo drover access list"]);
    server.on("GET /v2/apps", [Answer::json(403, json!({"message": "a deployer of /shop writes nothing else"}))]);
    finish(with_token(server.drover(&["apps", "list"]), &file))
        .expect(77, &["error: a deployer of /shop writes nothing else", "try: drover access whoami"]);
}

#[test]
fn tls_trusts_whom_it_is_told_to() {
    let dir = tempfile::tempdir().unwrap();
    let authority = dir.path().join("ca.pem");
    let server = Server::start_tls(&authority);
    server.on("GET /v2/apps", [ok(json!({"apps": []}))]).on(crate::APPS, [crate::listed(&[])]);
    let authority = authority.to_str().unwrap();
    run(&server, &["--ca", authority, "apps", "list"]).expect(0, &["No apps."]);
    run(&server, &["apps", "list"]).expect(69, &["invalid peer certificate", "try: drover --ca FILE"]);
    // The certificate is for a name, not for whatever leads to the same port.
    let by_address = server.address.replace("localhost", "127.0.0.1");
    finish(drover(&["--addr", &by_address, "--ca", authority, "apps", "list"])).expect(69, &["invalid peer certificate"]);
    let plain = Server::start();
    finish(drover(&["--addr", &format!("https://{}", plain.address), "apps", "list"]))
        .expect(69, &["it does not accept TLS", &format!("try: drover --addr http://{}", plain.address)]);
    let token = token_file(dir.path());
    run(&server, &["--ca", &token, "apps", "list"]).expect(2, &["contains no CA certificate"]);
}

#[test]
fn a_token_is_made_shown_once_and_revoked() {
    let server = Server::start();
    let principal = json!({"name": "ci", "role": "deployer", "path": "/shop", "createdAt": super::V1, "expiresAt": "2126-11-22T10:00:00.000Z"});
    let mut grant = principal.clone();
    grant["apiVersion"] = json!("drover/v1");
    grant["token"] = json!(SECRET);
    server.on("POST /drover/v1/access", [Answer::json(201, grant)]);
    let outcome = run(&server, &["access", "create", "ci", "--role", "deployer", "--path", "/shop", "--expires", "3 months"]);
    outcome
        .expect(0, &["ci reads everything, and writes apps and groups of jobs below /shop, until Fri 2126-11-22 10:00:00 UTC"]);
    assert_eq!(outcome.out, format!("{SECRET}\n"));
    assert!(!outcome.err.contains(SECRET));
    let sent = &server.asked_of("POST /drover/v1/access")[0].body;
    assert_eq!(*sent, json!({"name": "ci", "role": "deployer", "path": "/shop", "expiresIn": "3 months"}));
    let roles = ["--resource-role", "eng", "--resource-role", "*"];
    run(&server, &[["access", "create", "ci", "--role", "deployer", "--path", "/shop"].as_slice(), &roles].concat());
    assert_eq!(server.asked_of("POST /drover/v1/access")[1].body["resourceRoles"], json!(["eng", "*"]));

    server.on("GET /drover/v1/access", [ok(json!({"apiVersion": "drover/v1", "principals": [principal]}))]);
    let listed = run(&server, &["access", "list", "--no-legend"]);
    assert!(listed.out.starts_with("● ci  deployer  /shop  "), "{listed:?}");
    let created = json!([{"kind": "join", "name": "3f9a", "createdBy": "ci", "isOfEarlierToken": false}]);
    let answer = ok(json!({"apiVersion": "drover/v1", "principals": [], "created": created}));
    server.on("DELETE /drover/v1/access/ci", [answer.clone()]);
    run(&server, &["access", "revoke", "ci"])
        .expect(0, &["the token of ci is revoked", "join token 3f9a (created by ci) stays valid"]);
    server.on("GET /drover/v1/access/ci/created", [answer]);
    run(&server, &["access", "revoke", "ci", "-R"]).expect(2, &["this revokes join token 3f9a", "--yes"]);
    run(&server, &["access", "revoke", "ci", "-Ry"]).expect(0, &["(created by ci) is revoked"]);
    assert_eq!(server.asked_of("DELETE /drover/v1/access/ci?recursive=true").len(), 1);
    let me = json!({"apiVersion": "drover/v1", "name": "ci", "role": "deployer", "path": "/shop", "via": "token"});
    server.on("GET /drover/v1/whoami", [ok(me)]);
    let shown = run(&server, &["access", "whoami"]).out;
    assert!(shown.contains("Name: ci\n") && shown.contains("Path: /shop\n"), "{shown}");
}

fn link(address: &str) -> Answer {
    let link = format!("{address}/ui/#link=0nce");
    Answer::json(201, json!({"apiVersion": "drover/v1", "link": link, "expiresAt": "2126-11-22T10:00:00.000Z"}))
}

fn me(via: &str) -> Answer {
    ok(json!({"apiVersion": "drover/v1", "name": "anna@m1", "role": "admin", "via": via}))
}

#[test]
fn a_browser_is_signed_in_by_a_link() {
    let dir = tempfile::tempdir().unwrap();
    let file = token_file(dir.path());
    // With a token: at the address that it is for, whatever the master calls itself.
    let server = Server::start();
    server.on("GET /drover/v1/whoami", [me("token")]).on("POST /drover/v1/session/links", [link("https://m2:7070")]);
    let outcome = finish(with_token(server.drover(&["ui"]), &file));
    outcome.expect(0, &["valid for one browser, until Fri 2126-11-22 10:00:00 UTC"]);
    assert_eq!(outcome.out, format!("http://{}/ui/#link=0nce\n", server.address));
    assert!(!format!("{outcome:?}").contains(SECRET), "{outcome:?}");
    assert_eq!(server.asked_of("POST /drover/v1/session/links")[0].body, json!({"token": SECRET}));

    // Where everybody is let in, there is nothing to sign in with.
    server.on("GET /drover/v1/whoami", [me("anonymous")]);
    assert_eq!(run(&server, &["ui"]).out, format!("http://{}/ui/\n", server.address));

    // At a socket a token is made first, and the masters know where their page is.
    let server = Server::start_on(&dir.path().join("api.sock"));
    let grant = json!({"apiVersion": "drover/v1", "name": "page-anna-3f9a", "role": "admin", "createdAt": super::V1,
        "expiresAt": "2126-11-22T10:00:00.000Z", "token": SECRET});
    server.on("GET /drover/v1/whoami", [me("socket")]).on("POST /drover/v1/access", [Answer::json(201, grant)]);
    server.on("POST /drover/v1/session/links", [link("https://m2:7070")]);
    let outcome = run(&server, &["ui"]);
    outcome.expect(0, &["signed in as page-anna-3f9a for 12h"]);
    assert_eq!(outcome.out, "https://m2:7070/ui/#link=0nce\n");
    assert!(!format!("{outcome:?}").contains(SECRET), "{outcome:?}");
    let made = &server.asked_of("POST /drover/v1/access")[0].body;
    assert!(made["name"].as_str().unwrap().starts_with("page-anna-"), "{made}");
    assert_eq!((&made["role"], &made["expiresIn"]), (&json!("admin"), &json!("12h")));
    server.on("POST /drover/v1/session/links", [link("")]);
    run(&server, &["ui"]).expect(1, &["has no address that a browser can open", "api_listen"]);
}

/// Every user of a machine can read the command lines of all others.
#[test]
fn the_link_that_is_opened_is_on_no_command_line() {
    let dir = tempfile::tempdir().unwrap();
    let opened = dir.path().join("opened");
    let browser = dir.path().join("xdg-open");
    std::fs::write(&browser, format!("#!/bin/sh\necho \"$*\" > {0}.new && mv {0}.new {0}\n", opened.display())).unwrap();
    std::fs::set_permissions(&browser, std::fs::Permissions::from_mode(0o755)).unwrap();
    let server = Server::start();
    let file = token_file(dir.path());
    server.on("GET /drover/v1/whoami", [me("token")]).on("POST /drover/v1/session/links", [link("")]);
    let open = |runtime_dir: Option<&Path>| {
        let mut command = with_token(server.drover(&["ui", "--open"]), &file);
        command.env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()));
        if let Some(runtime_dir) = runtime_dir {
            command.env("XDG_RUNTIME_DIR", runtime_dir);
        }
        finish(command)
    };
    open(None).expect(1, &["the browser cannot be opened", "try: open the link yourself"]);
    for _ in 0..2 {
        open(Some(dir.path())).expect(0, &[]);
    }
    let deadline = Instant::now() + Duration::from_secs(30);
    while !opened.exists() {
        assert!(Instant::now() < deadline, "the browser is not started");
        std::thread::sleep(Duration::from_millis(5));
    }
    let argument = std::fs::read_to_string(&opened).unwrap();
    assert!(!argument.contains("0nce"), "{argument}");
    let page = Path::new(argument.trim());
    assert_eq!(std::fs::metadata(page).unwrap().mode() & 0o777, 0o600);
    let page = std::fs::read_to_string(page).unwrap();
    assert!(page.contains(&format!("url=http://{}/ui/#link=0nce\"", server.address)), "{page}");
}
