//! `wrap` reads the same values from a file as the real kubectl.

use std::{fmt::Write as _, fs, path::Path};

use anyhow::{Result, ensure};
use hanse_e2e::{Binaries, Testbed};
use rand::{RngExt as _, SeedableRng, rngs::StdRng};
use serde_json::Value;
use tokio::process::Command;

/// Values for a key in column 2, with `§` between them.
const VALUES: &str = "0644§0o17§0x1F§1_000§1e3§.5§+7§09§1.10§yes§Off§nO§~§§12:30:45§2024-01-01§'it''s'§\"\\u00fc\\t\"§grüße # note§=§!!str 5§\
    !!int '5'§!own text§!!binary aGk=§*base§{<<: *base, a: 9}§{a: 9, <<: *base}§{<<: [{a: 7}, *base]}§{'<<': 1}§{on: 1, 3: x}§{a: 1, a: 2}§\
    [\n    one,\n    'two'\n  ]§\"goes\non\"§\ttabbed§[a, b, ]§[http://a:80/b]§|\n    one\n    ---\n§>-\n    one\n    two§|+\n    kept\n§\n  - a\n  - b: c";

const SEPARATORS: [&str; 5] = [
    "---\n",
    "--- # next\n",
    "...\n---\n",
    "---\n# none\n---\n",
    "---\n\u{feff}",
];

fn random_file(seed: u64) -> Result<Vec<u8>> {
    let mut random = StdRng::seed_from_u64(seed);
    let values: Vec<_> = VALUES.split('§').collect();
    let mut text = String::new();
    for document in 0..3 {
        writeln!(
            text,
            "apiVersion: hanse.example/v1\nkind: Sample\nmetadata: {{name: s{seed}-{document}}}\nspec:\n  base: &base {{a: 1, b: 2}}"
        )?;
        for _ in 0..8 {
            writeln!(
                text,
                "  k{}: {}",
                random.random_range(0..12),
                values[random.random_range(0..values.len())]
            )?;
        }
        if document < 2 {
            text.push_str(SEPARATORS[random.random_range(0..SEPARATORS.len())]);
        }
    }
    if random.random() {
        text.pop();
    }
    if random.random() {
        text = text.replace('\n', "\r\n");
    }
    let marked = format!("\u{feff}{text}");
    Ok(match seed % 4 {
        0 => text.into_bytes(),
        1 => marked.into_bytes(),
        2 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        _ => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    })
}

async fn stdout(command: &mut Command) -> Result<Vec<u8>> {
    let output = command.output().await?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(output.stdout)
}

#[tokio::test]
async fn a_folder_of_random_files_has_the_same_values_after_wrap() -> Result<()> {
    let (testbed, binaries) = (Testbed::ready().await?, Binaries::ready().await?);
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("as-kubectl");
    fs::create_dir_all(&folder)?;
    for seed in 0..80 {
        fs::write(folder.join(format!("{seed}.yaml")), random_file(seed)?)?;
    }
    let wrapped = folder.join("wrapped.txt");
    fs::write(
        &wrapped,
        stdout(
            Command::new(binaries.cli())
                .args(["wrap", "all", "-f"])
                .arg(&folder),
        )
        .await?,
    )?;
    let mut read = Vec::new();
    for path in [&folder, &wrapped] {
        let json = stdout(
            Command::new(testbed.kubectl())
                .args(["label", "--local", "a=b", "-o", "json", "-f"])
                .arg(path),
        )
        .await?;
        read.push(
            serde_json::Deserializer::from_slice(&json)
                .into_iter()
                .collect::<Result<Vec<Value>, _>>()?,
        );
    }
    assert_eq!(read[0].len(), 240);
    for (index, original) in read[0].iter().enumerate() {
        assert_eq!(
            read[1][0]["spec"]["manifests"][index]["spec"], original["spec"],
            "{}",
            original["metadata"]["name"]
        );
    }
    Ok(())
}
