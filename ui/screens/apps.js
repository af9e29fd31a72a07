// @ts-check
// Apps as a tree of groups, or as a long list if there are many. `/ui/apps/shop/` is a group, `/ui/apps/shop/api` an app.

import { html, signal, useEffect, useState } from "../lib/html.js";
import { Bar, Button, Cells, Chips, Command, Empty, Head, Icon, Loaded, mayWrite, Memory, More, Reasons, Section, State } from "../lib/parts.js";
import { bytes, clock, count, cpus, day, list, millis, number } from "../lib/format.js";
import { myRole, now, problemsOf, status, useLive } from "../lib/live.js";
import { markOf, MARKS } from "../lib/marks.js";
import { limitsOf } from "../lib/limits.js";
import { href, withQuery } from "../lib/router.js";
import { Search, States, useStableRows, useHighlight } from "../lib/lists.js";
import { Rows } from "../lib/rows.js";
import { crumbsOf, isIn, parentOf } from "../lib/apps.js";
import App from "./app.js";
import { DeleteGroup, RollBackGroup, ScaleGroup, StopGroup } from "./group-changes.js";
import { pathTo } from "../lib/api.js";

/** The largest number of apps that are shown as a tree. */
const TREE_MAX = 1000;

/** Up to this number of apps, all groups are open at first. Beyond it, only groups with problems are. */
const OPEN_MAX = 100;

/** The number of problems shown above the list. */
const REASONS_MAX = 10;

const COLUMNS = 7;

/** @param {{ path: string[], query: URLSearchParams }} props */
export default function Apps({ path, query }) {
  const id = `/${path.join("/")}`;
  const isGroup = path.length === 0 || location.pathname.endsWith("/");
  return isGroup ? html`<${Group} group=${id} query=${query} />` : html`<${App} id=${id} query=${query} />`;
}

/** @param {{ group: string, query: URLSearchParams }} props */
function Group({ group, query }) {
  const isRoot = group === "/";
  const [total, setTotal] = useState(isRoot ? status.value?.apps.total ?? 0 : 0);
  const isLong = total > TREE_MAX;
  const filter = { group: isRoot ? undefined : group, search: query.get("search"), state: query.getAll("state") };
  const concerns = (/** @type {Api["Event"]} */ event) => (event.app ? isIn(event.app, group) : /^(deployment|node)/.test(event.type));
  const apps = useLive("/drover/v1/apps", { ...filter, limit: isLong ? 1 : TREE_MAX }, { concerns });
  useEffect(() => {
    if (apps.data) setTotal(apps.data.total);
  }, [apps.data]);
  return html`<${Loaded} of=${apps}>${(/** @type {Data<typeof apps>} */ { apps: items, total, matched, states }) => {
    const warnings = problemsOf("app").filter(({ subject }) => subject && isIn(subject.name, group));
    const isFiltered = Boolean(filter.search || filter.state.length);
    const add = myRole() !== "viewer" && html`<a class="btn main" href=${href("new", "", { group: isRoot ? "" : group })}>New app</a>`;
    return html`
      <${Headline} group=${group} total=${total} states=${states} />
      <${Reasons} warnings=${warnings.slice(0, REASONS_MAX)} />
      <${More} shown=${REASONS_MAX} total=${warnings.length} noun="apps with problems" />
      ${total === 0
        ? html`<${Empty} title="An app is a program that drover keeps running"><p class="dim">You define the program and the number of instances. drover chooses nodes with enough free resources, and restarts instances that exit.</p>
            <div class="btns">${add}<${Command} command="drover apps deploy -f web.toml" /></div><//>`
        : html`<${Section} title=${isRoot ? "All apps" : `Apps in ${group}`} between=${html`<${States} kind="app" states=${states} total=${total} /><${Search} label="Find apps or labels" />`} end=${add}>
            ${matched === 0 && html`<${Empty} title=${filter.search ? `No app matches “${filter.search}”` : "No app is in this state"}>
              <p class="dim">There ${total === 1 ? "is" : "are"} ${count(total, "app")}.</p><a class="btn" href=${withQuery({ search: null, state: null })}>Show all</a><//>`}
            ${matched > 0 && (isLong ? html`<${List} filter=${filter} group=${group} concerns=${concerns} />` : html`<${Tree} apps=${items} group=${group} isFiltered=${isFiltered} />`)}
          <//>`}`;
  }}<//>`;
}

/** Descriptions of states: singular and plural. @type {[string, string, string][]} */
const STATE_TEXTS = [
  ["failing", "keeps failing", "keep failing"],
  ["unreachable", "is unreachable", "are unreachable"],
  ["waiting", "is waiting for a node", "are waiting for a node"],
  ["deploying", "is being deployed", "are being deployed"],
  ["suspended", "is suspended", "are suspended"],
  ["finished", "has finished", "have finished"],
];

/** @param {{ group: string, total: number, states: Record<string, number> }} props */
function Headline({ group, total, states }) {
  const found = STATE_TEXTS.filter(([state]) => states[state] > 0);
  const marks = found.map(([state]) => markOf("app", state));
  const trouble = ["failing", "unreachable", "waiting"].reduce((sum, state) => sum + (states[state] ?? 0), 0);
  const where = group === "/" ? "" : ` in ${group}`;
  const title = !total ? `No apps${where}${where ? "" : " yet"}`
    : trouble ? `${number(trouble)} of ${count(total, "app")}${where} ${trouble === 1 ? "has" : "have"} problems`
    : total === 1 ? `The only app${where} has no problems` : `All ${number(total)} apps${where} are fine`;
  const crumbs = group === "/" ? undefined : crumbsOf(group, true);
  const [asked, ask] = useState("");
  const close = () => ask("");
  const isChangeable = group !== "/" && total > 0 && mayWrite(group);
  const end = isChangeable && html`<${Button} onClick=${() => ask("scale")}>Scale all<//><${Button} onClick=${() => ask("roll back")}>Roll back<//><${Button} disabled=${states.suspended === total && "All apps are stopped already"} onClick=${() => ask("stop")}>Stop all<//><${Button} kind="danger" onClick=${() => ask("delete")}>Delete all<//>`;
  return html`<${Head} mark=${total ? MARKS.find((mark) => marks.includes(mark) && mark !== "off") ?? "ok" : "off"} title=${title} crumbs=${crumbs} command="drover apps list" end=${end}>
    ${found.length > 0 && `${list(found.map(([state, one, more]) => `${number(states[state])} ${states[state] === 1 ? one : more}`))}.`}
  <//>
  ${asked === "scale" && html`<${ScaleGroup} group=${group} close=${close} />`}${asked === "roll back" && html`<${RollBackGroup} group=${group} close=${close} />`}
  ${asked === "stop" && html`<${StopGroup} group=${group} close=${close} />`}${asked === "delete" && html`<${DeleteGroup} group=${group} close=${close} />`}`;
}

const Columns = () => html`<thead><tr><th scope="col">App</th><th scope="col" class="m">Instances</th><th scope="col" class="n">Up</th><th scope="col" class="say">State</th>
  <th scope="col" class="n w">CPUs in use</th><th scope="col" class="n w"><span class="amount">Memory<span /></span></th><th scope="col" class="n w">Changed</th></tr></thead>`;

/** The instances of an app as marks. @param {Api["AppCells"]} cells */
const marksOf = ({ healthy = 0, failing = 0, waiting = 0, unreachable = 0, starting = 0 }) => ({ ok: healthy, bad: failing, warn: waiting, lost: unreachable, busy: starting });

const upText = (/** @type {number} */ up, /** @type {number} */ instances) => `${number(up)} of ${count(instances, "instance")} up`;

/** @param {{ app: Api["AppItem"], name: string, inside?: boolean }} props  inside: the row is below that of its group */
function AppRow({ app, name, inside }) {
  const { id, state, reason, instances, up, running, use, version } = app;
  const fresh = useHighlight(`${state} ${up} ${instances}`);
  return html`<tr class=${inside ? `app ${fresh}` : fresh}>
    <th scope="row"><a href=${href("app", id)}>${name}</a></th>
    <td class="m"><${Cells} marks=${marksOf(app.cells)} label=${upText(up, instances)} /></td>
    <td class="n">${number(up)} / ${number(instances)}</td>
    <td class="say"><${State} mark=${markOf("app", state)}>${state}${reason && ":"}<//> ${reason}</td>
    <td class="n w">${use ? cpus(use.cpus) : html`<span class="dim">–</span>`}</td>
    <td class="n w"><${Memory} used=${running > 0 ? use?.memBytes : undefined} limit=${running * (limitsOf(app, app.resourceLimits).memBytes ?? 0)} /></td>
    <td class="n w dim"><${Changed} at=${version} /></td>
  </tr>`;
}

/** The time of a change, in a short form for a column. @param {{ at: string }} props */
function Changed({ at }) {
  const minutes = Math.floor((now.value - millis(at)) / 60_000), which = day(at, now.value);
  const text = minutes < 1 ? "just now" : minutes < 60 ? `${minutes} min ago` : which === "Today" ? clock(at) : which;
  return html`<time dateTime=${at} title=${new Date(at).toString()}>${text}</time>`;
}

/** @typedef {{ id: string, apps: Api["AppItem"][], groups: Node[] }} Node */

/** @param {Api["AppItem"][]} apps @param {string} root @returns {Node} */
function treeOf(apps, root) {
  /** @type {Map<string, Node>} */ const nodes = new Map();
  const nodeOf = (/** @type {string} */ id) => {
    const known = nodes.get(id);
    if (known) return known;
    /** @type {Node} */ const node = { id, apps: [], groups: [] };
    nodes.set(id, node);
    if (id !== root) nodeOf(parentOf(id)).groups.push(node);
    return node;
  };
  for (const app of apps) nodeOf(parentOf(app.id)).apps.push(app);
  return nodeOf(root);
}

/** All apps below a group. @param {Node} node @returns {Api["AppItem"][]} */
const allOf = ({ apps, groups }) => [...apps, ...groups.flatMap(allOf)];

/** The rank of apps: worst state first. @param {Api["AppItem"][]} apps */
const urgency = (apps) => Math.min(3, ...apps.map((app) => MARKS.indexOf(markOf("app", app.state))));

/** Groups that the user has opened or closed. @type {{ value: Record<string, boolean> }} */
const toggled = signal({});

/** @param {{ apps: Api["AppItem"][], group: string, isFiltered: boolean }} props */
function Tree({ apps, group, isFiltered }) {
  const { table, sort } = useStableRows();
  const root = treeOf(apps, group);
  const byName = (/** @type {{ id: string }} */ a, /** @type {{ id: string }} */ b) => a.id.localeCompare(b.id);
  const sortApps = (/** @type {Api["AppItem"][]} */ some) => sort(some, ({ id }) => id, (a, b) => urgency([a]) - urgency([b]) || byName(a, b));
  const sortGroups = (/** @type {Node[]} */ some) => sort(some, ({ id }) => `${id}/`, (a, b) => urgency(allOf(a)) - urgency(allOf(b)) || byName(a, b));

  /** @param {Node} node @returns {any} */
  const rowsOf = (node) => {
    // Skip a group that only contains one other group.
    if (!node.apps.length && node.groups.length === 1) return rowsOf(node.groups[0]);
    const all = allOf(node);
    // A search opens all groups. Afterwards they are as before.
    const key = isFiltered ? `${node.id}?` : node.id;
    const isOpen = toggled.value[key] ?? (isFiltered || apps.length <= OPEN_MAX || urgency(all) < 3);
    const toggle = () => (toggled.value = { ...toggled.value, [key]: !isOpen });
    return html`<tbody key=${node.id}>
      <${GroupRow} id=${node.id} apps=${all} isOpen=${isOpen} toggle=${toggle} />
      ${isOpen && sortApps(node.apps).map((app) => html`<${AppRow} key=${app.id} app=${app} name=${app.id.slice(node.id.length + 1)} inside />`)}
    </tbody>${isOpen && sortGroups(node.groups).map(rowsOf)}`;
  };

  return html`<table class="tree" ...${table}><${Columns} />
    ${root.apps.length > 0 && html`<tbody key="">${sortApps(root.apps).map((app) => html`<${AppRow} key=${app.id} app=${app} name=${app.id.slice(app.id.lastIndexOf("/") + 1)} />`)}</tbody>`}
    ${sortGroups(root.groups).map(rowsOf)}
  </table>`;
}

/** A group with the sums of its apps. @param {{ id: string, apps: Api["AppItem"][], isOpen: boolean, toggle: () => void }} props */
function GroupRow({ id, apps, isOpen, toggle }) {
  const sum = (/** @type {(app: Api["AppItem"]) => number | undefined} */ value) => apps.reduce((total, app) => total + (value(app) ?? 0), 0);
  const instances = sum((app) => app.instances), up = sum((app) => app.up);
  const marks = apps.map((app) => marksOf(app.cells));
  const share = (/** @type {("ok" | "busy" | "warn" | "lost" | "bad")[]} */ ...some) => some.reduce((total, mark) => total + marks.reduce((n, of) => n + of[mark], 0), 0) / (instances || 1);
  const hasUse = apps.some((app) => app.use), hasMemory = apps.some((app) => app.use?.memBytes !== undefined);
  return html`<tr class="group">
    <th scope="rowgroup"><button type="button" aria-expanded=${isOpen} onClick=${toggle}><${Icon} mark=${isOpen ? "open" : "shut"} />${id}</button> <a class="dim m" href=${href("group", id)}>${count(apps.length, "app")}</a></th>
    <td class="m"><${Bar} label=${upText(up, instances)} parts=${[["well", share("ok", "busy")], ["warn", share("warn", "lost")], ["bad", share("bad")]]} /></td>
    <td class="n">${number(up)} / ${number(instances)}</td><td class="say" />
    <td class="n w">${hasUse && cpus(sum((app) => app.use?.cpus))}</td>
    <td class="n w">${hasMemory && html`<span class="amount">${bytes(sum((app) => app.use?.memBytes))}<span /></span>`}</td><td class="w" />
  </tr>`;
}

/** The number of groups shown above a long list. */
const GROUPS_MAX = 40;

/** A long list of apps, those with problems first, with links to the groups. @param {{ filter: import("../routes.js").Query<"GET", "/drover/v1/apps">, group: string, concerns: (event: Api["Event"]) => boolean }} props */
function List({ filter, group, concerns }) {
  const below = useLive(pathTo("/v2/groups/{group}", { group }), { embed: "group.groups" }, { every: 60_000, concerns: () => false });
  const groups = below.data?.groups ?? [];
  return html`
    ${groups.length > 0 && html`<${Chips} label="Groups" items=${groups.slice(0, GROUPS_MAX).map(({ id }) => [id, href("group", id), false])} />`}
    <${More} shown=${GROUPS_MAX} total=${groups.length} noun="groups" />
    <table class="tree"><${Columns} />
      <${Rows} query=${filter} items="apps" columns=${COLUMNS} concerns=${concerns} row=${(/** @type {Api["AppItem"]} */ app) => html`<${AppRow} key=${app.id} app=${app} name=${app.id} />`} />
    </table>`;
}
