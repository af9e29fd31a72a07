//! Gives a command in a system the environment of a login of root: that of `drover exec`, of a health check or of a backup.
//!
//! NixOS keeps that environment in a shell script, so a shell in the system reads it, and then becomes the command. The task's own
//! variables take precedence, and never appear in a command line.

use super::crun::JOURNAL;
use serde_json::Value;
use std::path::Path;

/// It exists when the activation has finished.
const ENVIRONMENT: &str = "/run/current-system/etc/set-environment";

/// The shell of root on NixOS.
const BASH: &str = "sw/bin/bash";

/// The `PATH` of a system's first process, and of commands until the system has a better one.
pub(super) fn default_path(system: &str) -> String {
    format!("/run/current-system/sw/bin:{system}/sw/bin")
}

/// The store path of the system in the container with this directory and this first process. `None`: it has an image.
pub(super) fn system_in(directory: &Path, process: &Value) -> Option<String> {
    process["args"][0].as_str()?.strip_suffix("/init").filter(|_| directory.join(JOURNAL).exists()).map(str::to_owned)
}

/// Makes `process`, a copy of the container's first process in crun's format, run `command`. With an image it keeps its variables.
pub(super) fn set_command(process: &mut Value, directory: &Path, command: &[&str]) {
    match system_in(directory, process) {
        Some(system) => run_as_login(process, &system, command),
        None => process["args"] = command.into(),
    }
}

fn run_as_login(process: &mut Value, system: &str, command: &[&str]) {
    let (path, sh) = (default_path(system), format!("{system}/sw/bin/sh"));
    let shell = if Path::new(system).join(BASH).exists() { format!("/run/current-system/{BASH}") } else { "/bin/sh".into() };
    let mut env: Vec<String> =
        process["env"].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect();
    for (name, value) in [("USER=", "root"), ("LOGNAME=", "root"), ("SHELL=", &shell)] {
        if !env.iter().any(|variable| variable.starts_with(name)) {
            env.push(format!("{name}{value}"));
        }
    }
    let script = script(ENVIRONMENT);
    let mut start = Vec::new();
    // A system need not have a shell.
    if Path::new(&sh).exists() {
        env.retain(|variable| variable.strip_prefix("PATH=") != Some(&path));
        start = vec![&sh, "-c", &script, "drover", &path];
    }
    process["args"] = [&start, command].concat().into();
    process["env"] = env.into();
}

/// Its arguments are the default `PATH` and the command. The input and the output belong to the command, and may be an archive.
fn script(environment: &str) -> String {
    format!(
        r#"set -- "$(export -p)" "$@"; export PATH="$2" LANG=C.UTF-8
if [ -r {environment} ]; then . {environment} < /dev/null >&2; fi
eval "$1"; shift 2; exec "$@""#
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::process::Command;

    #[test]
    fn the_task_overrides_the_system_which_overrides_the_defaults() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("set-environment");
        let seen = || {
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", &script(file.to_str().unwrap()), "drover", "/default"]);
            shell.args(["/bin/sh", "-c", r#"printf %s "$PATH|$LANG|$EDITOR|$0""#, "a  $b"]);
            String::from_utf8(shell.env_clear().env("EDITOR", "'own'\n$x").output().unwrap().stdout).unwrap()
        };
        assert_eq!(seen(), "/default|C.UTF-8|'own'\n$x|a  $b");
        std::fs::write(&file, "echo noise; export PATH=/login LANG=de_DE.UTF-8 EDITOR=nano").unwrap();
        assert_eq!(seen(), "/login|de_DE.UTF-8|'own'\n$x|a  $b");
    }

    #[test]
    fn without_a_shell_the_command_runs_directly() {
        let mut process = json!({ "env": ["PATH=/a", "USER=own"] });
        run_as_login(&mut process, "/nonexistent", &["id"]);
        assert_eq!(process, json!({ "args": ["id"], "env": ["PATH=/a", "USER=own", "LOGNAME=root", "SHELL=/bin/sh"] }));
    }
}
