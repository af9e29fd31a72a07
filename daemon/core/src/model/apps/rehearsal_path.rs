//! The paths of [rehearsals](super::rehearsal). The copy of `/shop/db` is `/rehearsal--1a2b3c4d/shop/db`.
//!
//! So a rehearsal is a zone of its own, short names find the other copies, and nothing that concerns the group `/shop` includes a copy.
//! The path alone names the original, so tokens and the grants of nodes apply to a copy without the state.

use crate::model::ids::GroupId;

const PREFIX: &str = "/rehearsal--";

/// The number of hexadecimal digits in the id of a rehearsal.
pub const ID_DIGITS: usize = 8;

/// The group of the rehearsal with this id. `None` if that is no id.
pub fn group_of(id: &str) -> Option<GroupId> {
    GroupId::parse(&format!("{PREFIX}{id}")).ok().filter(|group| rehearsal_of(group.as_str()) == Some(group.as_str()))
}

/// The id of the rehearsal with this group. It is also the id of the transfer that copies its volumes.
pub fn id_of(group: &GroupId) -> &str {
    group.as_str().strip_prefix(PREFIX).unwrap_or_default()
}

/// The group of the rehearsal that has this path.
pub fn rehearsal_of(path: &str) -> Option<&str> {
    let (id, rest) = path.strip_prefix(PREFIX)?.split_at_checked(ID_DIGITS)?;
    let is_id = id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    (is_id && (rest.is_empty() || rest.starts_with('/'))).then(|| &path[..PREFIX.len() + ID_DIGITS])
}

/// Whether a path is in a rehearsal.
pub fn is_copy(path: &str) -> bool {
    rehearsal_of(path).is_some()
}

/// The path that a copy stands for. Every other path stands for itself.
pub fn original_of(path: &str) -> &str {
    match rehearsal_of(path).map(|group| &path[group.len()..]) {
        None => path,
        Some("") => "/",
        Some(original) => original,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_names_its_rehearsal_and_its_original() {
        for (path, rehearsal, original) in [
            ("/rehearsal--1a2b3c4d/shop/db", Some("/rehearsal--1a2b3c4d"), "/shop/db"),
            ("/rehearsal--1a2b3c4d", Some("/rehearsal--1a2b3c4d"), "/"),
            ("/rehearsal--1a2b3c4d5/db", None, "/rehearsal--1a2b3c4d5/db"),
            ("/rehearsal--of-today/db", None, "/rehearsal--of-today/db"),
            ("/rehearsal-20270105/db", None, "/rehearsal-20270105/db"),
            ("/shop/rehearsal--1a2b3c4d/db", None, "/shop/rehearsal--1a2b3c4d/db"),
        ] {
            assert_eq!((rehearsal_of(path), original_of(path)), (rehearsal, original), "{path}");
        }
        assert_eq!(group_of("1a2b3c4d").as_ref().map(id_of), Some("1a2b3c4d"));
        assert_eq!((group_of("1a2b3c4d/shop"), group_of("1a2b")), (None, None));
    }
}
