//! Names and ids. They are checked when they are created, so all other code can rely on valid ones.

mod prefixed;

use prefixed::{Prefixed, compare_shared};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;
use std::sync::{Arc, LazyLock};

/// An invalid name. Contains the rule that it violates, for the user.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadName(pub String);

macro_rules! name {
    ($(#[$doc:meta])* $name:ident) => {
        name! { $(#[$doc])* $name(Arc<str>), compare_shared }
    };
    ($(#[$doc:meta])* $name:ident($text:ty), $compare:path) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name($text);

        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> Ordering {
                $compare(&self.0, &other.0)
            }
        }

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl $name {
            /// The name as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }
    };
}

macro_rules! opaque {
    ($($name:ident),*) => {
        $(impl $name {
            /// Creates it from any text. For ids that this cluster has generated or that are in its certificates.
            pub fn new(text: impl Into<Arc<str>>) -> Self {
                Self(text.into())
            }
        })*
    };
}

name! {
    /// Absolute path of an app, `/prod/web` (Marathon's app id).
    AppId
}
name! {
    /// Absolute path of a group of apps, `/` or `/prod`.
    GroupId
}
name! {
    /// A job's name: letters, digits, `_`, `.`, `-` (Chronos 3).
    JobName
}
name! {
    /// The name of a notifier: letters, digits, `_`, `.`, `-`.
    NotifierName
}
name! {
    /// The name of a principal, which has an API token: letters, digits, `_`, `.`, `-`.
    PrincipalName
}
name! {
    /// The owner of a set of files that declare apps and jobs, such as `nixos` or a machine's name: letters, digits, `_`, `.`,
    /// `-`.
    OwnerName
}
name! {
    /// The id of a task. Never reused.
    TaskId
}
name! {
    /// The id of an agent, a UUID. It is part of the agent's certificate.
    AgentId(Prefixed), Prefixed::compare
}
name! {
    /// The id of a framework. `apps` and `jobs` are part of the leader.
    FrameworkId
}
name! {
    /// The id that a framework has given to one of its tasks (Mesos `TaskID`). Unique among the framework's tasks that have not
    /// terminated.
    FrameworkTaskId
}
name! {
    /// The id of an offer. Unique over all leaders.
    OfferId
}
name! {
    /// A role: resources are shared between roles and can be reserved for one. `*` means any role.
    Role
}
name! {
    /// The id of a deployment, a UUID.
    DeploymentId
}
name! {
    /// The id of a run: `<job>@<milliseconds>`. The number is usually the time of its slot; only [`Run::slot`](crate::model::jobs::job::Run::slot) always is.
    RunId
}
name! {
    /// The id of a volume of an app or a job, and the name of its directory: lower-case letters, digits and `-`. Never reused.
    VolumeId
}
name! {
    /// Absolute path of a secret, `/shop/db-password`.
    SecretName
}
name! {
    /// The id of a key that seals secrets: hexadecimal digits, from which the key cannot be found.
    SecretKeyId
}
name! {
    /// The SHA-256 of a file's content, in hex.
    ContentHash
}
opaque!(TaskId, FrameworkId, Role, DeploymentId, OfferId, VolumeId, ContentHash);
opaque!(SecretKeyId);

impl SecretName {
    /// Resolves a name relative to `base` and checks it.
    ///
    /// # Errors
    /// The first violated rule. The groups are those of apps. The last segment may also be written like a variable or a file.
    pub fn resolve(text: &str, base: &GroupId) -> Result<Self, BadName> {
        let (groups, last) = text.split_at(text.rfind('/').map_or(0, |at| at + 1));
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
        if !last.starts_with(|c: char| c.is_ascii_alphanumeric()) || !last.chars().all(is_allowed) {
            let rule =
                "must be a path whose last segment starts with a letter or a digit, and has only these, '_', '-' and '.'";
            return Err(BadName(rule.into()));
        }
        let path = format!("{}/{last}", resolve_path(groups, base.as_str())?.trim_end_matches('/'));
        if path.len() > NAME_BYTES_MAX {
            return Err(BadName(format!("must have at most {NAME_BYTES_MAX} bytes")));
        }
        Ok(Self(path.into()))
    }

    /// The group that contains the secret.
    pub fn group(&self) -> GroupId {
        parent_of(&self.0)
    }
}

impl AgentId {
    /// Creates it from any text. For ids that are in the certificates of this cluster.
    pub fn new(text: impl Into<Arc<str>>) -> Self {
        Self(text.into().into())
    }
}

impl OfferId {
    /// The id of a leader's offer with this number. `leader`: text that no other leader uses.
    pub(crate) fn of(leader: &str, number: u64) -> Self {
        Self(format!("{leader}-O{number}").into())
    }

    /// Its number. `None` if no leader has made this id.
    pub(crate) fn number(&self) -> Option<u64> {
        self.0.rsplit_once('O')?.1.parse().ok()
    }
}

/// systemd's maximum length of a unit name, in bytes.
pub(crate) const UNIT_NAME_BYTES_MAX: usize = 255;

/// Maximum length of an app id or a job name, in bytes. A unit name also contains a UUID.
pub const NAME_BYTES_MAX: usize = 180;

impl AppId {
    /// Resolves an id relative to `base` and checks it.
    ///
    /// # Errors
    /// The first violated rule: an empty path, a segment that does not consist of lower-case letters, digits, inner hyphens and
    /// dots, a reserved last segment, or a name too long for a unit.
    pub fn resolve(text: &str, base: &GroupId) -> Result<Self, BadName> {
        let path = resolve_path(text, base.as_str())?;
        let Some(last) = path.rsplit('/').next().filter(|last| !last.is_empty()) else {
            return Err(BadName("must not be the root path".into()));
        };
        if ["restart", "tasks", "versions"].contains(&last) {
            return Err(BadName(format!("must not end in the reserved word '{last}'")));
        }
        Ok(Self(path.into()))
    }

    /// Checks an absolute or root-relative id.
    ///
    /// # Errors
    /// As [`AppId::resolve`].
    pub fn parse(text: &str) -> Result<Self, BadName> {
        Self::resolve(text, &GroupId::root())
    }

    /// The segments of the path, `["prod", "web"]`.
    pub fn segments(&self) -> impl Iterator<Item = &str> {
        self.0.split('/').filter(|segment| !segment.is_empty())
    }

    /// The group that contains the app.
    pub fn group(&self) -> GroupId {
        parent_of(&self.0)
    }

    /// The same path below a group other than the root. The caller checks the length.
    #[must_use]
    pub fn below(&self, group: &GroupId) -> Self {
        Self(format!("{group}{self}").into())
    }

    /// `prod_web`: the prefix of the app's task ids.
    pub fn task_prefix(&self) -> String {
        self.0.trim_start_matches('/').replace('/', "_")
    }
}

impl GroupId {
    /// The root group `/`.
    pub fn root() -> Self {
        Self("/".into())
    }

    /// Checks a group's path.
    ///
    /// # Errors
    /// The first violated rule, as for apps.
    pub fn parse(text: &str) -> Result<Self, BadName> {
        resolve_path(text, "/").map(|path| Self(path.into()))
    }

    /// Resolves a path relative to `base` and checks it.
    ///
    /// # Errors
    /// The first violated rule, as for apps.
    pub fn resolve(text: &str, base: &GroupId) -> Result<Self, BadName> {
        resolve_path(text, base.as_str()).map(|path| Self(path.into()))
    }

    /// The parent group. The root is its own parent.
    pub fn parent(&self) -> GroupId {
        parent_of(&self.0)
    }

    /// The same path below a group other than the root. The caller checks the length.
    #[must_use]
    pub(crate) fn below(&self, group: &GroupId) -> Self {
        Self(format!("{group}{}", self.0.trim_end_matches('/')).into())
    }

    /// Whether `app` is in this group or below it.
    pub fn contains(&self, app: &AppId) -> bool {
        &*self.0 == "/" || app.0.strip_prefix(&*self.0).is_some_and(|rest| rest.starts_with('/'))
    }
}

fn parent_of(path: &str) -> GroupId {
    match path.rfind('/') {
        Some(0) | None => GroupId::root(),
        Some(at) => GroupId(path[..at].into()),
    }
}

fn resolve_path(text: &str, base: &str) -> Result<String, BadName> {
    let mut segments: Vec<&str> = Vec::new();
    if !text.starts_with('/') {
        segments.extend(base.split('/').filter(|segment| !segment.is_empty()));
    }
    for segment in text.split('/').filter(|segment| !segment.is_empty()) {
        match segment {
            "." => {}
            ".." => {
                segments.pop().ok_or_else(|| BadName(format!("'{text}' leads above the root")))?;
            }
            _ => {
                check_segment(segment)?;
                segments.push(segment);
            }
        }
    }
    let path = format!("/{}", segments.join("/"));
    if path.len() > NAME_BYTES_MAX {
        return Err(BadName(format!("must have at most {NAME_BYTES_MAX} bytes, so that a systemd unit can be named after it")));
    }
    Ok(path)
}

fn check_segment(segment: &str) -> Result<(), BadName> {
    let is_valid = segment.split('.').all(|label| {
        let bytes = label.as_bytes();
        let is_alphanumeric = |byte: Option<&u8>| byte.is_some_and(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
        is_alphanumeric(bytes.first())
            && is_alphanumeric(bytes.last())
            && bytes.iter().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || *b == b'-')
    });
    if is_valid {
        return Ok(());
    }
    Err(BadName(format!(
        "must consist of lower-case letters, digits, inner hyphens and dots between them; '{segment}' does not"
    )))
}

impl JobName {
    /// Checks a job's name.
    ///
    /// # Errors
    /// Empty, too long, or a character outside `[A-Za-z0-9_.-]`.
    pub fn parse(text: &str) -> Result<Self, BadName> {
        if text.is_empty() {
            return Err(BadName("must not be empty".into()));
        }
        if text.len() > NAME_BYTES_MAX {
            return Err(BadName(format!(
                "must have at most {NAME_BYTES_MAX} bytes, so that a systemd unit can be named after it"
            )));
        }
        match text.chars().find(|c| !(c.is_ascii_alphanumeric() || "_.-".contains(*c))) {
            None => Ok(Self(text.into())),
            Some(invalid) => {
                Err(BadName(format!("must consist of letters, digits, '_', '.' and '-'; {invalid:?} is none of them")))
            }
        }
    }
}

impl FrameworkTaskId {
    /// Maximum length in bytes, as in Mesos.
    pub const BYTES_MAX: usize = 255;

    /// Checks an id that a framework has chosen.
    ///
    /// # Errors
    /// Empty, too long, `.`, `..`, or with a slash, a backslash or a control character.
    pub fn parse(text: &str) -> Result<Self, BadName> {
        if text.is_empty() || text.len() > Self::BYTES_MAX {
            return Err(BadName(format!("must have 1 to {} bytes", Self::BYTES_MAX)));
        }
        if text == "." || text == ".." {
            return Err(BadName(format!("must not be '{text}'")));
        }
        match text.chars().find(|c| c.is_control() || "/\\".contains(*c)) {
            None => Ok(Self(text.into())),
            Some(invalid) => Err(BadName(format!("must not contain {invalid:?}"))),
        }
    }
}

/// Maximum length of the name of a principal or an owner, in bytes. It is also Linux's maximum for host names.
const SHORT_NAME_BYTES_MAX: usize = 64;

fn short_name(text: &str) -> Result<Arc<str>, BadName> {
    if text.len() > SHORT_NAME_BYTES_MAX {
        return Err(BadName(format!("must have at most {SHORT_NAME_BYTES_MAX} bytes")));
    }
    JobName::parse(text).map(|JobName(text)| text)
}

impl NotifierName {
    /// Checks a notifier's name.
    ///
    /// # Errors
    /// Empty, too long, or a character outside `[A-Za-z0-9_.-]`.
    pub fn parse(text: &str) -> Result<Self, BadName> {
        short_name(text).map(Self)
    }
}

impl PrincipalName {
    /// Checks a principal's name.
    ///
    /// # Errors
    /// Empty, too long, or a character outside `[A-Za-z0-9_.-]`.
    pub fn parse(text: &str) -> Result<Self, BadName> {
        short_name(text).map(Self)
    }
}

impl OwnerName {
    /// Checks an owner's name.
    ///
    /// # Errors
    /// Empty, too long, or a character outside `[A-Za-z0-9_.-]`.
    pub fn parse(text: &str) -> Result<Self, BadName> {
        short_name(text).map(Self)
    }
}

impl RunId {
    /// Parses `<job>@<milliseconds>`.
    pub fn parse(text: &str) -> Option<Self> {
        let (job, slot) = text.rsplit_once('@')?;
        (JobName::parse(job).is_ok() && slot.parse::<i64>().is_ok()).then(|| Self(text.into()))
    }

    /// The range of all ids that runs of `job` can have.
    pub(crate) fn range_of(job: &JobName) -> std::ops::Range<Self> {
        // The name of a job cannot contain '@', and 'A' follows it in ASCII.
        let bound = |end| Self([job.as_str(), end].concat().into());
        bound("@")..bound("A")
    }

    /// The id of the run of `job` for a slot, or for another start at that time.
    pub fn of(job: &JobName, slot_ms: i64) -> Self {
        Self(format!("{job}@{slot_ms}").into())
    }

    /// The job in it.
    pub(crate) fn job(&self) -> Option<JobName> {
        JobName::parse(self.0.rsplit_once('@')?.0).ok()
    }

    /// The number in it.
    pub(crate) fn number(&self) -> Option<i64> {
        self.0.rsplit_once('@')?.1.parse().ok()
    }
}

impl TaskId {
    /// The id of an instance of `app`. The caller provides a `unique` part, because this crate does not use random numbers.
    pub fn of_app(app: &AppId, unique: &str) -> Self {
        let mut id = app.task_prefix();
        id.reserve(1 + unique.len());
        id.extend([".", unique]);
        Self(id.into())
    }

    /// The id of a framework's task. It starts with the framework's own id of the task, as far as a unit name can contain it.
    pub fn of_framework(task: &FrameworkTaskId, unique: &str) -> Self {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        let name: String = task.as_str().chars().map(|c| if is_plain(c) { c } else { '_' }).take(NAME_BYTES_MAX).collect();
        Self(format!("{name}.{unique}").into())
    }

    /// The id of an attempt (starting with 0) of a run, in Chronos' format with five parts.
    pub fn of_run(job: &JobName, slot_ms: i64, attempt: u32) -> Self {
        Self(format!("ct:{slot_ms}:{attempt}:{job}:").into())
    }

    /// The run, if it is the id of an attempt.
    pub(crate) fn run(&self) -> Option<RunId> {
        let (number, rest) = self.0.strip_prefix("ct:")?.strip_suffix(':')?.split_once(':')?;
        RunId::parse(&format!("{}@{number}", rest.split_once(':')?.1))
    }
}

impl Role {
    /// The role of apps without a role of their own.
    pub const APPS: &str = "apps";

    /// The role of all jobs.
    pub const JOBS: &str = "jobs";

    /// Checks the name of a role, with the rules of Mesos.
    ///
    /// # Errors
    /// The first part of the path that is not valid.
    pub fn parse(text: &str) -> Result<Self, BadName> {
        let is_invalid = |c: char| c.is_whitespace() || c.is_control();
        let is_part =
            |part: &str| !["", ".", "..", "*"].contains(&part) && !part.starts_with('-') && !part.contains(is_invalid);
        match text.split('/').find(|part| text != "*" && !is_part(part)) {
            None => Ok(Self(text.into())),
            Some("") => Err(BadName("must not be empty, and have no slash at its ends and no two in a row".into())),
            Some(part) => Err(BadName(format!("'{part}' is not valid: it is reserved, starts with '-' or contains a space"))),
        }
    }

    /// `*`: the role of unreserved resources.
    pub fn any() -> Self {
        // Nearly all resources have this role, so they share its text.
        static ANY: LazyLock<Role> = LazyLock::new(|| Role("*".into()));
        ANY.clone()
    }

    /// [`Role::APPS`]. Copies share their text, so they are compared without reading it.
    pub fn apps() -> Self {
        static APPS: LazyLock<Role> = LazyLock::new(|| Role::new(Role::APPS));
        APPS.clone()
    }

    /// The same for [`Role::JOBS`].
    pub fn jobs() -> Self {
        static JOBS: LazyLock<Role> = LazyLock::new(|| Role::new(Role::JOBS));
        JOBS.clone()
    }

    /// Whether it is [`Role::any`].
    pub fn is_any(&self) -> bool {
        &*self.0 == "*"
    }

    /// Whether it is `other` or one of its subroles. `eng/web` is a subrole of `eng`.
    pub fn is_within(&self, other: &Role) -> bool {
        self.0.strip_prefix(&*other.0).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// The roles that contain this one, the outermost first, and then itself: `eng`, `eng/web`.
    pub fn path(&self) -> impl Iterator<Item = &str> {
        let ends = self.0.match_indices('/').map(|(at, _)| at).chain([self.0.len()]);
        ends.map(|end| &self.0[..end])
    }

    /// The outermost role that contains this one; itself if it has no parent.
    pub fn top_level(&self) -> Role {
        self.0.split_once('/').map_or_else(|| self.clone(), |(outermost, _)| Self(outermost.into()))
    }
}

impl FrameworkId {
    /// The framework for apps.
    pub fn apps() -> Self {
        Self("apps".into())
    }

    /// The framework for jobs.
    pub fn jobs() -> Self {
        Self("jobs".into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn app_ids_are_resolved_or_rejected() {
        let base = GroupId::parse("/prod").unwrap();
        for (text, expect) in [
            ("web", Ok("/prod/web")),
            ("/web", Ok("/web")),
            ("//web/", Ok("/web")),
            ("../web", Ok("/web")),
            ("./db-1.c2", Ok("/prod/db-1.c2")),
            ("/", Err("root")),
            ("../../x", Err("above the root")),
            ("/Web", Err("'Web' does not")),
            ("/-web", Err("'-web' does not")),
            ("/a..b", Err("'a..b' does not")),
            ("/a/restart", Err("reserved")),
            (&"x".repeat(181), Err("at most 180 bytes")),
        ] {
            match (AppId::resolve(text, &base), expect) {
                (Ok(id), Ok(path)) => assert_eq!(id.as_str(), path),
                (Err(e), Err(part)) => assert!(e.0.contains(part), "{text}: {e}"),
                (got, _) => panic!("{text}: {got:?}"),
            }
        }
    }

    #[test]
    fn each_part_of_a_role_must_be_valid() {
        for (text, is_valid) in [
            ("*", true),
            ("eng", true),
            ("eng/web-1", true),
            ("", false),
            ("/eng", false),
            ("eng/", false),
            ("eng//web", false),
            ("eng/*", false),
            ("eng/..", false),
            ("-eng", false),
            ("e ng", false),
        ] {
            assert_eq!(Role::parse(text).is_ok(), is_valid, "{text:?}");
        }
    }

    #[test]
    fn groups_contain_the_apps_below_them() {
        let web = AppId::parse("/prod/web").unwrap();
        assert!(GroupId::root().contains(&web));
        assert!(GroupId::parse("/prod").unwrap().contains(&web));
        assert!(!GroupId::parse("/pro").unwrap().contains(&web));
        assert_eq!(web.group().as_str(), "/prod");
        assert_eq!(web.task_prefix(), "prod_web");
    }
}
