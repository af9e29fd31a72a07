//! What projects become. `tests/compose` compares the values with those of Compose itself.

use drover_compose::{Finding, Input, Source, Stored, Translation, is_compose, keep_volumes, translate};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Translates the project `shop`, which has these files besides its Compose file.
fn project(text: &str, files: &[(&str, &str)]) -> Translation {
    project_with(text, files, false)
}

fn project_with(text: &str, files: &[(&str, &str)], paths_as_volumes: bool) -> Translation {
    let directory = tempfile::tempdir().unwrap();
    for (name, content) in [("compose.yaml", text)].iter().chain(files) {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).and_then(|()| std::fs::write(path, content)).unwrap();
    }
    translate(&Input {
        files: vec![Source { name: "compose.yaml".to_owned(), text: text.to_owned() }],
        directory: directory.path().to_owned(),
        name: Some("shop".to_owned()),
        profiles: Vec::new(),
        env_files: Vec::new(),
        environment: [("KEY".to_owned(), "s3cret".to_owned())].into(),
        paths_as_volumes,
        read_text: |path| std::fs::read_to_string(path),
    })
}

/// A project whose service `web` has these keys.
fn web(keys: &str) -> Translation {
    let text =
        format!("services: {{web: {{image: shop, {keys}}}}}\nvolumes: {{data: }}\nsecrets: {{key: {{environment: KEY}}}}");
    project(&text, &[("conf/a.ini", "a")])
}

fn lines(findings: &[Finding]) -> String {
    findings.iter().map(|finding| format!("{finding}\n")).collect()
}

/// The app has these members, and lacks those that are null.
#[track_caller]
fn check(translation: &Translation, service: &str, members: &Value) {
    assert_eq!(lines(&translation.refusals), "");
    for (name, value) in members.as_object().unwrap() {
        assert_eq!(&translation.apps[service][name], value, "{name} of {}", translation.apps[service]);
    }
}

#[test]
fn a_service_without_limits_gets_none() {
    let app = json!({
        "id": "/shop/web", "image": "shop", "instances": 1, "network": "cluster", "stableAddress": true, "cpus": 0.1, "mem": 128,
        "restart": "on-failure", "portVariables": false,
        "resourceLimits": {"mem": "unlimited"},
    });
    let translation = web("");
    assert_eq!((&translation.apps["web"], lines(&translation.reports)), (&app, String::new()));
}

/// `web` has the router `a` with the middleware `m`, and the labels of `routers`. Another service defines the middlewares.
fn behind_traefik(routers: &str, middlewares: &str) -> Translation {
    let labels = |kind: &str, all: &str| {
        Value::from_iter(all.split_whitespace().map(|label| format!("traefik.http.{kind}.{}", label.replace('$', "$$"))))
    };
    let routers = labels("routers", &format!("a.rule=Host(`www.a.org`) a.tls=true a.middlewares=m@docker {routers}"));
    let web = json!({"image": "shop", "expose": [80], "labels": routers});
    project(
        &json!({"services": {"web": web, "z": {"image": "z", "labels": labels("middlewares", middlewares)}}}).to_string(),
        &[],
    )
}

#[test]
fn middlewares_become_options_of_routes() {
    let translation = behind_traefik(
        "b.rule=Host(`www.a.org`) b.middlewares=tls c.rule=Host(`www.a.org`)&&PathPrefix(`/api`) c.tls=true c.middlewares=cut",
        "tls.redirectscheme.scheme=https cut.stripprefix.prefixes=/other,/api/ m.chain.middlewares=Auth,more \
         more.chain.middlewares=h,i,zip zip.compress=true Auth.basicAuth.users=a:$1,b:$2 Auth.basicAuth.removeHeader=true \
         h.headers.customFrameOptionsValue=SAMEORIGIN i.headers.frameDeny=true h.headers.stsSeconds=60 h.headers.stsPreload=true \
         h.headers.customResponseHeaders.Server= h.headers.customRequestHeaders.X-A=1 i.headers.customRequestHeaders.X-A=2",
    );
    let routes = json!([
        {
            "host": "www.a.org", "port": 80, "compress": true, "basicAuth": {"users": ["a:$1", "b:$2"]},
            "requestHeaders": {"authorization": "", "x-a": "2"},
            "responseHeaders": {"x-frame-options": "SAMEORIGIN", "strict-transport-security": "max-age=60; preload", "server": ""},
        },
        {"host": "www.a.org", "path": "/api", "port": 80, "stripPrefix": "/api", "requestHeaders": {"x-forwarded-prefix": "/api"}},
    ]);
    check(&translation, "web", &json!({"routes": routes}));
    for (expression, replacement, expect) in [
        (r"^https://www\.(.*)", "https://${1}", &[("/*", "https://a.org/*")][..]),
        (r"^https?:\/\/www.a.org(/.*)?$", "https://b.org$1", &[("/*", "https://b.org/*")]),
        ("^https://([^/]+)/?$", "https://$1/admin/", &[("/", "https://www.a.org/admin/")]),
        (
            "https://(.*)/.well-known/(?:card|cal)dav",
            "/dav",
            &[("/.well-known/carddav*", "/dav*"), ("/.well-known/caldav*", "/dav*")],
        ),
        ("^https://www.a.org/old/.*", "https://b.org", &[("/old/*", "https://b.org")]),
        (r"^https?://(?:www\.)?(.+)", "https://www.${1}", &[]),
    ] {
        let translation =
            behind_traefik("", &format!("m.redirectregex.regex={expression} m.redirectregex.replacement={replacement}"));
        let found = translation.apps["web"]["routes"][0]["redirects"].as_array().into_iter().flatten();
        let found: Vec<_> = found.map(|one| (one["from"].as_str().unwrap(), one["to"].as_str().unwrap())).collect();
        assert_eq!((&found[..], lines(&translation.refusals)), (expect, String::new()), "{expression}");
    }
}

#[test]
fn a_middleware_is_never_dropped() {
    let (auth, two) = ("m.basicauth.users=a:x", "m.basicauth.users=a:x n.basicauth.users=b:x");
    for (routers, middlewares, refusal) in [
        ("", "", "no label of the project defines m@docker"),
        ("b.rule=Host(`b`) b.middlewares=m@file", auth, "defines m@file"),
        ("b.rule=Host(`b`) b.middlewares[0]=m", auth, "is not supported"),
        ("b.rule=Host(`b`) b.middlewares=m,n", two, "one basicauth"),
        ("b.rule=Host(`www.a.org`) b.middlewares=n", two, "the same middlewares"),
        ("a.priority=99 b.rule=Host(`www.a.org`)&&PathPrefix(`/b`)", auth, "would lose the password"),
        ("", "m.chain.middlewares=n n.forwardauth.address=http://sso", "forwardauth.address: is not supported"),
        ("", "m.chain.middlewares=m,m", "contains itself"),
        ("", "m.basicauth.usersfile=/users", "is a file of Traefik"),
        ("", "m.headers.allowedhosts=a.org", "is not supported"),
        ("", "m.redirectregex.regex=^https://a/[0-9]+", "a literal path"),
        ("", "m.redirectregex.regex=org/(.*) m.redirectregex.replacement=org/$1/x", "at its end"),
    ] {
        let refusals = lines(&behind_traefik(routers, middlewares).refusals);
        assert!(refusals.contains(refusal), "{routers} {middlewares}: {refusals}");
    }
    let route = json!({"host": "www.a.org", "port": 80, "redirect": false, "basicAuth": {"users": ["a:x"]}});
    check(&behind_traefik("b.rule=Host(`www.a.org`)", auth), "web", &json!({"routes": [route]}));
}

#[test]
fn keys_are_translated() {
    let entrypoint = json!({"docker": {"parameters": [{"key": "entrypoint", "value": "a"}]}});
    let rule = |rule: &str, more: &str| format!("expose: [80], labels: {{traefik.http.routers.a.rule: '{rule}', {more}}}");
    for (keys, members) in [
        ("mem_limit: 64m, cpus: 0.05", json!({"mem": 64, "cpus": 0.05, "resourceLimits": {"mem": 64, "cpus": 0.05}})),
        ("entrypoint: [''], command: a b", json!({"args": ["b"], "container": entrypoint})),
        ("ports: ['31000:80'], environment: [HOST=a]", json!({"env": {"HOST": "a"}})),
        ("ports: ['8080:80']", json!({"env": null, "upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}})),
        ("ports: ['80:80'], scale: 3", json!({"upgradeStrategy": {"minimumHealthCapacity": 0.666, "maximumOverCapacity": 0}})),
        ("ports: ['80:80'], deploy: {update_config: {order: start-first}}", json!({"upgradeStrategy": null})),
        ("ports: ['80']", json!({"upgradeStrategy": null})),
        ("restart: on-failure", json!({"restart": "on-failure"})),
        ("restart: 'no'", json!({"restart": "never"})),
        ("restart: 'on-failure:3'", json!({"restart": "on-failure:3"})),
        ("restart: 'on-failure:0'", json!({"restart": "on-failure"})),
        ("deploy: {restart_policy: {condition: none}}", json!({"restart": "never"})),
        ("deploy: {restart_policy: {condition: on-failure, max_attempts: 2}}", json!({"restart": "on-failure:2"})),
        ("deploy: {restart_policy: {max_attempts: 2}}", json!({"restart": "always:2"})),
        ("restart: unless-stopped", json!({"restart": null})),
        ("restart: always, deploy: {restart_policy: {condition: on-failure}}", json!({"restart": "on-failure"})),
        ("deploy: {restart_policy: {delay: 1s}}", json!({"restart": null})),
        ("deploy: {mode: replicated-job}", json!({"restart": null, "beforeDeploy": {"args": []}})),
        ("command: [sh, -c, 'serve $$PORT']", json!({"portDefinitions": []})),
        ("container_name: My_DB, hostname: my-db, networks: {default: {aliases: [sql]}}", json!({"aliases": ["my-db", "sql"]})),
        ("network_mode: host", json!({"network": "host", "portDefinitions": []})),
        ("healthcheck: {test: [NONE]}", json!({"healthChecks": null})),
        ("deploy: {mode: global}", json!({"everyNode": true, "instances": null})),
        ("deploy: {resources: {reservations: {devices: [{capabilities: [gpu], count: 2}]}}}", json!({"gpus": 2})),
        (
            "deploy: {placement: {constraints: [node.labels.rack == a, node.hostname!=n.1], max_replicas_per_node: 2}}",
            json!({"constraints": [["rack", "IS", "a"], ["hostname", "UNLIKE", "n\\.1"], ["hostname", "MAX_PER", "2"]]}),
        ),
        (
            "deploy: {replicas: 3, update_config: {order: stop-first, failure_action: rollback}}",
            json!({
                "upgradeStrategy": {"minimumHealthCapacity": 0.666, "maximumOverCapacity": 0},
                "rollout": {"deadline": "10min", "rollback": true},
            }),
        ),
        ("volumes: ['./conf:/etc/a:ro']", json!({"files": [{"path": "/etc/a", "source": "conf"}], "volumes": null})),
        (
            "volumes: ['./conf:/a', './new/db:/b']",
            json!({
                "files": [{"path": "/a", "source": "conf", "writable": true}],
                "volumes": [{"name": "dir.conf", "path": "/a"}, {"name": "dir.new-db", "path": "/b", "nocopy": true}],
            }),
        ),
        ("volumes: ['data:/a:nocopy']", json!({"volumes": [{"name": "data", "path": "/a", "nocopy": true}]})),
        ("volumes: ['data:/a']", json!({"volumes": [{"name": "data", "path": "/a"}]})),
        ("secrets: [key]", json!({"files": [{"path": "/run/secrets/key", "secret": "/shop/key", "mode": "0444"}]})),
        ("x-drover: {mem: 1G, notify: [ops]}", json!({"mem": "1G", "notify": ["ops"]})),
        (&rule("Host(`A.org`)", ""), json!({"routes": [{"host": "a.org", "port": 80, "https": false}], "labels": null})),
        (
            &rule("Host(`a.org`)", "'traefik.http.routers.a.tls.domains[0].main': a.org"),
            json!({"routes": [{"host": "a.org", "port": 80}]}),
        ),
        (&rule("Host(`a.org`)", "traefik.enable: false"), json!({"routes": null})),
        (
            &rule("(Host(`a.org`) || Host(`b.org`)) && PathPrefix(`/api/`)", "traefik.http.routers.a.tls: true"),
            json!({"routes": [{"host": "a.org", "path": "/api", "port": 80}, {"host": "b.org", "path": "/api", "port": 80}]}),
        ),
        (
            &rule("Host(`a.org`)", "traefik.http.routers.b.rule: Host(`a.org`), traefik.http.routers.b.entrypoints: websecure"),
            json!({"routes": [{"host": "a.org", "port": 80, "redirect": false}]}),
        ),
    ] {
        check(&web(keys), "web", &members);
    }
    let translation = web("secrets: [key]");
    assert_eq!(translation.secrets["/shop/key"].value, b"s3cret");
    assert!(!format!("{translation:?}").contains("s3cret"));
}

#[test]
fn no_key_is_dropped_silently() {
    for (keys, key) in [
        ("logging: {driver: syslog}", "logging"),
        ("build: .", "build"),
        ("deploy: {restart_policy: {window: 1m}}", "deploy.restart_policy.window"),
        ("container_name: other.example", "container_name"),
        ("hostname: other.example", "hostname"),
        ("command: a && b", "command"),
        ("labels: [traefik.http.routers.a.tls.options=default]", "labels.traefik.http.routers.a.tls.options"),
        ("security_opt: ['no-new-privileges:true', 'seccomp:unconfined']", "security_opt[1]"),
        ("ports: ['127.0.0.1:80:80']", "ports[0]"),
        ("volumes: ['./conf/a.ini:/a']", "volumes[0]"),
        ("volumes: ['/srv:/srv']", "volumes[0]"),
        ("ulimits: {nproc: 5}", "ulimits.nproc"),
        ("deploy: {update_config: {delay: 5s}}", "deploy.update_config.delay"),
    ] {
        let translation = web(keys);
        let reported: Vec<&str> = translation.reports.iter().map(|report| report.key.as_str()).collect();
        assert_eq!((reported, lines(&translation.refusals)), (vec![&*format!("services.web.{key}")], String::new()));
    }
    for (keys, refusal) in [
        ("restart: 'on-failure:x'", "restart: must have a whole number after the colon"),
        ("enviroment: {}", "enviroment: is unknown; did you mean environment?"),
        ("deploy: {resources: {limits: {gpus: 1}}}", "deploy.resources.limits.gpus: is unknown"),
        ("pid: host", "pid: is not supported"),
        ("mem_limit: lots", "mem_limit: must be a size"),
        ("stop_grace_period: 5", "stop_grace_period: must be a duration"),
        ("environment: 7", "environment: must be a map"),
        ("ports: ['a:b']", "ports[0]: must be [[ADDRESS:]"),
        ("ports: ['1-60000:1-60000']", "ports: may have 128 ports"),
        ("user: '${WHO:?name a user}'", "user: needs a value of $WHO: name a user"),
        ("user: '${WHO'", "user: has a ${ without"),
        ("env_file: lost.env", "env_file[0]: "),
        ("env_file: /dev/zero", "env_file[0]: /dev/zero: it is not a file"),
        ("extends: web", "extends: leads back to itself"),
        ("labels: [traefik.http.routers.a.entrypoints=vpn]", "labels.traefik.http.routers.a.entrypoints: every edge"),
        ("labels: [traefik.http.routers.a.tls.options=modern@file]", "labels.traefik.http.routers.a.tls.options: TLS options"),
        ("labels: [traefik.http.routers.a.parentRefs=b]", "labels.traefik.http.routers.a.parentRefs: a route does not get"),
        ("security_opt: [seccomp=strict.json]", "security_opt[0]: drover applies no profile"),
        ("security_opt: ['apparmor:shop']", "security_opt[0]: drover applies no profile"),
        ("isolation: hyperv", "isolation: a container shares"),
        ("depends_on: [db]", "depends_on.db: there is no service db"),
        ("depends_on: [web]", "depends_on: waits for itself"),
        ("volumes: ['other:/a']", "volumes[0]: the volume other is not declared"),
        ("volumes: ['data:/a', 'data:/b']", "volumes[1]: a task mounts a volume once"),
        ("volumes: ['/var/run/docker.sock:/var/run/docker.sock']", "volumes[0]: drover's nodes have no Docker"),
        (
            "expose: [80, 81], labels: ['traefik.http.routers.a.rule=Host(`a`)']",
            "labels.traefik.http.routers.a.rule: needs a port",
        ),
        (
            "expose: [80], labels: ['traefik.http.routers.a.rule=Host(`a`) && !Path(`/a`)']",
            "labels.traefik.http.routers.a.rule",
        ),
    ] {
        let refusals = lines(&web(keys).refusals);
        assert!(refusals.starts_with(&format!("services.web.{refusal}")) && refusals.lines().count() == 1, "{refusals}");
    }
    assert_eq!(web("pid: host, ipc: host, cpus: many").refusals.len(), 3);
}

#[test]
fn no_route_loses_what_protects_its_entry_point() {
    for setting in
        ["command: --entryPoints.web.http.middlewares=auth", "environment: [TRAEFIK_ENTRYPOINTS_WEB_HTTP_TLS_OPTIONS=m]"]
    {
        assert_eq!(lines(&web(setting).refusals), "");
        let refusals =
            lines(&web(&format!("{setting}, expose: [80], labels: ['traefik.http.routers.a.rule=Host(`a`)']")).refusals);
        assert!(refusals.to_lowercase().contains(": entrypoints"), "{refusals}");
    }
}

#[test]
fn a_router_without_a_port_gets_that_of_the_service_or_of_its_image() {
    let rule = "labels: ['traefik.http.routers.a.rule=Host(`a`)'";
    for (keys, port, routes) in [(format!("{rule}]"), 80, Some(&1)), (format!("ports: ['1:81'], {rule}]"), 81, None)] {
        let translation = web(&keys);
        check(&translation, "web", &json!({"routes": [{"host": "a", "port": port, "https": false}]}));
        assert_eq!(translation.portless_routes.get("/shop/web"), routes);
    }
    assert!(lines(&web(&format!("{rule}, traefik.http.routers.a.service=api@internal]")).refusals).contains("needs a port"));
}

#[test]
fn a_network_that_protects_a_service_is_refused() {
    let option = |option: &str| format!("driver_opts: {{com.docker.network.bridge.{option}}}");
    for (web, db, back, top, refusal) in [
        ("networks: [front]", "", "", "", "keep web from reaching db"),
        ("networks: [front]", "", "", "x-drover-one-network: true", ""),
        ("networks: [front]", "ports: ['1:1']", "", "", ""),
        ("networks: [front]", "", "external: true", "", ""),
        ("networks: [front, back]", "", "internal: true", "", ""),
        ("networks: [back]", "", &option("enable_icc: 'false'"), "", "enable_icc: all services"),
        ("networks: [back]", "", &option("host_binding_ipv4: 127.0.0.1"), "", "host_binding_ipv4: a port is published"),
        ("networks: [front], ", "", &option("host_binding_ipv4: 127.0.0.1"), "x-drover-one-network: true", ""),
    ] {
        let services = format!("web: {{image: a, ports: ['80:80'], {web}}}, db: {{image: a, networks: [back], {db}}}");
        let refusals =
            lines(&project(&format!("services: {{{services}}}\nnetworks: {{front: , back: {{{back}}}}}\n{top}"), &[]).refusals);
        assert!(refusals.contains(refusal) && refusals.is_empty() == refusal.is_empty(), "{web} {db} {back}: {refusals}");
    }
}

#[test]
fn a_service_with_only_internal_networks_gets_an_empty_egress() {
    let networks = "{front: , back: {internal: 'true'}, default: {internal: true}, theirs: {internal: true, external: true}, odd: {internal: 7}}";
    for (keys, egress) in [
        ("", json!([])),
        ("networks: [back, default]", json!([])),
        ("networks: [back, front]", Value::Null),
        ("networks: [theirs]", Value::Null),
        ("networks: [odd]", Value::Null),
        ("network_mode: bridge", Value::Null),
        ("network_mode: host", Value::Null),
        ("networks: [back], x-drover: {egress: [internet]}", json!(["internet"])),
    ] {
        let translation = project(&format!("services: {{web: {{image: a, {keys}}}}}\nnetworks: {networks}"), &[]);
        check(&translation, "web", &json!({ "egress": egress }));
        assert_eq!(translation.internal.contains("web"), egress == json!([]), "{keys}");
    }
}

#[test]
fn the_paths_of_an_app_become_volumes_on_request() {
    let two = |a: &str, b: &str, more: &str, paths_as_volumes| {
        let text = format!("services: {{a: {{image: a, volumes: ['{a}']}}, b: {{image: b, volumes: ['{b}'], {more}}}}}");
        project_with(&text, &[], paths_as_volumes)
    };
    let without = two("/opt/notes/db:/a", "/var/log/x:/b:ro", "", false);
    check(&without, "a", &json!({"volumes": null}));
    let grant = "[agent.tasks]\nvolumes.\"/shop\" = [\"/var/log/x\"]\nwritable_volumes.\"/shop\" = [\"/opt/notes/db\"]\n";
    assert!(
        without.grant.as_ref().is_some_and(|text| text.contains(grant) && text.contains("--paths-as-volumes")),
        "{without:?}"
    );
    assert!(!two("/var/log/x:/a", "/etc/x:/b", "", false).grant.unwrap().contains("--paths-as-volumes"));

    let with = two("/opt/notes/db:/a", "/opt/notes/db/dumps:/b:ro", "", true);
    let (name, of) = ("path.opt.notes.db", "a");
    check(&with, "a", &json!({"container": null, "volumes": [{"name": name, "path": "/a", "shared": true, "nocopy": true}]}));
    let part = json!({"name": name, "path": "/b", "of": of, "shared": true, "subPath": "dumps", "readOnly": true});
    check(&with, "b", &json!({"container": null, "volumes": [part]}));
    assert_eq!((with.grant, with.paths), (None, [(name.to_owned(), "/opt/notes/db".into())].into()));

    for (a, b, more) in [
        ("/etc/notes:/a", "/b", ""),
        ("/var/lib/docker/volumes:/a", "/b", ""),
        ("/home/me:/a", "/b", ""),
        ("/home/me/.ssh/x:/a", "/b", ""),
        ("/opt/notes/../../usr/x:/a", "/b", ""),
        ("/opt/notes/db.sock:/a", "/b", ""),
        ("/opt/notes/missing:/a:ro", "/b", ""),
        ("/opt/notes:/a", "/opt:/b:ro", ""),
        ("/opt/notes:/a", "/opt/notes:/b", "labels: [DROVER_SHARED_PATHS=/opt]"),
        ("/opt/notes:/a", "/opt/notes:/b", "deploy: {mode: global}"),
    ] {
        let translation = two(a, b, more, true);
        assert!(translation.paths.is_empty() && translation.apps["a"]["container"]["volumes"].is_array(), "{a} {b} {more}");
    }
    assert!(lines(&two("/opt/a b:/a", "/opt/a-b:/b", "", true).refusals).contains("would be the same volume"));
}

#[test]
fn the_variables_of_the_project_are_not_copied_for_each_service() {
    let services: String = (0..1000).map(|n| format!("  s{n}: {{image: a, env_file: a.env}}\n")).collect();
    let variables: String = (0..50_000).map(|n| format!("A{n}=1\n")).collect();
    let start = Instant::now();
    let translation = project(&format!("services:\n{services}"), &[(".env", &variables), ("a.env", "B=$A7")]);
    check(&translation, "s999", &json!({"env": {"B": "1"}}));
    assert!(start.elapsed() < Duration::from_secs(10));
}

#[test]
fn a_migration_runs_before_those_that_wait_for_it() {
    let text = "services:
      my_db: {image: db, volumes: ['data:/data']}
      migrate: {image: shop, command: shop migrate, depends_on: [my_db], volumes: ['data:/data:ro']}
      web: {image: shop, depends_on: {migrate: {condition: service_completed_successfully}}}\nvolumes: {data: }";
    let translation = project(text, &[]);
    let volume = json!({"name": "data", "path": "/data", "of": "my-db", "shared": true, "readOnly": true});
    let migrate =
        json!({"instances": 0, "beforeDeploy": {"args": ["shop", "migrate"]}, "dependencies": ["my-db"], "volumes": [volume]});
    check(&translation, "migrate", &migrate);
    check(&translation, "web", &json!({"instances": 1, "dependencies": ["migrate"]}));
}

#[test]
fn the_users_of_a_volume_stay_apps_and_share_it() {
    let text = "services:
      chown: {image: busybox, command: chown, restart: 'no', volumes: ['data:/d']}
      a-worker: {image: shop, command: work, depends_on: [web], volumes: ['data:/in', 'logs:/in/logs', /cache]}
      web: {image: shop, expose: [80], volumes: ['data:/data']}
      front: {image: nginx, depends_on: [a-worker], volumes: ['data:/www:ro']}\nvolumes: {data: , logs: }";
    let mut translation = project(text, &[]);
    let of = |owner: &str, name: &str, path: &str| json!({"name": name, "path": path, "of": owner, "shared": true});
    let own = |name: &str, path: &str| json!({"name": name, "path": path, "shared": true});
    check(&translation, "web", &json!({"volumes": [own("data", "/data")], "sidecars": null}));
    check(&translation, "chown", &json!({"volumes": [of("web", "data", "/d")], "instances": 0}));
    let volumes =
        json!([of("web", "data", "/in"), {"name": "logs", "path": "/in/logs"}, {"name": "dir.cache", "path": "/cache"}]);
    check(&translation, "a-worker", &json!({"dependencies": ["web"], "volumes": volumes}));
    assert!(lines(&translation.reports).contains("services.front.image: if nginx forwards"));
    check(&web("volumes: ['data:/a'], scale: 2"), "web", &json!({"volumes": [own("data", "/a")]}));

    let stored =
        [("a-worker", "data", false), ("web", "data", true), ("web", "logs", false), ("web", "a-worker.dir.cache", false)];
    let stored = stored.map(|(app, name, is_orphaned)| Stored { app, name, is_orphaned });
    let mut apps = translation.apps.iter_mut().map(|(name, app)| (name.as_str(), app)).collect();
    keep_volumes(&mut apps, &|name| translation.volumes.contains_key(name), &stored);
    let volumes = [own("data", "/in"), of("web", "logs", "/in/logs"), of("web", "a-worker.dir.cache", "/cache")];
    check(&translation, "a-worker", &json!({ "volumes": volumes }));
    let kept = |name: &str| json!({"name": name, "path": format!("/.volumes/{name}"), "shared": true, "readOnly": true});
    check(
        &translation,
        "web",
        &json!({"volumes": [of("a-worker", "data", "/data"), kept("a-worker.dir.cache"), kept("logs")]}),
    );
}

#[test]
fn volumes_from_shares_the_listed_mounts_unless_the_service_has_their_paths() {
    let with = |more: &str| {
        let text = format!(
            "services:
              web: {{image: a, expose: [80], volumes: ['data:/data', 'logs:/logs', {{type: tmpfs, target: /t}}, {more}]}}
              cron: {{image: a, volumes_from: [web], volumes: ['own:/logs/']}}
              reader: {{image: a, volumes_from: ['web:ro']}}\nvolumes: {{data: , logs: , own: }}"
        );
        project(&text, &[("conf/a.ini", "a")])
    };
    let translation = with("'./conf:/conf:ro'");
    let volumes = json!([{"name": "data", "path": "/data", "of": "web", "shared": true}, {"name": "own", "path": "/logs"}]);
    let files = json!([{"path": "/conf", "source": "conf"}]);
    check(&translation, "cron", &json!({"volumes": volumes, "files": files, "container": null, "dependencies": ["web"]}));
    let read = |name: &str| json!({"name": name, "path": format!("/{name}"), "of": "web", "shared": true, "readOnly": true});
    check(&translation, "reader", &json!({"volumes": [read("data"), read("logs")]}));
    assert!(lines(&with("/anonymous").refusals).contains("services.cron.volumes_from[0]: anonymous volumes"));
}

#[test]
fn the_alias_of_a_link_is_a_name_of_its_service() {
    let text = "services:
      db: {image: a, container_name: sql}
      web: {image: a, links: ['db:sql', 'db:My_Store'], command: [sql, My_Store]}";
    let translation = project(text, &[]);
    check(&translation, "db", &json!({"aliases": ["sql", "my-store"]}));
    check(&translation, "web", &json!({"aliases": null, "dependencies": ["db"]}));
    assert_eq!(lines(&translation.reports), "");
}

#[test]
fn services_that_share_a_written_path_of_the_node_share_a_volume() {
    for (a, b, more, is_tied) in [
        ("/srv/media:/a", "/srv/media:/b:ro", "", true),
        ("/srv/media/new:/a", "/srv/media:/b:ro", "", true),
        ("/srv/media:/a:ro", "/srv/media:/b:ro", "", false),
        ("/srv/media:/a", "/srv/media2:/b", "", false),
        ("/srv/media:/a", "/srv/media:/b", "labels: [DROVER_SHARED_PATHS=/srv]", false),
    ] {
        let text = format!("services: {{a: {{image: a, volumes: ['{a}']}}, b: {{image: b, volumes: ['{b}'], {more}}}}}");
        let tie =
            json!([{"name": "at.srv-media", "path": "/.volumes/at.srv-media", "of": "a", "shared": true, "readOnly": true}]);
        check(&project(&text, &[]), "b", &json!({"volumes": is_tied.then_some(tie)}));
    }
}

#[test]
fn a_writable_mount_starts_with_the_content_beside_the_file() {
    let volume = json!({"name": "dir.conf-a-ini", "path": "/a", "subPath": "a.ini"});
    let members = json!({"volumes": [volume], "files": [{"path": "/a", "source": "conf/a.ini", "writable": true}]});
    check(&web("volumes: ['./conf/a.ini:/a']"), "web", &members);
    check(&web("volumes: ['./conf/a.ini:/a'], scale: 2"), "web", &json!({"volumes": null}));
    let large = project("services: {web: {image: a, volumes: ['./data:/a']}}", &[("data/db", &"x".repeat(2 << 20))]);
    check(&large, "web", &json!({"files": null, "volumes": [{"name": "dir.data", "path": "/a", "nocopy": true}]}));
    assert!(large.volumes["dir.data"].as_ref().unwrap().ends_with("data"));
}

#[test]
fn directories_of_the_project_are_neither_mixed_nor_leaked() {
    let two = |a: &str, b: &str| {
        let services = format!("a: {{image: a, volumes: ['{a}']}}, b: {{image: b, volumes: ['{b}']}}");
        let text = format!("services: {{{services}}}\nsecrets: {{key: {{file: keys/key}}}}");
        project(&text, &[("certs/.gitkeep", ""), ("keys/key", "s3cret"), ("app/.env", "A=b")])
    };
    let volume = json!({"name": "dir.certs", "path": "/in", "of": "a", "shared": true, "readOnly": true});
    check(&two("./certs:/out", "./certs:/in:ro"), "b", &json!({ "volumes": [volume] }));
    assert!(lines(&two("./db/data:/a", "./db-data:/b").refusals).contains("would be the same volume"));
    assert!(lines(&two("./keys:/a:ro", "/b").refusals).contains("the file of the secret key"));
    assert!(lines(&two("./app:/a:ro", "/b").reports).contains("app has a .env"));
    assert!(lines(&two("./state/db:/a", "./state:/backup:ro").refusals).contains("lacks what is written to state/db"));
    assert!(lines(&two("./state:/a", "./state/db:/backup:ro").refusals).contains("lacks what is written to state,"));
    assert!(lines(&two("./certs/new:/a", "./certs:/b:ro").reports).contains("lacks what is written to certs/new"));
}

#[test]
fn a_service_of_another_profile_needs_no_files() {
    let text = "services: {web: {image: shop}, debug: {image: shop, profiles: [dev], env_file: dev.env}}";
    check(&project(text, &[]), "web", &json!({"image": "shop"}));
    assert!(lines(&project(text, &[(".env", "COMPOSE_PROFILES=a, dev")]).refusals).contains("dev.env"));
}

#[test]
fn invisible_characters_are_read_or_named() {
    let translation = project("services: {web: {image: shop, env_file: a.env}}", &[("a.env", "A=1\rB=2\r")]);
    check(&translation, "web", &json!({"env": {"A": "1", "B": "2"}}));
    assert!(lines(&project("name:\u{a0}a\nservices: {}", &[]).refusals).contains("line 1 has a no-break space"));
}

#[test]
fn what_expands_without_bound_is_refused_quickly() {
    let lines_of = |line: &dyn Fn(usize) -> String| (1..16).map(line).collect::<String>();
    let aliases = lines_of(&|n| format!("x-{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(9)));
    let variables = lines_of(&|n| format!("A{n}={}\n", format!("${{A{}}}", n - 1).repeat(9)));
    let extends = (0..900).map(|n| format!("  s{n}: {{extends: big}}\n")).collect::<String>();
    let heirs = extends.replace("extends: big", "volumes_from: [big]");
    for (text, env, refusal) in [
        (format!("x-0: &a0 lol\n{aliases}services: {{}}"), String::new(), "aliases may repeat 8 MiB"),
        ("services: {}".to_owned(), format!("A0=lol\n{variables}"), "expands to more than 16 MiB"),
        (format!("services:\n  big: {{image: {}}}\n{extends}", "a".repeat(100_000)), String::new(), "expands to more than"),
        (format!("services:\n  big: {{volumes: ['/{}:/a']}}\n{heirs}", "a".repeat(100_000)), String::new(), "expands to more"),
        (format!("include: [{}]", "compose.yaml,".repeat(9)), String::new(), "leads back to itself"),
        (format!("name: {}", "[".repeat(100_000)), String::new(), "line 1: "),
        (
            format!("services: {{a: {{image: '{}{}'}}}}", "${A:-".repeat(9999), "}".repeat(9999)),
            String::new(),
            "nested 32 times",
        ),
        ("#".repeat(2 << 20), String::new(), "1 MiB at most"),
    ] {
        let start = Instant::now();
        let refusals = lines(&project(&text, &[(".env", &env)]).refusals);
        assert!(refusals.contains(refusal), "{refusal}: {refusals}");
        assert!(start.elapsed() < Duration::from_secs(20), "{refusal}");
    }
}

/// Each value of a project is replaced by one of each type.
#[test]
fn no_type_of_a_value_causes_a_panic() {
    fn pointers(value: &Value, at: String, all: &mut Vec<String>) {
        value.as_object().into_iter().flatten().for_each(|(key, value)| pointers(value, format!("{at}/{key}"), all));
        value.as_array().into_iter().flatten().enumerate().for_each(|(key, value)| pointers(value, format!("{at}/{key}"), all));
        all.push(at);
    }
    let valid = json!({
        "name": "a", "include": [{"path": "empty.yaml"}],
        "services": {
            "a": {
                "image": "a", "env_file": [{"path": "empty.yaml"}], "label_file": "empty.yaml", "environment": {"A": null},
                "labels": {"a": "b"}, "volumes": [{"type": "volume", "source": "v", "target": "/v"}], "ports": [{"target": 80}],
                "deploy": {"labels": ["a=b"]}, "secrets": [{"source": "s"}], "extra_hosts": {"a": "::1"}, "x-drover": {"env": {}},
            },
            "b": {"extends": {"service": "a"}, "depends_on": {"a": {"required": true}}, "networks": {"default": {"aliases": []}}},
        },
        "volumes": {"v": {"driver_opts": {}}}, "secrets": {"s": {"environment": "KEY"}},
    });
    assert_eq!(lines(&project(&valid.to_string(), &[("empty.yaml", "")]).refusals), "");
    let mut all = Vec::new();
    pointers(&valid, String::new(), &mut all);
    for pointer in all {
        for other in [json!(null), json!(-1), json!(""), json!([[]]), json!({"a": []}), json!({"!override": 1})] {
            let mut changed = valid.clone();
            *changed.pointer_mut(&pointer).unwrap() = other;
            let translation = project(&changed.to_string(), &[("empty.yaml", "")]);
            assert!(!translation.apps.is_empty() || !translation.refusals.is_empty(), "{changed}");
        }
    }
}

#[test]
fn compose_files_are_recognised() {
    for text in ["services: {}", "include: [a.yaml]", "name: a\nvolumes: {a: }", "services:\n  a: [", "{\"services\": {}}"] {
        assert!(is_compose(text), "{text}");
    }
    for text in ["id: a\nservices: {}", "name: a\nschedule: b\nvolumes: []", "apps: []", "- services", ""] {
        assert!(!is_compose(text), "{text}");
    }
}
