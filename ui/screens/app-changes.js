// @ts-check
// The changes of an app, each with its dialog, and the progress of the deployment that it starts.

import { html, signal, useEffect, useState } from "../lib/html.js";
import { Ago, ConfirmDialog, State } from "../lib/parts.js";
import { count, list, moment, shortTask, span } from "../lib/format.js";
import { differences, valueText } from "../lib/definition.js";
import { consequencesOf, readRelated } from "../lib/apps.js";
import { isFailedDeployment } from "../lib/events.js";
import { events, now } from "../lib/live.js";
import { useAnnounced } from "../lib/announce.js";
import { pathTo, request } from "../lib/api.js";
import { go, href, withQuery } from "../lib/router.js";
import { VolumesKept } from "../lib/volumes.js";

/**
 * The last change that the user started. The app's screen shows its progress.
 * @type {{ value: null | { app: string, deployment?: string, what: string, at: number } }}
 */
export const lastChange = signal(null);

/** @param {string} app @param {any} answer  the response to the request that started the change @param {string} what */
export function follow(app, answer, what) {
  lastChange.value = { app, deployment: answer?.deploymentId ?? answer?.deployment ?? answer?.deployments?.[0]?.id, what, at: Date.now() };
}

/** How long the page shows it, in milliseconds. */
const SHOWN = 600_000;

/** The progress of the last change. @param {{ id: string, data: Api["AppDetail"] }} props */
export function LastChange({ id, data }) {
  const change = lastChange.value?.app === id && now.value - lastChange.value.at < SHOWN ? lastChange.value : null;
  return change && html`<${ChangeProgress} key=${change.at} change=${change} data=${data} />`;
}

/** @param {{ change: { deployment?: string, what: string, at: number }, data: Api["AppDetail"] }} props */
function ChangeProgress({ change, data }) {
  const end = events.value.find(({ type, deployment }) => deployment && deployment === change.deployment && /succeeded|failed/.test(type) && !/step/.test(type));
  const isNow = data.rollout && data.rollout.deployment === change.deployment;
  // If there is no event, the next response about the app shows that the deployment is over.
  const isOver = end || (!isNow && now.value - change.at > 5000);
  const hasFailed = end && isFailedDeployment(end);
  const word = hasFailed ? "failed" : end?.type === "deployment-failed" ? "replaced or cancelled" : isOver ? "done" : "in progress";
  useAnnounced(`${change.what}: ${word}`);
  // A later deployment of the app has its own section.
  if (data.rollout && !isNow && end) return null;
  if (end?.type === "deployment-failed") return html`<p><${State} mark=${hasFailed ? "bad" : "off"}>${change.what}: ${word}<//></p>`;
  if (!isOver) return html`<p><${State} mark="busy">${change.what}: ${word}<//> <span class="dim" aria-hidden="true">for ${span(now.value - change.at)}</span></p>`;
  return html`<p><${State} mark="ok">${change.what}: ${word}<//> ${end && html`<span class="dim">after ${span(Math.max(0, new Date(end.at).getTime() - change.at))}</span>`}</p>`;
}

/**
 * @typedef {{ app: Api["AppItem"], rollout?: Api["Rollout"], close: () => void }} Asked  close: called after the answer
 */

/** The other apps of a deployment, as text. @param {Api["RolloutStep"][]} steps @param {string} id */
function othersIn(steps, id) {
  const others = [...new Set(steps.flatMap((step) => step.apps.map((one) => one.app)))].filter((other) => other !== id);
  return others.length > 3 ? count(others.length, "other app") : list(others);
}

/** A note that the change cancels the current deployment. @param {{ app: Api["AppItem"], rollout?: Api["Rollout"] }} props */
function Ended({ app, rollout }) {
  const others = othersIn(rollout?.steps ?? [], app.id);
  return rollout && html`<p><${State} mark="warn">Cancels<//> the deployment that started <${Ago} at=${rollout.startedAt} />${others && `, also for ${others}`}.</p>`;
}

/**
 * A dialog that starts a deployment. If a deployment is in progress, it is cancelled, and the dialog says so.
 * @param {Asked & { title: string, confirm: string, what: string, command: string, send: (force: boolean) => Promise<any>, children?: any } & Record<string, any>} props
 */
function Change({ app, rollout, close, what, command, send, children, ...question }) {
  const force = Boolean(rollout);
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) follow(app.id, await send(force), what);
    close();
  };
  return html`<${ConfirmDialog} ...${question} command=${force ? `${command} --force` : command} onAnswer=${answer}>
    ${children}
    <${Ended} app=${app} rollout=${rollout} />
  <//>`;
}

/** Changes the number of instances. Fails if somebody else has changed the app in the meantime. @param {Api["AppItem"]} app @param {number} instances */
const scaleTo = ({ id, version }, instances) => (/** @type {boolean} */ force) => request("PUT", pathTo("/v2/apps/{id}", { id }), { query: { force }, body: { instances }, ifMatch: version });

/** The number of instances before the app was stopped. @param {string} id @param {string[]} versions */
async function instancesBefore(id, versions) {
  for (const version of versions.slice(0, 10)) {
    const { instances } = await readVersion(id, version);
    if (instances > 0) return instances;
  }
  return 1;
}

/** @param {Asked & { versions: string[] }} props */
export function Scale({ versions, ...props }) {
  const { app } = props;
  const isStopped = app.instances === 0;
  const [typed, setTyped] = useState(String(app.instances || 1));
  useEffect(() => {
    if (isStopped) instancesBefore(app.id, versions).then((instances) => setTyped((now) => (now === "1" ? String(instances) : now)), () => {});
  }, []);
  const instances = /^\d{1,6}$/.test(typed.trim()) ? Number(typed) : null;
  const amount = instances === null ? "" : count(instances, "instance");
  return html`<${Change} ...${props} title=${isStopped ? `Start ${app.id}` : `Scale ${app.id}`} confirm=${isStopped ? "Start" : "Scale"}
    what=${isStopped ? `Start with ${amount}` : `Scaling to ${amount}`} disabled=${instances === null && "Enter a whole number"}
    command=${`drover apps scale ${app.id}=${instances ?? "N"}`} send=${scaleTo(app, instances ?? app.instances)}>
    <div class="field"><label for="instances">Instances</label>
      <input type="text" inputmode="numeric" id="instances" autocomplete="off" value=${typed} onInput=${(/** @type {any} */ event) => setTyped(event.target.value)} aria-describedby="instances-now" />
      <p id="instances-now">${isStopped ? "currently none" : `currently ${app.instances}`}</p></div>
  <//>`;
}

/** @param {Asked} props */
export const Restart = (props) => html`<${Change} ...${props} title=${`Restart ${props.app.id}?`} confirm="Restart" what="Restart"
  command=${`drover apps restart ${props.app.id}`} send=${(/** @type {boolean} */ force) => request("POST", pathTo("/v2/apps/{id}/restart", { id: props.app.id }), { query: { force } })}>
  <p>${props.app.instances === 1 ? "Its instance is" : `All ${props.app.instances} instances are`} replaced, as many at a time as the app's upgrade strategy allows.</p>
<//>`;

/** The most moves that the dialog lists. */
const MOVES_MAX = 10;

/** Shows the plan, and then starts its moves, or cancels those that are in progress. @param {Asked} props */
export function Rebalance({ app: { id }, close }) {
  const [plan, setPlan] = useState(/** @type {Api["RebalancedApp"] | null} */ (null));
  const [problem, setProblem] = useState("");
  useEffect(() => {
    request("POST", "/drover/v1/rebalance", { body: { apps: [id], dryRun: true } }).then(({ apps }) => setPlan(apps[0]), (error) => setProblem(error.message));
  }, []);
  const moves = plan?.moves ?? [], cancel = Boolean(plan?.moving);
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("POST", "/drover/v1/rebalance", { body: { apps: [id], cancel } });
    close();
  };
  return html`<${ConfirmDialog} title=${`Rebalance ${id}?`} confirm=${cancel ? "Cancel the moves" : "Move"} disabled=${!cancel && !moves.length && "There is nothing to move"}
    command=${`drover apps rebalance ${id}${cancel ? " --cancel" : ""}`} onAnswer=${answer}>
    <p role="status">${!plan ? problem || "Searching for better nodes." : plan.because ? `No instance moves: ${plan.because}.`
      : `${count(moves.length, "instance")} ${moves.length === 1 ? "is" : "are"} replaced on other nodes, with at least ${plan.minimum} up.`}</p>
    <ul>${moves.slice(0, MOVES_MAX).map(({ task, from, to }) => html`<li>${shortTask(task)} from ${from} to ${to}</li>`)}
      ${moves.length > MOVES_MAX && html`<li>and ${moves.length - MOVES_MAX} more</li>`}</ul>
  <//>`;
}

/** @param {Asked} props */
export const Stop = (props) => html`<${Change} ...${props} title=${`Stop ${props.app.id}?`} confirm="Stop" danger what="Stop"
  command=${`drover apps stop ${props.app.id}`} send=${scaleTo(props.app, 0)}>
  <p>${props.app.instances === 1 ? "Its instance is stopped" : `All ${props.app.instances} instances are stopped`}. The definition is kept, so you can start the app again.</p>
<//>`;

/** @param {Asked & { versions: number }} props */
export function Delete({ app, rollout, versions, close }) {
  const [lost, setLost] = useState(/** @type {string[]} */ ([]));
  useEffect(() => {
    readRelated(app.id).then((all) => setLost(consequencesOf(all.filter(({ id }) => id === app.id), all)), () => {});
  }, []);
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("DELETE", pathTo("/v2/apps/{id}", { id: app.id }));
    close();
    if (isYes) go(href("apps"));
  };
  return html`<${ConfirmDialog} title=${`Delete ${app.id}?`} confirm="Delete" danger name=${app.id} command=${`drover apps delete ${app.id}`} onAnswer=${answer}>
    <p>${app.running > 0 && `${count(app.running, "instance")} ${app.running === 1 ? "is" : "are"} stopped. `}The definition and its ${count(versions, "version")} are deleted permanently.</p>
    <${VolumesKept} of=${{ app: app.id }} />
    <${Ended} app=${app} rollout=${rollout} />
    <ul>${lost.map((text) => html`<li><${State} mark="warn">${text}<//></li>`)}</ul><//>`;
}

/** Ends the back-off of an app, so that its instances start immediately. @param {string} id */
export const endBackoff = (id) => request("DELETE", pathTo("/v2/queue/{id}/delay", { id }));

/** The ways to cancel a deployment. */
const ENDS = [["revert", "Restore the previous version"], ["stop", "Keep the current state"]];

/** @param {Asked} props */
export function Undo({ app, rollout, close }) {
  const [end, setEnd] = useState("revert");
  // Another deployment may start while the dialog is open.
  const [{ deployment, steps, revertWarning }] = useState(/** @type {Api["Rollout"]} */ (rollout));
  const others = othersIn(steps, app.id), isStop = end === "stop", path = pathTo("/v2/deployments/{id}", { id: deployment });
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) {
      const started = await request("DELETE", path, { query: { force: isStop } });
      if (!isStop) follow(app.id, started, "Undoing the change");
    }
    close();
  };
  const command = `sudo curl --unix-socket /run/droverd/api.sock -X DELETE http://drover${path}${isStop ? "?force=true" : ""}`;
  return html`<${ConfirmDialog} title="Cancel this deployment?" confirm="Cancel deployment" danger command=${command} onAnswer=${answer}>
    <fieldset class="tabs"><legend class="vh">Afterwards</legend>${ENDS.map(([value, text]) => html`
      <label><input type="radio" name="end" checked=${end === value} onChange=${() => setEnd(value)} /> ${text}</label>`)}</fieldset>
    <p>${isStop ? "The instances stay as they are, some old and some new. The new definition is kept." : "Another deployment restores the previous definition and instances."}${others && ` This also applies to ${others}.`}</p>
    ${!isStop && revertWarning && html`<p><${State} mark="warn">${revertWarning}<//></p>`}
  <//>`;
}

/** The definition of a version. @param {string} id @param {string} version */
const readVersion = (id, version) => request("GET", pathTo("/v2/apps/{id}/versions/{version}", { id, version }), { query: { embed: ["unit", "settling"] } });

/**
 * Rolls back to a version, by default to the newest one whose configuration differs and has come up.
 * @param {Asked & { versions: string[], to?: string }} props  versions: newest first
 */
export function RollBack({ versions, to, ...props }) {
  const { id } = props.app;
  const [found, setFound] = useState(/** @type {{ version?: string, changes?: import("../lib/definition.js").Difference[], warnings?: string[], problem?: any } | null} */ (null));
  useEffect(() => {
    const find = async () => {
      const present = await readVersion(id, versions[0]);
      const unproven = new Set((await request("GET", pathTo("/v2/apps/{id}/versions", { id }))).unproven);
      for (const version of to ? [to] : versions.slice(1).filter((one) => !unproven.has(one))) {
        const changes = differences(present, await readVersion(id, version)).filter(({ path }) => path !== "instances");
        if (!to && !changes.length) continue;
        const { warnings } = await request("POST", "/drover/v1/plan", { body: { apps: [{ id, version }], force: true } });
        return setFound({ version, changes, warnings });
      }
      setFound({ changes: [] });
    };
    find().catch((problem) => setFound({ problem }));
  }, []);
  const { version, changes = [], warnings = [], problem } = found ?? {};
  const when = version && moment(version);
  const [kept, setKept] = useState(/** @type {Api["DataRollback"] | null} */ (null));
  const [isWithData, setWithData] = useState(false);
  const rollbacks = pathTo("/drover/v1/rollbacks/{id}", { id });
  useEffect(() => {
    // Only apps with kept copies have a choice, and the response for all others would be an error.
    const find = async () => {
      const { volumes = [] } = await request("GET", "/drover/v1/volumes", { query: { copies: true, state: ["superseded"] } });
      if (!volumes.some((/** @type {Api["Volume"]} */ { keptFor }) => keptFor?.app === id && keptFor.version === version)) return;
      setKept(await request("POST", rollbacks, { body: { version, force: true, dryRun: true } }));
    };
    if (version) find().catch((problem) => setFound({ version, changes, warnings: [...warnings, problem.message] }));
  }, [version]);
  const data = isWithData && kept?.data;
  const send = async (/** @type {boolean} */ force) => {
    const answer = data ? await request("POST", rollbacks, { body: { data: data.id, force } })
      : await request("POST", "/drover/v1/apply", { body: { apps: [{ id, version }], force }, ifMatch: props.app.version });
    go(withQuery({ version: null }), { replace: true });
    return answer;
  };
  const why = !found ? "Searching for the version" : problem ? problem.message : !version && "There is no older version with a different configuration that has come up";
  return html`<${Change} ...${props} title=${when ? `Roll back to the version of ${when}?` : `Roll back ${id}`} confirm="Roll back" what=${`Rollback to the version of ${when}`} disabled=${why}
    command=${`drover apps rollback ${id}${to ? ` ${to}` : ""}${data ? " --with-data" : ""}`} send=${send}>
    ${why ? html`<p class="dim" role="status">${why}.</p>` : html`<dl class="facts">${changes.map(({ path, before, after }) => html`
      <dt><code>${path}</code></dt><dd>${before === undefined ? "not set" : valueText(before)} → ${after === undefined ? "not set" : valueText(after)}</dd>`)}
      <dt>Instances</dt><dd>${props.app.instances}, unchanged</dd></dl>`}
    ${kept && html`<p><label><input type="checkbox" checked=${isWithData} onChange=${() => setWithData(!isWithData)} /> Also return to the data that ${list(kept.data.volumes)} had <${Ago} at=${kept.data.at} /></label></p>`}
    ${(data ? ["All that was written since then is replaced, and only stays as a copy.", ...(kept?.warnings ?? [])] : warnings).map((text) => html`<p><${State} mark="warn">${text}<//></p>`)}
  <//>`;
}
