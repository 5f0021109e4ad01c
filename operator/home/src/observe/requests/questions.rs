//! Answers the CLI's questions: the reasons for a placement, and the effects of a change.
//!
//! The CLI reaches the federation only through the API server: it creates a `ConfigMap` labelled
//! `asked`. This module asks the leader, writes the answer into the same `ConfigMap`, and labels it
//! `answered`. Nothing is changed by a question, and the leader answers about workloads of this
//! member's owner only. A user who may not write `ConfigMap`s asks through an `Inspection`.

use hanse_core::{
    command::Attributes,
    fields,
    grant::Grant,
    id::{MemberName, OwnerName, WorkloadKey},
    inquiry::{self, Answer},
    schedule::Change,
    slice::Slice,
    statement::Statement,
    workload::WorkloadSpec,
};
use hanse_crds::{
    FederatedWorkload, Inspection, Loss, Member, Question, names, policy::WholePolicy,
};
use hanse_operator_member::{
    cluster::{
        CallError, Cluster, merging, optional,
        watched::{ObjectKey, Watched},
        watching,
        work_queue::{Next, WorkQueue},
    },
    identity::OwnMember as _,
    peer::Peers,
    seal::AgeKey,
    uplink::Uplink,
};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, ResourceExt, api::Patch};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::{checkup, evidence};
use crate::observe::{
    convert::Convert as _,
    member::{attributes_of, hosting_policy::grants_of},
    workloads::{definitions::Definitions, sealing::Sealing},
};

/// The largest answer, in bytes: with it the `ConfigMap` is below the 1 MiB that an API server
/// takes. An `Inspection` takes as much.
const MAX_ANSWER_BYTES: usize = 900 * 1024;

/// Observes until `stop`.
pub(in crate::observe) async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    peers: &Peers,
    definitions: &Definitions,
    sealing: &Sealing<'_>,
    stop: &CancellationToken,
) {
    let maps = Watched::<ConfigMap>::default();
    let work_queue = WorkQueue::new();
    maps.tell(&work_queue);
    let asked = format!("{}={}", names::QUESTION_LABEL, names::QUESTION_ASKED);
    let config = watching().labels(&asked);
    let api = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    tokio::join!(
        maps.keep(api, config, stop),
        work_queue.work(1, stop, |key| round(
            cluster,
            uplink,
            peers,
            definitions,
            sealing,
            &maps,
            key
        )),
    );
}

async fn round(
    cluster: &Cluster,
    uplink: &Uplink,
    peers: &Peers,
    definitions: &Definitions,
    sealing: &Sealing<'_>,
    maps: &Watched<ConfigMap>,
    key: ObjectKey,
) -> Next {
    let Some(Ok(map)) = maps.get(&key) else {
        return Next::Done;
    };
    // The answer is put into the cache before the watch shows it, so that no question is answered
    // twice.
    let label = map.labels().get(names::QUESTION_LABEL);
    if label.map(String::as_str) != Some(names::QUESTION_ASKED) {
        return Next::Done;
    }
    let Some(slice) = uplink.slice().borrow().clone() else {
        return Next::Retry;
    };
    let known = Known {
        slice: &slice,
        definitions,
    };
    let answer = answer(cluster, uplink, peers, sealing, &map, &known).await;
    match write(cluster, maps, &map, &answer).await {
        Ok(()) => Next::Done,
        Err(error) => {
            tracing::warn!(question = map.name_any(), %error, "cannot answer a CLI query, retrying");
            Next::Retry
        }
    }
}

/// The state against which a question is read.
struct Known<'a> {
    slice: &'a Slice,
    definitions: &'a Definitions,
}

/// A question whose workloads are not sealed yet.
#[derive(Debug, PartialEq)]
enum Unsealed {
    ForLeader(inquiry::Question),
    ForHosts(WorkloadKey, Box<WorkloadSpec>),
}

/// The question in `map`. The CLI encrypts a question that has workloads in it.
fn text_of(map: &ConfigMap, uplink: &Uplink) -> Option<String> {
    let Some(file) = map
        .binary_data
        .as_ref()
        .and_then(|files| files.get(names::QUESTION_KEY))
    else {
        return map.data.as_ref()?.get(names::QUESTION_KEY).cloned();
    };
    let plain = uplink
        .ring()
        .keys()
        .iter()
        .find_map(|own| AgeKey::for_questions(own).decrypt(&file.0))?;
    String::from_utf8(plain).ok()
}

/// The question as it may leave this cluster.
async fn sealed(
    question: Unsealed,
    uplink: &Uplink,
    sealing: &Sealing<'_>,
    slice: &Slice,
) -> Result<inquiry::Question, String> {
    match question {
        Unsealed::ForHosts(key, spec) => {
            let stored = slice
                .workload(&key)
                .filter(|row| !row.removed && spec.has_secrets() && row.is_signed(&key, slice));
            if let Some(stored) = stored {
                let current = Statement::Current {
                    workload: key.clone(),
                    signature: stored.proof.signature,
                };
                uplink.certify(current).await.map_err(|why| {
                    format!("cannot verify the stored workload, ask again: {why}")
                })?;
            }
            let spec = sealing
                .for_question(&key, *spec, stored.map(|row| &*row.spec))
                .await;
            Ok(uplink.trial(key, spec.map_err(|error| error.to_string())?))
        }
        Unsealed::ForLeader(mut question) => {
            if let inquiry::Question::Simulate { changes } = &mut question
                && uplink.is_strict()
            {
                for change in changes {
                    if let Change::Put { spec, .. } = change
                        && spec.has_secrets()
                    {
                        spec.withhold_values();
                    }
                }
            }
            Ok(question)
        }
    }
}

async fn answer(
    cluster: &Cluster,
    uplink: &Uplink,
    peers: &Peers,
    sealing: &Sealing<'_>,
    map: &ConfigMap,
    known: &Known<'_>,
) -> Answer {
    let text = &text_of(map, uplink).unwrap_or_default();
    if matches!(serde_json::from_str(text), Ok(Question::Check {})) {
        return checkup::answer(cluster, peers, known.slice).await;
    }
    if let Ok(Question::Submit { envelope }) = serde_json::from_str(text) {
        return evidence::submit(uplink, known.slice, envelope).await;
    }
    let question = async {
        sealed(
            read(text, &cluster.member, known)?,
            uplink,
            sealing,
            known.slice,
        )
        .await
    };
    let question = match question.await {
        Ok(question) => question,
        Err(reason) => return Answer::Refused { reason },
    };
    match uplink.ask(question).await {
        Ok(Answer::Reported { report }) => evidence::sign(uplink, report).await,
        Ok(answer) => answer,
        Err(error) => Answer::Refused {
            reason: error.to_string(),
        },
    }
}

/// The answer, as JSON, to the question in an `Inspection`.
pub(super) async fn answer_viewer(
    cluster: &Cluster,
    uplink: &Uplink,
    object: &Inspection,
) -> String {
    let answer = ask_for_viewer(cluster, uplink, object).await;
    encoded(&answer.unwrap_or_else(|reason| Answer::Refused { reason }))
}

async fn ask_for_viewer(
    cluster: &Cluster,
    uplink: &Uplink,
    object: &Inspection,
) -> Result<Answer, String> {
    // In any other namespace, the right to create an Inspection covers only the workloads of that
    // namespace.
    if object.metadata.namespace.as_deref() != Some(cluster.namespace.as_str()) {
        return Err(format!(
            "it answers questions only in its own namespace: use --operator-namespace {}",
            cluster.namespace
        ));
    }
    let slice = uplink.slice().borrow().clone();
    let slice = slice.ok_or("this member reaches no leader: see `kubectl hanse status`")?;
    let question = read_for_viewer(&object.spec.query, &cluster.member, &slice)?;
    uplink
        .ask(question)
        .await
        .map_err(|error| error.to_string())
}

/// A viewer's question has no manifest, so it needs neither definitions nor sealing.
fn read_for_viewer(
    text: &str,
    member: &MemberName,
    slice: &Slice,
) -> Result<inquiry::Question, String> {
    let refusal =
        || "an Inspection cannot carry this question: ask it through a ConfigMap".to_owned();
    if serde_json::from_str::<Question>(text).is_ok_and(|question| !question.is_for_viewers()) {
        return Err(refusal());
    }
    let known = Known {
        slice,
        definitions: &Definitions::default(),
    };
    match read(text, member, &known)? {
        Unsealed::ForLeader(question) => Ok(question),
        Unsealed::ForHosts(..) => Err(refusal()),
    }
}

/// The question in the ledger's types.
fn read(text: &str, member: &MemberName, known: &Known<'_>) -> Result<Unsealed, String> {
    let question =
        serde_json::from_str(text).map_err(|error| format!("cannot parse the query: {error}"))?;
    let own = known.slice.members.get(member);
    let owner = own.map(|row| row.owner.clone());
    let owner = owner.ok_or("this cluster is not a member of the federation any more")?;
    match question {
        Question::Explain { namespace, name } => {
            let workload = key(&owner, &namespace, &name)?;
            Ok(inquiry::Question::Explain { workload })
        }
        Question::History { namespace, name } => {
            let workload = key(&owner, &namespace, &name)?;
            Ok(inquiry::Question::History { workload })
        }
        Question::Outages {} => Ok(inquiry::Question::Outages),
        Question::Moves {} => Ok(inquiry::Question::Moves),
        Question::Check {} | Question::Submit { .. } => {
            Err("this is no question for the leader".to_owned())
        }
        Question::Offers { namespace } => {
            let namespace = key(&owner, &namespace, "any")?.namespace;
            Ok(inquiry::Question::Offers { namespace })
        }
        Question::Standards {} => Ok(inquiry::Question::Standards { all_members: true }),
        Question::Usage { month, hosted } => {
            let month = month.parse().map_err(|why| format!("the month {why}"))?;
            Ok(inquiry::Question::Usage { month, hosted })
        }
        Question::Report { namespace, name } => {
            let workload = key(&owner, &namespace, &name)?;
            Ok(inquiry::Question::Evidence { workload })
        }
        Question::Drain {} => Ok(inquiry::Question::Drain),
        Question::Diff { workload } => {
            let (key, spec) = put(&owner, &parsed(&workload)?, known)?;
            return Ok(Unsealed::ForHosts(key, spec.into()));
        }
        Question::Simulate { lose, objects } => {
            let mut changes: Vec<_> = lose.into_iter().map(loss).collect();
            changes.extend(applied(&owner, &objects, known)?);
            Ok(inquiry::Question::Simulate { changes })
        }
    }
    .map(Unsealed::ForLeader)
}

fn key(owner: &OwnerName, namespace: &str, name: &str) -> Result<WorkloadKey, String> {
    let key = format!("{owner}/{namespace}/{name}").parse();
    key.map_err(|error: hanse_core::id::ParseIdError| error.to_string())
}

fn loss(Loss { domain, name }: Loss) -> Change {
    Change::Lose {
        domain: domain.convert(),
        name,
    }
}

/// The changes that applying these objects would make.
fn applied(owner: &OwnerName, objects: &[Value], known: &Known<'_>) -> Result<Vec<Change>, String> {
    let mut grants: Vec<Grant> = Vec::new();
    let mut changes = Vec::new();
    for object in objects {
        match object["kind"].as_str() {
            Some("HostingPolicy") => {
                let policy: WholePolicy = parsed(object)?;
                grants.extend(grants_of(&policy).map_err(|error| error.to_string())?);
            }
            Some("Member") => changes.push(added(owner, &parsed(object)?)?),
            Some("FederatedWorkload") => {
                let (key, spec) = put(owner, &parsed(object)?, known)?;
                let spec = Box::new(spec);
                changes.push(Change::Put { key, spec });
            }
            kind => {
                return Err(format!(
                    "'{}' has a kind that cannot be simulated: use Member, HostingPolicy or FederatedWorkload",
                    kind.unwrap_or_default()
                ));
            }
        }
    }
    let mut members = 0;
    for change in &mut changes {
        if let Change::Add { grants: own, .. } = change {
            own.clone_from(&grants);
            members += 1;
        }
    }
    if members == 0 && !grants.is_empty() {
        return Err("simulating a HostingPolicy requires its Member".to_owned());
    }
    Ok(changes)
}

/// A member is of the owner in its status, or of this owner.
fn added(own: &OwnerName, member: &Member) -> Result<Change, String> {
    let named = |error: hanse_core::id::ParseIdError| error.to_string();
    let status = member.status.as_ref();
    let owner = match status.and_then(|status| status.owner.as_deref()) {
        Some(owner) => owner.parse().map_err(named)?,
        None => own.clone(),
    };
    let attributes: Attributes = attributes_of(&member.spec);
    Ok(Change::Add {
        name: member.name_any().parse().map_err(named)?,
        owner,
        attributes,
        grants: Vec::new(),
    })
}

fn put(
    owner: &OwnerName,
    workload: &FederatedWorkload,
    known: &Known<'_>,
) -> Result<(WorkloadKey, WorkloadSpec), String> {
    let namespace = workload.namespace().unwrap_or_else(|| "default".to_owned());
    let key = key(owner, &namespace, &workload.name_any())?;
    let before = known.slice.workload(&key).map(|owned| &*owned.spec);
    let level = known.slice.federation.level;
    let definitions = known.definitions;
    let spec = definitions.spec_of(&workload.spec, &key.namespace, before, level);
    let spec = spec.map_err(|error| error.to_string())?;
    Ok((key, spec))
}

fn parsed<T: DeserializeOwned>(object: &Value) -> Result<T, String> {
    let name = fields::name(object);
    T::deserialize(object).map_err(|error| {
        format!(
            "cannot parse {} '{name}': {error}",
            object["kind"].as_str().unwrap_or_default()
        )
    })
}

/// The answer as JSON, or a refusal if that is too large.
fn encoded(answer: &Answer) -> String {
    let mut text = serde_json::to_string(answer).unwrap_or_default();
    if text.len() > MAX_ANSWER_BYTES {
        let reason = format!(
            "the response has {} bytes, and at most {MAX_ANSWER_BYTES} fit into an object: narrow the query",
            text.len()
        );
        text = serde_json::to_string(&Answer::Refused { reason }).unwrap_or_default();
    }
    text
}

async fn write(
    cluster: &Cluster,
    maps: &Watched<ConfigMap>,
    map: &ConfigMap,
    answer: &Answer,
) -> Result<(), CallError> {
    let text = encoded(answer);
    let patch = json!({
        "metadata": {"uid": map.metadata.uid, "labels": {names::QUESTION_LABEL: names::QUESTION_ANSWERED}},
        "data": {names::ANSWER_KEY: text},
    });
    let api: Api<ConfigMap> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let name = map.name_any();
    if let Some(answered) = optional(api.patch(&name, &merging(), &Patch::Merge(&patch))).await? {
        maps.replace(answered);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use hanse_operator_member::fixture::slice;

    fn asked(question: &Value) -> Result<inquiry::Question, String> {
        let member = "acme-1".parse().unwrap();
        let known = Known {
            slice: &slice("acme", "acme-1", 20),
            definitions: &Definitions::default(),
        };
        read(&question.to_string(), &member, &known).map(|unsealed| match unsealed {
            Unsealed::ForLeader(question) => question,
            Unsealed::ForHosts(workload, _) => inquiry::Question::Explain { workload },
        })
    }

    #[test]
    fn a_question_about_a_workload_is_about_one_of_this_owner() {
        let question = json!({"explain": {"namespace": "shop", "name": "web"}});
        let workload = "acme/shop/web".parse().unwrap();
        assert_eq!(
            asked(&question),
            Ok(inquiry::Question::Explain { workload })
        );
    }

    #[test]
    fn a_policy_is_of_the_member_that_is_tried_with_it() {
        let member = json!({
            "apiVersion": "hanse.dev/v1alpha1", "kind": "Member", "metadata": {"name": "beta-1"},
            "spec": {"provider": "ovh"}, "status": {"owner": "beta"},
        });
        let policy = json!({
            "apiVersion": "hanse.dev/v1alpha1", "kind": "HostingPolicy", "metadata": {"name": "all"},
            "spec": {"grants": [{"name": "all", "owner": "*", "namespaces": ["*"], "kinds": [{"group": "apps", "kind": "Deployment"}]}]},
        });
        let simulate =
            |objects: &[&Value]| asked(&json!({"simulate": {"lose": [], "objects": objects}}));
        let Ok(inquiry::Question::Simulate { changes }) = simulate(&[&member, &policy]) else {
            panic!("{:?}", simulate(&[&member, &policy]));
        };
        let [
            Change::Add {
                name,
                owner,
                attributes,
                grants,
            },
        ] = changes.as_slice()
        else {
            panic!("{changes:?}");
        };
        let provider = attributes.provider.as_str();
        assert_eq!(
            (name.as_str(), owner.as_str(), provider, grants.len()),
            ("beta-1", "beta", "ovh", 1)
        );
        assert_eq!(
            simulate(&[&policy]),
            Err("simulating a HostingPolicy requires its Member".to_owned())
        );
    }

    #[test]
    fn what_cannot_be_tried_is_named() {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}});
        let question = json!({"simulate": {"lose": [], "objects": [pod]}});
        assert_eq!(
            asked(&question),
            Err(
                "'Pod' has a kind that cannot be simulated: use Member, HostingPolicy or FederatedWorkload"
                    .to_owned()
            )
        );
        let broken = asked(&json!({"sing": {}})).unwrap_err();
        assert!(
            broken.starts_with("cannot parse the query: unknown variant `sing`"),
            "{broken}"
        );
    }

    #[test]
    fn a_viewer_asks_only_the_questions_of_the_dashboard() {
        let member = "acme-1".parse().unwrap();
        let slice = slice("acme", "acme-1", 20);
        let added = json!({"apiVersion": "hanse.dev/v1alpha1", "kind": "Member", "metadata": {"name": "beta-1"}, "spec": {}});
        let questions = [
            json!({"outages": {}}),
            json!({"simulate": {"lose": [], "objects": []}}),
            json!({"simulate": {"lose": [], "objects": [added]}}),
            json!({"drain": {}}),
        ];
        let is_read = questions
            .map(|question| read_for_viewer(&question.to_string(), &member, &slice).is_ok());
        assert_eq!(is_read, [true, true, false, false]);
    }
}
