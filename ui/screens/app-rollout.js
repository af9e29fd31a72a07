// @ts-check
// The state of an app's rollout, the requests of its canaries, and the buttons that promote, pause, resume and undo it.

import { html } from "../lib/html.js";
import { Button, mayWrite, Section, State } from "../lib/parts.js";
import { count, list, number, withTimes } from "../lib/format.js";
import { href } from "../lib/router.js";
import { pathTo, request } from "../lib/api.js";
import { whyUncounted } from "../lib/traffic.js";

/** @typedef {import("../lib/traffic.js").Traffic} Traffic */

/** What can be done in each state. @type {Record<string, string[]>} */
const ACTIONS = { "canary-up": ["Promote", "Pause"], paused: ["Resume"], failed: [], "rolled-back": [] };

/** @param {{ id: string, status?: Api["RolloutStatus"] | null, traffic: Traffic, undo?: () => void }} props  undo: only during a deployment */
export function RolloutControl({ id, status, traffic, undo }) {
  const send = (/** @type {string} */ label) =>
    request("POST", pathTo("/drover/v1/rollouts/{id}", { id }), { body: { action: /** @type {Api["RolloutRequest"]["action"]} */ (label.toLowerCase()) } });
  const buttons = (ACTIONS[status?.state ?? ""] ?? ["Pause"]).map((action) =>
    html`<${Button} key=${action} kind=${action === "Promote" ? "main" : ""} allowed=${mayWrite(id)} onClick=${() => send(action)}>${action}<span class="vh"> the rollout</span><//>`);
  const hasCanaries = traffic.data?.canaries || status?.state === "canary-up";
  return html`<${Section} id="rollout-state" title="Rollout" command=${status?.continueWith ?? `drover why ${id}`}
    note=${undo && html`<a href=${`${href("app", id, { tab: "instances" })}#deployment`}>its steps and instances</a>`}>
    <p>${withTimes(status?.summary ?? "in progress")} ${status?.failedTask && html`<a href=${href("task", status.failedTask)}>Log of the failed task</a>`}</p>
    <div class="btns more">${buttons}${undo && html`<${Button} allowed=${mayWrite(id)} onClick=${undo}>Undo<//>`}${hasCanaries && html`<p id="canaries"><${Canaries} traffic=${traffic} /></p>`}</div><//>`;
}

/** @param {{ traffic: Traffic }} props */
export function Canaries({ traffic }) {
  const canaries = traffic.data?.canaries, uncounted = whyUncounted(traffic);
  if (!canaries || (uncounted && !canaries.total)) return html`<span class="dim">The requests to the canaries are not known. ${uncounted}</span>`;
  const { total, failed, isUnreachable, unknownEdges, maxErrors } = canaries;
  const share = failed > 0 ? ` (${Number(((100 * failed) / total).toPrecision(failed * 10 < total ? 2 : 3))} %)` : "";
  return html`${isUnreachable ? html`<${State} mark="bad">Edges cannot connect to the canaries<//>`
    : total ? html`<${State} mark=${failed ? "warn" : unknownEdges.length ? "lost" : "ok"}>Canaries: <b>${count(total, "request")}, ${count(failed, "error")}</b>${share}<//>`
    : html`<${State} mark="off">No request to the canaries was counted yet<//>`}
    ${maxErrors && html` <span class="dim">The limit is ${maxErrors}.</span>`}
    ${unknownEdges.length > 0 && html` <span class="warn">The requests at ${unknownEdges.length > 3 ? `${number(unknownEdges.length)} edges` : list(unknownEdges)} are unknown.</span>`}`;
}
