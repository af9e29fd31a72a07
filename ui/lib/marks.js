// @ts-check
// The mark of each state: a shape and a colour, the same as in the client.

/** @typedef {"ok" | "busy" | "warn" | "lost" | "bad" | "off"} Mark */

/** Worst first. @type {Mark[]} */
export const MARKS = ["bad", "lost", "warn", "busy", "off", "ok"];

/** @type {Record<string, Record<string, Mark>>} */
const OF = {
  app: { healthy: "ok", deploying: "busy", failing: "bad", waiting: "warn", unreachable: "lost", suspended: "off", finished: "off" },
  job: { succeeded: "ok", running: "busy", failed: "bad", waiting: "warn", idle: "ok", disabled: "off" },
  node: { up: "ok", unreachable: "lost", absent: "warn", awaited: "warn", down: "lost", gone: "off", cordoned: "off", maintenance: "off", draining: "busy", drained: "off", resumed: "ok" },
  upgrade: {
    running: "busy", stopping: "warn", succeeded: "ok", cancelled: "off", failed: "bad",
    pending: "off", draining: "busy", upgrading: "busy", rebooting: "busy", recovering: "busy", done: "ok",
  },
  volume: { "in-use": "ok", unused: "off", moving: "busy", importing: "busy", unreachable: "lost", awaited: "warn", lost: "bad", deleting: "off", found: "bad", superseded: "off" },
  backup: { failed: "bad", late: "warn", missing: "warn", saved: "ok", partial: "warn", unsaved: "warn", off: "off", kept: "off" },
  operation: { waiting: "off", running: "busy", succeeded: "ok", failed: "bad" },
  framework: { connected: "ok", disconnected: "warn" },
  task: {
    staging: "busy", starting: "busy", running: "ok", killing: "off", finished: "ok", failed: "bad", killed: "off", error: "bad",
    lost: "lost", dropped: "bad", unreachable: "lost", gone: "off", "gone-by-operator": "off", unknown: "lost",
    failing: "bad", ending: "off",
  },
  repair: { running: "busy", succeeded: "ok", failed: "bad", cancelled: "off" },
  run: { queued: "warn", active: "busy", ending: "busy" },
};

/** The mark of a state. An unknown state gets `lost`. @param {string} kind @param {string} [state] @returns {Mark} */
export const markOf = (kind, state = "") => OF[kind]?.[state] ?? "lost";

/** The worst of several marks. @param {Mark[]} marks @returns {Mark} */
export const worst = (marks) => MARKS.find((mark) => marks.includes(mark)) ?? "ok";

/**
 * The mark and the word for a task. While it is running, they depend on its health.
 * @param {Api["Task"]} task @returns {{ mark: Mark, word: string }}
 */
export function taskState(task) {
  if (task.ending && task.state !== "killing") return { mark: "off", word: "ending" };
  if (task.state !== "running") return { mark: markOf("task", task.state), word: task.state };
  if (task.health === "healthy") return { mark: "ok", word: "healthy" };
  if (task.health === "failed" || task.health === "failing") return { mark: "bad", word: "failing" };
  if (task.health) return { mark: "busy", word: "not ready" };
  return { mark: "ok", word: "running" };
}

/** The mark and the word for a run. @param {Api["Run"]} run @returns {{ mark: Mark, word: string }} */
export function runState(run) {
  if (run.state !== "done") return { mark: markOf("run", run.state), word: run.state === "active" ? "running" : run.state };
  return { mark: markOf("task", run.result ?? "unknown"), word: run.result === "finished" ? "succeeded" : run.result ?? "over" };
}

/** The mark and the word for a one-off task of an app. It has no state while it is queued. @param {Api["OneOff"]["state"]} state @returns {{ mark: Mark, word: string }} */
export function oneOffState(state) {
  if (!state) return { mark: "busy", word: "queued" };
  if (state === "dropped") return { mark: "off", word: "not started" };
  return { mark: state === "running" ? "busy" : markOf("task", state), word: state === "finished" ? "succeeded" : state };
}
