// @ts-check
// The steps of an app's deployment, and what each of its instances waits for.

import { html } from "../lib/html.js";
import { Icon, More, Section, State } from "../lib/parts.js";
import { count, number, span } from "../lib/format.js";
import { now } from "../lib/live.js";
import { markOf } from "../lib/marks.js";
import { href } from "../lib/router.js";
import { labelOf } from "./app-versions.js";

/** The effect of a step on an app: before, during and after it. @type {Record<string, [string, (up: string) => string, string]>} */
const ACTIONS = {
  start: ["starts later", (up) => `starting: ${up} up`, "started"],
  scale: ["is scaled later", (up) => `${up} up`, "scaled"],
  restart: ["is replaced later", (up) => `${up} replaced`, "replaced"],
  stop: ["stops later", () => "stopping", "stopped"],
};

const STEPS = /** @type {Record<string, [string, import("../lib/marks.js").Mark]>} */ ({ done: ["done", "ok"], now: ["now", "busy"], stuck: ["bad", "bad"], later: ["", "off"] });

/** The number of steps shown around the current one, of apps in one step, and of pairs of instances. */
const STEPS_MAX = 6, APPS_MAX = 4, PAIRS_MAX = 20;

/** @param {{ id: string, data: Api["AppDetail"] & { rollout: Api["Rollout"] }, versions: string[] }} props */
export function Deployment({ id, data: { app, rollout, tasks }, versions }) {
  const { steps, step, startedAt, instances = [] } = rollout;
  const first = Math.max(0, Math.min(step - 2, steps.length - STEPS_MAX));
  const shown = steps.slice(first, first + STEPS_MAX);
  const before = tasks.find((task) => task.version && task.version !== app.version)?.version;
  const isOver = (/** @type {Api["Replacement"]} */ { waitsFor }) => !waitsFor;
  // If there are many, the ones that are waiting come first.
  const pairs = instances.length > PAIRS_MAX ? [...instances].sort((a, b) => Number(isOver(a)) - Number(isOver(b))) : instances;
  const isReplaced = steps.some((step) => step.apps.some((one) => one.app === id && one.action === "restart"));
  return html`<${Section} id="deployment" title="Deployment" note=${`step ${Math.min(step, steps.length)} of ${steps.length}, for ${span(now.value - new Date(startedAt).getTime())}`} command="drover events -f">
    <ol class="steps" start=${first + 1}>${shown.map(({ state, apps, more = 0 }) => {
      const [kind, mark] = STEPS[state] ?? STEPS.later;
      const left = Math.max(0, apps.length - APPS_MAX) + more;
      return html`<li class=${kind} aria-current=${kind === "now" || kind === "bad" ? "step" : undefined}><${Icon} mark=${mark} /><div>
        ${apps.slice(0, APPS_MAX).map((one) => html`<p><b>${one.app === id ? id : html`<a href=${href("app", one.app)}>${one.app}</a>`}</b> <span class="dim">${stepText(state, one)}</span></p>`)}
        ${left > 0 && html`<p class="dim">and ${count(left, "more app")}</p>`}</div></li>`;
    })}</ol>
    ${pairs.length > 0 && html`<table>
      <thead><tr>${isReplaced && html`<th scope="col">${before ? `Version of ${labelOf(before, versions)}` : "Before"}</th><th scope="col" class="m"><span class="vh">replaced by</span></th>`}<th scope="col">Version of ${labelOf(app.version, versions)}</th><th scope="col" class="say">Waiting for</th></tr></thead>
      <tbody>${pairs.slice(0, PAIRS_MAX).map((pair) => html`<tr key=${pair.new?.task ?? pair.old?.task}>
        ${isReplaced && html`<td><${Side} of=${pair.old} none="stopped" /></td><td class="dim m">→</td>`}<td><${Side} of=${pair.new} none="not yet" /></td>
        <td class=${isOver(pair) ? "dim" : undefined}>${pair.waitsFor || "nothing"}</td></tr>`)}</tbody></table>
      <${More} shown=${PAIRS_MAX} total=${pairs.length} noun="instances" />`}
  <//>`;
}

/** @param {string} state @param {Api["StepApp"]} app */
function stepText(state, { action, up, instances }) {
  const [later, now, done] = ACTIONS[action] ?? ["changes later", (/** @type {string} */ text) => text, "changed"];
  return state === "done" ? done : state === "later" ? later : `${now(`${number(up)} of ${number(instances)}`)}${state === "stuck" ? ", and stuck" : ""}`;
}

/** An instance before or after a deployment. @param {{ of?: Api["Instance"], none: string }} props */
function Side({ of, none }) {
  if (!of) return html`<${State} mark="off">${none}<//>`;
  return html`<${State} mark=${markOf("task", of.state)}>${of.state}<//> <span class="dim m">on <a href=${href("task", of.task)}>${of.node}</a></span>`;
}
