//! `--edge`: makes this machine an edge. That is a role of the machine, so it is in its configuration file.

use crate::context::CommandContext;
use crate::definitions::documents::Format;
use crate::exit::{Exit, Failure};
use crate::retry::{AttemptError, retry};
use crate::setup::defaults::{CONFIG_FILE, DATA_DIR};
use crate::setup::machine::MachineArgs;
use crate::setup::service::{Service, is_nixos, systemctl};
use drover_api::routes;
use drover_pki::Role;
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

/// The program in `droverd-haproxy.service`.
pub(super) const HAPROXY: &str = "/usr/sbin/haproxy";

/// How long an edge may take to serve, after its agent has joined.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Checks that this machine can become an edge. Changes nothing.
pub(crate) fn check(machine: &MachineArgs) -> Result<(), Failure> {
    let cannot = |why: &str| Failure::new(Exit::Failed, "this machine cannot be an edge, and nothing was changed").because(why);
    if machine.data_dir != Path::new(DATA_DIR) {
        return Err(Failure::new(
            Exit::Usage,
            format!("--edge writes {CONFIG_FILE}, which is only for the default --data-dir"),
        )
        .remedy("leave out --edge, and add [edge] to your own configuration file"));
    }
    match (is_nixos(), has_table(Path::new(CONFIG_FILE))?) {
        (true, true) => Ok(()),
        (true, false) => Err(cannot("on NixOS, the system's configuration has the roles")
            .remedy("set services.drover.edge.enable; then nixos-rebuild switch")),
        (false, _) if Path::new(HAPROXY).exists() => Ok(()),
        (false, _) => Err(cannot(&format!("an edge needs HAProxy 2.6 or newer, and there is no {HAPROXY}"))
            .remedy("apt install haproxy   # then run the same command again")),
    }
}

/// Adds `[edge]` to the configuration, unless it is there. An agent that is running is restarted for it; its tasks keep running.
pub(crate) async fn configure(context: &CommandContext, machine: &MachineArgs) -> Result<(), Failure> {
    if !add_table(Path::new(CONFIG_FILE))? {
        return Ok(());
    }
    context.screen.notice(&format!("added [edge] to {CONFIG_FILE}"));
    if !machine.no_start {
        // If that fails, so does the start that follows, with the reason.
        systemctl(&["try-restart", &Service::new(Role::Agent).unit]).await.ok();
    }
    Ok(())
}

/// Waits until the edge on this master is admitted, and HAProxy runs.
pub(crate) async fn wait_until_serving(context: &CommandContext, name: &str) -> Result<(), Failure> {
    let started = std::time::Instant::now();
    let attempt = async || loop {
        let list =
            context.client.read(routes::ListEdges::at()).await.map_err(|failure| AttemptError::Temporary(vec![failure]))?;
        let (why, remedy) = match list.edges.iter().find(|edge| edge.host == name) {
            Some(edge) if edge.is_current && !edge.is_down => return Ok(()),
            Some(edge) => (
                edge.error.as_deref().unwrap_or("HAProxy has not started"),
                "journalctl -e -u droverd-agent -u droverd-haproxy".to_owned(),
            ),
            None => ("it is not admitted", format!("drover proxy admit {name}")),
        };
        // The usual delay is not worth a message.
        if started.elapsed() > START_TIMEOUT / 3 {
            let failure = Failure::new(Exit::TimedOut, format!("{name} is in the cluster, but does not serve as an edge"));
            return Err(AttemptError::Temporary(vec![failure.because(why).remedy(remedy)]));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    };
    retry(&context.screen, Some(START_TIMEOUT), attempt).await?;
    context.screen.notice(&format!("{name} is an admitted edge"));
    Ok(())
}

fn has_table(file: &Path) -> Result<bool, Failure> {
    let unusable = |why: String| {
        Failure::new(Exit::Usage, format!("{} cannot be read", file.display()))
            .because(why)
            .remedy("droverd --check-config   # as root")
    };
    match drover_api::encoding::read_file(file) {
        Ok(text) => Ok(Format::Toml.parse(&text).map_err(unusable)?.iter().any(|config| config.get("edge").is_some())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(unusable(error.to_string())),
    }
}

/// Returns whether the file has changed. It is only appended to, so it keeps its comments, its owner and its mode.
fn add_table(file: &Path) -> Result<bool, Failure> {
    if has_table(file)? {
        return Ok(false);
    }
    let append = || {
        // The master runs as another user, whatever the umask is.
        if let Some(directory) = file.parent().filter(|directory| !directory.exists()) {
            fs::create_dir_all(directory).and_then(|()| fs::set_permissions(directory, fs::Permissions::from_mode(0o755)))?;
        }
        let is_new = !file.exists();
        let mut opened = File::options().append(true).create(true).open(file)?;
        if is_new {
            opened.set_permissions(fs::Permissions::from_mode(0o644))?;
        }
        opened.write_all(if is_new { "[edge]\n" } else { "\n[edge]\n" }.as_bytes()).and_then(|()| opened.sync_all())
    };
    append()
        .map(|()| true)
        .map_err(|error| Failure::new(Exit::Failed, format!("{} cannot be written", file.display())).caused_by(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_added_once_and_the_rest_of_the_file_stays() {
        for (before, after) in [
            (None, Some("[edge]\n")),
            (Some("# ours\n[agent]\nexec = false"), Some("# ours\n[agent]\nexec = false\n[edge]\n")),
            (Some("edge.http_port = 81\n"), Some("edge.http_port = 81\n")),
            (Some("[agent"), None),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let file = directory.path().join("drover.toml");
            before.iter().for_each(|text| fs::write(&file, text).unwrap());
            assert_eq!(add_table(&file).and_then(|_| add_table(&file)).ok(), after.map(|_| false));
            assert_eq!(fs::read_to_string(&file).ok().as_deref(), after.or(before));
        }
    }
}
