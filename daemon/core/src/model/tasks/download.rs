//! What a node puts into the directory of a task before it starts the task: `fetch` of Marathon and Chronos, and `command.uris` of
//! Mesos. Any part of an address after its host may be secret, so no message and no `Debug` contains one.

use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Most downloads of one task.
pub const DOWNLOADS_MAX: usize = 64;

/// Maximum length of an address. Signed ones are longer than the 1024 characters that Marathon allows.
const URI_BYTES_MAX: usize = 4096;

/// Maximum length of a path in the task's directory, and of a name in it.
const PATH_BYTES_MAX: usize = 1024;
const NAME_BYTES_MAX: usize = 255;

/// The ends of the names that Mesos unpacks. The first that matches counts.
const SUFFIXES: [(&str, Archive); 9] = [
    (".tar", Archive::Tar),
    (".tar.gz", Archive::TarGzip),
    (".tgz", Archive::TarGzip),
    (".tar.bz2", Archive::TarBzip2),
    (".tbz2", Archive::TarBzip2),
    (".tar.xz", Archive::TarXz),
    (".txz", Archive::TarXz),
    (".zip", Archive::Zip),
    (".gz", Archive::Gzip),
];

/// One file that a task gets.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Download {
    /// Its address, or its path on the node.
    pub uri: String,
    /// Its path in the task's directory. `None`: the last part of the address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Whether it is unpacked if its name is that of an archive.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_extracted: bool,
    /// Whether it gets the mode 0755. Then it is not unpacked.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_executable: bool,
    /// Whether the node keeps it for later tasks.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_cached: bool,
    /// The hash that it must have, in lower-case hexadecimal digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// Whether a job has it in `uris`. Chronos returns the member that it was sent.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_in_uris: bool,
}

/// Where a download comes from. As text, it is what everybody may know about that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source<'a> {
    /// An HTTP server.
    Server {
        /// With its port, and without a user and a password.
        host: &'a str,
        /// Whether the scheme is `https`.
        is_tls: bool,
    },
    /// The file of the node at this absolute path.
    Node(&'a str),
}

/// The formats that are unpacked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Archive {
    /// `.tar`
    Tar,
    /// `.tar.gz`
    TarGzip,
    /// `.tar.bz2`
    TarBzip2,
    /// `.tar.xz`
    TarXz,
    /// `.zip`
    Zip,
    /// One compressed file, `.gz`.
    Gzip,
}

/// The part of a download that has an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DownloadPart {
    /// [`Download::uri`]
    Uri,
    /// [`Download::path`]
    Path,
    /// [`Download::sha256`]
    Sha256,
}

impl Download {
    /// A download with the defaults of Mesos, which also ignores spaces before an address.
    pub fn new(uri: &str) -> Self {
        Self { uri: uri.trim().to_owned(), is_extracted: true, ..Self::default() }
    }

    /// Where it comes from.
    ///
    /// # Errors
    /// The rule that its address violates.
    pub fn source(&self) -> Result<Source<'_>, &'static str> {
        self.parse().map(|(source, _)| source)
    }

    /// Its path in the task's directory.
    pub fn destination(&self) -> &str {
        self.path.as_deref().unwrap_or_else(|| self.parse().map_or("", |(_, name)| name))
    }

    /// The format in which it is unpacked, if it is.
    pub fn archive(&self) -> Option<Archive> {
        let (name, is_unpacked) = (self.destination(), self.is_extracted && !self.is_executable);
        SUFFIXES.iter().find(|(suffix, _)| is_unpacked && name.ends_with(suffix)).map(|(_, archive)| *archive)
    }

    /// Returns all errors that it has in any task.
    pub fn check(&self) -> Vec<(DownloadPart, &'static str)> {
        let is_name = |name: &str| name != ".." && name.len() <= NAME_BYTES_MAX && !name.contains(char::is_control);
        let is_path = |path: &str| {
            let has_name = !matches!(path.rsplit('/').next(), Some("" | "."));
            has_name && !path.starts_with('/') && path.len() <= PATH_BYTES_MAX && path.split('/').all(is_name)
        };
        let of_uri = match self.parse() {
            Ok((_, name)) if self.path.is_none() && !is_path(name) => {
                Some("does not end with the name of a file: give it one, as destPath or output_file")
            }
            parsed => parsed.err(),
        };
        let of_path = self.path.as_deref().filter(|path| !is_path(path));
        let of_path = of_path.map(|_| "must be the relative path of a file in the task's directory, without '..'");
        let is_hash = |hash: &str| hash.len() == 64 && hash.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
        let of_hash = self.sha256.as_deref().filter(|hash| !is_hash(hash));
        let of_hash = of_hash.map(|_| "must be 64 hexadecimal digits, as sha256sum prints them");
        let all = [(DownloadPart::Uri, of_uri), (DownloadPart::Path, of_path), (DownloadPart::Sha256, of_hash)];
        all.into_iter().filter_map(|(part, why)| Some((part, why?))).collect_vec()
    }

    /// Returns why a task with an image cannot have it.
    pub fn check_with_image(&self) -> Option<String> {
        let Ok(Source::Node(path)) = self.source() else { return None };
        Some(format!(
            "cannot copy {path}: a task with an image does not see the files of its node. Use an http or https address, `files`, or \
             a volume of the container. For the credentials of a registry use `pullConfig`, or [agent.images] of the node"
        ))
    }

    /// The source, and the last part of its path.
    fn parse(&self) -> Result<(Source<'_>, &str), &'static str> {
        const FORMS: &str = "must start with http://, https://, file:/// or /: for other protocols use the task's own command";
        let uri = self.uri.as_str();
        if uri.len() > URI_BYTES_MAX || uri.contains(char::is_control) {
            return Err("must have at most 4096 bytes, and no control characters");
        }
        let (scheme, rest) = if uri.starts_with('/') { ("file", uri) } else { uri.split_once("://").ok_or(FORMS)? };
        let (source, path) = match scheme.to_ascii_lowercase().as_str() {
            "file" => {
                let path = rest.strip_prefix("localhost").unwrap_or(rest);
                (Source::Node(Some(path).filter(|path| path.starts_with('/')).ok_or(FORMS)?), path)
            }
            scheme @ ("http" | "https") => {
                let rest = rest.split(['?', '#']).next().unwrap_or_default();
                let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
                let host = authority.rsplit('@').next().unwrap_or_default();
                if !is_host(host) || authority.contains('\\') {
                    return Err("must have a valid host, and the special characters of a password must be percent-encoded");
                }
                (Source::Server { host, is_tls: scheme == "https" }, path)
            }
            _ => return Err(FORMS),
        };
        Ok((source, path.rsplit('/').next().unwrap_or_default()))
    }
}

impl fmt::Debug for Download {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Download").field("source", &self.source()).finish_non_exhaustive()
    }
}

impl fmt::Display for Source<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Server { host: text, .. } | Self::Node(text)) = self;
        f.write_str(text)
    }
}

/// Whether it is `NAME`, `NAME:PORT`, or one of them with an IPv6 address in brackets.
fn is_host(host: &str) -> bool {
    let (name, port) = host.rsplit_once(':').filter(|_| !host.ends_with(']')).unwrap_or((host, "80"));
    let is_name = match name.strip_prefix('[').and_then(|name| name.strip_suffix(']')) {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(|c| c.is_alphanumeric() || ".-_".contains(c)),
    };
    is_name && port.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_public_source_a_name_and_a_format() {
        for (uri, source, name, archive) in [
            (
                " https://me:s3cret@a.example:8443/s3cret/b.tar.gz?s3cret=/c",
                "a.example:8443",
                "b.tar.gz",
                Some(Archive::TarGzip),
            ),
            ("HTTP://[::1]/b.gz#s3cret", "[::1]", "b.gz", Some(Archive::Gzip)),
            ("http://a/b.jar", "a", "b.jar", None),
            ("file:///srv/b.zip", "/srv/b.zip", "b.zip", Some(Archive::Zip)),
            ("file://localhost/srv/b", "/srv/b", "b", None),
            ("/srv/b?.txz", "/srv/b?.txz", "b?.txz", Some(Archive::TarXz)),
        ] {
            let download = Download::new(uri);
            assert_eq!(download.check(), [], "{uri}");
            assert_eq!((&*download.source().unwrap().to_string(), download.destination()), (source, name));
            assert_eq!(download.archive(), archive, "{uri}");
            assert!(!format!("{download:?}").contains("s3cret"));
            assert_eq!(download.check_with_image().is_some(), source.starts_with('/'), "{uri}");
            assert_eq!(Download { is_executable: true, ..download }.archive(), None);
        }
    }

    #[test]
    fn each_part_is_checked() {
        let parts = |download: Download| download.check().into_iter().map(|(part, _)| part).collect::<Vec<_>>();
        for uri in
            ["", "a.tgz", "hdfs://a/b", "file://a/b", "http:///b", "http://a", "http://a/..", "http://me:s3/cret@a/b", "/a\n/b"]
        {
            assert_eq!(parts(Download::new(uri)), [DownloadPart::Uri], "{uri}");
        }
        let at = |path: &str| Download { path: Some(path.to_owned()), ..Download::new("http://a") };
        for path in ["/a", "../a", "a/../../b", "a/", "."] {
            assert_eq!(parts(at(path)), [DownloadPart::Path], "{path}");
        }
        assert_eq!(parts(Download { sha256: Some("ab".into()), ..at("./a/b") }), [DownloadPart::Sha256]);
    }
}
