//! A database source, beside a plain connector and beside an application. The measurements are in
//! `test_sizes.py` and `test_production.py` of `interop/sources`.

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
    let tools = provision::provision(&[
        Need::Databases,
        Need::Mysql,
        Need::PostgresClients,
        Need::Pytest,
    ])?;
    broker::build()?;

    let mut python = sources::python(&tools);
    python
        .env("MAINSTEM_TEST_ROWS", rows)
        .env("MAINSTEM_TEST_TABLES", "1000")
        .args(["-m", "pytest", "-qs", "-p", "no:cacheprovider"])
        .args(["test_sizes.py", "test_production.py"]);
    if let Some(mysqld) = tools.mysqld() {
        python.env("MAINSTEM_TEST_MYSQLD", mysqld);
    }

    let mut results = Results::new(Part {
        name: "sources",
        peer: "a plain connector",
        limit: "",
    });
    script::run(&mut python, &mut results)?;
    results.finish()
}
