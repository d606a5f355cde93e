//! `INTO FILES`: a folder, or a bucket of S3, Google Cloud or Azure.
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
        values::Choice,
    },
};
use connect_api::{config_def::Settings, table_sink};
use query::{Column, Result};
use serde::{Deserialize, Serialize};

pub const OPTIONS: Statement =
    Statement::of_connector(&[&URL, &FORMAT, &PARTITION_BY], DELIVERY_OPTIONS);

options! {
    /// The format of the files.
    FORMAT: Choice<FileFormat> = Choice::of(&[
        ("json", FileFormat::Json),
        ("csv", FileFormat::Csv),
        ("parquet", FileFormat::Parquet),
    ]), "format", default "json";
}

pub(in crate::kinds) const ROTATION_INTERVAL: &str = "rotate.schedule.interval.ms";

/// The scheme of each kind of bucket, with its connector's class and the setting for its name.
pub(in crate::kinds) const BUCKETS: [(&str, &str, &str); 3] = [
    (
        "s3",
        "io.confluent.connect.s3.S3SinkConnector",
        "s3.bucket.name",
    ),
    (
        "gs",
        "io.confluent.connect.gcs.GcsSinkConnector",
        "gcs.bucket.name",
    ),
    (
        "az",
        "io.confluent.connect.azure.blob.AzureBlobStorageSinkConnector",
        "azblob.container.name",
    ),
];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Files {
    pub url: String,
    pub format: FileFormat,
    #[serde(default)]
    pub partition_by: Partitioning,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FileFormat {
    Json,
    Csv,
    Parquet,
}

/// A URL in the parts that the connectors take.
struct Location<'a> {
    class: &'static str,
    root_setting: &'static str,
    root: &'a str,
    folder: &'a str,
}

impl TargetKind for Files {
    fn read(options: &mut GivenOptions, input: Input<'_>) -> Result<Self> {
        let partition_by = Partitioning::read(options, input)?;
        partition_by.check_for_folders()?;

        Ok(Self {
            url: marked_if_relative(options.require(&URL)?),
            format: options.take_or_default(&FORMAT)?,
            partition_by,
        })
    }

    fn configure(&self, sink: &Sink, settings: &mut DerivedSettings) {
        let location = self.location();
        let logs = format!("{}/_logs", location.folder);
        settings.fix(CLASS, location.class);
        settings.fix(location.root_setting, location.root);
        settings.fix("topics.dir", location.folder);
        settings.prefer("logs.dir", logs.trim_start_matches('/'));
        settings.prefer("flush.size", "1000000");
        if let Some(terms) = self.partition_by.setting() {
            settings.fix(table_sink::PARTITION_BY, &terms);
            // A statement cannot choose a second partitioner.
            settings.fix("partitioner.class", "DefaultPartitioner");
        }

        let (format, values) = match self.format {
            FileFormat::Json => {
                settings.fix("json.decimal.format", "NUMERIC");
                ("JsonFormat", "json")
            }
            FileFormat::Csv => ("CsvFormat", "json"),
            FileFormat::Parquet if sink.defaults.has_exact_types => ("ParquetFormat", "parquet"),
            FileFormat::Parquet => ("ParquetFormat", "columnar"),
        };
        settings.fix("format.class", format);
        settings.fix_records("events", values);

        if let (Some(_), Some(interval_ms)) = (&sink.events, sink.interval_ms) {
            // For the connector, 0 means never.
            settings.prefer(ROTATION_INTERVAL, &interval_ms.max(1).to_string());
        }
    }

    fn place(&self, given: &Settings) -> Option<Vec<Option<String>>> {
        let location = self.location();
        let parts = [location.class, location.root, location.folder].map(|it| Some(it.to_owned()));
        // Two accounts or two servers can have buckets of one name.
        let server = ["azblob.account.name", "store.url"].map(|key| given.get(key).cloned());
        Some(parts.into_iter().chain(server).collect())
    }

    fn forget_tuning(&mut self) {
        self.url = self.url.trim_end_matches('/').to_owned();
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
        self.format == FileFormat::Parquet
    }
}

impl Files {
    fn location(&self) -> Location<'_> {
        let (scheme, path) = self.url.split_once("://").unwrap_or_default();
        let (bucket, folder) = path.split_once('/').unwrap_or((path, ""));

        match BUCKETS.into_iter().find(|(known, ..)| *known == scheme) {
            Some((_, class, root_setting)) => Location {
                class,
                root_setting,
                root: bucket,
                folder: folder.trim_matches('/'),
            },
            None => Location {
                class: "io.confluent.connect.hdfs3.Hdfs3SinkConnector",
                root_setting: "store.url",
                root: &self.url,
                folder: "",
            },
        }
    }
}

/// Writes a folder such as `out` as `./out`, because the connector could take it for a host.
fn marked_if_relative(url: String) -> String {
    let begins_with_name = url.starts_with(|first: char| first.is_alphanumeric() || first == '_');
    // A URL has a colon, and so has a reference to a secret.
    if begins_with_name && !url.contains(':') {
        format!("./{url}")
    } else {
        url
    }
}
