//! The image, the Compose file and the Helm chart. Their own tools check, unpack and render them.
//!
//! `interop/dist/engine.py` runs each container from the image's files, in namespaces. One check
//! uses runc for that. Another runs Kubernetes' control plane. Docker and the kubelet are not
//! tested.

use super::{
    broker, process,
    provision::{self, Tools},
    session::Session,
};
use crate::{
    chaos,
    dist::{self, Contents, Format, Platform},
    workspace,
};
use anyhow::Result;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

const TIMEOUT: Duration = Duration::from_secs(600);
const PROGRAMS: [&str; 7] = [
    "etcd",
    "kubernetes-server=1.34",
    "kubernetes-client=1.34",
    "kubernetes-helm=4",
    "docker-compose=5",
    "actionlint=1",
    "shellcheck",
];
/// Has the schemas of Kubernetes, and brings a reader of YAML.
const VALIDATOR: &str = "kubernetes-validate==1.37.0";

/// A function in `interop/dist`, as `MODULE.NAME`, and what it shows.
pub(super) type Check = (&'static str, &'static str);

const CHECKS: [Check; 9] = [
    (
        "image.formats",
        "skopeo reads the image as an OCI archive and as Docker's",
    ),
    (
        "image.readme",
        "the README's five minutes with the image, from another host",
    ),
    (
        "image.start_scripts",
        "the start scripts, folders and health checks of other images",
    ),
    (
        "compose.zookeeper",
        "runc: a Compose file with ZooKeeper makes one cluster",
    ),
    ("compose.cluster", "Compose: three nodes and every part"),
    (
        "chart.manifests",
        "Helm: Kubernetes' schemas accept the manifests, and wrong values are refused",
    ),
    (
        "chart.secured",
        "Helm: a secured cluster with every part, a login and a client outside",
    ),
    (
        "drain.two_machines",
        "Kubernetes: a drain waits for the replicas, and consumers read in their zone",
    ),
    (
        "packages.workflow",
        "actionlint and ShellCheck accept the workflow and the scripts",
    ),
];

pub(super) fn install(tools: &Tools) -> Result<()> {
    provision::debian_packages(dist::IMAGE_PACKAGES)?;
    provision::debian_packages(&[("/usr/sbin/runc", "runc")])?;
    provision::conda(tools, "deployment", &PROGRAMS)?;
    provision::python_packages(&python_packages(tools), &[VALIDATOR])
}

fn python_packages(tools: &Tools) -> PathBuf {
    tools.root.join("deployment-python")
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let packages = empty_folder(session.folder("packages"))?;
    Contents::new(&broker::binary(), Platform::host()?)?.pack(Format::Image, &packages)?;
    run_checks(session, &CHECKS, &packages);
    Ok(())
}

/// Runs checks on the packages in a folder.
pub(super) fn run_checks(session: &mut Session<'_>, checks: &[Check], packages: &Path) {
    let programs = session
        .tools
        .deployment_tools()
        .ok_or_else(|| "micromamba is not installed".to_owned());
    let programs = match chaos::obstacle().map_or(programs, Err) {
        Ok(programs) => programs,
        Err(reason) => {
            return checks
                .iter()
                .for_each(|(_, name)| session.skip(name, &reason));
        }
    };

    for (function, name) in checks {
        let mut python = isolated("python3");
        python
            .arg(workspace::root().join("interop/dist/check.py"))
            .arg(function);
        python.arg(packages).arg(&programs).env(
            "PYTHONPATH",
            process::python_path([python_packages(session.tools)]),
        );
        let folder = session.folder(function);
        session.check(name, || {
            process::capture(python.current_dir(empty_folder(folder)?), b"", TIMEOUT)?
                .ok()
                .map(drop)
        });
    }
}

/// Returns a command with its own processes, mounts and network. They end with it.
pub(super) fn isolated(program: &str) -> Command {
    let mut command = process::command("unshare");
    command.args([
        "--mount",
        "--net",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
        "--",
        program,
    ]);
    command
}

pub(super) fn empty_folder(folder: PathBuf) -> Result<PathBuf> {
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    Ok(folder)
}
