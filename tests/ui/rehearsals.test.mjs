// Rehearsals and their reports.

import { draw, serve, until } from "./browser.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";

const { who } = await import("../../ui/lib/live.js");
const { default: Rehearsals } = await import("../../ui/screens/rehearsals.js");

const AT = "2026-11-22T12:00:00Z";
const rehearsal = (id, more) => ({ id, group: `/rehearsal--${id}`, state: "ended", originals: ["/shop/db", "/shop/web"], startedAt: AT, ...more });
const WEB = { id: "/shop/web", migrationMs: 8000, oldVersionPassed: false, refused: [{ target: "10.0.0.7:25/tcp", count: 3, lastAt: AT }] };
const ALL = [
  rehearsal("aaaaaaaa", { state: "running", until: AT }),
  rehearsal("bbbbbbbb", { state: "kept", until: AT, report: { passed: true, elapsedMs: 9000, apps: [WEB], test: { app: "/shop/web", command: "shop smoke", exitCode: 0, elapsedMs: 5, output: "<b>7 orders" } } }),
  rehearsal("cccccccc", { why: "it was not to be kept", report: { passed: false, elapsedMs: 1, apps: [], failure: ["it has failed"], log: ["no unique index"] } }),
  rehearsal("dddddddd", { why: "its client has stopped" }),
];

test("the list has the result of each rehearsal", async (test) => {
  serve({ "GET /drover/v1/rehearsals": () => ({ rehearsals: ALL }) });
  const page = await draw(test, Rehearsals, { path: [] });
  await until(() => page.find("tbody"));
  assert.deepEqual(page.find("tbody").all("tr").map((row) => row.all("td")[0].textContent), ["in progress", "passed", "failed", "aborted"]);
});

test("a report has its findings, and whoever may write its apps removes the copies", async (test) => {
  const requests = serve({ "GET /drover/v1/rehearsals": () => ({ rehearsals: ALL }), "POST /drover/v1/rehearsals/bbbbbbbb": () => ({}) });
  who.value = { role: "deployer", path: "/shop/web" };
  const page = await draw(test, Rehearsals, { path: ["bbbbbbbb"] });
  await until(() => page.find("tbody"));
  for (const part of ["8 s", "failed its checks", "/shop/web: 10.0.0.7:25/tcp (3 times)", "exited with 0", "<b>7 orders"]) assert.ok(page.textContent.includes(part), part);
  assert.equal(page.find("button", "Remove the copies"), undefined);
  who.value = { role: "deployer", path: "/shop" };
  (await until(() => page.find("button", "Remove the copies"))).dispatch("click");
  assert.deepEqual((await until(() => requests.find(({ request }) => request.startsWith("POST")))).body, { action: "end" });
});
