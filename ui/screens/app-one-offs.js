// @ts-check
// The one-off tasks of an app: its `beforeDeploy`, and the commands of `drover apps run`.

import { html } from "../lib/html.js";
import { Ago, Section, State } from "../lib/parts.js";
import { shortTask } from "../lib/format.js";
import { oneOffState } from "../lib/marks.js";
import { href } from "../lib/router.js";

/** @param {{ id: string, oneOffs?: Api["OneOff"][] }} props */
export function OneOffs({ id, oneOffs = [] }) {
  return oneOffs.length > 0 && html`<${Section} id="one-offs" title="One-off tasks" command=${`drover apps run ${id} -- COMMAND`}><table>
    <thead><tr><th scope="col">Task</th><th scope="col">State</th><th scope="col" class="n m">Queued</th><th scope="col" class="min"><span class="vh">Log</span></th></tr></thead>
    <tbody>${oneOffs.toReversed().map((oneOff) => html`<${Row} key=${oneOff.task} ...${oneOff} />`)}</tbody></table><//>`;
}

/** @param {Api["OneOff"]} oneOff */
function Row({ task, kind, queuedAt, state, message }) {
  const { mark, word } = oneOffState(state);
  return html`<tr>
    <th scope="row">${kind === "before-deploy" ? "Before deployment" : "On request"} <span class="dim m">${shortTask(task)}</span></th>
    <td class="wrap"><${State} mark=${mark}>${word}<//> ${state !== "finished" && html`<span class="dim">${message}</span>`}</td>
    <td class="n m dim"><${Ago} at=${queuedAt} /></td>
    <td class="min">${state && state !== "dropped" && html`<a href=${href("task", task)}>Log<span class="vh"> of ${shortTask(task)}</span></a>`}</td>
  </tr>`;
}
