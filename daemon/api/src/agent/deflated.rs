//! The compressed form of a message to an agent: the line `{"deflated":"…"}`, with the message's line as zlib data in base64.
//!
//! Lists of services repeat their keys and names, and shrink to a quarter. Only agents with
//! [`LargeNetworks`](drover_core::model::cluster::ability::Ability::LargeNetworks) read this form.

use data_encoding::BASE64;
use flate2::Compression;
use flate2::bufread::{ZlibDecoder, ZlibEncoder};
use std::borrow::Cow;
use std::io::{self, Read};

const START: &[u8] = br#"{"deflated":""#;
const END: &[u8] = br#""}"#;

/// A shorter line is not worth the time.
const BYTES_MIN: usize = 2 << 10;

/// Compresses the line from `start` to the end of `buffer`, if it is long.
pub fn deflate_line(buffer: &mut Vec<u8>, start: usize) {
    if buffer.len() - start < BYTES_MIN {
        return;
    }
    let mut data = Vec::new();
    ZlibEncoder::new(&buffer[start..], Compression::fast()).read_to_end(&mut data).expect("it only uses memory");
    buffer.truncate(start);
    buffer.extend([START, BASE64.encode(&data).as_bytes(), END, b"\n"].concat());
}

/// Reverses [`deflate_line`]. Any other line stays as it is.
///
/// # Errors
/// The data is corrupt, or has more than `bytes_max`.
pub fn inflate_line(line: &[u8], bytes_max: usize) -> io::Result<Cow<'_, [u8]>> {
    let Some(text) = line.trim_ascii_end().strip_prefix(START).and_then(|rest| rest.strip_suffix(END)) else {
        return Ok(Cow::Borrowed(line));
    };
    let (data, mut inflated) = (BASE64.decode(text).map_err(io::Error::other)?, Vec::new());
    match ZlibDecoder::new(&data[..]).take(bytes_max as u64 + 1).read_to_end(&mut inflated)? > bytes_max {
        true => Err(io::Error::other(format!("a compressed message has more than {bytes_max} bytes"))),
        false => Ok(Cow::Owned(inflated)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_shrinks_and_returns_within_the_limit() {
        let line = format!("[{}0]\n", "1,".repeat(BYTES_MIN)).into_bytes();
        let mut buffer = [b"{}\n", &line[..]].concat();
        deflate_line(&mut buffer, 3);
        assert!(buffer.starts_with(b"{}\n{") && buffer.ends_with(b"}\n") && buffer.len() < line.len() / 4);
        assert_eq!(inflate_line(&buffer[3..], line.len()).unwrap(), line);
        assert!(inflate_line(&buffer[3..], line.len() - 1).is_err());
    }

    #[test]
    fn the_format_is_fixed_and_other_lines_stay() {
        let (mut ping, deflated) = (br#"{"type":"ping"}"#.to_vec(), br#"{"deflated":"eJyrViqpLEhVslIqyMxLV6oFACm9BSs="}"#);
        deflate_line(&mut ping, 0);
        assert_eq!([&ping[..], deflated].map(|line| inflate_line(line, 100).unwrap()), [&ping[..]; 2]);
        assert!(inflate_line(br#"{"deflated":"AAAA"}"#, 100).is_err());
    }
}
