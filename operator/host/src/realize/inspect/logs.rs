//! Reads one page of a workload's logs, as the applier of its namespace if the operator
//! impersonates it.

use std::time::Duration;

use futures::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, StreamExt as _, stream};
use hanse_core::{
    health::bounded,
    inspection::{
        Container, Cursor, LogPage, LogQuery, LogReader, LogStream, MAX_CONTAINERS, MAX_LINE_BYTES,
    },
};
use hanse_operator_member::cluster::Cluster;
use k8s_openapi::{api::core::v1::Pod, jiff::Timestamp};
use kube::{Resource as _, api::LogParams, core::Request};
use tokio::time::{Instant, timeout_at};

use crate::realize::objects::{applier::impersonate, scope::Scope};

/// The bytes of lines in a page, shared equally by its containers.
const PAGE_BYTES: usize = 256 * 1024;

/// The most bytes that are read from one log, to find the cursor and fill the page.
const MAX_READ_BYTES: u64 = 16 * 1024 * 1024;

const CONTAINERS_AT_ONCE: usize = 8;

/// The timeout for one container, so that a dead node delays the other pods only this long.
const CONTAINER_WITHIN: Duration = Duration::from_secs(3);

/// The timeout for all containers, which is shorter than the timeout of a request.
const PAGE_WITHIN: Duration = Duration::from_secs(6);

pub(super) async fn page(cluster: &Cluster, scope: &Scope, query: &LogQuery) -> LogPage {
    let mut containers: Vec<_> = scope
        .pods
        .iter()
        .flat_map(|pod| query.containers_of(pod))
        .collect();
    let mut page = LogPage {
        skipped: containers.len().saturating_sub(MAX_CONTAINERS),
        ..LogPage::default()
    };
    containers.truncate(MAX_CONTAINERS);
    let logs = Logs {
        cluster,
        namespace: &scope.namespace,
        query,
        budget: PAGE_BYTES / containers.len().max(1),
        deadline: Instant::now() + PAGE_WITHIN,
    };
    let mut read = stream::iter(containers)
        .map(|container| logs.read(container))
        .buffered(CONTAINERS_AT_ONCE);
    let mut bytes = 0;
    while let Some(mut next) = read.next().await {
        // Each container has at least one line, which may exceed its share. Such lines wait for the
        // next page once the page is twice its size.
        bytes += next.bytes;
        if bytes > 2 * PAGE_BYTES {
            next.stream.lines.clear();
            next.stream.cursor = query.cursors.get(&next.stream.name).cloned();
            next.has_more = true;
        }
        page.has_more |= next.has_more;
        page.streams.push(next.stream);
    }
    page
}

/// The logs that one request reads.
struct Logs<'a> {
    cluster: &'a Cluster,
    namespace: &'a str,
    query: &'a LogQuery,
    budget: usize,
    deadline: Instant,
}

/// One container's part of a page.
#[derive(Default)]
struct ContainerPage {
    stream: LogStream,
    bytes: usize,
    has_more: bool,
}

impl Logs<'_> {
    async fn read(&self, container: Container) -> ContainerPage {
        let name = format!("{}/{}", container.pod, container.name);
        let known = self
            .query
            .cursors
            .get(&name)
            .filter(|cursor| cursor.uid == container.uid);
        let start = known.cloned().unwrap_or_else(|| Cursor {
            uid: container.uid.clone(),
            restarts: container.restarts,
            ..Cursor::default()
        });
        // After a restart, the last lines of the crashed container come first.
        let restarts = container.restarts.saturating_sub(start.restarts);
        let is_catching_up = restarts > 0 && !self.query.previous;
        let tail = self.query.tail.filter(|_| known.is_none());
        let params = LogParams {
            container: Some(container.name),
            previous: self.query.previous || is_catching_up,
            since_time: start
                .since()
                .max(self.query.since)
                .and_then(|second| Timestamp::from_second(second).ok()),
            // Even with `--tail 0` the last line is needed, for the cursor.
            tail_lines: tail.map(|lines| lines.max(1).into()),
            timestamps: true,
            ..LogParams::default()
        };
        let mut reader = LogReader::new(start, self.budget);
        let deadline = self.deadline.min(Instant::now() + CONTAINER_WITHIN);
        let outcome = timeout_at(deadline, self.fill(&container.pod, &params, &mut reader)).await;
        // A slow read that made progress continues in the next page.
        reader.has_more |= outcome.is_err() && !reader.lines.is_empty();
        let mut problem = outcome
            .unwrap_or_else(|_| Err("its node did not answer in time".into()))
            .err();
        let has_cursor = problem.is_none() || known.is_some() || !reader.lines.is_empty();
        if reader.has_gap() || (is_catching_up && problem.is_some()) {
            problem = Some("lines may be missing here: the log was rotated or replaced".into());
        }
        if is_catching_up && !reader.has_more {
            (reader.end.restarts, reader.end.repeats, reader.has_more) =
                (container.restarts, 0, true);
        }
        if tail == Some(0) {
            reader.lines.clear();
        }
        ContainerPage {
            stream: LogStream {
                name,
                lines: reader.lines,
                cursor: has_cursor.then_some(reader.end),
                problem: problem.as_deref().map(bounded),
            },
            bytes: reader.bytes,
            has_more: reader.has_more,
        }
    }

    /// Feeds `reader` until it is full or the log ends.
    async fn fill(
        &self,
        pod: &str,
        params: &LogParams,
        reader: &mut LogReader,
    ) -> Result<(), String> {
        let pods = Request::new(Pod::url_path(&(), Some(self.namespace)));
        let mut request = pods.logs(pod, params).map_err(|error| error.to_string())?;
        if self.cluster.isolation.workload_role.is_some() {
            impersonate(request.headers_mut(), self.namespace)
                .map_err(|error| error.to_string())?;
        }
        let body =
            self.cluster
                .client
                .request_stream(request)
                .await
                .map_err(|error| match error {
                    kube::Error::Api(status) => status.message,
                    other => other.to_string(),
                })?;
        let mut body = Box::pin(body.take(MAX_READ_BYTES));
        // The last line of a running container may be unfinished. A message of the kubelet has no
        // line break either.
        let waits_for_end = self.query.follow && !params.previous;
        while !reader.is_full
            && let Some((line, is_whole)) = next_line(&mut body)
                .await
                .map_err(|error| error.to_string())?
        {
            if is_whole || !waits_for_end {
                reader.push(line)?;
            }
        }
        Ok(())
    }
}

/// The next line, truncated to [`MAX_LINE_BYTES`], and whether it ended with a line break.
async fn next_line(
    body: &mut (impl AsyncBufRead + Unpin),
) -> std::io::Result<Option<(String, bool)>> {
    let mut line = Vec::new();
    loop {
        let buffer = body.fill_buf().await?;
        let end = buffer.iter().position(|byte| *byte == b'\n');
        let length = end.unwrap_or(buffer.len());
        line.extend_from_slice(&buffer[..length.min(MAX_LINE_BYTES - line.len())]);
        let is_over = buffer.is_empty();
        body.consume_unpin(length + usize::from(end.is_some()));
        if end.is_some() || is_over {
            let text = String::from_utf8_lossy(&line).into_owned();
            return Ok((end.is_some() || !text.is_empty()).then_some((text, end.is_some())));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_long_line_is_truncated_and_invalid_bytes_are_replaced() {
        let log = [&vec![b'x'; 3 * MAX_LINE_BYTES][..], b"\n\xff\nrest"].concat();
        let mut body = futures::io::BufReader::with_capacity(100, &log[..]);
        for expected in [
            ("x".repeat(MAX_LINE_BYTES), true),
            ("\u{fffd}".into(), true),
            ("rest".into(), false),
        ] {
            assert_eq!(next_line(&mut body).await.unwrap(), Some(expected));
        }
        assert_eq!(next_line(&mut body).await.unwrap(), None);
    }
}
