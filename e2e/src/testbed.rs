//! The control plane's programs, as one binary that `go build` builds from `e2e/testbed/`, and
//! kubectl beside it.
//!
//! They are built once and cached in the build directory under a hash of its sources and settings.
//! The first build compiles all of Kubernetes and takes minutes. It is done under a lock, because
//! tests run in several processes.

mod installed;

use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
};

use sha2::{Digest, Sha256};
use tokio::process::Command;

use self::installed::Installed;
use crate::{
    lock::FileLock,
    process::{ProcessError, Reaper},
    progress::{Steps, run_visibly},
    workspace,
};

const KUBERNETES: &str = "v1.37.3";
const HELM: &str = "v4.3.3";
/// The oldest Go that can read `go.mod`.
const GO: &str = "1.27";

/// The name of the binary beside that of the control plane, which `go build` takes from its
/// directory.
const KUBECTL: &str = "kubectl";

/// Go programs that are built together.
struct Programs {
    title: &'static str,
    /// Directories below `e2e/testbed`, each with a `main.go`.
    packages: [&'static str; 2],
    /// Their other source files.
    more_files: &'static [&'static str],
}

const CONTROL_PLANE: Programs = Programs {
    title: "Building the control plane (only this once)",
    packages: [".", "./kubectl"],
    more_files: &[
        "etcd.go",
        "helm.go",
        "kube_apiserver.go",
        "kube_controller_manager.go",
        "kube_scheduler.go",
    ],
};

/// Needed for real pods only, so the demo does not wait for them.
const NODE: Programs = Programs {
    title: "Building kubelet, kube-proxy and CoreDNS (only this once)",
    packages: ["./node", "./pod"],
    more_files: &[
        "node/disks.go",
        "pod/blog.go",
        "pod/data.go",
        "pod/shop.go",
        "pod/train.go",
    ],
};

/// No debug information, which the linker would drop. No inlining outside the standard library,
/// where a control plane spends little of its time and the compiler most of its own.
const COMPILER_FLAGS: [&str; 2] = ["-gcflags=all=-dwarf=false -l", "-gcflags=std=-dwarf=false"];

/// The same for every Go command, because a command with other flags would compile everything
/// again.
const ENVIRONMENT: [(&str, &str); 4] = [
    ("CGO_ENABLED", "0"),
    ("GOFLAGS", "-trimpath -buildvcs=false"),
    ("GOTOOLCHAIN", "local"),
    ("GOWORK", "off"),
];

/// Has Go collect garbage when the memory in use has grown fivefold instead of twofold: a control
/// plane is small, and most of what it does while it starts is to collect.
pub(crate) const FEWER_COLLECTIONS: (&str, &str) = ("GOGC", "400");

/// The binary could not be built or started.
#[derive(Debug, thiserror::Error)]
pub enum TestbedError {
    /// No `go` command.
    #[error(
        "the tests start real Kubernetes control planes, which Go builds, and `go` was not found: install Go {GO} or later \
         (https://go.dev/dl) and put it on the PATH"
    )]
    GoMissing(#[source] io::Error),
    /// `KUBEBUILDER_ASSETS` names a directory without programs.
    #[error(
        "KUBEBUILDER_ASSETS names {0}, which has no program of a control plane: name the directory of kube-apiserver, or unset it"
    )]
    NoAssets(PathBuf),
    /// Modules could not be downloaded.
    #[error(
        "failed to download the Go modules of the control plane: the first build needs a Go module proxy (GOPROXY is {proxy:?}); \
         the last output of go:\n{tail}"
    )]
    Modules {
        /// The value of `GOPROXY`.
        proxy: String,
        /// The last lines of Go's output.
        tail: String,
    },
    /// `go build` failed.
    #[error("failed to build the control plane with {go}; its last output:\n{tail}")]
    Build {
        /// The version of Go.
        go: String,
        /// The last lines of its output.
        tail: String,
    },
    /// The cache cannot be used.
    #[error("failed to use {path}")]
    Cache {
        /// The file or directory.
        path: PathBuf,
        /// Why not.
        source: io::Error,
    },
    /// A process could not be started.
    #[error(transparent)]
    Process(#[from] ProcessError),
}

/// The binary, ready to run. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Testbed {
    binary: Arc<Path>,
    reaper: Arc<Reaper>,
}

impl Testbed {
    /// Builds the binary if it does not exist yet. The processes started from it are killed when
    /// this process ends, for whatever reason, unless they are left running on purpose.
    pub async fn ready() -> Result<Self, TestbedError> {
        let directory = ensure_built(&CONTROL_PLANE, &Installed::from_environment()?).await?;
        let binary = directory.join("testbed");
        let reaper = Arc::new(Reaper::start(&binary)?);
        Ok(Self {
            binary: binary.into(),
            reaper,
        })
    }

    /// The multicall binary; its first argument is the name of a component.
    #[must_use]
    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// The directory with the programs `node` and `pod`; built on first use.
    pub(crate) async fn node_programs() -> Result<PathBuf, TestbedError> {
        ensure_built(&NODE, &Installed::default()).await
    }

    pub(crate) fn reaper(&self) -> &Arc<Reaper> {
        &self.reaper
    }

    /// The real kubectl.
    #[must_use]
    pub fn kubectl(&self) -> PathBuf {
        self.binary.with_file_name(KUBECTL)
    }

    /// A command that ends by itself, such as `kubectl` or `helm`.
    #[must_use]
    pub fn command(&self, component: &str) -> Command {
        let mut command = if component == KUBECTL {
            Command::new(self.kubectl())
        } else {
            let mut command = Command::new(&*self.binary);
            command.arg(component);
            command
        };
        command
            .env(FEWER_COLLECTIONS.0, FEWER_COLLECTIONS.1)
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    }
}

/// Builds a controller of another project, by its name in `e2e/testbed/controller.sh`. Returns the
/// directory with the program `controller` and the file `crds.yaml`.
pub async fn build_controller(name: &str) -> anyhow::Result<PathBuf> {
    let directory = workspace::target_dir().join("testbed").join(name);
    let mut build = Command::new(workspace::root().join("e2e/testbed/controller.sh"));
    let status = build.arg(name).arg(&directory).status().await?;
    anyhow::ensure!(status.success(), "failed to build {name}");
    Ok(directory)
}

/// Returns the directory of the binaries.
async fn ensure_built(programs: &Programs, installed: &Installed) -> Result<PathBuf, TestbedError> {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("testbed");
    let go = go_version(&sources).await?;
    let cache = workspace::target_dir().join("testbed");
    let tools = format!("{go} {installed:?}");
    let directory = cache.join(fingerprint(programs, &sources, &tools)?);
    if directory.is_dir() {
        return Ok(directory);
    }

    let at = |path: &Path| {
        let path = path.to_owned();
        move |source| TestbedError::Cache { path, source }
    };
    let lock = cache.join("build.lock");
    let _lock = FileLock::acquire(&lock).await.map_err(at(&lock))?;
    if directory.is_dir() {
        return Ok(directory);
    }
    let partial = cache.join("partial");
    // Go would write through the links of an interrupted build.
    if partial.exists() {
        fs::remove_dir_all(&partial).map_err(at(&partial))?;
    }
    fs::create_dir_all(&partial).map_err(at(&partial))?;
    let arguments = installed.go_arguments(&programs.packages);
    build(programs.title, &arguments, &sources, &go, &partial).await?;
    installed.link_into(&partial).map_err(at(&partial))?;
    // Renamed only when complete, so that the files of an interrupted build are never used.
    fs::rename(&partial, &directory).map_err(at(&directory))?;
    Ok(directory)
}

async fn go_version(sources: &Path) -> Result<String, TestbedError> {
    let output = go(sources, &["version"])
        .output()
        .await
        .map_err(TestbedError::GoMissing)?;
    Ok(text(&output.stdout))
}

fn fingerprint(programs: &Programs, sources: &Path, tools: &str) -> Result<String, TestbedError> {
    let mut hash = Sha256::new();
    let mains = programs
        .packages
        .map(|package| format!("{package}/main.go"));
    let files = mains
        .iter()
        .map(String::as_str)
        .chain(programs.more_files.iter().copied());
    for name in files.chain(["go.mod", "go.sum"]) {
        let path = sources.join(name);
        let content = fs::read(&path).map_err(|source| TestbedError::Cache { path, source })?;
        hash.update(content.len().to_le_bytes());
        hash.update(content);
    }
    for setting in [tools, &linker_flags(), &COMPILER_FLAGS.concat()] {
        hash.update(setting.len().to_le_bytes());
        hash.update(setting);
    }
    for (name, value) in ENVIRONMENT {
        hash.update(name);
        hash.update(value);
    }
    let digest = hex::encode(hash.finalize());
    // 64 bits are enough to distinguish the few binaries in one build directory.
    Ok(digest[..16].to_owned())
}

async fn build(
    title: &'static str,
    arguments: &[String],
    sources: &Path,
    go_version: &str,
    directory: &Path,
) -> Result<(), TestbedError> {
    download(sources).await?;
    let packages = go(sources, &["list", "-deps"])
        .args(arguments)
        .output()
        .await
        .map_err(TestbedError::GoMissing)?;
    let steps = Steps {
        title,
        unit: "packages compiled",
        total: Some(text(&packages.stdout).lines().count()),
        // `go build -v` prints the name of each package that it compiles, and nothing else unless
        // there is an error.
        counts: |line| !line.starts_with('#') && !line.contains(' '),
    };
    let mut command = go(sources, &["build", "-v", "-ldflags", &linker_flags()]);
    command
        .args(COMPILER_FLAGS)
        .arg("-o")
        .arg(directory)
        .args(arguments)
        // The compiler and the linker are Go programs too. The limit holds for each of their
        // processes.
        .envs([("GOGC", "800"), ("GOMEMLIMIT", "2560MiB")]);
    let finished = run_visibly(steps, command)
        .await
        .map_err(TestbedError::GoMissing)?;
    if finished.status.success() {
        return Ok(());
    }
    Err(TestbedError::Build {
        go: go_version.to_owned(),
        tail: finished.tail,
    })
}

/// A step of its own, because it fails for other reasons (no network) than a build does.
async fn download(sources: &Path) -> Result<(), TestbedError> {
    let steps = Steps {
        title: "Downloading the modules of Kubernetes (only this once)",
        unit: "modules",
        total: None,
        counts: |line| line.contains(".zip: 200"),
    };
    let finished = run_visibly(steps, go(sources, &["mod", "download", "-x"]))
        .await
        .map_err(TestbedError::GoMissing)?;
    if finished.status.success() {
        return Ok(());
    }
    let proxy = go(sources, &["env", "GOPROXY"])
        .output()
        .await
        .map_err(TestbedError::GoMissing)?;
    Err(TestbedError::Modules {
        proxy: text(&proxy.stdout),
        tail: finished.tail,
    })
}

fn go(sources: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new("go");
    command
        .args(arguments)
        .current_dir(sources)
        .envs(ENVIRONMENT)
        .kill_on_drop(true);
    command
}

fn text(output: &[u8]) -> String {
    String::from_utf8_lossy(output).trim().to_owned()
}

/// Without these, `/version` contains no number, and every comparison of versions (Helm's
/// `kubeVersion`) fails.
fn linker_flags() -> String {
    let (major, minor) = KUBERNETES
        .trim_start_matches('v')
        .split_once('.')
        .map_or(("", ""), |(major, rest)| {
            (major, rest.split('.').next().unwrap_or_default())
        });
    let of = |package| {
        format!(
            "-X {package}.gitVersion={KUBERNETES} -X {package}.gitMajor={major} -X {package}.gitMinor={minor}"
        )
    };
    let (components, client) = (
        of("k8s.io/component-base/version"),
        of("k8s.io/client-go/pkg/version"),
    );
    format!("-s -w -X helm.sh/helm/v4/internal/version.version={HELM} {components} {client}")
}
