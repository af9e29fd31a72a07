// @ts-check
// Charts of values over time, and those of the resource usage of a task or a node. Pointing at one chart shows the values of all charts at that time. Each chart is
// also available as a table.

import { html, useState } from "./html.js";
import { Chips, Empty, Loaded, Section } from "./parts.js";
import { bytes, bytesOf, clock, cpus, millis, percent } from "./format.js";
import { limitsOf } from "./limits.js";
import { useLive } from "./live.js";
import { route, withQuery } from "./router.js";

/** The ranges that nodes store: value in the address, text, heading, and length in milliseconds. */
const RANGES = [
  { word: "5m", text: "5 min", title: "The last 5 minutes", length: 300_000 },
  { word: "1h", text: "1 hour", title: "The last hour", length: 3_600_000 },
  { word: "24h", text: "24 hours", title: "The last 24 hours", length: 86_400_000 },
];

/** The range in the address. @param {string} usual  the one without a parameter */
export const useRange = (usual) => [route.value.query.get("range"), usual].flatMap((wanted) => RANGES.filter(({ word }) => word === wanted))[0];

/** @param {{ chosen: string, usual: string }} props */
export const Ranges = ({ chosen, usual }) => html`<${Chips} label="Time range" items=${RANGES.map(({ word, text }) => [text, withQuery({ range: word === usual ? null : word }), word === chosen])} />`;

/** From this share of waiting time on, a task is marked as slow. */
export const SLOW = 0.1;

/** From this share of its limit on, a task is marked. */
export const FULL = 0.95;

/**
 * @typedef {import("./limits.js").Limits} Limits
 * @typedef {{ title: string, text: (value: number, limits: Limits) => string, top: (peak: number, limits: Limits) => number,
 *   limit?: (limits: Limits) => number | undefined, isHot?: (value: number, limits: Limits) => boolean }} Kind
 * top: the value at the upper edge of the chart
 */

/** @type {Kind} */
export const MEMORY = {
  title: "Memory", text: (value, { memBytes }) => (memBytes ? bytesOf(value, memBytes) : bytes(value)),
  top: (peak, { memBytes = 0 }) => 1.15 * Math.max(peak, memBytes), limit: ({ memBytes }) => memBytes || undefined,
  isHot: (value, { memBytes }) => Boolean(memBytes) && value >= FULL * Number(memBytes),
};

/** @type {Kind} */
export const CPU = {
  title: "CPU", text: (value, { cpus: reserved, cpuLimit = reserved }) => (cpuLimit ? `${cpus(value)} of ${cpus(cpuLimit)}` : cpus(value)),
  top: (peak, { cpuLimit = 0 }) => Math.max(1.3 * peak, 1.15 * cpuLimit, 0.02), limit: ({ cpuLimit }) => cpuLimit,
  isHot: (value, { cpuLimit = Infinity }) => value >= FULL * cpuLimit,
};

/** @type {[keyof Api["UsageSeries"], Kind][]} */
const KINDS = [
  ["memBytes", MEMORY],
  ["memPressure", { title: "Waiting for memory", text: (value) => `${percent(value)} of the time`, top: (peak) => Math.max(1.3 * peak, 0.05), isHot: (value) => value >= SLOW }],
  ["cpus", CPU],
  ["ioBytes", { title: "Disk", text: (value) => `${bytes(value)}/s`, top: (peak) => Math.max(1.3 * peak, 65536) }],
];

/** @typedef {{ at: import("./format.js").When, text: string }} Mark  something that happened */

/**
 * Charts of a task or a node.
 * @param {{ of: { task: string } | { node: string }, marks?: Mark[], resourceLimits?: import("./limits.js").ResourceLimits }} props
 */
export function Usage({ of, marks = [], resourceLimits }) {
  const range = useRange("1h");
  const usage = useLive("/drover/v1/usage", { ...of, range: range.word }, { every: range.word === "5m" ? 2000 : 10_000, concerns: () => false });
  const [pointed, point] = useState(/** @type {number | null} */ (null));
  return html`<${Section} title=${range.title} between=${html`<${Ranges} chosen=${range.word} usual="1h" />`}>
    <${Loaded} of=${usage}>${(/** @type {Data<typeof usage>} */ { from, stepMs, series, limits }) => {
      const drawn = KINDS.filter(([name]) => series[name]?.some((/** @type {number | null} */ value) => value !== null));
      if (!drawn.length) return html`<${Empty} title="There are no measurements yet"><p class="dim">A node measures its tasks every 10 seconds.</p><//>`;
      return html`<div class="charts">${drawn.map(([name, kind]) => html`<${Chart} key=${name} kind=${kind} from=${millis(from)} step=${stepMs} values=${series[name]}
        limits=${limitsOf(limits, resourceLimits)} marks=${marks} pointed=${pointed} point=${point} />`)}</div>`;
    }}<//>
  <//>`;
}

const WIDTH = 600, HEIGHT = 100;

/**
 * @param {{ kind: Kind, from: number, step: number, values: (number | null)[], limits: Limits, marks: Mark[], pointed: number | null, point: (share: number | null) => void }} props
 * pointed: the position of the pointer, as a share of the width
 */
export function Chart({ kind, from, step, values, limits, marks, pointed, point }) {
  const span = step * Math.max(1, values.length - 1), to = from + span;
  const known = /** @type {number[]} */ (values.filter((value) => value !== null));
  const peak = Math.max(...known), top = kind.top(peak, limits) || 1;
  const x = (/** @type {number} */ share) => Math.round(WIDTH * share * 10) / 10;
  const y = (/** @type {number} */ value) => Math.round(HEIGHT * (1 - value / top) * 10) / 10;
  const last = values.findLastIndex((value) => value !== null);
  const at = pointed === null ? last : Math.round(pointed * (values.length - 1));
  const value = values[at], isHot = kind.isHot?.(/** @type {number} */ (values[last]), limits);
  const text = value === null ? "not measured" : kind.text(value, limits);
  const limit = kind.limit?.(limits);
  const lines = pathsOf(values, (index) => x(index / Math.max(1, values.length - 1)), y);
  const seen = marks.map((mark) => ({ ...mark, share: (millis(mark.at) - from) / span })).filter(({ share }) => share > 0 && share <= 1);
  const read = (/** @type {any} */ event) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    point(Math.min(1, Math.max(0, (event.clientX - left) / width)));
  };
  return html`<figure class="chart">
    <h3>${kind.title} <span class=${isHot ? "warn" : "dim"}>${text}</span></h3>
    <svg class="plot" viewBox=${`0 0 ${WIDTH} ${HEIGHT}`} preserveAspectRatio="none" role="img" onPointerMove=${read} onPointerLeave=${() => point(null)}
      aria-label=${`${kind.title}: ${kind.text(/** @type {number} */ (values[last]), limits)} at ${clock(from + last * step)}, at most ${kind.text(peak, limits)} since ${clock(from)}`}>
      ${lines.map(({ line, start, end }) => html`<path class="area" d=${`${line}L${end} ${HEIGHT}L${start} ${HEIGHT}z`} />`)}
      ${seen.map(({ share }) => html`<line class="event" x1=${x(share)} x2=${x(share)} y2=${HEIGHT} />`)}
      ${limit && html`<line class="limit" x2=${WIDTH} y1=${y(limit)} y2=${y(limit)} />`}
      ${lines.map(({ line }) => html`<path class=${isHot ? "hot" : undefined} d=${line} />`)}
      ${pointed !== null && html`<line class="at" x1=${x(pointed)} x2=${x(pointed)} y2=${HEIGHT} />`}
    </svg>
    <${Axis} from=${from} to=${to} label=${pointed === null ? seen.at(-1) : { share: pointed, at: from + at * step, text: "" }} />
    <details><summary>As a table</summary><${Values} title=${kind.title} from=${from} step=${step} values=${values} text=${(/** @type {number} */ one) => kind.text(one, limits)} /></details>
  </figure>`;
}

/** In place of a chart without values, so that it does not look like zero. @param {{ title: string, children?: any }} props  children: the reason */
export const NoChart = ({ title, children }) => html`<figure class="chart"><h3>${title} <span class="dim">–</span></h3><p class="plot none">${children}</p></figure>`;

/** The lines through consecutive values. Missing values are gaps. @param {(number | null)[]} values @param {(index: number) => number} x @param {(value: number) => number} y */
function pathsOf(values, x, y) {
  /** @type {{ line: string, start: number, end: number }[]} */ const lines = [];
  values.forEach((value, index) => {
    if (value === null) return;
    const isNext = index > 0 && values[index - 1] !== null;
    if (!isNext) lines.push({ line: "", start: x(index), end: 0 });
    const current = lines[lines.length - 1];
    current.line += `${isNext ? "L" : "M"}${x(index)} ${y(value)}`;
    // A value between two gaps is a dot.
    if (!isNext) current.line += "h0";
    current.end = x(index);
  });
  return lines;
}

/** The times below a chart. A label close to an end replaces the time there. @param {{ from: number, to: number, label?: { share: number, at: import("./format.js").When, text: string } }} props */
function Axis({ from, to, label }) {
  const isNear = (/** @type {number} */ end) => label && Math.abs(label.share - end) < 0.3;
  const anchor = isNear(0) ? "start" : isNear(1) ? "end" : "middle";
  return html`<svg class="axis" aria-hidden="true">
    ${!isNear(0) && html`<text y="15">${clock(from)}</text>`}
    ${label && html`<text x=${`${100 * label.share}%`} y="15" text-anchor=${anchor}>${clock(label.at, !label.text)} ${label.text}</text>`}
    ${!isNear(1) && html`<text x="100%" y="15" text-anchor="end">${clock(to)}</text>`}
  </svg>`;
}

/** The number of rows in the table of a chart. */
const ROWS = 12;

/** @param {{ title: string, from: number, step: number, values: (number | null)[], text: (value: number) => string }} props */
function Values({ title, from, step, values, text }) {
  const every = Math.max(1, Math.floor((values.length - 1) / ROWS));
  const rows = values.map((value, index) => ({ value, at: from + index * step })).filter((_, index) => index % every === 0);
  return html`<table><thead><tr><th scope="col">At</th><th scope="col" class="n">${title}</th></tr></thead>
    <tbody>${rows.map(({ value, at }) => html`<tr key=${at}><td>${clock(at, step < 5000)}</td><td class="n">${value === null ? "–" : text(value)}</td></tr>`)}</tbody></table>`;
}
