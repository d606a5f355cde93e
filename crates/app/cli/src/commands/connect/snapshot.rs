//! `mainstem connect snapshot`: lets change data capture send the rows of a table again.

use super::{
    WorkerArguments,
    api::{Api, connector_path},
};
use crate::{
    failure::{Exit, Failure},
    output,
};
use clap::Args;
use serde_json::{Value, json};
use web::Method;

const REQUESTS: &str = "mainstem.snapshot.requests";
const DATABASES: [&str; 3] = ["Postgres", "MySql", "MariaDb"];

/// Send all rows of a captured table again, while its changes go on.
///
/// It starts an incremental snapshot in the source for PostgreSQL, MySQL or MariaDB that has the
/// table. The table needs a primary key, and the source needs no signal table.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem connect snapshot shop.public.orders
  mainstem connect snapshot shop.public.orders --accept-loss iceberg-orders")]
pub(crate) struct Arguments {
    /// The source's `topic.prefix`, the schema and the table, with dots between them.
    #[arg(value_name = "TABLE")]
    table: String,
    /// Then accept the loss of this sink, which has stopped for lack of those rows.
    #[arg(long, value_name = "CONNECTOR")]
    accept_loss: Option<String>,
    #[command(flatten)]
    worker: WorkerArguments,
}

pub(super) fn run(arguments: Arguments) -> Result<(), Failure> {
    let api = Api::new(arguments.worker)?;
    let listing = api.send(Method::GET, "/connectors?expand=info&java=false", None)?;

    // Several sources can share a prefix. One that lacks the table says so in its status.
    let mut is_found = false;
    for (name, parts) in listing.as_object().into_iter().flatten() {
        let config = &parts["info"]["config"];
        let Some(table) = table_in(config, &arguments.table) else {
            continue;
        };
        let requests = with_request(config[REQUESTS].as_str().unwrap_or_default(), table);
        let path = format!("{}/config", connector_path(name));
        api.send(Method::PATCH, &path, Some(&json!({ REQUESTS: requests })))?;
        output::say(&format!(
            "asked {name} to read {table} again; its status shows the progress"
        ))?;
        is_found = true;
    }

    if !is_found {
        let message = format!("no source of this worker captures {}", arguments.table);
        return Err(Failure::new(Exit::NotFound, message).next_step(
            "write PREFIX.SCHEMA.TABLE, or send the source a signal and use `accept-loss`",
        ));
    }
    arguments
        .accept_loss
        .map_or(Ok(()), |sink| api.accept_loss(&sink))
}

/// Returns `SCHEMA.TABLE` if a connector captures changes under the prefix of this name.
fn table_in<'a>(config: &Value, name: &'a str) -> Option<&'a str> {
    let class = config["connector.class"]
        .as_str()?
        .trim()
        .trim_end_matches("Connector");
    let table = name
        .strip_prefix(config["topic.prefix"].as_str()?)?
        .strip_prefix('.')?;
    let is_capture = DATABASES.iter().any(|database| class.ends_with(*database));
    (is_capture && table.contains('.')).then_some(table)
}

/// Keeps the requests for other tables, which the source may not have seen yet. The number follows
/// the clock, so that it also exceeds those that were removed from the configuration.
fn with_request(requests: &str, table: &str) -> String {
    let mut next = jiff::Timestamp::now().as_millisecond();
    let mut kept = Vec::new();
    for (other, number) in requests
        .split(',')
        .filter_map(|it| it.trim().rsplit_once('@'))
    {
        next = next.max(number.parse::<i64>().unwrap_or(0).saturating_add(1));
        if other != table {
            kept.push(format!("{other}@{number}"));
        }
    }

    kept.push(format!("{table}@{next}"));
    kept.join(",")
}
