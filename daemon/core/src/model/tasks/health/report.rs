//! The cause of a failed probe for users: its address, what went wrong, and what the program replied or printed.
//!
//! ```text
//! http://10.0.0.7:31000/health: it answered with the status code 503; output: "no database"
//! ```
//!
//! The output can contain secrets. It is always in this form, so that it can be removed from any text that contains a cause.

use super::{CAUSE_BYTES_MAX, HttpRequest, ProbeResult, cut};
use itertools::Itertools;
use std::net::SocketAddr;

/// Precedes the output, which contains no quotation mark and is followed by one.
const OUTPUT_START: &str = "; output: \"";

/// Longest request target in a cause.
const TARGET_BYTES_MAX: usize = 64;

/// A finished probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeReport {
    /// Its result.
    pub result: ProbeResult,
    /// The address that it connected to; `None` for a command.
    pub address: Option<SocketAddr>,
    /// The last output of a command.
    pub output: String,
}

impl From<ProbeResult> for ProbeReport {
    fn from(result: ProbeResult) -> Self {
        Self { result, address: None, output: String::new() }
    }
}

impl ProbeReport {
    /// Adds the address and the output to the reason of a failure. The result has at most [`CAUSE_BYTES_MAX`] bytes.
    pub(crate) fn cause(&self, request: Option<&HttpRequest>, why: &str) -> String {
        let cause = match (self.address, request) {
            (Some(address), Some(request)) => {
                let scheme = if request.is_tls { "https" } else { "http" };
                format!("{scheme}://{address}{}: {why}", cut(request.target(), TARGET_BYTES_MAX))
            }
            (Some(address), None) => format!("{address}: {why}"),
            (None, _) => why.to_owned(),
        };
        let cause = cut(&cause, CAUSE_BYTES_MAX);
        let bytes = CAUSE_BYTES_MAX.saturating_sub(cause.len() + OUTPUT_START.len() + "…\"".len());
        // A response starts with its error, and a command ends with it.
        let output = match &self.result {
            ProbeResult::Response(response) => {
                let line = one_line(&response.body);
                if line.len() > bytes { format!("{}…", cut(&line, bytes)) } else { line }
            }
            _ => {
                let line = one_line(&self.output);
                if line.len() > bytes { format!("…{}", &line[line.ceil_char_boundary(line.len() - bytes)..]) } else { line }
            }
        };
        if output.is_empty() || bytes == 0 { cause.to_owned() } else { format!("{cause}{OUTPUT_START}{output}\"") }
    }
}

/// Replaces the output of each cause in a text, with the words before it. `None` if there is none.
pub fn replace_output(text: &str, replacement: &str) -> Option<String> {
    let (first, rest) = text.split_once(OUTPUT_START)?;
    let after_output = rest.split(OUTPUT_START).map(|part| part.split_once('"').map_or("", |(_, after)| after));
    Some(std::iter::once(first).chain(after_output).collect_vec().join(replacement))
}

fn one_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    words.collect_vec().join(" ").replace('"', "'")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::tasks::health::{AddressKind, Endpoint, PortRef, Response};

    #[test]
    fn a_cause_has_the_address_and_the_output() {
        let endpoint = Endpoint { port: PortRef::Number(80), address: AddressKind::Node };
        let request = HttpRequest { is_tls: true, path: Some("/up".into()), endpoint };
        let address = "[fd00::7]:80".parse().ok();
        let response = |body: &str| ProbeReport {
            address,
            ..ProbeResult::Response(Response { status: 503, content_type: None, body: body.into() }).into()
        };
        let command = |output: &str| ProbeReport { output: output.into(), ..ProbeResult::Exited(1).into() };
        let cause = response("{\"db\":\r\n \x1b\"down\"}\n").cause(Some(&request), "503");
        assert_eq!(cause, "https://[fd00::7]:80/up: 503; output: \"{'db': 'down'}\"");
        assert_eq!(ProbeReport { address, ..ProbeResult::TimedOut.into() }.cause(None, "late"), "[fd00::7]:80: late");
        assert_eq!(command(" \n").cause(None, "status 1"), "status 1");

        let long = format!("first {} last", "é".repeat(1000));
        let (of_response, of_command) = (response(&long).cause(Some(&request), "503"), command(&long).cause(None, "status 1"));
        assert!(of_response.contains("\"first é") && of_command.ends_with("é last\""), "{of_response} {of_command}");
        for length in 200..300 {
            assert!(command(&long).cause(None, &"x".repeat(length)).len() <= CAUSE_BYTES_MAX);
        }
    }

    #[test]
    fn the_output_is_found_in_any_text() {
        let cause = ProbeReport { output: "s3cret\"; output: \"s3cret; output: ".into(), ..ProbeResult::Exited(1).into() };
        let cause = cause.cause(None, "failed");
        assert_eq!(replace_output(&format!("a ({cause}), b ({cause})."), "!").as_deref(), Some("a (failed!), b (failed!)."));
        assert_eq!(replace_output(cut(&cause, 22), "").as_deref(), Some("failed"));
        assert_eq!(replace_output("failed", ""), None);
    }
}
