// @ts-check
// The history of a job over a week or a month: a column for each step, percentiles, and the runs and skipped slots. Filters are in the address.

import { html } from "../lib/html.js";
import { Chips, Icon, Loaded, Section, State } from "../lib/parts.js";
import { bytes, count, date, millis, moment, number, shell, span } from "../lib/format.js";
import { pathTo } from "../lib/api.js";
import { duration, resultText, skippedText } from "../lib/jobs.js";
import { now, useLive } from "../lib/live.js";
import { runState } from "../lib/marks.js";
import { withQuery } from "../lib/router.js";

/** @typedef {{ days: number, step: string }} Range */

/** The first is the default. @type {Record<string, Range>} */
const RANGES = { week: { days: 7, step: "6h" }, month: { days: 30, step: "24h" } };

/** The results from the bottom of a column to its top, with their class in it. @type {[keyof Api["RunCounts"], string, import("../lib/marks.js").Mark][]} */
const RESULTS = [["succeeded", "well", "ok"], ["cancelled", "many", "off"], ["skipped", "held", "warn"], ["failed", "bad", "bad"]];

/** @type {[keyof Api["RunStatistics"], string, (value: number) => string][]} */
const MEASURES = [["durationMs", "Duration", span], ["lateMs", "Lateness", span], ["cpuMs", "CPU time", span], ["memoryPeakBytes", "Peak memory", bytes]];

/** The number of records on a page. */
const PAGE = 20;

/**
 * The history that the address selects. Only its first page has the statistics, so a later one is a second request.
 * @param {string} name @param {URLSearchParams} query
 */
export function useHistory(name, query) {
  const range = query.get("range") === "month" ? "month" : "week", { days, step } = RANGES[range], since = new Date(now.value);
  since.setHours(-24 * (days - 1), 0, 0, 0);
  const path = pathTo("/drover/v1/jobs/{name}/history", { name }), before = query.get("before");
  const filter = { since: since.toISOString(), result: query.get("result"), node: query.get("node"), limit: PAGE };
  const options = { every: 60_000, pause: 2000, concerns: (/** @type {Api["Event"]} */ event) => event.job === name };
  const first = useLive(path, { ...filter, step }, options), later = useLive(before ? path : null, { ...filter, before }, options);
  return { range, ...filter, before, first, page: before ? later : first };
}

/** @param {{ name: string, history: ReturnType<typeof useHistory> }} props */
export function History({ name, history: { range, result, node, before, first, page } }) {
  const to = (/** @type {Record<string, string | null>} */ filter) => withQuery({ ...filter, before: null });
  const command = `drover jobs history ${name} --since -${RANGES[range].days}d${result ? ` --result ${shell(result)}` : ""}${node ? ` --node ${shell(node)}` : ""}`;
  const results = RESULTS.map(([word, , mark]) => [`${word}${first.data?.counts && (!result || word === result) ? ` ${number(first.data.counts[word])}` : ""}`, to({ result: word }), word === result, mark]);
  return html`<${Section} id="history" title="History" command=${command} between=${html`
      <${Chips} label="Time range" items=${Object.keys(RANGES).map((word) => [`A ${word}`, to({ range: word }), word === range])} />
      <${Chips} label="Result" items=${[["All", to({ result: null, node: null }), !result && !node], ...results, ...(node ? [[`on ${node}`, to({ node: null }), true]] : [])]} />`}>
    <${Loaded} of=${first}>${(/** @type {Api["JobHistory"]} */ { counts, buckets = [], statistics, hint, incompleteUntil }) => html`
      ${incompleteUntil && html`<p class="more dim">Runs before ${moment(incompleteUntil)} may be missing.</p>`}
      ${Object.values(counts ?? {}).some(Boolean) ? html`<div class="charts three more">
          <${Columns} title="Results" buckets=${buckets} text=${number} partsOf=${(/** @type {Api["HistoryBucket"]} */ { counts }) => RESULTS.map(([word, kind]) => [word, kind, counts[word]])} />
          ${MEASURES.slice(0, 2).map(([member, title, text]) => html`<${Columns} title=${title} note="median and maximum" buckets=${buckets} text=${text} isNested=${true}
            partsOf=${(/** @type {Api["HistoryBucket"]} */ { statistics: { [member]: of } }) => [["maximum", "many", of?.max ?? 0], ["median", "used", of?.p50 ?? 0]]} />`)}</div>
        ${statistics?.durationMs && html`<${Percentiles} statistics=${statistics} />`}
        ${statistics?.durationMs && html`<p class="more dim">Duration, CPU time and peak memory above are those of each run's last attempt. The rows below cover all attempts.</p>`}
        ${hint && html`<p class="more"><${Icon} mark="warn" /> ${hint}</p>`}
        <details open=${Boolean(result || node || before)}><summary>Runs and skipped slots</summary><${Loaded} of=${page}>${(/** @type {Api["JobHistory"]} */ data) => html`<${Records} ...${data} isLater=${Boolean(before)} />`}<//></details>`
      : html`<p class="dim">${result || node ? "Nothing matches" : "No run has finished"} in this ${range}.</p>`}`}<//>
  <//>`;
}

/**
 * A column for each bucket. Its parts are stacked, or nested in each other.
 * @param {{ title: string, note?: string, buckets: Api["HistoryBucket"][], partsOf: (bucket: Api["HistoryBucket"]) => [string, string, number][],
 *   text: (value: number) => string, isNested?: boolean }} props  partsOf: label, class and value of each part
 */
function Columns({ title, note, buckets, partsOf, text, isNested }) {
  const columns = buckets.map((bucket) => {
    let sum = 0;
    return partsOf(bucket).filter(([, , value]) => value > 0).map(([label, kind, value]) => ({ label, kind, value, end: isNested ? value : (sum += value) }));
  });
  const top = Math.max(0, ...columns.flat().map(({ end }) => end)), width = 100 / buckets.length;
  return html`<figure class="chart"><h3>${title} <span class="dim">${note}</span></h3>
    <svg class="past" role="img" aria-label=${`${title} over time, at most ${text(top)}`}>
      <line class="scale" x2="100%" y1="20%" y2="20%" /><text y="20%" dy="-4">${text(top)}</text>
      ${columns.map((parts, at) => html`<g><title>${`From ${moment(buckets[at].at)}: ${parts.map(({ label, value }) => `${label} ${text(value)}`).join(", ")}`}</title>
        ${parts.map(({ kind, value, end }) => {
          // One failure stays visible among thousands of runs.
          const height = Math.max(2, (80 * value) / top);
          return html`<rect class=${kind} x=${`${(at + 0.15) * width}%`} width=${`${0.7 * width}%`} y=${`${100 - Math.max(height, (80 * end) / top)}%`} height=${`${height}%`} />`;
        })}</g>`)}</svg>
    <svg class="axis" aria-hidden="true"><text y="15">${date(buckets[0]?.at, true)}</text><text x="100%" y="15" text-anchor="end">now</text></svg>
  </figure>`;
}

/** @type {[keyof Api["Percentiles"], string, string?][]} member, heading, class */
const RANKS = [["min", "Minimum", "m"], ["p50", "Median"], ["p90", "90 %", "m"], ["p95", "95 %", "m"], ["p99", "99 %", "m"], ["max", "Maximum"]];

/** @param {{ statistics: Api["RunStatistics"] }} props */
const Percentiles = ({ statistics }) => html`<div class="more"><table>
  <thead><tr><th scope="col">Of ${count(statistics.durationMs?.count ?? 0, "run")}</th>${RANKS.map(([, title, kind = ""]) => html`<th scope="col" class=${`n ${kind}`}>${title}</th>`)}</tr></thead>
  <tbody>${MEASURES.map(([member, title, text]) => {
    const values = statistics[member];
    return values && html`<tr><th scope="row">${title}</th>${RANKS.map(([rank, , kind = ""]) => html`<td class=${`n ${kind}`}>${text(values[rank])}</td>`)}</tr>`;
  })}</tbody></table></div>`;

/** @param {number} [ms] */
const time = (ms) => (ms === undefined ? "–" : span(ms));

/** @param {Api["JobHistory"] & { isLater: boolean }} props */
function Records({ runs, skipped, next, isLater }) {
  const rows = [
    ...runs.filter((run) => run.state === "done").map((run) => ({ at: run.endedAt, row: html`<tr key=${run.id}>
      <th scope="row"><a href=${`${withQuery({ run: run.id, attempt: null })}#run`}>${moment(run.slot)}</a></th>
      <td><${State} mark=${runState(run).mark}>${resultText(run)}<//> <span class="dim">${run.attempt > 0 && `after ${run.attempt + 1} attempts `}${run.repair && `in a ${run.repair}`}</span></td>
      <td class="m">${run.node && html`<a href=${withQuery({ node: run.node, before: null })} title="Only runs on this node">${run.node}</a>`}</td>
      <td class="n">${time(run.startedAt ? duration(run) : undefined)}</td><td class="n m">${time(run.lateMs)}</td><td class="n w">${time(run.usage?.cpuMs)}</td><td class="n w">${bytes(run.usage?.memoryPeakBytes)}</td></tr>` })),
    ...skipped.map((slots) => ({ at: slots.at, row: html`<tr key=${`${slots.at} ${slots.first}`}><th scope="row">${moment(slots.first)}</th><td colspan="6"><${Icon} mark="warn" /> ${skippedText(slots)}</td></tr>` })),
  ];
  return html`<table>
    <thead><tr><th scope="col">Slot</th><th scope="col">Result</th><th scope="col" class="m">Node</th><th scope="col" class="n">Duration</th><th scope="col" class="n m">Lateness</th>
      <th scope="col" class="n w">CPU time</th><th scope="col" class="n w">Peak memory</th></tr></thead>
    <tbody>${rows.sort((a, b) => millis(b.at) - millis(a.at)).map(({ row }) => row)}</tbody></table>
    <p class="more btns">${isLater && html`<a href=${withQuery({ before: null })}>Newest</a>`}${next && html`<a href=${withQuery({ before: next })}>Older</a>`}</p>`;
}
