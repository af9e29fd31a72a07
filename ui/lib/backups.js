// @ts-check
// Functions and components about backups that several screens use.

import { html } from "./html.js";
import { Ago, State } from "./parts.js";
import { bytes, bytesOf, count } from "./format.js";
import { myRole, status, useLive } from "./live.js";
import { markOf } from "./marks.js";
import { href } from "./router.js";

/** The name of the masters' backups. */
export const MASTERS = "@masters";

/** The name of the backups that have a volume. @param {Api["Volume"]} volume */
export const nameOf = ({ app, instance = 0, job = "" }) => (app ? `${app}:${instance}` : job);

/** The name in an address. That of an instance has lost its first slash there, and only it has a colon. @param {string[]} path */
export const nameIn = (path) => `${path.at(-1)?.includes(":") ? "/" : ""}${path.join("/")}`;

/** @param {Api["BackupOperation"]} operation */
export const isActive = ({ step }) => step === "waiting" || step === "running";

/** `restoring on n2: 1 of 2 GiB`. Only a backup that is read has a known size. @param {Api["BackupOperation"]} operation */
export function progressOf({ kind, step, node, backup, bytes: done = 0, isStoppingTasks }) {
  if (isStoppingTasks) return "stopping its tasks for the switch";
  if (step !== "running") return `${kind} ${step === "waiting" ? "waits" : step}`;
  const amount = kind === "deletion" ? "" : backup && kind !== "backup" ? `: ${bytesOf(Math.min(done, backup.bytes), backup.bytes)}` : done ? `: ${bytes(done)}` : "";
  return `${{ backup: "backing up", check: "checking", restore: "restoring", deletion: "deleting" }[kind] ?? kind}${node ? ` on ${node}` : ""}${amount}`;
}

/**
 * The backups for a screen about volumes. They have no events, and the response can be large, so they are requested rarely.
 * @param {boolean} isWanted @param {string} [name]  an app, an instance or a job
 */
export const useBackups = (isWanted, name) => useLive(isWanted ? "/drover/v1/backups" : null, { name }, { every: 30_000, concerns: () => false }).data?.backups;

/** The backups that have a volume. @param {Api["BackupSet"][] | undefined} sets @param {Api["Volume"]} volume */
export const setOf = (sets, volume) => sets?.find(({ name }) => name === nameOf(volume));

/** The age of the last backup as a link, with a mark unless all is well. @param {{ set?: Api["BackupSet"] }} props */
export function LastBackup({ set }) {
  if (!set) return html`<span class="dim">–</span>`;
  const { name, state, generations: [last] } = set, isTrouble = ["failed", "late", "partial"].includes(state);
  const link = html`<a href=${href("backups", name)}>${last ? html`<${Ago} at=${last.at} />` : state === "off" ? "off" : "none"}</a>`;
  return isTrouble ? html`<${State} mark=${markOf("backup", state)}>${state}<//> ${link}` : html`${link}${last && state === "off" && html` <span class="dim">now off</span>`}`;
}

/** The backups of the whole cluster in a few words. */
export function BackupSummary() {
  const { destination, oldestAt, missingCount = 0, unsavedCount = 0 } = status.value?.backups ?? {};
  const missing = missingCount > 0 && html`<${State} mark="warn">${count(missingCount, "instance has", "instances have")} none<//>`;
  const unsaved = unsavedCount > 0 && html` <${State} mark="warn">${count(unsavedCount, "path of a node is", "paths of nodes are")} not backed up<//>`;
  return html`<span class="dim">${!destination ? html`no destination${myRole() === "admin" && html`: <a href=${href("backups")}>set them up</a>`}` : destination.isRehearsal ? "none are written in a rehearsal"
    : oldestAt ? html`the last ones are at most <${Ago} at=${oldestAt} plain /> old` : "none yet"}</span> ${missing}${unsaved}`;
}
