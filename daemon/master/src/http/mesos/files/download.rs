//! The response of `/files/download`. The next page is fetched when the client has read the previous one, so a download takes one
//! page of memory, whatever the size of the file is.

use super::locate::Rejected;
use drover_transport::client::{Body, BodyError};
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::Response;
use hyper::body::Frame;
use hyper::header::{CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_SECURITY_POLICY, CONTENT_TYPE};

/// A part of a file.
#[derive(Debug)]
pub(super) struct Page {
    /// Size of the whole file.
    pub(super) size: u64,
    /// Changes when the file is replaced.
    pub(super) identity: u64,
    pub(super) bytes: Vec<u8>,
}

/// A response with as many bytes as the file has in its first page. `fetch` returns the page at an offset. If the file is replaced
/// or truncated, the body ends with an error, so that the client knows that it is incomplete.
pub(super) fn response<F>(name: &str, mut first: Page, fetch: impl Fn(u64) -> F + Send + 'static) -> Response<Body>
where
    F: Future<Output = Result<Page, Rejected>> + Send + 'static,
{
    let (size, identity) = (first.size, first.identity);
    cut(&mut first.bytes, size);
    let rest = stream::try_unfold(first.bytes.len() as u64, move |offset| {
        let page = (offset < size).then(|| fetch(offset));
        async move {
            let Some(page) = page else { return Ok::<_, BodyError>(None) };
            let mut page = page.await?;
            if page.identity != identity || page.bytes.is_empty() {
                return Err("the file was replaced or truncated during the download".into());
            }
            cut(&mut page.bytes, size - offset);
            let next = offset + page.bytes.len() as u64;
            Ok(Some((page.bytes, next)))
        }
    });
    let frames = stream::iter([Ok(first.bytes)]).chain(rest).map(|bytes| bytes.map(|bytes| Frame::data(bytes.into())));
    let name: String = name.chars().map(|c| if c.is_ascii_alphanumeric() || "._-+".contains(c) { c } else { '_' }).collect();
    // A task chooses the content. If a browser showed it, its scripts would run with the session of the web interface.
    Response::builder()
        .header(CONTENT_TYPE, "application/octet-stream")
        .header(CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\""))
        .header(CONTENT_SECURITY_POLICY, "sandbox; default-src 'none'")
        .header(CONTENT_LENGTH, size)
        .body(StreamBody::new(frames).boxed_unsync())
        .expect("the headers are ASCII")
}

fn cut(bytes: &mut Vec<u8>, length: u64) {
    bytes.truncate(usize::try_from(length).unwrap_or(usize::MAX));
}
