// @ts-check
// Notifiers: what waits for each, its last delivery or error, and a test. Definition files declare them.

import { html, useState } from "../lib/html.js";
import { Ago, Button, Command, Empty, Head, Icon, Loaded, More, Reasons, Section, State } from "../lib/parts.js";
import { count, millis, moment, number, shell } from "../lib/format.js";
import { useAnnounced } from "../lib/announce.js";
import { linesOf } from "../lib/definition.js";
import { myRole, problemsOf, useLive } from "../lib/live.js";
import { href } from "../lib/router.js";
import { pathTo, request } from "../lib/api.js";

/** The number of apps and jobs that the screen of a notifier names. */
const USERS_MAX = 50;

/** Deliveries are not events, so the data is requested this often. */
const OFTEN = { every: 3000, concerns: (/** @type {Api["Event"]} */ { type }) => type === "notifier-changed" };

/** The list, or one notifier: `/ui/notifiers`, `/ui/notifiers/NAME`. @param {{ path: string[] }} props */
export default ({ path: [name] }) => (name ? html`<${Notifier} key=${name} name=${name} />` : html`<${Notifiers} />`);

function Notifiers() {
  const answer = useLive("/drover/v1/notifiers", {}, OFTEN);
  const [test, result] = useTest(answer.reload);
  return html`<${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ { notifiers }) => {
    const failing = notifiers.filter(({ failing }) => failing).length, all = count(notifiers.length, "notifier");
    return html`
      <${Head} mark=${failing ? "bad" : notifiers.length ? "ok" : "off"} command="drover notifiers list"
        title=${failing ? `${number(failing)} of ${all} cannot deliver` : notifiers.length ? all : "No notifiers"}>
        They report failures and recoveries of the apps and jobs that name them in <code>notify</code>.<//>
      <${Reasons} warnings=${problemsOf("notifier")} />
      ${result}
      <${Section} title="All notifiers">${notifiers.length ? html`<table class="mid">
        <thead><tr><th scope="col">Notifier</th><th scope="col" class="w">Kind</th><th scope="col" class="w">Used by</th><th scope="col">Waiting</th><th scope="col" class="m">Last attempt</th><th scope="col"><span class="vh">Test</span></th></tr></thead>
        <tbody>${notifiers.map((one) => html`<tr key=${one.name}>
          <th scope="row" class="wrap"><a href=${href("notifier", one.name)}>${one.name}</a></th><td class="w">${one.kind}</td><td class="w">${usersText(one)}</td>
          <td><${Waiting} of=${one} /></td><td class="m wrap"><${LastAttempt} of=${one} /></td><td class="n">${test(one.name, "quiet")}</td></tr>`)}</tbody></table>`
        : html`<${Empty} title="Failures are reported nowhere"><p class="dim">Declare a webhook, a mail server or a job in <code>[[notifiers]]</code> of a definition file.</p>
          <${Command} command="drover apply -f notifiers.toml" /><//>`}<//>`;
  }}<//>`;
}

/** @param {{ name: string }} props */
function Notifier({ name }) {
  const answer = useLive(pathTo("/drover/v1/notifiers/{name}", { name }), {}, OFTEN);
  const [test, result] = useTest(answer.reload);
  return html`<${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ { notifier, definition, notices }) => {
    const { failing, waiting, dropped, owner, apps, jobs, lastDelivery, lastError } = notifier, { job } = /** @type {{ job?: string }} */ (definition);
    const users = [...apps.map((app) => ["app", app]), ...jobs.map((job) => ["job", job])];
    return html`
      <${Head} mark=${failing ? "bad" : waiting ? "busy" : "ok"} crumbs=${[["Notifiers", href("notifiers")], [name, href("notifier", name)]]}
        title=${failing ? `${name} cannot deliver` : waiting ? `${count(waiting, "notice waits", "notices wait")} for ${name}` : `Nothing waits for ${name}`} end=${test(name, "")} command=${`drover notifiers show ${shell(name)}`}>
        It reports on ${usersText(notifier)}.${dropped > 0 && ` ${count(dropped, "notice was", "notices were")} dropped; the next message says so.`}<//>
      <${Reasons} warnings=${problemsOf("notifier", name)} />
      ${result}
      ${notices.length > 0 && html`<${Section} title="Waiting">
        <ol class="events">${notices.toReversed().map(({ id, at, headline }) => html`<li key=${id}><${Icon} mark="busy" /><time class="dim" dateTime=${at}>${moment(at)}</time><span>${headline}</span></li>`)}</ol>
        <${More} shown=${notices.length} total=${waiting} noun="notices" /><//>`}
      <${Section} title="About"><dl class="facts">
        ${job ? html`<dt>Deliveries</dt><dd>the runs of <a href=${href("job", job)}>${job}</a></dd>`
          : html`<dt>Last delivery</dt><dd><${Attempt} of=${lastDelivery} /></dd><dt>Last error</dt><dd><${Attempt} of=${lastError} /></dd>`}
        ${users.length > 0 && html`<dt>Used by</dt><dd>${users.slice(0, USERS_MAX).map(([kind, user], at) => html`${at > 0 && ", "}<a href=${href(kind, user)}>${user}</a>`)}
          ${users.length > USERS_MAX && ` and ${number(users.length - USERS_MAX)} more`}</dd>`}
        ${owner && html`<dt>Owner</dt><dd>It belongs to the files of <b>${owner}</b>.</dd>`}
        <dt>Definition</dt><dd>${linesOf(definition).map((line) => html`<p><code>${line}</code></p>`)}</dd>
      </dl><//>`;
  }}<//>`;
}

/** `2 apps, 1 job, nodes`. @param {Api["NotifierItem"]} notifier */
const usersText = ({ apps, jobs, nodes, covers = [] }) => [...covers.map((path) => (path === "/" ? "the whole cluster" : `all in ${path}`)), apps.length && count(apps.length, "app"), jobs.length && count(jobs.length, "job"), nodes && "all nodes"].filter(Boolean).join(", ") || "no app or job";

/** @param {{ of: Api["NotifierItem"] }} props */
const Waiting = ({ of: { waiting, waitingSince, failing } }) => (waiting || failing
  ? html`<${State} mark=${failing ? "bad" : "busy"}>${count(waiting, "notice")}<//>${waitingSince && html` <span class="dim m">for <${Ago} at=${waitingSince} plain /></span>`}`
  : html`<span class="dim">nothing</span>`);

/** The later one of the last delivery and the last error. @param {{ of: Api["NotifierItem"] }} props */
function LastAttempt({ of: { kind, lastDelivery, lastError } }) {
  if (kind === "job") return html`<span class="dim">see the runs of its job</span>`;
  const hasFailed = lastError && !(millis(lastDelivery?.at) >= millis(lastError.at));
  return html`${(hasFailed || lastDelivery) && html`<${State} mark=${hasFailed ? "bad" : "ok"}>${hasFailed ? "failed" : "delivered"}<//> `}<${Attempt} of=${hasFailed ? lastError : lastDelivery} />`;
}

/** @param {{ of?: Api["DeliveryAttempt"] }} props */
const Attempt = ({ of }) => (of ? html`${moment(of.at)}: ${of.response}` : html`<span class="dim">none since the leader was elected</span>`);

/**
 * A function that makes the button for a test, which only administrators see, and the result of the last test.
 * @param {() => void} reload @returns {[(name: string, kind: "quiet" | "") => unknown, unknown]}
 */
function useTest(reload) {
  const [last, setLast] = useState(/** @type {(Api["NotifierTest"] & { name: string }) | null} */ (null));
  const text = last ? `The test of ${last.name} ${last.delivered ? "succeeded" : "failed"}: ${last.response}` : "";
  useAnnounced(text);
  const send = async (/** @type {string} */ name) => {
    setLast(null);
    setLast({ name, ...(await request("POST", pathTo("/drover/v1/notifiers/{name}/test", { name }))) });
    reload();
  };
  return [
    (name, kind) => html`<${Button} kind=${kind} allowed=${myRole() === "admin"} failed="No test was sent" onClick=${() => send(name)}>Test<span class="vh"> ${name}</span><//>`,
    last && html`<p class="more wrap"><${Icon} mark=${last.delivered ? "ok" : "bad"} /> ${text} ${last.run && html`<a href=${href("job", last.run.slice(0, last.run.lastIndexOf("@")), { run: last.run })}>Its log</a>`}</p>`,
  ];
}
