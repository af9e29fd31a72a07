//! Starts the container of a task inside the task's unit.
//!
//! ```text
//! mount the layer and the volumes ─▶ crun create ─▶ connect ─▶ MAINPID=, READY=1 ─▶ crun start ─▶ this process becomes cat(1)
//! ```
//!
//! After `crun create` the container's first process is a child of PID 1, and waits. It is the unit's main process before it
//! executes the program, so systemd sees every exit. The mounts are in a namespace of this process, and end with the unit.
//!
//! The container writes to a pipe, which cat copies to the journal. It cannot have the journal's socket itself: many images
//! open `/dev/stdout`, and a socket cannot be opened. With `tty`, cat reads the container's terminal instead, to which nobody writes.
//!
//! For a [`system`], this process stays the main process instead.

use super::bridge;
use super::contents;
use super::crun::{ID, NONE, crun, keep_mounts_private};
use super::files::{give, read_json};
use super::held_network;
use super::listening;
use super::names::NodeNames;
use super::oci::{self, Bundle, MountedVolume};
use super::own_volumes;
use super::rescue;
use super::system;
use super::volumes::OpenVolume;
use super::warnings::{as_status_text, mounts, warnings};
use crate::volume::{host_name, quota};
use anyhow::{Context, bail, ensure};
use drover_agent::{DIGEST_FILE, Execution, NodeImages};
use drover_core::model::apps::sidecar::{Mount, StepKind};
use drover_core::model::tasks::container::{HostVolume, ITEMS_MAX, Network};
use drover_core::model::tasks::sandbox::SERVICES;
use drover_core::node::unit::{
    ContainerPlan, EXIT_NOT_STARTED, container_directory, container_name, sandbox_directory, uncovered_volumes,
};
use drover_images::{Image, Settings, Store};
use drover_systemd::main_process;
use nix::mount::{MsFlags, mount};
use nix::sys::stat::{Mode, fchmod};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use std::fs::{self, DirBuilder};
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown, lchown, symlink};
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

/// Where the root, the sandbox and the volumes of a container are mounted for crun, which reaches them with the rights of the
/// container. Outside the namespace of that container the directory is empty.
const MOUNTS: &str = "/run/drover-container";

/// The socket in its directory to which crun sends the terminal of a container.
const CONSOLE: &str = "console";

/// What a unit has made.
enum Created {
    /// The runtime directory of the new container, its first process, and the command that copies its output.
    Container(PathBuf, u32, Box<Command>),
    /// A system that waits for its start.
    System(Box<system::NewSystem>),
    /// The volumes of an instance are ready for its steps.
    Volumes,
    /// The network namespace of an instance.
    Network(fs::File),
}

/// Starts the container that the file `plan` describes. Only returns if it fails, or was only to prepare volumes.
pub(super) fn run(node: &NodeImages, plan: &Path) -> anyhow::Result<ExitCode> {
    let plan = read_json::<ContainerPlan>(plan);
    if let Ok(plan @ ContainerPlan { service: Some(service), .. }) = &plan
        && let Some(instance) = &service.instance
    {
        return system::run_in_instance(node, plan, instance, &service.unit);
    }
    let (directory, pid, mut cat) = match plan.and_then(|plan| create(node, plan)) {
        Ok(Created::Container(directory, pid, cat)) => (directory, pid, cat),
        Ok(Created::System(system)) => return system::supervise(node, *system),
        Ok(Created::Volumes) => {
            main_process::hand_over(std::process::id()).context("cannot notify systemd")?;
            return Ok(ExitCode::SUCCESS);
        }
        Ok(Created::Network(_namespace)) => {
            main_process::hand_over(std::process::id()).context("cannot notify systemd")?;
            loop {
                std::thread::park();
            }
        }
        Err(error) => {
            eprintln!("the container could not be started: {error:#}");
            main_process::set_status(&format!("{error:#}"))?;
            return Ok(EXIT_NOT_STARTED.into());
        }
    };
    main_process::hand_over(pid).context("cannot notify systemd")?;
    if !crun(node, &directory).args(["start", ID]).status().is_ok_and(|status| status.success()) {
        kill(node, &directory);
    }
    Err(cat.exec()).context("cannot start cat")
}

fn create(node: &NodeImages, mut plan: ContainerPlan) -> anyhow::Result<Created> {
    if plan.step == Some(StepKind::Network) {
        return held_network::connect(node, &plan).map(Created::Network);
    }
    contents::add_variables(&mut plan)?;
    let mut options = plan.image.options.run_options().ok().context("its parameters are of another release of drover")?;
    options.hostname = options.hostname.or_else(|| plan.lasting_name.as_ref().map(host_name::choose));
    let is_system = plan.image.source.is_system;
    let image = if is_system { system::image(node, &plan, &mut options)? } else { find_image(node, &plan)? };
    // The masters get these warnings as the unit's status text.
    let mut notices = Vec::from_iter(listening::adjust(&mut plan, &options, &image.config.env));
    if plan.is_user_optional && options.user.is_none() {
        notices.extend(drop_missing_user(&mut plan, &image));
    }
    let user = [&options.user, &plan.image.user, &image.config.user].into_iter().find_map(Option::as_deref);
    let user = image.resolve_user(user.unwrap_or_default())?;
    let bundle = Bundle::new(&plan, &options, &image.config, &user, &node.settings)?;
    if plan.step == Some(StepKind::Volumes) {
        for planned in &plan.volumes {
            own_volumes::prepare(node, &image, &bundle, planned)
                .with_context(|| format!("the volume {} cannot be used", planned.record.volume))?;
        }
        return Ok(Created::Volumes);
    }
    let of_image = warnings(&bundle, &image);
    of_image.iter().chain(&notices).for_each(|warning| eprintln!("drover: warning: {warning}"));
    let name = container_name(&plan.task);
    let sandbox = create_sandbox(&plan, bundle.owner()).context("cannot create its directory")?;
    create_layer(&node.layers().join(&name), &image).context("cannot create its layer")?;
    if plan.volumes.iter().any(|volume| volume.is_own || !volume.is_read_only) {
        let uncovered = uncovered_volumes(&image.config.volumes, &mounts(&bundle));
        rescue::mark(&node.layers().join(&name), &uncovered).context("cannot create its layer")?;
    }
    if plan.disk_limit.is_some() {
        quota::limit(&[&sandbox, &node.layers().join(&name)], plan.disk_limit).context("cannot limit its disk")?;
    }
    mount_all(&node.layers().join(&name), &sandbox, &bundle)?;
    let of_app: Vec<HostVolume> = plan.volumes.iter().map(own_volumes::as_host_volume).collect();
    let mut volumes = mount_volumes(&sandbox, &bundle)?;
    for (planned, volume) in plan.volumes.iter().zip(&of_app) {
        let source = format!("{MOUNTS}/volume-{}", volumes.len());
        let warning = own_volumes::mount(node, &image, &bundle, planned, Path::new(&source))
            .with_context(|| format!("the volume {} cannot be used", planned.record.volume))?;
        // The masters look for it, and only get the start of the text.
        notices.splice(..0, warning.inspect(|warning| eprintln!("drover: warning: {warning}")));
        volumes.push(MountedVolume { volume, source, maps_ids: false, has_devices: false });
    }
    // The text of a system is its condition.
    notices.extend(of_image.into_iter().filter(|_| !is_system));
    if !notices.is_empty() {
        main_process::set_status(&as_status_text(&notices)).context("cannot notify systemd")?;
    }
    let mut scratch = mount_scratch(&bundle).context("cannot mount its scratch directories")?;
    if is_system {
        scratch.extend(system::mounts(&bundle, MOUNTS).context("cannot prepare its system")?);
    }
    let source = |volume: &HostVolume| volume.host_path.clone();
    volumes.extend(scratch.iter().map(|volume| MountedVolume {
        volume,
        source: source(volume),
        maps_ids: false,
        has_devices: false,
    }));
    let devices = copy_devices(&bundle)?;
    volumes.extend(devices.iter().map(|volume| MountedVolume {
        volume,
        source: volume.host_path.clone(),
        maps_ids: false,
        has_devices: true,
    }));
    let of_image = if options.is_read_only { mount_image_volumes(&image, &bundle)? } else { Vec::new() };
    if options.has_init {
        mount_init(node)?;
    }
    let address = plan.cluster_address.or_else(|| held_network::address(plan.network_holder.as_ref()?));
    write_names(node, &bundle, address.unwrap_or(Ipv4Addr::LOCALHOST))?;

    let directory = container_directory(&name);
    let mut config = bundle.config(MOUNTS, &of_image, &volumes)?;
    contents::add_files(&plan, MOUNTS, bundle.owner(), &mut config)?;
    let mut creation = crun(node, &directory);
    creation.args(["create", "--no-new-keyring", "--pid-file", "pid"]);
    let mut console = None;
    if plan.has_terminal {
        config["process"]["terminal"] = true.into();
        config["process"]["consoleSize"] = serde_json::json!({ "height": 24, "width": 80 });
        // The path of a socket must be short.
        std::env::set_current_dir(&directory)?;
        console = Some(UnixListener::bind(CONSOLE)?);
        creation.args(["--console-socket", CONSOLE]);
    }
    fs::write(directory.join("config.json"), config.to_string())?;
    let (output, input) = io::pipe()?;
    // Any user in the container may open it again.
    fchmod(&input, Mode::from_bits_truncate(0o622))?;
    let group = is_system.then(|| system::ControlGroup::enter(bundle.id_base())).transpose()?;
    let status = creation.arg(ID).stdout(input.try_clone()?).stderr(input).status().context("cannot start crun")?;
    // It holds the pipe open.
    drop(creation);
    ensure!(status.success(), "{}", io::read_to_string(output)?.trim());
    let pid = fs::read_to_string(directory.join("pid"))?.trim().parse()?;
    if let Some(why) = obstacle(pid, &config["process"], &bundle) {
        kill(node, &directory);
        bail!("{why}");
    }
    if plan.cluster_address.is_some() && !plan.joins_network {
        drover_network::attach(&name, pid)
            .context("cannot connect it to the cluster network")
            .inspect_err(|_| kill(node, &directory))?;
    }
    if let Network::Bridge(mappings) = &plan.image.options.network {
        let bridge = node.bridge.as_ref().context("the node has no bridge network");
        let address = bridge.and_then(|bridge| bridge::connect(bridge, &name, &format!("/proc/{pid}/ns/net"), mappings));
        let connected = address.and_then(|address| write_names(node, &bundle, address));
        connected.context("cannot connect it to the bridge").inspect_err(|_| kill(node, &directory))?;
    }
    if let Some(group) = group {
        group.leave().and_then(|()| system::lock_mounts(pid)).inspect_err(|_| kill(node, &directory))?;
        return Ok(Created::System(Box::new(system::NewSystem { plan, directory, pid, output })));
    }
    let mut cat = Command::new(&node.cat);
    cat.env_clear().current_dir("/");
    match console {
        // A terminal ends with an error, which is no part of the task's log.
        Some(console) => cat.stdin(receive_terminal(&console).inspect_err(|_| kill(node, &directory))?).stderr(Stdio::null()),
        None => cat.stdin(output),
    };
    Ok(Created::Container(directory, pid, Box::new(cat)))
}

fn find_image(node: &NodeImages, plan: &ContainerPlan) -> anyhow::Result<Image> {
    let settings = Settings { pull_secret: plan.pull_secret.clone(), ..node.settings.clone() };
    Store::open(&settings)?.find(&plan.image.source.reference.parse()?)?.context("its image was removed from the node")
}

/// Removes the task's user if the image has no such account, and returns a warning then.
fn drop_missing_user(plan: &mut ContainerPlan, image: &Image) -> Option<String> {
    let name = plan.image.user.as_deref().and_then(|user| user.split(':').next()).unwrap_or_default();
    let Err(drover_images::Error::User(why)) = image.resolve_user(name) else { return None };
    plan.image.user = None;
    Some(format!("it runs as the image's user {:.64}, because {why}", image.config.user.as_deref().unwrap_or("root")))
}

/// Receives the master of the terminal that crun has opened in the container.
pub(super) fn receive_terminal(console: &UnixListener) -> anyhow::Result<OwnedFd> {
    // crun has exited, so it has connected or will not.
    console.set_nonblocking(true)?;
    let (connection, _) = console.accept().context("crun has opened no terminal")?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(&connection, &mut [IoSliceMut::new(&mut [0; 4096])], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let master = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut streams) => streams.next(),
        _ => None,
    });
    master.context("crun has sent no terminal")
}

/// Why the waiting first process of a container will not be able to execute the program.
fn obstacle(pid: u32, process: &serde_json::Value, bundle: &Bundle<'_>) -> Option<String> {
    let path = process["env"].as_array()?.iter().find_map(|variable| variable.as_str()?.strip_prefix("PATH="))?;
    let root = PathBuf::from(format!("/proc/{pid}/root"));
    Execution { root: &root, directory: process["cwd"].as_str(), path, arguments: &bundle.arguments() }.obstacle()
}

/// Ends a container that was not started. Otherwise it would wait for ever.
fn kill(node: &NodeImages, directory: &Path) {
    if let Err(error) = crun(node, directory).args(["kill", ID, "KILL"]).status() {
        eprintln!("cannot start crun: {error}");
    }
}

/// Writes the container's files for `/etc`. `address`: its own, if it has a network of its own.
fn write_names(node: &NodeImages, bundle: &Bundle<'_>, address: Ipv4Addr) -> anyhow::Result<()> {
    let (names, hostname, has_own_network) = (
        NodeNames::read(bundle.plan.resolv_conf.as_deref(), bundle.options),
        bundle.hostname(),
        !bundle.is_in_network_of_node(),
    );
    let bridge = node.bridge.as_ref().filter(|_| bundle.plan.cluster_address.is_none());
    let of_bridge = bridge.map_or(&[][..], |bridge| &bridge.settings.name_servers);
    // In the node's network, only the parameter gives it a name that the node does not resolve. The definition may have changed `HOST`.
    let of_node = bundle.options.hostname.as_ref().and_then(|_| bundle.plan.env.get("HOST")?.parse::<Ipv4Addr>().ok());
    let is_local = |address: &Ipv4Addr| !address.is_unspecified() && UdpSocket::bind((*address, 0)).is_ok();
    let address = if has_own_network { Some(address) } else { of_node.filter(is_local) };
    let contents = [
        format!("{hostname}\n"),
        names.hosts(bundle.options, address.map(|address| (address.into(), hostname.as_str())), has_own_network),
        names.resolver(bundle.options, has_own_network.then_some(of_bridge)),
    ];
    for (name, content) in oci::NAME_FILES.into_iter().zip(contents) {
        let path = Path::new(MOUNTS).join(name);
        fs::write(&path, content)?;
        chown(&path, Some(bundle.id_base()), Some(bundle.id_base()))?;
    }
    Ok(())
}

/// Creates the task's directory where systemd has those of dynamic users. Only root can enter `private`, which matters because
/// all containers share their ids on the node.
fn create_sandbox(plan: &ContainerPlan, (uid, gid): (u32, u32)) -> io::Result<PathBuf> {
    let relative = sandbox_directory(&plan.task);
    let (private, link) = (Path::new("/var/lib/private"), Path::new("/var/lib").join(&relative));
    let path = private.join(&relative);
    let create = |path: &Path, mode| DirBuilder::new().recursive(true).mode(mode).create(path);
    create(private, 0o700)?;
    [&path, &link].into_iter().filter_map(|path| path.parent()).try_for_each(|parent| create(parent, 0o755))?;
    create(&path, 0o750)?;
    if plan.has_downloads { give(&path, (uid, gid)) } else { chown(&path, Some(uid), Some(gid)) }?;
    if !link.is_symlink() {
        symlink(Path::new("../private").join(&relative), link)?;
    }
    Ok(path)
}

fn create_layer(layer: &Path, image: &Image) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(layer.join("work"))?;
    fs::write(layer.join(DIGEST_FILE), image.digest.to_string())?;
    symlink(&image.root, layer.join("lower"))?;
    // The root of an overlay has the owner and the mode of the upper directory.
    let (upper, root) = (layer.join("upper"), image.root.metadata()?);
    fs::create_dir(&upper)?;
    chown(&upper, Some(root.uid()), Some(root.gid()))?;
    fs::set_permissions(upper, PermissionsExt::from_mode(0o755))
}

fn mount_all(layer: &Path, sandbox: &Path, bundle: &Bundle<'_>) -> anyhow::Result<()> {
    keep_mounts_private()?;
    fs::create_dir_all(MOUNTS)?;
    mount(Some("tmpfs"), MOUNTS, Some("tmpfs"), MsFlags::empty(), Some("mode=755")).context("cannot mount a tmpfs")?;
    let [root, target] = ["root", "sandbox"].map(|name| Path::new(MOUNTS).join(name));
    [&root, &target].into_iter().try_for_each(fs::create_dir)?;
    mount(Some(sandbox), &target, NONE, MsFlags::MS_BIND, NONE).context("cannot mount its directory")?;
    // Relative paths need no escaping. Without `volatile`, the end of each task would sync the whole file system. Equal files
    // of an image are hard links: with an index, the default of some kernels, a write to one would change the others.
    std::env::set_current_dir(layer)?;
    // With `metacopy`, a file whose owner is changed is not copied.
    let metacopy = if bundle.is_privileged() { ",metacopy=on" } else { "" };
    let options = format!("lowerdir=lower,upperdir=upper,workdir=work,index=off,volatile{metacopy}");
    mount(Some("overlay"), &root, Some("overlay"), MsFlags::MS_NODEV | MsFlags::MS_NOSUID, Some(options.as_str())).context(
        "cannot mount an overlay; `directory` of [agent.images] must be on a file system such as ext4, XFS or Btrfs",
    )?;
    if bundle.is_privileged() {
        unshift_owners(&root, bundle.settings.id_base).context("cannot change the owners of its files")?;
    }
    Ok(())
}

/// Gives the files of a container without a user namespace the owners that they have in the image. The store limits the depth.
fn unshift_owners(path: &Path, id_base: u32) -> io::Result<()> {
    let metadata = path.symlink_metadata()?;
    lchown(path, metadata.uid().checked_sub(id_base), metadata.gid().checked_sub(id_base))?;
    if metadata.is_dir() {
        let entries: Vec<_> = path.read_dir()?.collect();
        entries.into_iter().try_for_each(|entry| unshift_owners(&entry?.path(), id_base))?;
    }
    Ok(())
}

/// Mounts the `VOLUME` directories of the task's layer below [`MOUNTS`], so that they stay writable when the root is not. Returns
/// where each belongs in the container, and where it is.
fn mount_image_volumes(image: &Image, bundle: &Bundle<'_>) -> anyhow::Result<Vec<(PathBuf, String)>> {
    ensure!(image.config.volumes.len() <= ITEMS_MAX, "its image has more than {ITEMS_MAX} volumes");
    let root = Path::new(MOUNTS).join("root");
    let mount_one = |index, path: &str| {
        let opened = OpenVolume::open(&root, Path::new(path.trim_start_matches('/')), true, &[])?;
        if opened.is_new {
            chown(opened.path(), Some(bundle.id_base()), Some(bundle.id_base()))?;
        }
        let source = format!("{MOUNTS}/image-volume-{index}");
        opened.mount(Path::new(&source), true, false)?;
        anyhow::Ok((Path::new("/").join(opened.path().read_link()?.strip_prefix(root.canonicalize()?)?), source))
    };
    let mut all = Vec::new();
    for (index, path) in image.config.volumes.iter().enumerate() {
        let mounted = mount_one(index, path).with_context(|| format!("cannot mount the volume {path:.200} of its image"))?;
        all.extend(Some(mounted).filter(|(target, _)| target != Path::new("/")));
    }
    Ok(all)
}

/// Mounts the task's scratch directories below [`MOUNTS`], and returns them as volumes.
fn mount_scratch(bundle: &Bundle<'_>) -> anyhow::Result<Vec<HostVolume>> {
    let mount_one = |(index, (directory, mount)): (usize, &(String, Mount))| {
        let opened = OpenVolume::open(Path::new(directory), Path::new(""), false, &[])?;
        // Many images give their data directory to another user, which their root can only do with one of their own ids.
        if opened.path().metadata()?.uid() == 0 {
            chown(opened.path(), Some(bundle.id_base()), Some(bundle.id_base()))?;
        }
        let host_path = format!("{MOUNTS}/scratch-{index}");
        opened.mount(Path::new(&host_path), !mount.is_read_only, false)?;
        Ok(HostVolume { container_path: mount.path.clone(), host_path, is_writable: !mount.is_read_only })
    };
    bundle.plan.scratch.iter().enumerate().map(mount_one).collect()
}

/// Copies the task's device nodes below [`MOUNTS`], and returns them as volumes. A privileged container has all of the node.
fn copy_devices(bundle: &Bundle<'_>) -> anyhow::Result<Vec<HostVolume>> {
    if bundle.is_privileged() || bundle.plan.devices.is_empty() {
        return Ok(Vec::new());
    }
    let copies = crate::device::copy(&bundle.plan.devices, &Path::new(MOUNTS).join("devices"), 0o755)?;
    let volume = |(node, copy): (PathBuf, PathBuf)| HostVolume {
        container_path: node.to_string_lossy().into_owned(),
        host_path: copy.to_string_lossy().into_owned(),
        is_writable: true,
    };
    Ok(copies.into_iter().map(volume).collect())
}

/// Mounts the node's init below [`MOUNTS`].
fn mount_init(node: &NodeImages) -> anyhow::Result<()> {
    let init =
        node.init.as_ref().context("the parameter init needs catatonit on the node: install it, and restart the agent")?;
    let mount = || OpenVolume::open(init, Path::new(""), false, &[])?.mount(&Path::new(MOUNTS).join("init"), false, false);
    mount().with_context(|| format!("cannot mount {} (`init` of [agent.images])", init.display()))
}

/// Mounts each volume below [`MOUNTS`].
fn mount_volumes<'a>(sandbox: &Path, bundle: &Bundle<'a>) -> anyhow::Result<Vec<MountedVolume<'a>>> {
    let plan = bundle.plan;
    ensure!(plan.trees.len() == plan.image.options.volumes.len(), "its volumes are of another release of drover");
    let mount_one = |index, volume: &'a HostVolume, tree: Option<&str>| {
        let path = Path::new(&volume.host_path);
        let is_of_node = tree.is_some() && !bundle.is_privileged();
        let opened = match tree.map(Path::new) {
            Some(tree) => {
                // A service of the node is hidden unless the node allows exactly that, and not only a directory above it.
                let real = tree.canonicalize().unwrap_or_default();
                let services = SERVICES.iter().copied().filter(|service| !real.starts_with(service));
                let hidden: Vec<&str> = plan.hidden.iter().map(String::as_str).chain(services).filter(|_| is_of_node).collect();
                OpenVolume::open(tree, path.strip_prefix(tree)?, volume.is_writable && !volume.is_external(), &hidden)?
            }
            None => OpenVolume::open(sandbox, path, true, &[])?,
        };
        let maps_ids = is_of_node && opened.can_map_ids();
        if opened.is_new {
            let (uid, gid) = if maps_ids { (bundle.user.uid, bundle.user.gid) } else { bundle.owner() };
            chown(opened.path(), Some(uid), Some(gid))?;
        }
        let source = format!("{MOUNTS}/volume-{index}");
        opened.mount(Path::new(&source), volume.is_writable, bundle.is_privileged())?;
        anyhow::Ok(MountedVolume { volume, source, maps_ids, has_devices: opened.is_in_dev() })
    };
    let volumes = plan.image.options.volumes.iter().zip(&plan.trees).enumerate();
    let mounted = volumes.map(|(index, (volume, tree))| {
        mount_one(index, volume, tree.as_deref()).with_context(|| format!("cannot mount the volume {}", volume.host_path))
    });
    mounted.collect()
}
