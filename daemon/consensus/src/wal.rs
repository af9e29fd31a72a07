//! The write-ahead log on disk: append-only segments of frames with checksums. It stores bytes by index, and does not depend on Raft.
//!
//! ```text
//! wal-00000000000000000001   frame frame frame …     a segment; numbers are consecutive, the oldest are removed first
//! wal-00000000000000000002   frame frame …           the active segment, the only one that is written
//!
//! frame   magic(4) kind(1) 0(3) length(4, LE) crc32(4, LE, of kind, length and payload) payload
//!   H     {"format":1,"owner":…,"number":1}          header, the first frame of every segment
//!   E     "17\n" entry "\n" entry "\n" …             entries 17, 18, …, written together
//!   T     "18"                                       truncation: entries from 18 on are removed
//! ```
//!
//! Each frame is written with one write and synced with fdatasync *before the next frame is written*. So a damaged frame before an
//! intact one had been synced: the log is corrupt. A damaged frame at the end was being written when the machine stopped. It was never
//! acknowledged, and is cut off. The magic number contains bytes that never occur in UTF-8 text, so no payload can look like a frame.
//!
//! Truncating the log appends a frame and overwrites nothing. So there is no half-done truncation.

use std::collections::VecDeque;
use std::fs::File;
use std::io::IoSlice;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use drover_files::reserve;
use itertools::Itertools;
use serde::{Deserialize, Serialize};

use crate::files::{self, FORMAT, LogIdentity, StoreError};

const MAGIC: [u8; 4] = [0xff, b'd', b'w', 0xfe];
const FRAME_HEAD_BYTES: usize = 16;
const PREFIX: &str = "wal-";

/// Size after which a new segment is started.
pub(crate) const SEGMENT_BYTES: u64 = 16 << 20;

/// Size limit of one read, in bytes.
const SPAN_BYTES: u64 = 4 << 20;

const HEADER: u8 = b'H';
const ENTRIES: u8 = b'E';
const TRUNCATE: u8 = b'T';

/// Location of an entry. It keeps the segment file open, so the entry can be read even after the segment was removed.
#[derive(Debug, Clone)]
pub(crate) struct EntryLocation {
    segment: Arc<SegmentFile>,
    /// Offset of the frame in the segment.
    frame: u64,
    frame_length: u32,
    /// Offset of the entry in the frame's payload.
    start: u32,
    length: u32,
}

impl EntryLocation {
    /// Length of the entry in bytes.
    pub(crate) fn length(&self) -> u32 {
        self.length
    }
}

#[derive(Debug)]
struct SegmentFile {
    path: PathBuf,
    file: File,
}

struct Segment {
    file: Arc<SegmentFile>,
    number: u64,
    length: u64,
    /// One more than the highest index in this segment or an older one.
    next_index: u64,
    /// Set when it is first written.
    appender: Option<reserve::Log>,
}

/// The log, for writing. One thread owns it.
pub(crate) struct Wal {
    dir: PathBuf,
    identity: LogIdentity,
    segment_bytes: u64,
    /// Oldest first, never empty.
    segments: VecDeque<Segment>,
}

/// An opened log and the locations of its entries.
pub(crate) struct Opened {
    pub(crate) wal: Wal,
    /// Index of the first entry in `locations`.
    pub(crate) first: u64,
    pub(crate) locations: VecDeque<EntryLocation>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Header {
    format: u32,
    #[serde(rename = "owner")]
    identity: LogIdentity,
    number: u64,
}

impl Wal {
    /// Creates an empty log. Safe to repeat after a crash.
    pub(crate) fn create(dir: &Path, identity: LogIdentity) -> Result<(), StoreError> {
        let mut wal = Wal { dir: dir.to_owned(), identity, segment_bytes: SEGMENT_BYTES, segments: VecDeque::new() };
        if wal.segment_numbers()?.is_empty() { wal.start_segment(0) } else { Ok(()) }
    }

    /// Opens the log, without the entries below `first_kept`.
    pub(crate) fn open(dir: &Path, identity: LogIdentity, first_kept: u64, segment_bytes: u64) -> Result<Opened, StoreError> {
        let mut wal = Wal { dir: dir.to_owned(), identity, segment_bytes, segments: VecDeque::new() };
        let numbers = wal.segment_numbers()?;
        let mut found = Replay { first_kept, first: first_kept, locations: VecDeque::new(), next: None };
        for (at, number) in numbers.iter().enumerate() {
            if at > 0 && numbers[at - 1] + 1 != *number {
                let path = wal.segment_path(number - 1);
                return Err(StoreError::corrupt(&path, 0, "the file is missing"));
            }
            let segment = wal.load_segment(*number, at + 1 == numbers.len(), &mut found)?;
            wal.segments.push_back(segment);
        }
        if wal.segments.is_empty() {
            return Err(StoreError::Lost { dir: dir.to_owned() });
        }
        let Replay { first, mut locations, .. } = found;
        // This is checked for a log without entries too: a missing beginning is an error even if the rest was truncated.
        if first > first_kept {
            let path = wal.segment_path(numbers[0]);
            return Err(StoreError::corrupt(&path, 0, format!("the log starts at {first}, and entry {first_kept} is missing")));
        }
        wal.remove_purged(first_kept)?;
        locations.drain(..locations.len().min((first_kept - first) as usize));
        Ok(Opened { wal, first: first_kept, locations })
    }

    /// Appends entries with consecutive indexes from `first` on, and syncs them. Returns their locations.
    pub(crate) fn append(&mut self, first: u64, entries: &[Vec<u8>]) -> Result<Vec<EntryLocation>, StoreError> {
        debug_assert!(!entries.is_empty());
        // On a full disk, only the active segment has blocks for more entries.
        if self.active().length > self.segment_bytes && !reserve::is_in_use(&self.dir) {
            let next_index = self.active().next_index;
            self.start_segment(next_index)?;
        }
        let index = format!("{first}\n");
        let (mut parts, mut starts, mut length) = (vec![index.as_bytes()], Vec::with_capacity(entries.len()), index.len());
        for entry in entries {
            starts.push((length as u32, entry.len() as u32));
            parts.extend([entry.as_slice(), b"\n"]);
            length += entry.len() + 1;
        }
        let frame = self.write_frame(ENTRIES, &parts)?;
        let active = self.active();
        active.next_index = active.next_index.max(first + entries.len() as u64);
        let segment = &active.file;
        let frame_length = (FRAME_HEAD_BYTES + length) as u32;
        Ok(starts
            .into_iter()
            .map(|(start, length)| EntryLocation { segment: segment.clone(), frame, frame_length, start, length })
            .collect())
    }

    /// Removes the entries from `since` on, and syncs that.
    pub(crate) fn truncate(&mut self, since: u64) -> Result<(), StoreError> {
        self.write_frame(TRUNCATE, &[since.to_string().as_bytes()]).map(drop)
    }

    /// Removes the segments whose entries are all below `first_kept`. The caller has persisted `first_kept` before.
    pub(crate) fn remove_purged(&mut self, first_kept: u64) -> Result<(), StoreError> {
        while self.segments.len() > 1 && self.segments[0].next_index <= first_kept {
            let path = &self.segments[0].file.path;
            std::fs::remove_file(path)
                .and_then(|()| drover_files::sync_parent(path))
                .map_err(StoreError::io("remove", path))?;
            self.segments.pop_front();
        }
        Ok(())
    }

    fn active(&mut self) -> &mut Segment {
        self.segments.back_mut().expect("there is always an active segment")
    }

    fn write_frame(&mut self, kind: u8, payload: &[&[u8]]) -> Result<u64, StoreError> {
        let head = frame_head(kind, payload);
        let mut parts = [&head[..]].iter().chain(payload).map(|part| IoSlice::new(part)).collect_vec();
        let length: usize = parts.iter().map(|part| part.len()).sum();
        let active = self.active();
        let SegmentFile { path, file } = &*active.file;
        let appender = active.appender.get_or_insert_with(|| reserve::Log::new(path, file, active.length));
        let written = appender.append(file, active.length, &mut parts);
        written.and_then(|()| file.sync_data()).map_err(StoreError::io("write to", path))?;
        let at = active.length;
        active.length += length as u64;
        Ok(at)
    }

    /// Starts a new segment.
    fn start_segment(&mut self, next_index: u64) -> Result<(), StoreError> {
        let number = self.segments.back().map_or(1, |segment| segment.number + 1);
        let path = self.segment_path(number);
        let header = Header { format: FORMAT, identity: self.identity, number };
        let bytes = frame(HEADER, &[&drover_core::model::json::to_vec(&header)]);
        let file = files::write_atomically(&path, &[&bytes])?;
        let file = Arc::new(SegmentFile { path, file });
        if let Some(last) = self.segments.back()
            && let Err(error) = last.file.file.set_len(last.length)
        {
            tracing::warn!(path = %last.file.path.display(), %error, "cannot release the unused blocks of a segment, ignoring");
        }
        self.segments.push_back(Segment { file, number, length: bytes.len() as u64, next_index, appender: None });
        Ok(())
    }

    fn segment_path(&self, number: u64) -> PathBuf {
        self.dir.join(format!("{PREFIX}{number:020}"))
    }

    fn segment_numbers(&self) -> Result<Vec<u64>, StoreError> {
        let failed = || StoreError::io("read the directory", &self.dir);
        let mut numbers = Vec::new();
        for entry in std::fs::read_dir(&self.dir).map_err(failed())? {
            let name = entry.map_err(failed())?.file_name();
            // Other files do not belong to the log, or are temporary files (`.new`) of a segment that was never used.
            let number = name.to_str().and_then(|name| name.strip_prefix(PREFIX));
            numbers.extend(number.and_then(|number| number.parse::<u64>().ok()));
        }
        numbers.sort();
        Ok(numbers)
    }

    fn load_segment(&self, number: u64, is_last: bool, found: &mut Replay) -> Result<Segment, StoreError> {
        let path = self.segment_path(number);
        let bytes = std::fs::read(&path).map_err(StoreError::io("read", &path))?;
        let file = File::options().read(true).append(true).open(&path).map_err(StoreError::io("open", &path))?;
        if is_last {
            // If a process was killed before it synced its last write, that write can be read here, but may not be on the disk yet.
            file.sync_data().map_err(StoreError::io("sync", &path))?;
        }
        let file = Arc::new(SegmentFile { path, file });
        let path = &file.path;
        let mut at = 0;
        while at < bytes.len() {
            match read_frame(&bytes[at..]) {
                Some((kind, payload)) => {
                    if (at == 0) != (kind == HEADER) {
                        return Err(StoreError::corrupt(path, at as u64, "a header is missing or out of place"));
                    }
                    match kind {
                        HEADER => self.check_header(path, number, payload)?,
                        _ => found
                            .add_frame(&file, at, kind, payload)
                            .map_err(|what| StoreError::corrupt(path, at as u64, what))?,
                    }
                    at += FRAME_HEAD_BYTES + payload.len();
                }
                None if is_last && at > 0 && !contains_frame(&bytes[at + 1..]) => {
                    tracing::warn!(
                        path = %path.display(), offset = at, bytes = bytes.len() - at,
                        "cutting off a write that was not complete when this machine stopped; no acknowledged entry is lost"
                    );
                    let cut = file.file.set_len(at as u64).and_then(|()| file.file.sync_all());
                    cut.map_err(StoreError::io("cut", path))?;
                    break;
                }
                None => return Err(StoreError::corrupt(path, at as u64, "a frame is damaged")),
            }
        }
        if at == 0 {
            return Err(StoreError::corrupt(path, 0, "the file is empty"));
        }
        let next_index = found.highest_next_index().max(self.segments.back().map_or(0, |segment| segment.next_index));
        Ok(Segment { file, number, length: at as u64, next_index, appender: None })
    }

    fn check_header(&self, path: &Path, number: u64, payload: &[u8]) -> Result<(), StoreError> {
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }
        let unreadable = |error: serde_json::Error| StoreError::corrupt(path, 0, error.to_string());
        let Format { format } = serde_json::from_slice(payload).map_err(unreadable)?;
        if format > FORMAT {
            return Err(StoreError::Newer { path: path.to_owned(), found: format });
        }
        let header: Header = serde_json::from_slice(payload).map_err(unreadable)?;
        if header.identity != self.identity {
            return Err(StoreError::Foreign { path: path.to_owned(), found: header.identity, wanted: self.identity });
        }
        if header.number != number {
            return Err(StoreError::corrupt(path, 0, format!("the header belongs to segment {}", header.number)));
        }
        Ok(())
    }
}

/// Reads entries. Adjacent entries of a segment are read with one system call.
pub(crate) fn read(locations: &[EntryLocation]) -> Result<Vec<Vec<u8>>, StoreError> {
    let mut entries = Vec::with_capacity(locations.len());
    let mut rest = locations;
    while let Some(first) = rest.first() {
        let frame_end = |location: &EntryLocation| location.frame + u64::from(location.frame_length);
        let fits = |location: &&EntryLocation| {
            Arc::ptr_eq(&location.segment, &first.segment)
                && location.frame >= first.frame
                && frame_end(location) - first.frame <= SPAN_BYTES.max(u64::from(first.frame_length))
        };
        let together = rest.iter().take_while(fits).count();
        let (span, later) = rest.split_at(together);
        let path = &first.segment.path;
        let end = frame_end(span.last().expect("the first fits with itself"));
        let mut buffer = vec![0; (end - first.frame) as usize];
        first.segment.file.read_exact_at(&mut buffer, first.frame).map_err(StoreError::io("read", path))?;
        let mut checked = None;
        for location in span {
            let at = (location.frame - first.frame) as usize;
            if checked != Some(at) {
                read_frame(&buffer[at..]).ok_or_else(|| StoreError::corrupt(path, location.frame, "a frame is damaged"))?;
                checked = Some(at);
            }
            let start = at + FRAME_HEAD_BYTES + location.start as usize;
            entries.push(buffer[start..start + location.length as usize].to_vec());
        }
        rest = later;
    }
    Ok(entries)
}

/// Rebuilds the list of entries from the frames, in order.
struct Replay {
    first_kept: u64,
    first: u64,
    locations: VecDeque<EntryLocation>,
    /// Index of the next entry, once an entry or a truncation was read.
    next: Option<u64>,
}

impl Replay {
    fn add_frame(&mut self, file: &Arc<SegmentFile>, at: usize, kind: u8, payload: &[u8]) -> Result<(), String> {
        match kind {
            ENTRIES => {
                let (first, ranges) = split_entries(payload).ok_or("the entries have an invalid format")?;
                let next = first.checked_add(ranges.len() as u64).ok_or("the index is out of range")?;
                self.continue_at(first)?;
                self.next = Some(next);
                let frame_length = (FRAME_HEAD_BYTES + payload.len()) as u32;
                self.locations.extend(ranges.into_iter().map(|range| EntryLocation {
                    segment: file.clone(),
                    frame: at as u64,
                    frame_length,
                    start: range.start as u32,
                    length: range.len() as u32,
                }));
                Ok(())
            }
            TRUNCATE => {
                let since: u64 = parse(payload).ok_or("a truncation without an index")?;
                self.locations.truncate(since.saturating_sub(self.first) as usize);
                self.next = self.next.map(|next| next.min(since));
                Ok(())
            }
            other => Err(format!("a frame of unknown kind {other}")),
        }
    }

    fn continue_at(&mut self, first: u64) -> Result<(), String> {
        match self.next {
            Some(next) if next == first && !self.locations.is_empty() => Ok(()),
            // After a snapshot was installed, the log continues after it. The skipped entries are purged.
            Some(next) if next != first && (next > first || next > self.first_kept) => {
                Err(format!("entry {first} follows where {next} was expected"))
            }
            _ => {
                self.locations.clear();
                self.first = first;
                Ok(())
            }
        }
    }

    fn highest_next_index(&self) -> u64 {
        self.next.unwrap_or(0)
    }
}

/// The frame whose payload consists of these parts.
pub(crate) fn frame(kind: u8, payload: &[&[u8]]) -> Vec<u8> {
    [frame_head(kind, payload), payload.concat()].concat()
}

fn frame_head(kind: u8, payload: &[&[u8]]) -> Vec<u8> {
    let length: usize = payload.iter().map(|part| part.len()).sum();
    let mut bytes = Vec::with_capacity(FRAME_HEAD_BYTES);
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&[kind, 0, 0, 0]);
    bytes.extend_from_slice(&u32::try_from(length).expect("proposals are limited to far less than 4 GiB").to_le_bytes());
    bytes.extend_from_slice(&checksum(&bytes[4..12], payload).to_le_bytes());
    bytes
}

/// Decodes the frame at the start of `bytes`. `None` if it is incomplete or its checksum is wrong.
fn read_frame(bytes: &[u8]) -> Option<(u8, &[u8])> {
    let head = bytes.get(..FRAME_HEAD_BYTES)?;
    let number = |at: usize| u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
    let payload = bytes.get(FRAME_HEAD_BYTES..FRAME_HEAD_BYTES.checked_add(number(8) as usize)?)?;
    let is_intact = head[..4] == MAGIC && checksum(&head[4..12], &[payload]) == number(12);
    is_intact.then_some((head[4], payload))
}

fn checksum(head: &[u8], payload: &[&[u8]]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(head);
    payload.iter().for_each(|part| hasher.update(part));
    hasher.finalize()
}

/// Whether the bytes contain an intact frame at any position.
fn contains_frame(bytes: &[u8]) -> bool {
    let starts = bytes.windows(MAGIC.len()).enumerate().filter(|(_, window)| *window == MAGIC);
    starts.into_iter().any(|(at, _)| read_frame(&bytes[at..]).is_some())
}

/// Decodes the payload of entries: the index of the first one, and the range of each in the payload.
fn split_entries(payload: &[u8]) -> Option<(u64, Vec<Range<usize>>)> {
    let mut ends = payload.iter().enumerate().filter(|(_, byte)| **byte == b'\n').map(|(at, _)| at);
    let line = ends.next()?;
    let first = parse(&payload[..line])?;
    let mut start = line + 1;
    let ranges: Vec<_> = ends.map(|end| std::mem::replace(&mut start, end + 1)..end).collect();
    (start == payload.len() && !ranges.is_empty()).then_some((first, ranges))
}

fn parse(digits: &[u8]) -> Option<u64> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// Locks the directory for this process until the returned file is dropped.
pub(crate) fn lock(dir: &Path) -> Result<File, StoreError> {
    let path = dir.join("LOCK");
    let file = File::options().write(true).create(true).truncate(false).open(&path);
    let file = file.map_err(StoreError::io("open", &path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(std::fs::TryLockError::WouldBlock) => Err(StoreError::Locked { dir: dir.to_owned() }),
        Err(std::fs::TryLockError::Error(error)) => Err(StoreError::io("lock", &path)(error)),
    }
}

#[cfg(test)]
mod tests;
