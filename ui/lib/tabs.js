// @ts-check
// Tabs, each with its own address. They follow the pattern of WAI-ARIA: the Tab key reaches the chosen one, and arrows choose another.

import { html } from "./html.js";
import { go } from "./router.js";

/** @typedef {{ name: string, title: any, to: string }} Tab */

/** @param {{ label: string, tabs: Tab[], chosen: string, children?: any }} props  children: the content of the chosen tab */
export function Tabs({ label, tabs, chosen, children }) {
  const move = (/** @type {KeyboardEvent} */ event) => {
    const at = tabs.findIndex(({ name }) => name === chosen);
    const next = { ArrowLeft: at - 1, ArrowRight: (at + 1) % tabs.length, Home: 0, End: -1 }[event.key];
    // With Alt, arrows go through the browser's history.
    const tab = next === undefined || event.altKey || event.ctrlKey || event.metaKey ? undefined : tabs.at(next);
    if (!tab) return;
    event.preventDefault();
    go(tab.to, { replace: true });
    document.getElementById(`tab-${tab.name}`)?.focus();
  };
  return html`<div class="tablist" role="tablist" aria-label=${label} onKeyDown=${move}>${tabs.map(({ name, title, to }) => html`
      <a key=${name} id=${`tab-${name}`} role="tab" href=${to} aria-selected=${name === chosen} aria-controls="tab-panel" tabindex=${name === chosen ? 0 : -1}>${title}</a>`)}</div>
    <div id="tab-panel" role="tabpanel" aria-labelledby=${`tab-${chosen}`}>${children}</div>`;
}
