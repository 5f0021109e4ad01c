//! The claims of the driver `Volumes`, in sets that each have a mover and a store.
//!
//! A set is the claims that must be on one node, because a pod mounts them together. So each
//! ordinal of a `StatefulSet` has a set of its own. Before the edition of level 5, all claims of a
//! workload are one set.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::driver::{CLAIM, DATA_LABEL, object_name};
use crate::{
    capacity::thousandths,
    id::WorkloadKey,
    json::Json,
    level::Level,
    workload::{Consistency, Manifest, Runs, WorkloadSpec, fence_users, references},
};

/// Annotation on a `StatefulSet`: the size of each claim that has outgrown its template, as a JSON
/// object by the claim's name.
pub(crate) const CLAIM_SIZES_ANNOTATION: &str = "hanse.dev/claim-sizes";

/// Annotation on a `StatefulSet`: the ordinals beyond its replicas whose claims still exist, with
/// commas.
pub(crate) const IDLE_ORDINALS_ANNOTATION: &str = "hanse.dev/idle-ordinals";

/// The label of a mover's pod that the movers of a `StatefulSet`'s ordinals have in common.
pub(super) const SET_LABEL: &str = "hanse.dev/volume-set";

/// Kubernetes gives this label to the pods of a `StatefulSet`, and Hanse gives it to their movers.
pub(super) const INDEX_LABEL: &str = "apps.kubernetes.io/pod-index";

/// For each copy, each mover connects to every other mover of its member.
pub(crate) const MAX_SETS: usize = 32;

/// The marker of a volume names all volumes of its set.
pub(super) const MAX_CLAIMS: usize = 16;

/// A claim to copy.
#[derive(Clone)]
pub(super) struct Claim<'a> {
    pub(super) name: String,
    /// Its manifest, or its template.
    pub(super) object: &'a Json,
    /// The `StatefulSet` with its template, and its ordinal.
    pub(super) origin: Option<(&'a Manifest, u64)>,
}

/// The template of pods that mount claims.
#[derive(Clone)]
pub(super) struct Mounting<'a> {
    pub(super) manifest: &'a Manifest,
    /// The JSON pointer to the pods' specification.
    pub(super) pointer: String,
    pub(super) pod: &'a Json,
}

/// The claims of one mover.
pub(super) struct VolumeSet<'a> {
    pub(super) claims: Vec<Claim<'a>>,
    pub(super) pods: Vec<Mounting<'a>>,
    /// Whether it is the only set of an earlier edition, whose objects have no suffix.
    pub(super) is_sole: bool,
    /// Whether pods on any node mount its claims. They then get no guard and no pause, which both
    /// need the mover's node.
    pub(super) spans_nodes: bool,
}

impl Claim<'_> {
    /// Its requested size, as a quantity.
    pub(super) fn size(&self) -> Value {
        let sizes = self.origin.and_then(|(set, _)| {
            let text = set.object()["metadata"]["annotations"][CLAIM_SIZES_ANNOTATION].as_str()?;
            serde_json::from_str::<BTreeMap<String, String>>(text).ok()
        });
        match sizes.as_ref().and_then(|sizes| sizes.get(&self.name)) {
            Some(size) => json!(size),
            None => Value::from(&self.object["spec"]["resources"]["requests"]["storage"]),
        }
    }

    pub(super) fn bytes(&self) -> Option<u64> {
        Some(thousandths(self.size().to_string().trim_matches('"'))? / 1_000)
    }

    fn is_read_write_many(&self) -> bool {
        let mut modes = self.object["spec"]["accessModes"].parts();
        modes.any(|mode| *mode == "ReadWriteMany")
    }
}

impl<'a> Mounting<'a> {
    pub(super) fn labels(&self) -> &'a Json {
        let template = self.pointer.strip_suffix("/spec").unwrap_or_default();
        &self.manifest.object().pointer(template).unwrap_or(self.pod)["metadata"]["labels"]
    }

    /// The name of its volume for `claim`, if any of its pods mounts that claim.
    fn volume_of(&self, claim: &Claim<'a>) -> Option<&'a str> {
        if claim
            .origin
            .is_some_and(|(set, _)| std::ptr::eq(set, self.manifest))
        {
            return claim.object["metadata"]["name"].as_str();
        }
        let mut volumes = self.pod["volumes"].parts();
        volumes.find(|it| it["persistentVolumeClaim"]["claimName"] == claim.name.as_str())?["name"]
            .as_str()
    }

    /// The users of the containers that mount any of `claims`.
    fn users_of(&self, claims: &[Claim<'a>]) -> BTreeSet<u64> {
        let volumes: Vec<_> = claims.iter().filter_map(|it| self.volume_of(it)).collect();
        let mounts_a_claim = |container: &&Json| {
            let mut mounts = container["volumeMounts"].parts();
            mounts.any(|mount| volumes.iter().any(|name| mount["name"] == *name))
        };
        let containers = self.pod["initContainers"]
            .parts()
            .chain(self.pod["containers"].parts());
        let of_pod = self.pod["securityContext"]["runAsUser"].as_u64();
        containers
            .filter(mounts_a_claim)
            .map(|it| {
                it["securityContext"]["runAsUser"]
                    .as_u64()
                    .or(of_pod)
                    .unwrap_or(0)
            })
            .collect()
    }
}

impl<'a> VolumeSet<'a> {
    /// The `StatefulSet` and the ordinal of the only pod that mounts its claims.
    pub(super) fn ordinal(&self) -> Option<(&'a Manifest, u64)> {
        let (set, ordinal) = self.claims.first()?.origin.filter(|_| !self.is_sole)?;
        let is_of_pod = |claim: &Claim<'_>| {
            claim
                .origin
                .is_some_and(|(other, number)| other.name == set.name && number == ordinal)
        };
        self.claims.iter().all(is_of_pod).then_some((set, ordinal))
    }

    fn first_claim(&self) -> &str {
        let names = self.claims.iter().map(|claim| claim.name.as_str());
        names.min().unwrap_or_default()
    }

    /// The name of its mover's Deployment and Service.
    pub(super) fn name(&self, key: &WorkloadKey) -> String {
        if self.is_sole {
            return object_name(key);
        }
        format!("{}-{}", object_name(key), short_hash(self.first_claim()))
    }

    /// The name of its store's claim. A `StatefulSet` derives that name from a template, so that
    /// each pod mounts the store of its ordinal.
    pub(super) fn store(&self, key: &WorkloadKey) -> String {
        match self.ordinal() {
            Some((set, ordinal)) => format!("{}-{}-{ordinal}", object_name(key), set.name),
            None => self.name(key),
        }
    }

    /// The labels of its mover's pod, without the ordinal.
    pub(super) fn common_labels(&self, key: &WorkloadKey) -> Value {
        let mut labels = json!({DATA_LABEL: key.id()});
        if !self.is_sole {
            let name = self.ordinal().map(|(set, _)| set.to_string());
            labels[SET_LABEL] = json!(short_hash(
                name.as_deref().unwrap_or_else(|| self.first_claim())
            ));
        }
        labels
    }

    /// The name of its mover, and the labels that select only this mover's pod.
    pub(super) fn endpoint(&self, key: &WorkloadKey) -> (String, Value) {
        let mut labels = self.common_labels(key);
        if let Some((_, ordinal)) = self.ordinal() {
            labels[INDEX_LABEL] = json!(ordinal.to_string());
        }
        (self.name(key), labels)
    }

    /// The mover runs as the application's user. If that is root, or not one known user, it needs
    /// root to read files and set their owners.
    pub(super) fn user(&self) -> u64 {
        let mut users = BTreeSet::new();
        for mounting in &self.pods {
            let of_claims = mounting.users_of(&self.claims);
            if self.is_sole || of_claims.is_empty() {
                users.extend(
                    Value::from(mounting.pod)
                        .as_object()
                        .map_or_default(fence_users),
                );
            } else {
                users.extend(of_claims);
            }
        }
        users
            .first()
            .copied()
            .filter(|_| users.len() == 1)
            .unwrap_or(0)
    }

    /// Whether the pods at `pointer` in `manifest` mount any of its claims.
    pub(super) fn is_mounted_at(&self, manifest: &Manifest, pointer: &str) -> bool {
        self.pods.iter().any(|mounting| {
            mounting.manifest.id() == manifest.id()
                && mounting.pointer == pointer
                && (self.is_sole
                    || self
                        .claims
                        .iter()
                        .any(|it| mounting.volume_of(it).is_some()))
        })
    }
}

/// Keeps the size of a claim that somebody has expanded, because the API server refuses a smaller
/// size.
pub fn keep_claim_size(wanted: &mut Value, live: &Value) {
    const SIZE: &str = "/spec/resources/requests/storage";
    let bytes = |size: &Value| thousandths(size.to_string().trim_matches('"'));
    if wanted["kind"] == CLAIM
        && let Some((wanted, live)) = wanted.pointer_mut(SIZE).zip(live.pointer(SIZE))
        && bytes(live) > bytes(wanted)
    {
        wanted.clone_from(live);
    }
}

pub(super) fn short_hash(name: &str) -> String {
    hex::encode(&Sha256::digest(name)[..4])
}

impl WorkloadSpec {
    /// The sets of its edition. The sets that can be paused come first.
    pub(super) fn volume_sets(&self) -> Vec<VolumeSet<'_>> {
        if self.is_whole() {
            return self.separate_sets();
        }
        let claims = self.claims_up_to(|_| 1);
        let spans_nodes = self.is_job()
            && !self.pauses_for_copies()
            && claims.iter().all(Claim::is_read_write_many);
        vec![VolumeSet {
            claims,
            pods: self.mountings(),
            is_sole: true,
            spans_nodes,
        }]
    }

    /// Whether its copied claims may be on several nodes.
    pub(crate) fn has_several_volume_sets(&self) -> bool {
        self.copies_volumes() && self.separate_sets().len() > 1
    }

    /// Whether it copies from several snapshots, which are of one moment only in a pause.
    pub(crate) fn snapshots_several_claims(&self) -> bool {
        self.data.as_ref().map(|data| data.consistency) == Some(Consistency::Snapshot)
            && self.claims_up_to(|set| self.most_pods(set)).len() > 1
    }

    pub(crate) fn needs_root_mover(&self) -> bool {
        self.copies_volumes() && self.volume_sets().iter().any(|set| set.user() == 0)
    }

    /// The first object whose pods mount a claim and name no `SELinux` level, which their mover
    /// would inherit.
    #[must_use]
    pub fn lacks_selinux_level(&self) -> Option<&Manifest> {
        let has_level =
            |holder: &Json| !holder["securityContext"]["seLinuxOptions"]["level"].is_null();
        let mut mountings = self.mountings().into_iter();
        let lacking =
            mountings.find(|it| !has_level(it.pod) && !it.pod["containers"].parts().any(has_level));
        lacking.map(|mounting| mounting.manifest)
    }

    /// The claims that pods on several nodes share, and that are therefore copied file by file.
    #[must_use]
    pub fn unpaused_claims(&self) -> Vec<String> {
        let sets = self.volume_sets().into_iter().filter(|set| set.spans_nodes);
        sets.flat_map(|set| set.claims)
            .map(|claim| claim.name)
            .collect()
    }

    fn separate_sets(&self) -> Vec<VolumeSet<'_>> {
        let mountings = self.mountings();
        let claims = self.claims_up_to(|set| self.most_pods(set));
        let (shared, local): (Vec<_>, Vec<_>) = claims
            .into_iter()
            .partition(|claim| self.is_shared(claim, &mountings));
        let mut groups: Vec<_> = local.into_iter().map(|claim| vec![claim]).collect();
        for mounting in &mountings {
            join_by_pod(&mut groups, mounting);
        }
        groups.sort_by_cached_key(|group| group.iter().map(|claim| claim.name.clone()).min());
        let local = groups.into_iter().map(|claims| (claims, false));
        let shared = shared.into_iter().map(|claim| (vec![claim], true));
        let mut sets = Vec::new();
        for (claims, spans_nodes) in local.chain(shared) {
            let mut pods = mountings.clone();
            pods.retain(|mounting| {
                claims
                    .iter()
                    .any(|claim| mounting.volume_of(claim).is_some())
            });
            // A claim that only hooks mount is copied as any pod of the application would read it.
            if pods.is_empty() {
                pods.extend(mountings.first().cloned());
            }
            sets.push(VolumeSet {
                claims,
                pods,
                is_sole: false,
                spans_nodes,
            });
        }
        sets
    }

    /// Whether several pods mount a claim that does not tie them to one node.
    fn is_shared<'a>(&self, claim: &Claim<'a>, mountings: &[Mounting<'a>]) -> bool {
        let users = mountings.iter().filter(|it| it.volume_of(claim).is_some());
        let pods: u64 = users.map(|it| self.most_pods(it.manifest)).sum();
        claim.origin.is_none() && claim.is_read_write_many() && pods > 1
    }

    /// The most pods that an object runs at once; two if that number is not known. An object
    /// without replicas keeps its first claims.
    fn most_pods(&self, manifest: &Manifest) -> u64 {
        match manifest.group_kind().runs() {
            Runs::Replicas | Runs::NamedReplicas => {
                let autoscaler = self.autoscaler_of(&manifest.id());
                let count = || self.count_of(manifest, self.placement.replicas);
                autoscaler.map_or_else(count, |it| it.max).max(1).into()
            }
            Runs::Pod | Runs::ScheduledJobs | Runs::Nothing | Runs::Storage => 1,
            Runs::Daemons | Runs::Job | Runs::CustomJob | Runs::Groups => 2,
        }
    }

    /// The claims among the manifests, and the claims of as many ordinals as `ordinals` names. The
    /// list ends once it is beyond all limits.
    fn claims_up_to(&self, ordinals: impl Fn(&Manifest) -> u64) -> Vec<Claim<'_>> {
        let mut claims = Vec::new();
        for manifest in &self.manifests {
            if manifest.api_version == "v1" && manifest.kind == CLAIM {
                claims.push(Claim {
                    name: manifest.name.clone(),
                    object: manifest.object(),
                    origin: None,
                });
            }
            let set = &manifest.object()["spec"];
            let first = set["ordinals"]["start"].as_u64().unwrap_or(0);
            for template in set["volumeClaimTemplates"].as_array().unwrap_or_default() {
                let name = template["metadata"]["name"].as_str().unwrap_or_default();
                let room = (MAX_SETS * MAX_CLAIMS).saturating_sub(claims.len()) + 1;
                let running = (0..ordinals(manifest)).take(room);
                let mut all: BTreeSet<_> = running.map(|it| first.saturating_add(it)).collect();
                all.extend(self.idle_ordinals(manifest));
                for ordinal in all.into_iter().take(room) {
                    claims.push(Claim {
                        name: format!("{name}-{}-{ordinal}", manifest.name),
                        object: template,
                        origin: Some((manifest, ordinal)),
                    });
                }
            }
        }
        claims
    }

    /// The ordinals of a `StatefulSet` that have claims and no pod.
    fn idle_ordinals(&self, set: &Manifest) -> Vec<u64> {
        let text = set.object()["metadata"]["annotations"][IDLE_ORDINALS_ANNOTATION].as_str();
        let text = text.filter(|_| self.edition >= Level::KEPT_COPIES);
        let ordinals = text.unwrap_or_default().split(',').take(MAX_SETS);
        ordinals
            .filter_map(|ordinal| ordinal.parse().ok())
            .collect()
    }

    /// Whether it copies claims that a `StatefulSet` has kept after scaling down.
    pub(crate) fn has_idle_claims(&self) -> bool {
        let is_annotated = |manifest: &Manifest| {
            !manifest.object()["metadata"]["annotations"][IDLE_ORDINALS_ANNOTATION].is_null()
        };
        self.copies_volumes() && self.manifests.iter().any(is_annotated)
    }

    /// Whether the claim or the store of this name belongs to an ordinal of a `StatefulSet` with
    /// `whenScaled: Delete`.
    #[doc(hidden)]
    #[must_use]
    pub fn deletes_when_scaled(&self, key: &WorkloadKey, claim: &str) -> bool {
        let Some((stem, _)) = claim
            .rsplit_once('-')
            .filter(|(_, ordinal)| ordinal.parse::<u64>().is_ok())
        else {
            return false;
        };
        let store = object_name(key);
        self.manifests.iter().any(|set| {
            let spec = &set.object()["spec"];
            let templates = spec["volumeClaimTemplates"].parts();
            let mut names = templates
                .filter_map(|template| template["metadata"]["name"].as_str())
                .chain([store.as_str()]);
            spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete"
                && names.any(|name| stem == format!("{name}-{}", set.name))
        })
    }

    /// The names of the claims that it copies.
    #[doc(hidden)]
    #[must_use]
    pub fn copied_claims(&self) -> Vec<String> {
        let sets = self
            .volume_sets()
            .into_iter()
            .filter(|_| self.copies_volumes());
        sets.flat_map(|set| set.claims)
            .map(|claim| claim.name)
            .collect()
    }

    /// The templates of its pods that mount a claim.
    pub(super) fn mountings(&self) -> Vec<Mounting<'_>> {
        let mounts = |value: &Json| references(value).iter().any(|id| id.group_kind.is_volume());
        let mut mountings = Vec::new();
        for manifest in &self.manifests {
            let object = manifest.object();
            for pointer in manifest.pod_pointers() {
                let Some(pod) = object.pointer(&pointer) else {
                    continue;
                };
                let has_claims = if manifest.group_kind().has_nested_pods() {
                    self.knows_kind_of(manifest) && mounts(pod)
                } else {
                    mounts(object) || !object["spec"]["volumeClaimTemplates"].is_null()
                };
                mountings.extend(has_claims.then_some(Mounting {
                    manifest,
                    pointer,
                    pod,
                }));
            }
        }
        mountings
    }
}

/// Joins the groups whose claims one pod of `mounting` has. If its pods have a claim in common,
/// they all share that claim's node.
fn join_by_pod<'a>(groups: &mut Vec<Vec<Claim<'a>>>, mounting: &Mounting<'a>) {
    let own_ordinal = |claim: &Claim<'_>| {
        let origin = claim
            .origin
            .filter(|(set, _)| std::ptr::eq(*set, mounting.manifest));
        origin.map(|(_, ordinal)| ordinal)
    };
    let mounted = groups
        .iter()
        .flatten()
        .filter(|claim| mounting.volume_of(claim).is_some());
    let mut pods: BTreeSet<_> = mounted.map(own_ordinal).collect();
    if pods.contains(&None) {
        pods = [None].into();
    }
    for ordinal in pods {
        let is_of_pod = |claim: &Claim<'a>| {
            mounting.volume_of(claim).is_some()
                && (ordinal.is_none() || own_ordinal(claim) == ordinal)
        };
        let joined = groups.extract_if(.., |group| group.iter().any(is_of_pod));
        let joined = joined.flatten().collect();
        groups.push(joined);
    }
}
