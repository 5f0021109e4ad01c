//! The import order inside each crate. Sibling modules never import one another in a circle, at any
//! depth, and the layers of the operator, of `core` and of the planner import only from earlier
//! layers. A module and its own submodules may use each other. In the plugin only `main` imports
//! `arguments`. In `realize` and `observe` the methods of a type stand in its module or below it.
//!
//! Checked in the sources, outside comments and tests: every path that begins with `crate::` or
//! `super::`, followed through re-exports.

#![allow(
    clippy::unwrap_used,
    reason = "a test is allowed to stop at what it did not expect"
)]

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

const CRATES: &[&str] = &[
    "src",
    "member/src",
    "voter/src",
    "home/src",
    "host/src",
    "traffic/src",
    "core/src",
    "cli/src",
    "mover/src",
    "sim/src",
    "fuzz/src",
    "../crds/src",
    "../e2e/src",
];

/// The crate, the parent module, and its submodules in import order.
const LAYERS: &[(&str, &[&str], &str)] = &[
    (
        "member/src",
        &[],
        "peer environment identity invitation settings cluster uplink authors seal",
    ),
    (
        "mover/src",
        &[],
        "listen base wire store files backup follower primary status schedule",
    ),
    ("src", &[], "ops fence gateway enter run"),
    (
        "host/src",
        &["realize"],
        "metrics step fence_address objects acme ledger build state stores prerequisites inputs status source tenure bundles guests remove data apply gates restarts trial rehearse inspect round follow run",
    ),
    (
        "core/src",
        &[],
        "base model ledger liveness schedule feed proof query",
    ),
    (
        "core/src",
        &["schedule"],
        "divide history soft_state eligible context share moves planner answer proposed",
    ),
];

/// The layers of the operator in which the methods of a type stand in its module or below it.
const METHODS_WITH_THEIR_TYPE: [(&str, &str); 2] =
    [("host/src", "realize"), ("home/src", "observe")];

/// A path from the root of a crate.
type Name = Vec<String>;

/// For each submodule of one parent, the siblings that it imports.
type Imports = BTreeMap<String, BTreeSet<String>>;

#[derive(Default)]
struct Crate {
    /// The paths that each module uses.
    modules: BTreeMap<Name, Vec<Name>>,
    /// The original path behind each name that a module imports.
    aliases: BTreeMap<Name, Name>,
    /// The path of each struct and enum.
    types: BTreeSet<Name>,
    /// The module of each inherent `impl` block, and the path by which the block names its type.
    impls: Vec<(Name, Name)>,
}

impl Crate {
    fn read(folder: &str) -> Self {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
        let mut found = Self::default();
        for file in files(&root) {
            let relative = file.strip_prefix(&root).unwrap().with_extension("");
            let mut module: Name = relative
                .iter()
                .map(|it| it.to_str().unwrap().to_owned())
                .collect();
            if module == ["lib"] || module == ["main"] {
                module.clear();
            }
            if !module.iter().any(|it| {
                it.ends_with("tests") || it == "fixture" || it == "testing" || it == "released"
            }) {
                found.add(module, &fs::read_to_string(&file).unwrap());
            }
        }
        found
    }

    fn add(&mut self, module: Name, source: &str) {
        let shipped = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let lines: Vec<_> = shipped
            .lines()
            .map(|it| it.split("//").next().unwrap())
            .collect();
        // A hidden re-export from elsewhere keeps the path of an earlier release, and no module
        // imports through it.
        let text = lines
            .join("\n")
            .replace("#[doc(hidden)]\npub use self::", "use self::");
        let mut parts = text.split("#[doc(hidden)]\npub use ");
        let first = parts.next().unwrap_or_default();
        let rest = parts.map(|part| part.split_once(';').map_or("", |(_, rest)| rest));
        let text: String = [first].into_iter().chain(rest).collect();
        let mut paths = Vec::new();
        for (keyword, depth) in [
            ("crate::", 0),
            ("super::", module.len().saturating_sub(1)),
            ("use ", module.len()),
        ] {
            for (at, _) in text.match_indices(keyword) {
                if !text[..at].ends_with(|it: char| is_name(it) || it == ':') {
                    expand(&text[at + keyword.len()..], &module[..depth], &mut paths);
                }
            }
        }
        for path in paths.iter().filter(|it| it.len() > 1) {
            let alias = [&module[..], &path[path.len() - 1..]].concat();
            self.aliases.entry(alias).or_insert_with(|| path.clone());
        }
        for name in text.lines().filter_map(defined_type) {
            self.types
                .insert([&module[..], &[name.to_owned()]].concat());
        }
        for block in format!("\n{text}").split("\nimpl").skip(1) {
            if let Some(path) = inherent_type(block, &module) {
                self.impls.push((module.clone(), path));
            }
        }
        self.modules.insert(module, paths);
    }

    /// The inherent `impl` blocks in `layer` that stand neither in the module of their type nor
    /// below it.
    fn stray_impls(&self, layer: &str) -> Vec<String> {
        let mut strays = Vec::new();
        for (module, path) in &self.impls {
            if module.first().is_none_or(|first| first != layer) {
                continue;
            }
            let name = path.last().unwrap();
            let mut defined = path.clone();
            if !self.types.contains(&defined) {
                defined = self.resolve(path);
                defined.push(name.clone());
            }
            let home = &defined[..defined.len() - 1];
            if !self.types.contains(&defined) || !module.starts_with(home) {
                strays.push(format!("{}: impl {}", module.join("/"), defined.join("::")));
            }
        }
        strays
    }

    /// The module that defines `path`.
    fn resolve(&self, path: &[String]) -> Name {
        let depth = (0..=path.len())
            .rfind(|it| self.modules.contains_key(&path[..*it]))
            .unwrap_or(0);
        let (module, rest) = path.split_at(depth);
        let Some(name) = rest.first() else {
            return module.to_vec();
        };
        // The root of `core` has inline modules that forward to the module of the same name in a
        // layer.
        let forwarded = || {
            self.modules
                .keys()
                .find(|it| depth == 0 && it.len() == 2 && it[1] == *name)
        };
        match self.aliases.get(&path[..=depth]).or_else(forwarded) {
            Some(original) if !original.starts_with(&path[..=depth]) => {
                self.resolve(&[original, &rest[1..]].concat())
            }
            Some(_) | None => module.to_vec(),
        }
    }

    /// The imports among siblings, by their parent.
    fn imports(&self) -> BTreeMap<Name, Imports> {
        let mut all: BTreeMap<Name, Imports> = BTreeMap::new();
        for (module, paths) in &self.modules {
            for target in paths.iter().map(|path| self.resolve(path)) {
                if let Some(depth) = module.iter().zip(&target).position(|(from, to)| from != to) {
                    let siblings = all.entry(module[..depth].to_vec()).or_default();
                    siblings
                        .entry(module[depth].clone())
                        .or_default()
                        .insert(target[depth].clone());
                }
            }
        }
        all
    }
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else if path.extension().is_some_and(|it| it == "rs") {
            found.push(path);
        }
    }
    found
}

fn is_name(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// Adds the paths at the start of `text`: `a::b`, or `{a::b, c}` behind a prefix. Returns the text
/// after them.
fn expand<'t>(text: &'t str, prefix: &[String], paths: &mut Vec<Name>) -> &'t str {
    let text = text.trim_start();
    if let Some(mut rest) = text.strip_prefix('{') {
        loop {
            rest = expand(rest, prefix, paths).trim_start();
            match rest.strip_prefix(',') {
                Some(more) => rest = more,
                None => return rest.strip_prefix('}').unwrap_or(rest),
            }
        }
    }
    let rest = text.trim_start_matches(is_name);
    let mut path = prefix.to_vec();
    match &text[..text.len() - rest.len()] {
        "" => return rest.trim_start_matches('*'),
        "crate" => path.clear(),
        "super" => drop(path.pop()),
        "self" => {}
        name => path.push(name.to_owned()),
    }
    if let Some(deeper) = rest.strip_prefix("::") {
        return expand(deeper, &path, paths);
    }
    paths.push(path);
    rest.strip_prefix(" as ")
        .map_or(rest, |it| it.trim_start_matches(is_name))
}

/// The name of the struct or enum whose definition begins in `line`.
fn defined_type(line: &str) -> Option<&str> {
    // `pub(in crate::a)` has two words.
    let is_visibility = |word: &&str| word.starts_with("pub") || word.ends_with(')');
    let mut words = line.split(' ').skip_while(is_visibility);
    if !matches!(words.next()?, "struct" | "enum") {
        return None;
    }
    words.next()?.split(|letter| !is_name(letter)).next()
}

/// The type of an `impl` block in `module`, from the text behind the keyword. `None` if the block
/// implements a trait.
fn inherent_type(block: &str, module: &[String]) -> Option<Name> {
    let (header, _) = block.split_once('{')?;
    let mut without_generics = String::new();
    let mut depth = 0;
    for letter in header.replace("->", "").chars() {
        match letter {
            '<' => depth += 1,
            '>' => depth -= 1,
            _ if depth == 0 => without_generics.push(letter),
            _ => {}
        }
    }
    if without_generics.split_whitespace().nth(1) == Some("for") {
        return None;
    }
    let mut paths = Vec::new();
    expand(&without_generics, module, &mut paths);
    paths.pop()
}

/// The modules in or between circles: the rest after removing, again and again, each module that
/// imports none or that none imports.
fn in_circles(mut imports: Imports) -> Vec<String> {
    loop {
        let before = imports.clone();
        imports.retain(|name, targets| {
            targets.iter().any(|it| before.contains_key(it))
                && before.values().any(|it| it.contains(name))
        });
        if imports == before {
            return imports.into_keys().collect();
        }
    }
}

#[test]
fn no_crate_has_an_import_circle() {
    let mut circles = Vec::new();
    for folder in CRATES {
        for (parent, imports) in Crate::read(folder).imports() {
            let modules = in_circles(imports);
            if !modules.is_empty() {
                circles.push(format!("{folder}/{}: {modules:?}", parent.join("/")));
            }
        }
    }
    assert_eq!(circles, Vec::<String>::new());
}

#[test]
fn each_layer_imports_only_from_earlier_layers() {
    let mut wrong = Vec::new();
    for &(folder, parent, order) in LAYERS {
        let place = |name: &str| order.split_whitespace().position(|it| it == name);
        let parent: Name = parent.iter().map(|it| (*it).to_owned()).collect();
        for (from, targets) in &Crate::read(folder).imports()[&parent] {
            for to in targets {
                if place(to).is_none() || place(to) > place(from) {
                    wrong.push(format!("{folder}: {from} imports {to}"));
                }
            }
        }
    }
    assert_eq!(wrong, Vec::<String>::new());
}

#[test]
fn a_circle_through_a_re_export_is_found() {
    let circles = |source_of_b: &str| {
        let mut found = Crate::default();
        for (module, source) in [
            ("top", "pub use self::{a::{A, Other as X}, b::B};"),
            ("top/a", "use super::B;"),
            ("top/b", source_of_b),
            ("top/c", "use crate::top::{A, B};"),
        ] {
            found.add(module.split('/').map(str::to_owned).collect(), source);
        }
        in_circles(found.imports().into_values().next().unwrap())
    };
    assert_eq!(circles("// use super::A;"), Vec::<String>::new());
    assert_eq!(circles("fn f() { crate::top::A::new() }"), ["a", "b"]);
}

#[test]
fn only_main_imports_the_arguments_of_the_plugin() {
    let imports = &Crate::read("cli/src").imports()[&Name::new()];
    assert!(imports["members"].contains("output"), "{imports:?}");
    for (module, targets) in imports {
        assert!(!targets.contains("arguments"), "{module} imports arguments");
    }
}

#[test]
fn methods_stand_in_the_module_of_their_type_or_below_it() {
    let strays =
        METHODS_WITH_THEIR_TYPE.map(|(folder, layer)| Crate::read(folder).stray_impls(layer));
    assert_eq!(strays.concat(), Vec::<String>::new());
}

#[test]
fn an_impl_outside_the_module_of_its_type_is_found() {
    let strays = |module: &str, source: &str| {
        let mut found = Crate::default();
        for (module, source) in [
            ("top", "pub use self::a::Round;"),
            ("top/a", "pub(in crate::top) struct Round<'a>(&'a str);"),
            ("top/b", "pub enum Round {}\nimpl Round {}"),
            (module, source),
        ] {
            found.add(module.split('/').map(str::to_owned).collect(), source);
        }
        found.stray_impls("top")
    };
    for (module, source) in [
        ("top/a/c", "use super::Round;\nimpl<'a> Round<'a> {}"),
        ("top/a/c", "use crate::top::Round;\nimpl Round<'_> {}"),
        ("top/c", "struct X<K>(K);\nimpl<K: Ord> X<K> {}"),
        (
            "top/c",
            "use super::Round;\nimpl<T> From<T>\n    for Round<'_> {}",
        ),
        ("other", "use crate::top::Round;\nimpl Round<'_> {}"),
    ] {
        assert_eq!(strays(module, source), Vec::<String>::new(), "{source}");
    }
    for (module, source) in [
        ("top/c", "use super::Round;\nimpl<'a> Round<'a> {}"),
        ("top/c", "impl<F: Fn() -> Vec<u8>> super::a::Round<F> {}"),
        ("top/b/c", "use crate::top::a::Round;\nimpl Round<'_> {}"),
    ] {
        let expected = format!("{module}: impl top::a::Round");
        assert_eq!(strays(module, source), [expected]);
    }
}

#[test]
fn the_recipes_name_files_that_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = fs::read_to_string(root.join("CONTRIBUTING.md")).unwrap();
    let (_, recipes) = page.split_once("## Recipes").unwrap();
    let mut missing: Vec<_> = recipes.split('`').skip(1).step_by(2).collect();
    missing.retain(|it| it.contains('/') && !it.contains(' ') && !root.join(it).exists());
    assert_eq!(missing, Vec::<&str>::new());
}

#[test]
fn the_table_of_features_names_files_that_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join("../docs/development/architecture.md")).unwrap();
    let (_, rest) = page.split_once("| feature | rules |").unwrap();
    let (table, _) = rest.split_once("\n\n").unwrap();
    let mut missing: Vec<_> = table.split('`').skip(1).step_by(2).collect();
    missing.retain(|it| !root.join(it).exists());
    assert_eq!(missing, Vec::<&str>::new());
}
