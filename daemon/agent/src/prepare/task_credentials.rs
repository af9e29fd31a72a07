//! Checks the files of a task's credentials before it starts, because systemd's error does not name the missing file.

use drover_core::node::unit::{PropertyValue, StartError};
use std::io::ErrorKind;
use std::os::unix::fs::FileTypeExt;

/// Checks the files of the credentials among a unit's properties. Follows symbolic links, as systemd does. Files that
/// this process may not access are left to systemd.
///
/// # Errors
/// Lists every credential without a file.
pub(crate) async fn check(properties: &[(String, PropertyValue)]) -> Result<(), StartError> {
    let mut missing = Vec::new();
    for (_, value) in properties.iter().filter(|(name, _)| name.starts_with("LoadCredential")) {
        let PropertyValue::Pairs(credentials) = value else { continue };
        for (name, path) in credentials {
            match tokio::fs::metadata(path).await {
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                    missing.push(format!("{name} ({path} does not exist)"));
                }
                // systemd would connect to the socket as root.
                Ok(found) if found.file_type().is_socket() => missing.push(format!("{name} ({path} is a socket)")),
                _ => {}
            }
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    let missing = missing.join(", ");
    Err(StartError::Missing(format!(
        "the node does not have its credentials: {missing}. Put the files there, or name others in LoadCredential"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn all_credentials_without_a_file_are_reported() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
        std::fs::write(at("db"), "secret").unwrap();
        std::os::unix::fs::symlink(at("db"), at("link")).unwrap();
        std::os::unix::fs::symlink(at("missing"), at("dangling")).unwrap();
        let _socket = std::os::unix::net::UnixListener::bind(at("socket")).unwrap();
        let properties = |names: &[&str]| {
            let pairs = names.iter().map(|name| ((*name).to_owned(), at(name))).collect();
            [("LoadCredential".to_owned(), PropertyValue::Pairs(pairs)), ("Nice".to_owned(), PropertyValue::I32(1))]
        };
        assert_eq!(check(&properties(&["db", "link"])).await, Ok(()));
        let error = check(&properties(&["db", "dangling", "other", "socket"])).await.unwrap_err();
        let (dangling, other, socket) = (at("dangling"), at("other"), at("socket"));
        let missing =
            format!("dangling ({dangling} does not exist), other ({other} does not exist), socket ({socket} is a socket)");
        let expected =
            format!("the node does not have its credentials: {missing}. Put the files there, or name others in LoadCredential");
        assert_eq!(error, StartError::Missing(expected));
    }
}
