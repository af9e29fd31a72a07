// @ts-check
// One job: its state, its dependencies, its runs with their logs, its history, its schedule, its definition and its changes.

import { html, useRef, useState } from "../lib/html.js";
import { Button, Chips, Command, Head, Icon, Loaded, Reasons, Section, State, mayWrite } from "../lib/parts.js";
import { bytes, clock, count, date, day, list, millis, moment, number, period, shell, span, zoneHere } from "../lib/format.js";
import { egressText, linesOf } from "../lib/definition.js";
import { problemsOf, useLive } from "../lib/live.js";
import { markOf, runState, worst } from "../lib/marks.js";
import { href, withQuery } from "../lib/router.js";
import { startOf, definitionPath, resultText, allWaitingFor, waitingEdges, isOfJobs, isOnRequest, pathOf, RunNow, skippedText, duration, durationText, Until, when } from "../lib/jobs.js";
import { useStableRows } from "../lib/lists.js";
import { Delete, RunWith, switchTo } from "./job-changes.js";
import { History, useHistory } from "./job-history.js";
import { Progress, RepairButton } from "./job-repairs.js";
import { ChangeLog, useChanges } from "../lib/changes.js";
import { Log, useLastOutput } from "../lib/log.js";
import { StopTask } from "../lib/tasks.js";
import { Refused, Why } from "../lib/why.js";
import { pathTo } from "../lib/api.js";
import { backupFacts, contentFacts, Facts, notifyFacts, resourceFacts, volumeFacts } from "../lib/task-data.js";
import { VolumesOf } from "../lib/volumes.js";

/** The number of columns in the chart of runs. */
const COLUMNS = 20;

/** The number of runs in the list at first. */
const LISTED = 7;

/** The number of slots to search for one that a change to or from daylight saving time moves: a year for a daily job. */
const AHEAD = 400;

/** @param {{ name: string, query: URLSearchParams }} props */
export function Job({ name, query }) {
  const isOfIt = (/** @type {Api["Event"]} */ event) => event.job === name;
  const detail = useLive(pathOf(name), {}, { concerns: isOfIt });
  const around = useLive("/drover/v1/graph", { job: name }, { concerns: isOfJobs });
  const definition = useLive(definitionPath(name), {}, { every: 60_000, concerns: (event) => event.job === name && event.type === "job-changed" });
  const history = useHistory(name, query), changes = useChanges({ job: name });
  const group = definition.data?.group;
  const shown = useRef(/** @type {string | undefined} */ (undefined));
  return html`<${Loaded} of=${detail}>${(/** @type {Data<typeof detail>} */ { job, runs }) => {
    const graph = around.data ?? { jobs: [], edges: [] };
    const recorded = history.page.data?.runs.filter((run) => run.state === "done") ?? [];
    const find = (/** @type {string | null | undefined} */ id) => runs.find((run) => run.id === id) ?? recorded.find((run) => run.id === id);
    // When the next run starts, the page keeps showing the log that the user is reading.
    const chosen = find(query.get("run")) ?? find(shown.current) ?? runs[0];
    shown.current = chosen?.id;
    // Of finished runs, only the history has the attempts.
    const full = recorded.find((run) => run.id === chosen?.id) ?? chosen;
    return html`<${Headline} job=${job} group=${group} runs=${runs} graph=${graph} />
      ${definition.data?.egress && html`<${Refused} job=${name} />`}
      ${job.repair && isCurrent(job.repair, runs) && html`<${Progress} repair=${job.repair} group=${group} />`}
      ${graph.edges.length > 0 && html`<${Dependencies} job=${job} graph=${graph} />`}
      ${runs.length > 0 && html`<${RunsChart} job=${job} runs=${runs} chosen=${chosen} />
        <div class="cols"><${RunsList} runs=${runs} chosen=${chosen} all=${query.get("runs") === "all"} /><${Run} key=${chosen.id} run=${full} group=${group} name=${nameOf(chosen, runs)} attempt=${query.get("attempt")} /></div>`}
      ${(runs.length > 0 || job.skipped) && html`<${History} name=${name} history=${history} />`}
      <${VolumesOf} of=${{ job: name }} />
      <div class="cols"><${ScheduleSection} job=${job} group=${group} /><${Definition} job=${job} answer=${definition} children=${graph.edges.filter((edge) => edge.from === name).map((edge) => edge.to)} /></div>
      <${ChangeLog} of=${{ job: name }} changes=${changes} />`;
  }}<//>`;
}

/** Whether a repair is in progress, or no run has followed it. @param {Api["Repair"]} repair @param {Api["Run"][]} runs */
const isCurrent = ({ endedAt }, runs) => !endedAt || runs.every((run) => millis(run.queuedAt) <= millis(endedAt));

/** @param {{ job: Api["Job"], group?: string, runs: Api["Run"][], graph: Api["JobGraph"] }} props */
function Headline({ job, group, runs, graph }) {
  const { name, state } = job;
  const why = useLive(state === "waiting" ? pathTo("/drover/v1/why/jobs/{name}", { name }) : null);
  const held = allWaitingFor(waitingEdges(graph), name).length, last = runs.find((run) => run.state === "done");
  const title = {
    failed: `${name} failed${held ? `, ${count(held, "job is", "jobs are")} waiting for it` : ""}`,
    waiting: job.blockedBy && !job.live ? `${name} is blocked: ${job.blockedBy} failed` : `${name} ${job.reason ?? "is waiting"}`, running: `${name} is running`, succeeded: `${name} succeeded`, idle: `${name} has not run yet`, disabled: `${name} is ${job.reason ?? "disabled"}`,
  }[/** @type {string} */ (state)] ?? name;
  const warnings = problemsOf("job", name);
  const waits = why.data && !warnings.length ? [{ message: "It is waiting", state: "warn", since: job.since, because: why.data.summary, try: `drover why ${name}` }] : warnings;
  const output = useLastOutput(state === "failed" ? runs.find((run) => runState(run).mark === "bad")?.id : undefined);
  const withOutput = (/** @type {{ state?: string, because?: string }} */ warning) => (output && warning.state === "bad" ? { ...warning, because: html`${warning.because} It printed: <code>${output}</code>` } : warning);
  const isBroken = (state === "failed" || job.blockedBy) && job.repair?.state !== "running", isChain = graph.edges.length > 0;
  const run = html`${isBroken && isChain && html`<${RepairButton} what="Rerun" job=${job.blockedBy ?? name} group=${group} kind="main" />`}
    ${isBroken && held > 0 && state === "failed" && html`<${RepairButton} what="Skip failure" job=${name} group=${group} />`}
    <${RunNow} job=${name} group=${group} kind=${waits.length && !(isBroken && isChain) ? "main" : ""} />`;
  return html`<${Head} mark=${markOf("job", state)} title=${title} command=${`drover jobs show ${name}`} end=${!waits.length && run} crumbs=${[["Jobs", href("jobs")], [name, href("job", name)]]}>
      ${last && `${last.result === "finished" ? state === "succeeded" ? "Succeeded" : "Its last run succeeded" : `Failed: ${resultText(last)}`} ${when(last.endedAt)}, after ${durationText(last)}. `}
      ${streak(runs)}
      ${job.skipped && `${skippedText(job.skipped)}. `}
      ${job.pending && `Pending: ${job.pending.summary}. `}
      ${!job.disabled && (job.next ? html`The next run is <${Until} at=${job.nextDue ?? job.next} />.` : isOnRequest(job) && "It runs on request.")}
    <//>
    <${Reasons} warnings=${waits.map(withOutput)} actions=${() => run} />
    ${why.data?.waiting.some(({ nodes }) => nodes.length) && html`<${Why} job=${name} command=${`drover why ${name}`} />`}`;
}

/** `The 15 runs before it succeeded.` @param {Api["Run"][]} runs */
function streak(runs) {
  const [last, ...before] = runs.filter((run) => run.state === "done");
  if (!last || last.result === "finished") return "";
  const broken = before.findIndex((run) => run.result !== "finished"), n = broken < 0 ? before.length : broken;
  if (n) return `The ${n === 1 ? "run" : `${n} runs`} before it succeeded. `;
  const failed = before.findIndex((run) => run.result === "finished"), all = (failed < 0 ? before.length : failed) + 1;
  return all > 1 ? `So did the ${all === 2 ? "run" : `${all - 1} runs`} before it. ` : "";
}

/** Descriptions of states: singular and plural. @type {Record<string, [string, string]>} */
const STATE_TEXTS = {
  succeeded: ["succeeded", "succeeded"], running: ["is running", "are running"], failed: ["failed", "failed"], waiting: ["is waiting", "are waiting"],
  idle: ["has not run yet", "have not run yet"], disabled: ["is disabled", "are disabled"],
};
const STEPS = { ok: "done", busy: "now", bad: "bad", warn: "held", lost: "held", off: undefined };

/** The parents and dependents of a job. @param {{ job: Api["Job"], graph: Api["JobGraph"] }} props */
function Dependencies({ job, graph }) {
  const states = Object.fromEntries(graph.jobs.map((one) => [one.name, one.state]));
  const seen = new Set([job.name]);
  const after = (/** @type {string[]} */ names) => {
    const next = new Set(graph.edges.filter((edge) => names.includes(edge.from) && !seen.has(edge.to)).map((edge) => edge.to));
    next.forEach((name) => seen.add(name));
    return /** @type {string[]} */ ([...next]);
  };
  const children = after([job.name]);
  const parents = graph.edges.filter((edge) => edge.to === job.name).map((edge) => edge.from);
  const steps = [parents, [job.name], children, after(children)].filter((names) => names.length);
  return html`<${Section} title="Dependencies" end=${html`<a href=${href("graph", "", { job: job.name })}>All dependencies</a>`}>
    <ol class="steps">${steps.map((names) => {
      const mark = worst(names.map((/** @type {string} */ name) => markOf("job", states[name] ?? job.state)));
      const kinds = [...new Set(names.map((/** @type {string} */ name) => states[name]))];
      const how = kinds.map((state) => {
        const n = names.filter((/** @type {string} */ name) => states[name] === state).length;
        const held = state === "waiting" ? graph.edges.filter((edge) => edge.held && names.includes(edge.to)) : [];
        const by = new Set(held.map((edge) => edge.from));
        return `${kinds.length > 1 ? `${n} ` : ""}${STATE_TEXTS[state]?.[n === 1 ? 0 : 1] ?? state}${by.size === 1 ? ` for ${[...by][0]}` : ""}`;
      });
      const isIt = names[0] === job.name;
      return html`<li class=${STEPS[mark]} aria-current=${isIt ? "step" : undefined}><${Icon} mark=${mark} />
        <p><b>${isIt ? job.name : names.slice(0, 4).map((/** @type {string} */ name, /** @type {number} */ at) => html`${at > 0 && ", "}<a href=${href("job", name)}>${name}</a>`)}${names.length > 4 && ` and ${names.length - 4} more`}</b> <span class="dim">${list(how)}</span></p></li>`;
    })}</ol><//>`;
}

/** The start of a run, with seconds if another run started in the same minute. @param {Api["Run"]} run @param {Api["Run"][]} runs */
function nameOf(run, runs) {
  const text = moment(startOf(run));
  return runs.some((other) => other !== run && moment(startOf(other)) === text) ? text + clock(startOf(run), true).slice(5) : text;
}

/** @param {Api["Run"]} run */
const inWords = (run) => `${moment(startOf(run))}: ${runState(run).word === "failed" ? resultText(run) : runState(run).word}, ${durationText(run)}`;

/** A chart with a column for each run. Its height is the duration, and its attempts are stacked. @param {{ job: Api["Job"], runs: Api["Run"][], chosen: Api["Run"] }} props */
function RunsChart({ job, runs, chosen }) {
  const shown = runs.slice(0, COLUMNS).reverse(), width = 100 / COLUMNS;
  // An even number of seconds, so that the middle of the axis is a whole one.
  const top = 2000 * Math.ceil(Math.max(1000, job.usualMs ?? 0, ...shown.map(duration)) / 2000), highest = 1.08 * top;
  const failed = shown.filter((run) => runState(run).mark === "bad").length;
  const isOfDays = shown.length > 1 && startOf(shown[shown.length - 1]) - startOf(shown[0]) > 2 * 86_400_000;
  const x = (/** @type {number} */ at) => (COLUMNS - shown.length + at) * width;
  const percent = (/** @type {number} */ ms) => (100 * ms) / highest;
  const usual = !!job.usualMs && `${100 - percent(job.usualMs)}%`;
  return html`<section>
    <div class="sec"><h2>Runs</h2><p>${!!job.usualMs && `usually ${span(job.usualMs)}; `}${failed ? `${failed} of the newest ${shown.length} failed` : `none of the newest ${shown.length} failed`}</p>
      <ul class="key">
        <li><svg class="runs" aria-hidden="true"><rect class="well" width="12" height="12" /></svg>succeeded</li>
        <li><svg class="runs" aria-hidden="true"><rect class="bad" width="12" height="12" /></svg>failed attempt</li>
        ${usual && html`<li><svg class="runs" aria-hidden="true"><line class="usual" x2="12" y1="6" y2="6" /></svg>usual duration</li>`}
      </ul></div>
    <svg class="past" role="group" aria-label=${`The newest ${shown.length} runs: how long each took`}>
      ${[top, top / 2].map((ms) => html`<line class="scale" x2="100%" y1=${`${100 - percent(ms)}%`} y2=${`${100 - percent(ms)}%`} />`)}
      ${shown.map((run, at) => html`<a key=${run.id} href=${withQuery({ run: run.id, attempt: null })} aria-current=${run === chosen ? "true" : undefined} aria-label=${inWords(run)}>
        <title>${inWords(run)}</title>
        <rect class="hit" x=${`${x(at)}%`} width=${`${width}%`} height="100%" />
        ${attempts(run).map(({ kind, from, to }) => {
          const height = Math.max(1.5, percent(to - from));
          return html`<rect class=${kind} x=${`${x(at) + width / 5}%`} width=${`${(3 * width) / 5}%`} y=${`${100 - percent(from) - height}%`} height=${`${height}%`} />`;
        })}</a>`)}
      ${usual && html`<line class="usual" x2="100%" y1=${usual} y2=${usual} />`}
      ${[top, top / 2].map((ms) => html`<text aria-hidden="true" y=${`${100 - percent(ms)}%`} dy="14">${span(ms)}</text>`)}
    </svg>
    <svg class="axis" aria-hidden="true">${shown.map((run, at) => {
      const isLast = at === shown.length - 1, fromEnd = shown.length - 1 - at;
      if (fromEnd % 4) return null;
      const text = isOfDays ? day(startOf(run)) : clock(startOf(run));
      return html`<text class=${isLast ? "at" : fromEnd % 8 ? "odd" : undefined} x=${`${isLast ? 100 : x(at) + width / 2}%`} y="15" text-anchor=${isLast ? "end" : "middle"}>${text}</text>`;
    })}</svg>
  </section>`;
}

/**
 * The attempts of a run, in milliseconds from its start. Only the times of the last attempt are known. The earlier ones share the time before it
 * equally, with pauses in between.
 * @param {Api["Run"]} run @returns {{ kind: string, from: number, to: number }[]}
 */
function attempts(run) {
  const all = duration(run), { mark } = runState(run);
  const kind = mark === "ok" ? "well" : mark === "bad" ? "bad" : run.state === "done" ? "many" : "busy";
  if (run.attempt === 0) return [{ kind, from: 0, to: all }];
  const last = run.startedAt ? Math.min(all, Math.max(0, millis(run.startedAt) - startOf(run))) : all * (run.attempt / (run.attempt + 1));
  const each = last / run.attempt;
  const before = Array.from({ length: run.attempt }, (_, at) => ({ kind: "bad", from: at * each, to: (at + 0.7) * each }));
  return run.state === "queued" ? before : [...before, { kind, from: last, to: all }];
}

/** @param {{ runs: Api["Run"][], chosen: Api["Run"], all: boolean }} props */
function RunsList({ runs, chosen, all }) {
  const { table, sort } = useStableRows();
  const sorted = sort(runs, (run) => run.id, (a, b) => runs.indexOf(a) - runs.indexOf(b)), shown = all ? sorted : sorted.slice(0, LISTED);
  return html`<${Section} class="third" title="Newest runs">
    <ol class="versions" ...${table}>${shown.map((run) => {
      const { mark, word } = runState(run);
      const how = mark === "bad" ? `${resultText(run)}${run.attempt ? `, ${run.attempt + 1} attempts` : ""}` : run.state === "queued" ? "waiting" : mark === "ok" ? durationText(run) : `${word}, ${durationText(run)}`;
      return html`<li key=${run.id}><a href=${withQuery({ run: run.id, attempt: null })} aria-current=${run === chosen ? "true" : undefined}><${Icon} mark=${mark} /><span><span class="vh">${word}: </span>${nameOf(run, runs)}</span> <span class="dim">${how}</span></a></li>`;
    })}</ol>
    ${runs.length > shown.length && html`<p class="more"><a href=${withQuery({ runs: "all" })}>${count(runs.length - shown.length, "more run")}</a></p>`}
  <//>`;
}

const CAUSES = /** @type {Record<string, string>} */ ({ manual: "started manually", parents: "started by its parents" });

/** A run with its log. @param {{ run: Api["Run"], group?: string, name: string, attempt: string | null }} props */
function Run({ run, group, name, attempt }) {
  const { mark, word } = runState(run), isOver = run.state === "done";
  const asked = Number(attempt ?? run.attempt), shown = Number.isInteger(asked) && asked >= 0 && asked <= run.attempt ? asked : run.attempt;
  // The id of a task in the format of Chronos.
  const task = `ct:${run.id.slice(run.id.lastIndexOf("@") + 1)}:${shown}:${run.job}:`;
  const note = [
    run.cause === "slot" ? `scheduled for ${clock(run.slot)}` : run.repair ? `started by a ${run.repair}` : CAUSES[run.cause],
    (run.repair || run.cause === "parents") && `for the slot of ${moment(run.slot)}`,
    run.startedAt && `${run.attempt ? "last attempt" : "started"} ${clock(run.startedAt, true)}`,
    run.node && `on ${run.node}`,
    isOver ? `${resultText(run)} after ${span(duration(run))}` : run.awaitsCallback ? "waiting for its callback" : word,
    run.elements && count(run.elements, "element"),
  ];
  const chips = Array.from({ length: run.attempt + 1 }, (_, at) => {
    const isLast = at === run.attempt;
    return [`${at ? "" : "Attempt "}${at + 1}${isLast && run.node ? ` on ${run.node}` : ""}`, withQuery({ run: run.id, attempt: isLast ? null : at }), at === shown, isLast ? mark : "bad"];
  });
  const [isAsking, ask] = useState(false), isActive = run.state === "active";
  return html`<section class="twothirds" id="run">
    <div class="sec"><h2>Run of ${name.replace("Y", "y")}</h2><p>${note.filter(Boolean).join(", ")}</p>
      ${isOver && mark !== "ok" && html`<div class="btns"><${RepairButton} what="Rerun" job=${run.job} slot=${run.slot} group=${group} /></div>`}
      ${isActive && html`<div class="btns"><a class="btn" href=${href("task", task)}>Resource usage</a><${Button} allowed=${mayWrite(group)} onClick=${() => ask(true)}>Stop<//></div>`}</div>
    ${isAsking && html`<${StopTask} task=${{ id: task, job: run.job, node: run.node }} close=${() => ask(false)} />`}
    ${run.arguments && run.arguments.length > 0 && html`<p>With <code>${run.arguments.map(shell).join(" ")}</code></p>`}
    ${run.notes?.map((text) => html`<p class="dim">At its start: ${text}.</p>`)}
    ${run.attempts && html`<${Attempts} attempts=${run.attempts} />`}
    <div class="sec">${run.attempt > 0 && html`<${Chips} items=${chips} label="Attempts" />`}<${Command} command=${`drover logs ${run.id}`} /></div>
    <${Log} key=${task} query=${{ task }} follows=${!isOver && shown === run.attempt} one=${true} label=${`Log of attempt ${shown + 1}`} />
  </section>`;
}

/** The attempts that have terminated. @param {{ attempts: Api["Attempt"][] }} props */
const Attempts = ({ attempts }) => html`<table class="attempts">
  <thead><tr><th scope="col">Attempt</th><th scope="col" class="m">Node</th><th scope="col">Result</th><th scope="col" class="n m">Duration</th><th scope="col" class="n w">CPU time</th><th scope="col" class="n w">Peak memory</th></tr></thead>
  <tbody>${attempts.map((attempt) => {
    const { task, node, startedAt, endedAt, result, message, usage: { cpuMs, memoryPeakBytes } = {} } = attempt;
    return html`<tr key=${task}><th scope="row" class="min">${Number(task.split(":")[2]) + 1} <span class="dim">${clock(startedAt ?? endedAt, true)}</span></th><td class="m">${node}</td>
      <td class="wrap"><${State} mark=${markOf("task", result)}>${resultText(attempt)}<//>${result !== "finished" && html`<p class="dim">${message}</p>`}</td>
      <td class="n m">${startedAt ? span(millis(endedAt) - millis(startedAt)) : "–"}</td><td class="n w">${cpuMs === undefined ? "–" : span(cpuMs)}</td><td class="n w">${bytes(memoryPeakBytes)}</td></tr>`;
  })}</tbody></table>`;

/** The schedule in words, and the next times. @param {{ job: Api["Job"], group?: string }} props */
function ScheduleSection({ job, group }) {
  const { name, zone, disabled } = job;
  const coming = useLive(isOnRequest(job) ? null : "/drover/v1/schedule", { job: name, count: zone ? AHEAD : 5 }, { every: 60_000, concerns: (event) => event.job === name });
  const [isAsking, ask] = useState(false);
  const here = zoneHere();
  return html`<${Section} class="half" title="Schedule" end=${html`<div class="btns">
      ${job.next && !disabled && html`<${RepairButton} what="Skip" job=${name} group=${group} />`}${!isOnRequest(job) && html`<${RepairButton} what="Backfill" job=${name} group=${group} />`}
      <${Button} allowed=${mayWrite(group)} onClick=${() => ask(true)}>Run with arguments<//><${Button} allowed=${mayWrite(group)} onClick=${() => switchTo(name, !disabled)}>${disabled ? "Enable" : "Disable"}<//></div>`}>
    ${isAsking && html`<${RunWith} job=${name} close=${() => ask(false)} />`}
    ${isOnRequest(job) ? html`<p>It has no schedule and no parents. It runs on request, or when a notifier starts it.</p>` : html`<${Loaded} of=${coming}>${(/** @type {Data<typeof coming>} */ { meaning, next, remarks = [], zone: clocks }) => html`
      <p>${disabled ? "If enabled, it runs" : "Runs"} ${meaning}${clocks && ` (${clocks})`}.${next.length > 0 && clocks && clocks !== here && ` Next times in the time zone ${here}:`}</p>
      ${next.length > 0 && html`<${Times} next=${next} zone=${zone} />`}
      ${remarks.map((/** @type {string} */ remark) => html`<p class="more dim">${remark[0].toUpperCase()}${remark.slice(1)}.</p>`)}`}<//>`}
    <p class="more"><${Command} command=${`drover jobs ${disabled ? "enable" : "disable"} ${name}`} /></p>
  <//>`;
}

/** The next times, and the first one that a change to or from daylight saving time moves. @param {{ next: string[], zone?: string }} props */
function Times({ next, zone }) {
  const odd = zone ? changed(next.map(millis), zone) : -1;
  const row = (/** @type {string} */ at, /** @type {any} */ note, /** @type {boolean} */ isFar = false) => html`<tr key=${at} class=${isFar ? "far" : undefined}>
    <th scope="row">${date(at, true)}</th><td>${clock(at)}</td><td>${note}</td></tr>`;
  return html`<table class="times">
    <thead class="vh"><tr><th scope="col">Day</th><th scope="col">At</th><th scope="col">In</th></tr></thead>
    <tbody>${next.slice(0, 5).map((at) => row(at, html`<span class="dim"><${Until} at=${at} /></span>`))}
      ${odd > 0 && row(next[odd], html`Daylight saving time changes: <span class="dim">${span(millis(next[odd]) - millis(next[odd - 1]))} after the previous run</span>`, odd >= 5)}</tbody>
  </table>`;
}

/** The index of the first time whose distance to the previous one differs because of daylight saving time, or -1. @param {number[]} times @param {string} zone */
function changed(times, zone) {
  let format;
  try {
    format = new Intl.DateTimeFormat("en-GB", { timeZone: zone, timeZoneName: "longOffset" });
  } catch {
    return -1; // The browser does not know this time zone.
  }
  const offset = (/** @type {number} */ at) => format.formatToParts(at).find(({ type }) => type === "timeZoneName")?.value;
  const gap = (/** @type {number} */ at) => times[at] - times[at - 1];
  return times.findIndex((time, at) => at > 1 && gap(at) !== gap(at - 1) && offset(time) !== offset(times[at - 1]));
}

/** Members of a definition that have their own line below, or that drover computes. */
const SAID = new Set(["name", "command", "parents", "schedule", "scheduleTimeZone", "owner", "ownerName", "description", "retries", "cpus", "mem", "disk", "disabled", "shell",
  "successCount", "errorCount", "lastSuccess", "lastError", "errorsSinceLastSuccess", "arguments", "group", "taskKillGracePeriodSeconds", "volumes", "backup", "files", "env",
  "resourceLimits", "enforceDisk", "gpus", "devices", "fetch", "uris", "notify", "notifyAfter", "ping", "schedules", "runOn", "retryDelayMax", "missedMax", "service", "egress"]);

/** The policies in words: label and text. @type {Record<string, [string, (value: any, job: Api["ChronosJob"]) => string]>} */
const POLICIES = {
  missed: ["Missed slots", (value, { missedMax = 100 }) => (value === "all" ? `the newest ${missedMax} run` : "are skipped")],
  startDeadline: ["Start deadline", period],
  spread: ["Spread", (value) => `a fixed delay within ${period(value)}`],
  overlap: ["Overlap", (value) => (value === "skip" ? "a slot is skipped while a run is active" : "a slot replaces the active run")],
  concurrent: ["Overlap", () => "allowed"],
  everyNode: ["Nodes", () => "one run on every node"],
  pools: ["Pools", (pools) => Object.entries(pools).map(([pool, size]) => `${pool}: at most ${count(size, "run")}`).join("; ")],
  network: ["Network", String],
  reachableFrom: ["Also reachable from", list],
  retryDelay: ["Retry delay", period],
  retryBackoff: ["Back-off", (factor, { retryDelayMax = "1h" }) => `the delay grows by the factor ${factor}, up to ${period(retryDelayMax)}`],
  disableAfter: ["Disabled after", (runs) => `${count(runs, "failed run")} in a row`],
};

/** @param {{ job: Api["Job"], answer: import("../lib/live.js").Resource<Api["ChronosJob"]>, children: string[] }} props */
function Definition({ job, answer, children }) {
  const [isAsking, ask] = useState(false);
  return html`<${Section} class="half" title="Definition" end=${mayWrite(answer.data?.group) && html`<div class="btns"><a class="btn" href=${href("job", `${job.name}/edit`)}>Edit</a><${Button} onClick=${() => ask(true)}>Delete<//></div>`}>
    ${isAsking && html`<${Delete} job=${job} children=${children} close=${() => ask(false)} />`}
    <${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ definition) => {
      const { command, arguments: words = [], owner, ownerName, description, retries, cpus, mem, disk, group, taskKillGracePeriodSeconds: grace } = definition;
      const more = Object.entries(definition).filter(([key, value]) => !SAID.has(key) && value && linesOf(value).length);
      return html`<dl class="facts">
        ${description && html`<dt>About</dt><dd>${description}</dd>`}
        ${group && html`<dt>Group</dt><dd><code>${group}</code></dd>`}
        <dt>${definition.service ? "Service" : "Command"}</dt><dd><code>${definition.service ?? [command, ...words.map(shell)].join(" ")}</code></dd>
        ${(owner || ownerName) && html`<dt>Contact</dt><dd>${[ownerName, owner].filter(Boolean).join(", ")}</dd>`}
        <dt>Attempts</dt><dd>${retries ? `at most ${retries + 1}` : "one"}</dd>
        <dt>Resources</dt><dd>${cpus} CPUs, ${bytes(mem * 2 ** 20)} of memory, ${bytes(disk * 2 ** 20)} of disk</dd>
        ${grace !== undefined && html`<dt>Stop</dt><dd>SIGKILL ${span(1000 * grace)} after SIGTERM</dd>`}
        <${Facts} facts=${[...volumeFacts(definition), ...backupFacts(definition), ...contentFacts(definition), ...resourceFacts(definition), ...notifyFacts(definition, "a run is late")]} />
        ${definition.egress && html`<dt>Egress</dt><dd>${egressText(definition.egress)}</dd>`}
        <dt>Runs</dt><dd>${number(job.successCount)} succeeded, ${number(job.errorCount)} failed</dd>
        ${more.map(([key, value]) => (POLICIES[key] ? html`<dt>${POLICIES[key][0]}</dt><dd>${POLICIES[key][1](value, definition)}</dd>`
          : html`<dt><code>${key}</code></dt><dd>${linesOf(value).map((line) => html`<p><code>${line}</code></p>`)}</dd>`))}
      </dl>`;
    }}<//>
  <//>`;
}
