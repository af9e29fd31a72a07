//! The node's OCI images (docs/reference/images.md). The agent only reads the store. Units that run `droverd image` write it:
//!
//! ```text
//!  a task is to start ─▶ in the store? ─no─▶ droverd-fetch-….service: `droverd image pull`
//!  the task's own unit: `droverd image run` adds the task's layer, tasks/<task>
//!  layers of stopped units, or `collect_interval` ─▶ droverd-images-collect.service: `droverd image collect`
//! ```

mod queries;
mod registries;
mod requests;

pub use requests::PROGRESS_FILE;

use crate::bridge::{self, BridgeConfig, NodeBridge, of_stopped_containers};
use crate::prepare::programs;
use crate::prepare::store::{FetchLimits, run};
use crate::streams::StreamOpener;
use drover_core::model::cluster::secret::SecretRef;
use drover_core::model::tasks::sandbox::{self, GUARD_CAPABILITY, Manager};
use drover_core::model::tasks::task::{TaskSpec, TaskState};
use drover_core::node::FetchOutcome;
use drover_core::node::unit::{
    ImageFacts, Ledger, LedgerTask, NodeFacts, PropertyValue, PullPlan, SKELETON, UnitPlan, exec, uncovered_volumes,
};
use drover_files::Durability;
use drover_images::{Digest, Image, Policy, Reference, Settings, Store};
use drover_systemd::{RunResult, Systemd};
use drover_transport::client::error_chain;
use itertools::Itertools;
use registries::{ClusterRegistries, PullFiles};
use requests::Requests;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, Semaphore};
use tracing::{info, warn};

/// Name of the file with the [`NodeImages`]: in the agent's runtime directory, and as a credential of a unit.
pub const IMAGES_FILE: &str = "images.json";

/// The file in a task's layer that has the digest of its image.
pub const DIGEST_FILE: &str = "digest";

/// Time between two searches for the layers of stopped tasks, and most layers that one unit removes.
const LAYERS_INTERVAL: Duration = Duration::from_secs(3);
const LAYERS_PER_COLLECTION_MAX: usize = 256;

/// Most listings of the store at a time.
const LISTINGS_MAX: usize = 4;

/// How long one collection may take, and the delay after one that has failed.
const COLLECT_TIMEOUT: Duration = Duration::from_secs(3600);
const COLLECT_RETRY_DELAY: Duration = Duration::from_secs(60);

/// Time between two attempts to start a collection while the unit of an earlier one exists.
const COLLECT_EXISTS_DELAY: Duration = Duration::from_millis(500);

/// `[agent.images]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImagesConfig {
    /// Path of crun; `None`: it is looked for in the usual directories.
    pub crun: Option<PathBuf>,
    /// Path of the init for containers; `None`: catatonit or tini-static in the usual directories.
    pub init: Option<PathBuf>,
    /// The store and the registries.
    pub settings: Settings,
    /// Which unused images are removed.
    pub policy: Policy,
    /// Time between two applications of the policy.
    pub collect_interval: Duration,
    /// `None`: containers cannot have a bridge network.
    pub bridge: Option<BridgeConfig>,
}

impl Default for ImagesConfig {
    fn default() -> Self {
        Self {
            crun: None,
            init: None,
            settings: Settings::default(),
            policy: Policy::default(),
            collect_interval: Duration::from_secs(600),
            bridge: Some(BridgeConfig::default()),
        }
    }
}

/// What the agent passes to `droverd image`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeImages {
    /// The store and the registries.
    pub settings: Settings,
    /// Which unused images are removed.
    pub policy: Policy,
    /// Path of crun.
    pub crun: PathBuf,
    /// Path of a statically linked init, for the parameter `init`.
    pub init: Option<PathBuf>,
    /// Path of cat(1).
    pub cat: PathBuf,
    /// Path of rm(1).
    pub rm: PathBuf,
    /// `None`: the node has no bridge network.
    pub bridge: Option<NodeBridge>,
}

impl NodeImages {
    /// The directory with the writable layer of each task.
    pub fn layers(&self) -> PathBuf {
        self.settings.directory.join("tasks")
    }

    /// The images of the tasks that have a layer.
    ///
    /// # Errors
    /// The layers cannot be listed.
    pub fn images_of_layers(&self) -> io::Result<BTreeSet<Digest>> {
        let mut digests = BTreeSet::new();
        if self.layers().exists() {
            for layer in self.layers().read_dir()? {
                // A layer without this file is being created. Its image has just been used, which protects it.
                let text = std::fs::read_to_string(layer?.path().join(DIGEST_FILE));
                digests.extend(text.ok().and_then(|text| text.parse().ok()));
            }
        }
        Ok(digests)
    }

    /// Replaces the node's credentials for the registry of `reference` by those of a secret: its name, and the file that has them.
    #[must_use]
    pub fn with_secret(mut self, reference: &Reference, secret: Option<(String, PathBuf)>) -> Self {
        if let Some((name, file)) = secret {
            self.settings.pull_secret = Some(name);
            self.settings.registries.entry(reference.registry().to_owned()).or_default().credentials_file = Some(file);
        }
        self
    }

    /// The paths of the credentials and certificates that a pull of `reference` may read, each with its name as a credential
    /// of the unit. They may be in a directory that is hidden from that unit.
    pub fn files_of_pull(&mut self, reference: &Reference) -> Vec<(String, &mut PathBuf)> {
        let Settings { registries, proxy_credentials_file, .. } = &mut self.settings;
        let own = registries.get(reference.registry()).cloned().unwrap_or_default();
        let is_used = |host: &str| host == reference.registry() || own.mirror_hosts().any(|mirror| mirror == host);
        let used = registries.iter_mut().filter(|(host, _)| is_used(host));
        let files = used.flat_map(|(_, registry)| [&mut registry.credentials_file, &mut registry.ca_file]);
        let files = files.chain([proxy_credentials_file]).flatten();
        files.enumerate().map(|(number, path)| (format!("file-{number}"), path)).collect_vec()
    }
}

/// Access to the store. Clones share their limits.
#[derive(Debug, Clone)]
pub(crate) struct Images(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    node: NodeImages,
    droverd: String,
    facts: NodeFacts,
    collect_interval: Duration,
    limits: FetchLimits,
    /// For units that only record the use of an image. They must not wait behind slow pulls.
    use_limits: FetchLimits,
    /// Locked during a collection.
    due: Arc<Mutex<Due>>,
    requests: Requests,
    registries: ClusterRegistries,
    connections: bridge::Collector,
    /// A permit for each listing of the store.
    listings: Arc<Semaphore>,
}

/// When the next search for garbage is due, and when a collection is due even if there are no layers to remove.
#[derive(Debug)]
struct Due {
    layers: Instant,
    images: Instant,
    /// Whether no search has ended yet. Until then, a collection that the previous agent has started may be running.
    is_first: bool,
}

impl Images {
    /// Sets `facts.images` and returns the access, if this node can run images. Otherwise it logs why not.
    pub(crate) fn open(config: Option<&ImagesConfig>, facts: &mut NodeFacts) -> Option<Self> {
        let config = config.filter(|_| facts.manager == Manager::System)?;
        let (node, droverd) =
            prepare(config, &facts.runtime).inspect_err(|why| info!("this node runs no images: {why}")).ok()?;
        let directory = node.settings.directory.to_string_lossy().into_owned();
        facts.images = Some(ImageFacts { droverd: droverd.clone(), directory, has_bridge: node.bridge.is_some() });
        let connections = bridge::Collector::new(&droverd, &facts.runtime, &facts.task_slice);
        let due = Arc::new(Mutex::new(Due { layers: Instant::now(), images: Instant::now(), is_first: true }));
        let registries = ClusterRegistries::new(format!("{}-registries", facts.contents).into());
        let (facts, collect_interval) = (facts.clone(), config.collect_interval);
        Some(Self(Arc::new(Shared {
            node,
            droverd,
            facts,
            collect_interval,
            limits: FetchLimits::default(),
            use_limits: FetchLimits::default(),
            due,
            requests: Requests::default(),
            registries,
            connections,
            listings: Arc::new(Semaphore::new(LISTINGS_MAX)),
        })))
    }

    /// Lets pulls use the cluster's settings for registries.
    pub(crate) fn connect(&self, leader: StreamOpener) {
        self.0.registries.leader.get_or_init(|| leader);
    }

    /// Makes sure that the image is present, however long that takes.
    pub(crate) async fn pull(&self, plan: PullPlan, systemd: Systemd) -> FetchOutcome {
        if plan.source.is_system {
            let checked = tokio::task::block_in_place(|| super::system::check(Path::new(&plan.source.reference)));
            return checked.map_or_else(FetchOutcome::Failed, |()| FetchOutcome::Present);
        }
        let reference: Reference = match plan.source.reference.parse() {
            Ok(reference) => reference,
            Err(error) => return FetchOutcome::Failed(error_chain(&error)),
        };
        // A running collection may not know that this image is needed. The unit records the use, which protects it.
        let is_collecting = self.0.due.try_lock().map_or(true, |due| due.is_first);
        let (secret, secret_file) = plan.secret.map(|(secret, file)| (secret.name.to_string(), PathBuf::from(file))).unzip();
        let is_present = !plan.source.force_pull && self.find(reference.clone(), secret.clone()).await.is_some();
        if is_present && !is_collecting {
            return FetchOutcome::Present;
        }
        let limits = if is_present { &self.0.use_limits } else { &self.0.limits };
        let _permits = limits.acquire(&plan.workload_slice).await;
        // Its task was killed meanwhile. Another one that waits for the image has a file of its own.
        if secret_file.as_ref().is_some_and(|file| !file.exists()) {
            return FetchOutcome::NotRun;
        }
        let mut node = self.0.node.clone().with_secret(&reference, secret.clone().zip(secret_file));
        let asks_registry = !is_present && reference.archive().is_none();
        let of_cluster = if asks_registry { self.add_registries(&mut node, &reference).await } else { Ok(None) };
        let (_kept_until_the_end, own_file) = match of_cluster {
            Ok(files) => files.unzip(),
            Err(why) => return FetchOutcome::Failed(why),
        };
        let files = node.files_of_pull(&reference).into_iter().map(|(name, path)| (name, &*path));
        let files = files.chain(own_file.as_ref().map(|path| (IMAGES_FILE.to_owned(), path)));
        let files = files.map(|(name, path)| (name, path.to_string_lossy().into_owned())).collect_vec();
        if let Some((_, path)) = files.iter().find(|(_, path)| matches!(Path::new(path).try_exists(), Ok(false))) {
            return FetchOutcome::Failed(format!("{path}, which [agent.images] names, does not exist on the node"));
        }
        let secret = secret.map(|name| format!("--secret={name}"));
        let force = plan.source.force_pull.then_some("--force");
        let arguments = ["pull"].into_iter().chain(force).chain(secret.as_deref()).chain(["--", &plan.source.reference]);
        let mut properties = plan.properties.into_iter().chain(self.writer(arguments, files)).collect_vec();
        // For its progress. The directory has the name of the unit, and ends with it.
        properties.push(("RuntimeDirectory".to_owned(), PropertyValue::Texts(vec![plan.unit.clone()])));
        let store = &node.settings.directory;
        match run(&plan.unit, &properties, None, &systemd, |lines| lines.last().cloned().unwrap_or_default()).await {
            // Not checked before: the unit may see a directory that is hidden from the agent.
            FetchOutcome::Failed(why) if !store.starts_with(&self.0.facts.state_root) && !store.exists() => {
                FetchOutcome::Failed(format!(
                    "the agent finds no {}, the `directory` of [agent.images]: {why}",
                    store.display()
                ))
            }
            outcome => outcome,
        }
    }

    /// Adds the cluster's settings for the registry of a pull. If there are any, its unit needs an [`IMAGES_FILE`] of its own.
    async fn add_registries(
        &self,
        node: &mut NodeImages,
        reference: &Reference,
    ) -> Result<Option<(PullFiles, PathBuf)>, String> {
        let Some(files) = self.0.registries.complete(&mut node.settings, reference.registry()).await? else { return Ok(None) };
        let path = files.write(IMAGES_FILE, &serde_json::to_vec(node).map_err(|error| error.to_string())?)?;
        Ok(Some((files, path)))
    }

    /// Gives the unit of a task the stop signal of its image, unless the task has its own.
    pub(crate) async fn add_stop_signal(&self, reference: &str, secret: Option<&SecretRef>, plan: &mut UnitPlan) {
        const NAME: &str = "KillSignal";
        let Ok(reference) = reference.parse() else { return };
        let secret = secret.map(|secret| secret.name.to_string());
        let Some(signal) = self.find(reference, secret).await.and_then(|image| image.config.stop_signal) else { return };
        // The log of the task reports one that is unknown.
        if plan.properties.iter().all(|(name, _)| name != NAME)
            && let Some(number) = sandbox::parse_signal(&signal.to_ascii_uppercase())
        {
            plan.properties.push((NAME.to_owned(), PropertyValue::I32(number)));
        }
    }

    /// The `VOLUME`s of a task's image that it neither keeps nor declares as temporary.
    pub(crate) async fn unkept_paths(&self, spec: &TaskSpec) -> Option<Box<str>> {
        let (own, secret) = (spec.image.as_ref()?, spec.options.pull_secret.as_ref().map(|secret| secret.name.to_string()));
        let reference = own.source.reference.parse().ok()?;
        let image = self.find(reference, secret).await?;
        let (options, scratch) = (own.options.run_options().ok()?, spec.scratch_mounts());
        let volumes = spec.options.volumes.iter().map(|volume| &volume.path);
        let of_node = own.options.volumes.iter().map(|volume| &volume.container_path);
        let temporary = scratch.iter().map(|mount| &mount.path).chain(options.tmpfs.keys());
        let mounts: Vec<&str> = volumes.chain(of_node).chain(temporary).map(String::as_str).collect();
        let paths = uncovered_volumes(&image.config.volumes, &mounts).join(", ");
        (!paths.is_empty()).then(|| format!("{paths:.200}").into())
    }

    /// Looks an image up without recording the use, because the store is read-only for the agent. If the store has a fault,
    /// the unit that pulls reports it.
    async fn find(&self, reference: Reference, pull_secret: Option<String>) -> Option<Image> {
        let settings = Settings { pull_secret, ..self.0.node.settings.clone() };
        let peek = move || Store::open(&settings).and_then(|store| store.peek(&reference));
        tokio::task::spawn_blocking(peek).await.ok()?.ok()?
    }

    /// Starts a collection if one is due. It removes the layers of stopped tasks, and images that no task uses.
    pub(crate) fn collect_if_due(&self, ledger: &Ledger, systemd: &Systemd) {
        self.0.connections.collect_if_due(systemd);
        self.0.connections.heal_if_due(systemd);
        self.prune_if_requested(ledger, systemd);
        let Some(mut due) = Arc::clone(&self.0.due).try_lock_owned().ok().filter(|due| due.layers <= Instant::now()) else {
            return;
        };
        let needed = keep_options(ledger);
        let (images, systemd) = (self.clone(), systemd.clone());
        tokio::spawn(async move {
            let node = &images.0.node;
            let layers = stopped_layers(node);
            let mut delay = LAYERS_INTERVAL;
            let are_images_due = due.images <= Instant::now() && node.settings.directory.exists();
            if are_images_due || !layers.is_empty() {
                let options = if are_images_due { needed } else { ["--layers-only".to_owned()].into() };
                if let Err(why) = images.collect(&options, &layers, &systemd).await {
                    warn!("cannot remove unused images and layers, trying again later: {why}");
                    delay = COLLECT_RETRY_DELAY;
                }
            }
            if are_images_due {
                due.images = Instant::now() + images.0.collect_interval;
            }
            due.layers = Instant::now() + delay;
            due.is_first = false;
        });
    }

    /// Removes the layer of a stopped container now. Afterwards no collection is in progress that would remove the next one with this name.
    pub(crate) async fn remove_layer(&self, name: String, systemd: &Systemd) -> Result<(), String> {
        let _due = self.0.due.lock().await;
        self.collect(&["--layers-only".to_owned()].into(), &[name], systemd).await
    }

    async fn collect(&self, options: &BTreeSet<String>, layers: &[String], systemd: &Systemd) -> Result<(), String> {
        use PropertyValue as V;
        const UNIT: &str = "droverd-images-collect.service";
        let own = vec![("PrivateNetwork", V::Bool(true))];
        let mut properties =
            programs::oneshot("drover: unused images and layers", &self.0.facts.task_slice, COLLECT_TIMEOUT, own);
        let arguments = ["collect"].into_iter().chain(options.iter().map(String::as_str)).chain(["--"]);
        properties.extend(self.writer(arguments.chain(layers.iter().map(String::as_str)), Vec::new()));
        loop {
            match systemd.run(UNIT, &properties).await.map_err(|error| error_chain(&error))? {
                RunResult::Succeeded => return Ok(()),
                RunResult::Failed(_) => return Err(format!("see `journalctl --unit={UNIT}`")),
                RunResult::Cancelled(_) => return Err(format!("{UNIT} was stopped")),
                // That of the previous agent. `due` must stay locked while it runs.
                RunResult::Exists => tokio::time::sleep(COLLECT_EXISTS_DELAY).await,
            }
        }
    }

    /// The properties of a unit that runs `droverd image` with these arguments. It has the sandbox of a task of root, and can
    /// write only the store.
    fn writer<'a>(
        &self,
        arguments: impl Iterator<Item = &'a str>,
        mut credentials: Vec<(String, String)>,
    ) -> BTreeMap<String, PropertyValue> {
        let Shared { node, droverd, facts, .. } = &*self.0;
        let asked = BTreeMap::from([("RestrictSUIDSGID".to_owned(), "no".to_owned())]);
        let resolved = sandbox::resolve(&asked, Some("root"), Manager::System, facts.systemd);
        let mut properties = resolved.expect("these properties are valid").into_iter().collect::<BTreeMap<_, _>>();
        let hidden = [facts.runtime.as_str(), &facts.data_dir];
        sandbox::hide(&mut properties, &asked, &hidden, &format!("{}/{SKELETON}", facts.runtime));
        let directory = &node.settings.directory;
        let (name, path) = match directory.strip_prefix(&facts.state_root) {
            // systemd creates it.
            Ok(relative) => ("StateDirectory", relative),
            Err(_) => ("ReadWritePaths", directory.as_path()),
        };
        if credentials.iter().all(|(name, _)| name != IMAGES_FILE) {
            credentials.push((IMAGES_FILE.to_owned(), format!("{}/{IMAGES_FILE}", facts.runtime)));
        }
        let mut argv = vec![droverd.clone(), "image".to_owned()];
        argv.extend(arguments.map(str::to_owned));
        let own = [
            (name, PropertyValue::Texts(vec![path.to_string_lossy().into_owned()])),
            // CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER and CAP_FSETID, for the files of layers.
            ("CapabilityBoundingSet", PropertyValue::U64(0b1_1011 | GUARD_CAPABILITY)),
            ("StateDirectoryMode", PropertyValue::U32(0o700)),
            ("LoadCredential", PropertyValue::Pairs(credentials)),
            ("ExecStart", exec(argv)),
        ];
        properties.extend(own.map(|(name, value)| (name.to_owned(), value)));
        properties.remove("TasksMax");
        properties
    }
}

/// The layers that the next collection removes.
fn stopped_layers(node: &NodeImages) -> Vec<String> {
    tokio::task::block_in_place(|| of_stopped_containers(&node.layers()).take(LAYERS_PER_COLLECTION_MAX).collect_vec())
}

/// The references of the tasks that are to start. The layer of a running task names its image, which may no longer be the one that
/// its tag names.
fn references_to_start(ledger: &Ledger) -> impl Iterator<Item = &String> {
    let is_to_start = |task: &&LedgerTask| {
        task.status
            .as_ref()
            .is_none_or(|status| status.is_provisional || matches!(status.state, TaskState::Staging | TaskState::Starting))
    };
    ledger.tasks.values().filter(is_to_start).filter_map(|task| task.spec.image.as_ref()).map(|image| &image.source.reference)
}

/// The options with which a collection keeps these.
fn keep_options(ledger: &Ledger) -> BTreeSet<String> {
    references_to_start(ledger).map(|reference| format!("--keep={reference}")).collect()
}

/// Finds the programs and writes [`IMAGES_FILE`]. Returns its content and the path of `droverd`.
fn prepare(config: &ImagesConfig, runtime: &str) -> Result<(NodeImages, String), String> {
    let crun = programs::find("crun", config.crun.as_deref())?;
    let bridge = config.bridge.as_ref().map(NodeBridge::find);
    let bridge = bridge.and_then(|found| found.inspect_err(|why| info!("this node has no bridge network: {why}")).ok());
    let node = NodeImages {
        settings: config.settings.clone(),
        policy: config.policy.clone(),
        crun,
        init: config
            .init
            .clone()
            .or_else(|| ["catatonit", "tini-static"].into_iter().find_map(|name| programs::find(name, None).ok())),
        cat: programs::find("cat", None)?,
        rm: programs::find("rm", None)?,
        bridge,
    };
    // Units of the previous agent may be reading the file.
    let (path, draft) = (Path::new(runtime).join(IMAGES_FILE), Path::new(runtime).join("images.draft"));
    let write = || drover_files::replace(&path, &draft, 0o666, Durability::Unsynced, &serde_json::to_vec(&node)?);
    write().map_err(|error: io::Error| format!("cannot write {}: {error}", path.display()))?;
    Ok((node, programs::droverd()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_images::Registry;

    #[test]
    fn a_pull_only_gets_the_files_of_its_registry_and_of_its_mirrors() {
        let registry = |file: &str, mirrors: &[&str]| Registry {
            credentials_file: Some(file.into()),
            mirrors: mirrors.iter().map(ToString::to_string).collect(),
            ..Registry::default()
        };
        let registries = [
            ("a.example", registry("/a", &["m.example/cache"])),
            ("b.example", registry("/b", &[])),
            ("m.example", registry("/m", &[])),
        ];
        let registries = registries.map(|(host, one)| (host.to_owned(), one)).into();
        let settings = Settings { registries, proxy_credentials_file: Some("/p".into()), ..Settings::default() };
        let none = PathBuf::new;
        let mut node =
            NodeImages { settings, policy: Policy::default(), crun: none(), init: None, cat: none(), rm: none(), bridge: None };
        let files = node.files_of_pull(&"a.example/web".parse().unwrap());
        assert_eq!(format!("{files:?}"), r#"[("file-0", "/a"), ("file-1", "/m"), ("file-2", "/p")]"#);
    }
}
