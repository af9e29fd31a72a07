// @ts-check
// Moving, exporting, adopting, promoting and deleting a volume, each with its dialog.

import { html, useEffect, useState } from "../lib/html.js";
import { Ago, ConfirmDialog, ErrorMessage, State } from "../lib/parts.js";
import { bytes, list, shell } from "../lib/format.js";
import { status, useLive } from "../lib/live.js";
import { go, href } from "../lib/router.js";
import { pathTo, request, send } from "../lib/api.js";
import { isCopy } from "../lib/volumes.js";

/** @typedef {{ volume: Api["Volume"], close: () => void }} Asked */

/** The browser holds a whole export before it saves it. Larger volumes need the client. */
const EXPORT_MAX = 2 ** 30;

/** @param {Asked} props */
export function Move({ volume: { id, reference, nodeId }, close }) {
  const [to, setTo] = useState("");
  const [preview, setPreview] = useState(/** @type {{ to: string, volumes?: Api["Volume"][], problem?: any } | null} */ (null));
  const nodes = useLive("/drover/v1/nodes", { state: "up", order: "name", limit: 1000 }, { concerns: ({ type }) => type === "node-changed" }).data?.nodes ?? [];
  const path = pathTo("/drover/v1/volumes/{id}/move", { id });
  useEffect(() => {
    let isWanted = true;
    request("POST", path, { body: { to: to || undefined, dryRun: true } })
      .then(({ volumes }) => ({ volumes }), (problem) => ({ problem })).then((result) => isWanted && setPreview({ to, ...result }));
    return () => void (isWanted = false);
  }, [to]);
  const { volumes, problem } = preview?.to === to ? preview : { volumes: undefined, problem: undefined };
  // The volume goes to the node that the user has seen, even if another one is better by now.
  const target = volumes?.[0]?.transfer?.to;
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("POST", path, { body: { to: to || target } });
    close();
  };
  return html`<${ConfirmDialog} title=${`Move ${reference}?`} confirm="Move" disabled=${!target && (problem ? "It cannot be moved there" : "Searching for a node")}
    command=${`drover volumes move ${shell(reference)}${target ? ` --to ${shell(target)}` : ""}`} onAnswer=${answer}>
    <div class="field"><label for="to">To</label><select id="to" value=${to} onChange=${(/** @type {any} */ event) => setTo(event.target.value)}>
      <option value="">the best node</option>${nodes.filter((node) => node.id !== nodeId).map((node) => html`<option value=${node.id}>${node.name}</option>`)}</select></div>
    ${problem ? html`<${ErrorMessage} problem=${problem} />` : html`<p role="status">${volumes ? `${list(volumes.map((one) => one.reference))} ${volumes.length === 1 ? "moves" : "move together"} to ${target}.` : "Searching for a node."}</p>`}
    <p class="dim">The data is copied while its tasks run. They stop for the rest, and start on the new node. The original is removed only after the copy is verified.</p>
  <//>`;
}

/** @param {Asked} props */
export function Export({ volume: { id, reference, usedBytes }, close }) {
  const [saved, setSaved] = useState("");
  const name = `${reference.replace(/^\//, "").replace(/[/:]/g, "-")}.tar`, isLarge = (usedBytes ?? 0) > EXPORT_MAX;
  const answer = async (/** @type {boolean} */ isYes) => {
    if (!isYes) return close();
    const response = await send("GET", pathTo("/drover/v1/volumes/{id}/export", { id }));
    // This fails if the stream is cut off, so no incomplete archive is saved.
    const archive = await response.blob();
    const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(archive), download: name });
    link.click();
    setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
    setSaved(`${name} has ${bytes(archive.size)}: ${response.headers.get("drover-consistency") ?? "exported"}`);
  };
  return html`<${ConfirmDialog} title=${`Export ${reference}`} confirm="Download" disabled=${isLarge && "It is too large for a browser"}
    command=${`drover volumes export ${shell(reference)} ${shell(name)}`} onAnswer=${answer}>
    <p>${isLarge ? `It has ${bytes(usedBytes)}, and the page downloads at most ${bytes(EXPORT_MAX)}. Use the command.` : "The browser saves its content as a tar archive. A task that writes to it may be paused meanwhile."}</p>
    <p role="status">${saved && html`<${State} mark="ok">Saved.<//> ${saved}`}</p>
  <//>`;
}

/** @param {Asked} props */
export function Adopt({ volume: { id, reference, node, state }, close }) {
  const [keeps, setKeeps] = useState(false), [current] = reference.split("@");
  const answer = async (/** @type {boolean} */ isYes) => {
    if (!isYes) return close();
    const { volume } = await request("POST", pathTo("/drover/v1/volumes/{id}/adopt", { id: keeps ? current.replace(/^\//, "") : id }));
    go(href("volume", volume.id));
  };
  return html`<${ConfirmDialog} title=${`Choose the data of ${current}`} confirm=${keeps ? "Keep the current volume" : "Adopt this copy"}
    command=${`drover volumes adopt ${shell(keeps ? current : reference)}`} onAnswer=${answer}>
    <p>${keeps ? "Its tasks keep their directory." : `Its tasks start again on ${node}, with this copy.`} Nothing is deleted: all other directories stay as superseded.</p>
    ${state === "found" && html`<p><label><input type="checkbox" checked=${keeps} onChange=${() => setKeeps(!keeps)} /> Keep the current volume instead</label></p>`}
  <//>`;
}

/** @param {Asked} props */
export function Promote({ volume, close }) {
  // The request must do what the dialog says, even if the node returns or is removed while it is open.
  const [{ id, app, instance, node, state }] = useState(volume), force = state !== "lost";
  const [{ plan, problem }, setPreview] = useState(/** @type {{ plan?: Api["Promotion"], problem?: any }} */ ({}));
  const [isOff, setOff] = useState(!force);
  const path = pathTo("/drover/v1/volumes/{id}/promote", { id });
  useEffect(() => void request("POST", path, { query: { force, dryRun: true } }).then((plan) => ({ plan }), (problem) => ({ problem })).then(setPreview), []);
  const answer = async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("POST", path, { query: { force } });
    close();
  };
  return html`<${ConfirmDialog} title=${`Start ${app}:${instance} from its standby?`} confirm="Promote" danger
    disabled=${!plan ? "It cannot be promoted now" : !isOff && `Make sure that ${node} is off`}
    command=${`drover volumes promote ${shell(`${app}:${instance}`)}${force ? " --force" : ""}`} onAnswer=${answer}>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    ${plan && html`<p>It starts on ${plan.node} with the data from <${Ago} at=${plan.at} />. The instance loses what it has written since then; that stays as a copy on ${node}.</p>
      ${plan.warnings?.map((warning) => html`<p><${State} mark="warn">${warning}<//></p>`)}
      ${force && html`<p><label><input type="checkbox" checked=${isOff} onChange=${() => setOff(!isOff)} /> ${node} is off, or no client reaches it</label></p>`}`}
  <//>`;
}

/** @param {Asked} props */
export function Delete({ volume, close }) {
  // The request must do what the dialog says, even if the node fails while it is open.
  const [{ id, reference, app, job, node, usedBytes, isOrphaned, state }] = useState(volume);
  const force = state === "lost" || state === "unreachable" || state === "awaited" || isCopy(state);
  const stays = isCopy(state) ? "Only this copy is deleted." : status.value?.backups?.destination ? "Only its backups and its copies stay, if it has any." : "It has no backup. Only its copies stay, if it has any.";
  const answer = async (/** @type {boolean} */ isYes) => {
    if (!isYes) return close();
    await request("DELETE", pathTo("/drover/v1/volumes/{id}", { id }), { query: { force } });
    go(href("volumes"));
  };
  return html`<${ConfirmDialog} title=${`Delete ${reference} with its data?`} confirm="Delete data" danger name=${reference}
    command=${`drover volumes delete ${shell(reference)}${force ? " --force" : ""}`} onAnswer=${answer}>
    <p>The ${usedBytes === undefined ? "data" : bytes(usedBytes)} that ${app ?? job} has stored in it on ${node} ${usedBytes === undefined ? "is" : "are"} ${state === "lost" ? "given up" : "deleted"} permanently. ${stays}</p>
    ${state === "found" && html`<p><${State} mark="warn">It may have the newest data.<//></p>`}
    ${volume.standby?.node && html`<p><${State} mark="warn">Its standby on ${volume.standby.node} is deleted too.<//></p>`}
    ${(state === "unreachable" || state === "awaited") && html`<p><${State} mark="warn">${node} is only unreachable.<//> If it returns, the data is deleted there.</p>`}
    ${!isOrphaned && !isCopy(state) && html`<p><${State} mark="warn">It is still needed.<//> The next task of ${app ?? job} starts with an empty one.</p>`}
  <//>`;
}
