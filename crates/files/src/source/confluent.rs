//! Confluent's sources for object stores and HDFS, which read back what the sinks have written.

use super::{
    path_columns::Scope,
    plan::{Plan, Selection},
};
use crate::sink::Target;
use connect_api::{
    Result,
    config_def::{
        Config, ConfigDef,
        keys::{choice, list, required, text},
    },
    plugin::ConnectorPlugin,
};
use file_io::{
    format::{
        Precision, ReadFormat,
        charset::{self, Charset},
        csv, json, lines,
    },
    settings::{Condition, number, refusal, simple_name, with_conditions},
};
use java::regex::AnchoredPattern;
use schema::data::Schema;
use std::sync::Arc;

const CONDITIONS: &[Condition] = &[
    (
        &["file.partition.columns", "json.", "csv."],
        "mode",
        &["GENERIC"],
    ),
    (
        &["json."],
        "format.class",
        &["JsonFormat", "CloudStorageJsonFormat"],
    ),
    (&["csv."], "format.class", &["CsvFormat"]),
];

const ENCODING: &str = "file.encoding";

pub(super) fn plugins() -> Vec<ConnectorPlugin> {
    vec![
        plugin(
            "io.confluent.connect.s3.source.S3SourceConnector",
            Target::S3,
        ),
        plugin("io.confluent.connect.gcs.GcsSourceConnector", Target::Gcs),
        plugin(
            "io.confluent.connect.azure.blob.storage.AzureBlobStorageSourceConnector",
            Target::Azure,
        ),
        plugin(
            "io.confluent.connect.hdfs2.Hdfs2SourceConnector",
            Target::Hdfs,
        ),
        plugin(
            "io.confluent.connect.hdfs3.Hdfs3SourceConnector",
            Target::Hdfs,
        ),
    ]
}

fn interval_key(target: Target) -> &'static str {
    match target {
        Target::S3 => "s3.poll.interval.ms",
        Target::Gcs => "gcs.poll.interval.ms",
        Target::Azure => "azblob.poll.interval.ms",
        Target::Hdfs => "hdfs.poll.interval.ms",
    }
}

fn plugin(class: &str, target: Target) -> ConnectorPlugin {
    let mut keys = target.keys();
    keys.extend([
        required(
            "format.class",
            "`JsonFormat`, `AvroFormat`, `OrcFormat`, `ParquetFormat`, `ByteArrayFormat`, \
             `StringFormat` or `CsvFormat`, with or without a package.",
        ),
        choice(
            "mode",
            &["RESTORE_BACKUP", "GENERIC"],
            "`RESTORE_BACKUP` reads the files of a sink into the topics and partitions that they \
             came from. `GENERIC` reads any files.",
        ),
        list(
            "topic.regex.list",
            "",
            "For `GENERIC`, pairs `TOPIC:REGEX`. A file goes to the first topic whose expression \
             matches its path or its name.",
        ),
        text(
            "topics.dir",
            "topics",
            "The folder that is read, with all below it.",
        ),
        text(
            "file.delim",
            "+",
            "The text between topic, partition and offset in a name.",
        )
        .non_empty(),
        number(
            interval_key(target),
            60_000,
            1,
            "Milliseconds between two listings.",
        ),
        number(
            "record.batch.max.size",
            2000,
            1,
            "Maximum number of records in one poll.",
        ),
        text(ENCODING, "UTF-8", Charset::DOC),
        Precision::key(),
        Scope::key(true),
        json::Options::key(),
        number(
            "csv.skip.lines",
            0,
            0,
            "Lines before the header. If it is not given, a title above the header is detected.",
        ),
        number(
            "csv.separator.char",
            44,
            1,
            "The code of the separator. If it is not given, it is detected.",
        )
        .at_most(127),
        number(
            "csv.escape.char",
            0,
            0,
            "The code of the character before a quote within quotes; 0 for none.",
        )
        .at_most(127),
    ]);
    keys.extend(csv::Options::keys());
    keys.extend(Plan::keys());

    let policy = Target::policy()
        .without_effect(
            [
                "partitioner.class",
                "partition.*",
                "path.format",
                "locale",
                "timezone",
                "timestamp.extractor",
                "timestamp.field",
            ],
            "all folders are read, and the names of the files give their order",
        )
        .without_effect(
            [
                "task.batch.size",
                "file.discovery.*",
                "format.bytearray.extension",
            ],
            "all files are listed each time",
        )
        .without_effect(
            ["behavior.on.error"],
            "the other files go on after a bad one; see errors.tolerance",
        )
        .refuse_unless(
            "format.bytearray.separator",
            &["", "\\n"],
            "only lines can be read",
        )
        .refuse_unless(
            "format.json.schema.enable",
            &["false"],
            "JSON is read without schemas",
        );
    super::plugin(
        class,
        with_conditions(ConfigDef::of(keys).with_policy(policy), CONDITIONS),
        Arc::new(move |config| plan(config, target)),
    )
}

fn plan(config: &Config, target: Target) -> Result<Plan> {
    let is_backup = config.lowercase("mode") == "restore_backup";
    let selection = match (is_backup, config.list("topic.regex.list")) {
        (true, []) => Selection::Backup(config.string("file.delim").to_owned()),
        (true, _) => return Err(refusal("topic.regex.list", "needs mode=GENERIC")),
        (false, []) => {
            return Err(refusal(
                "topic.regex.list",
                "is needed for mode=GENERIC, such as orders:.*",
            ));
        }
        (false, pairs) => Selection::Topics(
            pairs
                .iter()
                .map(|pair| topic(pair))
                .collect::<Result<_>>()?,
        ),
    };

    let charset = charset::from_setting(config, ENCODING)?;
    let lines = |schema: Schema| {
        ReadFormat::Lines(lines::Options {
            charset,
            schema: schema.into(),
        })
    };
    let format = match simple_name(config.string("format.class")).trim_start_matches("CloudStorage")
    {
        "JsonFormat" => ReadFormat::Json(json::Options {
            charset,
            has_lines: is_backup || config.boolean("json.lines"),
            typing: json::Typing::Schemaless,
        }),
        "AvroFormat" => ReadFormat::Avro,
        "OrcFormat" => ReadFormat::Orc(Precision::new(config)),
        "ParquetFormat" => ReadFormat::Parquet(Precision::new(config)),
        "ByteArrayFormat" => lines(Schema::bytes()),
        "StringFormat" => lines(Schema::string()),
        "CsvFormat" => {
            let options = if is_backup {
                csv_of_sink()
            } else {
                csv_options(config)
            };
            ReadFormat::Csv(csv::Options { charset, ..options }.into())
        }
        other => return Err(crate::sink::unknown_format(other)),
    };

    let (root, access) = target.locate(config)?;
    let mut plan = Plan::new(config, target.root_key(), selection, format);
    (plan.roots, plan.access) = (vec![root.join(config.string("topics.dir"))], access);
    plan.scan_interval = config.millis(interval_key(target)).unwrap_or_default();
    plan.batch_size = config.count("record.batch.max.size");
    if is_backup {
        plan.path_columns = Scope::None;
    }
    Ok(plan)
}

/// Nothing is detected or left out in the files of the sink.
fn csv_of_sink() -> csv::Options {
    let mut options = csv::Options {
        detects_separator: false,
        skipped_lines: Some(0),
        skips_empty_rows: false,
        ..csv::Options::default()
    };
    options.dialect.keeps_carriage_returns = true;
    options
}

fn csv_options(config: &Config) -> csv::Options {
    let given = |key: &str| {
        config
            .settings()
            .contains_key(key)
            .then(|| config.count(key))
    };
    let mut options = csv::Options {
        skipped_lines: given("csv.skip.lines"),
        ..csv::Options::new(config)
    };
    if let Some(code) = given("csv.separator.char") {
        (options.detects_separator, options.dialect.separator) = (false, vec![code as u8]);
    }

    options.dialect.escape = given("csv.escape.char")
        .filter(|code| *code > 0)
        .map(|code| code as u8);
    options
}

fn topic(pair: &str) -> Result<(Arc<str>, AnchoredPattern)> {
    let wrong = |reason: &dyn std::fmt::Display| {
        refusal("topic.regex.list", format!("has {pair}: {reason}"))
    };
    let (topic, pattern) = pair
        .split_once(':')
        .ok_or_else(|| wrong(&"write TOPIC:REGEX"))?;
    Ok((
        topic.trim().into(),
        AnchoredPattern::new(pattern.trim()).map_err(|error| wrong(&error))?,
    ))
}
