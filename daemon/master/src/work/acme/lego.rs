//! Orders a certificate with a challenge in the DNS, through the program lego 4 or 5, which has the providers.
//!
//! lego gets a signing request, and never the key of the certificate. It uses the cluster's account, because authorities limit new
//! ones. Its files are in the unit's runtime directory, which is in memory, and only for one order.

use super::authority::{LIMIT_PAUSE, is_closed_account};
use super::provider_variables::{self, Variables};
use drover_core::model::cluster::certificate::{AcmeSettings, DnsZone, Failure, FailureKind};
use drover_core::model::time::Millis;
use itertools::Itertools;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio::process::Command;

/// How long lego may run. It has a shorter limit for each provider.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// Most bytes of each of its outputs.
const OUTPUT_BYTES_MAX: u64 = 1 << 20;

/// The file with the signing request.
const REQUEST: &str = "request.der";

/// The file with the certificates of the setting `acme.ca`.
const TRUSTED: &str = "trusted.pem";

/// The type of ACME's error for a rate limit.
const RATE_LIMITED: &str = "acme:error:rateLimited";

/// Why lego has no exit status.
enum Interruption {
    /// It has logged this line about a rate limit. From 4.21 on, it would wait for hours, and the other orders of its zone with it.
    RateLimit(String),
    Timeout,
    Io(io::Error),
}

/// Returns the chain. `account_key` is PKCS #8. Dropping the future kills lego, and removes its files.
pub(super) async fn order(
    settings: &AcmeSettings,
    zone: &DnsZone,
    mut variables: Variables,
    account_key: &[u8],
    request: &[u8],
) -> Result<String, Failure> {
    let hidden = variables.clone();
    // Otherwise 4.22 to 4.27 log nothing while they wait for a rate limit.
    variables.insert("LEGO_DEBUG_ACME_HTTP_CLIENT".to_owned(), "true".to_owned());
    if let Some(trust) = settings.trust.as_deref().or(settings.ca.as_ref().map(|_| TRUSTED)) {
        variables.insert("LEGO_CA_CERTIFICATES".to_owned(), trust.to_owned());
        variables.insert("LEGO_CA_SYSTEM_CERT_POOL".to_owned(), "true".to_owned());
    }
    let directory = prepare(settings, account_key, request)
        .map_err(|error| Failure::outage(format!("cannot write the files for lego: {error}")))?;
    let mut arguments = vec!["--accept-tos", "--server", &settings.directory, "--email", &settings.contact];
    arguments.extend(["--csr", REQUEST, "--dns", &zone.provider]);
    for resolver in &zone.resolvers {
        arguments.extend(["--dns.resolvers", resolver]);
    }
    arguments.extend(zone.arguments.iter().map(String::as_str));
    let explain = |interruption| match interruption {
        Interruption::RateLimit(line) => rate_limit(&provider_variables::hide(line, &hidden)),
        Interruption::Timeout => Failure::rejected("lego has not finished in an hour"),
        Interruption::Io(error) => {
            Failure::outage(format!("cannot run {}: {error}; install lego on every master", zone.program))
        }
    };
    let server = server_of(settings);
    // lego 5 has moved the options behind the command. Debian's lego reports no version.
    let (_, help) = run(&zone.program, &["--help"], &variables, directory.path(), server).await.map_err(explain)?;
    arguments.insert(if help.contains("--csr") { arguments.len() } else { 0 }, "run");
    match run(&zone.program, &arguments, &variables, directory.path(), server).await.map_err(explain)? {
        (status, _) if status.success() => {
            chain_in(directory.path()).ok_or_else(|| Failure::rejected("lego has written no certificate"))
        }
        (status, output) => Err(failure(&zone.provider, status, &provider_variables::hide(output, &hidden))),
    }
}

/// Writes the request and the account. lego asks the authority for the account of the key.
fn prepare(settings: &AcmeSettings, account_key: &[u8], request: &[u8]) -> io::Result<TempDir> {
    let runtime = std::env::var_os("RUNTIME_DIRECTORY").and_then(|all| std::env::split_paths(&all).next());
    let runtime = runtime.unwrap_or_else(|| PathBuf::from("/dev/shm"));
    let directory = tempfile::Builder::new().prefix("lego-").permissions(Permissions::from_mode(0o700)).tempdir_in(runtime)?;
    let server = server_of(settings).replace(':', "_");
    let account = directory.path().join(format!("accounts/{server}/{}", settings.contact));
    let key = sec1(account_key).ok_or_else(|| io::Error::other("the key of the account is not for P-256"))?;
    // The places of lego 4 and 5.
    for place in [account.join("keys"), account.clone()] {
        fs::create_dir_all(&place)?;
        fs::write(place.join(format!("./{}.key", settings.contact)), &key)?;
    }
    fs::write(account.join("account.json"), serde_json::json!({ "email": settings.contact }).to_string())?;
    fs::write(directory.path().join(REQUEST), request)?;
    settings.ca.iter().try_for_each(|pem| fs::write(directory.path().join(TRUSTED), pem))?;
    Ok(directory)
}

/// The host of the authority, with its port if the address has one.
fn server_of(settings: &AcmeSettings) -> &str {
    settings.directory.split('/').nth(2).unwrap_or_default()
}

/// Converts a key for P-256 to the PEM of RFC 5915, because lego 4.9 reads no PKCS #8.
fn sec1(pkcs8: &[u8]) -> Option<String> {
    const CURVE: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
    let version_and_key = pkcs8.get(31..68).filter(|part| part.starts_with(b"\x02\x01\x01\x04\x20"))?;
    let text = data_encoding::BASE64.encode(&[b"\x30\x31", version_and_key, b"\xa0\x0a", CURVE].concat());
    Some(format!("-----BEGIN EC PRIVATE KEY-----\n{text}\n-----END EC PRIVATE KEY-----\n"))
}

/// Returns the status and the output. Kills the program as soon as it reports a rate limit of `server`.
async fn run(
    program: &str,
    arguments: &[&str],
    variables: &Variables,
    directory: &Path,
    server: &str,
) -> Result<(ExitStatus, String), Interruption> {
    let mut command = Command::new(program);
    command.args(arguments).envs(variables).env("LEGO_PATH", directory).current_dir(directory).kill_on_drop(true);
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(Interruption::Io)?;
    let finished = async {
        let (output, errors) = tokio::try_join!(text_of(child.stdout.take(), server), text_of(child.stderr.take(), server))?;
        Ok((child.wait().await.map_err(Interruption::Io)?, output + &errors))
    };
    tokio::time::timeout(TIMEOUT, finished).await.unwrap_or(Err(Interruption::Timeout))
}

async fn text_of(pipe: Option<impl AsyncRead + Unpin>, server: &str) -> Result<String, Interruption> {
    let mut lines = BufReader::new(pipe.expect("the output is piped").take(OUTPUT_BYTES_MAX)).split(b'\n');
    let mut text = String::new();
    while let Some(line) = lines.next_segment().await.map_err(Interruption::Io)? {
        let line = String::from_utf8_lossy(&line);
        // Providers have limits too, which last for seconds.
        if line.contains(RATE_LIMITED) || (line.contains("(status: 429): retrying") && line.contains(&format!("//{server}/"))) {
            return Err(Interruption::RateLimit(line.into_owned()));
        }
        text.extend([&*line, "\n"]);
    }
    Ok(text)
}

/// lego derives the name of the file from the host name. That of the issuer's certificate is longer.
fn chain_in(directory: &Path) -> Option<String> {
    let files = directory.join("certificates").read_dir().ok()?.flatten().map(|entry| entry.path());
    let certificates = files.filter(|path| path.extension().is_some_and(|end| end == "crt"));
    fs::read_to_string(certificates.min_by_key(|path| path.as_os_str().len())?).ok()
}

/// The last entry of lego's log, which starts with its time and can have several lines.
fn last_entry(output: &str) -> String {
    let lines = output.lines().collect_vec();
    let is_entry =
        |line: &&str| line.split_once(['/', '-']).is_some_and(|(year, _)| year.len() == 4 && year.parse::<u16>().is_ok());
    let words = lines[lines.iter().rposition(is_entry).unwrap_or(0)..].iter().flat_map(|line| line.split_whitespace());
    words.skip_while(|word| word.starts_with(|first: char| first.is_ascii_digit())).join(" ")
}

fn rate_limit(line: &str) -> Failure {
    let kind = FailureKind::Outage(Some(Millis::from_secs(LIMIT_PAUSE.as_secs())));
    Failure { kind, message: format!("the authority reports a rate limit to lego: {}", last_entry(line)) }
}

fn failure(provider: &str, status: ExitStatus, output: &str) -> Failure {
    let reason = last_entry(output);
    let (kind, remedy) = match () {
        () if reason.contains("acme:error:accountDoesNotExist") || is_closed_account(&reason) => (FailureKind::NoAccount, ""),
        () if reason.contains("unrecognized DNS provider") => {
            (FailureKind::Rejected, " (correct provider, or name a lego that has it in program)")
        }
        () if reason.contains("credentials information are missing") => (
            FailureKind::Rejected,
            " (add the credentials to environment_file or the secret of the zone, or install a newer lego if the provider has others now)",
        ),
        () if reason.contains("presenting token") || reason.contains("credentials") => {
            (FailureKind::Rejected, " (check the credentials in environment_file or the secret of the zone)")
        }
        () => (FailureKind::Rejected, ""),
    };
    let reason = if reason.is_empty() { status.to_string() } else { reason };
    Failure { kind, message: format!("lego has failed with the DNS provider {provider}{remedy}: {reason}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::ExitStatusExt;

    #[test]
    fn the_last_entry_of_the_log_is_the_reason_and_decides_about_the_pause() {
        for (output, kind, end) in [
            (
                "2026/01/02 10:00:00 [INFO] a\n2026/01/02 10:00:01 Could not:\n\tb\n403 c\n",
                FailureKind::Rejected,
                "x: Could not: b 403 c",
            ),
            ("2026-01-02T10:00:00.1Z ERROR a", FailureKind::Rejected, "x: ERROR a"),
            (
                "some credentials information are missing: A",
                FailureKind::Rejected,
                "has others now): some credentials information are missing: A",
            ),
            ("acme:error:accountDoesNotExist", FailureKind::NoAccount, "NotExist"),
            ("unrecognized DNS provider: x", FailureKind::Rejected, "in program): unrecognized DNS provider: x"),
            ("", FailureKind::Rejected, "(SIGKILL)"),
        ] {
            let found = failure("x", ExitStatus::from_raw(9), output);
            assert!(found.kind == kind && found.message.ends_with(end), "{found:?}");
        }
    }

    #[tokio::test]
    async fn lego_is_stopped_at_a_rate_limit_of_the_authority_and_at_no_other() {
        let problem = "acme: error: 429 :: urn:ietf:params:acme:error:rateLimited :: too many";
        let retry = |host: &str| format!("[DEBUG] POST https://{host}/new (status: 429): retrying in 3h0m0s (5 left)");
        for (version, script, is_limit) in [
            ("4.9", format!("printf '%s' '{problem}' >&2; exit 1"), true),
            ("4.21 to 4.27", format!("echo '{}' >&2; exec sleep 600", retry("ca.test")), true),
            ("4.28", format!("echo '[WARN] retry: {problem}' >&2; exec sleep 600"), true),
            ("5", format!("echo 'WARN retry: {problem}'; exec sleep 600"), true),
            ("a provider", format!("echo '{}' >&2", retry("dns.test")), false),
        ] {
            let (arguments, variables) = (["-c", script.as_str()], Variables::default());
            let finished = run("sh", &arguments, &variables, Path::new("/"), "ca.test");
            let result = tokio::time::timeout(Duration::from_secs(60), finished).await.expect(version);
            assert_eq!((matches!(result, Err(Interruption::RateLimit(_))), result.is_ok()), (is_limit, !is_limit), "{version}");
        }
    }
}
