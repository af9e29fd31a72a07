//! The file that describes a store path in a binary cache of Nix. It also has a checksum of the archive, which Nix ignores: with that a
//! master finds corruption while it sends, where SHA-256 would take longer than the transfer.

use drover_api::closures::check;
use drover_api::drover::PathInfo;
use itertools::Itertools;

const STORE: &str = "/nix/store/";

/// The hash in the name of a valid store path. It names the path's files.
pub(super) fn hash_of(path: &str) -> &str {
    &path[STORE.len()..][..32]
}

pub(super) fn write(info: &PathInfo, checksum: u32) -> String {
    let PathInfo { path, nar_hash, nar_size, references, signatures, ca } = info;
    let (hash, references) = (hash_of(path), references.iter().map(|path| &path[STORE.len()..]).join(" "));
    let more = signatures.iter().map(|one| format!("Sig: {one}\n")).chain(ca.iter().map(|ca| format!("CA: {ca}\n"))).join("");
    format!(
        "StorePath: {path}\nURL: {hash}.nar\nCompression: none\nNarHash: {nar_hash}\nNarSize: {nar_size}\nReferences: {references}\n\
         {more}DroverCrc32: {checksum}\n"
    )
}

/// `None`: the file is corrupt.
pub(super) fn read(text: &str) -> Option<(PathInfo, u32)> {
    let lines = text.strip_suffix('\n')?.lines().filter_map(|line| line.split_once(": ")).into_group_map();
    let one = |key: &str| Some((*lines.get(key)?.first()?).to_owned());
    let info = PathInfo {
        path: one("StorePath")?,
        nar_hash: one("NarHash")?,
        nar_size: one("NarSize")?.parse().ok()?,
        references: one("References")?.split_whitespace().map(|name| format!("{STORE}{name}")).collect(),
        signatures: lines.get("Sig").into_iter().flatten().map(|one| (*one).to_owned()).collect(),
        ca: one("CA"),
    };
    check(&info).is_empty().then_some((info, one("DroverCrc32")?.parse().ok()?))
}
