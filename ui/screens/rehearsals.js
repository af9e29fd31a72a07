// @ts-check
// Rehearsals and their reports. The client performs them.

import { html } from "../lib/html.js";
import { Ago, Button, Command, Empty, Head, Loaded, Section, State, mayWrite } from "../lib/parts.js";
import { count, moment, span } from "../lib/format.js";
import { pathTo, request } from "../lib/api.js";
import { href } from "../lib/router.js";
import { useLive } from "../lib/live.js";

/** The number of apps that a row names. */
const APPS_MAX = 3;

/** The steps of rehearsals are not events, so the data is requested this often. */
const OFTEN = { every: 3000, concerns: () => false };

/** The list, or one rehearsal: `/ui/rehearsals`, `/ui/rehearsals/ID`. @param {{ path: string[] }} props */
export default function Rehearsals({ path: [id] }) {
  const answer = useLive("/drover/v1/rehearsals", {}, OFTEN);
  return html`<${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ { rehearsals }) => {
    if (!id) return html`<${List} rehearsals=${rehearsals} />`;
    const one = rehearsals.find((other) => other.id === id);
    return one ? html`<${Rehearsal} of=${one} reload=${answer.reload} />`
      : html`<${Head} mark="off" title=${`There is no rehearsal ${id}`} crumbs=${[["Rehearsals", href("rehearsals")]]}>The masters only keep the last reports.<//>`;
  }}<//>`;
}

/** @param {{ rehearsals: Api["Rehearsal"][] }} props */
const List = ({ rehearsals }) => html`
  <${Head} mark=${rehearsals.length ? resultOf(rehearsals[0]).mark : "off"} title=${rehearsals.length ? count(rehearsals.length, "rehearsal") : "No rehearsals"} command="drover rehearsals list">
    A rehearsal tries a change on a sealed copy of the running apps and their data.<//>
  <${Section} title="The last rehearsals">${rehearsals.length ? html`<table class="mid">
    <thead><tr><th scope="col">Rehearsal</th><th scope="col">Result</th><th scope="col" class="m">Started</th><th scope="col" class="w">Apps</th><th scope="col" class="w">Copies</th></tr></thead>
    <tbody>${rehearsals.map((one) => html`<tr key=${one.id}>
      <th scope="row"><a href=${href("rehearsals", one.id)}>${one.id}</a></th><td><${State} mark=${resultOf(one).mark}>${resultOf(one).word}<//></td><td class="m"><${Ago} at=${one.startedAt} /></td>
      <td class="w wrap">${one.originals.slice(0, APPS_MAX).join(", ")}${one.originals.length > APPS_MAX && ` and ${one.originals.length - APPS_MAX} more`}</td><td class="w">${one.state}</td></tr>`)}</tbody></table>`
    : html`<${Empty} title="Nothing has been rehearsed"><${Command} command="drover rehearse -f shop.toml" /><//>`}<//>`;

/** @param {{ of: Api["Rehearsal"], reload: () => void }} props */
function Rehearsal({ of, reload }) {
  const { id, group, originals, allow = [], startedAt, until, why, report } = of, { mark, word } = resultOf(of), test = report?.test;
  const end = async () => {
    await request("POST", pathTo("/drover/v1/rehearsals/{id}", { id }), { body: { action: "end" } });
    reload();
  };
  return html`
    <${Head} mark=${mark} crumbs=${[["Rehearsals", href("rehearsals")], [id, href("rehearsals", id)]]} title=${`Rehearsal ${id}: ${word}`} command=${`drover rehearsals show ${id}`}
      end=${until && html`<${Button} allowed=${originals.every(mayWrite)} failed="It was not ended" onClick=${end}>Remove the copies<//>`}>
      ${until ? html`Its copies are in <a href=${href("group", group)}>${group}</a>${report && ` until ${moment(until)}`}.` : `It has ended: ${why}.`}<//>
    ${report?.failure && html`<${Section} title="Failure">${report.failure.map((line) => html`<p class="wrap">${line}</p>`)}
      ${report.log && html`<pre tabindex="0">${report.log.join("\n")}</pre>`}<//>`}
    ${report && html`<${Section} title="Apps"><table class="mid">
      <thead><tr><th scope="col">App</th><th scope="col" class="w">Old start</th><th scope="col">Migration</th><th scope="col" class="m">New start</th><th scope="col">Old version on the migrated data</th></tr></thead>
      <tbody>${report.apps?.map((app) => html`<tr key=${app.id}><th scope="row" class="wrap">${app.id}</th>
        <td class="w">${time(app.startMs)}</td><td>${time(app.migrationMs)}</td><td class="m">${time(app.newStartMs)}</td><td><${OldVersion} of=${app} /></td></tr>`)}</tbody></table><//>`}
    ${test && html`<${Section} title="Test">
      <p class="wrap"><code>${test.command}</code> in ${test.app} ${test.exitCode === undefined ? "did not exit" : `exited with ${test.exitCode}`} after ${span(test.elapsedMs)}.</p>
      ${test.output && html`<pre tabindex="0">${test.output}</pre>`}<//>`}
    <${Section} title="About"><dl class="facts">
      <dt>Started</dt><dd>${moment(startedAt)}</dd>
      <dt>Allowed</dt><dd>${allow.join(", ") || "nothing outside its copies"}</dd>
      ${report ? html`<dt>Refused</dt><dd><${Refused} apps=${report.apps ?? []} /></dd>
        <dt>Data copied after</dt><dd>${time(report.copyMs)}</dd><dt>Copy up after</dt><dd>${time(report.upMs)}</dd><dt>Duration</dt><dd>${span(report.elapsedMs)}</dd>`
        : html`<dt>Apps</dt><dd>${originals.join(", ")}</dd>`}
    </dl><//>`;
}

/** @param {{ of: Api["RehearsedApp"] }} props */
const OldVersion = ({ of: { oldVersionPassed, migrationMs } }) => (oldVersionPassed === undefined
  ? html`<span class="dim">${migrationMs === undefined ? "–" : "not checked"}</span>`
  : html`<${State} mark=${oldVersionPassed ? "ok" : "bad"}>${oldVersionPassed ? "passed its checks" : "failed its checks"}<//>`);

/** @param {{ apps: Api["RehearsedApp"][] }} props */
function Refused({ apps }) {
  const lines = apps.flatMap(({ id, refused = [] }) => refused.map((one) => `${id}: ${one.target} (${count(one.count, "time")})`));
  return lines.length ? lines.map((line) => html`<p>${line}</p>`) : "nothing";
}

/** @param {number | undefined} ms */
const time = (ms) => (ms === undefined ? "–" : span(ms));

/** @param {Api["Rehearsal"]} rehearsal */
function resultOf({ report, until }) {
  if (!report) return until ? { mark: "busy", word: "in progress" } : { mark: "off", word: "aborted" };
  if (!report.passed) return { mark: "bad", word: "failed" };
  return { mark: report.apps?.some((app) => app.oldVersionPassed === false) ? "warn" : "ok", word: "passed" };
}
