//! Verifies whether this host may run a placement. Pure: the inputs are the ledger's rows of other
//! members and this cluster's own terms.

use std::{collections::BTreeMap, sync::Arc};

use hanse_core::{
    command::{Attributes, Command, VerifyError},
    data::{Role, Site, leave_users_to_cluster},
    grant::{self, Consent, Grant, Stay, consent},
    id::{Epoch, FederationId, MemberName, OwnerName, PublicKey, WorkloadKey},
    jurisdiction::allows,
    level::Level,
    mutation::{Mutation, is_on},
    rollout::Assignment,
    slice::{AssignedPlacement, Slice},
    workload::{FenceImage, Manifest, ManifestId, Mode, Share, SpecError, Values, WorkloadSpec},
};
use hanse_operator_member::seal::SealError;

use crate::realize::objects::inventory::Inventory;
use crate::realize::objects::{
    id::ObjectId,
    inventory::{Entry, SourceObjects},
};

/// A placement with all inputs of its verification. The first of five steps.
pub(crate) struct VerifyInputs<'a> {
    pub(crate) slice: &'a Slice,
    pub(crate) key: &'a WorkloadKey,
    pub(crate) placement: &'a AssignedPlacement,
    /// Whether this is a dry run for the leader. The proof must then be a [`Command::Try`], which
    /// proves no placement.
    pub(crate) is_trial: bool,
    /// Whether this host has verified by itself that the author may sign for the owner.
    pub(crate) knows_author: bool,
    /// The decrypted Secret values; `None` if the workload has no ciphertext, or its author is not
    /// known.
    pub(crate) values: Option<Result<Values, SealError>>,
    /// The password of the workload's followers; empty without `spec.data`, or without the key that
    /// the members of the workload's circle share.
    pub(crate) data_password: String,
    /// The public key with which fence sidecars verify this member's answers.
    pub(crate) fence_key: PublicKey,
    /// This host.
    pub(crate) member: &'a MemberName,
    /// The owner of this host.
    pub(crate) owner: &'a OwnerName,
    /// The workload's inventory from earlier rounds.
    pub(crate) inventory: Option<Inventory>,
    /// The grants of this cluster's own `HostingPolicy` objects.
    pub(crate) grants: Arc<Vec<Grant>>,
    pub(crate) attributes: Arc<Attributes>,
    /// The image of this host's fence sidecars; `None` if none is configured.
    pub(crate) fence: Option<&'a FenceImage>,
    /// Whether this cluster's admission gives each pod its user.
    pub(crate) assigns_users: bool,
}

/// A placement that this host does not refuse. The second step; only [`verify`] makes it.
pub(crate) struct Verified<'a> {
    federation: FederationId,
    key: &'a WorkloadKey,
    placement: &'a AssignedPlacement,
    share: Share,
    inventory: Option<Inventory>,
    written: WorkloadSpec,
    /// The spec with the overrides for this member.
    overridden: Option<WorkloadSpec>,
    /// The manifests that Hanse adds for the workload's data driver and source.
    added: Vec<Manifest>,
    consent: Consent,
    guest: bool,
    is_strict: bool,
    fence: Option<Fence<'a>>,
    /// The operator's image, if Hanse's containers leave their user to the cluster's admission.
    image_without_user: Option<&'a str>,
    /// The revision that the leader has assigned to this host, with `spec.rollout`.
    assignment: Option<Assignment>,
    /// The number of the author's newest revision.
    newest: u32,
    /// Whether the signed command has an earlier revision too.
    has_choice: bool,
    /// The external resources of the author's newest revision, with `spec.rollout`.
    externals: Vec<ManifestId>,
}

/// The inputs for the fence sidecar of a workload's pods.
pub(crate) struct Fence<'a> {
    pub(crate) image: &'a FenceImage,
    /// The public key with which the fence verifies this member's answers.
    pub(crate) key: PublicKey,
}

impl<'a> Verified<'a> {
    pub(crate) fn key(&self) -> &'a WorkloadKey {
        self.key
    }

    pub(crate) fn placement(&self) -> &'a AssignedPlacement {
        self.placement
    }

    /// The replicas that are to run here: no more than the author asked for, whatever a leader
    /// says.
    pub(crate) fn share(&self) -> &Share {
        &self.share
    }

    /// The spec with this member's overrides.
    pub(crate) fn spec(&self) -> &WorkloadSpec {
        self.overridden.as_ref().unwrap_or(&self.written)
    }

    /// The spec as its author wrote it.
    pub(crate) fn written(&self) -> &WorkloadSpec {
        &self.written
    }

    /// Each manifest with this member's overrides, paired with the manifest as written, which
    /// identifies it in all members.
    pub(crate) fn manifests(&self) -> impl Iterator<Item = (&Manifest, &Manifest)> {
        self.spec().manifests.iter().zip(&self.written.manifests)
    }

    /// The manifests that Hanse adds for the workload's data driver and source.
    pub(crate) fn added(&self) -> &[Manifest] {
        &self.added
    }

    /// This host's terms for the workload.
    pub(crate) fn consent(&self) -> &Consent {
        &self.consent
    }

    /// Whether the workload has another namespace here, and its pods depend on the original name.
    pub(crate) fn is_harmfully_renamed(&self) -> bool {
        let own = self.key.namespace.as_str();
        self.consent.namespace != own && !self.spec().bound_to_namespace(own).is_empty()
    }

    /// Whether the workload is another owner's.
    pub(crate) fn is_guest(&self) -> bool {
        self.guest
    }

    /// The fence sidecar of the workload's pods, if they have a fence.
    pub(crate) fn fence(&self) -> Option<&Fence<'a>> {
        self.fence.as_ref()
    }

    /// Whether Hanse's containers leave their user to the cluster's admission.
    pub(crate) fn has_assigned_users(&self) -> bool {
        self.image_without_user.is_some()
    }

    /// Removes the default user from Hanse's containers in `object`, if the cluster's admission
    /// assigns their user.
    pub(crate) fn leave_users(&self, object: &mut serde_json::Value) {
        if let Some(image) = self.image_without_user {
            leave_users_to_cluster(object, image);
        }
    }

    /// Returns the data driver's view of the workload in this member, without the password of its
    /// followers. `None` without a role or without fences.
    pub(crate) fn site(&self) -> Option<Site<'_>> {
        let fence = self.fence.as_ref()?;
        Some(Site {
            key: self.key,
            spec: self.spec(),
            role: self.placement.role?,
            image: fence.image,
            fence_key: fence.key,
            password: "",
        })
    }

    /// Whether the workload's objects must exist here without pods: the workload is suspended, or
    /// this member is a standby.
    pub(crate) fn is_idle(&self) -> bool {
        self.written.suspend || self.placement.prepared
    }

    /// Whether the inventory keeps the fences from starting their pods.
    pub(crate) fn holds_pods(&self) -> bool {
        self.inventory
            .as_ref()
            .is_some_and(|known| known.holds_pods)
    }

    /// Whether this follower creates the application's pods before it takes over.
    pub(crate) fn creates_pods_early(&self) -> bool {
        self.placement.orders.is_taker && self.placement.prepared && self.holds_pods()
    }

    /// Whether the workload must never run twice.
    pub(crate) fn is_single(&self) -> bool {
        self.written.placement.mode == Mode::Single
    }

    /// Whether the workload must not run here while this member's lease is over.
    pub(crate) fn stops_with_lease(&self) -> bool {
        self.written.stops_with_lease()
    }

    /// Whether most voters must certify this version before it is applied. An older version could
    /// delete the objects of the applied version, or run on newer data. A stateless workload that
    /// is new here needs no certificate, so that its failover does not wait.
    pub(crate) fn needs_current_version(&self) -> bool {
        let proof = &self.placement.proof;
        let needs = match &self.inventory {
            Some(applied) => applied.signed != [(proof.issuer, proof.sequence)].into(),
            None => self.written.data.is_some() || self.written.has_claims(),
        };
        needs && !is_on(Mutation::CheckVersion)
    }

    /// The assignment, if most voters must certify it before it is applied.
    pub(crate) fn uncertified_assignment(&self) -> Option<Assignment> {
        let certified = self
            .inventory
            .as_ref()
            .and_then(|inventory| inventory.rollout);
        let is_open = |given: &Assignment| self.has_choice || given.test.is_some();
        self.assignment
            .filter(|given| is_open(given) && certified != Some(*given))
            .filter(|_| !is_on(Mutation::CheckRevision))
    }

    /// Whether this revision may still be rolled back, or is the result of a rollback. Nobody has
    /// then asked to delete a PVC.
    pub(crate) fn is_unsettled(&self) -> bool {
        self.assignment
            .is_some_and(|given| given.stable != self.newest)
    }

    /// Whether the author's newest revision has this external resource. A rollback must not delete
    /// a bucket or a database.
    pub(crate) fn keeps_external(&self, id: &ManifestId) -> bool {
        self.externals.contains(id)
    }

    /// The stable revision, if this host applies a newer revision.
    pub(crate) fn fallback(&self) -> Option<u32> {
        let stable = self.assignment.map(|given| given.stable);
        stable.filter(|stable| *stable != self.written.revision())
    }

    /// Sets the usage and the notice of a guest in its inventory.
    pub(crate) fn set_stay(&mut self, stay: Stay) {
        self.inventory.get_or_insert_default().stay = stay;
    }

    /// Sets the observed objects of a source in the workload's inventory.
    pub(crate) fn set_observed(&mut self, observed: SourceObjects) {
        self.inventory.get_or_insert_default().source = Some(observed.into());
    }

    /// Adds entries to the workload's inventory.
    pub(crate) fn add_entries(&mut self, entries: Vec<(ObjectId, Entry)>) {
        self.inventory
            .get_or_insert_default()
            .objects
            .extend(entries);
    }

    /// The target of each route without `acmeChallenge`, by the route's name without a wildcard
    /// label.
    pub(crate) fn challenge_stores(&self) -> BTreeMap<String, ObjectId> {
        let routes = self.spec().traffic.iter();
        let routes = routes.filter(|route| route.acme_challenge.is_none());
        let stores = routes.filter_map(|route| {
            let target = ObjectId::of(self.spec().target_of(route)?, &self.consent.namespace);
            Some((route.base_name().to_owned(), target))
        });
        stores.collect()
    }

    /// The workload's inventory from earlier rounds, with the epoch and the command of this
    /// placement.
    pub(crate) fn take_inventory(&mut self) -> Inventory {
        let mut inventory = self.inventory.take().unwrap_or_default();
        if inventory.rollout != self.assignment {
            inventory.failed_gate = None;
        }
        inventory.rollout = self.assignment;
        if inventory.objects.is_empty() {
            let restarts = self.placement.restarts.as_ref();
            inventory.restarted = restarts.and_then(|restarts| Some(restarts.pod.as_ref()?.epoch));
        }
        let AssignedPlacement { epoch, proof, .. } = self.placement;
        inventory.epoch = *epoch;
        inventory.challenge_stores = self.challenge_stores();
        inventory.bundle.clone_from(&self.written.bundle);
        inventory.federation = Some(self.federation);
        inventory.has_assigned_users = self.has_assigned_users();
        // From `Level::TRUST` on, a command signed with another key is accepted only as the current
        // version.
        if self.is_strict {
            inventory.signed.clear();
        }
        inventory.signed.insert(proof.issuer, proof.sequence);
        inventory
    }
}

/// Why this host refuses a placement.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("its author '{0}' is not a member of this federation")]
    UnknownAuthor(MemberName),
    #[error("its author '{author}' is a member of owner '{actual}', not '{claimed}'")]
    ForeignAuthor {
        author: MemberName,
        actual: OwnerName,
        claimed: OwnerName,
    },
    #[error("it was not signed with the key of '{0}'")]
    ForeignKey(MemberName),
    #[error(
        "its author '{author}' shows no invitation by a cluster of '{owner}' that this member knows: ask '{owner}' whether it is theirs. If it is \
         not, the leader '{leader}' has made it up"
    )]
    Unvouched {
        author: MemberName,
        owner: OwnerName,
        leader: MemberName,
    },
    #[error("its author's signature is not valid: {0}")]
    Unverified(#[from] VerifyError),
    #[error("its author's signature covers a different workload")]
    ForeignProof,
    #[error("its spec is invalid: {0}")]
    Invalid(#[from] SpecError),
    #[error("this host's policies do not allow it: {0}")]
    NotGranted(#[from] grant::Refusal),
    #[error("this host is in '{0}', outside the workload's domicile")]
    OutsideDomicile(String),
    #[error("this host's owner '{0}' is not in `placement.owners`")]
    OwnerNotAllowed(OwnerName),
    #[error(transparent)]
    Sealed(#[from] SealError),
    #[error(
        "it sets `failover.fencing: Sidecar`, but this host's operator has no sidecar configuration (--fence-image and --fence-ask)"
    )]
    NoFence,
    #[error(
        "it sets `spec.data`, but this host's operator has no image configured (--fence-image and --fence-ask)"
    )]
    NoImage,
    #[error("it has `spec.data`, and its role or the password of its followers is missing")]
    NoRole,
    #[error(
        "its author '{author}' has changed it since: this is command {given}, and command {applied} was applied here already"
    )]
    Rewound {
        author: MemberName,
        given: u64,
        applied: u64,
    },
    #[error("its author's command has no revision {0}")]
    UnknownRevision(u32),
    #[error("epoch {given} is older than epoch {applied}, which was applied here already")]
    Stale { given: Epoch, applied: Epoch },
}

/// Runs every check that a host makes by itself, independently of the plan.
pub(crate) fn verify(asked: VerifyInputs<'_>) -> Result<Verified<'_>, Refusal> {
    let signed = proven_spec(&asked)?;
    let (newest, has_choice) = (
        signed.revision(),
        signed.earlier_revisions().next().is_some(),
    );
    let assignment = signed.rollout.as_ref().map(|_| {
        let given = asked.placement.rollout.as_deref().copied();
        given.unwrap_or_else(|| Assignment::settled(newest))
    });
    let externals = signed
        .manifests
        .iter()
        .filter(|manifest| has_choice && manifest.is_external());
    let externals = externals.map(Manifest::id).collect();
    let mut spec = at_due_revision(signed, assignment, asked.inventory.as_ref())?;
    let consent = consent_of_host(&asked, &spec)?;
    let image_without_user = image_without_user(&asked);
    let VerifyInputs {
        key,
        placement,
        member,
        owner,
        mut inventory,
        grants,
        attributes,
        fence,
        assigns_users: _,
        slice,
        is_trial,
        knows_author: _,
        values,
        data_password,
        fence_key,
    } = asked;
    if let Some(values) = values {
        spec.put_values(&values?).map_err(|_| SealError::Foreign)?;
    }
    let mut overridden = spec.in_member(|key| attributes.label((member, owner), key))?;
    if *owner != key.owner {
        let here = overridden.as_ref().unwrap_or(&spec);
        here.check_as_guest()?;
        let (_, granted) = grant::covering_grant(&grants, key, &spec.kinds())?;
        granted.check_external_names(here)?;
    }
    if let Some(inventory) = &mut inventory {
        check_is_newest(slice, placement, is_trial, inventory)?;
    }

    let mut added = Vec::new();
    if let Some(driver) = spec.driver() {
        let here = overridden.get_or_insert_with(|| spec.clone());
        let role = role_of(placement, is_trial).filter(|_| is_trial || !data_password.is_empty());
        let site = Site {
            key,
            spec: here,
            role: role.ok_or(Refusal::NoRole)?,
            image: fence.ok_or(Refusal::NoImage)?,
            fence_key,
            password: &data_password,
        };
        (here.manifests, added) = site.render_under(driver, &placement.orders)?;
    }
    let guard = spec.source.as_ref().and_then(|source| {
        source.helm_guard(key, member, placement.prepared && spec.data.is_some())
    });
    added.extend(
        guard
            .filter(|_| *owner == key.owner)
            .map(Manifest::try_from)
            .transpose()?,
    );
    let fence = match (spec.has_fences(), fence) {
        (false, _) => None,
        (true, Some(image)) => Some(Fence {
            image,
            key: fence_key,
        }),
        (true, None) => return Err(Refusal::NoFence),
    };
    Ok(Verified {
        federation: slice.federation.id,
        fence,
        image_without_user,
        guest: *owner != key.owner,
        is_strict: slice.federation.level >= Level::TRUST,
        key,
        placement,
        share: spec.at_most(&placement.share),
        inventory,
        written: spec,
        overridden,
        added,
        consent,
        assignment,
        newest,
        has_choice,
        externals,
    })
}

/// Returns the operator's image if Hanse's containers leave their user to the cluster's admission.
/// A workload that was already applied, also by an earlier release, keeps its users.
fn image_without_user<'a>(asked: &VerifyInputs<'a>) -> Option<&'a str> {
    let applied = asked
        .inventory
        .as_ref()
        .filter(|known| known.federation.is_some() || !known.objects.is_empty());
    let has_assigned_users = applied.map_or(asked.assigns_users, |known| known.has_assigned_users);
    asked
        .fence
        .filter(|_| has_assigned_users)
        .map(|fence| fence.image.as_str())
}

/// Returns this host's terms, if the host's grants allow the workload and its spec allows this
/// host.
fn consent_of_host(asked: &VerifyInputs<'_>, spec: &WorkloadSpec) -> Result<Consent, Refusal> {
    let (key, owner, jurisdiction) = (asked.key, asked.owner, &asked.attributes.jurisdiction);
    spec.check_as_host(&key.namespace)?;
    let consent = consent(owner, &asked.grants, key, &spec.kinds())?;
    if !allows(&spec.placement.domicile, jurisdiction) {
        return Err(Refusal::OutsideDomicile(jurisdiction.clone()));
    }
    if !spec.placement.owners.allow(&key.owner, owner) {
        return Err(Refusal::OwnerNotAllowed(owner.clone()));
    }
    Ok(consent)
}

/// The specification at the assigned revision, or at the stable revision after a gate has failed
/// here.
fn at_due_revision(
    signed: WorkloadSpec,
    assignment: Option<Assignment>,
    inventory: Option<&Inventory>,
) -> Result<WorkloadSpec, Refusal> {
    let Some(assignment) = assignment else {
        return Ok(signed);
    };
    let has_failed = inventory.is_some_and(|inventory| inventory.failure_in(&assignment).is_some());
    let revision = match assignment.test {
        Some(test) if test.reverts && has_failed => assignment.stable,
        Some(_) | None => assignment.revision,
    };
    let spec = signed.at_revision(revision);
    spec.ok_or(Refusal::UnknownRevision(revision))
}

/// Returns this member's role for `spec.data`. Only a placement that runs is the primary.
fn role_of(placement: &AssignedPlacement, is_trial: bool) -> Option<Role> {
    match (placement.role, placement.prepared) {
        (None, false) if is_trial => Some(Role::Primary),
        (None, true) if is_trial => Some(Role::Follower { handover: None }),
        (role, is_standby) => role.filter(|role| is_standby != (*role == Role::Primary)),
    }
}

/// Refuses a placement that is older than the applied placement.
fn check_is_newest(
    slice: &Slice,
    placement: &AssignedPlacement,
    is_trial: bool,
    inventory: &mut Inventory,
) -> Result<(), Refusal> {
    let (given, applied) = (placement.epoch, inventory.epoch_in(&slice.federation.id));
    if applied > given {
        return Err(Refusal::Stale { given, applied });
    }
    inventory.forget_numbers_of_others(&slice.federation);
    let proof = &placement.proof;
    let last = inventory.signed.get(&proof.issuer);
    if let Some(applied) = last.filter(|last| **last > proof.sequence && !is_trial) {
        return Err(Refusal::Rewound {
            author: placement.home.clone(),
            given: proof.sequence,
            applied: *applied,
        });
    }
    Ok(())
}

/// The specification, if a member of the workload's owner signed it.
fn proven_spec(asked: &VerifyInputs<'_>) -> Result<WorkloadSpec, Refusal> {
    let VerifyInputs {
        slice,
        key,
        placement,
        is_trial,
        knows_author,
        ..
    } = asked;
    let author = &placement.home;
    let row = slice
        .members
        .get(author)
        .ok_or_else(|| Refusal::UnknownAuthor(author.clone()))?;
    if row.owner != key.owner {
        return Err(Refusal::ForeignAuthor {
            author: author.clone(),
            actual: row.owner.clone(),
            claimed: key.owner.clone(),
        });
    }
    // From `Level::TRUST` on the author may have rotated its key, and `knows_author` decides.
    if row.key != placement.proof.issuer && slice.federation.level < Level::TRUST {
        return Err(Refusal::ForeignKey(author.clone()));
    }
    if !knows_author {
        return Err(Refusal::Unvouched {
            author: author.clone(),
            owner: key.owner.clone(),
            leader: slice.federation.leader.clone(),
        });
    }
    match placement.proof.verify(&slice.federation.id)? {
        Command::PutWorkload {
            key: proven, spec, ..
        } if proven == **key && !is_trial => Ok(spec),
        Command::Try { key: proven, spec } if proven == **key && *is_trial => Ok(spec),
        _ => Err(Refusal::ForeignProof),
    }
}

#[cfg(test)]
mod tests;
