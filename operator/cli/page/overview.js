// The first screen: whether everything is safe, and why not.

import { h } from "./dom.js";
import { newestFirst, outages, timeline } from "./failovers.js";
import { memberGroups } from "./members.js";
import { SAFETY_LABELS, answer, card, count, duration, href, safetyStatus, status, tile, verdict, workloadLink } from "./parts.js";
import { store } from "./store.js";
import { workloadTable } from "./workloads.js";

const SHOWN_FINDINGS = 6;
const SHOWN_WORKLOADS = 5;

/** The verdict of `kubectl hanse status`. @param {Snapshot} snapshot @returns {Safety} */
export function overallSafety({ report }) {
  const all = [report.safety, store.sorted[0]?.safety];
  if (all.includes("Failing")) return "Failing";
  return all.includes("AtRisk") ? "AtRisk" : "Safe";
}

/** @param {Safety} safety */
const withSafety = (safety) => store.sorted.filter((it) => it.safety === safety).length;

/** @param {Snapshot} snapshot */
function headline(snapshot) {
  const safety = overallSafety(snapshot);
  if (store.stale) {
    return h("section.verdict.idle", {}, h("div", {}, h("h1", {}, "Unknown"), h("p", {}, `The last known state was “${SAFETY_LABELS[safety]}”.`)));
  }
  const [failing, lost] = [withSafety("Failing"), snapshot.members.filter((it) => it.lease === "Lost").length];
  const unprotected = store.sorted.filter((it) => it.protected === false).length;
  const facts = [
    snapshot.namespace !== null && `In namespace ${snapshot.namespace}:`,
    snapshot.report.federation.quorum === "Lost" && "The quorum is lost, so nothing can fail over.",
    failing > 0 && `${count(failing, "workload")} ${failing === 1 ? "is" : "are"} not healthy.`,
    lost > 0 && `${count(lost, "member")} ${lost === 1 ? "is" : "are"} lost.`,
    safety === "AtRisk" && "All workloads run, but one more loss could stop some.",
    safety === "Safe" && (store.sorted.length > 0 ? "All workloads run, and survive the loss of any one member." : "The quorum survives the loss of any one member."),
    unprotected > 0 && `A failover would lose data or objects of ${count(unprotected, "workload")}.`,
  ];
  return verdict(safety, h("h1", {}, SAFETY_LABELS[safety]), facts.filter(Boolean).join(" ") || "The reasons are below.");
}

/** @param {Federation} federation */
function quorumTile({ quorum, voters, silentVoters = [], leader }) {
  if (quorum === null || quorum === "Lost") return tile("Quorum", status("bad", quorum ?? "Unknown"), `No majority of ${count(voters.length, "voter")}`, href(["members"]));
  const voting = voters.length - silentVoters.length;
  const spare = voting - (Math.floor(voters.length / 2) + 1);
  const detail = `${leader ?? "Nobody"} leads; ${spare > 0 ? `can lose ${spare} more` : "can lose no more"}`;
  return tile("Quorum", status(quorum === "Healthy" && spare > 0 ? "good" : "warn", `${voting} of ${count(voters.length, "voter")}`), detail, href(["members"]));
}

/** @param {Member[]} all */
function membersTile(all) {
  const members = all.filter((it) => it.lease !== "Revoked");
  const up = members.filter((it) => it.lease === "Held").length;
  const distinct = (/** @type {"owner" | "provider"} */ field) => count(new Set(members.flatMap((it) => it[field] ?? [])).size, field);
  return tile("Members", status(up === members.length ? "good" : "warn", `${up} of ${members.length} up`), `${distinct("owner")}, ${distinct("provider")}`, href(["members"]));
}

function workloadsTile() {
  const [failing, atRisk, all] = [withSafety("Failing"), withSafety("AtRisk"), store.sorted.length];
  const tone = failing > 0 ? "bad" : atRisk > 0 ? "warn" : "good";
  const value = status(all > 0 ? tone : "idle", `${(all - failing).toLocaleString("en")} of ${all.toLocaleString("en")} healthy`);
  return tile("Workloads", value, `${failing.toLocaleString("en")} failing, ${atRisk.toLocaleString("en")} at risk`, href(["workloads"]));
}

function dataTile() {
  const withData = store.sorted.filter((it) => it.protected !== null);
  if (withData.length === 0) return tile("Data", status("idle", "None"), "No workload has volumes");
  const safe = withData.filter((it) => it.protected).length;
  const lag = withData.reduce((worst, it) => Math.max(worst, it.lagSeconds ?? -1), -1);
  const value = status(safe === withData.length ? "good" : "warn", `${safe} of ${withData.length} protected`);
  return tile("Data", value, lag < 0 ? "No copy exists" : `Largest lag ${duration(lag)}`, href(["workloads"], { state: "Data" }));
}

/** One finding for all workloads with the same problem. @param {Workload[]} workloads */
function commonFinding([first, ...others]) {
  const rest = others.length > 0 && [" and ", h("a", { href: href(["workloads"], { state: first.safety }) }, count(others.length, "more workload"))];
  return { safety: first.safety, text: [workloadLink(`${first.namespace}/${first.name}`), rest, first.safety === "Failing" ? ": " : " ", first.problem] };
}

/** @param {Snapshot} snapshot */
function attention({ report }) {
  const unsafe = [...Map.groupBy(store.sorted.filter((it) => it.safety !== "Safe"), (it) => it.problem).values()];
  /** @type {{safety: Safety, text: Child}[]} */
  const findings = [
    ...report.findings.map(({ safety, message }) => ({ safety, text: message })),
    ...unsafe.slice(0, SHOWN_FINDINGS).map(commonFinding),
  ].sort((a, b) => Number(b.safety === "Failing") - Number(a.safety === "Failing"));
  const items = findings.slice(0, SHOWN_FINDINGS).map(({ safety, text }) => h("li", {}, safetyStatus(safety), h("span", {}, text)));
  const requests = (report.federation.requests ?? []).slice(0, SHOWN_FINDINGS).map(({ action, owner, supporters, needed }) =>
    h("li", {}, status("idle", "Vote"), h("span", {}, `The request to ${action} ${owner} has ${supporters.length} of ${needed} votes.`)),
  );
  const all = report.findings.length + unsafe.length;
  const more = all > SHOWN_FINDINGS && h("a", { href: href([unsafe.length > 0 ? "workloads" : "members"]) }, `${(all - SHOWN_FINDINGS).toLocaleString("en")} more`);
  return items.length + requests.length > 0 && card("Needs attention", h("ul.findings", {}, items, requests), more);
}

/** @param {Snapshot} snapshot @param {Route} route */
export function overviewView(snapshot, route) {
  const last = answer(outages(snapshot), (all) => (all.length > 0 ? timeline(newestFirst(all)[0]) : h("p.empty", {}, "No member has been lost yet.")));
  const workloads = workloadTable(store.sorted.slice(0, SHOWN_WORKLOADS), false);
  return [
    headline(snapshot),
    h("div.tiles", {}, quorumTile(snapshot.report.federation), membersTile(snapshot.members), workloadsTile(), dataTile()),
    h("div.optional", {}, attention(snapshot)),
    h(
      "div.columns",
      {},
      card("Workloads", workloads, h("a", { href: href(["workloads"]) }, "All workloads")),
      card("Last failover", last, h("a", { href: href(["failovers"]) }, "All failovers")),
    ),
    memberGroups(snapshot, route),
  ];
}
