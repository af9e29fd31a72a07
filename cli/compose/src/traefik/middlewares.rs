//! Turns the middlewares of Traefik's routers into options of routes. Any of them may protect the app, so one that is unknown, or
//! that has an unknown setting, is refused.

use super::redirects::Rewrite;
use crate::field::Field;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Most middlewares of a router, with chains and their members.
const STEPS_MAX: usize = 32;

const REMEDY: &str = "if the app is safe without it, remove it; otherwise put a proxy that has it in front of the app";

/// Settings of `headers` for one header of responses. A switch has the value here.
const HEADERS: [(&str, &str, Option<&str>); 10] = [
    ("framedeny", "x-frame-options", Some("DENY")),
    ("contenttypenosniff", "x-content-type-options", Some("nosniff")),
    ("browserxssfilter", "x-xss-protection", Some("1; mode=block")),
    ("customframeoptionsvalue", "x-frame-options", None),
    ("custombrowserxssvalue", "x-xss-protection", None),
    ("contentsecuritypolicy", "content-security-policy", None),
    ("contentsecuritypolicyreportonly", "content-security-policy-report-only", None),
    ("referrerpolicy", "referrer-policy", None),
    ("permissionspolicy", "permissions-policy", None),
    ("featurepolicy", "feature-policy", None),
];

/// The labels of a middleware, by the rest of their names in lower case, such as `basicauth.users`.
type Settings<'a> = BTreeMap<String, Field<'a>>;

/// The middlewares of a project, by name. `None`: services define it differently.
#[derive(Default)]
pub(crate) struct Middlewares<'a>(BTreeMap<String, Option<Settings<'a>>>);

/// What the middlewares of a router do.
#[derive(Default)]
pub(super) struct Effects<'a> {
    redirects_to_https: bool,
    /// The options that are the same for all host names and paths.
    options: Value,
    prefixes: Vec<String>,
    /// Each with its label, and whether it is permanent.
    rewrites: Vec<(Field<'a>, Rewrite, bool)>,
}

impl<'a> Middlewares<'a> {
    /// Adds those of a service, from the names of its labels without `traefik.`.
    pub(super) fn add(&mut self, labels: &BTreeMap<String, Field<'a>>) {
        let mut own: BTreeMap<&str, Settings<'a>> = BTreeMap::new();
        for (key, label) in labels {
            if let Some((name, setting)) = key.strip_prefix("http.middlewares.").and_then(|rest| rest.split_once('.')) {
                own.entry(name).or_default().insert(setting.to_owned(), label.clone());
            }
        }
        let texts = |all: &Settings<'_>| Vec::from_iter(all.iter().map(|(key, label)| (key.clone(), label.text())));
        for (name, settings) in own {
            let new = texts(&settings);
            self.0.entry(name.to_owned()).or_insert(Some(settings)).take_if(|known| texts(known) != new);
        }
    }

    /// The effects of the middlewares that a router's label lists.
    pub(super) fn effects(&self, label: &Field<'_>) -> Effects<'a> {
        let (mut effects, mut pending) = (Effects::default(), Vec::from_iter(list(label).into_iter().rev()));
        for _ in 0..STEPS_MAX {
            let Some(written) = pending.pop().map(|name| name.to_ascii_lowercase()) else { break };
            let (name, provider) = written.split_once('@').unwrap_or((&written, "docker"));
            match self.0.get(name).filter(|_| ["docker", "swarm"].contains(&provider)).cloned() {
                Some(Some(mut settings)) => {
                    pending.extend(settings.remove("chain.middlewares").iter().flat_map(list).rev());
                    effects.add(settings);
                }
                Some(None) => label.refuse(format!("services define {name} differently; give each definition its own name")),
                // Its name in Traefik's examples.
                None if name == "redirect-to-https" => effects.redirects_to_https = true,
                None => label.refuse(format!(
                    "no label of the project defines {written}, which may protect the app; define it with labels \
                     traefik.http.middlewares.{name}.…, and list it as {name}"
                )),
            }
        }
        if !pending.is_empty() {
            label.refuse(format!("may have {STEPS_MAX} middlewares; check whether a chain contains itself"));
        }
        effects
    }
}

impl<'a> Effects<'a> {
    /// The options of a route, and whether all its requests are redirected to HTTPS. `label` is the router's rule.
    pub(super) fn of_route(&self, label: &Field<'_>, host: &str, path: &str, has_tls: bool) -> (Value, bool) {
        let (mut options, mut redirects_to_https, mut redirects) = (self.options.clone(), self.redirects_to_https, Vec::new());
        let is_below = |path: &str, prefix: &str| format!("{path}/").starts_with(&format!("{prefix}/"));
        let mut prefixes = self.prefixes.iter().filter(|prefix| is_below(path, prefix) || is_below(prefix, path));
        if let Some(prefix) = prefixes.next() {
            options["stripPrefix"] = prefix.as_str().into();
            if is_below(path, prefix) {
                options["requestHeaders"]["x-forwarded-prefix"] = prefix.as_str().into();
            } else if prefixes.next().is_some() {
                label.refuse("a route strips one prefix; add a PathPrefix(`…`) for each");
            }
        }
        for (label, rewrite, is_permanent) in &self.rewrites {
            let scheme = if has_tls || redirects_to_https { "https" } else { "http" };
            let Some(found) = rewrite.redirects(&format!("{scheme}://{host}")) else {
                label.refuse("a redirect can only keep the rest of a path at its end; change the replacement");
                continue;
            };
            if found.is_empty() {
                label.report(format!("redirects nothing of {scheme}://{host}"));
            }
            for (from, to) in found {
                match to == format!("https://{host}{from}") {
                    true => redirects_to_https = true,
                    false => redirects.push(json!({"from": from, "to": to, "permanent": is_permanent})),
                }
            }
        }
        if !redirects.is_empty() {
            options["redirects"] = redirects.into();
        }
        (options, redirects_to_https)
    }

    fn add(&mut self, mut settings: Settings<'a>) {
        self.add_auth(&mut settings);
        self.add_response_headers(&mut settings);
        if let Some(label) = settings.remove("redirectregex.regex") {
            let replacement = settings.remove("redirectregex.replacement").and_then(|label| label.text()).unwrap_or_default();
            let is_permanent = is_on(&mut settings, "redirectregex.permanent");
            match Rewrite::new(&label.text().unwrap_or_default(), replacement) {
                _ if !self.prefixes.is_empty() => label.refuse("edges redirect before they strip a prefix; list it first"),
                Some(rewrite) => self.rewrites.push((label, rewrite, is_permanent)),
                None => {
                    label.refuse("must have at most 1000 bytes and a literal path, perhaps with one (a|b) and a final (.*)")
                }
            }
        }
        for (key, label) in settings {
            match key.splitn(3, '.').collect::<Vec<_>>()[..] {
                ["redirectscheme", "scheme"] => self.redirects_to_https |= label.choice(&["https"]).is_some(),
                ["redirectscheme", "permanent" | "port"] | ["stripprefix", "forceslash"] | ["headers", "forcestsheader"] => {}
                ["headers", "sslredirect"] => self.redirects_to_https |= label.is_true(),
                ["headers", "customrequestheaders", name] => {
                    self.options["requestHeaders"][name] = label.text().unwrap_or_default().into();
                }
                ["headers", "sslproxyheaders" | "hostsproxyheaders" | "sslhost", ..] => {
                    label.report("has no effect: edges find the protocol and the host name of a request themselves");
                }
                ["stripprefix", "prefixes"] if self.prefixes.is_empty() => {
                    let prefixes = list(&label).into_iter().map(|prefix| prefix.trim_end_matches('/').to_owned());
                    self.prefixes = prefixes.filter(|prefix| !prefix.is_empty()).collect();
                }
                ["stripprefix", "prefixes"] => label.refuse("a router can strip once; join the prefixes in one middleware"),
                ["compress"] => self.options["compress"] = label.is_true().into(),
                ["compress", ..] => {
                    self.options["compress"] = true.into();
                    label.report("has no effect: edges compress the usual types of text with gzip");
                }
                ["basicauth", "usersfile"] => label.refuse("is a file of Traefik; put its lines into basicauth.users"),
                ["ipallowlist" | "ipwhitelist", ..] => {
                    label.refuse(
                        "is no option of routes; use the label HAPROXY_n_BACKEND_NETWORK_ALLOWED_ACL of a declared port",
                    );
                }
                _ => label.refuse(format!("is not supported; {REMEDY}")),
            }
        }
    }

    fn add_auth(&mut self, settings: &mut Settings<'a>) {
        let Some(users) = settings.remove("basicauth.users") else { return };
        let mut auth = json!({"users": list(&users)});
        if let Some(realm) = settings.remove("basicauth.realm").and_then(|realm| realm.word()) {
            auth["realm"] = realm.into();
        }
        if self.options.get("basicAuth").is_some_and(|earlier| *earlier != auth) {
            users.refuse("a router can have one basicauth; remove the other");
        }
        self.options["basicAuth"] = auth;
        if is_on(settings, "basicauth.removeheader") {
            self.options["requestHeaders"]["authorization"] = "".into();
        }
    }

    fn add_response_headers(&mut self, settings: &mut Settings<'a>) {
        let mut headers = BTreeMap::new();
        for (setting, name, of_switch) in HEADERS {
            let Some(label) = settings.remove(&format!("headers.{setting}")) else { continue };
            let value = of_switch.map_or_else(|| label.word(), |value| label.is_true().then(|| value.to_owned()));
            headers.extend(value.map(|value| (name.to_owned(), value)));
        }
        let flags = [("headers.stsincludesubdomains", "; includeSubDomains"), ("headers.stspreload", "; preload")];
        let flags = flags.map(|(key, flag)| if is_on(settings, key) { flag } else { "" }).concat();
        let seconds = settings.remove("headers.stsseconds").and_then(|label| label.count()).filter(|seconds| *seconds > 0);
        headers.extend(seconds.map(|seconds| ("strict-transport-security".to_owned(), format!("max-age={seconds}{flags}"))));
        settings.retain(|key, label| {
            let name = key.strip_prefix("headers.customresponseheaders.");
            headers.extend(name.map(|name| (name.to_owned(), label.text().unwrap_or_default())));
            name.is_none()
        });
        for (name, value) in headers {
            // A response passes the first middleware last.
            if let place @ Value::Null = &mut self.options["responseHeaders"][name] {
                *place = value.replace('\n', " ").into();
            }
        }
    }
}

/// Takes a switch.
fn is_on(settings: &mut Settings<'_>, key: &str) -> bool {
    settings.remove(key).is_some_and(|label| label.is_true())
}

fn list(label: &Field<'_>) -> Vec<String> {
    label.text().unwrap_or_default().split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}
