// @ts-check
// Definitions of apps and jobs as JSON: differences between two definitions, and merging the changes of two people.

/** Fields that the API adds to a definition. */
const ADDED = new Set(["version", "versionInfo", "tasks", "tasksStaged", "tasksRunning", "tasksHealthy", "tasksUnhealthy", "tasksUp", "tasksFinished",
  "deployments", "lastTaskFailure", "readinessCheckResults", "taskStats", "tasksStats", "fetchedAt"]);

/** @typedef {Record<string, any>} Definition */

/** Whether Marathon's `secrets` only repeats the paths of the secrets that the definition names. @param {Record<string, any>} secrets */
const isRepeated = (secrets) => Object.entries(secrets ?? {}).every(([name, secret]) => name === secret?.source);

/** The definition without the fields that the API adds. @param {Definition} shown @returns {Definition} */
export const definitionOf = (shown) => Object.fromEntries(Object.entries(shown).filter(([member, value]) => !ADDED.has(member) && !(member === "secrets" && isRepeated(value)) && !(member === "instances" && shown.everyNode)));

/** The path of the secret that a variable or a file names, also through Marathon's `secrets`. @param {{ secret: string }} reference @param {Definition} definition @returns {string} */
export const secretOf = ({ secret }, definition) => definition.secrets?.[secret]?.source ?? secret;

/** The downloads of an app or a job in one form. Chronos has other names for them. @param {Definition} definition @returns {Definition[]} */
export const downloadsOf = ({ fetch = [], uris = [] }) => (fetch.length ? fetch : uris.map((/** @type {string} */ uri) => ({ uri })))
  .map((/** @type {any} */ { output_file, outputFile, ...download }) => ({ ...download, destPath: download.destPath ?? outputFile ?? output_file }));

/** The names of networks in Marathon's `networks`, and in the `network` of a container. @type {Record<string, string>} */
const NETWORKS = { container: "cluster", "container/bridge": "bridge", host: "host", USER: "cluster", BRIDGE: "bridge", HOST: "host", NONE: "none" };

/** The network of an app or a job, whichever member names it. @param {Definition} definition @returns {string} */
export const networkOf = ({ network, networks, container, image, system }) =>
  network ?? NETWORKS[container?.docker?.network ?? container?.network ?? (networks?.[0] && (networks[0].mode ?? "container"))] ?? (image || system ? "cluster" : "host");

/** What `egress` allows, in words. @param {string[]} egress */
export const egressText = (egress) => (egress.length ? egress.join(", ") : "nothing");

/** Whether an app has an image or a system. On the cluster network, one without also has a `container`, for its ports. @param {Definition} app */
export const hasImage = ({ container, image, system }) => Boolean(container?.docker || image || system);

const isObject = (/** @type {any} */ value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** Whether two values are equal. @param {any} a @param {any} b @returns {boolean} */
export function isSame(a, b) {
  if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && a.every((item, at) => isSame(item, b[at]));
  if (!isObject(a) || !isObject(b)) return a === b;
  return Object.keys({ ...a, ...b }).every((member) => isSame(a[member], b[member]));
}

/** A file in a few words, as in a plan. Only one in the form that the API returns has such words. @param {any} file */
function summaryOf(file) {
  const { mode, sha256, secret } = file ?? {};
  if (!mode || Object.keys(file).length > 3) return file;
  return sha256 ? `${mode} sha256:${String(sha256).slice(0, 16)}` : secret ? `${mode} secret:${secret}` : file;
}

/**
 * The fields of a definition by path, such as `env.CACHE`. Missing and empty values are omitted, because they mean the same, except in `egress`.
 * @param {Definition} definition @returns {Map<string, any>}
 */
export function fieldsOf(definition) {
  const fields = new Map();
  const add = (/** @type {string} */ path, /** @type {any} */ value) => {
    if (path === "files" && Array.isArray(value)) for (const file of value) fields.set(`files.${file?.path}`, summaryOf(file));
    else if (isObject(value)) for (const [member, inner] of Object.entries(value)) add(path ? `${path}.${member}` : member, inner);
    else if (value !== null && value !== undefined && !(Array.isArray(value) && !value.length && path !== "egress")) fields.set(path, value);
  };
  add("", definitionOf(definition));
  return fields;
}

/** The defaults of fields. @type {Record<string, any>} */
const DEFAULTS = {
  disk: 0, gpus: 0, executor: "", backoffSeconds: 1, backoffFactor: 1.15, maxLaunchDelaySeconds: 300, killSelection: "YOUNGEST_FIRST",
  networks: [{ mode: "host" }], requirePorts: false, "upgradeStrategy.minimumHealthCapacity": 1, "upgradeStrategy.maximumOverCapacity": 1,
  "unreachableStrategy.inactiveAfterSeconds": 0, "unreachableStrategy.expungeAfterSeconds": 0, role: "*",
};

/** Whether a field of an app has its default value. @param {string} path @param {any} value */
export const isDefault = (path, value) => path in DEFAULTS && isSame(DEFAULTS[path], value);

/** @typedef {{ path: string, before?: any, after?: any }} Difference */

/** @param {Definition} before @param {Definition} after @returns {Difference[]} */
export function differences(before, after) {
  const old = fieldsOf(before), fresh = fieldsOf(after);
  const paths = [...new Set([...old.keys(), ...fresh.keys()])].sort();
  return paths.filter((path) => !isSame(old.get(path), fresh.get(path))).map((path) => ({ path, before: old.get(path), after: fresh.get(path) }));
}

/** A value as text. @param {any} value */
export const valueText = (value) => (typeof value === "string" ? value : JSON.stringify(value));

/** A value for people: a line for each constraint, variable or property. @param {any} value @returns {string[]} */
export function linesOf(value) {
  if (isObject(value)) return Object.entries(value).flatMap(([name, member]) => linesOf(member).map((line) => `${name}${isObject(member) ? "." : "="}${line}`));
  if (!Array.isArray(value)) return value === null ? [] : [String(value)];
  const isPair = (/** @type {any} */ item) => isObject(item) && "value" in item && (item.name ?? item.key);
  return value.map((item) => (Array.isArray(item) ? item.join(" ") : isPair(item) ? `${item.name ?? item.key}=${item.value}` : linesOf(item).join(" ")));
}

/** The longest value that is written on one line, in characters. */
const LINE_MAX = 45;

/** The members of a list or object as JSON, or null for other values. @param {any} value @param {(member: any) => string} text */
function membersOf(value, text) {
  if (Array.isArray(value)) return value.map(text);
  return isObject(value) ? Object.entries(value).filter(([, member]) => member !== undefined).map(([name, member]) => `${JSON.stringify(name)}: ${text(member)}`) : null;
}

/** @param {any} value @returns {string} */
function lineOf(value) {
  const members = membersOf(value, lineOf);
  if (!members) return JSON.stringify(value);
  return Array.isArray(value) ? `[${members.join(", ")}]` : members.length ? `{ ${members.join(", ")} }` : "{}";
}

/** Formats a value as JSON, with short lists and objects on one line. @param {any} value @param {string} [indent] @returns {string} */
export function jsonText(value, indent = "") {
  const line = lineOf(value), inner = `${indent}  `;
  const members = membersOf(value, (member) => jsonText(member, inner));
  if (!members?.length || (indent && line.length <= LINE_MAX)) return line;
  const [open, close] = Array.isArray(value) ? "[]" : "{}";
  return `${open}\n${members.map((member) => inner + member).join(",\n")}\n${indent}${close}`;
}

/**
 * Merges the user's changes with changes that others have made in the meantime. If both changed a value, `mine` wins.
 * @param {any} base  the common starting point @param {any} mine @param {any} theirs @returns {any}
 */
export function merge(base, mine, theirs) {
  if (isSame(mine, base)) return theirs;
  if (!isObject(mine) || !isObject(theirs)) return mine;
  const merged = Object.keys({ ...theirs, ...mine }).map((member) => [member, merge(base?.[member], mine[member], theirs[member])]);
  return Object.fromEntries(merged.filter(([, value]) => value !== undefined));
}

/**
 * The changed members, for a request that does not change the others. Such a request cannot remove a member, so in that case the result is
 * the whole definition.
 * @param {Definition} base @param {Definition} draft @returns {{ body: Definition, isWhole: boolean }}
 */
export function changeOf(base, draft) {
  const members = new Set(differences(base, draft).map(({ path }) => path.split(".")[0]));
  // Marathon's names of secrets are defined in one member and used in others.
  const hasAliases = draft.secrets && ["secrets", "env", "container", "files"].some((member) => members.has(member));
  const isWhole = hasAliases || [...members].some((member) => draft[member] === undefined || draft[member] === null);
  return { isWhole, body: isWhole ? draft : Object.fromEntries([...members].map((member) => [member, draft[member]])) };
}
