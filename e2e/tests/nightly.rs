//! `.ci/nightly` in a repository whose stages only record that they ran.

use std::process::Command;

use anyhow::Result;
use hanse_e2e::workspace;

const THREE_RUNS: &str = r#"
    mkdir .ci target && cp "$0" .ci/nightly && echo target >.gitignore
    printf '#!/bin/sh\n[ $1 = requirements ] || echo $1 >>target/ran\n[ $1 != rare:1/2 ] || [ -e target/mended ]' >.ci/run
    chmod +x .ci/run
    git init --quiet && git add . && git -c user.name=test -c user.email=test@example.com commit --quiet --no-gpg-sign --message=test
    run() {
        : >target/ran
        .ci/nightly rare logs >target/said
        echo "exit $?; ran" $(cat target/ran)";" $(tail -n 3 target/said | awk '{ print $2 }')
    }
    run
    touch target/mended && run
    touch new-source && run
"#;

#[test]
fn a_run_goes_on_after_a_failure_and_repeats_only_the_jobs_that_these_sources_have_not_passed()
-> Result<()> {
    let directory = tempfile::tempdir()?;
    let output = Command::new("bash")
        .args(["-c", THREE_RUNS])
        .arg(workspace::root().join(".ci/nightly"))
        .env_remove("CARGO_TARGET_DIR")
        .current_dir(&directory)
        .output()?;
    assert_eq!(
        String::from_utf8(output.stdout)?,
        "exit 1; ran rare:1/2 rare:2/2 logs; FAILED passed passed\n\
         exit 0; ran rare:1/2; passed passed passed\n\
         exit 0; ran rare:1/2 rare:2/2 logs; passed passed passed\n",
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}
