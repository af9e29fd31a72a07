// @ts-check
// The entry point: finds out who the user is, and shows the screen of the current address.

import { html, render, useEffect, useState } from "./lib/html.js";
import { Loading, ErrorMessage, Sprite } from "./lib/parts.js";
import { connection, read, status, who } from "./lib/live.js";
import { followLinks, route } from "./lib/router.js";
import { Shell } from "./shell.js";

/** Screens by the first part of the address. Each is loaded when it is first opened. @type {Record<string, () => Promise<any>>} */
const SCREENS = {
  "": () => import("./screens/overview.js"),
  apps: () => import("./screens/apps.js"),
  edit: () => import("./screens/editor.js"),
  new: () => import("./screens/editor.js"),
  jobs: () => import("./screens/jobs.js"),
  graph: () => import("./screens/graph.js"),
  events: () => import("./screens/events.js"),
  "new-job": () => import("./screens/job-editor.js"),
  tasks: () => import("./screens/tasks.js"),
  nodes: () => import("./screens/nodes.js"),
  network: () => import("./screens/network.js"),
  volumes: () => import("./screens/volumes.js"),
  backups: () => import("./screens/backups.js"),
  rehearsals: () => import("./screens/rehearsals.js"),
  secrets: () => import("./screens/secrets.js"),
  notifiers: () => import("./screens/notifiers.js"),
  frameworks: () => import("./screens/frameworks.js"),
  settings: () => import("./screens/settings.js"),
};

function Screen() {
  const { path, query } = route.value;
  const [name = "", ...rest] = path;
  const [screen, setScreen] = useState(/** @type {any} */ ({}));
  useEffect(() => {
    const load = SCREENS[name] ?? (() => import("./screens/missing.js"));
    load().then((module) => setScreen({ name, View: module.default }), (problem) => {
      // After an upgrade, the master no longer has the files of the previous release. A reload gets the new page.
      if (connection.value.state === "live" && performance.now() > 10_000) location.reload();
      else setScreen({ name, problem });
    });
  }, [name]);
  if (screen.name !== name) return html`<${Loading} />`;
  return screen.problem ? html`<${ErrorMessage} problem=${screen.problem} />` : html`<${screen.View} path=${rest} query=${query} />`;
}

function Page() {
  const [Login, setLogin] = useState(/** @type {any} */ (null));
  const isNobody = who.value === false;
  useEffect(() => {
    if (isNobody) import("./screens/login.js").then((module) => setLogin(() => module.default));
  }, [isNobody]);
  useEffect(() => {
    const { path } = route.value;
    document.title = [path.at(-1) ?? "overview", status.value?.name, "drover"].filter(Boolean).join(" · ");
  }, [route.value, status.value?.name]);
  if (isNobody) return Login && html`<${Sprite} /><${Login} />`;
  return who.value && html`<${Shell}><${Screen} /><//>`;
}

/** @returns {Promise<void>} */
async function begin() {
  // A link of `drover ui` has its secret after the #, which the browser sends to no server.
  if (new URLSearchParams(location.hash.slice(1)).has("link")) return void (who.value = false);
  try {
    who.value = await read("/drover/v1/whoami");
  } catch {
    // The user is signed out, or there is no response yet. In the second case, try again.
    if (who.value === null) setTimeout(begin, 1000);
  }
}

followLinks();
begin();
const page = document.createElement("div");
page.id = "page";
document.body.append(page);
render(html`<${Page} />`, page);
