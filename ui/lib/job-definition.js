// @ts-check
// Converts the definition of a job to the form of its editor: some fields as text, and all others as JSON.

import { jsonText, merge } from "./definition.js";

/** Fields that drover computes. They are not part of a definition. */
export const COUNTED = ["successCount", "errorCount", "lastSuccess", "lastError", "errorsSinceLastSuccess"];

/** The initial values of a new job. */
export const NEW = { name: "", schedule: "", scheduleTimeZone: "", parents: "", command: "", rest: '{\n  "cpus": 0.1,\n  "mem": 128,\n  "retries": 2\n}' };

/** @typedef {typeof NEW} Typed */

/** @param {Api["ChronosJob"]} definition @param {string} [written]  the original schedules, one per line; those of Chronos begin with the next time @returns {Typed} */
export function typedOf(definition, written) {
  const { name, command, schedule, schedules, scheduleTimeZone = "", parents = [], ...rest } = definition;
  const kept = Object.entries(rest).filter(([key, value]) => !COUNTED.includes(key) && value !== "" && (value !== false || key === "shell" || key === "backup") && !(Array.isArray(value) && !value.length && key !== "egress"));
  return { name, command, schedule: written ?? schedules?.join("\n") ?? schedule ?? "", scheduleTimeZone, parents: parents.join(", "), rest: jsonText(Object.fromEntries(kept)) };
}

/** @param {string} text @returns {Record<string, any>} @throws if it is not a JSON object */
export function membersOf(text) {
  const members = JSON.parse(text.trim() || "{}");
  if (members === null || typeof members !== "object" || Array.isArray(members)) throw new Error("must be an object: { … }");
  return members;
}

/** The schedules in a text with one per line. @param {string} text */
export const schedulesIn = (text) => text.split("\n").map((line) => line.trim()).filter(Boolean);

/**
 * Converts the input of the editor to a definition.
 * @param {Typed} typed @param {Typed} [base]  the values before editing @returns {any} @throws if the rest is not a JSON object
 */
export function definitionFrom({ rest, parents, schedule, scheduleTimeZone, name, command }, base) {
  const more = membersOf(rest), after = parents.split(/[\s,]+/).filter(Boolean), times = schedulesIn(schedule);
  // If `disabled` is missing, applying the definition does not change it. So enabling the job needs an explicit value.
  const isEnabled = more.disabled === undefined && base !== undefined && membersOf(base.rest).disabled === true;
  return {
    name: name.trim(), command, ...(times.length > 0 && { schedule: times.length > 1 ? times : times[0] }), ...(scheduleTimeZone.trim() && { scheduleTimeZone: scheduleTimeZone.trim() }),
    // With neither member, the job would run once, immediately. With an empty list, it runs on request.
    ...((after.length || !times.length) && { parents: after }), ...more, ...(isEnabled && { disabled: false }),
  };
}

/** Merges the user's input with changes that others have made in the meantime. @param {Typed} base @param {Typed} mine @param {Typed} theirs @returns {Typed} @throws if the rest is not a JSON object */
export const mergeTyped = (base, mine, theirs) => ({
  ...merge(base, mine, theirs), rest: jsonText(merge(membersOf(base.rest), membersOf(mine.rest), membersOf(theirs.rest))),
});
