// @ts-check
// One app: its addresses, its state with the reason, and its rollout. Tabs have its charts and its log, its instances, its details and its history.

import { Fragment, html, useState } from "../lib/html.js";
import { Ago, Button, Empty, Head, Loaded, Loading, mayWrite, Memory, More, Reasons, Section, State } from "../lib/parts.js";
import { bytes, count, cpus, dayAndClock, moment, number, shortTask } from "../lib/format.js";
import { Delete, LastChange, Rebalance, Restart, RollBack, Scale, Stop, endBackoff, Undo } from "./app-changes.js";
import { Addresses } from "./app-addresses.js";
import { Charts } from "./app-charts.js";
import { Deployment } from "./app-deployment.js";
import { Ends } from "./app-ends.js";
import { OneOffs } from "./app-one-offs.js";
import { RolloutControl } from "./app-rollout.js";
import { useVersion, Versions } from "./app-versions.js";
import { now, problemsOf, useLive } from "../lib/live.js";
import { MARKS, markOf, taskState } from "../lib/marks.js";
import { href } from "../lib/router.js";
import { ChangeLog, useChanges } from "../lib/changes.js";
import { Certificates } from "../lib/certificates.js";
import { limitsOf } from "../lib/limits.js";
import { Log } from "../lib/log.js";
import { useStableRows, useHighlight } from "../lib/lists.js";
import { canEnter, StopTask, Ports } from "../lib/tasks.js";
import { TaskTerminal } from "../lib/terminal.js";
import { Tabs } from "../lib/tabs.js";
import { useTraffic } from "../lib/traffic.js";
import { Refused, Why } from "../lib/why.js";
import { crumbsOf, factsOf } from "../lib/apps.js";
import { pathTo } from "../lib/api.js";
import { backupFacts, contentFacts, Facts, notifyFacts, resourceFacts, standbyFacts, volumeFacts } from "../lib/task-data.js";
import { VolumesOf } from "../lib/volumes.js";

/** The number of instances that are shown. */
const INSTANCES_MAX = 50;

/** `has`: the sections and parameters that lead to a tab, in an address that names none. @type {Record<string, { title: string, has: string[] }>} */
const TABS = {
  overview: { title: "Overview", has: [] },
  instances: { title: "Instances", has: ["deployment", "ends", "one-offs"] },
  details: { title: "Details", has: ["volumes", "certificates"] },
  history: { title: "History", has: ["versions", "version", "changes"] },
};

/** @param {URLSearchParams} query @param {string} [hash] */
export function tabOf(query, hash) {
  const names = Object.keys(TABS);
  return names.find((name) => name === query.get("tab")) ?? names.find((name) => TABS[name].has.some((part) => query.has(part) || hash === `#${part}`)) ?? "overview";
}

/** @param {{ id: string, query: URLSearchParams }} props */
export default function App({ id, query }) {
  const concerns = (/** @type {Api["Event"]} */ event) => event.app === id || event.type.startsWith("deployment") || event.type === "node-changed";
  const app = useLive(pathTo("/drover/v1/apps/{id}", { id }), { progress: true }, { every: 5000, concerns });
  const listed = useLive(pathTo("/v2/apps/{id}/versions", { id }), {}, { every: 60_000, concerns: ({ type, app }) => app === id && type === "app-changed" });
  const changes = useChanges({ app: id });
  const definition = useVersion(id, app.data?.app.version).data, traffic = useTraffic(id), tab = tabOf(query, location.hash);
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
      <${Headline} data=${data} actions=${mayWrite(id) && html`<${Actions} app=${data.app} versions=${versions} open=${open} />`}
        addresses=${definition && html`<${Addresses} app=${definition} />`} />
      <${LastChange} id=${id} data=${data} />
      <${Reasons} warnings=${[...data.warnings, ...others]} actions=${(/** @type {Api["Warning"]} */ { state, code }) => !code && html`
        ${state === "bad" && data.app.state === "failing" && data.app.progress?.wayBack?.version && html`<${Button} kind="main" allowed=${mayWrite(id)} onClick=${open(RollBack, { versions })}>Roll back<//>`}
        ${state === "bad" && Boolean(data.app.progress?.givenUp) && html`<${Button} allowed=${mayWrite(id)} onClick=${open(Restart)}>Start again<//>`}
        ${isDelayed(data) && html`<${Button} allowed=${mayWrite(id)} onClick=${() => endBackoff(id).then(app.reload)}>Try now<//>`}
        ${mayWrite(id) && html`<a class="btn" href=${href("edit", id)}>Edit</a>`}`} />
      ${definition?.egress && html`<${Refused} app=${id} />`}
      ${data.app.cells.waiting > 0 && html`<${Why} app=${id} command=${`drover why ${id}`} />`}
      ${(data.rollout || data.rolloutStatus) && html`<${RolloutControl} id=${id} status=${data.rolloutStatus} traffic=${traffic} undo=${data.rollout && open(Undo)} />`}
      <${Tabs} label=${id} chosen=${tab} tabs=${Object.entries(TABS).map(([name, { title }]) => ({ name, title, to: href("app", id, { tab: name !== "overview" && name }) }))}>
        ${tab === "overview" && html`
          <${Charts} data=${data} traffic=${traffic} />
          <${Log} title="Log" command=${`drover logs -f ${id}`} query=${{ app: id }} label=${`Log of ${id}`} isOwn />`}
        ${tab === "instances" && html`
          ${data.rollout && html`<${Deployment} id=${id} data=${data} versions=${versions} />`}
          <${Instances} data=${data} open=${open} /><${Ends} id=${id} ends=${data.ends} /><${OneOffs} id=${id} oneOffs=${data.oneOffs} />`}
        ${tab === "details" && html`<${About} app=${data.app} definition=${definition} /><${VolumesOf} of=${{ app: id }} /><${Certificates} app=${id} />`}
        ${tab === "history" && html`
          <${Versions} id=${id} data=${data} versions=${versions} changes=${changes} chosen=${query.get("version")} isAll=${query.has("versions")} open=${open} />
          <${ChangeLog} of=${{ app: id }} changes=${changes} />`}
      <//>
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

/** @param {{ data: Api["AppDetail"], actions: any, addresses: any }} props */
function Headline({ data: { app, rollout }, actions, addresses }) {
  const { id, state, instances, up, cells, version } = app, { memBytes } = limitsOf(app, app.resourceLimits);
  const isStuck = rollout?.steps.some((step) => step.state === "stuck");
  const all = instances === 1 ? "Its instance" : instances === 2 ? "Both instances" : `All ${number(instances)} instances`;
  const some = (/** @type {number} */ n, /** @type {string} */ one, /** @type {string} */ more) => `${n >= instances ? all : count(n, "instance")} ${n === 1 ? one : more}`;
  // Old and new instances may be up side by side.
  const ready = up > instances ? `${count(up, "instance is", "instances are")} up` : `${number(up)} of ${number(instances)} ${up === 1 || instances === 1 ? "is" : "are"} up`;
  const title = isStuck ? `The deployment is stuck: ${ready}`
    : state === "healthy" && up >= instances ? `${all} ${instances === 1 ? "is" : "are"} up`
    : state === "deploying" ? `Deployment in progress: ${ready}`
    : app.progress?.givenUp ? some(app.progress.givenUp, "has failed, and is not started again", "have failed, and are not started again")
    : state === "failing" ? cells.failing ? some(cells.failing, "keeps failing", "keep failing") : "Its instances keep failing"
    : state === "unreachable" && !cells.unreachable && up >= instances ? "Visitors cannot reach it"
    : app.everyNode && (state === "waiting" || state === "unreachable") ? "Not every node runs it"
    : state === "waiting" ? some(cells.waiting, "is waiting for a node", "are waiting for a node")
    : state === "unreachable" ? some(cells.unreachable, "is on an unreachable node", "are on unreachable nodes")
    : state === "finished" ? "It has finished"
    : state === "suspended" ? (app.everyNode ? "No node fits its constraints" : "It is suspended") : `${number(up)} of ${count(instances, "instance")} are up`;
  const rest = state === "suspended" ? "It has no instances." : state === "finished" ? "A restart or a new version runs it again." : isStuck || state === "healthy" || state === "deploying" ? "" : `${number(up)} of ${count(instances, "instance")} ${up === 1 || instances === 1 ? "is" : "are"} up.`;
  return html`<${Head} mark=${isStuck ? "bad" : markOf("app", state)} title=${`${id}: ${title[0].toLowerCase()}${title.slice(1)}`} crumbs=${crumbsOf(id)} end=${actions} below=${addresses} command=${`drover status ${id}`}>
    ${rest} Version of ${dayAndClock(version, now.value)}; ${memBytes === undefined ? "no memory limit" : `memory limit per instance: ${bytes(memBytes)}`}.
  <//>`;
}

/** @typedef {(View: any, more?: any) => () => void} Open  returns the function that opens a dialog */

/** @param {{ app: Api["AppItem"], versions: string[], open: Open }} props */
const Actions = ({ app: { id, instances, everyNode }, versions, open }) => html`
  <a class="btn" href=${href("edit", id)}>Edit</a>
  ${!everyNode && html`<${Button} onClick=${open(Scale, { versions })}>${instances ? "Scale" : "Start"}<//>`}
  ${instances > 0 && html`<${Button} onClick=${open(Restart)}>Restart<//>`}
  ${instances > 0 && !everyNode && html`<${Button} onClick=${open(Stop)}>Stop app<//>`}
  <${Button} kind="danger" onClick=${open(Delete, { versions: versions.length })}>Delete<//>`;

/** @param {{ data: Api["AppDetail"], open: Open }} props */
function Instances({ data: { app, tasks }, open }) {
  const { id, instances, up, everyNode } = app;
  const { table, sort } = useStableRows();
  const urgency = (/** @type {Api["Task"]} */ task) => MARKS.indexOf(taskState(task).mark);
  const sorted = sort(tasks, ({ id }) => id, (a, b) => urgency(a) - urgency(b) || b.stagedAt.localeCompare(a.stagedAt) || a.id.localeCompare(b.id));
  const allowed = mayWrite(id);
  return html`<${Section} title="Instances" note=${instances || tasks.length ? `${number(up)} of ${number(instances)} up${everyNode ? ", one on every node" : ""}` : "none"}
    end=${allowed && instances > 1 && !everyNode && html`<div class="btns"><${Button} onClick=${open(Rebalance)}>Rebalance<//></div>`}>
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

/** What the app runs, where its data is, and how it is reached. @param {{ app: Api["AppItem"], definition?: Api["MarathonApp"] }} props */
function About({ app: { id, owner }, definition }) {
  if (!definition) return html`<${Loading} />`;
  return html`<${Section} title="About" command=${`drover apps show ${id}`}><dl class="facts">
    ${factsOf(definition).map(([name, text, note]) => html`<dt>${name}</dt><dd><code>${text}</code> ${note && html`<span class="dim">${note}</span>`}</dd>`)}
    <${Facts} facts=${[...volumeFacts(definition), ...backupFacts(definition), ...standbyFacts(definition), ...contentFacts(definition), ...resourceFacts(definition), ...notifyFacts(definition, "it is down")]} />
    ${owner && html`<dt>Owner</dt><dd>It belongs to the files of <b>${owner}</b>. When they are applied again, changes made here are undone.</dd>`}
  </dl><//>`;
}
