use super::table::REFUSED;
use super::*;
use crate::model::time::Millis;
use proptest::prelude::*;

fn properties(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
}

#[test]
fn values_are_parsed_as_in_unit_files() {
    use PropertyValue as V;
    let one = |name: &str, value: V| vec![(name.to_owned(), value)];
    for (name, text, expect) in [
        ("PrivateNetwork", "yes", one("PrivateNetwork", V::Bool(true))),
        ("PrivateNetwork", " off ", one("PrivateNetwork", V::Bool(false))),
        ("ProtectSystem", "true", one("ProtectSystem", V::Text("yes".into()))),
        ("ProtectHome", "read-only", one("ProtectHome", V::Text("read-only".into()))),
        ("CPUQuota", "150%", one("CPUQuotaPerSecUSec", V::U64(1_500_000))),
        ("MemoryHigh", "512M", one("MemoryHigh", V::U64(512 << 20))),
        ("MemorySwapMax", "infinity", one("MemorySwapMax", V::U64(u64::MAX))),
        ("TimeoutStartSec", "1min 30s", one("TimeoutStartUSec", V::U64(90_000_000))),
        ("TimeoutStartSec", "250ms", one("TimeoutStartUSec", V::U64(250_000))),
        ("TimeoutStartSec", "5", one("TimeoutStartUSec", V::U64(5_000_000))),
        ("UMask", "0027", one("UMask", V::U32(0o027))),
        ("Nice", "19", one("Nice", V::I32(19))),
        ("KillSignal", "SIGINT", one("KillSignal", V::I32(2))),
        ("KillSignal", "WINCH", one("KillSignal", V::I32(28))),
        ("KillSignal", "SIGRTMIN+3", one("KillSignal", V::I32(37))),
        ("KillSignal", "RTMAX-1", one("KillSignal", V::I32(63))),
        ("KillSignal", "SIGRTMIN", one("KillSignal", V::I32(34))),
        ("LogLevelMax", "warning", one("LogLevelMax", V::I32(4))),
        ("RestrictNamespaces", "yes", one("RestrictNamespaces", V::U64(0))),
        ("RestrictNamespaces", "no", one("RestrictNamespaces", V::U64(0x7e02_0000))),
        ("RestrictNamespaces", "user mnt", one("RestrictNamespaces", V::U64(0x1002_0000))),
        ("AmbientCapabilities", "CAP_NET_BIND_SERVICE", one("AmbientCapabilities", V::U64(1 << 10))),
        (
            "SystemCallFilter",
            "~@mount ptrace",
            one("SystemCallFilter", V::Filter(false, vec!["@mount".into(), "ptrace".into()])),
        ),
        ("RestrictAddressFamilies", "none", one("RestrictAddressFamilies", V::Filter(true, vec![]))),
        ("SuccessExitStatus", "75 SIGUSR1", one("SuccessExitStatus", V::Exits(vec![75], vec![10]))),
        ("LoadCredential", "db:/run/db", one("LoadCredential", V::Pairs(vec![("db".into(), "/run/db".into())]))),
        ("ReadWritePaths", "/srv/a -/srv/b", one("ReadWritePaths", V::Texts(vec!["/srv/a".into(), "-/srv/b".into()]))),
        ("LimitNOFILE", "1024:4096", vec![("LimitNOFILE".into(), V::U64(4096)), ("LimitNOFILESoft".into(), V::U64(1024))]),
    ] {
        assert_eq!(look_up(name, text).map(|(_, values)| values), Ok(expect), "{name}={text}");
    }
}

#[test]
fn every_error_has_a_reason() {
    for (name, text, part) in [
        ("PrivateNetwork", "maybe", "must be yes or no; \"maybe\" is not"),
        ("ProtectHome", "none", "yes, no or read-only, tmpfs"),
        ("CPUQuota", "150", "percentage of one CPU"),
        ("CPUQuota", "0%", "percentage of one CPU"),
        ("TimeoutStartSec", "0", "time span"),
        ("TimeoutStartSec", "5 parsecs", "time span"),
        ("Nice", "-5", "from 0 to 19"),
        ("OOMScoreAdjust", "-900", "from 0 to 1000"),
        ("ReadWritePaths", "/srv/../etc", "without '..'"),
        ("ReadWritePaths", "srv", "absolute"),
        ("ReadOnlyPaths", "/srv/a\"", "quotes"),
        ("WorkingDirectory", "/srv/a\\", "backslashes"),
        ("SyslogIdentifier", "web\\", "backslashes"),
        ("WatchdogSignal", "SIGTERM", "gets SIGABRT"),
        ("KillSignal", "SIGRTMIN+31", "signal"),
        ("StateDirectory", "db", "the next task gets an empty one"),
        ("WatchdogUSec", "30000000", "write WatchdogSec"),
        ("LimitNOFILE", "4096:1024", "SOFT:HARD"),
        ("CapabilityBoundingSet", "CAP_SYS_ADMIN", "owns the machine"),
        ("KillMode", "none", "one of control-group, mixed"),
        ("MemoryHigh", "lots", "size such as 512M"),
        ("LoadCredential", "db", "must be NAME:/PATH"),
        ("LoadCredentialEncrypted", "db:/nix/store/x", "must be outside /nix/store"),
        ("SetCredential", "db:secret", "LoadCredential takes a file"),
        ("ImportCredential", "*", "LoadCredential names each file"),
        ("ExecStartPre", "/bin/true", "one program"),
        ("User", "root", "`runAsUser` in the job"),
        ("DynamicUser", "yes", "`runAsUser` out of the job"),
        ("PassEnvironment", "HOME", "`environmentVariables` in the job"),
        ("Slice", "system.slice", "follows from who owns"),
        ("Delegate", "yes", "escapes its limits"),
        ("BindPaths", "/a:/b", "ReadWritePaths"),
        ("RootDirectory", "/srv", "place of the system's"),
        ("PAMName", "login", "out of its slice"),
        ("OnFailure", "x.service", "start another unit"),
        ("Type", "oneshot", "one of exec, notify"),
        ("TimeoutStartUSec", "3", "write TimeoutStartSec"),
        ("privatetmp", "no", "write PrivateTmp"),
        ("MemoryHihg", "1G", "did you mean MemoryHigh?"),
        ("X-Mine", "1", "not a unit property that drover lets"),
    ] {
        let errors = check(&properties(&[(name, text)]));
        assert_eq!(errors.len(), 1, "{name}={text}");
        assert!(errors[0].why.contains(part), "{name}={text}: {}", errors[0].why);
    }
}

#[test]
fn all_errors_are_reported_together() {
    let errors = check(&properties(&[("Nice", "99"), ("PrivateTmp", "no"), ("Slice", "x"), ("UMask", "9")]));
    let names: Vec<&str> = errors.iter().map(|error| error.property.as_str()).collect();
    assert_eq!(names, ["Nice", "Slice", "UMask"]);
}

#[test]
fn no_property_is_both_allowed_and_rejected() {
    for entry in table::KNOWN {
        let clash = REFUSED.iter().find(|(name, _)| *name == entry.name);
        assert!(clash.is_none(), "{}", entry.name);
    }
}

#[test]
fn a_requested_property_only_replaces_its_own_default() {
    let asked = properties(&[("PrivateDevices", "no"), ("CPUQuota", "50%")]);
    let plain: BTreeMap<_, _> = resolve(&BTreeMap::new(), None, Manager::System, 252).unwrap().into_iter().collect();
    let loose: BTreeMap<_, _> = resolve(&asked, None, Manager::System, 252).unwrap().into_iter().collect();
    assert_eq!(plain["DynamicUser"], PropertyValue::Bool(true));
    assert_eq!(plain["PrivateDevices"], PropertyValue::Bool(true));
    assert_eq!(loose["PrivateDevices"], PropertyValue::Bool(false));
    assert_eq!(loose["CPUQuotaPerSecUSec"], PropertyValue::U64(500_000));
    let differing: Vec<&String> = loose.keys().filter(|name| plain.get(*name) != loose.get(*name)).collect();
    assert_eq!(differing, ["CPUQuotaPerSecUSec", "PrivateDevices"]);
}

#[test]
fn a_named_user_is_not_dynamic_and_a_users_manager_supports_fewer_defaults() {
    let named = resolve(&BTreeMap::new(), Some("www-data"), Manager::System, 252).unwrap();
    assert!(!named.iter().any(|(name, _)| name == "DynamicUser"));
    let own: Vec<String> = resolve(&BTreeMap::new(), None, Manager::User, 252).unwrap().into_iter().map(|p| p.0).collect();
    let for_the_program = ["IgnoreSIGPIPE", "LimitCORE", "LimitCORESoft", "SyslogLevelPrefix"];
    let own: Vec<&str> = own.iter().map(String::as_str).filter(|name| !for_the_program.contains(name)).collect();
    assert_eq!(
        own,
        ["LockPersonality", "NoNewPrivileges", "RestrictNamespaces", "RestrictRealtime", "RestrictSUIDSGID", "TasksMax"]
    );
    assert!(resolve(&BTreeMap::new(), Some("root"), Manager::User, 252).is_err());
}

#[test]
fn a_named_user_can_read_the_home_directories_of_the_node() {
    let hidden = properties(&[("ProtectHome", "yes")]);
    for (asked, user, expect) in [
        (&BTreeMap::new(), None, "yes"),
        (&BTreeMap::new(), Some("root"), "read-only"),
        (&BTreeMap::new(), Some("www-data"), "read-only"),
        (&hidden, Some("root"), "yes"),
    ] {
        let resolved: BTreeMap<_, _> = resolve(asked, user, Manager::System, 252).unwrap().into_iter().collect();
        assert_eq!(resolved["ProtectHome"], PropertyValue::Text(expect.into()), "{user:?} {asked:?}");
    }
}

#[test]
fn properties_without_effect_are_rejected() {
    let asked = properties(&[("ProtectSystem", "no"), ("PrivateDevices", "no")]);
    let errors = check_with_user(&asked, None);
    assert_eq!(errors.len(), 1);
    assert!(errors[0].why.contains("name a user"), "{}", errors[0]);
    assert!(check_with_user(&asked, Some("www-data")).is_empty());
    assert_eq!(check_with_user(&asked, Some("a b")).len(), 1);
}

#[test]
fn apps_can_enable_notifications_and_jobs_cannot() {
    for (asked, may_notify, is_ready) in [
        (("Type", "notify"), true, true),
        (("Type", "exec"), false, false),
        (("WatchdogSec", "30s"), true, false),
        (("NotifyAccess", "main"), true, false),
        (("Nice", "1"), false, false),
    ] {
        let properties = properties(&[asked]);
        assert_eq!((super::may_notify(&properties), notifies_ready(&properties)), (may_notify, is_ready), "{asked:?}");
        assert_eq!(check_with_user(&properties, None), []);
        assert_eq!(check_of_job(&properties, None).len(), usize::from(asked.0 != "Nice"), "{asked:?}");
    }
    assert_eq!(start_timeout(&properties(&[("TimeoutStartSec", "5min")])), Some(Millis(300_000)));
}

#[test]
fn newer_properties_are_rejected_on_older_nodes() {
    let asked = properties(&[("PrivatePIDs", "yes"), ("MemoryZSwapMax", "0")]);
    assert_eq!(systemd_needed(&asked), 257);
    let errors = resolve(&asked, None, Manager::System, 252).unwrap_err();
    let text: Vec<String> = errors.iter().map(PropertyError::to_string).collect();
    assert_eq!(
        text,
        ["MemoryZSwapMax: needs systemd 253; this node has 252", "PrivatePIDs: needs systemd 257; this node has 252"]
    );
    assert!(resolve(&asked, None, Manager::System, 257).is_ok());
}

#[test]
fn invalid_environments_are_rejected() {
    assert!(check_env([("PORT_HTTP-API", "1\n2"), ("a.b", "")]).is_empty());
    assert_eq!(check_env([("", "x"), ("A=B", "x"), ("OK", "x"), ("NUL", "\0")]).len(), 3);
}

proptest! {
    /// Any text results in an error or a value, never in a panic, and `resolve` accepts what `check` accepts.
    #[test]
    fn check_and_resolve_agree(at in 0..table::KNOWN.len(), text in "[ -~]{0,20}") {
        let asked = properties(&[(table::KNOWN[at].name, &text)]);
        prop_assert_eq!(check(&asked).is_empty(), resolve(&asked, Some("daemon"), Manager::System, 999).is_ok());
    }
}
