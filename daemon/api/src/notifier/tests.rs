use super::*;
use crate::secret::reveal;
use crate::{chronos, v2};
use drover_core::model::jobs::job::JobRecord;
use drover_core::state::JobEntry;
use serde_json::json;

const NOW: Timestamp = Timestamp(0);

fn mail(more: Value) -> Value {
    let mut mail = json!({"server": "smtp.example.org", "from": "drover@example.org", "to": "ops@example.org"});
    mail.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    json!({"name": "ops", "mail": mail})
}

#[test]
fn a_notifier_is_shown_so_that_it_can_be_applied_and_viewers_see_no_address() {
    for document in [
        json!({"name": "ops", "webhook": "https://chat.example.org:8443/hooks/example?a=b", "format": "slack", "nodes": true}),
        json!({"name": "ops", "webhook": {"secret": "ops/url"}}),
        json!({"name": "ops", "job": "page", "covers": ["/shop/", "/"]}),
        mail(json!({"server": "[::1]", "tls": "tls", "user": "example", "password": "example", "owners": ["*"]})),
        mail(json!({"server": "10.0.0.1:2525", "tls": "none", "to": ["a+b@example.org", {"secret": "/to"}]})),
    ] {
        let (notifiers, errors) = read_applied(std::slice::from_ref(&document));
        assert_eq!(errors, ValidationErrors::default(), "{document}");
        let shown = |may_read| reveal(may_read, || json!(NotifierDefinition::from(&notifiers[0])));
        assert_eq!(read_applied(&[shown(true)]), (notifiers.clone(), errors));
        let hidden = shown(false).to_string().replace("smtp.example", "");
        assert!(!hidden.contains("example"), "{hidden}");
    }
    let (notifiers, _) = read_applied(&[mail(json!({}))]);
    assert_eq!(json!(NotifierDefinition::from(&notifiers[0]))["mail"]["server"], "smtp.example.org:587");
}

#[test]
fn all_errors_of_a_notifier_have_their_paths() {
    for (document, paths) in [
        (json!({"name": "ops"}), vec![""]),
        (json!({"name": "a b", "webhook": "ftp://example.org", "job": "page"}), vec!["", "/name", "/webhook"]),
        (json!({"webhook": "https://example.org:99999/", "format": "xml"}), vec!["/format", "/name", "/webhook"]),
        (json!({"name": "ops", "webhook": "https://example.org/a\r\nb", "node": true}), vec!["/node", "/webhook"]),
        (json!({"name": "ops", "job": "page", "format": "json"}), vec!["/format"]),
        (json!({"name": "ops", "job": "page", "covers": ["shop", "/", "/a/*"]}), vec!["/covers/0", "/covers/2"]),
        (json!({"name": "ops", "mail": {}}), vec!["/mail/from", "/mail/server", "/mail/to"]),
        (mail(json!({"server": "smtp://example.org", "to": []})), vec!["/mail/server", "/mail/to"]),
        (mail(json!({"to": ["a@example.org\nBcc: b@example.org"], "user": "a"})), vec!["/mail/to/0", "/mail/user"]),
        (
            mail(json!({"tls": "none", "user": "a", "password": "b", "owners": ["@a"]})),
            vec!["/mail/owners/0", "/mail/password"],
        ),
    ] {
        let (_, errors) = read_applied(std::slice::from_ref(&document));
        let found: Vec<&str> = errors.iter().map(|(path, _)| path.trim_start_matches("/notifiers/0")).collect();
        assert_eq!(found, paths, "{document}: {errors:?}");
    }
}

#[test]
fn updates_through_marathon_and_chronos_keep_notifications() {
    let app = json!({"id": "/web", "cmd": "run", "notify": ["ops"], "notifyAfter": "2min"});
    let (updates, _) = v2::definition::read_applied(&[app], |_| None);
    let [v2::definition::AppUpdate::Definition(before)] = updates.as_slice() else { panic!("{updates:?}") };
    assert_eq!(json!(NotifyView::of(&before.notify)), json!({"notify": ["ops"], "notifyAfter": 120}));
    use v2::definition::Mode;
    for (mode, is_kept) in [(Mode::Full, true), (Mode::Partial, true), (Mode::Apply, false)] {
        let update = json!({"id": "/web", "cmd": "other"});
        let after = v2::definition::read_app(&update, None, mode, |_| Some(before.as_ref()), &mut Search::default());
        let Ok(v2::definition::AppUpdate::Definition(after)) = after else { panic!("{after:?}") };
        assert_eq!(after.notify == before.notify, is_kept, "{mode:?}");
    }

    let job = json!({"name": "a", "group": "/shop", "cmd": "run", "parents": [], "notify": ["ops"], "ping": {"secret": "url"}});
    let entry = JobEntry { job: chronos::read_applied(&[job], NOW).0.remove(0).job, record: JobRecord::default() };
    let shown = reveal(true, || json!(chronos::job(&entry, chronos::Version::Three)));
    assert_eq!((&shown["ping"], entry.job.is_on_request()), (&json!({"secret": "/shop/url"}), true));
    let (again, errors) = chronos::read_applied(std::slice::from_ref(&shown), NOW);
    assert_eq!((&again[0].job, errors), (&entry.job, ValidationErrors::default()));
    for (document, kind) in
        [(shown, chronos::Kind::Dependent), (json!({"name": "a", "command": "run"}), chronos::Kind::Scheduled)]
    {
        let after = chronos::keep_own_members(chronos::read_job(&document, kind, NOW), &document, kind, &entry, NOW);
        assert_eq!(after.as_ref(), Ok(&entry.job), "{document}");
    }
}
