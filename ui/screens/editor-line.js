// @ts-check
// The components that show the fields of `editor-fields.js`.

import { html } from "../lib/html.js";
import { Icon } from "../lib/parts.js";

/** @typedef {import("../lib/definition.js").Definition} Definition */

/** The number of rows that a text needs, roughly: long lines wrap. @param {string} text */
const rowsOf = (text) => text.split("\n").reduce((sum, line) => sum + 1 + Math.floor(line.length / 80), 0);

/** @param {{ title: string, note?: string, children?: any }} props */
export function Part({ title, note, children }) {
  const id = `p-${title.replace(/\W+/g, "-").toLowerCase()}`;
  return html`<div class="part" role="group" aria-labelledby=${id}><div><h2 id=${id}>${title}</h2>${note && html`<p class="dim">${note}</p>`}</div><div class="fields">${children}</div></div>`;
}

/**
 * @param {{ field: import("./editor-fields.js").Field, app: Definition, use: any, base: Definition | null, typed?: string, fault?: string, isOff: boolean,
 *   onType: (value: string) => void, onLeave: () => void }} props
 */
export function Line({ field, app, use, base, typed, fault, isOff, onType, onLeave }) {
  const { label, unit, rows, isCode, choices, show, fits, hint } = field;
  const id = `f-${field.id}`, isShown = fits?.(app) ?? true;
  const value = typed ?? (isShown ? show(app) : "");
  const before = base && (fits?.(base) ?? true) ? show(base) : null;
  const isChanged = before !== null && isShown && show(app) !== before;
  const was = before && (before.length > 60 || before.includes("\n") ? "changed" : `was ${choices?.[before] ?? before}`);
  const note = fault ?? (!isShown ? "too complex for this field: edit the definition" : isChanged ? was || "was not set" : hint?.(app, use));
  const attributes = {
    id, value, autocomplete: "off", spellcheck: false, readOnly: isOff || !isShown, "aria-invalid": fault ? "true" : undefined, "aria-describedby": note ? `${id}-h` : undefined,
    onInput: (/** @type {any} */ event) => onType(event.target.value), onBlur: () => typed !== undefined && onLeave(),
  };
  return html`<div class=${["field", isCode && "full code", isChanged && "changed", fault && "wrong"].filter(Boolean).join(" ")}>
    <label for=${id}>${label} ${unit && html`<span class="dim">${unit}</span>`}</label>
    ${choices ? html`<select ...${attributes} disabled=${isOff}>${Object.entries(choices).map(([word, text]) => html`<option value=${word}>${text}</option>`)}</select>`
      : rows ? html`<textarea rows=${Math.min(12, Math.max(rows, rowsOf(value)))} ...${attributes} />` : html`<input type="text" ...${attributes} />`}
    ${note && html`<p id=${`${id}-h`}>${fault && html`<${Icon} mark="bad" /> `}${note}</p>`}</div>`;
}
