// @ts-check
// All volumes. The server filters, sorts and pages the list.

import { html, useMemo, useState } from "../lib/html.js";
import { Empty, Head, Section } from "../lib/parts.js";
import { count, list, number } from "../lib/format.js";
import { Rows, SortableHeading } from "../lib/rows.js";
import { Search, States } from "../lib/lists.js";
import { markOf, worst } from "../lib/marks.js";
import { href } from "../lib/router.js";
import { EVERY, isOfVolumes, volumeRow } from "../lib/volumes.js";
import { useBackups } from "../lib/backups.js";
import { Volume } from "./volume.js";

/** The names of states that would mislead. @type {Record<string, string>} */
const NAMES = { unused: "not mounted" };

/** @param {{ path: string[], query: URLSearchParams }} props */
export default function Volumes({ path, query }) {
  return path.length ? html`<${Volume} key=${path[0]} id=${path[0]} />` : html`<${List} query=${query} />`;
}

/** @param {{ query: URLSearchParams }} props */
function List({ query }) {
  const [counts, setCounts] = useState(/** @type {Api["Volumes"] | null} */ (null));
  const [app, job, node, search, order] = ["app", "job", "node", "search", "order"].map((name) => query.get(name)), state = query.getAll("state");
  const sets = useBackups(Boolean(counts?.total), app ?? job ?? undefined);
  // With another function, all rows are drawn again.
  const row = useMemo(() => (/** @type {Api["Volume"]} */ volume) => volumeRow(volume, sets), [sets]);
  const where = app || job ? ` of ${app ?? job}` : node ? ` on ${node}` : "";
  const all = html`<a class="btn" href=${href("volumes")}>Show all</a>`;
  const empty = search || where || state.length ? html`<${Empty} title="No volume matches">${all}<//>`
    : html`<${Empty} title="There are no volumes"><p class="dim">Add <code>volumes</code> to an app or a job. Its first task creates them.</p><//>`;
  return html`
    ${counts && html`<${Headline} counts=${counts} where=${where} />`}
    <${Section} title=${where ? `Volumes${where}` : "All volumes"} end=${where && all}
      between=${html`${counts && html`<${States} kind="volume" names=${NAMES} states=${counts.states} total=${counts.total} />`}<${Search} label="Find volumes" />`}>
      <table class="long">
        <thead><tr><${SortableHeading} order="name" class="name">Volume<//><${SortableHeading} order="trouble">State<//>
          <${SortableHeading} order="node" class="few m">Node<//><th scope="col" class="amounts w">Last backup</th><${SortableHeading} order="-used" class="n amounts w">Used<//></tr></thead>
        <${Rows} items="volumes" query=${{ app, job, node, search, state, order, copies: true }} columns=${5} every=${EVERY} concerns=${isOfVolumes}
          row=${row} empty=${empty} onAnswer=${setCounts} />
      </table><//>`;
}

/** @param {{ counts: Api["Volumes"], where: string }} props */
export function Headline({ counts: { total, states }, where }) {
  const sum = (/** @type {string[]} */ ...some) => some.reduce((all, state) => all + (states[state] ?? 0), 0);
  // Copies and directories that are being deleted are no volumes, and may be on any node.
  const volumes = total - sum("found", "superseded", "deleting"), away = sum("lost", "unreachable", "awaited"), unsure = volumes - sum("in-use", "unused");
  const present = Object.keys(states).filter((state) => states[state] > 0);
  const title = away ? `${number(away)} of ${count(volumes, "volume")}${where} cannot be reached`
    : states.found ? `${count(states.found, "copy", "copies")}${where} must be adopted or superseded`
    : states.importing ? `${number(states.importing)} of ${count(volumes, "volume")}${where} ${states.importing === 1 ? "is" : "are"} being restored or imported`
    : !volumes ? `No volumes${where}`
    // A volume that is being moved may be on a node that is not up.
    : unsure ? `${number(unsure)} of ${count(volumes, "volume")}${where} ${unsure === 1 ? "is" : "are"} ${unsure === states.moving ? "being moved" : "not known to be available"}`
    : volumes === 1 ? `The only volume${where} is available` : `All ${number(volumes)} volumes${where} are available`;
  const said = present.filter((state) => state !== "in-use").map((state) => `${number(states[state])} ${NAMES[state] ?? state}`);
  return html`<${Head} mark=${total ? worst(present.map((state) => markOf("volume", state)).filter((mark) => mark !== "off")) : "off"} title=${title} command="drover volumes list">
    ${said.length > 0 && `${list(said)}. `}A volume is named by its app or job, its name and its instance. It stays until you delete it.
  <//>`;
}
