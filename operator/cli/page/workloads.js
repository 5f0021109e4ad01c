// The list of workloads, filtered and in pages.

import { h } from "./dom.js";
import {
  SAFETY_LABELS, changed, choiceLinks, duration, heading, hostChips, matcher, menu, meter, paged, safetyStatus, searchField, status, survival, table,
  workloadLink,
} from "./parts.js";
import { store } from "./store.js";

/** @param {Workload} workload */
function dataStatus({ protected: isProtected, lagSeconds }) {
  if (isProtected === null) return h("span.muted", {}, "–");
  if (lagSeconds === null) return status(isProtected ? "good" : "warn", isProtected ? "Protected" : "No copy");
  return status(isProtected ? "good" : "warn", `Lag ${duration(lagSeconds)}`);
}

/** @param {Workload[]} workloads @param {boolean} isWide */
export function workloadTable(workloads, isWide) {
  const rows = workloads.map((it) => {
    const name = [workloadLink(`${it.namespace}/${it.name}`), isWide && it.problem && h("div.muted.small.clamp", { title: it.problem }, it.problem)];
    const cells = [name, safetyStatus(it.safety), meter(it.ready, it.desired), hostChips(it.hosts)];
    return isWide ? [...cells, survival(it.survives), it.names.join(", ") || h("span.muted", {}, "–"), dataStatus(it)] : cells;
  });
  const columns = ["Workload", "State", "Ready", "Hosts", ...(isWide ? ["Survives loss of", "Names", "Data"] : [])];
  return table(columns, rows, store.sorted.length > 0 ? "No workload matches." : "No workload yet. Create one with `kubectl hanse wrap`.");
}

/** @param {Workload} workload @param {string} state A safety, `Data`, or empty for all. */
function hasState(workload, state) {
  return state === "" || (state === "Data" ? workload.protected !== null : workload.safety === state);
}

/** @param {Snapshot} snapshot @param {Route} route */
export function workloadsView(snapshot, route) {
  const [namespace, member, state] = ["namespace", "member", "state"].map((name) => route.query.get(name) ?? "");
  const matches = matcher(route);
  const found = store.sorted.filter(
    (it) =>
      (namespace === "" || it.namespace === namespace) &&
      (member === "" || it.hosts.some((host) => host.member === member)) &&
      matches([`${it.namespace}/${it.name}`, ...it.names]),
  );
  const choices = Object.entries({ "": "All", ...SAFETY_LABELS, Data: "With data" }).map(([value, label]) => ({
    text: [label, h("span.count", {}, found.filter((it) => hasState(it, value)).length.toLocaleString("en"))],
    target: changed(route, { state: value, page: null }),
    isCurrent: value === state,
  }));
  const { items, pager } = paged(route, found.filter((it) => hasState(it, state)));
  const namespaces = [...new Set(store.sorted.map((it) => it.namespace))].sort();
  const scope = snapshot.namespace === null ? "all namespaces" : `namespace ${snapshot.namespace}`;
  return [
    heading("Workloads", `Of owner ${snapshot.report.federation.owner ?? "–"}, in ${scope}. The least safe come first.`),
    h(
      "div.toolbar",
      {},
      searchField(route, "Search by name or DNS name"),
      menu(route, "namespace", "All namespaces", namespaces),
      menu(route, "member", "All hosts", snapshot.members.map((it) => it.name)),
      choiceLinks("State", choices),
    ),
    h("section.card", {}, workloadTable(items, true), pager),
  ];
}
