//! The rules for the passwords of an app's routes. A request also needs the password of another route than its own if the app could take
//! its path for one of that. All backends of the app inherit these rules from one section, so their size is linear in the number of routes.
//!
//! Until a reload succeeds, HAProxy leads requests to its old backends. So the name of each HTTP backend of an app with passwords
//! ends with a *guard*, a digest of what they protect, and an old backend with another guard [gets no instances](may_succeed).

use super::words::{literal, quoted};
use crate::files::digest_of;
use drover_core::decide::services::labels::Origin;
use drover_core::decide::services::{Served, ServiceDefinition};
use drover_core::model::apps::route::{Route, is_wildcard};
use drover_core::model::apps::route_options::BasicAuth;
use drover_core::model::ids::AppId;
use itertools::Itertools;

/// What precedes the guard in the name of a backend. Only the suffixes of a name have `::`.
const GUARD: &str = "::guard-";

/// Finds the paths that an app may take for any other, because it decodes or normalises them. A path with an invalid escape keeps
/// the first value.
const AMBIGUITY: &str = r"http-request set-var(txn.decoded) str(//)
http-request set-var(txn.decoded) path,url_dec
acl ambiguous var(txn.decoded) -m sub -i // /./ /../ ; '\' %2e %2f %5c
acl ambiguous var(txn.decoded) -m end /. /..
acl ambiguous path -m sub -i %00 %09 %0a %0d";

/// Asks for the password that the section has found missing. Backends do that, because they redirect to HTTPS first.
const ASK: &str =
    r#"http-request return status 401 hdr WWW-Authenticate 'Basic realm="%[var(txn.realm)]"' if { var(txn.realm) -m found }"#;

/// The passwords of an app.
pub(super) struct Passwords<'a> {
    app: &'a AppId,
    routes: Vec<&'a Route>,
    /// Those of the routes that this edge serves.
    served: Vec<&'a Route>,
    /// The end of the name of a backend without a password, and of one with a password. The first stays when only passwords change.
    guards: [String; 2],
    /// The name of the section; `None` if no route has a password.
    section: Option<String>,
}

impl<'a> Passwords<'a> {
    /// The rules are about the routes of all versions, since each backend can lead to old instances. The guards are about those of the
    /// `present` definition, or `with_earlier` also about the routes that only earlier versions have.
    pub(super) fn of(app: &'a AppId, present: &'a ServiceDefinition, served: &[Served<'a>], with_earlier: bool) -> Self {
        let route = |served: &Served<'a>| match served.rule.origin {
            Origin::Route(index) => Some(&served.definition.routes[index].route),
            Origin::Labels(_) => None,
        };
        let guards = |it: &Self| it.protected().next().map(|_| [false, true].map(|with_users| it.digest(with_users)));
        let routes = present.routes.iter().map(|served| &served.route).collect();
        let mut passwords =
            Self { app, routes, served: served.iter().filter_map(route).collect(), guards: Default::default(), section: None };
        let present_guards = guards(&passwords);
        passwords.routes.extend(served.iter().filter(|served| served.is_earlier).filter_map(route));
        passwords.guards = if with_earlier { guards(&passwords) } else { present_guards }.unwrap_or_default();
        if passwords.protected().next().is_some() {
            passwords.section =
                Some(format!("passwords_{}", digest_of(format!("{app} {}", passwords.rules().concat()).as_bytes())));
        }
        passwords
    }

    /// The name of the section from which the app's backends inherit the [rules](Self::rules), if it needs one.
    pub(super) fn section(&self) -> Option<(&str, &Self)> {
        Some((self.section.as_deref()?, self))
    }

    /// The end of the name of a backend.
    pub(super) fn guard(&self, has_password: bool) -> &str {
        &self.guards[usize::from(has_password)]
    }

    /// The sections with the users.
    pub(super) fn user_lists(&self) -> impl Iterator<Item = String> {
        self.protected().unique_by(|(_, auth)| &auth.users).map(|(_, auth)| {
            let users = auth.users.iter().filter_map(|user| user.split_once(':'));
            let lines = users.map(|(name, hash)| format!("\n    user {} password {}", quoted(name), quoted(hash))).join("");
            format!("userlist {}{lines}", self.list_name(auth))
        })
    }

    /// The rules of the section. They set `txn.realm` if a request lacks the password of a route that its path resembles.
    pub(super) fn rules(&self) -> Vec<String> {
        let is_host = |Route { host, .. }: &Route| {
            format!("{{ var(txn.{}) -m str {host} }}", if is_wildcard(host) { "wildcard" } else { "host" })
        };
        let mut lines = AMBIGUITY.lines().map(str::to_owned).collect_vec();
        // The route of the request. That asks for its own password, and is an intended exception to those of shorter paths.
        for route in self.served.iter().sorted_by_key(|route| route.path.len()) {
            let (path, is_host) = (&route.path, is_host(route));
            let is_below = format!("{{ path,concat(/) -m beg {}/ }}", path.trim_end_matches('/'));
            lines.push(format!(
                "http-request set-var-fmt(txn.route) {path} if {is_host} {is_below} {{ be_name -m sub :route- }}"
            ));
        }
        for (route, auth) in self.protected() {
            let (path, is_host, list) = (&route.path, is_host(route), self.list_name(auth));
            for resembles in
                ["ambiguous".to_owned(), format!("{{ var(txn.decoded) -m beg -i {path} }} !{{ var(txn.route) -m beg {path} }}")]
            {
                lines.push(format!(
                    "http-request set-var-fmt(txn.realm) {} if {is_host} {resembles} !{{ var(txn.realm) -m found }} !{{ http_auth({list}) }}",
                    literal(&auth.realm)
                ));
            }
        }
        lines
    }

    /// The rules of a backend whose routes have the password `own`.
    pub(super) fn ask(&self, own: Option<&BasicAuth>) -> impl Iterator<Item = String> {
        let own = own.map(|auth| {
            format!("http-request auth realm {} if !{{ http_auth({}) }}", quoted(&auth.realm), self.list_name(auth))
        });
        own.into_iter().chain(self.section.as_ref().map(|_| ASK.to_owned()))
    }

    fn digest(&self, with_users: bool) -> String {
        let guarded = self.protected().map(|(outer, auth)| {
            let within = self.routes.iter().filter(|route| route.host == outer.host && route.path.starts_with(&outer.path));
            let paths = within.map(|route| &route.path).sorted().join(" ");
            format!("{} {paths} {}", outer.host, auth.users.iter().filter(|_| with_users).join(" "))
        });
        format!("{GUARD}{}", digest_of(guarded.sorted().join(" ").as_bytes()))
    }

    fn protected(&self) -> impl Iterator<Item = (&'a Route, &'a BasicAuth)> {
        self.routes.iter().filter_map(|route| Some((*route, route.options.basic_auth.as_ref()?)))
    }

    fn list_name(&self, auth: &BasicAuth) -> String {
        format!("users::{}", digest_of(format!("{} {}", self.app, auth.users.join(" ")).as_bytes()))
    }
}

/// Whether the loaded backend `old` may have the instances of the backend `new`.
pub(super) fn may_succeed(old: &str, new: &str) -> bool {
    new.find(GUARD).is_none_or(|at| old.ends_with(&new[at..]))
}
