// @ts-check
// Groups related events into stories: a deployment with the instances that it starts and stops, instances that fail later, the loss of a node
// with its tasks, the runs of one job, a framework with its tasks.

import { millis } from "./format.js";

/** @import { KeyedEvent } from "./live.js" */

/**
 * @typedef {"deployment" | "instances" | "node" | "runs" | "framework" | "other"} Kind
 * @typedef {{ key: string, kind: Kind, names: string[], events: KeyedEvent[], from: number, to: number, isOpen: boolean, wentWrong: boolean, isOver: boolean }} Story
 *   events: oldest first; isOpen: not finished; wentWrong: something failed; isOver: the problem is solved
 */

/** Failures of an app, or events of a framework, within this time belong to the same story, in milliseconds. */
const SAME = 15 * 60_000;

/** Events within this time after the end of a deployment, or changes of jobs by one user within it, belong to the same story. */
const MOMENT = 5000;

const FAILED = new Set(["failed", "error", "lost", "dropped"]);

/**
 * The newest events that follow the known ones, or null if some are missing in between.
 * @param {KeyedEvent[]} all  oldest first @param {KeyedEvent[]} newest  newest first @returns {KeyedEvent[] | null} oldest first
 */
export function following(all, newest) {
  const last = all.at(-1)?.index ?? -Infinity, oldest = newest.at(-1)?.index ?? -Infinity;
  if (all.length && oldest > last) return null;
  // Several events may belong to one log entry.
  const known = new Set(all.slice(-newest.length).filter(({ index }) => index === last).map(({ key }) => key));
  return newest.filter(({ index, key }) => index > last || (index === last && !known.has(key))).reverse();
}

/** Whether an event is a failure. @param {Api["Event"]} event */
export const isFailure = ({ type, state = "" }) =>
  ((type === "task-changed" || type === "run-changed") && FAILED.has(state) && !(type === "run-changed" && state === "dropped"))
  || (type === "node-changed" && state !== "up") || (type === "health-changed" && state === "failed");

/** @param {KeyedEvent[]} events  oldest first @returns {Story[]} the newest first */
export function stories(events) {
  /** @type {Story[]} */ const all = [];
  /** @type {Map<string, Story>} */ const present = new Map();
  /** Events of a node's tasks in the log entry that reports its loss belong to the loss. */
  const losses = new Set(events.filter(({ type, state }) => type === "node-changed" && state !== "up").map(({ index, node }) => `${index} ${node}`));
  /** The last change of apps. The deployment with the same index belongs to it. */
  let change = /** @type {{ index: number, story: Story } | undefined} */ (undefined);

  const begin = (/** @type {Kind} */ kind, /** @type {KeyedEvent} */ event, /** @type {string[]} */ names, /** @type {string[]} */ places = []) => {
    const at = millis(event.at);
    /** @type {Story} */ const story = { key: `${kind} ${kind === "runs" ? event.job : event.key}`, kind, names, events: [], from: at, to: at, isOpen: false, wentWrong: false, isOver: false };
    all.push(story);
    for (const place of places) present.set(place, story);
    return story;
  };
  const ofDeployment = (/** @type {KeyedEvent} */ event) => {
    const known = present.get(`deployment ${event.deployment}`);
    if (known) return known;
    const apps = event.app ? [event.app] : event.apps ?? [];
    const story = change && change.index === event.index ? change.story : begin("deployment", event, apps);
    for (const place of [`deployment ${event.deployment}`, ...apps.map((/** @type {string} */ app) => `app ${app}`)]) present.set(place, story);
    story.isOpen = true;
    return story;
  };
  const ofApp = (/** @type {KeyedEvent} */ event) => {
    const place = `app ${event.app}`, last = present.get(place), at = millis(event.at);
    const isSame = last && (last.isOpen || at - last.to < (last.kind === "instances" ? SAME : MOMENT));
    return isSame ? last : begin("instances", event, [event.app ?? ""], [place]);
  };
  const storyOf = (/** @type {KeyedEvent} */ event) => {
    const { type, app = "", job = "", node = "", index } = event;
    if (type === "secret-changed" || type === "notifier-changed") return begin("other", event, [event.secret ?? event.notifier ?? ""]);
    if (type === "volume-changed" || type === "slots-skipped") {
      const place = `${type} ${app || job}`, last = present.get(place);
      return last && millis(event.at) - last.to < SAME ? last : begin("other", event, [app || job], [place]);
    }
    if (type === "node-changed" || losses.has(`${index} ${node}`)) {
      const place = `node ${node}`, last = present.get(place);
      if (last?.isOpen) return last;
      const story = begin("node", event, [node], [place]);
      story.isOpen = true;
      return story;
    }
    if (event.deployment) return ofDeployment(event);
    if (type === "app-changed" || type === "app-removed") {
      const story = change && change.index === index ? change.story : begin("deployment", event, []);
      change = { index, story };
      story.names.push(app);
      return story;
    }
    if (type === "job-changed" || type === "job-removed") {
      // Applying a file with several jobs changes them within a moment.
      const place = `${type} by ${event.by}`, last = present.get(place);
      const story = last && millis(event.at) - last.to < MOMENT ? last : begin("other", event, [], [place]);
      if (!story.names.includes(job)) story.names.push(job);
      return story;
    }
    if (type === "run-changed" || (job && type === "task-changed")) return present.get(`job ${job}`) ?? begin("runs", event, [job], [`job ${job}`]);
    if (event.framework) {
      const place = `framework ${event.framework}`, last = present.get(place);
      return last && millis(event.at) - last.to < SAME ? last : begin("framework", event, [event.framework], [place]);
    }
    return app ? ofApp(event) : begin("other", event, [node].filter(Boolean));
  };

  for (const event of events) {
    const story = storyOf(event);
    story.events.push(event);
    story.to = millis(event.at);
    if (event.type === "deployment-succeeded" || event.type === "deployment-failed") story.isOpen = false;
    if (event.type === "node-changed") story.isOpen = event.state !== "up" && event.state !== "gone";
    story.wentWrong ||= isFailure(event);
  }
  for (const story of all) conclude(story, present);
  return all.reverse().sort((a, b) => b.from - a.from);
}

/** Determines whether a story is finished, and whether its problem is solved. @param {Story} story @param {Map<string, Story>} present */
function conclude(story, present) {
  const { kind, events, names } = story, last = events[events.length - 1];
  if (kind === "runs") {
    const runs = runsOf(story);
    // The newest run determines the state and the place in the list.
    story.from = runs.length ? millis(runs[runs.length - 1].began) : story.from;
    story.isOpen = runs.some(({ isOver }) => !isOver);
    story.wentWrong = runs.some(({ last }) => isFailure(last));
    story.isOver = !runs.some(({ last }, at) => isFailure(last) && at === runs.length - 1);
  } else if (kind === "node") {
    story.isOver = last.state === "up" || last.state === "gone";
  } else {
    // If there is a later story about its apps, that one shows their current state. A framework decides itself what replaces a failed task.
    const isLast = names.some((name) => present.get(`app ${name}`) === story);
    const lastOfTasks = events.filter(({ type }) => type === "task-changed" || type === "health-changed").at(-1);
    story.isOver = !isLast || (last.type === "deployment-succeeded") || (kind === "instances" && !isFailure(last) && lastOfTasks?.state === "healthy");
  }
}

/** The runs in the story of a job, oldest first, each with its newest event. @param {Story} story @returns {{ began: string, last: KeyedEvent, isOver: boolean }[]} */
export function runsOf({ events }) {
  /** @type {Map<string, { began: string, last: KeyedEvent, isOver: boolean }>} */ const runs = new Map();
  for (const event of events) {
    if (event.type !== "run-changed" || !event.run) continue;
    const isOver = !["queued", "active", "ending"].includes(event.state ?? "");
    runs.set(event.run, { began: runs.get(event.run)?.began ?? event.at, last: event, isOver });
  }
  return [...runs.values()];
}
