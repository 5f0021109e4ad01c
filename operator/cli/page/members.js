// The members: grouped by owner or provider, and as a table.

import { h } from "./dom.js";
import { ago, card, changed, choiceLinks, count, heading, href, matcher, paged, searchField, status, symbol, table } from "./parts.js";

/** The members that a group shows, the unhealthy ones first. */
const SHOWN_IN_GROUP = 12;
const SHOWN_GROUPS = 24;

/** @param {Member} member @param {Federation} federation @returns {{tone: Tone, label: string}} */
function health(member, federation) {
  if (member.lease === "Lost") return { tone: "bad", label: "Lost" };
  if (member.lease === "Revoked") return { tone: "idle", label: "Revoked" };
  if (member.lease === null || federation.quorum === "Lost") return { tone: "idle", label: "Unknown" };
  if (federation.silentVoters?.includes(member.name)) return { tone: "warn", label: "Not voting" };
  return member.scheduling === "Enabled" ? { tone: "good", label: "Up" } : { tone: "warn", label: member.scheduling };
}

/** @param {Member} member @param {Federation} federation */
function role(member, federation) {
  if (member.name === federation.leader) return "Leader";
  if (federation.voters.includes(member.name)) return "Voter";
  return member.role === "Candidate" ? "Candidate" : null;
}

/** @param {Member} member @param {Federation} federation @param {"owner" | "provider"} grouping */
function memberRow(member, federation, grouping) {
  const { tone, label } = health(member, federation);
  const place = [grouping === "owner" ? member.provider : member.owner, member.region].filter(Boolean).join(" · ");
  const tag = role(member, federation);
  return h(
    `li.${tone}`,
    {},
    symbol(tone),
    h("a.name", { href: href(["members"], { q: member.name }) }, member.name),
    tag && h(tag === "Leader" ? "span.tag.strong" : "span.tag", {}, tag),
    h("span.muted.end", {}, tone === "good" ? place : label),
  );
}

/** @param {Snapshot} snapshot @param {Route} route */
export function memberGroups({ members, report: { federation } }, route) {
  const grouping = route.query.get("by") === "provider" ? "provider" : "owner";
  const isWell = (/** @type {Member} */ member) => Number(health(member, federation).tone === "good");
  const current = members.filter((it) => it.lease !== "Revoked").sort((a, b) => isWell(a) - isWell(b) || (a[grouping] ?? "").localeCompare(b[grouping] ?? ""));
  const groups = [...Map.groupBy(current, (member) => member[grouping])];
  const boxes = groups.slice(0, SHOWN_GROUPS).map(([name, group]) => {
    const whatIf = name && href(["what-if"], { [grouping]: name });
    return h(
      "div.group",
      {},
      h("header", {}, h("h3", {}, name ?? `No ${grouping}`), whatIf && h("a", { href: whatIf, "aria-label": `What if ${name} fails?` }, "What if it fails?")),
      h("ul", {}, group.slice(0, SHOWN_IN_GROUP).map((member) => memberRow(member, federation, grouping))),
      group.length > SHOWN_IN_GROUP && h("a.more", { href: href(["members"], { q: name }) }, `All ${count(group.length, "member")}`),
    );
  });
  const choices = ["owner", "provider"].map((by) => ({ text: `By ${by}`, target: changed(route, { by }), isCurrent: by === grouping }));
  const more = groups.length > SHOWN_GROUPS && h("a.more", { href: href(["members"]) }, `All ${count(groups.length, grouping)}`);
  return card("Members", [h("div.groups", {}, boxes), more], choiceLinks("Grouping", choices));
}

/** @param {Snapshot} snapshot @param {Route} route */
export function membersView({ members, report: { federation } }, route) {
  const matches = matcher(route);
  const found = members.filter((it) => matches([it.name, it.owner, it.provider, it.region, it.jurisdiction, health(it, federation).label]));
  found.sort((a, b) => Number(b.lease === "Lost") - Number(a.lease === "Lost"));
  const { items, pager } = paged(route, found);
  const rows = items.map((member) => {
    const { tone, label } = health(member, federation);
    return [
      [h("span.name", {}, member.name), member.this && h("span.tag", {}, "This cluster")],
      status(tone, label),
      ago(member.since),
      role(member, federation) ?? "–",
      member.owner ?? "–",
      member.provider ?? "–",
      [member.region, member.jurisdiction].filter(Boolean).join(", ") || "–",
      h("a", { href: href(["workloads"], { member: member.name }), title: "Placements of all owners. The link lists yours." }, member.workloads),
      member.version ?? "–",
      h("a", { href: href(["what-if"], { member: member.name }), "aria-label": `What if ${member.name} fails?` }, "What if it fails?"),
    ];
  });
  const columns = ["Member", "State", "Since", "Role", "Owner", "Provider", "Region", "Placements", "Version", "Simulate"];
  const ledger = `Term ${federation.term ?? "–"}, ledger entry ${federation.height?.toLocaleString("en") ?? "–"}`;
  return [
    heading("Members", `${count(members.length, "member")}, ${count(federation.voters.length, "voter")}. ${ledger}.`),
    h("div.toolbar", {}, searchField(route, "Search by name, owner, provider or region"), pager),
    h("section.card", {}, table(columns, rows, "No member matches.")),
  ];
}
