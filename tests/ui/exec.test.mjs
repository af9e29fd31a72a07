// The stream of a terminal, with a master that the test plays.

import { page } from "./page.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";
import { openShell } from "../../ui/lib/exec.js";

const MIB = 1 << 20;

/** A shell whose terminal draws only when the test calls `finishDrawing`. */
function shellWithSocket() {
  const it = { sent: [], drawn: [] };
  page.WebSocket = class {
    static OPEN = 1;
    constructor() {
      it.socket = this;
    }
    send = (frame) => it.sent.push(frame);
    close() {}
  };
  it.ended = new Promise((resolve) => {
    const draw = (bytes, done) => {
      it.drawn.push(Buffer.from(bytes).toString());
      it.finishDrawing = done;
    };
    it.shell = openShell("web.1", { rows: 24, columns: 80 }, { started() {}, draw, ended: (outcome) => resolve((it.outcome = outcome)) });
  });
  it.open = () => Object.assign(it.socket, { readyState: 1 }).onopen();
  it.receive = (kind, payload) => it.socket.onmessage({ data: new Uint8Array(Buffer.concat([Buffer.of(kind), Buffer.from(payload)])).buffer });
  return it;
}

test("a long paste arrives whole, within the limits of a frame and of the window", () => {
  const { shell, sent, open, receive } = shellWithSocket();
  const pasted = "ä1".repeat(MIB);
  const input = () => Buffer.concat(sent.filter(([kind]) => kind === 1).map((frame) => frame.subarray(1)));
  shell.type(pasted);
  shell.resize({ rows: 50, columns: 132 });
  open();
  assert.deepEqual(JSON.parse(Buffer.from(sent[0].subarray(1))).terminal.size, { rows: 50, columns: 132 });
  assert.equal(input().length, 2 * MIB);
  receive(8, [0, 0x10, 0, 0]);
  assert.ok(input().toString() === pasted);
  assert.equal(Math.max(...sent.map(({ length }) => length)), 1 + MIB / 8);
});

test("output that the terminal cannot draw in time is skipped, but not the last, and the exit code follows it", () => {
  const it = shellWithSocket();
  it.open();
  it.receive(6, "first");
  for (let n = 0; n < 40; n++) it.receive(6, "y".repeat(MIB / 8));
  it.receive(99, "unknown");
  it.receive(6, "last");
  it.receive(10, [3]);
  it.socket.onclose();
  it.finishDrawing();
  assert.deepEqual([it.drawn[0], it.outcome], ["first", undefined]);
  assert.ok(it.drawn[1].length <= MIB / 4 && it.drawn[1].includes("skipped") && it.drawn[1].endsWith("ylast"));
  it.finishDrawing();
  assert.deepEqual(it.outcome, { code: 3 });
});

test("a shell that stops without an exit code has a reason", async () => {
  const respond = (status, error) => () => (page.fetch = async () => Response.json({ error }, { status }));
  for (const [happen, reason] of [
    [(it) => it.open(), /connection to the master was lost/],
    [(it) => (it.open(), it.receive(11, "the task has stopped")), /^the task has stopped$/],
    [respond(403, "anna may not do this"), /^anna may not do this$/],
    [respond(400, "this route is a WebSocket"), /did not open/],
    [() => (page.fetch = () => Promise.reject(new TypeError("Failed to fetch"))), /does not respond/],
  ]) {
    const it = shellWithSocket();
    happen(it);
    it.socket.onclose();
    assert.match((await it.ended).problem.message, reason);
  }
});
