// @ts-check
// The search field at the top. It finds things by name. After a colon it accepts commands of the client, such as `:logs /shop/api`.

import { html, useEffect, useRef, useState } from "./html.js";
import { Icon } from "./parts.js";
import { read } from "./live.js";
import { markOf, MARKS, taskState } from "./marks.js";
import { shortTask } from "./format.js";
import { go, href } from "./router.js";
import { matching } from "./frameworks.js";

/** @typedef {{ text: string, note?: string, mark?: import("./marks.js").Mark, to?: string, types?: string }} Match  types: the text that it enters into the field */

/** The number of matches from each list. */
const EACH = 5;

/** @typedef {{ name: string, text?: string, state: string, mark?: import("./marks.js").Mark, reason?: string }} Item  text: a shorter name */

/** Searches each kind of thing. @type {Record<string, (query: { search: string, limit: number }) => Promise<Item[]>>} */
const LISTS = {
  app: async (query) => (await read("/drover/v1/apps", query)).apps.map((app) => ({ ...app, name: app.id })),
  job: async (query) => (await read("/drover/v1/jobs", query)).jobs,
  node: async (query) => (await read("/drover/v1/nodes", query)).nodes,
  task: async (query) => (await read("/drover/v1/tasks", query)).tasks.map((task) => {
    const { mark, word } = taskState(task);
    return { name: task.id, text: shortTask(task.id), state: word, mark };
  }),
  volume: async (query) => (await read("/drover/v1/volumes", query)).volumes.map(({ id, reference, state }) => ({ name: id, text: reference, state })),
  framework: async ({ search, limit }) => matching((await read("/drover/v1/frameworks")).frameworks, search).slice(0, limit).map(({ id, state }) => ({ name: id, state })),
};

/**
 * Commands of the client: what they show, the address, and the kind of thing that may follow. A command for `any` kind has no address of its
 * own.
 * @type {Record<string, { shows: string, to: string, of?: string }>}
 */
const WORDS = {
  status: { shows: "the state of one thing", to: "", of: "any" }, why: { shows: "why it does not run", to: "", of: "any" }, logs: { shows: "its log", to: "", of: "any" },
  apps: { shows: "all, or one", to: href("apps"), of: "app" }, jobs: { shows: "all, or one", to: href("jobs"), of: "job" },
  tasks: { shows: "all, or one", to: href("tasks"), of: "task" }, nodes: { shows: "all, or one", to: href("nodes"), of: "node" },
  volumes: { shows: "all, or one", to: href("volumes"), of: "volume" }, secrets: { shows: "their names and users", to: href("secrets") },
  backups: { shows: "their age, and restores", to: href("backups") }, notifiers: { shows: "what waits, and their last deliveries", to: href("notifiers") },
  rehearsals: { shows: "their reports", to: href("rehearsals") },
  frameworks: { shows: "all, or one", to: href("frameworks"), of: "framework" }, offers: { shows: "what frameworks are offered", to: `${href("frameworks")}#offers` },
  roles: { shows: "weights, quotas and shares", to: `${href("frameworks")}#roles` }, quota: { shows: "the quotas of roles", to: `${href("frameworks")}#roles` },
  events: { shows: "what happened", to: href("events") }, masters: { shows: "the masters, and how many the cluster can lose", to: href("settings") },
  access: { shows: "who may do what", to: `${href("settings")}#access` }, token: { shows: "join tokens for machines", to: `${href("settings")}#join` },
  network: { shows: "subnets and certificates", to: href("network") }, proxy: { shows: "edges", to: `${href("settings")}#edges` },
};

/** @param {string} typed @returns {Promise<Match[]>} */
async function search(typed) {
  const isCommand = typed.startsWith(":");
  const [word, ...rest] = isCommand ? typed.slice(1).trimStart().split(/\s+/) : ["status", typed.trim()];
  if (isCommand && !rest.length) {
    return Object.entries(WORDS).filter(([known]) => known.startsWith(word)).map(([known, { shows, to, of }]) => ({ text: `:${known}`, note: shows, ...(of === "any" ? { types: `:${known} ` } : { to }) }));
  }
  const wanted = Object.hasOwn(WORDS, word) && WORDS[word].of;
  const name = rest.at(-1) ?? "";
  if (!wanted) return [];
  const lists = Object.entries(LISTS).filter(([kind]) => wanted === "any" || wanted === kind);
  const found = await Promise.allSettled(lists.map(async ([kind, find]) => (await find({ search: name, limit: EACH })).map((item) => ({
    text: item.text ?? item.name, note: `${kind}, ${item.reason || item.state}`, mark: item.mark ?? markOf(kind, item.state), to: `${href(kind, item.name)}${word === "logs" ? "#log" : ""}`,
  }))));
  // An exact match comes first, then matches with problems.
  const worth = (/** @type {Match} */ { text, mark = "ok" }) => (text === name ? -1 : MARKS.indexOf(mark));
  const came = found.filter((answer) => answer.status === "fulfilled").map(({ value }) => value);
  if (!came.length) throw new Error("no list can be read");
  return came.flat().sort((a, b) => worth(a) - worth(b));
}

export function Find() {
  const [typed, setTyped] = useState("");
  const [matches, setMatches] = useState(/** @type {Match[] | null} */ (null));
  const [chosen, setChosen] = useState(0);
  const field = useRef(/** @type {any} */ (null));
  // isNew: the matches belong to the current text. isTaken: the user pressed Enter before the matches arrived.
  const state = useRef({ isNew: false, isTaken: false });
  useEffect(() => {
    state.current = { isNew: false, isTaken: false };
    if (!typed.trim()) return setMatches(null);
    let isWanted = true;
    const timer = setTimeout(async () => {
      const found = await search(typed).catch(() => null);
      if (!isWanted) return;
      state.current.isNew = true;
      setMatches(found);
      setChosen(0);
      if (state.current.isTaken) take(found?.[0]);
    }, 150);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [typed]);
  const leave = () => {
    setTyped("");
    setMatches(null);
  };
  const take = (/** @type {Match | undefined} */ match) => {
    if (!match) return;
    if (match.types) return setTyped(match.types);
    leave();
    go(match.to ?? "");
    field.current.blur();
  };
  const press = (/** @type {KeyboardEvent} */ event) => {
    const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (by && matches?.length) setChosen((chosen + by + matches.length) % matches.length);
    else if (event.key === "Enter" && state.current.isNew) take(matches?.[chosen]);
    else if (event.key === "Enter") state.current.isTaken = true;
    else if (event.key === "Escape") leave();
    else return;
    event.preventDefault();
  };
  const isOpen = matches !== null;
  return html`<search class="find"><input type="search" id="find" ref=${field} value=${typed} role="combobox" autocomplete="off"
      aria-label="Find, or type a command after a colon" placeholder="Find, or : for a command" aria-keyshortcuts="/" aria-expanded=${isOpen}
      aria-controls="found" aria-activedescendant=${matches?.length ? `found-${chosen}` : undefined}
      onInput=${(/** @type {any} */ event) => setTyped(event.target.value)} onKeyDown=${press} onBlur=${() => setTimeout(() => setMatches(null), 150)} />
    <ul id="found" role="listbox" aria-label="Matches" hidden=${!isOpen}>${matches?.length === 0 && html`<li class="dim" role="option" aria-disabled="true" aria-selected="false">No matches</li>`}${matches?.map((/** @type {Match} */ match, /** @type {number} */ at) => html`
      <li id=${`found-${at}`} role="option" aria-selected=${at === chosen} onMouseDown=${(/** @type {any} */ event) => {
        event.preventDefault();
        take(match);
      }}>${match.mark && html`<${Icon} mark=${match.mark} />`} ${match.text} ${match.note && html`<span class="dim">${match.note}</span>`}</li>`)}</ul>
  </search>`;
}
