// @ts-check
// Changes of all apps in a group, each with a dialog that lists the affected apps.

import { html, useEffect, useState } from "../lib/html.js";
import { ConfirmDialog, State } from "../lib/parts.js";
import { count } from "../lib/format.js";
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
