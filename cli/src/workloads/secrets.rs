//! `drover secrets`: values that the masters store encrypted, and give only to tasks.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Listing, StatusDot, Table};
use crate::text;
use crate::wait::{Change, WaitArgs, Watch, finish};
use crate::warning::warn;
use drover_api::drover::{GenerateRequest, SecretChange, SecretItem, SecretOutcome, SecretValue};
use drover_api::routes;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::Value;
use std::io::{self, BufRead, IsTerminal, Read};

/// Names in one line at most.
const NAMES_LISTED: usize = 5;

/// A terminal drops the rest of a line that has reached this length.
const TERMINAL_LINE_BYTES: usize = 4095;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum SecretsCommand {
    /// Set a secret from standard input, and deploy the apps that name it
    #[command(after_help = "\
The value has 1 byte to 64 KiB. A single line of text loses its final newline; several lines and binary data stay as they are.
On a terminal it reads one line, without showing it. Setting the current value again changes nothing. Jobs get a new value at their
next run. No command shows a value.

Examples:
  drover secrets set /shop/db-password                  type it
  drover secrets set /shop/tls.key < key.pem
  pass show shop/db | drover secrets set /shop/db-password --no-block")]
    Set {
        /// Its path, such as /shop/db-password
        name: String,
        /// Only there to reject a value without printing it
        #[arg(hide = true)]
        misplaced: Vec<std::ffi::OsString>,
        /// Keep the final newline of a single line
        #[arg(long)]
        raw: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Create a secret with a random value of letters and digits, unless it exists
    #[command(after_help = "\
The leader makes the value, and only tasks see it.

Examples:
  drover secrets generate /shop/db-password
  drover secrets generate /shop/session-key --length 64 --replace      a new value, and a deployment")]
    Generate {
        /// Its path, such as /shop/db-password
        name: String,
        /// The number of characters, from 8 to 1024 [default: 32]
        #[arg(long, value_name = "N")]
        length: Option<u32>,
        /// Replace the value of an existing secret
        #[arg(long)]
        replace: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Make the previous value of a secret its new version, and deploy the apps that name it
    #[command(after_help = "\
The masters keep one previous value. A second rollback therefore undoes the first. No command shows a value.

Examples:
  drover secrets rollback /shop/db-password
  drover secrets rollback /shop/db-password --no-block")]
    Rollback {
        /// Its complete path
        name: String,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// List the secrets with their versions, and the apps and jobs that name them
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover secrets list
  drover secrets list -o json"
    )]
    List,
    /// Delete a secret that no app or job names
    #[command(
        visible_alias = "rm",
        after_help = "\
Examples:
  drover secrets delete /shop/old-password
  drover secrets delete /shop/old-password --yes     without confirmation"
    )]
    Delete {
        /// Its complete path
        name: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// `drover secrets …`.
pub(crate) async fn run(context: &CommandContext, command: SecretsCommand) -> Result<Exit, Failure> {
    match command {
        SecretsCommand::Set { misplaced, .. } if !misplaced.is_empty() => Err(Failure::new(Exit::Usage, "no secret was set")
            .because("the value is read from standard input: other users can see arguments, and the shell stores them")
            .remedy("drover secrets set NAME < FILE")),
        SecretsCommand::Set { name, raw, wait, misplaced: _ } => {
            let target = routes::SetSecret::at(checked(&name)?);
            let value = read_value(context, &name, raw).await?;
            if let Some(what) = invisible_bytes(&value).filter(|_| !raw) {
                let advice =
                    "tasks get it unchanged. If that is a mistake, type it, or pipe it from `printf %s`; otherwise add --raw";
                warn(&context.screen, &[format!("the value of {name} {what}, and {advice}")]);
            }
            let watch = Watch::open(context, &wait).await;
            let reply = context.client.send(target, &SecretValue::of(&value)).await?;
            report(context, reply.decode()?, &reply.json, watch, &wait).await
        }
        SecretsCommand::Generate { name, length, replace, wait } => {
            let target = routes::GenerateSecret::at(checked(&name)?);
            let watch = Watch::open(context, &wait).await;
            let reply = context.client.send(target, &GenerateRequest { length, replace }).await?;
            report(context, reply.decode()?, &reply.json, watch, &wait).await
        }
        SecretsCommand::Rollback { name, wait } => {
            let target = routes::SetSecret::at(checked(&name)?);
            let request = SecretValue { version: Some(previous_version(context, &name).await?), ..SecretValue::default() };
            let watch = Watch::open(context, &wait).await;
            let reply = context.client.send(target, &request).await?;
            report(context, reply.decode()?, &reply.json, watch, &wait).await
        }
        SecretsCommand::List => list(context).await,
        SecretsCommand::Delete { name, yes } => {
            let target = routes::DeleteSecret::at(checked(&name)?);
            context.confirm(&format!("This deletes the value of {name} permanently"), yes)?;
            context.client.call(target).await?;
            context.screen.notice(&format!("deleted secret {name}"));
            Ok(Exit::Ok)
        }
    }
}

/// The name, if it is valid. The error does not repeat it, because it may be `NAME=VALUE`.
fn checked(name: &str) -> Result<&str, Failure> {
    SecretItem::check_name(name).map(|()| name).map_err(|why| {
        Failure::new(Exit::Usage, "the name of the secret is not valid")
            .because(format!("it {why}"))
            .remedy("use one like /shop/db-password")
    })
}

/// The request names the version, so that it does not undo itself if it is repeated.
async fn previous_version(context: &CommandContext, name: &str) -> Result<u64, Failure> {
    let secrets = context.client.read(routes::ListSecrets::at()).await?.secrets;
    match secrets.iter().find(|secret| secret.name.trim_start_matches('/') == name.trim_start_matches('/')) {
        None => Err(Failure::new(Exit::NotFound, format!("there is no secret {name}")).remedy("drover secrets list")),
        Some(secret) if secret.version > 1 => Ok(secret.version - 1),
        Some(_) => Err(Failure::new(Exit::NotFound, format!("{name} has no previous value"))),
    }
}

async fn read_value(context: &CommandContext, name: &str, raw: bool) -> Result<Vec<u8>, Failure> {
    let failure = || Failure::new(Exit::Usage, format!("{name} was not set"));
    let mut bytes = Vec::new();
    if io::stdin().is_terminal() {
        let (line, has_more) = read_unseen(context, name).await.map_err(|error| failure().caused_by(&error))?;
        if has_more || line.len() > TERMINAL_LINE_BYTES {
            let remedy = format!("drover secrets set {name} < FILE");
            return Err(failure().because("a terminal only takes one line of less than 4 KiB").remedy(remedy));
        }
        bytes = line;
    } else {
        // More than the largest value with its newline.
        let limit = SecretValue::BYTES_MAX as u64 + 3;
        io::stdin().take(limit).read_to_end(&mut bytes).map_err(|error| failure().caused_by(&error))?;
    }
    match if raw { bytes.as_slice() } else { without_newline(&bytes) } {
        [] => Err(failure().because("the value is empty").remedy(format!("drover secrets set {name} < FILE"))),
        value if value.len() > SecretValue::BYTES_MAX => {
            Err(failure().because(format!("the value has more than {} KiB", SecretValue::BYTES_MAX >> 10)))
        }
        value => Ok(value.to_vec()),
    }
}

/// Reads a line from the terminal without echo, and whether more was pasted. That is dropped, so that the shell does not run it.
async fn read_unseen(context: &CommandContext, name: &str) -> io::Result<(Vec<u8>, bool)> {
    let mut interrupted = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::interrupt())?;
    let before = tcgetattr(io::stdin())?;
    let mut silent = before.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    tcsetattr(io::stdin(), OptionalActions::Now, &silent)?;
    context.screen.message(&format!("Value of {name}: "));
    let read = tokio::task::spawn_blocking(|| -> io::Result<(Vec<u8>, bool)> {
        let mut line = Vec::new();
        io::stdin().lock().read_until(b'\n', &mut line)?;
        Ok((line, rustix::io::ioctl_fionread(io::stdin())? > 0))
    });
    let result = tokio::select! {
        read = read => read.map_err(io::Error::other).and_then(|read| read),
        _ = interrupted.recv() => Err(io::ErrorKind::Interrupted.into()),
    };
    tcsetattr(io::stdin(), OptionalActions::Flush, &before)?;
    context.screen.message("\n");
    result
}

/// Removes the end of a single line of text, which `echo` and editors add.
fn without_newline(bytes: &[u8]) -> &[u8] {
    let line = std::str::from_utf8(bytes).ok().and_then(|text| text.strip_suffix("\r\n").or(text.strip_suffix('\n')));
    line.filter(|line| !line.contains(|letter: char| letter.is_control() && letter != '\t')).map_or(bytes, str::as_bytes)
}

/// What an editor or a shell has probably added to a value. No command shows the value, so the user could not find that later.
fn invisible_bytes(value: &[u8]) -> Option<&'static str> {
    let (pairs, odd) = value.as_chunks::<2>();
    let is_wide = |high: usize| odd.is_empty() && pairs.iter().all(|pair| pair[high] == 0 && pair[1 - high] != 0);
    let is_break = |letter: char| matches!(letter, '\r' | '\n');
    if value.starts_with(b"\xef\xbb\xbf") {
        Some("starts with a byte order mark")
    } else if value.starts_with(b"\xff\xfe") || value.starts_with(b"\xfe\xff") || is_wide(0) || is_wide(1) {
        Some("looks like UTF-16")
    } else {
        let text = std::str::from_utf8(value).ok()?;
        (text.contains(is_break) && !text.trim().contains(is_break)).then_some("is a single line with extra line breaks")
    }
}

/// Prints what has changed, and waits for the deployment if there is one.
async fn report(
    context: &CommandContext,
    change: SecretChange,
    json: &Value,
    watch: Watch,
    wait: &WaitArgs,
) -> Result<Exit, Failure> {
    let SecretChange { secret, change, deployment, version, warnings, .. } = change;
    warn(&context.screen, &warnings);
    let verb = match change {
        SecretOutcome::Created => "created",
        SecretOutcome::Changed => "changed",
        SecretOutcome::Unchanged => "unchanged",
    };
    let mut line = format!("{verb} secret {}, version {}", secret.name, secret.version);
    if change == SecretOutcome::Changed && !secret.jobs.is_empty() {
        let jobs = text::listed(secret.jobs.iter().map(String::as_str).take(NAMES_LISTED), secret.jobs.len());
        line = format!("{line}; the next run of {jobs} gets it");
    }
    if change == SecretOutcome::Changed {
        let (name, previous) = (&secret.name, secret.version.saturating_sub(1));
        line = format!(
            "{line}\nuntil its next change, `drover secrets rollback {name}` returns to the value of version {previous}"
        );
    }
    if deployment.is_none() {
        context.screen.object(json, &secret.name, || format!("{line}\n"))?;
        return Ok(Exit::Ok);
    }
    context.screen.notice(&line);
    finish(context, watch, Change { deployment, version, apps: secret.apps, ..Change::default() }, wait).await
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListSecrets::at()).await?;
    let secrets = reply.decode()?.secrets;
    let screen = &context.screen;
    let mut table = Table::new(&["NAME", "VERSION", "CHANGED", "USED BY"]);
    for secret in &secrets {
        let users = secret.apps.iter().chain(&secret.jobs).chain(&secret.notifiers).map(String::as_str);
        let count = secret.apps.len() + secret.jobs.len() + secret.notifiers.len();
        let dot = match (secret.readable, count) {
            (false, _) => StatusDot::Bad,
            (true, 0) => StatusDot::Off,
            (true, _) => StatusDot::Good,
        };
        let changed = text::relative(secret.changed_at, screen.now());
        table.row(
            Some(dot),
            vec![secret.name.clone(), secret.version.to_string(), changed, text::listed(users.take(NAMES_LISTED), count)],
        );
    }
    let names = secrets.iter().map(|secret| secret.name.clone()).collect();
    let empty = "No secrets. Create one: drover secrets set NAME";
    screen.list(&Listing { kind: "secrets", items: reply.items("secrets"), names, table, empty })?;
    let locked: Vec<&str> = secrets.iter().filter(|secret| !secret.readable).map(|secret| secret.name.as_str()).collect();
    if !locked.is_empty() {
        let names = text::listed(locked.iter().copied().take(NAMES_LISTED), locked.len());
        warn(
            screen,
            &[format!(
                "the leader lacks the key of {names}: run `drover cluster snapshot restore-key FILE`, or set them again"
            )],
        );
    }
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_line_of_text_loses_its_newline() {
        let cases: [(&[u8], &[u8]); 7] = [
            (b"a b \n", b"a b "),
            (b"a\r\n", b"a"),
            (b"a", b"a"),
            (b"\n", b""),
            (b"a\nb\n", b"a\nb\n"),
            (b"\xff\n", b"\xff\n"),
            (b"a\0\n", b"a\0\n"),
        ];
        for (input, value) in cases {
            assert_eq!(without_newline(input), value, "{input:?}");
        }
    }
}
