//! The grammar of the names of images. Masters check definitions with it, and nodes pull by it.

use std::fmt;
use std::str::FromStr;

/// The registry of names that have none.
pub const DOCKER_HUB: &str = "docker.io";

/// The name of an image, completed as Docker does it: `nginx` is `docker.io/library/nginx:latest`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ImageName {
    /// The host, with the port if the name has one.
    pub registry: String,
    /// The path in the registry, such as `library/nginx`.
    pub repository: String,
    /// Only a name with a digest may have none.
    pub tag: Option<String>,
    /// `sha256:` and 64 hexadecimal digits. If there is also a tag, the digest decides.
    pub digest: Option<String>,
}

impl FromStr for ImageName {
    /// What each invalid part must be.
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, digest) = text.split_once('@').map_or((text, None), |(name, digest)| (name, Some(digest)));
        let (name, tag) = match name.rsplit_once(':') {
            Some((name, tag)) if !tag.contains('/') => (name, Some(tag)),
            _ => (name, digest.is_none().then_some("latest")),
        };
        let is_host = |first: &str| first == "localhost" || first.contains(['.', ':']);
        let (registry, path) = name.split_once('/').filter(|(first, _)| is_host(first)).unwrap_or((DOCKER_HUB, name));
        let registry = registry.to_ascii_lowercase();
        let registry = if registry == "index.docker.io" { DOCKER_HUB.to_owned() } else { registry };
        let repository =
            if registry == DOCKER_HUB && !path.contains('/') { format!("library/{path}") } else { path.to_owned() };

        let mut faults = Vec::new();
        if !is_registry(&registry) {
            faults.push("the registry must be a host name or an address with an optional port, without a scheme");
        }
        if repository.len() > 255 || !repository.split('/').all(is_path_component) {
            faults.push("the repository must be up to 255 lowercase letters and digits, separated by `/`, `.`, `_` or `-`");
        }
        if !tag.is_none_or(is_tag) {
            faults.push("the tag must be 1 to 128 letters, digits, `_`, `.` or `-`, and not start with `.` or `-`");
        }
        if !digest.is_none_or(is_digest) {
            faults.push("the digest must be `sha256:` and 64 lowercase hexadecimal digits");
        }
        match faults.is_empty() {
            true => Ok(Self { registry, repository, tag: tag.map(str::to_owned), digest: digest.map(str::to_owned) }),
            false => Err(faults.join("; ")),
        }
    }
}

/// Whether this is `host`, `host:port`, or one of them with an IPv6 address in brackets.
pub fn is_registry(text: &str) -> bool {
    let is_port = |port: &str| !port.starts_with('+') && port.parse::<u16>().is_ok();
    let host = text.rsplit_once(':').filter(|(_, port)| is_port(port)).map_or(text, |(host, _)| host);
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => host.len() <= 253 && host.split('.').all(is_label),
    }
}

fn is_path_component(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_separator = |between: &str| matches!(between, "." | "_" | "__") || between.chars().all(|c| c == '-');
    text.starts_with(is_plain) && text.ends_with(is_plain) && text.split(is_plain).all(is_separator)
}

fn is_tag(text: &str) -> bool {
    (1..=128).contains(&text.len())
        && !text.starts_with(['.', '-'])
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
}

fn is_digest(text: &str) -> bool {
    text.strip_prefix("sha256:")
        .is_some_and(|hex| hex.len() == 64 && hex.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')))
}

impl fmt::Display for ImageName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.registry, self.repository)?;
        self.tag.iter().try_for_each(|tag| write!(f, ":{tag}"))?;
        self.digest.iter().try_for_each(|digest| write!(f, "@{digest}"))
    }
}
