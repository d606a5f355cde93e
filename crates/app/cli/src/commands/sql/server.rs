//! `mainstem sql server`: runs a server for SQL.
use crate::{commands::roles, failure::Failure};
use clap::Args;
use config::Properties;
use node::sql::{Mode, Settings};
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
    roles::warn_of_variables("KSQL_");
    let (settings, mode) = review(properties, arguments.queries_file)?;
    roles::serve(|node| roles::add_sql(node, settings, mode))
}

/// Checks the settings, and reads the statements of a headless server.
pub(crate) fn review(
    properties: Properties,
    queries_file: Option<PathBuf>,
) -> Result<(Settings, Mode), Failure> {
    let file = queries_file.or_else(|| properties.get("ksql.queries.file").map(PathBuf::from));
    let mode = file
        .as_deref()
        .map(super::read)
        .transpose()?
        .map_or(Mode::Interactive, Mode::Headless);
    Ok((Settings::review(properties)?, mode))
}
