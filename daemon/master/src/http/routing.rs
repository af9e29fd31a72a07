//! Finds the route of a request in the [table](drover_api::routes). This happens once, so that the rule and the handler belong to the same row.

use super::dialect::Dialect;
use super::rejection::Rejection;
use drover_api::routes::{Id, Open, ROUTES, Route, pattern};
use hyper::Method;
use itertools::Itertools;
use percent_encoding::percent_decode_str;

/// The methods that `Allow` may name, in its order.
const METHODS: [Method; 5] = [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE];

/// The parameters of a path, decoded, in the order of the pattern. The segments of one are joined by slashes. The rest is empty.
pub(super) type PathParameters = [String; 2];

/// What the table says about a request.
pub(super) struct Lookup {
    /// The format of errors.
    pub(super) dialect: Dialect,
    /// The route, or else the first one that has this path with another method.
    pub(super) id: Option<Id>,
    pub(super) result: Result<Match, Rejection>,
}

/// The route of a request.
pub(super) struct Match {
    pub(super) route: &'static Route,
    pub(super) parameters: PathParameters,
    /// Whether the path begins with the optional prefix of the route.
    pub(super) has_prefix: bool,
}

/// Finds the first row that matches. Double and trailing slashes are ignored.
pub(super) fn find(method: &Method, path: &str) -> Lookup {
    let decode = |segment| percent_decode_str(segment).decode_utf8_lossy().into_owned();
    let mut segments: Vec<String> = path.split('/').filter(|segment| !segment.is_empty()).map(decode).collect_vec();
    // Marathon joins a word such as `::status` to the id of a pod.
    if matches!(segments.as_slice(), [v2, pods, ..] if v2 == "v2" && pods == "pods")
        && let Some((index, at)) = segments.iter().enumerate().find_map(|(index, it)| Some((index, it.find("::")?)))
        && at > 0
    {
        let word = segments[index].split_off(at);
        segments.insert(index + 1, word);
    }
    let dialect = Dialect::of(&segments);
    let method = if *method == Method::HEAD { &Method::GET } else { method };
    let has_method = |route: &&Route| route.methods.is_empty() || route.methods.contains(method);
    // These two APIs have most rows.
    let may_be_meant = |route: &&Route| match route.id {
        Id::Drover(_) => dialect == Dialect::Drover,
        Id::Marathon(_) => dialect == Dialect::Marathon,
        _ => true,
    };
    if let Some(found) =
        ROUTES.iter().filter(may_be_meant).filter(has_method).find_map(|route| match_path(route, path, &segments))
    {
        return Lookup { dialect, id: Some(found.route.id), result: Ok(found) };
    }
    let has_path = |route: &&'static Route| !matches!(route.id, Id::Open(_)) && match_path(route, path, &segments).is_some();
    let others: Vec<&Route> = ROUTES.iter().filter(has_path).collect_vec();
    let allowed = METHODS.into_iter().filter(|method| others.iter().any(|route| route.methods.contains(method)));
    let allowed: Vec<String> = allowed.map(|method| method.to_string()).collect_vec();
    let rejection =
        if allowed.is_empty() { Rejection::NoRoute(path.to_owned()) } else { Rejection::MethodNotAllowed(allowed.join(", ")) };
    Lookup { dialect, id: others.first().map(|route| route.id), result: Err(rejection) }
}

fn match_path(route: &'static Route, path: &str, segments: &[String]) -> Option<Match> {
    let has_prefix = route.prefix.strip_prefix('/').is_some_and(|prefix| segments.first().is_some_and(|first| first == prefix));
    let segments = &segments[usize::from(has_prefix)..];
    // Most rows belong to another API, which shows without splitting their patterns.
    let first = segments.first().map_or("", String::as_str);
    let may_match = |pattern: &str| pattern.get(1..).is_none_or(|rest| rest.starts_with(first) || rest.starts_with('{'));
    let is_match = |pattern: &&&str| match route.id {
        Id::Open(Open::Version) => **pattern == path.trim_end_matches('/'),
        Id::Open(_) => **pattern == path,
        _ => may_match(pattern) && pattern::matches(pattern, segments, |_| {}),
    };
    let pattern = route.patterns.iter().find(is_match)?;
    let (mut parameters, mut count) = (PathParameters::default(), 0);
    pattern::matches(pattern, segments, |segments| {
        parameters[count] = segments.join("/");
        count += 1;
    });
    Some(Match { route, parameters, has_prefix })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str) -> String {
        let (method, path) = line.split_once(' ').unwrap();
        match find(&method.parse().unwrap(), path).result {
            Ok(found) => format!("{:?} {}", found.route.id, found.parameters.join(" ")).trim_end().to_owned(),
            Err(Rejection::MethodNotAllowed(allowed)) => format!("405 {allowed}"),
            Err(_) => "404".to_owned(),
        }
    }

    #[test]
    fn a_request_has_one_route_or_none() {
        for (line, expected) in [
            ("HEAD /v2//apps/a%2Fb/c/", "Marathon(GetApp) a/b/c"),
            ("GET /v2/apps/restart", "Marathon(GetApp) restart"),
            ("DELETE /v2/apps/a/b/tasks/t.1", "Marathon(KillTask) a/b t.1"),
            ("GET /v2/apps/%2A", "Marathon(GetAppsBelow)"),
            ("GET /%762/apps/snapshot", "Marathon(GetApp) snapshot"),
            ("OPTIONS /v2/apps/a/restart", "405 GET, POST, PUT, PATCH, DELETE"),
            ("GET /v2/queue/a", "405 DELETE"),
            ("GET /v2/pods//a/b%3A%3Astatus", "Marathon(GetPodStatus) a/b"),
            ("GET /v2/pods/::status", "Marathon(GetPodStatuses)"),
            ("DELETE /v2/pods/a::instances/a.instance-1", "Marathon(KillPodInstance) a a.instance-1"),
            ("POST /drover/v1/apply/", "Drover(Apply)"),
            ("PUT /v1/scheduler/job/a", "Chronos(StartJob) a"),
            ("GET /v1/scheduler/job/a/b/c", "404"),
            ("GET /v1/v2/apps", "404"),
            ("POST /master/api/v1/scheduler/", "Mesos(Scheduler)"),
            ("POST /api/v1/scheduler/x", "Mesos(Operator) scheduler/x"),
            ("GET /api/v1/scheduler", "405 POST"),
            ("POST /api/v11", "404"),
            ("POST /tasks/", "Mesos(Tasks)"),
            ("GET /master/slaves/a1/x", "Mesos(Agents) a1/x"),
            ("DELETE /frameworks/f1", "405 GET, POST"),
            ("POST /quota", "Mesos(SetQuota)"),
            ("POST /weights", "405 GET, PUT"),
            ("GET /master/files/read", "404"),
            ("GET /version/", "Open(Version)"),
            ("GET /master/version", "Mesos(Version)"),
            ("GET /ping/", "404"),
            ("POST /ping", "404"),
            ("OPTIONS /drover/v1/session", "Open(NotOnSession)"),
        ] {
            assert_eq!(check(line), expected, "{line}");
        }
    }

    #[test]
    fn no_row_hides_another() {
        let fill = |part| if str::starts_with(part, '{') { "x" } else { part };
        for route in ROUTES {
            for (method, pattern) in route.methods.iter().flat_map(|method| route.patterns.iter().map(move |it| (method, it))) {
                let path = pattern.split('/').map(fill).collect::<Vec<_>>().join("/");
                assert_eq!(find(method, &path).id, Some(route.id), "{method} {pattern}");
            }
        }
    }
}
