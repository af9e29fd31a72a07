// @ts-check
// Functions and components about frameworks that several screens use.

import { html } from "./html.js";
import { Bar, Loaded, More, Section } from "./parts.js";
import { bytes, cpus, list, number, percent, shell, span } from "./format.js";
import { canChange, status, useLive } from "./live.js";
import { Until } from "./jobs.js";
import { href } from "./router.js";

/** @typedef {"cpus" | "memBytes" | "diskBytes" | "gpus"} Scalar  a resource that every node has */

/** Whether an event concerns a framework or one of its tasks. @param {Api["Event"]} event */
export const isOfFrameworks = ({ framework }) => Boolean(framework);

/** The names of frameworks by id. If several have the same name, their ids are used instead. @param {Api["Framework"][]} frameworks @returns {Map<string, string>} */
export function namesOf(frameworks) {
  /** @type {Map<string, number>} */ const counts = new Map();
  for (const { name } of frameworks) counts.set(name, (counts.get(name) ?? 0) + 1);
  return new Map(frameworks.map(({ id, name }) => [id, name && counts.get(name) === 1 ? name : id]));
}

/** The frameworks whose id or name contains a text. The master does not filter them. @template {Api["Framework"]} T @param {T[]} frameworks @param {string} text */
export function matching(frameworks, text) {
  const wanted = text.toLowerCase();
  return frameworks.filter(({ id, name }) => id.toLowerCase().includes(wanted) || name.toLowerCase().includes(wanted));
}

/** The number of tasks of a framework. @param {Api["Framework"]} framework @returns {number} */
export const taskCount = ({ tasks }) => Object.values(tasks).reduce((sum, n) => sum + n, 0);

/** Resources and their names. @type {[Scalar, string][]} */
const RESOURCES = [["cpus", "CPUs"], ["memBytes", "memory"], ["diskBytes", "disk"], ["gpus", "GPUs"]];

/** The largest of the shares of the cluster's resources. The leader compares these. @param {Api["Resources"]} used */
export function shareOf(used) {
  const total = status.value?.capacity.total;
  const shares = RESOURCES.map(([key, of]) => ({ of, share: total?.[key] ? (used[key] ?? 0) / total[key] : 0 }));
  for (const [of, amount] of Object.entries(used.custom ?? {})) shares.push({ of, share: total?.custom?.[of] ? Number(amount) / Number(total.custom[of]) : 0 });
  return shares.reduce((most, one) => (one.share > most.share ? one : most));
}

/** The result of `shareOf` with a bar. @param {{ used: Api["Resources"] }} props */
export function Share({ used }) {
  const { share, of } = shareOf(used), text = `${percent(share)} of all ${of}`;
  return html`<span class="amount" title=${text}>${percent(share)}<${Bar} parts=${[["used", Math.min(1, share)]]} label=${text} /></span>`;
}

/** The leader does not offer a node that has less free resources than both of these. */
const CPUS_MIN = 0.01, MEMORY_MIN = 32 * 2 ** 20;

/** Types of reasons that are no problem: the framework has decided it itself, or it gets offers in a moment. */
const HARMLESS = ["next", "others", "declined"];

const sentence = (/** @type {string} */ text) => `${text[0].toUpperCase()}${text.slice(1)}.`;

/**
 * Why a framework gets no offers, in the format of the masters' warnings. With the state `off` it is not a problem.
 * @param {Api["Framework"]} framework @param {string} name @param {Api["FrameworkWhy"]} [why]  without it, the reason follows from the other data
 * @returns {any[]}
 */
export function reasonsOf(framework, name, why) {
  const { id, state, since, removeAt, offers, roles, suppressedRoles = [] } = framework, tasks = taskCount(framework);
  const subject = { kind: "framework", name, id };
  if (state === "disconnected") {
    const killed = tasks > 0 && ` and its ${tasks === 1 ? "task is" : `${number(tasks)} tasks are`} killed`;
    return [{ state: "warn", message: `${name} is disconnected`, subject, since, because: "Its subscription has ended, so it gets neither offers nor status updates.",
      next: html`It is removed <${Until} at=${removeAt} />${killed}, unless it subscribes again.`, try: `drover frameworks remove ${shell(id)}` }];
  }
  // Only the leader knows the offers.
  if (offers > 0 || !status.value || !canChange.value) return [];
  if (why?.offers === 0) {
    const isHarmless = !why.nodes.length || HARMLESS.includes(why.nodes[0].kind) || tasks > 0;
    return [{ state: isHarmless ? "off" : "warn", message: `${name} gets no offers`, subject, because: sentence(why.summary), next: why.next, try: `drover why framework:${shell(id)}` }];
  }
  if (roles.length > 0 && suppressedRoles.length === roles.length) {
    return [{ state: "off", message: `${name} wants no offers`, subject, because: "It has sent SUPPRESS.", next: "It gets offers after it sends REVIVE." }];
  }
  const { room } = status.value;
  if (!room || (room.cpus.amount < CPUS_MIN && room.memBytes.amount < MEMORY_MIN)) {
    return [{ state: tasks ? "off" : "warn", message: `${name} gets no offers`, subject, because: room ? "No node has free resources." : "No node is up.",
      next: room ? "It gets offers when tasks terminate or another node joins." : "It gets offers when a node is up.", try: "drover nodes list" }];
  }
  return [{ state: "off", message: `${name} has no offers at the moment`, subject, because: "It has declined the free resources, or they are offered to other frameworks first.",
    next: `The most free resources on one node are ${cpus(room.cpus.amount)} CPUs and ${bytes(room.memBytes.amount)} of memory.` }];
}

/** The nodes that are not offered to a framework, by their reason. @param {{ id: string, nodes: Api["NodesWithoutOffer"][] }} props */
export const NodesWithoutOffer = ({ id, nodes }) => nodes.length > 0 && html`<${Section} title="Nodes without an offer" command=${`drover why framework:${shell(id)}`}>
  <table><thead><tr><th scope="col">Nodes</th><th scope="col">Reason</th></tr></thead>
    <tbody>${nodes.map(({ kind, message, count: total, names, until }) => html`<tr key=${`${kind} ${message}`}>
      <th scope="row">${total > names.length ? `${names.join(", ")} and ${number(total - names.length)} more` : list(names)}</th>
      <td>${sentence(message)}${until && html` <span class="dim">The first is offered again <${Until} at=${until} />.</span>`}</td></tr>`)}</tbody></table>
<//>`;

/** The number of offers in a list. */
const OFFERS_MAX = 20;

/** The outstanding offers, oldest first. @param {{ names?: Map<string, string>, of?: string }} props  names: of frameworks, by id; of: the id of the only framework */
export function Offers({ names, of }) {
  const answer = useLive("/drover/v1/offers", {}, { every: 3000, concerns: isOfFrameworks });
  const row = (/** @type {Api["Offer"]} */ { id, framework, role, node, resources, ageMs }) => {
    const where = html`<a href=${href("node", node)}>${node}</a>`;
    return html`<tr key=${id}>${of ? html`<th scope="row">${where}</th>` : html`<th scope="row" title=${framework}><a href=${href("framework", framework)}>${names?.get(framework) ?? framework}</a></th><td>${where}</td>`}
      <td class="w">${role}</td><td class="n m">${cpus(resources.cpus)}</td><td class="n m">${bytes(resources.memBytes)}</td><td class="n">${span(ageMs)}</td></tr>`;
  };
  return html`<${Section} class="half" id="offers" title="Offers" note="resources that frameworks can use now" command="drover offers">
    <${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ { offers }) => {
      const shown = of ? offers.filter(({ framework }) => framework === of) : offers;
      if (!shown.length) return html`<p class="dim">No resources are offered at the moment.</p>`;
      return html`<table class="long">
        <thead><tr>${!of && html`<th scope="col">Framework</th>`}<th scope="col">Node</th><th scope="col" class="w">Role</th><th scope="col" class="n m">CPUs</th><th scope="col" class="n m">Memory</th><th scope="col" class="n">Age</th></tr></thead>
        <tbody>${shown.slice(0, OFFERS_MAX).map(row)}</tbody></table>
        <${More} shown=${OFFERS_MAX} total=${shown.length} noun="offers" />`;
    }}<//>
  <//>`;
}
