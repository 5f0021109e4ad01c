# Objects and their health. A condition is [type, status, reason, message]. Each object has generation 2, and `observed` defaults to 2.
FederatedWorkload:
  - {health: &waiting "Progressing: waiting for the Hanse operator to observe this generation"}
  - conditions: [&ready [Ready, "True", AllReplicasReady, 3 of 3]]
    health: "Healthy: 3 of 3"
  - {observed: 1, conditions: [*ready], health: *waiting}
  - conditions: [*ready, [Survivable, "False", NoRoom, no room], [Protected, "False", NoCopy, no copy], [Compliant, "True", WithinRules, ok]]
    health: "Healthy: 3 of 3; not Protected: no copy; not Survivable: no room"
  - conditions: [&starting [Ready, "False", ReplicasNotReady, 1 of 3], [Stalled, "False", NotStalled, ""]]
    health: "Progressing: 1 of 3"
  - conditions: [*starting, [Placed, "False", NotAllPlaced, 2 fit nowhere]]
    health: "Degraded: 2 fit nowhere"
  - conditions: [*starting, &stalled [Stalled, "True", PlacementRefused, riga refuses]]
    health: "Degraded: riga refuses"
  - {observed: 1, conditions: [*starting, *stalled], health: *waiting}
  - conditions: [[Ready, "False", NotPlaced, riga is full], [Stalled, "True", NoEligibleMember, ""]]
    health: "Degraded: riga is full"
  - conditions: [*starting, [Stalled, "True", PlacementFailed, ""]]
    health: "Degraded: PlacementFailed"
  - conditions: [[Ready, Unknown, QuorumLost, no quorum], [Stalled, Unknown, QuorumLost, no quorum]]
    health: "Progressing: no quorum"
  - conditions: [[Ready, Unknown, Revoked, revoked]]
    health: "Degraded: revoked"
  - conditions: [[Ready, "False", Deleting, being deleted], [Placed, "False", Deleting, being deleted]]
    health: "Progressing: being deleted"
  - {suspend: true, conditions: [[Ready, "True", Suspended, nothing runs]], health: "Suspended: nothing runs"}
  - {suspend: true, observed: 1, conditions: [*ready], health: *waiting}
  - {suspend: true, conditions: [*starting, *stalled], health: "Degraded: riga refuses"}
  - observed: 1
    conditions: [*ready, [Synced, "False", WaitingForHome, not applied yet]]
    health: "Progressing: not applied yet"
  - observed: 1
    since: "2026-01-01T00:00:00Z"
    conditions: [*ready, [Synced, "False", WaitingForHome, not applied yet]]
    health: "Degraded: not applied yet"
  - conditions: [*starting, *stalled, [Synced, "False", Superseded, a newer version runs]]
    health: "Degraded: riga refuses"
  - observed: 1
    conditions: [[Ready, "True", AllReplicasReady, 3 of 3], [Synced, "False", Superseded, a newer version runs]]
    health: "Healthy: 3 of 3"
  - suspend: true
    conditions: [[Synced, "False", DeletedElsewhere, deleted in riga]]
    health: "Progressing: deleted in riga"
  - conditions: [[Ready, "False", RollingOut, riga soaks], [Stalled, "False", NotStalled, ""]]
    health: "Progressing: riga soaks"
  - conditions: [&approval [Ready, "False", AwaitingApproval, stage 2 waits], [Stalled, "False", NotStalled, ""]]
    health: "Suspended: stage 2 waits"
  - {conditions: [*approval, *stalled], health: "Degraded: riga refuses"}
  - conditions: [[Ready, "False", Paused, its owner asked], [Stalled, "False", NotStalled, ""]]
    health: "Suspended: its owner asked"
  - conditions: [[Ready, "False", Paused, 3 restarts], [Stalled, "True", Paused, 3 restarts]]
    health: "Suspended: 3 restarts"
  - conditions: [[Ready, "False", RolledBack, 3 restarts], [Stalled, "True", RolledBack, 3 restarts]]
    health: "Degraded: 3 restarts"
HostingPolicy:
  - {health: *waiting}
  - {conditions: [[Limited, "False", LimitsOpen, open], &published [Published, "True", InLedger, used]], health: "Healthy: used"}
  - {observed: 1, conditions: [*published], health: *waiting}
  - {conditions: [[Published, Unknown, Replicating, not yet]], health: "Progressing: not yet"}
  - {conditions: [[Published, "False", Rejected, too many]], health: "Degraded: too many"}
Member:
  - {health: *waiting}
  - {conditions: [&held [Ready, "True", LeaseHeld, heard], [Synced, "True", InLedger, same]], health: "Healthy: heard"}
  - {observed: 1, conditions: [*held], health: *waiting}
  - {conditions: [[Ready, "False", Silent, overdue]], health: "Progressing: overdue"}
  - {conditions: [[Ready, "False", ControlPlaneDown, no API server]], health: "Degraded: no API server"}
  - {conditions: [*held, [Synced, "False", Replicating, not yet]], health: "Progressing: not yet"}
  - {conditions: [*held, [Synced, "False", Rejected, not yours]], health: "Degraded: not yours"}
Federation:
  - {health: *waiting}
  - {conditions: [&attached [Ready, "True", Ready, attached], [Verified, Unknown, NoCheckpoint, none]], health: "Healthy: attached"}
  - {observed: 1, conditions: [*attached], health: *waiting}
  - {conditions: [[Ready, "False", QuorumLost, no quorum]], health: "Degraded: no quorum"}
  - {conditions: [*attached, [Verified, "False", Contradicted, differs]], health: "Degraded: differs"}
