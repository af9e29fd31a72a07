//! `drover convert crontab`: a job for each line, which behaves as it did under cron as far as possible. The rest is named.

use super::crontab::{self, Entry};
use super::definition::Definition;
use crate::exit::{Exit, Failure};
use crate::setup::machine::host_name;
use drover_api::encoding;
use nix::unistd::{User, getuid};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};

/// The size of the largest crontab.
const BYTES_MAX: u64 = 256 << 10;

/// Commands that only prepare or guard the one after which a job is named.
const PRELUDES: [&str; 9] = ["cd", "test", "[", "command", "which", "sleep", ".", "source", "export"];

/// Programs that run the one after which a job is named.
const WRAPPERS: [&str; 15] = [
    "exec",
    "env",
    "nice",
    "ionice",
    "chronic",
    "timeout",
    "flock",
    "sudo",
    "nohup",
    "run-parts",
    "sh",
    "bash",
    "php",
    "perl",
    "python3",
];

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Run it on the machine that has the crontabs: the jobs get its name and its time zone. /etc/crontab and the files of a directory cron.d
are system crontabs, whose lines name their user. The first lines of the output say what the node must grant.

Examples:
  crontab -l | drover convert crontab > jobs.toml
  drover convert crontab --system --node n04 --zone Europe/Berlin copied-crontab
  drover convert crontab /etc/crontab /etc/cron.d/* /var/spool/cron/crontabs/* > jobs.toml")]
pub(crate) struct CrontabArgs {
    /// Crontabs of at most 256 KiB; - is standard input
    #[arg(default_value = "-")]
    files: Vec<PathBuf>,
    /// The account of a user's crontab [default: the name of a file in a directory crontabs or cron, else yours]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Each line names its user
    #[arg(long, conflicts_with = "user")]
    system: bool,
    /// The time zone of the schedules [default: that of this machine]
    #[arg(long)]
    zone: Option<String>,
    /// The node that runs the jobs [default: this machine]
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Let the jobs run on any node
    #[arg(long, conflicts_with = "node")]
    any_node: bool,
}

/// The result for all files.
#[derive(Debug, Default)]
pub(super) struct Converted {
    /// What is true of all definitions.
    pub(super) head: String,
    pub(super) definitions: Vec<Definition>,
    pub(super) warnings: Vec<String>,
    pub(super) errors: Vec<String>,
}

/// What the definitions have in common.
struct Machine {
    zone: String,
    node: Option<String>,
    /// The names in use, each with the last number that has been appended to it.
    names: BTreeMap<String, usize>,
    users: BTreeSet<String>,
    mail_domains: BTreeSet<String>,
}

pub(super) fn convert(args: &CrontabArgs) -> Result<Converted, Failure> {
    let unknown = |what: &str, option: &str| {
        Failure::new(Exit::Usage, format!("{what} is unknown")).remedy(format!("run the command again with {option}"))
    };
    let zone = args.zone.clone().or_else(|| Some(jiff::tz::TimeZone::try_system().ok()?.iana_name()?.to_owned()));
    let zone = zone.ok_or_else(|| unknown("the time zone of this machine", "--zone Europe/Berlin"))?;
    let node = (!args.any_node).then(|| args.node.clone().map_or_else(host_name, Ok)).transpose();
    let node = node.map_err(|_| unknown("the name of this machine", "--node NAME"))?;
    let mut machine = Machine { zone, node, names: BTreeMap::new(), users: BTreeSet::new(), mail_domains: BTreeSet::new() };
    let mut converted = Converted::default();
    for path in &args.files {
        let source = if path == Path::new("-") { "stdin".to_owned() } else { path.display().to_string() };
        if let Err(error) = machine.file(args, path, &source, &mut converted) {
            converted.errors.push(format!("{source}: {error}"));
        }
    }
    Ok(Converted { head: machine.head(), ..converted })
}

fn read(path: &Path) -> std::io::Result<String> {
    let file: Box<dyn Read> =
        if path == Path::new("-") { Box::new(std::io::stdin()) } else { Box::new(std::fs::File::open(path)?) };
    let mut bytes = Vec::new();
    if file.take(BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > BYTES_MAX {
        return Err(std::io::Error::other("is larger than 256 KiB; divide it"));
    }
    Ok(encoding::decode(&bytes).map_err(std::io::Error::other)?.into_owned())
}

impl Machine {
    fn file(&mut self, args: &CrontabArgs, path: &Path, source: &str, converted: &mut Converted) -> Result<(), String> {
        let whole = std::path::absolute(path).unwrap_or_default();
        let mut above = whole.iter().rev().filter(|_| path != Path::new("-")).map(|part| part.to_string_lossy());
        let (file, directory) = (above.next().unwrap_or_default(), above.next().unwrap_or_default());
        if directory == "cron.d" && file.contains(['.', '~']) {
            converted.warnings.push(format!(
                "skipped {source}: Debian's cron ignores a file with this name; to convert it, pipe it to --system"
            ));
            return Ok(());
        }
        let is_system =
            args.system || (args.user.is_none() && (directory == "cron.d" || (directory == "etc" && file == "crontab")));
        let (entries, errors) = crontab::parse(&read(path).map_err(|error| error.to_string())?, is_system);
        converted.errors.extend(errors.iter().map(|(line, error)| format!("{source}:{line}: {error}")));
        let owner = args.user.clone().or_else(|| ["crontabs", "cron"].contains(&&*directory).then(|| file.to_string()));
        let first_words = || entries.iter().filter_map(|entry| entry.command.split_once([' ', '\t'])).map(|(word, _)| word);
        let is_account = |word: &str| User::from_name(word).is_ok_and(|user| user.is_some());
        if !is_system
            && owner.is_none()
            && let Some(word) = first_words().find(|word| is_account(word))
        {
            return Err(format!(
                "a command starts with the account {word}: add --system if the lines name their user, else --user NAME"
            ));
        }
        let owner = owner.or_else(|| Some(User::from_uid(getuid()).ok()??.name));
        for entry in &entries {
            let user = entry.user.as_ref().or(owner.as_ref()).ok_or("its account is unknown; add --user NAME")?;
            let title = if directory == "cron.d" { file.to_string() } else { program_of(&entry.command).to_owned() };
            converted.definitions.push(self.definition(entry, user, &title, format!("{source}:{}", entry.line)));
        }
        Ok(())
    }

    fn definition(&mut self, entry: &Entry, user: &str, title: &str, source: String) -> Definition {
        let mut differences = Vec::new();
        let mut env = entry.variables.clone();
        let (mut command, input) = crontab::split_command(&entry.command);
        differences.extend(differences_of(&entry.command).map(str::to_owned));
        if !input.is_empty() {
            differences
                .push(r"the text after % is standard input, as in cron; if it was meant as a character, cron needed \%".into());
            let lines: Vec<String> = input.iter().map(|line| format!("'{}'", line.replace('\'', r"'\''"))).collect();
            command = format!("printf '%s\\n' {} | (\n{command}\n)", lines.join(" "));
        }
        let name = self.unused_name(title);
        let (mail_to, zone, delay) = (env.remove("MAILTO"), env.remove("CRON_TZ"), env.remove("RANDOM_DELAY"));
        let is_app = entry.schedule[0].eq_ignore_ascii_case("@reboot");
        let mut fields = if is_app {
            differences.push(
                "@reboot is an app, which also runs the command when you apply or change it; what it starts stays".into(),
            );
            command = format!("(\n{command}\n)\nexec sleep infinity");
            vec![("id", json!(format!("/{name}"))), ("cpus", json!(0.1))]
        } else {
            if zone.is_some() {
                differences.push("CRON_TZ sets the time zone, as in cronie; Debian's cron ignores it".into());
            }
            vec![
                ("name", json!(name)),
                ("schedule", json!(schedule_of(&entry.schedule, &mut differences))),
                ("scheduleTimeZone", json!(zone.as_ref().unwrap_or(&self.zone))),
            ]
        };
        fields.push(match env.get("SHELL").filter(|shell| *shell != "/bin/sh") {
            Some(shell) => ("args", json!([shell, "-c", command])),
            None => ("cmd", json!(command)),
        });
        fields.push(("user", json!(user)));
        self.users.insert(user.to_owned());
        for name in env.iter().filter(|(_, value)| value.contains('$') || value.starts_with('~')).map(|(name, _)| name) {
            differences.push(format!("$ and ~ in {name} are characters, as in cron"));
        }
        fields.extend((!env.is_empty()).then(|| ("env", json!(env))));
        fields.extend(self.node.as_ref().map(|node| ("constraints", json!([["hostname", "IS", node]]))));
        if !is_app {
            fields.extend([
                ("retries", json!(0)),
                ("missed", json!("skip")),
                ("startDeadline", json!("1min")),
                ("overlap", json!("allow")),
            ]);
            fields.extend(delay.filter(|minutes| minutes != "0").map(|minutes| ("spread", json!(format!("{minutes}min")))));
            fields.extend(self.owner(&mail_to.unwrap_or_default(), &mut differences));
        }
        let home = env.get("HOME").map_or("~", String::as_str);
        fields.push(("resourceLimits", json!({"mem": "unlimited"})));
        fields
            .push(("unit", json!({"WorkingDirectory": home, "ProtectSystem": "no", "ProtectHome": "no", "PrivateTmp": "no"})));
        let list = if is_app { "apps" } else { "jobs" };
        let mut definition = Definition { source, list, fields, comments: entry.comments.clone(), differences };
        // A date such as 31 February is the usual way to keep a line without running it.
        if definition.json()["schedule"].as_str().is_some_and(drover_api::chronos::never_comes) {
            definition
                .fields
                .retain(|(name, _)| !["schedule", "scheduleTimeZone", "missed", "startDeadline", "spread"].contains(name));
            definition.fields.push(("parents", json!([])));
            definition.differences.push("its day never comes, so the job only runs on request".into());
        }
        definition
    }

    /// The field for `MAILTO`.
    fn owner(&mut self, mail_to: &str, differences: &mut Vec<String>) -> Option<(&'static str, Value)> {
        let all = mail_to.split([',', ' ']).filter(|address| !address.is_empty());
        let (addresses, accounts): (Vec<&str>, Vec<&str>) = all.partition(|address| address.contains('@'));
        differences
            .extend(accounts.iter().map(|account| format!("MAILTO={account} is no address with a domain; write one in owner")));
        self.mail_domains.extend(addresses.iter().filter_map(|address| Some(address.rsplit_once('@')?.1.to_lowercase())));
        (!addresses.is_empty()).then(|| ("owner", json!(addresses.join(","))))
    }

    /// A name for a job or an app. It starts with the node, because other machines have the same lines.
    fn unused_name(&mut self, title: &str) -> String {
        let host = self.node.as_deref().and_then(|node| node.split('.').next()).unwrap_or("cron");
        let text: String = format!("{host}-{title}").to_ascii_lowercase().chars().take(60).collect();
        let words: Vec<&str> = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
        let stem = words.join("-");
        let (mut name, mut number) = (stem.clone(), self.names.get(&stem).copied().unwrap_or(1));
        while self.names.contains_key(&name) {
            number += 1;
            name = format!("{stem}-{number}");
        }
        self.names.extend([(stem, number), (name.clone(), 1)]);
        name
    }

    fn head(&self) -> String {
        let mut head = format!(
            "Converted from crontabs. Apply this file with `drover apply -f FILE`, then remove the lines from cron.

The jobs have the rights that they had under cron. {} must grant them in /etc/drover/drover.toml:
  [agent.tasks]
  users = {}
  writable = [\"/\", \"/home\"]
To confine a job, replace its `unit` by `unit.ReadWritePaths`, and its `resourceLimits` by `mem`.

What differs for all of them:
- Output goes to the journal (`drover logs NAME`). A run that exits with 0 sends no mail, whatever it prints.
- Devices such as disks, setuid programs such as sudo and sendmail, and systemd's sockets need more grants: docs/reference/permissions.md.
- /etc/environment and the limits of PAM do not apply. PATH has more directories, and LANG is C.UTF-8.
",
            self.node.as_ref().map_or("Each node".to_owned(), |node| format!("The node {node}")),
            json!(self.users),
        );
        if !self.mail_domains.is_empty() {
            head.push_str(&format!(
                "
`owner` gets mail about failures once a notifier serves its domain:
  [[notifiers]]
  name = \"mail\"
  mail = {{ server = \"HOST\", from = \"ADDRESS\", to = [\"ADDRESS\"], owners = {} }}
",
                json!(self.mail_domains)
            ));
        }
        head
    }
}

/// The schedule. A step beyond its field, which the masters reject, selects only the first number in cron.
fn schedule_of(fields: &[String], differences: &mut Vec<String>) -> String {
    let mut fields = fields.to_vec();
    for (field, last) in fields.iter_mut().zip([59, 23]) {
        if field.strip_prefix("*/").and_then(|step| step.parse::<u32>().ok()).is_some_and(|step| step > last) {
            differences.push(format!("{field} is written as 0, which is what cron made of it"));
            *field = "0".to_owned();
        }
    }
    fields.join(" ")
}

/// What a command does that will not work as before.
fn differences_of(command: &str) -> impl Iterator<Item = &'static str> {
    let programs = || command.split([' ', '\t', ';', '&', '|', '(']).filter_map(|word| word.rsplit('/').next());
    let runs = |names: &[&str]| programs().any(|program| names.contains(&program));
    [
        (runs(&["sudo", "su", "runuser"]), "it cannot change its account; set user instead"),
        (runs(&["mail", "mailx", "sendmail"]), "a local sendmail needs unit.NoNewPrivileges = false"),
        (
            runs(&["systemctl", "service", "docker"]),
            "it needs the sockets of systemd or Docker in unit.ReadWritePaths, and the node's grant for them",
        ),
        (command.trim_end().ends_with('&'), "a run kills the processes that it leaves in the background"),
        (command.contains(r"\\"), r"\\ is one backslash, as in Debian's cron; cronie keeps both"),
    ]
    .into_iter()
    .filter_map(|(applies, difference)| applies.then_some(difference))
}

/// The name of the program that does the work of a command.
fn program_of(command: &str) -> &str {
    let is_argument = |word: &str| {
        word.starts_with(|c: char| c == '-' || c.is_ascii_digit()) || word.contains('=') || word.ends_with(".lock")
    };
    let simple_commands = command.split([';', '&', '|', '(', ')', '{', '}']).map(|simple| {
        let words = simple.split_whitespace().filter(|word| !is_argument(word));
        words.filter_map(|word| word.rsplit('/').next()).find(|name| !WRAPPERS.contains(name))
    });
    let program = simple_commands.flatten().find(|name| !PRELUDES.contains(name)).unwrap_or("job");
    [".sh", ".py", ".php", ".pl"].into_iter().find_map(|extension| program.strip_suffix(extension)).unwrap_or(program)
}
