//! Reads lists in pages, so that memory stays bounded however large a namespace is.

use std::ops::ControlFlow;

use futures::AsyncReadExt as _;
use hanse_operator_member::cluster::{CallError, optional};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams, ObjectList},
    core::Request,
};
use serde_json::Value;

/// The objects of a first page, as in `kubectl`. An ordinary list so takes one request.
const PAGE_OBJECTS: u32 = 500;

/// A page that is too large is asked for again with this fraction of its objects, so the fourth
/// request is for one object.
const SHRINK_BY: u32 = 8;

/// The memory of one parsed page. The API server stores at most 1.5 MiB for an object, so some
/// objects of that size fit.
const PAGE_BYTES: usize = 8 << 20;

/// The JSON of all pages of one list: the metadata of some 10,000 pods, at 6 KiB each.
const LIST_BYTES: usize = 64 << 20;

/// The memory of the objects that one capture keeps. A workload has at most 900 KiB of manifests,
/// which take up to 25 times that as parsed live objects. Eight captures at once, each with a page,
/// so hold half of an operator's default 512 MiB.
const CAPTURE_BYTES: usize = 24 << 20;

/// A parsed object with fields has a node for 11 keys of 24 bytes and 11 values of 32 bytes.
const OBJECT_BYTES: usize = 640;

/// A further field or item has a key, a value and the smallest allocation for a string.
const VALUE_BYTES: usize = 24 + 32 + 16;

/// An estimate of the memory that `json` takes once it is parsed. Small values take many times
/// their text.
fn parsed_bytes(json: &[u8]) -> usize {
    let (mut bytes, mut is_quoted, mut is_escaped) = (json.len(), false, false);
    for (index, byte) in json.iter().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'{' if json.get(index + 1) != Some(&b'}') => bytes += OBJECT_BYTES,
            b',' | b'[' => bytes += VALUE_BYTES,
            _ => {}
        }
    }
    bytes
}

fn too_large(message: String) -> CallError {
    // HTTP's code for content that is too large.
    CallError::Refused { code: 413, message }
}

/// The memory that one capture has taken.
#[derive(Default)]
pub(super) struct Budget {
    spent_bytes: usize,
}

impl Budget {
    /// Counts a value that the capture keeps.
    pub(super) fn spend(&mut self, kept: &Value) -> Result<(), CallError> {
        self.spent_bytes += parsed_bytes(kept.to_string().as_bytes());
        if self.spent_bytes > CAPTURE_BYTES {
            return Err(too_large(format!(
                "its objects take more than {} MiB of memory: select fewer with `source.selector`, or move large files into a volume",
                CAPTURE_BYTES >> 20
            )));
        }
        Ok(())
    }
}

/// A list of one kind in one namespace.
pub(super) struct List<'a> {
    pub(super) client: &'a Client,
    pub(super) namespace: &'a str,
    pub(super) resource: &'a ApiResource,
    pub(super) which: ListParams,
    pub(super) is_metadata: bool,
}

impl List<'_> {
    /// Visits each object until `visit` breaks or fails. A kind that is not served has no objects.
    pub(super) async fn visit(
        self,
        mut visit: impl FnMut(DynamicObject) -> Result<ControlFlow<()>, CallError>,
    ) -> Result<(), CallError> {
        let (mut which, mut limit, mut read_bytes) = (self.which.clone(), PAGE_OBJECTS, 0);
        let kind = &self.resource.kind;
        loop {
            which.limit = Some(limit);
            let Some(json) = optional(self.page(&which)).await? else {
                return Ok(());
            };
            read_bytes += json.len();
            let fits = parsed_bytes(&json) <= PAGE_BYTES;
            if read_bytes > LIST_BYTES || !fits && limit == 1 {
                return Err(too_large(format!(
                    "the objects of kind {kind} exceed {} MiB, or one object {} MiB of memory: delete unused objects, add a \
                     `source.selector`, or give the application a namespace of its own",
                    LIST_BYTES >> 20,
                    PAGE_BYTES >> 20
                )));
            }
            if !fits {
                limit = (limit / SHRINK_BY).max(1);
                continue;
            }
            let page: ObjectList<DynamicObject> =
                serde_json::from_slice(&json).map_err(kube::Error::SerdeError)?;
            for object in page.items {
                if visit(object)?.is_break() {
                    return Ok(());
                }
            }
            which.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if which.continue_token.is_none() {
                return Ok(());
            }
        }
    }

    /// The answer, cut off one byte beyond [`PAGE_BYTES`].
    async fn page(&self, which: &ListParams) -> kube::Result<Vec<u8>> {
        let api = Api::<DynamicObject>::namespaced_with(
            self.client.clone(),
            self.namespace,
            self.resource,
        );
        let collection = Request::new(api.resource_url());
        let request = if self.is_metadata {
            collection.list_metadata(which)
        } else {
            collection.list(which)
        };
        let request = request.map_err(kube::Error::BuildRequest)?;
        let answer = Box::pin(self.client.request_stream(request)).await?;
        let mut json = Vec::new();
        let mut start = Box::pin(answer).take(PAGE_BYTES as u64 + 1);
        start
            .read_to_end(&mut json)
            .await
            .map_err(kube::Error::ReadEvents)?;
        Ok(json)
    }
}

#[cfg(test)]
mod tests {
    use std::{convert::Infallible, sync::Arc};

    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::client::Body;
    use parking_lot::Mutex;
    use serde_json::json;

    use super::*;

    #[test]
    fn structure_counts_beside_the_text_and_not_inside_a_string() {
        let sizes =
            [r#""{,\"[""#, "{}", r#"{"a":[1,2]}"#].map(|json| parsed_bytes(json.as_bytes()));
        assert_eq!(sizes, [7, 2, 11 + OBJECT_BYTES + 2 * VALUE_BYTES]);
    }

    #[test]
    fn a_capture_stops_at_its_budget() {
        // With its quotes, the string is a third of the budget.
        let (mut budget, third) = (Budget::default(), json!("x".repeat(CAPTURE_BYTES / 3 - 2)));
        let fits = [(); 4].map(|()| budget.spend(&third).is_ok());
        assert_eq!(fits, [true, true, true, false]);
    }

    /// The number of visited objects and the limit of each request, for `count` objects with
    /// `bytes` of data each.
    async fn list(count: usize, bytes: usize) -> (usize, Vec<usize>) {
        let limits = Arc::new(Mutex::new(Vec::new()));
        let asked = limits.clone();
        let server = tower::service_fn(move |request: http::Request<Body>| {
            let number = |name: &str| -> Option<usize> {
                let mut pairs = request.uri().query()?.split('&');
                pairs.find_map(|pair| pair.strip_prefix(name)?.parse().ok())
            };
            let (limit, first) = (number("limit=").unwrap(), number("continue=").unwrap_or(0));
            asked.lock().push(limit);
            let end = count.min(first + limit);
            let items = vec![
                json!({"metadata": {"name": "a"}, "data": {"file": "x".repeat(bytes)}});
                end - first
            ];
            let metadata = json!({"continue": (end < count).then(|| end.to_string())});
            let page = json!({"apiVersion": "v1", "kind": "ConfigMapList", "metadata": metadata, "items": items});
            let body = Body::from(page.to_string().into_bytes());
            std::future::ready(Ok::<_, Infallible>(http::Response::new(body)))
        });
        let list = List {
            client: &Client::new(server, "shop"),
            namespace: "shop",
            resource: &ApiResource::erase::<ConfigMap>(&()),
            which: ListParams::default(),
            is_metadata: false,
        };
        let mut visited = 0;
        let visit = |_| {
            visited += 1;
            Ok(ControlFlow::Continue(()))
        };
        list.visit(visit).await.unwrap();
        (visited, limits.lock().clone())
    }

    #[tokio::test(start_paused = true)]
    async fn small_objects_take_one_request_and_large_objects_take_smaller_pages() {
        assert_eq!(list(20, 100).await, (20, vec![500]));
        assert_eq!(list(100, 100_000).await, (100, vec![500, 62, 62]));
    }
}
