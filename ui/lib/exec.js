// @ts-check
// A shell in a task, over the WebSocket of docs/guide/exec.md. It knows nothing about the terminal that shows it.

import { address, pathTo, request, sessionKey } from "./api.js";

/** The kinds of frames. */
const OPEN = 0, INPUT = 1, RESIZE = 3, STARTED = 5, OUTPUT = 6, ERRORS = 7, CONSUMED = 8, EXIT = 10, ERROR = 11;

/** The largest payload, and the most input that may be sent and not yet consumed, in bytes. */
const PAYLOAD_MAX = 128 << 10, WINDOW = 2 << 20;

/** The most output that waits to be drawn, in bytes. A browser cannot slow a WebSocket down, so older output is skipped. */
const BACKLOG_MAX = 256 << 10;

/** How long the master may take to explain a rejection, in milliseconds. */
const TIMEOUT = 10_000;

const encode = (/** @type {string} */ text) => new TextEncoder().encode(text);

/** Its first byte cancels an incomplete escape sequence. */
const SKIPPED = encode("\x18\r\n[drover: the browser has skipped output that it could not draw in time]\r\n");

/** @typedef {{ rows: number, columns: number }} Size */
/** @typedef {{ code: number } | { problem: { message: string, because?: string, remedy?: string } }} Outcome */

/**
 * Starts a shell. `ended` is called once, after the last output, unless `close` comes first.
 * @param {string} task @param {Size} size
 * @param {{ started: () => void, draw: (bytes: Uint8Array, done: () => void) => void, ended: (outcome: Outcome) => void }} terminal
 */
export function openShell(task, size, { started, draw, ended }) {
  const path = pathTo("/drover/v1/tasks/{id}/exec", { id: task });
  const socket = new WebSocket(new URL(address(path, { "session-key": sessionKey() }), location.href.replace(/^http/, "ws")));
  socket.binaryType = "arraybuffer";
  /** @type {Uint8Array[]} */ const input = [];
  /** @type {Uint8Array[]} */ const output = [];
  /** @type {Outcome | undefined} */ let outcome;
  let credit = WINDOW, backlog = 0, wasOpen = false, isDrawing = false, hasSkipped = false, isOver = false;

  const send = (/** @type {number} */ kind, /** @type {Uint8Array} */ payload) => {
    const frame = new Uint8Array(1 + payload.length);
    frame[0] = kind;
    frame.set(payload, 1);
    socket.send(frame);
  };
  const sendInput = () => {
    while (socket.readyState === WebSocket.OPEN && input.length && input[0].length <= credit) {
      credit -= input[0].length;
      send(INPUT, /** @type {Uint8Array} */ (input.shift()));
    }
  };
  const close = () => {
    isOver = true;
    socket.close();
  };
  const drawNext = () => {
    if (isDrawing || isOver) return;
    if (!output.length) {
      if (!outcome) return;
      close();
      return ended(outcome);
    }
    // The terminal uses a timer for each call, so it gets all that waits in one.
    const pieces = [...(hasSkipped ? [SKIPPED] : []), ...output.splice(0)];
    const bytes = new Uint8Array(backlog + (hasSkipped ? SKIPPED.length : 0));
    pieces.reduce((at, piece) => (bytes.set(piece, at), at + piece.length), 0);
    [backlog, hasSkipped, isDrawing] = [0, false, true];
    draw(bytes, () => {
      isDrawing = false;
      drawNext();
    });
  };

  socket.onopen = () => {
    wasOpen = true;
    send(OPEN, encode(JSON.stringify({ type: "command", terminal: { term: "xterm-256color", size } })));
    sendInput();
  };
  socket.onmessage = ({ data }) => {
    const [kind] = new Uint8Array(data), payload = new Uint8Array(data, 1);
    if (kind === STARTED) started();
    else if (kind === EXIT) outcome = { code: payload[0] };
    else if (kind === ERROR) outcome = { problem: { message: new TextDecoder().decode(payload) } };
    else if (kind === CONSUMED) {
      credit += new DataView(data).getUint32(1);
      sendInput();
    } else if (kind === OUTPUT || kind === ERRORS) {
      output.push(payload);
      for (backlog += payload.length; backlog > BACKLOG_MAX; hasSkipped = true) backlog -= output.shift()?.length ?? 0;
    }
    drawNext();
  };
  socket.onclose = async () => {
    if (isOver) return;
    outcome ??= { problem: wasOpen ? { message: "The connection to the master was lost, which stops the shell." } : await whyRejected(path) };
    drawNext();
  };

  return {
    close,
    /** @param {string | Uint8Array} typed */
    type(typed) {
      const bytes = typeof typed === "string" ? encode(typed) : typed;
      for (let at = 0; at < bytes.length; at += PAYLOAD_MAX) input.push(bytes.subarray(at, at + PAYLOAD_MAX));
      sendInput();
    },
    /** @param {Size} next */
    resize(next) {
      size = next;
      if (socket.readyState === WebSocket.OPEN) send(RESIZE, encode(JSON.stringify(size)));
    },
  };
}

/**
 * Browsers hide the response to a rejected WebSocket, so this sends a plain request to the same route.
 * @param {import("../routes.js").Filled<"/drover/v1/tasks/{id}/exec">} path
 */
async function whyRejected(path) {
  const problem = await request("GET", path, { signal: AbortSignal.timeout(TIMEOUT) }).then(() => ({}), (error) => error);
  if (!problem.status) return { message: "The master does not respond." };
  // 400 means that the master would have accepted a WebSocket.
  return problem.status === 400 ? { message: "The WebSocket did not open.", remedy: "A proxy must pass on the headers Upgrade and Connection, with HTTP/1.1." } : problem;
}
