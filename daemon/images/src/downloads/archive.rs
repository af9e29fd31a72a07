//! Adds a download to the tree: the file itself, what it contains, or both. As in Mesos, its name decides on its format.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use bzip2::bufread::MultiBzDecoder;
use drover_core::model::tasks::download::{Archive, Download};
use flate2::bufread::MultiGzDecoder;
use lzma_rust2::XzReader;
use tar::EntryType;
use zip::ZipArchive;

use crate::Error;
use crate::error::{At, printable};
use crate::layer::{Described, Unpacker, in_entry, malformed};
use crate::tree::Attributes;

/// Most memory for the dictionary of xz, in KiB. `xz -9` needs 65 MiB.
const XZ_MEMORY_MAX: u32 = 512 << 10;

/// How much may follow the end of a tar archive, and how much is read of the target of a link in a zip archive.
const TRAILING_BYTES_MAX: u64 = 16 << 20;
const TARGET_BYTES_MAX: u64 = 4096;

/// `path` has the content, and is removed. As in Mesos, an archive that is unpacked also stays, unless it is cached.
pub(super) fn add(unpacker: &mut Unpacker<'_>, download: &Download, path: &Path, is_cached: bool) -> Result<(), Error> {
    let name = download.destination();
    if let Some(archive) = download.archive() {
        let input = BufReader::new(File::open(path).at(path)?);
        let unpacked = match archive {
            Archive::Tar => add_tar(unpacker, &mut { input }),
            Archive::TarGzip => add_tar(unpacker, &mut MultiGzDecoder::new(input)),
            Archive::TarBzip2 => add_tar(unpacker, &mut MultiBzDecoder::new(input)),
            Archive::TarXz => add_tar(unpacker, &mut XzReader::new_mem_limit(input, true, XZ_MEMORY_MAX)),
            Archive::Zip => add_zip(unpacker, input),
            Archive::Gzip => {
                let name = name.strip_suffix(".gz").unwrap_or(name);
                unpacker.add_described(name.as_bytes(), regular(0o644), &mut MultiGzDecoder::new(input))
            }
        };
        unpacked.map_err(|error| match error {
            Error::Invalid(fault) => Error::Invalid(format!("it cannot be unpacked: {fault}")),
            other => other,
        })?;
        if is_cached {
            return fs::remove_file(path).at(path);
        }
    }
    unpacker.adopt(name.as_bytes(), path, &Attributes::of_now(if download.is_executable { 0o755 } else { 0o644 }))
}

fn add_tar(unpacker: &mut Unpacker<'_>, input: &mut dyn Read) -> Result<(), Error> {
    let mut input = BufReader::new(input);
    input.fill_buf().map_err(malformed)?;
    unpacker.read_archive(&mut input)?;
    // A decoder compares its checksum at the end. After that, bsdtar writes zeros, which are not the header of a further stream.
    match io::copy(&mut input.take(TRAILING_BYTES_MAX), &mut io::sink()) {
        Err(error) if !error.to_string().contains("header") => Err(malformed(error)),
        _ => Ok(()),
    }
}

fn add_zip(unpacker: &mut Unpacker<'_>, input: BufReader<File>) -> Result<(), Error> {
    let mut archive = ZipArchive::new(input).map_err(malformed)?;
    for index in 0..archive.len() {
        let mut entry = archive.by_index(index).map_err(malformed)?;
        let path = entry.name_raw().to_vec();
        let mut described = regular(entry.unix_mode().map(|mode| mode & 0o777).filter(|mode| *mode != 0).unwrap_or(0o644));
        // The format has no time zone.
        let modified = entry.last_modified().and_then(|at| {
            let [month, day, hour, minute, second] =
                [at.month(), at.day(), at.hour(), at.minute(), at.second()].map(u8::cast_signed);
            let at = jiff::civil::DateTime::new(at.year().cast_signed(), month, day, hour, minute, second, 0).ok()?;
            jiff::tz::Offset::UTC.to_timestamp(at).ok()
        });
        described.attributes.modified = modified.map_or(described.attributes.modified, jiff::Timestamp::as_second);
        if entry.is_dir() {
            (described.kind, described.attributes.mode) = (EntryType::Directory, 0o755);
        } else if entry.is_symlink() {
            described.kind = EntryType::Symlink;
            let target = entry.by_ref().take(TARGET_BYTES_MAX).read_to_end(&mut described.target);
            target.map_err(|error| malformed(format!("`{}`: {error}", printable(&path))))?;
        }
        unpacker.add_described(&path, described, &mut entry).map_err(|error| in_entry(&path, error))?;
    }
    Ok(())
}

/// A file whose size is only known at its end.
fn regular(mode: u32) -> Described {
    Described { kind: EntryType::Regular, target: Vec::new(), attributes: Attributes::of_now(mode), size: None }
}
