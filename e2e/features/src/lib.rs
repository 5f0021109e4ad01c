//! Cargo chooses the features of a dependency from the packages that a command selects, and
//! compiles the dependency again for each choice. This crate names every dependency of the
//! workspace and is a dev-dependency of the other crates. So `cargo demo`, `cargo test --workspace`
//! and `cargo test --package NAME` share one build. The shipped programs are built without it.

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, process::Command};

    /// The packages that Cargo compiles for these arguments, each with its features.
    fn packages(arguments: &[&str]) -> BTreeSet<String> {
        let output = Command::new(env!("CARGO"))
            .args(["tree", "--offline", "--prefix=none", "--format={p} {f}"])
            .args(arguments)
            .output()
            .expect("Cargo runs this test");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{errors}");
        String::from_utf8_lossy(&output.stdout)
            .lines()
            .filter(|line| !line.is_empty())
            .map(|line| line.trim_end_matches(" (*)").to_owned())
            .collect()
    }

    #[test]
    fn the_tests_of_each_crate_use_the_features_of_the_demo() {
        let of_demo = packages(&["--workspace", "--edges=no-dev"]);
        for member in packages(&["--workspace", "--depth=0"]) {
            let (name, _) = member.split_once(' ').expect("a version follows");
            let of_tests = packages(&["--package", name]);
            let different: Vec<_> = of_tests.difference(&of_demo).collect();
            assert!(
                different.is_empty(),
                "the tests of {name} compile {different:#?} again: add the new dependency or feature to e2e/features/Cargo.toml"
            );
        }
    }
}
