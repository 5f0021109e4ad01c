//! Asks the operator of this cluster a question, by way of a `ConfigMap` in its namespace.
//!
//! ```text
//! create ConfigMap (asked) ──► operator ──► leader ──► ConfigMap (answered) ──► read ──► delete ConfigMap
//! ```
//!
//! Nothing is changed by a question, and the `ConfigMap` is deleted however the command ends.

use std::{slice, time::Duration};

use clap::Args;
use hanse_core::{inquiry::Answer, workload::SEAL_ANNOTATION};
use hanse_crds::{
    Question,
    names::{
        ANSWER_KEY, DEFAULT_NAMESPACE, QUESTION_ANSWERED, QUESTION_ASKED, QUESTION_KEY,
        QUESTION_LABEL,
    },
};
use k8s_openapi::{
    ByteString, api::core::v1::ConfigMap, apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kube::{Api, Client, ResourceExt, api::PostParams};
use tokio::time::timeout;

use crate::{
    encryption,
    failure::{Asked, Failure},
    federation,
    output::Format,
    parsers::duration,
    prose,
};

const CONFIG_MAPS: &str = "configmaps";

/// Arguments of a query about a workload.
#[derive(Debug, Args)]
pub(crate) struct About {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace, then to the context's.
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

/// The answer of the leader. One that refuses is a failure.
pub(crate) async fn ask(
    client: Client,
    asking: &Asking,
    question: &Question,
) -> Result<Answer, Failure> {
    let namespace = &asking.operator_namespace;
    let request = encrypted(&client, question).await?;
    let maps: Api<ConfigMap> = Api::namespaced(client, namespace);
    let asked = Asked::of("create", CONFIG_MAPS).within(namespace);
    let parameters = PostParams::default();
    let name = federation::answer(asked, maps.create(&parameters, &request))
        .await?
        .name_any();
    let outcome = tokio::select! {
        outcome = answered(&maps, &name, asking) => outcome,
        _ = tokio::signal::ctrl_c() => Err(Failure::Interrupted),
    };
    let asked = Asked::of("delete", CONFIG_MAPS).within(namespace);
    federation::delete(&maps, &name, asked).await?;
    match outcome? {
        Answer::Refused { reason } => Err(Failure::Refused {
            reason: prose::clean(&reason),
        }),
        answer => Ok(answer),
    }
}

/// The request for `question`. Files of the user may hold Secrets, so they are encrypted to the operator if it has published a key.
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
    lists.flatten().any(|it| {
        it["kind"] == "Secret" || it["metadata"]["annotations"][SEAL_ANNOTATION] == "true"
    })
}

fn request(question: &Question) -> ConfigMap {
    let label = (QUESTION_LABEL.to_owned(), QUESTION_ASKED.to_owned());
    // The types of hanse-crds have string keys and no fallible serialisers.
    let question = serde_json::to_string(question).unwrap_or_default();
    ConfigMap {
        metadata: ObjectMeta {
            generate_name: Some("question-".into()),
            labels: Some([label].into()),
            ..ObjectMeta::default()
        },
        data: Some([(QUESTION_KEY.to_owned(), question)].into()),
        ..ConfigMap::default()
    }
}

async fn answered(maps: &Api<ConfigMap>, name: &str, asking: &Asking) -> Result<Answer, Failure> {
    let namespace = &asking.operator_namespace;
    let asked = Asked::of("watch", CONFIG_MAPS).within(namespace);
    let watching = federation::watch(maps, name, asked, |map| read(map.as_ref()));
    match timeout(asking.timeout, watching).await {
        Ok(answer) => answer?,
        Err(_) => Err(Failure::TimedOut {
            what: "the operator did not answer".into(),
            after: asking.timeout,
            hint: format!(
                "Does it run in namespace '{namespace}'? If not, name its namespace with --operator-namespace.\n  \
                 kubectl -n {namespace} get pods --selector app.kubernetes.io/name=hanse\n\
                 Without a quorum there is no leader to answer: kubectl hanse status"
            ),
        }),
    }
}

/// What the operator has answered, once it has.
fn read(map: Option<&ConfigMap>) -> Option<Result<Answer, Failure>> {
    let refused = |reason: String| Some(Err(Failure::Refused { reason }));
    let Some(map) = map else {
        return refused("the question was deleted before it was answered".to_owned());
    };
    if map.labels().get(QUESTION_LABEL).map(String::as_str) != Some(QUESTION_ANSWERED) {
        return None;
    }
    let text = map.data.as_ref().and_then(|data| data.get(ANSWER_KEY));
    match serde_json::from_str(text.map_or("", String::as_str)) {
        Ok(answer) => Some(Ok(answer)),
        Err(error) => refused(format!(
            "its answer is not readable by this version of kubectl hanse: {error}"
        )),
    }
}
