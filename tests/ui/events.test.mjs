// The words and marks of events.

import "./page.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";

const { describe, markOfEvent } = await import("../../ui/lib/events.js");

test("instances of apps do not succeed, and a cancelled deployment is no failure", () => {
  const shown = (/** @type {any} */ event) => [markOfEvent(event), describe(event)];
  assert.deepEqual(shown({ type: "task-changed", state: "finished", app: "/db", node: "n2" }), ["off", "exited on n2"]);
  assert.deepEqual(shown({ type: "task-changed", state: "finished", job: "etl", node: "n2" }), ["ok", "succeeded on n2"]);
  assert.deepEqual(shown({ type: "task-changed", state: "finished", app: "/db", oneOff: "before-deploy", node: "n2" }), ["ok", "succeeded on n2"]);
  assert.deepEqual(shown({ type: "deployment-failed", state: "failed", app: "/db", message: "exit 1" }), ["bad", "deployment failed: exit 1"]);
  assert.deepEqual(shown({ type: "deployment-failed", state: "cancelled", app: "/db", message: "/db" }), ["off", "deployment was replaced or cancelled"]);
});

test("a shell names its principal only if the event has one", () => {
  const event = { type: "exec-opened", state: "shell", node: "n2" };
  assert.deepEqual([describe({ ...event, by: "anna" }), describe(event)], ["had a shell opened on n2 by anna", "had a shell opened on n2"]);
  assert.equal(describe({ ...event, state: "command", command: "ps ax" }), "had a command run on n2: ps ax");
  assert.equal(describe({ ...event, state: "forward", message: "port 80" }), "had a port forwarded on n2: port 80");
});
