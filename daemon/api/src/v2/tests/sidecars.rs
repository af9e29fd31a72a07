//! The `init`, the `sidecars` and the `scratch` of apps, and what a node makes of them.

use crate::members::Search;
use crate::v2::definition::{AppUpdate, Mode, read_app};
use crate::v2::{Error, app::App as View, embed::Embed};
use drover_core::model::apps::app::App;
use drover_core::model::apps::app_spec::task_spec;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::task::TaskSpec;
use serde_json::{Value, json};

fn read(members: &Value, mode: Mode, current: Option<&App>) -> Result<App, Vec<String>> {
    let mut document = json!({"id": "/shop/web"});
    document.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    match read_app(&document, None, mode, |_| current, &mut Search::default()) {
        Ok(AppUpdate::Definition(app)) => Ok(*app),
        Err(Error::Invalid(errors)) => Err(errors.iter().map(|(path, _)| path.to_string()).collect()),
        other => panic!("{other:?}"),
    }
}

fn example() -> App {
    let proxy = json!({
        "name": "proxy", "container": {"docker": {"image": "envoy", "pullConfig": {"secret": "registry"}}}, "mem": "32M", "inheritEnv": false,
        "env": {"KEY": {"secret": "key"}}, "volumes": [], "scratch": [{"name": "run", "path": "/sockets", "readOnly": true}],
    });
    let logs = json!({
        "name": "logs", "image": "", "args": ["ship"], "cpus": 0.5, "env": {"MODE": "logs"}, "mayFinish": true, "unit": {"Type": "notify"},
        "volumes": [{"name": "data", "path": "in", "readOnly": true}], "taskKillGracePeriodSeconds": 3,
    });
    let members = json!({
        "image": "web", "user": "www", "network": "bridge", "cpus": 1, "mem": 100, "env": {"MODE": "web", "PASSWORD": {"secret": "password"}},
        "volumes": [{"name": "data", "path": "/data"}], "scratch": [{"name": "run", "path": "/run/web"}],
        "init": [{"name": "migrate", "cmd": "migrate", "timeout": "5min"}], "sidecars": [proxy, logs],
    });
    read(&members, Mode::Apply, None).unwrap()
}

#[test]
fn they_are_the_same_after_get_and_put() {
    let app = example();
    let mut shown = crate::secret::reveal(true, || serde_json::to_value(View::definition(&app, &Embed::default())).unwrap());
    shown.as_object_mut().unwrap().remove("version");
    for mode in [Mode::Full, Mode::Partial, Mode::Apply] {
        assert_eq!(read(&shown, mode, Some(&app)).unwrap().options, app.options, "{mode:?} {shown}");
    }
    assert_eq!(read(&json!({"instances": 0}), Mode::Partial, Some(&app)).unwrap().options, app.options);
    let without = read(&json!({"sidecars": []}), Mode::Partial, Some(&app)).unwrap().options;
    assert_eq!((without.init.len(), without.sidecars.len()), (1, 0));
}

#[test]
fn each_takes_from_its_app_what_it_does_not_set() {
    let (app, task) = (example(), TaskId::new("web.1"));
    let room = app.template().room();
    assert_eq!((room.cpus_milli, room.mem_bytes >> 20), (1600, 196));
    let describe = |(id, step): &(TaskId, TaskSpec)| {
        let place =
            step.image.as_ref().map(|image| format!("{}@{}", image.user.as_deref().unwrap_or("-"), image.source.reference));
        let volumes = step.options.volumes.iter().map(|volume| volume.path.clone());
        let paths: Vec<String> = volumes.chain(step.scratch_mounts().into_iter().map(|mount| mount.path)).collect();
        let secrets: Vec<&str> = step.options.secrets().map(|secret| secret.name.as_str()).collect();
        let (place, mode) = (place.as_deref().unwrap_or("node"), step.env.get("MODE").unwrap_or("-"));
        let (mem, joins) = (step.resources.mem_bytes >> 20, step.network_holder(id).is_some());
        format!("{id} {place} {mem} {mode} [{}] [{}] {joins}", paths.join(" "), secrets.join(" "))
    };
    let steps = task_spec(&app, &task, &[31000], "n1").steps(&task);
    assert_eq!(
        steps.iter().map(describe).collect::<Vec<_>>(),
        [
            "web.1._volumes www@web 0 - [/data] [] false",
            "web.1._network www@web 0 - [] [] false",
            "web.1.migrate www@web 100 web [/data scratch] [/shop/password] true",
            "web.1.proxy -@envoy 32 - [/sockets scratch] [/shop/key /shop/registry] true",
            "web.1.logs node 64 logs [in scratch] [/shop/password] true",
        ]
    );
    assert_eq!(steps[3].1.env.get("MESOS_TASK_ID"), Some("web.1"));
}

#[test]
fn its_own_user_variables_and_mounts_come_before_those_of_the_app() {
    let parameters = [("user", "root"), ("env", "A=1"), ("env", "B=2")].map(|(key, value)| json!({"key": key, "value": value}));
    for (own, expect, files) in [
        (json!({}), "root A=1 B=2", 1),
        (json!({"user": "nobody", "env": {"A": "3"}}), "B=2", 1),
        (json!({"inheritEnv": false, "volumes": [{"name": "data", "path": "/data", "readOnly": true}]}), "root", 0),
    ] {
        let mut own = own;
        (own["name"], own["cmd"]) = ("a".into(), "x".into());
        let members = json!({
            "container": {"docker": {"image": "web", "parameters": parameters}}, "volumes": [{"name": "data", "path": "/data"}],
            "files": [{"path": "/data/a.conf", "text": "a"}], "sidecars": [own],
        });
        let (app, task) = (read(&members, Mode::Apply, None).unwrap(), TaskId::new("web.1"));
        let (_, step) = task_spec(&app, &task, &[], "n1").steps(&task).pop().unwrap();
        let values: Vec<&str> = step.image.iter().flat_map(|image| &image.options.parameters).map(|one| &*one.value).collect();
        assert_eq!((values.join(" ").as_str(), step.options.files.len()), (expect, files), "{members}");
    }
}

#[test]
fn it_only_writes_a_volume_that_its_instance_is_the_writer_of() {
    let listed = |is_read_only: bool| json!([{"name": "data", "path": "in", "readOnly": is_read_only}]);
    for (of, is_read_only, volumes, writes) in [
        (None, false, Value::Null, true),
        (None, false, listed(true), false),
        (None, true, Value::Null, false),
        (None, true, listed(false), true),
        (Some("db"), false, listed(false), true),
        (Some("db"), true, Value::Null, false),
        (Some("db"), true, listed(false), false),
    ] {
        let members = json!({
            "cmd": "x", "volumes": [{"name": "data", "path": "/data", "of": of, "readOnly": is_read_only}],
            "init": [{"name": "a", "cmd": "x", "volumes": volumes}],
        });
        let (app, task) = (read(&members, Mode::Full, None).unwrap(), TaskId::new("web.1"));
        let (_, step) = task_spec(&app, &task, &[], "n1").steps(&task).pop().unwrap();
        assert_eq!(step.options.volumes[0].may_write(), writes, "{members}");
    }
}

#[test]
fn a_volume_that_the_app_only_reads_is_prepared_for_the_sidecar_that_writes_it() {
    let db = |writes: bool| json!([{"name": "db", "image": "postgres", "volumes": [{"name": "rows", "path": "/pg", "readOnly": !writes}]}]);
    let (of_app, file) = (vec!["web.1._volumes web /data /rows"], json!([{"path": "/rows/a", "text": "a"}]));
    for (app_writes, sidecar_writes, files, expect) in [
        (false, true, json!([]), vec!["web.1._volumes web /data", "web.1._volumes0 postgres /pg"]),
        (true, true, json!([]), of_app.clone()),
        (false, false, json!([]), of_app.clone()),
        (false, true, file, of_app),
    ] {
        let volumes = json!([{"name": "data", "path": "/data"}, {"name": "rows", "path": "/rows", "readOnly": !app_writes}]);
        let members =
            json!({"image": "web", "user": "www", "volumes": volumes, "files": files, "sidecars": db(sidecar_writes)});
        let (app, task) = (read(&members, Mode::Apply, None).unwrap(), TaskId::new("web.1"));
        let mut steps = task_spec(&app, &task, &[], "n1").steps(&task);
        steps.pop();
        let describe = |(id, step): &(TaskId, TaskSpec)| {
            let paths: Vec<&str> = step.options.volumes.iter().map(|volume| volume.path.as_str()).collect();
            format!("{id} {} {}", step.image.as_ref().unwrap().source.reference, paths.join(" "))
        };
        assert_eq!(steps.iter().map(describe).collect::<Vec<_>>(), expect, "{members}");
    }
}

#[test]
fn no_mount_covers_another_or_is_ambiguous() {
    let data = |path: &str| json!({"name": "data", "path": path});
    let of = |owner: &str| json!({"name": "data", "path": format!("/{owner}"), "of": owner, "readOnly": true});
    let host =
        |path: &str| json!({"docker": {"image": "a"}, "volumes": [{"containerPath": path, "hostPath": "/srv", "mode": "RW"}]});
    let twice = json!([data("/a"), {"name": "data", "path": "/b", "readOnly": true}]);
    let file = json!({"files": [{"path": "/etc/a", "text": "a"}]});
    for (mut app, mut entry, expect) in [
        (json!({}), json!({"container": host("/data/")}), "/init(0)/volumes"),
        (json!({}), json!({"container": host("/data/logs")}), ""),
        (json!({}), json!({"container": host("scratch")}), "/init(0)/scratch"),
        (json!({"container": host("/a"), "scratch": [data("/a")]}), json!({}), "/scratch(0)/path"),
        (json!({}), json!({"image": "a", "volumes": [data("/mnt/mesos/sandbox/scratch")]}), "/init(0)/scratch"),
        (json!({}), json!({"image": "a", "volumes": [data("/mnt")]}), ""),
        (file.clone(), json!({"image": "a", "volumes": [data("/etc/a/b")]}), "/init(0)"),
        (file, json!({"container": host("/etc/a")}), "/init(0)"),
        (json!({}), json!({"volumes": twice}), "/init(0)/volumes(1)/readOnly"),
        (json!({}), json!({"image": "a", "volumes": twice}), ""),
        (json!({"volumes": [of("a"), of("b")]}), json!({"volumes": [data("/b")]}), "/init(0)/volumes(0)/name"),
        (json!({"volumes": [of("a"), of("b")]}), json!({}), ""),
    ] {
        (entry["name"], entry["cmd"]) = ("a".into(), "x".into());
        (app["cmd"], app["init"]) = ("x".into(), json!([entry]));
        app.as_object_mut().unwrap().entry("volumes").or_insert(json!([data("/data")]));
        assert_eq!(read(&app, Mode::Apply, None).err().unwrap_or_default().join(" "), expect, "{app}");
    }
}

#[test]
fn its_downloads_from_the_nix_store_count_for_the_choice_of_a_node() {
    let fetch = json!([{"uri": format!("/nix/store/{}-site.tar", "a".repeat(32))}]);
    let app = read(&json!({"cmd": "x", "init": [{"name": "a", "cmd": "x", "fetch": fetch}]}), Mode::Apply, None).unwrap();
    assert_eq!(drover_core::model::tasks::store_paths::of_app(&app).len(), 1);
}

#[test]
fn all_errors_are_reported_together() {
    let mount = |name: &str, path: &str| json!({"name": name, "path": path});
    let many = vec![json!({"name": "a", "cmd": "x"}); 17];
    for (members, expect) in [
        (
            json!({"init": [{"cmd": "x"}, {"name": "a.b", "cmd": "x"}, {"name": "c"}, 1]}),
            "/init(0)/name /init(1)/name /init(2) /init(3)",
        ),
        (
            json!({"init": [{"name": "a", "cmd": "x", "mayFinish": true}], "sidecars": [{"name": "a", "cmd": "x"}]}),
            "/init(0)/mayFinish /sidecars(0)/name",
        ),
        (json!({"sidecars": many}), "/sidecars"),
        (json!({"scratch": [mount("a", "/data")], "files": [{"path": "/data/a", "text": "a"}]}), "/scratch(0)/path"),
        (json!({"sidecars": [{"name": "a", "cmd": "x", "volumes": [mount("none", "in")]}]}), "/sidecars(0)/volumes(0)/name"),
        (
            json!({"scratch": [mount("a", "/etc/a"), mount("../b", "b"), mount("c", "b")]}),
            "/scratch(0)/path /scratch(1)/name /scratch(2)/path",
        ),
        (json!({"volumes": [mount("data", "scratch")], "init": [{"name": "a", "cmd": "x", "volumes": []}]}), "/scratch"),
        (
            json!({"init": [{"name": "a", "cmd": "x", "unit": {"PrivateNetwork": "yes", "Slice": "x"}}]}),
            "/init(0)/unit/PrivateNetwork /init(0)/unit/Slice",
        ),
    ] {
        let mut members = members;
        members["cmd"] = "x".into();
        let mut paths = read(&members, Mode::Full, None).unwrap_err();
        paths.sort();
        assert_eq!(paths.join(" "), expect, "{members}");
    }
}

#[test]
fn a_definition_keeps_a_parameter_for_a_limit_and_its_task_gets_the_property() {
    let container = |limit| json!({"docker": {"image": "web", "parameters": [{"key": "pids-limit", "value": limit}]}});
    let members = |limit| json!({"container": container("70"), "sidecars": [{"name": "a", "container": container(limit)}]});
    let app = read(&members("80"), Mode::Apply, None).unwrap();
    assert_eq!((app.properties.len(), app.template().feature().version()), (0, 13));
    let spec = task_spec(&app, &TaskId::new("web.1"), &[], "n1");
    assert_eq!([&spec.properties["TasksMax"], &spec.options.sidecars[0].properties["TasksMax"]], ["70", "80"]);
    assert_eq!(spec.template().feature().version(), 12, "older agents run it");
    assert_eq!(read(&members("many"), Mode::Apply, None).unwrap_err(), ["/sidecars(0)/container/docker/parameters(0)"]);
}
