//! When certificates are ordered. The tests play the authority and the edges.

use super::*;
use crate::decide::services::EdgeReport;
use crate::leader::certificate_orders::{HostIndex, Planner, WORK_MAX, Wait, Work, advised_at};
use crate::model::apps::route::Route;
use crate::model::cluster::certificate::{
    AcmeAccount, AcmeOrder, AcmeSettings, CertificateChange, CertificateReport, Failure, FailureKind, HostRecord, Issued,
    LETS_ENCRYPT, Setback, Validity, refusal,
};
use crate::model::cluster::notice::Cause;
use crate::model::cluster::rotation::KeyChange;
use crate::model::cluster::secret::SealedValue;
use crate::model::ids::SecretKeyId;
use crate::state::Rejection;

const HOST: &str = "shop.test";
const DAY: u64 = 86_400_000;

struct Cluster {
    sim: Sim,
    settings: Option<AcmeSettings>,
    index: HostIndex,
}

fn sealed(key: &str) -> SealedValue {
    SealedValue { key: SecretKeyId::new(key), sealed: String::new(), is_binary: false }
}

fn order(host: &str) -> Work {
    Work::Order(host.to_owned())
}

impl Cluster {
    /// Has the edges `a1` and `b1`, an account, and an app with `HOST`. No edge has reported anything.
    fn new() -> Self {
        let mut sim = Sim::with_webhook(&["a1", "b1"]);
        for edge in ["a1", "b1"].map(AgentId::new) {
            assert_eq!(sim.apply(Command::AdmitEdge { agent: edge.clone(), is_admitted: true, at: sim.now }).result, Ok(()));
            let info = AgentInfo { is_edge: true, ..sim.state.agents[&edge].info.as_ref().clone() };
            assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
            sim.edges.sent(&edge, 1, 1, 1);
        }
        let (contact, directory) = ("ops@example.org".to_owned(), "https://ca.test/dir".to_owned());
        let settings = AcmeSettings::new(&contact, &directory);
        let mut cluster = Self { sim, settings: Some(settings), index: HostIndex::default() };
        assert_eq!(cluster.work(), [], "no name needs an account");
        cluster.route(&[HOST]);
        assert_eq!(cluster.work(), [Work::Account]);
        let account = AcmeAccount { directory, contact, url: String::new(), thumbprint: "print".to_owned(), key: sealed("k") };
        cluster.change(CertificateChange::UseKey { before: None, key: SecretKeyId::new("k") }).unwrap();
        cluster.change(CertificateChange::SetAccount { before: None, account: Box::new(account) }).unwrap();
        cluster
    }

    /// The same with a certificate for 90 days, and with edges that respond to challenges.
    fn with_certificate() -> Self {
        let mut cluster = Self::new();
        cluster.report("a1", &[], None);
        cluster.report("b1", &[], None);
        cluster.issue();
        cluster
    }

    fn route(&mut self, hosts: &[&str]) {
        let route = |host: &&str| Route::new((*host).to_owned());
        self.sim.put_by_force(|app| app.routes = hosts.iter().map(route).collect());
    }

    fn report(&mut self, edge: &str, awaited: &[&str], supplied: Option<Validity>) {
        let certificates = Some(CertificateReport {
            thumbprint: Some("print".to_owned()),
            awaited: awaited.iter().map(ToString::to_string).collect(),
            supplied: supplied.into_iter().map(|validity| (HOST.to_owned(), validity)).collect(),
            ..CertificateReport::default()
        });
        self.sim.edges.received(&AgentId::new(edge), 1, EdgeReport { revision: 1, certificates, ..EdgeReport::default() });
    }

    fn change(&mut self, change: CertificateChange) -> Result<(), Rejection> {
        self.sim.apply(Command::ChangeCertificates { change, at: self.sim.now }).result
    }

    fn record(&self) -> HostRecord {
        self.sim.state.certificates.hosts[HOST].clone()
    }

    fn valid_for(&self, days: u64) -> Validity {
        Validity { not_before: self.sim.now, not_after: self.sim.now + Millis(days * DAY) }
    }

    fn issue(&mut self) {
        let (at, validity, directory) = (self.sim.now, self.valid_for(90), "https://ca.test/dir".to_owned());
        let issued = Issued { at, directory, chain: String::new(), key: sealed("k"), validity, advised_at: None, ask_at: None };
        self.change(CertificateChange::put(HOST, HostRecord { issued: Some(issued), ..self.record() })).unwrap();
    }

    fn planner(&self) -> Planner<'_> {
        Planner::new(&self.sim.state, self.settings.as_ref(), &self.sim.edges, self.sim.now)
    }

    /// Applies the changes of one decision, and returns the work of the next, which must have no changes.
    fn work(&mut self) -> Vec<Work> {
        let hosts = self.index.update(&self.sim.state);
        assert_eq!(hosts, HostIndex::default().update(&self.sim.state));
        for change in self.planner().changes(&hosts) {
            self.change(change).unwrap();
        }
        assert_eq!(self.planner().changes(&hosts), []);
        self.planner().work(true)
    }

    fn work_after(&mut self, millis: u64) -> Vec<Work> {
        self.sim.now = self.sim.now + Millis(millis);
        self.work()
    }
}

#[test]
fn names_in_a_zone_need_no_response_of_the_edges_and_take_turns() {
    let mut cluster = Cluster::new();
    cluster.settings.as_mut().unwrap().dns.insert("hop.test".to_owned(), Default::default());
    cluster.route(&["*.hop.test", "hop.test", "*.shop.test", HOST]);
    cluster.report("a1", &[], None);
    cluster.report("b1", &[], None);
    assert_eq!(cluster.work(), [order("*.hop.test"), order("hop.test")]);
    assert!(!cluster.sim.state.certificates.hosts.contains_key("*.shop.test"));
    let waits = |(one, other)| order(one).waits_for(&order(other), cluster.settings.as_ref());
    assert_eq!([("*.hop.test", "hop.test"), ("hop.test", HOST), (HOST, "a.test")].map(waits), [true, false, false]);
}

#[test]
fn the_first_order_waits_until_every_working_edge_responds_to_its_challenge() {
    let mut cluster = Cluster::new();
    cluster.report("a1", &[HOST], None);
    assert_eq!(cluster.planner().wait_of(HOST, &cluster.record()), Some(Wait::Edge("b1".to_owned())));
    cluster.report("b1", &[], None);
    assert_eq!(cluster.work(), []);
    cluster.report("b1", &[HOST], None);
    assert_eq!(cluster.work(), [order(HOST)]);
    for (edge, work) in [("b1", vec![order(HOST)]), ("a1", vec![])] {
        cluster.sim.edges.received(&AgentId::new(edge), 1, EdgeReport { revision: 1, is_down: true, ..EdgeReport::default() });
        assert_eq!(cluster.work(), work);
    }
}

#[test]
fn of_two_leaders_one_places_the_order_and_a_third_continues_it() {
    let mut cluster = Cluster::new();
    let placed = |url: &str| {
        let order = Some(AcmeOrder { key: sealed("k"), url: Some(url.to_owned()) });
        CertificateChange::put(HOST, HostRecord { order, ..cluster.record() })
    };
    let [first, second] = ["first", "second"].map(placed);
    assert_eq!(cluster.change(first), Ok(()));
    assert!(matches!(cluster.change(second), Err(Rejection::Stale(_))));
    cluster.sim.edges = Edges::default();
    assert_eq!(cluster.work(), [order(HOST)]);
    assert_eq!(cluster.record().order.unwrap().url.as_deref(), Some("first"));
}

#[test]
fn a_certificate_is_renewed_after_two_thirds_and_its_expiry_is_one_notice() {
    let mut cluster = Cluster::with_certificate();
    cluster.sim.put_by_force(|app| app.notify = notices::ops());
    let causes = |cluster: &Cluster| -> Vec<Cause> {
        cluster.sim.state.outbox.queues.values().flat_map(|queue| queue.notices.values()).map(|notice| notice.cause).collect()
    };
    assert_eq!(cluster.work_after(60 * DAY - 1), []);
    assert_eq!(cluster.work_after(1), [order(HOST)]);
    // An edge of an earlier release delays the renewal, but not until the expiry.
    cluster.sim.edges.received(&AgentId::new("b1"), 1, EdgeReport { revision: 1, ..EdgeReport::default() });
    assert_eq!((cluster.work_after(16 * DAY - 1), causes(&cluster)), (vec![], vec![]));
    assert_eq!((cluster.work_after(1), causes(&cluster)), (vec![order(HOST)], vec![Cause::Expiring]));
    assert_eq!((cluster.work_after(20 * DAY), causes(&cluster)), (vec![order(HOST)], vec![Cause::Expiring]));
    cluster.issue();
    assert_eq!((cluster.work(), causes(&cluster)), (vec![], vec![Cause::Expiring, Cause::Renewed]));
}

#[test]
fn advice_moves_the_renewal_within_bounds() {
    let issued = Cluster::with_certificate().record().issued.unwrap();
    let day = |days: u64| issued.at + Millis(days * DAY);
    for (advised, expected) in [(day(0), issued.at + Millis(DAY * 3 / 2)), (day(10), day(10)), (day(89), day(76))] {
        assert_eq!(Issued { advised_at: Some(advised), ..issued.clone() }.renew_at(), expected);
    }
    assert!((day(58)..day(60)).contains(&advised_at(issued.at, day(58), day(60))));
    assert_eq!(advised_at(issued.at, day(60), day(58)), day(60));
}

#[test]
fn nothing_is_ordered_while_all_edges_have_a_certificate_from_their_operator() {
    let mut cluster = Cluster::new();
    let (short, long) = (cluster.valid_for(30), cluster.valid_for(300));
    cluster.report("a1", &[HOST], Some(long));
    cluster.report("b1", &[HOST], Some(short));
    assert_eq!(cluster.planner().work(true), [], "the reports are not committed yet");
    assert_eq!((cluster.work(), cluster.record().served()), (vec![], Some(short)));
    let edges = std::mem::take(&mut cluster.sim.edges);
    assert_eq!((cluster.work(), cluster.record().served()), (vec![], Some(short)), "a new leader has no reports yet");
    cluster.sim.edges = edges;
    cluster.report("b1", &[HOST], None);
    assert_eq!((cluster.work(), cluster.record().served()), (vec![order(HOST)], None));
}

#[test]
fn a_name_that_returns_has_its_certificate_until_that_expires() {
    let mut cluster = Cluster::with_certificate();
    let version = cluster.record().version_for_edges();
    for (hosts, expected) in [(&[][..], None), (&[HOST], version), (&[], None)] {
        cluster.route(hosts);
        assert_eq!((cluster.work(), cluster.record().version_for_edges()), (vec![], expected));
    }
    cluster.work_after(90 * DAY);
    assert!(cluster.sim.state.certificates.hosts.is_empty());
}

#[test]
fn another_authority_or_a_lost_key_needs_an_account_but_a_leader_without_settings_changes_nothing() {
    let mut cluster = Cluster::with_certificate();
    let (before, settings) = (cluster.record(), cluster.settings.take().unwrap());
    cluster.route(&[HOST, "new.test"]);
    assert_eq!((cluster.work(), cluster.record(), cluster.sim.state.certificates.hosts.len()), (vec![], before, 1));
    cluster.route(&[HOST]);
    cluster.settings = Some(AcmeSettings { directory: "https://other.test/dir".to_owned(), ..settings.clone() });
    assert_eq!((cluster.work(), cluster.planner().needs_order(&cluster.record())), (vec![Work::Account], true));
    cluster.settings = Some(settings);
    assert_eq!((cluster.work(), cluster.planner().work(false)), (vec![], vec![Work::Account]));
    cluster.change(CertificateChange::UseKey { before: Some(SecretKeyId::new("k")), key: SecretKeyId::new("new") }).unwrap();
    assert_eq!((cluster.work(), cluster.planner().needs_order(&cluster.record())), (vec![Work::Account], true));
}

#[test]
fn pauses_grow_and_allow_at_most_five_failed_challenges_an_hour() {
    let pauses = |kind: FailureKind| -> Vec<u64> {
        let (mut last, failure): (Option<Setback>, _) = (None, Failure { kind, message: String::new() });
        let next = |_| {
            let setback = Setback::after(last.as_ref(), &failure, Timestamp(0));
            last.insert(setback).retry_at.0.unsigned_abs() / 1000
        };
        (0..11).map(next).collect()
    };
    let of_challenges = pauses(FailureKind::Challenge);
    assert!(of_challenges[0] == 60 && of_challenges[..4].iter().sum::<u64>() > 3600 && of_challenges[10] == 86_400);
    assert_eq!(pauses(FailureKind::Outage(None)), [2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900]);
    assert_eq!(pauses(FailureKind::Outage(Some(Millis::from_secs(5000)))), [5000; 11]);

    let mut cluster = Cluster::with_certificate();
    assert_eq!(cluster.work_after(60 * DAY), [order(HOST)]);
    let setback = Some(Setback::after(None, &Failure::rejected("no"), cluster.sim.now));
    cluster.change(CertificateChange::put(HOST, HostRecord { setback, ..cluster.record() })).unwrap();
    assert_eq!((cluster.work_after(59_999), cluster.work_after(1)), (vec![], vec![order(HOST)]));
}

#[test]
fn at_most_300_orders_start_in_three_hours() {
    let mut cluster = Cluster::new();
    cluster.report("a1", &[HOST], None);
    cluster.report("b1", &[HOST], None);
    let (end, mut count) = (cluster.sim.now + Millis::from_secs(3 * 3600), 0);
    while cluster.sim.now < end {
        if cluster.planner().work(true).is_empty() {
            cluster.sim.now = cluster.sim.now + Millis::from_secs(1);
            continue;
        }
        count += 1;
        for order in [Some(AcmeOrder { key: sealed("k"), url: Some(String::new()) }), None] {
            let change = CertificateChange::put(HOST, HostRecord { order, ..cluster.record() });
            assert_eq!(cluster.sim.state.apply(&Command::ChangeCertificates { change, at: cluster.sim.now }).result, Ok(()));
        }
    }
    assert!((290..=300).contains(&(count + WORK_MAX - 1)), "{count}");
}

#[test]
fn only_names_that_the_authority_can_serve_are_ordered() {
    for host in ["*.net", "192.0.2.1", "::1", "shop", "a_b.shop.org", "-a.shop.org", "app.localhost", "a..org"] {
        assert!(refusal(host, "https://ca.test/dir").is_some(), "{host}");
    }
    for (host, is_public) in [("shop.test", false), ("www.example.org", false), ("myexample.org", true), ("xn--a.dev", true)] {
        assert_eq!((refusal(host, "https://ca.test/dir"), refusal(host, LETS_ENCRYPT).is_none()), (None, is_public), "{host}");
    }
}

#[test]
fn only_an_exposed_certificate_is_revoked_and_only_when_no_edge_needs_it() {
    for (hosts, is_exposed, is_revoked) in [(&[HOST][..], true, false), (&[], true, true), (&[], false, false)] {
        let (mut cluster, revoke) = (Cluster::with_certificate(), Work::Revoke(HOST.to_owned()));
        cluster.route(hosts);
        if is_exposed {
            let change = KeyChange::ExposeMachine { machine: "n3".to_owned(), was_master: false }.into();
            cluster.sim.state.apply(&Command::ChangeKeys { change, at: cluster.sim.now }).result.unwrap();
        }
        assert_eq!(cluster.work(), []);
        cluster.sim.state.secret_key = Some(sealed("new").key);
        assert!(!cluster.work().contains(&revoke));
        assert_eq!([cluster.work_after(30_000).contains(&revoke), cluster.record().issued.is_none()], [is_revoked; 2]);
    }
}
