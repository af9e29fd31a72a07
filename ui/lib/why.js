// @ts-check
// Why something is not placed: the reasons for each node. And what `egress` has refused.

import { html, useState } from "./html.js";
import { Command, Loaded, Reasons } from "./parts.js";
import { count, list } from "./format.js";
import { status, useLive } from "./live.js";
import { pathTo } from "./api.js";

/** Up to this number of nodes, the list is open at first. */
const FEW = 50;

/** The number of rows in the table, and of nodes named in one row. */
const LINES = 20, NAMED = 6;

/** Groups nodes with the same reasons, largest group first. @param {Api["Waiting"][]} waiting @returns {{ why: string, nodes: string[] }[]} */
export function sameReasons(waiting) {
  /** @type {Map<string, Set<string>>} */ const by = new Map();
  for (const { node, reasons } of waiting.flatMap(({ nodes }) => nodes)) {
    const why = reasons.map(({ message }) => message).join("; ");
    by.set(why, (by.get(why) ?? new Set()).add(node));
  }
  return [...by].map(([why, nodes]) => ({ why, nodes: [...nodes] })).sort((a, b) => b.nodes.length - a.nodes.length);
}

/** @typedef {{ app: string, command: string } | { job: string, command: string }} Subject */

/** @param {{ app: string } | { job: string }} of */
const pathOf = (of) => ("app" in of ? pathTo("/drover/v1/why/apps/{id}", { id: of.app }) : pathTo("/drover/v1/why/jobs/{name}", { name: of.job }));

/** The warnings about what the `egress` of an app or a job has refused. @param {{ app: string } | { job: string }} of */
export function Refused(of) {
  const warnings = useLive(pathOf(of), {}, { every: 15_000, concerns: () => false }).data?.warnings ?? [];
  return html`<${Reasons} warnings=${warnings.filter(({ code }) => code === "egress_refused")} />`;
}

/** @param {Subject} props */
export function Why(props) {
  const [isOpen, open] = useState(Object.values(status.value?.agents.states ?? {}).reduce((sum, n) => sum + n, 0) <= FEW);
  return html`<details class="more" open=${isOpen} onToggle=${(/** @type {any} */ event) => open(event.target.open)}>
    <summary>Why it fits on no node</summary>${isOpen && html`<${Nodes} ...${props} />`}</details>`;
}

/** @param {Subject} props */
function Nodes({ command, ...of }) {
  const why = useLive(pathOf(of), {}, { every: 15_000, concerns: ({ type }) => type === "node-changed" });
  return html`<${Loaded} of=${why}>${(/** @type {Data<typeof why>} */ { waiting, summary }) => {
    const lines = sameReasons(waiting);
    if (!lines.length) return html`<p>${summary}</p>`;
    return html`<table><thead><tr><th scope="col">Node</th><th scope="col">Reason</th></tr></thead>
      <tbody>${lines.slice(0, LINES).map(({ why, nodes }) => html`<tr key=${why}><th scope="row">${nodes.length > NAMED ? `${nodes.slice(0, NAMED).join(", ")} and ${count(nodes.length - NAMED, "more node")}` : list(nodes)}</th><td>${why}</td></tr>`)}</tbody></table>
      ${lines.length > LINES && html`<p class="more"><${Command} command=${command} /></p>`}`;
  }}<//>`;
}
