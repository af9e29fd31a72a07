// @ts-check
// One volume: where it is, how full it is, who uses it, and the progress of a move.

import { html, useState } from "../lib/html.js";
import { Ago, Button, Head, Loaded, mayWrite, Reasons, Section } from "../lib/parts.js";
import { moment, shell, shortTask } from "../lib/format.js";
import { problemsOf, useLive } from "../lib/live.js";
import { markOf, worst } from "../lib/marks.js";
import { href } from "../lib/router.js";
import { pathTo, request } from "../lib/api.js";
import { definitionPath } from "../lib/jobs.js";
import { EVERY, isBackedUp, isCopy, isOfVolumes, ownerLink, Progress, kindOf, progressOf, Use, stateOf } from "../lib/volumes.js";
import { LastBackup, nameOf, setOf, useBackups } from "../lib/backups.js";
import { Standby } from "../lib/standbys.js";
import { Adopt, Delete, Export, Move, Promote } from "./volume-changes.js";

/** Descriptions of states. @type {Record<string, string>} */
const STATE_TEXTS = {
  "in-use": "is in use", moving: "is being moved", importing: "is being imported", restoring: "is being restored", unreachable: "is on an unreachable node",
  awaited: "is on a node that has not connected since the restore", lost: "is on a removed node", deleting: "is being deleted", found: "waits for a decision",
};

/** @param {{ id: string }} props */
export function Volume({ id }) {
  const detail = useLive(pathTo("/drover/v1/volumes/{id}", { id }), {}, { every: EVERY, concerns: isOfVolumes });
  return html`<${Loaded} of=${detail}>${(/** @type {Data<typeof detail>} */ { volume }) => html`<${View} volume=${volume} reload=${detail.reload} />`}<//>`;
}

/** @param {Api["Volume"]} volume @returns {Api["Warning"][]} */
function reasonsOf(volume) {
  const { state, node, reference, lastError, wayOut: next } = volume;
  const subject = { kind: "node", name: node };
  return /** @type {Api["Warning"][]} */ ([
    state === "unreachable" && { state: "lost", message: `${node} is unreachable`, subject, because: "The machine, its agent or its network is down. Tasks that need the volume wait.", next },
    state === "lost" && { state: "bad", message: `${node} was removed`, because: "Tasks that need the volume wait. The removal has deleted nothing.", next },
    state === "found" && { state: "bad", message: "It may have the newest data", next,
      because: `The masters have no record of what happened to this directory on ${node}. No task starts with this volume until you choose one.` },
    lastError && { state: "warn", message: "Its last move, import or restore has not succeeded", because: lastError, next: "The volume is unchanged." },
    ...problemsOf(volume.app ? "app" : "job").filter((problem) => problem.volume === reference),
  ].filter(Boolean));
}

/** @param {{ volume: Api["Volume"], reload: () => void }} props */
function View({ volume, reload }) {
  const { id, reference, app, job, name, instance, isOrphaned, node, directory, state, sizeBytes, isSizeEnforced, tasks = [], createdAt, transfer } = volume;
  const [Asked, ask] = useState(/** @type {any} */ (null));
  const group = useLive(job && !isOrphaned ? definitionPath(job) : null, {}, { every: 60_000, concerns: () => false }).data?.group;
  const sets = useBackups(isBackedUp(volume), nameOf(volume)), set = setOf(sets, volume);
  const isAway = state === "lost" || state === "unreachable" || state === "awaited", reasons = reasonsOf(volume);
  const button = (/** @type {string} */ text, /** @type {any} */ View, /** @type {string | false} */ disabled, kind = "") =>
    html`<${Button} kind=${kind} disabled=${disabled} onClick=${() => ask({ View })}>${text}<//>`;
  const buttons = mayWrite(app ?? group) && (transfer
    ? html`<${Button} onClick=${() => request("DELETE", pathTo("/drover/v1/volumes/{id}/move", { id })).then(reload)}>Cancel ${kindOf(transfer)}<//>`
    : html`${isAway && volume.standby?.at && button("Promote standby", Promote, false)}
      ${isCopy(state) ? button("Adopt", Adopt, false) : button("Move", Move, isAway && `${node} cannot be reached`)}
      ${button("Export", Export, isAway && `${node} cannot be reached`)}
      ${button("Delete", Delete, !isAway && tasks.length > 0 && "A task uses it. Stop its app or run first", "danger")}`);
  const close = () => {
    ask(null);
    reload();
  };
  return html`
    <${Head} mark=${worst([markOf("volume", state), ...reasons.map((reason) => reason.state ?? "warn")])} title=${`${reference} ${STATE_TEXTS[stateOf(volume)] ?? `is ${stateOf(volume)}`}`}
      crumbs=${[["Volumes", href("volumes")], [reference, href("volume", id)]]} command=${`drover volumes show ${shell(reference)}`} end=${buttons}>
      ${isOrphaned && "No definition needs it at the moment. "}Its data stays until you delete the volume.<//>
    <${Reasons} warnings=${reasons} />
    ${transfer && html`<${Section} title=${{ restore: "Restore", copy: "Copy", import: "Import", move: "Move" }[kindOf(transfer)]} note=${html`for <${Ago} at=${transfer.since} plain />`}>
      <${Progress} transfer=${transfer} /><p class="more">From ${node} ${progressOf(transfer)}.</p><//>`}
    <${Section} title="Properties"><dl class="facts">
      <dt>${app ? "App" : "Job"}</dt><dd><a href=${ownerLink(volume)}>${app ?? job}</a></dd>
      <dt>Name</dt><dd><code>${name}</code></dd>
      ${app && html`<dt>Instance</dt><dd>${instance}</dd>`}
      <dt>Node</dt><dd>${state === "lost" ? node : html`<a href=${href("node", node)}>${node}</a>`}</dd>
      <dt>Used</dt><dd><${Use} volume=${volume} /> <span class="dim">${!sizeBytes ? "without a limit" : isSizeEnforced === false && "not enforced: the file system has no project quotas"}</span></dd>
      ${set && html`<dt>Last backup</dt><dd><${LastBackup} set=${set} /></dd>`}
      ${volume.standby && html`<dt>Standby</dt><dd><${Standby} standby=${volume.standby} />${volume.standby.error && html`<p class="dim">The last round has failed: ${volume.standby.error}</p>`}</dd>`}
      <dt>Tasks</dt><dd>${tasks.length ? tasks.map((task) => html`<p><a href=${href("task", task)}>${shortTask(task)}</a></p>`) : html`<span class="dim">none</span>`}</dd>
      <dt>Created</dt><dd>${moment(createdAt)}</dd>
      ${volume.writtenAt && html`<dt>Last written</dt><dd>${moment(volume.writtenAt)}</dd>`}
      ${volume.version && html`<dt>Data of version</dt><dd><time dateTime=${volume.version} title=${volume.version}>${moment(volume.version)}</time></dd>`}
      <dt>Directory</dt><dd><code>volumes/${directory}</code> <span class="dim">in the node's data directory</span></dd>
    </dl><//>
    ${Asked && html`<${Asked.View} volume=${volume} close=${close} />`}`;
}
