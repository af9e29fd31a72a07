// @ts-check
// Requests to the master that served this page. The method and the path must be a route of the OpenAPI document, which also has the types of
// its query, its body and its response.

/** @import { Body, Filled, Method, Path, Pattern, Query, Reply, Value, Values } from "../routes.js" */

/** @typedef {{ path: string, message: string }} Fault */

/** The code of a Problem when there is no leader. */
const NO_LEADER = "D1001";

/** An error response, in the same format for all dialects of the API. */
export class Problem extends Error {
  /** @param {number} status @param {any} body @param {string | null} [code]  from the header, in the formats that have no place for it */
  constructor(status, body, code) {
    super(body?.error ?? body?.message ?? `The master answered ${status}`);
    this.status = status;
    /** @type {string | undefined} */ this.because = body?.because;
    /** @type {string | undefined} */ this.remedy = body?.try;
    /** @type {string} */ this.code = body?.code ?? code ?? "";
    /** @type {Fault[]} */
    this.faults = body?.faults ?? (body?.details ?? []).flatMap((/** @type {any} */ detail) =>
      [detail.errors ?? detail.error ?? []].flat().map((message) => ({ path: detail.path ?? "/", message })));
  }

  get isNoLeader() {
    return this.code === NO_LEADER;
  }

  get isSignedOut() {
    return this.status === 401;
  }
}

/** Whether a change may have been made in spite of this error: there was no response, or the master does not know the outcome. @param {any} problem */
export const isUnknown = ({ status }) => !status || status === 504;

/** The delay before a request is repeated after a temporary failure, in milliseconds. */
export const RETRY = 2000;

/** The timeout of a write, in milliseconds. The slowest one is the removal of a master, whose own timeout is 120 s. */
const WRITE_MAX = 150_000;

/**
 * @template {Method} M @template A
 * @typedef {{ query?: Query<M, A>, body?: Body<M, A>, signal?: AbortSignal, canWait?: boolean, ifMatch?: string, isNew?: boolean }} Options
 *   canWait: the master may delay the response by up to a second, to send the same one to several pages; ifMatch: fails if the current version is another one; isNew: fails if the app or job exists
 */

/**
 * The path of a route with these values for its parameters. A value that starts with a slash is the id of an app or group, and keeps its slashes.
 * @template {Pattern} P @param {P} pattern @param {Values<P>} [values]
 */
export const pathTo = (pattern, values) => /** @type {Filled<P>} */ (pattern.replace(/\/\{(\w+)\}/g, (_, name) => {
  const value = /** @type {Record<string, string>} */ (values)[name];
  return (value.startsWith("/") ? value.split("/").filter(Boolean) : [value]).map((segment) => `/${encodeURIComponent(segment)}`).join("");
}));

/** The address of a request, without empty parameters. @param {string} path @param {Record<string, Value>} [query] */
export function address(path, query = {}) {
  const parameters = new URLSearchParams();
  for (const [key, value] of Object.entries(query)) {
    for (const one of [value].flat()) {
      if (one !== undefined && one !== null && one !== "" && one !== false) parameters.append(key, String(one));
    }
  }
  return parameters.size ? `${path}?${parameters}` : path;
}

/** The lists that the master filters, sorts and pages. */
export const LISTS = /** @type {const} */ ({ apps: "/drover/v1/apps", jobs: "/drover/v1/jobs", tasks: "/drover/v1/tasks", nodes: "/drover/v1/nodes", volumes: "/drover/v1/volumes" });

/** Whether the master sends the same response to several pages, and may therefore delay it. @param {Path<"GET">} path @param {Record<string, Value>} [query] */
export const isShared = (path, query) => path === "/drover/v1/status" || (Object.values(LISTS).some((list) => list === path) && Boolean(query?.limit));

/** Stores the page's half of a session. The cookie is useless without it. */
const KEY = "drover-session-key";

/** For requests that cannot have custom headers. */
export const sessionKey = () => localStorage.getItem(KEY);

/** @param {string | null} key */
export function keepSessionKey(key) {
  if (key) localStorage.setItem(KEY, key);
  else localStorage.removeItem(KEY);
}

/**
 * Sends a request and returns the response.
 * @template {Method} M @template {Path<M>} A @param {M} method @param {A} path @param {Options<M, A>} [options]
 * @throws {Problem} if the status is 400 or higher; if there is no response, an error without `status`
 */
export async function send(method, path, { query, body, signal = method === "GET" ? undefined : AbortSignal.timeout(WRITE_MAX), canWait, ifMatch, isNew } = {}) {
  /** @type {RequestInit} */
  const request = { method, signal, credentials: "same-origin", cache: "no-store", headers: { Accept: "application/json", "Drover-Session-Key": sessionKey() ?? "" } };
  if (body !== undefined) {
    request.body = JSON.stringify(body);
    request.headers = { ...request.headers, "Content-Type": "application/json" };
  }
  if (canWait) request.headers = { ...request.headers, Prefer: "wait=1" };
  if (ifMatch) request.headers = { ...request.headers, "If-Match": `"${ifMatch}"` };
  if (isNew) request.headers = { ...request.headers, "If-None-Match": "*" };
  const response = await fetch(address(path, query), request);
  if (response.ok) return response;
  const text = await response.text();
  let problem;
  try {
    problem = JSON.parse(text);
  } catch {
    problem = { error: text.slice(0, 300) || undefined };
  }
  throw new Problem(response.status, problem, response.headers.get("drover-code"));
}

/**
 * Like `request`, and also returns the version for `ifMatch`. Proxies that compress responses mark it as weak (`W/`).
 * @template {Method} M @template {Path<M>} A @param {M} method @param {A} path @param {Options<M, A>} [options]
 * @returns {Promise<{ data: Reply<M, A>, version: string }>}
 */
export async function requestVersion(method, path, options) {
  const response = await send(method, path, options);
  return { data: await response.json(), version: response.headers.get("etag")?.replace(/^W\//, "").replaceAll('"', "") ?? "" };
}

/**
 * Like `send`, and returns the parsed JSON of the response.
 * @template {Method} M @template {Path<M>} A @param {M} method @param {A} path @param {Options<M, A>} [options]
 * @returns {Promise<Reply<M, A>>}
 */
export async function request(method, path, options) {
  const response = await send(method, path, options);
  const text = await response.text();
  return JSON.parse(text || "null");
}
