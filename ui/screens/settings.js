// @ts-check
// The cluster: masters, access tokens, join tokens, versions and edges; and the keyboard shortcuts of this page.

import { html, useState } from "../lib/html.js";
import { Button, Cells, Command, Empty, Head, Icon, Linked, Loaded, ConfirmDialog, ErrorMessage, Section, State } from "../lib/parts.js";
import { count, list, moment, number, shell, span } from "../lib/format.js";
import { announce, useAnnounced } from "../lib/announce.js";
import { areOn, KEYS, switchKeys } from "../lib/keys.js";
import { myRole, signOut, status, useLive, who } from "../lib/live.js";
import { pathTo, request } from "../lib/api.js";

/** After this time without a response, a master counts as unresponsive, in milliseconds. */
const SILENT = 5000;

const isVoter = (/** @type {Api["Master"]} */ { role }) => role !== "learner";
const answers = (/** @type {Api["Master"]} */ { role, seenAgoMs, reason }) => role === "leader" || (seenAgoMs === undefined ? !reason : seenAgoMs <= SILENT);
const NUMBERS = ["None", "One", "Two", "Three", "Four", "Five", "Six"];
const word = (/** @type {number} */ n) => NUMBERS[n] ?? number(n);

const never = { concerns: () => false };
const useJoinTokens = (/** @type {boolean} */ isAdmin) => useLive(isAdmin ? "/drover/v1/tokens" : null, {}, never);

export default function Settings() {
  const masters = useLive("/drover/v1/masters", {}, { every: 3000, concerns: ({ type }) => type === "master-removed" || type === "version-raised" });
  const isAdmin = myRole() === "admin";
  const tokens = useJoinTokens(isAdmin);
  return html`<${Loaded} of=${masters}>${(/** @type {Data<typeof masters>} */ data) => html`
    <${Headline} masters=${data.masters} />
    <${Masters} term=${data.term} masters=${data.masters} isAdmin=${isAdmin} reload=${masters.reload} />
    <${Access} isAdmin=${isAdmin} onRevoked=${tokens.reload} />
    <${Join} isAdmin=${isAdmin} tokens=${tokens} leader=${data.masters.find(({ role }) => role === "leader")} />
    <div class="cols">
      <${Versions} masters=${data.masters} version=${data.version} isAdmin=${isAdmin} reload=${masters.reload} />
      <${Keys} />
    </div>
    <${Edges} isAdmin=${isAdmin} />`}<//>`;
}

/** @param {{ masters: Api["Master"][] }} props */
function Headline({ masters }) {
  const voters = masters.filter(isVoter), silent = voters.filter((master) => !answers(master)).map(({ name }) => name);
  const majority = Math.floor(voters.length / 2) + 1, mayFail = voters.length - silent.length - majority;
  const leads = masters.some(({ role }) => role === "leader");
  const [mark, title] = !leads ? ["lost", "There is no leader"]
    : silent.length ? ["lost", `${list(silent)} ${silent.length === 1 ? "does" : "do"} not respond; the cluster can lose ${mayFail > 0 ? `${word(mayFail).toLowerCase()} more` : "no other master"}`]
    : voters.length === 1 ? ["warn", "There is only one master, and the cluster cannot lose it"]
    : mayFail > 0 ? ["ok", `All masters respond; the cluster can lose ${word(mayFail).toLowerCase()}`] : ["warn", "All masters respond, but the cluster cannot lose any"];
  const user = who.value;
  return html`<${Head} mark=${mark} title=${title} command="drover masters list" end=${user && user.via === "token" && html`<button type="button" class="btn" onClick=${signOut}>Sign out</button>`}>
    ${status.value?.name && `Cluster ${status.value.name}. `}${user && user.via === "anonymous" ? `Signing in is not necessary: everybody who can open this page has the role ${user.role}.` : user && `You are ${user.name}, ${user.role}${user.path ? ` of ${user.path}` : ""}.`}
  <//>`;
}

/** @param {{ term: number, masters: Api["Master"][], isAdmin: boolean, reload: () => void }} props */
function Masters({ term, masters, isAdmin, reload }) {
  const [removed, remove] = useState(/** @type {string | null} */ (null));
  const voters = masters.filter(isVoter).length, mayFail = Math.ceil(voters / 2) - 1;
  const row = (/** @type {Api["Master"]} */ master) => {
    const { name, address, role, lag, seenAgoMs, release, reason } = master;
    const isThere = answers(master);
    const does = !isThere ? "does not respond" : { leader: "leader", follower: "follower", learner: "joining" }[/** @type {string} */ (role)];
    return html`<tr key=${name}><th scope="row">${name}</th><td><${State} mark=${!isThere ? "lost" : role === "learner" ? "busy" : "ok"}>${does}<//>${reason && html` <span class="dim">${reason}</span>`}</td>
      <td class="n">${lag === undefined ? "–" : number(lag)}</td><td class="n m">${role === "leader" || seenAgoMs === undefined ? "–" : `${seenAgoMs < 10_000 ? `${(seenAgoMs / 1000).toFixed(1)} s` : span(seenAgoMs)} ago`}</td><td class="w"><code>${address}</code></td><td class="n m">${release ?? "–"}</td>
      <td class="n">${!isThere && html`<${Button} kind="quiet" allowed=${isAdmin} onClick=${() => remove(name)}>Remove<span class="vh"> ${name}</span><//>`}</td></tr>`;
  };
  const fail = (/** @type {number} */ n, /** @type {string} */ then) => html`<li><${Cells} big marks=${{ off: n, ok: voters - n }} label=${`${n} of ${voters}`} /><p><b>${word(n)} ${n === 1 ? "is lost" : "are lost"}</b> <span class="dim">${then}</span></p></li>`;
  return html`<${Section} title="Masters" note=${`term ${number(term)}`}>
    <div class="cols">
      <div class="twothirds"><table>
        <thead><tr><th scope="col">Master</th><th scope="col">State</th><th scope="col" class="n">Entries behind</th><th scope="col" class="n m">Last contact</th><th scope="col" class="w">Address</th><th scope="col" class="n m">drover</th><th scope="col"><span class="vh">Remove</span></th></tr></thead>
        <tbody>${masters.map(row)}</tbody></table></div>
      <ul class="third fail">
        ${mayFail > 0 && fail(mayFail, "The others elect a leader within seconds.")}
        ${fail(mayFail + 1, `No changes are possible until ${mayFail ? "one" : "it"} returns. All tasks continue.`)}
      </ul>
    </div>
    ${removed && html`<${ConfirmDialog} title=${`Remove the master ${removed} permanently?`} confirm="Remove" danger command=${`drover masters remove ${shell(removed)}`} onAnswer=${async (/** @type {boolean} */ isYes) => {
      if (isYes) await request("POST", pathTo("/drover/v1/masters/{name}/remove", { name: removed }));
      remove(null);
      reload();
    }}><p>The other masters continue without it. If the machine returns, it has to join again.</p><//>`}
  <//>`;
}

/** A secret that is shown only once. @param {{ title: string, secret: string, done: () => void, children?: any }} props */
function NewSecret({ title, secret, done, children }) {
  const [isCopied, setCopied] = useState(false);
  const copy = () => navigator.clipboard?.writeText(secret).then(() => {
    setCopied(true);
    announce("Copied");
  }, () => {});
  useAnnounced(title);
  return html`<div class="panel once">
    <p><strong>${title}</strong> Copy it now. It is not shown again.</p>
    <output>${secret}</output>${children}
    <div class="btns"><button type="button" class="btn" onClick=${copy}>${isCopied ? "Copied" : "Copy"}</button><button type="button" class="btn" onClick=${done}>Done</button></div>
  </div>`;
}

/** A placeholder for parts that only an admin can see. @param {{ what: string }} props */
const AdminOnly = ({ what }) => html`<${Empty} title=${html`<${Icon} mark="off" /> Only an admin can see ${what}`}><p class="dim">Your role is <em>${myRole()}</em>.</p><//>`;

/**
 * A field of a form, with its error.
 * @param {{ id: string, label: string, faults: import("../lib/api.js").Fault[], path: string, note?: string, children: any }} props  path: the path in errors
 */
function Field({ id, label, faults, path, note, children }) {
  const fault = faults.find((one) => one.path === path);
  return html`<div class=${fault ? "field wrong" : "field"}><label for=${id}>${label}</label>${children}${(fault || note) && html`<p id=${`${id}-note`}>${fault?.message ?? note}</p>`}</div>`;
}

const ROLES = [["viewer", "can see everything"], ["deployer", "can also change apps and groups of jobs below its path; with the path /, all jobs"], ["admin", "can also change nodes, masters and tokens"]];

/** @param {{ isAdmin: boolean, onRevoked: () => void }} props */
function Access({ isAdmin, onRevoked }) {
  const access = useLive(isAdmin ? "/drover/v1/access" : null, {}, never);
  const [made, setMade] = useState(/** @type {Api["AccessGrant"] | null} */ (null));
  const [revoked, revoke] = useState(/** @type {string | null} */ (null));
  const note = access.data && access.data.principals.length > 0 && count(access.data.principals.length, "token");
  const row = (/** @type {Api["AccessPrincipal"]} */ { name, role, path, exec, createdAt, createdBy, expiresAt }) => html`<tr key=${name}><th scope="row">${name}</th><td>${role}${exec && ", with exec"}</td><td>${path ? html`<code>${path}</code>` : html`<span class="dim">everything</span>`}</td>
    <td class="dim m">${moment(createdAt)}${createdBy && ` by ${createdBy}`}</td><td class="dim w">${moment(expiresAt)}</td>
    <td class="n">${who.value && who.value.via === "token" && who.value.name === name ? html`<span class="dim">you</span>` : html`<${Button} kind="quiet" onClick=${() => revoke(name)}>Revoke<span class="vh"> ${name}</span><//>`}</td></tr>`;
  return html`<${Section} id="access" title="Access tokens" note=${note} command="drover access list">
    ${!isAdmin ? html`<${AdminOnly} what="the access tokens" />` : html`
      ${made && html`<${NewSecret} title=${`The token for ${made.name}:`} secret=${made.token} done=${() => setMade(null)} />`}
      <div class="cols">
        <div class="twothirds"><${Loaded} of=${access}>${(/** @type {Data<typeof access>} */ { principals }) => (principals.length ? html`<table class="mid">
          <thead><tr><th scope="col">Name</th><th scope="col">Role</th><th scope="col">Path</th><th scope="col" class="m">Created</th><th scope="col" class="w">Expires</th><th scope="col"><span class="vh">Revoke</span></th></tr></thead>
          <tbody>${principals.map(row)}</tbody></table>` : html`<${Empty} title="There are no access tokens"><p class="dim">People and programs on other machines need a token to use drover.</p><//>`)}<//></div>
        <div class="third"><${NewAccess} take=${(/** @type {Api["AccessGrant"]} */ grant) => {
          setMade(grant);
          access.reload();
        }} />
          <dl class="facts">${ROLES.map(([role, means]) => html`<dt>${role}</dt><dd>${means}</dd>`)}</dl></div>
      </div>`}
    ${revoked && html`<${Revoke} name=${revoked} done=${() => {
      revoke(null);
      access.reload();
      onRevoked();
    }} />`}
  <//>`;
}

/** @param {{ name: string, done: () => void }} props */
function Revoke({ name, done }) {
  const answer = useLive(pathTo("/drover/v1/access/{name}/created", { name }), {}, never);
  const created = answer.data?.created.filter((token) => !token.isOfEarlierToken) ?? [];
  const [recursive, setRecursive] = useState(false);
  return html`<${ConfirmDialog} title=${`Revoke the token of ${name}?`} confirm="Revoke" danger command=${`drover access revoke ${shell(name)}${recursive ? " --recursive" : ""}`} onAnswer=${async (/** @type {boolean} */ isYes) => {
    if (isYes) await request("DELETE", pathTo("/drover/v1/access/{name}", { name }), { query: { recursive } });
    done();
  }}><p>Every master rejects the token from then on. This cannot be undone.</p>
    ${answer.data?.machines && html`<p>These machines have joined with tokens that stem from it, and stay: ${answer.data.machines.join(", ")}.</p>`}
    ${created.length > 0 && html`<p><label><input type="checkbox" checked=${recursive} onChange=${(/** @type {any} */ event) => setRecursive(event.target.checked)} /> Also revoke what was created with it:</label></p>
      <ul>${created.map((token) => html`<li>${token.kind === "join" ? "Join" : "Access"} token <code>${token.name}</code> <span class="dim">by ${token.createdBy}</span></li>`)}</ul>`}<//>`;
}

/** @param {{ take: (grant: Api["AccessGrant"]) => void }} props */
function NewAccess({ take }) {
  const [draft, setDraft] = useState({ name: "", role: /** @type {Api["AccessRole"]} */ ("viewer"), path: "/", exec: false, expiresIn: "90 days" });
  const [problem, setProblem] = useState(/** @type {any} */ (null));
  const { name, role, path, exec, expiresIn } = draft;
  const isDeployer = role === "deployer", faults = problem?.faults ?? [];
  const type = (/** @type {string} */ field) => (/** @type {any} */ event) => setDraft({ ...draft, [field]: event.target.value });
  const make = async () => {
    try {
      setProblem(null);
      take(await request("POST", "/drover/v1/access", { body: { name: name.trim(), role, path: isDeployer ? path.trim() : undefined, exec: (isDeployer && exec) || undefined, expiresIn: expiresIn.trim() || undefined } }));
      setDraft({ ...draft, name: "" });
    } catch (error) {
      setProblem(error);
    }
  };
  const command = ["drover access create", name.trim() ? shell(name.trim()) : "NAME", `--role ${role}`, isDeployer && `--path ${shell(path.trim())}`, isDeployer && exec && "--exec", expiresIn.trim() && `--expires ${shell(expiresIn.trim())}`].filter(Boolean).join(" ");
  return html`<form class="new" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
    <h3>New token</h3>
    <div class="fields">
      <${Field} id="t-name" label="Name" path="/name" faults=${faults}><input type="text" id="t-name" autocomplete="off" value=${name} onInput=${type("name")} /><//>
      <${Field} id="t-role" label="Role" path="/role" faults=${faults}><select id="t-role" value=${role} onChange=${type("role")}>${ROLES.map(([one]) => html`<option>${one}</option>`)}</select><//>
      ${isDeployer && html`<${Field} id="t-path" label="Path" path="/path" faults=${faults}><input type="text" id="t-path" autocomplete="off" value=${path} onInput=${type("path")} /><//>`}
      ${isDeployer && html`<${Field} id="t-exec" label="Shell in tasks" path="/exec" faults=${faults}><select id="t-exec" value=${exec ? "allowed" : "no"} onChange=${(/** @type {any} */ event) => setDraft({ ...draft, exec: event.target.value === "allowed" })}><option>no</option><option>allowed</option></select><//>`}
      <${Field} id="t-span" label="Valid for" path="/expiresIn" faults=${faults}><input type="text" id="t-span" autocomplete="off" value=${expiresIn} onInput=${type("expiresIn")} /><//>
    </div>
    ${problem && !faults.length && html`<${ErrorMessage} problem=${problem} failed="No token was created" />`}
    <div class="btns"><${Button} disabled=${!name.trim() && "Enter a name first"} onClick=${make}>Create<//><${Command} command=${command} /></div>
  </form>`;
}

/** The lifetimes of join tokens: seconds, text, and the option of the client. @type {[number, string, string][]} */
const LIVES = [[600, "10 minutes", "10min"], [3600, "1 hour", "1h"], [86_400, "1 day", "1d"]];

const NODE_ROLES = /** @type {Record<string, string>} */ ({ agent: "agent", master: "master" });

/** @param {{ isAdmin: boolean, tokens: ReturnType<typeof useJoinTokens>, leader?: Api["Master"] }} props */
function Join({ isAdmin, tokens, leader }) {
  const [made, setMade] = useState(/** @type {Api["Token"] & { role: Api["NodeRole"] } | null} */ (null));
  const [revoked, revoke] = useState(/** @type {string | null} */ (null));
  const [role, setRole] = useState(/** @type {Api["NodeRole"]} */ ("agent"));
  const [life, setLife] = useState(3600);
  const [uses, setUses] = useState("1");
  const [problem, setProblem] = useState(/** @type {any} */ (null));
  const machines = /^[1-9]\d{0,5}$/.test(uses) ? Number(uses) : 0;
  const make = async () => {
    try {
      setProblem(null);
      setMade({ role, ...(await request("POST", "/drover/v1/tokens", { body: { role, ttlSeconds: life, uses: machines } })) });
      tokens.reload();
    } catch (error) {
      setProblem(error);
    }
  };
  // The tokens of `drover cluster secrets`.
  const isPermanent = (/** @type {Api["UnusedToken"]} */ token) => token.expiresAt.startsWith("9999-");
  const ttl = LIVES.find(([seconds]) => seconds === life)?.[2];
  return html`<${Section} id="join" title="Join tokens" note="to add machines" command="drover token list">
    ${!isAdmin ? html`<${AdminOnly} what="the join tokens" />` : html`
      ${made && html`<${NewSecret} title=${`The join token for ${made.role === "master" ? "a master" : "an agent"}:`} secret=${made.token} done=${() => setMade(null)}>
        <p>Install drover on the new machine, then run there:</p><${Command} command=${`drover nodes join --role ${made.role} --token ${made.token} --master ${leader?.address ?? "MASTER:7071"}`} /><//>`}
      <div class="cols">
        <div class="twothirds"><${Loaded} of=${tokens}>${(/** @type {Data<typeof tokens>} */ data) => (data.tokens.length ? html`<table class="mid">
          <thead><tr><th scope="col">Token</th><th scope="col">Role</th><th scope="col" class="n">Uses left</th><th scope="col" class="m">Expires</th><th scope="col" class="m">Created by</th><th scope="col"><span class="vh">Revoke</span></th></tr></thead>
          <tbody>${data.tokens.map((token) => html`<tr key=${token.id}><th scope="row"><code>${token.id}</code></th><td>${NODE_ROLES[token.role] ?? token.role}</td><td class="n">${isPermanent(token) ? "any" : number(token.usesLeft)}</td><td class="dim m">${isPermanent(token) ? "never" : moment(token.expiresAt)}</td><td class="dim m">${token.createdBy ?? "–"}</td>
            <td class="n"><${Button} kind="quiet" onClick=${() => revoke(token.id)}>Revoke<span class="vh"> ${token.id}</span><//></td></tr>`)}</tbody></table>`
          : html`<${Empty} title="There are no join tokens"><p class="dim">To add a machine, create a token and use it there.</p><//>`)}<//></div>
        <form class="third new" onSubmit=${(/** @type {Event} */ event) => event.preventDefault()}>
          <h3>New join token</h3>
          <div class="fields">
            <div class="field"><label for="j-role">Role</label><select id="j-role" value=${role} onChange=${(/** @type {any} */ event) => setRole(event.target.value)}>${Object.entries(NODE_ROLES).map(([one, does]) => html`<option value=${one}>${does}</option>`)}</select></div>
            <div class="field"><label for="j-life">Valid for</label><select id="j-life" value=${life} onChange=${(/** @type {any} */ event) => setLife(Number(event.target.value))}>${LIVES.map(([seconds, text]) => html`<option value=${seconds}>${text}</option>`)}</select></div>
            <div class="field"><label for="j-uses">Machines</label><input type="text" inputmode="numeric" id="j-uses" autocomplete="off" value=${uses} onInput=${(/** @type {any} */ event) => setUses(event.target.value.trim())} /></div>
          </div>
          ${problem && html`<${ErrorMessage} problem=${problem} failed="No token was created" />`}
          <div class="btns"><${Button} disabled=${!machines && "Enter the number of machines first"} onClick=${make}>Create<//><${Command} command=${`drover token create --role ${role} --ttl ${ttl} --uses ${machines || "N"}`} /></div>
        </form>
      </div>`}
    ${revoked && html`<${ConfirmDialog} title=${`Revoke the join token ${revoked}?`} confirm="Revoke" danger command=${`drover token revoke ${shell(revoked)}`} onAnswer=${async (/** @type {boolean} */ isYes) => {
      if (isYes) await request("DELETE", pathTo("/drover/v1/tokens/{id}", { id: revoked }));
      revoke(null);
      tokens.reload();
    }}><p>No more machines can join with it. Machines that have joined stay.</p><//>`}
  <//>`;
}

/** @param {{ masters: Api["Master"][], version: number, isAdmin: boolean, reload: () => void }} props */
function Versions({ masters, version, isAdmin, reload }) {
  const [isAsking, ask] = useState(false);
  const releases = [...new Set(masters.map(({ release }) => release).filter(Boolean))].sort();
  const newest = Math.min(...masters.map(({ knows }) => knows ?? version)), canRaise = newest > version;
  const running = (/** @type {string | undefined} */ release) => list(masters.filter((master) => master.release === release).map(({ name }) => name));
  return html`<${Section} class="half" title="Versions">
    <table class="mid"><thead><tr><th scope="col">Component</th><th scope="col">Version</th><th scope="col">Details</th></tr></thead>
      <tbody>${releases.map((release) => html`<tr key=${release}><th scope="row">drover</th><td>${release}</td><td class="dim">${running(release)}</td></tr>`)}
        <tr><th scope="row">Cluster version</th><td>${version}</td><td>${canRaise
          ? html`<span class="btns"><span class="dim">all masters support ${newest}</span> <${Button} kind="quiet" allowed=${isAdmin} onClick=${() => ask(true)}>Raise<//></span>`
          : html`<span class="dim">the newest that all masters support</span>`}</td></tr></tbody></table>
    ${isAsking && html`<${ConfirmDialog} title=${`Raise the cluster version to ${newest}?`} confirm=${`Raise to ${newest}`} command=${`drover cluster raise-version --to ${newest}`} onAnswer=${async (/** @type {boolean} */ isYes) => {
      if (isYes) await request("POST", "/drover/v1/version/raise", { body: { to: newest } });
      ask(false);
      reload();
    }}><p>This enables the new features of this release. Afterwards no master can return to the previous release.</p><//>`}
  <//>`;
}

const Keys = () => html`<${Section} class="half" id="keys-of-page" title="Keyboard shortcuts">
  <p><label><input type="checkbox" checked=${areOn.value} onChange=${(/** @type {any} */ event) => switchKeys(event.target.checked)} /> Enable shortcuts with single keys in this browser</label></p>
  <dl class="facts more">${KEYS.map(({ keys, does }) => html`<dt>${keys.split(" ").map((key) => html`<kbd>${key}</kbd> `)}</dt><dd>${does}</dd>`)}</dl>
<//>`;

/** Nodes whose HAProxy serves apps. @param {{ isAdmin: boolean }} props */
function Edges({ isAdmin }) {
  const [asked, ask] = useState(/** @type {{ id: string, host: string, admits: boolean } | null} */ (null));
  const action = (/** @type {string} */ id, /** @type {string} */ host, /** @type {boolean} */ admits) => isAdmin
    && html`<td class="n"><${Button} kind="quiet" onClick=${() => ask({ id, host, admits })}>${admits ? "Admit" : "Withdraw"}<span class="vh"> ${host}</span><//></td>`;
  const waiting = (/** @type {[string, string]} */ [id, host]) => html`<tr key=${id}><th scope="row"><${Linked} text=${host} subject=${{ kind: "node", name: host }} /></th>
    <td><${State} mark="bad">not admitted<//></td><td class="m">–</td><td>all</td>${action(id, host, true)}</tr>`;
  const edges = useLive("/drover/v1/edges", {}, { concerns: ({ type }) => type === "node-changed" || type === "app-changed" });
  const row = (/** @type {Api["Edge"]} */ { id, host, address, isCurrent, isDown, error, faults = {} }) => {
    const [mark, does] = isDown ? ["bad", "HAProxy is not running"] : error ? ["bad", "cannot apply changes"] : isCurrent ? ["ok", "up to date"] : ["busy", "applying changes"];
    const refused = Object.entries(faults);
    return html`<tr key=${id}><th scope="row"><${Linked} text=${host} subject=${{ kind: "node", name: host }} /></th><td><${State} mark=${mark}>${does}<//></td><td class="m">${address ?? "–"}</td>
      <td>${refused.length ? html`<ul>${refused.map(([app, all]) => html`<li><${Linked} text=${app} subject=${{ kind: "app", name: app }} /> <span class="dim">${all.map(({ path, why, remedy }) => `${path}: ${why}: ${remedy}`).join("; ")}</span></li>`)}</ul>` : html`<span class="dim">none</span>`}</td>${action(id, host, false)}</tr>`;
  };
  return html`<${Section} id="edges" title="Edges" note="nodes whose HAProxy serves apps" command="drover proxy show">
    <${Loaded} of=${edges}>${(/** @type {Data<typeof edges>} */ data) => (data.edges.length || data.waiting ? html`<table>
      <thead><tr><th scope="col">Node</th><th scope="col">State</th><th scope="col" class="m">Address</th><th scope="col">Apps not served as requested</th>${isAdmin && html`<th scope="col"><span class="vh">Admission</span></th>`}</tr></thead>
      <tbody>${data.edges.map(row)}${Object.entries(data.waiting ?? {}).map(waiting)}</tbody></table>`
      : html`<${Empty} title="No node is an edge"><p class="dim">Clients can only connect to the ports of instances. To make a node an edge, install HAProxy there and add the table <code>[edge]</code> to <code>/etc/drover/drover.toml</code>.</p><//>`)}<//>
    ${asked && html`<${ConfirmDialog} title=${asked.admits ? `Admit ${asked.host} as an edge?` : `Withdraw the admission of ${asked.host}?`} confirm=${asked.admits ? "Admit" : "Withdraw"} danger=${!asked.admits}
      command=${`drover proxy ${asked.admits ? "admit" : "withdraw"} ${shell(asked.host)}`} onAnswer=${async (/** @type {boolean} */ isYes) => {
      if (isYes) await (asked.admits ? request("POST", pathTo("/drover/v1/edges/{id}/admit", { id: asked.id })) : request("POST", pathTo("/drover/v1/edges/{id}/withdraw", { id: asked.id })));
      ask(null);
      edges.reload();
    }}><p>${asked.admits ? "It gets the routes and labels of all apps, and the keys of all certificates." : "It stops serving apps immediately."}</p><//>`}
  <//>`;
}
