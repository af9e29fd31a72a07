// @ts-check
// The runs of a job on one day, as marks on a timeline.

import { html } from "./html.js";
import { clock, count, millis } from "./format.js";
import { startOf } from "./jobs.js";
import { DOT, merged, positionIn } from "./timeline.js";

/** @typedef {import("./timeline.js").Kind} Kind
 * @typedef {import("./timeline.js").Day} Day */

/** @param {Api["Run"]} run @returns {Kind} */
function kindOf({ state, result }) {
  if (state !== "done") return state === "queued" ? "held" : "busy";
  return result === "finished" ? "ran" : result === "killed" || result === "dropped" ? "many" : "bad";
}

/**
 * The past and future runs of a job on one day.
 * @param {{ day: Day, now: number, job: Api["Job"], runs: Api["Run"][], upcoming: Api["Slot"][] }} props
 */
export function Lane({ day, now, job, runs, upcoming }) {
  const usual = job.usualMs ?? 0;
  /** @type {import("./timeline.js").Mark[]} */ const marks = [];
  const add = (/** @type {Kind} */ kind, /** @type {number} */ from, /** @type {number} */ to) => {
    if (to >= day.from && from < day.to) marks.push({ kind, from: positionIn(day, from), to: positionIn(day, to) });
  };
  for (const run of runs) {
    const isOver = run.state === "done", kind = kindOf(run), from = startOf(run);
    add(kind, from, isOver ? millis(run.endedAt) : now);
    if (kind === "busy" && from + usual > now) add("due", now, from + usual);
  }
  for (const slot of upcoming) add("due", millis(slot.at), millis(slot.until ?? slot.at) + usual);
  const isHeld = job.state === "waiting" && job.since && !job.live?.length;
  if (isHeld) add("held", millis(job.since), now);
  return html`<svg class="runs" role="img" aria-label=${inWords(runs, upcoming, Boolean(isHeld) && job)}><${NowLine} day=${day} now=${now} />${merged(marks).map(({ kind, from, to }) => {
    const isOutline = kind === "held" || kind === "due";
    const width = to - from > DOT * 1.01 ? `${(100 * (to - from)).toFixed(2)}%` : "3";
    return html`<rect class=${kind} x=${`${(100 * from).toFixed(2)}%`} y=${isOutline ? 8.5 : 8} width=${width} height=${isOutline ? 15 : 16} rx="1" />`;
  })}</svg>`;
}

/** @param {{ day: Day, now: number }} props */
export function NowLine({ day, now }) {
  const x = `${(100 * positionIn(day, now)).toFixed(2)}%`;
  return now > day.from && now < day.to && html`<line class="now" x1=${x} x2=${x} y1="-1" y2="100%" />`;
}

/** The content of a lane as text, for screen readers. @param {Api["Run"][]} runs @param {Api["Slot"][]} upcoming @param {Api["Job"] | false} held  the job, if it is waiting */
function inWords(runs, upcoming, held) {
  const of = (/** @type {Kind} */ kind) => runs.filter((run) => kindOf(run) === kind);
  const failed = of("bad"), busy = of("busy"), queued = of("held"), ended = of("many"), ran = of("ran");
  const due = upcoming.reduce((sum, slot) => sum + (slot.count ?? 1), 0);
  return [
    failed.length && `${failed.length} failed, the last at ${clock(Math.max(...failed.map((run) => millis(run.endedAt))))}`,
    held && `waiting since ${clock(held.since)}`,
    queued.length && `${count(queued.length, "run")} waiting since ${clock(queued[0].queuedAt)}`,
    busy.length && `running since ${clock(startOf(busy[0]))}`,
    ended.length && `${ended.length} stopped or skipped`,
    ran.length && `${ran.length} succeeded`,
    due && `${due} scheduled, the next at ${clock(upcoming[0].at)}`,
  ].filter(Boolean).join("; ") || "no runs";
}
