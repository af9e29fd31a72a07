// @ts-check
// The dependencies between jobs, from left to right, and as a table. Edges to waiting jobs are dashed, and those to
// jobs that follow a failure are dotted.

import { html, useLayoutEffect, useRef } from "../lib/html.js";
import { Cells, Command, Empty, Head, Icon, Loaded, Section, State, mayWrite } from "../lib/parts.js";
import { clock, count, moment, span } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { markOf, MARKS, runState } from "../lib/marks.js";
import { href, withQuery } from "../lib/router.js";
import { afterText, startOf, resultText, allWaitingFor, waitingEdges, isOfJobs, pathOf, RunNow } from "../lib/jobs.js";

/** The size of a job's box, and the distance to the next one, in pixels. */
const BOX = { width: 164, height: 48 }, STEP = { x: 204, y: 72 };

/** The number of characters of a name that fit into a box. */
const NAME = 17;

/** The largest number of jobs in a drawing. If there are more, only those connected with the selected job are drawn. */
const DRAWN = 300;

/** @param {{ query: URLSearchParams }} props */
export default function Graph({ query }) {
  const asked = query.get("job");
  const all = useLive("/drover/v1/graph", {}, { concerns: isOfJobs });
  return html`<${Loaded} of=${all}>${(/** @type {Data<typeof all>} */ graph) => {
    if (!graph.jobs.length) return html`<${Empty} title="There are no dependencies"><p class="dim">A job with <code>parents</code> runs when they have succeeded.</p><a class="btn" href=${href("jobs")}>All jobs</a><//>`;
    const held = waitingEdges(graph), counts = new Map(graph.jobs.map(({ name }) => [name, allWaitingFor(held, name).length]));
    const trouble = [...graph.jobs].sort((a, b) => rank(a) - rank(b) || (counts.get(b.name) ?? 0) - (counts.get(a.name) ?? 0));
    // The requested job may be one of those that the response omits.
    const chosen = graph.jobs.find((job) => job.name === asked) ?? (asked && graph.truncated ? { name: asked } : trouble[0]);
    return html`<${Headline} graph=${graph} worst=${trouble[0]} />
      <div class="graphs">
        ${graph.jobs.length > DRAWN || graph.truncated ? html`<${Part} of=${chosen.name} all=${graph} />` : html`<${Drawing} graph=${graph} chosen=${chosen.name} />`}
        <${Chosen} key=${chosen.name} name=${chosen.name} graph=${graph} />
      </div>
      <${Table} graph=${graph} jobs=${trouble} />`;
  }}<//>`;
}

/** @param {string} [runOn] */
const conditionOf = (runOn) => (runOn ? ` (${runOn === "failure" ? "on failure" : runOn})` : "");

/** @param {{ state: string }} job */
const rank = ({ state }) => MARKS.indexOf(markOf("job", state));

/** @param {{ graph: Api["JobGraph"], worst: Api["GraphJob"] }} props */
function Headline({ graph, worst }) {
  const held = allWaitingFor(waitingEdges(graph), worst.name), crumbs = [["Jobs", href("jobs")], ["Dependencies", href("graph")]];
  const title = held.length ? `${count(held.length, "job is", "jobs are")} waiting for ${worst.name}` : worst.state === "failed" ? `${worst.name} failed, but no job is waiting for it` : "No job is waiting for a failed one";
  return html`<${Head} mark=${held.length || worst.state === "failed" ? markOf("job", worst.state) : "ok"} title=${title} crumbs=${crumbs} command=${held.length ? `drover why ${held[0]}` : "drover jobs list"}>
    ${held.length ? `They run automatically when it succeeds.` : "A job runs when all its parents have succeeded."}
    ${graph.jobs.some(({ runOn }) => runOn) && " Dotted lines lead to jobs that run after a failure."}<//>`;
}

/** The jobs connected with one job, if there are too many for one drawing. @param {{ of: string, all: Api["JobGraph"] }} props */
function Part({ of, all }) {
  const part = useLive("/drover/v1/graph", { job: of, limit: DRAWN }, { concerns: isOfJobs });
  return html`<${Loaded} of=${part}>${(/** @type {Data<typeof part>} */ graph) => html`<div><p class="dim">${graph.jobs.length} of ${all.truncated ? "more than " : ""}${count(all.jobs.length, "job")} are connected with ${of}${graph.truncated && ". There are more, which are not shown"}.</p><${Drawing} graph=${graph} chosen=${of} /></div>`}<//>`;
}

/** @param {{ graph: Api["JobGraph"], chosen: string }} props */
function Drawing({ graph: { columns, rows, jobs, edges }, chosen }) {
  const view = useRef(/** @type {any} */ (null));
  const places = new Map(jobs.map((job) => [job.name, { x: 1 + STEP.x * job.column, y: 1 + STEP.y * job.row, runOn: job.runOn }]));
  const width = STEP.x * (columns - 1) + BOX.width + 2, height = STEP.y * (rows - 1) + BOX.height + 2;
  // On a narrow screen, scroll to the selected job.
  useLayoutEffect(() => {
    const place = places.get(chosen);
    if (place && view.current.scrollWidth > view.current.clientWidth) view.current.scrollLeft = place.x - 16;
  }, []);
  return html`<section class="scroll" tabindex="0" aria-label="Dependencies between jobs" ref=${view}>
    <svg class="graph" width=${width} height=${height} role="group" aria-label=${`Dependencies between ${count(jobs.length, "job")}`}>
      <defs>${[["g-tip", "tip"], ["g-held", "tip held"]].map(([id, kind]) => html`
        <marker id=${id} viewBox="0 0 8 8" refX="7" refY="4" markerWidth="6" markerHeight="6" orient="auto"><path d="M0 0 8 4 0 8z" class=${kind} /></marker>`)}</defs>
      ${edges.map(({ from, to, held, via = [] }) => {
        const a = places.get(from), b = places.get(to);
        return a && b && html`<path key=${`${from} ${to}`} class=${`edge ${held ? "held" : ""} ${b.runOn ? "else" : ""}`} d=${path(a, b, via)} marker-end=${`url(#${held ? "g-held" : "g-tip"})`} />`;
      })}
      ${jobs.map(({ name, state, runOn }) => {
        const { x = 0, y = 0 } = places.get(name) ?? {}, mark = markOf("job", state);
        return html`<a key=${name} href=${withQuery({ job: name })} aria-current=${name === chosen ? "true" : undefined} aria-label=${`${name}: ${state}${conditionOf(runOn)}`}><title>${name}</title><g class=${mark}>
          <rect x=${x} y=${y} width=${BOX.width} height=${BOX.height} rx="6" />
          <svg x=${x + 10} y=${y + 8} width="16" height="16" class=${`i ${mark}`} aria-hidden="true"><use href=${`#i-${mark}`} /></svg>
          <text class="name" x=${x + 34} y=${y + 21}>${name.length > NAME ? `${name.slice(0, NAME - 1)}…` : name}</text><text class="sub" x=${x + 34} y=${y + 38}>${state}</text></g></a>`;
      })}
    </svg></section>`;
}

/** The line from one box to another. It passes between the boxes of the columns in between. @param {any} a @param {any} b @param {number[]} via its row in each of these columns */
function path(a, b, via) {
  const middle = BOX.height / 2, gap = STEP.x - BOX.width;
  let x = a.x + BOX.width, y = a.y + middle, text = `M${x} ${y}`;
  const bend = (/** @type {number} */ toY, /** @type {number} */ toX) => {
    text += toY === y ? `H${toX}` : `C${x + gap / 2} ${y} ${x + gap / 2} ${toY} ${toX} ${toY}`;
    [x, y] = [toX, toY];
  };
  for (const row of via) {
    bend(1 + STEP.y * row + middle, x + gap);
    x += BOX.width;
    text += `H${x}`;
  }
  bend(b.y + middle, b.x - 4);
  return text;
}

/** @param {{ name: string, graph: Api["JobGraph"] }} props */
function Chosen({ name, graph }) {
  const detail = useLive(pathOf(name), {}, { concerns: (event) => event.job === name });
  const after = graph.edges.filter((edge) => edge.to === name).map((edge) => edge.from);
  return html`<section class="panel" aria-label=${name}><${Loaded} of=${detail}>${(/** @type {Data<typeof detail>} */ { job, runs }) => {
    const mark = markOf("job", job.state), [run] = runs, newest = runs.slice(0, 14);
    const marks = newest.map((one) => runState(one).mark);
    const sums = Object.fromEntries(MARKS.map((mark) => [mark, marks.filter((/** @type {string} */ one) => one === mark).length]));
    const bad = sums.bad;
    return html`<h2 class="st"><${Icon} mark=${mark} /><a href=${href("job", name)}>${name}</a></h2>
      <p class="dim">${after.length ? afterText(after, job.runOn) : job.meaning ?? job.schedule ?? "on request"}</p>
      <dl class="facts">
        <dt>State</dt><dd>${job.state === "failed" && job.last ? `${resultText(job.last)}, ${count(job.last.attempt + 1, "attempt")}` : job.reason ?? job.state}</dd>
        ${run && html`<dt>Last run</dt><dd>${moment(startOf(run))}${run.endedAt ? ` to ${clock(run.endedAt)}` : ""}${run.node && `, ${run.node}`}</dd>`}
        ${!!job.usualMs && html`<dt>Usually</dt><dd>${span(job.usualMs)}</dd>`}
        ${job.owner && html`<dt>Owner</dt><dd>${job.owner}</dd>`}
        ${job.contact && html`<dt>Contact</dt><dd>${job.contact}</dd>`}
        ${run && html`<dt>${count(newest.length, "run")}</dt><dd><${Cells} big=${true} marks=${sums} label=${`the newest ${newest.length}: ${bad || "none"} failed`} /></dd>`}
      </dl>
      <div class="btns"><${RunNow} job=${name} kind=${job.state === "failed" ? "main" : ""} />${run && html`<a class="btn" href=${href("job", name)}>Log</a>`}${mayWrite() && html`<a class="btn" href=${href("job", `${name}/edit`)}>Edit</a>`}</div>
      <${Command} command=${`drover jobs run ${name}`} />`;
  }}<//></section>`;
}

/** The number of rows in the table. The list of jobs contains the others. */
const ROWS = 200;

/** @param {{ graph: Api["JobGraph"], jobs: Api["GraphJob"][] }} props  jobs: those with problems first */
function Table({ graph, jobs }) {
  /** @type {Map<string, string[]>} */ const parents = new Map();
  for (const { from, to } of graph.edges) parents.set(to, [...(parents.get(to) ?? []), from]);
  return html`<${Section} title="Table">
    <table>
      <thead><tr><th scope="col">Job</th><th scope="col">State</th><th scope="col">Runs after</th></tr></thead>
      <tbody>${jobs.slice(0, ROWS).map(({ name, state, runOn }) => html`<tr key=${name}><th scope="row"><a href=${href("job", name)}>${name}</a></th>
        <td><${State} mark=${markOf("job", state)}>${state}<//></td><td class="dim">${parents.get(name)?.map((parent, at) => html`${at > 0 && ", "}<a href=${href("job", parent)}>${parent}</a>`) ?? "–"}${conditionOf(runOn)}</td></tr>`)}</tbody>
    </table>
    ${(jobs.length > ROWS || graph.truncated) && html`<p class="more"><a href=${href("jobs")}>${jobs.length > ROWS && !graph.truncated ? count(jobs.length - ROWS, "more job") : "All jobs"}</a></p>`}
  <//>`;
}
