// @ts-check
// The editor of an app: a draft as fields and as text, and a plan of its effects. Nothing is saved before the user deploys it. The draft is stored
// in this tab, and is merged with changes that others make in the meantime.

import { html, useEffect, useState } from "../lib/html.js";
import { Button, Command, Empty, Head, Icon, Loaded, mayWrite, ErrorMessage, Section } from "../lib/parts.js";
import { clock, count, cpus, day } from "../lib/format.js";
import { changeOf, definitionOf, differences, fieldsOf, hasImage, isDefault, merge, valueText } from "../lib/definition.js";
import { FORMATS } from "../lib/formats.js";
import { myRole, useLive } from "../lib/live.js";
import { go, href } from "../lib/router.js";
import { pathTo, request } from "../lib/api.js";
import { crumbsOf } from "../lib/apps.js";
import { FIELDS_MAX, Outdated, NameTaken, useDraft, usePlan } from "../lib/drafts.js";
import { follow } from "./app-changes.js";
import { FileChanges, Files } from "./editor-files.js";
import { firstFields, NAME, PARTS, SHOWN } from "./editor-fields.js";
import { Line, Part } from "./editor-line.js";

/** @typedef {import("../lib/definition.js").Definition} Definition */

/** @param {{ path: string[], query: URLSearchParams }} props */
export default function Editor({ path, query }) {
  const id = path.length ? `/${path.join("/")}` : null;
  if (id ? !mayWrite(id) : myRole() === "viewer") {
    return html`<${Empty} title="You have read access only"><p class="dim">To ${id ? `change ${id}` : "create an app"}, you need the role deployer. Ask an administrator of this cluster.</p>
      <a class="btn" href=${id ? href("app", id) : href("apps")}>${id ?? "All apps"}</a><//>`;
  }
  return id ? html`<${Present} id=${id} />` : html`<${New} wanted=${query.get("id") ?? `${query.get("group") ?? ""}/`} />`;
}

/** @param {{ wanted: string }} props  the id, or its beginning */
const New = ({ wanted }) => html`<${Form} id=${null} version="" definition=${{ id: wanted, cmd: "", instances: 1, cpus: 0.1, mem: 128 }} />`;

/** @param {{ id: string }} props */
function Present({ id }) {
  const app = useLive(pathTo("/v2/apps/{id}", { id }), { embed: ["unit", "settling"] }, { concerns: (event) => event.app === id && event.type === "app-changed" });
  return html`<${Loaded} of=${app}>${(/** @type {Data<typeof app>} */ { app: shown }) => html`<${Form} id=${id} version=${shown.version} definition=${definitionOf(shown)} isDeployed=${Boolean(shown.deployments?.length)} reload=${app.reload} />`}<//>`;
}

/**
 * A draft. `typed` contains the input of fields, and `text` the input of the whole text, until the user leaves them and they are valid.
 * @typedef {{ base: Definition, version: string, draft: Definition, typed: Record<string, string>, text?: string, format?: string }} Draft
 */

/** The resource usage of instances, from the lowest to the highest value. @param {Api["Task"][]} tasks */
function useOf(tasks) {
  const uses = tasks.flatMap(({ use }) => use ?? []);
  const range = (/** @type {number[]} */ values, /** @type {(n: number) => string} */ text) => [...new Set([text(Math.min(...values)), text(Math.max(...values))])].join(" to ");
  // A node may not measure the memory of tasks.
  const memory = uses.flatMap(({ memBytes }) => (memBytes === undefined ? [] : memBytes / 2 ** 20));
  return uses.length ? { cpus: range(uses.map((use) => use.cpus ?? 0), cpus), mem: memory.length ? range(memory, (n) => String(Math.ceil(n))) : undefined } : null;
}

/** @typedef {{ member: string, path: string, message: string }} Fault */

/**
 * `/apps/0/constraints(0)` is an error in `constraints`, and `/apps/0/rollout/canary` one in the field `rollout-canary`.
 * @param {import("../lib/api.js").Fault} fault @param {{ id: string }[]} fields @returns {Fault}
 */
function faultOf({ path, message }, fields) {
  const inApp = path.replace(/^\/apps\/0/, "").replace(/^\//, "");
  const [member, part] = inApp.split(/[/(.]/);
  return { path: inApp || "definition", member: fields.find(({ id }) => id === `${member}-${part}`)?.id ?? member, message };
}

/** @param {{ id: string | null, version: string, definition: Definition, isDeployed?: boolean, reload?: () => void }} props  id: null for a new app */
function Form({ id, version, definition, isDeployed = false, reload }) {
  const begin = () => ({ base: definition, version, draft: definition, typed: {} });
  const [{ base, version: baseVersion, draft, typed, text, format = "TOML" }, change, forget] = useDraft(id ?? "new", /** @type {() => Draft} */ (begin));
  const [refused, setRefused] = useState(/** @type {any} */ (null));
  const [hasMore, showMore] = useState(false);
  const use = useOf(useLive(id ? pathTo("/drover/v1/apps/{id}", { id }) : null, {}, { every: 30_000, concerns: () => false }).data?.tasks ?? []);
  const changes = differences(id ? base : {}, draft);
  const isUntouched = changes.length === 0 && text === undefined && !Object.keys(typed).length;
  const isOutdated = version !== baseVersion;
  useEffect(() => {
    if (isOutdated && isUntouched) forget();
  }, [version]);

  const first = id ? [] : firstFields(draft);
  const [size, ...others] = PARTS.map(([heading, note, of]) => ({ heading, note, some: of(draft).filter((field) => !first.includes(field)) }));
  const fields = [...first, ...[size, ...others].flatMap(({ some }) => some)];
  /** @type {Fault[]} */ const faults = [];
  for (const field of fields) {
    try {
      if (field.id in typed) field.read(typed[field.id], draft);
    } catch (message) {
      faults.push({ path: field.label, member: field.id, message: String(message) });
    }
  }
  let textError = "";
  try {
    const parsed = text === undefined ? draft : FORMATS[format].read(text);
    if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) textError = "must be an object: { … }";
    else if (id && parsed.id !== id) textError = `"id" must be ${id}, because another id means another app`;
  } catch (error) {
    textError = `is not valid ${format}: ${/** @type {Error} */ (error).message.split("\n")[0]}${/** @type {any} */ (error).line ? `, in line ${/** @type {any} */ (error).line}` : ""}`;
  }
  if (textError) faults.push({ path: "text", member: "text", message: textError });

  const isIdle = faults.length > 0 || isOutdated || isUntouched || (!id && !draft.cmd && !draft.args && !hasImage(draft));
  // If a new app has the name of one that is being deployed, `force` makes the plan report the name instead of the lock.
  const plan = usePlan(isIdle ? null : { apps: [/** @type {Api["AppDefinition"]} */ (draft)], force: isDeployed || !id });
  const answered = refused?.faults?.length ? refused : plan.problem;
  const [planned] = plan.answer?.changes ?? [];
  const isTaken = !id && (refused?.status === 412 || (planned && planned.change !== "create"));
  const all = [...faults, ...(answered?.faults ?? []).map((/** @type {any} */ fault) => faultOf(fault, fields)), ...(isTaken ? [{ path: NAME.label, member: NAME.id, message: "is the name of an existing app" }] : [])];

  const type = (/** @type {import("./editor-fields.js").Field} */ field, /** @type {string} */ value) => {
    setRefused(null);
    const now = { ...typed, [field.id]: value };
    try {
      change({ typed: now, text: undefined, draft: field.read(value, draft) });
    } catch {
      change({ typed: now });
    }
  };
  const leave = (/** @type {string} */ field) => {
    if (faults.some(({ member }) => member === field)) return;
    const { [field]: _, ...kept } = typed;
    change({ typed: kept });
  };
  const write = (/** @type {string} */ value) => {
    setRefused(null);
    try {
      const parsed = FORMATS[format].read(value);
      if (typeof parsed === "object" && parsed && !Array.isArray(parsed)) return change({ text: value, typed: {}, draft: parsed });
    } catch {
      // The message below the text shows the error. The fields keep the last valid values.
    }
    change({ text: value });
  };
  const deploy = async () => {
    setRefused(null);
    const name = draft.id;
    try {
      const { body, isWhole } = changeOf(base, draft);
      // Marathon's API does not change the first two members, and reads no times such as 5min in the others.
      const needsApply = ["notify", "notifyAfter", "rollout", "beforeDeploy", "init", "sidecars"].some((member) => member in base || member in draft)
        // It also drops the user of a Docker container.
        || ("user" in draft && "container" in draft);
      const answer = needsApply ? await request("POST", "/drover/v1/apply", { body: { apps: [/** @type {Api["AppDefinition"]} */ (draft)], force: isDeployed }, ifMatch: baseVersion, isNew: !id })
        : id ? await request("PUT", pathTo("/v2/apps/{id}", { id }), { query: { force: isDeployed, partialUpdate: isWhole ? "false" : undefined }, body, ifMatch: baseVersion })
        : await request("POST", "/v2/apps", { body: draft, isNew: true });
      follow(name, answer, id ? "New version" : "First deployment");
      forget();
      go(href("app", name));
    } catch (problem) {
      setRefused(problem);
      reload?.();
    }
  };

  const isFaulty = (/** @type {any} */ field) => all.find(({ member }) => member === field.id || (member === field.member && fields.find((one) => one.member === member) === field));
  const wait = all.length ? "Correct the errors above first" : isOutdated ? "Merge the other changes first" : isUntouched ? "There are no changes" : !draft.cmd && !draft.args && !hasImage(draft) ? "Enter a command or an image first" : !plan.answer && "Not checked yet";
  const command = id ? `drover apps deploy -f ${id.slice(id.lastIndexOf("/") + 1)}.${format.toLowerCase()}${isDeployed ? " --force" : ""}` : `drover apps deploy -f app.${format.toLowerCase()}`;
  const written = text ?? FORMATS[format].write(draft);
  const formats = html`<fieldset class="tabs"><legend class="vh">Format</legend>${Object.keys(FORMATS).map((name) => html`
    <label><input type="radio" name="format" checked=${name === format} onChange=${() => change({ format: name, text: textError ? text : undefined })} />${name}</label>`)}</fieldset>`;
  const title = !id ? "New app, not deployed yet" : isUntouched ? "No changes yet" : changes.length === 1 ? "One change, not deployed yet" : `${count(changes.length, "change")}, not deployed yet`;
  const part = (/** @type {typeof size} */ { heading, note, some }) => html`<${Part} key=${heading} title=${heading} note=${note}>${some.map((field) => html`
    <${Line} key=${field.id} field=${field} app=${draft} use=${use} base=${id ? base : null} typed=${typed[field.id]} fault=${isFaulty(field)?.message} isOff=${Boolean(textError)}
      onType=${(/** @type {string} */ value) => type(field, value)} onLeave=${() => leave(field.id)} />`)}<//>`;
  const rest = html`${others.map(part)}
    <${Part} title="Files"><${Files} files=${draft.files} stored=${definition.files} of=${id && { app: id, version }} isOff=${Boolean(textError)} onChange=${(/** @type {unknown[]} */ files) => {
      setRefused(null);
      change({ text: undefined, draft: { ...draft, files } });
    }} /><//>`;
  return html`
    <${Head} mark="off" title=${title} crumbs=${id ? [...crumbsOf(id), ["Edit", href("edit", id)]] : [["Apps", href("apps")], ["New app", href("new")]]} command=${id ? `drover apps show ${id} -o json` : undefined}>
      ${id && `Based on the version of ${day(baseVersion).toLowerCase()} ${clock(baseVersion)}. `}Nothing is saved before you deploy.<//>
    ${isOutdated && !isUntouched && html`<${Outdated} name=${id} changes=${differences(base, definition)} wait=${faults.length > 0 && "Correct the errors in your input first"} take=${() => {
      setRefused(null);
      change({ base: definition, version, draft: merge(base, draft, definition), typed: {}, text: undefined });
    }} />`}
    <form class="editor" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
      <div class="parts">
        ${!id && part({ heading: "App", note: "an image, a command, or both", some: first })}
        ${part(id ? size : { ...size, note: "" })}
        ${id ? rest : html`<details class="rest" open=${hasMore || others.some(({ some }) => some.some(isFaulty))} onToggle=${(/** @type {any} */ event) => showMore(event.target.open)}>
          <summary>More settings: environment, health check, limits, placement, rollout, files</summary>${rest}</details>`}
        <${Others} app=${draft} />
      </div>
      <div class="beside">
        <section class="panel" aria-labelledby="plan" aria-busy=${plan.isAsking}>
          ${all.length ? html`<${Faults} faults=${all} fields=${fields} />`
            : refused ? html`<${ErrorMessage} problem=${refused} failed="Rejected" />`
            : answered ? html`<${ErrorMessage} problem=${answered} title="Rejected" />`
            : html`<${Plan} answer=${isUntouched ? null : plan.answer} isNew=${!id} />`}
          ${isTaken && html`<${NameTaken} kind="app" name=${draft.id} />`}
          <div class="btns"><${Button} kind="main" disabled=${wait} onClick=${deploy}>Deploy<//>
            ${(!isUntouched || !id) && html`<${Button} onClick=${() => {
              forget();
              go(id ? href("app", id) : href("apps"));
            }}>Discard<//>`}</div>
          <${Command} command=${command} />
        </section>
        <${Section} class="text" title=${html`<label for="text">Definition</label>`} between=${formats}>
          <textarea id="text" spellcheck=${false} rows=${Math.min(40, written.split("\n").length + 1)} aria-invalid=${textError ? "true" : undefined} aria-describedby="text-note" value=${written}
            onInput=${(/** @type {any} */ event) => write(event.target.value)} onBlur=${() => text !== undefined && !textError && change({ text: undefined })} />
          <p id="text-note" class=${`more ${textError ? "bad" : "dim"}`}>${textError || "The complete definition, including members without a field."}</p>
        <//>
      </div>
    </form>`;
}

/** The members of the definition without a field. @param {{ app: Definition }} props */
function Others({ app }) {
  const others = [...fieldsOf(app)].filter(([path]) => !SHOWN.has(path.split(".")[0]) && !SHOWN.has(path));
  const own = others.filter(([path, value]) => !isDefault(path, value)).length;
  return others.length > 0 && html`<details><summary>${count(others.length, "more field")}, ${own ? `${own} of them not default` : "all with their default"}</summary>
    <dl class="facts">${others.map(([path, value]) => html`<dt><code>${path}</code></dt><dd><code>${valueText(value)}</code></dd>`)}</dl></details>`;
}

/** Converts `/env/A` to `env.A`. @param {string} pointer */
const nameOf = (pointer) => pointer.slice(1).replaceAll("/", ".").replaceAll("~1", "/").replaceAll("~0", "~");

/** @param {{ answer: Api["Plan"], isNew: boolean }} props */
function Plan({ answer, isNew }) {
  const [change] = answer?.changes ?? [];
  if (!change) return html`<h2 id="plan">${isNew ? "Effects of the deployment" : "Effects of your changes"}</h2><p class="dim">They are shown here while you type. Nothing is saved yet.</p>`;
  // If a deployment is cancelled, that effect comes first, but it is not the heading.
  const first = change.effect.at(change.cancels?.length ?? 0);
  const then = [...change.effect.filter((/** @type {string} */ text) => text !== first), ...(answer.warnings ?? [])];
  const fields = isNew ? [] : change.fields;
  return html`<h2 id="plan">${first ? first[0].toUpperCase() + first.slice(1) : (change.change === "none" ? "This changes nothing" : change.change === "create" ? `This creates ${change.name}` : `This changes ${change.name}`)}</h2>
    <dl class="facts">
      ${fields.slice(0, FIELDS_MAX).map(({ path, before, after }) => html`<dt><code>${nameOf(path)}</code></dt><dd>${before === undefined ? "" : `${valueText(before)} → `}${after === undefined ? "not set" : valueText(after)}</dd>`)}
      ${fields.length > FIELDS_MAX && html`<dt>and</dt><dd>${count(fields.length - FIELDS_MAX, "more field")}</dd>`}
      ${then.map((/** @type {string} */ text, /** @type {number} */ at) => html`<dt>${at ? "" : "Then"}</dt><dd>${text}</dd>`)}
    </dl><${FileChanges} files=${change.files} />`;
}

/** All errors, each with a link to its field. @param {{ faults: Fault[], fields: import("./editor-fields.js").Field[] }} props */
function Faults({ faults, fields }) {
  const fieldOf = (/** @type {Fault} */ { member }) => (member === "text" ? "text" : (fields.find(({ id }) => id === member) ?? fields.find((field) => field.member === member))?.id);
  return html`<div role="alert"><h2 id="plan" class="bad"><${Icon} mark="bad" /> ${count(faults.length, "error")}</h2>
    <dl class="facts">${faults.map((fault) => {
      const to = fieldOf(fault), id = to === "text" || !to ? "text" : `f-${to}`;
      const focus = (/** @type {Event} */ event) => {
        event.preventDefault();
        document.getElementById(id)?.focus();
      };
      return html`<dt><a href=${`#${id}`} onClick=${focus}>${fault.path}</a></dt><dd>${fault.message}</dd>`;
    })}</dl></div>`;
}
