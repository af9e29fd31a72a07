// @ts-check
// One app: its state with the reason, its deployment, its instances, the differences between its versions, and its log.

import { Fragment, html, useState } from "../lib/html.js";
import { Ago, Button, Command, Empty, Head, Icon, Loaded, Loading, mayWrite, Memory, More, Reasons, ErrorMessage, Section, State } from "../lib/parts.js";
import { bytes, clock, count, cpus, day, moment, number, shortTask, span } from "../lib/format.js";
import { differences, fieldsOf, isDefault, valueText } from "../lib/definition.js";
import { Delete, LastChange, Rebalance, Restart, RollBack, Scale, Stop, endBackoff, Undo } from "./app-changes.js";
import { Ends } from "./app-ends.js";
import { OneOffs } from "./app-one-offs.js";
import { RolloutControl } from "./app-rollout.js";
import { now, problemsOf, useLive } from "../lib/live.js";
import { MARKS, markOf, taskState } from "../lib/marks.js";
import { href, withQuery } from "../lib/router.js";
import { ChangeLog, useChanges } from "../lib/changes.js";
import { Certificates } from "../lib/certificates.js";
import { limitsOf } from "../lib/limits.js";
import { Log } from "../lib/log.js";
import { useStableRows, useHighlight } from "../lib/lists.js";
import { canEnter, StopTask, Ports } from "../lib/tasks.js";
import { TaskTerminal } from "../lib/terminal.js";
import { Why } from "../lib/why.js";
import { crumbsOf, factsOf } from "../lib/apps.js";
import { pathTo } from "../lib/api.js";
import { backupFacts, contentFacts, Facts, notifyFacts, resourceFacts, volumeFacts } from "../lib/task-data.js";
import { VolumesOf } from "../lib/volumes.js";

/** The number of instances and versions that are shown at first. */
const INSTANCES_MAX = 50, VERSIONS_MAX = 8;

/** @param {{ id: string, query: URLSearchParams }} props */
export default function App({ id, query }) {
  const concerns = (/** @type {Api["Event"]} */ event) => event.app === id || event.type.startsWith("deployment") || event.type === "node-changed";
  const app = useLive(pathTo("/drover/v1/apps/{id}", { id }), { progress: true }, { every: 5000, concerns });
  const listed = useLive(pathTo("/v2/apps/{id}/versions", { id }), {}, { every: 60_000, concerns: ({ type, app }) => app === id && type === "app-changed" });
  const changes = useChanges({ app: id });
  const [Asked, ask] = useState(/** @type {any} */ (null));
  if (app.problem?.status === 404) return html`<${Missing} id=${id} />`;
  return html`<${Loaded} of=${app}>${(/** @type {Data<typeof app>} */ data) => {
    const versions = listed.data?.versions ?? [];
    // The response for the app has those of its instances and its rollout.
    const others = problemsOf("app", id).filter(({ code = "" }) => !/^(app_|rollout_|stop_forced)/.test(code));
    const close = () => {
      ask(null);
      app.reload();
      listed.reload();
    };
    const open = (/** @type {any} */ View, more = {}) => () => ask({ View, more });
    return html`<${Fragment}>
      <${Headline} data=${data} />
      <${LastChange} id=${id} data=${data} />
      <${Reasons} warnings=${[...data.warnings, ...others]} actions=${(/** @type {Api["Warning"]} */ { state, code }) => !code && html`
        ${state === "bad" && data.app.state === "failing" && data.app.progress?.wayBack?.version && html`<${Button} kind="main" allowed=${mayWrite(id)} onClick=${open(RollBack, { versions })}>Roll back<//>`}
        ${state === "bad" && Boolean(data.app.progress?.givenUp) && html`<${Button} allowed=${mayWrite(id)} onClick=${open(Restart)}>Start again<//>`}
        ${isDelayed(data) && html`<${Button} allowed=${mayWrite(id)} onClick=${() => endBackoff(id).then(app.reload)}>Try now<//>`}
        ${mayWrite(id) && html`<a class="btn" href=${href("edit", id)}>Edit</a>`}`} />
      ${data.app.cells.waiting > 0 && html`<${Why} app=${id} command=${`drover why ${id}`} />`}
      ${(data.rollout || data.rolloutStatus) && html`<${RolloutControl} id=${id} status=${data.rolloutStatus} />`}
      ${data.rollout && html`<${Rollout} id=${id} data=${data} versions=${versions} undo=${open(Undo)} />`}
      <${Instances} data=${data} versions=${versions} open=${open} />
      <${Ends} id=${id} ends=${data.ends} />
      <${OneOffs} id=${id} oneOffs=${data.oneOffs} />
      <${VolumesOf} of=${{ app: id }} />
      <${Certificates} app=${id} />
      <${About} app=${data.app} />
      <${Versions} id=${id} data=${data} versions=${versions} changes=${changes} chosen=${query.get("version")} isAll=${query.has("versions")} open=${open} />
      <${ChangeLog} of=${{ app: id }} changes=${changes} />
      <${Section} title=${data.app.instances === 1 ? "Log" : "Log of all instances"} command=${`drover logs -f ${id}`}><${Log} query=${{ app: id }} label=${`Log of ${id}`} /><//>
      ${Asked && html`<${Asked.View} app=${data.app} rollout=${data.rollout} close=${close} ...${Asked.more} />`}
    <//>`;
  }}<//>`;
}

/** Whether instances are delayed by a back-off: more are failing than there are failing tasks. @param {Api["AppDetail"]} data */
const isDelayed = ({ app, tasks }) => app.cells.failing - (app.progress?.givenUp ?? 0) > tasks.filter((task) => taskState(task).word === "failing").length;

/** The screen if there is no app at this address. There may be a group. @param {{ id: string }} props */
function Missing({ id }) {
  const group = useLive("/drover/v1/apps", { group: id, limit: 1 });
  if (!group.data && !group.problem) return html`<${Loading} />`;
  const apps = group.data?.total ?? 0;
  return html`<${Empty} title=${`There is no app ${id}`}>
    <p class="dim">${apps ? html`It is a group with <a href=${href("group", id)}>${count(apps, "app")}</a>.` : "It may have been deleted, or it never existed."}</p>
    <div class="btns"><a class="btn" href=${href("apps")}>All apps</a>${!apps && mayWrite(id) && html`<a class="btn" href=${href("new", "", { id })}>New app ${id}</a>`}</div><//>`;
}

/** @param {{ data: Api["AppDetail"] }} props */
function Headline({ data: { app, rollout } }) {
  const { id, state, instances, up, cells, version } = app, { memBytes } = limitsOf(app, app.resourceLimits);
  const isStuck = rollout?.steps.some((step) => step.state === "stuck");
  const all = instances === 1 ? "Its instance" : instances === 2 ? "Both instances" : `All ${number(instances)} instances`;
  const some = (/** @type {number} */ n, /** @type {string} */ one, /** @type {string} */ more) => `${n >= instances ? all : count(n, "instance")} ${n === 1 ? one : more}`;
  const title = isStuck ? `The deployment is stuck: ${number(up)} of ${number(instances)} are up`
    : state === "healthy" && up >= instances ? `${all} ${instances === 1 ? "is" : "are"} up`
    : state === "deploying" ? `Deployment in progress: ${number(up)} of ${number(instances)} are up`
    : app.progress?.givenUp ? some(app.progress.givenUp, "has failed, and is not started again", "have failed, and are not started again")
    : state === "failing" ? cells.failing ? some(cells.failing, "keeps failing", "keep failing") : "Its instances keep failing"
    : app.everyNode && (state === "waiting" || state === "unreachable") ? "Not every node runs it"
    : state === "waiting" ? some(cells.waiting, "is waiting for a node", "are waiting for a node")
    : state === "unreachable" ? some(cells.unreachable, "is on an unreachable node", "are on unreachable nodes")
    : state === "finished" ? "It has finished"
    : state === "suspended" ? (app.everyNode ? "No node fits its constraints" : "It is suspended") : `${number(up)} of ${count(instances, "instance")} are up`;
  const rest = state === "suspended" ? "It has no instances." : state === "finished" ? "A restart or a new version runs it again." : isStuck || state === "healthy" || state === "deploying" ? "" : `${number(up)} of ${count(instances, "instance")} ${up === 1 || instances === 1 ? "is" : "are"} up.`;
  return html`<${Head} mark=${isStuck ? "bad" : markOf("app", state)} title=${`${id}: ${title[0].toLowerCase()}${title.slice(1)}`} crumbs=${crumbsOf(id)} command=${`drover status ${id}`}>
    ${rest} Version of ${versionText(version)}; ${memBytes === undefined ? "no memory limit" : `memory limit per instance: ${bytes(memBytes)}`}.
  <//>`;
}

/** `today 10:54`, `Friday 16:20`: the time of a version. @param {string} version @param {boolean} [seconds] */
const versionText = (version, seconds) => `${day(version, now.value).replace(/^(Today|Yesterday)$/, (word) => word.toLowerCase())} ${clock(version, seconds)}`;

/** Like `versionText`, as precise as necessary to distinguish the version from others. @param {string} version @param {string[]} all */
function labelOf(version, all) {
  const texts = [versionText, (/** @type {string} */ of) => versionText(of, true)];
  const text = texts.find((text) => !all.some((other) => other !== version && text(other) === text(version)));
  return text ? text(version) : `${versionText(version, true)}.${String(new Date(version).getMilliseconds()).padStart(3, "0")}`;
}

/** The effect of a step on an app: before, during and after it. @type {Record<string, [string, (up: string) => string, string]>} */
const ACTIONS = {
  start: ["starts later", (up) => `starting: ${up} up`, "started"],
  scale: ["is scaled later", (up) => `${up} up`, "scaled"],
  restart: ["is replaced later", (up) => `${up} replaced`, "replaced"],
  stop: ["stops later", () => "stopping", "stopped"],
};

const STEPS = /** @type {Record<string, [string, import("../lib/marks.js").Mark]>} */ ({ done: ["done", "ok"], now: ["now", "busy"], stuck: ["bad", "bad"], later: ["", "off"] });

/** The number of steps shown around the current one, of apps in one step, and of pairs of instances. */
const STEPS_MAX = 6, APPS_MAX = 4, PAIRS_MAX = 20;

/** @param {{ id: string, data: Api["AppDetail"] & { rollout: Api["Rollout"] }, versions: string[], undo: () => void }} props */
function Rollout({ id, data: { app, rollout, tasks }, versions, undo }) {
  const { steps, step, startedAt, instances = [] } = rollout;
  const first = Math.max(0, Math.min(step - 2, steps.length - STEPS_MAX));
  const shown = steps.slice(first, first + STEPS_MAX);
  const before = tasks.find((task) => task.version && task.version !== app.version)?.version;
  const isOver = (/** @type {Api["Replacement"]} */ { waitsFor }) => !waitsFor;
  // If there are many, the ones that are waiting come first.
  const pairs = instances.length > PAIRS_MAX ? [...instances].sort((a, b) => Number(isOver(a)) - Number(isOver(b))) : instances;
  const isReplaced = steps.some((step) => step.apps.some((one) => one.app === id && one.action === "restart"));
  return html`<${Section} title="Deployment" note=${`step ${Math.min(step, steps.length)} of ${steps.length}, for ${span(now.value - new Date(startedAt).getTime())}`} end=${html`<div class="btns"><${Button} allowed=${mayWrite(id)} onClick=${undo}>Undo<//><${Command} command="drover events -f" /></div>`}>
    <ol class="steps" start=${first + 1}>${shown.map(({ state, apps, more = 0 }) => {
      const [kind, mark] = STEPS[state] ?? STEPS.later;
      const left = Math.max(0, apps.length - APPS_MAX) + more;
      return html`<li class=${kind} aria-current=${kind === "now" || kind === "bad" ? "step" : undefined}><${Icon} mark=${mark} /><div>
        ${apps.slice(0, APPS_MAX).map((one) => html`<p><b>${one.app === id ? id : html`<a href=${href("app", one.app)}>${one.app}</a>`}</b> <span class="dim">${stepText(state, one)}</span></p>`)}
        ${left > 0 && html`<p class="dim">and ${count(left, "more app")}</p>`}</div></li>`;
    })}</ol>
    ${pairs.length > 0 && html`<table>
      <thead><tr>${isReplaced && html`<th scope="col">${before ? `Version of ${labelOf(before, versions)}` : "Before"}</th><th scope="col" class="m"><span class="vh">replaced by</span></th>`}<th scope="col">Version of ${labelOf(app.version, versions)}</th><th scope="col" class="say">Waiting for</th></tr></thead>
      <tbody>${pairs.slice(0, PAIRS_MAX).map((pair) => html`<tr key=${pair.new?.task ?? pair.old?.task}>
        ${isReplaced && html`<td><${Side} of=${pair.old} none="stopped" /></td><td class="dim m">→</td>`}<td><${Side} of=${pair.new} none="not yet" /></td>
        <td class=${isOver(pair) ? "dim" : undefined}>${pair.waitsFor || "nothing"}</td></tr>`)}</tbody></table>
      <${More} shown=${PAIRS_MAX} total=${pairs.length} noun="instances" />`}
  <//>`;
}

/** @param {string} state @param {Api["StepApp"]} app */
function stepText(state, { action, up, instances }) {
  const [later, now, done] = ACTIONS[action] ?? ["changes later", (/** @type {string} */ text) => text, "changed"];
  return state === "done" ? done : state === "later" ? later : `${now(`${number(up)} of ${number(instances)}`)}${state === "stuck" ? ", and stuck" : ""}`;
}

/** An instance before or after a deployment. @param {{ of?: Api["Instance"], none: string }} props */
function Side({ of, none }) {
  if (!of) return html`<${State} mark="off">${none}<//>`;
  return html`<${State} mark=${markOf("task", of.state)}>${of.state}<//> <span class="dim m">on <a href=${href("task", of.task)}>${of.node}</a></span>`;
}

/** @param {{ data: Api["AppDetail"], versions: string[], open: (View: any, more?: any) => () => void }} props */
function Instances({ data: { app, tasks }, versions, open }) {
  const { id, instances, up, everyNode } = app;
  const { table, sort } = useStableRows();
  const urgency = (/** @type {Api["Task"]} */ task) => MARKS.indexOf(taskState(task).mark);
  const sorted = sort(tasks, ({ id }) => id, (a, b) => urgency(a) - urgency(b) || b.stagedAt.localeCompare(a.stagedAt) || a.id.localeCompare(b.id));
  const allowed = mayWrite(id);
  const buttons = allowed && html`<div class="btns">
    <a class="btn" href=${href("edit", id)}>Edit</a>
    ${!everyNode && html`<${Button} onClick=${open(Scale, { versions })}>${instances ? "Scale" : "Start"}<//>`}
    ${instances > 0 && html`<${Button} onClick=${open(Restart)}>Restart<//>`}
    ${instances > 1 && !everyNode && html`<${Button} onClick=${open(Rebalance)}>Rebalance<//>`}
    ${instances > 0 && !everyNode && html`<${Button} onClick=${open(Stop)}>Stop app<//>`}
    <${Button} kind="danger" onClick=${open(Delete, { versions: versions.length })}>Delete<//>
  </div>`;
  return html`<${Section} title="Instances" note=${instances || tasks.length ? `${number(up)} of ${number(instances)} up${everyNode ? ", one on every node" : ""}` : "none"} end=${buttons}>
    ${sorted.length === 0 ? html`<p class="dim">${instances ? "No instance is running at the moment." : everyNode ? "No node fits its constraints." : "The app is stopped. Its definition is kept."}</p>` : html`<table ...${table}>
      <thead><tr><th scope="col">Task</th><th scope="col">Node</th><th scope="col">State</th><th scope="col" class="m">Version</th><th scope="col" class="n w">CPUs</th><th scope="col" class="n m">Memory</th><th scope="col" class="n w">Since</th>${allowed && html`<th scope="col" class="min"><span class="vh">Change</span></th>`}</tr></thead>
      <tbody>${sorted.slice(0, INSTANCES_MAX).map((task) => html`<${Instance} key=${task.id} task=${task} end=${allowed && open(StopTask, { task })} enter=${open(TaskTerminal, { task })} />`)}</tbody></table>`}
    <${More} shown=${INSTANCES_MAX} total=${Math.max(sorted.length, app.running)} noun="instances" to=${href("tasks", "", { app: id })} />
  <//>`;
}

/** @param {{ task: Api["Task"], end: false | (() => void), enter: () => void }} props */
function Instance({ task, end, enter }) {
  const { mark, word } = taskState(task);
  const { use } = task, { cpuLimit, memBytes } = limitsOf(task.limits, task.resourceLimits);
  const [prefix, unique] = shortTask(task.id).split(/\.(?=[^.]*$)/);
  return html`<tr class=${useHighlight(word)}>
    <th scope="row"><a href=${href("task", task.id)} title=${task.id}>${prefix}${unique && html`.<wbr />${unique}`}</a></th>
    <td><a href=${href("node", task.node)}>${task.node}</a>${task.ports.length > 0 && html`<span class="dim m"><${Ports} task=${task} mark=":" /></span>`}</td>
    <td><${State} mark=${mark}>${word}<//> ${mark !== "ok" && html`<span class="dim m">${task.healthCause || task.message || task.statusText}</span>`}</td>
    <td class="m">${task.version && moment(task.version, now.value)}</td>
    <td class="n w">${use ? `${cpus(use.cpus)}${cpuLimit ? ` of ${cpus(cpuLimit)}` : ""}` : html`<span class="dim">–</span>`}</td>
    <td class="n m"><${Memory} used=${use?.memBytes} limit=${memBytes} /></td>
    <td class="n w dim"><${Ago} at=${task.startedAt ?? task.stagedAt} plain /></td>
    ${end && html`<td class="min"><span class="m"><${Button} kind="quiet" disabled=${!canEnter(task) && "It is not running"} onClick=${enter}>Terminal<span class="vh"> in ${task.id}</span><//> </span><${Button} kind="quiet" onClick=${end}>Replace<span class="vh"> ${task.id}</span><//></td>`}
  </tr>`;
}

/** A version never changes. @param {string} id @param {string | undefined} version */
const useVersion = (id, version) => useLive(version ? pathTo("/v2/apps/{id}/versions/{version}", { id, version }) : null, { embed: ["unit", "settling"] }, { every: 3_600_000, concerns: () => false });

/** What the app runs, where its data is, and how it is reached. @param {{ app: Api["AppItem"] }} props */
function About({ app: { id, version, owner } }) {
  const definition = useVersion(id, version).data;
  return definition && html`<${Section} title="About" command=${`drover apps show ${id}`}><dl class="facts">
    ${factsOf(definition).map(([name, text, note]) => html`<dt>${name}</dt><dd><code>${text}</code> ${note && html`<span class="dim">${note}</span>`}</dd>`)}
    <${Facts} facts=${[...volumeFacts(definition), ...backupFacts(definition), ...contentFacts(definition), ...resourceFacts(definition), ...notifyFacts(definition, "it is down")]} />
    ${owner && html`<dt>Owner</dt><dd>It belongs to the files of <b>${owner}</b>. When they are applied again, changes made here are undone.</dd>`}
  </dl><//>`;
}

/** @param {{ id: string, data: Api["AppDetail"], versions: string[], changes: Api["RecordedChange"][], chosen: string | null, isAll: boolean, open: (View: any, more?: any) => () => void }} props */
function Versions({ id, data: { app, tasks, rollout }, versions, changes, chosen, isAll, open }) {
  const at = Math.max(0, versions.indexOf(chosen ?? ""));
  const version = useVersion(id, versions[at]), before = useVersion(id, versions[at + 1]);
  const authorOf = (/** @type {string} */ of) => changes.find(({ type, appVersion }) => type === "app-changed" && appVersion === of)?.by;
  const shown = isAll ? versions : versions.slice(0, Math.max(VERSIONS_MAX, at + 1));
  const label = (/** @type {string} */ of) => labelOf(of, versions);
  const capital = (/** @type {string} */ text) => text[0].toUpperCase() + text.slice(1);
  // The response contains at most a hundred instances. If there are more, the number for each version is unknown.
  const runs = (/** @type {string} */ of) => (tasks.length < 100 ? tasks.filter((task) => task.version === of).length : 0);
  const mark = (/** @type {string} */ of, /** @type {number} */ n) => (of === app.version && rollout ? "busy" : n || (of === app.version && app.running > 0) ? "ok" : "off");
  if (!versions.length) return null;
  const end = at > 0 && html`<div class="btns"><${Button} allowed=${mayWrite(id)} onClick=${open(RollBack, { versions, to: versions[at] })}>Roll back to it<//><${Command} command=${`drover apps rollback ${id} ${versions[at]}`} /></div>`;
  return html`<div class="cols">
    <${Section} class="third" id="versions" title="Versions">
      <ol class="versions">${shown.map((of, index) => html`<li key=${of}><a href=${withQuery({ version: index ? of : null })} aria-current=${index === at ? "true" : undefined}>
        <${Icon} mark=${mark(of, runs(of))} />${capital(label(of))}${authorOf(of) && ` by ${authorOf(of)}`} <span class="dim">${runs(of) > 0 ? count(runs(of), "instance") : index === 0 ? "current definition" : ""}</span></a></li>`)}</ol>
      <${More} shown=${shown.length} total=${versions.length} noun="versions" to=${withQuery({ versions: "all" })} />
    <//>
    <${Section} class="twothirds" title=${versions[at + 1] ? `What ${label(versions[at])} changed` : `Version of ${label(versions[at])}`} end=${end} command=${at === 0 ? `drover apps history ${id}` : undefined}>
      ${version.problem || before.problem ? html`<${ErrorMessage} problem=${version.problem ?? before.problem} />`
        : !version.data || (versions[at + 1] && !before.data) ? html`<${Loading} />`
        : html`<${Changes} before=${before.data} after=${version.data} titles=${[versions[at + 1], versions[at]].map((of) => of && capital(label(of)))} />`}
    <//>
  </div>`;
}

/** @param {{ before?: Api["MarathonApp"], after: Api["MarathonApp"], titles: string[] }} props */
function Changes({ before, after, titles }) {
  const fields = [...fieldsOf(after)].filter(([path]) => path !== "id");
  const changes = differences(before ?? after, after);
  const changed = new Set(changes.map(({ path }) => path));
  // For the first version, show all fields that do not have their default.
  const own = before ? [] : fields.filter(([path, value]) => !isDefault(path, value));
  const rest = fields.filter((field) => !changed.has(field[0]) && !own.includes(field));
  const value = (/** @type {Api["Instance"]} */ of) => (of === undefined ? html`<span class="dim">not set</span>` : html`<code>${valueText(of)}</code>`);
  const facts = (/** @type {[string, any][]} */ some) => html`<dl class="facts">${some.map(([path, of]) => html`<dt><code>${path}</code></dt><dd>${value(of)}</dd>`)}</dl>`;
  return html`
    ${own.length > 0 && facts(own)}
    ${before && !changes.length && html`<p class="dim">No field: the app was restarted, or one of its secrets has a new value.</p>`}
    ${changes.length > 0 && html`<table class="diff">
      <thead><tr><th scope="col">Field</th>${titles.map((title) => html`<th scope="col">${title}</th>`)}</tr></thead>
      <tbody>${changes.map(({ path, before: old, after: fresh }) => html`<tr><th scope="row"><code>${path}</code></th><td><del>${value(old)}</del></td><td><ins>${value(fresh)}</ins></td></tr>`)}</tbody></table>`}
    ${rest.length > 0 && html`<details class="more"><summary>${before ? `${count(rest.length, "field is", "fields are")} the same` : `${count(rest.length, "more field has", "more fields have")} the default value`}</summary>${facts(rest)}</details>`}`;
}
