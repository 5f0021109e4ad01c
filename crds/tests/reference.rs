//! `docs/api.md` is generated from the CRDs.

#![allow(
    clippy::unwrap_used,
    reason = "a test is allowed to stop at what it did not expect"
)]

use std::{env, fmt::Write as _, fs, path::Path};

use serde_json::Value;

/// The schema keywords that the page shows, each with its label.
const RULES: [(&str, &str); 7] = [
    ("enum", "one of"),
    ("default", "default"),
    ("minimum", "min"),
    ("maximum", "max"),
    ("maxLength", "max length"),
    ("maxItems", "max items"),
    ("maxProperties", "max entries"),
];

fn type_of(schema: &Value) -> String {
    match schema["type"].as_str() {
        Some("array") => format!("list of {}", type_of(&schema["items"])),
        Some("object") if schema["additionalProperties"].is_object() => {
            format!("map of {}", type_of(&schema["additionalProperties"]))
        }
        Some(name) => name.to_owned(),
        None => "any".to_owned(),
    }
}

/// Appends a table row for each field below `schema`, whose own path is `prefix`.
fn write_fields(page: &mut String, prefix: &str, schema: &Value) {
    if schema["items"].is_object() {
        return write_fields(page, &format!("{prefix}[]"), &schema["items"]);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{prefix}.{name}");
        let mut facts = vec![type_of(field)];
        if schema["required"]
            .as_array()
            .is_some_and(|it| it.iter().any(|required| required == name))
        {
            facts.push("required".to_owned());
        }
        for (keyword, label) in RULES {
            if let Some(value) = field.get(keyword) {
                let text = value.to_string().replace(",null", "").replace(',', ", ");
                facts.push(format!(
                    "{label} `{}`",
                    text.trim_end_matches(".0").replace('"', "")
                ));
            }
        }
        let description = field["description"]
            .as_str()
            .unwrap_or_default()
            .replace("\n\n", " ")
            .replace('\n', " ")
            .replace('|', "\\|");
        writeln!(
            page,
            "| `{}` | {} | {description} |",
            &path[1..],
            facts.join("; ")
        )
        .unwrap();
        write_fields(page, &path, field);
    }
}

#[test]
fn the_api_reference_is_generated_from_the_crds() {
    let mut page = "# API reference\n\nGenerated from the CRDs by `.ci/run fix`. `kubectl explain` shows the same text in a cluster.\n".to_owned();
    for document in hanse_crds::manifest_yaml().unwrap().split("---\n") {
        let crd: Value = serde_yaml::from_str(document).unwrap();
        let (spec, version) = (&crd["spec"], &crd["spec"]["versions"][0]);
        let schema = &version["schema"]["openAPIV3Schema"];
        let [kind, group, name, scope, description] = [
            &spec["names"]["kind"],
            &spec["group"],
            &version["name"],
            &spec["scope"],
            &schema["description"],
        ]
        .map(|it| it.as_str().unwrap());
        writeln!(page, "\n## {kind}\n\n`{group}/{name}`, scope {scope}. {description}\n\n| field | type | description |\n|---|---|---|").unwrap();
        write_fields(&mut page, "", schema);
    }
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/api.md");
    if env::var_os("UPDATE_MANIFESTS").is_some() {
        fs::write(&file, &page).unwrap();
    }
    assert!(
        fs::read_to_string(file).unwrap() == page,
        "docs/api.md is stale; run `.ci/run fix`"
    );
}
