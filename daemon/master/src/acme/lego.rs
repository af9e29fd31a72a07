//! Orders a certificate with a challenge in the DNS, through the program lego 4 or 5, which has the providers.
//!
//! lego gets a signing request, and never the key of the certificate. It uses the cluster's account, because authorities limit new
//! ones. Its files are in the unit's runtime directory, which is in memory, and only for one order.

use super::authority::{LIMIT_PAUSE, is_closed_account};
use super::provider_variables::{self, Variables};
use drover_core::model::certificate::{AcmeSettings, DnsZone, Failure, FailureKind};
use drover_core::model::time::Millis;
use itertools::Itertools;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;

/// How long lego may run. It has a shorter limit for each provider.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// Most bytes of each of its outputs.
const OUTPUT_BYTES_MAX: u64 = 1 << 20;

/// The file with the signing request.
const REQUEST: &str = "request.der";

/// Returns the chain. `account_key` is PKCS #8. Dropping the future kills lego, and removes its files.
pub(super) async fn order(
    settings: &AcmeSettings,
    zone: &DnsZone,
    account_key: &[u8],
    request: &[u8],
) -> Result<String, Failure> {
    let variables = zone.environment_file.as_deref().map(provider_variables::read).transpose().map_err(Failure::outage)?;
    let mut variables = variables.unwrap_or_default();
    let hidden = variables.clone();
    if let Some(trust) = &settings.trust {
        variables.insert("LEGO_CA_CERTIFICATES".to_owned(), trust.clone());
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
    // lego 5 has moved the options behind the command. Debian's lego reports no version.
    let (_, help) = run(zone, &["--help"], &variables, directory.path()).await?;
    arguments.insert(if help.contains("--csr") { arguments.len() } else { 0 }, "run");
    match run(zone, &arguments, &variables, directory.path()).await? {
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
    let server = settings.directory.split('/').nth(2).unwrap_or_default().replace(':', "_");
    let account = directory.path().join(format!("accounts/{server}/{}", settings.contact));
    let key = sec1(account_key).ok_or_else(|| io::Error::other("the key of the account is not for P-256"))?;
    // The places of lego 4 and 5.
    for place in [account.join("keys"), account.clone()] {
        fs::create_dir_all(&place)?;
        fs::write(place.join(format!("./{}.key", settings.contact)), &key)?;
    }
    fs::write(account.join("account.json"), serde_json::json!({ "email": settings.contact }).to_string())?;
    fs::write(directory.path().join(REQUEST), request)?;
    Ok(directory)
}

/// Converts a key for P-256 to the PEM of RFC 5915, because lego 4.9 reads no PKCS #8.
fn sec1(pkcs8: &[u8]) -> Option<String> {
    const CURVE: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
    let version_and_key = pkcs8.get(31..68).filter(|part| part.starts_with(b"\x02\x01\x01\x04\x20"))?;
    let text = data_encoding::BASE64.encode(&[b"\x30\x31", version_and_key, b"\xa0\x0a", CURVE].concat());
    Some(format!("-----BEGIN EC PRIVATE KEY-----\n{text}\n-----END EC PRIVATE KEY-----\n"))
}

async fn run(
    zone: &DnsZone,
    arguments: &[&str],
    variables: &Variables,
    directory: &Path,
) -> Result<(ExitStatus, String), Failure> {
    let mut command = Command::new(&zone.program);
    command.args(arguments).envs(variables).env("LEGO_PATH", directory).current_dir(directory).kill_on_drop(true);
    let finished = async {
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let (output, errors) = tokio::try_join!(text_of(child.stdout.take()), text_of(child.stderr.take()))?;
        io::Result::Ok((child.wait().await?, output + &errors))
    };
    let result =
        tokio::time::timeout(TIMEOUT, finished).await.map_err(|_| Failure::rejected("lego has not finished in an hour"))?;
    result.map_err(|error| Failure::outage(format!("cannot run {}: {error}; install lego on every master", zone.program)))
}

async fn text_of(pipe: Option<impl AsyncRead + Unpin>) -> io::Result<String> {
    let mut bytes = Vec::new();
    pipe.expect("the output is piped").take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// lego derives the name of the file from the host name. That of the issuer's certificate is longer.
fn chain_in(directory: &Path) -> Option<String> {
    let files = directory.join("certificates").read_dir().ok()?.flatten().map(|entry| entry.path());
    let certificates = files.filter(|path| path.extension().is_some_and(|end| end == "crt"));
    fs::read_to_string(certificates.min_by_key(|path| path.as_os_str().len())?).ok()
}

/// The reason is the last entry of lego's log, which starts with its time and can have several lines.
fn failure(provider: &str, status: ExitStatus, output: &str) -> Failure {
    let lines = output.lines().collect_vec();
    let is_entry =
        |line: &&str| line.split_once(['/', '-']).is_some_and(|(year, _)| year.len() == 4 && year.parse::<u16>().is_ok());
    let words = lines[lines.iter().rposition(is_entry).unwrap_or(0)..].iter().flat_map(|line| line.split_whitespace());
    let reason = words.skip_while(|word| word.starts_with(|first: char| first.is_ascii_digit())).join(" ");
    let (kind, remedy) = match () {
        () if reason.contains("acme:error:rateLimited") => {
            (FailureKind::Outage(Some(Millis::from_secs(LIMIT_PAUSE.as_secs()))), "")
        }
        () if reason.contains("acme:error:accountDoesNotExist") || is_closed_account(&reason) => (FailureKind::NoAccount, ""),
        () if reason.contains("unrecognized DNS provider") => {
            (FailureKind::Rejected, " (correct provider, or name a lego that has it in program)")
        }
        () if reason.contains("presenting token") || reason.contains("credentials") => {
            (FailureKind::Rejected, " (check the credentials in environment_file)")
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
        let hour = FailureKind::Outage(Some(Millis::from_secs(3600)));
        for (output, kind, end) in [
            (
                "2026/01/02 10:00:00 [INFO] a\n2026/01/02 10:00:01 Could not:\n\tb\n403 c\n",
                FailureKind::Rejected,
                "x: Could not: b 403 c",
            ),
            ("2026-01-02T10:00:00.1Z ERROR acme:error:rateLimited", hour, "x: ERROR acme:error:rateLimited"),
            ("acme:error:accountDoesNotExist", FailureKind::NoAccount, "NotExist"),
            ("unrecognized DNS provider: x", FailureKind::Rejected, "in program): unrecognized DNS provider: x"),
            ("", FailureKind::Rejected, "(SIGKILL)"),
        ] {
            let found = failure("x", ExitStatus::from_raw(9), output);
            assert!(found.kind == kind && found.message.ends_with(end), "{found:?}");
        }
    }
}
