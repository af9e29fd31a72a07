// Volumes, secrets and files.

import { draw, serve, until } from "./browser.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";

const { who } = await import("../../ui/lib/live.js");
const { stories } = await import("../../ui/lib/stories.js");
const { describe } = await import("../../ui/lib/events.js");
const { contentFacts, volumeFacts } = await import("../../ui/lib/task-data.js");
const { noteOf } = await import("../../ui/lib/volumes.js");
const { Volume } = await import("../../ui/screens/volume.js");
const { Headline } = await import("../../ui/screens/volumes.js");
const { Remove } = await import("../../ui/screens/node-changes.js");
const { default: Secrets } = await import("../../ui/screens/secrets.js");
const { default: Editor } = await import("../../ui/screens/editor.js");

const VOLUME = { id: "v1", reference: "/shop/db:data:0", app: "/shop/db", name: "data", instance: 0, node: "n1", state: "unused", usedBytes: 3 * 2 ** 20, createdAt: "2026-11-22T12:00:00Z" };
const isOff = (button) => button.attributes["aria-disabled"] === "true";
const byId = (page, id) => [...page.all("input"), ...page.all("textarea")].find(({ attributes }) => attributes.id === id);
const writes = (requests) => requests.filter(({ request }) => !request.startsWith("GET") && !request.endsWith("/plan"));

async function drawVolume(test, volume, handlers = {}) {
  const requests = serve({ "GET /drover/v1/volumes/v1": () => ({ volume }), ...handlers });
  const page = await draw(test, Volume, { id: "v1" });
  await until(() => page.find("h1"));
  return { page, requests };
}

test("a volume shows the progress of its move before other remarks", () => {
  const transfer = { to: "n2", step: "finishing", bytes: 2 ** 30, totalBytes: 2 ** 31 }, full = { ...VOLUME, sizeBytes: 3 * 2 ** 20, isOrphaned: true };
  assert.deepEqual([{ ...full, transfer }, full, { ...VOLUME, isOrphaned: true }, VOLUME].map(noteOf), ["to n2: copying the rest, 1 of 2 GiB", "100 % full", "no definition needs it", ""]);
});

test("a volume that waits for its next task does not look like an orphan", async (test) => {
  const ofJob = { ...VOLUME, app: undefined, job: "backup" };
  for (const [volume, text] of [[ofJob, /is kept for the next run/], [VOLUME, /is kept for the next start/], [{ ...ofJob, isOrphaned: true }, /is orphaned/]]) {
    const { page } = await drawVolume(test, volume);
    assert.match(page.find("h1").textContent, text);
  }
});

test("only those who may write its app can change a volume, and nobody deletes one that is in use", async (test) => {
  for (const [user, volume, buttons] of [
    [{ role: "viewer" }, VOLUME, []], [{ role: "deployer", path: "/mail" }, VOLUME, []],
    [{ role: "deployer", path: "/shop" }, VOLUME, ["Move", "Export", "Delete"]], [{ role: "admin" }, { ...VOLUME, state: "in-use", tasks: ["t"] }, ["Move", "Export"]],
  ]) {
    who.value = user;
    const { page } = await drawVolume(test, volume);
    assert.deepEqual(page.all("button").filter((button) => !isOff(button)).map(({ textContent }) => textContent.trim()).filter(Boolean), buttons);
  }
});

test("deleting a volume names its data, needs its name, and is forced only if its node is away", async (test) => {
  who.value = { role: "admin" };
  for (const [state, url] of [["unused", "/drover/v1/volumes/v1"], ["unreachable", "/drover/v1/volumes/v1?force=true"]]) {
    const { page, requests } = await drawVolume(test, { ...VOLUME, state }, { "DELETE /drover/v1/volumes/v1": () => new Promise(() => {}) });
    page.find("button", "Delete").dispatch("click");
    const confirm = await until(() => page.find("button", "Delete data"));
    assert.match(page.textContent, /3 MiB that \/shop\/db has stored in it on n1.*starts with an empty one/s);
    assert.ok(isOff(confirm));
    page.find("input").enter(VOLUME.reference);
    await until(() => !isOff(confirm));
    confirm.dispatch("click");
    assert.equal((await until(() => writes(requests)[0])).url, url);
  }
});

test("the headline counts no copy, and nothing on a silent node, as available", async (test) => {
  for (const [states, title] of [
    [{ "in-use": 1, superseded: 2 }, "The only volume is available"], [{ "in-use": 2, deleting: 1 }, "All 2 volumes are available"], [{ superseded: 2 }, "No volumes"],
    [{ "in-use": 1, awaited: 2 }, "2 of 3 volumes cannot be reached"], [{ lost: 1, superseded: 1 }, "1 of 1 volume cannot be reached"],
    [{ "in-use": 1, importing: 1 }, "1 of 2 volumes is being restored or imported"], [{ "in-use": 1, found: 1 }, "1 copy must be adopted or superseded"],
    [{ "in-use": 2, moving: 1 }, "1 of 3 volumes is being moved"], [{ unused: 1, unknown: 1 }, "1 of 2 volumes is not known to be available"],
  ]) {
    const page = await draw(test, Headline, { counts: { total: Object.values(states).reduce((sum, n) => sum + n), states }, where: "" });
    assert.equal(page.find("h1").textContent.trim(), title);
  }
});

test("a volume that tasks wait for shows the masters' way out, and is not called lost", async (test) => {
  for (const state of ["unreachable", "lost", "found"]) {
    const { page } = await drawVolume(test, { ...VOLUME, state, wayOut: "Restore it." });
    assert.match(page.textContent, /Next Restore it\./);
    assert.doesNotMatch(page.textContent, /was lost|only on that node/);
  }
});

test("the dialog that deletes a copy does not call it the last of the data", async (test) => {
  who.value = { role: "admin" };
  const { page } = await drawVolume(test, { ...VOLUME, state: "superseded" });
  page.find("button", "Delete").dispatch("click");
  await until(() => page.textContent.includes("Only this copy is deleted."));
});

test("a found copy is adopted, or the current volume kept", async (test) => {
  who.value = { role: "admin" };
  for (const [confirm, id] of [["Adopt this copy", "v1"], ["Keep the current volume", "shop%2Fdb%3Adata%3A0"]]) {
    const { page, requests } = await drawVolume(test, { ...VOLUME, reference: `${VOLUME.reference}@c1f90ae7`, state: "found" });
    page.find("button", "Adopt").dispatch("click");
    const keep = await until(() => page.find("input"));
    if (id !== "v1") keep.dispatch("change");
    (await until(() => page.find("button", confirm))).dispatch("click");
    assert.equal((await until(() => writes(requests)[0])).url, `/drover/v1/volumes/${id}/adopt`);
  }
});

test("a standby is only promoted after the operator has vouched for the lost node", async (test) => {
  who.value = { role: "admin" };
  const standby = { node: "n2", at: "2024-01-01T10:00:00.000Z" };
  const { page, requests } = await drawVolume(test, { ...VOLUME, state: "unreachable", standby }, { "POST /drover/v1/volumes/v1/promote": () => standby });
  assert.match(page.textContent, /Standbyon n2, with the data from/);
  page.find("button", "Promote standby").dispatch("click");
  const vouch = await until(() => page.find("input"));
  const confirm = page.find("dialog").find("button", "Promote");
  assert.ok(isOff(confirm));
  vouch.dispatch("change");
  await until(() => !isOff(confirm));
  confirm.dispatch("click");
  assert.equal((await until(() => writes(requests)[1])).url, "/drover/v1/volumes/v1/promote?force=true");
});

test("a volume moves to the node that the dialog has shown", async (test) => {
  who.value = { role: "admin" };
  const { page, requests } = await drawVolume(test, VOLUME, { "POST /drover/v1/volumes/v1/move": () => ({ volumes: [{ ...VOLUME, transfer: { to: "n3" } }] }) });
  page.find("button", "Move").dispatch("click");
  await until(() => page.textContent.includes("moves to n3"));
  page.find("dialog").find("button", "Move").dispatch("click");
  await until(() => writes(requests).length === 2);
  assert.deepEqual(writes(requests).map(({ body }) => body), [{ dryRun: true }, { to: "n3" }]);
});

test("the dialog for removing a node names its volumes", async (test) => {
  serve({ "GET /drover/v1/volumes": ({ url }) => url.includes("node=id1") && { volumes: [VOLUME], matched: 3 } });
  const page = await draw(test, Remove, { node: { id: "id1", name: "n1" } });
  await until(() => page.textContent.includes("It has 3 volumes: /shop/db:data:0 and 2 more. Tasks that need them wait"));
});

test("a new secret replaces no existing one, and its value does not stay on the page", async (test) => {
  who.value = { role: "deployer", path: "/shop" };
  const secret = (name) => ({ name, version: 1, apps: [], jobs: [], readable: true, changedAt: VOLUME.createdAt });
  const requests = serve({
    "GET /drover/v1/secrets": () => ({ secrets: [secret("/mail/key"), secret("/shop/key")] }),
    "PUT /drover/v1/secrets/shop/pin": () => ({ secret: secret("/shop/pin"), change: "created" }),
  });
  const page = await draw(test, Secrets, { path: [], query: new URLSearchParams() });
  (await until(() => page.find("button", "New secret"))).dispatch("click");
  assert.deepEqual(page.all("tr").map((row) => row.all("button").length), [0, 0, 2]);
  const create = await until(() => page.find("button", "Create"));
  byId(page, "secret-value").enter("1234\n");
  byId(page, "secret-name").enter("/shop/key");
  await until(() => create.attributes.title === "A secret has this name");
  byId(page, "secret-name").enter("/shop/pin");
  await until(() => !isOff(create));
  create.dispatch("click");
  await until(() => page.textContent.includes("/shop/pin was created"));
  assert.deepEqual([writes(requests).map(({ body }) => body), byId(page, "secret-value")], [[{ value: "1234" }], undefined]);
});

test("the editor sends the text of a changed file, and keeps the others", async (test) => {
  who.value = { role: "admin" };
  const files = [{ path: "/a.ini", sha256: "aa", mode: "0600" }, { path: "/b.ini", sha256: "bb", mode: "0644" }, { path: "/key", secret: "/shop/key", mode: "0400" }];
  const requests = serve({
    "GET /v2/apps/web": () => ({ app: { id: "/web", cmd: "run", version: VOLUME.createdAt, files } }),
    "GET /drover/v1/files": () => ({ files: [{ path: "/a.ini", text: "a=1" }, { path: "/b.ini", text: "b=1" }] }),
    "POST /drover/v1/plan": () => ({ changes: [{ change: "update", name: "/web", fields: [], effect: [], files: [{ path: "/a.ini", diff: "+a=2" }] }] }),
    "PUT /v2/apps/web": () => new Promise(() => {}),
  });
  const page = await draw(test, Editor, { path: ["web"], query: new URLSearchParams() });
  const text = await until(() => byId(page, "file-text"));
  assert.equal(text.value, "a=1");
  text.enter("a=2");
  await until(() => page.find("pre", "+a=2"));
  page.find("button", "Deploy").dispatch("click");
  assert.deepEqual((await until(() => writes(requests)[0])).body, { files: [{ path: "/a.ini", mode: "0600", text: "a=2" }, ...files.slice(1)] });
});

test("the facts of a definition have its volumes, and its secrets in every form", () => {
  const app = {
    volumes: [{ name: "dumps", path: "/dumps", of: "backup", readOnly: true }, { name: "data", path: "/data", size: 1024 }], secrets: { alias: { source: "/shop/a" } },
    env: { PLAIN: "1", A: { secret: "alias" } }, files: [{ path: "/b", secret: "/shop/b" }, { path: "/ini", sha256: "aa", mode: "0644" }],
    container: { volumes: [{ containerPath: "/c", secret: "alias" }, { containerPath: "/d", hostPath: "/srv" }] },
  };
  assert.deepEqual(volumeFacts(app), [["Volume", "/dumps", "dumps of backup, read-only"], ["Volume", "/data", "data, 1 GiB"]]);
  assert.deepEqual(contentFacts(app).map(([, text, note, secret]) => [text, secret ?? note]), [["A", "/shop/a"], ["/b", "/shop/b"], ["/c", "/shop/a"], ["/ini", "mode 0644"]]);
});

test("the events of a move are one story, and a secret has its own", () => {
  const moved = (state, index) => ({ type: "volume-changed", job: "backup", node: "n2", state, message: "backup:dumps", index });
  const all = [moved("moving", 1), { type: "secret-changed", secret: "/shop/key", state: "set", index: 2 }, moved("moved", 3)].map((event) => ({ ...event, at: VOLUME.createdAt, key: event.index }));
  assert.deepEqual(stories(all).map(({ names, events }) => [names, describe(events.at(-1))]), [[["/shop/key"], "was set"], [["backup"], "volume arrived on n2: backup:dumps"]]);
});
