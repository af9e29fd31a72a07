// @ts-check
// Nodes: problems, a map of all tasks, and a table.

import { html, useEffect, useMemo, useState } from "../lib/html.js";
import { Cells, Command, Empty, Head, Icon, Loaded, Loading, More, Reasons, Section, Allocated } from "../lib/parts.js";
import { bytes, bytesOf, count, cpus, list, millis, number, percent } from "../lib/format.js";
import { markOfNode, NodeState, placeOf, places, pressureOf } from "../lib/nodes.js";
import { SortableHeading, Rows } from "../lib/rows.js";
import { Search, States } from "../lib/lists.js";
import { events, myRole, problemsOf, read, status, useLive } from "../lib/live.js";
import { markOf, worst } from "../lib/marks.js";
import { go, href, withQuery } from "../lib/router.js";
import { SLOW } from "../lib/chart.js";
import Node from "./node.js";
import { StartUpgrade, Upgrade } from "./node-upgrade.js";

/** Up to this number of nodes, the map shows each with its tasks. Beyond it, there is one cell for each node. */
const FEW = 60;

/** The number of tasks with their own block, largest first. */
const BLOCKS_MAX = 1000;

/** The number of problems shown above the map. */
const REASONS_MAX = 10;

/** @param {{ path: string[], query: URLSearchParams }} props */
export default function Nodes({ path, query }) {
  if (path.length) return html`<${Node} key=${path[0]} name=${path[0]} />`;
  return html`<${All} query=${query} />`;
}

const ofNodes = (/** @type {Api["Event"]} */ { type }) => type === "node-changed";
const isOfList = (/** @type {Api["Event"]} */ { type }) => type === "node-changed" || type === "cordon-changed";

/** @param {{ query: URLSearchParams }} props */
function All({ query }) {
  const few = useLive("/drover/v1/nodes", { order: "name", limit: FEW }, { every: 5000, concerns: (event) => isOfList(event) || event.type === "task-changed" });
  const search = query.get("search"), state = query.getAll("state");
  const noMatch = html`<${Empty} title=${search ? `No node matches “${search}”` : "No node is in this state"}><a class="btn" href=${withQuery({ search: null, state: null })}>Show all</a><//>`;
  return html`<${Loaded} of=${few}>${(/** @type {Data<typeof few>} */ { nodes, total, states }) => {
    if (!total) return html`<${NoNodes} />`;
    const warnings = problemsOf("node");
    return html`
      <${Headline} warnings=${warnings} total=${total} states=${states} />
      <${Reasons} warnings=${warnings.slice(0, REASONS_MAX)} />
      <${More} shown=${REASONS_MAX} total=${warnings.length} noun="nodes with problems" />
      <${Upgrade} />
      ${total <= FEW ? html`<${Blocks} nodes=${nodes} />` : html`<${ManyNodes} total=${total} />`}
      <${Section} title="All nodes" between=${html`<${States} kind="node" states=${states} total=${total} /><${Search} label="Find nodes" />`}
        end=${myRole() === "admin" && html`<${StartUpgrade} /><a class="btn" href=${`${href("settings")}#join`}>Add a node</a>`}>
        <table class="long">
          <thead><tr><${SortableHeading} order="name">Node<//><${SortableHeading} order="trouble" class="state">State<//><th scope="col" class="m">Location</th><${SortableHeading} order="-tasks" class="n few m">Tasks<//>
            <${SortableHeading} order="-cpus" class="n w">CPUs allocated<//><th scope="col" class="n few w">in use</th><${SortableHeading} order="-memory" class="n m">Memory allocated<//><th scope="col" class="n few w">in use</th>
            <th scope="col" class="n few m">Pressure</th><th scope="col" class="n few w">systemd</th></tr></thead>
          <${Rows} query=${{ search, state, order: query.get("order") }} items="nodes" columns=${10} concerns=${isOfList} row=${row} empty=${noMatch} />
        </table>
        <p class="more dim">Pressure: the share of the last minute in which tasks waited for memory, CPU or disk, whichever is highest.</p>
      <//>`;
  }}<//>`;
}

/** @param {Api["Node"]} node */
function row(node) {
  const { name, used, use, resources, tasks, systemd } = node;
  const slow = pressureOf(node);
  return html`<tr>
    <th scope="row"><a href=${href("node", name)}>${name}</a></th><td><${NodeState} node=${node} /></td><td class="m">${placeOf(node) ?? html`<span class="dim">–</span>`}</td><td class="n m">${number(tasks)}</td>
    <td class="n w">${cpus(used.cpus)} / ${cpus(resources.cpus)}</td><td class="n w">${use ? cpus(use.cpus) : "–"}</td>
    <td class="n m">${bytesOf(used.memBytes, resources.memBytes).replace(" of ", " / ")}</td><td class="n w">${use?.memBytes === undefined ? "–" : bytes(use.memBytes)}</td>
    <td class="n m">${slow ? html`<span class=${slow.share >= SLOW ? "warn" : undefined}>${percent(slow.share)}</span>` : "–"}</td><td class="n w dim">${systemd}</td>
  </tr>`;
}

/** Descriptions of states: singular and plural. @type {[string, string, string][]} */
const STATE_TEXTS = [["unreachable", "is unreachable", "are unreachable"], ["down", "is shut down", "are shut down"], ["absent", "has no running agent", "have no running agent"],
  ["awaited", "has not connected since the restore", "have not connected since the restore"], ["draining", "is being drained", "are being drained"], ["cordoned", "is cordoned", "are cordoned"], ["drained", "is drained", "are drained"],
  ["maintenance", "is in maintenance", "are in maintenance"]];

/** @param {{ warnings: Api["Warning"][], total: number, states: Record<string, number> }} props */
function Headline({ warnings, total, states }) {
  const { room } = status.value ?? {};
  const up = ["up", "draining", "cordoned", "drained", "maintenance"].reduce((sum, state) => sum + (states[state] ?? 0), 0);
  const found = STATE_TEXTS.filter(([state]) => states[state] > 0);
  const away = found.reduce((sum, [state]) => sum + states[state], 0);
  const how = (/** @type {[string, string, string]} */ [state, one, more]) => (states[state] === 1 ? one : more);
  const title = warnings.length > 0 && warnings.length < 3 ? warnings.map(({ message }) => message).join(", ")
    : warnings.length ? `${number(Math.max(warnings.length, away))} of ${count(total, "node")} need attention`
    : found.length ? `${number(away)} of ${count(total, "node")} ${found.length === 1 ? how(found[0]) : "start no new tasks"}`
    : total === 1 ? "The only node is up" : `All ${number(total)} nodes are up`;
  const marks = [...warnings.map(({ state = "warn" }) => state), ...found.map(([state]) => markOf("node", state))];
  return html`<${Head} mark=${worst(marks)} title=${title} command="drover nodes list">
    ${found.length > 1 && `${list(found.map((one) => `${number(states[one[0]])} ${how(one)}`))}. `}${marks.length > 0 && found.length < 2 && `${number(up)} of ${count(total, "node")} ${up === 1 ? "is" : "are"} up. `}
    ${room?.memBytes && `The most free resources on one node are ${bytes(room.memBytes.amount)} of memory${room.cpus ? ` and ${cpus(room.cpus.amount)} CPUs` : ""}.`}
  <//>`;
}

/** The screen without any nodes: how to add the first one. */
const NoNodes = () => html`
  <${Head} mark="off" title="There are no nodes yet" command="drover nodes list">A node is a machine that runs tasks.<//>
  <${Empty} title="Add a node"><p class="dim">You need two commands:</p>
    <ol><li>on a master <${Command} command="drover token create --role agent" /></li><li>on the new machine <${Command} command=${`drover nodes join --token … --master ${status.value?.leader?.address ?? "MASTER:7071"}`} /></li></ol><//>`;

/** A block for each task, as wide as its memory. @param {{ nodes: Api["Node"][] }} props */
function Blocks({ nodes }) {
  const tasks = useLive("/drover/v1/tasks", { order: "-memory", limit: BLOCKS_MAX }, { every: 5000, concerns: ({ type }) => type === "task-changed" });
  /** @type {Map<string, Api["Task"][]>} */ const on = new Map();
  for (const task of tasks.data?.tasks ?? []) on.set(task.node, [...(on.get(task.node) ?? []), task]);
  const key = html`<ul class="key">
    <li><svg aria-hidden="true" class="bar mem"><rect class="taken" width="100%" height="100%" /></svg>one block for each task, with the width of its memory</li>
    <li><svg aria-hidden="true" class="bar mem"><rect class="used" width="100%" height="100%" /></svg>in use</li><li>below: CPUs</li></ul>`;
  return html`<${Section} title="Tasks by node" end=${key}>
    <div class="zones">${places(nodes).map(([place, here], _, all) => html`<section key=${place}>
      <h3 class=${all.length === 1 && !place ? "vh" : undefined}>${place || (all.length === 1 ? "Nodes" : "No location")}</h3>
      <ul>${here.map((node) => html`<${NodeBlocks} key=${node.id} node=${node} tasks=${on.get(node.name) ?? []} />`)}</ul></section>`)}</div>
  <//>`;
}

/** The gap between two blocks, in per cent. */
const GAP = 0.4;

/** @param {{ node: Api["Node"], tasks: Api["Task"][] }} props */
function NodeBlocks({ node, tasks }) {
  const { name, resources, used, use, state } = node;
  const mark = markOfNode(node), total = resources.memBytes || 1;
  // All smaller tasks together have one block.
  const rest = used.memBytes - tasks.reduce((sum, { limits }) => sum + (limits?.memBytes ?? 0), 0);
  const blocks = [...tasks.map((task) => ({ task, size: task.limits?.memBytes ?? 0, used: task.use?.memBytes })), { task: null, size: Math.max(0, rest), used: undefined }].filter(({ size }) => size > 0);
  let x = 0;
  const open = (/** @type {any} */ event) => {
    const id = event.target.dataset?.task;
    if (id) go(href("task", id));
  };
  return html`<li>
    <a href=${href("node", name)}><${Icon} mark=${mark} /> ${name}</a>${mark === "ok" ? html`<span class="dim">${bytesOf(used.memBytes, resources.memBytes)}</span>` : html`<${NodeState} node=${node} short />`}
    <svg class="bar mem" role="img" aria-label=${`${count(node.tasks, "task")} with ${bytesOf(used.memBytes, resources.memBytes)} of memory`} onClick=${open}>
      ${blocks.map(({ task, size, used: inUse }) => {
        const from = x, width = Math.max(0.2, (100 * size) / total - GAP), share = Math.min(1, (inUse ?? 0) / size);
        x += (100 * size) / total;
        if (state !== "up") return html`<rect class="gone" data-task=${task?.id} x=${`${from + 0.2}%`} y="1" width=${`${width}%`} height="22" />`;
        return html`<rect class="taken" data-task=${task?.id} x=${`${from}%`} width=${`${width}%`} height="100%" />
          ${share > 0 && html`<rect class=${mark === "warn" ? "warn" : "used"} data-task=${task?.id} x=${`${from}%`} y=${`${100 * (1 - share)}%`} width=${`${width}%`} height=${`${100 * share}%`} />`}`;
      })}</svg>
    <${Allocated} total=${resources.cpus} taken=${used.cpus} used=${use?.cpus} label=${`${cpus(used.cpus)} of ${cpus(resources.cpus)} CPUs allocated${use ? `, ${cpus(use.cpus)} in use` : ""}`} />
  </li>`;
}

/** The pause between two requests for all nodes, in milliseconds. In between, events update their states. */
const PAUSE = 60_000;

/** Many nodes: a cell for each, and the allocated resources of each location. @param {{ total: number }} props */
function ManyNodes({ total }) {
  const [known, setKnown] = useState(/** @type {{ at: number, nodes: Api["Node"][] } | null} */ (null));
  useEffect(() => {
    let isWanted = true;
    /** @type {any} */ let timer;
    const load = async () => {
      const at = Date.now();
      const nodes = document.hidden ? null : await readAll().catch(() => null);
      if (!isWanted) return;
      if (nodes) setKnown({ at, nodes });
      timer = setTimeout(load, nodes ? PAUSE : 5000);
    };
    load();
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, []);
  const changed = known ? events.value.filter((event) => ofNodes(event) && millis(event.at) > known.at).map(({ node, state }) => `${node} ${state}`).reverse().join("\n") : "";
  const drawn = useMemo(() => {
    if (!known) return html`<${Loading} />`;
    const states = new Map(changed.split("\n").filter(Boolean).map((line) => /** @type {[string, string]} */ (line.split(" "))));
    const now = known.nodes.map((node) => ({ ...node, state: /** @type {Api["NodeState"]} */ (states.get(node.name) ?? node.state) })).filter(({ state }) => state !== "gone");
    return html`<div class="zones">${places(now).map(([place, here]) => html`<${Location} key=${place} name=${place || "No location"} nodes=${here} />`)}</div>`;
  }, [known, changed]);
  return html`<${Section} title="Nodes by location" note=${`${number(total)} nodes, those with problems first`} end=${html`<ul class="key"><li>one cell for each node</li><li>below: memory and CPUs, in use is dark</li></ul>`}>${drawn}<//>`;
}

/** @param {{ name: string, nodes: Api["Node"][] }} props */
function Location({ name, nodes }) {
  /** @type {Record<string, number>} */ const marks = {};
  const sum = (/** @type {(node: Api["Node"]) => number | undefined} */ of) => nodes.reduce((all, node) => all + (of(node) ?? 0), 0);
  for (const node of nodes) marks[markOfNode(node)] = (marks[markOfNode(node)] ?? 0) + 1;
  const up = nodes.filter(({ state, isAwaited }) => state === "up" && !isAwaited).length;
  const memory = { total: sum(({ resources }) => resources.memBytes), taken: sum(({ used }) => used.memBytes), used: sum(({ use }) => use?.memBytes) };
  const cpu = { total: sum(({ resources }) => resources.cpus), taken: sum(({ used }) => used.cpus), used: sum(({ use }) => use?.cpus) };
  return html`<section><h3>${name}</h3><ul><li>
    <span>${count(nodes.length, "node")}</span><span class="dim">${bytesOf(memory.taken, memory.total)}</span>
    <${Cells} marks=${marks} small label=${`${number(up)} of ${count(nodes.length, "node")} up`} />
    <${Allocated} ...${memory} label=${`${bytesOf(memory.taken, memory.total)} of memory allocated`} /><${Allocated} ...${cpu} label=${`${cpus(cpu.taken)} of ${cpus(cpu.total)} CPUs allocated`} />
  </li></ul></section>`;
}

/** Loads all nodes, page by page. */
async function readAll() {
  /** @type {Api["Node"][]} */ const all = [];
  for (;;) {
    const { nodes, matched } = await read("/drover/v1/nodes", { order: "name", offset: all.length, limit: 1000 });
    all.push(...nodes);
    if (!nodes.length || all.length >= (matched ?? all.length)) return all;
  }
}
