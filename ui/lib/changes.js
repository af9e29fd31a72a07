// @ts-check
// The recorded changes of an app or a job, and who has made them.

import { html, useState } from "./html.js";
import { Section } from "./parts.js";
import { count, list, moment } from "./format.js";
import { describe } from "./events.js";
import { useLive } from "./live.js";

/** @typedef {{ app?: string, job?: string }} Subject */

/** The number of changes that are shown at first. */
const LISTED = 5;

/** The newest changes, newest first. @param {Subject} of */
export const useChanges = (of) => useLive("/drover/v1/changes", of, { every: 60_000, concerns: ({ app, job, by }) => Boolean(by) && app === of.app && job === of.job }).data?.changes ?? [];

/** @param {Api["RecordedChange"]} change */
function changeText({ change, fields = [], instancesFrom, instancesTo, ...event }) {
  if (event.type === "run-changed" && event.state === "queued") return "was started";
  const others = fields.filter((path) => path !== "/instances").map((path) => path.slice(1));
  const parts = [change === "update" && instancesTo !== undefined && `scaled from ${instancesFrom} to ${instancesTo}`, others.length > 0 && `changed ${list(others)}`];
  return change === "create" ? "was created" : parts.filter(Boolean).join(", ") || describe({ ...event, by: undefined });
}

/** @param {{ of: Subject, changes: Api["RecordedChange"][] }} props */
export function ChangeLog({ of, changes }) {
  const [isAll, setAll] = useState(false);
  return changes.length > 0 && html`<${Section} id="changes" title="Changes" command=${`drover events ${of.app ? `--app ${of.app}` : `--job ${of.job}`}`}>
    <table><thead><tr><th scope="col" class="min">When</th><th scope="col">What</th></tr></thead>
      <tbody>${(isAll ? changes : changes.slice(0, LISTED)).map((change) => html`<tr>
        <td class="min when">${moment(change.at)}</td><td class="wrap">${changeText(change)}, by <b>${change.by}</b></td></tr>`)}</tbody></table>
    ${!isAll && changes.length > LISTED && html`<p class="more"><button type="button" class="btn quiet" onClick=${() => setAll(true)}>${count(changes.length - LISTED, "more change")}</button></p>`}
  <//>`;
}
