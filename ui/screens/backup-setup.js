// @ts-check
// The form that sets the first destination of backups. It only takes a recovery key that the user gives back from where it is saved. So a
// reload or a lost response never leaves backups whose key nobody has. The page stores neither the key nor the credentials.

import { html, useState } from "../lib/html.js";
import { isUnknown, request } from "../lib/api.js";
import { shell } from "../lib/format.js";
import { MASTERS } from "../lib/backups.js";
import { Button, Command, ErrorMessage, Icon, Section } from "../lib/parts.js";
import { Part } from "./editor-line.js";

/** Size limit of a file with a key, in bytes. */
const KEY_FILE_MAX = 65_536;

/** The variables of lines `NAME=VALUE`, or an error. That does not repeat the line, which may be a password. @param {string} text */
export function readVariables(text) {
  const lines = text.split("\n").map((line, at) => ({ line: line.trim(), at })).filter(({ line }) => line && !line.startsWith("#"));
  const pairs = lines.map(({ line }) => line.match(/^(?:export\s+)?([A-Za-z_]\w*)=(?:"(.*)"|'(.*)'|(.*))$/));
  const wrong = lines.filter((_, index) => !pairs[index]).map(({ at }) => at + 1);
  return {
    env: Object.fromEntries(pairs.flatMap((pair) => (pair ? [[pair[1], pair[2] ?? pair[3] ?? pair[4]]] : []))),
    error: wrong.length ? `must be NAME=VALUE, but ${wrong.length === 1 ? "line" : "lines"} ${wrong.join(", ")} ${wrong.length === 1 ? "is" : "are"} not` : "",
  };
}

/** @param {{ id: string, label: string, hint: string, error?: string, rows?: number, value: string, set: (text: string) => void }} props */
function Input({ id, label, hint, error, rows, value, set }) {
  const attributes = { id, value, autocomplete: "off", autocapitalize: "off", spellcheck: false, "aria-invalid": error ? "true" : undefined, "aria-describedby": `${id}-h`, onInput: (/** @type {any} */ event) => set(event.target.value) };
  return html`<div class=${`field full code${error ? " wrong" : ""}`}><label for=${id}>${label}</label>
    ${rows ? html`<textarea rows=${rows} ...${attributes} />` : html`<input type="text" ...${attributes} />`}
    <p id=${`${id}-h`}>${error && html`<${Icon} mark="bad" /> `}${error || hint}</p></div>`;
}

/** @param {{ done: (set: Api["DestinationSet"]) => void }} props */
export function Setup({ done }) {
  const [repository, setRepository] = useState("");
  const [variables, setVariables] = useState("");
  const [made, setMade] = useState(/** @type {Api["UnsavedKey"] | null} */ (null));
  const [key, setKey] = useState("");
  const [isTesting, setTesting] = useState(false);
  const [problem, setProblem] = useState(/** @type {any} */ (null));
  const { env, error } = readVariables(variables);
  const download = async () => {
    const { id, key = "", ...rest } = made ?? await request("POST", "/drover/v1/backups/destination/key");
    setMade({ id, key, ...rest });
    const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(new Blob([`${key}\n`])), download: `drover-recovery-${id}.key` });
    link.click();
    setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
  };
  const choose = async (/** @type {any} */ event) => setKey((await event.target.files[0]?.slice(0, KEY_FILE_MAX).text())?.trim() ?? "");
  const start = async () => {
    setProblem(null);
    setTesting(true);
    try {
      // The request would replace a destination that another administrator has set meanwhile.
      const { destination } = await request("GET", "/drover/v1/backups", { query: { name: MASTERS } });
      if (destination) setProblem({ status: 409, message: `The destination is already ${destination.repository}` });
      else done(await request("PUT", "/drover/v1/backups/destination", { body: { repository: repository.trim(), env, key } }));
    } catch (error) {
      setProblem(error);
    }
    setTesting(false);
  };
  const wait = !repository.trim() ? "Enter a repository first" : error ? "Correct the credentials first" : !key.trim() && "Choose or paste the saved recovery key first";
  return html`<${Section} id="setup" title="Set up backups" note="of every volume and of the masters, daily"><form class="setup" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
    <${Part} title="1. Destination" note="outside the cluster">
      <${Input} id="repository" label="Repository" value=${repository} set=${setRepository}
        hint="s3:https://s3.example.org/shop, sftp:backup@nas:/srv/shop, rest:https://…, or a directory that all nodes have mounted" />
      <${Input} id="credentials" label="Credentials" rows=${3} value=${variables} set=${setVariables} error=${error} hint="one per line: AWS_ACCESS_KEY_ID=… and AWS_SECRET_ACCESS_KEY=…" />
    <//>
    <${Part} title="2. Recovery key"><div class="field full once">
      <div>Only this key opens the backups, and nobody can show it again. Keep it outside the cluster, such as in a password manager. If you have a key already, go on with that.</div>
      <${Button} failed="No key was made" onClick=${download}>${made ? "Download it again" : "Download a new key"}<//>
      ${made && html`<output id="new-key" aria-label="The new key">${made.key}</output>`}
    </div><//>
    <${Part} title="3. Saved key" note="proves that you have it">
      <div class="field full"><label for="key-file">File of the key</label><input id="key-file" type="file" onChange=${choose} /></div>
      <${Input} id="key" label="Or its text" value=${key} set=${setKey} hint="paste it from where you have saved it" />
    <//>
    <div class="btns"><${Button} kind="main" disabled=${wait} onClick=${start}>Test and start backups<//>
      <${Command} command=${`drover backups init ${shell(repository.trim().replace(/:[^:/@]*@/, ":PASSWORD@") || "REPOSITORY")} --env-file FILE --save-key recovery.key`} /></div>
    <p class="more dim" role="status">${isTesting && "The nodes are testing the destination. That can take two minutes."}</p>
    ${problem && html`<${ErrorMessage} problem=${problem} failed="Backups were not set up" />`}
    ${problem && isUnknown(problem) && html`<p>Keep the key. If the destination was set, it appears here in a moment.</p>`}
  </form><//>`;
}

/** What the user should know after the set-up. @param {{ set: Api["DestinationSet"] }} props */
export const SetUp = ({ set: { destination, nodesCanDelete } }) => html`<div class="panel" role="status">
  <p><strong>Backups are set up.</strong> Keep the recovery key whose text contains <code>${destination.keyId}</code> outside the cluster, with the address and the credentials of the destination.</p>
  ${nodesCanDelete !== undefined && html`<p class="dim">${nodesCanDelete ? "Every node can delete these backups, and so can its thief. An append-only destination prevents that."
    : "The destination does not let nodes delete backups, so remove expired ones from a machine that you trust."}</p>`}
</div>`;
