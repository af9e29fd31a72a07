// @ts-check
// The log of apps, jobs and tasks, merged from the journals of all nodes. The output of tasks may be malicious, so it is only used as text.

import { html, useEffect, useLayoutEffect, useRef, useState } from "./html.js";
import { clock, count, day, number, shortTask } from "./format.js";
import { address, Problem, send } from "./api.js";
import { Command, ErrorMessage } from "./parts.js";

/** @typedef {import("../routes.js").Query<"GET", "/drover/v1/logs">} Query */

/** The number of lines that the page keeps. */
const KEPT = 2000;

/** Choices for the number of newest lines at the start. */
const SIZES = [200, KEPT];

/** The delay before an interrupted connection is opened again, in milliseconds. */
const PAUSE = 1000;

/** If the page was hidden for longer, it starts again with the newest lines instead of continuing. */
const AWAY = 60_000;

/** Longer lines are cut, in characters. */
const LONGEST = 8192;

/** @typedef {{ id: number, at?: string, who?: string, priority?: number, worded?: number, isSystemd?: boolean, text: string, kind: "line" | "end" | "gap" }} Line
 *   worded: the priority that its words suggest */

/** Most programs print their errors without a syslog priority. @param {string} text */
export const priorityByWords = (text) => (/\b(error|fatal|panic|exception|traceback)\b/i.test(text) ? 3 : /\bwarn(ing)?\b/i.test(text) ? 4 : undefined);

/** @param {Line} line */
const priorityOf = ({ priority = 6, worded = 7 }) => Math.min(priority, worded);

/** Removes colours, links and other control sequences of terminals. @param {string} text */
export function plain(text) {
  // eslint-disable-next-line no-control-regex
  const shown = text.replace(/\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)?|\x1b\[[0-?]*[ -/]*[@-~]?|\x1b.?|[\x00-\x08\x0b-\x1f\x7f-\x9f\u200e\u200f\u202a-\u202e\u2066-\u2069]/g, "");
  return shown.length > LONGEST ? `${shown.slice(0, LONGEST)} … (${shown.length - LONGEST} more characters)` : shown;
}

let lastId = 0;

/** @param {Api["LogItem"]} item @returns {Line} */
function toLine(item) {
  const id = ++lastId;
  if ("ended" in item) {
    const { task, state, message, exitCode, signal } = item.ended;
    const how = exitCode !== undefined ? `exit ${exitCode}` : signal !== undefined ? `signal ${signal}` : state;
    return { id, kind: "end", text: plain(`${task} terminated: ${[how, message].filter(Boolean).join(", ")}`) };
  }
  if ("missing" in item) return { id, kind: "gap", at: item.missing.at, text: plain(`${item.missing.node}: lines are missing here: ${item.missing.because}`) };
  const text = plain(item.message), isSystemd = item.pid === 1, worded = isSystemd || item.priority !== 6 ? undefined : priorityByWords(text);
  return { id, kind: "line", at: item.at, who: `${shortTask(item.task)}${item.sidecar ? `/${item.sidecar}` : ""} ${item.node}`, priority: item.priority, worded, isSystemd, text };
}

/** The number of last lines that may contain the cause of a failure, and how many characters of it are shown. */
const CAUSE_LINES = 10, CAUSE_MAX = 300;

/** The last error that a run printed, or else its last line; empty until it is read. @param {string} [run] */
export function useLastOutput(run) {
  const [output, setOutput] = useState("");
  useEffect(() => {
    setOutput("");
    if (!run) return;
    const abort = new AbortController();
    const read = async () => {
      const response = await send("GET", "/drover/v1/logs", { query: { run, lines: CAUSE_LINES, programs: 1 }, signal: abort.signal });
      /** @type {Line[]} */ const lines = [];
      for await (const items of objects(/** @type {any} */ (response.body))) lines.push(...items.map(toLine).filter(({ kind, text }) => kind === "line" && text.trim()));
      // Python prints its error below the word `Traceback`.
      const error = lines.findLast((line) => priorityOf(line) <= 3 && !line.text.startsWith("Traceback"));
      setOutput((error ?? lines.at(-1))?.text.slice(0, CAUSE_MAX) ?? "");
    };
    // The log below shows the same error.
    read().catch(() => {});
    return () => abort.abort();
  }, [run]);
  return output;
}

/** The objects of a stream with one JSON object per line. @param {ReadableStream<Uint8Array>} stream */
async function* objects(stream) {
  const reader = stream.pipeThrough(/** @type {any} */ (new TextDecoderStream())).getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop() ?? "";
    const whole = lines.filter(Boolean).map((line) => JSON.parse(line));
    if (whole.length) yield whole;
  }
}

/**
 * The lines of a log. After an interruption, and when the page becomes visible again, reading continues after the last line. A browser has only
 * six connections to a host, and each log uses one, so a hidden page closes them.
 * @param {Query} query  such as `{ app: "/shop/api" }`
 * @param {boolean} follows
 */
function useLog(query, follows) {
  const [lines, setLines] = useState(/** @type {Line[]} */ ([]));
  const [problem, setProblem] = useState(/** @type {any} */ (null));
  const asked = address("", query);
  const isFollowed = useRef(follows);
  isFollowed.current = follows;
  const reader = useRef({ look: () => {} });
  useEffect(() => {
    const log = readLog(query, {
      isFollowed: () => isFollowed.current,
      take: (came) => setLines((before) => [...before, ...came].slice(-KEPT)),
      refuse: setProblem,
      clear: () => setLines([]),
    });
    reader.current = log;
    setLines([]);
    log.look();
    document.addEventListener("visibilitychange", log.look);
    return () => {
      document.removeEventListener("visibilitychange", log.look);
      log.end();
    };
  }, [asked]);
  useEffect(() => reader.current.look(), [follows]);
  return { lines, problem };
}

/**
 * Reads a log while the page is visible.
 * @param {Query} query  without `follow`
 * @param {{ isFollowed: () => boolean, take: (lines: Line[]) => void, refuse: (problem: any) => void, clear: () => void }} to  refuse: shows an error,
 *   null removes it; clear: removes all lines, because reading starts again
 * @returns {{ look: () => void, end: () => void }}  look: must be called when the page is hidden or shown, or when `isFollowed` changes
 */
export function readLog(query, { isFollowed, take, refuse, clear }) {
  /** The last line of each node. @type {Record<string, string>} */ let after = {};
  /** The time of the last line, and the time since which the page is hidden. @type {string | undefined} */ let last;
  let hiddenAt = Infinity;
  /** Why lines of a node are missing. Each reason is shown once. @type {Record<string, string>} */ const missing = {};
  /** @type {Line[]} */ let fresh = [];
  /** @type {AbortController | null} */ let reading = null;
  // isOver: the task has terminated. isRead: all existing lines were read.
  let isOver = false, isRead = false;
  const show = () => {
    const came = fresh;
    fresh = [];
    take(came);
  };
  const isNews = (/** @type {any} */ item) => {
    const { node, because, cursor } = item.missing ?? item;
    if (cursor) after[node] = cursor;
    last = item.at ?? item.missing?.at ?? last;
    const isSaid = because !== undefined && !cursor && missing[node] === because;
    if (node) missing[node] = because;
    return !isSaid;
  };
  const read = async (/** @type {AbortSignal} */ signal) => {
    // The last lines of a task may arrive after its termination, so one more request follows.
    const isResumed = Object.keys(after).length > 0, follow = isFollowed() && !isOver;
    // Nodes without a line so far have no cursor. They start at the time of the last line.
    const asked = { query: { ...query, follow: follow && 1, since: isResumed && last }, signal };
    const response = await (isResumed ? send("POST", "/drover/v1/logs", { ...asked, body: { after } }) : send("GET", "/drover/v1/logs", asked));
    refuse(null);
    for await (const items of objects(/** @type {any} */ (response.body))) {
      if (signal.aborted) return;
      isOver ||= items.some((item) => item.ended);
      if (!fresh.length) requestAnimationFrame(show);
      // Keep only as many lines as the page can show.
      fresh = [...fresh, ...items.filter(isNews).map(toLine)].slice(-KEPT);
    }
    isRead = !follow;
  };
  const isComplete = () => isRead && (isOver || !isFollowed());
  const run = async (/** @type {AbortSignal} */ signal) => {
    for (;;) {
      try {
        await read(signal);
        if (isComplete()) return;
      } catch (error) {
        if (signal.aborted) return;
        // After an interruption try again, but not after an error response.
        if (error instanceof Problem && !error.isNoLeader) return refuse(error);
      }
      await new Promise((resume) => setTimeout(resume, PAUSE));
      if (signal.aborted) return;
    }
  };
  const end = () => {
    reading?.abort();
    reading = null;
  };
  const look = () => {
    if (document.hidden) {
      hiddenAt = Math.min(hiddenAt, Date.now());
      return end();
    }
    const isLate = Date.now() - hiddenAt > AWAY;
    hiddenAt = Infinity;
    if (reading || isComplete()) return;
    if (isLate) {
      after = {};
      clear();
    }
    const abort = (reading = new AbortController());
    run(abort.signal).finally(() => {
      if (reading === abort) reading = null;
    });
  };
  return { look, end };
}

const FILTERS = /** @type {[string, number][]} */ ([["All", 7], ["Warnings", 4], ["Errors", 3]]);

/**
 * A log with its filters. It scrolls with new lines while its end is visible. With a title it is a complete section.
 * @param {{ query: Query, follows?: boolean, one?: boolean, label?: string, title?: string, command?: string, isOwn?: boolean }} props
 *   one: the log of one task, whose name is omitted; isOwn: it starts without systemd's lines
 */
export function Log({ query, follows = true, one, title, label = title ?? "Log", command, isOwn = false }) {
  const [hasSystemd, setSystemd] = useState(!isOwn);
  const [filter, setFilter] = useState(0);
  const [size, setSize] = useState(SIZES[0]);
  // The nodes search for the newest errors, which may be much older than the newest lines. But they only find those with a priority.
  const hasWords = useRef(false);
  const { lines, problem } = useLog({ lines: size, programs: !hasSystemd && 1, priority: filter && !hasWords.current ? FILTERS[filter][1] : undefined, ...query }, follows);
  if (!filter) hasWords.current = lines.some(({ worded }) => worded);
  const [search, setSearch] = useState("");
  const [seen, setSeen] = useState(/** @type {number | null} */ (null));
  const view = useRef(/** @type {any} */ (null));
  const worst = FILTERS[filter][1];
  const wanted = search.toLowerCase();
  const shown = lines.filter((line) => line.kind !== "line" || (priorityOf(line) <= worst && (!wanted || line.text.toLowerCase().includes(wanted))));
  const last = lines.at(-1)?.id ?? 0;
  // If the user has scrolled up, the position stays, and a button shows the number of new lines.
  useLayoutEffect(() => {
    if (seen === null && view.current) view.current.scrollTop = view.current.scrollHeight;
  }, [last, filter, wanted]);
  // The browser reports a scroll with the next frame, by which time the log may have left the page, and `view` is empty.
  const scrolled = (/** @type {any} */ { currentTarget: { scrollTop, clientHeight, scrollHeight } }) => {
    const isAtEnd = scrollHeight - scrollTop - clientHeight < 24;
    setSeen((before) => (isAtEnd ? null : before ?? last));
  };
  const fresh = seen === null ? 0 : lines.filter((line) => line.id > seen).length;
  return html`<${title ? "section" : "div"} id="log">
    <div class="sec">
      ${title && html`<h2>${title}</h2>`}
      <fieldset class="tabs"><legend class="vh">Priority</legend>${FILTERS.map(([word, priority], index) => {
        const n = index && !filter ? lines.filter((line) => priorityOf(line) <= priority).length : 0;
        return html`<label><input type="radio" name="priority" checked=${index === filter} onChange=${() => setFilter(index)} />${word}${n > 0 && ` ${n}`}</label>`;
      })}</fieldset>
      <select aria-label="Lines" value=${size} onChange=${(/** @type {any} */ event) => setSize(Number(event.target.value))}>${SIZES.map((size) => html`<option value=${size}>newest ${number(size)}</option>`)}</select>
      <input type="search" aria-label="Search the log" placeholder="Search the log" value=${search} onInput=${(/** @type {any} */ event) => setSearch(event.target.value)} />
      <label class="check"><input type="checkbox" checked=${hasSystemd} onChange=${(/** @type {any} */ event) => setSystemd(event.target.checked)} /> systemd's lines</label>
      ${command && html`<${Command} command=${command} />`}
    </div>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    <ol class=${one ? "log one" : "log"} tabindex="0" aria-label=${label} ref=${view} onScroll=${scrolled}>
      ${shown.length === 0 && html`<li><time /><p class="dim">${lines.length ? "No matching lines" : follows ? "No output yet" : "No output was found. A log stays on its node, so that of a removed or replaced machine is gone."}</p></li>`}
      ${shown.map((line) => html`<${LogLine} key=${line.id} line=${line} one=${one} />`)}
    </ol>
    ${fresh > 0 && html`<p class="more"><button type="button" class="btn" onClick=${() => {
      setSeen(null);
      view.current.scrollTop = view.current.scrollHeight;
    }}>${count(fresh, "new line")}</button></p>`}
  <//>`;
}

/** @param {{ line: Line, one?: boolean }} props */
function LogLine({ line, one }) {
  // systemd's messages repeat that the program has failed. The program's own lines have the cause.
  const isBad = !line.isSystemd && priorityOf(line) <= 3, isWarning = !line.isSystemd && priorityOf(line) === 4;
  const time = line.at && html`<time dateTime=${line.at} title=${`${day(line.at)} ${clock(line.at, true)}`}>${clock(line.at, true)}</time>`;
  return html`<li class=${line.kind !== "line" ? "end" : isBad ? "bad" : isWarning ? "warn" : line.isSystemd ? "own" : undefined}>${time || html`<time />`}${!one && html`<span title=${line.who}>${line.who}</span>`}<p>${line.worded ? null : isBad ? html`<b>error</b> ` : isWarning ? html`<b>warning</b> ` : null}${line.text}</p></li>`;
}
