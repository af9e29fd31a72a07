// @ts-check
// The changes of a node, each with its dialog: draining, cordoning, resuming and removing it.

import { html, useEffect, useState } from "../lib/html.js";
import { Button, ConfirmDialog, State } from "../lib/parts.js";
import { count, list, shell } from "../lib/format.js";
import { pathTo, request } from "../lib/api.js";
import { VolumesOn } from "../lib/volumes.js";

/** @param {Api["Node"]} node @param {"cordon" | "resume"} action */
const change = ({ id }, action) => request("POST", pathTo(`/drover/v1/nodes/{id}/${action}`, { id }));

/**
 * The buttons for the changes that are possible now. @param {{ node: Api["Node"], ask: (question: "drain" | "remove") => void }} props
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

/** @param {{ node: Api["Node"], close: () => void }} props */
export function Drain({ node, close }) {
  const { id, name } = node;
  const [deadline, setDeadline] = useState("1h");
  const [preview, setPreview] = useState(/** @type {Api["DrainPreview"] | { problem: Error } | null} */ (null));
  useEffect(() => {
    request("GET", pathTo("/drover/v1/nodes/{id}/drain", { id })).then(setPreview, (problem) => setPreview({ problem }));
  }, []);
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("POST", pathTo("/drover/v1/nodes/{id}/drain", { id }), { body: { deadline } });
    close();
  };
  return html`<${ConfirmDialog} title=${`Drain ${name}?`} confirm="Drain" danger command=${`drover nodes drain ${shell(name)} --deadline ${deadline}`} onAnswer=${answer}>
    <p>Its tasks are moved to other nodes. Nothing starts there until you resume the node.</p>
    ${preview ? html`<${Preview} preview=${preview} />` : html`<p class="dim" role="status">Searching for other nodes.</p>`}
    <${VolumesOn} node=${id}>Their instances stop and wait for this node. To avoid that, move the volumes first, or add <code>--move-volumes</code> to the command.<//>
    <fieldset class="tabs"><legend>Kill what is left after</legend>${DEADLINES.map(([value, text]) => html`
      <label><input type="radio" name="deadline" checked=${deadline === value} onChange=${() => setDeadline(value)} /> ${text}</label>`)}</fieldset>
  <//>`;
}

/** What leaves the node. @param {{ preview: Api["DrainPreview"] | { problem: Error } }} props */
function Preview({ preview }) {
  if ("problem" in preview) return html`<p class="dim">What would move is unknown: ${preview.problem.message}</p>`;
  const { apps, moreApps = 0, jobs, frameworkTasks = 0, everyNode = [] } = preview;
  const moving = apps.reduce((sum, { instances, immovable }) => sum + instances - immovable, 0);
  return html`<ul>
    ${apps.filter(({ immovable }) => immovable > 0).map(({ app, instances, immovable, because, remaining, minimum }) => html`
      <li><${State} mark=${remaining < minimum ? "bad" : "warn"}>${app}<//>: ${immovable} of ${count(instances, "instance")} cannot be moved${because && ` (${because})`}. After the drain ${remaining} ${remaining === 1 ? "is" : "are"} up${remaining < minimum && `, and at least ${minimum} should be`}.</li>`)}
    ${apps.filter(({ data, instances, immovable }) => data && instances > immovable).map(({ app, data }) => html`
      <li><${State} mark="bad">${app}<//>: its data in ${data} stays here, and is missing where it moves.</li>`)}
    ${moving > 0 && html`<li>${count(moving, "instance")}${moreApps > 0 && ` and those of ${count(moreApps, "more app")}`} can be moved.</li>`}
    ${jobs.length > 0 && html`<li>Runs of ${list(jobs.slice(0, 5))}${jobs.length > 5 && ` and ${jobs.length - 5} more`} may finish until the deadline.</li>`}
    ${frameworkTasks > 0 && html`<li><${State} mark="warn">${count(frameworkTasks, "task")} of frameworks<//> ${frameworkTasks === 1 ? "is" : "are"} killed immediately.</li>`}
    ${everyNode.length > 0 && html`<li>Stopped last, and started again when you resume the node: ${list(everyNode.slice(0, 5))}${everyNode.length > 5 && ` and ${everyNode.length - 5} more`}.</li>`}
    ${!moving && !everyNode.length && !apps.length && !jobs.length && !frameworkTasks && html`<li>It has no tasks.</li>`}
  </ul>`;
}

/** @param {{ node: Api["Node"], done: () => void, leave: () => void }} props */
export function Remove({ node, done, leave }) {
  const { id, name, tasks } = node;
  const [dataOf, setDataOf] = useState(/** @type {string[]} */ ([]));
  useEffect(() => void request("GET", pathTo("/drover/v1/nodes/{id}/drain", { id })).then((preview) => setDataOf(preview.dataOf ?? []), () => {}), []);
  const answer = async (/** @type {boolean} */ isYes) => {
    if (!isYes) return leave();
    await request("POST", pathTo("/drover/v1/nodes/{id}/remove", { id }), { body: {} });
    done();
  };
  return html`<${ConfirmDialog} title=${`Remove ${name} permanently?`} confirm="Remove" danger name=${name} command=${`drover nodes remove ${shell(id)}`} onAnswer=${answer}>
    <p>${tasks ? `Its ${count(tasks, "task")} ${tasks === 1 ? "counts" : "count"} as lost and ${tasks === 1 ? "is" : "are"} replaced on other nodes if necessary, without the data that is on this one.` : "No task is running there."} If the machine returns, it has to join again.</p>
    ${dataOf.length > 0 && html`<p><${State} mark="warn">It has the data of ${list(dataOf)}.<//></p>`}
    <${VolumesOn} node=${id}>Tasks that need them wait until they are back on a node of the cluster. Its disk stays as it is, and so do backups.<//>
  <//>`;
}
