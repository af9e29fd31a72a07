//! The web page. Each master serves it itself, without a leader and without authentication: the page contains no data. Its scripts load the
//! data from the API, where access control applies.
//!
//! | Path                   | Response                                                                                       |
//! |------------------------|------------------------------------------------------------------------------------------------|
//! | `/ui/-/DIGEST/FILE`    | a file of `ui/`. Browsers cache it permanently: each release of the page has another digest     |
//! | other paths in `/ui/`  | `index.html`, in which `{{assets}}` is `/ui/-/DIGEST`. Its script shows the screen for the path |
//! | `/`                    | a redirect to `/ui/`, for browsers only                                                        |
//!
//! To develop the page without compiling, set `DROVER_UI_DIR` to the directory `ui/`: a master that was built with debug assertions then reads
//! the files at each request.

use super::request::is_read;
use super::response::{empty, text};
use bytes::Bytes;
use drover_pki::Sha256;
use drover_transport::client::{self, Body};
use flate2::{Compression, write::GzEncoder};
use hyper::header::{
    ACCEPT, ACCEPT_ENCODING, ALLOW, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderMap,
    HeaderName, HeaderValue, IF_NONE_MATCH, LOCATION, REFERRER_POLICY, VARY,
};
use hyper::{Request, Response, StatusCode};
use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

/// The directory `ui/` at build time.
static SOURCES: include_dir::Dir<'_> = include_dir::include_dir!("$CARGO_MANIFEST_DIR/../../ui");

/// Suffixes of files that are needed for development only.
const NOT_SERVED: [&str; 4] = ["tsconfig.json", ".d.ts", ".test.js", "vendor/update"];

/// The environment variable with the directory to read the files from.
const DIRECTORY_VARIABLE: &str = "DROVER_UI_DIR";

/// The digest in paths if the files are read from a directory.
const DEVELOPMENT_DIGEST: &str = "dev";

/// Headers of each response. Scripts and styles are loaded from this master only, and text is never interpreted as markup: a log line with a
/// `<script>` in it is shown as it is.
const SECURITY_HEADERS: [(HeaderName, &str); 3] = [
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; connect-src 'self'; \
         base-uri 'none'; form-action 'self'; frame-ancestors 'none'; require-trusted-types-for 'script'",
    ),
    (REFERRER_POLICY, "no-referrer"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
];

/// Serves the files of the page.
pub(super) struct WebUi {
    files: BTreeMap<String, Arc<File>>,
    /// The digest of all files.
    digest: String,
    /// The directory that the files are read from, instead of `files`.
    directory: Option<PathBuf>,
}

struct File {
    content: Bytes,
    /// The content compressed, after the first request for it.
    gzip: OnceLock<Bytes>,
}

impl File {
    fn new(content: Bytes) -> Arc<Self> {
        Arc::new(Self { content, gzip: OnceLock::new() })
    }

    fn gzip(&self) -> &Bytes {
        self.gzip.get_or_init(|| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
            encoder.write_all(&self.content).expect("writing to memory succeeds");
            encoder.finish().expect("writing to memory succeeds").into()
        })
    }
}

impl WebUi {
    /// The page as it was at build time.
    pub(super) fn embedded() -> Self {
        let (mut files, mut directories) = (BTreeMap::new(), vec![&SOURCES]);
        while let Some(directory) = directories.pop() {
            directories.extend(directory.dirs());
            for file in directory.files() {
                files.insert(file.path().display().to_string(), Bytes::from_static(file.contents()));
            }
        }
        files.retain(|name, _| !NOT_SERVED.iter().any(|end| name.ends_with(end)));
        match std::env::var_os(DIRECTORY_VARIABLE).filter(|_| cfg!(debug_assertions)) {
            None => Self::new(files),
            Some(directory) => Self::in_directory(directory.into()),
        }
    }

    fn new(files: BTreeMap<String, Bytes>) -> Self {
        let mut hash = Sha256::default();
        for (name, content) in &files {
            write!(hash, "{name}\n{}\n", content.len()).expect("writing to a hash succeeds");
            hash.write_all(content).expect("writing to a hash succeeds");
        }
        let mut digest = hash.hex();
        digest.truncate(16);
        let to_file = |(name, content): (String, Bytes)| {
            let content = insert_assets_path(&name, content, &digest);
            (name, File::new(content))
        };
        Self { files: files.into_iter().map(to_file).collect(), digest, directory: None }
    }

    fn in_directory(directory: PathBuf) -> Self {
        Self { files: BTreeMap::new(), digest: DEVELOPMENT_DIGEST.to_owned(), directory: Some(directory) }
    }

    fn file(&self, name: &str) -> Option<Arc<File>> {
        let Some(directory) = &self.directory else { return self.files.get(name).cloned() };
        // No file outside of the directory, and no hidden one.
        let is_plain = name.split('/').all(|part| !part.is_empty() && !part.starts_with('.'));
        let content = std::fs::read(directory.join(Some(name).filter(|_| is_plain)?)).ok()?;
        Some(File::new(insert_assets_path(name, content.into(), &self.digest)))
    }

    /// Responds to a request for the page. `None` if the path belongs to the API.
    pub(super) fn respond<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let (path, headers) = (request.uri().path(), request.headers());
        let accepts_html =
            || headers.get_all(ACCEPT).iter().any(|types| types.to_str().is_ok_and(|types| types.contains("text/html")));
        let mut response = match path.strip_prefix("/ui/") {
            Some(_) if !is_read(request.method()) => {
                let mut response = empty(StatusCode::METHOD_NOT_ALLOWED);
                response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
                response
            }
            Some(path) => self.serve(path, headers),
            None if path == "/ui" || (path == "/" && is_read(request.method()) && accepts_html()) => {
                let mut response = empty(StatusCode::FOUND);
                response.headers_mut().insert(LOCATION, HeaderValue::from_static("/ui/"));
                response
            }
            None => return None,
        };
        for (name, value) in SECURITY_HEADERS {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        Some(response)
    }

    /// Serves a path below `/ui/`.
    fn serve(&self, path: &str, headers: &HeaderMap) -> Response<Body> {
        let (name, caching) = match path.strip_prefix("-/").map(|path| path.split_once('/').unwrap_or((path, ""))) {
            None => ("index.html", "no-cache"),
            Some((digest, name)) if digest == self.digest => (name, "public, max-age=31536000, immutable"),
            // The browser has loaded the page from another release. Its scripts do not work together with the new ones.
            Some(_) => ("", ""),
        };
        let caching = if self.directory.is_some() { "no-store" } else { caching };
        let Some(file) = self.file(name) else {
            let mut response = text(StatusCode::NOT_FOUND, "This release of the page has no such file: load the page again.\n");
            response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
            return response;
        };
        let etag = format!("W/\"{}\"", self.digest);
        let mut response = if self.directory.is_none() && has_tag(headers, &etag) {
            empty(StatusCode::NOT_MODIFIED)
        } else if accepts_gzip(headers) && file.gzip().len() < file.content.len() {
            let mut response = Response::new(client::full(file.gzip().clone()));
            response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            response
        } else {
            Response::new(client::full(file.content.clone()))
        };
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type(name)));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static(caching));
        headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
        headers.insert(ETAG, HeaderValue::try_from(etag).expect("a digest is hexadecimal"));
        response
    }
}

/// Replaces `{{assets}}` in `index.html`.
fn insert_assets_path(name: &str, content: Bytes, digest: &str) -> Bytes {
    match (name, std::str::from_utf8(&content)) {
        ("index.html", Ok(text)) => text.replace("{{assets}}", &format!("/ui/-/{digest}")).into(),
        _ => content,
    }
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit_once('.').map(|(_, extension)| extension) {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        Some("woff2") => "font/woff2",
        Some("json") => "application/json",
        _ => "text/plain; charset=utf-8",
    }
}

/// Whether the client has cached the response with this tag.
fn has_tag(headers: &HeaderMap, etag: &str) -> bool {
    items(headers, IF_NONE_MATCH).any(|known| known == etag || known == "*")
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    items(headers, ACCEPT_ENCODING).any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, ""));
        let weight = weight.trim().strip_prefix("q=").and_then(|weight| weight.parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight != Some(0.0)
    })
}

/// The items of a header that is a list.
fn items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    headers.get_all(name).iter().filter_map(|list| list.to_str().ok()).flat_map(|list| list.split(',')).map(str::trim)
}

#[cfg(test)]
mod tests;
