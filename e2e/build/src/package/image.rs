//! An image of one layer, as a tar of the OCI image layout. It also has the `manifest.json` that
//! `docker load` and `crane push` read.

use std::{fs, path::Path};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::{
    architecture,
    archive::{Archive, gzip, sha256},
};

/// The user and group of the image: `nonroot` by convention, and the chart's `runAsUser`.
pub(super) const USER: u64 = 65532;

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

pub struct Image<'a> {
    /// `REPOSITORY:TAG`.
    pub name: &'a str,
    pub entrypoint: &'a str,
    /// The default argument.
    pub command: &'a str,
    pub environment: &'a [&'a str],
    pub files: Archive,
}

impl Image<'_> {
    pub fn write(&self, path: &Path) -> Result<()> {
        let tar = self.files.to_tar()?;
        let config = serde_json::to_vec(&json!({
            "architecture": architecture(), "os": "linux",
            "config": {"User": format!("{USER}:{USER}"), "Entrypoint": [self.entrypoint], "Cmd": [self.command], "Env": self.environment},
            "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{}", sha256(&tar))]},
        }))?;
        let layer = gzip(&tar)?;
        let for_docker = json!([{"Config": blob_path(&config), "Layers": [blob_path(&layer)], "RepoTags": [self.name]}]);

        let mut layout = Archive::default();
        let manifest = json!({
            "schemaVersion": 2, "mediaType": MANIFEST,
            "config": add_blob(&mut layout, "application/vnd.oci.image.config.v1+json", config),
            "layers": [add_blob(&mut layout, "application/vnd.oci.image.layer.v1.tar+gzip", layer)],
        });
        let mut descriptor = add_blob(&mut layout, MANIFEST, serde_json::to_vec(&manifest)?);
        descriptor["annotations"] = json!({
            "io.containerd.image.name": qualified(self.name),
            "org.opencontainers.image.ref.name": self.name.rsplit(':').next(),
        });
        for (name, content) in [
            (
                "index.json",
                json!({"schemaVersion": 2, "manifests": [descriptor]}),
            ),
            ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
            ("manifest.json", for_docker),
        ] {
            layout.add_file(name, serde_json::to_vec(&content)?);
        }
        fs::write(path, layout.to_tar()?)
            .with_context(|| format!("failed to write {}", path.display()))
    }
}

/// Returns the blob's descriptor.
fn add_blob(layout: &mut Archive, media_type: &str, content: Vec<u8>) -> Value {
    let descriptor = json!({"mediaType": media_type, "digest": format!("sha256:{}", sha256(&content)), "size": content.len()});
    layout.add_file(&blob_path(&content), content);
    descriptor
}

fn blob_path(content: &[u8]) -> String {
    format!("blobs/sha256/{}", sha256(content))
}

/// The name under which a kubelet looks for the image: with a registry.
fn qualified(name: &str) -> String {
    match name.split_once('/') {
        Some((host, _)) if host.contains(['.', ':']) || host == "localhost" => name.to_owned(),
        Some(_) => format!("docker.io/{name}"),
        None => format!("docker.io/library/{name}"),
    }
}
