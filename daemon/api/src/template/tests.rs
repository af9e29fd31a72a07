//! Tests of the names that apps and jobs share.

use crate::chronos::{self, Kind};
use crate::members::Search;
use crate::v2::definition::{self, AppUpdate, Mode};
use crate::validation::ValidationErrors;
use drover_core::model::jobs::job::Job;
use drover_core::model::time::Timestamp;
use serde_json::{Value, json};

const NOW: Timestamp = Timestamp(1_714_564_800_000);

fn with(mut document: Value, more: &Value) -> Value {
    document.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    document
}

fn a_job(members: &Value) -> Value {
    with(json!({"name": "a", "schedule": "@daily"}), members)
}

fn only<T>((mut read, errors): (Vec<T>, ValidationErrors)) -> Result<T, Vec<String>> {
    if errors.is_empty() {
        Ok(read.remove(0))
    } else {
        Err(errors.iter().map(|(path, why)| format!("{path}: {why}")).collect())
    }
}

fn job(members: &Value) -> Result<Job, Vec<String>> {
    only(chronos::read_applied(&[a_job(members)], NOW)).map(|applied| applied.job)
}

fn app(members: &Value) -> Result<AppUpdate, Vec<String>> {
    only(definition::read_applied(&[with(json!({"id": "/a"}), members)], |_| None))
}

#[test]
fn a_job_is_the_same_in_both_spellings() {
    let volumes = json!([{"containerPath": "/a", "hostPath": "/srv/a"}]);
    for (own, in_chronos) in [
        (
            json!({"cmd": "etl $1", "arguments": ["a"], "user": "batch", "env": {"A": "1"}}),
            json!({"command": "etl $1", "arguments": ["a"], "runAsUser": "batch", "environmentVariables": [{"name": "A", "value": 1}]}),
        ),
        (json!({"args": ["etl", "a b"]}), json!({"command": "etl", "shell": false, "arguments": ["a b"]})),
        (json!({"image": "alpine"}), json!({"container": {"image": "alpine", "network": "USER"}})),
        (json!({"image": "alpine"}), json!({"container": {"image": "alpine", "networkInfos": [{"name": "n"}]}})),
        (json!({"image": "alpine", "network": "host"}), json!({"container": {"image": "alpine"}})),
        (
            json!({"image": "alpine", "args": ["a", "b"]}),
            json!({"container": {"image": "alpine", "networkName": "n"}, "arguments": ["a", "b"]}),
        ),
        (
            json!({"image": "alpine", "cmd": "x", "network": "bridge", "container": {"volumes": volumes}}),
            json!({"container": {"image": "alpine", "network": "BRIDGE", "volumes": volumes}, "command": "x"}),
        ),
        (
            json!({"cmd": "x", "constraints": [["rack", "IS", "a"], ["", "like", 1]]}),
            json!({"command": "x", "constraints": [["rack", "EQUALS", "a"], ["", "LIKE", "1"]]}),
        ),
        (
            json!({"cmd": "x", "mem": "1G", "disk": "0M", "cpus": "250m", "maxCompletionTime": "1h", "lease": "10min", "epsilon": "90s"}),
            json!({"command": "x", "mem": 1024, "cpus": 0.25, "maxCompletionTime": 3600, "lease": "PT10M", "epsilon": "PT90S"}),
        ),
    ] {
        let expect = chronos::read_job(&a_job(&in_chronos), Kind::Scheduled, NOW).unwrap();
        assert_eq!(job(&own).as_ref(), Ok(&expect), "{own}");
        assert_eq!(job(&in_chronos).as_ref(), Ok(&expect), "{in_chronos}");
        assert!(chronos::read_job(&a_job(&own), Kind::Scheduled, NOW).is_err(), "Chronos' API keeps its names: {own}");
    }
}

#[test]
fn limits_and_devices_are_read_and_shown_for_apps_and_jobs() {
    let members = json!({
        "cmd": "x", "cpus": 1, "mem": 128, "resourceLimits": {"cpus": "1500m", "mem": "1G"}, "gpus": 2,
        "devices": [{"name": "fpga", "count": 2}, "fuse", {"name": "dri"}],
    });
    let unlimited = with(members.clone(), &json!({"resourceLimits": {"mem": "unlimited"}}));
    for (members, limits) in [(members, json!({"cpus": 1.5, "mem": 1024})), (unlimited, json!({"mem": "unlimited"}))] {
        let (Ok(AppUpdate::Definition(app)), job) = (app(&members), job(&members).unwrap()) else { panic!("{members}") };
        for template in [app.template(), job.template()] {
            let shown = serde_json::to_value(super::options::OptionsView::of(template)).unwrap();
            assert_eq!(shown, json!({"resourceLimits": limits, "devices": ["dri", {"name": "fpga", "count": 2}, "fuse"]}));
            let room = template.room();
            assert_eq!((room.cpus_milli, room.mem_bytes, room.gpus), (1000, 128 << 20, 2), "placement counts the reservation");
            assert_eq!(
                drover_core::model::tasks::device::named_in(&room).collect::<Vec<_>>(),
                [("dri", 1), ("fpga", 2), ("fuse", 1)]
            );
            assert_eq!(template.feature().version(), 12);
        }
    }
}

#[test]
fn wrong_limits_and_devices_are_rejected_for_apps_and_jobs() {
    for (members, expect) in [
        (
            json!({"resourceLimits": {"mem": 64}}),
            "/resourceLimits/mem: must not be below the reservation, which is 128 MiB; change it",
        ),
        (json!({"resourceLimits": {"cpus": 0}}), "/resourceLimits/cpus: must not be below the reservation"),
        (json!({"resourceLimits": {"mem": "all"}}), r#"/mem: must be a number of MiB, a size such as "2G", or "unlimited""#),
        (json!({"resourceLimits": {"disk": 1}}), "/resourceLimits/disk: "),
        (json!({"resourceLimits": 1}), "/resourceLimits: must be an object"),
        (json!({"resourceLimits": {"cpus": 2}, "unit": {"CPUQuota": "50%"}}), "/cpus: sets the same limit as CPUQuota"),
        (json!({"gpus": 0.5}), "/gpus: must be a whole number from 0 to 1024"),
        (json!({"devices": ["/dev/fuse"]}), "must be a name such as fuse"),
        (json!({"devices": ["gpus"]}), "has a field of its own: set 'gpus' to 1 instead"),
        (json!({"devices": ["a", "a"]}), "must not be in the list twice"),
        (json!({"devices": [{"count": 2}]}), "must have a name"),
        (json!({"devices": [{"name": "a", "count": 0}]}), "/count: must be a whole number from 1 to 1024"),
    ] {
        let members = with(json!({"cmd": "x", "mem": 128}), &members);
        for errors in [app(&members).unwrap_err(), job(&members).unwrap_err()] {
            assert!(errors.len() == 1 && errors[0].contains(expect), "{members}: {errors:?}");
        }
    }
}

#[test]
fn an_app_is_the_same_with_short_forms_and_units() {
    let (bridge, mappings) = (json!([{"mode": "container/bridge"}]), json!([{"containerPort": 80}]));
    for (own, in_marathon) in [
        (json!({"image": "nginx"}), json!({"container": {"docker": {"image": "nginx"}}, "networks": [{"name": "n"}]})),
        (json!({"image": "nginx", "network": "host"}), json!({"container": {"docker": {"image": "nginx"}}})),
        (
            json!({"image": "nginx", "networks": bridge, "container": {"type": "MESOS", "portMappings": mappings}}),
            json!({"networks": bridge, "container": {"type": "MESOS", "docker": {"image": "nginx"}, "portMappings": mappings}}),
        ),
        (
            json!({"cmd": "x", "mem": "512M", "cpus": "0m", "instances": "3", "healthChecks": [{"intervalSeconds": "2min"}]}),
            json!({"cmd": "x", "mem": 512, "cpus": 0, "instances": 3, "healthChecks": [{"intervalSeconds": 120}]}),
        ),
    ] {
        let in_v2 = |members| {
            definition::read_app(
                &with(json!({"id": "/a", "cpus": 0.1}), members),
                None,
                Mode::Full,
                |_| None,
                &mut Search::default(),
            )
        };
        assert_eq!(app(&own), Ok(in_v2(&in_marathon).unwrap()), "{own}");
        assert!(in_v2(&own).is_err(), "/v2 keeps its names: {own}");
    }
}

#[test]
fn errors_name_both_spellings_and_have_the_path_of_the_file() {
    let of_jobs = [
        (json!({"cmd": "x", "command": "x"}), "/jobs/0/cmd: 'cmd' and 'command' are two spellings"),
        (json!({"cmd": "x", "user": "a", "runAsUser": "b"}), "/jobs/0/user: 'user' and 'runAsUser' are two"),
        (json!({"cmd": "x", "env": {}, "environmentVariables": []}), "/jobs/0/env: 'env' and 'environmentVariables' are two"),
        (json!({"image": "a", "container": {"image": "b"}}), "/jobs/0/image: 'image' and 'container.image' are two"),
        (
            json!({"args": ["x"], "arguments": ["y"]}),
            "/jobs/0/args: 'args' is the whole program, and must not be combined with 'arguments'",
        ),
        (json!({"args": ["x"], "cmd": "y"}), "/jobs/0/args: 'args' is the whole program, and must not be combined with 'cmd'"),
        (json!({"cmd": "x", "shell": false}), "/jobs/0/cmd: 'cmd' runs in a shell"),
        (json!({"args": []}), "/jobs/0/args: must not be empty"),
        (json!({}), "/jobs/0: must have 'cmd', 'args' or 'image'"),
        (json!({"image": ""}), "/jobs/0/image: must be [REGISTRY/]NAME"),
        (json!({"cmd": "x", "user": "a b"}), "/jobs/0/user: "),
        (json!({"cmd": "x", "env": {"A=B": ""}}), "/jobs/0/env/A=B: "),
        (json!({"cmd": "x", "constraints": [["rack", "MAX_PER"]]}), "/jobs/0/constraints/0: MAX_PER needs a value"),
        (json!({"cmd": "x", "retryDelay": "soon"}), "/jobs/0/retryDelay: must be a duration such as"),
        (json!({"cmd": "x", "imgae": "a"}), "/jobs/0/imgae: is unknown; did you mean 'image'?"),
    ];
    let of_apps = [
        (
            json!({"image": "a", "container": {"docker": {"image": "b"}}}),
            "/apps/0/image: 'image' and 'container.docker.image' are two",
        ),
        (json!({"image": 7}), "/apps/0/image: must be a string"),
        (json!({"cmd": "x", "mem": "0M"}), "/apps/0/mem: must be greater than 0"),
        (json!({"cmd": "x", "mem": "much"}), "/apps/0/mem: must be a number of MiB, or a size such as"),
    ];
    let of_jobs = of_jobs.map(|(members, expect)| (job(&members).unwrap_err(), expect));
    for (errors, expect) in of_jobs.into_iter().chain(of_apps.map(|(members, expect)| (app(&members).unwrap_err(), expect))) {
        assert!(errors.len() == 1 && errors[0].starts_with(expect), "{errors:?} is not {expect}");
    }
}

#[test]
fn enforce_disk_is_read_shown_and_kept_by_clients_that_do_not_know_it() {
    let of_app = |members: Value| {
        let AppUpdate::Definition(app) = app(&with(json!({"cmd": "x"}), &members))? else {
            panic!("{members} is a definition")
        };
        Ok::<_, Vec<String>>(*app)
    };
    let enforced = of_app(json!({"disk": 64, "enforceDisk": true})).unwrap();
    let shown = |app| serde_json::to_value(crate::v2::app::App::definition(app, &Default::default())).unwrap();
    let plain = of_app(json!({"disk": 64})).unwrap();
    assert_eq!((&shown(&enforced)["enforceDisk"], shown(&plain).get("enforceDisk")), (&json!(true), None));
    assert_eq!(of_app(json!({"enforceDisk": true})).unwrap_err(), ["/apps/0/enforceDisk: needs a disk above 0"]);
    assert!(of_app(json!({"disk": 64, "enforceDisk": 7})).unwrap_err()[0].starts_with("/apps/0/enforceDisk: "));
    for (members, expect) in
        [(json!({"instances": 2}), Some(true)), (json!({"enforceDisk": false}), Some(false)), (json!({"disk": 0}), None)]
    {
        let document = with(json!({"id": "/a"}), &members);
        let is_enforced =
            match definition::read_app(&document, None, Mode::Partial, |_| Some(&enforced), &mut Search::default()) {
                Ok(AppUpdate::Definition(app)) => Some(app.options.is_disk_enforced),
                _ => None,
            };
        assert_eq!(is_enforced, expect, "{members}");
    }

    // A job has a disk by default.
    let before = drover_core::state::JobEntry {
        job: job(&json!({"cmd": "x", "enforceDisk": true})).unwrap(),
        record: Default::default(),
    };
    assert_eq!(serde_json::to_value(chronos::job(&before, chronos::Version::Three)).unwrap()["enforceDisk"], true);
    for (members, expect) in [(json!({"command": "y"}), true), (json!({"command": "y", "enforceDisk": false}), false)] {
        let (document, kind) = (a_job(&members), Kind::Scheduled);
        let updated = chronos::keep_own_members(chronos::read_job(&document, kind, NOW), &document, kind, &before, NOW);
        assert_eq!(updated.unwrap().options.is_disk_enforced, expect, "{members}");
    }
}

#[test]
fn an_update_keeps_the_limits_and_devices_that_it_does_not_name() {
    let members = json!({"cmd": "x", "resourceLimits": {"mem": 256}, "gpus": 1, "devices": ["fuse"]});
    let before = drover_core::state::JobEntry { job: job(&members).unwrap(), record: Default::default() };
    let Ok(AppUpdate::Definition(current)) = app(&members) else { panic!() };
    let describe = |template: drover_core::model::tasks::template::Template<'_>| {
        (template.options.limits.mem_bytes, template.resources.gpus, template.options.devices.len())
    };
    for (members, expect) in [
        (json!({"mem": 200}), Some((Some(256 << 20), 1, 1))),
        (json!({"resourceLimits": {}, "gpus": 0, "devices": []}), Some((None, 0, 0))),
        (json!({"resourceLimits": [], "gpus": "", "devices": false}), Some((None, 0, 0))),
        (json!({"mem": 300}), None),
    ] {
        let (document, kind) = (a_job(&with(json!({"command": "y"}), &members)), Kind::Scheduled);
        let updated = chronos::keep_own_members(chronos::read_job(&document, kind, NOW), &document, kind, &before, NOW);
        assert_eq!(updated.ok().map(|job| describe(job.template())), expect, "{members}");
        let updated =
            definition::read_app(&members, Some(&current.id), Mode::Partial, |_| Some(&*current), &mut Search::default());
        let found = if let Ok(AppUpdate::Definition(app)) = updated { Some(describe(app.template())) } else { None };
        assert_eq!(found, expect, "{members}");
    }
}

#[test]
fn downloads_are_shown_as_marathon_and_chronos_do_but_not_to_viewers() {
    let shown = |members: Value, may_read| {
        let Ok(AppUpdate::Definition(app)) = app(&with(json!({"cmd": "a"}), &members)) else { panic!("{members}") };
        crate::secret::reveal(may_read, || json!(crate::v2::app::App::definition(&app, &Default::default()))["fetch"].take())
    };
    let item = |uri: &str, extract| json!({"uri": uri, "executable": false, "cache": false, "extract": extract});
    let uris = json!({"uris": ["http://a/b.tgz", "/b.jar"], "fetch": []});
    assert_eq!(shown(uris.clone(), true), json!([item("http://a/b.tgz", true), item("/b.jar", false)]));
    assert_eq!(shown(uris, false), json!([item("(hidden)", true), item("(hidden)", false)]));
    let fetch = json!({"fetch": [{"uri": "http://a", "outputFile": "b", "sha256": "AB".repeat(32)}], "uris": ["http://a"]});
    assert_eq!(shown(fetch, true), json!([with(item("http://a", true), &json!({"destPath": "b", "sha256": "ab".repeat(32)}))]));

    let job = job(&json!({"cmd": "a", "uris": ["http://a/b"]})).unwrap();
    let mut state = drover_core::state::ClusterState::default();
    state.jobs.insert(job.name.clone(), drover_core::state::JobEntry { job, record: Default::default() });
    let (version, entry) = (chronos::Version::Three, state.jobs.values().next().unwrap());
    let [one, all] =
        crate::secret::reveal(true, || [json!(chronos::job(entry, version)), json!(chronos::jobs(&state, version))]);
    assert_eq!([&one["fetch"], &one["uris"]], [&json!([]), &json!(["http://a/b"])]);
    assert_eq!([&all[0]["fetch"], &all[0]["uris"]], [&json!([item("http://a/b", true)]), &one["uris"]]);
}

#[test]
fn all_errors_of_downloads_are_reported_without_their_addresses() {
    let errors = app(&json!({"fetch": ["http://a/b", {"url": "http://a/b", "checksum": "a"}]})).unwrap_err();
    for remedy in ["addresses in `uris`", "did you mean 'uri'", "did you mean 'sha256'"] {
        assert!(format!("{errors:?}").contains(remedy), "{errors:?}");
    }
    let fetch = json!([{"uri": "ftp://me:s3cret@a/b", "destPath": "../b", "sha256": "a"}, {"uri": "/etc/docker.tar.gz", "sha265": "a"}, {}]);
    let errors = app(&json!({"image": "a", "fetch": fetch, "uris": ["http://a/b"]})).unwrap_err();
    let mut paths: Vec<&str> = errors.iter().filter_map(|error| error.strip_prefix("/apps/0/")?.split(':').next()).collect();
    paths.sort_unstable();
    assert_eq!(paths, ["fetch", "fetch(0)/destPath", "fetch(0)/sha256", "fetch(0)/uri", "fetch(1)/sha265", "fetch(2)", "uris"]);
    assert!(errors.concat().contains("pullConfig") && !errors.concat().contains("s3cret"), "{errors:?}");
}

#[test]
fn a_template_names_its_secrets_or_says_what_is_wrong() {
    let with_template = |text: &str| job(&json!({"cmd": "x", "group": "/shop", "env": {"A": {"template": text}}}));
    let valid = with_template("${secret.a|url} ${secret./b} $${secret.c} ${PORT0}").unwrap();
    assert_eq!(valid.options.secrets().map(|secret| secret.name.as_str()).collect::<Vec<_>>(), ["/b", "/shop/a"]);
    for (text, why) in [
        ("${secrets.a}", "must name a secret"),
        ("${secret.a", "without its }"),
        ("${secret.a|base64}", "unknown filter"),
        ("${secret.a b}", "the secret \"a b\" must be a path"),
        (&"${secret.a}".repeat(6000), "at most 65536 bytes"),
    ] {
        let errors = with_template(text).unwrap_err();
        assert!(errors.len() == 1 && errors[0].contains("/env/A/template: ") && errors[0].contains(why), "{errors:?}");
    }
    let files: Vec<Value> =
        (0..2).map(|at| json!({"path": format!("f{at}"), "template": "${secret.a}".repeat(4000)})).collect();
    assert!(job(&json!({"cmd": "x", "files": files})).unwrap_err()[0].contains("bytes of templates"));
}
