// @ts-check
// One task: its state, its resource usage, its unit and processes on the node, and its journal. For a terminated task: its result.

import { html, useEffect, useRef, useState } from "../lib/html.js";
import { Ago, Button, Command, Head, Loaded, Loading, mayWrite, Reasons, Section, State } from "../lib/parts.js";
import { bytes, millis, moment, percent, shell, span, shortTask, taskWord } from "../lib/format.js";
import { FULL, SLOW, Usage } from "../lib/chart.js";
import { events, myRole, problemsOf, useLive } from "../lib/live.js";
import { markOf, taskState, worst } from "../lib/marks.js";
import { href } from "../lib/router.js";
import { limitsOf, limitsText } from "../lib/limits.js";
import { Log } from "../lib/log.js";
import { canEnter, StopTask, Ports } from "../lib/tasks.js";
import { TaskTerminal } from "../lib/terminal.js";
import { pathTo } from "../lib/api.js";
import { definitionPath } from "../lib/jobs.js";
import { contentFacts, Facts } from "../lib/task-data.js";

/** @param {{ id: string }} props */
export default function TaskScreen({ id }) {
  const [isOver, setOver] = useState(false);
  const [hasTerminal, setTerminal] = useState(false);
  const detail = useLive(isOver ? null : pathTo("/drover/v1/tasks/{id}", { id }), {}, { every: 5000, concerns: (event) => event.task === id });
  // The master deletes a terminated task, but the page keeps its last data.
  const last = useRef(/** @type {any} */ (null));
  if (detail.data) last.current = detail.data.task;
  useEffect(() => {
    if (detail.problem?.status === 404) setOver(true);
  }, [detail.problem]);
  const screen = isOver ? html`<${TerminatedTask} id=${id} last=${last.current} />`
    : html`<${Loaded} of=${detail}>${(/** @type {Data<typeof detail>} */ data) => html`<${ActiveTask} ...${data} openTerminal=${() => setTerminal(true)} />`}<//>`;
  // The terminal outlives its task, so that its last output can be read.
  return html`${screen}${hasTerminal && html`<${TaskTerminal} task=${last.current} close=${() => setTerminal(false)} />`}`;
}

/** The beginning of a sentence about a task. @param {{ app?: string, job?: string, frameworkName?: string, oneOff?: string | null }} task */
const what = ({ app, job, frameworkName, oneOff }) => (app ? `${oneOff === "before-deploy" ? "The beforeDeploy" : oneOff ? "A one-off task" : "An instance"} of ${app}` : job ? `A run of ${job}` : frameworkName ? `A task of ${frameworkName}` : "This task");

/** The breadcrumbs of a task, by its app, job or framework. @param {string} id @param {{ app?: string, job?: string, framework?: string, frameworkName?: string }} task @returns {[string, string][]} */
function crumbs(id, { app, job, framework, frameworkName }) {
  const name = shortTask(id);
  const self = /** @type {[string, string]} */ ([app ? name.slice(name.lastIndexOf(".") + 1) : job ? name.replace(`${job} `, "") : name, href("task", id)]);
  if (app) return [["Apps", href("apps")], [app, href("app", app)], self];
  if (job) return [["Jobs", href("jobs")], [job, href("job", job)], self];
  return framework ? [["Frameworks", href("frameworks")], [frameworkName ?? framework, href("framework", framework)], self] : [["Tasks", href("tasks")], self];
}

/** Descriptions of the words of `taskState`. @type {Record<string, string>} */
const STATE_TEXTS = {
  healthy: "is healthy", running: "is running", "not ready": "is not ready yet", failing: "fails its health checks", staging: "is waiting for its node", starting: "is starting", ending: "is stopping",
  killing: "is stopping", unreachable: "is unreachable",
};

/** Descriptions of terminal states. @type {Record<string, string>} */
const TERMINAL_TEXTS = {
  finished: "succeeded", failed: "failed", killed: "was stopped", error: "could not be started", lost: "was lost", dropped: "was not started",
  gone: "was lost with its node", "gone-by-operator": "was lost with its node",
};

/** @param {Api["Task"]} task @param {Api["Use"]} [use] */
function reasonsOf(task, { memBytes = 0, memPressure = 0 } = {}) {
  const { node, unreachableSince, healthCause, health, app } = task;
  /** @type {(Omit<Api["Warning"], "because" | "next"> & { because?: unknown, next?: unknown })[]} */ const reasons = [];
  const logs = `drover logs -f ${taskWord(task.id)}`;
  if (unreachableSince) {
    reasons.push({ state: "lost", message: `${node} is unreachable`, subject: { kind: "node", name: node }, since: unreachableSince, try: `drover nodes show ${node}`,
      because: "The machine, its agent or its network is down. The task may still run there.", next: app && !task.oneOff ? "If the node does not return in time, another instance starts elsewhere, unless the app has its data there." : "" });
  }
  if (health === "failing" || health === "failed") {
    reasons.push({ state: "bad", message: "It fails its health checks", because: healthCause, try: logs,
      next: health === "failed" ? "It is replaced when enough other instances are healthy." : "If more checks in a row fail than the app allows, it is replaced." });
  }
  const limit = limitsOf(task.limits, task.resourceLimits).memBytes;
  if (memPressure >= SLOW || (limit && memBytes >= FULL * limit)) {
    const isSlow = memPressure >= SLOW;
    reasons.push({ state: "warn", message: "It is short of memory", try: logs,
      because: `It uses ${bytes(memBytes)}${limit ? ` of its limit of ${bytes(limit)}` : ""}${isSlow ? `, and waits for memory ${percent(memPressure)} of the time` : ""}.`,
      next: `The kernel may kill it. To prevent this, ${task.framework ? "its framework must request more mem" : `increase ${task.resourceLimits?.mem ? "resourceLimits.mem" : "mem"} of the ${app ? "app" : "job"}`}.` });
  }
  return reasons;
}

/** @param {{ task: Api["Task"], unit?: Api["TaskUnit"], processes?: Api["TaskProcess"][], missing?: string, openTerminal: () => void }} props */
function ActiveTask({ task, unit, processes, missing, openTerminal }) {
  const [isAsking, ask] = useState(false);
  const { id, app, job, node, startedAt, stagedAt, statusText, ending, version } = task;
  const { mark, word } = taskState(task);
  const known = problemsOf("task", id);
  const reasons = known.length ? known : reasonsOf(task, task.use);
  const isSlow = mark === "ok" && (task.use?.memPressure ?? 0) >= SLOW;
  const does = isSlow ? "is waiting for memory" : STATE_TEXTS[word] ?? TERMINAL_TEXTS[word] ?? `is ${word}`;
  const edit = () => (mayWrite(app) && (app || job) ? html`<a class="btn" href=${app ? href("edit", app) : href("job", job)}>Edit</a>` : null);
  // systemctl accepts patterns, so the short id is enough.
  const short = shell(shortTask(task.unit.replace(/\.service$/, "")) + "*");
  const slice = unit?.controlGroup?.split("/").findLast((/** @type {string} */ name) => name.endsWith(".slice"));
  const happened = events.value.filter((event) => event.task === id && event.type === "health-changed").reverse().map((event) => ({ at: event.at, text: event.state }));
  const marks = startedAt ? [{ at: startedAt, text: "started" }, ...happened] : happened;
  return html`
    <${Head} mark=${worst([mark, ...reasons.map((reason) => reason.state ?? "warn")])} title=${`${what(task)} ${does}`} crumbs=${crumbs(id, task)} command=${`drover status ${taskWord(id)}`}
      end=${html`<${Button} allowed=${myRole() !== "viewer"} disabled=${!canEnter(task) && "It is not running"} onClick=${openTerminal}>Terminal<//>
        <${Button} allowed=${mayWrite(app)} disabled=${ending && "It is stopping already"} onClick=${() => ask(true)}>${app && !task.oneOff ? "Replace" : "Stop"}<//>`}>
      On <a href=${href("node", node)}>${node}</a> for <${Ago} at=${startedAt ?? stagedAt} plain />${version && `, from the version of ${moment(version)}`}.
      ${task.restarts && ` Its node restarted it ${task.restarts === 1 ? "once" : `${task.restarts} times`} while the masters were away.`}
      ${statusText && ` Its status: ${statusText}.`}${ending && ` Reason for stopping: ${ending}.`}
    <//>
    <${Reasons} warnings=${reasons} actions=${edit} />
    <${Usage} of=${{ task: id }} marks=${marks} resourceLimits=${task.resourceLimits} />
    <div class="cols">
      <${Section} class="half" title=${`Unit on ${node}`} command=${`systemctl status ${short}`}><${Unit} task=${task} unit=${unit} missing=${missing} node=${node} /><//>
      <${Section} class="half" title="Control groups" command=${slice && `systemd-cgls -u ${shell(slice)}`}><${Groups} unit=${unit} processes=${processes} missing=${missing} node=${node} /><//>
    </div>
    <${TaskData} task=${task} />
    <${Journal} id=${id} follows />
    ${isAsking && html`<${StopTask} task=${task} close=${() => ask(false)} />`}`;
}

/** The volumes, files and secrets of a task, if it has any. @param {{ task: Api["Task"] }} props */
function TaskData({ task: { app, job, version, instance, volumes = [] } }) {
  const once = { every: 3_600_000, concerns: () => false };
  const ofApp = useLive(app && version ? pathTo("/v2/apps/{id}/versions/{version}", { id: app, version }) : null, {}, once);
  const ofJob = useLive(job ? definitionPath(job) : null, {}, once);
  const facts = contentFacts(ofApp.data ?? ofJob.data ?? {});
  return volumes.length + facts.length > 0 && html`<${Section} title="Data" note=${job && facts.length > 0 && "files and secrets as the job names them now"}><dl class="facts">
    ${app && instance !== undefined && html`<dt>Instance</dt><dd>${instance}</dd>`}
    ${volumes.map(({ id, reference, path, readOnly }) => html`<dt>Volume</dt><dd><code>${path}</code> <a href=${href("volume", id)}>${reference}</a> ${readOnly && html`<span class="dim">read-only</span>`}</dd>`)}
    <${Facts} facts=${facts} /></dl><//>`;
}

/** @param {{ id: string, follows?: boolean }} props */
const Journal = ({ id, follows = false }) => html`<${Log} title="Journal" command=${`drover logs ${follows ? "-f " : ""}${taskWord(id)}`} query=${{ task: id }} follows=${follows} one />`;

/** @param {{ task: Api["Task"], unit?: Api["TaskUnit"], missing?: string, node: string }} props */
function Unit({ task, unit, missing, node }) {
  const { startedAt, clusterAddress, ports, limits, resourceLimits } = task;
  const reserved = limits && { cpus: limits.cpus, mem: (limits.memBytes ?? 0) / 2 ** 20 || undefined }, may = limitsText({ mem: reserved?.mem, ...resourceLimits });
  const directory = unit?.workingDirectory === "~" ? `~${unit.user ?? ""}` : unit?.workingDirectory && shell(unit.workingDirectory);
  const isUp = unit?.activeState === "active";
  return html`<dl class="facts">
    <dt>Unit</dt><dd><code>${task.unit}</code></dd>
    ${task.executor && html`<dt>Executor</dt><dd><a href=${href("task", task.executor)}>${shortTask(task.executor)}</a></dd>`}
    ${task.frameworkTask && html`<dt>${task.isExecutor ? "Executor id" : "Task id"}</dt><dd><code>${task.frameworkTask}</code> <span class="dim">in its framework</span></dd>`}
    ${unit && html`<dt>State</dt><dd><${State} mark=${isUp ? "ok" : unit.activeState === "failed" ? "bad" : "busy"}>${unit.activeState}, ${unit.subState}<//>${startedAt && html` <span class="dim">since ${moment(startedAt)}</span>`}</dd>`}
    ${unit?.mainPid && html`<dt>Process</dt><dd>${unit.mainPid}${unit.user && `, as ${unit.user}`}${(unit.tasksCurrent ?? 0) > 1 && html` <span class="dim">with ${unit.tasksCurrent} threads and processes</span>`}</dd>`}
    ${directory && html`<dt>Directory</dt><dd><${Command} command=${`sudo ls -la ${directory}`} /></dd>`}
    ${clusterAddress && html`<dt>Address</dt><dd><code>${clusterAddress}</code> <span class="dim">on the</span> <a href=${href("network")}>cluster network</a></dd>`}
    ${ports.length > 0 && html`<dt>${ports.length === 1 ? "Port" : "Ports"}</dt><dd><${Ports} task=${task} /></dd>`}
    ${reserved && html`<dt>Reserved</dt><dd>${limitsText(reserved)}</dd>`}
    ${may && html`<dt>Limits</dt><dd>${may}</dd>`}
    ${missing && html`<dt>Missing</dt><dd class="dim">${node} did not report more: ${missing}</dd>`}
  </dl>`;
}

/** Control groups as a tree, with the processes in each. @param {{ unit?: Api["TaskUnit"], processes?: Api["TaskProcess"][], missing?: string, node: string }} props */
function Groups({ unit, processes = [], missing, node }) {
  if (!processes.length) return html`<p class="dim">${missing ? `${node} did not report them: ${missing}` : "There are no processes."}</p>`;
  /** @typedef {{ groups: Map<string, Group>, processes: Api["TaskProcess"][] }} Group */
  const root = /** @type {Group} */ ({ groups: new Map(), processes: [] });
  for (const process of processes) {
    let group = root;
    for (const name of process.controlGroup.split("/").filter(Boolean)) {
      if (!group.groups.has(name)) group.groups.set(name, { groups: new Map(), processes: [] });
      group = /** @type {Group} */ (group.groups.get(name));
    }
    group.processes.push(process);
  }
  /** @type {(group: Group) => any[]} */
  const draw = (group) => [
    ...[...group.groups].map(([name, inner]) => html`<li>${name === unit?.name ? html`<b>${name}</b>` : name}<ul>${draw(inner)}</ul></li>`),
    ...group.processes.map(({ pid, command }) => html`<li>${pid} ${command}</li>`),
  ];
  return html`<ul class="cgroup">${draw(root)}</ul>`;
}

/** A terminated task. Its app or job contains the result, and its node has the journal. @param {{ id: string, last?: Api["Task"] }} props */
function TerminatedTask({ id, last }) {
  const [, slot, attempt, ofRun] = /^ct:(\d+):(\d+):([^:]+):/.exec(id) ?? [];
  const event = events.value.find(({ type, task, state = "" }) => type === "task-changed" && task === id && state in TERMINAL_TEXTS);
  const framework = last?.framework ?? event?.framework;
  // Task ids contain `_` for each `/` in the path of the app. Paths themselves contain no `_`.
  const prefix = /^(.+)\.(?:[0-9a-f-]{36}|[0-9a-f-]+-before-deploy)$/.exec(id)?.[1];
  const ofApp = !ofRun && !framework && prefix ? `/${prefix.replaceAll("_", "/")}` : undefined;
  const app = last?.app ?? ofApp, job = last?.job ?? ofRun;
  const ownApp = useLive(app ? pathTo("/v2/apps/{id}", { id: app }) : null), ownJob = useLive(!app && job ? pathTo("/drover/v1/jobs/{name}", { name: job }) : null);
  const owner = app ? ownApp : ownJob, failure = ownApp.data?.app.lastTaskFailure;
  const detail = useLive(app ? pathTo("/drover/v1/apps/{id}", { id: app }) : null).data;
  const recorded = detail?.oneOffs?.find(({ task }) => task === id), ended = detail?.ends?.find(({ task }) => task === id);
  const oneOff = last?.oneOff ?? event?.oneOff ?? recorded?.kind;
  const run = ownJob.data?.runs.find((one) => one.id === `${job}@${slot}`);
  const end = event ? { state: event.state, message: event.message, at: event.at, node: event.node }
    : recorded?.state && recorded.state in TERMINAL_TEXTS ? { state: recorded.state, message: recorded.message, at: undefined, node: undefined }
    : ended ? { state: ended.state, message: ended.message, at: ended.at, node: ended.node }
    : failure?.taskId === id ? { state: failure.state.replace("TASK_", "").toLowerCase(), message: failure.message, at: failure.timestamp, node: failure.host }
    : run?.state === "done" && run.attempt === Number(attempt) ? { state: run.result, message: run.message, at: run.endedAt, node: run.node } : null;
  if (!end && !owner.data && !owner.problem && (app || job)) return html`<${Loading} />`;
  // An app must keep running, so the exit of an instance is no success.
  const hasExited = app && !oneOff && end?.state === "finished", mark = end && !hasExited ? markOf("task", end.state) : "off";
  const node = end?.node ?? last?.node;
  const took = last?.startedAt && end?.at && `, after ${span(millis(end.at) - millis(last.startedAt))}`;
  return html`
    <${Head} mark=${mark} title=${`${what({ app, job, oneOff, frameworkName: last?.frameworkName ?? framework })} ${hasExited ? "exited" : end ? TERMINAL_TEXTS[end.state ?? ""] ?? "has terminated" : "has terminated"}`} crumbs=${crumbs(id, { app, job, framework, frameworkName: last?.frameworkName })}>
      ${end?.at ? html`${moment(end.at)} on <a href=${href("node", node)}>${node}</a>${took}${end.message && `: ${end.message}`}.` : end?.message ? `Its result: ${end.message}.` : "Its log shows the result."}
      ${ended?.notes?.map((note) => ` At its start: ${note}.`)}
      ${run && run.attempt > Number(attempt) && " It was retried."}${" "}
      ${app && html`<a href=${href("app", app)}>Current instances of ${app}</a>`}${job && html`<a href=${href("job", job)}>All runs of ${job}</a>`}
    <//>
    <${Journal} id=${id} />`;
}
