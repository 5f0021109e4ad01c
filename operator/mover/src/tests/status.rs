//! The status endpoints and the command line.

use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    thread,
    time::{Duration, Instant},
};

use anyhow::anyhow;
use clap::Parser;

use super::{Site, pair};
use crate::{
    Arguments,
    base::problem,
    status::{Status, metrics},
};

/// The timeout for a copy of a few bytes on a busy machine.
const PATIENCE: Duration = Duration::from_mins(1);
const POLL: Duration = Duration::from_millis(10);

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    arguments: Arguments,
}

fn run(site: &Site, flags: &str) -> SocketAddr {
    let arguments = Command::parse_from(format!("mover {flags}").split(' ')).arguments;
    let arguments = Arguments {
        paths: site.paths.clone(),
        ..arguments
    };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || crate::run_with(arguments, listener, None));
    address
}

fn request(address: SocketAddr, line: &str) -> String {
    let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    write!(stream, "{line} HTTP/1.1\r\nHost: mover\r\n\r\n").unwrap();
    stream.read_to_string(&mut response).unwrap();
    response
}

fn await_response(address: SocketAddr, line: &str, text: &str) {
    let start = Instant::now();
    while !request(address, line).contains(text) {
        assert!(start.elapsed() < PATIENCE, "{line} never had {text}");
        thread::sleep(POLL);
    }
}

#[test]
fn a_follower_reports_its_age_and_copies_on_request() {
    let (primary, replica) = (Site::new(), Site::new());
    let address = run(
        &replica,
        &format!("--role follower --interval 1h --source {}", primary.serve()),
    );
    await_response(address, "GET /metrics", "\nhanse_copy_age_seconds ");
    fs::write(&replica.paths.secret_file, "other").unwrap();
    assert!(request(address, "POST /copy").starts_with("HTTP/1.1 202"));
    await_response(
        address,
        "GET /metrics",
        "\nhanse_copy_problem{message=\"the primary has another secret",
    );
}

#[test]
fn a_follower_names_the_handover_of_its_last_copy() {
    let (primary, source, replica) = pair();
    let address = run(
        &replica,
        &format!("--role follower --interval 1h --source {source}"),
    );
    primary.write("file", "last");
    request(address, "POST /copy?handover=12");
    await_response(address, "GET /metrics", "\nhanse_copy_handover 12\n");
    assert_eq!(replica.read("file"), "last");
}

#[test]
fn a_primary_is_ready_only_with_its_volume_or_the_owners_consent() {
    let (primary, _, _) = pair();
    let address = run(&primary, "--role primary --listen 127.0.0.1:0");
    await_response(address, "GET /readyz", "200 OK");
    primary.replace_volume();
    await_response(address, "GET /metrics", "claim 'data' was replaced");
    assert!(request(address, "GET /readyz").starts_with("HTTP/1.1 503"));
    primary.order("adopt", "20");
    await_response(address, "GET /readyz", "200 OK");
}

#[test]
fn a_promoted_follower_is_ready_without_an_age() {
    let (_primary, _, replica) = pair();
    let address = run(&replica, "--role primary --listen 127.0.0.1:0");
    await_response(address, "GET /readyz", "200 OK");
    assert!(request(address, "GET /metrics").ends_with("Content-Length: 0\r\n\r\n"));
}

#[test]
fn an_idle_mover_is_ready_and_touches_nothing() {
    let site = Site::new();
    let address = run(&site, "--role idle");
    assert!(request(address, "GET /readyz").starts_with("HTTP/1.1 200"));
    assert!(request(address, "POST /copy").starts_with("HTTP/1.1 409"));
    assert!(!site.paths.store.exists());
}

#[test]
fn a_problem_is_escaped_and_bounded() {
    let problem = problem::message(&anyhow!("\"\\\n{}", "x".repeat(400)));
    let text = metrics(&Status {
        problem: Some(problem),
        ..Status::default()
    });
    let expected = format!(
        r#"hanse_copy_problem{{message="\"\\ {}"}} 1"#,
        "x".repeat(297)
    );
    assert_eq!(text.lines().last(), Some(expected.as_str()));
}
