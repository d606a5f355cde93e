//! What the settings of a sink mean.

use super::{Access, optional};
use crate::{
    database::address::Dialect,
    jdbc::plan::{EpochFields, InsertMode, KeyMode, Rules},
};
use connect_api::{config_def::Config, connector::Finding, table_sink::EVENT_TARGET};
use std::{sync::Arc, time::Duration};

#[derive(Clone, Debug)]
pub(crate) struct Sink {
    pub(crate) access: Access,
    pub(crate) rules: Arc<Rules>,
    pub(crate) auto_create: bool,
    pub(crate) auto_evolve: bool,
    pub(crate) batch_rows: usize,
    /// `use.reduction.buffer`
    pub(crate) reduces_upserts: bool,
    /// Whether it is a loss if a table has lost rows that the sink has written.
    pub(crate) fails_on_restore: bool,
    pub(crate) retries: u32,
    pub(crate) retry_backoff: Duration,
}

impl Sink {
    pub(crate) fn new(config: &Config) -> Result<Self, Finding> {
        let access = Access::new(config)?;
        let insert_mode = match config.lowercase("insert.mode").as_str() {
            "upsert" => InsertMode::Upsert,
            "update" => InsertMode::Update,
            _ => InsertMode::Insert,
        };
        let key_mode = match config.lowercase("pk.mode").as_str() {
            "kafka" => KeyMode::Kafka,
            "record_key" => KeyMode::RecordKey,
            "record_value" => KeyMode::RecordValue,
            _ => KeyMode::None,
        };
        if insert_mode != InsertMode::Insert && key_mode == KeyMode::None {
            let message = "must say what identifies a row for this insert.mode: record_key, record_value \
                 or kafka";
            return Err(Finding::new("pk.mode", message));
        }

        let delete = config.boolean("delete.enabled");
        if delete && key_mode != KeyMode::RecordKey {
            return Err(Finding::new(
                "pk.mode",
                "must be record_key when delete.enabled=true",
            ));
        }

        let key_fields = config.list("pk.fields").to_vec();
        if key_mode == KeyMode::Kafka && !matches!(key_fields.len(), 0 | 3) {
            return Err(Finding::new(
                "pk.fields",
                "must name three columns for pk.mode=kafka: topic, partition, offset",
            ));
        }

        if config.lowercase("date.timezone") == "db_timezone" && !access.zone.is_utc() {
            return Err(Finding::new(
                "date.timezone",
                "must be UTC, because dates are not shifted into db.timezone",
            ));
        }

        Ok(Self {
            rules: Arc::new(Rules {
                dialect: access.address.dialect,
                database: access.address.database.clone(),
                table_format: config.string("table.name.format").to_owned(),
                folds_case: !access.quoting.always && access.address.dialect == Dialect::Postgres,
                normalize: config.boolean("table.name.normalize"),
                insert_mode,
                key_mode,
                key_fields,
                fields: config.list("fields.whitelist").to_vec(),
                replace_null: config.boolean("replace.null.with.default"),
                plain_column: optional(config, "string.output.value.column.name"),
                delete,
                epoch_fields: EpochFields {
                    names: config.list("timestamp.fields.list").to_vec(),
                    per_microsecond: if config.lowercase("timestamp.precision.mode")
                        == "nanoseconds"
                    {
                        1000
                    } else {
                        1
                    },
                },
                is_debezium: false,
                has_named_types: config.settings().contains_key(EVENT_TARGET),
                truncate: false,
                skips_deletes: false,
                skips_truncates: false,
                included: Vec::new(),
                excluded: Vec::new(),
                tables_of_topics: Vec::new(),
                zone: access.zone.clone(),
                is_zone_set: access.is_zone_set,
            }),
            auto_create: config.boolean("auto.create"),
            auto_evolve: config.boolean("auto.evolve"),
            batch_rows: config.count("batch.size"),
            reduces_upserts: config.boolean("use.reduction.buffer"),
            // SQL promises only to deliver each event, and its readers may remove it.
            fails_on_restore: config.boolean("mainstem.fail.on.restore")
                && !config.settings().contains_key(EVENT_TARGET),
            retries: u32::try_from(config.int("max.retries")).unwrap_or(0),
            retry_backoff: config.millis("retry.backoff.ms").unwrap_or_default(),
            access,
        })
    }
}
