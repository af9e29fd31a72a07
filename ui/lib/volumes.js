// @ts-check
// Functions and components about volumes that several screens use.

import { html } from "./html.js";
import { Allocated, More, Section, State } from "./parts.js";
import { bytes, bytesOf, count, list, moment, percent } from "./format.js";
import { LastBackup, setOf, useBackups } from "./backups.js";
import { useLive } from "./live.js";
import { markOf } from "./marks.js";
import { href } from "./router.js";

/** From this share of its size, a volume counts as nearly full. */
export const NEARLY_FULL = 0.9;

/** The number of volumes on the screen of an app, a job or a node. */
const LISTED = 20;

/** Nodes report usage and progress without an event, so they are requested at this interval, in milliseconds. */
export const EVERY = 2000;

/** @param {Api["Event"]} event */
export const isOfVolumes = ({ type }) => ["volume-changed", "task-changed", "node-changed", "app-changed", "app-removed"].includes(type);

/** The address of the app or job that owns a volume. @param {Api["Volume"]} volume */
export const ownerLink = ({ app, job }) => (app ? href("app", app) : href("job", job));

/** Whether no task gets it unless it is adopted. @param {Api["Volume"]["state"]} state */
export const isCopy = (state) => state === "found" || state === "superseded";

/** The used share of its size; 0 without a size. @param {Api["Volume"]} volume */
export const shareOf = ({ usedBytes = 0, sizeBytes }) => (sizeBytes ? usedBytes / sizeBytes : 0);

/** The steps of a move or an import. @type {Record<string, string>} */
const STEPS = { copying: "copying while its tasks run", stopping: "stopping its tasks", finishing: "copying the rest", receiving: "receiving the archive" };

/** The steps of a restore that have other words. @type {Record<string, string>} */
const RESTORE_STEPS = { receiving: "reading the backup", finishing: "switching" };

/** What users call a transfer. @param {Api["VolumeTransfer"]} transfer */
export const kindOf = ({ source, step }) => (source === "backup" ? "restore" : source === "keep" ? "copy" : step === "receiving" ? "import" : "move");

/** `to n2: copying the rest, 1 of 2 GiB`. @param {Api["VolumeTransfer"]} transfer */
export function progressOf({ to, source, step, bytes: done = 0, totalBytes }) {
  const amount = step === "stopping" ? "" : totalBytes ? `, ${bytesOf(done, totalBytes)}` : done ? `, ${bytes(done)}` : "";
  return `${source === "keep" ? "for a new version" : `to ${to}`}: ${(source === "backup" && RESTORE_STEPS[step]) || (STEPS[step] ?? step)}${amount}`;
}

/** Its state in words. The API's `unused` only means that no task mounts it now. @param {Api["Volume"]} volume */
export const stateOf = ({ state, job, isOrphaned, transfer }) =>
  (transfer?.source === "backup" ? "restoring" : state !== "unused" ? state : isOrphaned ? "orphaned" : `kept for the next ${job ? "run" : "start"}`);

/** What its state does not say. @param {Api["Volume"]} volume */
export function noteOf(volume) {
  const { transfer, state, lastError, isOrphaned, keptUntil } = volume;
  if (transfer) return progressOf(transfer);
  if (state === "deleting") return "its node still has to remove this copy";
  if (keptUntil) return `kept for a rollback until ${moment(keptUntil)}`;
  if (isCopy(state)) return state === "found" ? "it may have the newest data" : "kept until you delete it";
  return lastError ?? (shareOf(volume) >= NEARLY_FULL ? `${percent(shareOf(volume))} full` : isOrphaned ? "no definition needs it" : "");
}

/** The usage of a volume and its size, with a small bar. @param {{ volume: Api["Volume"] }} props */
export function Use({ volume }) {
  const { usedBytes, sizeBytes } = volume, share = shareOf(volume);
  if (usedBytes === undefined || !sizeBytes) return html`<span class=${usedBytes === undefined ? "dim" : undefined}>${bytes(usedBytes)}${sizeBytes ? ` of ${bytes(sizeBytes)}` : ""}</span>`;
  return html`<span class="amount">${bytesOf(usedBytes, sizeBytes)}<svg class="bar" role="img" aria-label=${`${percent(share)} of its size`}>
    <rect class=${share >= NEARLY_FULL ? "warn" : "used"} width=${`${100 * Math.min(1, share)}%`} height="100%" /></svg></span>`;
}

/** @param {{ transfer: Api["VolumeTransfer"] }} props */
export const Progress = ({ transfer }) => html`<${Allocated} total=${transfer.totalBytes ?? 0} taken=${0} used=${transfer.totalBytes ? transfer.bytes : 0} label=${progressOf(transfer)} />`;

/** Whether the backups of its instance are of this directory. @param {Api["Volume"]} volume */
export const isBackedUp = ({ state, isOrphaned }) => !isCopy(state) && state !== "deleting" && !isOrphaned;

/** A row of a table of volumes: name, state, node, last backup and usage. @param {Api["Volume"] & { hasLeft?: boolean }} volume @param {Api["BackupSet"][]} [sets] */
export function volumeRow(volume, sets) {
  const { id, directory, reference, state, node, hasLeft } = volume, note = !hasLeft && noteOf(volume);
  return html`<tr key=${directory}>
    <th scope="row" title=${reference}>${state === "deleting" ? reference : html`<a href=${href("volume", id)}>${reference}</a>`}</th>
    <td><${State} mark=${hasLeft ? "off" : markOf("volume", state)}>${hasLeft ? "changed or deleted" : stateOf(volume)}<//>${note && html` <span class="dim" title=${note}>${note}</span>`}</td>
    <td class="m"><a href=${href("node", node)}>${node}</a></td>
    <td class="w"><${LastBackup} set=${isBackedUp(volume) && setOf(sets, volume)} /></td>
    <td class="n w"><${Use} volume=${volume} /></td>
  </tr>`;
}

/** The volumes of an app, a job or a node, if it has any. @param {{ of: { app?: string, job?: string, node?: string } }} props */
export function VolumesOf({ of }) {
  const { volumes, matched = 0 } = useLive("/drover/v1/volumes", { ...of, copies: true, limit: LISTED }, { every: 5000, concerns: isOfVolumes }).data ?? {};
  const sets = useBackups(Boolean(volumes?.length), of.app ?? of.job);
  return Boolean(volumes?.length) && html`<${Section} id="volumes" title="Volumes" command="drover volumes list"><table class="long">
    <thead><tr><th scope="col" class="name">Volume</th><th scope="col">State</th><th scope="col" class="few m">Node</th>
      <th scope="col" class="amounts w">Last backup</th><th scope="col" class="n amounts w">Used</th></tr></thead>
    <tbody>${volumes?.map((volume) => volumeRow(volume, sets))}</tbody></table>
    <${More} shown=${LISTED} total=${matched} noun="volumes" to=${href("volumes", "", of)} /><//>`;
}

/** For a dialog about a node: a warning with its volumes, if it has any. @param {{ node: string, children?: any }} props  children: what happens to them */
export function VolumesOn({ node, children }) {
  const state = ["in-use", "unused", "moving", "importing", "unreachable", "awaited", "found"];
  const { volumes = [], matched = 0 } = useLive("/drover/v1/volumes", { node, state, copies: true, limit: 5 }, { concerns: isOfVolumes }).data ?? {};
  const names = [...volumes.map(({ reference }) => reference), ...(matched > volumes.length ? [`${matched - volumes.length} more`] : [])];
  return matched > 0 && html`<p><${State} mark="warn">It has ${count(matched, "volume")}:<//> ${list(names)}. ${children}</p>`;
}

/** For a dialog that deletes an app or a job. @param {{ of: { app?: string, job?: string } }} props */
export function VolumesKept({ of }) {
  const total = useLive("/drover/v1/volumes", { ...of, limit: 1 }, { concerns: () => false }).data?.matched;
  return Boolean(total) && html`<p>Its ${total === 1 ? "volume is" : `${total} volumes are`} kept, with the data.</p>`;
}
