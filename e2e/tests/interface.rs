//! Holds the interface of each release (`e2e/releases/*/interface.txt`) against today's: CRD
//! fields, chart values, flags, variables, CLI verbs, labels, annotations, metrics and HTTP routes.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use anyhow::Result;
use hanse_e2e::{Release, workspace};
use serde_json::Value;

/// One line for each thing that users may rely on.
type Interface = BTreeSet<String>;

#[tokio::test]
async fn everything_that_a_release_offered_is_still_offered() -> Result<()> {
    let today = interface_of(&Release::current().await?)?;
    for commit in ["e9f10fb", "85c7827", "0c3f3fe", "500bd83", "3a0b1f30"] {
        let text = fs::read_to_string(
            workspace::root().join(format!("e2e/releases/{commit}/interface.txt")),
        )?;
        let released: Interface = text.lines().map(str::to_owned).collect();
        let gone = released
            .difference(&today)
            .filter(|line| !line.contains(" requires "));
        assert_eq!(gone.collect::<Vec<_>>(), [""; 0], "gone since {commit}");
        let newly_required = today.difference(&released).filter(|line| {
            line.split_once(" requires ")
                .is_some_and(|(parent, _)| released.contains(&format!("{parent}: object")))
        });
        assert_eq!(
            newly_required.collect::<Vec<_>>(),
            [""; 0],
            "required since {commit}"
        );
    }
    Ok(())
}

pub(crate) fn interface_of(release: &Release) -> Result<Interface> {
    let mut lines = Interface::new();
    for file in workspace::files_below(&release.sources.join("crds/manifests"))? {
        let crd: Value = serde_yaml::from_str(&fs::read_to_string(file)?)?;
        let kind = crd["spec"]["names"]["kind"].as_str().unwrap_or_default();
        add_fields(
            &mut lines,
            &format!("field {kind}"),
            &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"],
        );
    }
    let values = fs::read_to_string(release.sources.join("charts/hanse/values.schema.json"))?;
    add_fields(&mut lines, "chart values", &serde_json::from_str(&values)?);
    add_flags(&mut lines, release.binaries.operator(), &["hanse-operator"])?;
    add_flags(&mut lines, release.binaries.cli(), &["kubectl-hanse"])?;
    let names = fs::read_to_string(release.sources.join("crds/src/names.rs"))?;
    lines
        .extend(between(&names, "= \"hanse.dev/", '"').map(|name| format!("key hanse.dev/{name}")));
    for file in workspace::files_below(&release.sources.join("operator/src"))? {
        let text = fs::read_to_string(&file)?;
        if file.ends_with("admin.rs") {
            lines.extend(between(&text, ".route(\"", '"').map(|route| format!("route {route}")));
        } else if file
            .to_string_lossy()
            .contains("names_and_meanings_of_the_families")
        {
            // A unit test holds this golden against the registry.
            lines.extend(
                between(&text, "\nhanse_", '{')
                    .map(|family| format!("metric hanse_{}", family.trim())),
            );
        }
    }
    Ok(lines)
}

fn add_fields(lines: &mut Interface, path: &str, schema: &Value) {
    lines.extend(words(&schema["type"]).map(|kind| format!("{path}: {kind}")));
    lines.extend(words(&schema["enum"]).map(|value| format!("{path} = {value}")));
    lines.extend(words(&schema["required"]).map(|field| format!("{path} requires {field}")));
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        add_fields(lines, &format!("{path}.{name}"), field);
    }
    for items in ["items", "additionalProperties"]
        .iter()
        .filter_map(|key| schema.get(key))
    {
        add_fields(lines, &format!("{path}[]"), items);
    }
}

/// Reads the `--help` of a command and of its subcommands.
fn add_flags(lines: &mut Interface, program: &Path, command: &[&str]) -> Result<()> {
    let help = String::from_utf8(
        Command::new(program)
            .args(&command[1..])
            .arg("--help")
            .output()?
            .stdout,
    )?;
    let name = command.join(" ");
    lines.extend(
        between(&help, "[env: ", ']')
            .filter_map(|it| it.split('=').next())
            .map(|it| format!("variable {name} {it}")),
    );
    let mut section = "";
    for line in help.lines() {
        let mut words = line.split([' ', ',']).filter(|word| !word.is_empty());
        match line.len() - line.trim_start().len() {
            0 if !line.is_empty() => section = line,
            2 if !line.trim_start().starts_with(['-', '<', '['])
                && section.ends_with(':')
                && section != "Examples:" =>
            {
                if let Some(verb) = words.next().filter(|verb| *verb != "help") {
                    add_flags(lines, program, &[command, &[verb]].concat())?;
                }
            }
            2 | 6 => lines.extend(
                words
                    .take_while(|word| word.starts_with('-'))
                    .map(|flag| format!("flag {name} {flag}")),
            ),
            _ => {}
        }
    }
    Ok(())
}

/// A string, or the strings of a list.
fn words(value: &Value) -> impl Iterator<Item = &str> {
    value
        .as_array()
        .into_iter()
        .flatten()
        .chain([value])
        .filter_map(Value::as_str)
}

fn between<'a>(text: &'a str, start: &'a str, end: char) -> impl Iterator<Item = &'a str> {
    text.split(start)
        .skip(1)
        .filter_map(move |rest| rest.split(end).next())
}
