//! Asks the operator of this cluster a question, by way of a `ConfigMap` in its namespace.
//!
//! ```text
//! create ConfigMap (asked) ──► operator ──► leader ──► ConfigMap (answered) ──► read ──► delete ConfigMap
//! ```
//!
//! Nothing is changed by a question, and the `ConfigMap` is deleted however the command ends. A
//! user who may not create `ConfigMap`s there asks the questions of the dashboard through an
//! `Inspection`.

use std::{fmt::Debug, slice, time::Duration};

use clap::Args;
use hanse_core::{fields, inquiry::Answer, workload::SEAL_ANNOTATION};
use hanse_crds::{
    Inspection, InspectionSpec, Question,
    names::{
        ANSWER_KEY, DEFAULT_NAMESPACE, QUESTION_ANSWERED, QUESTION_ASKED, QUESTION_KEY,
        QUESTION_LABEL,
    },
};
use k8s_openapi::{
    ByteString, api::core::v1::ConfigMap, apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kube::{Api, Client, Resource, ResourceExt, api::PostParams};
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::timeout;

use crate::{
    encryption,
    failure::{Asked, Failure},
    federation::{self, INSPECTIONS},
    output::Format,
    parsers::duration,
    prose,
};

const CONFIG_MAPS: &str = "configmaps";
/// The value of the fields of an `Inspection` that its schema requires and a question does not use.
const UNUSED: &str = "none";

/// Arguments of a query about a workload.
#[derive(Debug, Args)]
pub(crate) struct About {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(value_name = "WORKLOAD")]
    pub(crate) workload: String,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    pub(crate) output: Format,
    #[command(flatten)]
    pub(crate) asking: Asking,
}

/// Options for querying the operator.
#[derive(Debug, Clone, Args)]
pub(crate) struct Asking {
    /// The namespace of the operator.
    #[arg(long, value_name = "NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    operator_namespace: String,
    /// Timeout for the operator's response.
    #[arg(long, value_name = "DURATION", default_value = "45s", value_parser = duration)]
    timeout: Duration,
}

impl Asking {
    /// The operator in `namespace`, which has to answer by `timeout`.
    pub(crate) fn within(namespace: &str, timeout: Duration) -> Self {
        Self {
            operator_namespace: namespace.to_owned(),
            timeout,
        }
    }
}

/// The namespace and name of the workload that an argument names, as `NAME` or `NAMESPACE/NAME`.
pub(crate) fn workload(namespace: Option<&str>, named: &str) -> (String, String) {
    let usual = (namespace.unwrap_or("default"), named);
    let (namespace, name) = named.split_once('/').unwrap_or(usual);
    (namespace.to_owned(), name.to_owned())
}

/// That the operator has answered something else than what was asked.
pub(crate) fn other_answer() -> Failure {
    Failure::Refused {
        reason: "it answered another question".to_owned(),
    }
}

/// Asks the leader, and returns its answer. A refusal is a failure.
pub(crate) async fn ask(
    client: Client,
    asking: &Asking,
    question: &Question,
) -> Result<Answer, Failure> {
    let namespace = &asking.operator_namespace;
    let request = encrypted(&client, question).await?;
    let maps = Api::namespaced(client.clone(), namespace);
    let answer = match exchange(&maps, CONFIG_MAPS, &request, asking, read).await {
        Err(Failure::Forbidden { asked, .. })
            if asked.verb == "create" && question.is_for_viewers() =>
        {
            let (api, request) = (Api::namespaced(client, namespace), inspection(question));
            Box::pin(exchange(
                &api,
                INSPECTIONS,
                &request,
                asking,
                read_inspection,
            ))
            .await
        }
        answer => answer,
    };
    match answer? {
        Answer::Refused { reason } => Err(Failure::Refused {
            reason: prose::clean(&reason),
        }),
        answer => Ok(answer),
    }
}

/// Creates `request`, waits until `read` finds the answer in it, and deletes it.
async fn exchange<K>(
    api: &Api<K>,
    resource: &'static str,
    request: &K,
    asking: &Asking,
    read: fn(Option<&K>) -> Option<Result<Answer, Failure>>,
) -> Result<Answer, Failure>
where
    K: Resource + Clone + Serialize + DeserializeOwned + Debug + Send + 'static,
{
    let asked = |verb| Asked::of(verb, resource).within(&asking.operator_namespace);
    let parameters = PostParams::default();
    let name = federation::answer(asked("create"), api.create(&parameters, request))
        .await?
        .name_any();
    let watching = federation::watch(api, &name, asked("watch"), |object| read(object.as_ref()));
    let outcome = tokio::select! {
        outcome = timeout(asking.timeout, watching) => outcome.unwrap_or_else(|_| Err(silent(asking))),
        _ = tokio::signal::ctrl_c() => Err(Failure::Interrupted),
    };
    federation::delete(api, &name, asked("delete")).await?;
    outcome?
}

/// The request for `question`. Files of the user may hold Secrets, so they are encrypted to the
/// operator if it has published a key.
async fn encrypted(client: &Client, question: &Question) -> Result<ConfigMap, Failure> {
    let mut map = request(question);
    if !has_secrets(question) {
        return Ok(map);
    }
    if let Some(key) = federation::federation(client)
        .await?
        .status
        .and_then(|it| it.question_key)
    {
        let key = encryption::recipient(&key).map_err(|why| Failure::Refused {
            reason: format!("`status.questionKey` of the Federation {why}"),
        })?;
        let file = encryption::encrypt(&serde_json::to_vec(question).unwrap_or_default(), &[key])?;
        (map.data, map.binary_data) = (
            None,
            Some([(QUESTION_KEY.to_owned(), ByteString(file))].into()),
        );
    }
    Ok(map)
}

fn has_secrets(question: &Question) -> bool {
    let objects = match question {
        Question::Diff { workload } => slice::from_ref(workload),
        Question::Simulate { objects, .. } => objects,
        _ => &[],
    };
    let lists = objects
        .iter()
        .filter_map(|it| it["spec"]["manifests"].as_array());
    lists
        .flatten()
        .any(|it| it["kind"] == "Secret" || fields::annotation(it, SEAL_ANNOTATION) == Some("true"))
}

fn request(question: &Question) -> ConfigMap {
    // The types of hanse-crds have string keys and no fallible serialisers.
    let question = serde_json::to_string(question).unwrap_or_default();
    ConfigMap {
        metadata: metadata(),
        data: Some([(QUESTION_KEY.to_owned(), question)].into()),
        ..ConfigMap::default()
    }
}

fn inspection(question: &Question) -> Inspection {
    let spec = InspectionSpec {
        workload: UNUSED.to_owned(),
        member: UNUSED.to_owned(),
        recipient: UNUSED.to_owned(),
        query: serde_json::to_string(question).unwrap_or_default(),
    };
    let mut object = Inspection::new("", spec);
    object.metadata = metadata();
    object
}

fn metadata() -> ObjectMeta {
    let label = (QUESTION_LABEL.to_owned(), QUESTION_ASKED.to_owned());
    ObjectMeta {
        generate_name: Some("question-".into()),
        labels: Some([label].into()),
        ..ObjectMeta::default()
    }
}

fn silent(asking: &Asking) -> Failure {
    let namespace = &asking.operator_namespace;
    Failure::TimedOut {
        what: "the operator did not answer".into(),
        after: asking.timeout,
        hint: format!(
            "Does it run in namespace '{namespace}'? If not, name its namespace with --operator-namespace.\n  \
             kubectl -n {namespace} get pods --selector app.kubernetes.io/name=hanse\n\
             Without a quorum there is no leader to answer: kubectl hanse status"
        ),
    }
}

/// The operator's answer, or `None` until it has answered.
fn read(map: Option<&ConfigMap>) -> Option<Result<Answer, Failure>> {
    let Some(map) = map else {
        return Some(Err(deleted()));
    };
    if map.labels().get(QUESTION_LABEL).map(String::as_str) != Some(QUESTION_ANSWERED) {
        return None;
    }
    let text = map.data.as_ref().and_then(|data| data.get(ANSWER_KEY));
    Some(parse(text.map_or("", String::as_str)))
}

/// The answer in an `Inspection`, once it has a condition.
fn read_inspection(object: Option<&Inspection>) -> Option<Result<Answer, Failure>> {
    let Some(object) = object else {
        return Some(Err(deleted()));
    };
    let status = object
        .status
        .as_ref()
        .filter(|status| !status.conditions.is_empty())?;
    // An operator that knows such questions puts its refusals into the response too.
    Some(match &status.response {
        Some(text) => parse(text),
        None => Err(Failure::Refused {
            reason: "its release answers only through ConfigMaps, which you may not create in its namespace: upgrade the operator".to_owned(),
        }),
    })
}

fn deleted() -> Failure {
    Failure::Refused {
        reason: "the question was deleted before it was answered".to_owned(),
    }
}

fn parse(text: &str) -> Result<Answer, Failure> {
    serde_json::from_str(text).map_err(|error| Failure::Refused {
        reason: format!("its answer is not readable by this version of kubectl hanse: {error}"),
    })
}

#[cfg(test)]
mod tests {
    use hanse_crds::{Condition, InspectionStatus, inspection::ANSWERED};
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use serde_json::json;

    use super::*;
    use crate::testing::{self, FakeApi, Reply};

    /// Asks as a user who may not create `ConfigMap`s. The operator gives each `Inspection` this
    /// response.
    async fn ask_as_viewer(
        question: &Question,
        response: Option<String>,
    ) -> Result<Answer, Failure> {
        let mut object = inspection(question);
        object.metadata.name = Some("question-1".to_owned());
        let condition = Condition::new(
            ANSWERED,
            response.is_some(),
            "Any",
            "",
            Time(testing::now()),
        );
        object.status = Some(InspectionStatus {
            observed_generation: None,
            response,
            conditions: vec![condition],
        });
        let api = FakeApi::new(
            move |method, path| match (method, path.contains("/inspections")) {
                (_, false) => Reply::Status(403, "forbidden"),
                ("GET", true) => {
                    Reply::Json(json!({"metadata": {"resourceVersion": "1"}, "items": [object]}))
                }
                (_, true) => Reply::Json(json!(object)),
            },
        );
        let asking = Asking::within(DEFAULT_NAMESPACE, Duration::from_secs(45));
        ask(api.client(), &asking, question).await
    }

    #[tokio::test]
    async fn a_viewer_gets_its_answer_through_an_inspection() {
        let outages = Vec::new();
        let response = serde_json::to_string(&Answer::Lost { outages }).unwrap();
        let answer = ask_as_viewer(&Question::Outages {}, Some(response)).await;
        assert!(matches!(answer, Ok(Answer::Lost { .. })), "{answer:?}");
    }

    #[tokio::test]
    async fn a_viewer_is_told_to_upgrade_an_earlier_operator() {
        let failure = ask_as_viewer(&Question::Outages {}, None)
            .await
            .unwrap_err();
        assert!(
            failure.chain().ends_with("upgrade the operator"),
            "{failure}"
        );
    }

    #[tokio::test]
    async fn other_questions_name_the_right_to_config_maps() {
        let failure = ask_as_viewer(&Question::Drain {}, None).await.unwrap_err();
        assert_eq!(
            failure.chain(),
            "not allowed to create configmaps: forbidden"
        );
    }
}
