// @ts-check
// The components of screens. Colours, shapes and distances are in drover.css. Text from users and tasks is never interpreted as markup.

import { html, useEffect, useRef, useState } from "./html.js";
import { bytes, bytesOf, clock, date, millis, moment, number, span, withTimes } from "./format.js";
import { announce, createAnnouncer } from "./announce.js";
import { isUnknown } from "./api.js";
import { canChange, now, who } from "./live.js";
import { MARKS } from "./marks.js";
import { href } from "./router.js";

/** @typedef {import("./marks.js").Mark} Mark */

/** The shapes that `Icon` uses. Must be on the page exactly once. */
export const Sprite = () => html`<svg class="sprite" width="0" height="0" aria-hidden="true">
  <symbol id="i-ok" viewBox="0 0 16 16"><circle cx="8" cy="8" r="5" fill="currentColor" stroke="none" /></symbol>
  <symbol id="i-off" viewBox="0 0 16 16"><circle cx="8" cy="8" r="4.5" /></symbol>
  <symbol id="i-busy" viewBox="0 0 16 16"><path d="M13 8a5 5 0 1 1-1.6-3.7M12.5 1.5v3.3H9.2" /></symbol>
  <symbol id="i-warn" viewBox="0 0 16 16"><path d="M8 2 14.5 13.5h-13z" fill="currentColor" stroke-linejoin="round" /><path d="M8 6v3.5M8 11v1.3" stroke="var(--page)" stroke-width="1.5" /></symbol>
  <symbol id="i-bad" viewBox="0 0 16 16"><path d="m3.5 3.5 9 9m0-9-9 9" stroke-width="3" /></symbol>
  <symbol id="i-lost" viewBox="0 0 16 16"><path d="M8 1.5 14.5 8 8 14.5 1.5 8z" stroke-width="1.75" /><path d="M6.3 6.6a1.8 1.8 0 1 1 2.6 1.6c-.6.3-.9.6-.9 1.2m0 1v1" stroke-width="1.25" /></symbol>
  <symbol id="i-copy" viewBox="0 0 16 16"><path d="M5.5 5.5h8v8h-8zM3 10.5h-.5v-8h8V3" /></symbol>
  <symbol id="i-open" viewBox="0 0 16 16"><path d="m4 6 4 4 4-4" /></symbol>
  <symbol id="i-shut" viewBox="0 0 16 16"><path d="m6 4 4 4-4 4" /></symbol>
</svg>`;

/** The mark of a state. There must be a text with the same meaning next to it. @param {{ mark: Mark | "copy" | "open" | "shut" }} props */
export const Icon = ({ mark }) => html`<svg class=${`i ${mark}`} aria-hidden="true"><use href=${`#i-${mark}`} /></svg>`;

/** A state: its mark and its word. @param {{ mark: Mark, children?: any }} props */
export const State = ({ mark, children }) => html`<span class=${`st ${mark}`}><${Icon} mark=${mark} />${children}</span>`;

/** The equivalent command of the client, with a button to copy it. @param {{ command: string }} props */
export function Command({ command }) {
  const [isCopied, setCopied] = useState(false);
  useEffect(() => {
    const timer = isCopied && setTimeout(() => setCopied(false), 2000);
    return () => clearTimeout(timer || undefined);
  }, [isCopied]);
  const copy = () => navigator.clipboard?.writeText(command).then(() => {
    setCopied(true);
    announce("Copied");
  }, () => {});
  return html`<div class="cmd"><code>${command}</code><button type="button" aria-label=${`Copy: ${command}`} onClick=${copy}>
    <${Icon} mark=${isCopied ? "ok" : "copy"} /></button></div>`;
}

/**
 * The head of a screen, with a sentence about the current state. Screen readers announce changes of it.
 * @param {{ mark: Mark, title: any, children?: any, command?: string, crumbs?: [string, string][], end?: any, below?: any }} props
 *   crumbs: text and address; end: buttons next to the command; below: follows the sentence
 */
export function Head({ mark, title, children, command, crumbs, end, below }) {
  const headline = useRef(/** @type {any} */ (null));
  const announcer = useRef(createAnnouncer({ say: announce }));
  useEffect(() => announcer.current.update(headline.current.textContent));
  useEffect(() => announcer.current.end, []);
  return html`<header class="head">
    <div>
      ${crumbs && html`<ol class="crumbs">${crumbs.map(([text, to]) => html`<li><a href=${to}>${text}</a></li>`)}</ol>`}
      <h1><${Icon} mark=${mark} /><span ref=${headline}>${title}</span></h1>
      ${children && html`<p>${children}</p>`}${below}
    </div>
    ${end ? html`<div class="btns">${end}${command && html`<${Command} command=${command} />`}</div>` : command && html`<${Command} command=${command} />`}
  </header>`;
}

/**
 * A section of a screen. `end` is on the right: a command, buttons or a link.
 * @param {{ title: any, note?: any, between?: any, command?: string, end?: any, children?: any, class?: string, id?: string }} props
 */
export const Section = ({ title, note, between, command, end, children, class: className, id }) => html`<section class=${className} id=${id}>
  <div class="sec"><h2>${title}</h2>${note && html`<p>${note}</p>`}${between}${end}${command && html`<${Command} command=${command} />`}</div>
  ${children}
</section>`;

/** A text in which the name of its subject is a link. @param {{ text: string, subject?: { kind: string, name: string, id?: string } }} props  id: for the address, if it is not the name */
export function Linked({ text, subject }) {
  const at = subject ? text.indexOf(subject.name) : -1;
  if (!subject || at < 0 || subject.kind === "cluster") return text;
  const end = at + subject.name.length;
  return html`${text.slice(0, at)}<a href=${href(subject.kind, subject.id ?? subject.name)}>${subject.name}</a>${text.slice(end)}`;
}

/** The parts of a warning are texts of the masters, or markup of a screen. @param {any} part */
const inWords = (part) => (typeof part === "string" ? withTimes(part) : part);

/**
 * The warnings of the master: problem, cause, and what happens next. `actions(warning)` can add buttons.
 * @param {{ warnings: any[], actions?: (warning: any) => any }} props
 */
export const Reasons = ({ warnings, actions }) => warnings.length > 0 && html`<ol class="why">${warnings.map((warning) => {
  const { message, subject, state = "warn", since, detail, because, next, try: command } = warning;
  const when = [since && `since ${moment(since)}`, detail].filter(Boolean).join(", ");
  return html`<li key=${`${subject?.kind} ${subject?.name} ${message}`}>
    <div><h2><${Icon} mark=${state} /><span><${Linked} text=${inWords(message)} subject=${subject} /></span></h2>${when && html`<p>${withTimes(when)}</p>`}</div>
    <p>${because && html`<b>Why</b> ${inWords(because)}`}</p>
    <div>${next && html`<p><b>Next</b> ${inWords(next)}</p>`}
      <div class="btns">${actions?.(warning)}${command && html`<${Command} command=${command} />`}</div></div>
  </li>`;
})}</ol>`;

/**
 * One cell for each thing, worst first, or a bar if there are many. `label` is the equivalent text.
 * @param {{ marks: Partial<Record<Mark, number>>, label: string, big?: boolean, small?: boolean }} props  marks: the number for each mark; small: never a bar
 */
export function Cells({ marks, label, big, small }) {
  const total = MARKS.reduce((sum, mark) => sum + (marks[mark] ?? 0), 0);
  if (total > 100 && !small) {
    const parts = /** @type {any[]} */ ([["well", (marks.ok ?? 0) + (marks.busy ?? 0)], ["warn", (marks.warn ?? 0) + (marks.lost ?? 0)], ["bad", marks.bad ?? 0]]);
    return html`<${Bar} parts=${parts.map(([kind, n]) => [kind, n / total])} label=${label} />`;
  }
  const cells = MARKS.flatMap((mark) => Array.from({ length: marks[mark] ?? 0 }, () => mark));
  return html`<span class=${`cells${big ? " big" : ""}${small ? " small" : ""}`} role="img" aria-label=${label}>${cells.map((mark) => html`<i class=${mark === "ok" ? undefined : mark} />`)}</span>`;
}

/** Shares of 1 next to each other: `[["well", 0.9], ["bad", 0.1]]`. @param {{ parts: [string, number][], label: string }} props */
export function Bar({ parts, label }) {
  let x = 0;
  return html`<svg class="bar" role="img" aria-label=${label}>${parts.map(([kind, share]) => {
    const from = x;
    x += share;
    return share > 0 && html`<rect class=${kind} x=${`${100 * from}%`} width=${`${100 * share}%`} height="100%" />`;
  })}</svg>`;
}

/** The allocated part of a resource, and within it the part in use. @param {{ total: number, taken: number, used?: number, label: string }} props */
export const Allocated = ({ total, taken, used, label }) => html`<svg class="bar" role="img" aria-label=${label}>
  <rect class="taken" x="0%" width=${`${(100 * taken) / (total || 1)}%`} height="100%" />
  ${used !== undefined && html`<rect class="used" x="0%" width=${`${(100 * used) / (total || 1)}%`} height="100%" />`}
</svg>`;

/** Used memory and its limit, with a small bar that is marked close to the limit. @param {{ used?: number, limit?: number }} props */
export function Memory({ used, limit }) {
  if (used === undefined) return html`<span class="dim">–</span>`;
  if (!limit) return html`<span class="amount">${bytes(used)}<span /></span>`;
  const share = Math.min(1, used / limit);
  const bar = html`<svg class="bar" role="img" aria-label=${`${Math.round(100 * share)} % of its memory`}><rect class=${share > 0.9 ? "warn" : "used"} x="0%" width=${`${100 * share}%`} height="100%" /></svg>`;
  return html`<span class="amount">${bytesOf(used, limit)}${bar}</span>`;
}

/** The time since or until a moment, updated every second. @param {{ at: import("./format.js").When, plain?: boolean }} props  plain: without "ago" */
export function Ago({ at, plain }) {
  const ms = now.value - millis(at);
  const text = plain ? span(Math.abs(ms)) : ms >= 0 ? `${span(ms)} ago` : `in ${span(-ms)}`;
  return html`<time dateTime=${new Date(millis(at)).toISOString()} title=${`${date(at)}, ${clock(at, true)}`}>${text}</time>`;
}

/** Filters as links: `[text, address, isChosen, mark?]`. @param {{ items: [any, string, boolean, Mark?][], label?: string }} props */
export const Chips = ({ items, label }) => html`<ul class="chips" aria-label=${label}>${items.map(([text, to, isChosen, mark]) => html`
  <li><a href=${to} aria-current=${isChosen ? "true" : undefined}>${mark && html`<${Icon} mark=${mark} />`}${text}</a></li>`)}</ul>`;

/** The text of a screen or section without content. @param {{ title: any, children?: any, role?: string }} props */
export const Empty = ({ title, children, role }) => html`<div class="empty" role=${role}><h3>${title}</h3>${children}</div>`;

/** A placeholder while data is loading. It appears after a short delay. */
export function Loading() {
  const [isLate, setLate] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setLate(true), 300);
    return () => clearTimeout(timer);
  }, []);
  return html`<div class=${isLate ? "empty" : undefined} aria-busy="true">${isLate && html`<p class="vh">Loading</p><div class="wait" /><div class="wait" /><div class="wait" />`}</div>`;
}

/**
 * An error response with all its errors.
 * @param {{ problem: any, title?: string, failed?: string }} props  failed: the title if a change was certainly not made
 */
export const ErrorMessage = ({ problem, failed, title = failed && isUnknown(problem) ? "The outcome is unknown" : failed }) => html`<div class="empty" role="alert">
  <h3 class="bad"><${Icon} mark="bad" /> ${title ?? problem.message}</h3>
  ${title && html`<p>${problem.message}</p>`}
  ${problem.because && html`<p class="dim">${problem.because}</p>`}
  ${problem.faults?.length > 0 && html`<dl class="facts">${problem.faults.map((/** @type {any} */ fault) => html`<dt><code>${fault.path}</code></dt><dd>${fault.message}</dd>`)}</dl>`}
  ${problem.remedy && html`<p class="dim">${problem.remedy}</p>`}
  ${problem.code && html`<p class="dim">${problem.code}</p>`}
</div>`;

/** Shows the data of `useLive`, or an error, or a placeholder. @param {{ of: import("./live.js").Resource<unknown>, children: (data: any) => any }} props */
export const Loaded = ({ of, children }) => (of.data && of.problem?.status !== 404 ? children(of.data) : of.problem ? html`<${ErrorMessage} problem=${of.problem} />` : html`<${Loading} />`);

/**
 * Whether the user may write an app at this path, or a job in this group. A job without a group needs the path `/`.
 * @param {string} [path]
 */
export function mayWrite(path) {
  const user = who.value;
  if (!user || user.role === "viewer") return false;
  if (user.role === "admin" || user.path === "/") return true;
  return path !== undefined && (path === user.path || path.startsWith(`${user.path}/`));
}

/**
 * A button that makes a change. It is disabled while there is no leader, and hidden from users who may not make the change. An error from
 * `onClick` is shown next to it.
 * @param {{ onClick: () => any, allowed?: boolean, kind?: "main" | "danger" | "quiet" | "", disabled?: string | false, failed?: string, children?: any }} props
 *   disabled: the reason; failed: the title of an error if the change was certainly not made
 */
export function Button({ onClick, allowed = true, kind = "", disabled, failed = "Nothing was changed", children }) {
  const [isBusy, setBusy] = useState(false);
  const [problem, setProblem] = useState(/** @type {any} */ (null));
  const why = disabled || (canChange.value ? "" : "There is no leader. You can make changes again in a moment.");
  const click = async () => {
    if (why || isBusy) return;
    setBusy(true);
    setProblem(null);
    try {
      await onClick();
    } catch (error) {
      setProblem(error);
    }
    setBusy(false);
  };
  return allowed && html`<button type="button" class=${`btn ${kind}`} aria-disabled=${why || isBusy ? "true" : undefined} title=${why || undefined} onClick=${click}>${children}</button>
    ${problem && html`<${ErrorMessage} problem=${problem} failed=${failed} />`}`;
}

/**
 * A dialog that asks for confirmation. `onAnswer(true)` makes the change. The dialog cannot be closed until it has finished. If it throws, the
 * dialog shows the error and stays open. `name` must be typed if much would be lost. `disabled` is the reason why it is not possible yet.
 * @param {{ title: string, confirm: string, danger?: boolean, name?: string, disabled?: string | false, command?: string, onAnswer: (isYes: boolean) => any, children?: any }} props
 */
export function ConfirmDialog({ title, confirm, danger, name, disabled, command, onAnswer, children }) {
  const dialog = useRef(/** @type {any} */ (null));
  const [typed, setTyped] = useState("");
  const [isBusy, setBusy] = useState(false);
  const [problem, setProblem] = useState(/** @type {any} */ (null));
  useEffect(() => {
    const asker = /** @type {any} */ (document.activeElement);
    dialog.current.showModal();
    return () => asker?.focus?.();
  }, []);
  const yes = async () => {
    setBusy(true);
    setProblem(null);
    try {
      await onAnswer(true);
    } catch (error) {
      setProblem(error);
    }
    setBusy(false);
  };
  const keep = (/** @type {Event} */ event) => isBusy && event.preventDefault();
  // The browser closes the dialog at the second Esc in any case, so open it again.
  const closed = () => (isBusy ? dialog.current?.showModal() : onAnswer(false));
  const id = "question";
  return html`<dialog ref=${dialog} class="ask" aria-labelledby=${id} onCancel=${keep} onClose=${closed}>
    <div class="empty">
      <h3 id=${id}>${title}</h3>${children}
      ${name && html`<p><label>Type <code>${name}</code> to confirm <input type="text" autocomplete="off" value=${typed} onInput=${(/** @type {any} */ event) => setTyped(event.target.value)} /></label></p>`}
      ${problem && html`<${ErrorMessage} problem=${problem} failed="Nothing was changed" />`}
      <div class="btns">
        <${Button} kind=${danger ? "danger" : "main"} disabled=${disabled || (name && typed !== name && `Type ${name} first`)} onClick=${yes}>${confirm}<//>
        <button type="button" class="btn" autofocus=${Boolean(danger && !name)} aria-disabled=${isBusy ? "true" : undefined} onClick=${() => isBusy || dialog.current.close()}>Close</button>
        ${command && html`<${Command} command=${command} />`}
      </div>
    </div>
  </dialog>`;
}

/** The number of items that a list omits, below it. @param {{ shown: number, total: number, to?: string, noun: string }} props */
export const More = ({ shown, total, to, noun }) => total > shown && html`<p class="more">${to ? html`<a href=${to}>${number(total - shown)} more ${noun}</a>` : html`<span class="dim">${number(total - shown)} more ${noun}</span>`}</p>`;
