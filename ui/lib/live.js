// @ts-check
// The state that all screens share. One event stream keeps it up to date: after an event, every component that shows the affected data requests
// it again.
//
//   events ─▶ wake the watchers ─▶ GET, at most once a second for each ─▶ new data, drawn in place
//
// Data that is not in the log (launch queue, resource usage, last contact) comes with the next request, at the latest after `every`.

import { useEffect, useRef, useState, batch, computed, signal } from "./html.js";
import { address, isShared, keepSessionKey, pathTo, Problem, request, sessionKey } from "./api.js";

/** @import { Path, Query, Reply } from "../routes.js" */

/** @typedef {Api["Event"] & { key: string }} KeyedEvent  key: is unique */
/** @template A, T @typedef {(method: "GET", path: A, options: import("./api.js").Options<"GET", A>) => Promise<T>} Ask */

/** The current time, updated every second. */
export const now = signal(Date.now());

/** The user: `null` before it is known, and `false` if nobody is signed in. @type {{ value: Api["WhoAmI"] | false | null }} */
export const who = signal(null);

/** The role of the user who is signed in. */
export const myRole = () => (who.value ? who.value.role : undefined);

/** The summary of the cluster. @type {{ value: Api["Status"] | null }} */
export const status = signal(null);

/** The leader's problems with all things of a kind, or with one. @param {string} kind @param {string} [name] */
export const problemsOf = (kind, name) => (status.value?.warnings ?? []).filter(({ subject }) => subject?.kind === kind && (!name || subject.name === name));

/** @typedef {"live" | "no-leader" | "lost"} Connection */

/**
 * The state of the connection: `live`; `no-leader`: the master answers, but there is no leader; `lost`: the master does not answer.
 * `since` is the start of this state. `over` is the last interruption and its duration, for a short time after its end.
 * @type {{ value: { state: Connection, since: number, over?: { state: Connection, took: number } } }}
 */
export const connection = signal({ state: "live", since: Date.now() });

/** Whether the user can make changes at the moment. */
export const canChange = computed(() => connection.value.state === "live");

/** The newest events without a gap, newest first. @type {{ value: KeyedEvent[] }} */
export const events = signal([]);

/** The number of events that the page keeps, and that it requests at first. */
const EVENTS_MAX = 500, EVENTS_FIRST = 200;

/** The timeout of a read, in milliseconds. The master may itself wait for a leader, and then for a node. */
const PATIENCE = 20_000;

/** The shortest and longest pause between two requests for the same data. */
const PAUSE = 1000, PAUSE_MAX = 10_000;

/** How long the master may delay the response to a repeated request (`canWait`). */
const DELAY_MAX = 1000;

/** The master sends the events of this time together, in milliseconds. */
const INTERVAL = 500;

/** Events that arrive within this time are drawn together. */
const DRAWN_EVERY = 50;

/** How long the page reports the end of an interruption. */
const OVER = 10_000;

/** @type {Api["EventType"][]} */
const TYPES = ["app-changed", "app-removed", "deployment-started", "deployment-step-succeeded", "deployment-succeeded",
  "deployment-failed", "rollout-changed", "task-changed", "health-changed", "node-changed", "cordon-changed", "upgrade-changed", "job-changed", "job-removed", "owner-changed", "run-changed", "slots-skipped",
  "framework-subscribed", "framework-disconnected", "framework-removed", "master-removed", "version-raised", "exec-opened", "volume-changed", "secret-changed", "notifier-changed",
  "network-changed", "certificate-changed"];

/** @param {Connection} state */
function connected(state) {
  const last = connection.value;
  if (last.state === state) return;
  const since = Date.now();
  connection.value = { state, since, over: state === "live" ? { state: last.state, took: since - last.since } : undefined };
  // The data on the page may be outdated. The event stream may look open for minutes if the other end has lost its power.
  if (state === "live") setTimeout(() => retry());
}

/** Requests all data on the screen again. */
function resync() {
  for (const wake of watchers) wake({ type: "resync" });
}

/**
 * Like `request("GET", …)`, and updates `connection`. If there is no leader, it requests the master's own state instead.
 * @template {Path<"GET">} A @template [T=Reply<"GET", A>] @param {A} path @param {Query<"GET", A>} [query]
 * @param {{ abort?: AbortSignal, ask?: Ask<A, T>, canWait?: boolean }} [options]  ask: used instead of `request`
 * @returns {Promise<NoInfer<T>>}
 */
export async function read(path, query, { abort, ask = /** @type {any} */ (request), canWait } = {}) {
  const late = AbortSignal.timeout(PATIENCE), signal = abort ? AbortSignal.any([abort, late]) : late;
  try {
    const answer = await ask("GET", path, { query, signal, canWait });
    connected("live");
    return answer;
  } catch (error) {
    if (abort?.aborted) throw error;
    if (error instanceof Problem && error.isSignedOut) who.value = false;
    if (error instanceof TypeError || late.aborted) connected("lost");
    if (!(error instanceof Problem) || !error.isNoLeader) throw error;
    connected("no-leader");
    // If this master does not know something, the cluster may still know it. So report the first error.
    const own = await ask("GET", path, { query: /** @type {Query<"GET", A>} */ ({ ...query, stale: 1 }), signal }).catch(() => {
      throw error;
    });
    if (/** @type {any} */ (own)?.isCatchingUp) throw error;
    return own;
  }
}

/** Ends the session. @returns {Promise<void>} */
export async function signOut() {
  // Without the key the cookie is useless, even if the master cannot remove it.
  await request("DELETE", "/drover/v1/session").catch(() => {});
  keepSessionKey(null);
  // The next user must not see the drafts.
  sessionStorage.clear();
  who.value = false;
}

/** The functions that are called for every event. @type {Set<(event: any) => void>} */
const watchers = new Set();

/** @template T @typedef {{ data: T | undefined, problem: any, isOld: boolean, reload: () => void }} Resource */

/**
 * The response to a GET. The request is repeated after events that concern it, and after `every` milliseconds. The previous data stays until
 * the next response arrives; `isOld` means that it belongs to another address.
 * @template {Path<"GET">} A @template [T=Reply<"GET", A>]
 * @param {A | null} path  null sends no request
 * @param {Query<"GET", A>} [query]
 * @param {{ every?: number, pause?: number, concerns?: (event: Api["Event"]) => boolean, ask?: Ask<A, T> }} [options]  pause: the shortest time
 *   between two requests, in milliseconds; ask: as for `read`
 * @returns {Resource<NoInfer<T>>}
 */
export function useLive(path, query, { every = 10_000, pause = PAUSE, concerns = () => true, ask: way } = {}) {
  const url = path && address(path, query);
  const [answer, setAnswer] = useState(/** @type {any} */ ({}));
  const latest = useRef(concerns);
  latest.current = concerns;
  const ask = useRef(() => {});
  useEffect(() => {
    if (!path) return;
    const abort = new AbortController();
    /** @type {any} */ let timer;
    let isAsking = false, isWanted = false, canWait = false, nextAt = 0;
    const plan = (/** @type {number} */ wait) => {
      clearTimeout(timer);
      timer = setTimeout(load, Math.max(wait, nextAt - Date.now()));
    };
    const load = async () => {
      // A hidden page sends no requests. It sends them when it is visible again.
      if (document.hidden) return;
      if (isAsking) return void (isWanted = true);
      isAsking = true;
      isWanted = false;
      const began = Date.now();
      try {
        const data = await read(path, query, { abort: abort.signal, ask: way, canWait });
        setAnswer({ url, path, data });
      } catch (problem) {
        if (abort.signal.aborted) return;
        setAnswer((/** @type {any} */ before) => ({ url, path, data: before.path === path ? before.data : undefined, problem }));
      }
      isAsking = false;
      // The pause grows with the response time, so that open pages do not overload a slow master.
      const took = Date.now() - began - (canWait ? DELAY_MAX : 0);
      nextAt = Date.now() + Math.min(PAUSE_MAX, Math.max(pause, 4 * took));
      canWait = isShared(path, query);
      plan(isWanted ? 0 : every);
    };
    const wake = (/** @type {any} */ event) => {
      // An event during a request may be missing in its response, so another request follows. Later events do not delay it.
      if (isWanted || (event.type !== "resync" && !latest.current(event))) return;
      isWanted = true;
      plan(100);
    };
    const looked = () => document.hidden || plan(0);
    ask.current = () => {
      nextAt = 0;
      canWait = false;
      plan(0);
    };
    watchers.add(wake);
    document.addEventListener("visibilitychange", looked);
    load();
    return () => {
      abort.abort();
      clearTimeout(timer);
      watchers.delete(wake);
      document.removeEventListener("visibilitychange", looked);
    };
  }, [url]);
  const isSame = answer.path === path;
  return { data: isSame ? answer.data : undefined, problem: answer.url === url ? answer.problem : undefined, isOld: answer.url !== url, reload: () => ask.current() };
}

/** Adds keys to the events of a stream. Several events may belong to one log entry, always in the same order. @returns {(event: Api["Event"]) => KeyedEvent} */
export function numbering() {
  let index = -1, nth = 0;
  return (event) => {
    nth = event.index === index ? nth + 1 : 0;
    index = event.index;
    return { ...event, key: `${event.at} ${index}.${nth}` };
  };
}

/** Connects to the master again immediately. */
export let retry = resync;

/** Follows the events of the cluster until the returned function is called. */
export function follow() {
  /** @type {EventSource | null} */ let source = null;
  /** @type {any} */ let timer;
  let pause = 1000;
  /** @type {KeyedEvent[]} */ let fresh = [];
  let numbered = numbering();
  // Whether events may be missing between the known ones and the next ones.
  let isCut = false;
  const take = (/** @type {MessageEvent} */ message) => {
    if (!fresh.length) setTimeout(show, DRAWN_EVERY);
    fresh.push(numbered(JSON.parse(message.data)));
  };
  // Draws all new events at once, because there may be thousands in a second.
  const show = () => {
    // A reopened stream repeats some known events. If it does not, there were too many in the meantime, and some are missing.
    const known = new Set(events.value.map(({ key }) => key)), came = fresh.filter(({ key }) => !known.has(key));
    const before = isCut && came.length === fresh.length ? [] : events.value;
    fresh = [];
    isCut = false;
    batch(() => (events.value = [...came.slice(-EVENTS_MAX).reverse(), ...before].slice(0, EVENTS_MAX)));
    for (const wake of watchers) came.some((event) => (wake(event), false));
  };
  const open = () => {
    clearTimeout(timer);
    // A browser has only six connections to a host, and this stream uses one. So a hidden page closes it.
    if (document.hidden || source) return;
    isCut = true;
    source = new EventSource(address(pathTo("/drover/v1/events"), { newest: EVENTS_FIRST, interval: INTERVAL, "session-key": sessionKey() }));
    for (const type of TYPES) source.addEventListener(type, take);
    source.addEventListener("resync", () => {
      isCut = true;
      resync();
    });
    source.onopen = () => {
      pause = 1000;
      numbered = numbering();
      resync();
    };
    source.onerror = () => {
      // The browser resumes an interrupted stream, but not a rejected one.
      if (source?.readyState !== EventSource.CLOSED) return;
      source = null;
      timer = setTimeout(open, pause);
      pause = Math.min(2 * pause, 15_000);
    };
  };
  const shut = () => {
    source?.close();
    source = null;
    clearTimeout(timer);
  };
  const looked = () => (document.hidden ? shut() : open());
  retry = () => {
    shut();
    open();
    resync();
  };
  document.addEventListener("visibilitychange", looked);
  const clock = setInterval(() => {
    now.value = Date.now();
    const { state, since, over } = connection.value;
    if (over && now.value - since > OVER) connection.value = { state, since };
  }, 1000);
  open();
  return () => {
    shut();
    clearInterval(clock);
    document.removeEventListener("visibilitychange", looked);
  };
}
