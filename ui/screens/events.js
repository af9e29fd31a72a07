// @ts-check
// Events. Related events are one line, which can be opened. Filters and the time range are in the address.

import { html, useEffect, useMemo, useRef, useState } from "../lib/html.js";
import { Chips, Empty, Head, Icon, Loading, ErrorMessage } from "../lib/parts.js";
import { clock, count, date, list, millis, moment, number, span } from "../lib/format.js";
import { events as live, now, numbering } from "../lib/live.js";
import { go, href, withQuery } from "../lib/router.js";
import { isFailedDeployment, Event, isResult, describe, readEvents } from "../lib/events.js";
import { Search, useStableRows } from "../lib/lists.js";
import { following, isFailure, runsOf, stories } from "../lib/stories.js";
import { ticks } from "../lib/timeline.js";

/** @import { KeyedEvent } from "../lib/live.js" */

/** @typedef {import("../lib/stories.js").Story} Story */

/** The default number of events that the masters keep. The page keeps the same number. */
const KEPT = 10_000;

/** The number of lines at first, and of events in a line. */
const LINES = 50, INSIDE = 20;

/** The number of bars in the histogram. */
const BARS = 48;

const MINUTE = 60_000;

/** The shortest pause between two requests for all events. During very many events, the page may miss some and has to load all again. */
const PAUSE = 10_000;

/** All events that the masters keep, and new ones. */
function useAll() {
  const [all, setAll] = useState(/** @type {KeyedEvent[] | null} */ (null));
  const [problem, setProblem] = useState(/** @type {any} */ (null));
  const reading = useRef(/** @type {AbortController | null} */ (null));
  const readAt = useRef(0);
  const read = async () => {
    if (reading.current) return;
    readAt.current = Date.now();
    const abort = (reading.current = new AbortController());
    try {
      const numbered = numbering();
      setAll((await readEvents({ newest: KEPT }, abort.signal)).map((event) => numbered(event)));
      setProblem(null);
    } catch (error) {
      if (!abort.signal.aborted) setProblem(error);
    }
    reading.current = null;
  };
  useEffect(() => {
    read();
    return () => reading.current?.abort();
  }, []);
  const newest = live.value;
  useEffect(() => {
    if (!all) return;
    const fresh = following(all, newest);
    // The page was hidden, and missed more events than the stream repeats.
    if (!fresh) {
      const timer = setTimeout(read, Math.max(0, readAt.current + PAUSE - Date.now()));
      return () => clearTimeout(timer);
    }
    if (fresh.length) setAll([...all, ...fresh].slice(-KEPT));
  }, [newest, all === null]);
  // After an error the known events stay, and the next event causes another request.
  return { all, problem: all ? null : problem };
}

/** @type {[string, string, number][]} in the address, on the screen, in milliseconds */
const RANGES = [["15m", "15 min", 15 * MINUTE], ["1h", "1 hour", 60 * MINUTE], ["", "Today", 0], ["all", "All", Infinity]];

/** The selected time range. @param {URLSearchParams} query @param {Api["Event"][]} all @param {number} at */
function rangeOf(query, all, at) {
  const from = Number(query.get("from")), to = Number(query.get("to")), [word, text, length] = RANGES.find(([word]) => word === (query.get("range") ?? "")) ?? RANGES[2];
  if (from > 0 && to > from) return { word: null, from, to, title: `${moment(from)} to ${clock(to)}`, when: `from ${clock(from)} to ${clock(to)}` };
  const today = new Date(at).setHours(0, 0, 0, 0), first = all.length ? millis(all[0].at) : today;
  if (length === Infinity) return { word, from: first, to: at, title: `Since ${moment(first)}`, when: `since ${moment(first)}` };
  return length ? { word, from: at - length, to: at, title: `The last ${text}`, when: `in the last ${text}` } : { word, from: today, to: at, title: `Today, ${date(at)}`, when: "today" };
}

/** Filters by subject: value in the address, text, condition. @type {[string, string, (story: Story) => boolean, import("../lib/marks.js").Mark?][]} */
const KINDS = [
  ["", "All", () => true], ["trouble", "Problems", ({ wentWrong }) => wentWrong, "bad"],
  ["apps", "Apps", ({ kind, events }) => kind === "deployment" || kind === "instances" || Boolean(events[0].app)],
  ["jobs", "Jobs", ({ events }) => Boolean(events[0].job)],
  ["nodes", "Nodes", ({ kind }) => kind === "node"],
  ["frameworks", "Frameworks", ({ kind }) => kind === "framework"],
];

/** @param {{ query: URLSearchParams }} props */
export default function Events({ query }) {
  const { all, problem } = useAll();
  const { table, sort } = useStableRows();
  // The histogram does not need to move every second.
  const at = now.value - (now.value % 10_000) + 10_000;
  const range = rangeOf(query, all ?? [], at);
  const about = (query.get("search") ?? "").toLowerCase();
  const chosen = useMemo(() => (all ?? []).filter((event) => {
    const time = millis(event.at);
    return time >= range.from && time <= range.to && (!about || [event.app, event.task, event.job, event.framework, event.node, event.secret, event.notifier, event.by].some((name) => name?.toLowerCase().includes(about)));
  }), [all, range.from, range.to, about]);
  const grouped = useMemo(() => stories(chosen), [chosen]);
  const first = useRef(/** @type {string | null} */ (null));
  if (problem) return html`<${ErrorMessage} problem=${problem} />`;
  if (!all) return html`<${Loading} />`;
  const kind = KINDS.find(([word]) => word === query.get("kind")) ?? KINDS[0];
  const lines = sort(grouped.filter(kind[2]), ({ key }) => key, (a, b) => b.from - a.from);
  /** @type {Story[]} */ const wrong = grouped.filter((/** @type {Story} */ story) => story.wentWrong);
  const over = wrong.filter((story) => story.isOver).length;
  // The newest unsolved problem is open at first. After that the user decides.
  first.current ??= (wrong.find((story) => !story.isOver) ?? { key: "" }).key;
  const shown = query.get("lines") === "all" ? lines : lines.slice(0, LINES);
  const areOver = over === 0 ? (wrong.length === 1 ? "not solved" : "none solved") : over === wrong.length ? (over === 1 ? "solved" : "all solved") : `${number(over)} solved`;
  const isCut = all.length > 0 && millis(all[0].at) > range.from && all[0].index > 2;
  return html`
    <${Head} mark=${wrong.length > over ? "bad" : "ok"} title=${wrong.length ? `${count(wrong.length, "problem")} ${range.when}, ${areOver}` : `No problems ${range.when}`} command="drover events -f">
      ${grouped.length > wrong.length && (wrong.length ? `${count(grouped.length - wrong.length, "other line")} without problems.` : `${count(grouped.length, "line")} without problems.`)}<//>
    <section>
      <div class="sec"><h2>${range.title}</h2>
        <${Chips} label="Time" items=${RANGES.map(([word, text]) => [text, withQuery({ range: word, from: null, to: null, lines: null }), word === range.word])} />
        <ul class="key"><li><svg class="runs" aria-hidden="true"><rect class="many" width="12" height="12" /></svg>events</li><li><svg class="runs" aria-hidden="true"><rect class="bad" width="12" height="12" /></svg>with a failure</li></ul></div>
      <${Strip} events=${chosen} range=${range} />
      ${isCut && html`<p class="more dim">Events before ${moment(all[0].at)} are no longer stored.</p>`}
    </section>
    <section>
      <div class="sec"><h2>Events</h2><search class="about"><${Search} label="Search events" /></search>
        <${Chips} label="Subject" items=${KINDS.map(([word, text, fits, mark]) => [`${text} ${number(grouped.filter(fits).length)}`, withQuery({ kind: word, lines: null }), word === kind[0], mark])} /></div>
      ${lines.length ? html`<ol class="folds" ...${table}>${shown.map((story) => html`<${Line} key=${story.key} story=${story} isFirst=${story.key === first.current} />`)}</ol>`
        : html`<${Empty} title=${about || kind[0] ? "No event matches" : `No events ${range.when}`}>${(about || kind[0]) && html`<a class="btn" href=${withQuery({ search: null, kind: null })}>Show all</a>`}<//>`}
      ${lines.length > shown.length && html`<p class="more"><a href=${withQuery({ lines: "all" })}>${count(lines.length - shown.length, "more line")}</a></p>`}
    </section>`;
}

/** A histogram of the events. Dragging over it selects a range. @param {{ events: Api["Event"][], range: { from: number, to: number } }} props */
function Strip({ events, range: { from, to } }) {
  const [drag, setDrag] = useState(/** @type {[number, number] | null} */ (null));
  const sums = new Array(BARS).fill(0), failures = new Array(BARS).fill(0);
  for (const event of events) {
    const bar = Math.min(BARS - 1, Math.floor((BARS * (millis(event.at) - from)) / (to - from)));
    sums[bar]++;
    if (isFailure(event)) failures[bar]++;
  }
  // The height is the square root of the number, so that one failure is visible next to a thousand events.
  const most = Math.sqrt(Math.max(1, ...sums)), height = (/** @type {number} */ n) => (26 * Math.sqrt(n)) / most;
  const place = (/** @type {any} */ event) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    return Math.min(1, Math.max(0, (event.clientX - left) / width));
  };
  const drop = () => {
    if (!drag) return;
    const [a, b] = [...drag].sort((x, y) => x - y);
    setDrag(null);
    if (b - a > 0.01) go(withQuery({ from: Math.round(from + a * (to - from)), to: Math.round(from + b * (to - from)), range: null, lines: null }));
  };
  const bad = failures.findIndex((n) => n > 0), label = `${count(events.length, "event")}${bad < 0 ? "" : `, the first failure at ${clock(from + (bad * (to - from)) / BARS)}`}`;
  const percent = (/** @type {number} */ share) => `${(100 * share).toFixed(2)}%`;
  return html`<svg class="runs strip" role="img" aria-label=${label} onPointerDown=${(/** @type {any} */ event) => {
        event.currentTarget.setPointerCapture(event.pointerId);
        setDrag([place(event), place(event)]);
      }} onPointerMove=${(/** @type {any} */ event) => drag && setDrag([drag[0], place(event)])} onPointerUp=${drop} onPointerCancel=${() => setDrag(null)}>
      <rect class="ground" width="100%" height="100%" />
      ${sums.map((n, at) => n > 0 && html`<rect class=${failures[at] ? "bad" : "many"} x=${percent((at + 0.1) / BARS)} y=${28 - height(n)} width=${percent(0.8 / BARS)} height=${height(n)} />`)}
      ${drag && html`<rect class="due" x=${percent(Math.min(...drag))} width=${percent(Math.abs(drag[1] - drag[0]))} y="0.5" height="31" />`}
    </svg>
    <svg class="axis" aria-hidden="true">${ticks(from, to, 8).map((at, nth) => {
      const share = (at - from) / (to - from);
      return share < 0.93 && html`<text class=${nth % 3 ? "odd" : undefined} x=${percent(share)} y="15" text-anchor=${share < 0.02 ? "start" : "middle"}>${to - from > 86_400_000 ? moment(at) : clock(at)}</text>`;
    })}<text class="at" x="100%" y="15" text-anchor="end">${clock(to)}</text></svg>`;
}

/** The time of a story: `10:45`, `03:02 to 03:10`, `10:54 to now`. @param {Story} story */
function timeOf({ kind, from, to, isOpen }) {
  if (isOpen) return `${moment(from)} to now`;
  return kind === "runs" || to - from < MINUTE ? moment(from) : `${moment(from)} to ${clock(to)}`;
}

/** The newest event of a framework itself, not of its tasks. @param {Api["Event"][]} events */
const newestOfFramework = (events) => events.findLast(({ type }) => type.startsWith("framework-"));

/** The result of a story, without its names. @param {Story} story */
function sumOf(story) {
  const { kind, names, events, from, to, isOpen } = story, last = events[events.length - 1];
  const failed = new Set(events.filter((event) => event.type === "task-changed" && isFailure(event)).map(({ task }) => task)).size;
  const failures = failed > 0 ? `, ${count(failed, "instance")} failed` : "";
  if (kind === "deployment") {
    const by = events.find((event) => event.by)?.by, isGone = events.some(({ type }) => type === "app-removed");
    const how = isOpen ? ", in progress" : events.some(isFailedDeployment) ? ", but the deployment failed" : events.some(({ type }) => type === "deployment-failed") ? ", then replaced or cancelled" : to - from > 2000 ? `, done in ${span(to - from)}` : "";
    return `${isGone ? "deleted" : "changed"}${by ? ` by ${by}` : ""}${how}${failures}`;
  }
  if (kind === "instances") return failed ? `: ${count(failed, "instance")} failed` : events.length === 1 ? `: ${describe(last)}` : `: ${count(new Set(events.map(({ task }) => task)).size, "instance")} changed`;
  if (kind === "node") {
    const tasks = new Set(events.flatMap(({ task }) => task ?? [])).size, wasAway = events.find((event) => event.type === "node-changed" && event.state !== "up");
    if (!wasAway) return "is up";
    return `${isOpen ? describe(wasAway) : last.state === "gone" ? "was removed" : `was not up for ${span(to - millis(wasAway.at))}`}${tasks ? `, with ${count(tasks, "instance")}` : ""}`;
  }
  if (kind === "framework") {
    const newest = newestOfFramework(events), tasks = new Set(events.flatMap(({ task }) => task ?? [])).size;
    const what = failed ? `${count(failed, "task")} failed` : tasks ? `${count(tasks, "task")} changed` : "";
    return newest ? `${describe(newest)}${what && `, ${what}`}` : `: ${what}`;
  }
  if (kind === "runs") {
    const runs = runsOf(story), bad = runs.filter(({ last: end }) => isFailure(end)).length, newest = runs[runs.length - 1];
    if (!newest) return "ran";
    if (runs.length === 1) return newest.isOver ? describe(newest.last) : "is running";
    const since = `since ${moment(runs[0].began)}`;
    return bad === runs.length ? `failed ${runs.length} times ${since}` : `ran ${runs.length} times ${since}${bad ? `, ${bad} failed` : ""}${newest.isOver && isFailure(newest.last) ? ", the last too" : ""}`;
  }
  return names.length > 1 ? describe(last).replace("was ", "were ") : describe(last);
}

/** @param {Story} story @returns {import("../lib/marks.js").Mark} */
function markOf({ kind, events, isOpen, wentWrong, isOver }) {
  if (wentWrong && !isOver) return kind === "node" ? "lost" : "bad";
  if (isOpen) return "busy";
  if (newestOfFramework(events)?.type === "framework-disconnected") return "warn";
  return wentWrong || events.some(({ type }) => ["app-removed", "job-removed", "framework-removed", "deployment-failed"].includes(type)) ? "off" : "ok";
}

/** The target of the link of a story. @type {Record<string, [string, string]>} */
const LEADS = { deployment: ["app", "App"], instances: ["app", "App"], node: ["node", "Node"], runs: ["job", "Job"], framework: ["framework", "Framework"] };

/** @param {{ story: Story, isFirst: boolean }} props */
function Line({ story, isFirst }) {
  const { kind, names, events, from } = story, sum = sumOf(story);
  const [target, word] = LEADS[kind] ?? (events[0].job ? LEADS.runs : events[0].app ? LEADS.instances : events[0].secret ? ["secret", "Secret"] : events[0].notifier ? ["notifier", "Notifier"] : /^(network|certificate)-/.test(events[0].type) ? ["network", "Network"] : ["settings", "Masters"]);
  const inside = kind === "runs" ? runsOf(story).map(({ last }) => last) : events.filter(isResult).length ? events.filter((event) => isResult(event) || event.by) : events;
  const shown = inside.slice(-INSIDE).reverse();
  const head = html`<${Icon} mark=${markOf(story)} /><time class="dim" dateTime=${new Date(from).toISOString()}>${timeOf(story)}</time>
    <span>${names.slice(0, 3).map((name, at) => html`${at > 0 && ", "}<b>${name}</b>`)}${names.length > 3 && ` and ${names.length - 3} more`}${sum.startsWith(":") ? "" : " "}${sum}</span><span class="dim m">${events.length > 1 && count(events.length, "event")}</span>`;
  return html`<li>${events.length > 1 ? html`<details open=${isFirst}><summary>${head}</summary>
      <ol class="events">${shown.map((event) => html`<${Event} key=${event.key} event=${event} isIn=${names.length < 2} />`)}
        ${inside.length > shown.length && html`<li>${kind === "runs" ? html`<a href=${href("job", names[0])}>${count(inside.length - shown.length, "run")} earlier</a>` : html`<span class="dim">${count(inside.length - shown.length, "event")} earlier</span>`}</li>`}</ol>
    </details>` : html`<p>${head}</p>`}
    <a href=${href(target, names[0])}><span class="vh">${list(names.slice(0, 3))}: </span>${word}</a></li>`;
}
