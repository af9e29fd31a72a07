//! Pods in responses.

use crate::secret::Secret;
use crate::v2::app::App as AppView;
use crate::v2::embed::Embed;
use drover_core::model::apps::app::App;
use serde_json::{Value, json};

/// The pod that an app was defined as, if it was.
pub fn view(app: &App) -> Option<Value> {
    let mut pod = written(app)?;
    hide_variables(&mut pod);
    for container in items(&mut pod, "containers") {
        hide_variables(container);
        for artifact in items(container, "artifacts") {
            for name in ["uri", "sha256"] {
                artifact.get_mut(name).into_iter().for_each(hide);
            }
        }
    }
    let of_app = drover_core::model::json::to_value(&AppView::definition(app, &Embed::default()));
    let copy = |names: &[&str], to: &mut Value| {
        names.iter().filter_map(|name| Some((name, of_app.get(name)?))).for_each(|(name, value)| to[name] = value.clone());
    };
    copy(&["id", "version", "labels", "secrets", "networks", "role"], &mut pod);
    pod["scaling"] = json!({ "kind": "fixed", "instances": app.instances });
    let mut scheduling = json!({
        "backoff": {
            "backoff": of_app["backoffSeconds"],
            "backoffFactor": of_app["backoffFactor"],
            "maxLaunchDelay": of_app["maxLaunchDelaySeconds"],
        },
        "upgrade": of_app["upgradeStrategy"],
        "placement": {},
    });
    copy(&["killSelection", "unreachableStrategy"], &mut scheduling);
    copy(&["acceptedResourceRoles"], &mut scheduling["placement"]);
    if let Some(constraints) = of_app["constraints"].as_array() {
        let object = |words: &Value| -> Value {
            ["fieldName", "operator", "value"].into_iter().zip(words.as_array().cloned().unwrap_or_default()).collect()
        };
        scheduling["placement"]["constraints"] = constraints.iter().map(object).collect();
    }
    pod["scheduling"] = scheduling;
    Some(pod)
}

/// What an app keeps of its pod. Nothing in it is hidden.
pub(super) fn written(app: &App) -> Option<Value> {
    crate::v2::parse(app.pod.as_ref()?.as_bytes()).ok().filter(Value::is_object)
}

fn items<'a>(parent: &'a mut Value, list: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    parent.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten()
}

/// Only the names of secrets are left.
fn hide_variables(parent: &mut Value) {
    for value in parent.get_mut("environment").and_then(Value::as_object_mut).into_iter().flat_map(|all| all.values_mut()) {
        match value.get("secret") {
            Some(name) => *value = json!({ "secret": name }),
            None => hide(value),
        }
    }
}

fn hide(value: &mut Value) {
    *value = json!(Secret(&*value));
}
