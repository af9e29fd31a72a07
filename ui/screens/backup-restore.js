// @ts-check
// The dialog that restores a backup. A dry run finds the backup and the node, and the request then names exactly these.

import { html, useEffect, useState } from "../lib/html.js";
import { Ago, ConfirmDialog, ErrorMessage, State } from "../lib/parts.js";
import { bytes, clock, date, shell } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { go, href } from "../lib/router.js";
import { request } from "../lib/api.js";

/** A dry run asks the destination, so it waits for this pause in typing, in milliseconds. */
const PAUSE = 400;

/** @param {string} at */
const exactly = (at) => `${date(at, true)} ${clock(at, true)}`;

/** @param {{ set: Api["BackupSet"], at?: string, close: () => void }} props  at: the backup that is chosen at first; default: the newest */
export function Restore({ set: { name, app, job, node: home, isNodeLost, generations }, at: first = "", close }) {
  const [chosen, choose] = useState({ at: first, node: "", into: "" });
  const [preview, setPreview] = useState(/** @type {{ of: object, planned?: Api["BackupOperation"], problem?: any } | null} */ (null));
  const nodes = useLive("/drover/v1/nodes", { state: "up", order: "name", limit: 1000 }, { concerns: ({ type }) => type === "node-changed" }).data?.nodes ?? [];
  const into = chosen.into.trim() || undefined;
  useEffect(() => {
    let isWanted = true;
    const timer = setTimeout(() => request("POST", "/drover/v1/backups/restore", { body: { name, into, at: chosen.at || undefined, node: chosen.node || undefined, dryRun: true } })
      .then(({ operations }) => ({ planned: operations[0] }), (problem) => ({ problem })).then((result) => isWanted && setPreview({ of: chosen, ...result })), into ? PAUSE : 0);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [chosen]);
  const { planned, problem } = preview?.of === chosen ? preview : { planned: undefined, problem: undefined };
  const backup = planned?.backup, node = planned?.node;
  const answer = async (/** @type {boolean} */ isYes) => {
    if (!isYes || !planned || !backup) return close();
    // The user gets what the dialog says, even if there is a newer backup or a better node by now. A lost node can have the same name.
    await request("POST", "/drover/v1/backups/restore", { body: { name, into, at: backup.at, node: chosen.node || (nodes.find((one) => one.name === node)?.id ?? node) } });
    close();
    if (planned.name !== name) go(href("backups", planned.name));
  };
  const control = (/** @type {keyof typeof chosen} */ member) => ({ id: member, value: chosen[member], onInput: (/** @type {any} */ event) => choose({ ...chosen, [member]: event.target.value }) });
  const options = Object.entries({ into, at: backup?.at, node }).map(([option, value]) => (value ? ` --${option} ${shell(value)}` : "")).join("");
  return html`<${ConfirmDialog} title=${`Restore ${name}?`} confirm="Stop and restore" danger disabled=${!backup && (problem ? "It cannot be restored this way" : "Searching for the backup")}
    command=${backup && `drover backups restore ${shell(name)}${options}`} onAnswer=${answer}>
    <div class="field"><label for="at">Backup</label><select ...${control("at")}>
      <option value="">the newest</option>${generations.map(({ at }) => html`<option key=${at} value=${at}>${exactly(at)}</option>`)}</select></div>
    <div class="field"><label for="node">Node</label><select ...${control("node")}>
      <option value="">that of the volumes, or the best one</option>${nodes.map((one) => html`<option key=${one.id} value=${one.id}>${one.name}</option>`)}</select></div>
    <div class="field"><label for="into">Into</label><input type="text" autocomplete="off" spellcheck=${false} placeholder=${app ?? job} aria-describedby="into-note" ...${control("into")} />
      <p id="into-note">another app or job, for a copy</p></div>
    ${problem ? html`<${ErrorMessage} problem=${problem} />` : html`<p role="status">${planned && backup
      ? html`The backup of <b>${exactly(backup.at)}</b> (${bytes(backup.bytes)}) goes to <b>${node ?? "the best node"}</b>, and replaces the volumes of <b>${planned.name}</b>. Its tasks are stopped and started again when the data is complete.`
      : "Searching for the backup."}</p>`}
    ${planned?.message && html`<p><${State} mark="warn">${planned.message}<//></p>`}
    ${isNodeLost && !into && html`<p><${State} mark="warn">Make sure that ${home ?? "its former node"} is off.<//> If it is only cut off, the old instance still runs there.</p>`}
    <p class="dim">${backup && html`The backup is <${Ago} at=${backup.at} plain /> old. `}The present data stays as a superseded copy, which you can adopt again. If the restore fails, the tasks keep the present data.</p>
  <//>`;
}
