// @ts-check
// Formats times, amounts and counts. Times are RFC 3339 text or milliseconds. They are shown in the browser's time zone.

const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const DAYS = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
const SECOND = 1000, MINUTE = 60 * SECOND, HOUR = 60 * MINUTE, DAY = 24 * HOUR;

/** @typedef {string | number | Date | undefined} When  undefined: for members that a response has only in some states */

const two = (/** @type {number} */ n) => String(n).padStart(2, "0");

/** Milliseconds since 1970. @param {When} at */
export const millis = (at) => new Date(at ?? NaN).getTime();

/** The browser's time zone. */
export const zoneHere = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

/** `10:55`, with seconds `10:55:33`. @param {When} at @param {boolean} [seconds] */
export function clock(at, seconds = false) {
  const date = new Date(at ?? NaN);
  return `${two(date.getHours())}:${two(date.getMinutes())}${seconds ? `:${two(date.getSeconds())}` : ""}`;
}

/** `Today`, `Yesterday`, `Friday`, `16 Nov`, `16 Nov 2025`. @param {When} at @param {When} [now] */
export function day(at, now = Date.now()) {
  const date = new Date(at ?? NaN), today = new Date(now ?? NaN);
  const midnight = (/** @type {Date} */ d) => new Date(d.getFullYear(), d.getMonth(), d.getDate()).getTime();
  const days = Math.round((midnight(date) - midnight(today)) / DAY);
  if (days >= -1 && days <= 1) return ["Yesterday", "Today", "Tomorrow"][days + 1];
  if (days > -7 && days < 7) return DAYS[date.getDay()];
  const year = date.getFullYear() === today.getFullYear() ? "" : ` ${date.getFullYear()}`;
  return `${date.getDate()} ${MONTHS[date.getMonth()]}${year}`;
}

/** `Sunday 22 November`, short `Sun 22 Nov`; with the year if it is not the current one. @param {When} at @param {boolean} [short] @param {When} [now] */
export function date(at, short = false, now = Date.now()) {
  const then = new Date(at ?? NaN), year = then.getFullYear() === new Date(now ?? NaN).getFullYear() ? "" : ` ${then.getFullYear()}`;
  const month = short ? MONTHS[then.getMonth()] : then.toLocaleDateString("en-GB", { month: "long" });
  return `${DAYS[then.getDay()].slice(0, short ? 3 : undefined)} ${then.getDate()} ${month}${year}`;
}

/** `10:55` today, otherwise `Friday 16:20`. @param {When} at @param {When} [now] */
export function moment(at, now = Date.now()) {
  const which = day(at, now);
  return which === "Today" ? clock(at) : `${which} ${clock(at)}`;
}

/** `6 s`, `1 min 21 s`, `1 h 4 min`, `1 day 18 h`: the two largest units. @param {number} ms */
export function span(ms) {
  const whole = Math.max(0, Math.round(ms / SECOND)) * SECOND;
  if (ms > 0 && ms < SECOND) return `${Math.round(ms)} ms`;
  const units = [["day", DAY], ["h", HOUR], ["min", MINUTE], ["s", SECOND]];
  const first = units.findIndex(([, size]) => whole >= Number(size));
  if (first < 0) return "0 s";
  let left = whole;
  const parts = units.slice(first, first + 2).map(([name, size]) => {
    const n = Math.floor(left / Number(size));
    left -= n * Number(size);
    return n ? `${n} ${name === "day" && n !== 1 ? "days" : name}` : "";
  });
  return parts.filter(Boolean).join(" ");
}

/** `1h 30min` for the period `PT1H30M`. Other texts stay as they are. @param {string} text */
export const period = (text) => (/^PT[\dHMS.]+$/.test(text) ? text.slice(2).replace("H", "h ").replace("M", "min ").replace("S", "s").trim() : text);

/** `489 MiB`, `11.2 GiB`; `–` if unknown. @param {number} [n] */
export const bytes = (n) => (n === undefined ? "–" : amount(n, unitOf(n)));

/** `489 of 512 MiB`: both in the unit of the larger. @param {number} part @param {number} whole */
export function bytesOf(part, whole) {
  const unit = unitOf(Math.max(part, whole));
  return `${amount(part, unit).replace(/ .*/, "")} of ${amount(whole, unit)}`;
}

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const unitOf = (/** @type {number} */ n) => Math.min(UNITS.length - 1, Math.floor(Math.log2(Math.max(1, n)) / 10));
function amount(/** @type {number} */ n, /** @type {number} */ unit) {
  const value = n / 1024 ** unit;
  return `${value >= 100 || Number.isInteger(value) ? Math.round(value) : value.toFixed(1)} ${UNITS[unit]}`;
}

/** `0.61`, `4`, `53`; `–` if unknown. @param {number} [n] */
export const cpus = (n) => (n === undefined ? "–" : n >= 10 || Number.isInteger(n) ? String(Math.round(n)) : n < 1 ? n.toFixed(2) : n.toFixed(1));

/** `1 app`, `12 480 apps`. @param {number} n @param {string} noun @param {string} [plural] */
export const count = (n, noun, plural = `${noun}s`) => `${number(n)} ${n === 1 ? noun : plural}`;

/** With thin spaces between thousands. @param {number} n */
export const number = (n) => String(n).replace(/\B(?=(\d{3})+$)/g, "\u202f");

/** `18 %`. @param {number} share of 1 */
export const percent = (share) => `${Math.round(share * 100)} %`;

/** `0.25/s`, `12/s`. A rate above zero never looks like zero. @param {number} n  per second */
export const rate = (n) => `${n >= 10 ? number(Math.round(n)) : n > 0 && n < 0.01 ? "< 0.01" : Number(n.toPrecision(2))}/s`;

/** A sentence of the masters with `today 10:55` in place of each time in UTC. Its commands must stay as they are. @param {string} text @param {When} [now] */
export const withTimes = (text, now = Date.now()) => text.replace(/`[^`]*`|\bdrover [a-z].*|\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g, (found) => (/^\d/.test(found) ? dayAndClock(found, now) : found));

/** `today 10:54`, `Friday 16:20`. @param {When} at @param {When} [now] @param {boolean} [seconds] */
export const dayAndClock = (at, now, seconds) => `${day(at, now).replace(/^(Today|Yesterday|Tomorrow)$/, (word) => word.toLowerCase())} ${clock(at, seconds)}`;

/** `a, b and c`. @param {string[]} items */
export const list = (items) => (items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} and ${items.at(-1)}`);

/**
 * The short name of a task: `shop_api.b309c41e`, which the client accepts too. For a task of a job it is `etl-load 03:10`, with its slot.
 * @param {string} id @param {When} [now]
 */
export function shortTask(id, now) {
  const [, slot, attempt, job] = /^ct:(\d+):(\d+):([^:]+):/.exec(id) ?? [];
  if (job) return `${job} ${moment(Number(slot), now)}${Number(attempt) > 0 ? `, attempt ${Number(attempt) + 1}` : ""}`;
  return id.replace(/([0-9a-f]{8})-[0-9a-f]{4}-[0-9a-f-]+$/, "$1");
}

/** The name of a task for a command: the beginning of its id, or all of it for tasks of jobs. @param {string} id */
export const taskWord = (id) => shell(id.startsWith("ct:") ? id : shortTask(id));

/** Quotes a word for a command line if it contains special characters. @param {string} word */
export const shell = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
