//! What people download: a tar file and a Debian package, made from one binary and the files in `packaging/`.

use crate::{steps, workspace};
use anyhow::{Context, Result, bail};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    env::consts::{ARCH, OS},
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

const PROGRAM: u32 = 0o755;
const TEXT: u32 = 0o644;

/// Each shell, and where it looks for completions below a prefix such as `/usr`.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/mainstem"),
    ("fish", "share/fish/vendor_completions.d/mainstem.fish"),
    ("zsh", "share/zsh/vendor-completions/_mainstem"),
];

/// Runs `cargo xtask dist` with these arguments.
pub fn run(arguments: &[String]) -> Result<()> {
    let binary = match arguments {
        [] => workspace::build_binary("dist")?,
        [flag, path] if flag == "--binary" => fs::canonicalize(path).with_context(|| path.clone())?,
        other => bail!("only `--binary PATH` may follow, not `{}`", other.join(" ")),
    };
    // Cargo keeps its own files of the profile in this folder, too.
    let packages = pack(&binary, &workspace::target().join("dist"))?;
    println!("dist: {}", packages.tar.display());
    match packages.debian {
        Some(debian) => println!("dist: {}", debian.display()),
        None => {
            println!("dist: skipped the Debian package, which needs `dpkg-shlibdeps` of Debian's `dpkg-dev`");
        }
    }
    Ok(())
}

pub(crate) struct Packages {
    pub(crate) tar: PathBuf,
    /// `None` on a machine without Debian's tools.
    pub(crate) debian: Option<PathBuf>,
}

/// Packs a binary for this machine's platform into `output`.
pub(crate) fn pack(binary: &Path, output: &Path) -> Result<Packages> {
    let version = steps::quiet(Command::new(binary).arg("--version"))?;
    let version = version.split_whitespace().nth(1).context("`--version` prints no version")?;
    let staging = output.join("staging");
    if staging.exists() {
        fs::remove_dir_all(&staging)?;
    }
    let contents = Contents { binary, version, notices: third_party_notices()? };
    let tar = contents.tar(&staging, output)?;
    let has_dpkg = steps::quiet(Command::new("dpkg-shlibdeps").arg("--version")).is_ok();
    let debian = has_dpkg.then(|| contents.debian(&staging, output)).transpose()?;
    fs::remove_dir_all(&staging)?;
    Ok(Packages { tar, debian })
}

struct Contents<'a> {
    binary: &'a Path,
    version: &'a str,
    notices: String,
}

impl Contents<'_> {
    /// One folder that has the layout of `/usr/local`.
    fn tar(&self, staging: &Path, output: &Path) -> Result<PathBuf> {
        let name = format!("mainstem-{}-{ARCH}-{OS}", self.version);
        let prefix = staging.join(&name);
        self.install(&prefix, "/usr/local")?;
        write(&prefix.join("share/mainstem/server.properties"), packaging("server.properties")?, TEXT)?;
        write(
            &prefix.join("share/doc/mainstem/LICENSE"),
            fs::read(workspace::root().join("LICENSE"))?,
            TEXT,
        )?;
        open_folders(&prefix)?;
        let file = output.join(format!("{name}.tar.gz"));
        let mut tar = Command::new("tar");
        tar.args(["--owner=0", "--group=0", "--numeric-owner", "-czf"]).arg(&file);
        steps::quiet(tar.arg("-C").arg(staging).arg(name))?;
        Ok(file)
    }

    fn debian(&self, staging: &Path, output: &Path) -> Result<PathBuf> {
        let root = staging.join("debian/mainstem");
        self.install(&root.join("usr"), "/usr")?;
        write(&root.join("etc/mainstem/server.properties"), packaging("server.properties")?, TEXT)?;
        write(&root.join("usr/share/doc/mainstem/copyright"), packaging("debian/copyright")?, TEXT)?;

        // dpkg-shlibdeps wants to run in a source package.
        write(
            &staging.join("debian/control"),
            "Source: mainstem\n\nPackage: mainstem\nArchitecture: any\n",
            TEXT,
        )?;
        let in_root =
            |script: &str| steps::quiet(Command::new("sh").args(["-ec", script]).current_dir(&root));
        let sums = in_root("find usr -type f -exec md5sum {} +")?;
        write(&root.join("DEBIAN/md5sums"), sums, TEXT)?;
        let mut shlibdeps = Command::new("dpkg-shlibdeps");
        let libraries =
            steps::quiet(shlibdeps.arg("-O").arg(root.join("usr/bin/mainstem")).current_dir(staging))?;
        let libraries = libraries.trim().strip_prefix("shlibs:Depends=").context("no libraries are named")?;
        let size = in_root("du -sk --apparent-size . | cut -f1")?;
        let architecture = steps::quiet(Command::new("dpkg").arg("--print-architecture"))?;
        // A pre-release sorts before its release with `~`.
        let (version, architecture) = (self.version.replace('-', "~"), architecture.trim());
        let control = packaging("debian/control")?
            .replace("@VERSION@", &version)
            .replace("@ARCHITECTURE@", architecture)
            .replace("@SIZE@", size.trim())
            .replace("@LIBRARIES@", libraries);
        write(&root.join("DEBIAN/control"), control, TEXT)?;
        for (name, mode) in
            [("conffiles", TEXT), ("postinst", PROGRAM), ("prerm", PROGRAM), ("postrm", PROGRAM)]
        {
            write(&root.join("DEBIAN").join(name), packaging(&format!("debian/{name}"))?, mode)?;
        }
        open_folders(&root)?;
        let file = output.join(format!("mainstem_{version}_{architecture}.deb"));
        steps::quiet(
            Command::new("dpkg-deb").args(["--root-owner-group", "-Zgzip", "--build"]).args([&root, &file]),
        )?;
        Ok(file)
    }

    /// Writes what both packages have into `folder`, which becomes `prefix` on the user's machine.
    fn install(&self, folder: &Path, prefix: &str) -> Result<()> {
        write(&folder.join("bin/mainstem"), fs::read(self.binary)?, PROGRAM)?;
        let unit = packaging("mainstem.service")?.replace("/usr/local/bin/", &format!("{prefix}/bin/"));
        write(&folder.join("lib/systemd/system/mainstem.service"), unit, TEXT)?;
        write(
            &folder.join("share/mainstem/grafana-dashboard.json"),
            packaging("grafana-dashboard.json")?,
            TEXT,
        )?;
        write(&folder.join("share/doc/mainstem/THIRD-PARTY-LICENSES"), &self.notices, TEXT)?;
        for (shell, path) in COMPLETIONS {
            let script = steps::quiet(Command::new(self.binary).args(["completion", shell]))?;
            write(&folder.join(path), script, TEXT)?;
        }
        Ok(())
    }
}

fn packaging(name: &str) -> Result<String> {
    let path = workspace::root().join("packaging").join(name);
    fs::read_to_string(&path).with_context(|| path.display().to_string())
}

fn write(path: &Path, contents: impl AsRef<[u8]>, mode: u32) -> Result<()> {
    fs::create_dir_all(path.parent().context("a file lies in a folder")?)?;
    fs::write(path, contents).with_context(|| path.display().to_string())?;
    Ok(fs::set_permissions(path, Permissions::from_mode(mode))?)
}

/// Lets everybody read the folders, whatever the umask is.
fn open_folders(folder: &Path) -> Result<()> {
    fs::set_permissions(folder, Permissions::from_mode(PROGRAM))?;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            open_folders(&path)?;
        }
    }
    Ok(())
}

/// Returns the licences of the crates in the binary. Most of them ask that their text goes with it.
fn third_party_notices() -> Result<String> {
    let cargo =
        |line: &str| steps::quiet(workspace::cargo().args(line.split(' ')).current_dir(workspace::root()));
    let tree = cargo("tree --locked --package mainstem --edges normal,no-proc-macro --prefix none")?;
    let linked: BTreeSet<&str> = tree.lines().map(|line| line.trim_end_matches(" (*)")).collect();
    let metadata: Value =
        serde_json::from_str(&cargo("metadata --format-version=1 --locked --filter-platform=host-tuple")?)?;
    let mut notices =
        "The binary contains these crates. Their sources are at https://crates.io.\n\n".to_owned();
    let mut users_of_text: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for package in metadata["packages"].as_array().context("cargo metadata has no packages")? {
        let field = |name: &str| package[name].as_str().unwrap_or_default();
        // The tree has a path behind the version of a crate of ours.
        let name = format!("{} v{}", field("name"), field("version"));
        if !linked.contains(name.as_str()) {
            continue;
        }
        notices += &format!("{name}: {}\n", field("license"));
        for entry in fs::read_dir(Path::new(field("manifest_path")).with_file_name(""))? {
            let entry = entry?;
            let file = entry.file_name().to_string_lossy().to_uppercase();
            if ["LICEN", "COPYING", "NOTICE"].iter().any(|start| file.starts_with(start))
                && entry.path().is_file()
            {
                let text = String::from_utf8_lossy(&fs::read(entry.path())?).trim().to_owned();
                users_of_text.entry(text).or_default().push(name.clone());
            }
        }
    }
    for (text, users) in users_of_text {
        notices += &format!("\n==== {}\n\n{text}\n", users.join(", "));
    }
    Ok(notices)
}
