// Changes: dialogs, their results, and editors while the master does not respond.

import { draw, serve, until } from "./browser.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";

const { Problem } = await import("../../ui/lib/api.js");
const { html } = await import("../../ui/lib/html.js");
const { who } = await import("../../ui/lib/live.js");
const { ConfirmDialog } = await import("../../ui/lib/parts.js");
const { usePlan } = await import("../../ui/lib/drafts.js");
const { DeleteGroup, RollBackGroup, ScaleGroup } = await import("../../ui/screens/group-changes.js");
const { Delete, RollBack, Undo } = await import("../../ui/screens/app-changes.js");
const { default: Editor } = await import("../../ui/screens/editor.js");

who.value = { role: "admin" };
const isOff = (button) => button.attributes["aria-disabled"] === "true";
const refuse = (status, error) => {
  throw new Problem(status, { error });
};

test("a dialog reports that nothing has changed only if that is certain", async (test) => {
  const outcomes = [[new Problem(409, {}), "Nothing was changed"], [new Problem(504, {}), "The outcome is unknown"], [new TypeError("Failed to fetch"), "The outcome is unknown"]];
  for (const [problem, said] of outcomes) {
    const page = await draw(test, ConfirmDialog, { title: "Stop it?", confirm: "Stop", onAnswer: () => Promise.reject(problem) });
    page.find("button", "Stop").dispatch("click");
    assert.ok((await until(() => page.all("h3")[1])).textContent.trim().startsWith(said), page.textContent);
  }
});

test("a dialog cannot be closed before the result is known", async (test) => {
  const answers = [];
  let fail;
  const onAnswer = (isYes) => {
    answers.push(isYes);
    return isYes && new Promise((_, reject) => (fail = reject));
  };
  const page = await draw(test, ConfirmDialog, { title: "Stop it?", confirm: "Stop", onAnswer });
  const dialog = await until(() => page.find("dialog").isOpen && page.find("dialog")), leave = page.find("button", "Close");
  assert.ok(dialog.dispatch("cancel"), "there is no request yet");
  page.find("button", "Stop").dispatch("click");
  await until(() => isOff(leave));
  leave.dispatch("click");
  assert.ok(!dialog.dispatch("cancel"));
  dialog.close();
  assert.ok(dialog.isOpen);
  assert.deepEqual(answers, [true]);
  fail(new Problem(409, {}));
  await until(() => !isOff(leave));
  leave.dispatch("click");
  assert.deepEqual(answers, [true, false]);
});

test("if deleting a group fails, the dialog shows its current apps", async (test) => {
  const app = (id, version) => ({ id, version, tasksRunning: 1, deployments: [] });
  let isAway = true, apps = [app("/shop/web", "v1")];
  const requests = serve({
    "GET /v2/apps": () => (isAway ? refuse(503, "away") : { apps }),
    "DELETE /v2/groups/shop": () => refuse(412, "Group '/shop' has changed"),
  });
  const page = await draw(test, DeleteGroup, { group: "/shop", close() {} }), button = page.find("button", "Delete all");
  await until(() => page.textContent.includes("away"));
  isAway = false;
  await until(() => page.textContent.includes("1 app is stopped"));
  page.find("input").enter("/shop");
  await until(() => !isOff(button));
  apps = [...apps, app("/shop/new", "v2")];
  button.dispatch("click");
  await until(() => page.textContent.includes("/shop/new") && page.textContent.includes("has changed") && !isOff(button));
  apps = [];
  button.dispatch("click");
  await until(() => page.textContent.includes("0 apps"));
  assert.deepEqual(requests.filter(({ request }) => request.startsWith("DELETE")).map(({ headers }) => headers["If-Match"]), ['"v1"', '"v2"']);
  await until(() => isOff(button) && button.attributes.title === "The group contains no apps");
});

test("a group is scaled or rolled back only in the version whose steps the dialog shows", async (test) => {
  const [newer, older] = ["2026-11-22T12:00:00.000Z", "2026-11-22T11:00:00.000Z"];
  const steps = [["StopApplication", "/shop/new"], ["StartApplication", "/shop/old"], ["ScaleApplication", "/shop/old"]].map(([action, app]) => ({ actions: [{ action, app }] }));
  for (const [dialog, label, body] of [[ScaleGroup, "Scale all", { scaleBy: 2 }], [RollBackGroup, "Roll back", { version: older }]]) {
    const requests = serve({ "GET /v2/groups/shop/versions": () => [newer, older], "PUT /v2/groups/shop": () => ({ steps }) });
    let isClosed = false;
    const page = await draw(test, dialog, { group: "/shop", close: () => (isClosed = true) }), button = page.find("button", label);
    await until(() => !isOff(button));
    assert.match(page.textContent, /\/shop\/new is deleted.*\/shop\/old is created/s);
    button.dispatch("click");
    await until(() => isClosed);
    const writes = requests.filter(({ request }) => request.startsWith("PUT"));
    assert.deepEqual(writes.map((write) => [write.body, write.headers["If-Match"]]), [[body, undefined], [body, `"${newer}"`]]);
  }
});

test("each dialog that returns to an earlier version shows the warning of the masters", async (test) => {
  const versions = ["2026-11-22T12:00:00.000Z", "2026-11-22T11:00:00.000Z"], warning = "/db: mind the data";
  serve({
    ...Object.fromEntries(versions.map((version) => [`GET /v2/apps/db/versions/${encodeURIComponent(version)}`, () => ({ cmd: version })])),
    "GET /v2/apps/db/versions": () => ({ versions }),
    "POST /drover/v1/plan": () => ({ changes: [], warnings: [warning] }),
    "GET /v2/groups/shop/versions": () => versions,
    "PUT /v2/groups/shop": () => ({ steps: [], warning }),
  });
  const rollout = { deployment: "d1", startedAt: versions[0], steps: [], revertWarning: warning };
  for (const dialog of [RollBack, Undo, RollBackGroup]) {
    const page = await draw(test, dialog, { app: { id: "/db", instances: 1 }, group: "/shop", rollout, versions, close() {} });
    await until(() => page.textContent.includes(warning));
  }
});

test("the dialog for deleting an app names the deployment that it cancels", async (test) => {
  serve({ "GET /v2/apps": () => ({ apps: [] }) });
  const rollout = { startedAt: "2026-11-22T12:00:00Z", steps: [{ apps: [{ app: "/web" }, { app: "/api" }] }] };
  const page = await draw(test, Delete, { app: { id: "/web", running: 1 }, rollout, versions: 1, close() {} });
  assert.match(page.textContent, /Cancels the deployment that started .*, also for \/api\./);
});

test("a request for a plan is repeated while no master answers, but not after a rejection", async (test) => {
  const outcomes = [() => refuse(503, "no leader"), () => refuse(422, "Object is not valid")];
  const requests = serve({ "POST /drover/v1/plan": () => outcomes.shift()() });
  const page = await draw(test, () => html`<p>${usePlan({ apps: [] }).problem?.message}</p>`, {});
  await until(() => page.textContent === "no leader");
  await until(() => page.textContent === "Object is not valid");
  await new Promise((go) => setTimeout(go, 2500));
  assert.equal(requests.length, 2);
});

test("a new app cannot have the name of one that is being deployed", async (test) => {
  const plan = ({ body }) => (body.force ? { changes: [{ change: "update", name: "/web", fields: [], effect: [] }] } : refuse(409, "App is locked"));
  serve({ "POST /drover/v1/plan": plan });
  const page = await draw(test, Editor, { path: [], query: new URLSearchParams("id=/web") });
  page.all("input").find(({ attributes }) => attributes.id === "f-cmd").enter("run");
  await until(() => page.textContent.includes("is the name of an existing app"));
});

test("changes of others can be merged only when the input is valid", async (test) => {
  const app = { id: "/web", cmd: "run", instances: 1 }, typed = '{ "id": "/web", "cmd": "ru';
  sessionStorage.setItem("drover-draft /web", JSON.stringify({ base: app, version: "2026-11-22T12:00:00Z", draft: app, typed: {}, text: typed, format: "JSON" }));
  serve({ "GET /v2/apps/web": () => ({ app: { ...app, instances: 2, version: "2026-11-22T13:00:00Z" } }) });
  const page = await draw(test, Editor, { path: ["web"], query: new URLSearchParams() });
  const take = await until(() => page.find("button", "Merge changes")), text = page.all("textarea").find(({ attributes }) => attributes.id === "text");
  assert.ok(isOff(take));
  take.dispatch("click");
  text.enter('{ "id": "/web", "cmd": "running", "instances": 1 }');
  await until(() => !isOff(take));
  take.dispatch("click");
  await until(() => !page.find("button", "Merge changes"));
  assert.deepEqual(JSON.parse(text.value), { id: "/web", cmd: "running", instances: 2 });
});
