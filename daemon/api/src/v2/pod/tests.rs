use super::{Origins, read_pod, view};
use crate::members::{Search, Unknown};
use crate::secret::reveal;
use crate::v2::Error;
use crate::v2::app::App as AppView;
use crate::v2::definition::AppUpdate;
use crate::v2::embed::Embed;
use drover_core::model::apps::app::App;
use drover_core::model::apps::app_spec::task_spec;
use drover_core::model::ids::TaskId;
use serde_json::{Value, json};

/// The app with its warnings, or the paths of the errors.
fn read(pod: &Value) -> Result<(App, Vec<String>), Vec<String>> {
    let mut search = Search::default();
    match read_pod(pod, None, &mut Origins::default(), &mut search) {
        Ok(AppUpdate::Definition(app)) => Ok((*app, search.ignored.iter().map(Unknown::to_string).collect())),
        Err(Error::Invalid(errors)) => Err(errors.iter().map(|(path, _)| path.to_owned()).collect()),
        other => panic!("{other:?}"),
    }
}

fn shell(name: &str, more: Value) -> Value {
    let mut container =
        json!({ "name": name, "exec": { "command": { "shell": "run" } }, "resources": { "cpus": 0.5, "mem": 32 } });
    more.as_object().unwrap().iter().for_each(|(name, value)| container[name] = value.clone());
    container
}

/// A pod with all that is supported. `web` is its main container.
fn shop() -> Value {
    json!({
        "id": "/shop/pod",
        "labels": { "team": "a" },
        "environment": { "ALL": "s3cret-1", "OWN": "of the pod", "KEY": { "secret": "key" } },
        "secrets": { "key": { "source": "/shop/key" }, "pull": { "source": "/registry" } },
        "volumes": [
            { "name": "shared" },
            { "name": "data", "persistent": { "size": 10 } },
            { "name": "etc", "host": "/srv/etc" },
            { "name": "tls", "secret": "key" },
        ],
        "networks": [{ "mode": "container", "name": "dcos" }],
        "scaling": { "kind": "fixed", "instances": 2 },
        "scheduling": {
            "backoff": { "backoff": 2, "maxLaunchDelay": 60.0 },
            "upgrade": { "minimumHealthCapacity": 0.5, "maximumOverCapacity": 0 },
            "placement": { "constraints": [{ "fieldName": "hostname", "operator": "MAX_PER", "value": "2" }], "acceptedResourceRoles": [] },
            "unreachableStrategy": "disabled",
        },
        "executorResources": { "cpus": 0.1, "mem": 32, "disk": 10 },
        "containers": [
            shell("Sync", json!({
                "environment": { "OWN": "s3cret-2" },
                "resources": { "cpus": 0.25, "mem": 16.0, "disk": 5 },
                "artifacts": [{ "uri": "https://example.org/s3cret-3.tgz", "destPath": "a.tgz" }],
                "volumeMounts": [{ "name": "shared", "mountPath": "./out" }, { "name": "data", "mountPath": "data" }],
            })),
            shell("web", json!({
                "image": { "kind": "docker", "id": "nginx", "pullConfig": { "secret": "pull" } },
                "exec": { "command": { "argv": ["nginx", "-g"] }, "overrideEntrypoint": true },
                "environment": { "ONLY": "web" },
                "endpoints": [{ "name": "http", "containerPort": 80, "hostPort": 0, "protocol": ["http"] }],
                "healthCheck": { "http": { "endpoint": "http", "path": "/up", "scheme": "http" }, "intervalSeconds": 30 },
                "volumeMounts": [
                    { "name": "shared", "mountPath": "/www", "readOnly": true },
                    { "name": "etc", "mountPath": "/etc/nginx" },
                    { "name": "tls", "mountPath": "/run/key" },
                ],
                "lifecycle": { "killGracePeriodSeconds": 60 },
            })),
            shell("dns", json!({
                "image": { "kind": "DOCKER", "id": "unbound" },
                "endpoints": [{ "name": "dns", "containerPort": 53, "protocol": ["tcp", "udp"] }],
                "healthCheck": { "tcp": { "endpoint": "dns" } },
            })),
        ],
    })
}

#[test]
fn a_pod_is_an_app_with_sidecars() {
    let (app, warnings) = read(&shop()).unwrap();
    assert!(
        matches!(warnings.as_slice(), [only] if only.starts_with("/volumes(3) is not limited to its mounts")),
        "{warnings:?}"
    );
    let shown = reveal(true, || json!(AppView::definition(&app, &Embed::default())));
    for (pointer, expected) in [
        ("/instances", json!(2)),
        ("/cpus", json!(0.5)),
        ("/disk", json!(5)),
        ("/args", json!(["-g"])),
        ("/container/docker/parameters", json!([{ "key": "entrypoint", "value": "nginx" }])),
        ("/container/volumes/0", json!({ "containerPath": "/etc/nginx", "hostPath": "/srv/etc", "mode": "RW" })),
        ("/container/volumes/1", json!({ "containerPath": "/run/key", "secret": "key" })),
        ("/container/portMappings/1/protocol", json!("udp,tcp")),
        ("/container/portMappings/1/hostPort", Value::Null),
        ("/constraints", json!([["hostname", "MAX_PER", "2"]])),
        ("/maxLaunchDelaySeconds", json!(60)),
        ("/taskKillGracePeriodSeconds", json!(60)),
        ("/healthChecks/0/protocol", json!("MESOS_HTTP")),
        ("/healthChecks/1/protocol", json!("MESOS_TCP")),
        ("/healthChecks/1/portIndex", json!(1)),
        ("/scratch", json!([{ "name": "shared", "path": "/www", "readOnly": true }])),
        ("/volumes", json!([{ "name": "data", "path": "/mnt/mesos/sandbox/volume-data", "size": 10, "readOnly": true }])),
        ("/sidecars/0/name", json!("sync")),
        ("/sidecars/0/image", json!("")),
        ("/sidecars/0/scratch", json!([{ "name": "shared", "path": "out" }])),
        ("/sidecars/0/volumes", json!([{ "name": "data", "path": "data" }])),
        ("/sidecars/0/taskKillGracePeriodSeconds", json!(10)),
        ("/sidecars/0/fetch/0/destPath", json!("a.tgz")),
        ("/sidecars/1/volumes", json!([])),
        ("/sidecars/1/container/docker/image", json!("unbound")),
    ] {
        assert_eq!(shown.pointer(pointer).unwrap_or(&Value::Null), &expected, "{pointer} in {shown}");
    }
}

#[test]
fn a_container_without_an_image_mounts_a_path_of_the_node() {
    let mounts = json!({ "volumeMounts": [{ "name": "logs", "mountPath": "logs" }] });
    let containers = [shell("a", json!({ "image": { "kind": "DOCKER", "id": "web" } })), shell("b", mounts)];
    let (app, _) =
        read(&json!({ "id": "/p", "containers": containers, "volumes": [{ "name": "logs", "host": "/srv/logs" }] })).unwrap();
    let task = TaskId::new("p.1");
    let (_, step) = task_spec(&app, &task, &[], "n1").steps(&task).pop().unwrap();
    assert_eq!((step.image.is_some(), step.options.host_volumes[0].host_path.as_str()), (false, "/srv/logs"));
    assert!(app.is_exclusive() && app.template().privileges().iter().any(|privilege| privilege.key() == "writable_volumes"));
    let shown = json!(AppView::definition(&app, &Embed::default()));
    let volumes = json!([{ "containerPath": "logs", "hostPath": "/srv/logs", "mode": "RW" }]);
    assert_eq!(shown["sidecars"][0]["container"], json!({ "type": "MESOS", "volumes": volumes }));
}

#[test]
fn each_container_has_its_own_variables_and_those_of_the_pod() {
    let (app, task) = (read(&shop()).unwrap().0, TaskId::new("shop_pod.1"));
    let main = task_spec(&app, &task, &[31000], "n1");
    let sync = main.steps(&task).into_iter().find(|(id, _)| id.as_str().ends_with(".sync")).unwrap().1;
    let names =
        ["ALL", "OWN", "ONLY", "ENDPOINT_HTTP", "EP_HOST_HTTP", "MARATHON_CONTAINER_ID", "MARATHON_CONTAINER_RESOURCE_MEM"];
    for (spec, expected) in
        [(main, "s3cret-1|of the pod|web|80|31000|web|32.0"), (sync, "s3cret-1|s3cret-2||80|31000|Sync|16.0")]
    {
        assert_eq!(names.map(|name| spec.env.get(name).unwrap_or_default()).join("|"), expected);
        assert_eq!(spec.options.secret_env["KEY"].secrets()[0].name.as_str(), "/shop/key");
    }
}

#[test]
fn a_pod_is_returned_as_it_was_written_and_can_be_sent_back() {
    let mut pod = shop();
    let app = read(&pod).unwrap().0;
    let shown = reveal(true, || view(&app)).unwrap();
    for pointer in ["/id", "/labels", "/environment", "/secrets", "/volumes", "/scaling", "/scheduling/placement/constraints"] {
        assert_eq!(shown.pointer(pointer), pod.pointer(pointer), "{pointer}");
    }
    for member in ["name", "image", "exec", "endpoints", "volumeMounts", "lifecycle"] {
        assert_eq!(shown["containers"][1][member], pod["containers"][1][member], "{member}");
    }
    assert_eq!(shown["containers"][0]["resources"], json!({ "cpus": 0.25, "mem": 16, "disk": 5, "gpus": 0 }));
    assert_eq!(read(&shown).unwrap().0, app);
    // As go-marathon sends it.
    (pod["containers"][2]["labels"], pod["containers"][2]["artifacts"], pod["user"]) = (json!({}), json!([]), Value::Null);
    assert_eq!(read(&pod).unwrap().0, app);
    pod["containers"][2]["labels"] = json!({ "only": "returned" });
    let labelled = read(&pod).unwrap().0;
    assert!(!labelled.same_config(&app) && labelled.can_keep_instances(&app));
}

#[test]
fn viewers_see_no_value_of_a_variable_and_nobody_sees_an_unknown_member() {
    let mut pod = shop();
    (pod["env"], pod["containers"][0]["env"]) = (json!({ "A": "s3cret-4" }), json!({ "A": "s3cret-5" }));
    let (app, warnings) = read(&pod).unwrap();
    assert!(warnings.contains(&"/containers(0)/env is unknown; did you mean 'environment'?".to_owned()), "{warnings:?}");
    let [hidden, revealed] = [false, true].map(|may_read| reveal(may_read, || view(&app)).unwrap());
    assert_eq!(hidden["environment"], json!({ "ALL": "(hidden)", "OWN": "(hidden)", "KEY": { "secret": "key" } }));
    assert_eq!([hidden, revealed].map(|pod| pod.to_string().matches("s3cret").count()), [0, 3]);
}

#[test]
fn errors_have_the_paths_of_the_pod() {
    let endpoint = |port: u32| json!({ "endpoints": [{ "name": format!("p{port}"), "hostPort": port }] });
    let command = json!({ "healthCheck": { "exec": { "command": { "argv": ["test", "it's"] } } } });
    let mount = |name: &str, path: &str| json!({ "volumeMounts": [{ "name": name, "mountPath": path }] });
    let none = || json!({});
    for (first, second, more, expected) in [
        (none(), none(), json!({ "containers": [] }), "/containers"),
        (none(), none(), json!({ "containers": vec![none(); 18] }), "/containers"),
        (none(), none(), json!({ "id": "a b", "environment": { "A=": "" } }), "/environment/A= /id"),
        (json!({ "name": "B" }), none(), none(), "/containers(1)/name"),
        (json!({ "exec": null }), json!({ "exec": {} }), none(), "/containers(0) /containers(1)/exec/command"),
        (none(), json!({ "exec": { "command": { "argv": ["a", 1] } } }), none(), "/containers(1)/exec/command/argv(1)"),
        (
            json!({ "resources": { "mem": -1 } }),
            json!({ "resources": { "cpus": "1", "gpus": 1 } }),
            none(),
            "/containers(0)/resources/mem /containers(1)/resources/cpus /containers(1)/resources/gpus",
        ),
        (
            json!({ "image": { "kind": "APPC", "id": "a" } }),
            json!({ "image": {} }),
            none(),
            "/containers(0)/image/kind /containers(1)/image/id",
        ),
        (json!({ "user": "root" }), none(), none(), "/containers(1)/user"),
        (endpoint(0), endpoint(70000), none(), "/containers(0)/endpoints(0)/hostPort /containers(1)/endpoints(0)/hostPort"),
        (
            json!({ "endpoints": [{ "name": "a", "containerPort": 80 }] }),
            none(),
            none(),
            "/containers(0)/endpoints(0)/containerPort",
        ),
        (
            endpoint(0),
            json!({ "healthCheck": { "tcp": { "endpoint": "p0" } } }),
            none(),
            "/containers(1)/healthCheck/tcp/endpoint",
        ),
        (command.clone(), command.clone(), none(), "/containers(1)/healthCheck/exec"),
        (
            json!({ "healthCheck": { "intervalSeconds": 1 } }),
            json!({ "linuxInfo": { "ipcInfo": {} } }),
            none(),
            "/containers(0)/healthCheck /containers(1)/linuxInfo",
        ),
        (
            mount("a", "x"),
            mount("b", "../y"),
            json!({ "volumes": [{ "name": "b" }, { "name": "c" }] }),
            "/containers(0)/volumeMounts(0)/name /containers(1)/volumeMounts(0)/mountPath /volumes(1)",
        ),
        (
            mount("a", "x"),
            mount("b", "y"),
            json!({ "volumes": [{ "name": "a", "host": "/proc" }, { "name": "b", "persistent": {} }] }),
            "/volumes /volumes(1)/persistent/size",
        ),
        (none(), json!({ "artifacts": [{ "uri": "" }] }), none(), "/containers(1)/artifacts(0)/uri"),
        (none(), none(), json!({ "scaling": { "kind": "auto", "instances": -1 } }), "/scaling/instances /scaling/kind"),
        (
            none(),
            none(),
            json!({ "scheduling": { "upgrade": { "minimumHealthCapacity": 2 }, "placement": { "constraints": [{ "fieldName": "a", "operator": "NEAR" }] } } }),
            "/scheduling/placement/constraints(0) /scheduling/upgrade/minimumHealthCapacity",
        ),
    ] {
        let mut pod = json!({ "id": "/p", "containers": [shell("a", first), shell("b", second)] });
        more.as_object().unwrap().iter().for_each(|(name, value)| pod[name] = value.clone());
        assert_eq!(read(&pod).map(|_| ()).map_err(|paths| paths.join(" ")), Err(expected.to_owned()), "{pod}");
    }
    let app = read(&json!({ "id": "/p", "containers": [shell("a", endpoint(31000)), shell("b", command)] })).unwrap().0;
    assert_eq!(app.checks.health[0].probe, drover_core::model::tasks::health::Probe::Command(r"'test' 'it'\''s'".to_owned()));
    assert_eq!((app.options.sidecars[0].name.as_str(), app.require_ports, app.ports[0].port), ("a", true, 31000));
}

#[test]
fn a_value_of_any_type_at_any_place_is_an_error_or_can_be_sent_back() {
    fn pointers(value: &Value, at: &str, all: &mut Vec<String>) {
        let members = value.as_object().into_iter().flatten().map(|(name, value)| (name.clone(), value));
        let items = value.as_array().into_iter().flatten().enumerate().map(|(index, value)| (index.to_string(), value));
        for (name, value) in members.chain(items) {
            all.push(format!("{at}/{name}"));
            pointers(value, &format!("{at}/{name}"), all);
        }
    }
    let mut all = Vec::new();
    pointers(&shop(), "", &mut all);
    for pointer in all {
        for value in
            [Value::Null, json!(""), json!("x"), json!(0), json!(true), json!([]), json!([[]]), json!({}), json!({ "x": 1 })]
        {
            let mut pod = shop();
            *pod.pointer_mut(&pointer).unwrap() = value.clone();
            match read(&pod) {
                Ok((app, _)) => {
                    let again = read(&reveal(true, || view(&app)).unwrap()).map(|(app, _)| app);
                    assert_eq!(again, Ok(app), "{pointer} = {value}");
                }
                Err(paths) => {
                    let is_of_pod = |path: &String| shop().get(path[1..].split(['/', '(']).next().unwrap()).is_some();
                    assert!(paths.iter().all(is_of_pod), "{pointer} = {value}: {paths:?}");
                }
            }
        }
    }
}
