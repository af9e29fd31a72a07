//! What a failed change says about the apps that are down, and the command that brings them back. Called by [`crate::wait`].
//!
//! These lines are the last of the error, and are complete in themselves: a failed switch of NixOS shows the last ten lines of the unit's
//! journal, of which systemd writes up to five.

use crate::exit::Failure;
use crate::progress::Apps;
use crate::text;
use drover_api::drover::{DeployProgress, WayBack};
use itertools::Itertools;

/// Most apps that a line names. The command has all.
const NAMED_MAX: usize = 5;

/// Adds the outage, if there is one. `is_late`: the timeout is over. `context`: the name of the client's context.
pub(crate) fn add_to(mut failure: Failure, apps: &Apps, is_late: bool, context: Option<&str>) -> Failure {
    // The failure of one app is no reason to roll back another one that is starting, and may be migrating its data.
    let apps = apps.iter().filter(|(_, app)| is_late || !app.is_starting).collect_vec();
    let down = apps.iter().filter(|(_, app)| app.is_down).map(|(id, _)| id.as_str()).collect_vec();
    let Some(first) = down.first() else { return failure };
    let verb = if down.len() == 1 { "is" } else { "are" };
    let among_down = |holds: fn(&DeployProgress) -> bool| {
        let ids = apps.iter().filter(|(_, app)| app.is_down && holds(app)).map(|(id, _)| id.as_str()).collect_vec();
        (!ids.is_empty()).then(|| listed(&ids))
    };
    let starting = among_down(|app| app.is_starting)
        .map(|ids| format!("; nothing has failed in {ids} so far, and a rollback would interrupt a slow start or a migration"));
    let rolled_back = among_down(|app| app.rollout_status.as_ref().is_some_and(|status| status.state == "rolled-back"))
        .map(|ids| format!("; the rollback is starting the last healthy version of {ids}"));
    let patience: String = starting.into_iter().chain(rolled_back).collect();
    failure = failure
        .because(format!("{} {verb} down: no instance is up, and `drover why {first}` shows more{patience}", listed(&down)));
    if !apps.iter().any(|(_, app)| app.is_down && way_back(app).is_some()) {
        return failure;
    }
    // Apps that wait for one that is down return too. Otherwise the end of the deployment would let their new versions start.
    let ways = apps.iter().filter_map(|(id, app)| Some((id.as_str(), way_back(app)?))).collect_vec();
    let versions = ways.iter().filter_map(|(id, way)| Some(format!("{id} {}", way.version?))).join(" ");
    let secrets = ways.iter().flat_map(|(_, way)| &way.secrets).sorted().dedup();
    let of_apps = (!versions.is_empty()).then(|| format!("apps rollback {versions} --force"));
    let drover = context.map_or_else(|| "drover".to_owned(), |name| format!("drover --context {name}"));
    let commands = of_apps.into_iter().chain(secrets.map(|name| format!("secrets rollback {name}")));
    let returning = listed(&ways.iter().map(|(id, _)| *id).collect_vec());
    let warnings: String =
        ways.iter().filter_map(|(_, way)| way.warning.as_ref()).unique().map(|it| format!("; {it}")).collect();
    failure
        .because(format!(
            "the command below brings back the last healthy version of {returning}; repeating this change would undo that{warnings}"
        ))
        .remedy(commands.map(|words| format!("{drover} {words}")).join(" --no-block && "))
}

fn way_back(app: &DeployProgress) -> Option<&WayBack> {
    app.way_back.as_ref().filter(|_| !app.is_deployed)
}

fn listed(ids: &[&str]) -> String {
    text::listed(ids.iter().copied().take(NAMED_MAX), ids.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit::Exit;

    const UNTIL: &str = "; repeating this change would undo that";
    const V: &str = "2026-11-22T10:00:00.000Z";

    /// `d`: down, `k`: deployed, `g`: starting; the way back is `v`: a version, `w`: a version with a warning, `s`: a secret.
    fn app(letters: &str) -> DeployProgress {
        let way = WayBack {
            version: text::api_time(V).filter(|_| letters.contains(['v', 'w'])),
            secrets: letters.contains('s').then(|| "/key".to_owned()).into_iter().collect(),
            warning: letters.contains('w').then(|| "mind the data".to_owned()),
        };
        let way_back = letters.contains(['v', 'w', 's']).then_some(way);
        DeployProgress {
            is_down: letters.contains('d'),
            is_deployed: letters.contains('k'),
            is_starting: letters.contains('g'),
            way_back,
            ..Default::default()
        }
    }

    #[test]
    fn an_app_that_is_starting_only_counts_after_the_timeout() {
        let apps = Apps::from([("/a".to_owned(), app("dv")), ("/b".to_owned(), app("dvg"))]);
        for is_late in [false, true] {
            let text = add_to(Failure::new(Exit::Failed, "failed"), &apps, is_late, None).render(str::to_owned);
            assert_eq!((text.matches("/a").count(), text.matches("/b").count()), (4, if is_late { 4 } else { 0 }), "{text}");
            assert_eq!(text.contains("nothing has failed in /b so far"), is_late, "{text}");
        }
    }

    #[test]
    fn an_app_that_is_rolled_back_needs_no_command() {
        let status = serde_json::from_value(serde_json::json!({ "state": "rolled-back", "summary": "" })).unwrap();
        let apps = Apps::from([("/a".to_owned(), DeployProgress { rollout_status: Some(status), ..app("d") })]);
        let failure = add_to(Failure::new(Exit::Failed, "failed"), &apps, false, None);
        assert!(failure.because[0].ends_with("is starting the last healthy version of /a"), "{failure:?}");
        assert_eq!(failure.remedy, None);
    }

    #[test]
    fn the_command_returns_all_that_has_not_come_up() {
        let (one, both) = ("/a is down", "/a, /b are down");
        for (a, b, context, said, command) in [
            ("w", "v", None, &[][..], "drover logs"),
            ("d", "v", None, &[one], "drover logs"),
            ("dv", "kw", None, &[one, "version of /a\n"], "drover apps rollback /a V --force"),
            ("dw", "", Some("prod"), &[one, "of /a; mind the data\n"], "drover --context prod apps rollback /a V --force"),
            ("dw", "w", None, &[one, "of /a, /b; mind the data\n"], "drover apps rollback /a V /b V --force"),
            ("ds", "ds", None, &[both, "of /a, /b\n"], "drover secrets rollback /key"),
            (
                "ds",
                "dv",
                None,
                &[both, "of /a, /b\n"],
                "drover apps rollback /b V --force --no-block && drover secrets rollback /key",
            ),
        ] {
            let apps = Apps::from([("/a".to_owned(), app(a)), ("/b".to_owned(), app(b))]);
            let failure = add_to(Failure::new(Exit::TimedOut, "late").remedy("drover logs"), &apps, false, context);
            assert_eq!((failure.exit, failure.because.len()), (Exit::TimedOut, said.len()), "{a} {b}: {failure:?}");
            assert!(
                failure.because.iter().zip(said).all(|(line, part)| format!("{line}\n").replace(UNTIL, "").contains(part)),
                "{failure:?}"
            );
            assert_eq!(failure.remedy, Some(command.replace('V', V)));
        }
    }
}
