//! The objects that `kubectl apply -f` would apply: from files, folders and lists, the later of two
//! with the same name.

use std::{
    collections::BTreeMap,
    fmt::{self, Display},
    fs,
    path::{Path, PathBuf},
};

use serde_json::Value;

use crate::{
    failure::Failure,
    file,
    output::Streams,
    prose::clean,
    yaml::{self, Document},
};

/// The largest file, in MiB.
const MAX_FILE_MIB: u64 = 64;

/// An object with its place in the input.
#[derive(Debug, Clone)]
pub(crate) struct Located {
    pub(crate) object: Value,
    /// `FILE:LINE`, and the template of Helm that it is from.
    pub(crate) place: String,
}

impl Located {
    /// The text at a JSON pointer; empty if there is none.
    pub(crate) fn text(&self, pointer: &str) -> &str {
        self.object
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }
}

impl Display for Located {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: {} '{}'",
            self.place,
            self.text("/kind"),
            self.text("/metadata/name")
        )
    }
}

/// The objects of some files, and notes on how they differ from the text.
#[derive(Debug, Default)]
pub(crate) struct Input {
    pub(crate) objects: Vec<Located>,
    pub(crate) notes: Vec<String>,
}

impl Input {
    /// Reads files and folders in this order; `-` is standard input.
    pub(crate) fn read<'a>(
        paths: impl IntoIterator<Item = &'a PathBuf>,
        recursive: bool,
    ) -> Result<Self, Failure> {
        let mut input = Self::default();
        for path in paths {
            if path.is_dir() {
                input.add_folder(path, recursive)?;
            } else {
                input.add_file(path)?;
            }
        }
        Ok(input)
    }

    fn add_folder(&mut self, folder: &Path, recursive: bool) -> Result<(), Failure> {
        let entries = fs::read_dir(folder)
            .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let mut paths: Vec<PathBuf> = entries.map_err(|error| file::unreadable(folder, &error))?;
        paths.sort();
        for path in paths {
            if !path.is_dir() {
                if path
                    .extension()
                    .is_some_and(|it| it == "yaml" || it == "yml" || it == "json")
                {
                    self.add_file(&path)?;
                }
            } else if !recursive {
                self.notes.push(format!(
                    "{}: left out this folder: `--recursive` reads it",
                    path.display()
                ));
            } else if !path.is_symlink() {
                self.add_folder(&path, recursive)?;
            }
        }
        Ok(())
    }

    fn add_file(&mut self, path: &Path) -> Result<(), Failure> {
        if path.starts_with("https:") || path.starts_with("http:") {
            return Err(file::unreadable(
                path,
                &"URLs are not read: pipe it in with `curl -L`",
            ));
        }
        let bytes = file::first_bytes(path, (MAX_FILE_MIB << 20) + 1)?;
        if bytes.len() as u64 > MAX_FILE_MIB << 20 {
            return Err(file::unreadable(
                path,
                &format!("it is larger than {MAX_FILE_MIB} MiB"),
            ));
        }
        let name = if file::is_standard(path) {
            "stdin".into()
        } else {
            path.to_string_lossy()
        };
        self.add_bytes(&name, &bytes)
            .map_err(|error| file::unreadable(path, &error))
    }

    pub(crate) fn add_bytes(&mut self, file: &str, bytes: &[u8]) -> Result<(), String> {
        for Document {
            value,
            line,
            item_lines,
            template,
            losses,
        } in yaml::documents(bytes)?
        {
            let template = template.map_or_default(|it| format!(" ({it})"));
            let place = |line: usize| format!("{file}:{line}{template}");
            self.notes.extend(
                losses
                    .iter()
                    .map(|(line, loss)| format!("{}: {loss}", place(*line))),
            );
            let lines = if is_list(&value) {
                item_lines
            } else {
                Vec::new()
            };
            for (index, item) in items(value).into_iter().enumerate() {
                self.add_object(item, &place(lines.get(index).copied().unwrap_or(line)));
            }
        }
        Ok(())
    }

    fn add_object(&mut self, object: Value, place: &str) {
        if is_list(&object) {
            items(object)
                .into_iter()
                .for_each(|item| self.add_object(item, place));
        } else if !object.is_null() {
            self.objects.push(Located {
                object,
                place: place.to_owned(),
            });
        }
    }

    /// Keeps the last version of each object. An object that names no namespace is in `namespace`.
    pub(crate) fn drop_repeated(&mut self, namespace: &str) {
        let mut positions = BTreeMap::new();
        for later in std::mem::take(&mut self.objects) {
            let group = later
                .text("/apiVersion")
                .split_once('/')
                .map_or("", |(group, _)| group);
            let namespace = Some(later.text("/metadata/namespace"))
                .filter(|it| !it.is_empty())
                .unwrap_or(namespace);
            let id = [
                group,
                later.text("/kind"),
                namespace,
                later.text("/metadata/name"),
            ]
            .map(str::to_owned);
            let position = *positions.entry(id).or_insert(self.objects.len());
            match self.objects.get_mut(position) {
                Some(earlier) => {
                    self.notes.push(format!(
                        "{earlier}: left out, because it is repeated at {}",
                        later.place
                    ));
                    *earlier = later;
                }
                None => self.objects.push(later),
            }
        }
    }

    /// Writes the notes to standard error.
    pub(crate) fn explain(&self, streams: &mut Streams<'_>) -> Result<(), Failure> {
        self.notes
            .iter()
            .try_for_each(|note| streams.explain(&format!("{}\n", clean(note))))
    }
}

fn is_list(object: &Value) -> bool {
    object["kind"]
        .as_str()
        .is_some_and(|kind| kind.ends_with("List"))
        && object
            .get("items")
            .is_some_and(|it| it.is_array() || it.is_null())
}

/// The items of a list, or else the object itself. The items of a `PodList` may leave out their
/// kind.
fn items(mut list: Value) -> Vec<Value> {
    if !is_list(&list) {
        return vec![list];
    }
    let Value::Array(mut items) = list["items"].take() else {
        return Vec::new();
    };
    for item in items
        .iter_mut()
        .filter(|it| it.is_object() && it["kind"].is_null() && it["apiVersion"].is_null())
    {
        item["kind"] = list["kind"]
            .as_str()
            .and_then(|it| it.strip_suffix("List"))
            .into();
        item["apiVersion"] = list["apiVersion"].clone();
    }
    items
}
