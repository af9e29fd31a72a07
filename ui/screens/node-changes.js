// @ts-check
// The changes of a node, each with its dialog: draining, cordoning, resuming and removing it.

import { html, useEffect, useState } from "../lib/html.js";
import { Button, ConfirmDialog, State } from "../lib/parts.js";
import { count, list, shell } from "../lib/format.js";
import { request } from "../lib/api.js";

/** @param {any} node @param {"cordon" | "drain" | "resume" | "remove"} action @param {object} [body] */
const change = ({ id }, action, body) => request("POST", `/drover/v1/nodes/${encodeURIComponent(id)}/${action}`, { body });

/**
 * The buttons for the changes that are possible now. @param {{ node: any, ask: (question: "drain" | "remove") => void }} props
 *   ask: opens a dialog
 */
export function Changes({ node, ask }) {
  const { cordon, state } = node;
  return html`
    ${(!cordon || cordon.state === "cordoned") && html`<${Button} onClick=${() => ask("drain")}>Drain<//>`}
    ${cordon ? html`<${Button} onClick=${() => change(node, "resume")}>Resume<//>` : html`<${Button} onClick=${() => change(node, "cordon")}>Cordon<//>`}
    ${state !== "up" && html`<${Button} onClick=${() => ask("remove")}>Remove<//>`}`;
}

/** When the tasks are killed that cannot be moved: the value for the master, and the text. */
const DEADLINES = [["10min", "10 minutes"], ["1h", "1 hour"], ["1d", "1 day"], ["0s", "now, all of them"]];

/** @param {{ node: any, close: () => void }} props */
export function Drain({ node, close }) {
  const { id, name } = node;
  const [deadline, setDeadline] = useState("1h");
  const [preview, setPreview] = useState(/** @type {any} */ (null));
  useEffect(() => {
    request("GET", `/drover/v1/nodes/${encodeURIComponent(id)}/drain`).then(setPreview, (problem) => setPreview({ problem }));
  }, []);
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) await change(node, "drain", { deadline });
    close();
  };
  return html`<${ConfirmDialog} title=${`Drain ${name}?`} confirm="Drain" danger command=${`drover nodes drain ${shell(name)} --deadline ${deadline}`} onAnswer=${answer}>
    <p>Its tasks are moved to other nodes. Nothing starts there until you resume the node.</p>
    ${preview ? html`<${Preview} preview=${preview} />` : html`<p class="dim" role="status">Searching for other nodes.</p>`}
    <fieldset class="tabs"><legend>Kill what is left after</legend>${DEADLINES.map(([value, text]) => html`
      <label><input type="radio" name="deadline" checked=${deadline === value} onChange=${() => setDeadline(value)} /> ${text}</label>`)}</fieldset>
  <//>`;
}

/** What leaves the node. @param {{ preview: any }} props */
function Preview({ preview: { problem, apps, moreApps, jobs, frameworkTasks } }) {
  if (problem) return html`<p class="dim">What would move is unknown: ${problem.message}</p>`;
  const moving = apps.reduce((/** @type {number} */ sum, /** @type {any} */ { instances, immovable }) => sum + instances - immovable, 0);
  return html`<ul>
    ${apps.filter((/** @type {any} */ { immovable }) => immovable > 0).map((/** @type {any} */ { app, instances, immovable, because, remaining, minimum }) => html`
      <li><${State} mark=${remaining < minimum ? "bad" : "warn"}>${app}<//>: ${immovable} of ${count(instances, "instance")} cannot be moved${because && ` (${because})`}. After the drain ${remaining} ${remaining === 1 ? "is" : "are"} up${remaining < minimum && `, and at least ${minimum} should be`}.</li>`)}
    ${apps.filter((/** @type {any} */ { data, instances, immovable }) => data && instances > immovable).map((/** @type {any} */ { app, data }) => html`
      <li><${State} mark="bad">${app}<//>: its data in ${data} stays here, and is missing where it moves.</li>`)}
    ${moving > 0 && html`<li>${count(moving, "instance")}${moreApps > 0 && ` and those of ${count(moreApps, "more app")}`} can be moved.</li>`}
    ${jobs.length > 0 && html`<li>Runs of ${list(jobs.slice(0, 5))}${jobs.length > 5 && ` and ${jobs.length - 5} more`} may finish until the deadline.</li>`}
    ${frameworkTasks > 0 && html`<li><${State} mark="warn">${count(frameworkTasks, "task")} of frameworks<//> ${frameworkTasks === 1 ? "is" : "are"} killed immediately.</li>`}
    ${!moving && !apps.length && !jobs.length && !frameworkTasks && html`<li>It has no tasks.</li>`}
  </ul>`;
}

/** @param {{ node: any, done: () => void, leave: () => void }} props */
export function Remove({ node, done, leave }) {
  const { id, name, tasks } = node;
  const [dataOf, setDataOf] = useState(/** @type {string[]} */ ([]));
  useEffect(() => void request("GET", `/drover/v1/nodes/${encodeURIComponent(id)}/drain`).then((preview) => setDataOf(preview.dataOf ?? []), () => {}), []);
  const answer = async (/** @type {boolean} */ isYes) => {
    if (!isYes) return leave();
    await change(node, "remove", {});
    done();
  };
  return html`<${ConfirmDialog} title=${`Remove ${name} permanently?`} confirm="Remove" danger name=${name} command=${`drover nodes remove ${shell(id)}`} onAnswer=${answer}>
    <p>${tasks ? `Its ${count(tasks, "task")} ${tasks === 1 ? "counts" : "count"} as lost and ${tasks === 1 ? "is" : "are"} replaced on other nodes if necessary, without the data that is on this one.` : "No task is running there."} If the machine returns, it has to join again.</p>
    ${dataOf.length > 0 && html`<p><${State} mark="warn">It has the data of ${list(dataOf)}.<//></p>`}
  <//>`;
}
