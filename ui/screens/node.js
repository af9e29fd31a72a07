// @ts-check
// One node: its resources, its properties and its tasks.

import { html, useEffect, useState } from "../lib/html.js";
import { Ago, Button, Head, Loaded, Reasons, Section, Allocated } from "../lib/parts.js";
import { bytes, bytesOf, count, cpus, moment, shell, span } from "../lib/format.js";
import { markOfNode, placeOf, pressureOf, stateOf } from "../lib/nodes.js";
import { events, myRole, problemsOf, useLive } from "../lib/live.js";
import { Search, States } from "../lib/lists.js";
import { go, href } from "../lib/router.js";
import { SLOW, Usage } from "../lib/chart.js";
import { Changes, Drain, Remove } from "./node-changes.js";
import { Loss } from "./node-loss.js";
import { TaskTable } from "./tasks.js";
import { worst } from "../lib/marks.js";
import { VolumesOf } from "../lib/volumes.js";

/** @param {{ name: string }} props */
export default function NodeScreen({ name }) {
  // Search by name first. A reinstalled machine may have the name of an old node that is still listed. Then follow the node by its unique id.
  const [known, setKnown] = useState(/** @type {Api["Node"][] | null} */ (null));
  const first = useLive(known ? null : "/drover/v1/nodes", { search: name, order: "name", limit: 1000 });
  useEffect(() => {
    const same = first.data?.nodes.filter((node) => node.name === name);
    if (same) setKnown(same.sort((a, b) => Number(b.state === "up") - Number(a.state === "up")));
  }, [first.data]);
  const id = known?.[0]?.id;
  const live = useLive(id ? "/drover/v1/nodes" : null, { search: id, limit: 1 }, { every: 5000, concerns: (event) => event.node === name });
  if (known && (!id || live.data?.nodes.length === 0)) {
    return html`<${Head} mark="off" title=${`There is no node ${name}`} crumbs=${[["Nodes", href("nodes")]]}>It was removed, or it never joined.<//>`;
  }
  return html`<${Loaded} of=${known ? live : first}>${(/** @type {Api["Nodes"]} */ data) => known && html`<${View} node=${data.nodes[0]} others=${known.slice(1)} />`}<//>`;
}

/** Descriptions of states. @type {Record<string, string>} */
const STATE_TEXTS = { up: "is up", unreachable: "is unreachable", absent: "has no running agent", awaited: "has not connected since the masters were restored", down: "is shut down", cordoned: "is cordoned", maintenance: "is in maintenance", draining: "is being drained", drained: "is drained" };

/** What is worth knowing about a node, although it is no problem. @param {Api["Node"]} node @returns {any[]} */
function reasonsOf(node) {
  const { name, tasks, cordon, maintenance } = node;
  const slow = pressureOf(node);
  if (cordon?.state === "draining") return [{ state: "busy", message: `${name} is being drained`, since: cordon.since, because: `It still has ${count(tasks, "task")}.`, next: `What is left at ${moment(cordon.deadline)} is killed.` }];
  if (cordon) return [{ state: "off", message: `${name} is ${cordon.state}`, since: cordon.since, because: "Nothing starts there, because an operator has requested that.", next: "If its maintenance is over, let it run tasks again.", try: `drover nodes resume ${shell(name)}` }];
  if (maintenance?.hasStarted) return [{ state: "off", message: `${name} is in maintenance`, since: maintenance.start, because: "It only gets the tasks and volumes that fit on no other node.", next: maintenance.end ? `The window is over at ${moment(maintenance.end)}.` : "The window has no end." }];
  if (slow && slow.share >= SLOW) return [{ state: "warn", message: `${name} is short of ${slow.of}`, because: `Its tasks wait for ${slow.of} ${Math.round(100 * slow.share)} % of the time.`, next: "drover stops no tasks because of this." }];
  return [];
}

/** @param {{ node: Api["Node"], others: Api["Node"][] }} props  others: other nodes with the same name */
function View({ node, others }) {
  const { name, state, used, resources, tasks, unreachableSince } = node;
  const [removed, remove] = useState(/** @type {Api["Node"] | null} */ (null));
  const [isDraining, setDraining] = useState(false);
  const [left, setLeft] = useState(others);
  const isAdmin = myRole() === "admin";
  const said = problemsOf("node", name);
  const again = left.map((other) => ({ state: "warn", message: `An old node ${name} is still listed`, because: `The machine was reinstalled or replaced, and has a new id. The old node is ${other.state}.`, next: "Remove the old node. The dialog names the data that it still has.", other }));
  const reasons = [...said, ...(said.some(({ code }) => code === "node_cordoned") ? [] : reasonsOf(node)), ...again];
  const happened = events.value.filter((event) => ["node-changed", "cordon-changed"].includes(event.type) && event.node === name).reverse().map((event) => ({ at: event.at, text: event.state }));
  const marks = happened.length || !unreachableSince ? happened : [{ at: unreachableSince, text: state }];
  const done = () => {
    if (removed?.id === node.id) return go(href("nodes"));
    setLeft(left.filter((other) => other.id !== removed?.id));
    remove(null);
  };
  return html`
    <${Head} mark=${worst([markOfNode(node), ...reasons.map(({ state: mark = "warn" }) => mark)])} title=${`${name} ${STATE_TEXTS[stateOf(node)] ?? `is ${state}`}`} crumbs=${[["Nodes", href("nodes")], [name, href("node", name)]]}
      command=${`drover nodes show ${shell(name)}`} end=${isAdmin && html`<${Changes} node=${node} ask=${(/** @type {string} */ question) => (question === "drain" ? setDraining(true) : remove(node))} />`}>
      ${tasks ? `${count(tasks, "task")} with ${cpus(used.cpus)} of ${cpus(resources.cpus)} CPUs and ${bytesOf(used.memBytes, resources.memBytes)} of memory.` : "No task is running there."}
    <//>
    <${Reasons} warnings=${reasons} actions=${(/** @type {any} */ { other }) => other && html`<${Button} allowed=${isAdmin} onClick=${() => remove(other)}>Remove<//>`} />
    <${Usage} of=${{ node: name }} marks=${marks} />
    <div class="cols">
      <${Section} class="half" title="Resources"><${ResourcesTable} node=${node} /><//>
      <${Section} class="half" title="Properties"><${Properties} node=${node} /><//>
    </div>
    ${state === "up" && html`<${Loss} node=${node} />`}
    <${VolumesOf} of=${{ node: node.id }} />
    <${Tasks} name=${name} />
    ${removed && html`<${Remove} node=${removed} done=${done} leave=${() => remove(null)} />`}
    ${isDraining && html`<${Drain} node=${node} close=${() => setDraining(false)} />`}`;
}

/** @typedef {import("../lib/frameworks.js").Scalar} Scalar */

/** A table of resources: total, allocated to tasks, and in use. @param {{ node: Api["Node"] }} props */
function ResourcesTable({ node: { resources, used, use: measured, reserved, fileSystems = [] } }) {
  const amounts = /** @type {[string, Scalar, (amount: number) => string][]} */ ([["CPUs", "cpus", cpus], ["Memory", "memBytes", bytes], ["Disk", "diskBytes", bytes], ["GPUs", "gpus", String]]).filter(([, key]) => resources[key]);
  /** @type {Partial<Record<Scalar, number>> | undefined} */ const use = measured;
  const roles = Object.entries(reserved ?? {});
  return html`<table class="mid">
    <thead><tr><th scope="col">Resource</th><th scope="col" class="n">Total</th><th scope="col" class="n">Allocated</th><th scope="col" class="n m">In use</th><th scope="col" class="scope m"><span class="vh">Share</span></th></tr></thead>
    <tbody>${amounts.map(([name, key, text]) => html`<tr><th scope="row">${name}</th><td class="n">${text(resources[key] ?? 0)}</td><td class="n">${text(used[key] ?? 0)}</td><td class="n m">${use?.[key] === undefined ? "–" : text(use[key])}</td>
      <td class="m"><${Allocated} total=${resources[key]} taken=${used[key]} used=${use?.[key]} label=${`${text(used[key] ?? 0)} of ${text(resources[key] ?? 0)} allocated`} /></td></tr>`)}
      ${Object.entries(resources.custom ?? {}).map(([name, all]) => html`<tr><th scope="row">${name}</th><td class="n">${[all].flat().join(", ")}</td><td class="n">${[used.custom?.[name] ?? 0].flat().join(", ")}</td><td class="n m">–</td><td class="m"></td></tr>`)}
      ${roles.map(([role, kept]) => html`<tr><th scope="row">Reserved for ${role}</th><td colspan="4">${amounts.filter(([, key]) => kept[key]).map(([name, key, text]) => `${text(kept[key] ?? 0)} ${name === "Memory" || name === "Disk" ? `of ${name.toLowerCase()}` : name}`).join(", ")}</td></tr>`)}</tbody>
  </table>
  ${fileSystems.map(({ path, usedBytes, totalBytes }) => html`<p class="more dim">In use on the disk of <code>${path}</code>: ${bytesOf(usedBytes, totalBytes)}.</p>`)}
  ${resources.ports && resources.ports.length > 0 && html`<p class="more dim">Ports for tasks: ${resources.ports.join(", ")}. In use: ${used.ports?.length ? used.ports.join(", ") : "none"}.</p>`}`;
}

/** @param {{ node: Api["Node"] }} props */
function Properties({ node }) {
  const { id, address, subnet, attributes, version, systemd, bootId, enforces, hasReflinks, needsReflinks, seenAgoMs, unreachableSince, maintenance } = node;
  const place = placeOf(node);
  const rest = Object.entries(attributes);
  return html`<dl class="facts">
    ${address && html`<dt>Address</dt><dd>${address}</dd>`}
    ${subnet && html`<dt>Subnet</dt><dd><code>${subnet}</code> <span class="dim">on the</span> <a href=${href("network")}>cluster network</a></dd>`}
    <dt>Last contact</dt><dd>${unreachableSince ? html`<${Ago} at=${unreachableSince} />` : seenAgoMs === undefined || seenAgoMs === null ? "none since the leader was elected" : `${span(seenAgoMs)} ago`}</dd>
    ${maintenance && html`<dt>Maintenance</dt><dd>from ${moment(maintenance.start)}${maintenance.end ? ` to ${moment(maintenance.end)}` : ", without an end"}</dd>`}
    <dt>Attributes</dt><dd>${rest.length ? rest.map(([key, value]) => html`<code>${key}=${value}</code> `) : html`<span class="dim">none${!place && ", so constraints can only use its name"}</span>`}</dd>
    <dt>drover</dt><dd>${version || "unknown"}</dd>
    <dt>systemd</dt><dd>${systemd}</dd>
    <dt>Limits</dt><dd>${enforces?.length ? `the kernel enforces limits for ${enforces.join(", ")}` : html`<span class="warn">the kernel enforces none, so tasks can exceed their resources</span>`}</dd>
    <dt>Reflinks</dt><dd>${hasReflinks ? "yes, so a copy of a volume shares its blocks" : html`no${needsReflinks?.length ? html`<span class="warn">, but needed by ${needsReflinks.join(", ")}</span>` : ""} <span class="dim">(run</span> <code>drover node volume-file SIZE</code> <span class="dim">on the node to get them)</span>`}</dd>
    <dt>Id</dt><dd><code>${id}</code></dd>
    <dt>Boot</dt><dd><code>${bootId}</code></dd>
  </dl>`;
}

/** @param {{ name: string }} props */
function Tasks({ name }) {
  const [counts, setCounts] = useState(/** @type {Api["Tasks"] | null} */ (null));
  return html`<${Section} title="Tasks" between=${counts && Boolean(counts.total) && html`<${States} kind="task" states=${counts.states} total=${counts.total} /><${Search} label="Find tasks" />`} command=${`drover tasks list --node ${shell(name)}`}>
    <${TaskTable} filter=${{ node: name }} onAnswer=${setCounts} onNode />
  <//>`;
}
