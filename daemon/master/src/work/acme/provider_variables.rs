//! The `environment_file` or the secret of a DNS zone. It is read for each order, so new credentials need no restart. No error shows a value.
//! Unlike in the client's files of variables, `$` is literal, as in systemd's.

use drover_api::encoding::decode;
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::Read;

/// Largest file, in bytes.
const FILE_BYTES_MAX: usize = 64 << 10;

/// Shorter values are settings, which also occur in ordinary words and numbers.
const SECRET_BYTES_MIN: usize = 6;

/// Values by name.
pub(super) type Variables = BTreeMap<String, String>;

pub(super) fn read(path: &str) -> Result<Variables, String> {
    text_of(path).and_then(|text| parse(&text)).map_err(|why| format!("cannot use {path} (environment_file): {why}"))
}

/// Only the configuration of a master lets it read files or run programs, so a secret may not have the variables that do.
pub(super) fn of_secret(text: &str) -> Result<Variables, String> {
    const STARTS: [&str; 3] = ["LD_", "LEGO_", "EXEC_"];
    const ENDS: [&str; 8] = ["_FILE", "PATH", "_DIR", "_DIRECTORY", "HOME", "_PROGRAM", "_COMMAND", "_APPLICATION_CREDENTIALS"];
    let is_local = |name: &&String| {
        let name = name.to_ascii_uppercase();
        STARTS.iter().any(|start| name.starts_with(start)) || ENDS.iter().any(|end| name.ends_with(end))
    };
    let variables = parse(text)?;
    match variables.keys().filter(is_local).join(", ") {
        none if none.is_empty() => Ok(variables),
        names => Err(format!("only an environment_file in drover.toml may set {names}")),
    }
}

/// Replaces values by their names, because viewers read the errors of providers. For `NAME_FILE`, lego takes the value from that file.
pub(super) fn hide(text: String, variables: &Variables) -> String {
    let files =
        variables.iter().filter_map(|(name, path)| Some((name.strip_suffix("_FILE")?, text_of(path).ok()?.trim().to_owned())));
    let all = variables.iter().map(|(name, value)| (name.as_str(), value.clone())).chain(files);
    let secrets = all.filter(|(_, value)| value.len() >= SECRET_BYTES_MIN).sorted_by_key(|(_, value)| Reverse(value.len()));
    secrets.fold(text, |text, (name, value)| {
        let (name, in_url) = (format!("${name}"), form_urlencoded::byte_serialize(value.as_bytes()).join(""));
        text.replace(&value, &name).replace(&in_url, &name)
    })
}

fn text_of(path: &str) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
    match read.map_err(|error| format!("{error}; the user drover must be able to read it on every master"))? {
        0..=FILE_BYTES_MAX => Ok(decode(&bytes)?.into_owned()),
        _ => Err(format!("it has more than {FILE_BYTES_MAX} bytes")),
    }
}

fn parse(text: &str) -> Result<Variables, String> {
    let lines = (1..).zip(text.lines().flat_map(|line| line.split('\r')).map(str::trim));
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let (variables, wrong): (Variables, Vec<usize>) =
        lines.map(|(number, line)| variable(line).ok_or(number)).partition_result();
    if wrong.is_empty() { Ok(variables) } else { Err(format!("write NAME=VALUE in line {}", wrong.iter().join(", "))) }
}

fn variable(line: &str) -> Option<(String, String)> {
    let (name, rest) = line.strip_prefix("export ").unwrap_or(line).split_once('=')?;
    let (name, rest) = (name.trim(), rest.trim());
    let value = match rest.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            rest[1..].split_once(quote).filter(|(_, after)| after.is_empty() || after.trim_start().starts_with('#'))?.0
        }
        _ => rest.split(" #").next()?.trim_end(),
    };
    let is_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_name.then(|| (name.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_as_people_save_it() {
        let check = |bytes: &[u8]| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, bytes).unwrap();
            read(file.path().to_str().unwrap()).map(|all| all.iter().map(|(name, value)| format!("{name}:{value}")).join("|"))
        };
        let text = "A=$x=#1 # the token\n\n# more\nexport B = 'y #z' \nC=\"\" # none";
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect_vec();
        for bytes in [text.as_bytes(), windows.as_bytes(), &utf16, text.replace('\n', "\r").as_bytes()] {
            assert_eq!(check(bytes).unwrap(), "A:$x=#1|B:y #z|C:");
        }
        assert!(check(b"secret\nA=1\nB='open\nC D=1").unwrap_err().ends_with("): write NAME=VALUE in line 1, 3, 4"));
        assert!(check(&vec![b'#'; FILE_BYTES_MAX + 1]).unwrap_err().contains("more than"));
    }

    #[test]
    fn a_secret_names_no_file_and_no_program() {
        assert_eq!(of_secret("OVH_ENDPOINT=ovh-eu").unwrap()["OVH_ENDPOINT"], "ovh-eu");
        let error = of_secret("A_TOKEN=a\nA_TOKEN_FILE=/a\nLD_PRELOAD=/a\nPATH=/a").unwrap_err();
        assert!(error.ends_with("may set A_TOKEN_FILE, LD_PRELOAD, PATH"), "{error}");
    }

    #[test]
    fn an_error_shows_no_credentials() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "in-a-file\n").unwrap();
        let variables = parse(&format!("TTL=40\nUSER=secret\nKEY=secret/1\nPIN_FILE={}", file.path().display())).unwrap();
        assert_eq!(hide("401 secret/1 ?key=secret%2F1 in-a-file".to_owned(), &variables), "401 $KEY ?key=$KEY $PIN");
    }
}
