//! Finds the credentials for a registry in a secret.

use data_encoding::BASE64;
use drover_core::model::tasks::image::DOCKER_HUB;
use serde_json::Value;

use crate::Reference;

/// Returns `user:password` for the registry of `reference`. `secret` is a `config.json` of Docker, or that line itself.
///
/// # Errors
/// What the secret lacks, as the end of a sentence that does not quote it.
pub fn login_for(reference: &str, secret: &[u8]) -> Result<String, String> {
    let reference: Reference = reference.parse().map_err(|_| "is for an image with an invalid name")?;
    if reference.archive().is_some() {
        return Err("is for a registry, but the image is in the Nix store; remove `pullConfig`".to_owned());
    }
    let registry = reference.registry();
    let text = std::str::from_utf8(secret).unwrap_or_default().trim_end_matches(['\r', '\n']);
    let login = match serde_json::from_slice::<Value>(text.as_bytes()) {
        Ok(config) => {
            let mut entries = config["auths"].as_object().into_iter().flatten();
            entries.find(|(address, _)| host_of(address) == registry).and_then(|(_, entry)| login_of(entry))
        }
        Err(_) => Some(text.to_owned()).filter(|text| !text.trim_start().starts_with('{') && !text.contains('\n')),
    };
    login.filter(|login| login.contains(':')).ok_or_else(|| {
        format!("has no password for {registry}; it must be `user:password`, or Docker's config.json with that in `auths`")
    })
}

/// Docker writes some addresses as URLs, and has old names for its own registry.
fn host_of(address: &str) -> String {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    match rest.split('/').next().unwrap_or(rest).to_ascii_lowercase().as_str() {
        "index.docker.io" | "registry-1.docker.io" => DOCKER_HUB.to_owned(),
        host => host.to_owned(),
    }
}

fn login_of(entry: &Value) -> Option<String> {
    match entry["auth"].as_str().filter(|encoded| !encoded.is_empty()) {
        Some(encoded) => String::from_utf8(BASE64.decode(encoded.as_bytes()).ok()?).ok(),
        None => Some(format!("{}:{}", entry["username"].as_str()?, entry["password"].as_str()?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_login_for_the_registry_of_the_image_is_taken() {
        let config = r#"{"auths": {"https://index.docker.io/v1/": {"auth": "YTpi"}, "helper.example": {},
            "r.example:5000": {"username": "c", "password": "planted"}}}"#;
        for (reference, secret, expect) in [
            ("postgres", config, Some("a:b")),
            ("r.example:5000/shop", config, Some("c:planted")),
            ("r.example/shop", config, None),
            ("helper.example/shop", config, None),
            ("r.example/shop", "c:planted\n", Some("c:planted")),
            ("r.example/shop", "planted", None),
            ("r.example/shop", r#"{"auths": planted"#, None),
        ] {
            let login = login_for(reference, secret.as_bytes());
            assert_eq!(login.as_deref().ok(), expect, "{reference} {secret}");
            assert!(!login.err().unwrap_or_default().contains("planted"));
        }
    }
}
