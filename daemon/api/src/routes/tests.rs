use super::*;

#[test]
fn the_arguments_of_each_call_are_the_parameters_of_its_pattern() {
    macro_rules! targets {
        ($($call:ident($($parameter:ident),*))*) => { [$(($call::ID, $call::at($(stringify!($parameter)),*).to_string())),*] };
    }
    for (id, target) in typed_routes!(targets) {
        let pattern = id.route().patterns[0].replace("+}", "").replace("*}", "").replace(['{', '}'], "");
        assert_eq!(target, format!("{}{pattern}", id.route().prefix));
    }
}

#[test]
fn only_the_open_group_needs_no_token() {
    for route in ROUTES {
        assert_eq!(route.rule == Rule::Open, matches!(route.id, Id::Open(_)), "{route:?}");
    }
}

#[test]
fn targets_are_encoded() {
    assert_eq!(PutApp::at("/shop/web").with("force", true).as_str(), "/v2/apps/shop/web?force=true");
    assert_eq!(GetAppsBelow::at("/").as_str(), "/v2/apps/*");
    assert_eq!(GetJob::at("a/b c?").as_str(), "/v1/scheduler/job/a%2Fb%20c%3F");
    assert_eq!(Logs::at().with_all("app", ["/a", "b&c+ä"]).as_str(), "/drover/v1/logs?app=/a&app=b%26c%2B%C3%A4");
}

#[test]
fn parameters_take_their_segments() {
    for (pattern, path, expected) in [
        ("/a/{id+}/b/{x}", "a 1 b 2 b 3", Some("1/b/2 3")),
        ("/a/{id+}/b", "a b", None),
        ("/a/{id+}", "a", None),
        ("/a/{id*}/b", "a b", Some("")),
        ("/a/{id*}/b", "a", None),
        ("/a/{id}", "a 1 2", None),
        ("/a/*", "a 1", None),
    ] {
        let (segments, mut found): (Vec<_>, Vec<_>) = (path.split(' ').map(str::to_owned).collect(), Vec::new());
        let is_match = pattern::matches(pattern, &segments, |segments| found.push(segments.join("/")));
        assert_eq!(is_match.then(|| found.join(" ")).as_deref(), expected, "{pattern} {path}");
    }
}
