//! The command line of the mover.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Role {
    /// Serves copies of the volumes.
    Primary,
    /// Keeps the volumes equal to the primary's.
    Follower,
    /// Takes the role in the file `role` beside the secret. Without that file, it serves only the
    /// status endpoints.
    Idle,
}

/// The places of a mover's data.
#[derive(Clone, Debug, clap::Args)]
#[group(id = "mover-paths")]
pub struct Paths {
    /// The directory whose subdirectories are the mount points of the claims.
    #[arg(
        long,
        env = "HANSE_MOVER_VOLUMES",
        value_name = "DIR",
        default_value = "/volumes"
    )]
    pub volumes: PathBuf,
    /// The directory for the restic repository and the state, on a claim of its own.
    #[arg(
        long,
        env = "HANSE_MOVER_STORE",
        value_name = "DIR",
        default_value = "/store"
    )]
    pub store: PathBuf,
    /// The secret that the primary and its followers share. It is read for each connection.
    #[arg(
        long,
        env = "HANSE_MOVER_SECRET_FILE",
        value_name = "FILE",
        default_value = "/secret/password"
    )]
    pub secret_file: PathBuf,
}

/// Copies volumes from a primary cluster to its followers.
#[derive(Clone, Debug, clap::Args)]
#[group(id = "mover")]
pub struct Arguments {
    /// The role of this cluster.
    #[arg(long, env = "HANSE_MOVER_ROLE")]
    pub role: Role,
    #[command(flatten)]
    pub paths: Paths,
    /// The primary's address. A follower needs it.
    #[arg(
        long,
        env = "HANSE_MOVER_SOURCE",
        value_name = "HOST:PORT",
        required_if_eq("role", "follower")
    )]
    pub source: Option<String>,
    /// The time from the start of a follower's copy to the start of the next copy.
    #[arg(long, env = "HANSE_MOVER_INTERVAL", value_name = "DURATION", default_value = "1m", value_parser = humantime::parse_duration)]
    pub interval: Duration,
    /// The address on which a primary serves followers.
    #[arg(
        long,
        env = "HANSE_MOVER_LISTEN",
        value_name = "ADDRESS",
        default_value = "[::]:7446"
    )]
    pub listen: SocketAddr,
    /// The address of the status endpoints.
    #[arg(
        long,
        env = "HANSE_MOVER_STATUS_LISTEN",
        value_name = "ADDRESS",
        default_value = "[::]:7447"
    )]
    pub status_listen: SocketAddr,
}
