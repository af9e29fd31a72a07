// @ts-check
// One framework: why it gets no offers, its properties, its offers and its tasks. An admin can remove it.

import { html, useState } from "../lib/html.js";
import { Ago, Button, ConfirmDialog, Head, Loaded, Reasons, Section } from "../lib/parts.js";
import { bytes, count, cpus, list, moment, number, percent, shell } from "../lib/format.js";
import { isOfFrameworks, namesOf, NodesWithoutOffer, Offers, reasonsOf, shareOf, taskCount } from "../lib/frameworks.js";
import { Search, States } from "../lib/lists.js";
import { myRole, useLive } from "../lib/live.js";
import { go, href } from "../lib/router.js";
import { pathTo, request } from "../lib/api.js";
import { TaskTable } from "./tasks.js";

/** @param {{ id: string }} props */
export default function FrameworkScreen({ id }) {
  const answer = useLive("/drover/v1/frameworks", {}, { every: 5000, concerns: (event) => event.framework === id });
  return html`<${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ { frameworks }) => {
    const framework = frameworks.find((one) => one.id === id);
    if (!framework) return html`<${Head} mark="off" title=${`There is no framework ${id}`} crumbs=${[["Frameworks", href("frameworks")]]}>It was removed, or it has never subscribed.<//>`;
    return html`<${View} framework=${framework} name=${namesOf(frameworks).get(id)} />`;
  }}<//>`;
}

/** @param {{ framework: Api["Framework"], name: string }} props */
function View({ framework, name }) {
  const { id, used } = framework, tasks = taskCount(framework), { share, of } = shareOf(used);
  const [isAsking, ask] = useState(false);
  const why = useLive(pathTo("/drover/v1/why/frameworks/{id}", { id }), {}, { every: 5000, concerns: isOfFrameworks }).data;
  const reasons = reasonsOf(framework, name, why), warning = reasons.find(({ state }) => state === "warn");
  return html`
    <${Head} mark=${warning ? "warn" : "ok"} title=${warning?.message ?? `${name} is connected`} crumbs=${[["Frameworks", href("frameworks")], [name, href("framework", id)]]}
      command=${`drover frameworks show ${shell(id)}`} end=${html`<${Button} allowed=${myRole() === "admin"} onClick=${() => ask(true)}>Remove<//>`}>
      ${tasks ? `${count(tasks, "task")} with ${cpus(used.cpus)} CPUs and ${bytes(used.memBytes)} of memory. The largest share is ${percent(share)} of all ${of}.` : "It has no tasks."}
    <//>
    <${Reasons} warnings=${reasons} />
    <div class="cols">
      <${Section} class="half" title="Properties"><${Properties} framework=${framework} /><//>
      <${Offers} of=${id} />
    </div>
    ${why && html`<${NodesWithoutOffer} id=${id} nodes=${why.nodes} />`}
    <${Tasks} id=${id} />
    ${isAsking && html`<${Remove} framework=${framework} done=${() => go(href("frameworks"))} leave=${() => ask(false)} />`}`;
}

/** @param {{ framework: Api["Framework"], done: () => void, leave: () => void }} props */
export function Remove({ framework, done, leave }) {
  const { id, unacknowledged } = framework, tasks = taskCount(framework);
  const answer = async (/** @type {boolean} */ isYes) => {
    if (!isYes) return leave();
    await request("POST", pathTo("/drover/v1/frameworks/{id}/remove", { id }));
    done();
  };
  return html`<${ConfirmDialog} title=${`Remove ${id} permanently?`} confirm="Remove" danger name=${tasks ? id : undefined} command=${`drover frameworks remove ${shell(id)}`} onAnswer=${answer}>
    <p>${tasks ? `Its ${tasks === 1 ? "task is" : `${number(tasks)} tasks are`} killed.` : "It has no tasks."}
      ${unacknowledged > 0 && ` ${count(unacknowledged, "status update")} that it has not acknowledged ${unacknowledged === 1 ? "is" : "are"} deleted.`} It can only subscribe again as a new framework.</p>
  <//>`;
}

/** @param {{ framework: Api["Framework"] }} props */
function Properties({ framework }) {
  const { id, name, roles, suppressedRoles = [], user, principal, webuiUrl, state, since, registeredAt, tasks, unacknowledged } = framework;
  const counts = /** @type {[string, number][]} */ (Object.entries(tasks)).map(([state, n]) => `${number(n)} ${state}`);
  // The framework chooses the address, which may also be a script.
  const isLink = /^https?:\/\//i.test(webuiUrl ?? "");
  return html`<dl class="facts">
    <dt>${state === "connected" ? "Connected" : "Disconnected"}</dt><dd><${Ago} at=${since} /></dd>
    <dt>Registered</dt><dd>${moment(registeredAt)}</dd>
    <dt>Roles</dt><dd>${roles.join(", ")}</dd>
    ${suppressedRoles.length > 0 && html`<dt>No offers for</dt><dd>${suppressedRoles.join(", ")} <span class="dim">at its own request</span></dd>`}
    <dt>Tasks</dt><dd>${counts.length ? list(counts) : "none"}</dd>
    <dt>Updates</dt><dd>${unacknowledged ? `${count(unacknowledged, "status update")} not acknowledged yet` : "all acknowledged"}</dd>
    <dt>Account</dt><dd>${user ? `${user}, on nodes that allow it` : "a dynamic user for each task"}</dd>
    ${principal && html`<dt>Principal</dt><dd>${principal}</dd>`}
    ${webuiUrl && html`<dt>Web page</dt><dd>${isLink ? html`<a href=${webuiUrl} target="_blank" rel="noreferrer">${webuiUrl}</a>` : webuiUrl}</dd>`}
    <dt>Name</dt><dd>${name}</dd>
    <dt>Id</dt><dd><code>${id}</code></dd>
  </dl>`;
}

/** @param {{ id: string }} props */
function Tasks({ id }) {
  const [counts, setCounts] = useState(/** @type {Api["Tasks"] | null} */ (null));
  return html`<${Section} title="Tasks" between=${counts && Boolean(counts.total) && html`<${States} kind="task" states=${counts.states} total=${counts.total} /><${Search} label="Find tasks" />`} command=${`drover tasks list --framework ${shell(id)}`}>
    <${TaskTable} filter=${{ framework: id }} onAnswer=${setCounts} />
  <//>`;
}
