// @ts-check
// The state of an app's rollout, and the buttons that promote, pause and resume it.

import { html } from "../lib/html.js";
import { Button, mayWrite, Section } from "../lib/parts.js";
import { href } from "../lib/router.js";
import { pathTo, request } from "../lib/api.js";

/** What can be done in each state. @type {Record<string, string[]>} */
const ACTIONS = { "canary-up": ["Promote", "Pause"], paused: ["Resume"], failed: [], "rolled-back": [] };

/** @param {{ id: string, status?: Api["RolloutStatus"] | null }} props */
export function RolloutControl({ id, status }) {
  const send = (/** @type {string} */ label) =>
    request("POST", pathTo("/drover/v1/rollouts/{id}", { id }), { body: { action: /** @type {Api["RolloutRequest"]["action"]} */ (label.toLowerCase()) } });
  const buttons = (ACTIONS[status?.state ?? ""] ?? ["Pause"]).map((action) =>
    html`<${Button} key=${action} allowed=${mayWrite(id)} onClick=${() => send(action)}>${action}<span class="vh"> the rollout</span><//>`);
  return html`<${Section} id="rollout-state" title="Rollout" command=${status?.continueWith ?? `drover why ${id}`} end=${buttons}>
    <p>${status?.summary ?? "in progress"} ${status?.failedTask && html`<a href=${href("task", status.failedTask)}>Log of the failed task</a>`}</p><//>`;
}
