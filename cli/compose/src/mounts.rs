//! What a service mounts: volumes, files of the project, paths of the node, `tmpfs`, configs and secrets.

use crate::app::App;
use crate::content::Content;
use crate::field::Field;
use crate::forms::clean;
use crate::input::Input;
use crate::names::{name_of, volume_for_path, within};
use crate::node_paths::{self, Fate};
use crate::variables::Variables;
use crate::volumes_from;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const SECRET_BYTES_MAX: usize = 64 << 10;

/// A secret that must be set before the apps are applied.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    /// Its value.
    pub value: Vec<u8>,
    /// Where that comes from.
    pub origin: Origin,
}

/// Where the value of a secret comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// A file, relative to the project.
    File(PathBuf),
    /// A variable.
    Variable(String),
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.origin.fmt(formatter)
    }
}

/// A volume that a service mounts. Who owns it depends on the other services.
#[derive(Debug, Clone)]
pub(crate) struct Mount<'a> {
    pub(crate) name: String,
    pub(crate) path: String,
    pub(crate) is_read_only: bool,
    pub(crate) sub_path: Option<String>,
    /// Whether each instance has its own, also in Compose.
    pub(crate) is_anonymous: bool,
    /// Whether the definition must say that the image does not fill it.
    pub(crate) omits_image: bool,
    pub(crate) at: Field<'a>,
}

/// Translates the mounts of all services, and collects their secrets.
pub(crate) struct Mounts<'a> {
    project: Field<'a>,
    pub(crate) group: &'a str,
    input: &'a Input,
    variables: &'a Variables,
    /// The directory of the project, as an absolute path.
    directory: PathBuf,
    /// The paths of the project that a service binds without `read_only`, by their absolute forms.
    written: BTreeMap<PathBuf, PathBuf>,
    /// What the absolute paths become with `--paths-as-volumes`.
    fates: BTreeMap<PathBuf, Fate>,
    /// The directory that each volume stands for.
    pub(crate) directories: BTreeMap<String, PathBuf>,
    /// The mounted files of the current service so far.
    content: Content,
    pub(crate) volumes: BTreeMap<String, Option<PathBuf>>,
    pub(crate) missing: BTreeMap<String, String>,
    pub(crate) secrets: BTreeMap<String, Secret>,
}

impl<'a> Mounts<'a> {
    pub(crate) fn new(project: Field<'a>, group: &'a str, input: &'a Input, variables: &'a Variables) -> Self {
        let directory = std::path::absolute(input.locate(Path::new("."))).map(|path| clean(&path)).unwrap_or_default();
        let all = project.member("services").members().into_iter().flat_map(|(_, service)| service.member("volumes").items());
        let binds = all.filter(|at| at.value["type"] == "bind" && !at.member("read_only").is_true());
        let sources = binds.filter_map(|at| Some(within(&directory, Path::new(&at.member("source").word()?))));
        let written = sources.filter(|path| path.is_relative()).map(|path| (clean(&directory.join(&path)), path)).collect();
        let (directories, content, volumes, missing, secrets) = Default::default();
        let fates = node_paths::fates(&project, &directory);
        Self { project, group, input, variables, directory, written, fates, directories, content, volumes, missing, secrets }
    }

    /// How the apps get the paths of the node that they mount.
    pub(crate) fn grant<'b>(&self, apps: impl Iterator<Item = &'b Value>) -> Option<String> {
        let lines = Some(node_paths::grant(self.group, apps).join("\n")).filter(|lines| !lines.is_empty())?;
        let may_convert = !self.input.paths_as_volumes && self.fates.values().any(|fate| matches!(fate, Fate::Volume { .. }));
        let offer = "\nIf no node has data there yet, add --paths-as-volumes instead: the app's own paths then become volumes, which \
                     move and are backed up";
        Some(format!(
            "services wait for a node that grants their paths. Add this to its drover.toml, and restart droverd-agent:\n[agent.tasks]\n{lines}{}",
            if may_convert { offer } else { "" }
        ))
    }

    pub(crate) fn translate(&mut self, service: &Field<'a>, app: &mut App) -> Vec<Mount<'a>> {
        service.member("tmpfs").texts().into_iter().for_each(|tmpfs| app.parameter("tmpfs", Some(tmpfs)));
        for (kind, directory) in [("configs", ""), ("secrets", "/run/secrets")] {
            for at in service.member(kind).items() {
                if let Some(file) = self.content(&at, kind, directory) {
                    app.push("files", file);
                }
            }
        }
        self.content = Content::default();
        let mounts = volumes_from::mounts(service, &self.project);
        mounts.iter().filter_map(|(at, is_read_only)| self.mount(service, at, *is_read_only, app)).collect()
    }

    fn mount(&mut self, service: &Field<'_>, at: &Field<'a>, is_read_only: bool, app: &mut App) -> Option<Mount<'a>> {
        let Some(target) = at.member("target").word() else {
            at.refuse("must be [SOURCE:]TARGET[:ro], or have a target");
            return None;
        };
        let path = clean(&Path::new("/").join(target)).to_string_lossy().into_owned();
        let source = at.member("source").word();
        let mount = Mount {
            name: name_of(&path),
            path,
            is_read_only,
            sub_path: at.at("volume.subpath").word(),
            is_anonymous: source.is_none(),
            omits_image: at.value["type"] == "bind" || at.at("volume.nocopy").is_true(),
            at: at.clone(),
        };
        match (at.member("type").choice(&["volume", "bind", "tmpfs"]), source) {
            (Some("volume"), None) => return Some(mount),
            (Some("volume"), Some(name)) => return self.named(Mount { name, ..mount }, app),
            (Some("bind"), Some(source)) => {
                let may_be_volume = !(is_spread(service, app) && self.input.locate(Path::new(&source)).is_file());
                return self.bind(Path::new(&source), mount, app, may_be_volume);
            }
            (Some("tmpfs"), _) => {
                let size = at.at("tmpfs.size").bytes().map(|size| format!("size={size}"));
                let mode = mode(&at.at("tmpfs.mode")).map(|mode| format!("mode={mode:o}"));
                let options: Vec<String> = size.into_iter().chain(mode).chain(is_read_only.then(|| "ro".to_owned())).collect();
                app.parameter("tmpfs", Some(format!("{}:{}", mount.path, options.join(",")).trim_end_matches(':').to_owned()));
            }
            _ => at.refuse("needs a type, and bind needs a source"),
        }
        None
    }

    fn named(&mut self, mount: Mount<'a>, app: &mut App) -> Option<Mount<'a>> {
        let volume = self.project.member("volumes").member(&mount.name);
        let (options, driver) = (volume.member("driver_opts"), volume.member("driver"));
        if self.project.value["volumes"].get(&mount.name).is_none() {
            mount.at.refuse(format!("the volume {} is not declared in volumes", mount.name));
        } else if is_external(&volume) {
            volume
                .member("external")
                .refuse("the data of Docker's volume is not here: remove this, and use drover volumes import");
        } else if driver.word().is_some_and(|driver| driver != "local") {
            driver.refuse("only local is supported; mount other storage on the nodes, and name its path");
        } else if options.member("o").word().is_some_and(|flags| flags.split(',').any(|flag| flag == "bind")) {
            return self.bind(Path::new(&options.member("device").text().unwrap_or_default()), mount, app, true);
        } else if options.member("type").value == "tmpfs" {
            options.report(
                "has no effect: the volume is on the node's disk, and keeps its content; a mount of the type tmpfs does not",
            );
        } else if !options.members().is_empty() {
            options.refuse("only o: bind is supported; mount other storage on the nodes, and name its path");
        }
        Some(mount)
    }

    /// What is beside the project travels with it. Any other path is absolute.
    fn bind(&mut self, source: &Path, mount: Mount<'a>, app: &mut App, may_be_volume: bool) -> Option<Mount<'a>> {
        let source = within(&self.directory, &source.join(mount.sub_path.as_deref().unwrap_or_default()));
        let (at, text) = (&mount.at, source.to_string_lossy());
        if source.is_absolute() {
            return self.absolute(&source, mount, app);
        }
        let (place, name) = (self.input.locate(&source), name_of(&text));
        let exists = place.exists() && !place.read_dir().is_ok_and(|mut entries| entries.next().is_none());
        let is_written = !mount.is_read_only || self.written.contains_key(&clean(&self.directory.join(&source)));
        let is_volume = !exists || (is_written && may_be_volume);
        self.check_nesting(&source, at, !exists && !is_written);
        let content = self.content.with(&place);
        self.content = content.unwrap_or(self.content);
        if content.is_some() || !is_volume {
            self.check_copy(&source, at);
            let source = if source.starts_with("~") { place.to_string_lossy() } else { text.clone() };
            let mut file = App(json!({"path": mount.path, "source": source}));
            file.set("writable", is_volume.then_some(true));
            app.push("files", file.0);
        }
        if !is_volume {
            if is_written {
                at.report(
                    "its tasks can be on different nodes, so they get a copy that nothing changes; add :ro everywhere, or mount its directory",
                );
            }
            return None;
        }
        match content {
            _ if !place.exists() && at.at("bind.create_host_path").boolean() == Some(false) => {
                at.refuse(format!("{text} does not exist"));
            }
            _ if !exists => at.report(format!("{text} is empty or missing, and becomes the volume {name} on the node")),
            _ if mount.is_read_only => {}
            None => {
                at.report(format!("{text} is only imported if the volume {name} is new; otherwise no change here reaches it"))
            }
            Some(_) => at.report(format!(
                "{text} becomes the volume {name}, which keeps the service on one node. Changed files reach it with each \
                 apply; add :ro if tasks only read it"
            )),
        }
        let sub_path = self.claim(&name, &source, at);
        if exists && content.is_none_or(|content| content.is_incomplete) {
            self.volumes.insert(name.clone(), Some(place));
        }
        // A volume with files gets none of the image.
        Some(Mount { name, sub_path, omits_image: mount.omits_image && content.is_none(), ..mount })
    }

    fn absolute(&mut self, source: &Path, mount: Mount<'a>, app: &mut App) -> Option<Mount<'a>> {
        let (at, text) = (&mount.at, source.to_string_lossy());
        match self.fates.get(source).filter(|_| self.input.paths_as_volumes).cloned() {
            Some(Fate::Volume { root, has_parts }) => {
                let name = volume_for_path(&root.to_string_lossy());
                let file = self.claim(&name, &root, at);
                let exists = root.exists() && !root.read_dir().is_ok_and(|mut entries| entries.next().is_none());
                let start = if exists { "with what this machine has there" } else { "empty" };
                at.report(format!("{} becomes the volume {name}, which starts {start} if it is new", root.display()));
                let part = source.strip_prefix(&root).ok().map(|part| part.to_string_lossy().into_owned());
                if has_parts {
                    self.missing.remove(&name);
                }
                self.volumes.insert(name.clone(), exists.then_some(root));
                return Some(Mount { name, sub_path: part.filter(|part| !part.is_empty()).or(file), ..mount });
            }
            Some(Fate::Read) if let Some(content) = self.content.with(source) => {
                self.content = content;
                self.check_copy(source, at);
                app.push("files", json!({"path": mount.path, "source": text}));
            }
            Some(Fate::Read) => {
                path_of_node(&text, &mount, app, Some("no service writes it, and this machine has no small files there"));
            }
            Some(Fate::Stays(why)) => path_of_node(&text, &mount, app, Some(why)),
            None => path_of_node(&text, &mount, app, None),
        }
        None
    }

    /// Notes that a volume stands for a path. Returns the name of the file, if the path is one.
    fn claim(&mut self, name: &str, source: &Path, at: &Field<'_>) -> Option<String> {
        let first = self.directories.entry(name.to_owned()).or_insert(source.to_owned());
        if first != source {
            let (source, first) = (source.display(), first.display());
            at.refuse(format!("{source} and {first} would be the same volume, {name}; use a named volume for one"));
        }
        let place = self.input.locate(source);
        let file = place.file_name()?.to_string_lossy().into_owned();
        self.missing.extend((!place.exists()).then(|| (name.to_owned(), file.clone())));
        place.is_file().then_some(file)
    }

    /// Each written directory is a volume of its own, so a directory above or below it lacks its data.
    fn check_nesting(&self, source: &Path, at: &Field<'_>, stays_empty: bool) {
        let own = clean(&self.directory.join(source));
        let above = own.ancestors().filter_map(|path| self.written.get_key_value(path));
        let below = self.written.range(own.clone()..).take_while(|(other, _)| other.starts_with(&own));
        let mut nested = above.chain(below).filter(|(other, _)| **other != own && !other.is_file());
        let Some((_, other)) = nested.next().filter(|_| !own.is_file()) else { return };
        let message =
            format!("lacks what is written to {}, which is another volume; mount exactly that directory", other.display());
        if stays_empty { at.refuse(message) } else { at.report(message) }
    }

    /// Files are not encrypted, and whoever may change the app reads them.
    fn check_copy(&self, source: &Path, at: &Field<'_>) {
        let place = clean(&self.directory.join(source));
        for (name, secret) in self.project.member("secrets").members() {
            if secret.member("file").word().is_some_and(|file| clean(&self.directory.join(file)).starts_with(&place)) {
                at.refuse(format!(
                    "would copy the file of the secret {name} to the masters without encryption; move that file"
                ));
            }
        }
        let is_outside = source.is_absolute() || source.starts_with("..") || source.starts_with("~");
        if is_outside || place.ends_with(".env") || place.join(".env").exists() {
            let what = if is_outside { "is outside the project" } else { "has a .env" };
            at.report(format!(
                "{} {what}, and is copied to the masters without encryption; use secrets for keys",
                source.display()
            ));
        }
    }

    /// The entry of `files` for a config or a secret.
    fn content(&mut self, at: &Field<'_>, kind: &str, directory: &str) -> Option<Value> {
        let name = at.member("source").text().unwrap_or_default();
        if self.project.value[kind].get(&name).is_none() {
            at.refuse(format!("{name:?} is not declared in {kind}"));
            return None;
        }
        let declared = self.project.member(kind).member(&name);
        let target = at.member("target").word().unwrap_or(name.clone());
        let path = if target.starts_with('/') { target } else { format!("{directory}/{target}") };
        // As in Compose everybody may read it, because many images change their user.
        let mut file = App(json!({"path": path, "mode": format!("{:04o}", mode(&at.member("mode")).unwrap_or(0o444))}));
        let (source, variable) = (declared.member("file").word(), declared.member("environment").word());
        let of_variable = |name: &String| {
            let value = self.variables.get(name).cloned();
            value.is_none().then(|| declared.member("environment").refuse(format!("${name} is not set")));
            value
        };
        match (kind, source, variable) {
            _ if is_external(&declared) => {
                let name = declared.member("name").word().or(declared.at("external.name").word()).unwrap_or(name);
                file.set("secret", if name.starts_with('/') { name } else { format!("{}/{name}", self.group) });
            }
            ("configs", Some(source), None) => {
                file.set("source", source);
                // A file keeps its executable bit, as in a bind mount.
                (!at.member("mode").is_set()).then(|| file.remove("mode"));
            }
            ("configs", None, variable) if variable.is_some() != declared.member("content").is_set() => {
                let text = variable.as_ref().map_or_else(|| declared.member("content").text(), of_variable)?;
                at.findings.spend(&at.path, text.len()).then(|| file.set("text", text))?;
            }
            ("secrets", source, variable) if source.is_some() != variable.is_some() => {
                let name = format!("{}/{name}", self.group);
                if !self.secrets.contains_key(&name) {
                    let secret = match variable {
                        Some(name) => Secret { value: of_variable(&name)?.into_bytes(), origin: Origin::Variable(name) },
                        None => self.read_secret(&declared.member("file"), source?.into())?,
                    };
                    if secret.value.is_empty() || secret.value.len() > SECRET_BYTES_MAX {
                        declared.refuse("a secret has 1 byte to 64 KiB");
                    }
                    at.findings.spend(&at.path, secret.value.len()).then(|| self.secrets.insert(name.clone(), secret))?;
                }
                file.set("secret", name);
            }
            _ => declared.refuse("needs exactly one of file, environment, external and, for a config, content"),
        }
        Some(file.0)
    }

    fn read_secret(&self, at: &Field<'_>, file: PathBuf) -> Option<Secret> {
        let path = self.input.locate(&file);
        let value = self.input.check_file(&path, SECRET_BYTES_MAX).and_then(|()| std::fs::read(&path));
        let value = value.map_err(|error| at.refuse(format!("{}: {error}", path.display()))).ok()?;
        Some(Secret { value, origin: Origin::File(file) })
    }
}

/// `why`: the reason that `--paths-as-volumes` makes no volume of it.
fn path_of_node(source: &str, Mount { at, path, is_read_only, .. }: &Mount<'_>, app: &mut App, why: Option<&str>) {
    let is_hidden = ["/", "/etc", "/run", "/var", "/var/run", "/var/lib"].contains(&source);
    if ["/docker.sock", "/podman.sock", "/containerd.sock"].iter().any(|name| source.ends_with(name) || path.ends_with(name)) {
        at.refuse("drover's nodes have no Docker daemon for the service to talk to");
    } else if ["/etc/localtime", "/etc/timezone"].contains(&source) {
        at.report("has no effect: the time zone does not depend on the node; set TZ in environment");
    } else if is_hidden && app.0["container"]["docker"]["privileged"].is_null() {
        at.refuse("contains drover's own directories, so only a privileged service can mount it");
    } else {
        let (mode, grant) = if *is_read_only { ("RO", "volumes") } else { ("RW", "writable_volumes") };
        let why = why.map(|why| format!("; it is no volume, because {why}")).unwrap_or_default();
        at.report(format!(
            "{source} is a path of the node, so only nodes that list it in [agent.tasks] {grant} run the service{why}"
        ));
        app.push("container.volumes", json!({"containerPath": path, "hostPath": source, "mode": mode}));
    }
}

/// Whether the service has several tasks at a time, at least during an update.
fn is_spread(service: &Field<'_>, app: &App) -> bool {
    let overlaps = service.at("deploy.update_config.order").value == "start-first" || service.at("x-drover.rollout").is_set();
    overlaps || app.0["everyNode"] == true || app.0["instances"].as_u64() > Some(1)
}

fn is_external(declared: &Field<'_>) -> bool {
    declared.member("external").value.is_object() || declared.member("external").is_true()
}

/// A number is what YAML has made of `0440`, and a text is octal.
fn mode(at: &Field<'_>) -> Option<u32> {
    let radix = if at.value.is_string() { 8 } else { 10 };
    at.parsed("a mode such as 0440", |text| u32::from_str_radix(text.trim_start_matches("0o"), radix).ok())
}
