// @ts-check
// The addresses at which visitors reach an app. An address only has `https://` if edges have a certificate for it.

import { html } from "../lib/html.js";
import { count, millis } from "../lib/format.js";
import { now } from "../lib/live.js";
import { State } from "../lib/parts.js";
import { useCertificates } from "../lib/certificates.js";
import { href } from "../lib/router.js";

/** The number of addresses that are shown. */
const SHOWN = 3;

/** What browsers take as the host name of a link. Labels are free text, and a wildcard is no address. */
const HOST = /^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/i;

/**
 * The text and the link of a route, and what is wrong with it. While the scheme is unknown, the text has none, and the link has HTTP, which
 * edges redirect if they have a certificate.
 * @param {{ host: string, path?: string, https?: boolean }} route
 * @param {Partial<Api["Certificates"]>} [known] @param {number} [at]
 */
export function addressOf({ host, path = "/", https = true }, { certificates, isComplete } = {}, at = Date.now()) {
  const certificate = https ? certificates?.find((one) => one.host === host) : undefined;
  // An edge may have a file of its operator, which the leader only learns from its report.
  const lacksOne = certificate && !certificate.notAfter && isComplete;
  const scheme = certificate?.notAfter ? "https://" : !https || lacksOne ? "http://" : "", rest = host + (path === "/" ? "" : path);
  const problem = certificate?.notAfter && millis(certificate.notAfter) <= at ? "its certificate has expired"
    : lacksOne ? (certificate.state === "pending" ? "no certificate yet" : "no certificate") : "";
  return { text: scheme + rest, link: HOST.test(host) ? (scheme || "http://") + rest : undefined, problem };
}

/** @param {{ app: Api["MarathonApp"] }} props */
export function Addresses({ app }) {
  const labels = Object.entries(app.labels ?? {}).filter(([label]) => /^HAPROXY_\d+_VHOST$/.test(label));
  const routes = [...app.routes ?? [], ...labels.flatMap(([label, hosts]) =>
    hosts.split(/[\s,]+/).filter(Boolean).map((host) => ({ host, path: app.labels?.[label.replace(/VHOST$/, "PATH")]?.match(/^\/\S*/)?.[0] })))];
  const certificates = useCertificates(routes.length > 0);
  return routes.length > 0 && html`<ul class="addresses" aria-label="Addresses">
    ${routes.slice(0, SHOWN).map((route) => addressOf(route, certificates.problem ? undefined : certificates.data, now.value)).map(({ text, link, problem }) => html`<li>
      ${link ? html`<a href=${link} target="_blank" rel="noreferrer">${text}</a>` : html`<b>${text}</b>`} ${problem && html`<${State} mark="warn">${problem}<//>`}</li>`)}
    ${routes.length > SHOWN && html`<li class="dim">and <a href=${href("app", app.id, { tab: "details" })}>${count(routes.length - SHOWN, "more address", "more addresses")}</a></li>`}
  </ul>`;
}
