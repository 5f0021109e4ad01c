//! The images that a cluster's nodes have. A pod that uses only these images starts without a pull.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::MAX_IMAGES;
use crate::model::fields;

/// An image, as a number made of its name: names are long, and a member has many. Two with the same
/// number only mislead a preference.
pub type ImageNumber = u32;

/// The number of the image with this name. The registry does not count: a mirror serves the same
/// image.
#[must_use]
pub fn image_number(name: &str) -> ImageNumber {
    let digest: [u8; 32] = Sha256::digest(normal(name)).into();
    let [a, b, c, d, ..] = digest;
    u32::from_be_bytes([a, b, c, d])
}

/// Without its registry, and with the tag that is meant where there is none.
fn normal(name: &str) -> String {
    let path = match name.split_once('/') {
        Some((first, path)) if is_host(first) => path,
        Some(_) | None => name,
    };
    let path = path.strip_prefix("library/").unwrap_or(path);
    if path.contains([':', '@']) {
        path.to_owned()
    } else {
        format!("{path}:latest")
    }
}

/// Whether the first part of an image's name is its registry: the rule of container runtimes.
pub(crate) fn is_host(part: &str) -> bool {
    part.contains(['.', ':']) || part == "localhost"
}

/// The images that a Kubernetes `Node` has. It says so of at most 50, the largest first
/// (`nodeStatusMaxImages` of the kubelet).
pub(super) fn of_node(node: &Value) -> BTreeSet<ImageNumber> {
    let images = fields::items(node, "/status/images");
    let names = images.filter_map(|image| image["names"].as_array());
    let names = names.flatten().filter_map(Value::as_str);
    names.map(image_number).collect()
}

/// The images on any of these nodes. If there are too many, the most common images.
pub(super) fn of_nodes<'a>(
    nodes: impl Iterator<Item = &'a BTreeSet<ImageNumber>>,
) -> BTreeSet<ImageNumber> {
    let mut counts: BTreeMap<ImageNumber, usize> = BTreeMap::new();
    for image in nodes.flatten() {
        *counts.entry(*image).or_default() += 1;
    }
    let mut images: Vec<_> = counts.into_iter().collect();
    images.sort_by_key(|(_, nodes)| std::cmp::Reverse(*nodes));
    let images = images.into_iter().take(MAX_IMAGES);
    images.map(|(image, _)| image).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_image_is_the_same_by_each_of_its_names() {
        let same = [
            ["nginx", "docker.io/library/nginx:latest"],
            ["acme/web:1", "registry.acme.example:5000/acme/web:1"],
            ["localhost/web@sha256:12", "quay.example/web@sha256:12"],
        ];
        for [one, other] in same {
            assert_eq!(normal(one), normal(other));
            assert_eq!(image_number(one), image_number(other));
        }
        assert_ne!(image_number("nginx:1"), image_number("nginx:2"));
        assert_ne!(image_number("acme/web:1"), image_number("beta/web:1"));
    }

    #[test]
    fn of_many_images_those_that_most_nodes_have_are_reported() {
        let node = |names: &[String]| of_node(&json!({"status": {"images": [{"names": names}]}}));
        let many: Vec<_> = (0..MAX_IMAGES).map(|it| format!("web:{it}")).collect();
        let nodes = [
            node(&many),
            node(&["zebra:1".into()]),
            node(&["zebra:1".into()]),
        ];
        let images = of_nodes(nodes.iter());
        assert_eq!(images.len(), MAX_IMAGES);
        assert!(images.contains(&image_number("docker.io/library/zebra:1")));
    }
}
