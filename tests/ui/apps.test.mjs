// The consequences of deleting apps.

import "./page.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";

const { isIn, consequencesOf, parentOf } = await import("../../ui/lib/apps.js");

test("a group contains the apps below its path, not those with a similar path", () => {
  assert.deepEqual(["/shop/web", "/shop/db/main", "/shops/web", "/shop"].filter((id) => isIn(id, "/shop")), ["/shop/web", "/shop/db/main"]);
  assert.deepEqual(["/shop/db/main", "/shop"].map(parentOf), ["/shop/db", "/"]);
});

test("deleting apps affects their host names and the apps that depend on them", () => {
  const all = [
    { id: "/shop/web", labels: { HAPROXY_0_VHOST: "shop.example", OWNER: "me" }, dependencies: ["/shop/db"] },
    { id: "/shop/db" },
    { id: "/mail", dependencies: ["/shop/db"], routes: [{ host: "mail.example", path: "/" }, { host: "shop.example", path: "/mail" }] },
  ];
  assert.deepEqual(consequencesOf(all.slice(0, 2), all), ["shop.example is no longer served", "/mail depends on it"]);
  assert.deepEqual(consequencesOf(all.slice(1, 2), all), ["/shop/web depends on it", "/mail depends on it"]);
  assert.deepEqual(consequencesOf(all.slice(2), all), ["mail.example is no longer served", "shop.example/mail is no longer served"]);
});

test("an app that depends on a group depends on the apps in it", () => {
  const all = [{ id: "/shop/db/main" }, { id: "/mail", dependencies: ["/shop/db"] }, { id: "/news", dependencies: ["/shop"] }, { id: "/old", dependencies: ["/shop/d"] }];
  assert.deepEqual(consequencesOf(all.slice(0, 1), all), ["/mail depends on it", "/news depends on it"]);
});

test("a long list of consequences is shortened", () => {
  const sites = Array.from({ length: 200 }, (_, n) => ({ id: `/site/${n}`, labels: { HAPROXY_0_VHOST: `${n}.example, www.${n}.example` } }));
  const others = Array.from({ length: 6 }, (_, n) => ({ id: `/other/${n}`, dependencies: ["/site/0"] }));
  const lost = consequencesOf(sites, [...sites, ...others]);
  assert.deepEqual(lost.slice(0, 2), ["0.example is no longer served", "www.0.example is no longer served"]);
  assert.deepEqual([lost.length, lost[5], lost[11]], [12, "395 more host names are no longer served", "1 more app depends on it"]);
});
