//! Adds an image from a file of the Nix store, in the format of `docker save`, which `dockerTools` of nixpkgs writes: a tar archive with
//! `manifest.json`, the configuration and one tar archive for each layer.
//!
//! The manifest comes last, so the file is first unpacked like a layer, within the same limits. No name in it is looked up on the node.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use drover_core::model::tasks::store_paths::StorePath;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use serde::Deserialize;

use crate::error::{At, printable, within};
use crate::image::locate;
use crate::layer::Unpacker;
use crate::store::{Work, check_room};
use crate::{Digest, Error, Settings, Store, manifest};

const EXPECTED: &str = "it must be an archive such as that of dockerTools.buildImage or buildLayeredImage";

/// One image in `manifest.json`: the paths of its parts in the archive.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Parts {
    config: String,
    layers: Vec<String>,
}

/// Reports how much was read.
struct Counted<'a> {
    file: File,
    read: &'a dyn Fn(u64),
}

/// The name of the archive's image in the store. It follows from the path, whose content never changes. The hashed text is no JSON, so
/// an archive can neither replace nor reach the image of a registry's manifest.
pub(crate) fn digest(path: &StorePath) -> Digest {
    Digest::of(path.to_string().as_bytes())
}

/// Unpacks the archive and publishes its image. `progress` gets the number of bytes that were just read, and the size of the file.
pub(crate) fn add(
    settings: &Settings,
    store: &Store,
    work: Work,
    path: &StorePath,
    go_on: &dyn Fn() -> Result<(), Error>,
    progress: &dyn Fn(u64, u64),
) -> Result<(), Error> {
    let limits = &settings.limits;
    let (file, size) = open(&settings.nix_store.join(path.name()))?;
    within(size, limits.max_download_bytes, "max_download_bytes", &format!("the archive has {size} bytes"))?;
    check_room(&work.path, size, limits.min_free_bytes)?;

    let directory = work.path.join("archive");
    let root = directory.join("root");
    fs::create_dir(&directory).at(&directory)?;
    let mut outer = Unpacker::new(settings, &directory, go_on)?;
    let result = outer.read_archive(&mut BufReader::new(Counted { file, read: &|bytes| progress(bytes, size) }));
    go_on()?;
    result.map_err(|error| match error {
        Error::Invalid(fault) => Error::Invalid(format!("the file cannot be unpacked ({fault}); {EXPECTED}")),
        other => other,
    })?;
    outer.write(&root, &directory)?;
    drop(outer);

    let document = |name: &str| {
        let (mut file, mut bytes) = (member(&root, name)?, Vec::new());
        let what = format!("`{}` is too large", printable(name));
        within(file.metadata().at(&root)?.len(), limits.max_manifest_bytes, "max_manifest_bytes", &what)?;
        file.read_to_end(&mut bytes).at(&root)?;
        Ok::<_, Error>(bytes)
    };
    let images: Vec<Parts> = manifest::parse(&document("manifest.json")?, "manifest.json")?;
    let [Parts { config, layers }] = images.as_slice() else {
        return Err(Error::Invalid(format!("the archive has {} images; it must have exactly one", images.len())));
    };
    within(layers.len() as u64, limits.max_layers, "max_layers", &format!("the image has {} layers", layers.len()))?;
    let config = manifest::config(&document(config)?, Some(&settings.architecture))?;

    let mut unpacker = Unpacker::new(settings, &work.path, go_on)?;
    for layer in layers {
        unpacker.add(member(&root, layer)?)?;
    }
    fs::remove_dir_all(&directory).at(&directory)?;
    store.publish(work, &digest(path), config, unpacker.files_of_nobody, unpacker.setuid_programs(), |root, shared| {
        unpacker.write(root, shared)
    })
}

/// Opens a store path, and returns its size. The caller may read every file of the node, and whoever writes a definition may have
/// chosen what the path is. So it must be a file as Nix stores it: no link, and readable by all.
fn open(path: &Path) -> Result<(File, u64), Error> {
    let refused = |what: &str| Error::Invalid(format!("the store path {what}; {EXPECTED}"));
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let file = match rustix::fs::open(path, flags, Mode::empty()) {
        Err(Errno::NOENT) => return Err(Error::NotFound("the node's Nix store does not have this path".to_owned())),
        Err(Errno::LOOP) => return Err(refused("is a symbolic link")),
        opened => File::from(opened.at(path)?),
    };
    match file.metadata().at(path)? {
        found if !found.is_file() => Err(refused("is not a regular file")),
        found if found.mode() & 0o004 == 0 => Err(refused("is not readable by all")),
        found => Ok((file, found.len())),
    }
}

/// A file of the unpacked archive. `docker save` writes a repeated layer as a symbolic link.
fn member(root: &Path, name: &str) -> Result<File, Error> {
    let path = locate(root, Path::new(name)).filter(|path| path.is_file());
    let path = path.ok_or_else(|| Error::Invalid(format!("the file contains no `{}`; {EXPECTED}", printable(name))))?;
    File::open(&path).at(&path)
}

impl Read for Counted<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer).inspect(|count| (self.read)(*count as u64))
    }
}
