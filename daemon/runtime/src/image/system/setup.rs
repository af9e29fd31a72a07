//! What a system finds when it boots: an almost empty root, the store, and drover's settings for its systemd in `/run`.

use super::journal::OPTIONS;
use crate::image::crun::{JOURNAL, NONE};
use crate::image::files::give;
use crate::image::login::default_path;
use crate::image::oci::Bundle;
use crate::image::volumes::OpenVolume;
use anyhow::ensure;
use drover_agent::NodeImages;
use drover_core::model::tasks::container::{HostVolume, RunOptions};
use drover_core::model::tasks::system::{STATE_DIRECTORY, is_variable_name};
use drover_core::model::volumes::volume::INSTANCE_VARIABLE;
use drover_core::node::unit::{ContainerPlan, container_directory, container_name};
use drover_images::{Config, Digest, Image};
use itertools::Itertools;
use nix::mount::{MsFlags, mount};
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

/// The sandboxes of services need the first. With the second, journald finds out who has written a line.
const CAPABILITIES: [&str; 3] = ["CAP_SYS_ADMIN", "CAP_SYS_PTRACE", "CAP_IPC_OWNER"];

/// Only the task's memory limits `/dev/shm`, as on a machine.
const SHM_BYTES: u64 = 1 << 36;

/// Files below `/run/systemd` that are the same for all systems.
const SETTINGS: [(&str, &str); 3] = [
    // A container cannot make user namespaces.
    ("system/service.d/zz-drover.conf", "[Service]\nPrivateUsers=no\n"),
    // Its mounts are locked, so a shutdown must not try to remove them.
    ("system/mount.d/zz-drover.conf", "[Unit]\nDefaultDependencies=no\n"),
    // This journal only buffers the lines for that of the node, and counts as memory. A limit of its own would drop lines without a gap.
    (
        "journald.conf.d/zz-drover.conf",
        "[Journal]\nStorage=volatile\nRuntimeMaxUse=16M\nRuntimeMaxFileSize=1M\nRateLimitIntervalSec=0\n",
    ),
];

/// Makes the image in which the system of a task boots, and gives `options` what it needs.
pub(in crate::image) fn image(node: &NodeImages, plan: &ContainerPlan, options: &mut RunOptions) -> anyhow::Result<Image> {
    ensure!(plan.image.arguments.is_empty(), "a system runs no command; use `drover exec`");
    options.capabilities.extend(CAPABILITIES.map(str::to_owned));
    options.shm_bytes = SHM_BYTES;
    let (system, root) = (&plan.image.source.reference, container_directory(&container_name(&plan.task)).join("root"));
    write(&root.join("etc/machine-id"), &format!("{}\n", machine_id(plan)), 0o444)?;
    for (name, mode) in [("root", 0o700), ("tmp", 0o1777), ("var", 0o755)] {
        fs::create_dir_all(root.join(name))?;
        fs::set_permissions(root.join(name), Permissions::from_mode(mode))?;
    }
    give(&root, (node.settings.id_base, node.settings.id_base))?;
    let path = format!("PATH={}", default_path(system));
    let config = Config {
        entrypoint: vec![format!("{system}/init")],
        env: vec!["container=other".to_owned(), "HOME=/root".to_owned(), path],
        // Without any volume it is meant to have no state.
        volumes: plan.volumes.iter().filter(|volume| volume.is_own).take(1).map(|_| STATE_DIRECTORY.to_owned()).collect(),
        ..Config::default()
    };
    Ok(Image { digest: Digest::of(system.as_bytes()), root, size: 0, config, files_of_nobody: 0, setuid_programs: Vec::new() })
}

/// Mounts the store and the system's `/run` below `mounts`, and returns them as volumes.
pub(in crate::image) fn mounts(bundle: &Bundle<'_>, mounts: &str) -> anyhow::Result<[HostVolume; 3]> {
    let [store, run, pipe] = ["store", "run", JOURNAL].map(|name| format!("{mounts}/{name}"));
    // Its ids are not mapped, so the system owns nothing in it.
    OpenVolume::open(Path::new("/nix/store"), Path::new(""), false, &[])?.mount(Path::new(&store), false, false)?;
    fs::create_dir(&run)?;
    mount(Some("tmpfs"), run.as_str(), Some("tmpfs"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV, Some("mode=755"))?;
    let systemd = Path::new(&run).join("systemd");
    SETTINGS.iter().try_for_each(|(name, text)| write(&systemd.join(name), text, 0o644))?;
    write(&systemd.join("system.conf.d/zz-drover.conf"), &environment(bundle.plan), 0o600)?;
    for (name, text, targets) in units(bundle.plan) {
        write(&systemd.join("system").join(name), &text, 0o644)?;
        for wanted in targets.iter().map(|target| systemd.join(format!("system/{target}.target.wants"))) {
            fs::create_dir_all(&wanted)?;
            symlink(format!("../{name}"), wanted.join(name))?;
        }
    }
    give(Path::new(&run), bundle.owner())?;
    let fifo = container_directory(&container_name(&bundle.plan.task)).join(JOURNAL);
    mkfifo(&fifo, Mode::S_IRUSR | Mode::S_IWUSR)?;
    give(&fifo, bundle.owner())?;
    fs::write(&pipe, "")?;
    mount(Some(&fifo), pipe.as_str(), NONE, MsFlags::MS_BIND, NONE)?;
    let all = [("/nix/store", store, false), ("/run", run, true), ("/run/drover/journal", pipe, true)];
    Ok(all.map(|(inside, host_path, is_writable)| HostVolume { container_path: inside.to_owned(), host_path, is_writable }))
}

/// The same for all tasks of an instance with volumes. Without these, nothing can remember it.
fn machine_id(plan: &ContainerPlan) -> String {
    let workload = ["MARATHON_APP_ID", "CHRONOS_JOB_NAME"].iter().find_map(|name| plan.env.get(*name));
    let seed = match workload.zip(plan.env.get(INSTANCE_VARIABLE)) {
        Some((workload, instance)) => format!("{workload} {instance}"),
        None => plan.task.to_string(),
    };
    format!("{:.32}", Digest::of(seed.as_bytes()).hex())
}

/// Gives all services the task's variables. systemd would log one whose name it rejects, with its value.
fn environment(plan: &ContainerPlan) -> String {
    let valid = plan.env.iter().filter(|(name, _)| is_variable_name(name));
    let lines = valid.map(|(name, value)| format!("DefaultEnvironment={}\n", quote(&format!("{name}={value}"))));
    std::iter::once("[Manager]\n".to_owned()).chain(lines).collect()
}

/// drover's own services in the system, each with its text and the targets that want it. They start before all others, and stop after them.
fn units(plan: &ContainerPlan) -> Vec<(&'static str, String, &'static [&'static str])> {
    let head = "DefaultDependencies=no\nBefore=sysinit.target shutdown.target\nConflicts=shutdown.target";
    let system = &plan.image.source.reference;
    let journalctl = format!("{system}/systemd/bin/journalctl");
    let read = format!("{journalctl} {}", OPTIONS.join(" "));
    // journald announces new lines with a delay, so the last ones are read again at the end.
    let forward = format!(
        "[Unit]\nDescription=Log of the task\n{head}\nAfter=systemd-journald.service\nIgnoreOnIsolate=yes\nStartLimitIntervalSec=0\n\
         [Service]\nExecStart={read} --follow --lines=all\nExecStopPost=-{journalctl} --sync\nExecStopPost=-{read} --lines=2000\n\
         StandardOutput=file:/run/drover/journal\nStandardError=journal\nRestart=always\nRestartSec=1\n"
    );
    let mut all = vec![("drover-journal.service", forward, &["sysinit"][..])];
    let owned = plan.files.iter().filter_map(|file| Some((file.owner.as_ref()?, &file.path)));
    let changes =
        owned.map(|(owner, path)| format!("ExecStart=:{system}/sw/bin/chown -- {} {}\n", quote(owner), quote(path))).join("");
    if !changes.is_empty() {
        let text = format!(
            "[Unit]\nDescription=Owners of the task's files\n{head}\nAfter=systemd-sysusers.service systemd-journald.socket\n\
             [Service]\nType=oneshot\nRemainAfterExit=yes\n{changes}"
        );
        // Through the second target, its failure is that of the task.
        all.push(("drover-files.service", text, &["sysinit", "multi-user"]));
    }
    all
}

/// One word in a file of systemd (systemd.syntax(7)).
fn quote(text: &str) -> String {
    let escape = |c: char| match c {
        '%' => "%%".to_owned(),
        '"' | '\\' | '\0'..' ' | '\x7f' => format!("\\x{:02x}", u32::from(c)),
        _ => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).join(""))
}

fn write(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, "")?;
    fs::set_permissions(path, Permissions::from_mode(mode))?;
    fs::write(path, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn plan(task: &str, env: Value) -> ContainerPlan {
        let image = json!({ "source": { "reference": "/s" }, "arguments": [], "replaces_entrypoint": false });
        serde_json::from_value(json!({ "task": task, "image": image, "env": env })).unwrap()
    }

    #[test]
    fn a_variable_stays_one_word_of_one_line() {
        let text = environment(&plan("a.1", json!({ "A": "é \"%n\\\n[Unit]", "a-b": "secret", "1A": "secret" })));
        assert_eq!(text, "[Manager]\nDefaultEnvironment=\"A=é \\x22%%n\\x5c\\x0a[Unit]\"\n");
    }

    #[test]
    fn only_the_tasks_of_one_numbered_instance_share_a_machine_id() {
        let id =
            |task, app, number: &str| machine_id(&plan(task, json!({ "MARATHON_APP_ID": app, "DROVER_INSTANCE": number })));
        let stateless = |task| machine_id(&plan(task, json!({ "MARATHON_APP_ID": "/a" })));
        assert_eq!(id("a.1", "/a", "0"), id("a.2", "/a", "0"));
        let all = [id("a.1", "/a", "0"), id("a.1", "/a", "1"), id("a.1", "/b", "0"), stateless("a.1"), stateless("a.2")];
        assert!(all.iter().all_unique() && all.iter().all(|id| id.len() == 32), "{all:?}");
    }
}
