//! Reads a pod: what it has for all containers, and the app that results.

use super::containers::{self, items, object};
use super::origins::{Origins, Part};
use crate::members::Search;
use crate::read::{Dialect, JsonField, Reading};
use crate::v2::definition::{AppUpdate, Mode, read_app};
use crate::v2::error::{Error, ValidationErrors};
use drover_core::model::ids::AppId;
use drover_core::model::tasks::health::AddressKind;
use serde_json::{Value, json};

/// Reads a whole pod. `url` is the id in the path of the request, if there is one. `search` gets the members that are ignored.
///
/// # Errors
/// The document is not an object, has another id than `url`, or has errors; all of them are returned.
pub fn read_pod(document: &Value, url: Option<&str>, origins: &mut Origins, search: &mut Search) -> Result<AppUpdate, Error> {
    let (reading, mut errors) = (Reading::original(Dialect::Marathon), ValidationErrors::default());
    let pod = reading.root(document, String::new());
    if !pod.is_object(&mut errors) {
        return Err(Error::WrongType(errors));
    }
    if let Some((url, id)) = url.zip(document["id"].as_str())
        && AppId::parse(url).ok() != AppId::parse(id).ok()
    {
        return Err(Error::BadRequest(format!("'/{url}' does not match definition's id ('{id}')")));
    }
    let mut app = Part { path: String::new(), value: json!({ "id": url }) };
    pod.ignore(&["version"]);
    for name in ["id", "labels", "secrets", "networks", "role"] {
        origins.copy(&mut app, name, pod.get(name));
    }
    read_scheduling(&pod, &mut app, origins, &mut errors);
    let written = containers::translate(&pod, &mut app, origins, &mut errors);
    let mut of_app = Search::default();
    let update = read_app(&app.value, None, Mode::Full, |_| None, &mut of_app);
    if let Err(Error::Invalid(of_app)) = &update {
        origins.add_errors(of_app, &mut errors);
    }
    errors.check()?;
    let mut update = update?;
    of_app.ignored.iter_mut().for_each(|member| member.path = origins.in_pod(&member.path));
    let unknown = reading.unknown_in(document, search);
    search.ignored.extend(unknown.into_iter().chain(of_app.ignored));
    if let AppUpdate::Definition(app) = &mut update {
        app.pod = Some(written.to_string());
        // Mesos runs the check of each container. The document of an app may only have one such check.
        app.checks.endpoints_mut().for_each(|endpoint| endpoint.address = AddressKind::Loopback);
    }
    Ok(update)
}

fn read_scheduling(pod: &JsonField<'_>, app: &mut Part, origins: &mut Origins, errors: &mut ValidationErrors) {
    if let Some(scaling) = object(pod, "scaling", errors) {
        if let Some(kind) = scaling.get("kind").filter(|kind| !kind.is_keyword("fixed")) {
            kind.error(errors, "must be 'fixed'");
        }
        origins.copy(app, "instances", scaling.get("instances"));
    }
    let Some(scheduling) = object(pod, "scheduling", errors) else { return };
    for (to, from) in
        [("upgradeStrategy", "upgrade"), ("killSelection", "killSelection"), ("unreachableStrategy", "unreachableStrategy")]
    {
        origins.copy(app, to, scheduling.get(from));
    }
    if let Some(backoff) = object(&scheduling, "backoff", errors) {
        for (to, from) in
            [("backoffSeconds", "backoff"), ("backoffFactor", "backoffFactor"), ("maxLaunchDelaySeconds", "maxLaunchDelay")]
        {
            origins.copy(app, to, backoff.get(from));
        }
    }
    let Some(placement) = object(&scheduling, "placement", errors) else { return };
    origins.copy(app, "acceptedResourceRoles", placement.get("acceptedResourceRoles").filter(|roles| !roles.is_blank()));
    origins.add(app, "constraints", &format!("{}/constraints", placement.path));
    for constraint in items(&placement, "constraints", errors) {
        let [field, operator, value] = ["fieldName", "operator", "value"].map(|name| constraint.get(name)?.text(errors));
        let words = [field.unwrap_or_default(), operator.unwrap_or_default()].into_iter();
        let words: Value = words.chain(value.filter(|value| !value.is_empty())).collect();
        origins.append(app, "constraints", words, &constraint.path, &[]);
    }
}
