//! What people download: archives, wheels, Debian packages and the image, made from binaries and
//! the files in `packaging/`.
//!
//! Packing runs on Linux for every target, so a binary that was compiled on macOS or Windows is
//! brought here.

mod archive;
mod debian;
mod files;
mod image;
mod licences;
mod platform;
mod wheel;

use crate::{cross, interop::provision::debian_packages, steps, workspace};
use anyhow::{Context, Result, bail, ensure};
use files::{PROGRAM, TEXT, packaging, write};
pub(crate) use image::PACKAGES as IMAGE_PACKAGES;
pub(crate) use platform::Platform;
use platform::System;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const PROFILE: &str = "dist";

/// Each shell, and where it looks for completions below a prefix such as `/usr`.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/mainstem"),
    ("fish", "share/fish/vendor_completions.d/mainstem.fish"),
    ("zsh", "share/zsh/vendor-completions/_mainstem"),
];

/// Runs `cargo xtask dist` with these arguments.
pub fn run(arguments: &[String]) -> Result<()> {
    // Cargo keeps its own files of the profile in this folder, too.
    let output = std::path::absolute(workspace::target().join(PROFILE))?;
    let host = Platform::host()?;
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => pack_all_targets(&output)?,
        ["--target", "host"] => {
            pack_all_formats(&workspace::build_binary(PROFILE)?, host, &output)?;
        }
        ["--target", triple] => {
            let target = cross::Target::ALL
                .into_iter()
                .find(|target| target.triple() == triple);
            let known = cross::Target::ALL.map(cross::Target::triple).join(", ");
            let target = target
                .with_context(|| format!("cannot compile for `{triple}`; use host, {known}"))?;
            pack_all_formats(&build(target, PROFILE)?, Platform::named(triple)?, &output)?;
        }
        ["--binary", path] => pack_all_formats(Path::new(path), host, &output)?,
        ["--binary", path, "--target", triple] | ["--target", triple, "--binary", path] => {
            pack_all_formats(Path::new(path), Platform::named(triple)?, &output)?;
        }
        _ => bail!(
            "only `--target TARGET` and `--binary PATH` may follow, not `{}`",
            arguments.join(" ")
        ),
    }
    Ok(())
}

/// Compiles for a target, with all that its packages need.
pub(crate) fn build(target: cross::Target, profile: &str) -> Result<PathBuf> {
    provision(target)?;
    cross::build(target, profile)
}

/// Installs the tools for a target, and the licence that goes with a static binary.
fn provision(target: cross::Target) -> Result<()> {
    if Platform::named(target.triple())?.is_static() {
        debian_packages(&[(licences::MUSL, "musl")])?;
    }
    cross::provision(target)
}

/// Packs each target that can be linked here. This machine always gets its packages, if need be
/// from its own compiler.
fn pack_all_targets(output: &Path) -> Result<()> {
    let mut has_host = false;
    let mut result = Ok(());
    for target in cross::Target::ALL {
        let platform = Platform::named(target.triple())?;
        match build(target, PROFILE) {
            Ok(binary) => {
                pack_all_formats(&binary, platform, output)?;
                has_host |= platform.runs_here();
            }
            // Linking for macOS can need Apple's frameworks, which no registry has.
            Err(error) if target == cross::Target::MacOs || provision(target).is_err() => {
                println!("dist: skipped {}: {error:#}", target.triple());
            }
            // The other targets still get their packages.
            Err(error) => result = Err(error),
        }
    }

    if !has_host {
        println!(
            "dist: the binary for this machine is not static, so it needs a C library as new as \
             this one"
        );
        pack_all_formats(
            &workspace::build_binary(PROFILE)?,
            Platform::host()?,
            output,
        )?;
    }
    result
}

fn pack_all_formats(binary: &Path, platform: Platform, output: &Path) -> Result<()> {
    let binary = fs::canonicalize(binary).with_context(|| binary.display().to_string())?;
    let contents = Contents::new(&binary, platform)?;
    let mut formats = vec![Format::Archive, Format::Wheel];
    if platform.system() == System::Linux {
        formats.extend([Format::Debian, Format::Image]);
    }
    for format in formats {
        match format.obstacle(platform) {
            Some(reason) => println!("dist: skipped for {}: {reason}", platform.triple),
            None => println!("dist: {}", contents.pack(format, output)?.display()),
        }
    }
    println!("dist: {}", write_checksums(output)?.display());
    Ok(())
}

/// Writes `SHA256SUMS` for the packages of this version in a folder, also for those of earlier
/// runs.
pub(crate) fn write_checksums(output: &Path) -> Result<PathBuf> {
    let release = VERSION.split('-').next().unwrap_or(VERSION);
    let mut names = Vec::new();
    for entry in fs::read_dir(output)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name.starts_with("mainstem") && name.contains(release));
    names.sort();
    let line = |name: &String| Ok(format!("{}  {name}\n", files::sha256(&output.join(name))?));
    let file = output.join("SHA256SUMS");
    write(
        &file,
        names.iter().map(line).collect::<Result<String>>()?,
        TEXT,
    )?;
    Ok(file)
}

/// A kind of package.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Format {
    Archive,
    Wheel,
    Debian,
    Image,
}

impl Format {
    /// Returns why this machine cannot make it.
    fn obstacle(self, platform: Platform) -> Option<String> {
        let (what, packages): (&str, &[(&str, &str)]) = match self {
            Self::Archive if platform.system() != System::Windows => return None,
            Self::Archive => ("the archive", &[("/usr/bin/zip", "zip")]),
            Self::Wheel => ("the wheel", &[("/usr/bin/zip", "zip")]),
            Self::Debian => (
                "the Debian package",
                &[("/usr/bin/dpkg-shlibdeps", "dpkg-dev")],
            ),
            Self::Image if !platform.runs_here() => {
                return Some("the image needs a machine with that processor".to_owned());
            }
            Self::Image => ("the image", IMAGE_PACKAGES),
        };

        let missing = packages
            .iter()
            .filter(|(file, _)| !Path::new(file).exists());
        let missing: Vec<&str> = missing.map(|(_, package)| *package).collect();
        (!missing.is_empty())
            .then(|| format!("{what} needs Debian's packages {}", missing.join(" ")))
    }
}

/// A binary, and what goes with it into every package.
pub(crate) struct Contents<'a> {
    binary: &'a Path,
    platform: Platform,
    /// File names and texts.
    licences: [(&'static str, String); 2],
}

impl<'a> Contents<'a> {
    pub(crate) fn new(binary: &'a Path, platform: Platform) -> Result<Self> {
        ensure!(
            platform.is_format_of(&fs::read(binary)?),
            "{} is no program for {}; name its target with `--target`",
            binary.display(),
            platform.triple
        );
        let own = fs::read_to_string(workspace::root().join("LICENSE"))?;
        Ok(Self {
            binary,
            platform,
            licences: [
                ("LICENSE", own),
                ("THIRD-PARTY-LICENSES", licences::notices(platform)?),
            ],
        })
    }

    /// Writes a package into the folder `output`, and returns its path.
    pub(crate) fn pack(&self, format: Format, output: &Path) -> Result<PathBuf> {
        let staging = output.join("staging");
        if staging.exists() {
            fs::remove_dir_all(&staging)?;
        }
        let pack = match format {
            Format::Archive => archive::pack,
            Format::Wheel => wheel::pack,
            Format::Debian => debian::pack,
            Format::Image => image::pack,
        };
        let file = pack(self, &staging, output)?;
        fs::remove_dir_all(&staging)?;
        Ok(file)
    }

    /// Writes what an archive and a Debian package share into `folder`, which becomes `prefix` on
    /// the user's machine.
    fn install(&self, folder: &Path, prefix: &str) -> Result<()> {
        write(
            &folder.join("bin").join(self.platform.binary_name()),
            fs::read(self.binary)?,
            PROGRAM,
        )?;
        for name in ["grafana-dashboard.json", "prometheus-rules.yml"] {
            write(
                &folder.join("share/mainstem").join(name),
                packaging(name)?,
                TEXT,
            )?;
        }

        archive::copy(
            "examples/shop",
            &folder.join("share/mainstem/examples/shop"),
        )?;

        let documents = folder.join("share/doc/mainstem");
        self.write_licences(&documents)?;
        archive::copy("docs", &documents.join("docs"))?;
        // The tutorial links to these files.
        archive::copy("examples/shop", &documents.join("examples/shop"))?;
        for name in [
            "README.md",
            "CHANGELOG.md",
            "ARCHITECTURE.md",
            "SECURITY.md",
        ] {
            write(
                &documents.join(name),
                fs::read(workspace::root().join(name))?,
                TEXT,
            )?;
        }

        if self.platform.system() == System::Linux {
            let unit = packaging("mainstem.service")?
                .replace("/usr/local/bin/", &format!("{prefix}/bin/"));
            write(
                &folder.join("lib/systemd/system/mainstem.service"),
                unit,
                TEXT,
            )?;
            write(
                &folder.join("share/mainstem/server.properties"),
                packaging("server.properties")?,
                TEXT,
            )?;
        }

        // The binary itself prints them.
        if self.platform.runs_here() {
            for (shell, path) in COMPLETIONS {
                let script = steps::quiet(Command::new(self.binary).args(["completion", shell]))?;
                write(&folder.join(path), script, TEXT)?;
            }
        }
        Ok(())
    }

    fn write_licences(&self, folder: &Path) -> Result<()> {
        self.licences
            .iter()
            .try_for_each(|(name, text)| write(&folder.join(name), text, TEXT))
    }
}
