//! The container image as an OCI archive, written without a container engine.
//!
//! It is the image of `packaging/Containerfile`: the same script makes its files, and its settings
//! are read from that file's last stage. The format is in the OCI Image Format Specification 1.1.

use super::{
    Contents, VERSION,
    files::{self, TEXT, packaging, write},
};
use crate::{steps, workspace};
use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// What `assemble.sh` takes from this machine: a file, and its Debian package.
pub(crate) const PACKAGES: &[(&str, &str)] = &[
    ("/usr/bin/dpkg-query", "dpkg"),
    ("/bin/busybox", "busybox"),
    ("/bin/curl", "curl"),
    ("/bin/nc.openbsd", "netcat-openbsd"),
    ("/usr/share/ca-certificates/mozilla", "ca-certificates"),
];

pub(super) fn pack(contents: &Contents<'_>, staging: &Path, output: &Path) -> Result<PathBuf> {
    let root = staging.join("root");
    contents.write_licences(&root.join("usr/share/doc/mainstem"))?;
    files::open_folders(&root)?;
    let assemble = workspace::root().join("packaging/image/assemble.sh");
    steps::quiet(
        Command::new("bash")
            .arg(assemble)
            .arg(contents.binary)
            .arg(&root),
    )?;

    let layer = staging.join("layer.tar");
    files::tar(&root, &["."], &layer)?;
    let mut settings = settings(&packaging("Containerfile")?)?;
    settings["Labels"] = json!({ "org.opencontainers.image.version": VERSION });
    let config = json!({
        "architecture": contents.platform.debian_architecture(),
        "os": "linux",
        "config": settings,
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{}", files::sha256(&layer)?)] },
    });
    steps::quiet(Command::new("gzip").args(["--no-name", "-3"]).arg(&layer))?;

    let layout = Layout(staging);
    let layer = layout.add_blob(&layer.with_extension("tar.gz"), "layer.v1.tar+gzip")?;
    let config = layout.add_json(&config, "config.v1+json")?;
    let kind = "manifest.v1+json";
    let manifest = json!({ "schemaVersion": 2, "mediaType": media_type(kind), "config": config, "layers": [layer] });
    let mut manifest = layout.add_json(&manifest, kind)?;
    manifest["annotations"] = json!({
        "org.opencontainers.image.ref.name": "latest",
        "io.containerd.image.name": "docker.io/library/mainstem:latest",
    });
    layout.write(
        "index.json",
        &json!({ "schemaVersion": 2, "manifests": [manifest] }),
    )?;
    layout.write("oci-layout", &json!({ "imageLayoutVersion": "1.0.0" }))?;
    // Docker without containerd's image store reads only this file.
    let docker = json!([{ "Config": path_of(&config), "RepoTags": ["mainstem:latest"], "Layers": [path_of(&layer)] }]);
    layout.write("manifest.json", &docker)?;

    let file = output.join(format!("mainstem-{VERSION}-{}.oci.tar", contents.platform));
    files::tar(
        staging,
        &["oci-layout", "index.json", "manifest.json", "blobs"],
        &file,
    )?;
    Ok(file)
}

/// A folder with an OCI image layout.
struct Layout<'a>(&'a Path);

impl Layout<'_> {
    /// Moves a file among the blobs, and returns its descriptor.
    fn add_blob(&self, file: &Path, kind: &str) -> Result<Value> {
        let digest = format!("sha256:{}", files::sha256(file)?);
        let descriptor = json!({ "mediaType": media_type(kind), "digest": digest, "size": fs::metadata(file)?.len() });
        fs::create_dir_all(self.0.join("blobs/sha256"))?;
        fs::rename(file, self.0.join(path_of(&descriptor)))?;
        Ok(descriptor)
    }

    fn add_json(&self, value: &Value, kind: &str) -> Result<Value> {
        self.write(kind, value)?;
        self.add_blob(&self.0.join(kind), kind)
    }

    fn write(&self, name: &str, value: &Value) -> Result<()> {
        write(&self.0.join(name), value.to_string(), TEXT)
    }
}

fn media_type(kind: &str) -> String {
    format!("application/vnd.oci.image.{kind}")
}

fn path_of(descriptor: &Value) -> String {
    format!(
        "blobs/{}",
        descriptor["digest"]
            .as_str()
            .unwrap_or_default()
            .replace(':', "/")
    )
}

/// Reads the last stage of a Containerfile. An instruction that is not understood is an error, so
/// the two images cannot drift apart.
fn settings(containerfile: &str) -> Result<Value> {
    let (_, stage) = containerfile
        .split_once("FROM scratch\nCOPY --from=build /image /\n")
        .context("the Containerfile has no stage that copies /image into an empty image")?;
    let mut settings = json!({});
    let mut environment = Vec::new();
    for line in stage
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        match line.split_once(' ').unwrap_or_default() {
            ("ENV", variable) if !variable.contains([' ', '"', '\'', '$', '\\']) => {
                environment.push(variable);
            }
            ("USER", user) => settings["User"] = user.into(),
            ("WORKDIR", folder) => settings["WorkingDir"] = folder.into(),
            ("VOLUME", folders) => {
                folders
                    .split(' ')
                    .for_each(|folder| settings["Volumes"][folder] = json!({}));
            }
            ("EXPOSE", ports) => {
                ports
                    .split(' ')
                    .for_each(|port| settings["ExposedPorts"][format!("{port}/tcp")] = json!({}));
            }
            ("ENTRYPOINT", words) => settings["Entrypoint"] = serde_json::from_str(words)?,
            ("CMD", words) => settings["Cmd"] = serde_json::from_str(words)?,
            _ => bail!("cannot make an image with this line of the Containerfile: {line}"),
        }
    }

    settings["Env"] = environment.into();
    Ok(settings)
}
