// @ts-check
// Events as lines of text.

import { html } from "./html.js";
import { Icon } from "./parts.js";
import { clock, count, millis, shortTask } from "./format.js";
import { markOf } from "./marks.js";
import { href } from "./router.js";
import { send } from "./api.js";

/** Past events, oldest first. @param {import("../routes.js").Query<"GET", "/drover/v1/events">} query @param {AbortSignal} signal @returns {Promise<Api["Event"][]>} */
export async function readEvents(query, signal) {
  const text = await (await send("GET", "/drover/v1/events", { query: { ...query, follow: 0 }, signal })).text();
  return text.split("\n\n").flatMap((frame) => {
    const data = frame.split("\n").find((line) => line.startsWith("data: "));
    return data && !frame.includes("event: resync") ? [JSON.parse(data.slice(6))] : [];
  });
}

/** @typedef {Record<string, import("./marks.js").Mark>} Marks */
const MARKS = /** @type {Marks} */ ({
  "app-changed": "busy", "app-removed": "off", "deployment-started": "busy", "deployment-step-succeeded": "busy",
  "deployment-succeeded": "ok", "deployment-failed": "off", "job-changed": "busy", "job-removed": "off", "master-removed": "warn",
  "slots-skipped": "warn", "version-raised": "ok", "owner-changed": "ok", "framework-subscribed": "ok", "framework-disconnected": "warn", "framework-removed": "off",
});
const HEALTH = /** @type {Marks} */ ({ healthy: "ok", failing: "warn", failed: "bad" });
const VOLUMES = /** @type {Marks} */ ({ moved: "ok", kept: "ok", imported: "ok", restored: "ok", adopted: "ok", promoted: "warn", aborted: "warn", deleted: "off", "copy-deleted": "off" });
const RUNS = /** @type {Marks} */ ({ queued: "busy", active: "busy", ending: "busy", finished: "ok", killed: "off", dropped: "off" });

/** Whether an instance of an app has finished, or exited without an error while it was being stopped. Otherwise that has the state `failed`. @param {Pick<Api["Event"], "type" | "state" | "app" | "oneOff">} event */
export const isExit = ({ type, state, app, oneOff }) => type === "task-changed" && state === "finished" && Boolean(app) && !oneOff;

/** Whether a deployment has failed. A cancelled one has an event of the same type. @param {Pick<Api["Event"], "type" | "state">} event */
export const isFailedDeployment = ({ type, state }) => type === "deployment-failed" && state === "failed";

/** @param {Api["Event"]} event @returns {import("./marks.js").Mark} */
export function markOfEvent({ type, state = "", app, oneOff }) {
  if (isExit({ type, state, app, oneOff })) return "off";
  if (isFailedDeployment({ type, state })) return "bad";
  if (type === "health-changed") return HEALTH[state] ?? "busy";
  if (type === "run-changed") return RUNS[state] ?? "bad";
  if (type === "task-changed" || type === "node-changed") return markOf(type.split("-")[0], state);
  if (type === "volume-changed") return VOLUMES[state] ?? "busy";
  if (type === "secret-changed" || type === "notifier-changed") return state === "set" ? "ok" : "off";
  if (type === "upgrade-changed") return markOf("upgrade", state);
  if (type === "cordon-changed") return markOf("node", state);
  return MARKS[type] ?? "off";
}

/** Intermediate states. They are shown only in the list of all events of one thing. */
const PASSING = new Set(["staging", "starting", "killing", "queued", "active", "ending"]);

/** Whether an event reports a result. For a run these are its own events, not those of its tasks. @param {Api["Event"]} event */
export const isResult = ({ type, state = "", job }) => !PASSING.has(state) && !(type === "task-changed" && job) && !["deployment-started", "deployment-step-succeeded"].includes(type);

/** The subject of an event: kind and name. @param {Api["Event"]} event @returns {[string, string | undefined]} */
export function subjectOf(event) {
  if (event.type === "run-changed" || event.type.startsWith("job") || (["owner-changed", "volume-changed", "slots-skipped"].includes(event.type) && event.job)) return ["job", event.job];
  if (event.type === "secret-changed") return ["secret", event.secret];
  if (event.type === "notifier-changed") return ["notifier", event.notifier];
  if (event.type === "task-changed" || event.type === "health-changed") return ["task", event.task];
  if (["node-changed", "cordon-changed", "network-changed"].includes(event.type)) return ["node", event.node];
  if (event.type === "upgrade-changed" && event.node) return ["node", event.node];
  if (event.type.startsWith("framework-")) return ["framework", event.framework];
  if (event.app) return ["app", event.app];
  return ["settings", event.node ?? ""];
}

const EVENT_TEXTS = /** @type {Record<string, string>} */ ({
  "app-changed": "changed", "app-removed": "was deleted", "deployment-started": "deployment started", "deployment-step-succeeded": "deployment",
  "deployment-succeeded": "deployment succeeded", "deployment-failed": "deployment was replaced or cancelled", "job-changed": "changed", "job-removed": "was deleted",
  "master-removed": "was removed as a master", "slots-skipped": "skipped", "version-raised": "", "owner-changed": "", "network-changed": "cluster network", "certificate-changed": "certificate",
  "framework-subscribed": "subscribed", "framework-disconnected": "was disconnected", "framework-removed": "was removed",
});

/** Descriptions of states. @type {Record<string, string>} */
const STATE_TEXTS = {
  staging: "was placed", starting: "is starting", running: "is running", killing: "is stopping", killed: "was stopped", finished: "succeeded", failed: "failed", error: "could not start",
  queued: "is waiting for a node", active: "is running", ending: "has terminated", dropped: "was skipped", unreachable: "is unreachable", absent: "has no running agent", down: "was shut down", gone: "was removed",
  cordoned: "was cordoned", draining: "is being drained", resumed: "can run tasks again",
};

/** The same for volumes. The message of the event names the volume. @type {Record<string, string>} */
const VOLUME_TEXTS = {
  moving: "volume move started", stopping: "stops for the switch of a volume", importing: "volume import started", moved: "volume arrived", imported: "volume was imported",
  restoring: "volume restore started", restored: "volume was restored", promoted: "standby was promoted",
  keeping: "volume is copied for a new version", kept: "copy of a volume is kept",
  aborted: "volume stays", deleted: "volume was deleted", adopted: "volume was adopted", "copy-deleted": "copy of a volume was deleted",
};

/** The uses of a stream into a task. @type {Record<string, string>} */
const EXEC_TEXTS = { shell: "had a shell opened", command: "had a command run", "copy-from": "had files copied out", "copy-to": "had files copied in", forward: "had a port forwarded" };

/** The text of an event, without the name of its subject. @param {Api["Event"]} event */
export function describe({ type, state = "", message, node, by, app, command, oneOff, instances, ending }) {
  if (type === "exec-opened" && state === "run") return `got a one-off task${by ? ` from ${by}` : ""}${command ? `: ${command}` : ""}`;
  if (type === "exec-opened") return `${EXEC_TEXTS[state] ?? `was accessed (${state})`} on ${node}${by ? ` by ${by}` : ""}${command || message ? `: ${command || message}` : ""}`;
  if (isFailedDeployment({ type, state })) return `deployment failed: ${message}`;
  if (type === "upgrade-changed") return `${node ? "upgrade" : "upgrade of nodes"}: ${state}${message ? `, ${message}` : ""}${by ? `, by ${by}` : ""}`;
  const what = isExit({ type, state, app, oneOff }) ? "exited" : type === "secret-changed" || type === "notifier-changed" ? `was ${state}` : type === "volume-changed" ? VOLUME_TEXTS[state] ?? `volume is ${state}` : EVENT_TEXTS[type] ?? (type === "health-changed" ? `is ${{ failing: "failing its checks", failed: "unhealthy" }[state] ?? state}` : STATE_TEXTS[state] ?? `is ${state}`);
  const where = node && !["node-changed", "cordon-changed", "network-changed", "master-removed"].includes(type) ? ` on ${node}` : "";
  // Some messages repeat the event, or only contain a version.
  const more = message && state !== "finished" && type !== "cordon-changed" && message !== app && (instances === undefined ? ending ?? message : `${count(instances, "instance")} wanted`);
  return `${what}${where}${more ? `${what || where ? ": " : ""}${more}` : ""}${by ? `${more ? "," : ""} by ${by}` : ""}`;
}

/** @param {{ event: Api["Event"], isIn?: boolean }} props  isIn: in a list about one thing, whose name is omitted */
export function Event({ event, isIn }) {
  const [kind, name] = subjectOf(event);
  const isNamed = name && !(isIn && kind !== "task");
  const isNew = Date.now() - millis(event.at) < 5000;
  return html`<li class=${isNew ? "fresh" : undefined}><${Icon} mark=${markOfEvent(event)} /><time class="dim" dateTime=${event.at}>${clock(event.at, true)}</time>
    <span>${isNamed && html`<a href=${href(kind, name)} title=${name}>${kind === "task" ? shortTask(name) : name}</a>`} ${describe(event)}</span></li>`;
}
