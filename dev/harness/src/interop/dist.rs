//! The tar file and the Debian package of the binary under test, installed and run as the manual says.
//!
//! `interop/dist/install.sh` does that in namespaces of its own, where `/etc`, `/usr` and `/var` are overlays. So the
//! package's scripts run for real, and the machine stays as it was.

use super::{broker, process, session::Session};
use crate::{dist, workspace};
use anyhow::{Context, Result};
use std::{ffi::OsStr, fs, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(180);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let packages = dist::pack(&broker::binary(), &session.folder("packages"))?;
    let debian = packages.debian.context("no Debian package was made")?;
    let scratch = session.folder("scratch");
    fs::create_dir_all(&scratch)?;
    let install = |arguments: &[&OsStr]| {
        let mut command = process::command("unshare");
        command.args(["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "--", "sh"]);
        command.arg(workspace::root().join("interop/dist/install.sh")).arg(&scratch).args(arguments);
        process::capture(&mut command, b"", TIMEOUT)?.ok().map(drop)
    };
    let obstacle = install(&["nothing".as_ref()]).err();
    for (name, kind, file) in [
        ("the tar file installs and runs", "tar", &packages.tar),
        ("the Debian package installs and runs, and a purge keeps the data", "deb", &debian),
    ] {
        match &obstacle {
            Some(error) => session.skip(name, &format!("this machine cannot make overlays: {error}")),
            None => session.check(name, || install(&[kind.as_ref(), file.as_os_str()])),
        }
    }
    Ok(())
}
