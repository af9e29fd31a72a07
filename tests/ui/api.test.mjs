// The paths of requests.

import "./page.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";
import { pathTo } from "../../ui/lib/api.js";

test("only ids of apps and groups keep their slashes", () => {
  assert.equal(pathTo("/v2/apps/{id}/versions/{version}", { id: "/shop/web", version: "10:00" }), "/v2/apps/shop/web/versions/10%3A00");
  assert.equal(pathTo("/v2/apps/{group}/*", { group: "/shop/" }), "/v2/apps/shop/*");
  assert.equal(pathTo("/v2/groups/{group}", { group: "/" }), "/v2/groups");
  assert.equal(pathTo("/drover/v1/tasks/{id}/stop", { id: "a/b?c" }), "/drover/v1/tasks/a%2Fb%3Fc/stop");
});
