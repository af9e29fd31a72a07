// @ts-check
// Filters and search fields of lists, which store their values in the address. Rows do not move while the pointer or the focus is in a list.

import { html, useEffect, useRef, useState } from "./html.js";
import { Chips } from "./parts.js";
import { number } from "./format.js";
import { markOf, MARKS } from "./marks.js";
import { go, route, withQuery } from "./router.js";

const capital = (/** @type {string} */ word) => word[0].toUpperCase() + word.slice(1);

/** Filters by state with their counts, worst state first. @param {{ kind: string, states: Record<string, number>, total: number, names?: Record<string, string> }} props */
export function States({ kind, states, total, names = {} }) {
  const chosen = route.value.query.get("state");
  const worth = (/** @type {string} */ state) => MARKS.indexOf(markOf(kind, state));
  const shown = Object.keys(states).filter((state) => states[state] > 0 || state === chosen).sort((a, b) => worth(a) - worth(b) || a.localeCompare(b));
  return html`<${Chips} label="Filter by state" items=${[
    [`All ${number(total)}`, withQuery({ state: null }), !chosen],
    ...shown.map((state) => [`${capital(names[state] ?? state)} ${number(states[state])}`, withQuery({ state }), state === chosen, markOf(kind, state)]),
  ]} />`;
}

/** The search field of a list. @param {{ label: string }} props */
export function Search({ label }) {
  const inAddress = route.value.query.get("search") ?? "";
  const [typed, setTyped] = useState(inAddress);
  const field = useRef(/** @type {any} */ (null));
  useEffect(() => {
    if (document.activeElement !== field.current) setTyped(inAddress);
  }, [inAddress]);
  useEffect(() => {
    const timer = typed !== inAddress && setTimeout(() => go(withQuery({ search: typed, offset: null }), { replace: true }), 200);
    return () => clearTimeout(timer || undefined);
  }, [typed]);
  return html`<input type="search" ref=${field} aria-label=${label} placeholder=${label} value=${typed} onInput=${(/** @type {any} */ event) => setTyped(event.target.value)} />`;
}

/**
 * Sorts the rows of a table. While the pointer or the focus is in the table, rows keep their places.
 * @returns {{ table: object, sort: <T>(items: T[], key: (item: T) => string, compare: (a: T, b: T) => number) => T[] }}  table: the attributes for the table
 */
export function useStableRows() {
  const table = useRef(/** @type {any} */ (null));
  const places = useRef(/** @type {Map<string, number>} */ (new Map()));
  const [, draw] = useState(0);
  const isHeld = table.current?.matches(":hover, :focus-within") ?? false;
  const left = () => setTimeout(() => draw((/** @type {number} */ times) => times + 1));
  return {
    table: { ref: table, onPointerLeave: left, onFocusOut: left },
    sort: (items, key, compare) => {
      const place = (/** @type {any} */ item) => (isHeld ? places.current.get(key(item)) : undefined) ?? Infinity;
      // Meanwhile new rows come last. The difference of two infinite places is NaN, so those rows are sorted by `compare`.
      const sorted = [...items].sort((a, b) => place(a) - place(b) || compare(a, b));
      sorted.forEach((item, at) => places.current.set(key(item), at));
      return sorted;
    },
  };
}

/** The class that highlights a row for a moment after its content has changed. @param {string} value */
export function useHighlight(value) {
  const before = useRef(value);
  const [isFresh, setFresh] = useState(false);
  useEffect(() => {
    if (before.current === value) return;
    before.current = value;
    setFresh(true);
    const timer = setTimeout(() => setFresh(false), 1500);
    return () => clearTimeout(timer);
  }, [value]);
  return isFresh ? "fresh" : "";
}
