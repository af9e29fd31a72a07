// @ts-check
// Repairs of a job: the dialogs of rerun, skip and backfill, which show what the master would do, and the progress of a repair.

import { html, useState } from "../lib/html.js";
import { Bar, Button, ConfirmDialog, ErrorMessage, Loading, mayWrite, More, Section, State } from "../lib/parts.js";
import { count, list, moment, shell, span } from "../lib/format.js";
import { announce } from "../lib/announce.js";
import { pathTo, request } from "../lib/api.js";
import { usePreview } from "../lib/drafts.js";
import { markOf } from "../lib/marks.js";
import { href } from "../lib/router.js";

/** @typedef {Api["RerunRequest"] & Api["SkipRequest"] & Api["BackfillRequest"]} Wanted */

/** @type {[keyof Wanted, string, string]} */
const ONLY = ["only", "Only this job, without those after it", "checkbox"];

/**
 * The dialogs, by the text of their button. The members of a request are named like the options of the client.
 * @satisfies {Record<string, { verb: string, first?: Wanted, inputs: [keyof Wanted, string, string][] }>}  inputs: member, label, type
 */
const DIALOGS = /** @type {const} */ ({
  Rerun: { verb: "rerun", inputs: [ONLY] },
  "Skip failure": { verb: "skip", inputs: [] },
  Skip: { verb: "skip", inputs: [["until", "All slots up to and including", "text"]] },
  Backfill: { verb: "backfill", inputs: [["from", "From", "text"], ["to", "Up to and including", "text"], ONLY, ["all", "Also those that have succeeded", "checkbox"]] },
});

/** The number of slots that a preview lists. */
const SLOTS = 10;

/** @typedef {{ job: string, what: keyof typeof DIALOGS, slot?: string }} Props  slot: that of a failed run */

/** A button with its dialog. @param {Props & { group?: string, kind?: "main" }} props */
export function RepairButton({ group, kind, ...props }) {
  const [isAsking, ask] = useState(false);
  return html`<${Button} kind=${kind} allowed=${mayWrite(group)} onClick=${() => ask(true)}>${props.what}<//>
    ${isAsking && html`<${Dialog} ...${props} close=${() => ask(false)} />`}`;
}

/** @param {Props & { close: () => void }} props */
function Dialog({ job, what, slot, close }) {
  const { verb, inputs } = DIALOGS[what], path = pathTo(`/drover/v1/jobs/{name}/${verb}`, { name: job });
  const [typed, setTyped] = useState(/** @type {Wanted} */ ({ failed: what === "Skip failure", slot }));
  const given = Object.entries(typed).filter(([, value]) => value), body = Object.fromEntries(given);
  const isComplete = verb !== "backfill" || (typed.from && typed.to);
  const { answer, problem, isAsking } = usePreview(path, isComplete ? { ...body, dryRun: true } : null);
  const plan = answer && ("count" in answer ? answer.plan : answer), skipped = answer && "count" in answer && !plan ? answer : undefined;
  const hasEffect = skipped ? skipped.count > 0 : plan && (plan.runs > 0 || typed.failed);
  const onAnswer = async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("POST", path, { body });
    if (isYes) announce(`The ${verb} of ${job} was accepted`);
    close();
  };
  const command = [`drover jobs ${verb} ${job}`, ...given.map(([name, value]) => `--${name}${value === true ? "" : ` ${shell(String(value))}`}`)].join(" ");
  const input = (/** @type {readonly [keyof Wanted, string, string]} */ [name, label, type]) => (type === "checkbox"
    ? html`<label><input type="checkbox" onChange=${(/** @type {any} */ event) => setTyped({ ...typed, [name]: event.target.checked })} /> ${label}</label>`
    : html`<div class="field"><label for=${name}>${label}</label><input type="text" id=${name} autocomplete="off" aria-describedby="times"
        onInput=${(/** @type {any} */ event) => setTyped({ ...typed, [name]: event.target.value.trim() })} /></div>`);
  const times = inputs.filter(([, , type]) => type === "text");
  return html`<${ConfirmDialog} title=${typed.failed ? `Continue as if ${job} had succeeded?` : `${what} ${job}`} confirm=${what} command=${command}
      disabled=${!hasEffect && "There is nothing to do"} onAnswer=${onAnswer}>
    ${times.length > 0 && html`<div class="fields">${times.map(input)}</div>
      <p id="times" class="dim">In the time zone of the job: <code>yesterday</code>, <code>2026-12-24</code>, <code>2026-12-24 02:30</code></p>`}
    ${inputs.filter((one) => !times.includes(one)).map(input)}
    ${isAsking && html`<${Loading} />`}${problem && html`<${ErrorMessage} problem=${problem} />`}
    <div role="status">${plan && html`<${Plan} plan=${plan} />`}${skipped && html`<p>${skipText(skipped)}</p>`}</div>
  <//>`;
}

/** @param {Api["SkipResult"]} result */
const skipText = ({ count: slots, first, last, next }) =>
  `This skips ${slots === 1 ? `the slot of ${moment(first)}` : count(slots, "slot")}${slots > 1 ? `, from ${moment(first)} to ${moment(last)}` : ""}. ${next ? `Next run: ${moment(next)}.` : "No run follows."}`;

/** @param {{ plan: Api["RepairPlan"] }} props */
const Plan = ({ plan: { slots, runs, estimatedMs, incompleteUntil } }) => html`
  ${incompleteUntil && html`<p class="dim">Runs before ${moment(incompleteUntil)} may be missing in the history: jobs that have succeeded may run again.</p>`}
  <p><b>${runs ? `This starts ${count(runs, "run")}` : "Nothing would run"}${runs && estimatedMs ? `, which may take ${span(estimatedMs)}` : ""}.</b></p>
  <dl class="facts more">${slots.slice(0, SLOTS).map(({ slot, runs, succeeded, deferred, leftOut }) => html`<dt>${moment(slot)}</dt><dd>
    ${Object.entries({ runs, done: succeeded, "waits for other jobs": deferred, "left out": leftOut })
      .map(([text, jobs]) => jobs.length > 0 && html`<p><span class="dim">${text}:</span> ${list(jobs)}</p>`)}</dd>`)}</dl>
  <${More} shown=${SLOTS} total=${slots.length} noun="slots" />`;

/** The repair in progress that includes a job, or its last one. @param {{ repair: Api["Repair"], group?: string }} props */
export function Progress({ repair: { kind, job, state, startedAt, slots, slotsDone, slot, active, failedJob }, group }) {
  const isRunning = state === "running", link = (/** @type {string} */ name) => html` <a href=${href("job", name)}>${name}</a>`;
  const cancel = () => request("DELETE", pathTo("/drover/v1/jobs/{name}/repair", { name: job }));
  const done = `${slotsDone} of ${count(slots, "slot")} complete`;
  return html`<${Section} id="repair" title=${`${kind[0].toUpperCase()}${kind.slice(1)} of ${job}`} note=${`requested ${moment(startedAt)}`} command=${isRunning ? `drover jobs cancel-repair ${job}` : undefined}
      end=${isRunning && html`<${Button} allowed=${mayWrite(group)} onClick=${cancel}>Cancel ${kind}<//>`}>
    ${isRunning && html`<${Bar} parts=${[["well", slotsDone / slots]]} label=${done} />`}
    <p class="more"><${State} mark=${markOf("repair", state)}>${state}<//>, ${done}.${slot && ` Slot of ${moment(slot)}`}${active.length > 0 && html`: running${active.map(link)}`}${failedJob && html`:${link(failedJob)} has not succeeded`}${slot && "."}</p>
  <//>`;
}
