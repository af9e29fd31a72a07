//! `droverd lease`: the programs of the [unit of a write lease](drover_core::node::unit::plan_lease). Only the agent starts it.

use drover_agent::{Manager, lease_left_and_over};
use drover_core::node::unit::ActiveState;
use drover_systemd::{Error, Systemd};
use drover_transport::client::error_chain;
use nix::sys::signal::Signal;
use sd_notify::NotifyState;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// How often the end of the lease is read. A sleep does not count the time of a suspend, but the lease does.
const READ_INTERVAL: Duration = Duration::from_millis(500);

/// The watchdog is so much later than the end, so that it only fires if this process hangs.
const WATCHDOG_DELAY: Duration = Duration::from_secs(1);

/// How often the units of an ended lease are examined.
const KILL_INTERVAL: Duration = Duration::from_millis(200);

/// Options on the command line.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// The file with the end of the lease.
    file: PathBuf,
    /// The lease has ended: wait for the units that are bound to this one, and kill them after the grace period.
    #[arg(long)]
    ended: Option<String>,
    /// That period, from the end of the lease.
    #[arg(long, default_value_t = 0)]
    grace_ms: u64,
    /// The units are those of the user's service manager.
    #[arg(long)]
    user: bool,
}

/// Without `--ended`, it runs until the lease ends.
pub fn main(Options { file, ended, grace_ms, user }: Options) -> ExitCode {
    let result = match ended {
        None => hold(&file),
        Some(unit) => {
            let over = lease_left_and_over(&file).map_or(Duration::ZERO, |(_, over)| over);
            let kill_at = Instant::now() + Duration::from_millis(grace_ms).saturating_sub(over);
            let manager = if user { Manager::User } else { Manager::System };
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.map(|runtime| runtime.block_on(end(&unit, kill_at, manager)))
        }
    };
    result.inspect_err(|error| eprintln!("{error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// A lease that has ended is never ready, so no unit that is bound to it starts.
fn hold(file: &Path) -> std::io::Result<()> {
    let mut is_ready = false;
    while let Some((left, _)) = lease_left_and_over(file) {
        if left.is_zero() {
            eprintln!("no leader has renewed the lease in time, so its task stops");
            break;
        }
        // Each message replaces the one before, and so corrects one that systemd has received late.
        let watchdog = format!("WATCHDOG_USEC={}", (left + WATCHDOG_DELAY).as_micros());
        if let Err(error) = sd_notify::notify(false, &[NotifyState::Custom(&watchdog)]) {
            eprintln!("cannot notify systemd, which keeps the former end of the lease: {error}");
        }
        if !std::mem::replace(&mut is_ready, true) {
            sd_notify::notify(false, &[NotifyState::Ready])?;
        }
        std::thread::sleep(left.min(READ_INTERVAL));
    }
    Ok(())
}

/// Tries until it succeeds, or until systemd's timeout stops it.
async fn end(unit: &str, kill_at: Instant, manager: Manager) {
    while let Err(error) = wait_or_kill(unit, kill_at, manager).await {
        eprintln!("cannot examine the units of the lease, trying again: {}", error_chain(&error));
        tokio::time::sleep(KILL_INTERVAL).await;
    }
}

/// systemd's own stop has no bound: a program can extend its timeout, sidecars stop one after the other, and a frozen unit does not stop.
async fn wait_or_kill(unit: &str, kill_at: Instant, manager: Manager) -> Result<(), Error> {
    let (systemd, _changes) = Systemd::connect(manager).await?;
    loop {
        let mut have_stopped = true;
        for bound in systemd.bound_to(unit).await? {
            let state = systemd.observe(&bound).await?;
            if state.is_none_or(|state| matches!(state.active, ActiveState::Inactive | ActiveState::Failed)) {
                continue;
            }
            have_stopped = false;
            if Instant::now() >= kill_at
                && let Err(error) = systemd.kill(&bound, Signal::SIGKILL as i32).await
            {
                eprintln!("cannot kill {bound}, trying again: {}", error_chain(&error));
            }
        }
        if have_stopped {
            return Ok(());
        }
        tokio::time::sleep(KILL_INTERVAL).await;
    }
}
