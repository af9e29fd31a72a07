//! Apps with `everyNode`.

use super::*;

fn exporter(more: &Value) -> Value {
    let mut app = json!({ "id": "/a", "cmd": "true", "everyNode": true });
    app.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    app
}

#[test]
fn what_cannot_work_on_every_node_is_rejected() {
    let cases = [
        (json!({ "instances": 1 }), vec!["/instances"]),
        (json!({ "constraints": [["rack", "IS", "a"], ["hostname", "UNIQUE"]] }), vec!["/constraints(1)"]),
        (json!({ "volumes": [{ "name": "data", "path": "data" }], "instances": 2 }), vec!["/instances", "/volumes"]),
    ];
    for (more, expected) in cases {
        let errors = validation_errors(&read(&exporter(&more), Mode::Full, None).unwrap_err());
        let mut paths: Vec<&str> = errors.iter().map(|error| error.split_once(':').unwrap().0).collect();
        paths.sort_unstable();
        assert_eq!(paths, expected);
        assert!(errors.iter().all(|error| error.contains("everyNode")), "{errors:?}");
    }
}

#[test]
fn an_app_on_every_node_can_be_sent_back_but_not_scaled() {
    let app = App { instances: 3, ..read(&exporter(&json!({})), Mode::Full, None).unwrap() };
    assert_eq!((app.every_node, app.upgrade.min_health_milli), (true, 900));
    let mut shown = out(&app);
    shown.as_object_mut().unwrap().remove("version");
    assert_eq!(read(&shown, Mode::Partial, Some(&app)).unwrap(), app);
    assert_eq!(read(&shown, Mode::Full, Some(&app)).unwrap(), app);
    assert!(read(&json!({ "id": "/a", "instances": 0 }), Mode::Partial, Some(&app)).is_err());
    assert!(read(&exporter(&json!({ "instances": 3 })), Mode::Apply, Some(&app)).is_err());
    let counted = read(&json!({ "id": "/a", "everyNode": false, "instances": 2 }), Mode::Partial, Some(&app)).unwrap();
    assert_eq!((counted.every_node, counted.instances), (false, 2));
}
