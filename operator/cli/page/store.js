// The state of the page: the federation as of the last update, and the answers that the current view needs.

import { problemOf, question, request } from "./client.js";

const UPDATE_EVERY_MS = 1000;
/** The first update carries all workloads. */
const UPDATE_TIMEOUT_MS = 8000;
const RETRY_AFTER_MS = 5000;
const SEVERITY = { Failing: 0, AtRisk: 1, Safe: 2 };

export const store = {
  /** @type {Snapshot | undefined} */
  snapshot: undefined,
  /** By NAMESPACE/NAME. @type {Map<string, Workload>} */
  workloads: new Map(),
  /** All workloads, the least safe first. @type {Workload[]} */
  sorted: [],
  /** The cause of an outdated page. @type {Problem | null} */
  stale: null,
};

/** @type {() => void} */
let draw = () => {};
let isDrawScheduled = false;

/** Draws the page once more, after the current task. */
export function redraw() {
  if (isDrawScheduled) return;
  isDrawScheduled = true;
  setTimeout(() => {
    isDrawScheduled = false;
    drawNow();
  });
}

/** Draws the page, and forgets the answers that it no longer shows. */
export function drawNow() {
  for (const entry of resources.values()) entry.isShown = false;
  draw();
  for (const [key, entry] of resources) {
    if (!entry.isShown) resources.delete(key);
  }
}

/** Polls the plugin for ever. @param {() => void} drawPage */
export async function follow(drawPage) {
  draw = drawPage;
  let answeredAt = Date.now();
  for (;;) {
    try {
      apply(await request(`update?since=${store.snapshot?.version ?? 0}`, UPDATE_TIMEOUT_MS));
      answeredAt = Date.now();
    } catch (error) {
      store.stale = { ...problemOf(error), seconds: (Date.now() - answeredAt) / 1000 };
    }
    redraw();
    await new Promise((resolve) => setTimeout(resolve, store.snapshot || store.stale ? UPDATE_EVERY_MS : 200));
  }
}

/** @param {Update} update */
function apply({ stale, snapshot }) {
  store.stale = stale;
  if (!snapshot) return;
  const silentSince = snapshot.report.federation.silentSince;
  if (silentSince && !stale) {
    store.stale = { error: "the operator of this cluster does not report", seconds: (Date.now() - Date.parse(silentSince)) / 1000 };
  }
  store.snapshot = snapshot;
  if (snapshot.isComplete) store.workloads.clear();
  const changes = Object.entries(snapshot.workloads);
  for (const [key, workload] of changes) {
    if (workload) store.workloads.set(key, workload);
    else store.workloads.delete(key);
  }
  if (changes.length > 0 || snapshot.isComplete) store.sorted = [...store.workloads.values()].sort(bySeverity);
}

/** @param {string} a @param {string} b */
const compare = (a, b) => (a < b ? -1 : Number(a > b));

/** @param {Workload} a @param {Workload} b */
function bySeverity(a, b) {
  return SEVERITY[a.safety] - SEVERITY[b.safety] || compare(a.namespace, b.namespace) || compare(a.name, b.name);
}

/** @type {Map<string, Resource<any> & {revision: string, askedAt: number, isLoading: boolean, isShown: boolean}>} */
const resources = new Map();

/**
 * The latest answer of a route. It is asked again when `revision` changes, and every `everyMs` while the tab is visible.
 * @param {string} path
 * @param {{body?: unknown, revision?: unknown, everyMs?: number}} options
 * @returns {Resource<any>}
 */
export function resource(path, { body, revision: cause, everyMs = Infinity }) {
  const [key, revision] = [JSON.stringify([path, body]), JSON.stringify([cause])];
  const entry = resources.get(key) ?? { revision: "", askedAt: 0, isLoading: false, isShown: true };
  resources.set(key, entry);
  entry.isShown = true;
  const isOld = !document.hidden && Date.now() - entry.askedAt > (entry.problem ? RETRY_AFTER_MS : everyMs);
  if (!entry.isLoading && (entry.revision !== revision || isOld)) {
    Object.assign(entry, { revision, isLoading: true });
    question(path, body, () => resources.get(key) === entry)
      .then(
        (value) => Object.assign(entry, { value, problem: undefined }),
        (error) => Object.assign(entry, { problem: problemOf(error) }),
      )
      .finally(() => {
        Object.assign(entry, { askedAt: Date.now(), isLoading: false });
        redraw();
      });
  }
  return entry;
}
