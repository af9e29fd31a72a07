// @ts-check
// The files of an app or a job in its editor. A definition has only the hash of each content. It stays there until the user changes the text.

import { html, useState } from "../lib/html.js";
import { bytes } from "../lib/format.js";
import { useLive } from "../lib/live.js";

/** @typedef {{ path: string, mode?: string, text?: string, secret?: string, template?: string, owner?: string, writable?: boolean, sha256?: string, base64?: string }} File */

/**
 * @param {{ files?: File[], stored?: File[], of: { app: string, version: string } | { job: string } | null, isOff: boolean, onChange: (files: File[]) => void }} props
 *   stored: the files that the masters have for `of`
 */
export function Files({ files: given, stored = [], of, isOff, onChange }) {
  // The text of the definition may be anything while the user types.
  const files = Array.isArray(given) ? given.map((file) => file ?? {}) : [];
  const [chosen, choose] = useState(0);
  const answer = useLive(of && stored.some(({ sha256 }) => sha256) ? "/drover/v1/files" : null, { ...of }, { every: 3_600_000, concerns: ({ type }) => type === "job-changed" });
  const at = Math.min(chosen, files.length - 1), file = files[at];
  const original = file?.sha256 && stored.find(({ sha256 }) => sha256 === file.sha256);
  const content = original ? !answer.isOld && answer.data?.files.find(({ path }) => path === original.path) : file;
  const member = file?.template === undefined ? "text" : "template", text = content ? content[member] : undefined;
  const change = (/** @type {File} */ next) => onChange(files.map((one, index) => (index === at ? next : one)));
  const add = (/** @type {File} */ fresh) => {
    choose(files.length);
    onChange([...files, fresh]);
  };
  const input = (/** @type {"path" | "mode" | "secret"} */ member, /** @type {string} */ label, /** @type {string} */ placeholder) => html`<div class="field code"><label for=${`file-${member}`}>${label}</label>
    <input type="text" id=${`file-${member}`} autocomplete="off" spellcheck=${false} readOnly=${isOff} placeholder=${placeholder} value=${file[member] ?? ""}
      onInput=${(/** @type {any} */ { target }) => change({ ...file, [member]: member === "mode" ? target.value || undefined : target.value })} /></div>`;
  const button = (/** @type {string} */ label, /** @type {() => void} */ click) => html`<button type="button" class="btn" disabled=${isOff} onClick=${click}>${label}</button>`;
  return html`
    ${files.length > 1 && html`<div class="field full code"><label for="file">File</label>
      <select id="file" value=${at} onChange=${(/** @type {any} */ { target }) => choose(Number(target.value))}>${files.map(({ path }, index) => html`<option value=${index}>${path || "new file"}</option>`)}</select></div>`}
    ${file && html`<div class="field full fields">${input("path", "Path", "/etc/shop.ini")}${input("mode", "Mode", (file.secret ?? file.template) === undefined ? "0644" : "0400")}${file.secret !== undefined && input("secret", "Secret", "/shop/key")}</div>`}
    ${file && file.secret === undefined && (typeof text === "string" ? html`<div class="field full code"><label for="file-text">${member === "text" ? "Content" : "Template"}</label>
        <textarea id="file-text" rows=${Math.min(20, text.split("\n").length + 2)} spellcheck=${false} readOnly=${isOff} value=${text}
          onInput=${(/** @type {any} */ { target }) => change({ path: file.path, mode: file.mode, owner: file.owner, writable: file.writable, [member]: target.value })} /></div>`
      : html`<p class="field full dim">${content ? "Its content is not text, and is kept." : answer.problem ? `Its content is kept, but cannot be shown: ${answer.problem.message}` : "Its content is kept."}</p>`)}
    <div class="field full btns">${button("Add file", () => add({ path: "", text: "" }))}${button("Add secret file", () => add({ path: "", secret: "" }))}
      ${file && button("Remove this file", () => onChange(files.filter((_, index) => index !== at)))}</div>`;
}

/** The changed contents in a plan. @param {{ files?: Api["FileChange"][] }} props */
export const FileChanges = ({ files = [] }) => files.map(({ path, bytesBefore, bytesAfter, diff, isCut }) => html`
  <p><code>${path}</code> <span class="dim">${bytes(bytesBefore)} → ${bytes(bytesAfter)}${isCut && ", only the first differences"}</span></p>${diff && html`<pre class="out">${diff}</pre>`}`);
