//! `mainstem sql server`: runs a server for SQL.
use crate::{commands::roles, failure::Failure};
use clap::Args;
use std::path::PathBuf;

/// Run a server for SQL, with ksqlDB's statements and REST interface.
///
/// Servers with the same `ksql.service.id` run the same queries.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem sql server                          # for a cluster at localhost:9092
  mainstem sql server ksql-server.properties
  mainstem sql server --override bootstrap.servers=kafka:9092
  mainstem sql server --queries-file queries.sql")]
pub(crate) struct Arguments {
    /// File with the server's settings, such as ksqlDB's ksql-server.properties.
    #[arg(value_name = "FILE")]
    config: Option<PathBuf>,
    /// Run the statements in this file, and take no others.
    #[arg(long, value_name = "FILE")]
    queries_file: Option<PathBuf>,
    /// Setting that wins over the file. Repeatable.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = crate::text::key_value)]
    overrides: Vec<(String, String)>,
}

pub(super) fn run(arguments: Arguments) -> Result<(), Failure> {
    let mut properties = arguments
        .config
        .as_deref()
        .map(roles::read_settings)
        .transpose()?
        .unwrap_or_default();
    properties.extend(arguments.overrides);
    host::memory::Pool::declare_no_broker();
    roles::warn_of_variables("KSQL_");
    let (settings, mode) = roles::review_sql(properties, arguments.queries_file)?;
    roles::serve(|node| roles::add_sql(node, settings, mode, None))
}
