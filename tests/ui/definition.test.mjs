// Definitions of apps: node --test tests/ui/*.test.mjs

import assert from "node:assert/strict";
import { test } from "node:test";
import { changeOf, definitionOf, differences, jsonText, linesOf, merge } from "../../ui/lib/definition.js";
import { FORMATS } from "../../ui/lib/formats.js";
import { PARTS } from "../../ui/screens/editor-fields.js";

test("only fields of a definition count as differences", () => {
  const before = { id: "/a", version: "1", env: { A: "1", B: "2" }, cpus: 1, labels: {}, tasks: [1], args: [] };
  const after = { id: "/a", version: "2", env: { A: "0", C: "3" }, cpus: 1, constraints: [["rack", "UNIQUE"]] };
  assert.deepEqual(differences(before, after), [
    { path: "constraints", before: undefined, after: [["rack", "UNIQUE"]] },
    { path: "env.A", before: "1", after: "0" },
    { path: "env.B", before: "2", after: undefined },
    { path: "env.C", before: undefined, after: "3" },
  ]);
  assert.deepEqual(differences(before, before), []);
});

test("each file is a field of its own", () => {
  const same = { path: "/a", sha256: "aa", mode: "0644" }, stored = { path: "/b.ini", sha256: "b".repeat(64), mode: "0644" }, typed = { path: "/b.ini", text: "x", mode: "0644" };
  assert.deepEqual(differences({ files: [same, stored] }, { files: [same, typed] }), [{ path: "files./b.ini", before: `0644 sha256:${"b".repeat(16)}`, after: typed }]);
});

test("changes of two people are merged, and the user's own value wins", () => {
  const base = { id: "/a", mem: 32, cpus: 1, env: { A: "1", B: "1" } };
  const mine = { id: "/a", mem: 64, cpus: 1, env: { A: "2", B: "1" } };
  const theirs = { id: "/a", mem: 48, cpus: 2, env: { A: "1", C: "3" } };
  assert.deepEqual(merge(base, mine, theirs), { id: "/a", mem: 64, cpus: 2, env: { A: "2", C: "3" } });
  assert.deepEqual(merge(base, { id: "/a", mem: 32, cpus: 1 }, theirs), { id: "/a", mem: 48, cpus: 2 }, "a removed member stays removed");
});

test("a request contains only changed members, or all if a member was removed", () => {
  const base = { id: "/a", cmd: "x", mem: 32, env: { A: "1" } };
  assert.deepEqual(changeOf(base, { ...base, mem: 64, env: {} }), { isWhole: false, body: { mem: 64, env: {} } });
  const draft = { id: "/a", args: ["x"], mem: 32, env: { A: "1" } };
  assert.deepEqual(changeOf(base, draft), { isWhole: true, body: draft });
});

test("the text of a definition is valid JSON with the same value", () => {
  const app = { id: "/a", constraints: [["zone", "GROUP_BY"]], env: {}, args: ["x".repeat(80), "{\"a\": 1}\n"], upgradeStrategy: { minimumHealthCapacity: 0.5 }, user: null };
  assert.deepEqual(JSON.parse(jsonText(app)), app);
  assert.ok(jsonText(app).includes('"constraints": [["zone", "GROUP_BY"]],\n'));
});

const field = (/** @type {string} */ id, app = {}) => PARTS.flatMap(([, , fields]) => fields(app)).find((one) => one.id === id);

test("a field can parse its own text and keeps everything else", () => {
  const app = {
    instances: 4, cpus: 0.5, mem: 512, cmd: "exec x", env: { A: "1=2", B: "", KEY: { secret: "/shop/key" }, URL: { template: `a=\${secret.key|url}` } }, volumes: [{ name: "data", path: "/a:b", size: 1024 }, { name: "d", path: "d", of: "/db", readOnly: true }],
    labels: { team: "shop", HAPROXY_0_VHOST: "a.example,b.example" }, dependencies: ["/db"],
    portDefinitions: [{ port: 10004, protocol: "tcp", name: "http", labels: { VIP: "x" } }, { port: 0, protocol: "udp", name: "53" }, { port: 10005, protocol: "tcp" }],
    healthChecks: [{ protocol: "HTTP", path: "/health", intervalSeconds: 5 }], upgradeStrategy: { minimumHealthCapacity: 0.75, maximumOverCapacity: 0 },
    constraints: [["zone", "GROUP_BY", "3"], ["rack", "UNIQUE"], ["disk", "LIKE", "ssd.*"]], taskKillGracePeriodSeconds: 10, restart: "on-failure:3", highPriority: true,
    resourceLimits: { cpus: "unlimited", mem: 1024 }, notify: ["ops", "mail"], fetch: [{ uri: "https://a.example/x?a=b", extract: false, executable: true, cache: true, destPath: "bin/x=1", sha256: "ab" }],
    networks: [{ mode: "container", name: "cluster" }], reachableFrom: ["/reports", "role:ml"], egress: [],
    routes: [{ host: "a.example", path: "/", port: 8000, https: true, redirect: true }, { host: "b.example", path: "/x", portIndex: 0, https: false, redirect: false, shared: true }],
    rollout: { deadline: "5min", canary: 1, promote: "2min", maxErrors: "5%", rollback: true, keepData: "3d" }, beforeDeploy: { cmd: "shop migrate", timeout: "10min" },
    user: "shop", container: { docker: { image: "shop:1", forcePullImage: true }, volumes: [{ containerPath: "/data", hostPath: "/srv/a", mode: "RO" }] },
  };
  const other = {
    instances: 1, cpus: 2, mem: 64.5, cmd: "exec y", env: { C: "3", PIN: { secret: "pin" } }, volumes: [{ name: "x", path: "/x", size: "10G" }], labels: { HAPROXY_0_VHOST: "c.example" }, dependencies: [], portDefinitions: [{ port: 7, protocol: "tcp" }],
    healthChecks: [{ protocol: "TCP" }], upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0.125 }, constraints: [["rack", "GROUP_BY"], ["zone", "IS", "a"]], taskKillGracePeriodSeconds: 60,
    resourceLimits: { cpus: 2.5 }, fetch: [{ uri: "/srv/a.tar" }], routes: [{ host: "c.example", port: "http", redirect: false }],
    container: { docker: { image: "shop:2" }, volumes: [{ containerPath: "/data", hostPath: "/srv/b", mode: "RW" }] },
  };
  const sorted = (/** @type {any} */ value) => ({ ...value, constraints: [...value.constraints].sort() });
  for (const one of PARTS.flatMap(([, , fields]) => fields(app))) {
    assert.deepEqual(sorted(one.read(one.show(app), app)), sorted(app), one.id);
    const changed = one.read(one.show(other), app);
    assert.notEqual(one.show(other), one.show(app), one.id);
    assert.equal(one.show(changed), one.show(other), one.id);
    assert.deepEqual(sorted({ ...changed, [one.member]: [] }), sorted({ ...app, [one.member]: [] }), `${one.id} changes nothing else`);
  }
});

test("rollout and beforeDeploy disappear with their last part", () => {
  const app = { rollout: { deadline: "PT5M", canary: 0, rollback: false }, beforeDeploy: { args: ["shop", "migrate"] } };
  assert.deepEqual(["rollout-deadline", "rollout-canary", "rollout-rollback", "beforeDeploy-args"].map((id) => field(id, app)?.show(app)), ["5min", "", "false", "shop\nmigrate"]);
  assert.deepEqual(field("beforeDeploy-args", app)?.read("", field("rollout-deadline")?.read("", app)), {});
  assert.deepEqual(field("rollout-rollback")?.read("true", field("beforeDeploy-cmd")?.read("x", {})), { beforeDeploy: { cmd: "x" }, rollout: { rollback: true } });
  assert.throws(() => field("rollout-canary")?.read("one", app), /must be a number/);
});

test("a variable with a template has its own field", () => {
  const template = `db://\${secret.key}`, app = { env: { A: "1", URL: { template } } };
  assert.deepEqual([field("env")?.fits?.(app), field("env")?.show(app), field("template-env")?.show(app)], [true, "A=1", `URL=${template}`]);
  assert.deepEqual(field("template-env")?.read(`DB=${template}`, app).env, { A: "1", DB: { template } });
  assert.throws(() => field("env")?.read("URL=text", app), /with templates, but URL is in both/);
  assert.equal(field("template-env")?.fits?.({ env: { A: { template: `${template}\n` } } }), false);
});

test("variables and secrets are edited apart, and no text replaces a secret", () => {
  const app = { env: { A: "1", KEY: { secret: "alias" } }, secrets: { alias: { source: "/shop/key" } } };
  assert.deepEqual([field("env")?.fits?.(app), field("env")?.show(app), field("secret-env")?.show(app)], [true, "A=1", "KEY=/shop/key"]);
  assert.deepEqual(field("env")?.read("", app).env, { KEY: { secret: "alias" } });
  const draft = field("secret-env")?.read("KEY=/shop/key\nPIN=/shop/pin", app);
  assert.deepEqual(draft.env, { ...app.env, PIN: { secret: "/shop/pin" } });
  assert.deepEqual(changeOf(app, draft).body.secrets, app.secrets, "the request defines the names that it uses");
  assert.throws(() => field("env")?.read("KEY=text", app), /KEY is in both/);
  assert.deepEqual(definitionOf({ id: "/a", secrets: { "/key": { source: "/key" } } }), { id: "/a" });
});

test("the ports of a container on a bridge are only edited as JSON", () => {
  assert.deepEqual([{ portMappings: [] }, { docker: {} }].map((container) => field("ports")?.fits?.({ container })), [false, true]);
});

test("an app keeps its ports when it leaves the cluster network, and only there are they edited in place of mappings", () => {
  const mapping = { containerPort: 0, hostPort: 0, name: "http", protocol: "tcp", servicePort: 10004 };
  const app = { networks: [{ mode: "container" }], container: { type: "MESOS", portMappings: [mapping] } };
  assert.deepEqual([field("ports")?.fits?.(app), field("ports")?.show(app), Boolean(field("writes", app))], [true, "http:10004", true]);
  assert.deepEqual(changeOf(app, field("ports")?.read("", app)).body, { container: { type: "MESOS", portMappings: [] } });
  assert.deepEqual(field("network")?.read("host", app), { networks: [{ mode: "host" }], portDefinitions: [{ name: "http", protocol: "tcp", port: 10004 }] });
  assert.equal(field("ports")?.fits?.({ ...app, container: { portMappings: [{ ...mapping, containerPort: 80 }] } }), false);
});

test("an image puts a new app on the cluster network, and no other", () => {
  assert.deepEqual([{}, { networks: [{ mode: "host" }] }].map((app) => field("network")?.show(field("image")?.read("shop:1", app))), ["cluster", "host"]);
});

test("the line of routes cannot drop their options", () => {
  const fits = (/** @type {object} */ more) => field("routes")?.fits?.({ routes: [{ host: "a.example", ...more }] });
  assert.deepEqual([fits({ shared: true }), fits({ basicAuth: { users: ["a:b"] } })], [true, false]);
});

test("invalid input is an error", () => {
  for (const [id, text] of [["instances", "four"], ["instances", "1.5"], ["cpus", "0,5"], ["env", "A 1"], ["secret-env", "/key"], ["volumes", "/data"], ["volumes", "data:/data 10G"], ["ports", "a_b"], ["health", "health"], ["routes", "https://a.example"], ["routes", "a.example 8000"], ["only", "zone"], ["mem-limit", "2G"], ["fetch", "https://a.example/x sha265=ab"], ["minimumHealthCapacity", "101"]]) {
    assert.throws(() => field(id)?.read(text, {}), (/** @type {any} */ error) => /^must be/.test(error), `${id}: ${text}`);
  }
  assert.deepEqual(field("health")?.read("/up", {}), { healthChecks: [{ protocol: "HTTP", path: "/up" }] });
  assert.deepEqual(field("ports")?.read("http 8080 dns:53/udp", {}).portDefinitions, [{ port: 0, protocol: "tcp", name: "http" }, { port: 8080, protocol: "tcp" }, { port: 53, protocol: "udp", name: "dns" }]);
});

test("a definition is the same after it was written as TOML, also in a list of apps", () => {
  const app = { id: "/a", cpus: 0.5, cmd: "echo \"$A\"\n", constraints: [["zone", "GROUP_BY"]], env: { "A.B": "1" }, healthChecks: [{ command: { value: "true" } }] };
  assert.deepEqual(FORMATS.TOML.read(FORMATS.TOML.write({ ...app, user: null })), app);
  assert.deepEqual(FORMATS.TOML.read('[[apps]]\nid = "/a"'), { id: "/a" });
});

test("properties, constraints and variables are lines instead of JSON", () => {
  assert.deepEqual(linesOf({ ReadWritePaths: "/srv", Nice: "5" }), ["ReadWritePaths=/srv", "Nice=5"]);
  assert.deepEqual(linesOf([["hostname", "EQUALS", "n1"]]), ["hostname EQUALS n1"]);
  assert.deepEqual(linesOf([{ name: "A", value: "1" }]), ["A=1"]);
});

test("an app has an image with volumes, or writable paths", () => {
  const app = field("image")?.read("postgres:17", {});
  assert.deepEqual(field("mounts", app)?.read("/srv/db:/data", app).container, { docker: { image: "postgres:17" }, volumes: [{ containerPath: "/data", hostPath: "/srv/db", mode: "RW" }] });
  assert.throws(() => field("mounts", app)?.read("/srv/db", app));
  assert.deepEqual(field("image")?.read("", app), { networks: app.networks });
  assert.deepEqual(field("writes")?.read("/srv/a", { unit: { Nice: "5" } }), { unit: { Nice: "5", ReadWritePaths: "/srv/a" } });
});
