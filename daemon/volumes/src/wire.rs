//! The messages of one pass of a copy. Each is a byte for its kind, and its fields; numbers are little-endian.
//!
//! ```text
//!  sender                                             receiver
//!    │ MAGIC is_last seed ──────────────────────────────▶│
//!    │◀───────────────────────────────── READY | COMPLETE │
//!    │ ENTER, FILE, OTHER, LEAVE for the whole tree ─────▶│  creates and removes entries
//!    │◀──────────── WANT, with a HAVE for each block, END │  for each file that it does not know to be unchanged
//!    │ OPEN, DATA or HOLE where they differ, CLOSE ──────▶│  reads back what it has written
//!    │◀────────────────────────────────────────────── END │
//!    │ END ──────────────────────────────────────────────▶│  syncs
//! ```
//!
//! The receiver sends in one thread and receives in another, so nobody waits for a round trip for each file.

use std::io::{BufReader, BufWriter, Read, Write};

use rustix::fs::Timespec;

use crate::blocks::{BLOCK_BYTES, Block};
use crate::entry::{Attributes, EXTENDED_BYTES_MAX};
use crate::error::{Context, Error, Result};
use crate::tree::PATH_BYTES_MAX;

/// With the version of the messages.
pub(crate) const MAGIC: u64 = u64::from_le_bytes(*b"drvcopy1");

pub(crate) const READY: u8 = b'R';
/// The volume exists already.
pub(crate) const COMPLETE: u8 = b'!';
/// Name.
pub(crate) const ENTER: u8 = b'(';
/// Attributes.
pub(crate) const LEAVE: u8 = b')';
/// Name, identity if it has several names, stamp, size, allocated bytes.
pub(crate) const FILE: u8 = b'F';
/// Name, identity if it has several names, attributes, device, target of a symbolic link.
pub(crate) const OTHER: u8 = b'X';
/// Path.
pub(crate) const WANT: u8 = b'W';
/// Path. In a round, in place of a `WANT` up to its `END`: the receiver has this file of the sender's kept snapshot.
pub(crate) const WANT_CHANGES: u8 = b'K';
/// Block.
pub(crate) const HAVE: u8 = b'H';
/// Path.
pub(crate) const OPEN: u8 = b'O';
/// Block, bytes.
pub(crate) const DATA: u8 = b'D';
/// Start, end.
pub(crate) const HOLE: u8 = b'0';
/// Size, stamp if a later change would alter it, attributes.
pub(crate) const CLOSE: u8 = b'C';
pub(crate) const END: u8 = b'.';

/// In place of an identity or a stamp.
pub(crate) const NONE: u128 = 0;

pub(crate) const BUFFER_BYTES: usize = 256 << 10;

/// Writes fields. The first error is kept for [`Output::check`].
pub(crate) struct Output<'a> {
    writer: BufWriter<&'a mut (dyn Write + Send)>,
    result: std::io::Result<()>,
}

pub(crate) struct Input<'a>(BufReader<&'a mut (dyn Read + Send)>);

impl<'a> Output<'a> {
    pub(crate) fn new(writer: &'a mut (dyn Write + Send), buffer_bytes: usize) -> Self {
        Self { writer: BufWriter::with_capacity(buffer_bytes, writer), result: Ok(()) }
    }

    pub(crate) fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        if self.result.is_ok() {
            self.result = self.writer.write_all(bytes);
        }
        self
    }

    pub(crate) fn byte(&mut self, byte: u8) -> &mut Self {
        self.raw(&[byte])
    }

    pub(crate) fn number(&mut self, number: u64) -> &mut Self {
        self.raw(&number.to_le_bytes())
    }

    pub(crate) fn wide(&mut self, number: u128) -> &mut Self {
        self.raw(&number.to_le_bytes())
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.number(bytes.len() as u64).raw(bytes)
    }

    pub(crate) fn block(&mut self, block: Block) -> &mut Self {
        self.number(block.offset).number(block.length as u64).wide(block.checksum)
    }

    pub(crate) fn attributes(&mut self, attributes: &Attributes) -> &mut Self {
        self.number(attributes.mode.into()).number(attributes.user.into()).number(attributes.group.into());
        for time in [attributes.accessed, attributes.modified] {
            self.number(time.tv_sec.cast_unsigned()).number(time.tv_nsec.cast_unsigned());
        }
        for (name, value) in &attributes.extended {
            self.bytes(name).bytes(value);
        }
        self.bytes(b"")
    }

    pub(crate) fn check(&mut self) -> std::io::Result<()> {
        std::mem::replace(&mut self.result, Ok(()))
    }

    pub(crate) fn flush(&mut self) -> std::io::Result<()> {
        self.check().and_then(|()| self.writer.flush())
    }
}

impl<'a> Input<'a> {
    pub(crate) fn new(reader: &'a mut (dyn Read + Send)) -> Self {
        Self(BufReader::with_capacity(BUFFER_BYTES, reader))
    }

    pub(crate) fn raw(&mut self, bytes: &mut [u8]) -> Result<()> {
        self.0.read_exact(bytes).of_stream()
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        self.raw(&mut bytes).map(|()| bytes)
    }

    pub(crate) fn byte(&mut self) -> Result<u8> {
        self.array().map(u8::from_le_bytes)
    }

    pub(crate) fn number(&mut self) -> Result<u64> {
        self.array().map(u64::from_le_bytes)
    }

    pub(crate) fn wide(&mut self) -> Result<u128> {
        self.array().map(u128::from_le_bytes)
    }

    fn length(&mut self, max: usize) -> Result<usize> {
        usize::try_from(self.number()?).ok().filter(|length| *length <= max).ok_or_else(invalid)
    }

    fn bytes(&mut self, max: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; self.length(max)?];
        self.raw(&mut bytes).map(|()| bytes)
    }

    pub(crate) fn path(&mut self) -> Result<Vec<u8>> {
        self.bytes(PATH_BYTES_MAX)
    }

    pub(crate) fn block(&mut self) -> Result<Block> {
        Ok(Block { offset: self.number()?, length: self.length(BLOCK_BYTES)?, checksum: self.wide()? })
    }

    pub(crate) fn attributes(&mut self) -> Result<Attributes> {
        let mut small = || u32::try_from(self.number()?).map_err(|_| invalid());
        let (mode, user, group) = (small()?, small()?, small()?);
        let mut time = || Ok(Timespec { tv_sec: self.number()?.cast_signed(), tv_nsec: self.number()?.cast_signed() });
        let (accessed, modified) = (time()?, time()?);
        let (mut extended, mut left) = (Vec::new(), EXTENDED_BYTES_MAX);
        loop {
            let name = self.bytes(left)?;
            if name.is_empty() {
                return Ok(Attributes { mode, user, group, accessed, modified, extended });
            }
            let value = self.bytes(left - name.len())?;
            left -= name.len() + value.len();
            extended.push((name, value));
        }
    }
}

pub(crate) fn invalid() -> Error {
    Error::Failed("the other node has sent an invalid message: do both run the same version of drover?".to_owned())
}
