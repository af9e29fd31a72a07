// @ts-check
// Functions that the editors share: a draft that is kept when the user leaves the screen, a plan of its effects, and changes by others.

import { html, useEffect, useState } from "./html.js";
import { Button, Icon } from "./parts.js";
import { request, RETRY } from "./api.js";
import { href } from "./router.js";
import { valueText } from "./definition.js";

/** @import { Body, Path, Reply } from "../routes.js" */

/**
 * A draft that is stored in this tab until it is discarded.
 * @template T @param {string} key @param {() => T} begin @returns {[T, (change: Partial<T>) => void, () => void]}
 */
export function useDraft(key, begin) {
  const name = `drover-draft ${key}`;
  const [draft, setDraft] = useState(() => {
    const kept = sessionStorage.getItem(name);
    return /** @type {T} */ (kept ? JSON.parse(kept) : begin());
  });
  const change = (/** @type {Partial<T>} */ changes) => setDraft((before) => {
    const next = { ...before, ...changes };
    try {
      sessionStorage.setItem(name, JSON.stringify(next));
    } catch {
      // The storage of the browser is full. The draft then exists until the user leaves the screen.
    }
    return next;
  });
  const forget = () => {
    sessionStorage.removeItem(name);
    setDraft(begin());
  };
  return [draft, change, forget];
}

/** The pause in typing before a plan is requested, in milliseconds. */
const REST = 400;

/**
 * The effects of a change. The request is sent after a pause in typing, and repeated until a master responds. The result always belongs to
 * the current input.
 * @template {Path<"POST">} A @param {A} path  a route that changes nothing, at least with this body
 * @param {Body<"POST", A> | null} body  null sends no request
 * @returns {{ answer?: Reply<"POST", A>, problem?: any, isAsking: boolean }}
 */
export function usePreview(path, body) {
  const [{ of, answer, problem }, setPlan] = useState(/** @type {any} */ ({}));
  const wanted = body ? JSON.stringify(body) : "";
  useEffect(() => {
    if (!wanted) return;
    const abort = new AbortController();
    const ask = () => request("POST", path, { body: JSON.parse(wanted), signal: abort.signal }).then(
      (answer) => setPlan({ of: wanted, answer }),
      (problem) => {
        if (abort.signal.aborted) return;
        setPlan({ of: wanted, problem });
        if (!problem.status || problem.status >= 500) timer = setTimeout(ask, RETRY);
      },
    );
    let timer = setTimeout(ask, REST);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [wanted]);
  return of === wanted ? { answer, problem, isAsking: false } : { isAsking: Boolean(wanted) };
}

/** The effects of applying definitions. @param {Api["ApplyRequest"] | null} body */
export const usePlan = (body) => usePreview("/drover/v1/plan", body);

/** A new app or job has the name of an existing one. @param {{ kind: "app" | "job", name: string }} props */
export const NameTaken = ({ kind, name }) => html`<p><a href=${href(kind, name)}>${name}</a> already exists. Choose another name, or edit the existing ${kind}.</p>`;

/** The number of changed fields that are listed. */
export const FIELDS_MAX = 12;

/**
 * Somebody else has changed the app or job since the user began to edit it.
 * @param {{ name: string, changes: import("./definition.js").Difference[], take: () => void, wait?: string | false }} props
 *   take: merges the draft with the other changes; wait: why that is not possible yet
 */
export const Outdated = ({ name, changes, take, wait }) => html`<div role="alert"><ol class="why plain"><li>
  <div><h2><${Icon} mark="warn" /><span>${name} has changed since you began</span></h2></div>
  <dl class="facts">${changes.slice(0, FIELDS_MAX).map(({ path, before, after }) => html`<dt><code>${path}</code></dt><dd>${before === undefined ? "not set" : valueText(before)} → ${after === undefined ? "not set" : valueText(after)}</dd>`)}
    ${changes.length === 0 && html`<dt>Saved again</dt><dd>without a changed field</dd>`}</dl>
  <div class="btns"><${Button} disabled=${wait} onClick=${take}>Merge changes<//><span class="dim">Your own changes are kept.</span></div></li></ol></div>`;
