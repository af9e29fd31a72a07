//! Cuts the members of one group into [parts](super::parts).

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::time::Instant;

use super::outbox::{Outbox, Upload};
use super::parts::{PIECE_BYTES, Part};
use crate::entry::Attributes;
use crate::error::{Context, Error, Result};
use crate::heads;
use crate::progress::Progress;

/// What may happen between two parts.
#[derive(Clone, Copy)]
pub(super) enum Pace<'a> {
    /// A batch, if the disk fills up, or the new parts have this many bytes.
    Uploads(Upload<'a>, u64),
    /// Nothing, because tasks are frozen until this time at the latest.
    Frozen(Instant),
}

pub(super) struct Cutter<'a, 'b> {
    outbox: &'a mut Outbox<'b>,
    pace: Pace<'a>,
    progress: &'a Progress,
    volume: usize,
    group: u128,
    /// The index and the content of the next part.
    index: u64,
    content: Vec<u8>,
    parts: Vec<Part>,
}

impl Pace<'_> {
    /// Fails if the tasks run again. That is reported by whatever has thawed them.
    pub(super) fn check(self) -> Result<()> {
        match self {
            Self::Frozen(until) if Instant::now() > until => Err(Error::Failed("the freeze is over".to_owned())),
            _ => Ok(()),
        }
    }
}

impl<'a, 'b> Cutter<'a, 'b> {
    pub(super) fn new(outbox: &'a mut Outbox<'b>, pace: Pace<'a>, progress: &'a Progress, volume: usize, group: u128) -> Self {
        Self { outbox, pace, progress, volume, group, index: 0, content: Vec::new(), parts: Vec::new() }
    }

    /// Adds the head of a member.
    pub(super) fn add(&mut self, head: &[u8]) -> Result<()> {
        if self.content.len() as u64 >= PIECE_BYTES {
            self.cut(self.index + 1)?;
        }
        self.content.extend(head);
        Ok(())
    }

    /// Adds a regular file. Returns `false` if it is shorter than `size`. One that is larger than a piece must be the only member: its head
    /// and each piece are a part, so that a change only concerns the pieces that have it.
    pub(super) fn add_file(&mut self, file: &File, path: &[u8], attributes: &Attributes, size: u64) -> Result<bool> {
        let extents = heads::extents_of(file, size).cannot("read", path)?;
        self.add(&heads::of_file(path, attributes, size, &extents))?;
        for (mut offset, end) in extents.iter().copied() {
            while offset < end {
                let index = offset / PIECE_BYTES + 1;
                if size > PIECE_BYTES && index != self.index {
                    self.cut(index)?;
                }
                let (start, length) = (self.content.len(), end.min(index.saturating_mul(PIECE_BYTES)) - offset);
                self.content.resize(start + length as usize, 0);
                match file.read_exact_at(&mut self.content[start..], offset) {
                    Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(false),
                    result => result.cannot("read", path)?,
                }
                self.progress.step(|numbers| numbers.bytes += length);
                offset += length;
            }
        }
        self.content.extend(heads::padding(heads::stored(&extents)));
        Ok(true)
    }

    pub(super) fn finish(mut self) -> Result<Vec<Part>> {
        self.cut(0).map(|()| self.parts)
    }

    fn cut(&mut self, next: u64) -> Result<()> {
        let index = std::mem::replace(&mut self.index, next);
        if self.content.is_empty() {
            return Ok(());
        }
        let part = Part::of(self.volume, self.group, index, &self.content);
        self.outbox.put(part, &self.content)?;
        self.parts.push(part);
        self.content.clear();
        match self.pace {
            Pace::Uploads(upload, bytes_max) => self.outbox.make_room(bytes_max, upload),
            frozen @ Pace::Frozen(_) => frozen.check(),
        }
    }
}
