// Reading a log without repetitions and gaps.

import assert from "node:assert/strict";
import { test } from "node:test";
import { page } from "./page.mjs";

page.requestAnimationFrame = (/** @type {() => void} */ draw) => setImmediate(draw);
const { readLog } = await import("../../ui/lib/log.js");

/** A master whose log streams stay open until they are closed or aborted. */
function master() {
  /** @type {{ url: string, body: any, send: (...items: any[]) => void, close: () => void, isAborted: boolean }[]} */ const requests = [];
  page.fetch = async (/** @type {string} */ url, /** @type {any} */ { body, signal }) => {
    /** @type {any} */ let stream;
    const response = new Response(new ReadableStream({ start: (controller) => void (stream = controller) }));
    const one = {
      url, body: body && JSON.parse(body), isAborted: false, close: () => stream.close(),
      send: (/** @type {any[]} */ ...items) => stream.enqueue(new TextEncoder().encode(items.map((item) => `${JSON.stringify(item)}\n`).join(""))),
    };
    signal.addEventListener("abort", () => {
      one.isAborted = true;
      stream.error(signal.reason);
    });
    requests.push(one);
    return response;
  };
  return requests;
}

const line = (/** @type {number} */ n) => ({ at: "2026-11-22T10:00:00Z", node: "n1", task: "a.1", message: `line ${n}`, cursor: `c${n}` });

/** Waits until `check` returns true. @param {() => boolean} check */
async function until(check) {
  for (let attempt = 0; !check(); attempt++) {
    assert.ok(attempt < 1000, `timeout: ${check}`);
    await new Promise((resume) => setTimeout(resume, 5));
  }
}

/** @param {{ follows: boolean }} options */
function open(options) {
  /** @type {string[]} */ const shown = [];
  const log = readLog({ lines: 200, task: "a.1" }, { isFollowed: () => options.follows, take: (lines) => shown.push(...lines.map(({ text }) => text)), refuse: () => {}, clear: () => void (shown.length = 0) });
  log.look();
  return { log, shown };
}

test("a hidden page closes its connection, and continues when it is visible", async () => {
  const requests = master(), { log, shown } = open({ follows: true });
  await until(() => requests.length === 1);
  requests[0].send(line(1), { missing: { node: "n2", because: "is not connected" } });
  await until(() => shown.length === 2);
  page.document.hidden = true;
  log.look();
  assert.ok(requests[0].isAborted);
  page.document.hidden = false;
  log.look();
  await until(() => requests.length === 2);
  assert.deepEqual(requests[1].body, { after: { n1: "c1" } });
  requests[1].send({ missing: { node: "n2", because: "is not connected" } }, line(2));
  await until(() => shown.length === 3);
  assert.equal(shown[2], "line 2", "a missing node is reported once");
  log.end();
});

test("after a long time in the background, a log starts again with the newest lines", async (t) => {
  const requests = master(), { log, shown } = open({ follows: true });
  await until(() => requests.length === 1);
  requests[0].send(line(1));
  await until(() => shown.length === 1);
  page.document.hidden = true;
  log.look();
  const now = Date.now();
  t.mock.method(Date, "now", () => now + 61_000);
  page.document.hidden = false;
  log.look();
  await until(() => requests.length === 2);
  assert.deepEqual([requests[1].body, requests[1].url.includes("since"), shown], [undefined, false, []]);
  log.end();
});

test("after a task has terminated, its last lines are requested once more", async () => {
  const requests = master(), options = { follows: true }, { log, shown } = open(options);
  await until(() => requests.length === 1);
  requests[0].send(line(1));
  options.follows = false;
  log.look();
  requests[0].send(line(2), { ended: { task: "a.1", state: "finished", exitCode: 0 } });
  requests[0].close();
  await until(() => requests.length === 2);
  assert.ok(!requests[1].url.includes("follow"));
  assert.deepEqual(requests[1].body, { after: { n1: "c2" } });
  requests[1].send(line(3));
  requests[1].close();
  await until(() => shown.length === 4);
  log.look();
  assert.deepEqual([requests.length, requests[0].isAborted, shown[3]], [2, false, "line 3"]);
});

test("a finished log is read to its end, and followed if it continues", async () => {
  const requests = master(), options = { follows: false }, { log, shown } = open(options);
  await until(() => requests.length === 1);
  assert.ok(!requests[0].url.includes("follow"));
  requests[0].send(line(1));
  requests[0].close();
  await until(() => shown.length === 1);
  log.look();
  options.follows = true;
  await until(() => (log.look(), requests.length === 2));
  assert.ok(requests[1].url.endsWith("&follow=1&since=2026-11-22T10%3A00%3A00Z"), "this is the start for nodes without lines so far");
  assert.deepEqual(requests[1].body, { after: { n1: "c1" } });
  log.end();
});
