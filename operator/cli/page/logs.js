// Follows the logs of a workload. Each host is polled by itself, so a silent host delays no other.

import { problemOf, question } from "./client.js";
import { h } from "./dom.js";
import { changed, matcher, problemNote, searchField } from "./parts.js";
import { redraw } from "./store.js";

const KEPT_LINES = 2000;
const POLL_EVERY_MS = 1000;
const HOST_COLOURS = 6;

/** The lines of one selection of pods, and the hosts that are polled for them. */
class Tail {
  /** @param {string} id @param {string} path @param {{pod: string | null, previous: boolean, allContainers: boolean}} selection */
  constructor(id, path, selection) {
    this.id = id;
    this.path = path;
    this.selection = selection;
    this.isPaused = false;
    /** @type {string[]} */
    this.members = [];
    /** By member; `problems` is absent before the first answer. @type {Map<string, {problems?: Problem[]}>} */
    this.polls = new Map();
    this.colours = 0;
    /** @type {(texts: string[]) => boolean} */
    this.matches = () => true;
    this.pane = h("div.lines", {});
  }

  /** @param {string[]} members */
  follow(members) {
    this.members = members;
    for (const member of members.filter((it) => !this.polls.has(it))) this.poll(member);
  }

  /** @param {string} member */
  async poll(member) {
    /** @type {{problems?: Problem[]}} */
    const state = {};
    this.polls.set(member, state);
    const colour = this.colours++ % HOST_COLOURS;
    let cursors = null;
    while (current === this) {
      let hasMore = false;
      if (!this.isPaused && !document.hidden && this.members.includes(member)) {
        try {
          /** @type {LogPage | undefined} */
          const page = await question(`${this.path}/logs/${encodeURIComponent(member)}`, { ...this.selection, cursors }, () => current === this);
          if (!page) return;
          ({ cursors, hasMore } = page);
          state.problems = page.problems.map((error) => ({ error }));
          this.add(member, colour, page.lines);
        } catch (error) {
          state.problems = [problemOf(error)];
        }
        redraw();
      }
      if (!hasMore) await new Promise((resolve) => setTimeout(resolve, POLL_EVERY_MS));
    }
  }

  /** Merges lines by their time, and scrolls along unless the reader has scrolled up. @param {string} member @param {number} colour @param {LogLine[]} lines */
  add(member, colour, lines) {
    const view = this.pane.parentElement;
    const isAtEnd = view !== null && view.scrollHeight - view.scrollTop - view.clientHeight < 40;
    const timed = lines.map((line) => ({ ...line, ms: Date.parse(line.time) || 0 })).sort((a, b) => a.ms - b.ms);
    let before = this.pane.lastElementChild;
    for (const { source, time, text, ms } of timed.slice(-KEPT_LINES).reverse()) {
      while (before && Number(before.getAttribute("data-ms")) > ms) before = before.previousElementSibling;
      const clock = h("span.muted", { title: time }, new Date(ms).toLocaleTimeString("en-GB"));
      const row = h("div.line", { "data-ms": ms }, clock, " ", h(`span.host${colour}`, {}, `${member}/${source}`), " ", h("span.text", {}, text));
      row.hidden = !this.matches([row.textContent ?? ""]);
      if (before) before.after(row);
      else this.pane.prepend(row);
    }
    for (let extra = this.pane.childElementCount - KEPT_LINES; extra > 0; extra -= 1) this.pane.firstElementChild?.remove();
    if (isAtEnd) view.scrollTop = view.scrollHeight;
  }

  /** @param {(texts: string[]) => boolean} matches */
  filter(matches) {
    this.matches = matches;
    for (const row of this.pane.children) row.toggleAttribute("hidden", !matches([row.textContent ?? ""]));
  }
}

/** @type {Tail | undefined} */
let current;
let tails = 0;

/** Attaches the lines to the page after it was drawn, or stops polling if the page shows no logs. */
export function attachLogs() {
  const view = document.querySelector(".log");
  if (!view) current = undefined;
  else if (current && current.pane.parentElement !== view) view.replaceChildren(current.pane);
}

/** @param {Route} route @param {string} name @param {string} label */
function checkbox(route, name, label) {
  return h("label", {}, h("input", { type: "checkbox", name, value: "1", checked: route.query.has(name) }), label);
}

/** @param {string} path The workload's route. @param {{members: string[], control: Child}} hosts @param {Route} route */
export function logsTab(path, { members, control }, route) {
  const selection = { pod: route.query.get("pod"), previous: route.query.has("previous"), allContainers: route.query.has("all") };
  const id = JSON.stringify([path, selection, route.query.get("member")]);
  if (current?.id !== id) {
    current = new Tail(id, path, selection);
    tails += 1;
  }
  const tail = current;
  tail.isPaused = route.query.has("pause");
  tail.follow(members);
  tail.filter(matcher(route));
  const notes = members.flatMap((member) => (tail.polls.get(member)?.problems ?? []).map((problem) => problemNote(problem, member)));
  const waiting = members.filter((member) => !tail.polls.get(member)?.problems);
  const pod = selection.pod && h("a.button", { href: changed(route, { pod: null }), "aria-label": "Show all pods" }, `${selection.pod} ✕`);
  const lines = tail.pane.childElementCount;
  const footer = waiting.length > 0 ? `Waiting for ${waiting.join(", ")}…` : lines > 0 ? `The newest ${lines.toLocaleString("en")} lines.` : "No lines yet.";
  return [
    h(
      "div.toolbar",
      {},
      searchField(route, "Filter lines"),
      control,
      checkbox(route, "all", "All containers"),
      checkbox(route, "previous", "Before the last restart"),
      checkbox(route, "pause", "Pause"),
      pod,
    ),
    h(
      "section.card",
      {},
      h("div.optional.notes", {}, notes),
      h("div.log", { "data-own": tails, role: "log", "aria-live": "off", "aria-label": "Log lines", tabindex: 0 }),
      h("p.muted.small.padded", {}, footer),
    ),
  ];
}
