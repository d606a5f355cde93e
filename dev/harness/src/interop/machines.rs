//! The machines of `mainstem cluster init`, and their standby. The checks are in `interop/machines`,
//! and those of their later life in `interop/life`.

use super::{postgres_clients, process, pytest, released, session::Session};
use crate::workspace;
use anyhow::Result;
use std::process::Command;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let mut python = python(session, "interop/machines");
    pytest::check(session, &mut python, ".");
    Ok(())
}

pub(super) fn run_life(session: &mut Session<'_>) -> Result<()> {
    for tests in [
        "test_systemd.py",
        "test_upgrade.py",
        "test_upkeep.py",
        "test_faults.py",
    ] {
        let old_binary = match tests {
            "test_upkeep.py" => released::binary_before_records(session.tools)?,
            _ => released::last_binary(session.tools)?,
        };
        let mut python = python(session, "interop/life");
        python.env("MAINSTEM_OLD_BINARY", &old_binary);
        pytest::check(session, &mut python, tests);
    }
    Ok(())
}

pub(super) fn run_endurance(session: &mut Session<'_>) -> Result<()> {
    let mut python = python(session, "interop/life");
    pytest::check(session, &mut python, "test_endurance.py");
    Ok(())
}

fn python(session: &Session<'_>, folder: &str) -> Command {
    let tools = session.tools;
    let packages = [
        postgres_clients::packages(tools).join("python"),
        pytest::packages(tools),
        tools.python_packages(),
        workspace::root().join("interop/machines"),
        workspace::root().join("interop/sources"),
        workspace::root().join("interop/undo"),
    ];

    let mut python = postgres_clients::python(tools);
    python
        .current_dir(workspace::root().join(folder))
        .env("PYTHONPATH", process::python_path(packages));
    python
}
