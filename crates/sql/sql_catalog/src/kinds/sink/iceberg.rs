//! `INTO ICEBERG`.
use super::{
    DELIVERY_OPTIONS, Sink,
    derived::DerivedSettings,
    partitioning::{PARTITION_BY, Partitioning},
    target::{Input, TargetKind},
};
use crate::{
    kinds::{CLASS, given::GivenOptions},
    options::{
        declared::{URL, options},
        statements::Statement,
        values::Text,
    },
};
use connect_api::{
    table_sink,
    tables::{ICEBERG_SINK, iceberg_table_name},
};
use query::{Column, Result};
use serde::{Deserialize, Serialize};

pub const OPTIONS: Statement = Statement::of_connector(
    &[&WAREHOUSE, &URL, &CATALOG, &NAMESPACE, &PARTITION_BY],
    DELIVERY_OPTIONS,
);

options! {
    /// The location of Iceberg's warehouse.
    WAREHOUSE: Text = Text, "warehouse";
    /// The type of Iceberg's catalog.
    CATALOG: Text = Text, "catalog";
    /// The namespace that gets the tables. By default it is the schema of the sink's input.
    NAMESPACE: Text = Text, "namespace";
}

/// The ends of the connector's settings that are about records.
const RECORD_SETTINGS: [&str; 8] = [
    "iceberg.tables",
    "route-field",
    "route-regex",
    "dynamic-enabled",
    "id-columns",
    "cdc-field",
    "upsert-mode-enabled",
    "commit.interval-ms",
];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Iceberg {
    pub warehouse: Option<String>,
    pub url: Option<String>,
    pub catalog: Option<String>,
    pub namespace: String,
    #[serde(default)]
    pub partition_by: Partitioning,
}

impl TargetKind for Iceberg {
    fn read(options: &mut GivenOptions, input: Input<'_>) -> Result<Self> {
        let namespace = options.take(&NAMESPACE)?;
        Ok(Self {
            warehouse: options.take(&WAREHOUSE)?,
            url: options.take(&URL)?,
            catalog: options.take(&CATALOG)?,
            namespace: namespace.unwrap_or_else(|| input.schema.to_owned()),
            partition_by: Partitioning::read(options, input)?,
        })
    }

    fn configure(&self, sink: &Sink, settings: &mut DerivedSettings) {
        settings.fix(CLASS, ICEBERG_SINK);
        settings.fix_if_set("iceberg.catalog.warehouse", self.warehouse.as_ref());
        settings.fix_if_set("iceberg.catalog.uri", self.url.as_ref());
        settings.fix_if_set("iceberg.catalog.type", self.catalog.as_ref());
        settings.fix_if_set(
            "iceberg.tables.default-partition-by",
            self.partition_by.setting(),
        );

        let Some(events) = &sink.events else {
            settings.fix(table_sink::NAMESPACE, &self.namespace);
            return;
        };

        let table = iceberg_table_name(&self.namespace, &events.table);
        settings.fix(table_sink::VALUES, "columnar");
        settings.prefer("iceberg.tables", &table);
        settings.prefer("iceberg.tables.auto-create-enabled", "true");
        settings.prefer("iceberg.tables.evolve-schema-enabled", "true");
        if let Some(interval_ms) = sink.interval_ms {
            settings.prefer(
                "iceberg.control.commit.interval-ms",
                &interval_ms.to_string(),
            );
        }
    }

    fn ignores(&self, setting: &str) -> bool {
        RECORD_SETTINGS.iter().any(|it| setting.ends_with(it))
    }

    fn forget_tuning(&mut self) {
        let warehouse = self.warehouse.take();
        self.warehouse = warehouse.map(|it| it.trim_end_matches('/').to_owned());
        self.partition_by = Partitioning::default();
    }

    fn check_columns(&self, columns: &[Column]) -> Result<()> {
        self.partition_by.check_columns(columns)
    }

    fn new_option(&self, _sink: &Sink) -> Option<&'static str> {
        (!self.partition_by.is_empty()).then_some(PARTITION_BY.name)
    }

    fn default_interval_ms(&self) -> Option<u32> {
        Some(60_000)
    }

    fn is_columnar(&self) -> bool {
        true
    }
}
