// @ts-check
// Functions about apps that several screens use.

import { pathTo, request } from "./api.js";
import { egressText, networkOf } from "./definition.js";
import { count, list, period, shell } from "./format.js";
import { status } from "./live.js";
import { href } from "./router.js";

/** The group of an app or group. @param {string} id */
export const parentOf = (id) => id.slice(0, id.lastIndexOf("/")) || "/";

/** Whether an app is in a group, at any depth. @param {string} app @param {string} group */
export const isIn = (app, group) => group === "/" || app.startsWith(`${group}/`);

/** The breadcrumbs of an app or group. @param {string} id @param {boolean} [isGroup] @returns {[string, string][]} */
export function crumbsOf(id, isGroup) {
  const parts = id.split("/").filter(Boolean);
  const to = (/** @type {number} */ at) => href(at === parts.length - 1 && !isGroup ? "app" : "group", parts.slice(0, at + 1).join("/"));
  return [["Apps", href("apps")], ...parts.map((part, at) => /** @type {[string, string]} */ ([part, to(at)]))];
}

/** The options of a route in words, each after a comma. @param {Partial<Api["AppRoute"]>} route */
function optionsOf({ basicAuth, redirects = [], stripPrefix, requestHeaders, responseHeaders, compress }) {
  return [
    basicAuth && "with a password",
    ...redirects.map(({ from, to }) => `redirects ${from} to ${to}`),
    stripPrefix && `strips ${stripPrefix}`,
    requestHeaders && `changes ${list(Object.keys(requestHeaders))} in requests`,
    responseHeaders && `changes ${list(Object.keys(responseHeaders))} in responses`,
    compress && "compressed",
  ].filter(Boolean).map((text) => `, ${text}`).join("");
}

/** The main facts of a definition: name, value and note. @param {Api["MarathonApp"]} app @returns {[string, string, string?][]} */
export function factsOf(app) {
  const { id, cmd, args, beforeDeploy, user, container, portDefinitions, unit, routes = [], reachableFrom = [], init = [], sidecars = [] } = app;
  const programOf = (/** @type {Api["Sidecar"]} */ one) => [one.container?.docker?.image, one.cmd || one.args?.map(shell).join(" ")].filter(Boolean).join(": ");
  const isOnCluster = networkOf(app) === "cluster", hasName = isOnCluster || portDefinitions?.length || container?.portMappings?.length;
  const group = id.match(/^\/[^/]+(?=\/)/)?.[0] ?? "the apps directly below /";
  const facts = [
    ["Image", container?.docker?.image],
    ["System", app.system],
    ["Command", cmd || args?.map(shell).join(" ")],
    ["Before deployment", beforeDeploy?.cmd || beforeDeploy?.args?.map(shell).join(" "), `once for each new version, for at most ${period(beforeDeploy?.timeout ?? "1h")}`],
    ...init.map((one) => [`Init ${one.name}`, programOf(one), `before each instance starts, for at most ${period(one.timeout ?? "1h")}`]),
    ...sidecars.map((one) => [`Sidecar ${one.name}`, programOf(one), `beside each instance, with ${one.cpus} CPUs and ${one.mem} MiB more`]),
    ["User", user],
    ["Start again", app.restart],
    ...(container?.volumes ?? []).map((/** @type {{ containerPath: string, hostPath?: string, mode?: string }} */ { hostPath, containerPath, mode }) =>
      // A relative path is the name of one of Marathon's persistent volumes.
      ["Mount", hostPath, `${hostPath?.startsWith("/") ? "on its node" : "a volume"}, ${mode === "RW" ? "writable" : "read-only"} as ${containerPath}`]),
    ["Writes", unit?.ReadWritePaths, "on its node"],
    ["Network", isOnCluster && "cluster", reachableFrom.includes("/") ? "reachable from all tasks" : `reachable from ${list([group, ...reachableFrom])}`],
    ["Egress", app.egress && egressText(app.egress), "outside the cluster network"],
    ...routes.map(({ host, path, port, portIndex = 0, https, redirect, ...options }) =>
      ["Route", `${host}${path}`, `to ${port === undefined ? `$PORT${portIndex}` : `port ${port}`}${!https ? ", only with HTTP" : redirect ? "" : ", without a redirect to HTTPS"}${optionsOf(options)}`]),
    ["DNS name", hasName && `${id.split("/").filter(Boolean).reverse().join(".")}.drover.internal`, "with the default [dns] domain"],
  ];
  return /** @type {[string, string, string?][]} */ (facts.filter(([, text]) => text));
}

/** With more apps than this, dependencies on the deleted apps are not searched. */
const DEPENDENTS_MAX = 1000;

/** The definitions of all apps. If there are very many, only those of `id`. @param {string} id  of an app, or of a group with a slash at its end @returns {Promise<Api["MarathonApp"][]>} */
export async function readRelated(id) {
  if ((status.value?.apps.total ?? 0) <= DEPENDENTS_MAX) return (await request("GET", "/v2/apps", { query: { embed: "apps.pods" } })).apps;
  return id.endsWith("/") ? (await request("GET", pathTo("/v2/apps/{group}/*", { group: id })))["*"] : [(await request("GET", pathTo("/v2/apps/{id}", { id }))).app];
}

/** The number of things that a list names. For the others it only contains their number. */
const NAMED_MAX = 5;

/** @param {string[]} names @param {(name: string) => string} say @param {(count: number) => string} sayMore */
const few = (names, say, sayMore) => [...names.slice(0, NAMED_MAX).map(say), ...(names.length > NAMED_MAX ? [sayMore(names.length - NAMED_MAX)] : [])];

/** Consequences of deleting apps: host names without an app, and other apps that depend on them or their groups. @param {Api["MarathonApp"][]} taken @param {Api["MarathonApp"][]} all @returns {string[]} */
export function consequencesOf(taken, all) {
  const ids = new Set(taken.map(({ id }) => id));
  const labels = taken.flatMap((app) => Object.entries(app.labels ?? {}));
  const hosts = labels.filter(([label]) => /^HAPROXY_\d+_VHOST$/.test(label)).flatMap(([, hosts]) => hosts.split(/[\s,]+/).filter(Boolean));
  const routed = taken.flatMap(({ routes = [] }) => routes.map(({ host, path }) => host + path.replace(/^\/$/, "")));
  const isTaken = (/** @type {string} */ dependency) => ids.has(dependency) || taken.some(({ id }) => isIn(id, dependency));
  const dependents = all.filter((app) => !ids.has(app.id) && app.dependencies?.some(isTaken)).map(({ id }) => id);
  return [
    ...few([...new Set([...routed, ...hosts])], (host) => `${host} is no longer served`, (more) => `${count(more, "more host name is", "more host names are")} no longer served`),
    ...few(dependents, (id) => `${id} depends on it`, (more) => `${count(more, "more app depends", "more apps depend")} on it`),
  ];
}
