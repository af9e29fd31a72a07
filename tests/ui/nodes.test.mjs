// Nodes: their states, and the changes with their dialogs.

import { draw, serve, until } from "./browser.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";

const { markOfNode, stateOf } = await import("../../ui/lib/nodes.js");
const { describe } = await import("../../ui/lib/events.js");
const { Changes, Drain } = await import("../../ui/screens/node-changes.js");

const node = (state, cordon) => ({ id: "a1", name: "n1", state, ...(cordon && { cordon: { state: cordon, since: "2026-11-22T10:00:00Z" } }) });

test("a node offers the changes that are possible in its state", async (test) => {
  const cases = [
    [node("up"), "up ok", "Drain Cordon"], [node("up", "cordoned"), "cordoned off", "Drain Resume"], [node("up", "draining"), "draining busy", "Resume"],
    [node("down", "drained"), "down lost", "Resume Remove"], [node("unreachable"), "unreachable lost", "Drain Cordon Remove"],
    [{ ...node("up"), isAwaited: true }, "awaited warn", "Drain Cordon"],
  ];
  for (const [one, state, buttons] of cases) {
    const page = await draw(test, Changes, { node: one, ask() {} });
    assert.equal(`${stateOf(one)} ${markOfNode(one)}`, state);
    assert.equal(page.all("button").map(({ textContent }) => textContent.trim()).join(" "), buttons);
  }
});

test("the dialog for draining a node names what cannot be moved, and sends the deadline", async (test) => {
  const apps = [{ app: "/db", instances: 1, immovable: 1, because: "needs 16 GiB", remaining: 0, minimum: 1 }, { app: "/web", instances: 2, immovable: 0, remaining: 3, minimum: 3 }];
  const requests = serve({ "GET /drover/v1/nodes/a1/drain": () => ({ node: "n1", apps, moreApps: 3, jobs: ["etl"], frameworkTasks: 2 }) });
  let isClosed = false;
  const page = await draw(test, Drain, { node: node("up"), close: () => (isClosed = true) });
  const lines = await until(() => page.all("li").length === 4 && page.all("li").map(({ textContent }) => textContent.replace(/\s+/g, " ").trim()));
  assert.deepEqual(lines, [
    "/db: 1 of 1 instance cannot be moved (needs 16 GiB). After the drain 0 are up, and at least 1 should be.", "2 instances and those of 3 more apps can be moved.",
    "Runs of etl may finish until the deadline.", "2 tasks of frameworks are killed immediately.",
  ]);
  page.all("input")[0].dispatch("change");
  await until(() => page.textContent.includes("--deadline 10min"));
  page.find("button", "Drain").dispatch("click");
  await until(() => isClosed);
  assert.deepEqual(requests.at(-1).body, { deadline: "10min" });
});

test("an event about a cordon has no details", () => {
  const event = { type: "cordon-changed", state: "draining", node: "n1", message: "until 2026-11-22T11:00:00.000Z", by: "anna" };
  assert.equal(describe(event), "is being drained by anna");
});
