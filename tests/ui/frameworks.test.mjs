// Frameworks: why they get no offers, their shares of the cluster, and their removal.

import { draw, serve, until } from "./browser.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";

const { Problem } = await import("../../ui/lib/api.js");
const { status } = await import("../../ui/lib/live.js");
const { namesOf, NodesWithoutOffer, reasonsOf } = await import("../../ui/lib/frameworks.js");
const { default: Frameworks } = await import("../../ui/screens/frameworks.js");
const { Remove } = await import("../../ui/screens/framework.js");

const GIB = 2 ** 30, AT = "2026-11-22T10:00:00Z";
const roomOf = (cpus, memBytes) => ({ cpus: { node: "n1", amount: cpus }, memBytes: { node: "n1", amount: memBytes } });
const CLUSTER = { capacity: { total: { cpus: 10, memBytes: 10 * GIB, diskBytes: 0, gpus: 0 } }, room: roomOf(2, GIB) };
const framework = (more) => ({
  id: "render-1", name: "render", roles: ["*"], state: "connected", since: AT, registeredAt: AT, tasks: {}, used: { cpus: 0, memBytes: 0, diskBytes: 0, gpus: 0 },
  offers: 0, unacknowledged: 0, ...more,
});

test("the reason why a framework gets no offers follows from what the masters report", () => {
  const full = roomOf(0.005, 2 ** 20), tasks = { running: 1 };
  const cases = [
    [{ state: "disconnected", removeAt: AT }, CLUSTER.room, "warn: Its subscription has ended"], [{ offers: 1 }, full, undefined],
    [{}, full, "warn: No node has free resources"], [{ tasks }, full, "off: No node has free resources"], [{}, null, "warn: No node is up"],
    [{}, CLUSTER.room, "off: It has declined the free resources"], [{ suppressedRoles: ["*"] }, CLUSTER.room, "off: It has sent SUPPRESS"],
  ];
  for (const [more, room, expected] of cases) {
    status.value = { ...CLUSTER, room };
    const [reason] = reasonsOf(framework(more), "render");
    assert.equal(reason && `${reason.state}: ${reason.because}`.slice(0, expected?.length), expected);
  }
});

test("the reason of the leader is a problem unless the framework has chosen it or has tasks", () => {
  status.value = CLUSTER;
  const why = (kind) => ({ offers: 0, summary: "role eng has reached its limit", next: "Raise it.", nodes: [{ kind }] });
  for (const [kind, tasks, state] of [["quota", {}, "warn"], ["quota", { running: 1 }, "off"], ["declined", {}, "off"]]) {
    const [reason] = reasonsOf(framework({ tasks }), "render", why(kind));
    assert.deepEqual([reason.state, reason.because, reason.next], [state, "Role eng has reached its limit.", "Raise it."]);
  }
});

test("frameworks with the same name are shown with their ids", () => {
  const names = namesOf([{ id: "a-1", name: "a" }, { id: "a-2", name: "a" }, { id: "b-1", name: "b" }, { id: "framework-1", name: "" }]);
  assert.deepEqual([...names.values()], ["a-1", "a-2", "b", "framework-1"]);
});

test("the screen shows the shares of frameworks and roles, and the offers", async (test) => {
  status.value = CLUSTER;
  const blender = framework({ id: "blender-1", name: "blender", tasks: { running: 2 }, used: { cpus: 1, memBytes: 2 * GIB, diskBytes: 0, gpus: 0 }, offers: 1, unacknowledged: 3 });
  const role = (name, cpus, more) => ({ name, weight: 1, used: { cpus, memBytes: 0, diskBytes: 0, gpus: 0 }, share: cpus / 10, shareOf: "cpus", tasks: cpus, ...more });
  const limited = { limit: { cpus: 3, gpus: 0 }, guarantee: { memBytes: GIB }, consumed: { cpus: 3 }, weight: 2 };
  serve({
    "GET /drover/v1/frameworks": () => ({ frameworks: [blender, framework({ state: "disconnected", removeAt: AT })] }),
    "GET /drover/v1/offers": () => ({ offers: [{ id: "o1", framework: "blender-1", role: "data", node: "n1", resources: { cpus: 1.5, memBytes: GIB }, ageMs: 4000 }] }),
    "GET /drover/v1/roles": () => ({ roles: [role("apps", 2), role("eng", 3, limited), role("eng/web", 1, { parent: "eng" })], total: CLUSTER.capacity.total }),
  });
  const page = await draw(test, Frameworks, { path: [], query: new URLSearchParams() });
  const tables = await until(() => page.all("tbody").length === 3 && page.all("tbody"));
  const [frameworks, roles, offers] = tables.map((body) => body.all("tr").map((row) => row.childNodes.map((cell) => cell.textContent.trim())));
  assert.equal(page.find("h1").textContent, "render is disconnected");
  // Without the state and the roles.
  assert.deepEqual(frameworks.map(([name, , , ...amounts]) => [name, ...amounts]), [["render", "0 %", "0", "0", "0"], ["blender", "20 %", "2", "1", "3"]]);
  assert.deepEqual(roles, [
    ["eng", "2", "30 %", "3 CPUs", "1 GiB of memory", "3 CPUs and 0 GPUs, reached", "3"], ["eng/web", "1", "10 %", "1 CPU", "–", "–", "1"],
    ["apps", "1", "20 %", "2 CPUs", "–", "–", "2"],
  ]);
  assert.deepEqual(offers, [["blender", "n1", "data", "1.5", "1 GiB", "4 s"]]);
});

test("nodes without an offer are listed by their reason", async (test) => {
  const nodes = [{ kind: "quota", message: "role eng has reached its limit", count: 3, names: ["n1", "n2"] }];
  const page = await draw(test, NodesWithoutOffer, { id: "render-1", nodes });
  const [row] = page.find("tbody").all("tr").map((one) => one.childNodes.map((cell) => cell.textContent.trim()));
  assert.deepEqual(row, ["n1, n2 and 1 more", "Role eng has reached its limit."]);
});

test("a framework with tasks is removed after the user types its id", async (test) => {
  const requests = serve({});
  let isDone = false;
  const page = await draw(test, Remove, { framework: framework({ tasks: { running: 1, staging: 1 }, unacknowledged: 1 }), done: () => (isDone = true), leave() {} });
  assert.match(page.textContent, /Its 2 tasks are killed\. 1 status update that it has not acknowledged is deleted\. It can only/);
  const button = page.find("button", "Remove"), isOff = () => button.attributes["aria-disabled"] === "true";
  assert.ok(isOff());
  page.find("input").enter("render-1");
  await until(() => !isOff());
  button.dispatch("click");
  await until(() => isDone);
  assert.deepEqual(requests.map(({ request }) => request), ["POST /drover/v1/frameworks/render-1/remove"]);
});

test("the page recognizes in the responses of all APIs that there is no leader", () => {
  assert.ok(new Problem(503, { error: "no master leads", code: "D1001" }).isNoLeader);
  assert.ok(new Problem(503, { message: "Could not determine the current leader" }, "D1001").isNoLeader);
  assert.ok(!new Problem(503, { message: "this master is stopping" }).isNoLeader);
});
