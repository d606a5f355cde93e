//! The machines of `mainstem cluster init`, and their standby. The checks are in `interop/machines`.

use super::{postgres_clients, process, pytest, session::Session};
use crate::workspace;
use anyhow::Result;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let tools = session.tools;
    let packages = [
        postgres_clients::packages(tools).join("python"),
        pytest::packages(tools),
        tools.python_packages(),
        workspace::root().join("interop/sources"),
        workspace::root().join("interop/undo"),
    ];

    let mut python = postgres_clients::python(tools);
    python
        .current_dir(workspace::root().join("interop/machines"))
        .env("PYTHONPATH", process::python_path(packages));
    pytest::check(session, &mut python, ".");
    Ok(())
}
