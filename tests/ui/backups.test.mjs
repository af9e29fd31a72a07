// Backups: their screens, the dialog of a restore, and `backup` in definitions.

import { draw, serve, until } from "./browser.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";

const { Problem } = await import("../../ui/lib/api.js");
const { now, status, who } = await import("../../ui/lib/live.js");
const { href } = await import("../../ui/lib/router.js");
const { BackupSummary, nameIn, progressOf } = await import("../../ui/lib/backups.js");
const { changeOf, definitionOf } = await import("../../ui/lib/definition.js");
const { definitionFrom, typedOf } = await import("../../ui/lib/job-definition.js");
const { backupFacts } = await import("../../ui/lib/task-data.js");
const { VolumesOf } = await import("../../ui/lib/volumes.js");
const { default: Backups } = await import("../../ui/screens/backups.js");

const ago = (hours) => new Date(now.value - hours * 3_600_000 - 10_000).toISOString();
const GENERATIONS = [{ at: ago(3), bytes: 2 ** 31 }, { at: ago(27), bytes: 2 ** 30 }];
const SET = { name: "/shop/db:0", app: "/shop/db", state: "saved", repository: "shop-db-0-x", node: "n1", generations: GENERATIONS };
const VOLUME = { id: "v1", directory: "d1", reference: "/shop/db:data:0", app: "/shop/db", name: "data", instance: 0, node: "n1", state: "in-use", createdAt: ago(99) };
const DESTINATION = { repository: "/mnt/backups", keyId: "k" };
const isOff = (button) => button.attributes["aria-disabled"] === "true";
const control = (page, id) => [...page.all("input"), ...page.all("select")].find(({ attributes }) => attributes.id === id);
const bodies = (requests) => requests.filter(({ request }) => request.startsWith("POST")).map(({ body }) => body);

/** Draws the screen of `name`, or the list. */
async function drawBackups(test, name, response, handlers = {}, user = { role: "admin" }) {
  who.value = user;
  const requests = serve({ "GET /drover/v1/backups": () => ({ destination: DESTINATION, backups: [SET], operations: [], ...response }), ...handlers });
  const page = await draw(test, Backups, { path: name.split("/").filter(Boolean), query: new URLSearchParams() });
  await until(() => page.find("h1"));
  return { page, requests };
}

test("the address of backups leads back to their name", () => {
  for (const name of ["/shop/db:0", "/db:12", "nightly", "@masters", ""]) {
    assert.equal(nameIn(href("backups", name).split("/").slice(3).map(decodeURIComponent)), name);
  }
});

test("progress has a total only if a backup is read", () => {
  const running = { step: "running", node: "n2", bytes: 2 ** 30 };
  assert.equal(progressOf({ ...running, kind: "backup" }), "backing up on n2: 1 GiB");
  assert.equal(progressOf({ ...running, kind: "restore", backup: GENERATIONS[0] }), "restoring on n2: 1 of 2 GiB");
  assert.equal(progressOf({ kind: "check", step: "waiting" }), "check waits");
});

test("the list begins with what has failed, and follows an operation to its end", async (test) => {
  const operations = [{ id: "1", kind: "backup", name: SET.name, step: "running", node: "n1" }];
  const { page } = await drawBackups(test, "", { operations, backups: [SET, { ...SET, name: "nightly", state: "failed", error: "<b>full</b>" }] });
  assert.equal(page.find("h1").textContent, "1 of 2 backups is late or failed");
  assert.match(page.all("tbody")[1].textContent, /^nightlyfailed <b>full<\/b>3 h ago2 GiB2.*\/shop\/db:0saved/);
  assert.match(page.all("tbody")[0].textContent, /backing up on n1/);
  operations[0].step = "succeeded";
  await until(() => /backup succeeded/.test(page.textContent));
});

test("only users who may start an operation see its button", async (test) => {
  const masters = { ...SET, name: "@masters", app: undefined }, job = { ...SET, name: "nightly", app: undefined, job: "nightly" };
  const all = ["Back up now", "Check", "Restore"];
  for (const [set, user, expected] of [
    [SET, { role: "viewer" }, []], [SET, { role: "deployer", path: "/blog" }, []], [SET, { role: "deployer", path: "/shop" }, all],
    [job, { role: "deployer", path: "/shop" }, all], [masters, { role: "deployer", path: "/" }, []], [masters, { role: "admin" }, all.slice(0, 2)],
  ]) {
    await test.test(`${set.name}, ${JSON.stringify(user)}`, async (test) => {
      const { page } = await drawBackups(test, set.name, { backups: [set] }, { "GET /v1/scheduler/job/nightly": () => ({ group: "/shop" }) }, user);
      await until(() => String(all.filter((text) => page.find("button", text))) === String(expected));
    });
  }
});

test("a rehearsal can check a backup, but not make one", async (test) => {
  const { page, requests } = await drawBackups(test, SET.name, { destination: { ...DESTINATION, isRehearsal: true } });
  assert.ok(isOff(page.find("button", "Back up now")));
  page.find("button", "Check").dispatch("click");
  assert.deepEqual((await until(() => requests.find(({ request }) => request === "POST /drover/v1/backups/check"))).body, { name: SET.name });
});

test("a restore names the backup and the node of its dry run", async (test) => {
  const newer = { at: ago(1), bytes: 2 ** 20 };
  const { page, requests } = await drawBackups(test, SET.name, { backups: [{ ...SET, isNodeLost: true }] }, {
    "GET /drover/v1/nodes": () => ({ nodes: [{ id: "id-2", name: "n2" }] }),
    "POST /drover/v1/backups/restore": () => ({ operations: [{ kind: "restore", step: "planned", name: SET.name, node: "n2", backup: newer }] }),
  });
  page.find("button", "Restore").dispatch("click");
  const dialog = await until(() => page.find("dialog"));
  await until(() => /\(1 MiB\) goes to n2, and replaces the volumes of \/shop\/db:0\. Its tasks are stopped/.test(dialog.textContent) && dialog.find("option", "n2"));
  assert.match(dialog.textContent, /Make sure that n1 is off/);
  dialog.find("button", "Stop and restore").dispatch("click");
  await until(() => !page.find("dialog"));
  assert.deepEqual(bodies(requests), [{ name: SET.name, dryRun: true }, { name: SET.name, at: newer.at, node: "id-2" }]);
});

test("a restore cannot be confirmed with the dry run of another choice, or a rejected one", async (test) => {
  const { page, requests } = await drawBackups(test, SET.name, {}, {
    "POST /drover/v1/backups/restore": ({ body }) => {
      if (body.into) throw new Problem(404, { message: "no app /staging" });
      return { operations: [{ name: SET.name, node: "n1", backup: GENERATIONS[1] }] };
    },
  });
  page.all("tr").at(-1).find("button").dispatch("click");
  const confirm = await until(() => page.find("button", "Stop and restore"));
  await until(() => !isOff(confirm));
  control(page, "into").enter("/staging");
  await until(() => isOff(confirm));
  confirm.dispatch("click");
  await until(() => /no app \/staging/.test(page.textContent));
  assert.ok(isOff(confirm));
  const asked = { name: SET.name, at: GENERATIONS[1].at, dryRun: true };
  assert.deepEqual(bodies(requests), [asked, { ...asked, into: "/staging" }]);
});

test("a volume shows the age of its instance's backup, and a copy does not", async (test) => {
  const volumes = [VOLUME, { ...VOLUME, directory: "d2", instance: 1 }, { ...VOLUME, directory: "d3", state: "superseded" }];
  serve({ "GET /drover/v1/volumes": () => ({ volumes }), "GET /drover/v1/backups": () => ({ backups: [SET, { ...SET, name: "/shop/db:1", state: "late", generations: [] }] }) });
  const page = await draw(test, VolumesOf, { of: { app: "/shop/db" } });
  await until(() => page.find("time"));
  assert.deepEqual(page.find("tbody").all("tr").map((row) => row.all("td")[2].textContent), ["3 h ago", "late none", "–"]);
});

test("the overview says what has no backup", async (test) => {
  test.after(() => (status.value = null));
  who.value = { role: "admin" };
  status.value = { backups: { missingCount: 2 } };
  const page = await draw(test, BackupSummary, {});
  assert.equal(page.textContent, "no destination: set them up 2 instances have none");
  status.value = { backups: { destination: DESTINATION, oldestAt: ago(3), missingCount: 0 } };
  await until(() => /at most 3 h old/.test(page.textContent) && !/none/.test(page.textContent));
});

test("the editors keep the backup of a definition, also if it is false", () => {
  for (const backup of [false, { schedule: "@hourly", keep: { daily: 0 }, check: "PT0S" }]) {
    assert.deepEqual(definitionFrom(typedOf({ name: "nightly", command: "true", backup })).backup, backup);
    const app = definitionOf({ id: "/db", cmd: "db", user: "db", backup, version: "1" });
    assert.deepEqual(changeOf(app, { ...app, user: undefined }).body.backup, backup);
    assert.deepEqual(changeOf({ ...app, backup: undefined }, app).body, { backup });
  }
});

test("the backup of a definition is described with what it sets", () => {
  assert.deepEqual(backupFacts({}), []);
  assert.deepEqual(backupFacts({ backup: false }), [["Backups", "", "none"]]);
  assert.deepEqual(backupFacts({ backup: { schedule: "@hourly", keep: { within: "PT12H", daily: 0 }, maxFreeze: "PT30S", check: "PT0S", cmd: "dump" } }),
    [["Backups", "@hourly", "keeps all for 12h and 0 daily; freezes for at most 30s; never checked"], ["Backup command", "dump", ""]]);
});

test("backups are only set up with a key that the user gives back, and never over another destination", async (test) => {
  let destination;
  const { page, requests } = await drawBackups(test, "", {}, {
    "GET /drover/v1/backups": () => ({ destination, backups: [], operations: [] }),
    "PUT /drover/v1/backups/destination": () => ({ destination: DESTINATION, nodesCanDelete: true }),
  });
  const start = page.find("button", "Test and start"), sent = () => requests.filter(({ request }) => request.startsWith("PUT")).map(({ body }) => body);
  control(page, "repository").enter(" /mnt/backups ");
  page.find("textarea").enter("# comment\nexport A='b=c'\nsesame");
  await until(() => /line 3 is not/.test(page.textContent) && !/sesame/.test(page.textContent));
  page.find("textarea").enter("export A='b=c'");
  await until(() => /saved recovery key/.test(start.attributes.title));
  control(page, "key").enter("saved-key");
  await until(() => !isOff(start));
  destination = { repository: "/mnt/theirs" };
  start.dispatch("click");
  await until(() => /already \/mnt\/theirs/.test(page.textContent) && !isOff(start));
  assert.deepEqual(sent(), []);
  destination = undefined;
  start.dispatch("click");
  await until(() => /Backups are set up.*Every node can delete/.test(page.textContent));
  assert.deepEqual(sent(), [{ repository: "/mnt/backups", env: { A: "b=c" }, key: "saved-key" }]);
});
