//! The status endpoints: `GET /readyz`, `GET /metrics` and `POST /copy`. With `?handover=EPOCH` the
//! copy is the last copy of that handover. `/snapshots` is for the operator's part in
//! [`crate::primary::snapshot`], and `POST /loan` pins a copy for [`crate::follower::loan`].

use std::{
    fmt::Write as _,
    io::{self, BufRead, BufReader, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, mpsc::SyncSender},
    thread,
    time::{Duration, Instant, SystemTime},
};

use parking_lot::Mutex;

use crate::{
    base::older::{Listed, Withdrawn, seconds},
    follower::loan::Lender,
    primary::snapshot::Snapshots,
    store::state::State,
    wire::net::{self, DeadlineReader},
};

/// The maximum number of open connections: the kubelet, the operator and Prometheus, with ample
/// room.
const MAX_CONNECTIONS: usize = 32;
/// The size limit of a request, which has a request line and a few headers.
const MAX_REQUEST_BYTES: u64 = 8 << 10;
/// The timeout for a request, which comes from within the cluster.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The age of a follower's copy. It grows by the monotonic clock, so a step of the wall clock makes
/// no copy younger.
#[derive(Clone, Copy)]
pub(crate) struct Age {
    /// The moment at which the follower requested the copy.
    pub as_of: SystemTime,
    then: Duration,
    noted: Instant,
}

impl Age {
    pub(crate) fn since(as_of: SystemTime) -> Self {
        Self {
            as_of,
            // If the wall clock has stepped back to before `as_of`, the copy is at least as old as
            // the difference.
            then: as_of.elapsed().unwrap_or_else(|ahead| ahead.duration()),
            noted: Instant::now(),
        }
    }
}

#[derive(Clone, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an independent gauge"
)]
pub(crate) struct Status {
    pub ready: bool,
    pub age: Option<Age>,
    /// Whether the follower refuses the primary's data.
    pub has_diverged: bool,
    /// Whether the follower also refuses an automatic rejoin.
    pub awaits_owner: bool,
    /// When the primary last answered a probe.
    pub reached: Option<Instant>,
    /// Whether the last copy lacks a file that kept changing.
    pub is_busy: bool,
    /// The handover that the next copy is for.
    pub requested_handover: Option<u64>,
    /// The handover whose last copy is restored.
    pub handover: Option<u64>,
    /// The message of the last attempt, if it failed.
    pub problem: Option<String>,
    pub older: Vec<Listed>,
    /// The copies that have just left `older`.
    pub withdrawn: Vec<Withdrawn>,
    /// The bytes of all copies so far, in both directions.
    pub transferred: u64,
    /// The automatic interval, and the time that the last copy took.
    pub pace: Option<(Duration, Duration)>,
    /// Wakes a follower. The channel holds one request, so further requests coalesce.
    pub trigger: Option<SyncSender<()>>,
    /// The orders of a primary that copies from snapshots.
    pub snapshots: Option<Arc<Snapshots>>,
    /// Lends a follower's copies to rehearsals.
    pub lender: Option<Arc<Lender>>,
}

impl Status {
    /// Reports the older copies of a store with this state.
    pub(crate) fn list_copies(&mut self, state: State) {
        self.older = state.listed();
        self.withdrawn = state.withdrawn;
    }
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
        BufReader::new(DeadlineReader(stream, Instant::now() + TIMEOUT).take(MAX_REQUEST_BYTES));
    let mut lines = reader.by_ref().lines();
    let request = lines.next().transpose()?.unwrap_or_default();
    while lines
        .next()
        .transpose()?
        .is_some_and(|header| !header.is_empty())
    {}
    let snapshots = status.lock().snapshots.clone();
    let (code, body) = match (snapshots, request.strip_prefix("POST /snapshots?id=")) {
        (Some(snapshots), Some(query)) => {
            let body = lines.next().transpose()?.unwrap_or_default();
            take_answer(&snapshots, query, &body)
        }
        _ if request.starts_with("POST /loan ") => pin_copy(status),
        _ => answer(&request, &mut status.lock()),
    };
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

fn pin_copy(status: &Mutex<Status>) -> (&'static str, String) {
    let lender = status.lock().lender.clone();
    match lender.map(|lender| lender.pin_newest()) {
        Some(Ok(as_of_ms)) => ("200 OK", as_of_ms.to_string()),
        Some(Err(error)) => (
            "503 Service Unavailable",
            crate::base::problem::message(&error),
        ),
        None => ("409 Conflict", "only a follower lends its copy".to_owned()),
    }
}

fn take_answer(snapshots: &Snapshots, query: &str, body: &str) -> (&'static str, String) {
    let id = query.split(' ').next().and_then(|id| id.parse().ok());
    let Some((id, answer)) = id.zip(serde_json::from_str(body).ok()) else {
        return ("400 Bad Request", "no answer to an order\n".to_owned());
    };
    snapshots.answer(id, answer);
    ("200 OK", String::new())
}

fn answer(request: &str, status: &mut Status) -> (&'static str, String) {
    let mut words = request.split([' ', '?']);
    match (words.next(), words.next(), &status.trigger) {
        (Some("GET"), Some("/readyz"), _) if status.ready => ("200 OK", "ready\n".to_owned()),
        (Some("GET"), Some("/readyz"), _) => ("503 Service Unavailable", "starting\n".to_owned()),
        (Some("GET"), Some("/metrics"), _) => ("200 OK", metrics(status)),
        (Some("GET"), Some("/snapshots"), _) => {
            let orders = status
                .snapshots
                .as_ref()
                .map(|snapshots| snapshots.orders());
            (
                "200 OK",
                serde_json::json!(orders.unwrap_or_default()).to_string(),
            )
        }
        (Some("POST"), Some("/copy"), Some(trigger)) => {
            let epoch = words
                .next()
                .and_then(|query| query.strip_prefix("handover="));
            if let Some(epoch) = epoch.and_then(|epoch| epoch.parse().ok()) {
                status.requested_handover = Some(epoch);
            }
            _ = trigger.try_send(());
            ("202 Accepted", "a copy follows\n".to_owned())
        }
        (Some("POST"), Some("/copy"), None) => {
            ("409 Conflict", "only a follower copies\n".to_owned())
        }
        _ => ("404 Not Found", "not found\n".to_owned()),
    }
}

pub(crate) fn metrics(status: &Status) -> String {
    let mut text = String::new();
    let mut gauge = |name: &str, help: &str, sample: String| {
        _ = writeln!(
            text,
            "# HELP {name} {help}\n# TYPE {name} gauge\n{name}{sample}"
        );
    };
    if let Some(age) = status.age {
        let age = (age.then + age.noted.elapsed()).as_secs_f64();
        gauge(
            "hanse_copy_age_seconds",
            "Time since the restored copy was requested.",
            format!(" {age:.6}"),
        );
    }
    if status.transferred > 0 {
        let help = "The bytes that this process has exchanged with primaries.";
        gauge(
            "hanse_copy_transferred_bytes",
            help,
            format!(" {}", status.transferred),
        );
    }
    if let Some((interval, duration)) = status.pace {
        let help = "The automatic time between two copies.";
        gauge(
            "hanse_copy_interval_seconds",
            help,
            format!(" {}", interval.as_secs()),
        );
        let help = "The time that the last copy at an automatic interval took.";
        gauge(
            "hanse_copy_duration_seconds",
            help,
            format!(" {:.3}", duration.as_secs_f64()),
        );
    }
    if let Some(epoch) = status.handover {
        let help = "The epoch of the handover whose last copy is restored.";
        gauge("hanse_copy_handover", help, format!(" {epoch}"));
    }
    if status.has_diverged {
        let help = "The primary's data does not continue this follower's.";
        gauge("hanse_copy_diverged", help, " 1".to_owned());
    }
    if status.awaits_owner {
        gauge(
            "hanse_copy_awaits_owner",
            "Only a resync replaces this follower's files.",
            " 1".to_owned(),
        );
    }
    if let Some(reached) = status.reached {
        let silence = format!(" {:.3}", reached.elapsed().as_secs_f64());
        gauge(
            "hanse_primary_silence_seconds",
            "Time since the primary's mover last answered.",
            silence,
        );
    }
    if status.is_busy {
        let help = "The last copy lacks a file that kept changing.";
        gauge("hanse_copy_busy", help, " 1".to_owned());
    }
    if let Some(problem) = &status.problem {
        let message = problem.replace('\\', "\\\\").replace('"', "\\\"");
        gauge(
            "hanse_copy_problem",
            "The last attempt to copy failed.",
            format!("{{message=\"{message}\"}} 1"),
        );
    }
    for copy in &status.older {
        _ = writeln!(text, "# KEPT {}", serde_json::json!(copy));
    }
    let now = seconds(SystemTime::now());
    for withdrawn in status.withdrawn.iter().filter(|copy| copy.is_reported(now)) {
        let mut copy = serde_json::json!(withdrawn.copy.listed);
        copy["isWithdrawn"] = true.into();
        _ = writeln!(text, "# KEPT {copy}");
    }
    text
}
