//! A database source, beside a plain connector. The measurements are in
//! `interop/sources/test_sizes.py`.

use super::{
    results::{Part, Results},
    script,
};
use crate::interop::{
    broker,
    provision::{self, Need},
    sources,
};
use anyhow::{Result, bail};

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let rows = match arguments {
        [] => "5000000",
        [option, rows] if option == "--rows" => rows.as_str(),
        _ => bail!("the only option is --rows N"),
    };
    let tools = provision::provision(&[Need::PostgresClients, Need::Pytest])?;
    broker::build()?;

    let mut python = sources::python(&tools);
    python
        .env("MAINSTEM_TEST_ROWS", rows)
        .args(["-m", "pytest", "-qs", "-p", "no:cacheprovider"])
        .arg("test_sizes.py");

    let mut results = Results::new(Part {
        name: "sources",
        peer: "a plain connector",
        limit: "",
    });
    script::run(&mut python, &mut results)?;
    results.finish()
}
