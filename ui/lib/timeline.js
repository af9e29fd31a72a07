// @ts-check
// Positions of times on a timeline. Marks that would touch are merged, so that a job that runs every second costs no more to draw than one that
// runs every hour.

/**
 * @typedef {"due" | "many" | "ran" | "busy" | "held" | "bad"} Kind  many: stopped or skipped
 * @typedef {{ kind: Kind, from: number, to: number }} Mark  as shares of the day
 * @typedef {{ from: number, to: number }} Day  in milliseconds: two midnights, or a shorter or longer range
 */

/** Worse marks are drawn over better ones. @type {Kind[]} */
const ORDER = ["due", "many", "ran", "busy", "held", "bad"];

/** The minimum width of a mark, and the minimum gap between two: 3 pixels and 1 pixel on a lane of 900. */
export const DOT = 1 / 300;
const GAP = 1 / 900;

/** @param {Day} day */
export const isOneDay = ({ from, to }) => Math.round((to - from) / 86_400_000) === 1;

/** The position of a time in a day, by local clock time, so that the hours are at the same positions on days with 23 or 25 hours. @param {Day} day @param {number} at */
export function positionIn(day, at) {
  if (at <= day.from) return 0;
  if (at >= day.to) return 1;
  if (!isOneDay(day)) return (at - day.from) / (day.to - day.from);
  const date = new Date(at);
  return (date.getHours() * 3600 + date.getMinutes() * 60 + date.getSeconds()) / 86_400;
}

/** @param {Mark[]} marks @returns {Mark[]} with touching marks merged, and the worst last */
export function merged(marks) {
  /** @type {Record<string, Mark[]>} */ const by = {};
  for (const mark of [...marks].sort((a, b) => a.from - b.from)) {
    const row = (by[mark.kind] ??= []);
    const last = row.at(-1), to = Math.max(mark.to, mark.from + DOT);
    if (last && mark.from - last.to < GAP) last.to = Math.max(last.to, to);
    else row.push({ ...mark, to });
  }
  return ORDER.flatMap((kind) => by[kind] ?? []);
}

/** The possible distances between two labels of an axis, in minutes. */
const STEPS = [1, 5, 15, 30, 60, 180, 360, 720, 1440, 2880, 10_080];

/** Round times within a range, at most `most`. @param {number} from @param {number} to @param {number} most */
export function ticks(from, to, most) {
  const step = 60_000 * (STEPS.find((minutes) => (to - from) / (60_000 * minutes) <= most) ?? STEPS[STEPS.length - 1]);
  const midnight = new Date(from).setHours(0, 0, 0, 0), times = [];
  for (let at = midnight + Math.ceil((from - midnight) / step) * step; at < to; at += step) times.push(at);
  return times;
}
