// @ts-check
// The backups of all instances and of the masters, and those of one: their generations, their errors, and the operations in progress.

import { html, useEffect, useState } from "../lib/html.js";
import { Ago, Allocated, Button, Command, ConfirmDialog, Empty, Head, Loaded, mayWrite, More, Reasons, Section, State } from "../lib/parts.js";
import { bytes, clock, count, date, moment, number, shell, zoneHere } from "../lib/format.js";
import { Search, States, useStableRows } from "../lib/lists.js";
import { myRole, status, useLive } from "../lib/live.js";
import { markOf, MARKS, worst } from "../lib/marks.js";
import { href, withQuery } from "../lib/router.js";
import { request } from "../lib/api.js";
import { definitionPath } from "../lib/jobs.js";
import { isActive, MASTERS, nameIn, progressOf } from "../lib/backups.js";
import { Restore } from "./backup-restore.js";
import { SetUp, Setup } from "./backup-setup.js";

/** Progress is no event, so it is requested at this interval while an operation is in progress, in milliseconds. */
const EVERY = 1000;

/** The number of instances, of generations and of finished operations that are shown at first. */
const SETS_MAX = 200, GENERATIONS_MAX = 20, FINISHED_MAX = 5;

/** Descriptions of states. @type {Record<string, string>} */
const STATE_TEXTS = {
  failed: "the last backup or check has failed", late: "the backup is late", missing: "there is no backup yet", saved: "the last backup has succeeded",
  partial: "only its volumes are backed up", unsaved: "its data is not backed up", off: "backups are turned off", kept: "only its backups remain",
};

/** The list, or one instance: `/ui/backups`, `/ui/backups/NAME`. @param {{ path: string[], query: URLSearchParams }} props */
export default function Backups({ path, query }) {
  const name = nameIn(path);
  const answer = useLive("/drover/v1/backups", { name }, { every: 5000, concerns: ({ type }) => type === "volume-changed" || type === "node-changed" });
  const isBusy = answer.data?.operations.some(isActive);
  useEffect(() => {
    const timer = isBusy && setTimeout(answer.reload, EVERY);
    return () => clearTimeout(timer || undefined);
  }, [answer.data]);
  return html`<${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ data) => {
    if (!name) return html`<${List} data=${data} query=${query} reload=${answer.reload} />`;
    const set = data.backups.find((one) => one.name === name);
    return set ? html`<${One} set=${set} data=${data} isAll=${query.has("generations")} reload=${answer.reload} />`
      : html`<${Head} mark="off" title=${`${name} has no backups`} end=${html`<a class="btn" href=${href("backups")}>Show all</a>`} />`;
  }}<//>`;
}

/** @param {{ data: Api["Backups"], query: URLSearchParams, reload: () => void }} props */
function List({ data: { destination, backups, operations }, query, reload }) {
  const { table, sort } = useStableRows();
  const [setUp, showSetUp] = useState(/** @type {Api["DestinationSet"] | null} */ (null));
  const [state, search] = [query.get("state"), query.get("search")?.toLowerCase() ?? ""];
  /** @type {Record<string, number>} */ const states = {};
  for (const set of backups) states[set.state] = (states[set.state] ?? 0) + 1;
  const worth = (/** @type {Api["BackupSet"]} */ set) => MARKS.indexOf(markOf("backup", set.state));
  const matched = sort(backups.filter((set) => (!state || set.state === state) && set.name.toLowerCase().includes(search)), (set) => set.name,
    (a, b) => worth(a) - worth(b) || a.name.localeCompare(b.name, "en", { numeric: true }));
  const trouble = (states.failed ?? 0) + (states.late ?? 0);
  const title = !destination ? "Backups have no destination" : destination.isRehearsal ? "This rehearsal only reads backups"
    : destination.error ? "The destination of backups fails"
    : trouble ? `${number(trouble)} of ${count(backups.length, "backup")} ${trouble === 1 ? "is" : "are"} late or failed`
    : states.missing ? `${count(states.missing, "first backup is", "first backups are")} still to be made`
    : states.partial || states.unsaved ? "All volumes are backed up, but paths of nodes are not" : "All backups are up to date";
  return html`
    <${Head} mark=${destination?.error ? "bad" : destination ? worst(Object.keys(states).map((one) => markOf("backup", one)).filter((mark) => mark !== "off")) : "warn"} title=${title} command="drover backups list"
      end=${destination && myRole() !== "viewer" && html`<${Starters} destination=${destination} canCheck=${backups.some((set) => set.generations.length)} reload=${reload} />`}>
      ${destination ? html`They are in <code class="wrap">${destination.repository}</code>.` : "The data of a volume is lost with its node."}<//>
    <${Reasons} warnings=${(status.value?.warnings ?? []).filter(({ code }) => code?.startsWith("backup_"))} />
    ${setUp && html`<${SetUp} set=${setUp} />`}
    ${!destination && !setUp && myRole() === "admin" && html`<${Setup} done=${(/** @type {Api["DestinationSet"]} */ set) => {
      showSetUp(set);
      reload();
    }} />`}
    ${!destination && myRole() !== "admin" && html`<${Empty} title="One command backs up every volume and the masters daily"><p class="dim">An administrator runs it, or sets backups up on this screen.</p>
      <${Command} command="drover backups init REPOSITORY --env-file FILE --save-key recovery.key" /><//>`}
    <${Operations} operations=${operations} reload=${reload} isNamed />
    ${backups.length > 0 && html`<${Section} title="Instances and masters" between=${html`<${States} kind="backup" states=${states} total=${backups.length} /><${Search} label="Find backups" />`}>
      ${matched.length ? html`<table ...${table}>
        <thead><tr><th scope="col">Name</th><th scope="col">State</th><th scope="col">Last backup</th><th scope="col" class="n w">Size</th>
          <th scope="col" class="n w">Kept</th><th scope="col" class="m">Next</th><th scope="col" class="w">Checked</th></tr></thead>
        <tbody>${matched.slice(0, SETS_MAX).map(({ name, state, generations, nextAt, checkedAt, error, pruneError, unsavedPaths }) => html`<tr key=${name}>
          <th scope="row" class="wrap"><a href=${href("backups", name)}>${name}</a></th>
          <td class="wrap"><${State} mark=${markOf("backup", state)}>${state}<//> <span class="dim m">${error ?? (unsavedPaths ? `not backed up: ${unsavedPaths.join(" ")}` : pruneError && "old backups were not removed")}</span></td>
          <td class="when"><${When} at=${generations[0]?.at} /></td><td class="n w">${bytes(generations[0]?.bytes)}</td><td class="n w">${number(generations.length)}</td>
          <td class="m when"><${When} at=${nextAt} /></td><td class="w when"><${When} at=${checkedAt} /></td></tr>`)}</tbody></table>
        <${More} shown=${SETS_MAX} total=${matched.length} noun="instances; search for one" />`
      : html`<${Empty} title="No backup matches"><a class="btn" href=${href("backups")}>Show all</a><//>`}<//>`}`;
}

/** @param {{ set: Api["BackupSet"], data: Api["Backups"], isAll: boolean, reload: () => void }} props */
function One({ set, data: { destination, operations }, isAll, reload }) {
  const { name, app, job, state, repository, node, isNodeLost, generations, nextAt, checkedAt, error, pruneError, warning, unsavedPaths } = set;
  const [asked, ask] = useState(/** @type {{ at?: string } | null} */ (null));
  const [doomed, doom] = useState("");
  const group = useLive(job && myRole() === "deployer" ? definitionPath(job) : null, {}, { every: 60_000, concerns: () => false }).data?.group;
  const isAllowed = destination && (name === MASTERS ? myRole() === "admin" : mayWrite(app ?? group)), mayRestore = isAllowed && name !== MASTERS;
  const own = operations.filter((operation) => operation.name === name), shown = isAll ? generations : generations.slice(0, GENERATIONS_MAX);
  const reasons = [
    isNodeLost && !own.some((one) => one.kind === "restore" && isActive(one)) && { state: "lost", message: `${node ?? "Its node"} is not up`, because: "The node with its volumes is unreachable, down or removed.",
      ...(generations.length > 0 && { next: "Its disk has the newest data. Only if that is lost, restore the last backup on another node.", try: `drover backups restore ${shell(name)}` }) },
    error && { state: "bad", message: "Its last backup or check has failed", because: error, next: "The earlier backups are unchanged." },
    unsavedPaths && { state: "warn", message: `What it writes to ${unsavedPaths.join(" ")} is not backed up`, because: "Backups only have volumes, and no paths of the node.",
      next: "Use a volume for that data, or save it in another way." },
    warning && { state: "warn", message: "Its backups are at risk", because: warning },
    pruneError && { state: "warn", message: "Old backups were not removed", because: pruneError, next: "If the destination only accepts new files, remove them from a trusted machine." },
  ].filter(Boolean);
  const remove = async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("POST", "/drover/v1/backups/delete", { body: { name, at: doomed } });
    doom("");
    reload();
  };
  const close = () => {
    ask(null);
    reload();
  };
  return html`
    <${Head} mark=${worst([markOf("backup", state), isNodeLost ? "lost" : "ok"])} title=${`${name}: ${STATE_TEXTS[state] ?? state}`} command=${`drover backups list ${shell(name)}`}
      crumbs=${[["Backups", href("backups")], [name, href("backups", name)]]}
      end=${isAllowed && html`<${Starters} name=${name} destination=${destination} canCheck=${generations.length > 0} reload=${reload}
          whyNot=${state === "off" ? "Its definition has backup = false" : state === "kept" || state === "unsaved" ? "It has no volumes with data" : isNodeLost && "Its node is not up"} />
        <${Button} allowed=${mayRestore} disabled=${!generations.length && "It has no backup"} onClick=${() => ask({})}>Restore<//>`}>
      ${!destination ? html`<a href=${href("backups")}>Backups have no destination.</a>`
        : name === MASTERS ? html`After the loss of all masters, <code>drover cluster init --restore</code> restores the newest on a new machine.` : "A backup has all its volumes, at one moment."}<//>
    <${Reasons} warnings=${reasons} />
    <${Operations} operations=${own} reload=${reload} />
    ${generations.length > 0 && html`<${Section} id="generations" title="Generations" note=${`times in ${zoneHere()}`}><table class="mid">
      <thead><tr><th scope="col">Moment</th><th scope="col" class="m">Age</th><th scope="col" class="n">Size</th>${mayRestore && html`<th scope="col"><span class="vh">Actions</span></th>`}</tr></thead>
      <tbody>${shown.map(({ at, bytes: size }) => html`<tr key=${at}><th scope="row">${date(at, true)} ${clock(at, true)}</th><td class="m"><${Ago} at=${at} plain /></td><td class="n">${bytes(size)}</td>
        ${mayRestore && html`<td class="n"><${Button} kind="quiet" onClick=${() => ask({ at })}>Restore<span class="vh"> that of ${moment(at)}</span><//>
          <${Button} kind="quiet" onClick=${() => doom(at)}>Delete<span class="vh"> that of ${moment(at)}</span><//></td>`}</tr>`)}</tbody></table>
      <${More} shown=${shown.length} total=${generations.length} noun="generations" to=${withQuery({ generations: "all" })} /><//>`}
    <${Section} title="About"><dl class="facts">
      ${(app || job) && html`<dt>${app ? "App" : "Job"}</dt><dd><a href=${app ? href("app", app) : href("job", job)}>${app ?? job}</a>, <a href=${href("volumes", "", { app, job })}>its volumes</a></dd>`}
      ${node && html`<dt>Node</dt><dd>${isNodeLost ? node : html`<a href=${href("node", node)}>${node}</a>`}</dd>`}
      <dt>Next backup</dt><dd><${When} at=${nextAt} /></dd>
      <dt>Last check</dt><dd><${When} at=${checkedAt} /></dd>
      ${destination && html`<dt>Repository</dt><dd><code>${destination.repository.replace(/\/$/, "")}/${repository}</code></dd>`}
    </dl><//>
    ${asked && html`<${Restore} set=${set} at=${asked.at} close=${close} />`}
    ${doomed && html`<${ConfirmDialog} title=${`Delete the backup of ${moment(doomed)}?`} confirm="Delete" danger onAnswer=${remove}
      command=${`drover backups delete ${shell(name)} --at ${doomed}`}><p>It is deleted at the destination, permanently. The volumes of ${name} stay as they are.</p><//>`}`;
}

/** @param {{ at?: string }} props */
const When = ({ at }) => (at ? html`<${Ago} at=${at} />` : html`<span class="dim">–</span>`);

/**
 * The buttons that start backups and checks; without a name, of all that the user may write.
 * @param {{ name?: string, destination: Api["BackupDestination"], canCheck: boolean, whyNot?: string | false, reload: () => void }} props  whyNot: the reason why no backup can be made
 */
const Starters = ({ name, destination, canCheck, whyNot, reload }) => html`
  <${Button} disabled=${destination.isRehearsal ? "A rehearsal writes no backups" : whyNot} failed="No backup was started"
    onClick=${() => request("POST", "/drover/v1/backups/create", { body: { name } }).then(reload)}>${name ? "Back up now" : "Back up all"}<//>
  <${Button} disabled=${!canCheck && "There is no backup"} failed="No check was started"
    onClick=${() => request("POST", "/drover/v1/backups/check", { body: { name } }).then(reload)}>${name ? "Check" : "Check all"}<//>`;

/** Those in progress, and the last finished ones. @param {{ operations: Api["BackupOperation"][], reload: () => void, isNamed?: boolean }} props */
function Operations({ operations, reload, isNamed }) {
  const active = operations.filter(isActive).sort((a, b) => Number(a.step === "waiting") - Number(b.step === "waiting"));
  const shown = [...active.slice(0, GENERATIONS_MAX), ...operations.filter((one) => !isActive(one)).slice(-FINISHED_MAX).reverse()];
  return shown.length > 0 && html`<${Section} id="operations" title="Operations" note=${active.length > 0 ? `${number(active.length)} in progress` : "of this leader"}><table class="mid">
    <thead><tr>${isNamed && html`<th scope="col">Name</th>`}<th scope="col">State</th><th scope="col">Details</th></tr></thead>
    <tbody>${shown.map((operation) => {
      const { id, name, kind, step, backup, bytes: done, message, obstacle } = operation;
      return html`<tr key=${id}>${isNamed && html`<th scope="row" class="wrap"><a href=${href("backups", name)}>${name}</a></th>`}
        <td><${State} mark=${markOf("operation", step)}>${progressOf(operation)}<//></td>
        <td class="wrap">${obstacle ? html`<${State} mark="bad">${obstacle}<//>` : step === "running" && backup && ["check", "restore"].includes(kind) ? html`<${Allocated} total=${backup.bytes} taken=${0} used=${Math.min(done ?? 0, backup.bytes)} label=${progressOf(operation)} />`
          : [backup && `the backup of ${moment(backup.at)}, ${bytes(backup.bytes)}`, message].filter(Boolean).join("; ")}
          ${isActive(operation) && myRole() !== "viewer" && html`<${Button} kind="quiet" failed="Nothing was cancelled"
          onClick=${() => request("POST", "/drover/v1/backups/cancel", { body: { name } }).then(reload)}>Cancel<span class="vh"> for ${name}</span><//>`}</td></tr>`;
    })}</tbody></table><//>`;
}
