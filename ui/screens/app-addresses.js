// @ts-check
// The addresses at which visitors reach an app, or why they do not.

import { html } from "../lib/html.js";
import { count } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { State } from "../lib/parts.js";
import { href } from "../lib/router.js";

/** The number of addresses that are shown. */
const SHOWN = 3;

/** What becomes a link. Labels are free text, and a wildcard is no address. */
const LINK = /^https?:\/\/[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:\d+)?(\/|$)/i;

/** @param {{ app: Api["MarathonApp"] }} props */
export function Addresses({ app }) {
  const asksEdges = Boolean(app.routes?.length) || Object.keys(app.labels ?? {}).some((label) => label.startsWith("HAPROXY_"));
  const answer = useLive(asksEdges ? "/drover/v1/urls" : null, { app: [app.id] }, { every: 3000 });
  const urls = (answer.data?.urls ?? []).filter(({ isPublished }) => isPublished);
  if (answer.problem) return html`<p class="addresses dim">Its addresses are unknown: ${answer.problem.message}</p>`;
  return urls.length > 0 && html`<ul class="addresses" aria-label="Addresses">
    ${urls.slice(0, SHOWN).map(({ url, reason, isPending }) => html`<li>
      ${url && (LINK.test(url) ? html`<a href=${url} target="_blank" rel="noreferrer">${url}</a>` : html`<b>${url}</b>`)} ${reason
        && html`<${State} mark=${isPending ? "busy" : "warn"}>${url ? reason : `Visitors cannot reach it: ${reason}`}<//>`}</li>`)}
    ${urls.length > SHOWN && html`<li class="dim">and <a href=${href("app", app.id, { tab: "details" })}>${count(urls.length - SHOWN, "more address", "more addresses")}</a></li>`}
  </ul>`;
}
