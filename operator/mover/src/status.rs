//! The status endpoints: `GET /readyz`, `GET /metrics` and `POST /copy`.

use std::{
    fmt::Write as _,
    io::{self, BufRead, BufReader, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, mpsc::SyncSender},
    thread,
    time::{Duration, Instant, SystemTime},
};

use parking_lot::Mutex;

use crate::net::{self, Until};

/// The connections at once: the kubelet, the operator and Prometheus, with ample room.
const MAX_CONNECTIONS: usize = 32;
/// A request has a line and a few headers.
const MAX_REQUEST_BYTES: u64 = 8 << 10;
/// The time for a request from within the cluster.
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Default)]
pub(crate) struct Status {
    pub ready: bool,
    /// The moment at which a follower requested its restored copy.
    pub as_of: Option<SystemTime>,
    /// The message of the last attempt, if it failed.
    pub problem: Option<String>,
    /// Wakes a follower. The channel holds one request, so further requests coalesce.
    pub trigger: Option<SyncSender<()>>,
}

/// Serves the endpoints in the background.
pub(crate) fn start(listener: TcpListener, status: Arc<Mutex<Status>>) -> io::Result<()> {
    let handle = move |stream: TcpStream| _ = exchange(&stream, &status);
    thread::Builder::new()
        .spawn(move || net::serve(&listener, MAX_CONNECTIONS, handle))
        .map(drop)
}

fn exchange(mut stream: &TcpStream, status: &Mutex<Status>) -> io::Result<()> {
    stream.set_write_timeout(Some(TIMEOUT))?;
    let mut reader =
        BufReader::new(Until(stream, Instant::now() + TIMEOUT).take(MAX_REQUEST_BYTES));
    let mut lines = reader.by_ref().lines();
    let request = lines.next().transpose()?.unwrap_or_default();
    while lines
        .next()
        .transpose()?
        .is_some_and(|header| !header.is_empty())
    {}
    let status = status.lock().clone();
    let (code, body) = answer(&request, &status);
    let headers = "Content-Type: text/plain; version=0.0.4; charset=utf-8\r\nConnection: close";
    stream.write_all(
        format!(
            "HTTP/1.1 {code}\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .as_bytes(),
    )?;
    // Closing with an unread body would reset the connection.
    stream.shutdown(Shutdown::Write)?;
    io::copy(&mut reader, &mut io::sink()).map(drop)
}

fn answer(request: &str, status: &Status) -> (&'static str, String) {
    let mut words = request.split([' ', '?']);
    match (words.next(), words.next(), &status.trigger) {
        (Some("GET"), Some("/readyz"), _) if status.ready => ("200 OK", "ready\n".to_owned()),
        (Some("GET"), Some("/readyz"), _) => ("503 Service Unavailable", "starting\n".to_owned()),
        (Some("GET"), Some("/metrics"), _) => ("200 OK", metrics(status, SystemTime::now())),
        (Some("POST"), Some("/copy"), Some(trigger)) => {
            _ = trigger.try_send(());
            ("202 Accepted", "a copy follows\n".to_owned())
        }
        (Some("POST"), Some("/copy"), None) => {
            ("409 Conflict", "only a follower copies\n".to_owned())
        }
        _ => ("404 Not Found", "not found\n".to_owned()),
    }
}

pub(crate) fn metrics(status: &Status, now: SystemTime) -> String {
    let mut text = String::new();
    let mut gauge = |name: &str, help: &str, sample: String| {
        _ = writeln!(
            text,
            "# HELP {name} {help}\n# TYPE {name} gauge\n{name}{sample}"
        );
    };
    if let Some(as_of) = status.as_of {
        let age = now.duration_since(as_of).unwrap_or_default().as_secs_f64();
        gauge(
            "hanse_copy_age_seconds",
            "Time since the restored copy was requested.",
            format!(" {age:.6}"),
        );
    }
    if let Some(problem) = &status.problem {
        let message = problem.replace('\\', "\\\\").replace('"', "\\\"");
        gauge(
            "hanse_copy_problem",
            "The last attempt to copy failed.",
            format!("{{message=\"{message}\"}} 1"),
        );
    }
    text
}
