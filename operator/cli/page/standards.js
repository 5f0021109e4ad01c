// The federation's rules and attestations, and this owner's quotas and usage.

import { h } from "./dom.js";
import { answer, card, heading, status, table } from "./parts.js";
import { resource } from "./store.js";

const DAY_MS = 86_400_000;
/** As for the condition `Attested`. */
const WARN_BEFORE_MS = 30 * DAY_MS;
const REFRESH_MS = 10_000;

/** @param {Attestation} attestation */
function validity({ claims, notAfterMs }) {
  const left = notAfterMs - Date.now();
  if (Object.keys(claims).length === 0) return status("idle", "Revoked");
  if (left <= 0) return status("bad", "Expired");
  return status(left < WARN_BEFORE_MS ? "warn" : "good", `Until ${new Date(notAfterMs).toLocaleDateString()}`);
}

/** @param {Standards} standards */
function attestationTable({ revision, ballots, attestations }) {
  const rules = revision === null ? "No rules are in force." : `Revision ${revision} of the rules is in force.`;
  const votes = ballots.map((ballot) => ` Revision ${ballot.revision} is supported by ${ballot.supporters.join(", ")}.`);
  const rows = attestations.map((row) => {
    const claims = Object.entries(row.claims).map(([claim, value]) => `${claim}=${value}`);
    return [h("span.name", {}, row.member), row.issuer, claims.join(", ") || "–", validity(row)];
  });
  return [h("p.muted", {}, rules, votes), table(["Member", "Issuer", "Claims", "Validity"], rows, "No member has an attestation.")];
}

/** @param {Standards} standards */
function quotaTable({ quotas }) {
  const rows = quotas.flatMap(({ namespace, hard, used }) => Object.entries(hard).map(([key, limit]) => [h("span.name", {}, namespace), key, used[key], limit]));
  return table(["Namespace", "Resource", "Used", "Limit"], rows, "No namespace has a FederatedQuota.");
}

/** @param {UsageLine[]} lines */
function usageTable(lines) {
  const rows = lines.map((line) => [
    h("span.name", {}, `${line.tenant}/${line.namespace}`),
    line.member,
    line.resource,
    `${line.metered.toFixed(2)} h`,
    line.ceiling === null ? "–" : `${line.ceiling.toFixed(2)} h`,
    line.cost.toFixed(2),
    line.check === "above ceiling" ? status("bad", "Above ceiling") : line.check === "ok" ? status("good", "Within ceiling") : "–",
  ]);
  return table(["Team", "Member", "Resource", "Metered", "Ceiling", "Cost", "Check"], rows, "No usage is reported for this month.");
}

export function standardsView() {
  const [standards, own, hosted] = ["standards", "usage/own", "usage/hosted"].map((path) => resource(path, { everyMs: REFRESH_MS }));
  return [
    heading("Standards and usage", "Attested facts about members, the quotas of your namespaces, and this month's usage."),
    card("Attestations", answer(standards, attestationTable)),
    card("Quotas", answer(standards, quotaTable)),
    card("Your usage in other owners' members", answer(own, usageTable)),
    card("Your guests' usage", answer(hosted, usageTable)),
  ];
}
