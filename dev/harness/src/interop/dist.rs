//! The packages of the binary under test, installed and run as the manual says.
//!
//! `interop/dist/install.sh` installs a service in namespaces of its own, where `/etc`, `/usr` and
//! `/var` are overlays. So the package's scripts run for real, and the machine stays as it was.

use super::{
    broker,
    deployment::{Check, empty_folder, isolated, run_checks},
    process,
    provision::debian_packages,
    session::Session,
};
use crate::{
    cross::{self, Target},
    dist::{self, Contents, Format, Platform},
    steps, workspace,
};
use anyhow::Result;
use std::{ffi::OsStr, path::Path, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(180);

const CHECKS: [Check; 6] = [
    ("packages.checksums", "sha256sum accepts every package"),
    (
        "packages.wheel",
        "the README's five minutes with the installed wheel",
    ),
    (
        "packages.tutorials",
        "the commands of Kafka's tutorials in the archive",
    ),
    (
        "chart.plain",
        "Helm: three nodes, a broker and every part, without security",
    ),
    (
        "chart.restored",
        "Helm: a node is restored from a restore point",
    ),
    ("chart.single", "Helm: one secured node behind a node port"),
];
const STATIC_CHECKS: [Check; 2] = [
    (
        "packages.static",
        "the README's five minutes on a system without any library",
    ),
    ("packages.wheel", "the same with the installed wheel"),
];
const ARM_CHECKS: [Check; 2] = [
    ("arm.readme", "Arm: the README's five minutes"),
    (
        "arm.codecs",
        "Arm: kcat's records in each codec survive a kill",
    ),
];

/// The list of licences comes from `cargo metadata`, which also wants the crates that only tests
/// use. A build has not downloaded those, and the suite cannot reach the registry.
pub(super) fn fetch_crates() -> Result<()> {
    let mut cargo = workspace::cargo();
    cargo
        .args(["fetch", "--locked"])
        .current_dir(workspace::root());
    steps::quiet(&mut cargo).map(drop)
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let binary = broker::binary();
    let packages = empty_folder(session.folder("packages"))?;
    let contents = Contents::new(&binary, Platform::host()?)?;
    check_services(session, &contents, &packages)?;
    contents.pack(Format::Wheel, &packages)?;
    contents.pack(Format::Image, &packages)?;
    dist::write_checksums(&packages)?;
    run_checks(session, &CHECKS, &packages);
    Ok(())
}

/// Compiles the static binary for Linux, and checks its packages.
pub(super) fn run_static(session: &mut Session<'_>) -> Result<()> {
    if let Err(error) = cross::provision(Target::Linux) {
        session.skip("the static binary", &format!("{error:#}"));
        return Ok(());
    }
    let binary = dist::build(Target::Linux, "dev")?;
    let packages = empty_folder(session.folder("packages"))?;
    let contents = Contents::new(&binary, Platform::named(Target::Linux.triple())?)?;
    check_services(session, &contents, &packages)?;
    contents.pack(Format::Wheel, &packages)?;
    run_checks(session, &STATIC_CHECKS, &packages);
    Ok(())
}

/// Compiles the static binary for Arm, and runs its archive in an emulator.
pub(super) fn run_arm(session: &mut Session<'_>) -> Result<()> {
    let target = Target::LinuxArm;
    let installed =
        cross::provision(target).and_then(|()| debian_packages(&[("qemu-aarch64", "qemu-user")]));
    if let Err(error) = installed {
        session.skip("the binary for Arm", &format!("{error:#}"));
        return Ok(());
    }

    let binary = dist::build(target, "dev")?;
    let packages = empty_folder(session.folder("packages"))?;
    Contents::new(&binary, Platform::named(target.triple())?)?.pack(Format::Archive, &packages)?;
    run_checks(session, &ARM_CHECKS, &packages);
    Ok(())
}

/// Packs the archive and the Debian package, and installs each as a service.
fn check_services(
    session: &mut Session<'_>,
    contents: &Contents<'_>,
    packages: &Path,
) -> Result<()> {
    let scratch = empty_folder(session.folder("scratch"))?;
    let install = |arguments: &[&OsStr]| {
        let mut command = isolated("sh");
        command
            .arg(workspace::root().join("interop/dist/install.sh"))
            .arg(&scratch)
            .args(arguments);
        process::capture(&mut command, b"", TIMEOUT)?.ok().map(drop)
    };

    let obstacle = install(&["nothing".as_ref()]).err();
    for (name, kind, format) in [
        (
            "the tar file installs and runs, and its nightly backup restores",
            "tar",
            Format::Archive,
        ),
        (
            "the same for the Debian package, and a purge keeps the data",
            "deb",
            Format::Debian,
        ),
    ] {
        let file = contents.pack(format, packages)?;
        match &obstacle {
            Some(error) => {
                session.skip(name, &format!("this machine cannot make overlays: {error}"));
            }
            None => session.check(name, || install(&[kind.as_ref(), file.as_os_str()])),
        }
    }
    Ok(())
}
