//! The sources and programs of one version of Hanse: this checkout, or a released commit built from
//! the Git history.

use std::{fs, path::PathBuf};

use anyhow::{Context, Result};
use tokio::process::Command;

use crate::{binaries::Binaries, tool::output_of, workspace};

/// One version of Hanse.
#[derive(Clone, Debug)]
pub struct Release {
    /// The root of its workspace.
    pub sources: PathBuf,
    /// Its programs.
    pub binaries: Binaries,
}

impl Release {
    /// This checkout.
    pub async fn current() -> Result<Self> {
        Ok(Self {
            sources: workspace::root(),
            binaries: Binaries::ready().await?,
        })
    }

    /// A released commit. Its first use builds it, which takes minutes; only its sources and two
    /// programs are kept.
    pub async fn of_commit(commit: &str) -> Result<Self> {
        let sources = workspace::target_dir().join("releases").join(commit);
        let binaries = Binaries::in_directory(&sources);
        if !binaries.operator().is_file() {
            fs::create_dir_all(&sources)?;
            let archive = sources.join("sources.tar");
            let mut git = Command::new("git");
            git.args(["archive", commit, "--output"])
                .arg(&archive)
                .current_dir(workspace::root());
            output_of("git archive", &mut git, "")
                .await
                .context("a shallow clone lacks the releases: run `git fetch --unshallow`")?;
            tar::Archive::new(fs::File::open(archive)?).unpack(&sources)?;
            let profile = workspace::root().join("e2e/releases/profile.toml");
            let profile = format!("--config={}", profile.display());
            let arguments = [
                "--locked",
                &profile,
                "--profile=released",
                // In a shared directory, Cargo could take the crates of another release for this
                // release's crates.
                "--target-dir=target",
                "--bin=hanse-operator",
                "--bin=kubectl-hanse",
            ];
            let built = Binaries::build(&sources, &arguments).await?;
            fs::rename(built.cli(), binaries.cli())?;
            fs::rename(built.operator(), binaries.operator())?;
            fs::remove_dir_all(sources.join("target"))?;
        }
        Ok(Self { sources, binaries })
    }

    /// The tag of the image that its chart runs by default.
    pub(crate) fn image_tag(&self) -> Result<String> {
        let text = fs::read_to_string(self.sources.join("charts/hanse/Chart.yaml"))?;
        let chart: serde_yaml::Value = serde_yaml::from_str(&text)?;
        let tag = chart["appVersion"].as_str();
        Ok(tag.context("the chart has no appVersion")?.to_owned())
    }

    /// The directory of its chart.
    #[must_use]
    pub fn chart(&self) -> String {
        self.sources.join("charts/hanse").display().to_string()
    }
}
