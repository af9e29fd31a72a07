//! Reads layers, or the downloads of a task, into a [tree](crate::tree), within the limits.

use std::cell::{Cell, OnceCell};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use tar::{Entry, EntryType};

use crate::error::{At, Error, printable, within};
use crate::reference::Hasher;
use crate::store::check_room;
use crate::tree::{Attributes, Content, Directory, Leaf, Name, Writer};
use crate::{Digest, Settings};

const BUFFER_BYTES: usize = 128 << 10;
const BLOCK_BYTES: u64 = 512;
/// Linux' `NAME_MAX` and `PATH_MAX`.
const MAX_NAME_BYTES: usize = 255;
const MAX_PATH_BYTES: usize = 4095;
/// The free room is checked each time that this much was written, counting a block for each entry.
const ROOM_CHECK_BYTES: u64 = 4 << 20;
/// Most set-user-id programs that are recorded for an image.
const MAX_SETUID_PROGRAMS: usize = 256;
const SETUID: u32 = 0o4000;
const SETUID_AND_SETGID: u32 = 0o6000;
/// Replaces an id beyond the node's range. Such ids mostly come from archives that were unpacked while the image was built.
const NOBODY: u32 = 65_534;

/// Merges the layers of one image. The content of files goes to the disk at once, under numbers.
pub(crate) struct Unpacker<'a> {
    budget: Budget<'a>,
    staged: PathBuf,
    root: Directory,
    /// For directories that only appear in the paths of other entries.
    implied: Attributes,
    /// How many entries got [`NOBODY`] as their user or group.
    pub(crate) files_of_nobody: u64,
    /// The files that had the set-user-id bit. A later layer may have replaced or removed them.
    setuid: Vec<(String, Weak<Leaf>)>,
    layer: usize,
    buffer: Vec<u8>,
    /// Whether the tree becomes the root of a container. Otherwise it has no whiteouts, and a path that leads out of it is an error.
    is_root: bool,
}

/// An entry of an archive, without its path and its content.
pub(crate) struct Described {
    pub(crate) kind: EntryType,
    /// Of a link.
    pub(crate) target: Vec<u8>,
    pub(crate) attributes: Attributes,
    /// `None`: the content is read to its end, and counted meanwhile.
    pub(crate) size: Option<u64>,
}

/// What the image has used so far.
struct Budget<'a> {
    settings: &'a Settings,
    go_on: &'a dyn Fn() -> Result<(), Error>,
    files: u64,
    bytes: u64,
    metadata_bytes: u64,
    bytes_since_room_check: u64,
}

/// The decompressed layer, as `tar` reads it.
struct Metered<'a> {
    input: Box<dyn Read + 'a>,
    meter: &'a Meter,
    go_on: &'a dyn Fn() -> Result<(), Error>,
}

#[derive(Default)]
struct Meter {
    position: Cell<u64>,
    /// Reading fails beyond this position. `tar` keeps headers in memory, however long they claim to be.
    end: Cell<u64>,
    /// The input has ended within a block. Some tools omit the padding of the last file, and Docker accepts that.
    padded: Cell<bool>,
}

/// The compressed layer. A decoder can read any amount of it without producing a byte.
struct Stoppable<'a, R> {
    input: R,
    go_on: &'a dyn Fn() -> Result<(), Error>,
}

/// Decodes any number of frames.
struct Zstd<R> {
    input: R,
    frame: FrameDecoder,
}

impl<'a> Unpacker<'a> {
    /// `work` is an empty directory. `go_on` is asked often; its error ends the work.
    pub(crate) fn new(settings: &'a Settings, work: &Path, go_on: &'a dyn Fn() -> Result<(), Error>) -> Result<Self, Error> {
        let staged = work.join("staged");
        fs::create_dir(&staged).at(&staged)?;
        let owner = (settings.id_count > 0).then_some((settings.id_base, settings.id_base));
        let implied = Attributes { owner, mode: 0o755, modified: 0, extended: Vec::new() };
        let budget = Budget { settings, go_on, files: 0, bytes: 0, metadata_bytes: 0, bytes_since_room_check: 0 };
        Ok(Self {
            budget,
            staged,
            root: Directory::new(implied.clone()),
            implied,
            files_of_nobody: 0,
            setuid: Vec::new(),
            layer: 0,
            buffer: vec![0; BUFFER_BYTES],
            is_root: true,
        })
    }

    /// For the directory of a task. Only a signal stops it.
    pub(crate) fn of_downloads(settings: &'a Settings, work: &Path) -> Result<Self, Error> {
        Ok(Self { is_root: false, implied: Attributes::of_now(0o755), ..Self::new(settings, work, &|| Ok(()))? })
    }

    /// Moves a `file` of the same file system to `path` in the tree. It does not count as unpacked.
    pub(crate) fn adopt(&mut self, path: &[u8], file: &Path, attributes: &Attributes) -> Result<(), Error> {
        let (parent, name) = self.locate(path)?.ok_or_else(|| malformed("it has no name"))?;
        self.budget.add_file()?;
        let (number, layer) = (self.budget.files, self.layer);
        let size = File::open(file).and_then(|opened| attributes.apply(&opened).and(opened.metadata())).at(file)?.len();
        fs::rename(file, self.staged.join(number.to_string())).at(file)?;
        // Only images share files by their digests.
        let content = Content { number, size, digest: Digest::of(&number.to_le_bytes()), source: OnceCell::new() };
        self.make_parents(&parent)?.put(&name, layer, Rc::new(Leaf::File(content)));
        Ok(())
    }

    /// Applies the next layer. As in Docker, its first bytes decide how it is compressed, not its media type.
    pub(crate) fn add(&mut self, layer: impl Read) -> Result<(), Error> {
        self.layer += 1;
        let layer = Stoppable { input: layer, go_on: self.budget.go_on };
        let result = self.read_archive(&mut BufReader::with_capacity(BUFFER_BYTES, layer));
        (self.budget.go_on)()?;
        result.map_err(|error| match error {
            Error::Invalid(fault) => Error::Invalid(format!("layer {} cannot be unpacked: {fault}", self.layer)),
            other => other,
        })
    }

    /// The paths of the files in the tree that have lost their set-user-id bit.
    pub(crate) fn setuid_programs(&self) -> Vec<String> {
        self.setuid.iter().filter(|(_, leaf)| leaf.strong_count() > 0).map(|(path, _)| path.clone()).collect()
    }

    /// Creates `root`. Returns what [`Store::publish`](crate::Store::publish) needs.
    pub(crate) fn write(&self, root: &Path, shared: &Path) -> Result<(u64, Vec<(PathBuf, PathBuf)>), Error> {
        let mut writer = Writer::new(&self.staged, shared);
        let entries = Cell::new(0_u64);
        let go_on = || {
            if entries.replace(entries.get() + 1).is_multiple_of(1024) {
                check_room(shared, 0, self.budget.settings.limits.min_free_bytes)?;
            }
            (self.budget.go_on)()
        };
        writer.write(rustix::fs::CWD, root.as_os_str().as_encoded_bytes(), &self.root, &go_on)?;
        Ok((writer.size, writer.new_files))
    }

    /// Adds the entries of a tar archive, which may be compressed with gzip or zstd.
    pub(crate) fn read_archive(&mut self, input: &mut dyn BufRead) -> Result<(), Error> {
        let input: Box<dyn Read> = match input.fill_buf().at(&self.staged)? {
            [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(input)),
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
                Box::new(Zstd { input, frame: FrameDecoder::new() })
            }
            _ => Box::new(input),
        };
        let (meter, max_header_bytes) = (Meter::default(), self.budget.settings.limits.max_manifest_bytes);
        let input = Box::new(BufReader::with_capacity(BUFFER_BYTES, input));
        let mut archive = tar::Archive::new(Metered { input, meter: &meter, go_on: self.budget.go_on });
        let mut entries = archive.entries().map_err(malformed)?;
        loop {
            let start = meter.position.get();
            meter.end.set(start.saturating_add(max_header_bytes));
            let entry = entries.next();
            let header_bytes = meter.position.get() - start;
            within(header_bytes, max_header_bytes, "max_manifest_bytes", "an entry of a layer has headers that are too large")?;
            let Some(mut entry) = entry.transpose().map_err(malformed)? else { return Ok(()) };
            meter.end.set(u64::MAX);
            self.budget.add_bytes(header_bytes.saturating_add(entry.size()))?;

            let path = entry.path_bytes().into_owned();
            let result = self.add_entry(&path, &mut entry).and_then(|()| {
                io::copy(&mut entry, &mut io::sink()).map_err(malformed)?;
                if meter.padded.get() { Err(malformed("the archive ends within this entry")) } else { Ok(()) }
            });
            result.map_err(|error| in_entry(&path, error))?;
        }
    }

    fn add_entry(&mut self, path: &[u8], entry: &mut Entry<impl Read>) -> Result<(), Error> {
        let kind = entry.header().entry_type();
        if kind == EntryType::XGlobalHeader {
            return self.budget.add_file();
        }
        let target = entry.link_name_bytes().unwrap_or_default().into_owned();
        let described = Described { kind, target, attributes: self.attributes(entry)?, size: Some(entry.size()) };
        self.add_described(path, described, entry)
    }

    /// Adds one entry of any archive.
    pub(crate) fn add_described(&mut self, path: &[u8], described: Described, content: &mut dyn Read) -> Result<(), Error> {
        let (Described { kind, target, mut attributes, size }, layer) = (described, self.layer);
        self.budget.add_file()?;
        if !self.is_root {
            // The sandbox of tasks forbids the setgid bit also for directories.
            attributes.mode &= !SETUID_AND_SETGID;
            attributes.extended.clear();
        }
        // Old archives mark directories only with a slash.
        let is_directory = kind == EntryType::Directory || (kind == EntryType::Regular && path.ends_with(b"/"));
        let Some((parent, name)) = self.locate(path)? else {
            // As in Docker, the root does not get the mode of the directory from which a layer was made.
            return if is_directory { Ok(()) } else { Err(malformed("the root must be a directory")) };
        };
        if let Some(hidden) = name.strip_prefix(b".wh.").filter(|_| self.is_root) {
            let directory = self.make_parents(&parent)?;
            if hidden == b".wh..opq" {
                directory.hide_all(layer);
            } else {
                directory.hide(hidden, layer);
            }
            return Ok(());
        }
        self.budget.add_metadata(name.len())?;
        if is_directory {
            let (directory, _) = self.make_parents(&parent)?.enter(&name, layer, &attributes);
            directory.attributes = attributes.for_directory();
            return Ok(());
        }
        let is_setuid = attributes.mode & SETUID != 0;
        attributes.mode &= !SETUID_AND_SETGID;
        let leaf = match kind {
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                let leaf = Rc::new(self.stage(content, size, &attributes)?);
                if is_setuid && self.setuid.len() < MAX_SETUID_PROGRAMS {
                    let path: Vec<u8> =
                        parent.iter().chain([&name]).flat_map(|name| b"/".iter().chain(name)).copied().collect();
                    self.setuid.push((printable(path), Rc::downgrade(&leaf)));
                }
                leaf
            }
            EntryType::Fifo => Rc::new(Leaf::Fifo(attributes)),
            EntryType::Symlink if target.is_empty() || target.len() > MAX_PATH_BYTES || target.contains(&0) => {
                return Err(malformed("the target of the link is empty, too long, or contains a zero byte"));
            }
            EntryType::Symlink => {
                self.budget.add_metadata(target.len())?;
                Rc::new(Leaf::Symlink(target, attributes))
            }
            EntryType::Link => {
                let leaf = self.locate(&target)?.and_then(|(parent, name)| self.root.find(&parent)?.leaf(&name));
                let leaf = leaf.ok_or_else(|| {
                    malformed(format!("it is a hard link to `{}`, which is no file before it", printable(&target)))
                })?;
                // Each name becomes a symbolic link of its own.
                if let Leaf::Symlink(target, _) = &*leaf {
                    self.budget.add_metadata(target.len())?;
                }
                leaf
            }
            // Tasks get their own `/dev`. The entry still replaces what was there.
            EntryType::Char | EntryType::Block => {
                self.make_parents(&parent)?.hide(&name, layer);
                return Ok(());
            }
            other => return Err(malformed(format!("entries of type `{}` are not supported", other.as_byte().escape_ascii()))),
        };
        self.make_parents(&parent)?.put(&name, layer, leaf);
        Ok(())
    }

    /// The resolved directory and the last component of a path. `None` for the root. `..` ends at the root, as in a `chroot`.
    fn locate(&self, path: &[u8]) -> Result<Option<(Vec<Name>, Name)>, Error> {
        if path.len() > MAX_PATH_BYTES || path.contains(&0) {
            return Err(malformed("the path is too long or contains a zero byte"));
        }
        let (mut names, mut is_outside) = (Vec::new(), path.starts_with(b"/"));
        for name in path.split(|byte| *byte == b'/') {
            match name {
                b"" | b"." => {}
                b".." => is_outside |= names.pop().is_none(),
                _ => names.push(name),
            }
        }
        if is_outside && !self.is_root {
            return Err(malformed("the path leads out of the task's directory"));
        }
        let Some(name) = names.pop() else { return Ok(None) };
        let (parent, leads_out) =
            self.root.resolve(&names).ok_or_else(|| malformed("the path passes too many symbolic links"))?;
        if leads_out && !self.is_root {
            return Err(malformed("the path passes a link that leads out of the task's directory"));
        }
        let max_depth = self.budget.settings.limits.max_depth;
        within(parent.len() as u64 + 1, max_depth, "max_depth", "the image's directories are nested too deeply")?;
        if name.len() > MAX_NAME_BYTES || parent.iter().any(|name| name.len() > MAX_NAME_BYTES) {
            return Err(malformed("a name in the path is too long"));
        }
        Ok(Some((parent, name.to_vec())))
    }

    fn make_parents(&mut self, path: &[Name]) -> Result<&mut Directory, Error> {
        let mut directory = &mut self.root;
        for name in path {
            let is_new;
            (directory, is_new) = directory.enter(name, self.layer, &self.implied);
            if is_new {
                self.budget.add_file()?;
                self.budget.add_metadata(name.len())?;
            }
        }
        Ok(directory)
    }

    fn attributes(&mut self, entry: &mut Entry<impl Read>) -> Result<Attributes, Error> {
        let mut extended = Vec::new();
        for record in entry.pax_extensions().map_err(malformed)?.into_iter().flatten().flatten() {
            if record.key_bytes().starts_with(b"GNU.sparse.") {
                return Err(malformed("sparse files in the pax format are not supported"));
            }
            // The other namespaces grant privileges, or contain ids. `user.overlay.` would instruct the overlay file system.
            if let Some(name) = record.key_bytes().strip_prefix(b"SCHILY.xattr.")
                && name.starts_with(b"user.")
                && !name.starts_with(b"user.overlay.")
            {
                self.budget.add_metadata(size_of::<(Vec<u8>, Vec<u8>)>() + name.len() + record.value_bytes().len())?;
                extended.push((name.to_vec(), record.value_bytes().to_vec()));
            }
        }
        // Some tools leave these fields blank, which means 0.
        let header = entry.header();
        let number = |field: &[u8], parsed: io::Result<u64>| {
            if field.iter().all(|byte| b"\0 ".contains(byte)) { Ok(0) } else { parsed.map_err(malformed) }
        };
        let (uid, gid) = (number(&header.as_old().uid, header.uid())?, number(&header.as_old().gid, header.gid())?);
        let mode = number(&header.as_old().mode, header.mode().map(u64::from))? as u32 & 0o7777;
        let modified = header.mtime().ok().and_then(|seconds| seconds.try_into().ok()).unwrap_or(0);

        let Settings { id_base, id_count, .. } = *self.budget.settings;
        self.files_of_nobody += u64::from(id_count > 0 && uid.max(gid) >= id_count.into());
        let shifted =
            |id: u64| id_base + u32::try_from(id).ok().filter(|id| *id < id_count).unwrap_or(NOBODY.min(id_count - 1));
        let owner = (id_count > 0).then(|| (shifted(uid), shifted(gid)));
        Ok(Attributes { owner, mode, modified, extended })
    }

    /// Writes the content of a regular file to the disk.
    fn stage(&mut self, content: &mut dyn Read, stated: Option<u64>, attributes: &Attributes) -> Result<Leaf, Error> {
        let number = self.budget.files;
        let path = self.staged.join(number.to_string());
        let mut file = File::create_new(&path).at(&path)?;
        let mut hasher = Hasher::new();
        hasher.update(&serde_json::to_vec(attributes).at(&path)?);
        let mut size = 0;
        while let count @ 1.. = content.read(&mut self.buffer).map_err(malformed)? {
            self.budget.add_bytes(if stated.is_none() { count as u64 } else { 0 })?;
            self.budget.watch_room(count as u64, stated.unwrap_or(0).saturating_sub(size))?;
            hasher.update(&self.buffer[..count]);
            file.write_all(&self.buffer[..count]).at(&path)?;
            size += count as u64;
        }
        if stated.is_some_and(|stated| size < stated) {
            return Err(malformed("the archive ends within this entry"));
        }
        attributes.apply(&file).at(&path)?;
        Ok(Leaf::File(Content { number, size, digest: hasher.finish(), source: OnceCell::new() }))
    }
}

impl Budget<'_> {
    fn add_file(&mut self) -> Result<(), Error> {
        self.files += 1;
        within(self.files, self.settings.limits.max_files, "max_files", "the image has too many files")?;
        self.watch_room(4096, 0)
    }

    fn add_bytes(&mut self, bytes: u64) -> Result<(), Error> {
        self.bytes = self.bytes.saturating_add(bytes);
        within(self.bytes, self.settings.limits.max_unpacked_bytes, "max_unpacked_bytes", "the unpacked image is too large")
    }

    fn add_metadata(&mut self, bytes: usize) -> Result<(), Error> {
        self.metadata_bytes += bytes as u64;
        let what = "the image's names, links and attributes are too large";
        within(self.metadata_bytes, self.settings.limits.max_metadata_bytes, "max_metadata_bytes", what)
    }

    /// `bytes` are about to be written, as the start of `needed`.
    fn watch_room(&mut self, bytes: u64, needed: u64) -> Result<(), Error> {
        self.bytes_since_room_check += bytes;
        if self.bytes_since_room_check >= ROOM_CHECK_BYTES {
            self.bytes_since_room_check = 0;
            check_room(&self.settings.directory, needed.max(bytes), self.settings.limits.min_free_bytes)?;
        }
        (self.go_on)()
    }
}

impl<R: Read> Read for Stoppable<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (self.go_on)().map_err(io::Error::other)?;
        self.input.read(buffer)
    }
}

impl Read for Metered<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (self.go_on)().map_err(io::Error::other)?;
        let position = self.meter.position.get();
        if position > self.meter.end.get() {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let mut count = self.input.read(buffer)?;
        if count == 0 {
            count = buffer.len().min((position.next_multiple_of(BLOCK_BYTES) - position) as usize);
            buffer[..count].fill(0);
            self.meter.padded.set(self.meter.padded.get() || count > 0);
        }
        self.meter.position.set(position + count as u64);
        Ok(count)
    }
}

impl<R: BufRead> Read for Zstd<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.frame.can_collect() == 0 {
            if !self.frame.is_finished() {
                self.frame.decode_blocks(&mut self.input, BlockDecodingStrategy::UptoBlocks(1)).map_err(io::Error::other)?;
            } else if self.input.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                match self.frame.reset(&mut self.input) {
                    Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame { length, .. })) => {
                        io::copy(&mut self.input.by_ref().take(length.into()), &mut io::sink())?;
                    }
                    other => other.map_err(io::Error::other)?,
                }
            }
        }
        self.frame.read(buffer)
    }
}

/// Adds the path of an entry to an error that it has caused.
pub(crate) fn in_entry(path: &[u8], error: Error) -> Error {
    match error {
        Error::Invalid(fault) => Error::Invalid(format!("`{}`: {fault}", printable(path))),
        other => other,
    }
}

pub(crate) fn malformed(fault: impl ToString) -> Error {
    Error::Invalid(printable(fault.to_string()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileTypeExt, MetadataExt};

    use proptest::prelude::{Strategy, any, prop, prop_assert, prop_assert_eq, proptest};

    use super::*;

    /// Stands for the absolute path of the directory that must not be touched.
    const OUTSIDE: &str = "@";

    fn path() -> impl Strategy<Value = String> {
        let names = ["a", "a", "a", "b", "b", "..", ".", "", "secret", ".wh.a", ".wh.secret", ".wh..wh..opq", ".wh..."];
        let start = prop::sample::select(vec!["", "", "", "", "/", "../outside/", "../../outside/", "@/"]);
        (start, prop::collection::vec(prop::sample::select(names.to_vec()), 1..3))
            .prop_map(|(start, names)| start.to_owned() + &names.join("/"))
    }

    fn entry() -> impl Strategy<Value = (u8, String, String)> {
        let target = prop::sample::select(vec![OUTSIDE, "@/secret", "../outside", "../outside/secret", ".."]);
        (
            prop::sample::select(b"000012222355536".to_vec()),
            path(),
            target.prop_map(str::to_owned).boxed().prop_union(path().boxed()),
        )
    }

    fn archive(entries: &[(u8, String, String)], outside: &str) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        for (kind, path, target) in entries {
            let (path, target) = (path.replace(OUTSIDE, outside), target.replace(OUTSIDE, outside));
            builder.append_pax_extensions([("path", path.as_bytes()), ("linkpath", target.as_bytes())]).unwrap();
            let mut header = tar::Header::new_ustar();
            header.set_entry_type(EntryType::new(*kind));
            header.set_mode(0o6777);
            header.set_size(1);
            header.set_cksum();
            builder.append(&header, &b"x"[..]).unwrap();
        }
        builder.into_inner().unwrap()
    }

    /// `path` and everything below it.
    fn walk(path: &Path) -> Vec<(PathBuf, fs::Metadata)> {
        let mut all = vec![(path.to_owned(), path.symlink_metadata().unwrap())];
        if all[0].1.is_dir() {
            all.extend(fs::read_dir(path).unwrap().flat_map(|entry| walk(&entry.unwrap().path())));
        }
        all
    }

    #[test]
    fn a_layer_that_decompresses_to_nothing_can_be_stopped() {
        let empty_gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()).finish().unwrap();
        for (start, unit) in [(&empty_gzip[..10], &[0, 0, 0, 0xff, 0xff][..]), (&[], &[0x50, 0x2a, 0x4d, 0x18, 0, 0, 0, 0])] {
            let layer = [start, &unit.repeat(BUFFER_BYTES)].concat();
            let (work, settings, asked) = (tempfile::tempdir().unwrap(), Settings::default(), Cell::new(0));
            let go_on = || if asked.replace(asked.get() + 1) < 2 { Ok(()) } else { Err(Error::Store("stop".into())) };
            let mut rest = layer.as_slice();
            let result = Unpacker::new(&settings, work.path(), &go_on).unwrap().add(&mut rest);
            assert_eq!(result, Err(Error::Store("stop".into())));
            assert!(!rest.is_empty());
        }
    }

    proptest! {
        #[test]
        fn no_layer_touches_anything_outside_the_root(
            layers in prop::collection::vec(prop::collection::vec(entry(), 1..7), 1..4),
            damage in any::<Option<(prop::sample::Index, u8)>>(),
        ) {
            // On a disk this test takes twenty times as long.
            let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
            let [outside, work, root] = ["outside", "work", "root"].map(|name| directory.path().join(name));
            fs::create_dir(&work).and(fs::create_dir(&outside)).and(fs::write(outside.join("secret"), "mine")).unwrap();
            let state = || -> Vec<_> {
                let all = walk(directory.path()).into_iter().skip(1);
                let others = all.filter(|(path, _)| !path.starts_with(&root) && !path.starts_with(&work));
                others.map(|(path, is)| (path, is.mode(), is.nlink(), is.len(), is.mtime(), is.ctime(), is.ctime_nsec())).collect()
            };
            let before = state();

            let mut archives: Vec<_> = layers.iter().map(|entries| archive(entries, outside.to_str().unwrap())).collect();
            if let Some((index, byte)) = damage {
                *index.get_mut(&mut archives[0]) = byte;
            }
            let mut settings = Settings { directory: work.clone(), id_count: 0, ..Settings::default() };
            settings.limits.min_free_bytes = 0;
            let mut unpacker = Unpacker::new(&settings, &work, &|| Ok(())).unwrap();
            for archive in archives {
                // A pull stops at the first error. Going on tests more.
                let result = unpacker.add(archive.as_slice());
                prop_assert!(matches!(result, Ok(()) | Err(Error::Invalid(_))), "{result:?}");
            }
            unpacker.write(&root, &work).unwrap();

            prop_assert_eq!(state(), before);
            for (path, is) in walk(&root) {
                prop_assert!(!is.file_type().is_char_device() && (is.is_dir() || is.mode() & SETUID_AND_SETGID == 0), "{path:?}");
            }
        }
    }
}
