// @ts-check
// The volumes, files, secrets, devices and downloads that the definition of an app or a job gives to its tasks, and who is notified of failures.

import { html } from "./html.js";
import { bytes, list, number, period, span } from "./format.js";
import { downloadsOf, secretOf } from "./definition.js";
import { limitsText } from "./limits.js";
import { href } from "./router.js";

/** @typedef {import("./definition.js").Definition} Definition */

/** The number of files that are listed. A directory may have hundreds. */
const FILES_MAX = 10;

/** Name, value, note, and the secret that the note ends with, or the thing of another kind. @typedef {[string, string, string, string?, string?]} Fact */

/** @param {Definition} definition @returns {Fact[]} */
export function volumeFacts({ volumes = [] }) {
  return volumes.map((/** @type {any} */ { name, path, size, of, readOnly, shared, subPath, nocopy }) =>
    ["Volume", path, [`${name}${of ? ` of ${of}` : ""}`, size && bytes(size * 2 ** 20), shared && "shared", subPath && `only ${subPath}`, nocopy && "without the image’s files", readOnly && "read-only"].filter(Boolean).join(", ")]);
}

/** What the definition changes about the backups of its volumes. @param {Definition} definition @returns {Fact[]} */
export function backupFacts({ backup }) {
  if (backup === false) return [["Backups", "", "none"]];
  const { schedule, keep: { within, daily, monthly } = /** @type {Definition} */ ({}), maxFreeze, cmd, check } = backup ?? {};
  const kept = [within !== undefined && `all for ${period(within)}`, daily !== undefined && `${daily} daily`, monthly !== undefined && `${monthly} monthly`].filter((part) => part !== false);
  const notes = [kept.length > 0 && `keeps ${list(kept)}`, maxFreeze && `freezes for at most ${period(maxFreeze)}`,
    check !== undefined && (/[1-9]/.test(check) ? `checked every ${period(check)}` : "never checked")].filter(Boolean);
  return /** @type {Fact[]} */ ([(schedule || notes.length > 0) && ["Backups", schedule ?? "", notes.join("; ")], cmd && ["Backup command", cmd, ""]].filter(Boolean));
}

/** @param {Definition} definition @returns {Fact[]} */
export const standbyFacts = ({ standby }) =>
  (standby ? [["Standby", "", `renewed every ${period(standby.every)}${standby.failover ? `, promoted after ${period(standby.failover)} without its node` : ""}`]] : []);

/** The files and secrets. @param {Definition} definition @returns {Fact[]} */
export function contentFacts(definition) {
  const { env = {}, files = [], container } = definition;
  const named = (/** @type {string} */ kind, /** @type {string} */ text, /** @type {any} */ reference) =>
    /** @type {Fact[]} */ (reference?.secret ? [[kind, text, "the secret", secretOf(reference, definition)]] : reference?.template ? [[kind, text, "a template with secrets"]] : []);
  const stored = files.filter((/** @type {any} */ { secret, template }) => !secret && !template);
  return [
    ...Object.entries(env).flatMap(([name, value]) => named("Variable", name, value)),
    ...[...files, ...(container?.volumes ?? [])].flatMap((file) => named("File", file.path ?? file.containerPath, file)),
    ...named("Registry", "credentials", container?.docker?.pullConfig ?? container?.pullConfig),
    ...stored.slice(0, FILES_MAX).map((/** @type {any} */ { path, mode }) => ["File", path, `mode ${mode}`]),
    ...(stored.length > FILES_MAX ? [["Files", "", `and ${number(stored.length - FILES_MAX)} more`]] : []),
  ];
}

/** The limits, devices and downloads. @param {Definition} definition @returns {Fact[]} */
export function resourceFacts(definition) {
  const { resourceLimits, enforceDisk, disk, gpus, devices = [] } = definition, limits = limitsText(resourceLimits);
  return /** @type {Fact[]} */ ([
    limits && ["Limits", limits, "for each task"],
    enforceDisk && ["Disk limit", bytes(disk * 2 ** 20), "on file systems with project quotas"],
    gpus > 0 && ["GPUs", String(gpus), "for each task"],
    ...devices.map((/** @type {any} */ device) => ["Device", device.name ?? device, device.count > 1 ? `${device.count} for each task` : ""]),
    ...downloadsOf(definition).map(({ uri, destPath, extract, executable, cache, sha256 }) => ["Download", uri,
      [destPath && `as ${destPath}`, executable ? "executable" : extract === false && "not unpacked", cache && "cached", sha256 && `sha256:${sha256.slice(0, 16)}`].filter(Boolean).join(", ")]),
  ].filter(Boolean));
}

/** The notifiers and the watchdog. @param {Definition} definition @param {string} trouble  what is reported after `notifyAfter` @returns {Fact[]} */
export const notifyFacts = ({ notify = [], notifyAfter, ping }, trouble) => /** @type {Fact[]} */ ([
  ...notify.map((/** @type {string} */ name) => ["Notifies", "", "", name, "notifier"]),
  notifyAfter !== undefined && ["Reported", "", `when ${trouble} for ${typeof notifyAfter === "number" ? span(1000 * notifyAfter) : notifyAfter}`],
  ping && (ping.secret ? ["Watchdog", "", "the secret", ping.secret] : ["Watchdog", ping, ""]),
].filter(Boolean));

/** Rows for a list of facts. @param {{ facts: Fact[] }} props */
export const Facts = ({ facts }) => facts.map(([name, text, note, target, kind = "secret"]) => html`
  <dt>${name}</dt><dd>${text && html`<code>${text}</code>`} <span class="dim">${note}</span> ${target && html`<a href=${href(kind, target)}>${target}</a>`}</dd>`);
