//! What the archives of a backup consist of, and the file in which a node keeps that for the next backup. The file can be lost or
//! outdated at any time. Its parts are named after their content, so the worst that follows is a parent without them.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::path::Path;

use super::parts::Part;
use crate::blocks::checksum;
use crate::entry::Attributes;
use crate::error::{Context, Result};
use crate::wire::{BUFFER_BYTES, Input, NONE, Output};

/// With the version of the file, and of the meaning of its keys.
const MAGIC: u64 = u64::from_le_bytes(*b"drvsave1");

pub(super) struct Plan {
    /// For all checksums, so that nobody can prepare contents with equal ones.
    pub(super) seed: u64,
    /// The snapshot that has its parts.
    pub(super) snapshot: Option<String>,
    /// By their numbers.
    pub(super) groups: HashMap<u128, Group>,
}

/// Members of an archive that are read together.
pub(super) struct Group {
    /// A checksum of the paths and the stamps of its members, which each change alters. [`NONE`] if that is not certain.
    pub(super) key: u128,
    /// The number of the last pass that has found it.
    pub(super) pass: u32,
    pub(super) parts: Vec<Part>,
    /// Set in place of the parts, until they are cut from it.
    pub(super) clone: Option<Box<Cloned>>,
}

/// A file whose blocks a clone shares.
pub(super) struct Cloned {
    pub(super) volume: usize,
    pub(super) path: Vec<u8>,
    pub(super) attributes: Attributes,
    pub(super) size: u64,
}

impl Plan {
    pub(super) fn empty() -> Self {
        Self { seed: RandomState::new().hash_one(0), snapshot: None, groups: HashMap::new() }
    }

    /// `None` unless the file is whole, and of volumes with these names.
    pub(super) fn read(file: &Path, names: &[String]) -> Option<Self> {
        let bytes = std::fs::read(file).ok()?;
        let (mut content, sum) = bytes.split_last_chunk::<16>()?;
        let is_whole = checksum(MAGIC, content) == u128::from_le_bytes(*sum);
        let mut input = Input::new(&mut content);
        if !is_whole || input.wide().ok()? != of_names(names) {
            return None;
        }
        let (seed, snapshot) = (input.number().ok()?, String::from_utf8(input.path().ok()?).ok()?);
        let groups = (0..input.number().ok()?).map(|_| read_group(&mut input)).collect::<Result<_>>().ok()?;
        Some(Self { seed, snapshot: Some(snapshot), groups })
    }

    /// Replaces the file. `draft` is on the same file system. It needs no sync, because it has a checksum.
    pub(super) fn write(&self, file: &Path, draft: &Path, names: &[String]) -> Result<()> {
        let mut bytes = Vec::new();
        let mut output = Output::new(&mut bytes, BUFFER_BYTES);
        let snapshot = self.snapshot.as_deref().unwrap_or_default();
        output.wide(of_names(names)).number(self.seed).bytes(snapshot.as_bytes()).number(self.groups.len() as u64);
        for (number, Group { key, parts, .. }) in &self.groups {
            output.wide(*number).wide(*key).number(parts.len() as u64);
            for Part { volume, index, checksum, length, .. } in parts {
                output.number(*volume as u64).number(*index).wide(*checksum).number(*length);
            }
        }
        output.flush().of_state()?;
        drop(output);
        bytes.extend(checksum(MAGIC, &bytes).to_le_bytes());
        std::fs::write(draft, bytes).and_then(|()| std::fs::rename(draft, file)).of_state()
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = Part> {
        self.groups.values().flat_map(|group| &group.parts).copied()
    }

    pub(super) fn set_of_parts(&self) -> HashSet<Part> {
        self.parts().collect()
    }
}

impl Group {
    /// One that the next pass makes again.
    pub(super) fn unverified(pass: u32, parts: Vec<Part>) -> Self {
        Self { key: NONE, pass, parts, clone: None }
    }
}

fn read_group(input: &mut Input) -> Result<(u128, Group)> {
    let (group, key, count) = (input.wide()?, input.wide()?, input.number()?);
    let read_part = |_| {
        let (volume, index) = (input.number()? as usize, input.number()?);
        Ok(Part { volume, group, index, checksum: input.wide()?, length: input.number()? })
    };
    let parts = (0..count).map(read_part).collect::<Result<_>>()?;
    Ok((group, Group { key, pass: 0, parts, clone: None }))
}

fn of_names(names: &[String]) -> u128 {
    checksum(MAGIC, names.join("/").as_bytes())
}
