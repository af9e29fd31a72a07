//! `drover convert crontab`.

use crate::support::{Outcome, drover, finish};
use serde_json::{Value, json};

/// Converts a file with this path in a new directory.
fn convert(path: &str, text: &str, options: &[&str]) -> Outcome {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join(path);
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::write(file, text).unwrap();
    let mut command = drover(&[&["convert", "crontab", path, "--node", "n04.example.org"], options].concat());
    command.current_dir(directory.path()).env("TZ", "Europe/Berlin");
    finish(command)
}

/// The definitions in the output, which `drover validate` accepts.
fn definitions(outcome: &Outcome) -> Value {
    let file = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    std::fs::write(&file, &outcome.expect(0, &[]).out).unwrap();
    finish(drover(&["validate", "-f", file.path().to_str().unwrap()])).expect(0, &["are valid"]);
    serde_json::to_value(toml::from_str::<toml::Table>(&outcome.out).unwrap()).unwrap()
}

fn column<'a>(file: &'a Value, field: &str) -> Vec<&'a str> {
    file["jobs"].as_array().unwrap().iter().map(|job| job[field].as_str().unwrap_or("")).collect()
}

#[test]
fn variables_apply_to_the_lines_below_them() {
    let text = "\u{feff}@daily /opt/backup.sh\r\nMAILTO = \"ops@Example.org, root\"\r\nKEEP=' 14 '\r\n# at \u{7}night\r\n\
        30 2 * * 1-5\tcd /srv && flock -n /run/b.lock /opt/backup.sh A=1\r\nMAILTO=\"\"\r\nSHELL=/bin/bash\r\nCRON_TZ=Asia/Tokyo\r\n\
        RANDOM_DELAY=5\r\n*/60 * * * * php /srv/cron.php";
    let outcome = convert("crontabs/ann", text, &[]);
    let file = definitions(&outcome);
    assert_eq!(column(&file, "name"), ["n04-backup", "n04-backup-2", "n04-cron"]);
    assert_eq!(column(&file, "schedule"), ["@daily", "30 2 * * 1-5", "0 * * * *"]);
    assert_eq!(column(&file, "scheduleTimeZone"), ["Europe/Berlin", "Europe/Berlin", "Asia/Tokyo"]);
    assert_eq!(column(&file, "owner"), ["", "ops@Example.org", ""]);
    assert_eq!(column(&file, "user"), ["ann"; 3]);
    assert_eq!(column(&file, "spread"), ["", "", "5min"]);
    assert_eq!((&file["jobs"][0]["env"], &file["jobs"][1]["env"]), (&Value::Null, &json!({"KEEP": " 14"})));
    assert_eq!(file["jobs"][2]["args"], json!(["/bin/bash", "-c", "php /srv/cron.php"]));
    assert!(outcome.out.contains("owners = [\"example.org\"]") && outcome.out.contains("# at  night\n"), "{}", outcome.out);
    outcome.expect(0, &["crontabs/ann:5: MAILTO=root is no address", "crontabs/ann:10: */60 is written as 0"]);
}

#[test]
fn a_number_in_a_name_is_not_given_again() {
    let text = ["a", "a-3", "a", "a", "a-2"].map(|program| format!("@daily {program}\n")).concat();
    let file = definitions(&convert("tab", &text, &["--user", "ann"]));
    assert_eq!(column(&file, "name"), ["n04-a", "n04-a-3", "n04-a-2", "n04-a-4", "n04-a-2-2"]);
}

#[test]
fn nothing_runs_that_cron_would_not_run() {
    let outcome = convert("crontabs/ann", "0 0 31 2 * parked\n* * * * * often\n", &[]);
    let file = definitions(&outcome);
    assert_eq!((column(&file, "schedule"), column(&file, "startDeadline")), (vec!["", "* * * * *"], vec!["", "1min"]));
    assert_eq!(file["jobs"][0]["parents"], json!([]));
    outcome.expect(0, &["crontabs/ann:1: its day never comes"]);
}

#[test]
fn a_system_crontab_names_its_users() {
    let text =
        "25 6 * * * root test -x /usr/sbin/anacron || { cd / && run-parts --report /etc/cron.daily; }\n@reboot www-data up &\n";
    let file = definitions(&convert("etc/crontab", text, &[]));
    assert_eq!((column(&file, "name"), column(&file, "user")), (vec!["n04-cron-daily"], vec!["root"]));
    assert_eq!((&file["apps"][0]["id"], &file["apps"][0]["user"]), (&json!("/n04-up"), &json!("www-data")));
    assert_eq!(column(&definitions(&convert("cron.d/Certbot", text, &[])), "name"), ["n04-certbot"]);
    assert_eq!(definitions(&convert("copy", text, &["--system"])), file);
    convert("copy", text, &[]).expect(2, &["a command starts with the account root: add --system"]);
    assert_eq!(convert("cron.d/certbot.dpkg-old", text, &[]).expect(0, &["skipped cron.d/certbot.dpkg-old"]).out, "");
}

#[test]
fn the_shell_gets_what_cron_gives_it() {
    for (command, printed) in [
        (r"printf '\%s.' a\\b 'c\d'", r"ab.c\d."),
        (r"cat # a comment%Joe,%%it's 100\% $HOME\\%", "Joe,\n\nit's 100% $HOME\\\\\n"),
        ("cat; echo end%one", "one\nend\n"),
        ("echo a%", "a\n"),
    ] {
        let file = definitions(&convert("tab", &format!("* * * * * {command}\n"), &[]));
        let output = std::process::Command::new("/bin/sh").args(["-c", column(&file, "cmd")[0]]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), printed, "{command}");
    }
}

#[test]
fn all_errors_are_reported_and_nothing_is_printed() {
    let outcome = convert("tab", "@daily a\n61 * * * * b\n* * * * *\nbackup now\n@fortnightly c\n", &[]);
    outcome.expect(
        2,
        &["tab:2: schedule: ", "'61' is not a number", "tab:3: is neither", "tab:4: is neither", "tab:5: schedule: "],
    );
    assert_eq!(outcome.out, "");
    convert("tab", &"#".repeat(300_000), &[]).expect(2, &["tab: is larger than 256 KiB"]);
}
