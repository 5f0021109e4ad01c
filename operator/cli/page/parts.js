// The elements and formats that several views use.

import { h } from "./dom.js";

/** @type {Record<Safety, Tone>} */
export const TONES = { Safe: "good", AtRisk: "warn", Failing: "bad" };
/** @type {Record<Safety, string>} */
export const SAFETY_LABELS = { Safe: "Safe", AtRisk: "At risk", Failing: "Failing" };
/** Each tone has a symbol, so that colour is never the only sign. */
const SYMBOLS = { good: "✓", warn: "!", bad: "✕", idle: "–" };
/** The hosts that a table row names. */
const NAMED_HOSTS = 4;

/** @param {number} number @param {string} noun */
export function count(number, noun) {
  return `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return `${Math.max(0, Math.round(seconds))} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} d`;
}

/** @param {string | number | null} when RFC 3339, or milliseconds since 1970. */
export function ago(when) {
  const date = new Date(when ?? NaN);
  if (Number.isNaN(date.getTime())) return "–";
  return h("time", { datetime: date.toISOString(), title: date.toLocaleString() }, `${duration((Date.now() - date.getTime()) / 1000)} ago`);
}

/** @param {string[]} path @param {Record<string, string | null>} query */
export function href(path, query = {}) {
  const parameters = new URLSearchParams(Object.entries(query).flatMap(([name, value]) => (value ? [[name, value]] : []))).toString();
  return `#/${path.map(encodeURIComponent).join("/")}${parameters && `?${parameters}`}`;
}

/** The current address with some parameters changed. @param {Route} route @param {Record<string, string | null>} changes */
export function changed(route, changes) {
  return href(route.path, { ...Object.fromEntries(route.query), ...changes });
}

/** @param {string} key NAMESPACE/NAME */
export function workloadLink(key) {
  const [namespace, name] = key.split("/");
  return h("a.name", { href: href(["workloads", namespace, name]), title: key }, h("span.muted", {}, namespace, "/"), name);
}

/** @param {Tone} tone */
export function symbol(tone) {
  return h(`span.symbol.${tone}`, { "aria-hidden": "true" }, SYMBOLS[tone]);
}

/** @param {Tone} tone @param {Child} text */
export function status(tone, text) {
  return h("span.status", {}, symbol(tone), text);
}

/** @param {Safety} safety */
export function safetyStatus(safety) {
  return status(TONES[safety], SAFETY_LABELS[safety]);
}

/** The tone of the state of a placement, a copy, or a host in a rollout. @param {string} state @returns {Tone} */
export function stateTone(state) {
  if (["Ready", "Current", "Passed"].includes(state)) return "good";
  if (["Refused", "Failed", "Lost", "Diverged"].includes(state)) return "bad";
  return ["Removing", "Stopped", "Stable"].includes(state) ? "idle" : "warn";
}

/** @param {Host[]} hosts */
export function hostChips(hosts) {
  const ordered = hosts.filter((it) => it.state !== "Removing").sort((a, b) => Number(a.state === "Ready") - Number(b.state === "Ready"));
  const chips = ordered.slice(0, NAMED_HOSTS).map(({ member, state, ready, replicas }) =>
    h(`span.chip.${stateTone(state)}`, {}, member, h("b", {}, state === "Ready" ? replicas : `${ready}/${replicas} ${state}`)),
  );
  return h("span.chips", {}, chips, ordered.length > NAMED_HOSTS && h("span.muted", {}, `+${ordered.length - NAMED_HOSTS}`));
}

/** @param {Move} move */
export function moveChip({ member, from, to }) {
  return h(`span.chip.${to === null ? "idle" : "good"}`, {}, member, h("b", {}, `${from ?? 0} → ${to ?? 0}`));
}

/** @param {number} ready @param {number} desired */
export function meter(ready, desired) {
  const fraction = desired > 0 ? Math.min(1, ready / desired) : 0;
  return h("span.meter", {}, h(`span.bar.${ready >= desired ? "good" : "warn"}`, { "--fill": fraction }), `${ready}/${desired}`);
}

/** @param {string | null} domain */
export function survival(domain) {
  return domain && domain !== "Nothing" ? `any ${domain.toLowerCase()}` : h("span.muted", {}, "nothing");
}

/** @param {string[]} columns @param {Child[][]} rows @param {string} empty */
export function table(columns, rows, empty = "None.") {
  if (rows.length === 0) return h("p.empty", {}, empty);
  const head = h("thead", {}, h("tr", {}, columns.map((column) => h("th", { scope: "col" }, column))));
  const body = h("tbody", {}, rows.map((cells) => h("tr", {}, cells.map((cell) => h("td", {}, cell)))));
  return h("div.scroll", {}, h("table", {}, head, body));
}

/** @param {string} title @param {Child} content @param {Child} [action] */
export function card(title, content, action) {
  return h("section.card", {}, h("header", {}, h("h2", {}, title), action), content);
}

/** @param {string} title @param {Child} subtitle */
export function heading(title, subtitle) {
  return h("header.heading", {}, h("h1", {}, title), h("p.muted", {}, subtitle));
}

/** @param {string} label @param {Child} value @param {Child} detail @param {string} [target] */
export function tile(label, value, detail, target) {
  return h(target ? "a.tile" : "div.tile", { href: target }, h("span.label", {}, label), h("span.value", {}, value), h("span.muted", {}, detail));
}

/** @param {Safety} safety @param {Child} title @param {Child} detail */
export function verdict(safety, title, detail) {
  return h(`section.verdict.${TONES[safety]}`, {}, symbol(TONES[safety]), h("div", {}, title, h("p", {}, detail)));
}

/** @param {Problem} problem @param {string} [subject] */
export function problemNote({ error, hint }, subject) {
  return h("div.note", {}, status("warn", subject ? `${subject}: ${error}` : error), hint && h("pre", {}, hint));
}

/**
 * An answer, or why there is none. An earlier answer stays below the error of a later attempt.
 * @template T
 * @param {Resource<T>} resource @param {(value: T) => Child} show
 * @returns {Child}
 */
export function answer({ value, problem }, show) {
  if (value === undefined) return problem ? problemNote(problem) : h("p.empty", { "aria-busy": "true" }, "Loading…");
  return [problem && problemNote(problem, "Out of date"), show(value)];
}

/** Links of which one is current. @param {string} label @param {{text: Child, target: string, isCurrent: boolean}[]} choices */
export function choiceLinks(label, choices) {
  const links = choices.map(({ text, target, isCurrent }) => h("a", { href: target, "aria-current": isCurrent && "true" }, text));
  return h("nav.choices", { "aria-label": label }, links);
}

/** A text field for a parameter of the address. @param {Route} route @param {string} label */
export function searchField(route, label) {
  const value = route.query.get("q") ?? "";
  return h("input", { type: "search", name: "q", value, placeholder: label, "aria-label": label, autocomplete: "off", spellcheck: "false" });
}

/** A menu for a parameter of the address. @param {Route} route @param {string} name @param {string} all @param {string[]} options */
export function menu(route, name, all, options) {
  const current = route.query.get(name) ?? "";
  const values = [...new Set(["", ...options, current])];
  return h("select", { name, "aria-label": name }, values.map((value) => h("option", { value, selected: value === current }, value || all)));
}

/** Whether the texts contain every word of the search field. @param {Route} route @returns {(texts: (string | null)[]) => boolean} */
export function matcher(route) {
  const words = (route.query.get("q") ?? "").toLowerCase().split(/\s+/).filter(Boolean);
  return (texts) => {
    const text = words.length > 0 ? texts.join(" ").toLowerCase() : "";
    return words.every((word) => text.includes(word));
  };
}

/** One page of a long list, and the links to its neighbours. @template T @param {Route} route @param {T[]} items */
export function paged(route, items) {
  const size = 100;
  const last = Math.max(1, Math.ceil(items.length / size));
  const page = Math.min(last, Math.max(1, Math.floor(Number(route.query.get("page"))) || 1));
  const [from, to] = [(page - 1) * size, Math.min(items.length, page * size)];
  const link = (/** @type {number} */ number, /** @type {string} */ text) =>
    h("a.button", number >= 1 && number <= last ? { href: changed(route, { page: String(number) }) } : { "aria-disabled": "true" }, text);
  const range = h("span.muted", {}, `${from + 1}–${to} of ${items.length.toLocaleString("en")}`);
  const pager = last > 1 && h("nav.pager", { "aria-label": "Pages" }, range, link(page - 1, "Previous"), link(page + 1, "Next"));
  return { items: items.slice(from, to), pager };
}
