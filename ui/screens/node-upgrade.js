// @ts-check
// The upgrade of nodes: the one in progress or the last one, and the dialog that starts one.

import { html, useEffect, useState } from "../lib/html.js";
import { Ago, Button, ConfirmDialog, More, Section, State } from "../lib/parts.js";
import { count, list } from "../lib/format.js";
import { markOf } from "../lib/marks.js";
import { myRole, useLive } from "../lib/live.js";
import { href } from "../lib/router.js";
import { request } from "../lib/api.js";

/** The number of rows. */
const ROWS_MAX = 50;

/** The number of nodes that the dialog names. */
const NAMES_MAX = 10;

/** Which nodes reboot: the value for the master, and the text. */
const REBOOTS = [["needed", "if needed"], ["always", "always"], ["never", "never"]];

/** A section, for administrators. It is omitted if there has been no upgrade. */
export function Upgrade() {
  const answer = useLive(myRole() === "admin" ? "/drover/v1/upgrade" : null, {}, { every: 5000, concerns: ({ type }) => type === "upgrade-changed" || type === "cordon-changed" });
  const upgrade = answer.data?.upgrade;
  if (!upgrade) return null;
  const { state, nodes, changedAt } = upgrade;
  const cancel = () => request("POST", "/drover/v1/upgrade/cancel", { body: {} }).then(answer.reload);
  const done = nodes.filter(({ step }) => step === "done");
  const note = html`<${State} mark=${markOf("upgrade", state)}>${state}<//> ${done.length} of ${count(nodes.length, "node")} done, <${Ago} at=${changedAt} />`;
  const shown = state === "succeeded" ? done.filter(({ needsReboot }) => needsReboot) : [...nodes.filter(({ step }) => step !== "done"), ...done];
  return html`<${Section} id="upgrade" title="Upgrade" note=${note} command="drover nodes upgrade --status"
    end=${state === "running" && html`<${Button} onClick=${cancel}>Cancel<span class="vh"> the upgrade</span><//>`}>
    ${shown.length > 0 && html`<table>
      <thead><tr><th scope="col">Node</th><th scope="col">Step</th><th scope="col" class="m">Since</th></tr></thead>
      <tbody>${shown.slice(0, ROWS_MAX).map((node) => html`<tr key=${node.id}>
        <th scope="row"><a href=${href("node", node.name)}>${node.name}</a></th>
        <td class="wrap"><${State} mark=${markOf("upgrade", node.step)}>${node.step}<//> <span class="dim">${details(node)}</span>
          ${node.log && html`<pre tabindex="0">${node.log.join("\n")}</pre>`}</td>
        <td class="m"><${Ago} at=${node.since} /></td></tr>`)}</tbody></table>`}
    <${More} shown=${ROWS_MAX} total=${shown.length} noun="nodes" /><//>`;
}

/** @param {Api["UpgradedNode"]} node */
function details({ reason, drained, waitsFor, rebooted, needsReboot, step }) {
  if (reason) return `${reason}${drained ? ". It stays drained until its next upgrade, or until you resume it." : ""}`;
  return waitsFor ? `waits for ${waitsFor}` : rebooted ? "rebooted" : needsReboot && step === "done" ? "needs a reboot" : "";
}

/** The button that opens the dialog. */
export function StartUpgrade() {
  const [isOpen, setOpen] = useState(false);
  return html`<${Button} onClick=${() => setOpen(true)}>Upgrade<span class="vh"> all nodes</span><//>${isOpen && html`<${Dialog} close=${() => setOpen(false)} />`}`;
}

/** @param {{ close: () => void }} props */
function Dialog({ close }) {
  const [reboot, setReboot] = useState("needed");
  const [preview, setPreview] = useState(/** @type {Api["UpgradeStatus"] | null} */ (null));
  const [problems, setProblems] = useState(/** @type {string[]} */ ([]));
  useEffect(() => {
    const reasons = (/** @type {any} */ { faults, message }) => faults?.length ? faults.map((/** @type {any} */ error) => `${error.path.replace("/nodes/", "")}: ${error.message}`) : [message];
    request("POST", "/drover/v1/upgrade", { body: { dryRun: true } }).then(setPreview, (problem) => setProblems(reasons(problem)));
  }, []);
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("POST", "/drover/v1/upgrade", { body: { reboot } });
    close();
  };
  const names = (preview?.upgrade?.nodes ?? []).map(({ name }) => name);
  return html`<${ConfirmDialog} title="Upgrade all nodes?" confirm="Upgrade" danger disabled=${!preview && "All nodes must be ready for an upgrade."} command=${`drover nodes upgrade --reboot ${reboot}`} onAnswer=${answer}>
    <p>One node at a time is drained, runs the command in its configuration, and is resumed. The upgrade stops at the first failure.</p>
    ${names.length > 0 && html`<p>In this order: ${list([...names.slice(0, NAMES_MAX), ...(names.length > NAMES_MAX ? [`${names.length - NAMES_MAX} more`] : [])])}.</p>`}
    <ul>${problems.slice(0, NAMES_MAX).map((text) => html`<li><${State} mark="bad">${text}<//></li>`)}
      ${preview?.warnings?.map((text) => html`<li>${text}.</li>`)}</ul>
    <${More} shown=${NAMES_MAX} total=${problems.length} noun="problems" />
    <fieldset class="tabs"><legend>Reboot</legend>${REBOOTS.map(([value, text]) => html`
      <label><input type="radio" name="reboot" checked=${reboot === value} onChange=${() => setReboot(value)} /> ${text}</label>`)}</fieldset>
  <//>`;
}
