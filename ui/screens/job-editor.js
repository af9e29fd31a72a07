// @ts-check
// The editor of a job: schedules, command and policies as fields with an explanation, everything else as JSON.

import { html, useEffect, useState } from "../lib/html.js";
import { Button, Command, Head, Icon, Loaded, ErrorMessage } from "../lib/parts.js";
import { count, list, moment } from "../lib/format.js";
import { useAnnounced } from "../lib/announce.js";
import { myRole, useLive } from "../lib/live.js";
import { go, href } from "../lib/router.js";
import { Problem, request, requestVersion } from "../lib/api.js";
import { differences, isSame, jsonText, valueText } from "../lib/definition.js";
import { COUNTED, definitionFrom, membersOf, mergeTyped, NEW, schedulesIn, typedOf } from "../lib/job-definition.js";
import { Outdated, NameTaken, useDraft, usePlan } from "../lib/drafts.js";
import { definitionPath, pathOf } from "../lib/jobs.js";
import { PARTS_OF_JOBS, RUN_ON } from "./editor-fields.js";
import { FileChanges, Files } from "./editor-files.js";
import { Line, Part } from "./editor-line.js";

/** @typedef {import("../lib/job-definition.js").Typed} Typed */

/** The number of schedules that a job can have. */
const SCHEDULES_MAX = 16;

/** A value, updated after a pause in typing. @template T @param {T} value */
function useDebounced(value) {
  const [rested, setRested] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setRested(value), 250);
    return () => clearTimeout(timer);
  }, [value]);
  return rested;
}

/** @param {{ name?: string }} props  none for a new job */
export function Editor({ name }) {
  if (myRole() === "viewer") return html`<${ErrorMessage} problem=${new Problem(403, { error: "You have read access only", because: "To change jobs, you need the role deployer." })} />`;
  return name ? html`<${Present} name=${name} />` : html`<${Form} first=${NEW} version="" />`;
}

/** @param {{ name: string }} props */
function Present({ name }) {
  /** @type {import("../lib/live.js").Ask<ReturnType<typeof definitionPath>, { first: Typed, version: string }>} */
  const ask = async (method, path, options) => {
    const { data, version } = await requestVersion(method, path, options);
    // This request comes second, so its schedule is not older than the version. If it is newer, saving fails because of the version.
    const { job } = await request("GET", pathOf(name), { query: options.query, signal: options.signal });
    return { first: typedOf(data, job.schedules?.join("\n") ?? job.schedule), version };
  };
  const present = useLive(definitionPath(name), {}, { ask, every: 60_000, concerns: (event) => event.job === name && event.type === "job-changed" });
  return html`<${Loaded} of=${present}>${(/** @type {Data<typeof present>} */ { first, version }) => html`<${Form} first=${first} version=${version} name=${name} reload=${present.reload} />`}<//>`;
}

/** @param {any} value */
function short(value) {
  const text = value === undefined || value === "" ? "nothing" : valueText(value);
  return text.length > 80 ? `${text.slice(0, 80)}…` : text;
}

/** @param {{ first: Typed, version: string, name?: string, reload?: () => void }} props  first: the current definition */
function Form({ first, version, name, reload }) {
  const [{ base, version: baseVersion, typed }, change, forget] = useDraft(name ? `job ${name}` : "job", () => ({ base: first, version, typed: first }));
  const [refused, setRefused] = useState(/** @type {any} */ (null));
  // The input of the fields that show a part of the JSON, until the user leaves them and they are valid.
  const [pending, setPending] = useState(/** @type {Record<string, { text: string, fault?: string }>} */ ({}));
  const isUntouched = isSame(typed, base), isOutdated = version !== baseVersion;
  useEffect(() => {
    if (isOutdated && isUntouched) forget();
  }, [version]);
  /** @type {any} */ let definition;
  let wrongJson = "";
  try {
    definition = definitionFrom(typed, base);
  } catch (error) {
    wrongJson = /** @type {Error} */ (error).message;
  }
  const text = definition ? jsonText(definition) : "";
  const plan = usePlan(definition?.name && (definition.command || definition.container || definition.service) && !isOutdated && !(name && isUntouched) ? { jobs: [definition] } : null);
  const [planned] = plan.answer?.changes ?? [];
  const isNew = planned?.change === "create", isTaken = !name && ((planned && !isNew) || refused?.status === 412);
  /** @type {{ path: string, message: string }[]} */
  const faults = [...(plan.problem?.faults ?? []).map((/** @type {import("../lib/api.js").Fault} */ fault) => ({ ...fault, path: fault.path.replace(/^\/jobs\/0/, "") })),
    ...(isTaken ? [{ path: "/name", message: "is the name of an existing job" }] : []), ...(wrongJson ? [{ path: "/rest", message: wrongJson }] : []),
    ...Object.entries(pending).flatMap(([id, { fault }]) => (fault ? [{ path: `/${id}`, message: fault }] : []))];
  const of = (/** @type {string} */ key) => faults.filter(({ path }) => path === `/${key}` || path.startsWith(`/${key}/`)).map(({ message }) => message);
  const ofRest = faults.filter(({ path }) => !pending[path.slice(1)]?.fault && !Object.keys(NEW).some((key) => key !== "rest" && (path === `/${key}` || path.startsWith(`/${key}/`))));
  const changes = planned?.fields.filter(({ path }) => !COUNTED.includes(path.slice(1))) ?? [];
  const wait = isOutdated ? "Merge the other changes first" : !planned || faults.length ? "There is nothing to save yet" : !isNew && !changes.length && "There are no changes";
  const back = name ? href("job", name) : href("jobs");
  const save = async () => {
    try {
      setRefused(null);
      await request("POST", "/drover/v1/apply", { body: { jobs: [definition] }, ifMatch: baseVersion, isNew: !name });
      forget();
      go(href("job", definition.name));
    } catch (error) {
      setRefused(error);
      reload?.();
    }
  };
  const set = (/** @type {keyof Typed} */ key) => (/** @type {any} */ event) => {
    setRefused(null);
    change({ typed: { ...typed, [key]: event.target.value } });
  };
  const field = (/** @type {keyof Typed} */ key, /** @type {any} */ label, /** @type {any} */ note, /** @type {any} */ more = {}) => {
    const wrong = of(key), isChanged = Boolean(name) && typed[key] !== base[key];
    const { rows, className = "", ...rest } = more;
    const about = { id: `f-${key}`, value: typed[key], onInput: set(key), autocomplete: "off", spellcheck: false, "aria-describedby": `f-${key}-note`, "aria-invalid": wrong.length > 0, ...rest };
    return html`<div class=${`field ${className} ${wrong.length ? "wrong" : isChanged ? "changed" : ""}`}><label for=${`f-${key}`}>${label}</label>
      ${rows ? html`<textarea rows=${rows} ...${about} />` : html`<input type="text" ...${about} />`}
      <p id=${`f-${key}-note`}>${wrong.length ? list(wrong) : note}</p></div>`;
  };
  const setRest = (/** @type {unknown} */ members) => set("rest")({ target: { value: jsonText(members) } });
  const line = (/** @type {import("./editor-fields.js").Field} */ field) => {
    const { id, read } = field, members = wrongJson ? {} : membersOf(typed.rest);
    const type = (/** @type {string} */ text) => {
      try {
        setRest(read(text, members));
        setPending({ ...pending, [id]: { text } });
      } catch (fault) {
        setPending({ ...pending, [id]: { text, fault: String(fault) } });
      }
    };
    const leave = () => pending[id].fault || setPending(Object.fromEntries(Object.entries(pending).filter(([other]) => other !== id)));
    return html`<${Line} key=${id} field=${field} app=${members} use=${null} base=${name ? membersOf(base.rest) : null} typed=${pending[id]?.text}
      fault=${pending[id]?.fault ?? of(id)[0]} isOff=${Boolean(wrongJson)} onType=${type} onLeave=${leave} />`;
  };
  const [schedule = "", ...others] = schedulesIn(typed.schedule).slice(0, SCHEDULES_MAX);
  const meanings = [schedule, ...others].map((one, at) => html`${at > 0 && html`<br />`}<${ScheduleMeaning} schedule=${one} zone=${typed.scheduleTimeZone} />`);
  const title = isTaken && faults.length === 1 ? "This name is taken" : faults.length ? `${count(faults.length, "field")} with errors` : !planned ? (name ? "No changes yet" : "A job needs a name and a command")
    : isNew ? `This creates the job ${planned.name}` : changes.length ? `This changes ${count(changes.length, "field")}` : "No changes yet";
  return html`<${Head} mark="off" title=${name ? `Change ${name}` : "New job"} command=${name && `drover jobs show ${name} -o json`} crumbs=${[["Jobs", href("jobs")], ...(name ? [[name, back]] : []), [name ? "Edit" : "New", ""]]}>
      Nothing is saved before you click Save.
    <//>
    ${isOutdated && !isUntouched && html`<${Outdated} name=${name} changes=${differences(definitionFrom(base), definitionFrom(first))} wait=${wrongJson && "The JSON is not complete"}
      take=${() => {
        setRefused(null);
        change({ base: first, version, typed: mergeTyped(base, typed, first) });
      }} />`}
    <form class="editor" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
      <div class="parts">
        ${!name && html`<div class="part" role="group" aria-labelledby="p-name"><div><h2 id="p-name">Identity</h2></div>
          <div class="fields">${field("name", "Name", "letters, digits and . _ -", { className: "full" })}</div></div>`}
        <div class="part" role="group" aria-labelledby="p-when">
          <div><h2 id="p-when">Timing</h2><p class="dim">at times, after other jobs, or on request</p></div>
          <div class="fields">
            ${field("schedule", html`Schedule <span class="dim">one per line</span>`, meanings, { className: "full code", rows: typed.schedule.split("\n").length })}
            <div class="field full fields">${field("scheduleTimeZone", "Time zone", "UTC if empty", { list: "zones", placeholder: "UTC" })}
              ${field("parents", "Or after these jobs", "their names")}${(typed.parents.trim() || definition?.runOn) && line(RUN_ON)}</div>
            <datalist id="zones">${ZONES.map((zone) => html`<option value=${zone} />`)}</datalist>
          </div></div>
        <div class="part" role="group" aria-labelledby="p-what">
          <div><h2 id="p-what">Program</h2></div>
          <div class="fields">${field("command", "Command", "a shell command", { className: "full code", rows: Math.min(12, typed.command.split("\n").length + 1) })}</div></div>
        <div class="part" role="group" aria-labelledby="p-files">
          <div><h2 id="p-files">Files</h2></div>
          <div class="fields"><${Files} files=${definition?.files} stored=${definitionFrom(first).files} of=${name && { job: name }} isOff=${Boolean(wrongJson)}
            onChange=${(/** @type {unknown[]} */ files) => setRest({ ...membersOf(typed.rest), files })} /></div></div>
        ${PARTS_OF_JOBS.map(([heading, note, fields]) => html`<${Part} key=${heading} title=${heading} note=${note}>${fields.map(line)}<//>`)}
        <div class="part" role="group" aria-labelledby="p-rest">
          <div><h2 id="p-rest">Everything else</h2><p class="dim">fields of Chronos</p></div>
          <div class="fields"><div class=${`field full code ${ofRest.length ? "wrong" : name && typed.rest !== base.rest ? "changed" : ""}`}><label for="f-rest">As JSON</label>
            <textarea id="f-rest" rows=${Math.min(24, typed.rest.split("\n").length + 1)} spellcheck=${false} value=${typed.rest} aria-invalid=${ofRest.length > 0} aria-describedby="f-rest-note" onInput=${set("rest")} />
            <p id="f-rest-note">${ofRest.length ? ofRest.map(({ path, message }) => html`<code>${path === "/rest" ? "" : path.slice(1)}</code> ${message}. `) : "group, cpus, mem in MiB, maxCompletionTime, owner, environmentVariables, env with secrets, volumes, gpus, devices, ping, taskKillGracePeriodSeconds, …"}</p></div></div></div>
      </div>
      <div class="beside">
        <section class="panel" aria-labelledby="plan" aria-busy=${plan.isAsking}>
          <h2 id="plan" aria-live="polite">${title}</h2>
          ${isTaken && html`<${NameTaken} kind="job" name=${definition.name} />`}
          <dl class="facts">${!isNew && !isTaken && changes.map(({ path, before, after }) => html`<dt><code>${path.slice(1)}</code></dt><dd><code>${short(before)}</code> → <code>${short(after)}</code></dd>`)}
            ${changes.length > 0 && !isTaken && planned.effect.map((/** @type {string} */ text, /** @type {number} */ at) => html`<dt>${at ? "" : "Then"}</dt><dd>${text}</dd>`)}
            ${plan.answer?.warnings?.map((/** @type {string} */ warning) => html`<dt><${Icon} mark="warn" /></dt><dd>${warning}</dd>`)}</dl>
          ${!isTaken && html`<${FileChanges} files=${planned?.files} />`}
          ${plan.problem && !plan.problem.faults?.length && html`<${ErrorMessage} problem=${plan.problem} />`}
          ${refused && html`<${ErrorMessage} problem=${refused} failed="Nothing was changed" />`}
          <div class="btns"><${Button} kind="main" disabled=${wait} onClick=${save}>Save<//><a class="btn" href=${back} onClick=${forget}>Discard</a></div>
          ${definition?.name && html`<${Command} command=${`drover apply -f ${definition.name}.json`} />`}
        </section>
        <section class="text" aria-labelledby="text"><div class="sec"><h2 id="text">Definition</h2></div><textarea readonly aria-labelledby="text" rows=${text.split("\n").length} value=${text || "The JSON is not complete."} /></section>
      </div>
    </form>`;
}

const ZONES = Intl.supportedValuesOf?.("timeZone") ?? [];

/** The meaning of a schedule, updated while the user types. @param {{ schedule: string, zone: string }} props */
function ScheduleMeaning({ schedule, zone }) {
  const asked = useDebounced(`${schedule.trim()}\n${zone.trim()}`).split("\n");
  const answer = useLive(asked[0] ? "/drover/v1/schedule" : null, { schedule: asked[0], zone: asked[1] }, { every: 60_000, concerns: () => false });
  useAnnounced(answer.data && `Runs ${answer.data.meaning}`);
  if (!asked[0]) return html`None, or <code>0 3 * * mon-fri</code>, <code>@daily</code>, <code>OnCalendar=Mon..Fri 03:00</code> or <code>R/2026-01-01T03:00:00/P1D</code>`;
  if (answer.problem) return html`<span class="bad">${answer.problem.faults?.length ? list(answer.problem.faults.map((/** @type {import("../lib/api.js").Fault} */ fault) => fault.message)) : answer.problem.message}</span>`;
  if (!answer.data) return "…";
  const { meaning, next, zone: clocks, remarks = [] } = answer.data;
  return html`Runs ${meaning} (${clocks}). ${next.length ? `Next times, in your time zone: ${list(next.map((/** @type {string} */ at) => moment(at)))}.` : "There are no future times."}${remarks.map((/** @type {string} */ remark) => ` ${remark[0].toUpperCase()}${remark.slice(1)}.`)}`;
}

/** `/ui/new-job` */
export default () => html`<${Editor} />`;
