//! One pull, from a reference to an image in the store.

use std::fs::File;
use std::io::Seek;
use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use drover_core::model::tasks::store_paths::StorePath;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::{Instant, sleep, timeout_at};

use crate::client::Client;
use crate::error::{At, printable, within};
use crate::layer::Unpacker;
use crate::manifest::{self, Descriptor, Manifest};
use crate::store::{Origin, Work, check_room};
use crate::{Config, Digest, Error, Image, Reference, Settings, Store, archive};

pub(crate) const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// How often a pull looks whether another pull of the same image has ended.
const LOCK_INTERVAL: Duration = Duration::from_millis(50);

/// How far a pull is. It starts again if the pull changes from a mirror to the next source.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// How much of the layers has arrived. When it equals `total_bytes`, the last layers are being unpacked.
    pub downloaded_bytes: u64,
    /// The size of all layers, as they are downloaded.
    pub total_bytes: u64,
}

/// The manifest for this node.
struct Resolved {
    digest: Digest,
    manifest: Manifest,
    origin: Origin,
    /// Whether an index has named its platform.
    has_platform: bool,
}

/// An image that the store has, or the right to add it.
enum Claim {
    Present(Box<Image>),
    Missing(Work),
}

struct Pull<'a> {
    settings: &'a Settings,
    reference: &'a Reference,
    store: Store,
    deadline: Instant,
    progress: watch::Sender<Progress>,
}

/// Asks the registry which image `reference` names, and downloads and unpacks it unless the store has it. A reference with a
/// digest that was pulled before needs no registry. An archive is read from the node's Nix store, which must have it.
///
/// `progress` is called when the download has advanced, about four times a second. If another pull is fetching the same image,
/// this one waits for it. Dropping the future stops the pull; its files are then removed in the background.
///
/// # Errors
/// If mirrors were tried, the error is that of the registry itself, and its message ends with theirs.
/// After an error, the store contains nothing of this pull.
pub async fn pull(settings: &Settings, reference: &Reference, mut progress: impl FnMut(Progress)) -> Result<Image, Error> {
    let owned = settings.clone();
    let store = joined(spawn_blocking(move || Store::open(&owned).and_then(|store| store.sweep().map(|()| store))).await)?;
    if reference.digest().is_some()
        && let Some(image) = store.find(reference)?
    {
        return Ok(image);
    }
    let deadline = Instant::now() + Duration::from_secs(settings.limits.pull_timeout_seconds);
    let pull = Pull { settings, reference, store, deadline, progress: watch::Sender::default() };
    let (mut running, mut reported) = (pin!(pull.try_sources()), Progress::default());
    loop {
        let result = tokio::time::timeout(PROGRESS_INTERVAL, &mut running).await;
        let current = *pull.progress.borrow();
        if std::mem::replace(&mut reported, current) != current {
            progress(current);
        }
        if let Ok(result) = result {
            return result;
        }
    }
}

impl Pull<'_> {
    async fn try_sources(&self) -> Result<Image, Error> {
        if let Some(path) = self.reference.archive() {
            return self.read_archive(path).await;
        }
        let registry = self.reference.registry();
        let mirrors = self.settings.registries.get(registry).map(|registry| registry.mirrors.as_slice()).unwrap_or_default();
        let mut earlier = String::new();
        for mirror in mirrors {
            let mut result = self.try_source(mirror).await;
            let Some(fault) = fault_of_source(&mut result) else { return result };
            earlier += &format!("; mirror: {fault}");
        }
        let mut result = self.try_source(registry).await;
        if let Some(fault) = fault_of_source(&mut result) {
            *fault += &earlier;
        }
        result
    }

    async fn try_source(&self, host: &str) -> Result<Image, Error> {
        let (limits, client) = (&self.settings.limits, Client::new(self.settings, host, self.reference.repository())?);
        if let Some(image) = self.in_time(self.unchanged(&client)).await? {
            return Ok(image);
        }
        let Resolved { digest, manifest, origin, has_platform } = self.in_time(self.manifest(&client)).await?;
        let (config, layers) = manifest::parts(manifest)?;
        let total_bytes = layers.iter().map(|layer| layer.size).fold(0, u64::saturating_add);
        loop {
            let work = match self.claim(&digest, &origin).await? {
                Claim::Present(image) => return Ok(*image),
                Claim::Missing(work) => work,
            };
            within(config.size, limits.max_manifest_bytes, "max_manifest_bytes", "the image's configuration is too large")?;
            within(layers.len() as u64, limits.max_layers, "max_layers", &format!("the image has {} layers", layers.len()))?;
            let what = format!("the image's layers have {total_bytes} bytes");
            within(total_bytes, limits.max_download_bytes, "max_download_bytes", &what)?;
            check_room(&work.path, total_bytes, limits.min_free_bytes)?;

            let config = self.in_time(client.blob(&config, Vec::new(), |_| {})).await?;
            let config = manifest::config(&config, (!has_platform).then_some(self.settings.architecture.as_str()))?;
            self.progress.send_replace(Progress { downloaded_bytes: 0, total_bytes });
            self.fetch(&client, work, &digest, config, &layers).await?;
        }
    }

    async fn read_archive(&self, path: &StorePath) -> Result<Image, Error> {
        let origin = Origin { digest: archive::digest(path), architecture: self.settings.architecture.clone() };
        loop {
            let work = match self.claim(&origin.digest, &origin).await? {
                Claim::Present(image) => return Ok(*image),
                Claim::Missing(work) => work,
            };
            let (_wanted, go_on) = self.while_wanted();
            let (settings, store, path, progress) =
                (self.settings.clone(), self.store.clone(), path.clone(), self.progress.clone());
            let read = move |bytes: u64, total_bytes: u64| {
                progress.send_modify(|now| *now = Progress { downloaded_bytes: now.downloaded_bytes + bytes, total_bytes });
            };
            joined(spawn_blocking(move || archive::add(&settings, &store, work, &path, &go_on, &read)).await)?;
        }
    }

    /// Waits until no other pull is adding the image. If the store has it, the reference names it from now on.
    async fn claim(&self, digest: &Digest, origin: &Origin) -> Result<Claim, Error> {
        loop {
            // The store is asked second: while this pull has the directory, no other one can add the image.
            let work = self.store.try_work(digest)?;
            let (store, reference, wanted, origin) =
                (self.store.clone(), self.reference.clone(), digest.clone(), origin.clone());
            match (joined(spawn_blocking(move || store.name(&reference, &wanted, origin)).await)?, work) {
                (Some(image), _) => return Ok(Claim::Present(Box::new(image))),
                (None, Some(work)) => return Ok(Claim::Missing(work)),
                (None, None) => on_time(self.settings, self.deadline)?,
            }
            sleep(LOCK_INTERVAL).await;
        }
    }

    /// For a thread: a function that fails after the deadline, or when the first value was dropped.
    fn while_wanted(&self) -> (Arc<()>, impl Fn() -> Result<(), Error> + Send + use<>) {
        let (wanted, settings, deadline) = (Arc::new(()), self.settings.clone(), self.deadline);
        let still_wanted = Arc::downgrade(&wanted);
        (wanted, move || if still_wanted.strong_count() == 0 { Err(stopped()) } else { on_time(&settings, deadline) })
    }

    /// The image in the store, if its tag has not moved since the last pull.
    async fn unchanged(&self, client: &Client<'_>) -> Result<Option<Image>, Error> {
        let known = self.store.origin(self.reference)?.filter(|origin| origin.architecture == self.settings.architecture);
        match known.zip(self.reference.tag().filter(|_| self.reference.digest().is_none())) {
            Some((origin, tag)) if client.digest_of(tag).await?.as_ref() == Some(&origin.digest) => {
                self.store.find(self.reference)
            }
            _ => Ok(None),
        }
    }

    async fn manifest(&self, client: &Client<'_>) -> Result<Resolved, Error> {
        let name =
            self.reference.digest().map_or_else(|| self.reference.tag().unwrap_or_default().to_owned(), Digest::to_string);
        let mut bytes = client.manifest(&name).await?;
        let origin = Origin { digest: Digest::of(&bytes), architecture: self.settings.architecture.clone() };
        let mut has_platform = false;
        if let Manifest::Index { manifests } = manifest::read(&bytes)? {
            let selected;
            (selected, has_platform) = manifest::select(&manifests, &self.settings.architecture)?;
            bytes = client.manifest(&selected.to_string()).await?;
        }
        Ok(Resolved { digest: Digest::of(&bytes), manifest: manifest::read(&bytes)?, origin, has_platform })
    }

    /// Downloads the layers, while a thread unpacks those that have been verified and then publishes the image.
    async fn fetch(
        &self,
        client: &Client<'_>,
        work: Work,
        digest: &Digest,
        config: Config,
        layers: &[Descriptor],
    ) -> Result<(), Error> {
        let (sender, receiver) = mpsc::channel::<File>();
        let (wanted, go_on) = self.while_wanted();
        let (settings, store, digest) = (self.settings.clone(), self.store.clone(), digest.clone());
        let count = layers.len();
        let mut unpacking = spawn_blocking(move || {
            let mut unpacker = Unpacker::new(&settings, &work.path, &go_on)?;
            for _ in 0..count {
                unpacker.add(receiver.recv().map_err(|_| stopped())?)?;
            }
            store.publish(work, &digest, config, unpacker.files_of_nobody, unpacker.setuid_programs(), |root, shared| {
                unpacker.write(root, shared)
            })
        });
        let downloads = stream::iter(0..count).map(|index| self.download(client, &layers[index]));
        let downloads = downloads.buffered(self.settings.limits.parallel_downloads).try_for_each(|file| {
            // If the thread has failed, its error is reported.
            _ = sender.send(file);
            std::future::ready(Ok(()))
        });
        let downloaded = tokio::select! {
            result = self.in_time(downloads) => result,
            result = &mut unpacking => return joined(result),
        };
        if downloaded.is_err() {
            drop((wanted, sender));
        }
        downloaded.and(joined(unpacking.await))
    }

    /// A verified layer, in a file without a name, which cannot outlive this process.
    async fn download(&self, client: &Client<'_>, layer: &Descriptor) -> Result<File, Error> {
        let directory = &self.settings.directory;
        check_room(directory, layer.size, self.settings.limits.min_free_bytes)?;
        let file = tokio::fs::File::from_std(tempfile::tempfile_in(directory).at(directory)?);
        let arrived = |bytes| self.progress.send_modify(|progress| progress.downloaded_bytes += bytes);
        let mut file = client.blob(layer, file, arrived).await?.into_std().await;
        file.rewind().at(directory)?;
        Ok(file)
    }

    async fn in_time<T>(&self, step: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        timeout_at(self.deadline, step).await.map_err(|_| too_slow(self.settings))?
    }
}

/// The message of an error that another source might not cause.
fn fault_of_source(result: &mut Result<Image, Error>) -> Option<&mut String> {
    match result.as_mut().err()? {
        Error::NotFound(fault)
        | Error::Denied(fault)
        | Error::Registry(fault)
        | Error::Corrupt(fault)
        | Error::Invalid(fault) => Some(fault),
        _ => None,
    }
}

fn on_time(settings: &Settings, deadline: Instant) -> Result<(), Error> {
    if Instant::now() < deadline { Ok(()) } else { Err(too_slow(settings)) }
}

fn stopped() -> Error {
    Error::Store("the pull was stopped".to_owned())
}

fn too_slow(settings: &Settings) -> Error {
    let limit = settings.limits.pull_timeout_seconds;
    Error::Limit { what: "the pull takes too long".to_owned(), setting: "pull_timeout_seconds", limit }
}

fn joined<T>(result: Result<Result<T, Error>, JoinError>) -> Result<T, Error> {
    result.map_err(|error| Error::Store(format!("the pull failed: {}", printable(error.to_string()))))?
}
