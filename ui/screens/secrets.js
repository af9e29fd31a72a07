// @ts-check
// Secrets: their names, and the apps, jobs and notifiers that use them. The page never receives a value, and stores none that the user types.

import { html, useState } from "../lib/html.js";
import { Button, ConfirmDialog, Empty, Head, Icon, Loaded, mayWrite, More, Reasons, Section, State } from "../lib/parts.js";
import { count, list, moment, number, shell } from "../lib/format.js";
import { useAnnounced } from "../lib/announce.js";
import { Search } from "../lib/lists.js";
import { myRole, problemsOf, useLive, who } from "../lib/live.js";
import { href } from "../lib/router.js";
import { pathTo, request } from "../lib/api.js";

/** The number of rows, and of users in a row. */
const ROWS_MAX = 200, USERS_MAX = 5;

/** @param {Api["SecretItem"]} secret @returns {[string, string][]} the kind and the name of each */
const usersOf = ({ apps, jobs, notifiers = [] }) => /** @type {[string, string][]} */ (Object.entries({ app: apps, job: jobs, notifier: notifiers }).flatMap(([kind, names]) => names.map((name) => [kind, name])));

/** @param {{ path: string[], query: URLSearchParams }} props  path: only this secret */
export default function Secrets({ path, query }) {
  const answer = useLive("/drover/v1/secrets", {}, { concerns: ({ type }) => /^(secret|app|job|notifier)-/.test(type) });
  const [asked, ask] = useState(/** @type {{ View: any, name?: string } | null} */ (null));
  const [result, setResult] = useState(/** @type {Api["SecretChange"] | undefined} */ (undefined));
  const only = path.length ? `/${path.join("/")}` : "", search = (query.get("search") ?? "").toLowerCase();
  const close = (/** @type {Api["SecretChange"] | undefined} */ change) => {
    setResult(change);
    ask(null);
    answer.reload();
  };
  return html`<${Loaded} of=${answer}>${(/** @type {Data<typeof answer>} */ { secrets }) => {
    const found = secrets.filter((secret) => (!only || secret.name === only) && [secret.name, ...usersOf(secret).map(([, user]) => user)].some((name) => name.toLowerCase().includes(search)));
    const locked = secrets.filter(({ readable }) => !readable).length;
    const warnings = problemsOf("master").filter(({ code }) => code === "key_missing");
    return html`
      <${Head} mark=${locked ? "bad" : secrets.length ? "ok" : "off"} command="drover secrets list"
        title=${locked ? `${number(locked)} of ${count(secrets.length, "secret")} cannot be read` : secrets.length ? count(secrets.length, "secret") : "No secrets"}
        end=${html`<${Button} allowed=${myRole() !== "viewer"} onClick=${() => ask({ View: SetValue })}>New secret<//>`}>
        Only the tasks that name a secret get its value. A new value deploys their apps.<//>
      <${Reasons} warnings=${warnings} />
      ${result && html`<${Result} result=${result} />`}
      <${Section} title=${only || "All secrets"} between=${!only && html`<${Search} label="Find secrets" />`} end=${only && html`<a href=${href("secrets")}>All secrets</a>`}>
        ${found.length ? html`<table class="mid">
          <thead><tr><th scope="col">Secret</th><th scope="col" class="m">Used by</th><th scope="col" class="n w">Version</th><th scope="col" class="w">Changed</th><th scope="col"><span class="vh">Change</span></th></tr></thead>
          <tbody>${found.slice(0, ROWS_MAX).map((secret) => html`<${Row} key=${secret.name} secret=${secret} ask=${(/** @type {any} */ View) => ask({ View, name: secret.name })} />`)}</tbody></table>`
          : html`<${Empty} title=${secrets.length ? "No secret matches" : "There are no secrets"}><p class="dim">An app or a job gets a secret as a variable or as a file.</p><//>`}
        <${More} shown=${ROWS_MAX} total=${found.length} noun="secrets" /><//>
      ${asked && html`<${asked.View} name=${asked.name} secrets=${secrets} close=${close} />`}`;
  }}<//>`;
}

/** @param {{ secret: Api["SecretItem"], ask: (View: any) => void }} props */
function Row({ secret, ask }) {
  const { name, version, changedAt, readable } = secret, users = usersOf(secret), which = html`<span class="vh"> ${name}</span>`;
  return html`<tr><th scope="row" class="wrap">${name} ${!readable && html`<${State} mark="bad">no key<//>`}</th>
    <td class="m">${users.slice(0, USERS_MAX).map(([kind, user], at) => html`${at > 0 && ", "}<a href=${href(kind, user)}>${user}</a>`)}
      ${users.length > USERS_MAX && ` and ${number(users.length - USERS_MAX)} more`}${!users.length && html`<span class="dim">no app or job</span>`}</td>
    <td class="n w">${version}</td><td class="dim w">${moment(changedAt)}</td>
    <td class="n">${mayWrite(name) && html`<${Button} kind="quiet" onClick=${() => ask(SetValue)}>Change${which}<//> <${Button} kind="quiet" disabled=${users.length > 0 && "An app, a job or a notifier names it"} onClick=${() => ask(Delete)}>Delete${which}<//>`}</td></tr>`;
}

/** @param {{ result: Api["SecretChange"] }} props */
function Result({ result: { secret, change, deployment, warnings = [] } }) {
  const text = `${secret.name} ${change === "unchanged" ? "is unchanged" : `was ${change}`}${deployment ? ". Its apps are being deployed" : ""}.`;
  useAnnounced(text);
  return html`<p class="wrap"><${Icon} mark="ok" /> ${text}</p>${warnings.map((warning) => html`<p><${Icon} mark="warn" /> ${warning}</p>`)}`;
}

/** @typedef {{ name?: string, secrets: Api["SecretItem"][], close: (change?: Api["SecretChange"]) => void }} Asked */

/** Creates a secret, or replaces its value. @param {Asked} props  name: none for a new one */
function SetValue({ name: given, secrets, close }) {
  const [typed, setTyped] = useState(given ?? (who.value && who.value.path ? who.value.path.replace(/\/?$/, "/") : "/"));
  const [isGenerated, setGenerated] = useState(false);
  const [value, setValue] = useState("");
  const name = `/${typed.trim().replace(/^\/+/, "")}`, present = secrets.find((secret) => secret.name === name);
  const users = present ? usersOf(present).map(([, user]) => user) : [];
  const answer = async (/** @type {boolean} */ isYes) => {
    if (!isYes) return close();
    const path = pathTo("/drover/v1/secrets/{name}", { name });
    // As in the client, a single line loses its newline.
    close(await (isGenerated ? request("POST", path, { body: { replace: Boolean(given) } }) : request("PUT", path, { body: { value: value.replace(/^([^\n]*)\n$/, "$1") } })));
  };
  const wrong = !/^(\/[\w-][\w.-]*)+$/.test(name) ? "Enter a name, such as /shop/db-password" : !given && present ? "A secret has this name" : !mayWrite(name) && "You may not write this path";
  return html`<${ConfirmDialog} title=${given ? `Replace the value of ${given}?` : "New secret"} confirm=${given ? "Replace" : "Create"} onAnswer=${answer}
    disabled=${wrong || (!isGenerated && !value && "Enter a value")} command=${isGenerated ? `drover secrets generate ${shell(name)}${given ? " --replace" : ""}` : `drover secrets set ${shell(name)} < FILE`}>
    ${!given && html`<div class="field code"><label for="secret-name">Name</label>
      <input type="text" id="secret-name" autocomplete="off" spellcheck=${false} aria-describedby="secret-name-note" value=${typed} onInput=${(/** @type {any} */ event) => setTyped(event.target.value)} />
      <p id="secret-name-note">${wrong || "the apps and jobs of its group can name it"}</p></div>`}
    <fieldset class="tabs"><legend class="vh">Origin</legend>${["Enter it", "Generate it"].map((text, at) => html`
      <label><input type="radio" name="origin" checked=${isGenerated === Boolean(at)} onChange=${() => setGenerated(Boolean(at))} /> ${text}</label>`)}</fieldset>
    ${isGenerated ? html`<p>The leader generates 32 letters and digits. Only tasks get them.</p>` : html`<div class="field code"><label for="secret-value">Value</label>
      <textarea id="secret-value" rows="4" autocomplete="off" autocapitalize="off" spellcheck=${false} value=${value} onInput=${(/** @type {any} */ event) => setValue(event.target.value)} /></div>`}
    ${given && html`<p><${State} mark="warn">The previous value is lost.<//> ${users.length > 0 && `${users.length > USERS_MAX ? count(users.length, "app and job", "apps and jobs") : list(users)} ${users.length === 1 ? "gets" : "get"} the new one: apps in a deployment, jobs at their next run. A password that a database has stored does not change.`}</p>`}
  <//>`;
}

/** @param {Asked} props */
function Delete({ name = "", close }) {
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("DELETE", pathTo("/drover/v1/secrets/{name}", { name }));
    close();
  };
  return html`<${ConfirmDialog} title=${`Delete ${name}?`} confirm="Delete" danger name=${name} command=${`drover secrets delete ${shell(name)}`} onAnswer=${answer}>
    <p>Its value is deleted permanently. Data that was encrypted with it cannot be read any more.</p><//>`;
}
