// Simulates the loss of providers, owners, regions and members.

import { h } from "./dom.js";
import { SAFETY_LABELS, answer, card, changed, count, heading, moveChip, paged, status, survival, table, verdict, workloadLink } from "./parts.js";
import { resource, store } from "./store.js";

/** @type {{parameter: string, domain: string, field: "provider" | "owner" | "region" | "name"}[]} */
const DOMAINS = [
  { parameter: "provider", domain: "Provider", field: "provider" },
  { parameter: "owner", domain: "Owner", field: "owner" },
  { parameter: "region", domain: "Region", field: "region" },
  { parameter: "member", domain: "Cluster", field: "name" },
];

/** @param {Route} route @param {string} parameter */
const chosen = (route, parameter) => (route.query.get(parameter) ?? "").split(",").filter(Boolean);

/** @param {Member[]} members @param {Route} route */
function picker(members, route) {
  const rows = DOMAINS.map(({ parameter, field }) => {
    const selected = chosen(route, parameter);
    const names = [...new Set([...members.flatMap((it) => (it.lease === "Revoked" ? [] : (it[field] ?? []))), ...selected])].sort();
    const toggles = names.map((name) => {
      const isLost = selected.includes(name);
      const next = isLost ? selected.filter((it) => it !== name) : [...selected, name];
      const target = changed(route, { [parameter]: next.join(","), page: null });
      return h("button.toggle", { type: "button", "data-href": target, "aria-pressed": String(isLost) }, name);
    });
    return toggles.length > 0 && h("div.domain", { role: "group", "aria-label": parameter }, h("span.label", {}, parameter), h("div.chips", {}, toggles));
  });
  return h("section.card.picker", {}, rows);
}

/** @param {Simulation["workloads"][0]} effect */
function outcome({ workload, fails, unplaced, moves }) {
  if (fails || unplaced) return status("bad", fails ? "Fails" : "Fails already");
  const losesData = moves.length > 0 && store.workloads.get(workload)?.protected === false;
  return losesData ? status("warn", "Has no current copy of its data") : status("good", "Runs");
}

/** @param {Simulation} simulation @param {Route} route */
function result({ safety, headline, lost, workloads, more, others }, route) {
  const { items, pager } = paged(route, [...workloads].sort((a, b) => Number(b.fails) - Number(a.fails)));
  const rows = items.map((it) => [
    [workloadLink(it.workload), it.unplaced && h("div.muted.small", {}, it.unplaced)],
    outcome(it),
    it.moves.length > 0 ? h("span.chips", {}, it.moves.map(moveChip)) : h("span.muted", {}, "None moves"),
    survival(it.survives),
  ]);
  const notes = [
    lost.length > 0 && `Lost: ${lost.join(", ")}.`,
    more > 0 && `${count(more, "more workload")} would change.`,
    others > 0 && `${count(others, "workload")} of other owners would move as well.`,
  ];
  return [
    verdict(safety, h("h2", { role: "status" }, `${safety === "Failing" ? "Fails" : SAFETY_LABELS[safety]}: ${headline}`), notes.filter(Boolean).join(" ")),
    rows.length > 0 && card("Affected workloads", [table(["Workload", "Outcome", "Replicas", "Then survives loss of"], rows), pager]),
  ];
}

/** @param {Snapshot} snapshot @param {Route} route */
export function whatIfView({ members }, route) {
  const body = DOMAINS.flatMap(({ parameter, domain }) => chosen(route, parameter).map((name) => ({ domain, name })));
  const options = { body, revision: members.map((it) => [it.lease, it.scheduling]), everyMs: 30_000 };
  return [
    heading("What if…", "Select failure domains to lose at the same time. The leader runs its scheduler on a copy of the ledger, and nothing changes."),
    picker(members, route),
    body.length > 0 && answer(resource("simulate", options), (simulation) => result(simulation, route)),
  ];
}
