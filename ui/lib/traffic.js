// @ts-check
// The rates of an app's requests. Edges only have counters, so the page reads them repeatedly, and subtracts one reading from the next.

import { useEffect, useState } from "./html.js";
import { pathTo } from "./api.js";
import { useLive } from "./live.js";

/** The time between two readings, and the longest one that gives a rate, in milliseconds. A hidden page does not read. */
const EVERY = 2000, APART_MAX = 20_000;

/** How long intervals are kept: the longest range of a chart. */
const KEPT = 24 * 3_600_000;

/** @typedef {{ at: number, edges: Api["EdgeTraffic"][] }} Reading */
/** @typedef {{ from: number, to: number, total: number, failed: number }} Interval */

/**
 * The requests between two readings, at the edges that could be read. Null if they are unknown: the counter of an edge has started again, or
 * only one of the readings has it.
 * @param {Reading} before @param {Reading} after @returns {Interval | null}
 */
export function between(before, after) {
  const [old, fresh] = [before, after].map(({ edges }) => new Map(edges.flatMap(({ node, counter }) => (counter ? [[node, counter]] : []))));
  if (!fresh.size || fresh.size !== old.size || after.at <= before.at || after.at - before.at > APART_MAX) return null;
  const interval = { from: before.at, to: after.at, total: 0, failed: 0 };
  for (const [node, { process, total, failed }] of fresh) {
    const last = old.get(node);
    if (last?.process !== process || total < last.total || failed < last.failed) return null;
    interval.total += total - last.total;
    interval.failed += failed - last.failed;
  }
  return interval;
}

/**
 * Requests and errors per second, in each step. A step that no interval reaches is null.
 * @param {Interval[]} intervals @param {number} from @param {number} step  in milliseconds @param {number} steps
 */
export function ratesOf(intervals, from, step, steps) {
  const sums = Array.from({ length: steps }, () => ({ time: 0, total: 0, failed: 0 }));
  for (const interval of intervals) {
    for (let index = Math.max(0, Math.floor((interval.from - from) / step)); index < steps && from + index * step < interval.to; index++) {
      const time = Math.min(interval.to, from + (index + 1) * step) - Math.max(interval.from, from + index * step), share = time / (interval.to - interval.from);
      sums[index].time += time;
      sums[index].total += share * interval.total;
      sums[index].failed += share * interval.failed;
    }
  }
  const rates = (/** @type {"total" | "failed"} */ member) => sums.map((sum) => (sum.time ? (1000 * sum[member]) / sum.time : null));
  return { total: rates("total"), failed: rates("failed") };
}

/** @typedef {{ data?: Api["Traffic"], problem?: any, intervals: Interval[] }} Traffic */

/** The last response about an app's requests, and the intervals since its screen was opened. @param {string} id @returns {Traffic} */
export function useTraffic(id) {
  const { data, problem } = useLive(pathTo("/drover/v1/traffic/{id}", { id }), {}, { every: EVERY, concerns: () => false });
  const [{ intervals }, keep] = useState(/** @type {{ last?: Reading, intervals: Interval[] }} */ ({ intervals: [] }));
  useEffect(() => {
    if (!data) return;
    const reading = { at: Date.now(), edges: data.edges };
    keep(({ last, intervals }) => {
      const added = last && between(last, reading);
      return { last: reading, intervals: added ? [...intervals.filter(({ to }) => to > reading.at - KEPT), added] : intervals };
    });
  }, [data]);
  // The previous response would look like the present one.
  return { data: problem ? undefined : data, problem, intervals };
}

/** Why there are no figures at the moment; empty if there are some. @param {Traffic} traffic */
export function whyUncounted({ data, problem }) {
  if (!data) return problem ? `Unknown: ${problem.message}` : "Asking the edges";
  if (data.edges.some(({ counter }) => counter)) return "";
  const missing = data.edges.find(({ missing }) => missing)?.missing;
  return missing ? `Unknown: ${missing}` : data.edges.length ? "No edge serves an HTTP port of this app" : "The cluster has no edge that could count them";
}
