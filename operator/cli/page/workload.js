// One workload: its status, pods, logs, Events and scheduling.

import { h } from "./dom.js";
import { logsTab } from "./logs.js";
import {
  ago, answer, card, count, duration, heading, href, menu, meter, moveChip, problemNote, safetyStatus, stateTone, status, survival, table, tile,
} from "./parts.js";
import { resource, store } from "./store.js";

/** The hosts that are asked for pods, Events or logs, unless one is selected. */
const ASKED_HOSTS = 8;
/** Conditions for which `True` is the unusual status. */
const ABNORMAL_TRUE = ["Progressing", "Stalled", "Reconciling"];
const TABS = { "": "Status", pods: "Pods", logs: "Logs", events: "Events", scheduling: "Scheduling" };

/** @param {Workload} workload */
const pathOf = ({ namespace, name }) => `workloads/${namespace}/${name}`;

/** @param {NonNullable<Details["status"]["conditions"]>} conditions */
function conditionTable(conditions) {
  const rows = conditions.map((it) => {
    const isUsual = it.status === (ABNORMAL_TRUE.includes(it.type) ? "False" : "True");
    const label = { True: it.type, False: `Not ${it.type.toLowerCase()}` }[it.status] ?? `${it.type} unknown`;
    return [status(isUsual ? "good" : "warn", label), it.reason, it.message, ago(it.lastTransitionTime)];
  });
  return table(["Condition", "Reason", "Message", "Since"], rows, "The operator has not reported yet.");
}

/** @param {Rollout} rollout */
function rolloutCard({ phase, revision, stage, hosts = [] }) {
  const rows = hosts.map((host) => [h("span.name", {}, host.member), host.revision, status(stateTone(host.state), host.state), host.gate]);
  return card(`Rollout of revision ${revision}: ${phase}, stage ${stage}`, table(["Member", "Revision", "State", "Gate"], rows, "No member hosts this workload."));
}

/** @param {Details} details */
function statusCards({ status: { placements = [], standbys = [], conditions = [], traffic = [], data, rollout }, objects }) {
  const hosts = [
    ...placements.map((it) => [
      [h("span.name", {}, it.member), (it.surge ?? 0) > 0 && h("span.tag", {}, `${it.surge} surge`)],
      it.owner,
      status(stateTone(it.state), it.state),
      meter(it.ready, it.replicas),
      it.message,
    ]),
    ...standbys.map((it) => [[h("span.name", {}, it.member), h("span.tag", {}, "Standby")], "–", status(stateTone(it.state), it.state), "–", it.message]),
  ];
  const copies = (data?.copies ?? []).map((it) => [it.member, status(stateTone(it.state), it.state), it.lagSeconds === undefined ? "–" : duration(it.lagSeconds), it.message]);
  const names = traffic.map((it) => [h("span.name", {}, it.host), (it.addresses ?? []).join(", ") || "No address"]);
  return [
    rollout && rollout.phase !== "Settled" && rolloutCard(rollout),
    card("Hosts", table(["Member", "Owner", "State", "Ready", "Message"], hosts, "No member hosts this workload. The Scheduling tab says why.")),
    data && card(`Data: primary in ${data.primary}`, table(["Copy in", "State", "Lag", "Message"], copies, "No copy exists.")),
    names.length > 0 && card("Names", table(["DNS name", "Addresses"], names)),
    card("Conditions", conditionTable(conditions)),
    card("Objects", h("p.chips.padded", {}, objects.map((it) => h("span.chip.idle", {}, it.kind, h("b", {}, it.name))))),
  ];
}

/** @param {Workload} workload */
function placeTile({ hosts, ready, desired }) {
  const names = hosts.map((it) => it.member);
  return tile("Runs in", names.length > 2 ? count(names.length, "member") : names.join(", ") || "No member", `${ready} of ${desired} replicas ready`);
}

/** @param {Workload} workload */
function lossTile({ protected: isProtected, hasData, lagSeconds }) {
  const label = "A loss now would cost";
  if (!hasData) return tile(label, "No data", "It has no volumes");
  if (lagSeconds === null) return tile(label, status("warn", "All data"), "No copy exists");
  return tile(label, status(isProtected ? "good" : "warn", `${duration(lagSeconds)} of writes`), "The age of the best copy");
}

/** @param {Workload} workload */
function proofTile({ rehearsal }) {
  const label = "Recovery last proven";
  if (!rehearsal) return tile(label, status("idle", "Never"), "Run kubectl hanse drill --rehearse");
  const detail = `Rehearsed in ${rehearsal.member}, in ${duration(rehearsal.durationSeconds)}`;
  const when = ago(rehearsal.time ?? null);
  return tile(label, rehearsal.result === "Passed" ? status("good", when) : status("warn", ["Failed ", when]), detail);
}

/** @param {Workload} workload */
function statusTab(workload) {
  const survives = tile("Survives the loss of", survival(workload.survives), `Mode ${workload.mode}`);
  const tiles = h("div.tiles", {}, placeTile(workload), lossTile(workload), proofTile(workload), survives);
  return [tiles, answer(resource(pathOf(workload), { revision: workload, everyMs: 5000 }), statusCards)];
}

/** The selected host, or the first hosts. @param {Workload} workload @param {Route} route */
function askedHosts({ hosts }, route) {
  const [all, selected] = [hosts.map((it) => it.member), route.query.get("member")];
  const control = menu(route, "member", all.length > ASKED_HOSTS ? `First ${ASKED_HOSTS} of ${all.length} hosts` : "All hosts", all);
  return { members: selected ? [selected] : all.slice(0, ASKED_HOSTS), control };
}

/**
 * The rows of each host as soon as it answers, and a note for each host that does not.
 * @template Row
 * @param {Workload} workload @param {Route} route @param {"pods" | "events"} kind
 * @param {(rows: (Row & {member: string})[], empty: string) => Child} show
 */
function listingTab(workload, route, kind, show) {
  const { members, control } = askedHosts(workload, route);
  /** @type {(Resource<Listing<Row>> & {member: string})[]} */
  const answers = members.map((member) => ({ member, ...resource(`${pathOf(workload)}/${kind}/${encodeURIComponent(member)}`, { everyMs: 5000 }) }));
  const rows = answers.flatMap(({ member, value, problem }) => (problem || !value ? [] : value.rows.map((row) => ({ ...row, member }))));
  const notes = answers.map(({ member, value, problem }) => {
    if (problem) return problemNote(problem, member);
    return value && value.more > 0 && problemNote({ error: `${value.more} more are not listed` }, member);
  });
  const waiting = answers.filter((it) => !it.value && !it.problem).map((it) => it.member);
  return [
    h("div.toolbar", {}, control, waiting.length > 0 && h("span.muted", { "aria-busy": "true" }, `Waiting for ${waiting.join(", ")}…`)),
    h("section.card", {}, h("div.optional", {}, notes), show(rows, waiting.length > 0 ? "Loading…" : "None found.")),
  ];
}

/** @param {Workload} workload @param {Route} route */
function podsTab(workload, route) {
  return listingTab(workload, route, "pods", (/** @type {(Pod & {member: string})[]} */ pods, empty) => {
    const rows = pods.map((pod) => [
      h("a.name", { href: href(["workloads", workload.namespace, workload.name, "logs"], { member: pod.member, pod: pod.name }), title: "Show its logs" }, pod.name),
      pod.member,
      status(pod.ready === pod.containers || pod.status === "Completed" ? "good" : "warn", pod.status),
      `${pod.ready}/${pod.containers}`,
      pod.restarts,
      pod.node || "–",
      ago(pod.created),
    ]);
    return table(["Pod", "Member", "Status", "Ready", "Restarts", "Node", "Created"], rows, empty);
  });
}

/** @param {Workload} workload @param {Route} route */
function eventsTab(workload, route) {
  return listingTab(workload, route, "events", (/** @type {(HostEvent & {member: string})[]} */ events, empty) => {
    events.sort((a, b) => (Date.parse(b.lastSeen) || 0) - (Date.parse(a.lastSeen) || 0));
    const rows = events.map((it) => [ago(it.lastSeen), it.member, status(it.type === "Normal" ? "idle" : "warn", it.reason), it.object, it.count, it.message]);
    return table(["Last seen", "Member", "Reason", "Object", "Count", "Message"], rows, empty);
  });
}

/** @param {Decision[]} decisions */
function historyTable(decisions) {
  const rows = [...decisions].reverse().map((it) => [ago(it.timeMs), moveChip(it), it.isFailover ? status("warn", it.reason) : it.reason, it.leader]);
  return table(["When", "Replicas", "Reason", "Leader"], rows, "Nothing has been decided yet.");
}

/** @param {Candidates} candidates */
function candidateTable({ members, more }) {
  const rank = (/** @type {Candidates["members"][0]} */ it) => (it.chosen !== null ? 0 : it.excluded === null ? 1 : 2);
  const rows = [...members].sort((a, b) => rank(a) - rank(b)).map((it) => [
    h("span.name", {}, it.member),
    it.owner,
    it.excluded !== null ? status("warn", "Excluded") : it.chosen !== null ? status("good", "Host") : status("idle", "Eligible"),
    it.excluded ?? it.chosen,
  ]);
  return [table(["Member", "Owner", "Verdict", "Reason"], rows), more > 0 && h("p.empty", {}, `And ${count(more, "more member")}.`)];
}

/** @param {Workload} workload */
function schedulingTab(workload) {
  const options = { revision: workload.hosts, everyMs: 30_000 };
  return [
    card("History", answer(resource(`${pathOf(workload)}/history`, options), historyTable)),
    card("Why these members", answer(resource(`${pathOf(workload)}/explain`, options), candidateTable)),
  ];
}

/** @param {Workload} workload @param {Route} route @returns {Child} */
function tabContent(workload, route) {
  switch (route.path[3]) {
    case "pods":
      return podsTab(workload, route);
    case "logs":
      return logsTab(pathOf(workload), askedHosts(workload, route), route);
    case "events":
      return eventsTab(workload, route);
    case "scheduling":
      return schedulingTab(workload);
    default:
      return statusTab(workload);
  }
}

/** @param {Route} route */
export function workloadView(route) {
  const [, namespace, name, tab = ""] = route.path;
  const workload = store.workloads.get(`${namespace}/${name}`);
  if (!workload) return heading("No such workload", [`${namespace}/${name} does not exist in this cluster. `, h("a", { href: href(["workloads"]) }, "All workloads")]);
  const tabs = Object.entries(TABS).map(([id, label]) =>
    h("a", { href: href(["workloads", namespace, name, ...(id ? [id] : [])]), "aria-current": id === tab && "page" }, label),
  );
  const crumbs = h("p.muted", {}, h("a", { href: href(["workloads"]) }, "Workloads"), " / ", h("a", { href: href(["workloads"], { namespace }) }, namespace));
  return [
    h("header.heading", {}, crumbs, h("div.title", {}, h("h1", {}, name), safetyStatus(workload.safety)), workload.problem && h("p", {}, workload.problem)),
    h("nav.tabs", { "aria-label": "Workload" }, tabs),
    tabContent(workload, route),
  ];
}
