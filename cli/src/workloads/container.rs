//! The lines about a container and its network in `apps show` and `jobs show`.

use serde_json::Value;

/// The routed host names for which the masters know of no certificate.
#[derive(Default)]
pub(crate) struct Uncertified {
    pub(crate) hosts: Vec<String>,
    /// Whether edges have none, and so serve these names only over HTTP. Otherwise they may have a file that they have not reported.
    pub(crate) is_certain: bool,
}

/// The labels and texts for the definition of an app or a job. A text is empty if there is nothing to say.
pub(crate) fn lines(definition: &Value) -> [(&'static str, String); 4] {
    let container = &definition["container"];
    // Marathon has some members in `docker`, Chronos all in the container.
    let member = |name: &str| container["docker"].get(name).unwrap_or(&container[name]);
    let each = |name: &str, show: fn(&Value) -> String| -> Vec<String> {
        member(name).as_array().into_iter().flatten().map(show).collect()
    };

    let mut image = text(member("image")).to_owned();
    if member("privileged") == true {
        image.push_str("; privileged");
    }
    let mappings = each("portMappings", |mapping| {
        let port = |name: &str, open: &str| {
            mapping[name].as_u64().filter(|port| *port != 0).map_or(open.to_owned(), |port| port.to_string())
        };
        if mapping["hostPort"].is_null() {
            return format!("{}/{}", mapping["containerPort"], text(&mapping["protocol"]));
        }
        format!("{} to {}/{}", port("hostPort", "any port"), port("containerPort", "the same"), text(&mapping["protocol"]))
    });
    let mut network = vec![network(definition).to_owned(), mappings.join(", ")];
    let scopes: Vec<&str> = definition["reachableFrom"].as_array().into_iter().flatten().map(text).collect();
    network.extend((!scopes.is_empty()).then(|| format!("also reachable from {}", scopes.join(", "))));
    network.extend(definition["egress"].as_array().map(|entries| match entries.iter().map(text).collect::<Vec<_>>() {
        entries if entries.is_empty() => "no egress".to_owned(),
        entries => format!("egress to {}", entries.join(", ")),
    }));
    network.extend((definition["stableAddress"] == true).then(|| "one address for all instances".to_owned()));
    network.retain(|part| !part.is_empty());
    let of_node = member("volumes").as_array().into_iter().flatten().filter(|volume| volume["hostPath"].is_string());
    let volumes: Vec<String> = of_node
        .map(|volume| {
            format!("{} at {} ({})", text(&volume["hostPath"]), text(&volume["containerPath"]), text(&volume["mode"]))
        })
        .collect();
    let parameters = each("parameters", |parameter| format!("{}={}", text(&parameter["key"]), text(&parameter["value"])));
    let program = match ["system", "service", "app"].map(|name| text(&definition[name])) {
        ["", "", _] => ("Image", image),
        [system, "", _] => ("System", system.to_owned()),
        [system, service, app] => ("Service", format!("{service} of {system}{app}")),
    };
    [program, ("Network", network.join("; ")), ("Volumes", volumes.join(", ")), ("Parameters", parameters.join(" "))]
}

/// The name of the network of an app or a job, as in `network`. Empty for that of the node.
fn network(definition: &Value) -> &str {
    let container = &definition["container"];
    match (text(&definition["networks"][0]["mode"]), text(container["docker"].get("network").unwrap_or(&container["network"])))
    {
        ("container", _) | (_, "USER") => "cluster",
        ("container/bridge", _) | (_, "BRIDGE") => "bridge",
        (_, "NONE") => "none",
        _ => text(&definition["network"]),
    }
}

/// The routes of an app: `https://shop.example.org/api to port 8000`.
pub(crate) fn routes(app: &Value, uncertified: &Uncertified) -> String {
    let route = |route: &Value| {
        let lacks_certificate = route["https"] == true && uncertified.hosts.iter().any(|host| route["host"] == **host);
        let scheme = if route["https"] == true && !(lacks_certificate && uncertified.is_certain) { "https" } else { "http" };
        let note = if uncertified.is_certain { "no certificate" } else { "certificate unknown" };
        let port = match (&route["port"], &route["portIndex"]) {
            (Value::Null, Value::Null) => String::new(),
            (Value::Null, index) => format!(" to $PORT{index}"),
            (Value::String(name), _) => format!(" to port {name}"),
            (number, _) => format!(" to port {number}"),
        };
        let options = ["basicAuth", "redirects", "stripPrefix", "requestHeaders", "responseHeaders", "compress"];
        let options = options.into_iter().filter(|name| !route[*name].is_null());
        let options: Vec<&str> = options.chain(lacks_certificate.then_some(note)).collect();
        let options = if options.is_empty() { String::new() } else { format!(" ({})", options.join(", ")) };
        format!("{scheme}://{}{}{port}{options}", text(&route["host"]), text(&route["path"]))
    };
    app["routes"].as_array().into_iter().flatten().map(route).collect::<Vec<_>>().join(", ")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn containers_of_apps_and_of_jobs_are_described() {
        let volumes = json!([{ "hostPath": "/srv", "containerPath": "/data", "mode": "RO" }]);
        let docker = json!({ "image": "nginx", "privileged": true, "parameters": [{ "key": "dns", "value": "10.0.0.1" }] });
        let mappings = json!([{ "hostPort": 0, "containerPort": 80, "protocol": "tcp" }]);
        let container = json!({ "docker": docker, "portMappings": mappings, "volumes": volumes });
        let app = json!({ "container": container, "networks": [{ "mode": "container/bridge" }] });
        let texts = |definition: Value| lines(&definition).map(|(_, text)| text);
        assert_eq!(texts(app), ["nginx; privileged", "bridge; any port to 80/tcp", "/srv at /data (RO)", "dns=10.0.0.1"]);
        assert_eq!(texts(json!({ "container": { "image": "alpine", "network": "BRIDGE" } })), ["alpine", "bridge", "", ""]);
        assert_eq!(texts(json!({ "cmd": "true", "networks": [{ "mode": "host" }] })), ["", "", "", ""]);
    }

    #[test]
    fn the_cluster_network_and_routes_are_described() {
        let mappings =
            json!([{ "containerPort": 80, "protocol": "tcp" }, { "hostPort": 53, "containerPort": 0, "protocol": "udp" }]);
        let app = json!({
            "container": { "portMappings": mappings }, "networks": [{ "mode": "container" }], "reachableFrom": ["/a", "/b"],
            "routes": [{ "host": "a.org", "path": "/", "https": true, "port": 80, "basicAuth": { "users": ["a:b"] } }, { "host": "b.org", "path": "/b", "portIndex": 0 }],
        });
        assert_eq!(lines(&app)[1].1, "cluster; 80/tcp, 53 to the same/udp; also reachable from /a, /b");
        for (egress, line) in [(json!([]), "cluster; no egress"), (json!(["internet"]), "cluster; egress to internet")] {
            assert_eq!(lines(&json!({ "network": "cluster", "egress": egress }))[1].1, line);
        }
        assert_eq!(routes(&app, &Uncertified::default()), "https://a.org/ to port 80 (basicAuth), http://b.org/b to $PORT0");
        let mut uncertified = Uncertified { hosts: ["a.org", "b.org"].map(str::to_owned).into(), is_certain: false };
        assert_eq!(
            routes(&app, &uncertified),
            "https://a.org/ to port 80 (basicAuth, certificate unknown), http://b.org/b to $PORT0"
        );
        uncertified.is_certain = true;
        assert_eq!(
            routes(&app, &uncertified),
            "http://a.org/ to port 80 (basicAuth, no certificate), http://b.org/b to $PORT0"
        );
        for job in [json!({ "network": "cluster" }), json!({ "container": { "network": "USER" } })] {
            assert_eq!(lines(&job)[1].1, "cluster");
        }
    }
}
