// @ts-check
// Jobs: failed and waiting ones, the runs of a day, and the next runs.

import { computed, html } from "../lib/html.js";
import { Ago, Chips, Command, Empty, Head, Icon, Loaded, Reasons, Section } from "../lib/parts.js";
import { clock, count, date, day as nameOf, list, millis, moment, number, span, zoneHere } from "../lib/format.js";
import { myRole, now, problemsOf, status, useLive } from "../lib/live.js";
import { href, withQuery } from "../lib/router.js";
import { markOf, runState } from "../lib/marks.js";
import { afterText, resultText, isOfJobs, isOnRequest, NextRuns, RunNow, duration, Until, when } from "../lib/jobs.js";
import { Lane, NowLine } from "../lib/lane.js";
import { isOneDay, positionIn } from "../lib/timeline.js";
import { Search, useStableRows } from "../lib/lists.js";
import { Editor } from "./job-editor.js";
import { Job } from "./job.js";

/** The number of jobs on the screen. */
const SHOWN = 20;

/** The largest number of past and future runs in a day. The response contains at most 200 of each for every job. */
const MARKS = 10_000;

/** The current minute. The lanes are redrawn once a minute, because every second would cost too much. */
const minute = computed(() => now.value - (now.value % 60_000));

/** The list, one job, or its definition: `/ui/jobs`, `/ui/jobs/NAME`, `/ui/jobs/NAME/edit`. @param {{ path: string[], query: URLSearchParams }} props */
export default function Screen({ path: [name, part], query }) {
  if (!name) return html`<${Jobs} query=${query} />`;
  return part === "edit" ? html`<${Editor} key=${name} name=${name} />` : html`<${Job} key=${name} name=${name} query=${query} />`;
}

/** @param {{ query: URLSearchParams }} props */
function Jobs({ query }) {
  const offset = Math.max(0, Number(query.get("offset")) || 0), search = query.get("search") ?? "";
  const jobs = useLive("/drover/v1/jobs", { search, state: query.getAll("state"), offset, limit: SHOWN }, { concerns: isOfJobs });
  return html`<${Loaded} of=${jobs}>${(/** @type {Data<typeof jobs>} */ answer) => {
    if (!answer.total) return html`<${NoJobs} />`;
    const warnings = problemsOf("job");
    const upcoming = status.value?.jobs.nextOfEach ?? [];
    return html`<${Headline} answer=${answer} />
      <${Reasons} warnings=${warnings} actions=${(/** @type {Api["Warning"] & { subject: Api["Subject"] }} */ { subject, code }) => code === "job_failed" && html`
        <${RunNow} job=${subject.name} kind=${warnings.length === 1 ? "main" : ""} /><a class="btn" href=${href("job", subject.name)}>Log</a>`} />
      <${Day} answer=${answer} query=${query} offset=${offset} />
      <${Section} title="Next runs" note=${`times in ${zoneHere()}`} end=${html`<a href=${href("graph")}>Dependencies</a>`}>
        ${upcoming.length ? html`<${NextRuns} runs=${upcoming} />` : html`<p class="dim">No run is scheduled.</p>`}
      <//>`;
  }}<//>`;
}

const NoJobs = () => html`<${Empty} title="No jobs yet">
  <p class="dim">A job is a program that runs on a schedule, after other jobs, or on request.</p>
  <div class="btns"><${NewJob} kind="main" /><${Command} command="drover apply -f job.toml" /></div><//>`;

/** @param {{ kind?: "main" | "" }} props */
const NewJob = ({ kind = "" }) => myRole() !== "viewer" && html`<a class=${`btn ${kind}`} href=${href("new-job")}>New job</a>`;

/** @param {{ answer: Api["Jobs"] }} props */
function Headline({ answer: { jobs, total, states } }) {
  const { failed = 0, waiting = 0, disabled = 0 } = states;
  const well = total - failed - waiting - disabled;
  const first = jobs.find((job) => job.state === (failed ? "failed" : "waiting"));
  const named = (/** @type {number} */ n, /** @type {string} */ verb) => `${n === 1 && first ? first.name : count(n, "job")} ${verb}`;
  const waits = waiting && `${count(waiting, "job")} waiting`;
  const title = failed ? [named(failed, "failed"), waits].filter(Boolean).join(", ") : waiting ? named(waiting, waiting === 1 ? "is waiting" : "are waiting") : "No job has failed";
  const next = status.value?.jobs.next;
  return html`<${Head} mark=${failed ? "bad" : waiting ? "warn" : "ok"} title=${title} command="drover jobs list" end=${html`<${NewJob} />`}>
    ${well > 0 && (failed || waiting ? `${number(well)} of ${count(total, "job")} ${well === 1 ? "has" : "have"} no problems. ` : `${count(well, "job")}. `)}
    ${disabled > 0 && `${number(disabled)} ${disabled === 1 ? "is" : "are"} disabled. `}
    ${next ? html`The next run is <${Until} at=${next.at} />.` : "No run is scheduled."}
  <//>`;
}

/** The midnight before a time, moved by a number of days. @param {number} at @param {number} days */
function midnight(at, days) {
  const date = new Date(at);
  return new Date(date.getFullYear(), date.getMonth(), date.getDate() + days).getTime();
}

const TEN_MINUTES = 600_000;

/** The ranges besides a day. Each has seven parts. */
const RANGES = [
  { name: "hour", title: "Last hour", at: (/** @type {number} */ now) => ({ from: now - (now % TEN_MINUTES) - 6 * TEN_MINUTES, to: now - (now % TEN_MINUTES) + TEN_MINUTES }) },
  { name: "week", title: "Last 7 days", at: (/** @type {number} */ now) => ({ from: midnight(now, -6), to: midnight(now, 1) }) },
];

/** `2026-11-22`, the format in the address. @param {number} at */
function dayText(at) {
  const date = new Date(at);
  return [date.getFullYear(), date.getMonth() + 1, date.getDate()].map((n) => String(n).padStart(2, "0")).join("-");
}

/** @param {{ answer: Api["Jobs"], query: URLSearchParams, offset: number }} props */
function Day({ answer: { jobs, total, matched, states }, query, offset }) {
  const asked = /^\d{4}-\d\d-\d\d$/.test(query.get("day") ?? "") ? new Date(`${query.get("day")}T12:00`).getTime() : NaN;
  const from = midnight(asked || minute.value, 0), to = midnight(from, 1);
  const today = midnight(minute.value, 0), range = RANGES.find(({ name }) => name === query.get("range"));
  const day = range?.at(minute.value) ?? { from, to };
  const names = jobs.map((job) => job.name).sort();
  const answer = useLive(names.length ? "/drover/v1/runs" : null, { from: new Date(day.from).toISOString(), to: new Date(day.to).toISOString(), job: names, limit: MARKS }, { concerns: isOfJobs });
  const { runs = [], upcoming = [], atOnce = [], keptSince = {}, truncated = false } = answer.data ?? {};
  const { table, sort } = useStableRows();
  const rows = sort(jobs, (job) => job.name, (a, b) => jobs.indexOf(a) - jobs.indexOf(b));
  const of = (/** @type {any[]} */ items, /** @type {string} */ name) => items.filter((item) => item.job === name);
  const days = [...new Set([midnight(from, -1), from, to, today])].sort((a, b) => a - b);
  const which = nameOf(from, minute.value), isNear = ["Yesterday", "Today", "Tomorrow"].includes(which);
  const chips = [
    ...days.map((at) => [nameOf(at, minute.value), withQuery({ day: at === today ? null : dayText(at), range: null }), !range && at === from]),
    ...RANGES.map((one) => [one.title, withQuery({ day: null, range: one.name }), one === range]),
  ];
  const left = matched - offset - jobs.length;
  const isTroubleShown = (states.failed ?? 0) + (states.waiting ?? 0) <= offset + jobs.length;
  const forgotten = Object.keys(keptSince).length;
  return html`<section>
    <div class="sec"><h2>${range?.title ?? `${isNear ? `${which}, ` : ""}${date(from)}`}</h2><${Chips} items=${chips} label="Time range" />
      ${total > SHOWN && html`<search class="about"><${Search} label="Search jobs" /></search>`}
      <${Key} /></div>
    <table class=${`day ${range?.name ?? ""}`} ...${table}>
      <thead><tr><th scope="col" class="name">Job</th><th scope="col" class="lane"><span class="vh">Runs</span><${isOneDay(day) ? Hours : Parts} day=${day} now=${minute.value} /></th>
        <th scope="col" class="last m">Last</th><th scope="col" class="next w">Next</th></tr></thead>
      <tbody>
        ${rows.map((job) => html`<tr key=${job.name}>
          <th scope="row"><span class=${`st ${markOf("job", job.state)}`}><${Icon} mark=${markOf("job", job.state)} /><span class="vh">${job.state}: </span></span><a href=${href("job", job.name)} title=${job.name}>${job.name}</a></th>
          <td class="lane"><${Lane} day=${day} now=${minute.value} job=${job} runs=${of(runs, job.name)} upcoming=${of(upcoming, job.name)} /></td>
          <td class="last m"><${Last} job=${job} /></td><td class="next w dim" title=${job.next ? moment(job.next) : job.parents?.join(", ")}><${Next} job=${job} /></td></tr>`)}
        ${!jobs.length && html`<tr><td colspan="4">No job matches. <a href=${withQuery({ search: null, state: null, offset: null })}>Show all ${number(total)}</a></td></tr>`}
        ${atOnce.length > 0 && html`<${ConcurrentRuns} day=${day} total=${total} atOnce=${atOnce} />`}
      </tbody>
    </table>
    ${(left > 0 || offset > 0) && html`<p class="more">
      ${left > 0 && html`<a href=${withQuery({ offset: offset + SHOWN })}>${number(left)} more jobs</a> <span class="dim">${isTroubleShown && "without problems"}</span> `}
      ${offset > 0 && html`<a href=${withQuery({ offset: offset > SHOWN ? offset - SHOWN : null })}>Previous ${SHOWN}</a>`}</p>`}
    ${truncated && html`<p class="more dim">This time has too many runs to show all: for some jobs the oldest or the latest future runs are missing.</p>`}
    ${forgotten > 0 && html`<p class="more dim">For ${forgotten === 1 ? Object.keys(keptSince)[0] : count(forgotten, "job")}, only the newest runs are stored, so earlier ones are missing.</p>`}
  </section>`;
}

const KEY = [["ran", "succeeded"], ["bad", "failed"], ["busy", "running"], ["held", "waiting"], ["due", "scheduled"]];

const Key = () => html`<ul class="key">${KEY.map(([kind, word]) => {
  const inset = kind === "held" ? 1 : kind === "due" ? 0.5 : 0;
  return html`<li><svg class="runs" aria-hidden="true"><rect class=${kind} x=${inset} y=${inset} width=${12 - 2 * inset} height=${12 - 2 * inset} /></svg>${word}</li>`;
})}</ul>`;

/** The hours above the lanes. The current time replaces the hours close to it. @param {{ day: import("../lib/timeline.js").Day, now: number }} props */
function Hours({ day, now }) {
  const isNow = now > day.from && now < day.to, place = positionIn(day, now);
  return html`<svg class="runs" aria-hidden="true">
    ${[0, 3, 6, 9, 12, 15, 18, 21].map((hour) => {
      const away = isNow ? Math.abs(hour / 24 - place) : 1;
      return away > 0.05 && html`<text class=${hour % 6 || away < 0.2 ? "odd" : undefined} x=${`${(100 * hour) / 24}%`} y="20" dx=${hour ? -7 : 0}>${String(hour).padStart(2, "0")}</text>`;
    })}
    ${isNow && html`<text class="at" x=${`${(100 * place).toFixed(2)}%`} y="20" text-anchor=${place < 0.03 ? "start" : place > 0.97 ? "end" : "middle"}>${clock(now)}</text>`}
  </svg>`;
}

/** The starts of the seven parts of another range. @param {{ day: import("../lib/timeline.js").Day }} props */
function Parts({ day: { from, to } }) {
  const part = (to - from) / 7;
  return html`<svg class="runs" aria-hidden="true">${[0, 1, 2, 3, 4, 5, 6].map((n) => html`<text class=${n % 3 ? "odd" : undefined} x=${`${(100 * n) / 7}%`} y="20" dx="2">
    ${part > TEN_MINUTES ? date(midnight(from, n), true).split(" ", 2).join(" ") : clock(from + n * part)}</text>`)}</svg>`;
}

/** The number of concurrent runs of all jobs. @param {{ day: import("../lib/timeline.js").Day, total: number, atOnce: number[] }} props */
function ConcurrentRuns({ day, total, atOnce }) {
  const most = Math.max(...atOnce), step = (day.to - day.from) / atOnce.length;
  const busiest = clock(day.from + atOnce.indexOf(most) * step);
  const text = most ? `at most ${number(most)} at once` : "no runs";
  return html`<tr><th scope="row" class="dim">All ${number(total)} together</th>
    <td class="lane"><svg class="runs" role="img" aria-label=${most ? `${text}, from ${busiest} on` : text}>
      ${atOnce.map((n, at) => n > 0 && html`<rect class="many" x=${`${(100 * positionIn(day, day.from + at * step) + 0.15).toFixed(2)}%`} y=${28 - (25 * n) / most} width=${`${(90 / atOnce.length).toFixed(2)}%`} height=${(25 * n) / most} />`)}
      <${NowLine} day=${day} now=${minute.value} /></svg></td>
    <td class="last m dim">${text}</td><td class="next w"></td></tr>`;
}

/** The current or last run of a job. @param {{ job: Api["Job"] }} props */
function Last({ job }) {
  const run = job.live?.at(-1), { last } = job;
  // `2 h 30` instead of `2 h 30 min`, because the column is narrow.
  if (run?.state === "active") return html`<${Ago} at=${run.startedAt ?? run.queuedAt} plain />${!!job.usualMs && html`<span class="dim">, usually ${span(job.usualMs).replace(/( h \d+) min$/, "$1")}</span>`}`;
  if (job.state === "waiting") return job.reason ?? (job.waitsFor?.length ? `waiting for ${list(job.waitsFor)}` : "waiting");
  if (job.disabled) return html`<span class="dim">disabled</span>`;
  if (!last) return html`<span class="dim">has not run yet</span>`;
  const { mark } = runState(last);
  return html`<span class=${mark === "bad" ? "bad" : undefined}>${last.result === "finished" ? span(duration(last)) : resultText(last)}</span> <span class="dim">${when(last.endedAt)}</span>`;
}

/** @param {{ job: Api["Job"] }} props */
function Next({ job }) {
  if (job.disabled) return "–";
  if (isOnRequest(job)) return "on request";
  if (!job.next) return job.parents?.length ? afterText(job.parents.length === 1 ? job.parents : [count(job.parents.length, "job")], job.runOn) : "–";
  const due = job.nextDue ?? job.next, text = moment(due, minute.value).replace(/^T/, "t"), minutes = Math.round((millis(due) - minute.value) / 60_000);
  return minutes < 60 ? `${text}, ${minutes > 0 ? `in ${minutes} min` : "now"}` : text;
}
