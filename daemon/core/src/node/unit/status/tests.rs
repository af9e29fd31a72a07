use super::*;
use crate::model::ids::AppId;
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::{Program, Workload};
use crate::model::time::Timestamp;
use crate::node::unit::NodeFacts;
use crate::node::unit::missing_program::message_with_hint;

fn spec() -> TaskSpec {
    TaskSpec {
        resources: Scalars { mem_bytes: 128 << 20, ..Scalars::default() },
        kill_grace: Millis(3000),
        ..TaskSpec::new(
            Workload::App { app: AppId::parse("/web").unwrap(), version: Timestamp(1) },
            Program::Shell("true".into()),
        )
    }
}

/// `state/sub result code/status`, as in the output of systemctl. `*` after the state: the unit was never active.
fn unit(text: &str) -> ObservedUnit {
    let mut words = text.split(' ');
    let (state, sub) = words.next().unwrap().split_once('/').unwrap();
    let (code, status) = words.clone().nth(1).unwrap_or("0/0").split_once('/').unwrap();
    ObservedUnit {
        is_loaded: true,
        active: ActiveState::parse(state.trim_end_matches('*')),
        was_active: !state.ends_with('*'),
        sub: sub.into(),
        result: words.next().unwrap_or("success").into(),
        exec_main_code: code.parse().unwrap(),
        exec_main_status: status.parse().unwrap(),
        ..ObservedUnit::default()
    }
}

fn check(row: &str, kill: Option<&str>, expect: &str) {
    let actual = status_of(&unit(row), &spec(), kill).map_or("nothing".into(), |derived| {
        let exit = match derived.exit {
            None => String::new(),
            Some(Exit::Code(code)) => format!(" code={code}"),
            Some(Exit::Signal(signal)) => format!(" signal={signal}"),
        };
        format!("{:?} {:?}{exit}: {}", derived.state, derived.reason, derived.message)
    });
    let is_forced = status_of(&unit(row), &spec(), kill).is_some_and(|derived| derived.is_stop_forced);
    assert_eq!(is_forced, expect.contains("did not exit within"), "{row} kill={kill:?}");
    assert_eq!(actual, expect, "{row} kill={kill:?}");
}

#[test]
fn every_row_of_the_table() {
    for (row, expect) in [
        ("activating*/start", "Starting Normal: "),
        ("active/running", "Running Normal: "),
        ("reloading/reload", "Running Normal: "),
        ("refreshing/refresh-extensions", "Running Normal: "),
        ("active/exited success 1/0", "Finished Normal code=0: finished successfully"),
        ("active/exited success 0/0", "Finished Normal: finished successfully"),
        ("active/exited success 1/75", "Finished Normal code=75: exited with status 75, which its SuccessExitStatus allows"),
        ("active/exited success 2/10", "Finished Normal signal=10: killed by SIGUSR1, which its SuccessExitStatus allows"),
        (
            "active/exited success 2/15",
            "Failed Signal signal=15: its main process was killed by SIGTERM, which drover did not send",
        ),
        ("deactivating/stop-sigterm success", "Killing StoppedOnNode: its unit is being stopped on the node"),
        ("deactivating/final-sigterm exit-code 1/1", "nothing"),
        ("deactivating/stop-sigterm timeout", "nothing"),
        (
            "inactive/dead success 2/15",
            "Killed StoppedOnNode signal=15: its unit was stopped on the node, by `systemctl stop` or because the node shuts down",
        ),
        (
            "inactive*/dead",
            "Dropped UnitMissing: systemd did not execute it: it was stopped, or a daemon-reload came, before the start",
        ),
        ("failed/failed exit-code 1/7", "Failed ExitCode code=7: exited with status 7"),
        ("failed/failed exit-code 1/203", "Failed ExitCode code=203: exited with status 203"),
        (
            "failed*/failed exit-code 1/203",
            "Failed Exec code=203: its program is missing or not executable (systemd's exit status 203)",
        ),
        ("failed*/failed exit-code 1/217", "Failed Exec code=217: its user is unknown on the node (systemd's exit status 217)"),
        (
            "failed*/failed exit-code 1/200",
            "Failed Exec code=200: its working directory is missing or not accessible (systemd's exit status 200)",
        ),
        ("failed*/failed exit-code 1/3", "Failed ExitCode code=3: exited with status 3"),
        (
            "failed/failed signal 2/9",
            "Failed Signal signal=9: its main process was killed by SIGKILL, which drover did not send",
        ),
        ("failed/failed core-dump 3/11", "Failed CoreDump signal=11: its main process was killed by SIGSEGV and dumped core"),
        (
            "failed/failed oom-kill 2/9",
            "Failed OutOfMemory signal=9: the kernel killed it because it was out of memory; its limit is 128 MiB",
        ),
        ("failed/failed watchdog 2/6", "Failed Watchdog signal=6: it did not notify its watchdog in time (WATCHDOG=1)"),
        ("failed*/failed timeout", "Failed Timeout: its start timed out"),
        (
            "failed/failed timeout 2/9",
            "Killed StoppedOnNode signal=9: it was stopped on the node, did not exit within 3 s and was killed",
        ),
        ("failed*/failed start-limit-hit", "Failed StartLimit: systemd's limit on starts of its unit was reached"),
        (
            "failed*/failed resources",
            "Failed Resources: the node lacked a resource that the start needs; the unit's journal names it",
        ),
        ("failed/failed protocol", "Failed Protocol: it violated the protocol of its service type"),
        ("failed/failed exec-condition", "Failed Protocol: its unit failed with result 'exec-condition'"),
    ] {
        check(row, None, expect);
    }
    for (row, expect) in [
        ("active/running", "Killing KillRequested: scaled down"),
        ("deactivating/stop-sigterm", "Killing KillRequested: scaled down"),
        ("active/exited success 1/0", "Finished Normal code=0: finished successfully"),
        ("inactive/dead success 2/15", "Killed KillRequested signal=15: scaled down"),
        ("failed/failed exit-code 1/1", "Killed KillRequested code=1: scaled down"),
        ("failed/failed timeout 2/9", "Killed KillRequested signal=9: scaled down; it did not exit within 3 s and was killed"),
    ] {
        check(row, Some("scaled down"), expect);
    }
}

#[test]
fn a_start_without_its_credentials_names_them() {
    let mut spec = spec();
    spec.properties = [("LoadCredential".to_owned(), "db:/run/secrets/db key:/run/secrets/key".to_owned())].into();
    let derived = status_of(&unit("failed*/failed exit-code 1/243"), &spec, None).unwrap();
    assert_eq!((derived.state, derived.reason), (TaskState::Failed, Reason::Exec));
    assert!(derived.message.contains("243): db from /run/secrets/db, key from /run/secrets/key. "), "{}", derived.message);
    assert_eq!(status_of(&unit("failed/failed exit-code 1/243"), &spec, None).unwrap().message, "exited with status 243");
}

#[test]
fn the_notifications_of_a_task_determine_its_state() {
    let mut spec = spec();
    spec.properties = [("Type", "notify"), ("TimeoutStartSec", "20s")].map(|(n, v)| (n.to_owned(), v.to_owned())).into();
    let derive = |row: &str| status_of(&unit(row), &spec, None).map(|derived| (derived.state, derived.message));
    let failed = |message: &str| Some((TaskState::Failed, message.to_owned()));
    assert_eq!(derive("failed*/failed timeout 2/15"), failed("it did not report within 20 s that it is ready (READY=1)"));
    assert_eq!(derive("failed*/failed protocol 1/0"), failed("it exited before it reported that it is ready (READY=1)"));
    assert_eq!(derive("activating*/start"), Some((TaskState::Starting, String::new())));
    assert_eq!(derive("deactivating/stop-sigterm success"), None, "it has announced that it is stopping");
    let mut stopped = unit("deactivating/stop-sigterm success");
    stopped.has_job = true;
    assert_eq!(status_of(&stopped, &spec, None).map(|derived| derived.reason), Some(Reason::StoppedOnNode));
}

#[test]
fn an_inactive_unit_with_a_job_is_starting_unless_it_was_active() {
    let mut created = unit("inactive*/dead");
    created.has_job = true;
    assert_eq!(status_of(&created, &spec(), None).unwrap().state, TaskState::Starting);
    created.was_active = true;
    assert_eq!(status_of(&created, &spec(), None).unwrap().state, TaskState::Killed, "between stop and start of a restart");
}

#[test]
fn the_message_names_the_exceeded_limit() {
    let mut timed = spec();
    timed.run_time_max = Some(Millis::from_secs(120));
    let derived = status_of(&unit("failed/failed timeout 2/15"), &timed, None).unwrap();
    assert_eq!(derived.message, "it ran longer than 2 min and was stopped");
    let mut forked = unit("failed/failed exit-code 1/254");
    forked.hit_tasks_max = true;
    let derived = status_of(&forked, &spec(), None).unwrap();
    assert!(derived.message.contains("could not create a process: it had reached its TasksMax"), "{}", derived.message);
}

#[test]
fn a_missing_program_has_the_remedy_of_the_node() {
    let argv = |program: &str| TaskSpec { program: Program::Argv(vec![program.into()]), ..spec() };
    let own_path = TaskSpec { env: [("PATH".to_owned(), "/opt".to_owned())].into(), ..spec() };
    let (by_shell, by_systemd) = ("failed/failed exit-code 1/127", "failed*/failed exit-code 1/203");
    for (row, spec, is_nixos, end) in [
        (by_shell, spec(), false, "install it on the node, or name its full path"),
        (by_shell, spec(), true, "add its package to services.drover.agent.path, or name its store path"),
        (by_shell, own_path, true, "names another cause, a program is probably not in the PATH that its definition sets"),
        (by_systemd, argv("web"), true, "add its package to services.drover.agent.path, or name its store path"),
        (by_systemd, argv("/bin/web"), true, "name a store path, or a program of services.drover.agent.path"),
        (by_systemd, argv("/nix/store/a-web/bin/web"), true, "(systemd's exit status 203)"),
        (by_systemd, argv("/bin/web"), false, "(systemd's exit status 203)"),
        ("failed/failed exit-code 1/203", argv("web"), true, "or name its store path"),
        ("failed/failed exit-code 1/203", spec(), true, "exited with status 203"),
        ("active/exited success 1/127", spec(), true, "which its SuccessExitStatus allows"),
    ] {
        let derived = status_of(&unit(row), &spec, None).unwrap();
        let message = message_with_hint(&derived, &spec, &NodeFacts { is_nixos, ..NodeFacts::example() });
        assert!(message.ends_with(end), "{row}: {message}");
    }
}

#[test]
fn the_journal_determines_the_state_of_a_missing_unit() {
    let derive = |journal_result: &JournalResult, kill, was_started| {
        let derived = status_of_missing_unit(journal_result, &spec(), kill, was_started);
        (derived.state, derived.reason, derived.exit)
    };
    let failed = JournalResult::Failed { result: "exit-code".into(), code: 1, status: 7, during_start: false };
    let never_ready = JournalResult::Failed { result: "timeout".into(), code: 0, status: 0, during_start: true };
    assert_eq!(derive(&never_ready, None, true), (TaskState::Failed, Reason::Timeout, None));
    assert_eq!(derive(&failed, None, true), (TaskState::Failed, Reason::ExitCode, Some(Exit::Code(7))));
    assert_eq!(derive(&failed, Some("x"), true), (TaskState::Killed, Reason::KillRequested, Some(Exit::Code(7))));
    assert_eq!(derive(&JournalResult::Stopped, None, true), (TaskState::Killed, Reason::StoppedOnNode, None));
    assert_eq!(derive(&JournalResult::Nothing, None, true), (TaskState::Lost, Reason::UnitMissing, None));
    assert_eq!(derive(&JournalResult::Nothing, None, false), (TaskState::Dropped, Reason::UnitMissing, None));
    assert_eq!(derive(&JournalResult::Nothing, Some("x"), true), (TaskState::Killed, Reason::KillRequested, None));
}
