//! `mainstem connect iceberg`: creates the connector that keeps a topic as an Iceberg table.

use super::{WorkerArguments, api::Api};
use crate::{failure::Failure, output, text::key_value};
use clap::{Args, ValueEnum};
use serde_json::{Value, json};
use web::Method;

/// Keep a topic as an Iceberg table, from its first record on.
///
/// It creates the connector `iceberg-TOPIC`, which creates the table, follows changes of the
/// schema, and commits every 30 seconds.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem connect iceberg clicks --format json --warehouse /data/lake
  mainstem connect iceberg orders --format avro --upsert --warehouse s3://lake
  mainstem connect iceberg clicks --format avro --catalog http://localhost:8181")]
pub(crate) struct Arguments {
    /// Name of the topic.
    topic: String,
    /// How the values are encoded.
    #[arg(long, value_enum)]
    format: Format,
    /// A folder on the worker or a bucket. With `--catalog`, the name of its warehouse.
    #[arg(long, value_name = "LOCATION", required_unless_present = "catalog")]
    warehouse: Option<String>,
    /// URL of a REST catalog.
    #[arg(long, value_name = "URL")]
    catalog: Option<String>,
    /// Name of the table. Default: `kafka.TOPIC`, with `_` for dots and hyphens.
    #[arg(long, value_name = "NAMESPACE.TABLE")]
    table: Option<String>,
    /// Keep one row for each key, and apply tombstones and Debezium's change events. Keys have the
    /// format of the values.
    #[arg(long)]
    upsert: bool,
    /// For upserts with keys that are plain text: the column whose value the key is.
    #[arg(long, value_name = "COLUMN", requires = "upsert")]
    key_column: Option<String>,
    /// How a new table is partitioned, such as `region,day(at)`.
    #[arg(long, value_name = "TERMS")]
    partition_by: Option<String>,
    /// A further setting of the connector, such as `name` or `value.converter.schema.registry.url`.
    /// Can be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = key_value)]
    settings: Vec<(String, String)>,
    #[command(flatten)]
    worker: WorkerArguments,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    /// Plain JSON objects.
    Json,
    /// JSON with `schema` and `payload`, which source connectors write by default.
    ConnectJson,
    /// Avro, with a schema registry.
    Avro,
    /// Protobuf, with a schema registry.
    Protobuf,
    /// JSON, with a schema registry.
    JsonSchema,
}

pub(super) fn run(arguments: Arguments) -> Result<(), Failure> {
    let config = config(&arguments);
    Api::new(arguments.worker)?.send(
        Method::POST,
        "/connectors",
        Some(&json!({ "name": config["name"], "config": config })),
    )?;
    let [name, table] =
        ["name", "iceberg.tables"].map(|key| config[key].as_str().unwrap_or_default());
    output::say(&format!("created {name}, which writes the table {table}"))
}

fn config(arguments: &Arguments) -> Value {
    let Arguments {
        topic,
        table,
        upsert,
        format,
        ..
    } = arguments;

    let table = table
        .clone()
        .unwrap_or_else(|| format!("kafka.{}", topic.replace(['.', '-'], "_")));
    let mut config = json!({
        "name": format!("iceberg-{topic}"),
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "topics": topic,
        "iceberg.tables": table,
        "iceberg.tables.auto-create-enabled": "true",
        "iceberg.tables.evolve-schema-enabled": "true",
        "iceberg.tables.upsert-mode-enabled": upsert.to_string(),
        "iceberg.control.commit.interval-ms": "30000",
        "key.converter": "StringConverter",
    });
    format.configure("value.converter", &mut config);
    if *upsert && arguments.key_column.is_none() {
        format.configure("key.converter", &mut config);
    }

    let optional = [
        ("iceberg.catalog.warehouse", &arguments.warehouse),
        ("iceberg.catalog.uri", &arguments.catalog),
        ("iceberg.tables.default-id-columns", &arguments.key_column),
        (
            "iceberg.tables.default-partition-by",
            &arguments.partition_by,
        ),
    ];

    let given = optional
        .into_iter()
        .filter_map(|(key, value)| Some((key, value.as_ref()?)));
    for (key, value) in given.chain(
        arguments
            .settings
            .iter()
            .map(|(key, value)| (key.as_str(), value)),
    ) {
        config[key] = value.as_str().into();
    }
    config
}

impl Format {
    fn configure(self, converter: &str, config: &mut Value) {
        let class = match self {
            Self::Json | Self::ConnectJson => "JsonConverter",
            Self::Avro => "AvroConverter",
            Self::Protobuf => "ProtobufConverter",
            Self::JsonSchema => "JsonSchemaConverter",
        };
        config[converter] = class.into();
        if matches!(self, Self::Json) {
            config[format!("{converter}.schemas.enable")] = "false".into();
        }
    }
}
