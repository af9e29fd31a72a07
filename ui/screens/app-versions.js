// @ts-check
// The versions of an app, and the differences between them.

import { html } from "../lib/html.js";
import { Button, Command, Icon, Loading, mayWrite, More, ErrorMessage, Section } from "../lib/parts.js";
import { count, dayAndClock, period } from "../lib/format.js";
import { differences, fieldsOf, isDefault, valueText } from "../lib/definition.js";
import { now, useLive } from "../lib/live.js";
import { withQuery } from "../lib/router.js";
import { pathTo } from "../lib/api.js";
import { RollBack } from "./app-changes.js";

/** The number of versions that are shown at first. */
const VERSIONS_MAX = 8;

/** The fields that the API has as periods of ISO 8601. */
const PERIODS = /^(rollout\.(deadline|promote|keepData)|beforeDeploy\.timeout|notifyAfter)$/;

/** The time of a version, as precise as necessary to distinguish the version from others. @param {string} version @param {string[]} all */
export function labelOf(version, all) {
  const texts = [false, true].map((seconds) => (/** @type {string} */ of) => dayAndClock(of, now.value, seconds));
  const text = texts.find((text) => !all.some((other) => other !== version && text(other) === text(version)));
  return text ? text(version) : `${texts[1](version)}.${String(new Date(version).getMilliseconds()).padStart(3, "0")}`;
}

/** A version never changes. @param {string} id @param {string | undefined} version */
export const useVersion = (id, version) => useLive(version ? pathTo("/v2/apps/{id}/versions/{version}", { id, version }) : null, { embed: ["unit", "settling"] }, { every: 3_600_000, concerns: () => false });

/** @param {{ id: string, data: Api["AppDetail"], versions: string[], changes: Api["RecordedChange"][], chosen: string | null, isAll: boolean, open: (View: any, more?: any) => () => void }} props */
export function Versions({ id, data: { app, tasks, rollout }, versions, changes, chosen, isAll, open }) {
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
      <ol class="versions">${shown.map((of, index) => html`<li key=${of}><a href=${withQuery({ tab: "history", version: index ? of : null })} aria-current=${index === at ? "true" : undefined}>
        <${Icon} mark=${mark(of, runs(of))} />${capital(label(of))}${authorOf(of) && ` by ${authorOf(of)}`} <span class="dim">${runs(of) > 0 ? count(runs(of), "instance") : index === 0 ? "current definition" : ""}</span></a></li>`)}</ol>
      <${More} shown=${shown.length} total=${versions.length} noun="versions" to=${withQuery({ tab: "history", versions: "all" })} />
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
  const value = (/** @type {string} */ path, /** @type {any} */ of) => (of === undefined ? html`<span class="dim">not set</span>` : html`<code>${PERIODS.test(path) ? period(valueText(of)) : valueText(of)}</code>`);
  const facts = (/** @type {[string, any][]} */ some) => html`<dl class="facts">${some.map(([path, of]) => html`<dt><code>${path}</code></dt><dd>${value(path, of)}</dd>`)}</dl>`;
  return html`
    ${own.length > 0 && facts(own)}
    ${before && !changes.length && html`<p class="dim">No field: the app was restarted, or one of its secrets has a new value.</p>`}
    ${changes.length > 0 && html`<table class="diff">
      <thead><tr><th scope="col">Field</th>${titles.map((title) => html`<th scope="col">${title}</th>`)}</tr></thead>
      <tbody>${changes.map(({ path, before: old, after: fresh }) => html`<tr><th scope="row"><code>${path}</code></th><td><del>${value(path, old)}</del></td><td><ins>${value(path, fresh)}</ins></td></tr>`)}</tbody></table>`}
    ${rest.length > 0 && html`<details class="more"><summary>${before ? `${count(rest.length, "field is", "fields are")} the same` : `${count(rest.length, "more field has", "more fields have")} the default value`}</summary>${facts(rest)}</details>`}`;
}
