//! The state of each host name's certificate, and the warnings about it.

use super::problem_list::{Kind, PER_KIND_MAX, Problems, warning};
use super::words;
use crate::clock;
use crate::http::api::Api;
use drover_api::drover::{ApiVersion, CertificateItem, CertificateState, Certificates, Severity, SubjectKind, Warning};
use drover_core::leader::certificate_orders::{Planner, Wait};
use drover_core::leader::edges::Edges;
use drover_core::model::cluster::certificate::{HOSTS_MAX, Validity};
use drover_core::model::cluster::notice::Subject;
use drover_core::model::ids::AppId;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use itertools::Itertools;

/// `GET /certificates`.
pub(crate) fn certificates(api: &Api) -> Certificates {
    let directory = api.read(|state| api.config.acme_in(state)).map(|settings| settings.directory);
    let edges = api.agents.edges();
    let is_complete = api.read(|state| edges.know_certificates(state));
    Certificates { api_version: ApiVersion, directory, is_complete, certificates: items(api, None) }
}

/// The warnings about the names of one app. They also explain a name without a problem that has no certificate.
pub(crate) fn certificate_warnings(api: &Api, app: &AppId) -> Vec<Warning> {
    let orders = api.read(|state| api.config.acme_in(state).is_some() || !state.certificates.hosts.is_empty());
    let items = items(api, Some(app)).into_iter().filter(|item| item.state.is_problem() || (orders && lacks_one(item)));
    items.sorted_by_key(|item| item.not_after).take(PER_KIND_MAX).map(|item| to_warning(&item, app.as_str())).collect_vec()
}

pub(super) fn add(api: &Api, state: &ClusterState, now: Timestamp, problems: &mut Problems) {
    if state.certificates.hosts.is_empty() && state.admitted_edges().next().is_none() {
        return;
    }
    for item in items(api, None).iter().filter(|item| item.state.is_problem()).sorted_by_key(|item| item.not_after) {
        let recorded =
            state.certificates.hosts.get(&item.host).filter(|record| record.is_used).and_then(|record| record.served());
        let is_expiring = recorded.is_some_and(|served| served.expiring_at() <= now);
        let kind = if is_expiring { Kind::CertificateExpiring } else { Kind::CertificateNeeded };
        // Orders have not stopped failing because the certificate expires.
        problems.keep_open(Kind::CertificateNeeded, Some(item.host.as_str()));
        // Further apps only get a row for their notifiers.
        let is_notified = |app: &&String| AppId::parse(app).is_ok_and(|id| state.has_addressees(&Subject::App(id)));
        for app in item.apps.iter().take(1).chain(item.apps.iter().skip(1).filter(is_notified)) {
            problems.add_named(kind, &format!("{} {app}", item.host), to_warning(item, app));
        }
    }
}

fn lacks_one(item: &CertificateItem) -> bool {
    matches!(item.state, CertificateState::Pending | CertificateState::Unmanaged)
}

fn to_warning(item: &CertificateItem, app: &str) -> Warning {
    let is_served = item.not_after.is_some() && item.state != CertificateState::Expired;
    let severity = if is_served || lacks_one(item) { Severity::Warning } else { Severity::Error };
    let because = item.last_error.as_deref().map(words::sentence);
    Warning { because, remedy: item.remedy.clone(), ..warning(SubjectKind::App, app, severity, item.message.clone()) }
}

pub(super) fn items(api: &Api, app: Option<&AppId>) -> Vec<CertificateItem> {
    let ((_, state), edges, now) = (api.consensus.copy(), api.agents.edges(), clock::now());
    let acme = api.config.acme_in(&state);
    let (hosts, planner) = (api.acme.hosts(&state), Planner::new(&state, acme.as_ref(), &edges, now));
    let is_full = state.certificates.hosts.values().filter(|record| record.is_used).count() >= HOSTS_MAX;
    let wanted = hosts.iter().filter(|(_, apps)| app.is_none_or(|app| apps.contains(app)));
    let with_apps = wanted.map(|(host, apps)| {
        let apps = apps.iter().map(ToString::to_string).collect_vec();
        with_files(CertificateItem { apps, ..item(&state, &planner, host, is_full, now) }, &state, &edges, now)
    });
    with_apps.collect_vec()
}

/// If the cluster has no certificate for a name, visitors get the file of each edge, even one that has expired.
fn with_files(item: CertificateItem, state: &ClusterState, edges: &Edges, now: Timestamp) -> CertificateItem {
    let files = edges.reports().filter_map(|(id, report, _)| {
        Some((&state.agents.get(id)?.info.host, report.certificates.as_ref()?.file_of(&item.host)?))
    });
    let first = files.filter(|_| item.not_after.is_none()).min_by_key(|(_, file)| (file.expiring_at() > now, file.not_after));
    let Some((edge, file @ Validity { not_after, .. })) = first else { return item };
    if file.expiring_at() > now {
        return CertificateItem { not_after: Some(not_after.into()), ..item };
    }
    let (state, fact) = match not_after <= now {
        true => (CertificateState::Expired, "has expired".to_owned()),
        false => (CertificateState::Expiring, format!("expires in {}", words::span(not_after.since(now)))),
    };
    let message = format!("{} has a certificate that {fact}: replace its file on the edge {edge}", item.host);
    CertificateItem { state, not_after: Some(not_after.into()), message, ..item }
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
        Some(Wait::NotConfigured) => Some("drover cluster settings set acme.contact=EMAIL".to_owned()),
        Some(Wait::NoEdge | Wait::Edge(_)) => Some("drover proxy show".to_owned()),
        _ => setback.map(|_| format!("drover proxy certificates --retry {}", shlex::try_quote(host).unwrap_or_default())),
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
