// Positions on a timeline: node --test tests/ui/*.test.mjs

import assert from "node:assert/strict";
import { test } from "node:test";

process.env.TZ = "Europe/Berlin";
const { merged, positionIn, ticks } = await import("../../ui/lib/timeline.js");

const at = (/** @type {string} */ text) => new Date(text).getTime();

test("close runs are one mark, distant runs are separate marks, and failures are on top", () => {
  const every = (/** @type {number} */ seconds) => Array.from({ length: 86_400 / seconds }, (_, n) => ({ kind: /** @type {const} */ ("ran"), from: (n * seconds) / 86_400, to: (n * seconds) / 86_400 }));
  assert.equal(merged(every(1)).length, 1);
  assert.equal(merged(every(900)).length, 96);
  const [all, failure] = merged([{ kind: "bad", from: 0.5, to: 0.5 }, ...every(1)]);
  assert.deepEqual([all.kind, failure.kind], ["ran", "bad"]);
  assert.ok(all.from === 0 && all.to >= 1 - 1 / 86_400);
});

test("hours keep their positions on days when daylight saving time changes", () => {
  for (const [from, to, hours] of [["2026-03-29", "2026-03-30", 23], ["2026-10-25", "2026-10-26", 25], ["2026-11-22", "2026-11-23", 24]]) {
    const day = { from: at(`${from}T00:00`), to: at(`${to}T00:00`) };
    assert.equal((day.to - day.from) / 3_600_000, hours);
    assert.equal(positionIn(day, at(`${from}T12:00`)), 0.5);
    assert.deepEqual([positionIn(day, day.from - 1), positionIn(day, day.to + 1)], [0, 1]);
  }
});

test("an axis has round times", () => {
  const times = (/** @type {string} */ from, /** @type {string} */ to) => ticks(at(from), at(to), 8).map((time) => new Date(time).toTimeString().slice(0, 5));
  assert.deepEqual(times("2026-11-22T00:00", "2026-11-22T10:56"), ["00:00", "03:00", "06:00", "09:00"]);
  assert.deepEqual(times("2026-11-22T10:41", "2026-11-22T10:56"), ["10:45", "10:50", "10:55"]);
});

test("runs two minutes apart are separate marks in the range of an hour", () => {
  const hour = { from: at("2026-11-22T10:00"), to: at("2026-11-22T11:10") };
  const marks = ["10:35", "10:37"].map((time) => positionIn(hour, at(`2026-11-22T${time}`))).map((from) => ({ kind: /** @type {const} */ ("ran"), from, to: from }));
  assert.deepEqual([marks[0].from, merged(marks).length], [0.5, 2]);
  assert.equal(positionIn({ from: at("2026-11-16T00:00"), to: at("2026-11-23T00:00") }, at("2026-11-19T12:00")), 0.5);
});
