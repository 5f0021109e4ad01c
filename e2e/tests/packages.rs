//! `cargo packages`, read back with tar, sha256sum and helm. `real_pods.rs` runs the image.

use anyhow::{Context, Result, ensure};
use hanse_build::binaries::packaging_program;
use hanse_e2e::{Binaries, Testbed, package::VERSION, workspace::WorkDir};
use tokio::process::Command;

/// Prints the image of the chart, the plugin's version, the image's user, its programs other than
/// libraries, and the systems in the krew manifest once there is an archive for macOS.
const INSPECT: &str = r#"
"$PACKAGES" --binaries "$BINARIES" --output out --repository registry.example/team/hanse >&2
(cd out && sha256sum --check --quiet SHA256SUMS)
grep -q "sha256: $(sha256sum out/kubectl-hanse-*.tar.gz | cut -d' ' -f1)" out/hanse.yaml
"$TESTBED" helm template out/hanse-*.tgz --set member.name=a,member.owner=b,federation.found=true | grep -o ' image: .*' | sort -u
tar -xf out/kubectl-hanse-*.tar.gz && ./kubectl-hanse --version
tar -xf out/hanse-operator-*.tar
grep -Iho '"User":"[0-9:]*"' blobs/sha256/*
tar -tvf "$(ls -S blobs/sha256/* | sed -n 1p)" | grep '^-..x' | grep -v '[.]so' | grep -o '[^ ]*$'
cp out/kubectl-hanse-*.tar.gz "out/kubectl-hanse-$VERSION-darwin-arm64.tar.gz"
"$PACKAGES" --index-only --output out >&2
grep -o 'os: .*' out/hanse.yaml
"#;

#[tokio::test]
async fn the_packages_fit_one_another_and_the_image_has_neither_root_nor_a_shell() -> Result<()> {
    let (testbed, binaries) = (Testbed::ready().await?, Binaries::ready().await?);
    let work = WorkDir::create("packages")?;
    let output = Command::new("bash")
        .args(["-euo", "pipefail", "-c", INSPECT])
        .current_dir(work.path())
        .env("HOME", work.path())
        .env("VERSION", VERSION)
        .env("PACKAGES", packaging_program().await?)
        .env(
            "BINARIES",
            binaries
                .operator()
                .parent()
                .context("a program is in a directory")?,
        )
        .env("TESTBED", testbed.binary())
        .output()
        .await?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let expected = format!(
        " image: \"registry.example/team/hanse:{VERSION}\"\nkubectl-hanse {VERSION}\n\"User\":\"65532:65532\"\nusr/local/bin/hanse-operator\nos: linux\nos: darwin\n"
    );
    assert_eq!(String::from_utf8(output.stdout)?, expected);
    Ok(())
}
