//! The state of each host name's certificate, and the warnings about it.

use super::warnings::{PER_KIND_MAX, warning};
use super::words;
use crate::clock;
use crate::http::api::Api;
use drover_api::drover::{ApiVersion, CertificateItem, CertificateState, Certificates, Severity, SubjectKind, Warning};
use drover_core::leader::certificate_orders::{Planner, Wait};
use drover_core::model::certificate::HOSTS_MAX;
use drover_core::model::ids::AppId;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use itertools::Itertools;

/// `GET /certificates`.
pub(crate) fn certificates(api: &Api) -> Certificates {
    let directory = api.config.acme.as_ref().map(|settings| settings.directory.clone());
    Certificates { api_version: ApiVersion, directory, certificates: items(api, None) }
}

/// The warnings about all names, or about those of one app. The latter also explain a name without a problem that has no certificate.
pub(crate) fn certificate_warnings(api: &Api, app: Option<&AppId>) -> Vec<Warning> {
    if api.config.acme.is_none() && api.read(|state| state.certificates.hosts.is_empty()) {
        return Vec::new();
    }
    let lacks_one = |item: &CertificateItem| matches!(item.state, CertificateState::Pending | CertificateState::Unmanaged);
    let mut items = items(api, app);
    items.retain(|item| item.state.is_problem() || (app.is_some() && lacks_one(item)));
    items.sort_by_key(|item| item.not_after);
    let to_warning = |item: CertificateItem| {
        let is_served = item.not_after.is_some() && item.state != CertificateState::Expired;
        let severity = if is_served || lacks_one(&item) { Severity::Warning } else { Severity::Error };
        let app = app.map(ToString::to_string).or(item.apps.first().cloned()).unwrap_or_default();
        let because = item.last_error.as_deref().map(words::sentence);
        Warning { because, remedy: item.remedy, ..warning(SubjectKind::App, &app, severity, item.message) }
    };
    items.into_iter().take(PER_KIND_MAX).map(to_warning).collect_vec()
}

fn items(api: &Api, app: Option<&AppId>) -> Vec<CertificateItem> {
    let ((_, state), edges, now) = (api.consensus.copy(), api.agents.edges(), clock::now());
    let (hosts, planner) = (api.acme.hosts(&state), Planner::new(&state, api.config.acme.as_ref(), &edges, now));
    let is_full = state.certificates.hosts.values().filter(|record| record.is_used).count() >= HOSTS_MAX;
    let wanted = hosts.iter().filter(|(_, apps)| app.is_none_or(|app| apps.contains(app)));
    let with_apps = wanted.map(|(host, apps)| CertificateItem {
        apps: apps.iter().map(ToString::to_string).collect_vec(),
        ..item(&state, &planner, host, is_full, now)
    });
    with_apps.collect_vec()
}

fn item(state: &ClusterState, planner: &Planner<'_>, host: &str, is_full: bool, now: Timestamp) -> CertificateItem {
    use CertificateState::{Expired, Expiring, Failing, Pending, Supplied, Unmanaged, Valid};
    let record = state.certificates.hosts.get(host).filter(|record| record.is_used);
    let served = record.and_then(|record| record.served());
    let managed = record.filter(|record| record.supplied.is_none());
    let due = managed.filter(|record| planner.needs_order(record));
    let wait =
        due.and_then(|record| planner.wait_of(host, record)).or_else(|| record.is_none().then(|| planner.obstacle(host))?);
    let setback = due.and_then(|record| record.setback.as_ref().or(state.certificates.setback.as_ref()));
    let until = |at: Timestamp| words::span(at.since(now));
    let (state, fact) = match served {
        Some(served) if served.not_after <= now => (Expired, "has a certificate that has expired".to_owned()),
        Some(served) => {
            let state = match () {
                () if served.expiring_at() <= now => Expiring,
                () if setback.is_some() => Failing,
                () if managed.is_none() => Supplied,
                () => Valid,
            };
            let whose = if managed.is_none() { " from the operator" } else { "" };
            (state, format!("has a certificate{whose} that expires in {}", until(served.not_after)))
        }
        None if setback.is_some() => (Failing, "has no certificate".to_owned()),
        None if planner.obstacle(host).is_some() || (record.is_none() && is_full) => {
            (Unmanaged, "gets no certificate".to_owned())
        }
        None => (Pending, "has no certificate yet".to_owned()),
    };
    let reason = match (setback, &wait) {
        (Some(setback), None | Some(Wait::Setback | Wait::Account)) => {
            let next =
                if setback.is_over(now) { "is in progress".to_owned() } else { format!("is in {}", until(setback.retry_at)) };
            Some(format!("{}; the next attempt {next}", setback.diagnosis.as_ref().unwrap_or(&setback.message)))
        }
        (_, Some(wait)) => Some(wait.to_string()),
        (None, None) if state == Unmanaged => Some(format!("the cluster manages at most {HOSTS_MAX} names")),
        (None, None) => due.map(|_| "an order is in progress".to_owned()),
    };
    let remedy = match &wait {
        Some(Wait::Version) => Some("drover cluster raise-version".to_owned()),
        Some(Wait::NoEdge | Wait::Edge(_)) => Some("drover proxy show".to_owned()),
        _ => setback.map(|_| format!("drover proxy certificates --retry {host}")),
    };
    CertificateItem {
        host: host.to_owned(),
        apps: Vec::new(),
        state,
        not_after: served.map(|served| served.not_after.into()),
        renew_at: managed.and_then(|record| record.issued.as_ref()).map(|issued| issued.renew_at().into()),
        retry_at: setback.map(|setback| setback.retry_at.into()),
        last_error: setback.map(|setback| setback.message.clone()),
        message: format!("{host} {fact}{}", reason.map(|reason| format!(": {reason}")).unwrap_or_default()),
        remedy,
    }
}
