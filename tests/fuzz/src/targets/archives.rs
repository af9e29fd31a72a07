//! The target for the archives of `drover volumes import`.

use super::disk::directory;
use drover_volumes::{ImportRules, Progress, Source, export, import};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

/// The size of the volume, in bytes.
const SIZE: u64 = 64 << 10;

/// Mode, owner, length and link target of each entry.
type Listing = BTreeMap<PathBuf, (u32, u32, u64, Option<PathBuf>)>;

/// An archive of a caller who is no administrator. It is rejected and leaves nothing, or becomes a volume that an export preserves.
pub(super) fn volume_archive(bytes: &[u8]) {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    // The links in the corpus lead here.
    std::fs::create_dir(at("outside"))
        .and_then(|()| std::fs::write(at("outside/file"), "mine"))
        .expect("a file can be written");
    let outside = listing(&at("outside"));

    let rules = ImportRules { size: Some(SIZE), is_privileged: false };
    let progress = Progress::default();
    let result = import(&at("volume"), rules, &mut with_checksums(bytes).as_slice(), &progress);
    assert_eq!(listing(&at("outside")), outside, "the import has written outside the volume");
    let entries = directory.path().read_dir().expect("the directory can be read");
    let names: BTreeSet<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    assert_eq!(names, [at("outside")].into_iter().chain(result.is_ok().then(|| at("volume"))).collect(), "{result:?}");
    assert!(progress.numbers().bytes <= SIZE, "the import has written more than the size of the volume");
    if let Err(error) = result {
        return assert_ne!(error.to_string(), "");
    }

    let imported = listing(&at("volume"));
    for path in imported.keys() {
        let Ok(entry) = at("volume").join(path).symlink_metadata() else { continue };
        let is_device = entry.file_type().is_block_device() || entry.file_type().is_char_device();
        let is_privileged = is_device || (entry.is_file() && entry.mode() & 0o6000 != 0);
        assert!(!is_privileged, "{} needs an administrator", path.display());
    }
    // Without root, an export cannot read every mode.
    let mut archive = Vec::new();
    let source = Source {
        volumes: &[at("volume")],
        snapshot: &at("snapshot"),
        writers: &[],
        present_writers: None,
        max_freeze: Default::default(),
    };
    if export(&source, &mut archive, &|_| {}, &Progress::default()).is_ok() {
        let rules = ImportRules { size: None, is_privileged: true };
        import(&at("again"), rules, &mut archive.as_slice(), &Progress::default()).expect("an export can be imported");
        assert_eq!(listing(&at("again")), imported, "the volume is different after an export and an import");
    }
}

/// Corrects the checksum of each header. Otherwise almost every modified archive would be rejected for that.
fn with_checksums(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for header in bytes.as_chunks_mut::<512>().0.iter_mut().filter(|record| record[257..].starts_with(b"ustar")) {
        header[148..156].fill(b' ');
        let sum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
        header[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    }
    bytes
}

/// Follows no link, and leaves out what cannot be read.
fn listing(root: &Path) -> Listing {
    let (mut listing, mut open) = (Listing::new(), vec![PathBuf::new()]);
    while let Some(directory) = open.pop() {
        for entry in root.join(&directory).read_dir().into_iter().flatten().flatten() {
            let (path, Ok(status)) = (directory.join(entry.file_name()), entry.metadata()) else { continue };
            open.extend(status.is_dir().then(|| path.clone()));
            let length = if status.is_file() { status.len() } else { 0 };
            listing.insert(path, (status.mode(), status.uid(), length, entry.path().read_link().ok()));
        }
    }
    listing
}
