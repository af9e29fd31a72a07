// @ts-check
// Changes of all apps in a group, each with a dialog that lists the affected apps.

import { html, useEffect, useState } from "../lib/html.js";
import { ConfirmDialog, State } from "../lib/parts.js";
import { clock, count, day } from "../lib/format.js";
import { pathTo, request, RETRY } from "../lib/api.js";
import { go, href } from "../lib/router.js";
import { isIn, consequencesOf, parentOf, readRelated } from "../lib/apps.js";

/** The number of apps that are listed. */
const NAMED_MAX = 20;

/**
 * @param {{ group: string, close: () => void, title: string, confirm: string, command: string, note: string, send: (apps: Api["MarathonApp"][]) => Promise<any> }} props
 *   send: gets the apps that the dialog shows
 */
function Change({ group, close, title, confirm, command, note, send }) {
  const [{ apps, lost, problem }, setFound] = useState(/** @type {{ apps?: Api["MarathonApp"][], lost?: string[], problem?: any }} */ ({}));
  const look = () => void readRelated(`${group}/`).then((all) => {
    const apps = all.filter(({ id }) => isIn(id, group));
    setFound({ apps, lost: consequencesOf(apps, all) });
  }).catch((problem) => setFound({ problem }));
  useEffect(look, []);
  useEffect(() => {
    const timer = problem && setTimeout(look, RETRY);
    return () => clearTimeout(timer);
  }, [problem]);
  const answer = async (/** @type {boolean} */ isYes) => {
    try {
      if (isYes) await send(apps ?? []);
    } catch (refused) {
      // The group may contain other apps by now.
      look();
      throw refused;
    }
    close();
  };
  const wait = problem ? problem.message : !apps ? "Loading the apps" : !apps.length && "The group contains no apps";
  const running = (apps ?? []).reduce((sum, { tasksRunning = 0 }) => sum + tasksRunning, 0);
  return html`<${ConfirmDialog} title=${title} confirm=${confirm} danger name=${group} command=${command} disabled=${wait} onAnswer=${answer}>
    ${!apps ? html`<p class="dim" role="status">${problem?.message ?? "Loading the apps."}</p>` : html`
      <p>${count(running, "instance")} of ${count(apps.length, "app")} ${running === 1 ? "is" : "are"} stopped. ${note}</p>
      <ul>${apps.slice(0, NAMED_MAX).map(({ id, tasksRunning = 0 }) => html`<li>${id} <span class="dim">${count(tasksRunning, "instance")}</span></li>`)}
        ${apps.length > NAMED_MAX && html`<li>and ${count(apps.length - NAMED_MAX, "more app")}</li>`}
        ${apps.some(({ deployments }) => deployments?.length) && html`<li><${State} mark="warn">their current deployments are cancelled<//></li>`}
        ${lost?.map((text) => html`<li><${State} mark="warn">${text}<//></li>`)}</ul>`}
  <//>`;
}

/** @param {{ group: string, close: () => void }} props */
export const StopGroup = ({ group, close }) => html`<${Change} group=${group} close=${close} title=${`Stop all apps in ${group}?`} confirm="Stop all" command=${`drover apps stop ${group}/ --force`}
  note="Their definitions are kept." send=${(/** @type {Api["MarathonApp"][]} */ apps) => request("PATCH", "/v2/apps", { query: { force: true }, body: apps.map(({ id }) => ({ id, instances: 0 })) })} />`;

/** @param {{ group: string, close: () => void }} props */
export function DeleteGroup({ group, close }) {
  const send = async (/** @type {Api["MarathonApp"][]} */ apps) => {
    // Fails if apps in the group have been changed or created since then, because the dialog did not show them.
    const version = apps.map((app) => app.version).sort().at(-1);
    await request("DELETE", pathTo("/v2/groups/{group}", { group }), { query: { force: true }, ifMatch: version });
    const above = parentOf(group);
    go(above === "/" ? href("apps") : href("group", above));
  };
  return html`<${Change} group=${group} close=${close} title=${`Delete ${group} and all apps in it?`} confirm="Delete all" command=${`drover apps delete ${group}/`}
    note="Their definitions and all versions are deleted permanently." send=${send} />`;
}

/** What the actions of a deployment do with an app. @type {Record<string, string>} */
const ACTIONS = { StopApplication: "is deleted", ScaleApplication: "is scaled", RestartApplication: "is updated" };

/**
 * A dialog for a change that the master plans. It shows the steps first, and sends the change only for the version that they are for.
 * @param {{ group: string, close: () => void, title: string, confirm: string, command: string, body: (versions: string[]) => Record<string, any> | string, children: (versions: string[]) => any }} props
 *   body: the change, or why there is none; versions: those of the group, newest first
 */
function Planned({ group, close, title, confirm, command, body, children }) {
  const path = pathTo("/v2/groups/{group}", { group });
  const [versions, setVersions] = useState(/** @type {string[] | undefined} */ (undefined));
  const [plan, setPlan] = useState(/** @type {{ key?: string, steps?: { actions: { action: string, app: string }[] }[], warning?: string, problem?: any }} */ ({}));
  const look = () => void request("GET", pathTo("/v2/groups/{group}/versions", { group })).then(setVersions, (problem) => setPlan({ problem }));
  useEffect(look, []);
  const change = versions ? body(versions) : "Loading the versions", key = JSON.stringify([change, versions?.[0]]);
  useEffect(() => {
    let isCurrent = true;
    if (typeof change !== "string") {
      request("PUT", path, { query: { dryRun: true }, body: change })
        .then((planned) => ({ key, steps: [], ...planned }), (problem) => ({ key, problem }))
        .then((found) => isCurrent && setPlan(found));
    }
    return () => void (isCurrent = false);
  }, [key]);
  const answer = async (/** @type {boolean} */ isYes) => {
    try {
      if (isYes && typeof change !== "string") await request("PUT", path, { body: change, ifMatch: versions?.[0] });
    } catch (refused) {
      look();
      throw refused;
    }
    close();
  };
  const { steps, warning, problem } = plan.key === key || !versions ? plan : {};
  const wait = problem?.message ?? (typeof change === "string" ? change : !steps && "Planning the change");
  const actions = (steps ?? []).flatMap((step) => step.actions), created = actions.filter(({ action }) => !ACTIONS[action]).map(({ app }) => app);
  const shown = actions.filter(({ action }) => ACTIONS[action]);
  return html`<${ConfirmDialog} title=${title} confirm=${confirm} danger=${shown.some(({ action }) => action === "StopApplication")} command=${command} disabled=${wait} onAnswer=${answer}>
    ${children(versions ?? [])}
    ${wait ? html`<p class="dim" role="status">${wait}</p>` : !shown.length ? html`<p>No app changes.</p>` : html`
      <ul>${shown.slice(0, NAMED_MAX).map(({ action, app }) => html`<li>${app} <span class="dim">${created.includes(app) ? "is created" : ACTIONS[action]}</span></li>`)}
        ${shown.length > NAMED_MAX && html`<li>and ${count(shown.length - NAMED_MAX, "more app")}</li>`}</ul>`}
    ${warning && html`<p><${State} mark="warn">${warning}<//></p>`}
  <//>`;
}

/** @param {{ group: string, close: () => void }} props */
export function ScaleGroup({ group, close }) {
  const [factor, setFactor] = useState("2");
  const body = () => (/^\d+(\.\d+)?$/.test(factor) ? { scaleBy: Number(factor) } : "Enter a number such as 2 or 0.5");
  return html`<${Planned} group=${group} close=${close} title=${`Scale all apps in ${group}`} confirm="Scale all" command=${`drover groups scale ${group} ${Number(factor) || 0}`} body=${body}
    children=${() => html`<p><label>Multiply the instances by <input type="text" inputmode="decimal" value=${factor} onInput=${(/** @type {any} */ event) => setFactor(event.target.value)} /></label></p>`} />`;
}

/** @param {{ group: string, close: () => void }} props */
export function RollBackGroup({ group, close }) {
  const [chosen, choose] = useState("");
  const body = (/** @type {string[]} */ versions) => (versions.length > 1 ? { version: chosen || versions[1] } : "The group has no earlier version");
  return html`<${Planned} group=${group} close=${close} title=${`Return ${group} to an earlier version`} confirm="Roll back" command=${`drover groups rollback ${group} ${chosen}`.trim()} body=${body}
    children=${(/** @type {string[]} */ versions) => versions.length > 1 && html`<p><label>Version <select value=${chosen || versions[1]} onChange=${(/** @type {any} */ event) => choose(event.target.value)}>
      ${versions.slice(1).map((version) => html`<option value=${version}>${day(version)} ${clock(version, true)}</option>`)}</select></label></p>`} />`;
}
