// @ts-check
// The cluster network with the subnets of its nodes and a test from node to node, and the certificates of routed host names.

import { html, useState } from "../lib/html.js";
import { Button, Head, Loaded, More, Reasons, Section, State } from "../lib/parts.js";
import { count, number } from "../lib/format.js";
import { Certificates } from "../lib/certificates.js";
import { useAnnounced } from "../lib/announce.js";
import { useLive } from "../lib/live.js";
import { href } from "../lib/router.js";
import { request } from "../lib/api.js";

/** The number of nodes in the table. Those with a problem come first. */
const NODES_MAX = 100;

export default function Network() {
  const answer = useLive("/drover/v1/network", {}, { concerns: ({ type }) => type === "network-changed" || type === "node-changed" });
  const [test, setTest] = useState(/** @type {Api["NetworkTest"] | null} */ (null));
  const working = test?.paths.filter(({ mtu, largestPacket }) => (largestPacket ?? 0) >= mtu).length ?? 0;
  const result = !test ? "" : test.paths.length ? `${number(working)} of ${count(test.paths.length, "path")} between nodes carry packets of full size.` : "There is no path between two nodes to test.";
  useAnnounced(result);
  const run = async () => setTest(await request("GET", "/drover/v1/network/test"));
  return html`<${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ { inUse, range, nodesMax, tasksPerNodeMax, port, mtu, nodes, warnings: known }) => {
    const warnings = [...known, ...(test?.warnings ?? []).filter(({ message }) => !known.some((other) => other.message === message))];
    const tasks = nodes.reduce((sum, node) => sum + node.tasks, 0), sorted = nodes.toSorted((a, b) => Number(!a.problem) - Number(!b.problem));
    return html`
      <${Head} mark=${!inUse ? "off" : warnings.length ? "warn" : "ok"} command="drover network"
        title=${inUse ? `${count(tasks, "task has", "tasks have")} an address on the cluster network` : "Nothing uses the cluster network"}
        end=${inUse && html`<${Button} failed="Nothing was tested" onClick=${run}>Test from node to node<//>`}>
        <code>${range}</code> serves ${count(nodesMax, "node")} with ${count(tasksPerNodeMax, "task")} each.
        ${" "}Packets travel ${port ? `through WireGuard on UDP port ${port}` : "unencrypted, by plain routes"}${mtu ? `, with the MTU ${mtu}` : ""}. ${result}<//>
      <${Reasons} warnings=${warnings} />
      <${Section} title="Nodes"><table>
        <thead><tr><th scope="col">Node</th><th scope="col">Subnet</th><th scope="col" class="n">Tasks</th><th scope="col" class="m">Reached at</th></tr></thead>
        <tbody>${sorted.slice(0, NODES_MAX).map(({ id, name, subnet, tasks, endpoint, problem }) => html`<tr key=${id}>
          <th scope="row"><a href=${href("node", name)}>${name}</a></th>
          <td class="wrap">${subnet ? html`<code>${subnet}</code>` : html`<span class="dim">none</span>`} ${problem && html`<${State} mark=${subnet ? "warn" : "off"}>${problem}<//>`}</td>
          <td class="n">${number(tasks)}</td><td class="m">${endpoint ?? "–"}</td></tr>`)}</tbody></table>
        <${More} shown=${NODES_MAX} total=${nodes.length} noun="nodes" /><//>
      <${Certificates} />`;
  }}<//>`;
}
