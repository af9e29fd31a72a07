// @ts-check
// Standbys in words: the copies of the volumes of an instance that another node keeps.

import { html } from "./html.js";
import { Ago, State } from "./parts.js";
import { count, number } from "./format.js";

/** The node of a standby and the age of its data. @param {{ standby: Api["VolumeStandby"] }} props */
export function Standby({ standby: { node, at, copyingTo, isLate } }) {
  const text = at ? html`on ${node}, with the data from <${Ago} at=${at} />` : copyingTo ? `the first round is being copied to ${copyingTo}` : "none yet";
  return isLate ? html`<${State} mark="warn">late:<//> ${text}` : html`${text}`;
}

/** For the overview. @param {{ status: Api["StandbyStatus"] }} props */
export const StandbySummary = ({ status: { instances, whole, late, oldestAt } }) =>
  html`${late > 0 && html`<${State} mark="warn">${number(late)} late;<//> `}for ${number(whole)} of ${count(instances, "instance")}${oldestAt && html`, the oldest data from <${Ago} at=${oldestAt} />`}`;
