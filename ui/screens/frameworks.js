// @ts-check
// Frameworks: problems, their shares of the cluster, roles, and the outstanding offers.

import { html } from "../lib/html.js";
import { Command, Empty, Head, Loaded, More, Reasons, Section, State } from "../lib/parts.js";
import { count, number } from "../lib/format.js";
import { isOfFrameworks, matching, namesOf, Offers, reasonsOf, Share, shareOf, taskCount } from "../lib/frameworks.js";
import { Search, States, useStableRows } from "../lib/lists.js";
import { status, useLive } from "../lib/live.js";
import { Until } from "../lib/jobs.js";
import { worst } from "../lib/marks.js";
import { href, withQuery } from "../lib/router.js";
import Framework from "./framework.js";
import { Roles } from "./roles.js";

/** The cluster version that frameworks need. */
const VERSION = 7;

/** The number of problems above the table, and of rows in a table. */
const REASONS_MAX = 10, ROWS_MAX = 100;

/** @param {{ path: string[], query: URLSearchParams }} props */
export default function Frameworks({ path, query }) {
  if (path.length) return html`<${Framework} key=${path[0]} id=${path[0]} />`;
  return html`<${All} query=${query} />`;
}

/** @param {{ query: URLSearchParams }} props */
function All({ query }) {
  const answer = useLive("/drover/v1/frameworks", {}, { every: 5000, concerns: isOfFrameworks });
  return html`<${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ data) => {
    if (!data.frameworks.length) return html`<${NoFrameworks} /><${Roles} />`;
    const names = namesOf(data.frameworks);
    const frameworks = data.frameworks.map((framework) => {
      const name = names.get(framework.id) ?? framework.id;
      return { ...framework, shownName: name, warning: reasonsOf(framework, name).find(({ state }) => state === "warn") };
    });
    const warnings = frameworks.flatMap(({ warning }) => warning ?? []);
    return html`
      <${Headline} frameworks=${frameworks} warnings=${warnings} />
      <${Reasons} warnings=${warnings.slice(0, REASONS_MAX)} />
      <${More} shown=${REASONS_MAX} total=${warnings.length} noun="frameworks with problems" />
      <${Table} frameworks=${frameworks} query=${query} />
      <${Roles} />
      <div class="cols"><${Offers} names=${names} /></div>`;
  }}<//>`;
}

/** The screen without any frameworks: how to register the first one. */
const NoFrameworks = () => html`
  <${Head} mark="off" title="No frameworks are registered" command="drover frameworks list">A framework is a program that launches tasks itself, with the resources that the leader offers to it.<//>
  <${Empty} title="Register a framework"><p class="dim">It must use version 1 of Mesos' scheduler API.</p>
    <ol>${status.value && status.value.version < VERSION && html`<li>raise the version of the cluster <${Command} command="drover cluster raise-version" /></li>`}
      <li>create a token for it <${Command} command="drover access create my-framework --role deployer --path /my-framework --resource-role '*'" /></li>
      <li>start it with this token as its secret, and with the address of any master as its Mesos master, such as <code>${location.host}</code></li></ol>
    <p class="dim">docs/reference/frameworks.md has an example and lists what is not supported.</p><//>`;

/** @param {{ frameworks: Api["Framework"][], warnings: Api["Warning"][] }} props */
function Headline({ frameworks, warnings }) {
  const total = frameworks.length, sum = (/** @type {(framework: Api["Framework"]) => number} */ of) => frameworks.reduce((all, framework) => all + of(framework), 0);
  const title = warnings.length > 2 ? `${number(warnings.length)} of ${count(total, "framework")} need attention`
    : warnings.length ? warnings.map(({ message }) => message).join(", ")
    : total === 1 ? "The only framework is connected" : `All ${number(total)} frameworks are connected`;
  return html`<${Head} mark=${worst(warnings.map(({ state = "warn" }) => state))} title=${title} command="drover frameworks list">
    ${count(sum(taskCount), "task")}, ${count(sum(({ offers }) => offers), "outstanding offer")}.<//>`;
}

/** @typedef {Api["Framework"] & { shownName: string, warning?: Api["Warning"] }} Shown */

/** @param {{ frameworks: Shown[], query: URLSearchParams }} props */
function Table({ frameworks, query }) {
  const { table, sort } = useStableRows();
  const chosen = query.getAll("state");
  /** @type {Record<string, number>} */ const states = {};
  for (const { state } of frameworks) states[state] = (states[state] ?? 0) + 1;
  const found = matching(frameworks, query.get("search") ?? "").filter(({ state }) => !chosen.length || chosen.includes(state));
  const rows = sort(found, ({ id }) => id, (a, b) => Number(!a.warning) - Number(!b.warning) || shareOf(a.used).share - shareOf(b.used).share);
  return html`<${Section} title="All frameworks" between=${html`<${States} kind="framework" states=${states} total=${frameworks.length} /><${Search} label="Find frameworks" />`}>
    <table class="long" ...${table}>
      <thead><tr><th scope="col" class="name">Framework</th><th scope="col" class="state">State</th><th scope="col" class="m">Roles</th><th scope="col" class="n amounts m">Share</th>
        <th scope="col" class="n few m">Tasks</th><th scope="col" class="n few w">Offers</th><th scope="col" class="n few w">Updates</th></tr></thead>
      <tbody>${rows.slice(0, ROWS_MAX).map(row)}
        ${!rows.length && html`<tr><td colspan="7">No framework matches. <a href=${withQuery({ search: null, state: null })}>Show all</a></td></tr>`}</tbody>
    </table>
    <${More} shown=${ROWS_MAX} total=${rows.length} noun="frameworks" />
    <p class="more dim">Share: of CPUs, memory, disk, GPUs or a custom resource, whichever is largest. Updates: the status updates of tasks that the framework has not acknowledged.</p>
  <//>`;
}

/** @param {Shown} framework */
function row(framework) {
  const { id, shownName, state, warning, removeAt, roles, used, offers, unacknowledged } = framework;
  const why = removeAt ? html`removed <${Until} at=${removeAt} />` : warning?.because;
  return html`<tr key=${id}>
    <th scope="row" title=${id}><a href=${href("framework", id)}>${shownName}</a></th><td><${State} mark=${warning ? "warn" : "ok"}>${state}<//>${why && html` <span class="dim">${why}</span>`}</td>
    <td class="m">${roles.join(", ")}</td><td class="n m"><${Share} used=${used} /></td>
    <td class="n m">${number(taskCount(framework))}</td><td class="n w">${number(offers)}</td><td class="n w">${number(unacknowledged)}</td>
  </tr>`;
}
