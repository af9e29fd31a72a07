//! Volumes of apps in drover's own form and in Marathon's.

use crate::members::Search;
use crate::v2::definition::{AppUpdate, Mode, read_app};
use crate::v2::{Error, app::App as View, embed::Embed};
use drover_core::model::apps::app::App;
use serde_json::{Value, json};

fn read(members: &Value, mode: Mode, current: Option<&App>) -> Result<App, Vec<String>> {
    let mut document = json!({"id": "/shop/db"});
    document.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    match read_app(&document, None, mode, |_| current, &mut Search::default()) {
        Ok(AppUpdate::Definition(app)) => Ok(*app),
        Err(Error::Invalid(errors)) => Err(errors.iter().map(|(path, why)| format!("{path}: {why}")).collect()),
        other => panic!("{other:?}"),
    }
}

fn mounts(app: &App) -> Vec<String> {
    let text = |volume: &drover_core::model::volumes::volume::VolumeRequest| {
        format!("{} {} {}", volume.name, volume.path, volume.size.unwrap_or(0) >> 20)
    };
    app.options.volumes.iter().map(text).collect()
}

fn persistent() -> Value {
    json!({"containerPath": "pgdata", "mode": "RW", "persistent": {"type": "root", "size": 100, "constraints": []}})
}

fn in_image(volumes: &Value) -> Value {
    json!({"container": {"docker": {"image": "postgres"}, "volumes": volumes}})
}

#[test]
fn each_form_is_read_and_is_the_same_after_get_and_put() {
    let mount = json!({"containerPath": "/var/lib/postgresql/data", "hostPath": "pgdata", "mode": "RW"});
    let of_node = json!({"containerPath": "/etc/ssl", "hostPath": "/etc/ssl", "mode": "RO"});
    let own = json!([{"name": "data", "path": "/data/", "size": "1G"}, {"name": "data", "path": "in", "of": "web", "readOnly": true}]);
    let without_image = json!({"type": "MESOS", "volumes": [persistent()]});
    for (members, expect, paths_of_node) in [
        (json!({"cmd": "x", "volumes": own}), &["data /data 1024", "data in 0"][..], 0),
        (in_image(&json!([mount, of_node, persistent()])), &["pgdata /var/lib/postgresql/data 100"], 1),
        (in_image(&json!([persistent()])), &["pgdata /mnt/mesos/sandbox/pgdata 100"], 0),
        (
            json!({"cmd": "x", "container": without_image, "residency": {"taskLostBehavior": "WAIT_FOREVER"}}),
            &["pgdata pgdata 100"],
            0,
        ),
        (
            json!({"container": {"docker": {"image": "x"}}, "volumes": [{"name": "a", "path": "/a/b", "shared": true, "subPath": "c/d"}, {"name": "b", "path": "/a"}]}),
            &["a /a/b 0", "b /a 0"],
            0,
        ),
        // Marathon ignores a member of this name.
        (json!({"cmd": "x", "volumes": [of_node]}), &[], 0),
    ] {
        let app = read(&members, Mode::Full, None).unwrap();
        assert_eq!(mounts(&app), expect);
        assert_eq!(app.container.as_ref().map_or(0, |container| container.options.volumes.len()), paths_of_node);
        let mut shown = serde_json::to_value(View::definition(&app, &Embed::default())).unwrap();
        shown.as_object_mut().unwrap().remove("version");
        assert_eq!(shown["residency"].is_object(), expect.iter().any(|mount| mount.starts_with("pgdata")));
        for mode in [Mode::Full, Mode::Partial, Mode::Apply] {
            assert_eq!(read(&shown, mode, Some(&app)).as_ref(), Ok(&app), "{mode:?} {shown}");
        }
        assert_eq!(read(&json!({"instances": 0}), Mode::Partial, Some(&app)).unwrap().options, app.options);
    }
}

#[test]
fn all_errors_of_volumes_are_reported_together() {
    let volumes = json!([
        {"name": "a/b", "path": "/a"},
        {"name": "b", "path": "/a", "size": 0},
        {"name": "b", "path": "relative"},
        {"name": "c", "path": "/c", "of": "/blog/db", "readOnly": true, "size": 1},
        {"name": "d", "path": "/d", "of": "/shop/db"},
        {"path": "/e/../f", "off": "web"},
    ]);
    let below = json!({"containerPath": "/data", "hostPath": "pgdata/sub", "mode": "RW"});
    let other_disk = json!({"containerPath": "/abs", "mode": "RW", "persistent": {"type": "mount"}});
    let own = [
        "/instances",
        "/volumes(0)/name",
        "/volumes(1)/path",
        "/volumes(1)/size",
        "/volumes(2)/name",
        "/volumes(2)/path",
        "/volumes(3)/of",
        "/volumes(3)/size",
        "/volumes(4)/of",
        "/volumes(5)/name",
        "/volumes(5)/off",
        "/volumes(5)/path",
    ];
    let in_marathon = [
        "/container/volumes(1)/hostPath",
        "/container/volumes(2)/containerPath",
        "/container/volumes(2)/persistent/size",
        "/container/volumes(2)/persistent/type",
    ];
    for (members, expect) in [
        (json!({"image": "x", "instances": 2, "volumes": volumes}), &own[..]),
        (in_image(&json!([persistent(), below, other_disk])), &in_marathon),
        (
            json!({"cmd": "x", "residency": {"taskLostBehavior": "RELAUNCH_AFTER_TIMEOUT"}}),
            &["/residency", "/residency/taskLostBehavior"],
        ),
        (
            json!({"cmd": "x", "volumes": [{"name": "a", "path": "/a", "subPath": "b"}, {"name": "b", "path": "/a/b", "subPath": "../c"}]}),
            &["/volumes(0)/subPath", "/volumes(1)/path", "/volumes(1)/subPath"],
        ),
        (json!({"image": "x", "files": [{"path": "/a", "text": "", "writable": true}]}), &["/files"]),
        (json!({"cmd": "x", "volumes": vec![json!({}); 33]}), &["/volumes"]),
    ] {
        let errors = read(&members, Mode::Apply, None).unwrap_err();
        let mut paths: Vec<&str> = errors.iter().map(|error| error.split(": ").next().unwrap()).collect();
        paths.sort_unstable();
        assert_eq!(paths, expect, "{errors:#?}");
    }
}
