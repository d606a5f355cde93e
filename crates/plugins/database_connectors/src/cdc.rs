//! Change data capture: reads the log of a database, with the class names, settings, events and
//! offsets of Debezium.
//!
//! Invariants: each change behind the connector's first start is sent in the order of the commits,
//! and once if the worker writes transactions. The database may release its log only up to an
//! offset that the worker has committed. An offset names the history of its log, and a gap fails
//! the task until somebody accepts it.
//!
//! `reader` decides what is read next, from a `database`. `snapshot` and `incremental` read rows,
//! `table` and `field` convert them, and `events` makes the records. `signals` steer the
//! incremental snapshots.
//!
//! For `CREATE SOURCE`, `tables` takes the place of `reader` and `events`. `shape` classifies
//! migrations for it, and for the warnings of `drift`, which `migrated` keeps.

mod cascades;
mod connector;
mod database;
mod drift;
mod events;
mod field;
mod flavor;
mod form;
#[doc(hidden)]
pub mod fuzz;
mod hiding;
mod incremental;
mod mask;
mod migrated;
mod mysql;
#[doc(hidden)]
pub mod names;
mod order;
mod postgres;
mod reader;
mod report;
mod scan;
mod settings;
mod shape;
mod shared_keys;
#[doc(hidden)]
pub mod signals;
mod snapshot;
mod table;
mod table_set;
mod tables;
mod task;
mod watermark;

use connect_api::{
    Result,
    config_def::Config,
    connector::{Connector, SourceTask},
    plugin::{ConnectorPlugin, Plugin, TaskPlugin},
};
pub(crate) use database::Operation;
pub(crate) use field::parse_iso_timestamp;
use flavor::Flavor;
use std::sync::Arc;

// The source for MongoDB shares Debezium's envelope, names and signals.
#[doc(hidden)]
pub use self::{
    database::now,
    events::{context_headers, times},
    field::{named, structure},
    flavor::common_source_fields,
    settings::{adjustment, common_policy, ignores_missing_columns, tolerates_divergence},
    table::transaction_block,
};

/// Returns the connector for PostgreSQL.
pub fn postgres() -> ConnectorPlugin {
    plugin(Flavor::Postgres, "PostgresConnector")
}

/// Returns the connector for MySQL, and the one for MariaDB. Each reads both kinds of servers.
pub fn mysql() -> [ConnectorPlugin; 2] {
    [
        plugin(Flavor::Mysql, "MySqlConnector"),
        plugin(Flavor::Mariadb, "MariaDbConnector"),
    ]
}

fn plugin(flavor: Flavor, name: &str) -> ConnectorPlugin {
    let class = format!("io.debezium.connector.{}.{name}", flavor.name());
    let connector = move |config: &Config| -> Result<Box<dyn Connector>> {
        if tables::is_source(config) {
            return Ok(Box::new(tables::SourceConnector::new(config, flavor)?));
        }
        Ok(Box::new(connector::CaptureConnector::new(config, flavor)?))
    };
    let task = move |config: &Config| -> Result<Box<dyn SourceTask>> {
        if tables::is_source(config) {
            return Ok(Box::new(tables::Task::new(config, flavor)?));
        }
        Ok(Box::new(task::Task::new(config, flavor)?))
    };

    ConnectorPlugin {
        connector: Plugin::new(class, settings::definition(flavor), connector),
        task: TaskPlugin::Source(Arc::new(task)),
    }
}
