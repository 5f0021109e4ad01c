//! `cargo packages`: writes the files of a release ([`hanse_build::package`]).

use std::{fs, path::PathBuf};

use anyhow::Result;
use clap::Parser;
use hanse_build::{
    binaries::Binaries,
    package::{DEFAULT_REPOSITORY, Packages},
};

/// Writes the OCI images of the operator and the plugin, the chart, the plugin's archive, a krew
/// manifest and checksums. Needs no Docker.
#[derive(Debug, Parser)]
#[command(name = "cargo packages", bin_name = "cargo packages")]
struct Arguments {
    /// The image's name without a tag. The packaged chart pulls it by default.
    #[arg(long, default_value = DEFAULT_REPOSITORY)]
    repository: String,
    /// The URL under which the files will be published, for the krew manifest [default: the output
    /// directory].
    #[arg(long)]
    url: Option<String>,
    /// The output directory.
    #[arg(long, default_value = "target/packages")]
    output: PathBuf,
    /// Package the hanse-operator and kubectl-hanse in this directory instead of building them.
    #[arg(long, conflicts_with = "index_only")]
    binaries: Option<PathBuf>,
    /// Write only the krew manifest and the checksums, after packages of several architectures were
    /// copied into the output directory.
    #[arg(long)]
    index_only: bool,
}

#[tokio::main]
#[allow(clippy::print_stdout, reason = "the list of files is the result")]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let packages = Packages {
        directory: std::path::absolute(arguments.output)?,
        repository: arguments.repository,
    };
    if !arguments.index_only {
        packages.check()?;
        let binaries = match &arguments.binaries {
            Some(directory) => Binaries::in_directory(directory),
            None => Binaries::shipped().await?,
        };
        packages.write(&binaries).await?;
        packages.write_plugin_image(binaries.cli()).await?;
    }
    let local = format!("file://{}", packages.directory.display());
    packages.write_index(&arguments.url.unwrap_or(local))?;
    for entry in fs::read_dir(&packages.directory)? {
        let file = entry?;
        println!(
            "{:>6} KiB  {}",
            file.metadata()?.len().div_ceil(1024),
            file.path().display()
        );
    }
    Ok(())
}
