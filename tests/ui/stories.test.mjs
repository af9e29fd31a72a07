// Grouping events into stories: node --test tests/ui/*.test.mjs

import assert from "node:assert/strict";
import { test } from "node:test";
import { following, runsOf, stories } from "../../ui/lib/stories.js";

/** Events at seconds of a minute: `[second, type, more]`. An index is a second unless it says otherwise. @param {any[][]} rows */
const events = (rows) => rows.map(([at, type, more], nth) => ({ key: String(nth), index: at, at: new Date(1_800_000_000_000 + 1000 * at).toISOString(), type, ...more }));

/** @param {any[][]} rows */
const summaries = (rows) => stories(events(rows)).map(({ kind, names, events, isOpen, wentWrong, isOver }) =>
  [kind, names.join(" "), events.length, [isOpen && "open", wentWrong && "wrong", isOver && "over"].filter(Boolean).join(" ")]);

const A = { app: "/a", deployment: "d" };

test("the story of a deployment contains the change, the instances and the result", () => {
  const rows = [
    [1, "app-changed", { app: "/a", by: "ci" }], [1, "deployment-started", { ...A, by: "ci" }], [2, "task-changed", { app: "/a", task: "a.1", state: "staging" }],
    [3, "task-changed", { app: "/a", task: "a.1", state: "failed" }], [4, "deployment-step-succeeded", A],
  ];
  assert.deepEqual(summaries(rows), [["deployment", "/a", 5, "open wrong"]]);
  assert.deepEqual(summaries([...rows, [9, "deployment-succeeded", A]]), [["deployment", "/a", 6, "wrong over"]]);
  const later = [[9, "deployment-succeeded", A], [60, "task-changed", { app: "/a", task: "a.1", state: "failed" }], [90, "task-changed", { app: "/a", task: "a.2", state: "failed" }]];
  assert.deepEqual(summaries([...rows, ...later]), [["instances", "/a", 2, "wrong"], ["deployment", "/a", 6, "wrong over"]], "later failures are another story");
});

test("two apps of one change are one story, even if its first events are missing", () => {
  const both = { deployment: "d", apps: ["/a", "/b"] };
  assert.deepEqual(summaries([[1, "app-changed", { app: "/a" }], [1, "app-changed", { app: "/b" }], [1, "deployment-started", both], [2, "deployment-succeeded", both]]),
    [["deployment", "/a /b", 4, "over"]]);
  assert.deepEqual(summaries([[2, "deployment-step-succeeded", { deployment: "d", apps: ["/a", "/b"] }], [3, "task-changed", { app: "/b", state: "running" }]]),
    [["deployment", "/a /b", 2, "open"]]);
});

test("the story of a lost node contains its tasks until the node returns", () => {
  const rows = [[1, "task-changed", { app: "/a", task: "a.1", node: "n1", state: "unreachable" }], [1, "node-changed", { node: "n1", state: "unreachable" }]];
  assert.deepEqual(summaries(rows), [["node", "n1", 2, "open wrong"]]);
  assert.deepEqual(summaries([...rows, [9, "node-changed", { node: "n1", state: "up" }]]), [["node", "n1", 3, "wrong over"]]);
});

test("the runs of a job are one story, and the newest run determines its state", () => {
  const run = (/** @type {number} */ at, /** @type {string} */ state) => [
    [at, "run-changed", { job: "etl", run: `etl@${at}`, state: "queued" }], [at, "task-changed", { job: "etl", task: `ct:${at}:0:etl:`, state }], [at + 1, "run-changed", { job: "etl", run: `etl@${at}`, state }],
  ];
  assert.deepEqual(summaries([...run(1, "failed"), ...run(5, "finished")]), [["runs", "etl", 6, "wrong over"]]);
  assert.deepEqual(summaries([...run(1, "finished"), ...run(5, "failed")]), [["runs", "etl", 6, "wrong"]]);
  assert.deepEqual(summaries([...run(1, "finished"), [9, "run-changed", { job: "etl", run: "etl@9", state: "active" }]]), [["runs", "etl", 4, "open over"]]);
  assert.equal(runsOf(stories(events([...run(1, "failed"), ...run(5, "finished")]))[0]).length, 2);
});

test("a framework and its tasks are one story, and it handles their failures itself", () => {
  const its = { framework: "render-1" }, task = { ...its, task: "frame.1" };
  const rows = [[1, "framework-subscribed", its], [2, "task-changed", { ...task, state: "running" }], [3, "task-changed", { ...task, state: "failed" }]];
  assert.deepEqual(summaries([...rows, [4, "framework-disconnected", { framework: "storm-1" }]]), [["framework", "storm-1", 1, "over"], ["framework", "render-1", 3, "wrong over"]]);
});

test("jobs that are changed together are one story", () => {
  assert.deepEqual(summaries([[1, "job-changed", { job: "a", by: "ben" }], [1, "job-changed", { job: "b", by: "ben" }], [2, "job-changed", { job: "c", by: "anna" }], [60, "job-changed", { job: "a", by: "ben" }]]).map(([, names]) => names),
    ["a", "c", "a b"]);
});

test("new events continue the known ones, unless some are missing in between", () => {
  const of = (/** @type {[number, number][]} */ ...some) => some.map(([index, nth]) => ({ index, key: `${index}.${nth}` }));
  const keys = (/** @type {any[] | null} */ events) => events && events.map(({ key }) => key);
  const all = of([1, 0], [4, 0], [4, 1]);
  assert.deepEqual(keys(following(all, of([6, 0], [4, 2], [4, 1], [4, 0]))), ["4.2", "6.0"]);
  assert.deepEqual(keys(following(all, of([4, 1], [4, 0]))), []);
  assert.deepEqual(keys(following(all, of([1, 0]))), [], "the known events are newer");
  assert.equal(following(all, of([9, 0], [7, 0])), null);
  assert.deepEqual(keys(following([], of([9, 0], [7, 0]))), ["7.0", "9.0"]);
  assert.deepEqual(keys(following(all, [])), []);
});
