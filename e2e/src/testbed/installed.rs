//! The programs in the directory that `KUBEBUILDER_ASSETS` names. The testbed runs them instead of
//! compiling its own.

use std::{
    collections::BTreeMap,
    env, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use super::{KUBECTL, TestbedError};

const NAMES: [&str; 6] = [
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "helm",
    KUBECTL,
];

/// The absolute path of each installed program, by its name.
#[derive(Debug, Default)]
pub(super) struct Installed(BTreeMap<&'static str, PathBuf>);

impl Installed {
    pub(super) fn from_environment() -> Result<Self, TestbedError> {
        match env::var_os("KUBEBUILDER_ASSETS").filter(|it| !it.is_empty()) {
            // Cargo runs tests in the directory of their crate, and the demo in the user's
            // directory.
            Some(directory) => Self::find(&crate::workspace::root().join(directory)),
            None => Ok(Self::default()),
        }
    }

    fn find(directory: &Path) -> Result<Self, TestbedError> {
        let mut found = BTreeMap::from(NAMES.map(|name| (name, directory.join(name))));
        found.retain(|_, path| path.is_file());
        if found.is_empty() {
            return Err(TestbedError::NoAssets(directory.to_owned()));
        }
        Ok(Self(found))
    }

    /// The arguments with which Go builds the rest of `packages`.
    pub(super) fn go_arguments(&self, packages: &[&str]) -> Vec<String> {
        let names = self.0.keys().map(|name| name.replace('-', "_"));
        let tags: Vec<_> = names.map(|name| format!("installed_{name}")).collect();
        let mut arguments = vec![format!("-tags={}", tags.join(","))];
        for package in packages {
            if !self.0.contains_key(package.trim_start_matches("./")) {
                arguments.push((*package).to_owned());
            }
        }
        arguments
    }

    pub(super) fn link_into(&self, directory: &Path) -> io::Result<()> {
        self.0
            .iter()
            .try_for_each(|(name, path)| symlink(path, directory.join(name)))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_the_missing_programs_are_compiled_and_a_directory_without_programs_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        assert!(matches!(
            Installed::find(directory.path()),
            Err(TestbedError::NoAssets(_))
        ));
        for name in ["kube-apiserver", "kubectl"] {
            fs::write(directory.path().join(name), "").unwrap();
        }
        let installed = Installed::find(directory.path()).unwrap();
        assert_eq!(
            installed.go_arguments(&[".", "./kubectl"]),
            ["-tags=installed_kube_apiserver,installed_kubectl", "."]
        );
    }
}
