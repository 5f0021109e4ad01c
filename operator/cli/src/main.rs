//! `kubectl hanse`: the federation from a terminal.
//!
//! ```text
//! arguments ──► connect ──► status   objects ──► Report ──► text, JSON or YAML     (pure after the reading)
//!               (client)    members  objects ──► rows   ──► text, JSON or YAML     (pure after the reading)
//!                           check    objects, ConfigMap ──► operator ──► voters ──► lines
//!                           federate   live objects ──► FederatedWorkload
//!                           audit verify   objects ──► signatures ──► text
//!                           invite   Secret  ──► operator ──► token
//!                           revoke   annotation ──► operator ──► status
//!                           endorse, expel, readmit, rotate-key   annotation ──► operator ──► status
//!                           rollout, restart, drill   annotation ──► operator ──► status
//!                           recover  annotation ──► operator ──► status
//!                           backup   program in the operator's container ──► encrypted file; restore: the other way
//!                           cordon, uncordon   spec ──► operator ──► condition
//!                           drain    the same, then ConfigMap ──► operator ──► leader ──► progress
//!                           diff     objects ──► differences ──► text, JSON or YAML  (pure after the reading)
//!                           explain, history, simulate, offers, usage, attest submit, audit report
//!                                    ConfigMap ──► operator ──► leader ──► text, JSON or YAML
//!                           pods, logs, events   Inspection ──► operator ──► leader ──► host ──► encrypted response
//!                           dashboard   watches, and the questions above ──► a web page on loopback
//!           └─► wrap        files ──► FederatedWorkload                              (asks no cluster)
//! ```
//!
//! It sends requests to the API server only, with the rights that its user has there
//! (docs/adr/0008). Standard output carries only the answer; prompts, explanations and errors go to
//! standard error. Exit codes: 0 done, 1 failed or the status is FAILING, 2 wrong usage, 124 no
//! answer in time, 130 interrupted.
//!
//! Each command's module has its own arguments; `arguments` puts them together, and nothing but
//! `main` imports it. No modules import one another in a circle (`operator/tests/imports.rs`).

use std::process::ExitCode;

use clap::Parser;

mod arguments;
mod attest;
mod audit;
mod backup;
mod check;
mod completion;
mod confirm;
mod connect;
mod container;
mod cordon;
mod dashboard;
mod data;
mod diff;
mod drain;
mod drill;
mod encryption;
mod explain;
mod failure;
mod federate;
mod federation;
mod file;
mod history;
mod input;
mod inspect;
mod invite;
mod logs;
mod members;
mod offers;
mod outages;
mod output;
mod parsers;
mod pin;
mod pods;
mod prose;
mod question;
mod rebalance;
mod recover;
mod request;
mod restart;
mod restore;
mod revoke;
mod rollout;
mod rotate_key;
mod session;
mod simulate;
mod status;
mod table;
#[cfg(test)]
mod testing;
mod usage;
mod vote;
mod votes;
mod wrap;
mod yaml;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let arguments = arguments::Arguments::parse();
    let mut streams = output::Streams::standard(arguments.connection.color);
    match arguments.run(&mut streams).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => streams.report(&failure),
    }
}
