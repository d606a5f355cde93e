//! A large cluster, and a long run of the whole platform. The measurements are in `interop/scale`.
//!
//! They have no peer and take long, so `bench all` leaves them out.

use super::{
    results::{Part, Results},
    script,
};
use crate::{
    interop::{
        broker, postgres_clients, process,
        provision::{self, Need},
    },
    workspace,
};
use anyhow::Result;

pub(crate) fn large(arguments: &[String]) -> Result<()> {
    run("large", &[Need::PythonClient], arguments)
}

pub(crate) fn soak(arguments: &[String]) -> Result<()> {
    run(
        "soak",
        &[Need::PythonClient, Need::PostgresClients],
        arguments,
    )
}

fn run(name: &str, needs: &[Need], arguments: &[String]) -> Result<()> {
    let tools = provision::provision(needs)?;
    broker::build()?;

    let packages = [
        tools.python_packages(),
        postgres_clients::packages(&tools).join("python"),
    ];
    let mut python = process::command("python3");
    python
        .env("MAINSTEM", broker::binary())
        .env("PYTHONPATH", process::python_path(packages))
        .arg(workspace::root().join(format!("interop/scale/{name}.py")))
        .args(arguments);

    let mut results = Results::new(Part {
        name,
        peer: "",
        limit: "",
    });
    script::run(&mut python, &mut results)?;
    results.finish()
}
