// @ts-check
// Texts about nodes: state and location.

import { html } from "./html.js";
import { Ago, State } from "./parts.js";
import { percent } from "./format.js";
import { markOf } from "./marks.js";
import { SLOW } from "./chart.js";

/** @typedef {import("./marks.js").Mark} Mark */

const WORDS = /** @type {Record<string, string>} */ ({ absent: "agent stopped", down: "shut down", gone: "removed" });

/** The resource for which the tasks of a node wait most. @param {Api["Node"]} node @returns {{ of: string, share: number } | null} */
export function pressureOf({ pressure }) {
  if (!pressure) return null;
  const [kind, share] = /** @type {[string, number][]} */ (Object.entries(pressure)).sort(([, a], [, b]) => b - a)[0];
  return { of: { memory: "memory", cpu: "CPU", io: "disk" }[kind] ?? kind, share };
}

/** The state of a node: whether it is cordoned or in maintenance if it is up, and whether it is up otherwise. @param {Api["Node"]} node @returns {string} */
export const stateOf = ({ state, cordon, maintenance, isAwaited }) => (isAwaited ? "awaited" : state !== "up" ? state : cordon?.state ?? (maintenance?.hasStarted ? "maintenance" : state));

/** @param {Api["Node"]} node @returns {Mark} */
export const markOfNode = (node) => (stateOf(node) === "up" && (pressureOf(node)?.share ?? 0) >= SLOW ? "warn" : markOf("node", stateOf(node)));

/** The state of a node as mark and text. @param {{ node: Api["Node"], short?: boolean }} props  short: without the mark, next to the node's name */
export function NodeState({ node, short }) {
  const slow = pressureOf(node);
  const mark = markOfNode(node);
  const words = node.state === "unreachable" ? html`unreachable for <${Ago} at=${node.unreachableSince} plain />`
    : mark === "warn" && slow && node.state === "up" ? (short ? `waits for ${slow.of} ${percent(slow.share)}` : `short of ${slow.of}`)
    : WORDS[stateOf(node)] ?? stateOf(node);
  return short ? html`<span class=${mark === "ok" ? "dim" : mark}>${words}</span>` : html`<${State} mark=${mark}>${words}<//>`;
}

/** Attributes with the location of a node. The first one that the node has is used. */
const PLACES = ["zone", "rack"];

/** The location of a node, such as `Zone a`. @param {Api["Node"]} node @returns {string | undefined} */
export function placeOf({ attributes }) {
  const place = PLACES.find((name) => attributes[name]);
  return place && `${place[0].toUpperCase()}${place.slice(1)} ${attributes[place]}`;
}

/** Nodes by location, sorted by the name of the location. @template {Api["Node"]} T @param {T[]} nodes @returns {[string, T[]][]} */
export function places(nodes) {
  /** @type {Map<string, T[]>} */ const found = new Map();
  for (const node of nodes) {
    const place = placeOf(node) ?? "";
    found.set(place, [...(found.get(place) ?? []), node]);
  }
  return [...found].sort(([a], [b]) => Number(!a) - Number(!b) || a.localeCompare(b, "en", { numeric: true }));
}
