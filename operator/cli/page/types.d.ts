// The JSON of the plugin's routes (operator/cli/src/dashboard), and the types that the modules of the page share.

type Safety = "Safe" | "AtRisk" | "Failing";
type Tone = "good" | "warn" | "bad" | "idle";
type Child = Node | string | number | false | null | undefined | Child[];
type Attributes = Record<string, string | number | boolean | null | undefined>;

interface Problem { error: string; hint?: string | null; seconds?: number }

interface Route { path: string[]; query: URLSearchParams }

interface Update { stale: Problem | null; snapshot?: Snapshot }

interface Snapshot {
  namespace: string | null;
  report: { safety: Safety; findings: { safety: Safety; message: string }[]; federation: Federation };
  members: Member[];
  version: number;
  isComplete: boolean;
  /** By NAMESPACE/NAME; null for a deleted workload. */
  workloads: Record<string, Workload | null>;
}

interface Federation {
  quorum: "Healthy" | "Degraded" | "Lost" | null;
  leader: string | null;
  voters: string[];
  silentVoters?: string[];
  term: number | null;
  height: number | null;
  member: string | null;
  owner: string | null;
  silentSince?: string;
  requests?: { action: string; owner: string; supporters: string[]; needed: number }[];
}

interface Member {
  name: string;
  this: boolean;
  owner: string | null;
  lease: "Held" | "Lost" | "Revoked" | null;
  since: string | null;
  role: "Leader" | "Voter" | "Candidate" | "None" | null;
  provider: string | null;
  region: string | null;
  jurisdiction: string | null;
  scheduling: "Enabled" | "Cordoned" | "Drained";
  workloads: number;
  version: string | null;
}

interface Host { member: string; replicas: number; ready: number; state: string }

interface Workload {
  namespace: string;
  name: string;
  mode: string;
  ready: number;
  desired: number;
  survives: string | null;
  safety: Safety;
  problem: string | null;
  hosts: Host[];
  names: string[];
  protected: boolean | null;
  lagSeconds: number | null;
  hasData: boolean;
  rehearsal: { member: string; time?: string; result: string; durationSeconds: number } | null;
}

interface Details {
  objects: { kind: string; name: string }[];
  status: {
    home?: string;
    conditions?: { type: string; status: string; reason: string; message: string; lastTransitionTime: string }[];
    placements?: (Host & { owner: string; surge?: number; message?: string })[];
    standbys?: { member: string; state: string; message?: string }[];
    traffic?: { host: string; addresses?: string[] }[];
    rollout?: Rollout;
    data?: { primary: string; consistency: string; copies?: { member: string; state: string; lagSeconds?: number; message?: string }[] };
  };
}

interface Rollout {
  phase: "Settled" | "RollingOut" | "AwaitingApproval" | "Paused" | "RolledBack";
  revision: number;
  stage: number;
  hosts?: { member: string; revision: number; state: string; gate?: string }[];
}

interface Outage {
  member: string;
  index: number;
  timeMs: number;
  leader: string;
  workloads: number;
  replicas: number;
  cost?: { lostMs: number; readyMs: number; replicas: number };
  backMs?: number;
  data: { workload: string; loss: string }[];
}

interface Attestation { member: string; issuer: string; claims: Record<string, string>; notAfterMs: number }

interface Standards {
  revision: number | null;
  ballots: { revision: number; supporters: string[] }[];
  attestations: Attestation[];
  quotas: { namespace: string; hard: Record<string, string>; used: Record<string, string> }[];
}

interface UsageLine {
  tenant: string;
  namespace: string;
  member: string;
  resource: string;
  metered: number;
  ceiling: number | null;
  cost: number;
  check: string;
}

interface Move { member: string; from: string | null; to: string | null }

interface Decision extends Move { timeMs: number; reason: string; isFailover: boolean; leader: string }

interface Candidates { members: { member: string; owner: string; chosen: string | null; excluded: string | null }[]; more: number }

interface Simulation {
  safety: Safety;
  headline: string;
  lost: string[];
  workloads: { workload: string; moves: Move[]; fails: boolean; unplaced: string | null; survives: string | null }[];
  more: number;
  others: number;
}

interface Listing<Row> { rows: Row[]; more: number }

interface Pod { name: string; ready: number; containers: number; status: string; restarts: number; created: string; node: string }

interface HostEvent { lastSeen: string; type: string; reason: string; object: string; count: number; message: string }

interface LogLine { source: string; time: string; text: string }

interface LogPage { lines: LogLine[]; problems: string[]; cursors: string; hasMore: boolean }

/** The latest answer of a route, and the error of the latest attempt. */
interface Resource<T> { value?: T; problem?: Problem }
