//! Fixed names: everything that two programs, or two clusters, must spell the same way.

/// API group of every kind in this crate.
pub const GROUP: &str = "hanse.dev";
/// The one version of the group.
pub const VERSION: &str = "v1alpha1";
/// `apiVersion` of every kind in this crate.
pub const API_VERSION: &str = "hanse.dev/v1alpha1";

/// The name of the only `Federation` object of a cluster.
pub const FEDERATION_NAME: &str = "hanse";
/// Namespace the operator runs in unless it is told another.
pub const DEFAULT_NAMESPACE: &str = "hanse-system";
/// Field manager of everything the operator applies.
pub const FIELD_MANAGER: &str = "hanse";

/// Annotation on an object that a workload took over: it is never deleted with the workload.
pub const ADOPTED_ANNOTATION: &str = "hanse.dev/adopted";

/// Annotation of a user on an existing object: the workload, as `OWNER/NAMESPACE/NAME`, that may take it over with `spec.adopt`.
pub const ADOPTABLE_BY_ANNOTATION: &str = "hanse.dev/adoptable-by";

/// Annotation of a user on a workload: with the value [`TRUE`], several clusters apply it from one repository, and only its home proposes edits.
pub const GITOPS_ANNOTATION: &str = "hanse.dev/gitops";

/// Annotation of a user on a workload: `Orphan` leaves its objects in the hosts when it is deleted.
pub const ON_DELETE_ANNOTATION: &str = "hanse.dev/on-delete";

/// Label on every object applied in a host: a short id of the workload it was applied for, to select by.
pub const WORKLOAD_LABEL: &str = "hanse.dev/workload";
/// Label on every object applied in a host, and on a guest's namespace: the owner of the workload.
pub const OWNER_LABEL: &str = "hanse.dev/owner";
/// Label on every object applied in a host: the namespace of the workload in its owner's clusters.
pub const WORKLOAD_NAMESPACE_LABEL: &str = "hanse.dev/workload-namespace";
/// Label on every object applied in a host: the name of the workload, cut to 63 characters.
pub const WORKLOAD_NAME_LABEL: &str = "hanse.dev/workload-name";
/// Label on a guest's namespace; its value is [`FIELD_MANAGER`]. Applied objects keep the value of their manifest.
pub const MANAGED_BY_LABEL: &str = "app.kubernetes.io/managed-by";
/// Annotation on every object applied in a host: the workload it was applied for, as `OWNER/NAMESPACE/NAME`. It decides whose
/// an object is.
pub const WORKLOAD_ANNOTATION: &str = "hanse.dev/workload";
/// Label on a namespace that Hanse made for a guest: the guest's owner.
pub const GUEST_LABEL: &str = "hanse.dev/guest";
/// Label on a Service that stands in for a Service of a workload that runs in other clusters; its value is [`TRUE`].
pub const STAND_IN_LABEL: &str = "hanse.dev/stand-in";
/// Label on a `Member` that describes another cluster; its value is [`TRUE`]. Mirrored rows are read-only.
pub const MIRRORED_LABEL: &str = "hanse.dev/mirrored";
/// Label on the `ConfigMap` that lists what a placement applied in this host; its value is [`TRUE`].
pub const INVENTORY_LABEL: &str = "hanse.dev/inventory";
/// Label on a guest's `Namespace` while the guest uses it under its own name; its value is [`TRUE`].
#[doc(hidden)]
pub const KEPT_NAME_LABEL: &str = "hanse.dev/kept-name";
/// Annotation on a `Namespace` that was made for a guest: something in it stays, and so does it; its value is [`TRUE`].
pub const KEEPS_ANNOTATION: &str = "hanse.dev/keeps";
/// `status.gateway` of a `Member` whose gateway has no address.
pub const OUTBOUND_ONLY: &str = "OutboundOnly";
/// Value of the labels that only say yes.
pub const TRUE: &str = "true";

/// Annotation on a Job or Pod in a host: the hash of its manifest.
pub const MANIFEST_ANNOTATION: &str = "hanse.dev/manifest";

/// Annotation on a `ServiceAccount` in a host: the pull secrets of its manifest, as opposed to injected ones.
pub const PULL_SECRETS_ANNOTATION: &str = "hanse.dev/pull-secrets";

/// Annotation on every object applied in a host: the epoch of the placement it belongs to.
pub const EPOCH_ANNOTATION: &str = "hanse.dev/epoch";
/// Annotation on a workload: `<ledger generation>:<SHA-256 of the canonical spec>` of what the operator last wrote there.
/// A user's edit is an edit of that generation.
pub const SYNCED_ANNOTATION: &str = "hanse.dev/synced";
/// Annotation on a workload: of which object [`SYNCED_ANNOTATION`] is, by its UID, or as `NAMESPACE/NAME` until that is known. A copy of an
/// object has that of the first.
pub const OBJECT_ANNOTATION: &str = "hanse.dev/object";
/// Annotation on the `Federation`: asks the operator to change the federation's timings; `LEASE/HEARTBEAT`, such as `8s/1s`.
pub const TIMINGS_ANNOTATION: &str = "hanse.dev/timings";
/// Annotation on the `Federation`: asks the operator to go on with the ledger of one member, when a majority of the voters is gone
/// for good; `KEY/ENTRY`, that member's public key and the first entry of the ledger to leave, or 0.
pub const RECOVER_ANNOTATION: &str = "hanse.dev/recover";
/// Annotation on the `Federation`: how far the replica of the ledger in this cluster was, as `FEDERATION/SEAT/TERM/ENTRY`. The operator writes
/// it, and notices by it that its volume is an older copy.
pub const REPLICA_ANNOTATION: &str = "hanse.dev/replica";
/// Annotation on a mirrored `Member`: its value [`TRUE`] asks the operator to revoke that member.
pub const REVOKE_ANNOTATION: &str = "hanse.dev/revoke";
/// Finalizer on a workload: its objects are removed from every host before it goes.
pub const PLACEMENTS_FINALIZER: &str = "hanse.dev/placements";

/// Label on the `ConfigMap` through which the CLI asks the operator a question: one of the two values below. On an `Inspection` in
/// the operator's namespace, it says that `spec.query` is such a question.
pub const QUESTION_LABEL: &str = "hanse.dev/question";
/// [`QUESTION_LABEL`]: written by the CLI, waits for the operator.
pub const QUESTION_ASKED: &str = "asked";
/// [`QUESTION_LABEL`]: the operator has filled in [`ANSWER_KEY`].
pub const QUESTION_ANSWERED: &str = "answered";
/// Data key of that `ConfigMap`, written by the CLI: a [`crate::Question`] as JSON.
pub const QUESTION_KEY: &str = "question";
/// Data key of that `ConfigMap`, written by the operator: an `Answer` of hanse-core as JSON.
pub const ANSWER_KEY: &str = "answer";

/// Type of the `Secret` through which the CLI asks the operator for an invitation.
pub const INVITATION_SECRET_TYPE: &str = "hanse.dev/invitation";
/// Label on that `Secret`: how far the request is, one of the three values below.
pub const INVITATION_LABEL: &str = "hanse.dev/invitation";
/// [`INVITATION_LABEL`]: written by the CLI, waits for the operator.
pub const INVITATION_REQUESTED: &str = "requested";
/// [`INVITATION_LABEL`]: the operator has filled in [`INVITATION_KEY`].
pub const INVITATION_ISSUED: &str = "issued";
/// [`INVITATION_LABEL`]: the operator has filled in [`INVITATION_ERROR_KEY`].
pub const INVITATION_REFUSED: &str = "refused";
/// Key of an invitation request: `true` asks for a rescue file, whose invitation may last a year.
pub const INVITATION_RESCUE_KEY: &str = "rescue";
/// Key of an invitation request: `true` asks for an invitation that admits only a witness.
pub const INVITATION_WITNESS_KEY: &str = "witness";

/// Data key of that `Secret`, written by the CLI: the owner that is invited.
pub const INVITATION_OWNER_KEY: &str = "owner";
/// Data key of that `Secret`, written by the CLI: how long the invitation is good for, such as `1h`.
pub const INVITATION_EXPIRES_AFTER_KEY: &str = "expiresAfter";
/// Data key of that `Secret`, written by the operator: the invitation itself.
pub const INVITATION_KEY: &str = "invitation";
/// Data key of that `Secret`, written by the operator: why there is none.
pub const INVITATION_ERROR_KEY: &str = "error";

/// Label of a user on a Secret or `ConfigMap`: its value [`TRUE`] lets the workloads of its namespace refer to it.
pub const SHAREABLE_LABEL: &str = "hanse.dev/shareable";

/// Annotation on the `Federation`: asks the operator to replace the key that it names. If the ledger rejects the new key, the
/// operator replaces the value by [`VOTE_REJECTED`] and the reason.
pub const ROTATE_KEY_ANNOTATION: &str = "hanse.dev/rotate-key";

/// Annotation on a workload with `spec.data`: a decision of `kubectl hanse promote`, `accept-loss` or `resync`, in JSON. The operator
/// removes it, or replaces it by [`VOTE_REJECTED`] and the reason.
pub const DATA_REQUEST_ANNOTATION: &str = "hanse.dev/data-request";

/// Annotation on a workload: a request of `kubectl hanse rollout` or `restart`, in JSON. The operator removes it, or replaces it by
/// [`VOTE_REJECTED`] and the reason.
pub const ROLLOUT_ANNOTATION: &str = "hanse.dev/rollout";

/// Annotation on a pod template in a host: the last revision that changed a `ConfigMap` or a Secret of its pods.
pub const SETTINGS_ANNOTATION: &str = "hanse.dev/settings-revision";

/// Annotation on a pod template in a host: the ledger's entry of the last `kubectl hanse restart`.
pub const RESTARTED_ANNOTATION: &str = "hanse.dev/restarted";

/// Between the verb and the owner in the name of an annotation on the `Federation` that casts a vote: `expel.hanse.dev/OWNER`. The
/// value is [`TRUE`], or for `readmit` the sponsor.
pub const VOTE_INFIX: &str = ".hanse.dev/";

/// Annotation on the `Federation`, followed by a member's name: that member erases the claims of the deleted workload `NAMESPACE/NAME`.
pub const ERASE_PREFIX: &str = "erase.hanse.dev/";

/// Annotation on the `Federation`: brings back the deleted workload `NAMESPACE/NAME` from its kept copy.
pub const RESTORE_ANNOTATION: &str = "hanse.dev/restore-workload";

/// Annotation on the claims and Secrets of a kept copy: the time at which their host deletes them.
pub const KEPT_UNTIL_ANNOTATION: &str = "hanse.dev/kept-until";
/// The value of that annotation that takes the vote back.
pub const VOTE_WITHDRAWN: &str = "false";
/// The beginning of the value with which the operator answers a vote that the ledger rejected.
pub const VOTE_REJECTED: &str = "rejected: ";
/// Before the name of a vote's annotation: `rejected.expel.hanse.dev/OWNER` has the reason for which the leader rejects a vote to expel.
/// That vote stands, because the leader may be of that owner.
pub const VOTE_OBJECTION_PREFIX: &str = "rejected.";

/// Whether a Service has [`STAND_IN_LABEL`] and is not a workload's own object.
#[must_use]
pub fn is_stand_in(metadata: &kube::core::ObjectMeta) -> bool {
    let (labels, annotations) = (metadata.labels.as_ref(), metadata.annotations.as_ref());
    labels.is_some_and(|it| it.contains_key(STAND_IN_LABEL))
        && annotations.is_none_or(|it| !it.contains_key(WORKLOAD_ANNOTATION))
}
