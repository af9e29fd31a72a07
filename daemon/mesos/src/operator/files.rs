//! Files of sandboxes in responses: those of `/files/browse` and `/files/read`.

use drover_api::agent::FileEntry;
use serde_json::{Value, json};

/// `/files/browse`: the entries of the directory `path`.
pub fn browse(path: &str, entries: &[FileEntry]) -> Value {
    entries.iter().map(|entry| file_info(path, entry)).collect()
}

/// `/files/read`: the bytes at `offset`, as text.
///
/// Clients add the length of the text to the offset of their next request. So each byte that is not UTF-8 becomes one `?`, and an
/// incomplete character at the end is left for the next request, unless there is nothing else.
pub fn read(offset: u64, bytes: &[u8]) -> Value {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        let is_last = text.len() + chunk.invalid().len() == bytes.len();
        let is_incomplete = str::from_utf8(chunk.invalid()).is_err_and(|error| error.error_len().is_none());
        if !(is_last && is_incomplete) || text.is_empty() {
            text.extend(chunk.invalid().iter().map(|_| '?'));
        }
    }
    json!({ "data": text, "offset": offset })
}

/// The path of an entry of a directory.
pub(super) fn path_of(directory: &str, entry: &FileEntry) -> String {
    format!("{}/{}", directory.trim_end_matches('/'), entry.name)
}

/// Owners are numbers, as in Mesos for those without a name: a dynamic user has one only while its task runs.
fn file_info(directory: &str, entry: &FileEntry) -> Value {
    json!({
        "path": path_of(directory, entry),
        "nlink": entry.links,
        "size": entry.size,
        "mtime": entry.modified_secs,
        "mode": mode_text(entry.mode),
        "uid": entry.uid.to_string(),
        "gid": entry.gid.to_string(),
    })
}

/// The type and the permissions as `ls -l` shows them: `-rw-r--r--`. The numbers are those of inode(7).
fn mode_text(mode: u32) -> String {
    let kind = match mode >> 12 {
        0o01 => 'p',
        0o02 => 'c',
        0o04 => 'd',
        0o06 => 'b',
        0o12 => 'l',
        0o14 => 's',
        _ => '-',
    };
    let permissions = "rwxrwxrwx".char_indices().map(|(at, letter)| if mode & (0o400 >> at) == 0 { '-' } else { letter });
    std::iter::once(kind).chain(permissions).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::v1::list_files;

    #[test]
    fn each_api_has_its_format_of_an_entry() {
        let entries = [FileEntry { name: "a".into(), mode: 0o040_751, links: 2, size: 7, modified_secs: 9, uid: 1, gid: 3 }];
        let old = json!([{ "path": "/x/a", "nlink": 2, "size": 7, "mtime": 9, "mode": "drwxr-x--x", "uid": "1", "gid": "3" }]);
        assert_eq!(browse("/x/", &entries), old);
        let info = &json!(list_files("/x", &entries))["list_files"]["file_infos"][0];
        assert_eq!((&info["mode"], &info["mtime"]), (&json!(0o040_751), &json!({ "nanoseconds": 9_000_000_000_u64 })));
        assert_eq!(json!(list_files("/x", &[])), json!({ "type": "LIST_FILES", "list_files": {} }));
        assert_eq!([0o100_644, 0o120_777, 0o010_600].map(mode_text), ["-rw-r--r--", "lrwxrwxrwx", "prw-------"]);
    }

    #[test]
    fn the_text_has_as_many_bytes_as_it_stands_for() {
        for (bytes, text) in
            [(&b"caf\xc3\xa9"[..], "café"), (b"caf\xc3", "caf"), (b"\xc3", "?"), (b"a\xe2\x82b\xff", "a??b?"), (b"", "")]
        {
            assert_eq!(read(5, bytes), json!({ "data": text, "offset": 5 }), "{bytes:?}");
        }
    }
}
