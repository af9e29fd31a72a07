// @ts-check
// A terminal with a shell in a task, in a dialog. xterm.js is loaded when the first one opens.

import { html, useEffect, useRef, useState } from "./html.js";
import { Command, Icon } from "./parts.js";
import { shortTask, taskWord } from "./format.js";
import { openShell } from "./exec.js";

/** Stores whether the terminal keeps its text for screen readers, which makes it slower. */
const READER = "drover-terminal-reader";

/** @typedef {"connecting" | "running" | import("./exec.js").Outcome} Phase */

/** Loads xterm.js and draws an empty terminal that follows the size of an element. @param {HTMLElement} element */
async function createTerminal(element) {
  const [{ Terminal }, { FitAddon }] = await Promise.all([import("../vendor/xterm.js"), import("../vendor/xterm-fit.js")]);
  const { fontFamily, color, backgroundColor } = getComputedStyle(element);
  const theme = { foreground: color, background: backgroundColor };
  /** @type {any} */ const terminal = new Terminal({ fontFamily, fontSize: 13, theme, minimumContrastRatio: 4.5, scrollback: 5000 });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  terminal.open(element);
  terminal.textarea.setAttribute("aria-describedby", "terminal-keys");
  // The browser handles the keys for which this is false.
  terminal.attachCustomKeyEventHandler((/** @type {KeyboardEvent} */ { key, shiftKey }) => !(key === "Tab" && shiftKey));
  fit.fit();
  const observer = new ResizeObserver(() => fit.fit());
  terminal.loadAddon({ activate: () => observer.observe(element), dispose: () => observer.disconnect() });
  return terminal;
}

/** Connects a terminal to a new shell, until the returned function is called. @param {any} terminal @param {string} task @param {(phase: Phase) => void} report */
function connect(terminal, task, report) {
  const size = () => ({ rows: terminal.rows, columns: terminal.cols });
  const shell = openShell(task, size(), { started: () => report("running"), draw: (bytes, done) => terminal.write(bytes, done), ended: report });
  const listeners = [
    terminal.onData(shell.type),
    // Some reports of the mouse are not UTF-8.
    terminal.onBinary((/** @type {string} */ text) => shell.type(Uint8Array.from(text, (byte) => byte.charCodeAt(0)))),
    terminal.onResize(() => shell.resize(size())),
  ];
  return () => {
    shell.close();
    for (const listener of listeners) listener.dispose();
  };
}

/** @param {{ phase: Phase }} props */
function Status({ phase }) {
  if (phase === "connecting") return html`<${Icon} mark="busy" /> Connecting`;
  if (phase === "running") return html`<${Icon} mark="ok" /> Connected. Closing the terminal stops the shell.`;
  if ("code" in phase) return html`<${Icon} mark=${phase.code ? "bad" : "off"} /> The shell has exited with code ${phase.code}.`;
  const { message, because, remedy } = phase.problem;
  return html`<${Icon} mark="bad" /> ${message} <span class="dim">${because} ${remedy}</span>`;
}

/** @param {{ task: Api["Task"], close: () => void }} props */
export function TaskTerminal({ task: { id, node }, close }) {
  const dialog = useRef(/** @type {any} */ (null)), screen = useRef(/** @type {any} */ (null));
  const [terminal, setTerminal] = useState(/** @type {any} */ (null));
  const [phase, setPhase] = useState(/** @type {Phase} */ ("connecting"));
  const [shells, setShells] = useState(1);
  const [hasReader, setReader] = useState(localStorage.getItem(READER) !== null);
  const isOver = typeof phase === "object", isRunning = phase === "running";

  useEffect(() => {
    const opener = /** @type {any} */ (document.activeElement);
    dialog.current.showModal();
    const created = createTerminal(screen.current);
    created.then(setTerminal, () => setPhase({ problem: { message: "The terminal could not be loaded.", remedy: "Reload the page." } }));
    return () => {
      created.then((made) => made.dispose(), () => {});
      opener?.focus?.();
    };
  }, []);
  useEffect(() => {
    if (!terminal) return;
    terminal.focus();
    return connect(terminal, id, setPhase);
  }, [terminal, shells]);
  useEffect(() => {
    if (terminal) terminal.options.screenReaderMode = hasReader;
  }, [terminal, hasReader]);
  useEffect(() => {
    if (!isRunning) return;
    // Ctrl-W deletes a word in a shell, but browsers keep it for closing the tab.
    const confirm = (/** @type {Event} */ event) => event.preventDefault();
    addEventListener("beforeunload", confirm);
    return () => removeEventListener("beforeunload", confirm);
  }, [isRunning]);

  const again = () => {
    terminal.reset();
    setPhase("connecting");
    setShells(shells + 1);
  };
  const chooseReader = (/** @type {any} */ { target: { checked } }) => {
    if (checked) localStorage.setItem(READER, "1");
    else localStorage.removeItem(READER);
    setReader(checked);
  };
  return html`<dialog ref=${dialog} class="ask terminal" aria-labelledby="terminal-title" onClose=${close}>
    <div class="sec"><h2 id="terminal-title">Terminal in ${shortTask(id)} on ${node}</h2>
      <div class="btns">
        <label><input type="checkbox" checked=${hasReader} onChange=${chooseReader} /> Screen reader mode</label>
        <${Command} command=${`drover exec ${taskWord(id)}`} />
        ${isOver && terminal && html`<button type="button" class="btn main" onClick=${again}>New shell</button>`}
        <button type="button" class="btn" onClick=${() => dialog.current.close()}>Close</button>
      </div></div>
    <div class="glass"><div ref=${screen} /></div>
    <div class="sec"><div role="status"><${Status} phase=${phase} /></div><p id="terminal-keys"><kbd>Shift</kbd>+<kbd>Tab</kbd> leaves the terminal</p></div>
  </dialog>`;
}
