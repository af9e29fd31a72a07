// @ts-check
// The overview: problems with their causes, a summary, the next runs, and the newest events.

import { html } from "../lib/html.js";
import { Cells, Command, Empty, Head, Loading, Reasons, Section, Allocated } from "../lib/parts.js";
import { bytes, bytesOf, count, cpus, list, number, zoneHere } from "../lib/format.js";
import { events, status } from "../lib/live.js";
import { markOf, worst } from "../lib/marks.js";
import { href } from "../lib/router.js";
import { NextRuns, Until } from "../lib/jobs.js";
import { BackupSummary } from "../lib/backups.js";
import { StandbySummary } from "../lib/standbys.js";
import { Event, isResult } from "../lib/events.js";

/** The number of things for each mark, and the same as text. @param {string} kind @param {Record<string, number>} [states] */
function summary(kind, states = {}) {
  /** @type {Record<string, number>} */ const marks = {};
  for (const [state, n] of Object.entries(states)) marks[markOf(kind, state)] = (marks[markOf(kind, state)] ?? 0) + n;
  const label = Object.entries(states).filter(([, n]) => n > 0).map(([state, n]) => `${number(n)} ${state}`).join(", ");
  return { marks, label: label || "none" };
}

export default function Overview() {
  const cluster = status.value;
  if (!cluster) return html`<${Loading} />`;
  const { warnings, apps, jobs, agents, masters, leader, capacity, use } = cluster;
  const nodes = Object.values(agents.states ?? {}).reduce((sum, n) => sum + n, 0);
  const waiting = jobs.states?.waiting ?? 0;
  const well = [
    apps.total > 0 && `${number(apps.states?.healthy ?? 0)} of ${count(apps.total, "app")} are healthy`,
    jobs.total > 0 && `${jobs.failing ? number(jobs.failing) : "none"} of ${count(jobs.total, "job")} failed`,
    waiting > 0 && `${count(waiting, "job is", "jobs are")} waiting`,
    `${number(agents.up)} of ${count(nodes, "node")} are up`,
  ].filter((part) => part !== false);
  const voters = masters.filter((master) => master.role !== "learner");
  const answering = voters.filter((master) => master.role === "leader" || (master.seenAgoMs === undefined ? !master.reason : master.seenAgoMs < 5000)).length;
  const mayFail = Math.max(0, answering - Math.floor(voters.length / 2) - 1);
  const app = summary("app", apps.states), job = summary("job", jobs.states), node = summary("node", agents.states);
  const happened = events.value.filter(isResult).slice(0, 8);
  const mark = worst(warnings.map((warning) => warning.state ?? "warn"));
  return html`
    <${Head} mark=${mark} command="drover status" title=${warnings.length ? `${count(warnings.length + (cluster.moreWarnings ?? 0), "problem")}` : "No problems"}>
      ${list(well).replace(/^n/, "N")}.
    <//>
    <${Reasons} warnings=${warnings} />
    <section class="glance" aria-label="Summary">
      <div><h2><a href=${href("apps")}>${count(apps.total, "app")}</a></h2><${Cells} marks=${app.marks} label=${app.label} />
        <p class="dim">${apps.instances && `${number(apps.instances.up)} of ${count(apps.instances.wanted, "instance")} up`}</p></div>
      <div><h2><a href=${href("jobs")}>${count(jobs.total, "job")}</a></h2><${Cells} marks=${job.marks} label=${job.label} />
        <p class="dim">${[jobs.states?.running && `${jobs.states.running} running`, jobs.next && html`next <${Until} at=${jobs.next.at} />`].filter(Boolean).flatMap((part, at) => (at ? [", ", part] : [part]))}</p></div>
      <div><h2><a href=${href("nodes")}>${count(nodes, "node")}</a></h2><${Cells} marks=${node.marks} label=${node.label} />
        <p class="dim">${cluster.room?.memBytes && `${cluster.room.memBytes.node} has the most free memory: ${bytes(cluster.room.memBytes.amount)}`}</p></div>
      <div><h2><a href=${href("settings")}>${count(masters.length, "master")}</a></h2><${Cells} marks=${{ ok: answering, lost: voters.length - answering, busy: masters.length - voters.length }} label=${`${answering} responding`} />
        <p class="dim">${leader ? `leader ${leader.name}; can lose ${mayFail || "none"}` : "no leader"}</p></div>
      <dl>
        <div><dt>CPU</dt><dd><${Allocated} total=${capacity.total.cpus} taken=${capacity.used.cpus} used=${use?.cpus} label=${`${cpus(capacity.used.cpus)} of ${cpus(capacity.total.cpus)} CPUs allocated`} />
          <span class="dim">${cpus(capacity.used.cpus)} of ${cpus(capacity.total.cpus)} allocated${use && `, ${cpus(use.cpus)} in use`}</span></dd></div>
        <div><dt>Memory</dt><dd><${Allocated} total=${capacity.total.memBytes} taken=${capacity.used.memBytes} used=${use?.memBytes} label=${`${bytesOf(capacity.used.memBytes, capacity.total.memBytes)} of memory allocated`} />
          <span class="dim">${bytesOf(capacity.used.memBytes, capacity.total.memBytes)} allocated${use?.memBytes !== undefined && `, ${bytes(use.memBytes)} in use`}</span></dd></div>
        ${cluster.backups && html`<div><dt><a href=${href("backups")}>Backups</a></dt><dd><${BackupSummary} /></dd></div>`}
        ${cluster.standbys && html`<div><dt><a href=${href("volumes")}>Standbys</a></dt><dd><${StandbySummary} status=${cluster.standbys} /></dd></div>`}
      </dl>
    </section>
    <div class="cols">
      <${Section} class="half" title="Next runs" note=${`times in ${zoneHere()}`} end=${html`<a href=${href("jobs")}>Timeline of the day</a>`}><${Upcoming} runs=${jobs.nextOfEach ?? []} total=${jobs.total} /><//>
      <${Section} class="half" title=${html`<a href=${href("events")}>Events</a>`} command="drover events -f">
        ${happened.length ? html`<ol class="events">${happened.map((event) => html`<${Event} key=${event.key} event=${event} />`)}</ol>` : html`<p class="dim">No recent events.</p>`}
      <//>
    </div>`;
}

/** @param {{ runs: Api["NextRun"][], total: number }} props */
function Upcoming({ runs, total }) {
  if (!runs.length) {
    if (total) return html`<p class="dim">No run is scheduled.</p>`;
    return html`<${Empty} title="No jobs yet"><p class="dim">A job is a program that runs on a schedule, or after another job.</p><${Command} command="drover apply -f job.toml" /><//>`;
  }
  return html`<${NextRuns} runs=${runs} />`;
}
