// Policies, the history and the repairs of jobs.

import { draw, serve, until } from "./browser.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";

const { Problem } = await import("../../ui/lib/api.js");
const { ChangeLog } = await import("../../ui/lib/changes.js");
const { html } = await import("../../ui/lib/html.js");
const { who } = await import("../../ui/lib/live.js");
const { Editor } = await import("../../ui/screens/job-editor.js");
const { History, useHistory } = await import("../../ui/screens/job-history.js");
const { RepairButton } = await import("../../ui/screens/job-repairs.js");

who.value = { role: "admin" };
const hour = (hour) => `2026-11-22T${hour}:00:00Z`;
const byId = (page, id) => ["input", "textarea", "select"].flatMap((name) => page.all(name)).find(({ attributes }) => attributes.id === id);
const cells = (row) => row.all("td").map((cell) => cell.textContent.trim());

async function press(page, text) {
  await until(() => !page.find("button", text).attributes["aria-disabled"]);
  page.find("button", text).dispatch("click");
}

test("the editor saves several schedules and the changed policies, and keeps the others", async (test) => {
  const schedules = ["@daily", "0 12 * * *"];
  const requests = serve({
    "POST /drover/v1/plan": () => ({ changes: [{ change: "update", name: "etl", fields: [{ path: "/x" }], effect: [] }] }),
    "POST /drover/v1/apply": () => new Promise(() => {}),
    "GET /drover/v1/schedule": () => ({ meaning: "", next: [] }),
    "GET /v1/scheduler/job/etl": () => ({ name: "etl", command: "run", schedule: "@daily", schedules, concurrent: true, missed: "skip", spread: "PT1H30M" }),
    "GET /drover/v1/jobs/etl": () => ({ job: { name: "etl", schedule: "@daily", schedules } }),
  });
  const page = await draw(test, Editor, { name: "etl" });
  await until(() => byId(page, "f-overlap"));
  assert.deepEqual(["schedule", "overlap", "spread"].map((id) => byId(page, `f-${id}`).value), ["@daily\n0 12 * * *", "allow", "1h 30min"]);
  for (const [id, text] of Object.entries({ overlap: "replace", missed: "latest", everyNode: "true", pools: "db=2" })) {
    const before = byId(page, "f-rest").value;
    byId(page, `f-${id}`).enter(text);
    await until(() => byId(page, "f-rest").value !== before);
  }
  await press(page, "Save");
  const { body } = await until(() => requests.find(({ request }) => request === "POST /drover/v1/apply"));
  assert.deepEqual(body.jobs, [{ name: "etl", command: "run", schedule: schedules, overlap: "replace", spread: "PT1H30M", everyNode: true, pools: { db: 2 } }]);
});

test("a later page of the history keeps the statistics, and has skipped slots between its runs", async (test) => {
  const counts = { succeeded: 5000, failed: 1, cancelled: 0, skipped: 0 }, statistics = { durationMs: { count: 5001, min: 1, p50: 2, p90: 3, p95: 4, p99: 5, max: 6 } };
  const run = (at, more) => ({ id: at, state: "done", attempt: 0, slot: hour(at), startedAt: hour(at), endedAt: hour(at), result: "finished", ...more });
  const later = { runs: [run("15", { result: "failed", exitCode: 3 }), run("10")], skipped: [{ at: hour(12), first: hour(12), last: hour(12), count: 1, reason: "requested", by: "ann" }] };
  const requests = serve({ "GET /drover/v1/jobs/etl/history": ({ url }) => (url.includes("before=7") ? later : { runs: [], skipped: [], counts, statistics, buckets: [{ at: hour(10), counts, statistics }] }) });
  const page = await draw(test, () => html`<${History} name="etl" history=${useHistory("etl", new URLSearchParams("range=month&node=n1&before=7"))} />`);
  const [percentiles, records] = await until(() => page.all("tbody")[1] && page.all("tbody"));
  assert.deepEqual(cells(percentiles), ["1 ms", "2 ms", "3 ms", "4 ms", "5 ms", "6 ms"]);
  assert.match(page.find("p").textContent, /last attempt.*all attempts/);
  assert.deepEqual(records.all("tr").map((row) => cells(row)[0]), ["exit 3", "1 slot skipped: on request of ann", "succeeded"]);
  assert.equal(page.find("figure").all("rect").find(({ attributes }) => attributes.class === "bad").attributes.height, "2%", "one failure is visible");
  for (const { url } of requests) {
    const query = new URLSearchParams(url.split("?")[1]), since = new Date(query.get("since"));
    assert.deepEqual([query.get("node"), since.getHours(), Math.round((new Date().setHours(0, 0, 0, 0) - since) / 86_400_000)], ["n1", 0, 29]);
  }
});

test("a backfill starts only after a preview of the same request", async (test) => {
  const slots = [{ slot: hour(10), runs: ["etl"], succeeded: [], deferred: [], leftOut: [] }];
  const requests = serve({
    "POST /drover/v1/jobs/etl/backfill": ({ body }) => {
      if (body.from === "1970-01-01") throw new Problem(422, { error: "too many slots" });
      return { slots, runs: 1 };
    },
  });
  const page = await draw(test, RepairButton, { job: "etl", what: "Backfill" });
  await press(page, "Backfill");
  const dialog = await until(() => page.find("dialog"));
  byId(dialog, "from").enter("1970-01-01");
  await until(() => dialog.textContent.includes("--from 1970-01-01"));
  byId(dialog, "to").enter("2026-11-22 12:00");
  await until(() => dialog.textContent.includes("too many slots"));
  assert.ok(dialog.find("button", "Backfill").attributes["aria-disabled"]);
  byId(dialog, "from").enter("2026-11-22");
  await press(dialog, "Backfill");
  assert.match(dialog.textContent, /This starts 1 run.*drover jobs backfill etl --from 2026-11-22 --to '2026-11-22 12:00'/s);
  await until(() => !page.find("dialog"));
  const wanted = { from: "2026-11-22", to: "2026-11-22 12:00" };
  assert.deepEqual(requests.slice(-2).map(({ body }) => body), [{ ...wanted, dryRun: true }, wanted]);
});

test("changes name their author and their fields", async (test) => {
  const changes = [
    { type: "app-changed", change: "update", fields: ["/env/MODE", "/instances"], instancesFrom: 2, instancesTo: 0 },
    { type: "app-changed", change: "create", instancesTo: 2 }, { type: "app-removed", change: "remove" }, { type: "run-changed", state: "queued" },
  ].map((change) => ({ at: hour(10), app: "/web", by: "ann", ...change }));
  const page = await draw(test, ChangeLog, { of: { app: "/web" }, changes });
  assert.deepEqual(page.find("tbody").all("tr").map((row) => cells(row)[1]), ["scaled from 2 to 0, changed env/MODE, by ann", "was created, by ann", "was deleted, by ann", "was started, by ann"]);
});
