//! Reads the calls of schedulers, executors and operators, up to a number of values. A value of two bytes can take hundreds in memory, so the length
//! of a body is no sufficient limit.

use super::{Encoding, json};
use prost::bytes::Buf;
use serde::de::DeserializeOwned;

/// Maximum number of values in a call. In protobuf, a text counts as one and a half.
pub(super) const VALUES_MAX: usize = 500_000;

/// Reads a call.
///
/// # Errors
/// Names the first field that is missing or has the wrong type. Or there are too many values.
pub(super) fn call<T: prost::Message + Default + DeserializeOwned>(encoding: Encoding, body: &[u8]) -> Result<T, String> {
    let too_many = || Err(format!("a call must not have more than {VALUES_MAX} values"));
    let call = match encoding {
        // Each value follows one of these. The few that are in texts count, too.
        Encoding::Json if body.iter().filter(|byte| b"{[,".contains(byte)).count() > VALUES_MAX => return too_many(),
        Encoding::Json => json::read(body),
        Encoding::Protobuf => {
            // The decoder reads the key of a field, and then its number or its length.
            let mut body = LimitedReads { rest: body, reads_left: 2 * VALUES_MAX + 1 };
            let call = T::decode(&mut body);
            if body.reads_left == 0 {
                return too_many();
            }
            call.map_err(|error| error.to_string())
        }
    };
    call.map_err(|error| format!("invalid call: {error}"))
}

/// Reads a part of a call that was stored. A slice would compile the decoders of all messages in it again.
pub(super) fn stored<T: prost::Message + Default>(bytes: &[u8]) -> Result<T, prost::DecodeError> {
    T::decode(&mut LimitedReads { rest: bytes, reads_left: usize::MAX })
}

/// A body that stops its decoder after a number of reads: from then on it only contains bytes that are no valid key of a field. This
/// covers the fields of all messages, without knowing any of them.
struct LimitedReads<'a> {
    rest: &'a [u8],
    reads_left: usize,
}

impl Buf for LimitedReads<'_> {
    fn remaining(&self) -> usize {
        self.rest.len()
    }

    fn chunk(&self) -> &[u8] {
        /// Longer than the longest varint.
        const INVALID: &[u8] = &[0xff; 16];
        if self.reads_left > 0 { self.rest } else { &INVALID[..INVALID.len().min(self.rest.len())] }
    }

    fn advance(&mut self, bytes: usize) {
        self.rest.advance(bytes);
        self.reads_left = self.reads_left.saturating_sub(1);
    }
}
