//! What the standard error of restic means. Its exit status only tells errors apart from 0.17 on, and not while it retries.

use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// Why restic has failed, as far as its callers act on it. It is determined where restic runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// The destination says that it has no such repository. A destination that responds so to every read can have it all the same.
    Missing,
    /// The repository has another password.
    WrongPassword,
    /// Another restic has locked the repository, or has left its lock.
    Locked,
    /// Any other failure.
    #[default]
    #[serde(other)]
    Other,
}

impl Fault {
    /// The fault in restic's standard error.
    pub fn of(output: &str) -> Self {
        match cause(output) {
            cause if cause == MISSING => Self::Missing,
            cause if cause.contains("wrong password") => Self::WrongPassword,
            _ if output.contains("repository is already locked") => Self::Locked,
            _ => Self::Other,
        }
    }
}

/// The cause for a repository whose `config` the destination reports as absent.
const MISSING: &str = "the repository does not exist";

/// Precedes the error of the first request to a repository.
const OPENING: &str = "unable to open config file: ";

/// How the errors of that request end if `config` is absent: in S3, from a REST server, over SFTP and in a directory. Other errors have
/// some of these words too, such as "The AWS Access Key Id you provided does not exist in our records".
const ABSENT: [&str; 5] = [
    "The specified key does not exist",
    "The specified bucket does not exist",
    "<config/> does not exist",
    "file does not exist",
    "/config: no such file or directory",
];

/// How restic names its requests, and how users do.
const REQUESTS: [(&str, &str); 5] =
    [("Save(", "a write"), ("Load(", "a read"), ("Stat(", "a read"), ("List(", "a listing"), ("Remove(", "a deletion")];

/// The names of restic's functions, which precede an error.
const WRAPPERS: [&str; 8] =
    ["Fatal: ", OPENING, "Stat: ", "Lstat: ", "client.Head: ", "client.Do: ", "client.PutObject: ", "client.RemoveObject: "];

/// `init` writes a key and then `config`. After an interruption in between, restic has one of these errors, with this remedy.
const SECOND_KEY: [&str; 2] = ["already contains keys", "config or key"];
const UNFINISHED: &str =
    "if the repository has no snapshots, its creation was interrupted: delete its directory at the destination";

/// Why restic has failed or makes no progress, in one line. It may have credentials.
pub(super) fn cause(output: &str) -> String {
    // With `--json`, newer versions write their last error as JSON.
    let message = |line: &str| Some(serde_json::from_str::<serde_json::Value>(line).ok()?["message"].as_str()?.to_owned());
    let text = before_stop(output).lines().map(|line| message(line).unwrap_or_else(|| line.to_owned())).join("\n");
    // Older ones follow an error with the frames of a stack trace.
    let is_sentence = |line: &&str| line.contains(": ") && !line.starts_with(['\t', '<', ' ']);
    let lines = text.lines().filter(is_sentence).collect_vec();
    let Some(last) = lines.last() else { return text.split_whitespace().join(" ") };
    let is_opening = last.contains(OPENING) || last.starts_with("Stat(<config/>)");
    if is_opening && ABSENT.iter().any(|end| last.trim_end().trim_end_matches('.').ends_with(end)) {
        return MISSING.to_owned();
    }
    let plain = |error: &str| match error.find("<html").or_else(|| error.find("<!")) {
        Some(_) => {
            let title = text.rsplit_once("<title>").and_then(|(_, rest)| rest.split_once("</title>"));
            format!("the server responds with a web page{}", title.map(|(title, _)| format!(", {title:?}")).unwrap_or_default())
        }
        None => WRAPPERS
            .iter()
            .fold(error.to_owned(), |error, name| error.replace(name, ""))
            .trim()
            .trim_end_matches('.')
            .to_owned(),
    };
    // A request that has failed explains the last error, unless that has a cause of its own. A key that cannot be read is no wrong password.
    let has_no_cause = failed_request(last).is_some() || last.contains("no key found");
    let request = lines.iter().rev().find_map(|line| failed_request(line));
    let cause = match request.filter(|(_, error)| has_no_cause || last.contains(error.trim())) {
        Some((request, error)) => format!("{request} has failed: {}", plain(error)),
        None => lines[lines.len().saturating_sub(2)..].iter().map(|line| plain(line)).dedup().join("; "),
    };
    if SECOND_KEY.iter().any(|words| cause.contains(words)) { format!("{cause}; {UNFINISHED}") } else { cause }
}

/// Whether the output so far shows that restic repeats a request that has failed.
pub fn is_retrying(output: &str) -> bool {
    let mut lines = before_stop(output).lines().rev().take_while(|line| !line.contains("operation successful after"));
    lines.any(|line| failed_request(line).is_some())
}

/// Whether that request is for a deletion which an append-only destination refuses. restic 0.14 repeats even that, for a minute.
pub fn is_refused_expiry(output: &str) -> bool {
    let last = output.lines().rfind(|line| failed_request(line).is_some()).unwrap_or_default();
    last.starts_with("Remove(<snapshot/") && is_refusal(last)
}

/// Whether an error says that the destination does not allow a request.
pub fn is_refusal(error: &str) -> bool {
    ["Forbidden", "Access Denied", "(403)"].iter().any(|words| error.contains(words))
}

/// A sentence if the standard error of `restic snapshots` shows that its list lacks some. It exits with 0 all the same.
pub fn unread_snapshots(errors: &str) -> Option<String> {
    let lacks_some = errors.contains("could not load snapshot") || errors.contains("Ignoring \"");
    lacks_some.then(|| "restic could not read some snapshots, so backups may be missing from the list".to_owned())
}

/// The errors after a signal only follow from that.
fn before_stop(output: &str) -> &str {
    output.split("signal interrupt received").next().unwrap_or_default().trim_end_matches("\u{1b}[2K")
}

/// The kind and the error of the request in such a line.
fn failed_request(line: &str) -> Option<(&'static str, &str)> {
    let (_, request) = REQUESTS.iter().find(|(name, _)| line.starts_with(name))?;
    let retried = || line.split_once(" returned error, retrying after ")?.1.split_once(": ");
    Some((request, retried().or_else(|| line.split_once(") failed: "))?.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHERE: &str = "\nIs there a repository at the following location?\ns3:http://host/shop/db\n";
    const STOPPED: &str =
        "\n\u{1b}[2Ksignal interrupt received, cleaning up\nFatal: unable to open config file: context canceled\n";

    #[test]
    fn only_an_absent_config_is_a_missing_repository() {
        for (error, expected) in [
            ("Stat: The specified key does not exist.", true),
            ("Stat: The specified bucket does not exist", true),
            ("<config/> does not exist", true),
            ("Lstat: file does not exist", true),
            ("stat /mnt/backups/db/config: no such file or directory", true),
            ("Stat: The AWS Access Key Id you provided does not exist in our records.", false),
            ("Stat: Access Denied.", false),
            ("stat /mnt/backups/db/config: permission denied", false),
            ("unexpected HTTP response (502): 502 Bad Gateway", false),
            ("Stat: dial tcp: lookup host: no such host", false),
            ("context canceled", false),
        ] {
            for start in ["Fatal: ", "Fatal: repository does not exist: "] {
                assert_eq!(Fault::of(&format!("{start}{OPENING}{error}{WHERE}")) == Fault::Missing, expected, "{error}");
            }
            assert_eq!(
                crate::earlier_releases::fault_of_restic(&format!("on node n1, restic has failed: {OPENING}{error}"))
                    == Fault::Missing,
                expected,
                "{error}"
            );
        }
        for output in
            ["Fatal: wrong password or no key found", "Load(<key/0a>, 0, 0) failed: The specified key does not exist."]
        {
            assert_eq!(Fault::of(output) == Fault::WrongPassword, output.contains("wrong"), "{output}");
            assert_ne!(Fault::of(output), Fault::Missing, "{output}");
        }
    }

    #[test]
    fn a_cause_is_a_sentence_about_the_last_request_that_has_failed() {
        let retry = |request: &str, error: &str| format!("{request} returned error, retrying after 1.01s: {error}\n");
        let page = "Stat: <html>\r\n<head><title>502 Bad Gateway</title></head>\r\n<p style=\"color: red\">\r\n</html>";
        let refused = retry("Save(<data/0a>)", "client.PutObject: Access Denied.");
        for (output, expected) in [
            (format!("Fatal: {OPENING}Stat: Access Denied.{WHERE}"), "Access Denied"),
            (format!("Fatal: {OPENING}{page}{WHERE}"), "the server responds with a web page, \"502 Bad Gateway\""),
            (
                retry("Stat(<config/>)", page) + STOPPED,
                "a read has failed: the server responds with a web page, \"502 Bad Gateway\"",
            ),
            (refused.repeat(3), "a write has failed: Access Denied"),
            (
                refused + "Fatal: unable to save snapshot: client.PutObject: Access Denied.\n",
                "a write has failed: Access Denied",
            ),
            ("List(key) failed: 503\nFatal: wrong password or no key found".to_owned(), "a listing has failed: 503"),
            (format!("{STOPPED}Fatal: wrong password or no key found"), ""),
            ("Remove(<lock/0a>) failed: 403 Forbidden\n".to_owned(), "a deletion has failed: 403 Forbidden"),
            ("{\"message_type\":\"exit_error\",\"message\":\"Fatal: wrong password\"}\n".to_owned(), "wrong password"),
        ] {
            assert_eq!(cause(&output), expected);
        }
        assert!(cause("Fatal: create key in repository at r failed: repository already contains keys").ends_with(UNFINISHED));
    }

    #[test]
    fn restic_retries_until_a_request_has_succeeded() {
        let failed = "List(lock) returned error, retrying after 1s: 503\n";
        let succeeded = format!("{failed}List(lock) operation successful after 1 retries\n");
        assert_eq!(["", failed, &succeeded].map(is_retrying), [false, true, false]);
        let removal =
            |file, error| is_refused_expiry(&format!("Remove(<{file}/0a>) returned error, retrying after 1s: {error}"));
        assert!(removal("snapshot", "403 Forbidden") && !removal("snapshot", "503") && !removal("lock", "403 Forbidden"));
    }
}
