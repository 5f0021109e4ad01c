//! Each relative link in the repository's Markdown leads to a file and a heading, and the manual's
//! index has each page.

#![allow(
    clippy::unwrap_used,
    reason = "a test is allowed to stop at what it did not expect"
)]

use std::{
    fs,
    path::{Path, PathBuf},
};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn pages_below(directory: &Path) -> Vec<PathBuf> {
    let mut pages = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let is_built = [".git", "target", "node_modules"]
            .iter()
            .any(|name| path.ends_with(name));
        if path.is_dir() && !is_built {
            pages.extend(pages_below(&path));
        } else if path.extension().is_some_and(|extension| extension == "md") {
            pages.push(path);
        }
    }
    pages
}

/// The text of a page outside its blocks of code.
fn prose(page: &Path) -> String {
    fs::read_to_string(page)
        .unwrap()
        .split("```")
        .step_by(2)
        .collect()
}

fn links(text: &str) -> impl Iterator<Item = &str> {
    let targets = text
        .split("](")
        .skip(1)
        .filter_map(|rest| Some(rest.split_once(')')?.0));
    targets.filter(|target| !target.contains("://"))
}

/// The anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = title
        .chars()
        .filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    kept.collect::<String>().replace(' ', "-")
}

fn leads_somewhere(page: &Path, link: &str) -> bool {
    let (file, wanted) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() {
        page.to_owned()
    } else {
        page.with_file_name(file)
    };
    let has_heading = || {
        prose(&target)
            .lines()
            .any(|line| line.starts_with('#') && anchor(line) == wanted)
    };
    target.exists() && (wanted.is_empty() || has_heading())
}

#[test]
fn each_link_leads_to_a_file_and_a_heading() {
    let (pages, mut broken) = (pages_below(&root()), Vec::new());
    for page in &pages {
        let text = prose(page);
        let dead = links(&text).filter(|link| !leads_somewhere(page, link));
        broken.extend(dead.map(|link| format!("{}: {link}", page.display())));
    }
    assert!(pages.len() > 100 && broken.is_empty(), "{broken:#?}");
}

#[test]
fn the_index_has_each_page_of_the_manual() {
    let docs = root().join("docs");
    let index = prose(&docs.join("README.md"));
    let listed: Vec<_> = links(&index).map(|link| docs.join(link)).collect();
    let mut missing = pages_below(&docs);
    let has_own_list = |page: &Path| {
        ["adr", "runbooks", "releases"]
            .iter()
            .any(|folder| page.starts_with(docs.join(folder)))
    };
    missing.retain(|page| !listed.contains(page) && !has_own_list(page));
    assert_eq!(missing, [docs.join("README.md")]);
}
