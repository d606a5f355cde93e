//! The settings of Confluent's sinks for object stores and HDFS, and what follows from them.

use super::{
    Target,
    partitioner::{Partitioner, escape},
    projection::Compatibility,
};
use client::TopicPartition;
use connect_api::{
    Error, Result,
    config_def::{
        Config, ConfigDef, Importance, Key, Type,
        keys::{choice, optional, required, text},
        tolerates_errors,
    },
    resources::FileCheck,
};
use file_io::{
    format::{WriteFormat, avro, parquet::Encoding},
    settings::{Condition, flag, number, refusal, simple_name, with_conditions},
    store::{Access, Location},
};
use parquet::basic::Compression;
use schema::avro::Style;

const DAY_MS: i64 = 86_400_000;
const MAX_OPEN_FILES: usize = 2000;
const FORMATS: &str = "`JsonFormat`, `AvroFormat`, `ParquetFormat`, `ByteArrayFormat`, `StringFormat` or \
     `CsvFormat`, with or without a package.";

const CONDITIONS: &[Condition] = &[
    (
        &["partition.field.name"],
        "partitioner.class",
        &["FieldPartitioner"],
    ),
    (
        &["partition.duration.ms", "path.format"],
        "partitioner.class",
        &["TimeBasedPartitioner"],
    ),
    (
        &["timestamp.field"],
        "timestamp.extractor",
        &["RecordField"],
    ),
    (
        &[
            "avro.codec",
            "enhanced.avro.",
            "connect.meta.data",
            "allow.optional.map.keys",
        ],
        "format.class",
        &["AvroFormat"],
    ),
    (&["parquet.codec"], "format.class", &["ParquetFormat"]),
    (&["json.decimal.format"], "format.class", &["JsonFormat"]),
    (&["format.bytearray."], "format.class", &["ByteArrayFormat"]),
    (&["s3.compression.level"], "s3.compression.type", &["gzip"]),
    (
        &["logs.dir", "enable.conditional.writes"],
        "commit.log.enabled",
        &["true"],
    ),
];

pub(super) struct Plan {
    pub(super) target: Target,
    pub(super) root: Location,
    pub(super) access: Access,
    pub(super) file_check: FileCheck,
    pub(super) topics: Location,
    /// The folder with this connector's commit logs.
    pub(super) logs: Location,
    pub(super) has_commit_log: bool,
    pub(super) format: WriteFormat,
    pub(super) gzip: Option<flate2::Compression>,
    extension: String,
    pub(super) file_delimiter: String,
    offset_width: usize,
    pub(super) partitioner: Partitioner,
    pub(super) flush_size: u64,
    pub(super) rotate_interval_ms: Option<i64>,
    schedule_ms: Option<i64>,
    pub(super) max_open_files: usize,
    pub(super) compatibility: Compatibility,
    pub(super) ignores_tombstones: bool,
    pub(super) tolerates_errors: bool,
}

fn compression_key(target: Target) -> &'static str {
    match target {
        Target::S3 => "s3.compression.type",
        Target::Gcs => "gcs.compression.type",
        Target::Azure => "az.compression.type",
        Target::Hdfs => "compression.type",
    }
}

fn part_size_key(target: Target) -> Option<&'static str> {
    match target {
        Target::S3 => Some("s3.part.size"),
        Target::Gcs => Some("gcs.part.size"),
        Target::Azure => Some("azblob.block.size"),
        Target::Hdfs => None,
    }
}

pub(super) fn definition(target: Target) -> ConfigDef {
    let mut keys = target.keys();
    keys.extend([
        if target != Target::Hdfs { required("format.class", FORMATS) } else { text("format.class", "AvroFormat", FORMATS) },
        Key::new("flush.size", Type::Int).at_least(1).importance(Importance::High).doc("The number of records after which the files of a topic partition are closed."),
        number("rotate.interval.ms", -1, -1, "They are also closed by a record that is this much later than their first one. With \
             `Wallclock`, no record is needed."),
        number("rotate.schedule.interval.ms", -1, -1, "They are also closed at each multiple of this time after midnight."),
        flag("rotate.file.on.partition.change", true, "Whether, with `rotate.interval.ms` and a partitioner by time, a record for another \
             folder closes them too."),
        number("partitioner.max.open.files", -1, -1, "They are also closed when a topic partition would need more files than this. At \
             most, and by default, 2000."),
        text("topics.dir", "topics", "The folder that has a folder for each topic."),
        text("logs.dir", "logs", "The folder for the commit logs. It must not be the same.").non_empty(),
        text("file.delim", "+", "The text between topic, partition and offset in a name.").non_empty(),
        number("filename.offset.zero.pad.width", 10, 0, "Minimum number of digits of an offset in a name.").at_most(30),
        choice("behavior.on.null.values", &["fail", "ignore"], "`fail` makes a tombstone a bad record, and `ignore` skips it."),
        choice(
            "schema.compatibility",
            &["NONE", "BACKWARD", "FORWARD", "FULL"],
            "With `NONE`, each change of the schema closes the files. `BACKWARD` and `FULL` give \
             records of earlier versions the latest schema, and `FORWARD` the reverse.",
        ),
        choice(compression_key(target), &["none", "gzip"], "`none` or `gzip`, for all formats but Avro and Parquet."),
        choice("avro.codec", avro::Codec::NAMES, "`null`, `deflate`, `snappy` or `zstandard`."),
        choice("parquet.codec", &["snappy", "none", "uncompressed", "gzip", "zstd", "lz4"], "`snappy`, `none`, `gzip`, `zstd` or `lz4`."),
        choice("json.decimal.format", &["BASE64", "NUMERIC"], "How JSON has decimals with a schema: `BASE64` or `NUMERIC`."),
        text("format.bytearray.extension", ".bin", "The ending of the files of `ByteArrayFormat`."),
        optional("format.bytearray.separator", "What follows each of its records; `\\n`, `\\r` and `\\t` can be written so. Default: a line break."),
        flag("enhanced.avro.schema.support", true, "Whether enums and the names in unions are kept in Avro."),
        flag("connect.meta.data", true, "Whether Avro schemas have Connect's names and versions."),
        flag("allow.optional.map.keys", false, "Whether a map with optional strings as keys is a map of Avro."),
    ]);
    keys.extend(Partitioner::keys());

    if let Some(key) = part_size_key(target) {
        let min_size = if target == Target::Azure { 1 } else { 5 << 20 };
        keys.extend([
            number(
                key,
                25 << 20,
                min_size,
                "Larger files are uploaded in parts of this size.",
            )
            .at_most(i32::MAX.into()),
            flag(
                "commit.log.enabled",
                true,
                "Whether files go through a commit log. Otherwise they are written in place, \
                 which needs no right to list, read or delete. Files that the clock cuts can then \
                 repeat records after a crash.",
            ),
        ]);
    }

    if target == Target::S3 {
        keys.extend([
            number(
                "s3.compression.level",
                -1,
                -1,
                "The level of gzip, up to 9. -1 is gzip's default.",
            )
            .at_most(9),
            optional(
                "s3.ssea.name",
                "Encryption on the server: `AES256` or `aws:kms`.",
            ),
            optional("s3.sse.kms.key.id", "The key for `aws:kms`."),
            flag(
                "enable.conditional.writes",
                true,
                "Whether commits use `If-None-Match`. Without it, a replaced task can repeat \
                 records.",
            ),
        ]);
    }

    let policy = Target::policy()
        .without_effect(
            ["s3.send.digest"],
            "checksums are sent as soon as the bucket demands them, as it does with Object Lock",
        )
        .without_effect(
            ["max.files.scan.limit", "max.write.duration.ms"],
            "the commit log says where to go on",
        )
        .without_effect(
            [
                "keys.format.class",
                "headers.format.class",
                "tombstone.encoded.partition",
            ],
            "only values are written",
        )
        .without_effect(["hive.*"], "no tables are created in Hive")
        .refuse_unless(
            "hive.integration",
            &["false"],
            "create an external table over the folder of the topic",
        )
        .refuse_unless(
            "store.kafka.keys",
            &["false"],
            "only values are written; copy the key into the value beforehand",
        )
        .refuse_unless("store.kafka.headers", &["false"], "only values are written")
        .refuse_unless("s3.object.tagging", &["false"], "objects get no tags")
        .refuse_unless(
            "s3.acl.canned",
            &["", "private"],
            "grant access with a policy of the bucket",
        )
        .refuse_unless(
            "s3.schema.partition.affix.type",
            &["NONE"],
            "choose the folder by the topic, with a transformation",
        )
        .refuse_unless(
            "report.null.values.to.dlq",
            &["false"],
            "use behavior.on.null.values=fail with errors.tolerance=all",
        )
        .refuse(
            ["topic.capture.groups.regex"],
            "rename topics with RegexRouter",
        );
    with_conditions(ConfigDef::of(keys).with_policy(policy), CONDITIONS)
}

pub(crate) fn unknown_format(name: &str) -> Error {
    refusal(
        "format.class",
        format!(
            "is {name}, which is not available; use {}",
            FORMATS.trim_end_matches('.').replace('`', "")
        ),
    )
}

impl Plan {
    pub(super) fn new(config: &Config, target: Target) -> Result<Self> {
        let (root, mut access) = target.locate(config)?;
        access.require(&root)?;
        let (format, mut extension) = format(config, target)?;
        let mut gzip = (config.lowercase(compression_key(target)) == "gzip")
            .then(flate2::Compression::default);
        if gzip.is_some() && matches!(format, WriteFormat::Avro(_) | WriteFormat::Parquet(_)) {
            return Err(refusal(
                compression_key(target),
                "does not apply to Avro and Parquet; use avro.codec or parquet.codec",
            ));
        }

        extension += gzip.map_or("", |_| ".gz");
        if target == Target::S3 {
            gzip = gzip.map(|default| {
                config
                    .int("s3.compression.level")
                    .try_into()
                    .map_or(default, flate2::Compression::new)
            });
            access.s3.has_conditional_writes = config.boolean("enable.conditional.writes");
            access.s3.encryption = encryption(config)?;
        }

        if let Some(size) = part_size_key(target).map(|key| config.count(key)) {
            (
                access.s3.part_size,
                access.gcs.part_size,
                access.azure.part_size,
            ) = (size, size, size);
        }

        for key in ["topics.dir", "logs.dir"] {
            if config.string(key).contains("${")
                || config.string(key).split('/').any(|part| part == "..")
            {
                return Err(refusal(
                    key,
                    "must be a plain path, without `..` or variables",
                ));
            }
        }

        if let Some(key) = ["file.delim", "format.bytearray.extension"]
            .into_iter()
            .find(|key| config.string(key).contains('/'))
        {
            return Err(refusal(key, "must have no slash"));
        }

        let topics = root.join(config.string("topics.dir"));
        let logs = root.join(config.string("logs.dir"));
        if topics == logs {
            return Err(refusal("logs.dir", "must not be topics.dir"));
        }

        let name = config
            .settings()
            .get("name")
            .map_or("connector", String::as_str);
        let partitioner = Partitioner::new(config, target == Target::Hdfs)?;
        let positive = |key| Some(config.int(key)).filter(|number| *number > 0);
        let rotate_interval_ms = positive("rotate.interval.ms");
        let has_one_folder = rotate_interval_ms.is_some()
            && partitioner.is_by_time()
            && config.boolean("rotate.file.on.partition.change");
        let max_open_files = positive("partitioner.max.open.files")
            .map_or(MAX_OPEN_FILES, |max| MAX_OPEN_FILES.min(max as usize));
        Ok(Self {
            target,
            logs: logs.join(&escape(name, true).replace("..", "%2E%2E")),
            has_commit_log: target == Target::Hdfs || config.boolean("commit.log.enabled"),
            topics,
            root,
            access,
            file_check: FileCheck::current(),
            format,
            gzip,
            extension,
            file_delimiter: config.string("file.delim").to_owned(),
            offset_width: config.count("filename.offset.zero.pad.width"),
            partitioner,
            flush_size: config.int("flush.size").unsigned_abs(),
            rotate_interval_ms,
            schedule_ms: positive("rotate.schedule.interval.ms"),
            max_open_files: if has_one_folder { 1 } else { max_open_files },
            compatibility: match config.lowercase("schema.compatibility").as_str() {
                "none" => Compatibility::None,
                "forward" => Compatibility::Forward,
                _ => Compatibility::Backward,
            },
            ignores_tombstones: config.lowercase("behavior.on.null.values") == "ignore",
            tolerates_errors: tolerates_errors(config.settings()),
        })
    }

    /// Returns `topics.dir` without needless slashes.
    pub(super) fn topics_dir(&self) -> &str {
        self.root.relative(&self.topics.path).unwrap_or_default()
    }

    /// Names a file by the topic that was read, since only that makes it unique.
    pub(super) fn file_name(
        &self,
        at: &TopicPartition,
        first_offset: i64,
        last_offset: i64,
    ) -> String {
        let Self {
            file_delimiter: delimiter,
            offset_width: width,
            extension,
            ..
        } = self;
        let last = if self.target == Target::Hdfs {
            format!("{delimiter}{last_offset:0width$}")
        } else {
            String::new()
        };
        format!(
            "{}{delimiter}{}{delimiter}{first_offset:0width$}{last}{extension}",
            at.topic, at.partition
        )
    }

    /// Returns when the clock closes files that are opened now.
    pub(super) fn due_ms(&self, now_ms: i64) -> Option<i64> {
        let since_midnight = self.partitioner.local_ms(now_ms)?.rem_euclid(DAY_MS);
        let scheduled = self
            .schedule_ms
            .map(|interval| interval - since_midnight % interval);
        let rotated = self
            .rotate_interval_ms
            .filter(|_| self.partitioner.uses_wall_clock());
        Some(now_ms.saturating_add(scheduled.into_iter().chain(rotated).min()?))
    }
}

/// Returns the format, and the ending of its files.
fn format(config: &Config, target: Target) -> Result<(WriteFormat, String)> {
    let (format, extension) = match simple_name(config.string("format.class")) {
        "JsonFormat" => (
            WriteFormat::Json {
                has_numeric_decimals: config.lowercase("json.decimal.format") == "numeric",
            },
            ".json",
        ),
        "CsvFormat" => (WriteFormat::Csv, ".csv"),
        "StringFormat" => (WriteFormat::Text, ".txt"),
        "ByteArrayFormat" => {
            // A parsed value has lost its white space.
            let separator = config
                .settings()
                .get("format.bytearray.separator")
                .map_or("\n", String::as_str);
            let separator = separator
                .replace("\\n", "\n")
                .replace("\\r", "\r")
                .replace("\\t", "\t");
            (
                WriteFormat::Bytes(separator.into()),
                config.string("format.bytearray.extension"),
            )
        }
        "AvroFormat" => {
            let style = Style {
                connect_meta_data: config.boolean("connect.meta.data"),
                enhanced: config.boolean("enhanced.avro.schema.support"),
                optional_map_keys: config.boolean("allow.optional.map.keys"),
            };
            let codec = avro::Codec::parse(&config.lowercase("avro.codec"))
                .expect("the setting has one of the names");
            (
                WriteFormat::Avro(avro::Encoding::new(codec, style)),
                ".avro",
            )
        }
        "ParquetFormat" => {
            let (codec, extension) = match config.lowercase("parquet.codec").as_str() {
                "snappy" => (Compression::SNAPPY, ".snappy.parquet"),
                "gzip" => (Compression::GZIP(Default::default()), ".gz.parquet"),
                "zstd" => (Compression::ZSTD(Default::default()), ".zstd.parquet"),
                "lz4" => (Compression::LZ4_RAW, ".lz4.parquet"),
                _ => (Compression::UNCOMPRESSED, ".parquet"),
            };
            (
                WriteFormat::Parquet(Encoding::new(codec)),
                if target == Target::Hdfs {
                    ".parquet"
                } else {
                    extension
                },
            )
        }
        other => return Err(unknown_format(other)),
    };
    Ok((format, extension.to_owned()))
}

fn encryption(config: &Config) -> Result<Vec<(&'static str, String)>> {
    match (
        config.non_empty_string("s3.ssea.name"),
        config.non_empty_string("s3.sse.kms.key.id"),
    ) {
        (None, None) => Ok(Vec::new()),
        (Some(name @ ("AES256" | "aws:kms")), None) => {
            Ok(vec![("aws_server_side_encryption", name.to_owned())])
        }
        (Some("aws:kms"), Some(key)) => Ok(vec![
            ("aws_server_side_encryption", "aws:kms".to_owned()),
            ("aws_sse_kms_key_id", key.to_owned()),
        ]),
        _ => Err(refusal(
            "s3.ssea.name",
            "must be AES256 or aws:kms, and aws:kms beside s3.sse.kms.key.id",
        )),
    }
}
