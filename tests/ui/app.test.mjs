// The screen of an app: its addresses, its tabs, and its figures, which must never look like zero while they are unknown.

import { draw, serve, until } from "./browser.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";

const { between, ratesOf } = await import("../../ui/lib/traffic.js");
const { tabOf } = await import("../../ui/screens/app.js");
const { Addresses } = await import("../../ui/screens/app-addresses.js");
const { Charts, highestOf } = await import("../../ui/screens/app-charts.js");
const { Canaries } = await import("../../ui/screens/app-rollout.js");
const { firstFields } = await import("../../ui/screens/editor-fields.js");

const edge = (node, process, total, failed = 0) => ({ node, counter: { process, total, failed } });
const AWAY = { node: "n2", missing: "edge n2 is not connected" };

test("only an address that a browser can open is a link, and one that does not work has its reason", async (test) => {
  const shown = async (...urls) => {
    serve({ "GET /drover/v1/urls": () => ({ urls: urls.map((url) => ({ isPublished: true, ...url })) }) });
    const page = await draw(test, Addresses, { app: { id: `/web-${urls.length}`, routes: [{ host: "a.test" }] } });
    await until(() => page.all("li").length > 0);
    return [page.all("li").map((item) => item.textContent.trim()), page.all("a").map((link) => link.textContent)];
  };
  const texts = ["https://*.a.test/", "http://a.test@b.test/", "tcp://n1:10000"];
  assert.deepEqual(await shown(...texts.map((url) => ({ url }))), [texts, []]);
  assert.deepEqual(
    await shown({ url: "http://a.test:8080/api", reason: "no certificate" }, { reason: "no instance is up" }),
    [["http://a.test:8080/api no certificate", "Visitors cannot reach it: no instance is up"], ["http://a.test:8080/api"]]);
});

test("addresses without a tab lead to the tab that has their section", () => {
  const cases = [["", ""], ["", "#log"], ["", "#one-offs"], ["", "#volumes"], ["version=2027", ""], ["versions=all", ""], ["tab=details&version=2027", ""], ["tab=constructor", ""]];
  assert.deepEqual(cases.map(([query, hash]) => tabOf(new URLSearchParams(query), hash)), ["overview", "overview", "instances", "details", "history", "history", "details", "overview"]);
});

test("only readings of the same counters are subtracted", () => {
  const before = { at: 0, edges: [edge("n1", 7, 100, 5), edge("n2", 8, 10)] };
  const after = (at, ...edges) => between(before, { at, edges });
  assert.deepEqual(after(2000, edge("n1", 7, 110, 6), edge("n2", 8, 14)), { from: 0, to: 2000, total: 14, failed: 1 });
  assert.equal(after(2000, edge("n1", 9, 200, 6), edge("n2", 8, 14)), null, "HAProxy was reloaded");
  assert.equal(after(2000, edge("n1", 7, 90, 6), edge("n2", 8, 14)), null, "a port was removed");
  assert.equal(after(2000, edge("n1", 7, 110, 6), AWAY), null);
  assert.equal(after(60_000, ...before.edges), null, "the page was hidden");
  assert.equal(between({ at: 0, edges: [AWAY] }, { at: 2000, edges: [AWAY] }), null);
});

test("a step has the rate of the time that was measured in it, and none without such time", () => {
  const intervals = [{ from: 4000, to: 6000, total: 20, failed: 2 }, { from: 6000, to: 7000, total: 0, failed: 0 }, { from: 16_000, to: 18_000, total: 0, failed: 0 }];
  assert.deepEqual(ratesOf(intervals, 0, 5000, 4), { total: [10, 5, null, 0], failed: [1, 0.5, null, 0] });
});

test("the usage of instances is compared at the same times", () => {
  const history = (from, cpus) => ({ from, stepMs: 10, series: { cpus } });
  assert.deepEqual(highestOf([{ series: {} }, history(0, [1, null, null, 4]), history(10, [0, null, 5])], "cpus", -10, 10, 6), [null, 1, 0, null, 5, null]);
  assert.deepEqual([5, 20].map((step) => highestOf([history(0, [1, 3, 2])], "cpus", 0, step, 3)), [[1, 1, 3], [3, 2, null]]);
});

test("charts without figures have the reason", async (test) => {
  serve({ "GET /drover/v1/usage": () => ({ series: {}, missing: "node n1 does not respond" }) });
  const data = { app: { running: 1, cpus: 1, memBytes: 1 }, tasks: [{ id: "web.1", state: "running" }] };
  const page = await draw(test, Charts, { data, traffic: { data: { edges: [AWAY] }, intervals: [] } });
  await until(() => /node n1/.test(page.textContent));
  const [node, edges] = ["Unknown: node n1 does not respond", "Unknown: edge n2 is not connected"];
  assert.deepEqual(page.all("figure").map((figure) => figure.find("p").textContent), [node, node, edges, edges]);
});

test("the requests of canaries name what is not counted", async (test) => {
  const text = async (canaries, edges = [edge("n1", 7, 1)]) =>
    (await draw(test, Canaries, { traffic: { data: { edges, canaries: { total: 0, failed: 0, unknownEdges: [], ...canaries } } } })).textContent;
  assert.equal(await text({ total: 200, failed: 3, maxErrors: "5%" }), "Canaries: 200 requests, 3 errors (1.5 %) The limit is 5%.");
  assert.match(await text({ total: 1, unknownEdges: ["n2"] }), /1 request, 0 errors The requests at n2 are unknown/);
  assert.match(await text({}), /^No request/);
  assert.match(await text({ isUnreachable: true }), /cannot connect/);
  assert.match(await text({}, [{ node: "n1" }]), /not known. No edge serves an HTTP port/);
});

test("a new app gets its route from a host name and a port", () => {
  const type = (app, id, text) => firstFields(app).find((field) => field.id === id).read(text, app);
  assert.deepEqual(firstFields({}).map(({ label }) => label), ["Name", "Image", "Command", "Host name", "Volumes"]);
  const app = type(type(type({}, "host", "a.test"), "host-port", "80"), "host", "https://shop.test/api");
  assert.deepEqual(app.routes, [{ host: "shop.test", path: "/api", https: true, redirect: true, port: 80 }]);
  assert.deepEqual(type(app, "host", " "), {});
  assert.throws(() => type(app, "host", "a.test b.test"), /one name/);
  assert.equal(firstFields({}).find(({ id }) => id === "host").fits({ routes: [...app.routes, { host: "b.test" }] }), false);
});
