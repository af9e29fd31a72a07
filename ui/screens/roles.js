// @ts-check
// The roles on the screen of frameworks: a tree with the weight of each role, its share of the cluster, and what it uses of its quota.

import { html } from "../lib/html.js";
import { Loaded, More, Section, State } from "../lib/parts.js";
import { bytes, cpus, list, number, percent } from "../lib/format.js";
import { isOfFrameworks } from "../lib/frameworks.js";
import { useStableRows } from "../lib/lists.js";
import { useLive } from "../lib/live.js";

/** The number of rows in the table, and the number of levels with an indent of their own. */
const ROWS_MAX = 100, LEVELS_MAX = 3;

/** Resources: the name in `shareOf`, the key of their amount, their name for users, and an amount as text. @type {[string, import("../lib/frameworks.js").Scalar, string, (n: number) => string][]} */
const RESOURCES = [
  ["cpus", "cpus", "CPUs", (n) => `${cpus(n)} ${n === 1 ? "CPU" : "CPUs"}`], ["mem", "memBytes", "memory", (n) => `${bytes(n)} of memory`],
  ["disk", "diskBytes", "disk", (n) => `${bytes(n)} of disk`], ["gpus", "gpus", "GPUs", (n) => `${number(n)} ${n === 1 ? "GPU" : "GPUs"}`],
];

/** `4 CPUs and 8 GiB of memory`. A limit may be zero. @param {any} amounts @param {boolean} [isLimit] */
const textOf = (amounts, isLimit) => list([
  ...RESOURCES.filter(([, key]) => amounts?.[key] > 0 || (isLimit && amounts?.[key] === 0)).map(([, key, , text]) => text(amounts[key])),
  ...Object.entries(amounts?.custom ?? {}).map(([name, amount]) => `${amount} ${name}`),
]);

/** Whether a role has reached the limit of a resource. It gets no more of it. @param {Api["Role"]} role */
const isAtLimit = ({ consumed, limit }) => RESOURCES.some(([, key]) => limit?.[key] && Number(consumed?.[key]) >= limit[key])
  || Object.entries(limit?.custom ?? {}).some(([name, most]) => Number(consumed?.custom?.[name]) >= most);

/** The roles in the order of the table: subroles follow their parent. @param {Api["Role"][]} roles @param {(siblings: Api["Role"][]) => Api["Role"][]} sort */
function treeOf(roles, sort) {
  /** @type {Map<string | undefined, Api["Role"][]>} */ const below = new Map();
  for (const role of roles) below.set(role.parent, [...(below.get(role.parent) ?? []), role]);
  /** @type {(parent: string | undefined, level: number) => { role: Api["Role"], level: number }[]} */
  const rows = (parent, level) => sort(below.get(parent) ?? []).flatMap((role) => [{ role, level }, ...rows(role.name, level + 1)]);
  return rows(undefined, 0);
}

export function Roles() {
  const answer = useLive("/drover/v1/roles", {}, { concerns: isOfFrameworks });
  const { table, sort } = useStableRows();
  const byWeight = (/** @type {Api["Role"]} */ { share, weight }) => share / Math.max(weight, 0.001);
  const sorted = (/** @type {Api["Role"][]} */ some) => sort(some, ({ name }) => name, (a, b) => byWeight(a) - byWeight(b) || a.name.localeCompare(b.name));
  const key = html`<ul class="key"><li><svg aria-hidden="true" class="bar"><rect class="used" width="100%" height="100%" /></svg>largest share of a resource</li>
    <li><svg aria-hidden="true" class="bar"><line class="mark" x1="50%" x2="50%" y2="100%" /></svg>guarantee and limit</li></ul>`;
  return html`<${Section} id="roles" title="Roles" note="free resources go to the smallest share, relative to the weight" between=${key} command="drover roles">
    <${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ { roles, total }) => {
      const rows = treeOf(roles, sorted);
      return html`<table class="long roles" ...${table}>
        <thead><tr><th scope="col" class="name">Role</th><th scope="col" class="n few">Weight</th><th scope="col" class="n amounts">Share</th><th scope="col" class="m">Uses</th>
          <th scope="col" class="w">Guaranteed</th><th scope="col" class="m">At most</th><th scope="col" class="n few w">Tasks</th></tr></thead>
        <tbody>${rows.slice(0, ROWS_MAX).map(({ role, level }) => html`<${Row} key=${role.name} role=${role} level=${level} total=${total} />`)}</tbody></table>
        <${More} shown=${ROWS_MAX} total=${rows.length} noun="roles" />`;
    }}<//>
  <//>`;
}

/** @param {{ role: Api["Role"], level: number, total: Api["Resources"] }} props */
function Row({ role, level, total }) {
  const { name, parent, weight, weightConfigured, used, guarantee, limit, tasks } = role;
  const least = textOf(guarantee), most = textOf(limit, true), uses = textOf(used);
  return html`<tr class=${level > 0 ? `in${Math.min(level, LEVELS_MAX)}` : undefined}>
    <th scope="row" title=${name}>${parent && html`<span class="vh">${parent}/</span>`}${parent ? name.slice(parent.length + 1) : name}</th>
    <td class="n" title=${weightConfigured ? "set in the configuration of the masters" : undefined}>${weight}</td><td class="n"><${Share} role=${role} total=${total} /></td>
    <td class="m" title=${uses}>${uses || html`<span class="dim">–</span>`}</td><td class="w" title=${least}>${least || html`<span class="dim">–</span>`}</td>
    <td class="m" title=${most}>${isAtLimit(role) ? html`<${State} mark="warn">${most}<span class="vh">, reached</span><//>` : most || html`<span class="dim">–</span>`}</td>
    <td class="n w">${number(tasks)}</td></tr>`;
}

/** The largest share of a role, with marks at its guarantee and limit of the same resource. @param {{ role: Api["Role"], total: Api["Resources"] }} props */
function Share({ role, total }) {
  const { share, shareOf, guarantee, limit } = role;
  const [, key, of] = RESOURCES.find(([name]) => name === (shareOf ?? "cpus")) ?? [shareOf, undefined, shareOf];
  const marks = key ? [guarantee, limit].map((amounts) => Number(amounts?.[key]) / Number(total[key])).filter((mark) => mark > 0 && mark <= 1) : [];
  const text = `${percent(share)} of all ${of}`;
  return html`<span class="amount" title=${text}>${percent(share)}<svg class="bar" role="img" aria-label=${text}>
    <rect class="used" x="0%" width=${`${100 * Math.min(1, share)}%`} height="100%" />
    ${marks.map((at) => html`<line class="mark" x1=${`${100 * at}%`} x2=${`${100 * at}%`} y2="100%" />`)}</svg></span>`;
}
