use super::*;
use crate::model::time::Now;
use proptest::prelude::*;
use std::time::Duration;

fn http(address: AddressKind) -> HealthCheck {
    let endpoint = Endpoint { port: PortRef::Index(0), address };
    HealthCheck {
        probe: Probe::Http { request: HttpRequest { is_tls: false, path: None, endpoint }, ignores_1xx: false },
        grace: Millis::from_secs(300),
        interval: Millis::from_secs(60),
        timeout: Millis::from_secs(20),
        max_failures: 3,
        delay: Millis(0),
    }
}

fn at(seconds: u64) -> Now {
    let monotonic = Duration::from_secs(seconds);
    Now { time: Timestamp(1_000_000) + Millis::from_secs(seconds), monotonic }
}

fn failed(why: &str) -> ProbeOutcome {
    ProbeOutcome::Failed(why.to_owned())
}

fn response(status: u16) -> ProbeResult {
    ProbeResult::Response(Response { status, ..Response::default() })
}

/// The health after each result: `+` passes, `-` fails, `.` is ignored. One result a minute, the first after a minute.
fn verdicts(check: &HealthCheck, results: &str) -> String {
    let mut state = CheckState::for_health_check(check, Millis(0), None, 0, at(0));
    let results = results.bytes().zip(1..).map(|(result, minute)| {
        let outcome = match result {
            b'+' => ProbeOutcome::Passed,
            b'.' => ProbeOutcome::Ignored,
            _ => failed("no"),
        };
        state.record(outcome, at(minute * 60));
        match state.result().verdict {
            Verdict::Healthy => 'H',
            Verdict::Unknown => '?',
            Verdict::Failing => 'f',
            Verdict::Failed => 'F',
        }
    });
    results.collect()
}

#[test]
fn a_verdict_follows_marathons_rules() {
    let (marathon, mesos) = (http(AddressKind::Node), http(AddressKind::Loopback));
    let none = |check: &HealthCheck| HealthCheck { max_failures: 0, ..check.clone() };
    let without_grace = HealthCheck { grace: Millis(0), ..marathon.clone() };
    for (check, results, expected) in [
        // A check that Marathon runs itself: the fourth failure in a row is one too many.
        (&marathon, "+---+", "HfffH"),
        (&marathon, "+-----+-", "HfffFFHf"),
        (&none(&marathon), "+--------", "Hffffffff"),
        // A check that Mesos runs: the third failure is.
        (&mesos, "+---+", "HffFH"),
        (&none(&mesos), "+-+", "HFH"),
        // Five minutes of grace and one interval, which end with the first success.
        (&marathon, "-------+", "??????fH"),
        (&marathon, "----------", "??????fffF"),
        (&marathon, "+-", "Hf"),
        (&without_grace, "----", "fffF"),
        // Ignored results change nothing.
        (&marathon, ".+.-.-.+.", "?HHffffHH"),
    ] {
        assert_eq!(verdicts(check, results), expected, "{results} with {check:?}");
    }
}

#[test]
fn probe_results_are_evaluated() {
    let with = |probe| HealthCheck { probe, ..http(AddressKind::Node) };
    let endpoint = Endpoint { port: PortRef::Number(80), address: AddressKind::Node };
    let request = HttpRequest { is_tls: true, path: None, endpoint };
    let plain = with(Probe::Http { request: request.clone(), ignores_1xx: false });
    let ignoring_1xx = with(Probe::Http { request, ignores_1xx: true });
    let (tcp, command) = (with(Probe::Tcp(endpoint)), with(Probe::Command("true".into())));
    for (check, result, expected) in [
        (&plain, response(199), failed("it answered with the status code 199")),
        (&plain, response(200), ProbeOutcome::Passed),
        (&plain, response(399), ProbeOutcome::Passed),
        (&plain, response(400), failed("it answered with the status code 400")),
        (&ignoring_1xx, response(100), ProbeOutcome::Ignored),
        (&ignoring_1xx, response(503), failed("it answered with the status code 503")),
        (&plain, ProbeResult::TimedOut, failed("it did not answer in time")),
        (&tcp, ProbeResult::Connected, ProbeOutcome::Passed),
        (&tcp, ProbeResult::Failed("connection refused".into()), failed("connection refused")),
        (&tcp, ProbeResult::NotRun, ProbeOutcome::Ignored),
        (&command, ProbeResult::Exited(0), ProbeOutcome::Passed),
        (&command, ProbeResult::Exited(3), failed("the command exited with status 3")),
    ] {
        assert_eq!(check.evaluate(&result), expected, "{result:?}");
    }
    let long = ProbeResult::Failed("é".repeat(10_000_000));
    let ProbeOutcome::Failed(why) = tcp.evaluate(&long) else { panic!("it must fail") };
    assert_eq!(why.len(), CAUSE_BYTES_MAX);
}

/// Probes an instance that works after `start` until it is healthy or has failed. Each failure takes the time `each`. Returns the end
/// of each probe.
fn probe_start(check: &HealthCheck, start: Duration, each: Duration, seed: u64) -> Vec<Duration> {
    let mut state = CheckState::for_health_check(check, Millis(0), None, seed, at(0));
    let mut ends = Vec::new();
    while matches!(state.result().verdict, Verdict::Unknown | Verdict::Failing) {
        let due = state.next_at().unwrap();
        let (outcome, end) = if due >= start { (ProbeOutcome::Passed, due) } else { (failed("refused"), due + each) };
        state.record(outcome, Now { monotonic: end, ..at(0) });
        ends.push(end);
    }
    assert_eq!(state.next_at(), ends.last().map(|end| *end + check.interval.to_duration()));
    ends
}

#[test]
fn a_start_is_detected_quickly_with_few_probes() {
    for (start, detected, probes_max) in [(0, 100, 1), (450, 550, 6), (3200, 3520, 25), (200_000, 220_000, 70)] {
        let ends = probe_start(&http(AddressKind::Loopback), Duration::from_millis(start), Duration::ZERO, 999);
        assert!(ends.len() <= probes_max && ends[ends.len() - 1].as_millis() <= detected, "{start}: {ends:?}");
    }
}

#[test]
fn failures_during_the_grace_period_are_recorded() {
    let mut state = CheckState::for_health_check(&http(AddressKind::Node), Millis(0), None, 0, at(0));
    state.record(failed("refused"), at(1));
    assert_eq!(*state.result(), CheckResult::default(), "every program refuses connections at first");
    state.record(failed("refused"), at(11));
    assert_eq!((state.result().verdict, state.result().alive()), (Verdict::Unknown, None));
    assert_eq!(state.result().last_failure_cause.as_deref(), Some("refused"));
}

#[test]
fn a_restarted_agent_continues_with_the_last_results() {
    let check = http(AddressKind::Node);
    let known = CheckResult { verdict: Verdict::Failing, consecutive_failures: 3, ..CheckResult::default() };
    let mut state = CheckState::for_health_check(&check, Millis::from_secs(1000), Some(&known), 12_345, at(0));
    assert_eq!(state.next_at(), Some(Duration::from_millis(12_345)), "the probes of all tasks are spread over the interval");
    state.record(failed("no"), at(20));
    assert_eq!(state.result().verdict, Verdict::Failed);
    // The grace period starts with the instance, not with the agent.
    let mut state = CheckState::for_health_check(&check, Millis::from_secs(360), None, 0, at(0));
    state.record(failed("no"), at(2));
    assert_eq!(state.result().verdict, Verdict::Failing);
}

#[test]
fn a_readiness_check_ends_with_its_first_success() {
    let endpoint = Endpoint { port: PortRef::Number(80), address: AddressKind::Node };
    let check = ReadinessCheck {
        name: "readinessCheck".into(),
        request: HttpRequest { is_tls: false, path: None, endpoint },
        port_name: "http-api".into(),
        interval: Millis::from_secs(30),
        timeout: Millis::from_secs(10),
        ready_codes: [200].into(),
        preserves_response: false,
    };
    assert!(matches!(check.evaluate(&response(204)), ProbeOutcome::Failed(_)));
    let mut state = CheckState::for_readiness_check(&check, Millis(0), None, 0, at(0));
    for minute in 1..1000 {
        state.record(check.evaluate(&response(503)), at(minute * 60));
        assert_eq!(state.result().verdict, Verdict::Unknown, "a readiness check never reaches `Failed`");
    }
    assert!(state.next_at().is_some());
    state.record(check.evaluate(&response(200)), at(100_000));
    assert_eq!((state.result().verdict, state.next_at()), (Verdict::Healthy, None));
    let resumed = CheckState::for_readiness_check(&check, Millis(0), Some(state.result()), 0, at(0));
    assert_eq!(resumed.next_at(), None);
}

#[test]
fn the_checks_of_an_instance_contain_its_port_numbers() {
    let health = vec![http(AddressKind::Node), HealthCheck { probe: Probe::Command("true".into()), ..http(AddressKind::Node) }];
    let checks = Checks { health, readiness: None }.of_instance(&[31_002, 31_003]);
    let Probe::Http { request, .. } = &checks.health[0].probe else { panic!("{checks:?}") };
    assert_eq!(request.endpoint.port, PortRef::Number(31_002));
}

#[test]
fn a_check_of_mesos_names_a_port_of_the_container() {
    use crate::model::tasks::container::{Network, PortMapping};
    let mapping = |host_port, protocol: &str| PortMapping { host_port, container_port: 80, protocol: protocol.into() };
    let network = Network::Bridge(vec![mapping(31_000, "udp"), mapping(31_001, "tcp")]);
    for (address, expect) in [(AddressKind::Loopback, 31_001), (AddressKind::Node, 80)] {
        let check = HealthCheck { probe: Probe::Tcp(Endpoint { port: PortRef::Number(80), address }), ..http(address) };
        let mut checks = Checks { health: vec![check], readiness: None };
        network.map_checks(&mut checks);
        assert_eq!(checks.health[0].endpoint().unwrap().port, PortRef::Number(expect));
    }
}

proptest! {
    /// Release 0.1.0 probed after 1, 2, 4, … seconds, and counted each failure after the grace period.
    #[test]
    fn quick_probes_replace_no_slow_starter_earlier(
        (grace, interval, delay) in (0u64..400_000, 1000u64..90_000, 0u64..30_000),
        each in 0u64..20_000,
        seed in 0u64..1000,
    ) {
        let (mut end, mut pause) = (delay + seed + each, 1000);
        while end < grace {
            (end, pause) = (end + pause + each, interval.min(pause * 2));
        }
        let check = HealthCheck { grace: Millis(grace), interval: Millis(interval), delay: Millis(delay), ..http(AddressKind::Loopback) };
        let ends = probe_start(&check, Duration::MAX, Duration::from_millis(each), seed);
        prop_assert!(ends[ends.len() - 1] >= Duration::from_millis(end + 2 * (interval + each)));
    }

    /// Whatever the results, an instance fails only after more failures in a row than allowed, and probes that count are
    /// at least a second apart.
    #[test]
    fn only_consecutive_failures_replace_an_instance(
        max_failures in 0u32..5,
        is_run_by_marathon: bool,
        grace in 0u64..100,
        results in proptest::collection::vec((0u8..3, 1u64..30), 0..60),
    ) {
        let address = if is_run_by_marathon { AddressKind::Node } else { AddressKind::Loopback };
        let check = HealthCheck { max_failures, grace: Millis::from_secs(grace), interval: Millis(0), ..http(address) };
        let mut state = CheckState::for_health_check(&check, Millis(0), None, 7, at(0));
        let (mut seconds, mut consecutive, mut has_passed) = (0, 0, false);
        for (result, pause) in results {
            seconds += pause;
            match result {
                0 => (consecutive, has_passed) = (0, true),
                1 if has_passed || grace == 0 || state.next_at() >= Some(Duration::from_secs(grace + 1)) => consecutive += 1,
                _ => {}
            }
            state.record([ProbeOutcome::Passed, failed("no"), ProbeOutcome::Ignored][usize::from(result)].clone(), at(seconds));
            let allowed = if is_run_by_marathon { max_failures } else { max_failures.max(1) - 1 };
            let has_failed = consecutive > allowed && !(is_run_by_marathon && max_failures == 0);
            prop_assert_eq!(state.result().verdict == Verdict::Failed, has_failed);
            prop_assert_eq!(state.result().alive(), if consecutive > 0 { Some(false) } else { has_passed.then_some(true) });
            prop_assert!(state.result().alive().is_none() || state.next_at().unwrap() >= Duration::from_secs(seconds + 1));
        }
    }
}
