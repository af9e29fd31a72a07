//! How backups are stored with restic. Users and later releases read this layout, so it must not change.
//!
//! Each [subject](BackupSubject) has a repository below the destination. A backup is a snapshot for each archive, and then one more that
//! marks it as complete: restic also saves a stream that was cut off. Nothing is rewritten, so the destination may be append-only.
//!
//! | Snapshot | Path        | Host                     | Tags                                                           |
//! |----------|-------------|--------------------------|----------------------------------------------------------------|
//! | archive  | `/NAME.tar` | the lasting id of its volume | `backup=ID`                                                |
//! | mark     | `/complete` | that of the first archive | `backup=ID`, `complete`, `at=MS`, `bytes=N`, `archives=N`, `cmd`, `changed=MS` |
//!
//! A backup *in parts* has one snapshot for all volumes. It has a directory `/NAME` for each, whose files are the parts of the archive, in
//! the order of their names. The same backup may have other snapshots, its *drafts*, which were only parents. The tag `parts=ID` takes the
//! place of `backup=ID`, so 0.2.0 neither lists nor removes any of them. Its mark has these tags too:
//!
//! | Tag                | Meaning                                                |
//! |--------------------|--------------------------------------------------------|
//! | `snapshot=ID`      | the beginning of the id of the snapshot with the parts |
//! | `volume=HOST:NAME` | for each volume, its lasting id and its name           |

pub mod errors;

use crate::drover::ValidationError;
use drover_core::model::ids::VolumeId;
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::backup::{BackupSubject, Generation};
use itertools::Itertools;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The name of the masters' repository, and the host of its snapshots.
pub const MASTERS_REPOSITORY: &str = "masters";

/// The file with the masters' [archive](crate::agent::BackupSource::Leader).
pub const MASTERS_FILE: &str = "masters.sealed";

/// The file of a mark, and its tag.
pub const MARK: &str = "complete";

/// The file and the tag of a snapshot which says that newer backups of the masters have another recovery key.
pub const RETIRED: &str = "retired";

/// Follows the name of a volume in the [file](Snapshot::file) of an archive in parts. No snapshot has such a path, so an agent of 0.2.0
/// cannot mistake the parts for the archive.
const PARTS_SUFFIX: &str = "/parts";

/// The variables that restic may get. Others could make it run a program or read a file of the node.
const VARIABLES: [&str; 13] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_DEFAULT_REGION",
    "AWS_REGION",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
    "SSL_CERT_FILE",
    "RESTIC_REST_USERNAME",
    "RESTIC_REST_PASSWORD",
    "RESTIC_COMPRESSION",
    "RESTIC_PACK_SIZE",
];

/// Size limit of the address, and of a value.
const TEXT_BYTES_MAX: usize = 4 << 10;

/// Longest readable part of the name of a repository.
const READABLE_BYTES_MAX: usize = 80;

/// Longest reason that is taken from the output of restic.
const REASON_CHARS_MAX: usize = 600;

/// A destination with its credentials.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// In the form of restic's `--repo`, without a slash at its end.
    pub address: String,
    /// Variables for restic.
    pub env: BTreeMap<String, String>,
}

/// One repository of a destination.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repository {
    /// The destination.
    pub access: Access,
    /// Its name there.
    pub name: String,
    /// Its password.
    pub password: String,
}

/// An item of `restic snapshots --json`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Snapshot {
    /// Its id.
    pub id: String,
    /// The lasting id of its volume.
    #[serde(default)]
    pub hostname: String,
    #[serde(default)]
    time: String,
    #[serde(default)]
    paths: Vec<String>,
    #[serde(default)]
    tags: Vec<String>,
}

/// The snapshots of one backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    /// Its id.
    pub id: String,
    /// `None` unless it is complete.
    pub generation: Option<Generation>,
    /// Whether a command of the task has written its archive.
    pub is_of_command: bool,
    /// The last change of a definition, a secret or a token before it. Backups of 0.2.0 have none.
    pub changed_at: Option<Timestamp>,
    /// Its mark, if it has one.
    marks: Vec<Snapshot>,
    /// Its archives. Those in parts have the same id.
    pub archives: Vec<Snapshot>,
    /// The snapshots of a backup in parts that its mark does not name.
    drafts: Vec<Snapshot>,
}

/// The name of a subject's repository. The hash distinguishes `/shop/db` from `/shop-db`.
pub fn repository_name(subject: &BackupSubject) -> String {
    if *subject == BackupSubject::Masters {
        return MASTERS_REPOSITORY.to_owned();
    }
    let key = subject.key();
    let mut readable = key.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).join("-");
    readable.truncate(READABLE_BYTES_MAX);
    let hash = ring::digest::digest(&ring::digest::SHA256, key.as_bytes());
    let name = format!("{}-{}", readable.to_lowercase(), data_encoding::HEXLOWER.encode(&hash.as_ref()[..8]));
    name.trim_start_matches('-').to_owned()
}

/// The tags of the mark of a backup, besides its id.
pub fn tags_of_mark(Generation { at, bytes }: Generation, archives: usize, is_of_command: bool) -> String {
    format!("{MARK},at={},bytes={bytes},archives={archives}{}", at.0, if is_of_command { ",cmd" } else { "" })
}

/// The tag of all snapshots of a backup.
pub fn tag_of_backup(id: &str, is_in_parts: bool) -> String {
    format!("{}={id}", if is_in_parts { "parts" } else { "backup" })
}

/// The further tags of the mark of a backup in parts. `volumes`: their ids and names.
pub fn tags_of_parts(snapshot: &str, volumes: &[(VolumeId, String)]) -> String {
    let volumes = volumes.iter().map(|(id, name)| format!("volume={}:{name}", id.stem()));
    [format!("snapshot={snapshot}")].into_iter().chain(volumes).join(",")
}

/// The directory in its snapshot, if the [file](Snapshot::file) of an archive stands for parts.
pub fn directory_of_parts(file: &str) -> Option<&str> {
    file.strip_suffix(PARTS_SUFFIX)
}

/// The tag of a mark for [`Backup::changed_at`].
pub fn tag_of_change(at: Timestamp) -> String {
    format!("changed={}", at.0)
}

/// Reads the output of `restic snapshots --json`. Returns the newest backup first, and the incomplete ones last. Snapshots that drover has
/// not made are left out.
///
/// # Errors
/// It is something else.
pub fn backups(json: &[u8]) -> Result<Vec<Backup>, String> {
    let snapshots: Option<Vec<Snapshot>> =
        serde_json::from_slice(json).map_err(|error| format!("restic's list of snapshots is invalid: {error}"))?;
    let mut by_id: BTreeMap<String, Vec<Snapshot>> = BTreeMap::new();
    for snapshot in snapshots.into_iter().flatten() {
        if let Some(id) = snapshot.value("backup").or_else(|| snapshot.value("parts")) {
            by_id.entry(id).or_default().push(snapshot);
        }
    }
    let backups = by_id.into_iter().map(|(id, snapshots)| {
        let (marks, others): (Vec<Snapshot>, Vec<Snapshot>) = snapshots.into_iter().partition(|one| one.has(MARK));
        let (mut drafts, mut archives): (Vec<Snapshot>, Vec<Snapshot>) =
            others.into_iter().partition(|one| one.value::<String>("parts").is_some());
        archives.extend(marks.first().and_then(|mark| take_parts(mark, &mut drafts)).unwrap_or_default());
        let mark = marks.first().filter(|mark| mark.value("archives") == Some(archives.len()) && !archives.is_empty());
        let generation =
            mark.and_then(|mark| Some(Generation { at: Timestamp(mark.value("at")?), bytes: mark.value("bytes")? }));
        let changed_at = mark.and_then(|mark| mark.value("changed")).map(Timestamp);
        Backup { id, generation, is_of_command: marks.iter().any(|mark| mark.has("cmd")), changed_at, marks, archives, drafts }
    });
    Ok(backups.sorted_by_key(|backup| std::cmp::Reverse(backup.generation.map(|generation| generation.at))).collect_vec())
}

/// Takes the snapshot that a mark names out of `drafts`. Returns it once for each volume, with the host and the file of that volume.
fn take_parts(mark: &Snapshot, drafts: &mut Vec<Snapshot>) -> Option<Vec<Snapshot>> {
    let id = mark.value::<String>("snapshot").filter(|id| !id.is_empty())?;
    let index = drafts.iter().positions(|draft| draft.id.starts_with(&id)).exactly_one().ok()?;
    let (whole, volumes) =
        (drafts.remove(index), mark.tags.iter().filter_map(|tag| tag.strip_prefix("volume=")?.split_once(':')));
    let archive = |(host, name): (&str, &str)| Snapshot {
        hostname: host.to_owned(),
        paths: vec![format!("/{name}{PARTS_SUFFIX}")],
        ..whole.clone()
    };
    Some(volumes.map(archive).collect_vec())
}

/// Whether the same output has the snapshot [`RETIRED`], and no backup after it. A cluster that was restored with the former key makes some.
pub fn is_retired(json: &[u8]) -> bool {
    let all = serde_json::from_slice::<Vec<Snapshot>>(json).unwrap_or_default();
    let marks = all.iter().filter(|snapshot| snapshot.has(RETIRED) || snapshot.has(MARK));
    marks.max_by_key(|snapshot| snapshot.time.parse::<jiff::Timestamp>().ok()).is_some_and(|last| last.has(RETIRED))
}

/// The newest complete one of such a list, up to the second of `at`.
pub fn newest(backups: &[Backup], at: Option<crate::drover::Time>) -> Option<(&Backup, Generation)> {
    let mut complete = backups.iter().filter_map(|backup| Some((backup, backup.generation?)));
    complete.find(|(_, generation)| is_up_to(*generation, at))
}

/// Whether a backup is not later than the second of `at`.
pub fn is_up_to(generation: Generation, at: Option<crate::drover::Time>) -> bool {
    at.is_none_or(|at| generation.at.0.div_euclid(1000) <= at.millis().div_euclid(1000))
}

/// Whether a backup was made in the second of `at`.
pub fn is_made_at(generation: Generation, at: crate::drover::Time) -> bool {
    generation.at.0.div_euclid(1000) == at.millis().div_euclid(1000)
}

impl Backup {
    /// Whether it was never completed, or has lost all its archives. One that has lost only some may still be of use.
    pub fn is_useless(&self) -> bool {
        self.marks.is_empty() || self.archives.is_empty()
    }

    /// All of its snapshots. The mark is first, so that a removal which is interrupted leaves an incomplete backup. One with parts is
    /// repeated for each volume.
    pub fn snapshots(&self) -> impl Iterator<Item = &Snapshot> {
        self.marks.iter().chain(&self.archives).chain(&self.drafts)
    }
}

impl Snapshot {
    /// The name of its only file, or what stands for the [parts](directory_of_parts) of an archive.
    pub fn file(&self) -> &str {
        self.paths.first().map_or("", |path| path.trim_start_matches('/'))
    }

    /// The name of the volume whose archive it has.
    pub fn volume(&self) -> Option<&str> {
        directory_of_parts(self.file()).or_else(|| self.file().strip_suffix(".tar"))
    }

    fn has(&self, tag: &str) -> bool {
        self.tags.iter().any(|other| other == tag)
    }

    fn value<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.tags.iter().find_map(|tag| tag.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
    }
}

impl Access {
    /// Validates what an administrator has given. Nodes do that again.
    ///
    /// # Errors
    /// All mistakes.
    pub fn new(address: &str, env: BTreeMap<String, String>) -> Result<Self, Vec<ValidationError>> {
        let address = address.trim().trim_end_matches('/');
        let mut errors = Vec::new();
        let mut error = |path: String, message: String| errors.push(ValidationError { path, message });
        let is_text = |text: &str| text.len() <= TEXT_BYTES_MAX && !text.contains(char::is_control);
        let is_valid = match address.split_once(':') {
            _ if address.starts_with('/') => !address.split('/').any(|part| part == "." || part == ".."),
            Some(("s3", rest)) => rest.rsplit("://").next().is_some_and(|rest| rest.contains('/')),
            Some(("rest", rest)) => rest.starts_with("http://") || rest.starts_with("https://"),
            // ssh would take a word with a hyphen as an option.
            Some(("sftp", rest)) => {
                rest.contains([':', '/'])
                    && !rest.trim_start_matches('/').split('@').any(|word| word.starts_with(['-', '%', '[']))
            }
            _ => false,
        };
        if !is_valid || !is_text(address) {
            let forms =
                "s3:https://HOST/BUCKET, rest:https://HOST/PATH, sftp:USER@HOST:/PATH, or the absolute path of a directory";
            error("/repository".to_owned(), format!("must be {forms}"));
        }
        for (name, value) in env.iter().take(100) {
            if !VARIABLES.contains(&name.as_str()) {
                error(format!("/env/{name}"), format!("must be left out; restic only gets {}", VARIABLES.join(", ")));
            } else if !is_text(value) {
                error(format!("/env/{name}"), format!("must be one line of at most {TEXT_BYTES_MAX} bytes"));
            }
        }
        // Without them, restic would ask the metadata service of each node.
        for name in
            VARIABLES[..2].iter().filter(|name| address.starts_with("s3:") && env.get(**name).is_none_or(String::is_empty))
        {
            error(format!("/env/{name}"), "is needed for S3: put it into the file of --env-file".to_owned());
        }
        if errors.is_empty() { Ok(Self { address: address.to_owned(), env }) } else { Err(errors) }
    }

    /// The home directory that a user means by `sftp:USER@HOST:`. An address that is stored in that form means the root.
    pub fn at_home(&self, typed: &str) -> Option<Self> {
        (self.address.starts_with("sftp:") && typed.trim().ends_with(':'))
            .then(|| Self { address: format!("{}.", self.address), env: self.env.clone() })
    }

    /// Its directory, if it is one.
    pub fn directory(&self) -> Option<&str> {
        self.address.starts_with('/').then_some(&self.address)
    }

    /// The address without a password.
    pub fn shown(&self) -> String {
        self.password().map_or_else(|| self.address.clone(), |password| self.address.replace(&format!(":{password}@"), ":***@"))
    }

    /// Why restic has failed, from its standard error: one line without the credentials.
    pub fn reason(&self, output: &str) -> String {
        let mut reason = errors::cause(output);
        let hidden = self
            .env
            .iter()
            .filter(|(name, _)| name.starts_with("AWS_S") || name.starts_with("HTTP") || name.ends_with("PASSWORD"));
        for secret in hidden.map(|(_, value)| value.as_str()).chain(self.password()).filter(|secret| !secret.is_empty()) {
            reason = reason.replace(secret, "***");
        }
        reason.chars().take(REASON_CHARS_MAX).collect()
    }

    fn password(&self) -> Option<&str> {
        Some(self.address.split_once("://")?.1.rsplit_once('@')?.0.split_once(':')?.1)
    }
}

impl Repository {
    /// All variables that restic needs for it.
    pub fn variables(&self) -> BTreeMap<String, String> {
        let mut address = format!("{}/{}", self.access.address, self.name);
        let encoded = |name: &str| Some(utf8_percent_encode(self.access.env.get(name)?, NON_ALPHANUMERIC));
        // restic only reads these variables from 0.16 on.
        if let (Some(user), Some(password)) = (encoded("RESTIC_REST_USERNAME"), encoded("RESTIC_REST_PASSWORD"))
            && address.starts_with("rest:")
            && self.access.password().is_none()
        {
            address = address.replacen("://", &format!("://{user}:{password}@"), 1);
        }
        let own = [("RESTIC_REPOSITORY", address), ("RESTIC_PASSWORD", self.password.clone())];
        // restic only reads the other name.
        let region = self.access.env.get("AWS_REGION").map(|region| ("AWS_DEFAULT_REGION".to_owned(), region.clone()));
        region.into_iter().chain(self.access.env.clone()).chain(own.map(|(name, value)| (name.to_owned(), value))).collect()
    }
}

/// Without the credentials and the password.
impl fmt::Debug for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.access.shown(), self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drover::Time;
    use drover_core::model::ids::{AppId, GroupId, JobName};
    use drover_core::model::volumes::volume::VolumeOwner;
    use serde_json::json;

    #[test]
    fn the_names_of_repositories_never_change() {
        let app = |id| VolumeOwner::App(AppId::parse(id).unwrap());
        let job = VolumeOwner::Job { name: JobName::parse("Dump_1").unwrap(), group: GroupId::parse("/shop").ok() };
        for (owner, name) in [
            (app("/shop/db"), "shop-db-0-94e9d05eea80a341"),
            (app("/shop-db"), "shop-db-0-d4b54417bc184482"),
            (job, "dump-1-shop-131eb98165b5bc0c"),
        ] {
            assert_eq!(repository_name(&BackupSubject::Instance { owner, instance: 0 }), name);
        }
    }

    #[test]
    fn only_a_marked_backup_with_all_its_archives_counts() {
        let snapshot = |tags: &str| json!({"id": "a", "paths": ["/data.tar"], "tags": tags.split(',').collect_vec()});
        let mark = |id, seconds: i64, archives| {
            snapshot(&format!(
                "backup={id},{}",
                tags_of_mark(Generation { at: Timestamp(seconds * 1000 + 500), bytes: 1 }, archives, false)
            ))
        };
        let whole = [snapshot("backup=old"), mark("old", 10, 1), snapshot("backup=new"), mark("new", 20, 1)];
        let others =
            [snapshot("backup=cut"), snapshot("backup=half"), mark("half", 30, 2), snapshot("foreign"), json!({"id": "b"})];
        let found = backups(json!([&whole[..], &others].concat()).to_string().as_bytes()).unwrap();
        assert_eq!(found.iter().map(|backup| backup.generation.is_some()).collect_vec(), [true, true, false, false]);
        for (second, expected) in [(None, Some(20_500)), (Some(20), Some(20_500)), (Some(19), Some(10_500)), (Some(9), None)] {
            let at = second.map(|second| Time::from_parts(second * 1000, 0));
            assert_eq!(newest(&found, at).map(|(_, generation)| generation.at.0), expected);
        }
        assert_eq!(backups(b"null\n"), Ok(Vec::new()));
    }

    #[test]
    fn a_backup_in_parts_is_the_snapshot_that_its_mark_names() {
        let tag = tag_of_backup("b", true);
        let volumes = [(VolumeId::new("one"), "data".to_owned()), (VolumeId::new("two"), "log".to_owned())];
        let generation = Generation { at: Timestamp(5), bytes: 1 };
        let tags = [tag.clone(), tags_of_mark(generation, 2, false), tags_of_parts("bb", &volumes)].join(",");
        // 0.2.0 only sees snapshots with this tag.
        assert!(!tags.contains("backup="));
        let mark = json!({"id": "mm", "hostname": "one", "tags": tags.split(',').collect_vec()});
        let [draft, whole] =
            ["aa11", "bb22"].map(|id| json!({"id": id, "hostname": "one", "paths": ["/tmp/data"], "tags": [tag]}));
        let only = |list: serde_json::Value| backups(list.to_string().as_bytes()).unwrap().into_iter().exactly_one().unwrap();
        let backup = only(json!([draft, whole, mark]));
        let archives = backup.archives.iter().map(|one| (one.id.as_str(), one.hostname.as_str(), one.volume()));
        assert_eq!(archives.collect_vec(), [("bb22", "one", Some("data")), ("bb22", "two", Some("log"))]);
        assert_eq!(backup.snapshots().map(|one| &one.id).dedup().join(" "), "mm bb22 aa11");
        assert_eq!((backup.generation, backup.is_useless()), (Some(generation), false));
        for incomplete in [json!([draft, whole]), json!([draft, mark])].map(only) {
            assert_eq!((incomplete.generation, incomplete.is_useless(), incomplete.snapshots().count()), (None, true, 2));
        }
    }

    #[test]
    fn a_key_is_retired_until_a_restored_cluster_uses_it_again() {
        let list = |of_backup| json!([{"id": "a", "tags": [RETIRED], "time": "2027-01-04T20:00:00.5+01:00"}, {"id": "b", "tags": [MARK], "time": of_backup}]);
        for (of_backup, expected) in [("2027-01-04T18:59:00Z", true), ("2027-01-04T19:01:00Z", false)] {
            assert_eq!(is_retired(list(of_backup).to_string().as_bytes()), expected);
        }
    }

    #[test]
    fn a_destination_cannot_make_restic_run_a_program() {
        for (address, variable, paths) in [
            ("/mnt/backups/", "NO_PROXY", ""),
            ("sftp:ann@host:/srv", "NO_PROXY", ""),
            ("rest:https://ann:pw@host", "RESTIC_PASSWORD_COMMAND", "/env/RESTIC_PASSWORD_COMMAND"),
            ("s3:https://host", "AWS_ACCESS_KEY_ID", "/repository /env/AWS_SECRET_ACCESS_KEY"),
            ("sftp:-oProxyCommand=id:/srv", "LD_PRELOAD", "/repository /env/LD_PRELOAD"),
            ("sftp://ann@-oProxyCommand=id/srv", "NO_PROXY", "/repository"),
            ("rclone:remote:path", "NO_PROXY", "/repository"),
            ("/mnt/../etc", "NO_PROXY", "/repository"),
            ("backups", "NO_PROXY", "/repository"),
            ("/", "NO_PROXY", "/repository"),
        ] {
            let errors = Access::new(address, [(variable.to_owned(), "x".to_owned())].into()).err().unwrap_or_default();
            assert_eq!(errors.iter().map(|error| &error.path).join(" "), paths, "{address}");
        }
    }

    #[test]
    fn a_reason_is_one_line_without_the_password() {
        let access = Access::new("rest:https://ann:s3cret@host/shop", BTreeMap::new()).unwrap();
        assert_eq!(access.shown(), "rest:https://ann:***@host/shop");
        for (output, reason) in [
            ("Head https://ann:s3cret@host: refused\nmain.run\n\t/src/main.go:1\n", "Head https://ann:***@host: refused"),
            ("killed\n", "killed"),
        ] {
            assert_eq!(access.reason(output), reason);
        }
    }

    #[test]
    fn restic_gets_the_region_and_the_home_directory_that_users_mean() {
        let variables = |access| Repository { access, name: "masters".into(), password: String::new() }.variables();
        let access = Access::new("sftp:ann@host:", [("AWS_REGION".to_owned(), "eu".to_owned())].into()).unwrap();
        assert_eq!(variables(access.clone())["AWS_DEFAULT_REGION"], "eu");
        assert_eq!(variables(access.clone())["RESTIC_REPOSITORY"], "sftp:ann@host:/masters");
        assert_eq!(variables(access.at_home("sftp:ann@host:").unwrap())["RESTIC_REPOSITORY"], "sftp:ann@host:./masters");
        assert!(access.at_home("sftp:ann@host:/").is_none());
    }
}
