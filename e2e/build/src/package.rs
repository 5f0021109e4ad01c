//! The files of a release, written without Docker or Helm: the operator's OCI image, the chart, the
//! plugin's archive, its krew manifest and the checksums. They are for the architecture of this
//! machine.

mod archive;
mod image;
mod libraries;

use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tokio::process::Command;

use self::archive::{gzip, sha256};
pub use self::{archive::Archive, image::Image, libraries::add_libraries};
use crate::{binaries::Binaries, tool::output_of, workspace};

/// The version of the programs, the chart and the image.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The value `image.repository` in the chart's sources.
pub const DEFAULT_REPOSITORY: &str = "hanse-operator";

const OPERATOR: &str = "/usr/local/bin/hanse-operator";
const PLUGIN: &str = "/usr/local/bin/kubectl-hanse";
const CHECKSUMS: &str = "SHA256SUMS";
const LICENCES: [&str; 2] = ["LICENSE", "NOTICE"];

/// The operating systems and architectures for which the workflow `release` builds the plugin.
const PLATFORMS: [(&str, &str); 4] = [
    ("linux", "amd64"),
    ("linux", "arm64"),
    ("darwin", "amd64"),
    ("darwin", "arm64"),
];

/// The CA bundles of Debian and Fedora. The operator verifies the webhook of `notify` with the
/// bundle.
const CA_BUNDLES: [&str; 2] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
];

/// A directory of packages.
#[derive(Clone, Debug)]
pub struct Packages {
    /// Where they are written.
    pub directory: PathBuf,
    /// The name of the image without its tag, and the default of the packaged chart.
    pub repository: String,
}

impl Packages {
    /// The image, as an OCI archive.
    #[must_use]
    pub fn image(&self) -> PathBuf {
        self.directory.join(format!(
            "hanse-operator-{VERSION}-linux-{}.tar",
            architecture()
        ))
    }

    /// The chart.
    #[must_use]
    pub fn chart(&self) -> PathBuf {
        self.directory.join(format!("hanse-{VERSION}.tgz"))
    }

    /// The plugin's archive.
    #[must_use]
    pub fn plugin(&self) -> PathBuf {
        self.directory.join(plugin_name("linux", architecture()))
    }

    /// Refuses a machine or a repository for which no usable image can be written.
    pub fn check(&self) -> Result<()> {
        ensure!(
            cfg!(target_os = "linux"),
            "the image holds a Linux program: run this on Linux, or build operator/Dockerfile"
        );
        let name = self.repository.rsplit('/').next().unwrap_or_default();
        let is_plain = self
            .repository
            .chars()
            .all(|it| matches!(it, 'a'..='z' | '0'..='9' | '.' | '_' | '-' | '/' | ':'));
        ensure!(
            is_plain && !name.is_empty() && !name.contains(':') && !self.repository.contains("//"),
            "'{}' is no image repository: write it in lower case, without scheme and tag, as in registry.example/hanse-operator",
            self.repository
        );
        Ok(())
    }

    /// Writes the image, the chart and the plugin's archive.
    pub async fn write(&self, binaries: &Binaries) -> Result<()> {
        fs::create_dir_all(&self.directory)
            .with_context(|| format!("failed to create {}", self.directory.display()))?;
        self.write_image(binaries.operator(), VERSION, &[], &self.image())
            .await?;
        self.write_chart()?;
        let mut plugin = Archive::default();
        plugin.add_program("kubectl-hanse", self.stripped(binaries.cli()).await?);
        for name in LICENCES {
            plugin.add_file(name, read(&workspace::root().join(name))?);
        }
        Ok(fs::write(self.plugin(), gzip(&plugin.to_tar()?)?)?)
    }

    /// Writes the krew manifest and the checksums for the packages of all platforms in the
    /// directory. `url` is where they will be published.
    pub fn write_index(&self, url: &str) -> Result<()> {
        let mut platforms = Vec::new();
        for (system, architecture) in PLATFORMS {
            let name = plugin_name(system, architecture);
            let archive = self.directory.join(&name);
            if archive.is_file() {
                platforms.push(json!({
                    "selector": {"matchLabels": {"os": system, "arch": architecture}},
                    "uri": format!("{}/{name}", url.trim_end_matches('/')),
                    "sha256": sha256(&read(&archive)?),
                    "bin": "kubectl-hanse",
                }));
            }
        }
        ensure!(
            !platforms.is_empty(),
            "{} has no archive of the plugin: run `cargo packages` first",
            self.directory.display()
        );
        let manifest = json!({
            "apiVersion": "krew.googlecontainertools.github.com/v1alpha2", "kind": "Plugin", "metadata": {"name": "hanse"},
            "spec": {
                "version": format!("v{VERSION}"),
                "shortDescription": "Operate a federation of clusters without a hub",
                "description": "Checks, inspects and changes the Hanse federation that the current cluster is a member of.",
                "platforms": platforms,
            },
        });
        fs::write(
            self.directory.join("hanse.yaml"),
            serde_yaml::to_string(&manifest)?,
        )?;
        let mut sums = String::new();
        for file in workspace::files_below(&self.directory)? {
            if !file.ends_with(CHECKSUMS) {
                writeln!(
                    sums,
                    "{}  {}",
                    sha256(&read(&file)?),
                    file.strip_prefix(&self.directory)?.display()
                )?;
            }
        }
        Ok(fs::write(self.directory.join(CHECKSUMS), sums)?)
    }

    /// Writes the plugin's image, for Jobs. It has the name `kubectl-hanse`, beside the operator's
    /// repository.
    pub async fn write_plugin_image(&self, plugin: &Path) -> Result<PathBuf> {
        let registry = self
            .repository
            .rfind('/')
            .map_or("", |end| &self.repository[..=end]);
        let image = Image {
            name: &format!("{registry}kubectl-hanse:{VERSION}"),
            entrypoint: PLUGIN,
            command: "--help",
            environment: &["PATH=/usr/local/bin"],
            files: self.files_of(plugin, PLUGIN).await?,
        };
        let path = self.directory.join(format!(
            "kubectl-hanse-image-{VERSION}-linux-{}.tar",
            architecture()
        ));
        image.write(&path)?;
        Ok(path)
    }

    /// The files that `program` needs in an image, in which it has this `path`.
    async fn files_of(&self, program: &Path, path: &str) -> Result<Archive> {
        let mut files = Archive::default();
        files.add_program(path, self.stripped(program).await?);
        add_libraries(&mut files, program).await?;
        for notice in [
            "/usr/share/doc/libc6/copyright",
            "/usr/share/doc/libgcc-s1/copyright",
        ] {
            if let Ok(content) = fs::read(notice) {
                files.add_file(notice, content);
            }
        }
        for name in LICENCES {
            files.add_file(
                &format!("usr/share/doc/hanse/{name}"),
                read(&workspace::root().join(name))?,
            );
        }
        let bundle = CA_BUNDLES.iter().find_map(|path| fs::read(path).ok());
        files.add_file(
            CA_BUNDLES[0],
            bundle.context("this machine has no CA bundle: install the package ca-certificates")?,
        );
        files.add_file("etc/nsswitch.conf", b"hosts: files dns\n".to_vec());
        Ok(files)
    }

    /// Writes the image of an operator that was built from a released commit, and returns its path.
    pub async fn write_released_image(&self, operator: &Path, tag: &str) -> Result<PathBuf> {
        ensure!(
            tag != VERSION,
            "the release and this checkout both have the version {tag}, so their images would have one name: raise the version"
        );
        let path = self.directory.with_file_name("released.tar");
        // Without optimisation, the parser of expressions overflows the default stack of a thread.
        self.write_image(operator, tag, &["RUST_MIN_STACK=16777216"], &path)
            .await?;
        Ok(path)
    }

    async fn write_image(
        &self,
        operator: &Path,
        tag: &str,
        variables: &[&str],
        path: &Path,
    ) -> Result<()> {
        let mut files = self.files_of(operator, OPERATOR).await?;
        files.add_directory("var/lib/hanse", image::USER);
        let usual = ["PATH=/usr/local/bin", "HANSE_DATA_DIR=/var/lib/hanse"];
        let image = Image {
            name: &format!("{}:{tag}", self.repository),
            entrypoint: OPERATOR,
            command: "run",
            environment: &[&usual, variables].concat(),
            files,
        };
        image.write(path)
    }

    fn write_chart(&self) -> Result<()> {
        let sources = workspace::root().join("charts/hanse");
        let mut chart = Archive::default();
        for file in workspace::files_below(&sources)? {
            let name = file.strip_prefix(&sources)?;
            let is_source = name.extension().is_some_and(|it| {
                matches!(it.to_str(), Some("yaml" | "tpl" | "txt" | "json" | "md"))
            });
            if !is_source || name.starts_with("ci") {
                continue;
            }
            let mut content = fs::read_to_string(&file)?;
            if name == Path::new("values.yaml") {
                content = content.replace(
                    &format!("repository: {DEFAULT_REPOSITORY}"),
                    &format!("repository: {}", self.repository),
                );
            }
            chart.add_file(&format!("hanse/{}", name.display()), content.into_bytes());
        }
        Ok(fs::write(self.chart(), gzip(&chart.to_tar()?)?)?)
    }

    /// A program without its symbols.
    async fn stripped(&self, program: &Path) -> Result<Vec<u8>> {
        let copy = self.directory.join("stripped");
        output_of(
            "strip (of binutils)",
            Command::new("strip").arg(program).arg("-o").arg(&copy),
            "",
        )
        .await?;
        let content = read(&copy)?;
        fs::remove_file(copy)?;
        Ok(content)
    }
}

/// The architecture of this machine, as OCI and krew call it.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

fn plugin_name(system: &str, architecture: &str) -> String {
    format!("kubectl-hanse-{VERSION}-{system}-{architecture}.tar.gz")
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("failed to read {}", path.display()))
}
