// Converting definitions for the editor of jobs.

import assert from "node:assert/strict";
import { test } from "node:test";
import { definitionFrom, mergeTyped, NEW, typedOf } from "../../ui/lib/job-definition.js";

const SHOWN = {
  name: "etl", command: "run", schedule: "R/2026-11-23T00:00:00.000Z/P1D", scheduleTimeZone: "", parents: [], cpus: 0.5, retries: 2, owner: "", async: false, shell: false,
  successCount: 7, errorCount: 0, lastSuccess: "2026-11-22T00:00:01.000Z", errorsSinceLastSuccess: 0, disabled: true,
};

test("an unchanged definition stays the same", () => {
  const typed = typedOf(SHOWN, "R/2026-01-01T00:00:00Z/P1D");
  assert.deepEqual(definitionFrom(typed, typed), { name: "etl", command: "run", schedule: "R/2026-01-01T00:00:00Z/P1D", cpus: 0.5, retries: 2, shell: false, disabled: true });
});

test("a change of the command keeps the group and the grace period", () => {
  const base = typedOf({ ...SHOWN, group: "/shop", taskKillGracePeriodSeconds: 0 });
  const { group, taskKillGracePeriodSeconds } = definitionFrom({ ...base, command: "other" }, base);
  assert.deepEqual([group, taskKillGracePeriodSeconds], ["/shop", 0]);
});

test("removing `disabled` from the text enables the job", () => {
  const base = typedOf(SHOWN), { disabled, ...enabled } = JSON.parse(base.rest);
  assert.equal(disabled, true);
  assert.equal(definitionFrom({ ...base, rest: JSON.stringify(enabled) }, base).disabled, false);
  const other = typedOf({ ...SHOWN, disabled: false });
  assert.ok(!("disabled" in definitionFrom(other, other)), "if another user has disabled it since, it stays disabled");
  assert.ok(!("disabled" in definitionFrom({ ...NEW, name: "a", command: "b" })));
});

test("changes of two people are merged, also in the JSON part", () => {
  const base = typedOf(SHOWN);
  const mine = { ...base, command: "mine", rest: base.rest.replace('"retries": 2', '"retries": 3') };
  const theirs = typedOf({ ...SHOWN, command: "theirs", scheduleTimeZone: "Europe/Berlin", cpus: 1, disabled: false });
  const { command, scheduleTimeZone, rest } = mergeTyped(base, mine, theirs);
  assert.deepEqual([command, scheduleTimeZone, JSON.parse(rest)], ["mine", "Europe/Berlin", { cpus: 1, retries: 3, shell: false }]);
  assert.throws(() => mergeTyped(base, { ...mine, rest: "{" }, theirs));
});
