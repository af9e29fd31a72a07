// @ts-check
// Functions and components about jobs and runs that several screens use.

import { html, useState } from "./html.js";
import { Ago, Button } from "./parts.js";
import { clock, count, day, list, millis, moment, span, zoneHere } from "./format.js";
import { mayWrite } from "./parts.js";
import { announce } from "./announce.js";
import { now } from "./live.js";
import { href } from "./router.js";
import { pathTo, request } from "./api.js";

/** The path of a job in drover's own API. @param {string} name */
export const pathOf = (name) => pathTo("/drover/v1/jobs/{name}", { name });

/** The path of its definition in the API of Chronos. @param {string} name */
export const definitionPath = (name) => pathTo("/v1/scheduler/job/{name}", { name });

/** Whether an event concerns jobs. @param {Api["Event"]} event */
export const isOfJobs = ({ type }) => type === "run-changed" || type === "slots-skipped" || type.startsWith("job-");

/** Whether a job has neither a schedule nor parents. @param {Api["Job"]} job */
export const isOnRequest = ({ schedule, parents }) => !schedule && !parents?.length;

/** The jobs that wait directly for each job. @param {Api["JobGraph"]} graph @returns {Map<string, string[]>} */
export function waitingEdges({ edges }) {
  const held = new Map();
  for (const edge of edges) if (edge.held) held.set(edge.from, [...(held.get(edge.from) ?? []), edge.to]);
  return held;
}

/** All jobs that wait for one, directly or indirectly. @param {Map<string, string[]>} held  the result of `waitingEdges` @param {string} name */
export function allWaitingFor(held, name) {
  const found = new Set([name]);
  for (const from of found) for (const to of held.get(from) ?? []) found.add(to);
  found.delete(name);
  return [...found];
}

/** How the last attempt of a run terminated: `exit 1`, `signal 9`, `killed`. @param {Api["Run"] | Api["Attempt"]} run */
export function resultText({ result, exitCode, signal }) {
  if (result === "finished") return "succeeded";
  if (result === "failed" && exitCode) return `exit ${exitCode}`;
  if (result === "failed" && signal !== undefined) return `signal ${signal}`;
  return result ?? "over";
}

/** @type {Record<string, string>} */
const SKIP_REASONS = { missed: "missed", deadline: "past the start deadline", overlap: "another run was active", requested: "on request" };

/** `3 slots skipped, until 04:00: missed`. @param {Api["Skipped"] & { by?: string }} skipped */
export const skippedText = ({ count: slots, last, reason, by }) =>
  `${count(slots, "slot")} skipped${slots > 1 ? `, until ${moment(last)}` : ""}: ${SKIP_REASONS[reason] ?? reason}${by ? ` of ${by}` : ""}`;

/** `after a failure of a or b`: the parents of a job, and which of their results start it. @param {string[]} parents @param {string} [runOn] */
export const afterText = (parents, runOn) => (runOn === "failure" ? `after a failure of ${parents.join(" or ")}` : `after ${runOn ? "any result of " : ""}${list(parents)}`);

/** The start of a run. For a run with several attempts only the last start is known, so it is the time at which the run was queued. @param {Api["Run"]} run */
export const startOf = (run) => millis((run.attempt === 0 && run.startedAt) || run.queuedAt);

/** The duration of a run, until now if it is active. @param {Api["Run"]} run */
export const duration = (run) => (run.state === "done" ? millis(run.endedAt) : now.value) - startOf(run);

/** Starts a run of a job. @param {string} job @param {string[]} [words] additional arguments */
export const start = async (job, words = []) => (await request("POST", pathTo("/drover/v1/jobs/{name}/run", { name: job }), { body: { arguments: words } })).run;

/** A button that starts a run, and then a link to this run. @param {{ job: string, group?: string, kind?: "main" | "" }} props */
export function RunNow({ job, group, kind = "" }) {
  const [run, setRun] = useState(/** @type {Api["Run"] | null} */ (null));
  const click = async () => {
    setRun(await start(job));
    announce(`${job} was started`);
  };
  return html`<${Button} kind=${kind} allowed=${mayWrite(group)} onClick=${click} failed=${`${job} was not started`}>Run now<//>
    ${run && html`<span><a href=${href("job", job, { run: run.id })}>Run</a> of ${clock(run.queuedAt, true)}</span>`}`;
}

/** The time until a moment, or `now` if it has come. @param {{ at: import("./format.js").When }} props */
export const Until = ({ at }) => (millis(at) - now.value < 1000 ? "now" : html`<${Ago} at=${at} />`);

/** The next runs, in order. @param {{ runs: Api["NextRun"][] }} props */
export const NextRuns = ({ runs }) => html`<table>
  <thead class="vh"><tr><th scope="col">At</th><th scope="col" class="m">In</th><th scope="col">Job</th><th scope="col">Schedule</th></tr></thead>
  <tbody>${runs.map(({ job, at, after, meaning, zone }) => html`<tr key=${`${job} ${at}`}>
    <td class="min when">${after ? "then" : moment(at, now.value)}</td><td class="min dim m">${!after && html`<${Until} at=${at} />`}</td>
    <th scope="row"><a href=${href("job", job)}>${job}</a></th><td class="dim">${after ? `after ${list(after)}` : `${meaning}${zone && zone !== zoneHere() ? ` (${zone})` : ""}`}</td></tr>`)}</tbody>
</table>`;

/** `3 s`, or `3 s, 2 attempts`: the duration of a run. @param {Api["Run"]} run */
export const durationText = (run) => `${span(duration(run))}${run.attempt > 0 ? `, ${run.attempt + 1} attempts` : ""}`;

/** `at 10:00`, `yesterday`, `Friday`, `16 Nov`: a short form for tables. @param {import("./format.js").When} at */
export function when(at) {
  const which = day(at, now.value);
  return which === "Today" ? `at ${clock(at)}` : which === "Yesterday" ? "yesterday" : which;
}
