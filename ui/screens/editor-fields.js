// @ts-check
// The most common fields of an app, some of which a job has too. Each converts a part of the definition to text and back. Parts that a field does not know are kept.

import { count, number, period } from "../lib/format.js";
import { downloadsOf, hasImage, networkOf, secretOf } from "../lib/definition.js";

/** @typedef {import("../lib/definition.js").Definition} Definition */

/**
 * @typedef {{
 *   id: string, member: string, label: string, unit?: string, rows?: number, isCode?: boolean, choices?: Record<string, string>,
 *   show: (app: Definition) => string,
 *   read: (text: string, app: Definition) => Definition,
 *   fits?: (app: Definition) => boolean,
 *   hint?: (app: Definition, use: { cpus: string, mem: string } | null) => string,
 * }} Field  member: the member of the definition, to find its errors; read: the app with the input, or throws an error message;
 *   choices: the possible values with their texts, the default first;
 *   fits: whether text can represent the current value; hint: the text below the field, which can use the resource usage of the instances
 */

/** The app with a changed member. Without a value the member is removed, so that its default applies. @param {Definition} app @param {string} member @param {any} value */
function set(app, member, value) {
  const changed = { ...app, [member]: value };
  if (value === undefined) delete changed[member];
  return changed;
}

/** Splits a text at commas and spaces. @param {string} text */
const parts = (text) => text.split(/[\s,]+/).filter(Boolean);

/** @param {string} text @param {string} example @param {number} [max] */
function amount(text, example, max = Infinity) {
  const value = Number(text.trim());
  if (!/^\d*\.?\d+$|^\d+\.$/.test(text.trim())) throw `must be a number, such as ${example}`;
  if (value > max) throw `must be at most ${max}`;
  return value;
}

/** A field for a number. @param {string} member @param {string} label @param {string} example @param {Partial<Field>} [more] @returns {Field} */
const numeric = (member, label, example, more) => ({
  id: member, member, label, ...more,
  show: (app) => String(app[member] ?? ""),
  read: (text, app) => set(app, member, text.trim() ? amount(text, example) : undefined),
});

/** A field for a share in `upgradeStrategy`, in per cent. @param {string} part @param {string} label @param {(instances: number, share: number) => string} hint @returns {Field} */
const share = (part, label, hint) => ({
  id: part, member: "upgradeStrategy", label, unit: "%",
  show: (app) => String(Math.round(1000 * (app.upgradeStrategy?.[part] ?? 1)) / 10),
  read: (text, app) => set(app, "upgradeStrategy", { ...app.upgradeStrategy, [part]: text.trim() ? amount(text, "75", 100) / 100 : 1 }),
  hint: (app) => app.everyNode ? "" : hint(Number(app.instances ?? 1), app.upgradeStrategy?.[part] ?? 1),
});

/** A field for a part of `resourceLimits`. @param {string} part @param {string} label @param {string} example @param {string} none  what applies without it @param {string} [unit] @returns {Field} */
const limit = (part, label, example, none, unit) => ({
  id: `${part}-limit`, member: "resourceLimits", label, unit,
  show: (app) => String(app.resourceLimits?.[part] ?? ""),
  read: (text, app) => {
    const typed = text.trim(), limits = set(app.resourceLimits ?? {}, part, !typed ? undefined : typed === "unlimited" ? typed : amount(typed, `${example}, or unlimited`));
    return set(app, "resourceLimits", Object.keys(limits).length ? limits : undefined);
  },
  hint: (app) => (app.resourceLimits?.[part] === undefined ? none : ""),
});

const LIMITS = [limit("cpus", "CPU limit", "2", "none: it may use idle CPUs"), limit("mem", "Memory limit", "2048", "none: the reserved memory", "MiB")];

/** `https://example.org/tool executable cache`. @type {Field} */
const DOWNLOADS = {
  id: "fetch", member: "fetch", label: "Downloads", unit: "one per line", isCode: true, rows: 1,
  show: (app) => downloadsOf(app).map(({ uri, extract, executable, cache, destPath, sha256 }) =>
    [uri, executable && "executable", cache && "cache", extract === false && "extract=false", destPath && `destPath=${destPath}`, sha256 && `sha256=${sha256}`].filter(Boolean).join(" ")).join("\n"),
  read: (text, app) => {
    const downloads = text.split("\n").filter((line) => line.trim()).map((line) => {
      const [uri, ...words] = line.trim().split(/\s+/);
      const wrong = words.find((word) => !/^(executable|cache|extract=false|(destPath|sha256)=.+)$/.test(word));
      if (wrong) throw `must be an address, and perhaps executable, cache, extract=false, destPath=… or sha256=…, but “${wrong.slice(0, 40)}” is not`;
      const values = words.map((word) => word.match(/^(destPath|sha256)=(.+)$/)?.slice(1)).filter((pair) => pair !== undefined);
      return { uri, extract: !words.includes("extract=false"), executable: words.includes("executable"), cache: words.includes("cache"), ...Object.fromEntries(values) };
    });
    return set(set(app, "uris", undefined), "fetch", downloads.length ? downloads : undefined);
  },
  fits: ({ fetch = [], uris = [] }) => Array.isArray(fetch) && Array.isArray(uris) && fetch.every(Boolean) && downloadsOf({ fetch, uris }).every(({ uri, destPath }) => !/\s/.test(`${uri}${destPath}`)),
  hint: () => "into the directory of each task: https://example.org/site.tar.gz cache sha256=…",
};

/** @type {Field} */
const NOTIFY = {
  id: "notify", member: "notify", label: "Notify",
  show: (app) => (app.notify ?? []).join(" "),
  read: (text, app) => set(app, "notify", text.trim() ? parts(text) : undefined),
  fits: ({ notify = [] }) => Array.isArray(notify),
  hint: () => "names of notifiers, which get a message about failures",
};

/** @type {Field} */
const RESTART = {
  id: "restart", member: "restart", label: "Start again",
  show: (app) => String(app.restart ?? ""),
  read: (text, app) => set(app, "restart", text.trim() || undefined),
  hint: () => "always if empty; on-failure, never, or a limit such as on-failure:3",
};

/** @type {Field} */
const INSTANCES = {
  ...numeric("instances", "Instances", "4"),
  show: (app) => (app.everyNode ? "every node" : String(app.instances ?? "")),
  read: (text, app) => {
    if (text.trim() === "every node") return set(set(app, "instances", undefined), "everyNode", true);
    if (!/^\d+$/.test(text.trim())) throw 'must be a whole number, such as 4, or "every node"';
    return set(set(app, "everyNode", app.everyNode === undefined ? undefined : false), "instances", Number(text));
  },
  hint: (app) => (app.everyNode ? "one on each node that fits the constraints" : app.instances === 0 ? "none: the app is stopped" : 'a number, or "every node"'),
};

/** @type {Field} */
const COMMAND = {
  id: "cmd", member: "cmd", label: "Command", isCode: true,
  show: (app) => app.cmd ?? "",
  read: (text, app) => set(app, "cmd", text),
  fits: (app) => !String(app.cmd ?? "").includes("\n"),
  hint: (app) => (app.cmd ? "" : app.system ? "none: it boots its system" : hasImage(app) ? "none: that of the image" : "a shell command, such as exec python3 -m http.server $PORT0"),
};

/** @type {Field} */
const IMAGE = {
  id: "image", member: "container", label: "Image", isCode: true,
  show: (app) => app.container?.docker?.image ?? "",
  read: (text, app) => {
    // Volumes and port mappings stay while the user replaces the name.
    const isNeeded = text.trim() || app.container?.volumes?.length || app.container?.portMappings?.length;
    // Only a new app names no network. With an image it gets the cluster network, as in a file.
    const placed = !text.trim() || app.container || app.networks ? app : APP_NETWORK.read("cluster", app);
    return set(placed, "container", isNeeded ? { ...app.container, docker: { ...app.container?.docker, image: text.trim() } } : undefined);
  },
  hint: (app) => (app.system ? "none: it boots its system" : hasImage(app) ? "" : "none: a program of the node; example: postgres:17"),
};

/** As for `docker run -v`. @type {Field} */
const MOUNTS = {
  id: "mounts", member: "container", label: "Paths of the node", unit: "one per line", isCode: true, rows: 1,
  show: (app) => (app.container?.volumes ?? []).map((/** @type {any} */ { hostPath, containerPath, mode }) => `${hostPath}:${containerPath}${mode === "RW" ? "" : ":ro"}`).join("\n"),
  read: (text, app) => {
    const volumes = text.split("\n").filter((line) => line.trim()).map((line) => {
      const [, hostPath, containerPath, mode = "rw"] = line.trim().match(/^([^:]+):([^:]+)(?::(ro|rw))?$/i) ?? [];
      if (!hostPath) throw `must be a path of the node and one in the container, such as /srv/db:/data, but “${line.slice(0, 40)}” is not`;
      return { containerPath, hostPath, mode: mode.toUpperCase() };
    });
    return set(app, "container", { ...app.container, volumes });
  },
  fits: (app) => (app.container?.volumes ?? []).every((/** @type {any} */ { hostPath, containerPath }) => hostPath && !/[:\n]/.test(hostPath + containerPath)),
  hint: () => "node, then container: /srv/db:/data, or /etc/shop:/config:ro; the node must allow the path",
};

/** What an app without an image has instead. @type {Field} */
const WRITES = {
  id: "writes", member: "unit", label: "Writable paths",
  show: (app) => app.unit?.ReadWritePaths ?? "",
  read: (text, app) => set(app, "unit", set(app.unit ?? {}, "ReadWritePaths", text.trim() || undefined)),
  hint: () => "such as /srv/shop; the node must allow it",
};

/** `data:/var/lib/db size=10G`, `dumps:/dumps of=backup readOnly`. @type {Field} */
const VOLUMES = {
  id: "volumes", member: "volumes", label: "Volumes", unit: "one per line", isCode: true, rows: 1,
  show: (app) => (app.volumes ?? []).map((/** @type {any} */ { name, path, size, of, readOnly, shared, subPath, nocopy }) =>
    [`${name}:${path}`, size && `size=${size}`, of && `of=${of}`, subPath && `subPath=${subPath}`, shared && "shared", nocopy && "nocopy", readOnly && "readOnly"].filter(Boolean).join(" ")).join("\n"),
  read: (text, app) => set(app, "volumes", text.split("\n").filter((line) => line.trim()).map((line) => {
    const [first, ...words] = line.trim().split(/\s+/), [, name, path] = first.match(/^([^:]+):(.+)$/) ?? [];
    const options = words.map((word) => word.match(/^(size|of|subPath)=(.+)$|^(?:readOnly|shared|nocopy)$/));
    if (!name || options.includes(null)) throw `must be NAME:PATH, and perhaps size=10G, of=OWNER, subPath=PATH, shared, nocopy or readOnly, but “${line.slice(0, 40)}” is not`;
    const members = options.map((option) => (option?.[1] ? [option[1], option[1] === "size" ? Number(option[2]) || option[2] : option[2]] : [option?.[0], true]));
    return { name, path, ...Object.fromEntries(members) };
  })),
  fits: ({ volumes = [] }) => Array.isArray(volumes) && volumes.every((volume) => volume && !/\s/.test(`${volume.path}${volume.size}`)),
  hint: () => "data:/var/lib/db size=10G; a size without a unit is in MiB. Removing a line keeps the data",
};

/** @type {Field} */
const USER = {
  id: "user", member: "user", label: "User",
  show: (app) => app.user ?? "",
  read: (text, app) => set(app, "user", text.trim() || undefined),
  hint: (app) => (app.user ? "" : `${hasImage(app) ? "that of the image" : "a temporary one"}; example: www-data`),
};

/** An alternative to a shell command. @type {Field} */
const ARGUMENTS = {
  id: "args", member: "args", label: "Program and arguments", unit: "one per line", isCode: true, rows: 3,
  show: (app) => (app.args ?? []).join("\n"),
  read: (text, app) => set(app, "args", text.split("\n").filter((line, at) => line || at === 0)),
  fits: (app) => (app.args ?? []).every((/** @type {any} */ argument) => argument && !String(argument).includes("\n")),
};

/** Each kind of variable has a field. */
const VARIABLES = {
  plain: { example: "value", which: "of the environment" },
  secret: { example: "/path/of/secret", which: "with secrets" },
  template: { example: "text", which: "with templates" },
};

/** @param {any} value */
const kindOf = (value) => (typeof value?.secret === "string" ? "secret" : typeof value?.template === "string" ? "template" : "plain");

/** @param {Definition} app @param {keyof VARIABLES} kind */
const variables = (app, kind) => Object.entries(app.env ?? {}).filter(([, value]) => kindOf(value) === kind);

/**
 * The app with these lines in place of its variables of one kind.
 * @param {Definition} app @param {keyof VARIABLES} kind @param {string} text @param {(value: string, name: string) => any} convert
 */
function setVariables(app, kind, text, convert) {
  const lines = text.split("\n").filter((line) => line.trim()), others = Object.entries(app.env ?? {}).filter(([, value]) => kindOf(value) !== kind);
  const wrong = lines.find((line) => !/^[^=\s]+=/.test(line));
  if (wrong) throw `must be NAME=${VARIABLES[kind].example}, but “${wrong.slice(0, 40)}” is not`;
  const pairs = lines.map((line) => [line.slice(0, line.indexOf("=")), line.slice(line.indexOf("=") + 1)]);
  const twice = others.find(([name]) => pairs.some(([other]) => other === name));
  if (twice) throw `must be other variables than those ${VARIABLES[kindOf(twice[1])].which}, but ${twice[0]} is in both`;
  return set(app, "env", Object.fromEntries([...others, ...pairs.map(([name, value]) => [name, convert(value, name)])]));
}

/** @type {Field} */
const ENVIRONMENT = {
  id: "env", member: "env", label: "Environment", unit: "one per line", isCode: true, rows: 3,
  show: (app) => variables(app, "plain").map(([name, value]) => `${name}=${value}`).join("\n"),
  read: (text, app) => setVariables(app, "plain", text, (value) => value),
  fits: (app) => variables(app, "plain").every(([, value]) => typeof value !== "object" && !String(value).includes("\n")),
};

/** @type {Field} */
const SECRETS = {
  id: "secret-env", member: "env", label: "Variables with secrets", unit: "one per line", isCode: true, rows: 1,
  show: (app) => variables(app, "secret").map(([name, value]) => `${name}=${secretOf(value, app)}`).join("\n"),
  // A variable that keeps its secret also keeps Marathon's name for it.
  read: (text, app) => setVariables(app, "secret", text, (path, name) => (app.env?.[name]?.secret && secretOf(app.env[name], app) === path.trim() ? app.env[name] : { secret: path.trim() })),
  hint: () => "the name of the secret, never its value: PASSWORD=/shop/db-password",
};

/** @type {Field} */
const TEMPLATES = {
  id: "template-env", member: "env", label: "Variables with templates", unit: "one per line", isCode: true, rows: 1,
  show: (app) => variables(app, "template").map(([name, { template }]) => `${name}=${template}`).join("\n"),
  read: (text, app) => setVariables(app, "template", text, (template) => ({ template })),
  fits: (app) => variables(app, "template").every(([, { template }]) => !template.includes("\n")),
  hint: () => `text with secrets: DB=postgres://shop:\${secret.password|url}@db`,
};

/** The same app with `portDefinitions`, if it is on the cluster network and its port mappings say no more than these. @param {Definition} app */
function withPortDefinitions(app) {
  /** @type {Definition[] | undefined} */ const mappings = app.container?.portMappings;
  if (networkOf(app) !== "cluster" || !Array.isArray(mappings) || mappings.some((mapping) => mapping?.hostPort !== 0 || mapping.containerPort)) return app;
  const ports = mappings.map(({ containerPort: _, hostPort: __, servicePort = 0, ...rest }) => ({ ...rest, port: servicePort }));
  const container = app.container.docker || app.container.volumes?.length ? set(app.container, "portMappings", undefined) : undefined;
  return set({ portDefinitions: ports, ...app }, "container", container);
}

/** `http`, `http:10004`, `10004`, `dns:53/udp`: name and service port. @type {Field} */
const PORTS = {
  id: "ports", member: "portDefinitions", label: "Ports",
  show: (app) => (withPortDefinitions(app).portDefinitions ?? []).map((/** @type {any} */ { name = "", port = 0, protocol = "tcp" }) =>
    (name ? (port || /^\d+$/.test(name) ? `${name}:${port}` : name) : String(port)) + (protocol === "tcp" ? "" : `/${protocol}`)).join(" "),
  read: (text, app) => {
    const present = withPortDefinitions(app).portDefinitions ?? [];
    const read = (/** @type {string} */ part, /** @type {number} */ at) => {
      const [, name, port, protocol = "tcp"] = part.match(/^(?:([a-z0-9-]+):)?(\d+)(?:\/([a-z]+))?$/) ?? part.match(/^([a-z0-9-]+)()(?:\/([a-z]+))?$/) ?? [];
      if (!name && !port) throw `must be names or numbers, such as http or http:10004, but “${part.slice(0, 40)}” is not`;
      const { name: _, ...rest } = present.find((/** @type {any} */ one) => name && one.name === name) ?? present[at] ?? {};
      return { ...rest, port: Number(port || 0), protocol, ...(name ? { name } : {}) };
    };
    // Without its empty list of mappings, a partial update would keep those that the app has.
    const mappings = app.container?.portMappings && { container: { ...app.container, portMappings: [] } };
    return { ...app, ...mappings, portDefinitions: text.split(/\s+/).filter(Boolean).map(read) };
  },
  // The protocol `udp,tcp` contains a comma, which would be read as two ports. A container on a bridge has no such ports.
  fits: (app) => !withPortDefinitions(app).container?.portMappings && networkOf(app) !== "none"
    && (withPortDefinitions(app).portDefinitions ?? []).every((/** @type {any} */ { protocol = "tcp" }) => /^(tcp|udp)$/.test(protocol)),
  hint: (app) => networkOf(app) === "cluster" ? "open on the node, to all who reach it; tasks and edges need none" : `${app.portDefinitions?.length === 0 ? "none" : `on each node $PORT0${(app.portDefinitions?.length ?? 1) > 1 ? ", $PORT1, …" : ""}`}; example: http metrics:9100`,
};

const NETWORKS = { host: "host", cluster: "cluster", bridge: "bridge", none: "none" };

/** @type {Field} */
const JOB_NETWORK = {
  id: "network", member: "network", label: "Network", choices: NETWORKS, show: networkOf,
  read: (network, job) => set({ ...job, network }, "container", job.container && set(set(job.container, "network", undefined), "networkName", undefined)),
  hint: (job) => (networkOf(job) === "cluster" ? "an address for each task; it reaches its group by name" : ""),
};

/** In Marathon's words, because the editor uses its API. @type {Field} */
const APP_NETWORK = {
  ...JOB_NETWORK, member: "networks",
  read: (network, given) => {
    if (network === networkOf(given)) return given;
    const app = set(withPortDefinitions(given), "network", undefined), mode = { host: "host", cluster: "container", bridge: "container/bridge" }[network];
    const docker = (app.container?.docker || !mode) && set(app.container?.docker ?? {}, "network", mode ? undefined : "NONE");
    return { ...app, networks: mode ? [{ mode, ...(network === "cluster" && { name: network }) }] : [], ...(docker && { container: { ...app.container, docker } }) };
  },
};

/** @type {Field} */
const REACHABLE = {
  id: "reachable", member: "reachableFrom", label: "Reachable from",
  show: (app) => (app.reachableFrom ?? []).join(" "),
  read: (text, app) => set(app, "reachableFrom", text.trim() ? parts(text) : undefined),
  fits: ({ reachableFrom = [] }) => Array.isArray(reachableFrom),
  hint: () => "on the cluster network, besides its own group: /reports",
};

/** An empty list allows nothing, and a missing one everything. @type {Field} */
const EGRESS = {
  id: "egress", member: "egress", label: "Egress",
  show: ({ egress }) => (egress ? egress.join(" ") || "nothing" : ""),
  read: (text, app) => set(app, "egress", !text.trim() ? undefined : text.trim() === "nothing" ? [] : parts(text)),
  fits: ({ egress }) => Array.isArray(egress ?? []),
  hint: ({ egress }) => `what it reaches outside the cluster network: ${egress ? "" : "now everything; "}nothing, internet, 10.1.2.0/24`,
};

/** `shop.example.org/api port=8000 https=false`. @type {Field} */
const ROUTES = {
  id: "routes", member: "routes", label: "Routes", unit: "one per line", isCode: true, rows: 1,
  show: (app) => (app.routes ?? []).map((/** @type {any} */ { host, path = "/", port, portIndex, https = true, redirect = https, shared }) =>
    [host + (path === "/" ? "" : path), port && `port=${port}`, portIndex >= 0 && `portIndex=${portIndex}`, !https && "https=false", https && !redirect && "redirect=false", shared && "shared"].filter(Boolean).join(" ")).join("\n"),
  read: (text, app) => {
    const routes = text.split("\n").filter((line) => line.trim()).map((line) => {
      const [first, ...words] = line.trim().split(/\s+/), [, host, path] = first.match(/^([^/:]+)(\/.*)?$/) ?? [];
      if (!host || !words.every((word) => /^((https|redirect)=false|shared|port=.+|portIndex=\d+)$/.test(word))) {
        throw `must be HOST or HOST/PATH, and perhaps port=8000, https=false, redirect=false or shared, but “${line.slice(0, 40)}” is not`;
      }
      const valueOf = (/** @type {string | undefined} */ value) => (value === undefined || (value !== "false" && (/^\d+$/.test(value) ? Number(value) : value)));
      const given = Object.fromEntries(words.map((word) => word.split("=")).map(([name, value]) => [name, valueOf(value)]));
      return { host, path: path ?? "/", https: true, redirect: given.https ?? true, ...given };
    });
    return set(app, "routes", routes.length ? routes : undefined);
  },
  // A line has no place for the options, and a changed host name must not lose its password.
  fits: ({ routes = [] }) => Array.isArray(routes) && routes.every((route) => route?.host && Object.keys(route).every((name) => /^(host|path|port|portIndex|https|redirect|shared)$/.test(name))),
  hint: () => "served by the edges: shop.example.org/api port=8000",
};

const HOSTS_LABEL = "HAPROXY_0_VHOST";

/** @type {Field} */
const HOSTS = {
  id: "hosts", member: "labels", label: "Host names",
  show: (app) => app.labels?.[HOSTS_LABEL] ?? "",
  read: (text, app) => set(app, "labels", set(app.labels ?? {}, HOSTS_LABEL, parts(text).join(",") || undefined)),
  hint: () => "in the label of marathon-lb",
};

/** @param {Definition} app @returns {any} */
const checkOf = (app) => app.healthChecks?.[0];

/** @type {Field} */
const HEALTH = {
  id: "health", member: "healthChecks", label: "Healthy if",
  show: (app) => (!checkOf(app) ? "" : checkOf(app).protocol === "TCP" ? "TCP" : `GET ${checkOf(app).path ?? "/"}`),
  read: (text, app) => {
    const typed = text.trim(), { path: _, ...present } = checkOf(app) ?? {};
    if (!typed) return set(app, "healthChecks", []);
    if (/^tcp$/i.test(typed)) return set(app, "healthChecks", [{ ...present, protocol: "TCP" }]);
    const [, path] = typed.match(/^(?:GET\s+)?(\/\S*)$/i) ?? [];
    if (!path) throw "must be GET and a path, such as GET /health, or TCP";
    return set(app, "healthChecks", [{ ...present, protocol: "HTTP", path }]);
  },
  fits: ({ healthChecks = [] }) => healthChecks.length === 0 || (healthChecks.length === 1 && /^(HTTP|TCP)$/.test(healthChecks[0].protocol ?? "HTTP")),
  hint: (app) => (checkOf(app) ? `response within ${checkOf(app).timeoutSeconds ?? 20} s` : "no check; examples: GET /health, TCP"),
};

/** The constraints with some operators, and the others. @param {Definition} app @param {string[]} operators @returns {[string[][], string[][]]} */
function constraints(app, ...operators) {
  /** @type {string[][]} */ const all = app.constraints ?? [];
  const isOf = (/** @type {string[]} */ constraint) => operators.includes(constraint[1]);
  return [all.filter(isOf), all.filter((constraint) => !isOf(constraint))];
}

/** @type {Field} */
const SPREAD = {
  id: "spread", member: "constraints", label: "Spread over",
  show: (app) => constraints(app, "GROUP_BY")[0].map(([field]) => field).join(" "),
  read: (text, app) => {
    const [present, others] = constraints(app, "GROUP_BY");
    const fresh = parts(text).map((field) => present.find(([known]) => known === field) ?? [field, "GROUP_BY"]);
    return set(app, "constraints", [...fresh, ...others]);
  },
  hint: () => "hostname, or an attribute of nodes such as zone",
};

/** @type {Field} */
const ONLY = {
  id: "only", member: "constraints", label: "Only nodes with",
  show: (app) => constraints(app, "IS", "LIKE")[0].map(([field, operator, value]) => `${field}${operator === "IS" ? "=" : "~"}${value}`).join(" "),
  read: (text, app) => {
    const fresh = text.split(/\s+/).filter(Boolean).map((part) => {
      const [, field, operator, value] = part.match(/^([^=~]+)([=~])(.+)$/) ?? [];
      if (!field) throw `must be ATTRIBUTE=VALUE, such as zone=a, but “${part.slice(0, 40)}” is not`;
      return [field, operator === "=" ? "IS" : "LIKE", value];
    });
    return set(app, "constraints", [...constraints(app, "IS", "LIKE")[1], ...fresh]);
  },
  fits: (app) => constraints(app, "IS", "LIKE")[0].every((constraint) => !/\s/.test(constraint.join(""))),
  hint: (app) => (constraints(app, "IS", "LIKE")[0].length ? "" : "any node; examples: zone=a, disk~ssd.*"),
};

/** @type {Field} */
const AFTER = {
  id: "after", member: "dependencies", label: "Starts after",
  show: (app) => (app.dependencies ?? []).join(" "),
  read: (text, app) => set(app, "dependencies", parts(text)),
  hint: (app) => (app.dependencies?.length ? "" : "apps that must be up first"),
};

/** A field for one of several words. @param {string} member @param {string} label @param {Record<string, string>} choices @returns {Field} */
const choice = (member, label, choices) => ({
  id: member, member, label, choices,
  show: (job) => String(job[member] ?? Object.keys(choices)[0]),
  read: (text, job) => set(job, member, text === Object.keys(choices)[0] ? undefined : text === "true" || text),
});

/** A field for a time with a unit, which the master checks. @param {string} member @param {string} label @param {string} hint @returns {Field} */
const time = (member, label, hint) => ({
  id: member, member, label,
  show: (job) => period(String(job[member] ?? "")),
  read: (text, job) => set(job, member, text.trim() || undefined),
  hint: () => hint,
});

/**
 * A field for a part of an object, which is removed with its last part.
 * @param {string} member @param {Field} field  for the object itself @returns {Field}
 */
const within = (member, field) => ({
  ...field, id: `${member}-${field.id}`, member,
  show: (app) => field.show(app[member] ?? {}),
  read: (text, app) => {
    const object = field.read(text, app[member] ?? {});
    return set(app, member, Object.values(object).some(Boolean) || object.keepData === false ? object : undefined);
  },
  fits: (app) => field.fits?.(app[member] ?? {}) ?? true,
  hint: (app, use) => field.hint?.(app[member] ?? {}, use) ?? "",
});

const ROLLOUT = [
  time("deadline", "Deadline", "such as 5min: it fails after this time without progress"),
  { ...numeric("canary", "Canaries", "1", { hint: () => "new instances that start first, next to the old ones" }), show: (/** @type {Definition} */ { canary }) => String(canary || "") },
  time("promote", "Promote after", "such as 2min; if empty, canaries wait for you"),
  { ...time("maxErrors", "Most errors", "such as 5%: it fails if more of the canaries' requests do"), show: (/** @type {Definition} */ { maxErrors }) => String(maxErrors ?? "") },
  choice("rollback", "If it fails", { false: "stop", true: "roll back" }),
  { ...time("keepData", "Keep data for", "such as 3d: a rollback can then bring back the data from before a new version"), fits: (/** @type {Definition} */ { keepData }) => keepData !== false },
].map((field) => within("rollout", field));

const BEFORE_COMMAND = within("beforeDeploy", {
  ...COMMAND, label: "Command before deployment",
  read: (text, step) => set(step, "cmd", text || undefined),
  hint: () => "such as shop migrate; if it fails, no instance is replaced",
});

const BEFORE_ARGUMENTS = within("beforeDeploy", {
  ...ARGUMENTS, label: "Program before deployment",
  read: (text, step) => (text ? ARGUMENTS.read(text, step) : set(step, "args", undefined)),
});

const BEFORE_TIMEOUT = within("beforeDeploy", time("timeout", "Timeout", "1h if empty"));

/** The name of a new app. @type {Field} */
export const NAME = {
  id: "id", member: "id", label: "Name", isCode: true,
  show: (app) => app.id ?? "",
  read: (text, app) => {
    const id = `/${text.trim().replace(/^\/+/, "")}`;
    if (!/^(\/[a-z0-9]([a-z0-9.-]*[a-z0-9])?)+$/.test(id)) throw "must be lower-case letters, digits and hyphens, with groups before it: /shop/api";
    return set(app, "id", id);
  },
  hint: () => "groups first, with slashes between: /shop/api",
};

/** @param {Definition} app */
const commandOf = (app) => (app.args && !app.cmd ? ARGUMENTS : COMMAND);

/** Whether the app has no route, or one with no more than a host name, a path and a port. @param {Definition} app */
const hasPlainRoute = (app) => Boolean(ROUTES.fits?.(app)) && /^(\S+( port=\S+)?)?$/.test(ROUTES.show(app));

/** The first word of the only route. @type {Field} */
const HOST = {
  id: "host", member: "routes", label: "Host name", isCode: true, fits: hasPlainRoute,
  show: (app) => ROUTES.show(app).split(" ")[0],
  read: (text, app) => {
    const host = text.trim().replace(/^https?:\/\//, ""), [, port = ""] = ROUTES.show(app).split(" ");
    if (/[\s:]|^\//.test(host)) throw "must be one name, such as shop.example.org";
    return ROUTES.read(host && `${host} ${port}`, app);
  },
  hint: (app) => (app.routes?.length ? "" : "none: it is not public; example: shop.example.org"),
};

/** @type {Field} */
const HOST_PORT = {
  id: "host-port", member: "routes", label: "Port", fits: hasPlainRoute,
  show: (app) => String(app.routes[0].port ?? ""),
  read: (text, app) => {
    if (!/^\S*$/.test(text.trim())) throw "must be one port, such as 8000";
    return ROUTES.read(`${HOST.show(app)} ${text.trim() && `port=${text.trim()}`}`, app);
  },
  hint: (app) => (hasImage(app) ? "on which the image listens, such as 80" : "on which the command listens; $PORT0 if empty"),
};

/** The fields with which the form of a new app starts. @param {Definition} app @returns {Field[]} */
export const firstFields = (app) => [NAME, IMAGE, commandOf(app), HOST, ...(app.routes?.length && hasPlainRoute(app) ? [HOST_PORT] : []), VOLUMES];

/** Groups of fields: heading, note, fields. @type {[string, string, (app: Definition) => Field[]][]} */
export const PARTS = [
  ["Size", "changed most often", () => [INSTANCES, numeric("cpus", "CPUs", "0.5", { hint: (_, use) => (use ? `current usage: ${use.cpus}` : "") }), numeric("mem", "Memory", "512", { unit: "MiB", hint: (_, use) => (use?.mem ? `current usage: ${use.mem}` : "") })]],
  ["Limits", "above what is reserved", () => LIMITS],
  ["Program", "", (app) => [IMAGE, commandOf(app), USER, ENVIRONMENT, SECRETS, TEMPLATES]],
  ["Data", "", (app) => [VOLUMES, hasImage(app) ? MOUNTS : WRITES, DOWNLOADS]],
  ["Network", "", (app) => [APP_NETWORK, REACHABLE, EGRESS, PORTS, HEALTH, ROUTES, ...(HOSTS.show(app) ? [HOSTS] : [])]],
  ["Placement", "", () => [SPREAD, ONLY, AFTER, choice("highPriority", "Priority", { false: "normal", true: "high: placed before other apps" })]],
  ["Updates", "", () => [
    share("minimumHealthCapacity", "Must stay up", (instances, of) => `${number(Math.ceil(instances * of))} of ${number(instances)}`),
    share("maximumOverCapacity", "Additional", (instances, of) => (instances * of < 1 ? "none: old instances stop first" : `up to ${count(Math.floor(instances * of), "more instance")}`)),
    numeric("taskKillGracePeriodSeconds", "Time to stop", "10", { unit: "s", hint: (app) => `${app.taskKillGracePeriodSeconds === undefined ? "10 s, " : ""}then it is killed` }),
  ]],
  ["Before deployment", "once for each new version", (app) => [app.beforeDeploy?.args?.length && !app.beforeDeploy.cmd ? BEFORE_ARGUMENTS : BEFORE_COMMAND, BEFORE_TIMEOUT]],
  ["Rollout", "canaries and failure", () => ROLLOUT],
  ["Failures", "", () => [RESTART, NOTIFY]],
];

const OVERLAPS = choice("overlap", "While a run is active", { wait: "wait for it", skip: "skip the slot", replace: "replace it", allow: "run too" });

/** `concurrent` is Chronos' name for `allow`. @type {Field} */
const OVERLAP = {
  ...OVERLAPS,
  show: (job) => (job.concurrent ? "allow" : OVERLAPS.show(job)),
  read: (text, job) => OVERLAPS.read(text, set(job, "concurrent", undefined)),
};

/** `db=2 api=10`. @type {Field} */
const POOLS = {
  id: "pools", member: "pools", label: "Pools",
  show: (job) => Object.entries(job.pools ?? {}).map((pool) => pool.join("=")).join(" "),
  read: (text, job) => {
    const pools = parts(text).map((part) => {
      const [, name, size] = part.match(/^([^=]+)=(\d+)$/) ?? [];
      if (!name) throw `must be NAME=SIZE, such as db=2, but “${part.slice(0, 40)}” is not`;
      return [name, Number(size)];
    });
    return set(job, "pools", pools.length ? Object.fromEntries(pools) : undefined);
  },
  hint: () => "db=2: at most 2 runs of the jobs that name db",
};

/** Which results of its parents start a job. */
export const RUN_ON = choice("runOn", "When they", { success: "all succeed", failure: "fail, at least one", always: "all end" });

/** The groups of a job. @type {[string, string, Field[]][]} */
export const PARTS_OF_JOBS = [
  ["Slots", "late, or spread out", [
    choice("missed", "Missed slots", { latest: "run the newest", skip: "run none", all: "run all" }), numeric("missedMax", "At most", "100", { hint: () => "with “run all”; 100 if empty" }),
    time("startDeadline", "Start deadline", "such as 10min; later it is skipped"), time("spread", "Spread", "a fixed delay below this time"),
  ]],
  ["Concurrency", "", [OVERLAP, choice("everyNode", "Nodes", { false: "any one", true: "every node" }), POOLS]],
  ["Retries", "", [
    numeric("retries", "Retries", "2", { hint: () => "after the first attempt" }), time("retryDelay", "First delay", "1min if empty"),
    numeric("retryBackoff", "Back-off", "2", { hint: () => "the delay grows by this factor" }), time("retryDelayMax", "Longest delay", "1h if empty"),
  ]],
  ["Failures", "", [NOTIFY, numeric("disableAfter", "Disable after", "5", { hint: () => "failed runs in a row; never if empty" })]],
  ["Limits", "above what is reserved", LIMITS], ["Data", "", [DOWNLOADS]], ["Network", "", [JOB_NETWORK, REACHABLE, EGRESS]],
];

/** The members of which fields only have these paths. */
const PARTLY_SHOWN = [`labels.${HOSTS_LABEL}`, "container.docker.image", "container.volumes", "unit.ReadWritePaths"];

const MEMBERS = PARTS.flatMap(([, , fields]) => fields({}).map(({ member }) => member));

/** The members and paths that have a field. */
export const SHOWN = new Set(["id", "args", "files", ...PARTLY_SHOWN, ...MEMBERS.filter((member) => !PARTLY_SHOWN.some((path) => path.startsWith(`${member}.`)))]);
