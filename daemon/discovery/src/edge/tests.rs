use super::*;
use std::path::Path;

/// An edge whose HAProxy rejects every configuration.
fn edge(directory: &Path) -> Edge {
    let config = EdgeConfig {
        directory: directory.to_owned(),
        program: "false".into(),
        unit: None,
        https_port: None,
        ..EdgeConfig::default()
    };
    Edge::new(config, || Ok(BTreeSet::new()))
}

#[tokio::test]
async fn a_rejected_configuration_is_not_validated_again_immediately() {
    let directory = tempfile::tempdir().unwrap();
    let mut edge = edge(directory.path());
    let current = ServicesRevision { number: 1, services: Arc::default() };
    assert!(edge.prepare_start(&current).await.is_err(), "HAProxy rejects it");
    assert!(edge.prepare_start(&current).await.unwrap().report.is_none());
}

#[tokio::test]
async fn a_configuration_with_which_haproxy_has_exited_is_not_used_again_immediately() {
    let directory = tempfile::tempdir().unwrap();
    let mut edge = edge(directory.path());
    // `haproxy -c` accepts every configuration.
    edge.config.program = "true".into();
    let current = ServicesRevision { number: 1, services: Arc::default() };
    let configuration = edge.configuration(&current.services, &BTreeSet::new()).unwrap();
    let (before, last) = (Processes::default(), (Saved::default(), b"previous".to_vec()));
    edge.reload = Some(Reload::Reloading { configuration, before, started_at: Instant::now(), last });
    edge.prepare_start(&current).await.unwrap();
    assert_eq!(std::fs::read(directory.path().join(FILE)).unwrap(), b"previous");
}

#[tokio::test]
async fn iterations_are_less_frequent_while_haproxy_is_stopped() {
    let directory = tempfile::tempdir().unwrap();
    let mut edge = edge(directory.path());
    edge.config.program = "true".into();
    let current = ServicesRevision { number: 1, services: Arc::default() };
    assert_eq!(edge.prepare_start(&current).await.unwrap().pause, SHORT_INTERVAL, "it may be restarting");
    edge.down_since = Instant::now().checked_sub(RESTART_TIMEOUT);
    assert_eq!(edge.prepare_start(&current).await.unwrap().pause, INTERVAL);
}

#[tokio::test]
async fn an_edge_that_applies_nothing_for_long_is_stuck() {
    let directory = tempfile::tempdir().unwrap();
    let mut edge = edge(directory.path());
    edge.config.program = "/no/haproxy".into();
    let (_leader, mut services) = watch::channel(ServicesRevision { number: 1, services: Arc::default() });
    let (applied, mut reports) = watch::channel(EdgeReport::default());
    edge.mark_behind().error = Some("an error that may pass".to_owned());
    assert_eq!(edge.why_stuck(), None);
    let mut until = async |edge: &mut Edge, is_stuck: bool| {
        let report = tokio::time::timeout(BEHIND_MAX / 2, reports.wait_for(|report| report.error.is_some() == is_stuck));
        let (_, mut queries) = tokio::sync::mpsc::channel(1);
        tokio::select! {
            () = edge.run(&mut services, &applied, &mut queries) => unreachable!(),
            report = report => report.unwrap().unwrap().clone(),
        }
    };
    edge.mark_behind().since -= BEHIND_MAX;
    assert!(until(&mut edge, true).await.error.unwrap().starts_with("cannot run /no/haproxy"));
    edge.config.program = "true".into();
    assert_eq!(until(&mut edge, false).await.revision, 1);
}

#[test]
fn a_restart_of_haproxy_ends_a_reload() {
    let directory = tempfile::tempdir().unwrap();
    let mut edge = edge(directory.path());
    let before = Processes { master: Some(10), reloads: 3, worker: Some(11), old: Vec::new() };
    let last = (Saved::default(), Vec::new());
    edge.reload =
        Some(Reload::Reloading { configuration: Arc::default(), before: before.clone(), started_at: Instant::now(), last });
    edge.finish_reload(&before).unwrap();
    assert!(edge.is_reloading());
    edge.finish_reload(&Processes { master: Some(20), worker: Some(21), ..Processes::default() }).unwrap();
    assert!(!edge.is_reloading());
}
