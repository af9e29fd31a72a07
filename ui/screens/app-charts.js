// @ts-check
// The charts of an app. Nodes have the recent usage of its instances. Its requests are only known since its screen was opened.

import { html, useState } from "../lib/html.js";
import { request } from "../lib/api.js";
import { Chart, CPU, MEMORY, NoChart, Ranges, useRange } from "../lib/chart.js";
import { count, millis, number, rate } from "../lib/format.js";
import { limitsOf } from "../lib/limits.js";
import { now, useLive } from "../lib/live.js";
import { Section } from "../lib/parts.js";
import { ratesOf, whyUncounted } from "../lib/traffic.js";

/** The number of instances whose nodes are queried, and of steps in a chart. */
const INSTANCES_MAX = 8, STEPS = 60;

/** @type {import("../lib/chart.js").Kind} */
const REQUESTS = { title: "Requests", text: rate, top: (peak) => Math.max(1.3 * peak, 1) };

/** @type {import("../lib/chart.js").Kind} */
const ERRORS = { ...REQUESTS, title: "Errors", isHot: (value) => value > 0 };

/**
 * The highest value of several histories in each step. Their own steps may be shorter or longer. Null where none has a value.
 * @param {Api["UsageHistory"][]} histories @param {"cpus" | "memBytes"} series @param {number} from @param {number} step  in milliseconds @param {number} steps
 */
export function highestOf(histories, series, from, step, steps) {
  const within = (/** @type {Api["UsageHistory"]} */ history, /** @type {number} */ start) => {
    const indexOf = (/** @type {number} */ at) => Math.max(0, (at - millis(history.from)) / (history.stepMs ?? step));
    return (history.series[series] ?? []).slice(Math.floor(indexOf(start)), Math.ceil(indexOf(start + step))).flatMap((value) => value ?? []);
  };
  return Array.from({ length: steps }, (_, index) => histories.flatMap((history) => within(history, from + index * step))).map((some) => (some.length ? Math.max(...some) : null));
}

/** @type {import("../lib/live.js").Ask<"/drover/v1/usage", Api["UsageHistory"][]>} */
const askEach = (method, path, { query, signal }) =>
  Promise.all([query?.task ?? []].flat().map((task) => request(method, path, { query: { ...query, task, mayHaveEnded: true }, signal })));

/** @param {{ data: Api["AppDetail"], traffic: import("../lib/traffic.js").Traffic }} props */
export function Charts({ data: { app, tasks }, traffic }) {
  const range = useRange("5m");
  const [pointed, point] = useState(/** @type {number | null} */ (null));
  const task = tasks.filter(({ state }) => state === "running").map(({ id }) => id).sort().slice(0, INSTANCES_MAX);
  const usage = useLive(task.length ? "/drover/v1/usage" : null, { task, range: range.word }, { every: 10_000, concerns: () => false, ask: askEach });
  const histories = usage.problem ? [] : usage.data ?? [], failures = histories.flatMap(({ missing }) => missing ?? []);
  const step = range.length / STEPS, from = Math.ceil(now.value / step) * step - range.length;
  const chart = (/** @type {import("../lib/chart.js").Kind} */ kind, /** @type {(number | null)[]} */ values, /** @type {string} */ otherwise) => (values.some((value) => value !== null)
    ? html`<${Chart} kind=${kind} from=${from} step=${step} values=${values} limits=${limitsOf(app, app.resourceLimits)} marks=${[{ at: app.version, text: "deployed" }]} pointed=${pointed} point=${point} />`
    : html`<${NoChart} title=${kind.title}>${otherwise}<//>`);
  const ofUsage = (/** @type {import("../lib/chart.js").Kind} */ kind, /** @type {"cpus" | "memBytes"} */ series) => {
    const reason = usage.problem?.message ?? failures[0], hasOthers = histories.some((history) => Object.keys(history.series).length > 0 && !history.series[series]);
    return chart(kind, highestOf(histories, series, from, step, STEPS),
      !task.length ? "No instance is running" : reason ? `Unknown: ${reason}` : !usage.data ? "Asking the nodes" : hasOthers ? "Its nodes do not measure this" : "Not measured yet");
  };
  const rates = ratesOf(traffic.intervals, from, step, STEPS), uncounted = whyUncounted(traffic);
  // The last value of a chart would look like the present one.
  const ofRequests = (/** @type {import("../lib/chart.js").Kind} */ kind, /** @type {(number | null)[]} */ values) => chart(kind, uncounted ? [] : values, uncounted || "Counting from now on");
  const measured = histories.length - failures.length;
  const lacking = [...(measured ? failures : []), ...(uncounted ? [] : traffic.data?.edges.flatMap(({ missing }) => missing ?? []) ?? [])];
  return html`<${Section} id="charts" title=${range.title} between=${html`<${Ranges} chosen=${range.word} usual="5m" />`}>
    <div class="charts">${ofUsage(CPU, "cpus")}${ofUsage(MEMORY, "memBytes")}${ofRequests(REQUESTS, rates.total)}${ofRequests(ERRORS, rates.failed)}</div>
    <p class="note">${app.running > 1 && measured > 0 && `CPU and memory are those of the busiest of ${measured < app.running ? `${number(measured)} of the ` : "the "}${count(app.running, "running instance")}. `}
      ${!uncounted && "Requests and errors (status 5xx) are not stored: their charts fill while this page is open. "}
      ${lacking.length > 0 && html`<span class="warn">Figures are missing: ${[...new Set(lacking)].join("; ")}.</span>`}</p>
  <//>`;
}
