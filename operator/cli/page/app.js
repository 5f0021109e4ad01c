// The frame of the page: navigation, the address, the keyboard and the theme. All view state is in the address.

import { signIn } from "./client.js";
import { h, update } from "./dom.js";
import { failoversView } from "./failovers.js";
import { attachLogs } from "./logs.js";
import { membersView } from "./members.js";
import { overallSafety, overviewView } from "./overview.js";
import { SAFETY_LABELS, changed, duration, href, safetyStatus, status } from "./parts.js";
import { standardsView } from "./standards.js";
import { drawNow, follow, store } from "./store.js";
import { whatIfView } from "./what-if.js";
import { workloadView } from "./workload.js";
import { workloadsView } from "./workloads.js";

/** In the order of their number keys. */
const SECTIONS = [
  { id: "", label: "Overview" },
  { id: "workloads", label: "Workloads" },
  { id: "members", label: "Members" },
  { id: "failovers", label: "Failovers" },
  { id: "what-if", label: "What if" },
  { id: "standards", label: "Standards" },
];

const root = /** @type {HTMLElement} */ (document.getElementById("app"));

/** Names of workloads and namespaces need no decoding. @returns {Route} */
function currentRoute() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  return { path: path.split("/"), query: new URLSearchParams(query) };
}

/** @param {Snapshot} snapshot @param {Route} route @returns {Child} */
function view(snapshot, route) {
  switch (route.path[0]) {
    case "workloads":
      return route.path.length > 2 ? workloadView(route) : workloadsView(snapshot, route);
    case "members":
      return membersView(snapshot, route);
    case "failovers":
      return failoversView(snapshot);
    case "what-if":
      return whatIfView(snapshot, route);
    case "standards":
      return standardsView();
    default:
      return overviewView(snapshot, route);
  }
}

const isDark = () => (document.documentElement.dataset.theme ?? (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light")) === "dark";

/** @param {Route} route */
function sidebar(route) {
  const { snapshot, stale } = store;
  const links = SECTIONS.map(({ id, label }, index) =>
    h("a", { href: href([id]), "aria-current": id === route.path[0] && "page", "aria-keyshortcuts": index + 1 }, label, h("kbd", { "aria-hidden": "true" }, index + 1)),
  );
  const state = stale ? status("idle", "Out of date") : snapshot ? safetyStatus(overallSafety(snapshot)) : status("idle", "Loading");
  const federation = snapshot?.report.federation;
  return h(
    "aside",
    {},
    h("div.brand", {}, h("img", { src: "icon.svg", alt: "" }), "Hanse"),
    h("nav", { "aria-label": "Sections" }, links),
    h(
      "footer",
      {},
      h("div", { role: "status" }, state),
      h("p.muted.small", {}, federation?.member && ["Cluster ", h("b", {}, federation.member), h("br"), "Owner ", h("b", {}, federation.owner ?? "–")]),
      h("button.button", { type: "button", id: "theme", "aria-keyshortcuts": "t" }, isDark() ? "Light theme" : "Dark theme", h("kbd", { "aria-hidden": "true" }, "t")),
    ),
  );
}

/** The alert holds only the cause, so that a screen reader does not repeat it every second. @param {Problem} stale */
function staleBanner({ error, hint, seconds = 0 }) {
  const title = store.snapshot ? `Out of date for ${duration(seconds)}: ` : "No data: ";
  return h("div.stale-banner", {}, h("b", {}, title), h("span", { role: "alert" }, error), hint && h("pre", {}, hint));
}

function draw() {
  const [route, { snapshot, stale }] = [currentRoute(), store];
  const content = snapshot ? view(snapshot, route) : !stale && h("p.empty", { "aria-busy": "true" }, "Reading the federation…");
  const main = h("main", { tabindex: -1 }, h("div.optional.sticky", {}, stale && staleBanner(stale)), h(stale ? "div.view.stale" : "div.view", {}, content));
  update(root, h("div", {}, h("button.skip", { type: "button", id: "skip" }, "Skip to content"), sidebar(route), main));
  attachLogs();
  const state = stale ? "Out of date" : snapshot && SAFETY_LABELS[overallSafety(snapshot)];
  document.title = [state, snapshot?.report.federation.member, "Hanse"].filter(Boolean).join(" · ");
}

/** Changes the parameters of the view without a step in the browser's history. @param {string} target */
function replaceAddress(target) {
  history.replaceState(null, "", target);
  drawNow();
}

function toggleTheme() {
  const theme = isDark() ? "light" : "dark";
  document.documentElement.dataset.theme = theme;
  localStorage.setItem("theme", theme);
  drawNow();
}

const focusContent = () => document.querySelector("main")?.focus({ preventScroll: true });

/** Moves the focus to the next or previous table row that has a link. @param {number} step */
function focusRow(step) {
  const links = [...document.querySelectorAll("tbody tr")].flatMap((row) => row.querySelector("a") ?? []);
  const index = links.findIndex((link) => link.closest("tr")?.contains(document.activeElement));
  links[Math.min(links.length - 1, Math.max(0, index + step))]?.focus();
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target instanceof HTMLElement && event.target.matches("input[type=search], select")) {
    const isSearch = event.target.matches("input");
    if (isSearch && ["ArrowDown", "Enter"].includes(event.key)) focusRow(1);
    else if (event.key === "Escape") focusContent();
    else return;
    return event.preventDefault();
  }
  const section = /^[1-9]$/.test(event.key) && SECTIONS[Number(event.key) - 1];
  if (section) location.hash = href([section.id]);
  else if (event.key === "/") /** @type {HTMLElement | null} */ (document.querySelector("input[type=search]"))?.focus();
  else if (event.key === "j" || event.key === "k") focusRow(event.key === "j" ? 1 : -1);
  else if (event.key === "t") toggleTheme();
  else return;
  event.preventDefault();
}

/** Each field sets the parameter of its name. @param {Event} event */
function onInput({ target }) {
  if (!(target instanceof HTMLInputElement || target instanceof HTMLSelectElement)) return;
  const isOff = target instanceof HTMLInputElement && target.type === "checkbox" && !target.checked;
  const pod = target.name === "member" ? { pod: null } : undefined;
  replaceAddress(changed(currentRoute(), { [target.name]: isOff ? null : target.value, page: null, ...pod }));
}

/** @param {MouseEvent} event */
function onClick({ target }) {
  const button = target instanceof Element ? target.closest("button") : null;
  if (button?.id === "theme") toggleTheme();
  else if (button?.id === "skip") focusContent();
  else if (button?.dataset.href) replaceAddress(button.dataset.href);
}

let shownView = "";

async function onAddressChange() {
  // A new token is of another run of the plugin, whose versions do not continue the versions in the store.
  if (await signIn()) return location.reload();
  drawNow();
  // The tabs of a workload are one view.
  const viewName = currentRoute().path.slice(0, 3).join("/");
  if (viewName !== shownView) {
    scrollTo(0, 0);
    focusContent();
  }
  shownView = viewName;
}

const theme = localStorage.getItem("theme");
if (theme) document.documentElement.dataset.theme = theme;
await signIn();
shownView = currentRoute().path.slice(0, 3).join("/");
addEventListener("hashchange", onAddressChange);
addEventListener("keydown", onKey);
root.addEventListener("input", onInput);
root.addEventListener("click", onClick);
follow(draw);
drawNow();
