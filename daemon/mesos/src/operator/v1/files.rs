//! Files of sandboxes in responses.

use super::message::{Encode, Message, list};
use crate::messages::Nanoseconds;
use crate::operator::files::path_of;
use drover_api::agent::FileEntry;
use drover_api::base64::Base64;
use serde::Serialize;

/// An entry of a directory. Its owners are numbers, as in `/files/browse`.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct FileInfo {
    #[prost(string, required, tag = "1")]
    path: String,
    #[prost(int32, required, tag = "2")]
    nlink: i32,
    #[prost(uint64, required, tag = "3")]
    size: u64,
    #[prost(message, required, tag = "4")]
    mtime: Nanoseconds,
    #[prost(uint32, required, tag = "5")]
    mode: u32,
    #[prost(string, required, tag = "6")]
    uid: String,
    #[prost(string, required, tag = "7")]
    gid: String,
}

/// `LIST_FILES`: the entries of the directory `path`.
pub fn list_files(path: &str, entries: &[FileEntry]) -> impl Encode + use<> {
    let info = |entry: &FileEntry| FileInfo {
        path: path_of(path, entry),
        nlink: entry.links.try_into().unwrap_or(i32::MAX),
        size: entry.size,
        mtime: Nanoseconds { nanoseconds: entry.modified_secs.saturating_mul(1_000_000_000) },
        mode: entry.mode,
        uid: entry.uid.to_string(),
        gid: entry.gid.to_string(),
    };
    Message(("LIST_FILES", 6), list("file_infos", entries.iter().map(info)))
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct ReadFile {
    #[prost(uint64, required, tag = "1")]
    size: u64,
    #[prost(bytes = "vec", required, tag = "2")]
    #[serde(with = "Base64")]
    data: Vec<u8>,
}

/// `READ_FILE`: bytes of a file with this size.
pub fn read_file(size: u64, data: Vec<u8>) -> impl Encode {
    Message(("READ_FILE", 7), ReadFile { size, data })
}
