//! The end of `drover apply`: the URLs of its apps that work, or why none does. They go to standard error, and change no exit code.

use crate::context::CommandContext;
use crate::definitions::documents::Documents;
use drover_api::drover::AppUrl;
use drover_api::routes;
use serde_json::Value;
use std::time::{Duration, Instant};

/// How long a first certificate or the reload of an edge is waited for, and the interval of the requests.
const PENDING_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Most apps that are named in the request, and most URLs and reasons that are printed.
const APPS_MAX: usize = 50;
const LINES_MAX: usize = 20;

/// Prints them, after at most `timeout`.
pub(crate) async fn print(context: &CommandContext, documents: &Documents, timeout: Duration) {
    // The ports of a Compose project are those of its nodes.
    let is_meant = |app: &Value| asks_edges(app) || (documents.project.is_none() && uses_service_port(app));
    let apps: Vec<&String> = documents.apps.iter().filter(|(_, app)| is_meant(app)).map(|(id, _)| id).collect();
    if apps.is_empty() || context.screen.is_for_programs() {
        return;
    }
    let deadline = Instant::now() + timeout.min(PENDING_TIMEOUT);
    loop {
        let target = routes::ListUrls::at().with_all("app", apps.iter().filter(|_| apps.len() <= APPS_MAX));
        let mut urls = match context.client.find(target).await.and_then(|reply| reply.map(|it| it.decode()).transpose()) {
            Ok(Some(list)) => list.urls,
            // Masters of 0.2.0 lack the route.
            Ok(None) => return,
            Err(failure) => return context.screen.notice(&format!("the URLs are unknown: {}", failure.error)),
        };
        urls.retain(|url| apps.contains(&&url.app));
        if Instant::now() >= deadline || urls.iter().all(|url| !url.is_pending) {
            return lines(&urls).iter().for_each(|line| context.screen.notice(line));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn asks_edges(app: &Value) -> bool {
    app["routes"].as_array().is_some_and(|routes| !routes.is_empty()) || app.to_string().contains("\"HAPROXY_")
}

fn uses_service_port(app: &Value) -> bool {
    let has = |member: &&str| app[*member].as_array().is_some_and(|list| !list.is_empty());
    ["ports", "portDefinitions"].iter().any(has) || app["cmd"].as_str().is_some_and(|command| command.contains("$PORT"))
}

/// The reasons first, so that the output ends with what works. Ports that only serve other apps matter if there is nothing else.
fn lines(urls: &[AppUrl]) -> Vec<String> {
    let has_published = urls.iter().any(|url| url.is_published);
    let urls = || urls.iter().filter(move |url| url.is_published || !has_published);
    let reasons = urls().filter_map(|AppUrl { app, url, reason, remedy, .. }| {
        let what = if url.is_some() { "has no HTTPS" } else { "cannot be reached from outside" };
        let remedy = remedy.as_ref().map(|remedy| format!("\ntry: {remedy}")).unwrap_or_default();
        Some(format!("{app} {what}: {}{remedy}", reason.as_ref()?))
    });
    let working = urls().filter_map(|url| Some(format!("{} is at {}", url.app, url.url.as_ref()?)));
    let mut lines = Vec::new();
    for mut part in [reasons.collect::<Vec<_>>(), working.collect()] {
        part.dedup();
        let more = part.len().saturating_sub(LINES_MAX);
        lines.extend(part.into_iter().take(LINES_MAX).chain((more > 0).then(|| format!("and {more} more"))));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_ends_with_what_works_and_only_explains_inner_ports_if_nothing_is_published() {
        let url = |app: &str, url: Option<&str>, reason: Option<&str>, is_published| AppUrl {
            app: app.to_owned(),
            url: url.map(str::to_owned),
            reason: reason.map(str::to_owned),
            remedy: None,
            is_pending: false,
            is_published,
        };
        let all = [
            url("/db", None, Some("no route"), false),
            url("/api", Some("https://a.test/api"), None, true),
            url("/web", Some("http://b.test/"), Some("no certificate"), true),
        ];
        assert_eq!(
            lines(&all),
            ["/web has no HTTPS: no certificate", "/api is at https://a.test/api", "/web is at http://b.test/"]
        );
        assert_eq!(lines(&all[..1]), ["/db cannot be reached from outside: no route"]);
    }
}
