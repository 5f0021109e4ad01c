// The public paths of e9f10fb. A line with "gone" names an item that `docs/upgrading.md` replaces.
// gone: hanse_core::health::ready_replicas
// gone: hanse_core::lease::STOP_TIME
// gone: hanse_core::lease::fence_after
// gone: hanse_core::schedule::Plan
// gone: hanse_core::schedule::Survives
// gone: hanse_core::schedule::schedule
// gone: hanse_core::summary::Finding
// gone: hanse_core::summary::HostSummary
// gone: hanse_core::summary::Summary
// gone: hanse_core::summary::summarize
// gone: hanse_operator::assign::FederationService
// gone: hanse_operator::assign::Hub
// gone: hanse_operator::assign::OwnHub
// gone: hanse_operator::enter::ledger_directory
// gone: hanse_operator::identity::Identity
// gone: hanse_operator::local::run
// gone: hanse_operator::metrics::Metrics
// gone: hanse_operator::metrics::RealizeOutcome
// gone: hanse_operator::metrics::RealizeTimer
// gone: hanse_operator::metrics::RegisterMetricsError
// gone: hanse_operator::peer::client::DIAL_TIMEOUT
// gone: hanse_operator::peer::client::KEEPALIVE_INTERVAL
// gone: hanse_operator::peer::client::KEEPALIVE_TIMEOUT
// gone: hanse_operator::plan::Leader
// gone: hanse_operator::plan::run
// gone: hanse_operator::replicate::engine::Timing
// gone: hanse_operator::replicate::ledger::WallClock
// gone: hanse_operator::run::on_this_machine
// gone: hanse_operator::run::print_crds
// gone: hanse_operator::settings::Timings
// gone: hanse_operator::watched::Watched
use hanse_core::chain::{GENESIS as _, Link as _, extend as _};
use hanse_core::command::{Attributes as _, Command as _, Lane as _, MAX_COMMAND_BYTES as _, Newcomer as _, PlacementChange as _,
    SignedCommand as _, VerifyError as _, admission_message as _};
use hanse_core::grant::{Consent as _, Grant as _, GrantedNamespaces as _, Grantee as _, MAX_GRANTS as _, PodSecurity as _, Refusal as _,
    consent as _, guest_namespace as _};
use hanse_core::health::{Health as _, MAX_MESSAGE_CHARACTERS as _, assess as _, report as _};
use hanse_core::id::{Digest as _, FederationId as _, MemberName as _, Namespace as _, ObjectName as _, OwnerName as _, ParseIdError as _,
    PrivateKey as _, PublicKey as _, Signature as _, WorkloadKey as _};
use hanse_core::lease::{CLOCK_RATE_TOLERANCE_PER_MILLE as _, Lessor as _, MAX_DUE as _, OwnLease as _};
use hanse_core::quorum::{MAX_VOTERS as _, Quorum as _, Step as _, next_step as _};
use hanse_core::schedule::{Diagnosis as _, Exclusion as _};
use hanse_core::slice::{AssignedPlacement as _, FederationView as _, HostStanding as _, MemberView as _, OwnedWorkload as _,
    PlacementPhase as _, PlacementReport as _, Reports as _, Slice as _, SliceUpdate as _, Standing as _, TableDifference as _};
use hanse_core::state::{Counter as _, Entry as _, FOUNDER_NODE as _, Invitation as _, Issuer as _, Lease as _, MAX_PLAN_ROWS as _,
    Member as _, Outcome as _, Placement as _, Rejection as _, Seat as _, State as _, Workload as _};
use hanse_core::summary::{HostState as _};
use hanse_core::workload::{GroupKind as _, MAX_MANIFESTS as _, MAX_SPEC_BYTES as _, Manifest as _, Mode as _, PlacementRules as _,
    SpecError as _, WorkloadSpec as _};
use hanse_crds::{Condition as _, ConditionStatus as _, Exclusion as _, FederatedWorkload as _, FederatedWorkloadSpec as _,
    FederatedWorkloadStatus as _, Federation as _, FederationRole as _, FederationSpec as _, FederationStatus as _, Fencing as _,
    Grant as _, GrantedKind as _, HostingPolicy as _, HostingPolicySpec as _, HostingPolicyStatus as _, Lease as _, Manifest as _,
    Member as _, MemberRole as _, MemberSpec as _, MemberStatus as _, Placement as _, PlacementMode as _, PlacementState as _,
    PlacementStatus as _, PodSecurity as _, Quorum as _, Requirements as _, Scheduling as _, Survives as _, all as _, manifest_yaml as _,
    manifests as _, set_condition as _};
use hanse_crds::condition::{ATTACHED as _, COMPLIANT as _, Condition as _, ConditionStatus as _, PLACED as _, PROGRESSING as _,
    PUBLISHED as _, QUORATE as _, READY as _, STALLED as _, SURVIVABLE as _, SYNCED as _, set_condition as _};
use hanse_crds::federation::{FederationRole as _, FederationSpec as _, FederationStatus as _, Quorum as _};
use hanse_crds::manifest::{Manifest as _, all as _, manifest_yaml as _, manifests as _};
use hanse_crds::member::{Lease as _, MemberRole as _, MemberSpec as _, MemberStatus as _, Scheduling as _};
use hanse_crds::names::{API_VERSION as _, DEFAULT_NAMESPACE as _, EPOCH_ANNOTATION as _, FEDERATION_NAME as _, FIELD_MANAGER as _,
    GROUP as _, INVENTORY_LABEL as _, INVITATION_ERROR_KEY as _, INVITATION_EXPIRES_AFTER_KEY as _, INVITATION_ISSUED as _,
    INVITATION_KEY as _, INVITATION_LABEL as _, INVITATION_OWNER_KEY as _, INVITATION_REFUSED as _, INVITATION_REQUESTED as _,
    INVITATION_SECRET_TYPE as _, MANAGED_BY_LABEL as _, MIRRORED_LABEL as _, OWNER_LABEL as _, PLACEMENTS_FINALIZER as _,
    SYNCED_ANNOTATION as _, TRUE as _, VERSION as _, WORKLOAD_LABEL as _, WORKLOAD_NAMESPACE_LABEL as _};
use hanse_crds::policy::{Grant as _, GrantedKind as _, HostingPolicySpec as _, HostingPolicyStatus as _, PodSecurity as _};
use hanse_crds::workload::{Exclusion as _, FederatedWorkloadSpec as _, FederatedWorkloadStatus as _, Fencing as _, Placement as _,
    PlacementMode as _, PlacementState as _, PlacementStatus as _, Requirements as _, Survives as _};
use hanse_operator::admin::{Admin as _, Readiness as _, serve as _};
use hanse_operator::cluster::{CALL_TIMEOUT as _, CallError as _, Clock as _, Cluster as _, Entropy as _, bounded as _, optional as _};
use hanse_operator::enter::{enter as _};
use hanse_operator::identity::{IdentityError as _, KEY_FILE as _, Membership as _};
use hanse_operator::invitation::{Invitation as _, ParseInvitationError as _};
use hanse_operator::local::{Local as _};
use hanse_operator::metrics::{Census as _, CommandOutcome as _, LeaseCounts as _, PlacementCounts as _};
use hanse_operator::notify::{run as _};
use hanse_operator::observe::{Fault as _, Faults as _, Publication as _, Terms as _, TermsKept as _, run as _, terms as _};
use hanse_operator::peer::{MAX_MESSAGE_BYTES as _, MalformedPeer as _, MemberKeys as _, Network as _, Peer as _, PeerKey as _, Peers as _,
    TcpNetwork as _, peer_key as _, serve as _};
use hanse_operator::peer::client::{DialError as _, Peers as _};
use hanse_operator::peer::connections::{MAX_MEMBERS as _, MAX_PER_KEY as _, MAX_STRANGERS as _, MemberKeys as _, NoPlace as _,
    STRANGER_LIMIT as _};
use hanse_operator::peer::network::{BoxedStream as _, ByteStream as _, CONNECT_TIMEOUT as _, Listener as _, Network as _, TcpNetwork as _};
use hanse_operator::peer::proto::{federation as _, raft as _};
use hanse_operator::peer::server::{serve as _};
use hanse_operator::peer::tls::{NotAPeerCertificate as _, WrongKey as _, client_config as _, key_of as _, no_name as _, server_config as _};
use hanse_operator::realize::{run as _};
use hanse_operator::replicate::encoding::{DecodeError as _};
use hanse_operator::replicate::engine::{Entry as _, LeaderId as _, LogId as _, Membership as _, Raft as _, Runtime as _, Snapshot as _,
    SnapshotMeta as _, StoredMembership as _, Vote as _, VoterNode as _, Write as _};
use hanse_operator::replicate::ledger::{Leadership as _, Ledger as _, LedgerError as _, Settings as _};
use hanse_operator::replicate::log_store::{LogStore as _, OpenLogError as _};
use hanse_operator::replicate::machine::{Machine as _, SharedState as _, SnapshotTaker as _};
use hanse_operator::replicate::membership::{Patience as _, keep_quorum as _};
use hanse_operator::replicate::network::{Dialer as _, Line as _, MAX_MESSAGE_BYTES as _, Network as _};
use hanse_operator::replicate::propose::{ProposeError as _};
use hanse_operator::replicate::seat::{SeatKeeper as _};
use hanse_operator::replicate::service::{CallerKey as _, KnownVoters as _, RaftService as _};
use hanse_operator::replicate::state_store::{OpenStateError as _, StateStore as _};
use hanse_operator::replicate::storage::{Directory as _, Disk as _};
use hanse_operator::replicate::uplink::{LocalVoter as _, Uplink as _, UplinkGone as _, UplinkSettings as _, UplinkStanding as _,
    voters_of as _};
use hanse_operator::replicate::wire::{WireError as _};
use hanse_operator::report::{run as _};
use hanse_operator::run::{Environment as _, Operator as _};
use hanse_operator::settings::{Action as _, Arguments as _, Entry as _, RunArguments as _, Settings as _};
use hanse_operator::telemetry::{InitTelemetryError as _, LogFormat as _, init as _};
