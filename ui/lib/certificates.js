// @ts-check
// The certificates of routed host names.

import { html } from "./html.js";
import { Ago, Button, Command, More, Section, State } from "./parts.js";
import { myRole, useLive } from "./live.js";
import { href } from "./router.js";
import { pathTo, request } from "./api.js";

/** The number of rows. Those with a problem come first. */
const ROWS_MAX = 100;

/** @type {Record<string, import("./marks.js").Mark>} */
const STATES = { expired: "bad", expiring: "warn", failing: "warn", pending: "busy", unmanaged: "off", supplied: "ok", valid: "ok" };

const rankOf = (/** @type {{ state: string }} */ { state }) => Object.keys(STATES).indexOf(state);

const useCertificates = () =>
  useLive("/drover/v1/certificates", {}, { every: 15_000, concerns: ({ type }) => ["certificate-changed", "app-changed", "node-changed"].includes(type) });

/** A section with those of all apps, or of one. It is omitted if there are none. @param {{ app?: string }} props */
export function Certificates({ app }) {
  const answer = useCertificates();
  const all = (answer.data?.certificates ?? []).filter(({ apps }) => !app || apps.includes(app)).toSorted((a, b) => rankOf(a) - rankOf(b));
  const retry = (/** @type {string} */ host) => request("POST", pathTo("/drover/v1/certificates/{host}/retry", { host })).then(answer.reload);
  return all.length > 0 && html`<${Section} id="certificates" title="Certificates" command="drover proxy certificates"><table>
    <thead><tr><th scope="col" class="say">Host name</th><th scope="col">State</th><th scope="col" class="m">Expires</th>${!app && html`<th scope="col" class="w">Apps</th>`}</tr></thead>
    <tbody>${all.slice(0, ROWS_MAX).map(({ host, apps, state, message, remedy, notAfter, retryAt }) => html`<tr key=${host}>
      <th scope="row" class="wrap">${host}</th>
      <td class="wrap"><${State} mark=${STATES[state] ?? "off"}>${state}<//> <span class="dim">${message}</span> ${remedy && !retryAt && html`<${Command} command=${remedy} />`}
        ${retryAt && html` <${Button} kind="quiet" allowed=${myRole() === "admin"} onClick=${() => retry(host)}>Try now<span class="vh"> for ${host}</span><//>`}</td>
      <td class="m">${notAfter ? html`<${Ago} at=${notAfter} />` : "–"}</td>
      ${!app && html`<td class="w wrap">${apps.map((id) => html`<a href=${href("app", id)}>${id}</a> `)}</td>`}</tr>`)}</tbody></table>
    <${More} shown=${ROWS_MAX} total=${all.length} noun="host names" /><//>`;
}
