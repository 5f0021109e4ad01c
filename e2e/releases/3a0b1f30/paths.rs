// The public paths of 3a0b1f30.
use hanse_core as _;
use hanse_core::active::{Candidate as _, Record as _, Role as _, Step as _, renew_every as _, valid_for as _};
use hanse_core::attestation::{Attested as _, LABEL_PREFIX as _, MAX_ENVELOPE_BYTES as _, Rules as _, TrustedIssuer as _,
    private_key_of as _};
use hanse_core::audit_report::{AuditReport as _, REPORT_NONCE as _};
use hanse_core::backup::{Backup as _, BackupError as _, Head as _, UnsignedError as _};
use hanse_core::capacity::{Capacities as _, Capacity as _, Covered as _, EGRESS as _, HostNamespace as _, ImageNumber as _, MAX_BYTES as _,
    MAX_IMAGES as _, MAX_QUOTAS as _, MAX_RESOURCES as _, MAX_SHAPES as _, MAX_WAITING as _, Measure as _, Node as _, PodDemand as _,
    Resources as _, Room as _, Shape as _, image_number as _, thousandths as _};
use hanse_core::cause::{Cause as _, Wait as _};
use hanse_core::cause::older::{QUOTA_EXCEEDED as _, cause_in as _};
use hanse_core::certificate::{Attestation as _, Certificate as _, Handover as _, MAX_HANDOVERS as _, MAX_SIGNATURES as _, MAX_VOTERS as _,
    Roster as _, Voters as _, is_majority as _, signers as _};
use hanse_core::chain::{GENESIS as _, Link as _, extend as _};
use hanse_core::checkpoint::{Ancestry as _, Assignments as _, Checkpoint as _, CheckpointError as _, Path as _, Proof as _,
    SignedCheckpoint as _, Told as _, Tree as _, told as _};
use hanse_core::checkup::{Checkup as _, Probe as _};
use hanse_core::command::{Attributes as _, Basis as _, CircleRef as _, Command as _, Failure as _, KeyShare as _, Lane as _,
    MAX_COMMAND_BYTES as _, Newcomer as _, NextKey as _, OutageCost as _, PlacementChange as _, Scheduling as _, SignedCommand as _,
    Surge as _, VerifyError as _, admission_message as _, tick_message as _};
use hanse_core::data::{ASSIGNED_USER_VARIABLE as _, CLONED_ANNOTATION as _, Consents as _, CopyReport as _, CustomKind as _,
    DATABASE_LABEL as _, DATA_LABEL as _, DATA_NODE_LABEL as _, DataDecision as _, DatabaseSetup as _, DeviceZones as _, Driver as _,
    KeptFor as _, Lineage as _, LocalName as _, LogPosition as _, LogSample as _, MAX_OLDER_COPIES as _, OlderCopy as _, Orders as _,
    Probe as _, Quorum as _, QuorumOrders as _, Rewind as _, Role as _, SNAPSHOT_LABEL as _, Sample as _, SavedDatabase as _, Site as _,
    Snapshot as _, TEMPLATE_CLAIM_ANNOTATION as _, admitted_database as _, has_other_store as _, is_added_by_driver as _, is_mover as _,
    keep_claim_size as _, leave_users_to_cluster as _, lost_writes as _, plain_patch as _, separates_pods as _, share_selinux_level as _,
    waits_for_a_node as _, with_mover_beside as _, with_running_database_fence as _, with_running_guard as _};
use hanse_core::description::{Attributes as _, DescriptionError as _, Gateway as _, MAX_LABELS as _, Scheduling as _, check_address as _,
    is_jurisdiction as _};
use hanse_core::domain::{FailureDomain as _};
use hanse_core::election::{ACKNOWLEDGES_FOR as _, HEARTBEAT as _, LEADER_LEASE as _, LONGEST_ROUND_TRIP as _, MAX_TERM_STEP as _,
    MOST_PATIENCE as _, Renewals as _, Silence as _, TURN as _, TermCeiling as _, place as _};
use hanse_core::evidence::{Evidence as _, Holder as _, Part as _};
use hanse_core::exported::{claim_stems as _, is_claim_of as _, kept as _, leave_out as _, maker as _, remove_empty as _};
use hanse_core::expression::{Expression as _, MAX_EXPRESSION as _, MEMBER as _, MEMBER_FIELDS as _, OBJECT as _, Subject as _};
use hanse_core::failsafe::{Letter as _, PROMISE as _, Promises as _};
use hanse_core::fence::{Duty as _, Extension as _, FIRST_ANSWER_WITHIN as _, FROZEN_FOR as _, Fence as _, Pass as _, Question as _};
use hanse_core::fingerprint::{Comparison as _, Fingerprint as _, compare as _};
use hanse_core::gateway::{Addressing as _, Admitted as _, Balance as _, Callers as _, Entry as _, Export as _, Forward as _, Gateway as _,
    LISTEN_PORTS as _, ListenPorts as _, MAX_BACKENDS as _, MAX_CALLERS as _, Neighbour as _, Peer as _, Peers as _, SharedService as _,
    Table as _, Tenant as _, View as _, check_address as _, client_hash as _, sort_for_client as _};
use hanse_core::governance::{Action as _, Motion as _, Pending as _};
use hanse_core::grant::{Consent as _, DEFAULT_NOTICE_SECONDS as _, Egress as _, Grant as _, GrantedNamespaces as _, Grantee as _,
    GuestLimits as _, HostRules as _, Hosting as _, MAX_GRANTS as _, MAX_QUOTA as _, NotListed as _, Notice as _, OverLimit as _,
    PodSecurity as _, Refusal as _, Stay as _, Usage as _, Visibility as _, consent as _, covering_grant as _, guest_namespace as _,
    guest_namespaces as _, takes_traffic as _, warnings as _};
use hanse_core::health::{End as _, Health as _, MAX_MESSAGE_CHARACTERS as _, Observed as _, RUNS_ELSEWHERE as _, Rules as _, Startup as _,
    assess as _, assess_awaited as _, bounded as _, cause_in_pod as _, cause_of_wait as _, end as _, has_failing_container as _,
    has_outdated_pods as _, is_starting_job as _, is_stuck_for_long as _, labels_of_pods as _, pods_say as _, report as _, runs_any as _,
    stuck_in_database as _, stuck_in_set as _, waive_progress_deadline as _};
use hanse_core::id::{Digest as _, Epoch as _, FederationId as _, Generation as _, MemberName as _, Namespace as _, NodeId as _,
    ObjectName as _, OwnerName as _, ParseIdError as _, PrivateKey as _, PublicKey as _, Signature as _, WorkloadKey as _};
use hanse_core::inquiry::{Answer as _, Found as _, Lookup as _, MAX_CHANGES as _, Move as _, Question as _, Reply as _, reply as _};
use hanse_core::inspection::{Container as _, Cursor as _, Denial as _, EventRow as _, LogPage as _, LogQuery as _, LogReader as _,
    LogStream as _, MAX_CONTAINERS as _, MAX_LINE_BYTES as _, MAX_REPLY_BYTES as _, MAX_REQUEST_BYTES as _, Meeting as _, Ownership as _,
    PodCredentials as _, PodRequest as _, PodRow as _, Query as _, Reply as _, Request as _, Response as _, SESSION_SERVER_NAME as _,
    Sealed as _, SignedRequest as _, find_pod as _, find_pod_of as _};
use hanse_core::invariants::{Violation as _, check as _, check_plan as _, check_step as _};
use hanse_core::isolation::{APPLIER as _, CLUSTER_SCOPED_LABEL as _, GUEST_FENCES as _, GUEST_LIMITS as _, InvalidNetwork as _,
    Isolation as _, Network as _, POD_SECURITY_PREFIX as _, RBAC_GROUP as _, Refusal as _, allows_cluster_scoped as _,
    check_cluster_scoped as _, check_namespaced as _, dns_rules as _, remedy as _};
use hanse_core::json::{Json as _};
use hanse_core::jurisdiction::{GroupError as _, Groups as _, MAX_DOMICILE as _, allows as _, objection as _};
use hanse_core::keyring::{Keyring as _, Link as _, MAX_LINKS as _, lineage as _, rotation_message as _};
use hanse_core::known_owners::{KnownOwners as _};
use hanse_core::lease::{CLOCK_RATE_TOLERANCE_PER_MILLE as _, Lessor as _, MAX_DUE as _, OwnLease as _, Predecessor as _, STOP_CALLS as _,
    fence_after_loss as _, fence_after_revocation as _, hard_stop_after_loss as _, stopped_after as _};
use hanse_core::level::{AboveLevel as _, Level as _, next as _};
use hanse_core::mutation::{Liar as _, Mutation as _, as_told_by as _, is_on as _, set_liar as _, switch_on as _};
use hanse_core::offers::{Offer as _, Overview as _};
use hanse_core::per_host::{PerHost as _, Rows as _, changed_keys as _};
use hanse_core::price::{MAX_PRICE as _, Price as _, Prices as _, is_priced_by_size as _};
use hanse_core::quorum::{MAX_VOTERS as _, Quorum as _, Step as _, consents as _, next_level as _, next_step as _, votes as _};
use hanse_core::reason::{Reason as _, Urgency as _};
use hanse_core::rehearsal::{CHECK_JOB as _, PROBE_JOB as _, Plan as _, Progress as _, REHEARSAL_LABEL as _, Scene as _};
use hanse_core::report::{PlacementPhase as _, PlacementReport as _, Uncaptured as _};
use hanse_core::rights::{cluster_wide_verbs as _, is_adoptable_without_consent as _, missing as _};
use hanse_core::rollout::{Assignment as _, CHECK_EVERY as _, Drill as _, MAX_DRILL_SECONDS as _, Phase as _, PodRestart as _, Progress as _,
    Reading as _, Records as _, Rehearsal as _, Restarts as _, RevisionReport as _, Soak as _, Steering as _, Test as _, UpdatedHost as _,
    Upgrade as _, Verdict as _};
use hanse_core::rollout::gates::{OldPods as _};
use hanse_core::schedule::{AVOIDED_FOR as _, Change as _, Diagnosis as _, Difference as _, Drain as _, Drill as _, Excluded as _,
    Exclusion as _, Exclusions as _, Explanation as _, Findings as _, Forecast as _, Gap as _, Hearsay as _, Move as _, Observations as _,
    Observer as _, ObserverInput as _, Planner as _, Proposed as _, Seen as _, Shortage as _, SimulateError as _, Simulation as _,
    SoftState as _, Verdict as _, drain as _, explain as _, simulate as _, with_shortage as _};
use hanse_core::selector::{Effect as _, Expression as _, Labelled as _, MAX_RULES as _, Operator as _, Taint as _, Toleration as _};
use hanse_core::slice::{AssignedPlacement as _, Concerned as _, Difference as _, FederationView as _, Heard as _, HostStanding as _,
    HostState as _, Known as _, MemberView as _, NameStanding as _, OwnedWorkload as _, Parts as _, PlacementPhase as _,
    PlacementReport as _, Reports as _, Slice as _, SliceUpdate as _, Slices as _, Standing as _, TableDifference as _, Unprotected as _};
use hanse_core::source::{ALIASES_ANNOTATION as _, Admission as _, Capture as _, Classes as _, HELD as _, HOLD_LABEL as _, Hold as _,
    KINDS as _, OWNED_KINDS as _, Prerequisite as _, RELEASED_ANNOTATION as _, REQUIRES_ANNOTATION as _, SHARED_ANNOTATION as _,
    Selection as _, Uncaptured as _, is_incidental as _, is_wake_due as _, may_back_off as _, stays_behind as _, stays_behind_beside as _};
use hanse_core::source::helm::{COPIED_ANNOTATION as _, OF_HANSE as _, OF_HELM as _, guard_name as _};
use hanse_core::state::{AHEAD as _, Ballot as _, Basis as _, CircleRef as _, Completion as _, Counter as _, DataLoss as _, Decision as _,
    DecodeStateError as _, Entry as _, FOUNDER_NODE as _, FailedTask as _, FormerSource as _, Invitation as _, Issuer as _, Keep as _,
    KeyShare as _, Lease as _, LogId as _, MAX_DECISIONS as _, MAX_OUTAGES as _, MAX_PLAN_ROWS as _, Member as _, MemberAttestation as _,
    MemberTrust as _, Members as _, NextKey as _, Outage as _, OutageCost as _, Outcome as _, Placement as _, QUOTA_EXCEEDED as _,
    QuotaUse as _, Reader as _, Readers as _, Rejection as _, Removal as _, Rollout as _, Seat as _, Standards as _, State as _,
    Succession as _, Surge as _, Trust as _, UsageRow as _, Workload as _, Workloads as _};
use hanse_core::statement::{Mandate as _, Statement as _};
use hanse_core::strict::{read as _};
use hanse_core::summary::{HostState as _};
use hanse_core::suspicion::{Suspects as _, suspect_after as _};
use hanse_core::tenure::{Lapse as _, Patience as _, Tenure as _, TenureOrders as _, Terms as _};
use hanse_core::timings::{Timings as _, TimingsError as _};
use hanse_core::traffic::{Backend as _, CHALLENGES_ANNOTATION as _, Challenges as _, Claim as _, Directory as _, Endpoint as _, Entry as _,
    Listing as _, MAX_ADDRESSES as _, NameReport as _, NameReports as _, Presence as _, Routed as _, SignedEndpoints as _,
    StoredChallenges as _, external_addresses as _, is_challenge_value as _, is_public as _, published as _};
use hanse_core::trial::{Alike as _, Effect as _, Trial as _, Tried as _, alike as _, hide_secrets as _, parts as _};
use hanse_core::usage::{Amounts as _, Meter as _, Month as _, STORAGE as _, Team as _, Totals as _, limits_of as _, written_limits as _};
use hanse_core::voucher::{KnownOwners as _, Voucher as _, VoucherError as _};
use hanse_core::workload::{Adopt as _, Audience as _, Autoscaler as _, Broken as _, Bundle as _, Commit as _, Companion as _,
    Conflicts as _, Consistency as _, DEFAULT_TTL as _, DIVIDE_ANNOTATION as _, DataDriver as _, DataRules as _, Demands as _,
    Departure as _, Division as _, EGRESS_ANNOTATION as _, ENDPOINTS_ANNOTATION as _, EXTERNAL_ANNOTATION as _, FENCE_POD_VARIABLE as _,
    Failover as _, FenceImage as _, FencedBy as _, GATEWAY_LABEL as _, Gates as _, GroupKind as _, HealthRule as _, HostCount as _,
    HostOwners as _, HttpGate as _, ImagePreference as _, Keep as _, LAST_PASSIVE_WAVE as _, LAST_WAVE as _, LocalService as _,
    MAX_COMPANIONS as _, MAX_HEALTH as _, MAX_MANIFESTS as _, MAX_MOVES as _, MAX_OPERATIONS as _, MAX_OVERRIDES as _, MAX_OWNERS as _,
    MAX_PARTS as _, MAX_PREFERENCES as _, MAX_ROUTES as _, MAX_SPEC_BYTES as _, MAX_SPREAD as _, MAX_STANDBYS as _, MAX_TIMES as _,
    MAX_WEIGHT as _, Manifest as _, ManifestId as _, MissingValue as _, Mode as _, ON_IMMUTABLE_ANNOTATION as _, OnDisconnect as _,
    OnFailure as _, OnImmutable as _, Override as _, PARTS_ANNOTATION as _, PlacementRules as _, PodSecurity as _, Pods as _,
    Preference as _, PricePreference as _, PrometheusGate as _, QUEUE_LABEL as _, REFERENCE_ANNOTATION as _, RUN_ON_ANNOTATION as _,
    Rebalance as _, Rejoin as _, ReplicasAt as _, Retention as _, Revisions as _, RolloutRules as _, RolloutStage as _, Route as _,
    RoutePolicy as _, RouteProbe as _, RouteTarget as _, RunOn as _, SCALE_ANNOTATION as _, SEAL_ANNOTATION as _, SERVER_ANNOTATIONS as _,
    SERVER_SET as _, SOURCE_LABEL as _, STEP_ANNOTATION as _, STOP_ANNOTATION as _, ScalePath as _, ScalePaths as _, ScaleTarget as _,
    Scales as _, Sealed as _, ServicePort as _, ServiceShape as _, Share as _, Source as _, SpecError as _, Spread as _, Stage as _,
    Stop as _, SurgeWhen as _, TEMPLATE_CLAIM_ANNOTATION as _, Values as _, VersionedKind as _, Versions as _, VolumePolicy as _,
    Volumes as _, WAVE_ANNOTATION as _, Weight as _, Which as _, WorkloadRef as _, WorkloadSpec as _, check_overrides as _, fence_name as _,
    has_custom_kind as _, has_parts as _, has_same_pods as _, is_in_every_namespace as _, is_under_kueue as _, overridden as _,
    pod_pointers as _, references as _, rename_subjects as _, running_fences as _, with_running_fences as _, without_fence as _,
    write_parts as _};
use hanse_core::zone::{MAX_ZONES as _, Zone as _, Zones as _, ancestors as _, default_name_server as _, is_host_name as _};
use hanse_crds::{Adopt as _, Checkpoint as _, Condition as _, ConditionStatus as _, Conflicts as _, CopyState as _, CopyStatus as _,
    DataCommit as _, DataConsistency as _, DataDriver as _, DataKeep as _, DataRejoin as _, DataRules as _, DataStatus as _, Division as _,
    DrillResult as _, DrillStatus as _, Egress as _, Exclusion as _, FailbackRules as _, FailedProbe as _, FailoverRules as _,
    FailoverStatus as _, FailureDomain as _, FederatedQuota as _, FederatedQuotaSpec as _, FederatedQuotaStatus as _,
    FederatedWorkload as _, FederatedWorkloadSpec as _, FederatedWorkloadStatus as _, Federation as _, FederationRole as _,
    FederationRules as _, FederationRulesSpec as _, FederationRulesStatus as _, FederationSpec as _, FederationStatus as _, FencedBy as _,
    Fencing as _, Grant as _, GrantPreset as _, GrantStatus as _, GrantedKind as _, HealthRule as _, HostingPolicy as _,
    HostingPolicySpec as _, HostingPolicyStatus as _, HttpGate as _, ImagePreference as _, Inspection as _, InspectionSpec as _,
    InspectionStatus as _, Issuer as _, LabelExpression as _, LabelOperator as _, Lease as _, Loss as _, Manifest as _, Member as _,
    MemberRole as _, MemberSelector as _, MemberSpec as _, MemberStatus as _, NEVER as _, OlderCopy as _, OnDisconnect as _, OnFailure as _,
    OnImmutable as _, OverriddenManifests as _, Override as _, OwnerRequest as _, PatchOperation as _, PatchOperator as _, Placement as _,
    PlacementMode as _, PlacementState as _, PlacementStatus as _, PodSecurity as _, Preference as _, PricePreference as _,
    PrometheusGate as _, Question as _, Quorum as _, Rebalance as _, Reference as _, ReferenceKind as _, RehearsalStatus as _,
    ReplicasAt as _, Requirements as _, RevisionStatus as _, Rollout as _, RolloutGates as _, RolloutHost as _, RolloutHostState as _,
    RolloutPhase as _, RolloutStage as _, RolloutStatus as _, ScaledObject as _, Scheduling as _, Session as _, SessionSpec as _,
    SessionStatus as _, Source as _, Spread as _, StandbyStatus as _, SurgeWhen as _, Survives as _, Taint as _, TaintEffect as _,
    Toleration as _, TrafficPolicy as _, TrafficProbe as _, TrafficRoute as _, TrafficStatus as _, TrafficTarget as _, UpdateRules as _,
    Visibility as _, VolumePolicy as _, Volumes as _, Weight as _, all as _, manifest_yaml as _, manifests as _, set_condition as _};
use hanse_crds::condition::{ATTACHED as _, ATTESTED as _, BRAKED as _, COMPLETE as _, COMPLIANT as _, CONFIGURED as _, Condition as _,
    ConditionStatus as _, DELETED_ELSEWHERE as _, DESCRIPTION_REJECTED as _, LEFT_BEHIND as _, LIMITED as _, PLACED as _, PROGRESSING as _,
    PROTECTED as _, PUBLISHED as _, QUORATE as _, READY as _, RECOVERING as _, REHEARSAL_FAILED as _, REVOCATION_REJECTED as _,
    REVOKED as _, ROUTED as _, SOURCE_NOT_CAPTURED as _, SOURCE_UPGRADING as _, STALLED as _, SURVIVABLE as _, SYNCED as _,
    TAKING_OVER as _, TERMS_PENDING as _, UNPREPARED as _, UPGRADE_INTERRUPTED as _, VERIFIED as _, WRITES_SET_ASIDE as _,
    set_condition as _};
use hanse_crds::federation::{Checkpoint as _, Federation as _, FederationRole as _, FederationSpec as _, FederationStatus as _,
    OwnerRequest as _, Quorum as _};
use hanse_crds::inspection::{ANSWERED as _, Inspection as _, InspectionSpec as _, InspectionStatus as _};
use hanse_crds::manifest::{Manifest as _, all as _, manifest_yaml as _, manifests as _};
use hanse_crds::member::{Lease as _, Member as _, MemberRole as _, MemberSpec as _, MemberStatus as _, Scheduling as _, Taint as _,
    TaintEffect as _};
use hanse_crds::names::{ADOPTABLE_BY_ANNOTATION as _, ADOPTED_ANNOTATION as _, ANSWER_KEY as _, API_VERSION as _,
    DATA_REQUEST_ANNOTATION as _, DEFAULT_NAMESPACE as _, EPOCH_ANNOTATION as _, ERASE_PREFIX as _, FEDERATION_NAME as _,
    FIELD_MANAGER as _, GITOPS_ANNOTATION as _, GROUP as _, GUEST_LABEL as _, INVENTORY_LABEL as _, INVITATION_ERROR_KEY as _,
    INVITATION_EXPIRES_AFTER_KEY as _, INVITATION_ISSUED as _, INVITATION_KEY as _, INVITATION_LABEL as _, INVITATION_OWNER_KEY as _,
    INVITATION_REFUSED as _, INVITATION_REQUESTED as _, INVITATION_RESCUE_KEY as _, INVITATION_SECRET_TYPE as _,
    INVITATION_WITNESS_KEY as _, KEEPS_ANNOTATION as _, MANAGED_BY_LABEL as _, MANIFEST_ANNOTATION as _, MIRRORED_LABEL as _,
    OBJECT_ANNOTATION as _, ON_DELETE_ANNOTATION as _, OUTBOUND_ONLY as _, OWNER_LABEL as _, PLACEMENTS_FINALIZER as _,
    PULL_SECRETS_ANNOTATION as _, QUESTION_ANSWERED as _, QUESTION_ASKED as _, QUESTION_KEY as _, QUESTION_LABEL as _,
    RECOVER_ANNOTATION as _, REPLICA_ANNOTATION as _, RESTARTED_ANNOTATION as _, REVOKE_ANNOTATION as _, ROLLOUT_ANNOTATION as _,
    ROTATE_KEY_ANNOTATION as _, SETTINGS_ANNOTATION as _, SHAREABLE_LABEL as _, STAND_IN_LABEL as _, SYNCED_ANNOTATION as _,
    TIMINGS_ANNOTATION as _, TRUE as _, VERSION as _, VOTE_INFIX as _, VOTE_OBJECTION_PREFIX as _, VOTE_REJECTED as _, VOTE_WITHDRAWN as _,
    WORKLOAD_ANNOTATION as _, WORKLOAD_LABEL as _, WORKLOAD_NAMESPACE_LABEL as _, WORKLOAD_NAME_LABEL as _, is_stand_in as _};
use hanse_crds::policy::{Egress as _, Grant as _, GrantPreset as _, GrantStatus as _, GrantedKind as _, HostingPolicy as _,
    HostingPolicySpec as _, HostingPolicyStatus as _, PodSecurity as _, Visibility as _};
use hanse_crds::question::{Loss as _, Question as _};
use hanse_crds::quota::{FederatedQuota as _, FederatedQuotaSpec as _, FederatedQuotaStatus as _};
use hanse_crds::rules::{FederationRules as _, FederationRulesSpec as _, FederationRulesStatus as _, Issuer as _};
use hanse_crds::session::{Session as _, SessionSpec as _, SessionStatus as _};
use hanse_crds::workload::{Adopt as _, Bundle as _, Companion as _, Conflicts as _, CopyState as _, CopyStatus as _, DataCommit as _,
    DataConsistency as _, DataDriver as _, DataKeep as _, DataRejoin as _, DataRules as _, DataStatus as _, Division as _, DrillResult as _,
    DrillStatus as _, Exclusion as _, FailbackRules as _, FailedProbe as _, FailoverRules as _, FailoverStatus as _, FailureDomain as _,
    FederatedWorkload as _, FederatedWorkloadSpec as _, FederatedWorkloadStatus as _, FencedBy as _, Fencing as _, HealthRule as _,
    HttpGate as _, ImagePreference as _, LabelExpression as _, LabelOperator as _, MemberSelector as _, NEVER as _, OlderCopy as _,
    OnDisconnect as _, OnFailure as _, OnImmutable as _, OverriddenManifests as _, Override as _, PatchOperation as _, PatchOperator as _,
    Placement as _, PlacementMode as _, PlacementState as _, PlacementStatus as _, Preference as _, PricePreference as _,
    PrometheusGate as _, Rebalance as _, Reference as _, ReferenceKind as _, RehearsalStatus as _, ReplicasAt as _, Requirements as _,
    RevisionStatus as _, Rollout as _, RolloutGates as _, RolloutHost as _, RolloutHostState as _, RolloutPhase as _, RolloutStage as _,
    RolloutStatus as _, ScaledObject as _, Source as _, Spread as _, StandbyStatus as _, SurgeWhen as _, Survives as _, Toleration as _,
    TrafficPolicy as _, TrafficProbe as _, TrafficRoute as _, TrafficStatus as _, TrafficTarget as _, UpdateRules as _, VolumePolicy as _,
    Volumes as _, Weight as _, WorkloadRef as _};
use hanse_mover::{Arguments as _, Cause as _, Follower as _, Paths as _, Pausable as _, Primary as _, Received as _, Role as _,
    SnapshotAnswer as _, SnapshotOrder as _, await_volumes as _, borrow_copy as _, obey_pauses as _, read_snapshot as _, run as _,
    save_database as _};
use hanse_mover::listen::{available as _};
use hanse_operator as _;
use hanse_operator::admin::{Admin as _, Readiness as _, serve as _};
use hanse_operator::authors::{Authors as _};
use hanse_operator::backup::{restore as _, save as _, serve as _};
use hanse_operator::cluster::{Answers as _, AnswersKept as _, Backlog as _, CALL_TIMEOUT as _, CallError as _, Clock as _, Cluster as _,
    Elector as _, Entropy as _, Failures as _, Local as _, allows as _, allows_sources as _, answers as _, applying as _, bounded as _,
    changes as _, connect as _, creating as _, merging as _, optional as _, publish_event as _, restarting as _, watching as _};
use hanse_operator::cluster::agenda::{Agenda as _, Next as _, backoff as _};
use hanse_operator::cluster::kueue::{check_cluster_queue as _, open_guest_queue as _};
use hanse_operator::cluster::local::{Local as _, WatchedWorkloads as _};
use hanse_operator::cluster::terms::{Publication as _, Terms as _, TermsSender as _, terms as _};
use hanse_operator::cluster::watched::{Held as _, ObjectKey as _, Readable as _, Text as _, Watched as _, key_of as _};
use hanse_operator::enter::{SharedIdentity as _, enter as _, recover as _, remember as _};
use hanse_operator::environment::{Boot as _, Build as _, Clock as _, Directory as _, Disk as _, Entropy as _, Environment as _,
    FileDirectory as _, FileSystem as _, PodAccess as _, Suspends as _, blocking as _, generator as _, http_builder as _,
    seed_engines_of_this_thread as _};
use hanse_operator::fence::{run as _};
use hanse_operator::gateway::{run as _};
use hanse_operator::identity::{IdentityCopy as _, IdentityError as _, KEY_FILE as _, KeptLease as _, KeptMembership as _, Membership as _,
    OwnMember as _, ROTATED_FILE as _, open_key as _, parse_rotated as _, read_rotated as _, rotated_text as _, write_rotated as _};
use hanse_operator::invitation::{Anchor as _, Invitation as _, ParseInvitationError as _};
use hanse_operator::local::{Local as _};
use hanse_operator::metrics::{Census as _, CommandOutcome as _, LeaseCounts as _, PlacementCounts as _};
use hanse_operator::notify::{run as _};
use hanse_operator::observe::{Accepted as _, AllProblems as _, CircleReaders as _, Divergence as _, Fault as _, Faults as _, Given as _,
    Notes as _, Problem as _, Problems as _, Publication as _, Terms as _, TermsKept as _, TermsSender as _, object_key as _,
    report_capacity as _, report_capacity_with as _, run as _, terms as _};
use hanse_operator::observe::member::{apply_chart_policy as _};
use hanse_operator::ops as _;
use hanse_operator::ops::admin::{Admin as _, serve as _};
use hanse_operator::ops::admission::{AdmissionWebhook as _};
use hanse_operator::ops::metrics::{Census as _, CopyMetrics as _, LeaseCounts as _, PlacementCounts as _, register as _};
use hanse_operator::ops::notify::{run as _};
use hanse_operator::ops::passes::{Passes as _};
use hanse_operator::ops::probe::{await_isolation as _, await_ready as _};
use hanse_operator::ops::readiness::{Readiness as _, Signals as _, Sources as _, keep as _};
use hanse_operator::ops::telemetry::{InitTelemetryError as _, init as _};
use hanse_operator::ops::webhook::{Webhook as _};
use hanse_operator::peer::{BoxedStream as _, Credentials as _, Listener as _, MAX_MESSAGE_BYTES as _, MAX_SLICE_BYTES as _,
    MAX_STRANGER_MESSAGE_BYTES as _, MalformedPeer as _, MemberKeys as _, Network as _, Peer as _, PeerKey as _, Peers as _, Refusals as _,
    SLICE_PART_BYTES as _, Services as _, TcpNetwork as _, peer_key as _, serve as _};
use hanse_operator::peer::address::{MAX_MESSAGE_BYTES as _, MAX_SLICE_BYTES as _, MalformedPeer as _, Peer as _, PeerKey as _,
    SLICE_PART_BYTES as _, peer_key as _};
use hanse_operator::peer::client::{DialError as _, Peers as _};
use hanse_operator::peer::codec::{SmallBuffers as _};
use hanse_operator::peer::connections::{MAX_MEMBERS as _, MAX_PER_KEY as _, MAX_STRANGERS as _, MemberKeys as _, NoPlace as _,
    STRANGER_LIMIT as _};
use hanse_operator::peer::credentials::{Credentials as _, CredentialsError as _};
use hanse_operator::peer::handshakes::{Handshakes as _};
use hanse_operator::peer::lease_key::{LeaseKey as _};
use hanse_operator::peer::meeting::{Lobby as _, MeetingService as _, Side as _};
use hanse_operator::peer::network::{BoxedStream as _, ByteStream as _, CONNECT_TIMEOUT as _, Listener as _, Network as _, TcpNetwork as _};
use hanse_operator::peer::proto as _;
use hanse_operator::peer::proto::federation as _;
use hanse_operator::peer::proto::raft as _;
use hanse_operator::peer::reachability::{ReachabilityService as _, survey as _};
use hanse_operator::peer::read_ahead::{ReadAhead as _};
use hanse_operator::peer::redirect::{ask_instead as _, named_by as _};
use hanse_operator::peer::refusals::{Refusals as _};
use hanse_operator::peer::revocation::{is_revoked as _, revoked as _};
use hanse_operator::peer::server::{MAX_STRANGER_MESSAGE_BYTES as _, Services as _, serve as _};
use hanse_operator::peer::succession::{follows_another as _, offered_by as _};
use hanse_operator::peer::tls::{NotAPeerCertificate as _, WrongKey as _, client_config as _, key_of as _, no_name as _, server_config as _};
use hanse_operator::peer::tunnel::{Identity as _, Reply as _, Request as _, Tunnel as _, gateway_seeds as _, tune as _};
use hanse_operator::realize::{RealizeMetrics as _, acme_routes as _, run as _, stored_permit as _, with_additions as _};
use hanse_operator::replicate as _;
use hanse_operator::replicate::backup::{RESTORED as _, make as _, restore as _};
use hanse_operator::replicate::checkpoints::{Proven as _};
use hanse_operator::replicate::compaction::{CutError as _, MOST_BYTES as _, keep_compacting as _};
use hanse_operator::replicate::comparison::{all_know as _, keep_comparing as _, keep_voters_proven as _};
use hanse_operator::replicate::encoding::{DecodeError as _};
use hanse_operator::replicate::engine::{Entry as _, LeaderId as _, LogId as _, Membership as _, Raft as _, Runtime as _, Snapshot as _,
    SnapshotMeta as _, StoredMembership as _, Vote as _, VoterNode as _, Write as _};
use hanse_operator::replicate::erasure::{keep_erasing as _};
use hanse_operator::replicate::fingerprints as _;
use hanse_operator::replicate::leadership::{Leadership as _};
use hanse_operator::replicate::ledger::{Leadership as _, Ledger as _, LedgerError as _, Settings as _};
use hanse_operator::replicate::log_store::{LogStore as _, OpenLogError as _};
use hanse_operator::replicate::machine::{Machine as _, Raft as _, SharedState as _, SnapshotTaker as _};
use hanse_operator::replicate::mark::{Mark as _};
use hanse_operator::replicate::membership::{Patience as _, SILENT_VOTER_AFTER as _, keep_quorum as _};
use hanse_operator::replicate::network::{Dialer as _, Line as _, MAX_MESSAGE_BYTES as _, Network as _};
use hanse_operator::replicate::propose::{ProposeError as _};
use hanse_operator::replicate::runtime::{Runtime as _, seed_engines_of_this_thread as _};
use hanse_operator::replicate::seat::{SeatKeeper as _};
use hanse_operator::replicate::service::{CallerKey as _, KnownVoters as _, RaftService as _};
use hanse_operator::replicate::shunned::{PETITION_EVERY as _};
use hanse_operator::replicate::state_store::{OpenStateError as _, StateStore as _};
use hanse_operator::replicate::storage::{Directory as _, Disk as _};
use hanse_operator::replicate::succession::{Heir as _, succeed as _};
use hanse_operator::replicate::unfit::{Unfit as _};
use hanse_operator::replicate::uplink::{AskError as _, AskedTrial as _, Assurance as _, Certificates as _, CommandOutcome as _,
    Confirmations as _, INSPECTIONS_AT_ONCE as _, LOOKUPS_AT_ONCE as _, Leadership as _, LocalVoter as _, OwnCapacity as _,
    PETITION_EVERY as _, Uncertified as _, Uplink as _, UplinkGone as _, UplinkMetrics as _, UplinkSettings as _, UplinkStanding as _,
    keep_promising as _, keep_seats_certified as _, kept_checkpoint as _, remember as _, start as _, voters_of as _};
use hanse_operator::replicate::volume::{Replicas as _};
use hanse_operator::replicate::wire::{WireError as _};
use hanse_operator::replicate::witness::{OwnMember as _};
use hanse_operator::report::{Reported as _, rollout_status as _, run as _};
use hanse_operator::run::{Environment as _, Operator as _};
use hanse_operator::seal::{AgeKey as _, Circles as _, SealError as _, seal as _, seal_to as _};
use hanse_operator::settings::{Action as _, Arguments as _, AskedTimings as _, CapacityPolicy as _, Entry as _, FenceArguments as _,
    LogFormat as _, RunArguments as _, Settings as _, Shared as _, VolumeArguments as _, WitnessArguments as _};
use hanse_operator::settings::dns::{DnsArguments as _, DnsSettings as _, MAX_NAME_SERVERS as _};
use hanse_operator::settings::gateway::{GatewayArguments as _, GatewaySettings as _};
use hanse_operator::telemetry::{InitTelemetryError as _, LogFormat as _, init as _};
use hanse_operator::uplink::{AskError as _, AskedTrial as _, Assurance as _, Certificates as _, CommandOutcome as _, Confirmations as _,
    INSPECTIONS_AT_ONCE as _, LOOKUPS_AT_ONCE as _, Leadership as _, LocalVoter as _, OwnCapacity as _, PETITION_EVERY as _,
    Uncertified as _, Uplink as _, UplinkGone as _, UplinkMetrics as _, UplinkSettings as _, UplinkStanding as _, keep_promising as _,
    keep_seats_certified as _, kept_checkpoint as _, remember as _, start as _, voters_of as _};
use hanse_operator::voter::{SeatKeeper as _, VoterMetrics as _};
