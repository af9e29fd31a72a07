// @ts-check
// The frame of every screen: navigation, state of the cluster, and state of the connection.

import { html, useEffect, useErrorBoundary, useState } from "./lib/html.js";
import { Command, Icon, ErrorMessage, Sprite, State } from "./lib/parts.js";
import { clock, number, span } from "./lib/format.js";
import { Announcer, useAnnounced } from "./lib/announce.js";
import { areOn, KEYS, listen, switchKeys } from "./lib/keys.js";
import { connection, follow, now, problemsOf, retry, signOut, status, useLive, who } from "./lib/live.js";
import { markOf, worst } from "./lib/marks.js";
import { go, href, route } from "./lib/router.js";
import { Find } from "./lib/find.js";

/** The navigation: screen, text, and the kind of thing whose problems are counted next to it. @type {[string, string, string?][]} */
const SCREENS = [["", "Overview"], ["apps", "Apps", "app"], ["jobs", "Jobs", "job"], ["tasks", "Tasks"], ["nodes", "Nodes", "node"], ["volumes", "Volumes"], ["backups", "Backups", "backup"], ["rehearsals", "Rehearsals"], ["secrets", "Secrets"], ["notifiers", "Notifiers"], ["network", "Network"], ["frameworks", "Frameworks"], ["settings", "Settings"]];

/** Screens without an entry of their own, and the entry to which they belong. @type {Record<string, string>} */
const BELOW = { edit: "apps", new: "apps", graph: "jobs", "new-job": "jobs" };

const TROUBLE = ["bad", "lost", "warn"];

/** The worst mark of the things of one kind with problems, and the number of those that have it. @param {string} [kind] */
function trouble(kind) {
  const counts = kind && { app: status.value?.apps.states, job: status.value?.jobs.states, node: status.value?.agents.states }[kind];
  const bad = Object.entries(counts ?? {}).map(([state, n]) => ({ mark: markOf(kind ?? "", state), n })).filter(({ mark, n }) => n > 0 && TROUBLE.includes(mark));
  // The list of problems is cut off, so it only counts what no state shows, such as a full disk.
  const listed = kind === "backup" ? (status.value?.warnings ?? []).filter(({ code }) => code?.startsWith("backup_")) : problemsOf(kind ?? "");
  if (kind && !bad.length) bad.push(...listed.map(({ state = "warn" }) => ({ mark: state, n: 1 })));
  const mark = worst(bad.map(({ mark }) => mark));
  return bad.length ? { mark, n: bad.reduce((sum, one) => sum + (one.mark === mark ? one.n : 0), 0) } : null;
}

function Navigation() {
  const name = route.value.path[0] ?? "";
  const screen = BELOW[name] ?? name;
  const frameworks = useLive("/drover/v1/frameworks", {}, { every: 600_000, concerns: ({ type }) => type.startsWith("framework-") });
  // Most clusters have no frameworks, and rehearsals, notifiers and the network rarely need a look. The footer always links to their screens.
  const shown = SCREENS.filter(([name]) => name === screen || (name === "frameworks" ? frameworks.data?.frameworks.length : !["rehearsals", "notifiers", "network"].includes(name)));
  // A narrow screen has no space for some of them. The name `drover` and the footer link to them, too.
  return html`<nav aria-label="Screens"><ul>${shown.map(([name, text, kind]) => {
    const found = trouble(kind);
    return html`<li class=${["volumes", "rehearsals", "secrets", "notifiers", "network", "settings"].includes(name) ? "w" : name && name !== "frameworks" ? undefined : "m"}><a href=${href(name)} aria-current=${screen === name ? "page" : undefined}>${text}${found && html` <span class=${`st ${found.mark}`}><${Icon} mark=${found.mark} />${number(found.n)}<span class="vh"> with problems</span></span>`}</a></li>`;
  })}</ul></nav>`;
}

/** The state of the connection. */
function Live() {
  const { state, since } = connection.value;
  const leader = status.value?.leader?.name;
  if (state === "live") return html`<p class="live"><${State} mark="ok">Live<//> <span class="dim">${leader && `leader ${leader}`}</span></p>`;
  return html`<p class="live"><${State} mark="lost">${state === "lost" ? "No connection" : "No leader"}<//> <span class="dim">for ${span(now.value - since)}</span></p>`;
}

/** Tells the user when the data on the page is outdated. */
function Banner() {
  const { state, since, over } = connection.value;
  const leader = status.value?.leader?.name, at = clock(since, true);
  const [is, was] = state === "lost" ? [`This page has lost its connection to ${location.host}.`, ""]
    : state === "no-leader" ? [`There has been no leader since ${at}.`, "All tasks keep running."]
    : over?.state === "lost" ? ["Connected again.", `The page had no connection for ${span(over.took)}. The data is up to date again.`]
    : over ? [leader ? `${leader} is the new leader.` : "There is a leader again.", `The cluster had no leader for ${span(over.took)}. The data is up to date again.`] : [];
  // The text for screen readers contains no running seconds.
  useAnnounced(is && `${is} ${was}`);
  if (!is) return null;
  if (state === "live") return html`<div class="banner good"><${Icon} mark="ok" /><p><strong>${is}</strong> ${was}</p></div>`;
  const age = ` The data is ${span(now.value - since)} old.`;
  return state === "no-leader"
    ? html`<div class="banner"><${Icon} mark="lost" /><p><strong>${is}</strong> ${was}${age} You can make changes again when the masters have elected a leader, usually within seconds.</p><${Command} command="drover masters list --stale" /></div>`
    : html`<div class="banner"><${Icon} mark="lost" /><p><strong>${is}</strong>${age} It keeps trying to connect. Every other master serves this page too.</p><button type="button" class="btn" onClick=${() => retry()}>Try now</button></div>`;
}

/** @param {{ close: () => void }} props */
function Help({ close }) {
  return html`<dialog class="ask" aria-labelledby="keys" ref=${(/** @type {any} */ dialog) => dialog?.open || dialog?.showModal()} onClose=${close}>
    <div class="empty"><h3 id="keys">Keyboard shortcuts</h3>
      <dl class="facts">${[...KEYS, { keys: "?", does: "this list" }].map(({ keys, does }) => html`<dt>${keys.split(" ").map((key) => html`<kbd>${key}</kbd> `)}</dt><dd>${does}</dd>`)}</dl>
      <p><label><input type="checkbox" checked=${areOn.value} onChange=${(/** @type {any} */ event) => switchKeys(event.target.checked)} /> Enable shortcuts with single keys</label></p>
      <div class="btns"><button type="button" class="btn" onClick=${(/** @type {any} */ event) => event.target.closest("dialog").close()}>Close</button></div>
    </div></dialog>`;
}

const THEME = "drover-theme";

/** @param {string} theme */
function paint(theme) {
  if (theme === "auto") delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = theme;
}
paint(localStorage.getItem(THEME) ?? "auto");

/** @param {{ help: () => void }} props */
function Foot({ help }) {
  const [theme, setTheme] = useState(localStorage.getItem(THEME) ?? "auto");
  const choose = (/** @type {string} */ next) => {
    localStorage.setItem(THEME, next);
    paint(next);
    setTheme(next);
  };
  const user = who.value;
  return html`<footer class="foot">
    <span><kbd>g</kbd> <kbd>a</kbd> apps</span> <span><kbd>g</kbd> <kbd>j</kbd> jobs</span> <span><kbd>/</kbd> find</span>
    <button type="button" class="btn quiet" onClick=${help}><kbd>?</kbd> all shortcuts</button>
    <a href=${href("volumes")}>Volumes</a> <a href=${href("rehearsals")}>Rehearsals</a> <a href=${href("secrets")}>Secrets</a> <a href=${href("notifiers")}>Notifiers</a> <a href=${href("network")}>Network</a> <a href=${href("settings")}>Settings</a> <a href=${href("frameworks")}>Quotas and Mesos frameworks</a>
    ${user && html`<span>${user.name}, ${user.role}${user.path ? ` of ${user.path}` : ""}</span>`}
    ${user && user.via === "token" && html`<button type="button" class="btn quiet" onClick=${signOut}>Sign out</button>`}
    <fieldset class="theme"><legend class="vh">Colours</legend>
      ${["auto", "light", "dark"].map((name) => html`<label><input type="radio" name="theme" checked=${theme === name} onChange=${() => choose(name)} /> ${name[0].toUpperCase() + name.slice(1)}</label>`)}
    </fieldset>
  </footer>`;
}

/** If a screen fails, the navigation still works. @param {{ children: any }} props */
function Guarded({ children }) {
  const [error] = useErrorBoundary((error) => console.error(error));
  return error ? html`<${ErrorMessage} title="This screen cannot be shown" problem=${error} />` : children;
}

/** @param {{ children: any }} props  the screen */
export function Shell({ children }) {
  const [hasHelp, setHelp] = useState(false);
  // Each open page requests it, whatever it shows. So it is requested half as often as the data of a screen.
  const glance = useLive("/drover/v1/status", {}, { every: 5000, pause: 2000 });
  useEffect(() => {
    if (glance.data) status.value = glance.data;
  }, [glance.data]);
  useEffect(follow, []);
  useEffect(() => listen([{ keys: "?", does: "", run: () => setHelp(true) }]), []);
  const name = status.value?.name;
  return html`<${Sprite} />
    <a class="skip" href="#main">Skip to content</a>
    <header class="top">
      <div class="brand"><a href=${href("")}><svg viewBox="0 0 20 20" aria-hidden="true" fill="currentColor"><circle cx="4" cy="6" r="2.5" /><circle cx="4" cy="14" r="2.5" /><circle cx="10.5" cy="10" r="2.5" /><path d="M15 2.5h2.5v15H15z" /></svg>drover</a>${name && html`<a href=${href("settings")}>${name}<span class="vh">: settings</span></a>`}</div>
      <${Navigation} /><${Find} /><${Live} />
    </header>
    <${Announcer} /><${Banner} />
    <main id="main" tabindex="-1"><${Guarded} key=${location.pathname}>${children}<//></main>
    <${Foot} help=${() => setHelp(true)} />
    ${hasHelp && html`<${Help} close=${() => setHelp(false)} />`}`;
}
