//! The lines about the disk, volumes, files, secrets, downloads and notifications in `apps show` and `jobs show`.

use crate::text;
use drover_api::SECRET_OPENING;
use drover_api::references::{Piece, pieces};
use serde_json::Value;
use std::collections::BTreeSet;

/// Files that are listed at most. A directory can have hundreds.
const FILES_SHOWN: usize = 20;

/// The notifiers of an app or a job, and its `notifyAfter`.
pub(crate) fn notify(definition: &Value) -> String {
    let names: Vec<&str> = definition["notify"].as_array().into_iter().flatten().map(word).collect();
    let after = definition["notifyAfter"].as_f64().map(|seconds| format!(" (after {})", text::span((seconds * 1000.0) as i64)));
    format!("{}{}", names.join(", "), after.unwrap_or_default()).trim().to_owned()
}

/// The watchdog of a job.
pub(crate) fn ping(definition: &Value) -> String {
    let ping = &definition["ping"];
    ping["secret"].as_str().map_or_else(|| word(ping).to_owned(), |name| format!("secret {name}"))
}

/// The secrets of a template, as it names them. Viewers do not get its text.
fn in_template(text: &str) -> Option<String> {
    let names = pieces(text, SECRET_OPENING).ok()?.into_iter().filter_map(|piece| match piece {
        Piece::Reference(inner) => inner.split('|').next(),
        Piece::Text(_) => None,
    });
    Some(format!("{} (template)", BTreeSet::from_iter(names).into_iter().collect::<Vec<_>>().join(" and ")).trim().to_owned())
}

/// The labels and texts for the definition of an app or a job. A text is empty if there is nothing to say.
pub(crate) fn lines(definition: &Value) -> [(&'static str, String); 5] {
    let items = |list: &'_ Value| list.as_array().cloned().unwrap_or_default();
    // In Marathon's form, a definition has names of its own for secrets.
    let secret = |reference: &Value| {
        let Some(name) = reference["secret"].as_str() else { return in_template(reference["template"].as_str()?) };
        Some(definition["secrets"][name]["source"].as_str().unwrap_or(name).to_owned())
    };
    let container = &definition["container"];
    let of_container = items(&container["volumes"]);

    let mut volumes: Vec<String> = items(&definition["volumes"]).iter().map(volume).collect();
    let persistent = of_container.iter().filter(|volume| volume["persistent"].is_object());
    volumes.extend(persistent.map(|volume| {
        let size = size(&volume["persistent"]["size"]).map(|size| format!(" ({size})"));
        format!("{}{}", word(&volume["containerPath"]), size.unwrap_or_default())
    }));

    let file = |file: &Value| {
        let secret = secret(file).map(|name| format!(", secret {name}"));
        let owner = file["owner"].as_str().map(|owner| format!(" {owner}")).unwrap_or_default();
        format!("{} ({}{owner}{})", word(&file["path"]), word(&file["mode"]), secret.unwrap_or_default())
    };
    let mut files: Vec<String> = items(&definition["files"]).iter().map(file).collect();
    let mounted = |volume: &Value| Some(format!("{} (secret {})", word(&volume["containerPath"]), secret(volume)?));
    files.extend(of_container.iter().filter_map(mounted));
    if files.len() > FILES_SHOWN + 1 {
        let more = files.split_off(FILES_SHOWN).len();
        files.push(format!("and {more} more"));
    }

    let of_app =
        definition["env"].as_object().into_iter().flatten().filter_map(|(name, value)| Some((name.clone(), secret(value)?)));
    let of_job = items(&definition["environmentVariables"]);
    let of_job =
        of_job.iter().filter_map(|one| Some((word(&one["name"]).to_owned(), secret(one).or_else(|| secret(&one["value"]))?)));
    let mut secrets: Vec<String> = of_app.chain(of_job).map(|(variable, name)| format!("{name} as ${variable}")).collect();
    let for_image = secret(&container["docker"]["pullConfig"]).or_else(|| secret(&container["pullConfig"]));
    secrets.extend(for_image.map(|name| format!("{name} for the image")));

    let downloads = ["fetch", "uris"].map(|name| items(&definition[name])).into_iter().find(|list| !list.is_empty());
    let downloads = downloads.iter().flatten().map(download).collect();

    [
        ("Data", volumes),
        ("Backup", backup(&definition["backup"])),
        ("Files", files),
        ("Secrets", secrets),
        ("Downloads", downloads),
    ]
    .map(|(label, all)| (label, all.join("\n")))
}

/// What `backup` changes, a line each.
fn backup(policy: &Value) -> Vec<String> {
    let span = |value: &Value| Some(text::span(text::millis(drover_api::units::duration(value.as_str()?)?)));
    let keep = &policy["keep"];
    let lines = [
        (*policy == false).then(|| "off".to_owned()),
        policy["schedule"].as_str().map(str::to_owned),
        policy["cmd"].as_str().map(|line| format!("by {line}")),
        span(&keep["within"])
            .map(|within| format!("keeps all of {within}, {} daily, {} monthly", keep["daily"], keep["monthly"])),
        span(&policy["maxFreeze"]).map(|limit| format!("freezes for at most {limit}")),
        span(&policy["check"])
            .map(|pause| if policy["check"] == "PT0S" { "never checked".to_owned() } else { format!("checked every {pause}") }),
    ];
    lines.into_iter().flatten().collect()
}

/// `https://example.org/tool (as bin/tool, executable, cached)`.
fn download(download: &Value) -> String {
    let path = download["destPath"].as_str().or(download["output_file"].as_str()).map(|path| format!("as {path}"));
    let flags = [("executable", "executable"), ("cache", "cached")].into_iter().filter(|(name, _)| download[name] == true);
    let hash = download["sha256"].as_str().map(|hash| format!("sha256:{hash:.16}"));
    let notes: Vec<String> = path.into_iter().chain(flags.map(|(_, note)| note.to_owned())).chain(hash).collect();
    let notes = if notes.is_empty() { String::new() } else { format!(" ({})", notes.join(", ")) };
    format!("{}{notes}", word(download.get("uri").unwrap_or(download)))
}

/// `, disk 1G`, and whether that is a limit; empty without a disk.
pub(crate) fn disk(definition: &Value) -> String {
    let note = if definition["enforceDisk"] == true { " (enforced on nodes with quotas)" } else { "" };
    let size = size(&definition["disk"]).filter(|_| definition["disk"] != 0.0);
    size.map(|size| format!(", disk {size}{note}")).unwrap_or_default()
}

/// `dumps at /dumps (10G, of backup, read-only)`.
fn volume(volume: &Value) -> String {
    let of = volume["of"].as_str().map(|owner| format!("of {owner}"));
    let read_only = (volume["readOnly"] == true).then(|| "read-only".to_owned());
    let shared = (volume["shared"] == true).then(|| "shared".to_owned());
    let part = volume["subPath"].as_str().map(|part| format!("only {part}"));
    let empty = (volume["nocopy"] == true).then(|| "nocopy".to_owned());
    let notes: Vec<String> = [size(&volume["size"]), of, shared, part, empty, read_only].into_iter().flatten().collect();
    let notes = if notes.is_empty() { String::new() } else { format!(" ({})", notes.join(", ")) };
    format!("{} at {}{notes}", word(&volume["name"]), word(&volume["path"]))
}

/// Definitions count sizes in MiB.
fn size(mebibytes: &Value) -> Option<String> {
    mebibytes.as_f64().map(|mebibytes| text::size((mebibytes * 1048576.0) as u64))
}

fn word(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_disk_that_is_a_limit_is_marked() {
        let shown =
            [json!({"disk": 0}), json!({"disk": 256.0}), json!({"disk": 64, "enforceDisk": true})].map(|one| disk(&one));
        assert_eq!(shown, ["", ", disk 256M", ", disk 64M (enforced on nodes with quotas)"]);
    }

    #[test]
    fn volumes_files_and_secrets_are_listed_in_all_their_forms() {
        let texts = |definition: Value| lines(&definition).map(|(_, text)| text);
        let own = json!({
            "volumes": [{"name": "data", "path": "/data", "size": 10240}, {"name": "dumps", "path": "/dumps", "of": "backup", "readOnly": true}],
            "files": [{"path": "/a.ini", "sha256": "(hidden)", "mode": "0644"}, {"path": "/db", "secret": "/shop/db", "mode": "0400"}],
            "fetch": [{"uri": "http://a/b", "destPath": "c", "cache": true, "executable": false}, {"uri": "http://a/d"}],
            "backup": {"schedule": "@hourly", "maxFreeze": "PT2S", "check": "PT0S"},
            "env": {"A": "1", "B": {"secret": "/shop/b"}},
        });
        assert_eq!(
            texts(own),
            [
                "data at /data (10G)\ndumps at /dumps (of backup, read-only)",
                "@hourly\nfreezes for at most 2s\nnever checked",
                "/a.ini (0644)\n/db (0400, secret /shop/db)",
                "/shop/b as $B",
                "http://a/b (as c, cached)\nhttp://a/d"
            ]
        );
        let volumes = json!([{"containerPath": "data", "persistent": {"size": 512}}, {"containerPath": "key", "secret": "s"}]);
        let container = json!({"volumes": volumes, "docker": {"pullConfig": {"secret": "s"}}});
        assert_eq!(
            texts(json!({"container": container, "secrets": {"s": {"source": "/key"}}})),
            ["data (512M)", "", "key (secret /key)", "/key for the image", ""]
        );
        assert!(texts(json!({"files": vec![json!({"path": "a"}); 30]}))[2].ends_with("\nand 10 more"));
        assert_eq!(texts(json!({"fetch": [], "uris": ["/a"]})), ["", "", "", "", "/a"]);
    }
}
