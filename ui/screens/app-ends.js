// @ts-check
// How the last instances of an app have ended, as the masters have recorded it.

import { html } from "../lib/html.js";
import { Ago, Section, State } from "../lib/parts.js";
import { moment, shortTask } from "../lib/format.js";
import { now } from "../lib/live.js";
import { href } from "../lib/router.js";

/** @type {Record<string, import("../lib/marks.js").Mark>} */
const OUTCOMES = { failed: "bad", killed: "warn", lost: "lost" };

/** @param {{ id: string, ends?: Api["End"][] }} props */
export function Ends({ id, ends = [] }) {
  return ends.length > 0 && html`<${Section} id="ends" title="Last ends" command=${`drover why ${id}`}><table>
    <thead><tr><th scope="col">Task</th><th scope="col" class="m">Node</th><th scope="col">End</th><th scope="col" class="w">Version</th><th scope="col" class="n m">When</th></tr></thead>
    <tbody>${ends.map((end) => html`<${Row} key=${end.task + end.at} ...${end} />`)}</tbody></table><//>`;
}

/** @param {Api["End"]} end */
function Row({ task, node, outcome, message, attempts = 0, advice, notes = [], version, at }) {
  const details = [message, attempts > 1 && `attempt ${attempts}`, advice, ...notes.map((note) => `at its start: ${note}`)];
  return html`<tr>
    <td class="wrap"><a href=${href("task", task)} title=${task}>${shortTask(task)}</a></td>
    <td class="m">${node}</td>
    <td class="wrap"><${State} mark=${OUTCOMES[outcome] ?? "off"}>${outcome}<//> <span class="dim">${details.filter(Boolean).join("; ")}</span></td>
    <td class="w">${moment(version, now.value)}</td>
    <td class="n m dim"><${Ago} at=${at} /></td>
  </tr>`;
}
