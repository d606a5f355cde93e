//! `MAINSTEM_WRITE_DOCS=1 cargo test -p mainstem-database-connectors --lib reference` writes the
//! reference page again.

use crate::database::{address::Dialect, parameters};
use std::{fs, path::Path};

#[test]
fn the_reference_page_is_fresh() {
    let mut page = "# Settings of the connectors

[Each connector has a page](connectors/README.md) with its settings. This page has what the connectors for databases share, and is generated from the code.

## Parameters of JDBC URLs

A parameter follows the `?` in `connection.url`, or is a setting with the prefix `connection.`. The case of its name does not count. `user` and `password` are read
from the URL, too. A refused parameter is accepted with a value that asks for what the connector does anyway.
"
    .to_owned();

    for (name, dialect) in [
        ("PostgreSQL", Dialect::Postgres),
        ("MySQL and MariaDB", Dialect::Mysql),
        ("SQLite", Dialect::Sqlite),
    ] {
        page += &format!("\n### {name}\n\n{}", parameters::to_markdown(dialect));
    }

    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/connector-settings.md");
    if std::env::var_os("MAINSTEM_WRITE_DOCS").is_some() {
        fs::write(&path, &page).unwrap();
    }

    let is_fresh = fs::read_to_string(&path).is_ok_and(|committed| committed == page);
    assert!(
        is_fresh,
        "docs/reference/connector-settings.md is stale: run this test with MAINSTEM_WRITE_DOCS=1"
    );
}
