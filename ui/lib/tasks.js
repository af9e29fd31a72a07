// @ts-check
// Components about tasks that several screens use.

import { html } from "./html.js";
import { ConfirmDialog } from "./parts.js";
import { shortTask, taskWord } from "./format.js";
import { pathTo, request } from "./api.js";

/** Whether a shell can start in a task. @param {Api["Task"]} task */
export const canEnter = ({ state }) => state === "running" || state === "killing";

/** The host ports of a task, each with a link. @param {{ task: Api["Task"], mark?: string }} props  mark: the text before each number */
export function Ports({ task: { address, ports, startedAt }, mark = "" }) {
  // An IPv6 address contains colons.
  const host = address?.includes(":") ? `[${address}]` : address;
  return ports.map((/** @type {number} */ port, /** @type {number} */ at) => html`${at > 0 && ", "}${host && startedAt
    ? html`<a href=${`http://${host}:${port}/`} target="_blank" rel="noreferrer" aria-label=${`Port ${port}, in a new tab`}>${mark}${port}</a>` : `${mark}${port}`}`);
}

/** Asks for confirmation before a task is stopped. @param {{ task: Api["Task"], close: () => void }} props */
export function StopTask({ task: { id, app, job, framework, frameworkName, node, volumes, oneOff }, close }) {
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("POST", pathTo("/drover/v1/tasks/{id}/stop", { id }));
    close();
  };
  const isInstance = app && !oneOff;
  const title = isInstance ? `Replace this instance of ${app}?` : job ? `Stop this run of ${job}?` : "Stop this task?";
  const next = oneOff ? (oneOff === "before-deploy" ? `The rollout of ${app} fails.` : "It is not started again.") : app ? `Another instance starts, ${volumes?.length ? "with the same volumes" : "on this or another node"}.` : job ? "The run is not retried." : `Its framework ${frameworkName ?? framework} decides whether another task replaces it.`;
  return html`<${ConfirmDialog} title=${title} confirm=${isInstance ? "Replace" : "Stop"} danger command=${`drover tasks stop ${taskWord(id)}`} onAnswer=${answer}>
    <p>${shortTask(id)} on ${node} is stopped. ${next}</p>
  <//>`;
}
