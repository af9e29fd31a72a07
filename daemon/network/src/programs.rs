//! Runs the programs that change the network. They get no shell and no environment.

use crate::error::{Error, cannot};
use serde::de::DeserializeOwned;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::thread;

/// The programs that the service needs.
pub const PROGRAMS: [&str; 4] = ["ip", "nft", "wg", "conntrack"];

/// Looks for a program in `$PATH`, and in the directories that Debian leaves out of it for some accounts.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from));
    directories.map(|directory| directory.join(name)).find(|path| path.is_absolute() && path.is_file())
}

/// Runs a program in the network namespace of this thread, and returns its output.
pub(crate) fn run(name: &str, arguments: &[&str], input: &str) -> Result<String, Error> {
    let output = attempt(name, arguments, input)?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    // `ip -batch` only names the number of the line.
    let number = message.rsplit_once("Command failed -:").and_then(|(_, number)| number.trim().parse::<usize>().ok());
    let line = number.and_then(|number| input.lines().nth(number.checked_sub(1)?));
    let command = line.map_or_else(|| arguments.join(" "), str::to_owned);
    let message = message.lines().next().map_or_else(|| output.status.to_string(), str::to_owned);
    Err(Error::Problem(format!("`{name} {command:.200}` failed: {message:.300}")))
}

/// As [`run`], for a program whose failure means nothing.
pub(crate) fn attempt(name: &str, arguments: &[&str], input: &str) -> Result<Output, Error> {
    let program = find_program(name).ok_or_else(|| Error::Problem(format!("the program {name} is not installed")))?;
    let mut command = Command::new(program);
    command.args(arguments).env_clear().stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let output = command.spawn().and_then(|mut child| {
        let mut pipe = child.stdin.take().expect("it is a pipe");
        thread::scope(|scope| {
            // A program that stops reading reports the reason itself.
            scope.spawn(move || pipe.write_all(input.as_bytes()));
            child.wait_with_output()
        })
    });
    output.map_err(cannot(&format!("run {name}")))
}

/// Runs commands of `ip`, one on each line, until one fails.
pub(crate) fn ip(commands: &str) -> Result<String, Error> {
    if commands.is_empty() { Ok(String::new()) } else { run("ip", &["-json", "-batch", "-"], commands) }
}

/// Runs all commands of `ip`, and returns the output of those that succeed.
pub(crate) fn ip_where_possible(commands: &str) -> Result<String, Error> {
    Ok(String::from_utf8_lossy(&attempt("ip", &["-json", "-force", "-batch", "-"], commands)?.stdout).into_owned())
}

/// Runs commands of `nft` as one transaction.
pub(crate) fn nft(commands: &str) -> Result<(), Error> {
    if commands.is_empty() { Ok(()) } else { run("nft", &["--file", "-"], commands).map(drop) }
}

/// Removes the tracked connections that match one of `filters`. The program also fails if there are none.
pub(crate) fn remove_connections(filters: &[String]) -> Result<(), Error> {
    let commands: String = filters.iter().map(|filter| format!("-D {filter}\n")).collect();
    if commands.is_empty() { Ok(()) } else { attempt("conntrack", &["--load-file", "-"], &commands).map(drop) }
}

/// Reads a line of the output of `ip`.
pub(crate) fn parse_list<T: DeserializeOwned>(line: &str) -> Result<Vec<T>, Error> {
    serde_json::from_str(line).map_err(cannot("read the output of ip"))
}
