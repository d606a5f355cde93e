//! The Debian package.

use super::{
    Contents, VERSION,
    files::{PROGRAM, TEXT, open_folders, packaging, write},
};
use crate::steps;
use anyhow::{Context, Result};
use std::{
    path::{Path, PathBuf},
    process::Command,
};

pub(super) fn pack(contents: &Contents<'_>, staging: &Path, output: &Path) -> Result<PathBuf> {
    let root = staging.join("debian/mainstem");
    contents.install(&root.join("usr"), "/usr")?;
    write(
        &root.join("usr/share/doc/mainstem/copyright"),
        packaging("debian/copyright")?,
        TEXT,
    )?;

    let in_root =
        |script: &str| steps::quiet(Command::new("sh").args(["-ec", script]).current_dir(&root));
    let sums = in_root("find usr -type f -exec md5sum {} +")?;
    write(&root.join("DEBIAN/md5sums"), sums, TEXT)?;
    let libraries = if contents.platform.is_static() {
        String::new()
    } else {
        libraries(staging)?
    };
    let size = in_root("du -sk --apparent-size . | cut -f1")?;
    // A pre-release sorts before its release with `~`.
    let version = VERSION.replace('-', "~");
    let architecture = contents.platform.debian_architecture();
    let control = packaging("debian/control")?
        .replace("@VERSION@", &version)
        .replace("@ARCHITECTURE@", architecture)
        .replace("@SIZE@", size.trim())
        .replace("@LIBRARIES@", &libraries);
    write(&root.join("DEBIAN/control"), control, TEXT)?;
    for (name, mode) in [
        ("postinst", PROGRAM),
        ("prerm", PROGRAM),
        ("postrm", PROGRAM),
    ] {
        write(
            &root.join("DEBIAN").join(name),
            packaging(&format!("debian/{name}"))?,
            mode,
        )?;
    }
    open_folders(&root)?;
    let file = output.join(format!("mainstem_{version}_{architecture}.deb"));
    steps::quiet(
        Command::new("dpkg-deb")
            .args(["--root-owner-group", "-Zgzip", "--build"])
            .args([&root, &file]),
    )?;
    Ok(file)
}

/// Returns the packages with the binary's shared libraries, each followed by a comma.
fn libraries(staging: &Path) -> Result<String> {
    // dpkg-shlibdeps wants to run in a source package.
    write(
        &staging.join("debian/control"),
        "Source: mainstem\n\nPackage: mainstem\nArchitecture: any\n",
        TEXT,
    )?;

    // Debian's own libraries come first. The loader may prefer a compiler's, which no package has.
    let system_libraries = format!("-l/lib/{}-linux-gnu", std::env::consts::ARCH);

    let mut shlibdeps = Command::new("dpkg-shlibdeps");
    let found = steps::quiet(
        shlibdeps
            .arg(system_libraries)
            .args(["-O", "debian/mainstem/usr/bin/mainstem"])
            .current_dir(staging),
    )?;
    let found = found
        .trim()
        .strip_prefix("shlibs:Depends=")
        .context("no libraries are named; a static binary needs `--target`")?;
    Ok(format!("{found}, "))
}
