//! The request with which an agent gets the secrets and the files of a task: `POST /agent/v1/contents`, with the task's id as its
//! body, on the connection for streams.
//!
//! | Status | Body |
//! |---|---|
//! | 200 | each of [`contents_of`] in that order: its length in four bytes, the most significant first, and its bytes |
//! | 409 | why the task cannot have them, as text; it fails |
//! | 424 | the same, if the master lacks a key that it may be about to get from another |
//! | any other | none; the agent tries again |

use drover_core::model::tasks::file::FileContent;
use drover_core::model::tasks::task_options::TaskOptions;

/// Path of the request.
pub const CONTENTS_PATH: &str = "/agent/v1/contents";

/// The secrets, the stored contents and the templates that a task names, each once.
pub fn contents_of(options: &TaskOptions) -> Vec<FileContent> {
    let secrets = options.secrets().cloned().map(FileContent::Secret);
    let (mut distinct, templates) = (Vec::new(), options.templates().cloned().map(FileContent::Template));
    for content in secrets.chain(options.contents().cloned().map(FileContent::Stored)).chain(templates) {
        if !distinct.contains(&content) {
            distinct.push(content);
        }
    }
    distinct
}

/// What precedes these bytes in the response.
pub fn content_head(content: &[u8]) -> [u8; 4] {
    u32::try_from(content.len()).unwrap_or(u32::MAX).to_be_bytes()
}

/// Splits the body of a response. `None`: it is incomplete.
pub fn split_contents(mut body: &[u8]) -> Option<Vec<&[u8]>> {
    let mut contents = Vec::new();
    while !body.is_empty() {
        let (head, rest) = body.split_first_chunk()?;
        let (content, rest) = rest.split_at_checked(usize::try_from(u32::from_be_bytes(*head)).ok()?)?;
        contents.push(content);
        body = rest;
    }
    Some(contents)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_contents_are_read() {
        let body = b"\0\0\0\x02ab\0\0\0\0\0\0\0\x01c";
        assert_eq!(content_head(b"ab"), body[..4]);
        assert_eq!(split_contents(body), Some(vec![&b"ab"[..], b"", b"c"]));
        assert_eq!((split_contents(&body[..5]), split_contents(&body[..8])), (None, None));
    }
}
