// The timeline of each lost member.

import { h } from "./dom.js";
import { ago, answer, count, duration, heading, status, workloadLink } from "./parts.js";
import { resource } from "./store.js";

/** The leader records a failover's cost when the replacements are ready, which is soon after the loss or never. */
const SETTLES_WITHIN_MS = 120_000;

/** @param {Snapshot} snapshot @returns {Resource<Outage[]>} */
export function outages({ members, report }) {
  const revision = [report.federation.leader, members.map((it) => [it.lease, it.since])];
  const isSettling = members.some((it) => it.lease === "Lost" && Date.now() - Date.parse(it.since ?? "") < SETTLES_WITHIN_MS);
  return resource("outages", { revision, everyMs: isSettling ? 2000 : 60_000 });
}

/** @param {Outage[]} all */
export function newestFirst(all) {
  return [...all].sort((a, b) => b.index - a.index);
}

/** @param {number} milliseconds */
const seconds = (milliseconds) => `${(milliseconds / 1000).toFixed(1)} s`;

/** Bars on one scale, which begins at the member's last heartbeat. @param {NonNullable<Outage["cost"]>} cost */
function bars({ lostMs, readyMs, replicas }) {
  const steps = [
    { tone: "good", label: `${count(replicas, "replica")} ready elsewhere`, ms: readyMs },
    { tone: "bad", label: "Lease ended", ms: lostMs },
  ].sort((a, b) => a.ms - b.ms);
  const rows = steps.map(({ tone, label, ms }) =>
    h("li", {}, h("span", {}, label), h(`span.bar.${tone}`, { "--fill": ms / Math.max(1, lostMs, readyMs) }), h("b", {}, seconds(ms))),
  );
  return [h("ol.steps", {}, rows), h("p.muted.small", {}, "Measured from the member's last heartbeat.")];
}

/** @param {Outage} outage */
export function timeline({ member, timeMs, leader, workloads, replicas, cost, backMs, data }) {
  const state = backMs === undefined ? status("bad", "Not back") : status("good", `Back after ${duration(Math.ceil((backMs - timeMs) / 1000))}`);
  const ran = workloads > 0 ? `It ran ${count(replicas, "replica")} of ${count(workloads, "workload")}.` : "It ran no workload.";
  const unknown = workloads > 0 && h("p.muted.small", {}, "No recovery time is recorded. Only the leader measures it, and only once all replacements are ready.");
  return h(
    "article.outage",
    {},
    h("header", {}, h("h3", {}, `${member} was lost`), h("span.muted", {}, ago(timeMs)), h("span.end", {}, state)),
    h("p.muted", {}, `${ran} Decided by ${leader} at ${new Date(timeMs).toLocaleString()}.`),
    cost ? bars(cost) : unknown,
    data.map(({ workload, loss }) => h("p", {}, workloadLink(workload), `: ${loss}`)),
  );
}

/** @param {Snapshot} snapshot */
export function failoversView(snapshot) {
  const list = answer(outages(snapshot), (all) => (all.length > 0 ? newestFirst(all).map(timeline) : h("p.empty", {}, "No member has been lost yet.")));
  return [heading("Failovers", "The last 64 losses of a member, from the ledger."), h("section.card", {}, list)];
}
