//! `FsSourceConnector`, with the settings of kafka-connect-fs: any files in a folder, HDFS or a
//! bucket.

use super::{
    path_columns::Scope,
    plan::{Cleanup, Destination, Plan, Selection, expand},
    spooldir_schema,
};
use connect_api::{
    Result,
    config_def::{
        Config, ConfigDef, Key, Policy, Type,
        keys::{choice, list, optional, required, text},
    },
    plugin::ConnectorPlugin,
};
use file_io::{
    format::{
        Precision, ReadFormat,
        charset::{self, Charset},
        csv::{self, Columns, Empty},
        json, lines,
        magic::Container,
    },
    settings::{Condition, flag, number, refusal, simple_name, with_conditions},
    store::{Access, Location, azure, gcs, hdfs, s3},
};
use java::regex::Pattern;
use schema::data::Schema;
use std::sync::Arc;

const S3: s3::Names = s3::HADOOP;

/// Properties of Hadoop that the client for HDFS reads.
const HADOOP: [&str; 11] = [
    "policy.fs.fs.defaultFS",
    "policy.fs.fs.viewfs.mounttable.*",
    "policy.fs.dfs.nameservices",
    "policy.fs.dfs.ha.namenodes.*",
    "policy.fs.dfs.namenode.rpc-address.*",
    "policy.fs.dfs.client.failover.*",
    "policy.fs.dfs.client.use.datanode.hostname",
    "policy.fs.dfs.data.transfer.protection",
    "policy.fs.hadoop.security.authentication",
    "policy.fs.hadoop.security.key.provider.path",
    "policy.fs.hadoop.rpc.protection",
];

/// Each extension of `AgnosticFileReader` with its reader.
const EXTENSIONS: [(&str, &str); 6] = [
    ("orc", "OrcFileReader"),
    ("parquet", "ParquetFileReader"),
    ("avro", "AvroFileReader"),
    ("csv", "CsvFileReader"),
    ("tsv", "TsvFileReader"),
    ("json", "JsonFileReader"),
];

const CONDITIONS: &[Condition] = &[
    (
        &["file_reader.delimited.", "csv."],
        "file_reader.class",
        &["CsvFileReader", "TsvFileReader", "AgnosticFileReader"],
    ),
    (
        &["file_reader.json.", "json."],
        "file_reader.class",
        &["JsonFileReader", "AgnosticFileReader"],
    ),
    (
        &["file_reader.text."],
        "file_reader.class",
        &["TextFileReader", "AgnosticFileReader"],
    ),
    (
        &["time.precision.mode"],
        "file_reader.class",
        &["ParquetFileReader", "OrcFileReader", "AgnosticFileReader"],
    ),
    (
        &["file_reader.agnostic."],
        "file_reader.class",
        &["AgnosticFileReader"],
    ),
    (&["policy.sleepy."], "policy.class", &["SleepyPolicy"]),
    (
        &["policy.hdfs_file_watcher."],
        "policy.class",
        &["HdfsFileWatcherPolicy"],
    ),
    (&["policy.cleanup.move"], "policy.cleanup", &["move"]),
];

pub(super) fn plugin() -> ConnectorPlugin {
    let mut keys = vec![
        Key::new("fs.uris", Type::List).non_empty().doc(
            "Folders or files, as `file:///PATH`, `hdfs://HOST:PORT/PATH`, `s3a://BUCKET/PATH`, \
             `gs://BUCKET/PATH` or `az://CONTAINER/PATH`. `${yyyy}` and other patterns of Java \
             stand for the current time; the folder before the current one is still read.",
        ),
        required("topic", "The topic for the records."),
        required(
            "file_reader.class",
            "`CsvFileReader`, `TsvFileReader`, `JsonFileReader`, `TextFileReader`, \
             `AvroFileReader`, `OrcFileReader` or `ParquetFileReader`, with or without its \
             package. `AgnosticFileReader` chooses by the first bytes or the extension, and reads \
             lines otherwise.",
        ),
        text(
            "policy.regexp",
            ".*",
            "Files are read if this regular expression is found in their name.",
        ),
        flag(
            "policy.recursive",
            false,
            "Whether the folders below are read too.",
        ),
        text(
            "policy.class",
            "SleepyPolicy",
            "`SleepyPolicy` and `HdfsFileWatcherPolicy` list the folders again and again. \
             `SimplePolicy` reads only the files that are there when the task starts.",
        ),
        number(
            "policy.sleepy.sleep",
            1000,
            0,
            "Milliseconds between two listings of `SleepyPolicy`.",
        ),
        number(
            "policy.sleepy.max_execs",
            -1,
            i64::MIN,
            "The number of its listings. Negative: no limit.",
        ),
        number(
            "policy.hdfs_file_watcher.poll",
            5000,
            0,
            "Milliseconds between two listings of `HdfsFileWatcherPolicy`.",
        ),
        choice(
            "policy.cleanup",
            &["none", "move", "delete"],
            "What happens to a file whose records are all in Kafka: `none`, `move` or `delete`.",
        ),
        optional(
            "policy.cleanup.move",
            "The folder for `move`, in the same file system.",
        ),
        text(
            "policy.cleanup.move.prefix",
            "",
            "Text before the name of a moved file.",
        ),
        number(
            "file_reader.batch_size",
            0,
            i64::MIN,
            "Maximum number of records in one poll. Not positive: 2000.",
        ),
    ];
    keys.extend(Plan::keys());
    keys.push(Scope::key(true));
    keys.extend(reader_keys());
    keys.extend(hdfs::Settings::keys());
    keys.extend(s3::Settings::keys(&S3));
    keys.extend(gcs::Settings::keys());
    keys.extend(azure::Settings::keys());
    keys.push(flag(
        "policy.fs.fs.s3a.connection.ssl.enabled",
        true,
        "Whether an endpoint without a scheme is reached with TLS.",
    ));
    super::plugin(
        "com.github.mmolimar.kafka.connect.fs.FsSourceConnector",
        with_conditions(ConfigDef::of(keys).with_policy(policy()), CONDITIONS),
        Arc::new(plan),
    )
}

fn delimited(name: &str) -> String {
    format!("file_reader.delimited.settings.{name}")
}

fn reader_keys() -> Vec<Key> {
    let mut keys = vec![
        flag(
            &delimited("header"),
            false,
            "Whether the first row has the names of the columns. Otherwise they are `column_1` \
             and so on.",
        ),
        list(
            &delimited("header_names"),
            "",
            "Names of the columns, in place of those.",
        ),
        list(
            &delimited("schema"),
            "",
            "The type of each column: `byte`, `short`, `int`, `long`, `float`, `double`, \
             `boolean`, `bytes` or `string`. Default: strings.",
        ),
        flag(
            &delimited("allow_nulls"),
            false,
            "Whether an empty cell is null. Otherwise it is an empty string, or a bad record in \
             a column of another type.",
        ),
        flag(
            &delimited("data_type_mapping_error"),
            true,
            "Whether a cell of the wrong type makes a bad record. Otherwise it is null.",
        ),
        optional(
            &delimited("null_value"),
            "The text that an empty cell stands for.",
        ),
        optional(
            &delimited("empty_value"),
            "The text that `\"\"` stands for.",
        ),
        number(
            &delimited("rows_to_skip"),
            0,
            0,
            "Lines before the header. If it is not given, a title above the header is detected.",
        ),
        optional(
            &delimited("format.delimiter"),
            "The separator; `\\t` is a tab, and `\\u0001` is Hive's. Default: that one, or the comma, semicolon, tab or bar that the file has.",
        ),
        flag(
            &delimited("delimiter_detection"),
            false,
            "Whether the separator is detected although one is given.",
        ),
        text(
            &delimited("format.quote"),
            "\"",
            "The quote; empty for none. If it is not given, quotes in TSV count only if they \
             enclose values.",
        ),
        optional(
            &delimited("format.quote_escape"),
            "The character before a quote within quotes, such as Spark's backslash. A doubled \
             quote always works.",
        ),
        optional(
            &delimited("format.escape"),
            "In TSV without quotes, the character before `t`, `n` and `r`; empty for none. \
             Default: none, with a warning if a file has such sequences.",
        ),
        optional(
            &delimited("format.comment"),
            "Lines that begin with this character are skipped; empty for none. Default: comments \
             with `#` that do not fit the header, unless rows of data begin with `#`.",
        ),
        flag(
            &delimited("ignore_leading_whitespaces"),
            true,
            "Whether blanks before a value without quotes are removed.",
        ),
        flag(
            &delimited("ignore_trailing_whitespaces"),
            true,
            "Whether blanks after it are removed.",
        ),
        text(
            "file_reader.text.field_name.value",
            "value",
            "The field that has the line.",
        ),
        optional(
            "file_reader.json.schema",
            "One schema for all JSON files, written as SpoolDir's `value.schema`. Members that \
             it lacks are left out. Default: each file has its own.",
        ),
        flag(
            "file_reader.json.schema.evolution",
            false,
            "Whether the schemas of JSON files suit a registry: a member that is always null or \
             `[]` is left out until a file shows its type, and a number keeps the widest type \
             that the task has seen.",
        ),
        json::Options::key(),
        Precision::key(),
    ];
    keys.extend(csv::Options::keys());

    for reader in ["delimited", "json", "text"] {
        keys.push(text(
            &format!("file_reader.{reader}.encoding"),
            "UTF-8",
            Charset::DOC,
        ));
    }

    for (extension, reader) in EXTENSIONS {
        keys.push(list(
            &format!("file_reader.agnostic.extensions.{extension}"),
            extension,
            &format!("Extensions for `{reader}`."),
        ));
    }
    keys
}

fn policy() -> Policy {
    let mut policy = Policy::new()
        .refuse(
            ["policy.fs.*"],
            "this property of Hadoop is not supported; remove it",
        )
        .obey(HADOOP)
        .without_effect(
            [
                "policy.fs.fs.s3a.impl",
                "policy.fs.fs.hdfs.impl",
                "policy.fs.fs.file.impl",
            ],
            "the clients are built in",
        )
        .without_effect(
            [
                "poll.interval.ms",
                "policy.batch_size",
                "policy.sleepy.fraction",
                "policy.hdfs_file_watcher.retry",
            ],
            "records are read as Kafka takes them, and the worker retries",
        )
        .without_effect(
            ["max_columns", "max_chars_per_column"].map(delimited),
            "a row may have 16 MiB",
        )
        .without_effect(
            [delimited("line_separator_detection")],
            "LF, CRLF and CR all end a line",
        )
        .refuse_unless(
            delimited("format.line_separator"),
            &["", "\\n", "\\r\\n", "\\r"],
            "only LF, CRLF and CR end a line",
        )
        .refuse_unless(
            delimited("escape_unquoted"),
            &["false"],
            "put such values into quotes",
        )
        .refuse_unless(
            delimited("line_joining"),
            &["false"],
            "write line breaks within a value as \\n",
        )
        .without_effect(
            ["file_reader.json.record_per_line"],
            "the form of a JSON file is detected",
        )
        .without_effect(
            ["file_reader.orc.use_zerocopy"],
            "it belongs to the Java connector's own machinery",
        )
        .refuse_unless(
            "file_reader.orc.skip_corrupt_records",
            &["false"],
            "a damaged file is named in the status; see errors.tolerance",
        )
        .refuse_unless(
            "file_reader.text.record_per_line",
            &["true"],
            "each line is a record",
        )
        .refuse(
            ["file_reader.json.deserialization.*"],
            "Jackson's features are not supported; convert fields with Cast",
        )
        .refuse(
            [
                "file_reader.avro.schema",
                "file_reader.parquet.schema",
                "file_reader.parquet.projection",
            ],
            "a file is read with its own schema; choose fields with ReplaceField",
        );

    for reader in ["delimited", "json", "text"] {
        policy = policy
            .refuse_unless(
                format!("file_reader.{reader}.compression.type"),
                &["none", "gzip", "bzip2"],
                "the codec is detected; remove it",
            )
            .refuse_unless(
                format!("file_reader.{reader}.compression.concatenated"),
                &["true"],
                "all of a file is read",
            );
    }
    policy
}

fn plan(config: &Config) -> Result<Plan> {
    let pattern = Pattern::new(config.string("policy.regexp")).map_err(|error| {
        refusal(
            "policy.regexp",
            format!("is no regular expression: {error}"),
        )
    })?;
    let selection = Selection::Containing(pattern, config.string("topic").into());
    let reader = simple_name(config.string("file_reader.class"));
    let is_agnostic = reader == "AgnosticFileReader";
    let mut plan = Plan::new(
        config,
        "fs.uris",
        selection,
        format(
            config,
            if is_agnostic {
                "TextFileReader"
            } else {
                reader
            },
        )?,
    );

    for (extension, reader) in EXTENSIONS.into_iter().filter(|_| is_agnostic) {
        for extension in config.list(&format!("file_reader.agnostic.extensions.{extension}")) {
            plan.formats
                .push((extension.to_ascii_lowercase(), format(config, reader)?));
        }
    }

    if is_agnostic {
        let precision = Precision::new(config);
        plan.containers = vec![
            (Container::Avro, ReadFormat::Avro),
            (Container::Orc, ReadFormat::Orc(precision)),
            (Container::Parquet, ReadFormat::Parquet(precision)),
        ];
    }

    for uri in config.list("fs.uris").iter().filter(|uri| !uri.is_empty()) {
        plan.roots
            .push(Location::parse(uri).map_err(|reason| refusal("fs.uris", reason))?);
        expand(&plan.roots[plan.roots.len() - 1], 0)?;
    }

    let (interval, max_scans) = match simple_name(config.string("policy.class")) {
        "SleepyPolicy" => (
            "policy.sleepy.sleep",
            config.int("policy.sleepy.max_execs").try_into().ok(),
        ),
        "SimplePolicy" => ("policy.sleepy.sleep", Some(1)),
        "HdfsFileWatcherPolicy" => ("policy.hdfs_file_watcher.poll", None),
        other => {
            return Err(refusal(
                "policy.class",
                format!("is {other}; use SleepyPolicy, SimplePolicy or HdfsFileWatcherPolicy"),
            ));
        }
    };
    (plan.scan_interval, plan.max_scans) = (config.millis(interval).unwrap_or_default(), max_scans);
    plan.is_recursive = config.boolean("policy.recursive");
    if let size @ 1.. = config.count("file_reader.batch_size") {
        plan.batch_size = size;
    }

    plan.cleanup = cleanup(config, &plan.roots)?;
    // A source that cleans up keeps no offsets that could show what it has sent.
    if plan.cleanup != Cleanup::Keep {
        plan.path_columns.withhold();
    }

    plan.access = Access {
        hdfs: hdfs::Settings::new(config)?,
        s3: s3::Settings::new(config, &S3)?,
        gcs: gcs::Settings::new(config)?,
        azure: azure::Settings::new(config)?,
    };
    plan.access
        .hdfs
        .properties
        .extend(config.with_prefix("policy.fs."));

    if !config.boolean("policy.fs.fs.s3a.connection.ssl.enabled")
        && config
            .non_empty_string(S3.endpoint)
            .is_some_and(|it| !it.contains("://"))
    {
        plan.access.s3.endpoint = Some(format!("http://{}", config.string(S3.endpoint)));
    }
    Ok(plan)
}

fn cleanup(config: &Config, roots: &[Location]) -> Result<Cleanup> {
    const KEY: &str = "policy.cleanup.move";
    Ok(match config.lowercase("policy.cleanup").as_str() {
        "delete" => Cleanup::Delete,
        "move" => {
            let folder = config
                .non_empty_string(KEY)
                .ok_or_else(|| refusal(KEY, "is needed for policy.cleanup=move"))?;
            let folder = match roots.first() {
                Some(root) if folder.starts_with('/') => Location {
                    store: root.store.clone(),
                    path: String::new(),
                }
                .join(folder),
                _ => Location::parse(folder).map_err(|reason| refusal(KEY, reason))?,
            };

            if roots
                .iter()
                .any(|root| root.store != folder.store || *root == folder)
            {
                return Err(refusal(
                    KEY,
                    format!(
                        "is {folder}, but must be another folder in the file system of fs.uris"
                    ),
                ));
            }

            Cleanup::Move(Destination {
                prefix: config.string("policy.cleanup.move.prefix").to_owned(),
                ..Destination::new(folder)
            })
        }
        _ => Cleanup::Keep,
    })
}

fn format(config: &Config, reader: &str) -> Result<ReadFormat> {
    Ok(match reader {
        "CsvFileReader" | "TsvFileReader" => {
            ReadFormat::Csv(csv_options(config, reader == "TsvFileReader")?.into())
        }
        "JsonFileReader" => {
            let charset = charset::from_setting(config, "file_reader.json.encoding")?;
            let declared = spooldir_schema::from_setting(config, "file_reader.json.schema")?;
            let history =
                json::TypeHistory::new(config.boolean("file_reader.json.schema.evolution"));
            let typing = declared.map_or(json::Typing::Inferred(history.into()), |it| {
                json::Typing::Declared(it, Arc::default())
            });
            ReadFormat::Json(json::Options::new(config, charset, typing))
        }
        "TextFileReader" => {
            let schema = Schema::structure()
                .field(
                    config.string("file_reader.text.field_name.value"),
                    Schema::string(),
                )
                .build()?;
            ReadFormat::Lines(lines::Options {
                charset: charset::from_setting(config, "file_reader.text.encoding")?,
                schema: schema.into(),
            })
        }
        "AvroFileReader" => ReadFormat::Avro,
        "OrcFileReader" => ReadFormat::Orc(Precision::new(config)),
        "ParquetFileReader" => ReadFormat::Parquet(Precision::new(config)),
        other => {
            let known = "Csv, Tsv, Json, Text, Avro, Orc, Parquet or Agnostic before FileReader";
            return Err(refusal(
                "file_reader.class",
                format!("is {other}, which is not available; use {known}"),
            ));
        }
    })
}

fn csv_options(config: &Config, is_tsv: bool) -> Result<csv::Options> {
    let is_set = |name: &str| config.boolean(&delimited(name));
    let is_given = |name: &str| config.settings().contains_key(&delimited(name));
    let character = |name: &str| match config.non_empty_string(&delimited(name)).map(str::as_bytes)
    {
        None => Ok(None),
        Some([byte]) => Ok(Some(*byte)),
        Some(_) => Err(refusal(&delimited(name), "must be one character of ASCII")),
    };
    let is_optional = is_set("allow_nulls") || !is_set("data_type_mapping_error");
    let empty = |name: &str| match config.non_empty_string(&delimited(name)) {
        None if is_optional => Empty::Null,
        text => Empty::Text(text.unwrap_or_default().to_owned()),
    };
    let types = config
        .list(&delimited("schema"))
        .iter()
        .map(|name| column_type(name))
        .collect::<Result<_>>()?;
    let names = config.list(&delimited("header_names")).to_vec();
    let numbered = |number| format!("column_{number}");

    // A parsed value has lost its white space, and so a tab.
    let separator = config
        .settings()
        .get(&delimited("format.delimiter"))
        .filter(|text| !text.is_empty());
    let separator = separator
        .map(|text| {
            text.replace("\\t", "\t")
                .replace("\\u0001", "\x01")
                .replace("\\001", "\x01")
        })
        .or(is_tsv.then(|| "\t".to_owned()));

    if separator
        .as_ref()
        .is_some_and(|text| text.contains(['\n', '\r', '"']))
    {
        return Err(refusal(
            &delimited("format.delimiter"),
            "must have no line break and no quote",
        ));
    }

    let comment = character("format.comment")?;
    let escape = character("format.escape")?.filter(|_| is_tsv);
    let common = csv::Options::new(config);
    let quote = character("format.quote")?.filter(|_| escape.is_none());
    let is_optional = is_optional || common.null_text.is_some();
    Ok(csv::Options {
        names: &csv::SettingNames {
            separator: "format.delimiter",
            skipped_lines: "rows_to_skip",
            quote: "format.quote",
            escape: "format.quote_escape",
        },
        notes_escapes: is_tsv && !is_given("format.escape") && !is_given("format.quote_escape"),
        detects_quoting: !is_given("format.quote") && !is_given("format.quote_escape"),
        charset: charset::from_setting(config, "file_reader.delimited.encoding")?,
        detects_separator: separator.is_none() || is_set("delimiter_detection"),
        dialect: csv::Dialect {
            separator: separator.as_deref().unwrap_or(",").into(),
            quote,
            escape: if quote.is_some() {
                character("format.quote_escape")?
            } else {
                escape
            },
            trims_start: is_set("ignore_leading_whitespaces"),
            trims_end: is_set("ignore_trailing_whitespaces"),
            keeps_carriage_returns: false,
        },
        skipped_lines: is_given("rows_to_skip").then(|| config.count(&delimited("rows_to_skip"))),
        has_header: is_set("header"),
        comment,
        tolerates_comments: !is_given("format.comment"),
        columns: Columns::Found {
            names,
            types,
            schema_name: None,
            numbered,
            is_optional,
        },
        empty: [empty("null_value"), empty("empty_value")],
        nulls_wrong_types: !is_set("data_type_mapping_error"),
        ..common
    })
}

fn column_type(name: &str) -> Result<Schema> {
    Ok(match name.to_ascii_lowercase().as_str() {
        "byte" => Schema::int8(),
        "short" => Schema::int16(),
        "int" => Schema::int32(),
        "long" => Schema::int64(),
        "float" => Schema::float32(),
        "double" => Schema::float64(),
        "boolean" => Schema::boolean(),
        "bytes" => Schema::bytes(),
        "string" => Schema::string(),
        _ => {
            let known = "byte, short, int, long, float, double, boolean, bytes or string";
            return Err(refusal(
                &delimited("schema"),
                format!("has the type {name}; use {known}"),
            ));
        }
    })
}
