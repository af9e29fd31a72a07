//! Translates the containers of a pod, with their endpoints, checks and volumes, to the program of an app and its sidecars.

use super::origins::{Origins, Part};
use crate::read::JsonField;
use crate::template::resources::MEBIBYTES_MAX;
use crate::v2::error::ValidationErrors;
use crate::v2::persistent;
use drover_core::model::apps::sidecar::ENTRIES_MAX;
use drover_core::model::tasks::image::SANDBOX;
use drover_core::model::tasks::task::KILL_GRACE_DEFAULT;
use itertools::Itertools;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Most endpoints, mounts and artifacts of a container, and most volumes and constraints of a pod.
const LIST_MAX: usize = 128;

/// The times and counts of a health check, with Marathon's defaults.
const CHECK_NUMBERS: [(&str, u32); 5] = [
    ("gracePeriodSeconds", 300),
    ("intervalSeconds", 60),
    ("timeoutSeconds", 20),
    ("maxConsecutiveFailures", 3),
    ("delaySeconds", 15),
];

/// Adds the containers of `pod` to `app`. Returns what the app keeps of them.
pub(super) fn translate(pod: &JsonField<'_>, app: &mut Part, origins: &mut Origins, errors: &mut ValidationErrors) -> Value {
    let list = pod.get("containers").filter(|list| !list.is_blank());
    if list.is_none() {
        errors.push("/containers", "must have at least one container");
    }
    let mut containers = list.and_then(|list| list.list_up_to(ENTRIES_MAX + 1, errors)).unwrap_or_default();
    containers.retain(|container| container.is_object(errors));
    reject_linux_info(pod, errors);
    if let Some(shared) = pod.get("legacySharedCgroups").filter(|shared| !shared.is_blank()) {
        shared.tolerate(errors, "has no effect: each container has limits of its own");
    }
    // No executor runs, so they are only returned.
    for amount in
        object(pod, "executorResources", errors).iter().flat_map(|it| ["cpus", "mem", "disk"].map(|name| it.get(name)))
    {
        amount.and_then(|amount| amount.scaled(errors, 1.0, 0.0..=MEBIBYTES_MAX));
    }
    let volumes = read_volumes(pod, errors);
    let is_on_host = pod.value["networks"][0].is_null()
        || pod.value["networks"][0]["mode"].as_str().is_some_and(|mode| mode.eq_ignore_ascii_case("host"));
    let user = pod.get("user").filter(|user| user.text(errors).is_some_and(|user| !user.is_empty()));
    let environment = pod.get("environment").and_then(|environment| environment.entries(errors)).unwrap_or_default();
    let mut translation = Translation { app, origins, errors, volumes, is_on_host, user, environment, endpoints: Vec::new() };
    translation.add_all(&containers);
    let mut written = json!({ "containers": containers.iter().map(as_written).collect::<Value>() });
    for name in ["user", "environment", "volumes", "executorResources"] {
        if let Some(value) = pod.get(name).filter(|value| !value.is_blank()).map(|value| value.known())
            && value.as_object().is_none_or(|members| !members.is_empty())
        {
            written[name] = value;
        }
    }
    written
}

/// A member that must be an object.
pub(super) fn object<'a>(at: &JsonField<'a>, name: &'static str, errors: &mut ValidationErrors) -> Option<JsonField<'a>> {
    at.get(name).filter(|value| value.is_object(errors))
}

/// The items of a member that must be a list of objects.
pub(super) fn items<'a>(at: &JsonField<'a>, name: &'static str, errors: &mut ValidationErrors) -> Vec<JsonField<'a>> {
    let mut items = at.get(name).and_then(|list| list.list_up_to(LIST_MAX, errors)).unwrap_or_default();
    items.retain(|item| item.is_object(errors));
    items
}

struct Translation<'a, 'b> {
    app: &'b mut Part,
    origins: &'b mut Origins,
    errors: &'b mut ValidationErrors,
    volumes: BTreeMap<&'a str, Volume<'a>>,
    is_on_host: bool,
    user: Option<JsonField<'a>>,
    environment: Vec<(&'a str, JsonField<'a>)>,
    /// Those of all containers so far, in the order of the app's ports.
    endpoints: Vec<JsonField<'a>>,
}

struct Volume<'a> {
    at: JsonField<'a>,
    source: Source<'a>,
    /// The paths at which containers mount it.
    mounted_at: Vec<&'a str>,
}

enum Source<'a> {
    Ephemeral,
    Host(JsonField<'a>),
    Secret(JsonField<'a>),
    /// With its size in MiB.
    Persistent(u64),
}

impl<'a> Translation<'a, '_> {
    fn add_all(&mut self, containers: &[JsonField<'a>]) {
        // Commands of checks only run in the app's program. An instance stops with that, so a server is the next best choice.
        let has = |pointer| containers.iter().position(|it| it.value.pointer(pointer).is_some_and(|value| !value.is_null()));
        let position = has("/healthCheck/exec").or_else(|| has("/endpoints/0")).unwrap_or(0);
        let Some(main) = containers.get(position) else {
            // Any program, so that there is no second error.
            return self.app.value["cmd"] = "true".into();
        };
        let ports = self.ports();
        *self.app.member(ports) = json!([]);
        self.app.value["container"]["type"] = "MESOS".into();
        let (mut names, mut disk) = (BTreeSet::new(), 0.0);
        for (index, container) in containers.iter().enumerate() {
            let name = read_name(container, self.errors);
            if !name.is_empty() && !names.insert(name.to_ascii_lowercase()) {
                self.errors.push(&format!("{}/name", container.path), "must not be that of another container");
            }
            let mut part = match index == position {
                true => Part { path: String::new(), value: self.app.value.take() },
                false => self.new_sidecar(container, main, index - usize::from(index > position)),
            };
            self.add_program(container, &mut part);
            self.add_environment(container, name, &mut part);
            disk += self.add_resources(container, &mut part);
            let secrets = self.add_mounts(container, &mut part);
            match index == position {
                true => self.app.value = part.value,
                false => self.origins.append(self.app, "sidecars", part.value, &container.path, &[]),
            }
            for (item, origin) in secrets {
                self.origins.append(self.app, "container/volumes", item, &origin, &[("containerPath", "/mountPath")]);
            }
            let first_port = self.endpoints.len();
            self.add_endpoints(container);
            self.add_check(container, first_port, main);
        }
        self.app.value["disk"] = disk.into();
        for (member, origin) in [(ports, "/containers"), ("healthChecks", "/containers"), ("disk", "/containers")] {
            self.origins.add(self.app, member, origin);
        }
        self.origins.add(self.app, "container/volumes", "/volumes");
        self.origins.add(self.app, "files", "/volumes");
        self.check_host_ports();
        self.complete_volumes(main, containers);
    }

    /// A sidecar that takes nothing from the app's program.
    fn new_sidecar(&mut self, container: &JsonField<'a>, main: &JsonField<'a>, index: usize) -> Part {
        let mut part = Part::new(format!("/sidecars({index})"));
        // `read_name` checks the real one.
        let name = container.value["name"].as_str().unwrap_or_default();
        part.value = json!({ "name": name.to_ascii_lowercase(), "inheritEnv": false, "mayFinish": true, "volumes": [] });
        if name.is_empty() {
            part.value["name"] = index.to_string().into();
        }
        if !main.value["lifecycle"]["killGracePeriodSeconds"].is_null() {
            part.value["taskKillGracePeriodSeconds"] = (KILL_GRACE_DEFAULT.0 / 1000).into();
        }
        let has_user = |at: &JsonField<'_>| at.get("user").is_some_and(|user| !user.is_blank());
        if !has_image(container) {
            part.value["image"] = "".into();
            if !has_image(main) && has_user(main) && !has_user(container) && self.user.is_none() {
                let why = format!("must be given, or the container would run with the user of {}", main.path);
                self.errors.push(&format!("{}/user", container.path), why);
            }
        }
        part
    }

    fn add_program(&mut self, container: &JsonField<'a>, part: &mut Part) {
        let Self { origins, errors, .. } = self;
        reject_linux_info(container, errors);
        if let Some(check) = container.get("check").filter(|check| !check.is_blank()) {
            check.tolerate(errors, "is not run: use 'healthCheck'");
        }
        match container.get("tty").filter(|tty| tty.boolean(errors) == Some(true)) {
            Some(tty) if !part.path.is_empty() || !has_image(container) => {
                tty.tolerate(errors, "has no effect: only the pod's main container gets a terminal, if it has an image");
            }
            tty => origins.copy(part, "tty", tty),
        }
        container.get("labels").and_then(|labels| labels.texts(errors));
        origins.copy(part, "user", container.get("user").filter(|user| !user.is_blank()).or(self.user.clone()));
        let grace = object(container, "lifecycle", errors).and_then(|lifecycle| lifecycle.get("killGracePeriodSeconds"));
        origins.copy(part, "taskKillGracePeriodSeconds", grace);
        origins.add(part, "fetch", &format!("{}/artifacts", container.path));
        for artifact in items(container, "artifacts", errors) {
            ["uri", "extract", "executable", "cache", "destPath", "sha256"]
                .into_iter()
                .for_each(|name| drop(artifact.get(name)));
            origins.append(part, "fetch", artifact.known(), &artifact.path, &[]);
        }
        if let Some(image) = container.get("image").filter(|_| has_image(container)) {
            if let Some(kind) = image.get("kind").filter(|kind| !is_word(kind, "DOCKER")) {
                kind.error(errors, "must be DOCKER");
            }
            image.get("labels").and_then(|labels| labels.texts(errors));
            origins.add(part, "container", &image.path);
            *part.member("container/type") = "MESOS".into();
            *part.member("container/docker") = json!({});
            origins.add(part, "container/docker/image", &format!("{}/id", image.path));
            origins.copy(part, "container/docker/image", image.get("id"));
            origins.copy(part, "container/docker/forcePullImage", image.get("forcePull"));
            origins.copy(part, "container/docker/pullConfig", image.get("pullConfig").inspect(|it| drop(it.get("secret"))));
        } else {
            object(container, "image", errors);
        }
        let exec = object(container, "exec", errors);
        let overrides = exec.as_ref().and_then(|exec| exec.get("overrideEntrypoint")?.boolean(errors));
        match exec.and_then(|exec| read_command(&exec, errors)) {
            Some(Command::Shell(line)) => origins.copy(part, "cmd", Some(line)),
            Some(Command::Argv(words)) => {
                origins.copy(part, "args", Some(words.clone()));
                if let Some([program, arguments @ ..]) = words.value.as_array().map(Vec::as_slice)
                    && overrides == Some(true)
                    && has_image(container)
                {
                    part.value["args"] = arguments.into();
                    let parameter = json!({ "key": "entrypoint", "value": program });
                    origins.append(
                        part,
                        "container/docker/parameters",
                        parameter,
                        &format!("{}(0)", words.path),
                        &[("value", "")],
                    );
                }
            }
            None if has_image(container) => {}
            None => {
                if container.get("exec").is_none() {
                    container.error(errors, "must have 'exec' or an 'image'");
                }
                // Any program, so that there is no second error.
                part.value["cmd"] = "true".into();
            }
        }
    }

    /// Marathon's variables, then those of the pod, then its own.
    fn add_environment(&mut self, container: &JsonField<'a>, name: &str, part: &mut Part) {
        part.value["env"] = json!({ "MARATHON_CONTAINER_ID": name });
        for (member, variable) in [("cpus", "CPUS"), ("mem", "MEM"), ("disk", "DISK"), ("gpus", "GPUS")] {
            let amount = amount(container, member);
            let text = if member == "gpus" { amount.to_string() } else { format!("{amount:?}") };
            part.value["env"][format!("MARATHON_CONTAINER_RESOURCE_{variable}")] = text.into();
        }
        self.origins.add(part, "env", &format!("{}/environment", container.path));
        let own = container.get("environment").and_then(|environment| environment.entries(self.errors)).unwrap_or_default();
        for (variable, value) in self.environment.iter().chain(&own) {
            part.value["env"][*variable] = value.value.clone();
            self.origins.add(part, &format!("env/{variable}"), &value.path);
        }
    }

    /// Returns its disk, which an app has for all its programs.
    fn add_resources(&mut self, container: &JsonField<'a>, part: &mut Part) -> f64 {
        let limits = container.get("resourceLimits").filter(|limits| !limits.is_blank());
        let limits = limits.inspect(|limits| drop((limits.get("cpus"), limits.get("mem"))));
        self.origins.copy(part, "resourceLimits", limits);
        (part.value["cpus"], part.value["mem"]) = (amount(container, "cpus").into(), amount(container, "mem").into());
        let Some(resources) = object(container, "resources", self.errors) else { return 0.0 };
        self.origins.copy(part, "cpus", resources.get("cpus"));
        self.origins.copy(part, "mem", resources.get("mem"));
        match resources.get("gpus").filter(|gpus| !gpus.is_blank()) {
            Some(gpus) if !part.path.is_empty() => gpus.error(self.errors, format!("must be 0: {ONLY_MAIN}")),
            gpus => self.origins.copy(part, "gpus", gpus),
        }
        let disk = resources.get("disk").and_then(|disk| disk.scaled(self.errors, 1.0, 0.0..=MEBIBYTES_MAX));
        disk.map_or(0.0, |_| amount(container, "disk"))
    }

    /// Returns the entries for its secrets, which belong to the app, with their origins.
    fn add_mounts(&mut self, container: &JsonField<'a>, part: &mut Part) -> Vec<(Value, String)> {
        let Self { origins, errors, volumes, .. } = self;
        let mut secrets = Vec::new();
        for list in ["volumes", "scratch", "container/volumes"] {
            origins.add(part, list, &format!("{}/volumeMounts", container.path));
        }
        for mount in items(container, "volumeMounts", errors) {
            let [name, written] = ["name", "mountPath"].map(|member| mount.required_text(member, errors));
            let is_read_only = mount.get("readOnly").and_then(|value| value.boolean(errors)).unwrap_or(false);
            let Some(volume) = volumes.get_mut(name) else {
                if !name.is_empty() {
                    errors.push(&format!("{}/name", mount.path), "must be that of an entry of the pod's 'volumes'");
                }
                continue;
            };
            let path = written.trim_start_matches("./");
            let is_first = !volume.mounted_at.contains(&path);
            volume.mounted_at.push(path);
            let mut item = json!({ "name": name, "path": in_sandbox(container, path), "readOnly": is_read_only });
            match &volume.source {
                _ if written.is_empty() => {}
                Source::Ephemeral => origins.append(part, "scratch", item, &mount.path, &[("path", "/mountPath")]),
                Source::Persistent(size) => {
                    if part.path.is_empty() {
                        item["size"] = (*size).into();
                    }
                    origins.append(part, "volumes", item, &mount.path, &[("path", "/mountPath")]);
                }
                Source::Host(host) => {
                    *part.member("container/type") = "MESOS".into();
                    let mode = if is_read_only { "RO" } else { "RW" };
                    let item = json!({ "containerPath": path, "hostPath": host.value, "mode": mode });
                    let index = part.member("container/volumes").as_array().map_or(0, Vec::len);
                    origins.append(part, "container/volumes", item, &mount.path, &[("containerPath", "/mountPath")]);
                    origins.add(part, &format!("container/volumes({index})/hostPath"), &host.path);
                }
                Source::Secret(secret) if is_first => {
                    secrets.push((json!({ "containerPath": path, "secret": secret.value }), mount.path.clone()));
                }
                Source::Secret(_) => {}
            }
        }
        secrets
    }

    fn complete_volumes(&mut self, main: &JsonField<'a>, containers: &[JsonField<'a>]) {
        let has_one_user = !containers.iter().any(|it| has_image(it) || it.get("user").is_some());
        for (name, Volume { at, source, mounted_at }) in &self.volumes {
            let has_it = |app: &Part| app.value["volumes"].as_array().into_iter().flatten().any(|item| item["name"] == *name);
            match source {
                _ if mounted_at.is_empty() => at.error(self.errors, "must be mounted by at least one container"),
                // Sidecars can only mount what the app's program has. If that only reads it, it belongs to the sidecar. With one user
                // this is not needed, and a node without root has no read-only mounts.
                Source::Persistent(size) if !has_it(self.app) => {
                    let path = in_sandbox(main, &format!("volume-{name}"));
                    let item = json!({ "name": name, "path": path, "size": size, "readOnly": !has_one_user });
                    self.origins.append(self.app, "volumes", item, &at.path, &[("path", "/name")]);
                }
                Source::Secret(_)
                    if mounted_at.len() < containers.len() || mounted_at.iter().any(|path| *path != mounted_at[0]) =>
                {
                    at.tolerate(
                        self.errors,
                        "is not limited to its mounts: all containers of a pod get the files of its secrets",
                    );
                }
                _ => {}
            }
        }
    }

    /// The list of the app that has the endpoints.
    fn ports(&self) -> &'static str {
        if self.is_on_host { "portDefinitions" } else { "container/portMappings" }
    }

    fn add_endpoints(&mut self, container: &JsonField<'a>) {
        for endpoint in items(container, "endpoints", self.errors) {
            let name = endpoint.required_text("name", self.errors);
            // Marathon accepts any word, such as http, and passes it on to service discovery.
            let words = endpoint.get("protocol").and_then(|words| words.words(self.errors)).unwrap_or_default();
            let udp = words.iter().filter(|word| word.eq_ignore_ascii_case("udp")).count();
            let protocol = match udp {
                0 => "tcp",
                _ if udp == words.len() => "udp",
                _ => "udp,tcp",
            };
            endpoint.get("networkNames").and_then(|names| names.words(self.errors));
            let [labels, host, own] = ["labels", "hostPort", "containerPort"].map(|name| endpoint.get(name).map(|at| at.value));
            let mut item =
                json!({ "name": Some(name).filter(|name| !name.is_empty()), "protocol": protocol, "labels": labels });
            if self.is_on_host {
                item["port"] = json!(host);
                if own.is_some_and(|own| *own != 0 && Some(own) != host) {
                    let why = "must be left out in the host network, where a container listens on its hostPort";
                    self.errors.push(&format!("{}/containerPort", endpoint.path), why);
                }
            } else {
                (item["hostPort"], item["containerPort"]) = (json!(host), json!(own));
            }
            let ports = self.ports();
            self.origins.append(self.app, ports, item, &endpoint.path, &[("port", "/hostPort")]);
            self.endpoints.push(endpoint);
        }
    }

    /// In the host network, an app has `requirePorts` for all its ports.
    fn check_host_ports(&mut self) {
        let is_fixed = |endpoint: &JsonField<'_>| endpoint.get("hostPort").is_some_and(|port| !port.is_blank());
        if !self.is_on_host || !self.endpoints.iter().any(is_fixed) {
            return;
        }
        self.app.value["requirePorts"] = true.into();
        for endpoint in self.endpoints.iter().filter(|endpoint| !is_fixed(endpoint)) {
            let why = "must not be 0: in the host network, either all endpoints of a pod have a fixed hostPort, or none";
            self.errors.push(&format!("{}/hostPort", endpoint.path), why);
        }
    }

    /// `first_port`: the index of its first endpoint among the ports of the app.
    fn add_check(&mut self, container: &JsonField<'a>, first_port: usize, main: &JsonField<'a>) {
        let Some(check) = object(container, "healthCheck", self.errors) else { return };
        let mut item = json!({});
        for (name, _) in CHECK_NUMBERS {
            item[name] = json!(check.get(name).map(|number| number.value));
        }
        let errors = &mut *self.errors;
        let target = match ["http", "tcp", "exec"].map(|name| object(&check, name, errors)) {
            [Some(http), None, None] => {
                let scheme = http.get("scheme").filter(|scheme| !is_word(scheme, "HTTP"));
                if let Some(other) = scheme.as_ref().filter(|scheme| !is_word(scheme, "HTTPS")) {
                    other.error(errors, "must be HTTP or HTTPS");
                }
                item["protocol"] = if scheme.is_some() { "HTTPS" } else { "HTTP" }.into();
                item["path"] = json!(http.get("path").map(|path| path.value));
                Some(http)
            }
            [None, Some(tcp), None] => {
                item["protocol"] = "TCP".into();
                Some(tcp)
            }
            [None, None, Some(exec)] if container.path != main.path => {
                return exec.error(
                    errors,
                    format!("must be replaced by 'http' or 'tcp': only one container, {}, can have it", main.path),
                );
            }
            [None, None, Some(exec)] => {
                let quoted = |word: &String| format!("'{}'", word.replace('\'', r"'\''"));
                item["protocol"] = "COMMAND".into();
                item["command"]["value"] = match read_command(&exec, errors) {
                    Some(Command::Shell(line)) => line.value.clone(),
                    Some(Command::Argv(words)) => {
                        words.words(errors).iter().flatten().map(quoted).collect_vec().join(" ").into()
                    }
                    None => return,
                };
                None
            }
            _ => return check.error(errors, "must have exactly one of 'http', 'tcp' and 'exec'"),
        };
        if let Some(target) = target {
            let name = target.required_text("endpoint", errors);
            let Some(index) = self.endpoints[first_port..].iter().position(|endpoint| endpoint.value["name"] == name) else {
                if !name.is_empty() {
                    errors.push(&format!("{}/endpoint", target.path), "must be the name of an endpoint of this container");
                }
                return;
            };
            item["portIndex"] = (first_port + index).into();
        }
        let members = [("path", "/http/path"), ("command/value", "/exec/command"), ("portIndex", "")];
        self.origins.append(self.app, "healthChecks", item, &check.path, &members);
    }
}

const ONLY_MAIN: &str = "only the pod's main container gets GPUs, which is the one with a command as its health check, or else the \
                         first with endpoints, or else the first";

enum Command<'a> {
    Shell(JsonField<'a>),
    Argv(JsonField<'a>),
}

/// Reads `command` of `at`.
fn read_command<'a>(at: &JsonField<'a>, errors: &mut ValidationErrors) -> Option<Command<'a>> {
    let command = at.get("command");
    match ["shell", "argv"].map(|name| command.as_ref()?.get(name).filter(|value| !value.is_blank())) {
        [Some(line), None] => Some(Command::Shell(line)),
        [None, Some(words)] => Some(Command::Argv(words)),
        _ => {
            errors.push(&format!("{}/command", at.path), "must have either 'shell' or 'argv'");
            None
        }
    }
}

fn read_volumes<'a>(pod: &JsonField<'a>, errors: &mut ValidationErrors) -> BTreeMap<&'a str, Volume<'a>> {
    let mut volumes = BTreeMap::new();
    for at in items(pod, "volumes", errors) {
        let name = at.required_text("name", errors);
        if let Some(external) = at.get("external").filter(|external| !external.is_blank()) {
            external.error(errors, "is not supported: use 'persistent', or a path of the node in 'host'");
        }
        let source = match ["host", "secret", "persistent"].map(|name| at.get(name).filter(|value| !value.is_empty_text())) {
            [None, None, None] => Source::Ephemeral,
            [Some(host), None, None] => Source::Host(host),
            [None, Some(secret), None] => Source::Secret(secret),
            [None, None, Some(options)] => {
                Source::Persistent(persistent::read_options(&options, errors).map_or(1, |it| it >> 20))
            }
            _ => {
                at.error(errors, "must have at most one of 'host', 'secret' and 'persistent'");
                Source::Ephemeral
            }
        };
        let path = format!("{}/name", at.path);
        if !name.is_empty() && volumes.insert(name, Volume { at, source, mounted_at: Vec::new() }).is_some() {
            errors.push(&path, "must not be that of another volume");
        }
    }
    volumes
}

/// The rule is that of sidecars, which get the name in lower case.
fn read_name<'a>(container: &JsonField<'a>, errors: &mut ValidationErrors) -> &'a str {
    let name = container.required_text("name", errors);
    if name.len() > 63 || name.starts_with('-') || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        errors.push(&format!("{}/name", container.path), "must be at most 63 letters, digits and '-', and not begin with '-'");
        return "";
    }
    name
}

fn reject_linux_info(at: &JsonField<'_>, errors: &mut ValidationErrors) {
    if let Some(info) = at.get("linuxInfo").filter(|info| !info.is_blank()) {
        info.error(errors, "is not supported: define an app with 'sidecars', whose containers take docker.parameters");
    }
}

/// Marathon reads the values of its enumerations in either case.
fn is_word(at: &JsonField<'_>, word: &str) -> bool {
    at.value.as_str().is_some_and(|text| text.eq_ignore_ascii_case(word))
}

fn has_image(container: &JsonField<'_>) -> bool {
    container.value["image"].is_object()
}

/// One of its resources, or Marathon's default.
fn amount(container: &JsonField<'_>, name: &str) -> f64 {
    container.value["resources"][name].as_f64().unwrap_or(match name {
        "cpus" => 1.0,
        "mem" => 128.0,
        _ => 0.0,
    })
}

/// In an image, a volume needs an absolute path.
fn in_sandbox(container: &JsonField<'_>, path: &str) -> String {
    if has_image(container) && !path.starts_with('/') { format!("{SANDBOX}/{path}") } else { path.to_owned() }
}

/// A container that has been read, with the defaults that Marathon returns.
fn as_written(container: &JsonField<'_>) -> Value {
    let mut written = container.known();
    if let Some(members) = written.as_object_mut() {
        members.retain(|name, _| name != "linuxInfo" && name != "check");
    }
    let defaults =
        [("resources", &[("cpus", 1), ("mem", 128), ("disk", 0), ("gpus", 0)][..]), ("healthCheck", &CHECK_NUMBERS[..])];
    if written["resources"].is_null() {
        written["resources"] = json!({});
    }
    for (name, defaults) in defaults {
        if let Some(Value::Object(members)) = written.get_mut(name) {
            defaults.iter().for_each(|(name, default)| _ = members.entry(*name).or_insert((*default).into()));
        }
    }
    written
}
