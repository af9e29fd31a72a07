// @ts-check
// What the loss of a node would cost.

import { html } from "../lib/html.js";
import { Ago, Section, State } from "../lib/parts.js";
import { count, shell, span } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { href } from "../lib/router.js";
import { Standby } from "../lib/standbys.js";

/** @type {Record<Api["LossOutcome"], [import("../lib/marks.js").Mark, string]>} */
const OUTCOMES = { recovers: ["ok", "The cluster recovers by itself"], waits: ["warn", "Something waits for its data"], fails: ["bad", "Something fails"] };

/** The most apps, jobs or volumes in the list. */
const SHOWN_MAX = 50;

/** @param {{ node: Api["Node"] }} props */
export function Loss({ node: { id, name } }) {
  // A prediction takes the leader's time, so it does not follow every event.
  const { data, problem } = useLive("/drover/v1/losses", { node: [id] }, { every: 60_000, pause: 5000, concerns: (event) => event.node === name });
  const loss = data?.nodes[0];
  return html`<${Section} title="If it is lost" command=${`drover plan --without ${shell(name)}`}>
    ${loss ? html`<${Effects} loss=${loss} />` : html`<p class="dim">${problem ? `That is unknown: ${problem.message}` : "Searching for other nodes."}</p>`}
  <//>`;
}

/** @param {{ loss: Api["NodeLoss"] }} props */
function Effects({ loss: { outcome, masters, edges, apps, jobs, volumes, otherTasks } }) {
  const [mark, text] = OUTCOMES[outcome];
  const left = (/** @type {Api["Remaining"]} */ { remaining, total, needed }, /** @type {string} */ noun, /** @type {string} */ otherwise) =>
    total > 0 && html`<li>${remaining} of ${count(total, noun)} left${remaining < needed && html`: <span class="bad">${otherwise}</span>`}.</li>`;
  const worstFirst = [...apps].sort((a, b) => b.unplaced - a.unplaced || b.waiting - a.waiting || a.remaining - b.remaining);
  const more = [apps, jobs, volumes].reduce((sum, { length }) => sum + Math.max(0, length - SHOWN_MAX), 0);
  return html`<p><${State} mark=${mark}>${text}<//></p>
    <ul>
      ${left(masters, "master", "no majority, so nothing is replaced or changed")}
      ${left(edges, "edge", "no route is served")}
      ${worstFirst.slice(0, SHOWN_MAX).map((app) => html`<li><a href=${href("app", app.app)}>${app.app}</a> ${fateOf(app)}.</li>`)}
      ${jobs.slice(0, SHOWN_MAX).map(({ job, because }) => html`<li><a href=${href("job", job)}>${job}</a> fits on no other node (${because}).</li>`)}
      ${volumes.slice(0, SHOWN_MAX).map(({ volume, backedUpAt, standby, failsOver }) => html`<li>The volume <code>${volume}</code> ${backedUpAt ? html`was last saved <${Ago} at=${backedUpAt} />` : html`<span class="warn">has no backup</span>`}.${standby && html` Its standby is <${Standby} standby=${standby} />, and ${failsOver ? "is promoted with no command" : "waits for you to promote it"}.`}</li>`)}
      ${otherTasks > 0 && html`<li>Also lost: ${count(otherTasks, "task")} of jobs, commands or frameworks.</li>`}
    </ul>
    ${more > 0 && html`<p class="more dim">The command shows ${more} more.</p>`}`;
}

/** @param {Api["LostApp"]} app */
function fateOf({ lost, remaining, failing = 0, moves, delayMs, waiting, unplaced, because, paths }) {
  const nodes = Object.entries(moves).map(([node, instances]) => `${instances} on ${node}`).join(", ");
  return [
    `loses ${lost} of ${count(lost + remaining + failing, "instance")}`,
    failing && `${failing} more not passing checks`,
    nodes && `starts ${nodes}${delayMs ? ` after ${span(delayMs)}` : ""}${remaining ? "" : ", and is down until then"}`,
    waiting ? `${waiting} waiting for ${paths ? `the data in ${paths}, which has no backup` : "volumes"}` : paths && `leaves its data in ${paths} behind`,
    unplaced && `${unplaced} not replaced (${because})`,
  ].filter(Boolean).join("; ");
}
