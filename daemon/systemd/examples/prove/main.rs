//! Tests this crate with the systemd of the machine: `prove [names…]`. Only run it on a disposable machine.
//!
//! Each check starts its own units and removes them. The exit status is 1 if a check failed. Checks that interrupt the bus or
//! PID 1 (`dbus`, `reexec`, `reload`), and `cost`, only run if they are named.

mod sandbox;

use anyhow::{Context, Result, bail, ensure};
use drover_core::ids::{AppId, TaskId};
use drover_core::ordered::{BTreeMap, BTreeSet};
use drover_core::resources::Scalars;
use drover_core::sandbox::Manager;
use drover_core::task::{Exit, Program, Reason, TaskSpec, TaskState, Workload};
use drover_core::time::{Millis, Timestamp};
use drover_core::unit::{self, JournalResult, NodeFacts, ObservedUnit, UnitPlan, UnitsPerSlice};
use drover_systemd::journal::Item;
use drover_systemd::{StartResult, Systemd, UnitChangeReceiver, journal};
use std::time::{Duration, Instant};

#[tokio::main]
async fn main() -> Result<()> {
    let comm = std::fs::read_to_string("/proc/1/comm").unwrap_or_default();
    ensure!(comm.trim() == "systemd", "PID 1 is {}, not systemd", comm.trim());
    let names: BTreeSet<String> = std::env::args().skip(1).collect();
    let (systemd, changes) = Systemd::connect(Manager::System).await?;
    let version = systemd.version().await?;
    println!("systemd {version}; enforced: {:?}", drover_systemd::cgroup::enforced_controllers(None));
    let mut bench = Bench { systemd, changes, units: BTreeMap::new(), version: leading_number(&version), count: 0 };
    let mut failed = 0;
    for name in CHECKS {
        let is_selected = if names.is_empty() { !ONLY_IF_NAMED.contains(name) } else { names.contains(*name) };
        if !is_selected {
            continue;
        }
        let started_at = Instant::now();
        match tokio::time::timeout(Duration::from_secs(60), bench.check(name)).await {
            Ok(Ok(())) => println!("ok      {name} ({} ms)", started_at.elapsed().as_millis()),
            Ok(Err(error)) => {
                failed += 1;
                println!("FAILED  {name}: {error:#}");
            }
            Err(_) => {
                failed += 1;
                println!("FAILED  {name}: not finished after 60 s; units: {:#?}", bench.units);
            }
        }
    }
    ensure!(failed == 0, "{failed} checks failed");
    Ok(())
}

const CHECKS: &[&str] = &[
    "exit", "fail", "missing", "user", "chdir", "argv", "env", "signal", "stop", "grace", "runtime", "sandbox", "python",
    "root", "exists", "rejected", "manual", "usage", "loosened", "vanished", "logs", "clean", "many", "children", "reload",
    "reexec", "dbus", "cost",
];
const ONLY_IF_NAMED: &[&str] = &["reload", "reexec", "dbus", "cost"];

struct Bench {
    systemd: Systemd,
    changes: UnitChangeReceiver,
    units: BTreeMap<String, ObservedUnit>,
    version: u32,
    count: u32,
}

fn leading_number(text: &str) -> u32 {
    text.chars().take_while(char::is_ascii_digit).collect::<String>().parse().unwrap_or(0)
}

fn spec(program: Program) -> TaskSpec {
    TaskSpec {
        resources: Scalars { cpus_milli: 500, mem_bytes: 128 << 20, ..Scalars::default() },
        kill_grace: Millis(2000),
        ..TaskSpec::new(
            Workload::App { app: AppId::parse("/prove/it-all").expect("a valid id"), version: Timestamp(1) },
            program,
        )
    }
}

fn sh(line: &str) -> TaskSpec {
    spec(Program::Shell(line.into()))
}

fn argv(argv: &[&str]) -> TaskSpec {
    spec(Program::Argv(argv.iter().map(|arg| (*arg).to_owned()).collect()))
}

impl Bench {
    async fn check(&mut self, name: &str) -> Result<()> {
        match name {
            "exit" => {
                self.expect_result(&sh("exit 0"), TaskState::Finished, Reason::Normal, Some(Exit::Code(0))).await.map(drop)
            }
            "fail" => self
                .expect_result(&sh("sleep 0.3; exit 7"), TaskState::Failed, Reason::ExitCode, Some(Exit::Code(7)))
                .await
                .map(drop),
            "missing" => {
                self.expect_result(&argv(&["/no/such/program"]), TaskState::Failed, Reason::Exec, Some(Exit::Code(203)))
                    .await?;
                self.expect_result(&argv(&["no-such-program"]), TaskState::Failed, Reason::Exec, Some(Exit::Code(203)))
                    .await
                    .map(drop)
            }
            "user" => {
                let mut spec = sh("true");
                spec.user = Some("nosuchuser".into());
                self.expect_result(&spec, TaskState::Failed, Reason::Exec, Some(Exit::Code(217))).await.map(drop)
            }
            "chdir" => {
                let mut spec = sh("true");
                spec.properties.insert("WorkingDirectory".into(), "/no/such/directory".into());
                self.expect_result(&spec, TaskState::Failed, Reason::Exec, Some(Exit::Code(200))).await.map(drop)
            }
            "argv" => self.argv().await,
            "env" => self.env().await,
            "signal" => {
                for (signal, name) in [(15, "TERM"), (9, "KILL")] {
                    let id = self.start(&sh("sleep 1000")).await?;
                    self.wait_for(&id, |unit| unit.sub == "running").await?;
                    self.systemd.kill(&unit::unit_name(&id), signal).await?;
                    let (state, reason, exit) = self.result_of(&id, &sh(""), None).await?;
                    ensure!((state, reason) == (TaskState::Failed, Reason::Signal), "{name}: {state:?} {reason:?}");
                    ensure!(exit == Some(Exit::Signal(signal)), "{name}: {exit:?}");
                    self.unload(&id).await?;
                }
                Ok(())
            }
            "stop" => {
                let id = self.start(&sh("exec sleep 1000")).await?;
                self.wait_for(&id, |unit| unit.sub == "running").await?;
                let end = self.systemd.stop(&unit::unit_name(&id)).await?;
                ensure!(end == "done", "{end}");
                let (state, reason, exit) = self.result_of(&id, &sh(""), Some("requested")).await?;
                ensure!((state, reason) == (TaskState::Killed, Reason::KillRequested), "{state:?} {reason:?}");
                ensure!(exit == Some(Exit::Signal(15)), "{exit:?}");
                ensure!(self.systemd.observe(&unit::unit_name(&id)).await?.is_none(), "still loaded");
                Ok(())
            }
            "grace" => {
                let spec = sh("trap '' TERM; while :; do sleep 0.1; done");
                let id = self.start(&spec).await?;
                self.wait_for(&id, |unit| unit.sub == "running").await?;
                let started_at = Instant::now();
                self.systemd.stop(&unit::unit_name(&id)).await?;
                ensure!(started_at.elapsed() > Duration::from_millis(1800), "killed too early: {:?}", started_at.elapsed());
                let unit = self.wait_for(&id, ObservedUnit::has_exited).await?;
                let status = unit::status_of(&unit, &spec, Some("requested")).context("no status")?;
                ensure!(status.message.contains("did not exit within 2 s"), "{status:?}");
                self.unload(&id).await
            }
            "runtime" => {
                let mut spec = sh("exec sleep 1000");
                spec.run_time_max = Some(Millis(500));
                self.expect_result(&spec, TaskState::Failed, Reason::Timeout, Some(Exit::Signal(15))).await.map(drop)
            }
            "sandbox" => self.sandbox().await,
            "python" => self.python().await,
            "root" => {
                let mut spec = sh(
                    "test $(id -u) = 0 && ! touch /etc/x 2>/dev/null && ! mount -t tmpfs none /mnt 2>/dev/null && touch here",
                );
                spec.user = Some("root".into());
                self.expect_result(&spec, TaskState::Finished, Reason::Normal, Some(Exit::Code(0))).await.map(drop)
            }
            "exists" => {
                let id = self.start(&sh("exec sleep 1000")).await?;
                let again = self.systemd.start(&self.plan(&id, &sh("true"))?).await?;
                ensure!(again == StartResult::Exists, "{again:?}");
                self.unload(&id).await
            }
            "rejected" => {
                let id = TaskId::new("prove.rejected");
                let mut plan = self.plan(&id, &sh("true"))?;
                plan.properties.push(("NoSuchThing".into(), unit::PropertyValue::Bool(true)));
                let error = self.systemd.start(&plan).await.err().context("accepted")?;
                ensure!(error.start_error().is_some(), "{error:?}");
                println!("        {error}");
                Ok(())
            }
            "manual" => {
                let id = self.start(&sh("exec sleep 1000")).await?;
                self.wait_for(&id, |unit| unit.sub == "running").await?;
                run("systemctl", &["stop", &unit::unit_name(&id)])?;
                let (state, reason, exit) = self.result_of(&id, &sh(""), None).await?;
                ensure!((state, reason) == (TaskState::Killed, Reason::StoppedOnNode), "{state:?} {reason:?} {exit:?}");
                Ok(())
            }
            "usage" => {
                let id = self.start(&sh("i=0; while [ $i -lt 20000 ]; do i=$((i+1)); done; exit 3")).await?;
                self.wait_for(&id, ObservedUnit::has_exited).await?;
                let usage = self.systemd.usage(&unit::unit_name(&id)).await?;
                println!("        {usage:?}");
                self.unload(&id).await
            }
            "loosened" => self.loosened().await,
            "vanished" => self.vanished().await,
            "logs" => self.logs().await,
            "clean" => self.clean().await,
            "many" => self.many().await,
            "children" => {
                let id = self.start(&sh("(sleep 1000 &) ; exit 0")).await?;
                self.wait_for(&id, ObservedUnit::has_exited).await?;
                self.unload(&id).await?;
                let left = run("sh", &["-c", "pgrep -x sleep || true"])?;
                ensure!(left.trim().is_empty(), "child processes keep running: {left}");
                Ok(())
            }
            "reload" => self.survives(|| run("systemctl", &["daemon-reload"]), false).await,
            "reexec" => self.survives(|| run("systemctl", &["daemon-reexec"]), false).await,
            "dbus" => {
                let restart = "systemctl kill -s KILL dbus.service dbus-broker.service 2>/dev/null; true";
                self.survives(|| run("sh", &["-c", restart]), true).await
            }
            "cost" => self.cost().await,
            other => bail!("no check named {other}"),
        }
    }

    fn facts(&self) -> NodeFacts {
        NodeFacts { systemd: self.version, ..NodeFacts::example() }
    }

    fn plan(&self, id: &TaskId, spec: &TaskSpec) -> Result<UnitPlan> {
        unit::plan(id, spec, &self.facts(), &UnitsPerSlice::new()).map_err(|faults| anyhow::anyhow!("{faults:?}"))
    }

    async fn start(&mut self, spec: &TaskSpec) -> Result<TaskId> {
        self.count += 1;
        let id = TaskId::new(format!("prove.{}-{}", std::process::id(), self.count));
        drover_systemd::runtime::prepare(&self.facts())?;
        let plan = self.plan(&id, spec)?;
        let started = self.systemd.start(&plan).await?;
        ensure!(matches!(started, StartResult::Job(_)), "{started:?}");
        Ok(id)
    }

    /// Waits until a unit matches, only by means of signals.
    async fn wait_for(&mut self, id: &TaskId, matches: impl Fn(&ObservedUnit) -> bool) -> Result<ObservedUnit> {
        let name = unit::unit_name(id);
        loop {
            if let Some(unit) = self.units.get(&name).filter(|unit| matches(unit)) {
                return Ok(unit.clone());
            }
            let changes = self.changes.next().await;
            ensure!(!changes.is_disconnected, "disconnected");
            for (name, patch) in changes.units {
                let unit = self.units.entry(name.clone()).or_insert_with(|| ObservedUnit {
                    name,
                    is_loaded: true,
                    ..ObservedUnit::default()
                });
                patch.apply_to(unit);
            }
        }
    }

    async fn result_of(
        &mut self,
        id: &TaskId,
        spec: &TaskSpec,
        kill: Option<&str>,
    ) -> Result<(TaskState, Reason, Option<Exit>)> {
        let unit = self.wait_for(id, |unit| unit.has_exited() && unit.invocation.is_some()).await?;
        let status = unit::status_of(&unit, spec, kill).context("no status")?;
        Ok((status.state, status.reason, status.exit))
    }

    async fn unload(&mut self, id: &TaskId) -> Result<()> {
        let name = unit::unit_name(id);
        if let Some(unit) = self.systemd.observe(&name).await? {
            match unit.active {
                unit::ActiveState::Failed => self.systemd.reset_failed(&name).await?,
                _ => drop(self.systemd.stop(&name).await?),
            }
        }
        self.wait_for(id, |unit| !unit.is_loaded).await.map(drop)
    }

    async fn expect_result(&mut self, spec: &TaskSpec, state: TaskState, reason: Reason, exit: Option<Exit>) -> Result<TaskId> {
        let id = self.start(spec).await?;
        let found = self.result_of(&id, spec, None).await?;
        let unit = self.systemd.observe(&unit::unit_name(&id)).await?.context("the unit is unloaded too early")?;
        ensure!(found == (state, reason, exit), "{found:?}; {}; {unit:?}", self.journal_of(&id)?);
        ensure!(unit.task.as_ref() == Some(&id), "{unit:?}");
        ensure!(
            unit.slice == "drover-prove-it\\x2dall.slice" || unit.slice == "drover-apps-prove-it\\x2dall.slice",
            "{}",
            unit.slice
        );
        let by_signal = &self.units[&unit.name];
        ensure!(
            (by_signal.active, &by_signal.sub, &by_signal.result, by_signal.exec_main_status, &by_signal.invocation)
                == (unit.active, &unit.sub, &unit.result, unit.exec_main_status, &unit.invocation),
            "signals and properties differ: {by_signal:?} {unit:?}"
        );
        self.unload(&id).await?;
        Ok(id)
    }

    fn journal_of(&self, id: &TaskId) -> Result<String> {
        run("journalctl", &["-q", "--no-pager", "-o", "cat", "-u", &unit::unit_name(id)])
    }

    fn output_of(&self, id: &TaskId) -> Result<Vec<String>> {
        run("journalctl", &["--sync"])?;
        let mut lines = Vec::new();
        let query = journal::Query { any_of: vec![("DROVER_TASK".into(), id.to_string())], ..journal::Query::default() };
        journal::read(&query, |read| {
            if let Item::Entry(entry) = read
                && entry.pid != Some(1)
            {
                lines.push(entry.message);
            }
            true
        })?;
        Ok(lines)
    }

    async fn succeeds_printing(&mut self, spec: &TaskSpec, expect: &[&str]) -> Result<()> {
        let id = self.expect_result(spec, TaskState::Finished, Reason::Normal, Some(Exit::Code(0))).await?;
        let lines = self.output_of(&id)?;
        ensure!(lines == expect, "printed {lines:?}, not {expect:?}");
        Ok(())
    }

    async fn argv(&mut self) -> Result<()> {
        self.succeeds_printing(&argv(&["/bin/echo", "$HOME", "%n", "${X}", "a  b"]), &["$HOME %n ${X} a  b"]).await?;
        self.succeeds_printing(&argv(&["echo", "bare"]), &["bare"]).await?;
        self.succeeds_printing(
            &sh("echo \"$MESOS_SANDBOX\" | grep -c '^/var/lib/drover/prove'; echo %n '$x'"),
            &["1", "%n $x"],
        )
        .await?;
        let mut with_path = argv(&["echo", "x"]);
        with_path.env.extend([("PATH".into(), "/bin".into())]);
        self.succeeds_printing(&with_path, &["x"]).await
    }

    async fn env(&mut self) -> Result<()> {
        // Without a shell, because dash removes variables whose names are not valid in a shell.
        let mut spec = argv(&["printenv", "A", "B", "PORT_HTTP-API"]);
        spec.env = [("A", "%n $HOME \"q\" 'x' \\n"), ("B", "one\ntwo\t."), ("PORT_HTTP-API", "31000")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        self.succeeds_printing(&spec, &["%n $HOME \"q\" 'x' \\n", "one", "two\t.", "31000"]).await
    }

    async fn vanished(&mut self) -> Result<()> {
        for (line, expect) in [
            ("exec sleep 1000", JournalResult::Stopped),
            ("exit 9", JournalResult::Failed { result: "exit-code".into(), code: 1, status: 9, during_start: false }),
        ] {
            let id = self.start(&sh(line)).await?;
            let name = unit::unit_name(&id);
            let unit =
                self.wait_for(&id, |unit| unit.invocation.is_some() && (unit.sub == "running" || unit.has_exited())).await?;
            if line == "exit 9" {
                self.wait_for(&id, ObservedUnit::has_exited).await?;
            }
            self.unload(&id).await?;
            let invocation = unit.invocation.clone();
            let found = tokio::task::spawn_blocking(move || {
                journal::unit_result(&name, invocation.as_deref(), Manager::System, Duration::from_secs(3))
            })
            .await??;
            ensure!(found == expect, "{line}: {found:?}");
        }
        Ok(())
    }

    async fn logs(&mut self) -> Result<()> {
        let id =
            self.start(&sh("for i in 1 2 3 4 5; do echo line $i; sleep 0.1; done; echo '<3>bad' >&2; exec sleep 1000")).await?;
        let query =
            journal::Query { any_of: vec![("DROVER_TASK".into(), id.to_string())], follow: true, ..journal::Query::default() };
        let started_at = Instant::now();
        let lines = tokio::task::spawn_blocking(move || {
            let mut lines = Vec::new();
            journal::read(&query, |read| {
                if let Item::Entry(entry) = read
                    && entry.pid != Some(1)
                {
                    lines.push((entry.priority, entry.message, entry.app));
                }
                lines.len() < 6 && started_at.elapsed() < Duration::from_secs(10)
            })
            .map(|()| lines)
        })
        .await??;
        let app = Some("/prove/it-all".to_owned());
        ensure!(lines.first() == Some(&(6, "line 1".into(), app.clone())), "{lines:?}");
        ensure!(lines.last() == Some(&(3, "bad".into(), app)), "{lines:?}");
        for (count, expect) in [(Some(2), vec!["line 5", "bad"]), (Some(0), vec![]), (Some(1), vec!["bad"])] {
            let query = journal::Query {
                any_of: vec![("DROVER_TASK".into(), id.to_string())],
                lines: count,
                ..journal::Query::default()
            };
            let mut found = Vec::new();
            journal::read(&query, |read| {
                if let Item::Entry(entry) = read {
                    found.push(entry.message);
                }
                true
            })?;
            ensure!(found == expect, "{count:?}: {found:?}");
        }
        // Follow a task that has no output yet.
        let quiet = self.start(&sh("sleep 0.5; echo at last; exec sleep 1000")).await?;
        for start in [None, Some(0), Some(10)] {
            let query = journal::Query {
                any_of: vec![("DROVER_TASK".into(), quiet.to_string())],
                follow: true,
                lines: start,
                ..journal::Query::default()
            };
            if start == Some(0) {
                // The line already exists and would not be sent.
                continue;
            }
            let found = tokio::task::spawn_blocking(move || {
                let mut found = Vec::new();
                let started_at = Instant::now();
                journal::read(&query, |read| {
                    if let Item::Entry(entry) = read {
                        found.push(entry.message);
                    }
                    found.last().is_none_or(|message| message != "at last") && started_at.elapsed() < Duration::from_secs(5)
                })
                .map(|()| found)
            })
            .await??;
            ensure!(found.last().map(String::as_str) == Some("at last"), "{start:?}: {found:?}");
        }
        self.unload(&quiet).await?;
        self.unload(&id).await
    }

    async fn clean(&mut self) -> Result<()> {
        let mut as_root = sh("echo x > file");
        as_root.user = Some("root".into());
        let one = self
            .expect_result(&sh("mkdir d; echo x > d/file"), TaskState::Finished, Reason::Normal, Some(Exit::Code(0)))
            .await?;
        let other = self.expect_result(&as_root, TaskState::Finished, Reason::Normal, Some(Exit::Code(0))).await?;
        let directories = vec![unit::sandbox_directory(&one), unit::sandbox_directory(&other)];
        let paths: Vec<String> =
            directories.iter().flat_map(|path| [format!("/var/lib/{path}"), format!("/var/lib/private/{}", path)]).collect();
        let count_existing = || paths.iter().filter(|path| std::fs::symlink_metadata(path).is_ok()).count();
        ensure!(count_existing() == 3, "{paths:?}");
        self.systemd.remove_state_directories("drover-sweep.service", "drover.slice", directories).await?;
        let deadline = Instant::now() + Duration::from_secs(5);
        while count_existing() > 0 {
            ensure!(Instant::now() < deadline, "left: {}", run("ls", &["-laR", "/var/lib/drover", "/var/lib/private/drover"])?);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        while !self.systemd.list(&["drover-sweep*"]).await?.is_empty() {
            ensure!(
                Instant::now() < deadline,
                "the cleaning unit is still loaded: {:?}",
                self.systemd.list(&["drover-sweep*"]).await?
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    async fn many(&mut self) -> Result<()> {
        const MANY: usize = 100;
        let started_at = Instant::now();
        let mut starts = tokio::task::JoinSet::new();
        let gate = std::sync::Arc::new(tokio::sync::Semaphore::new(8));
        let mut ids = Vec::new();
        for _ in 0..MANY {
            self.count += 1;
            let id = TaskId::new(format!("prove.{}-{}", std::process::id(), self.count));
            let (plan, systemd, gate) = (self.plan(&id, &sh("exec sleep 1000"))?, self.systemd.clone(), gate.clone());
            ids.push(id);
            starts.spawn(async move {
                let _permit = gate.acquire_owned().await;
                systemd.start(&plan).await
            });
        }
        while let Some(started) = starts.join_next().await {
            ensure!(started?? == StartResult::Job("done".into()), "not started");
        }
        let duration = started_at.elapsed();
        println!("        {MANY} starts in {duration:?}: {:.0}/s", MANY as f64 / duration.as_secs_f64());
        for id in &ids {
            self.wait_for(id, |unit| unit.sub == "running" && unit.invocation.is_some()).await?;
        }
        let mut stops = tokio::task::JoinSet::new();
        for id in &ids {
            let (systemd, name) = (self.systemd.clone(), unit::unit_name(id));
            stops.spawn(async move { systemd.stop(&name).await });
        }
        while let Some(stopped) = stops.join_next().await {
            ensure!(stopped?? == "done", "not stopped");
        }
        for id in &ids {
            self.wait_for(id, |unit| !unit.is_loaded).await?;
        }
        Ok(())
    }

    /// Checks that a running and a terminated unit are unchanged after a disturbance, and that changes are still received.
    async fn survives(&mut self, disturb: impl FnOnce() -> Result<String>, bus_breaks: bool) -> Result<()> {
        let running = self.start(&sh("exec sleep 1000")).await?;
        let terminated = self.start(&sh("exit 5")).await?;
        self.wait_for(&running, |unit| unit.sub == "running").await?;
        self.wait_for(&terminated, ObservedUnit::has_exited).await?;
        let names = [unit::unit_name(&running), unit::unit_name(&terminated)];
        let started_at = self.systemd.manager_started_at().await?;
        let mut before = Vec::new();
        for name in &names {
            before.push(self.systemd.observe(name).await?.context("not loaded")?);
        }
        disturb()?;
        if bus_breaks {
            while !self.changes.next().await.is_disconnected {}
            let deadline = Instant::now() + Duration::from_secs(30);
            (self.systemd, self.changes) = loop {
                match Systemd::connect(Manager::System).await {
                    Ok(connected) => break connected,
                    Err(error) => ensure!(Instant::now() < deadline, "{error:?}"),
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            };
        } else {
            while !self.changes.next().await.must_relist {}
        }
        ensure!(self.systemd.manager_started_at().await? == started_at, "the start time of the manager has changed");
        for (name, before) in names.iter().zip(&before) {
            let mut after = self.systemd.observe(name).await?.context("no longer loaded")?;
            after.usage = before.usage;
            ensure!(&after == before, "{after:?} {before:?}");
        }
        self.unload(&running).await?;
        self.unload(&terminated).await?;
        self.expect_result(&sh("exit 0"), TaskState::Finished, Reason::Normal, Some(Exit::Code(0))).await.map(drop)
    }
}

fn run(program: &str, args: &[&str]) -> Result<String> {
    let output = std::process::Command::new(program).args(args).output().with_context(|| program.to_owned())?;
    ensure!(output.status.success(), "{program} {args:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
