//! The SpoolDir sources: files are dropped into a folder, read, and moved away.

use super::{
    envelope::Envelope,
    path_columns::Scope,
    plan::{Cleanup, Destination, Plan, Selection},
    spooldir_schema,
};
use connect_api::{
    Result,
    config_def::{
        Config, ConfigDef, Key, Policy,
        keys::{choice, list, optional, required, text},
    },
    plugin::ConnectorPlugin,
};
use file_io::{
    format::{
        ReadFormat,
        charset::{self, Charset},
        csv::{self, Columns, Empty},
        json::{self, Typing},
        lines,
        typed::Dates,
    },
    settings::{Condition, flag, number, refusal, with_conditions, zone},
    store::{Entry, Location},
};
use java::{regex::AnchoredPattern, time::DateTimeFormatter};
use schema::data::Schema;
use std::{cmp::Ordering, sync::Arc};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    Csv,
    Json,
    SchemaLessJson,
    LineDelimited,
    Avro,
}

const CONDITIONS: &[Condition] = &[
    (
        &["finished.path"],
        "cleanup.policy",
        &["MOVE", "MOVEBYDATE"],
    ),
    (&["timestamp.field"], "timestamp.mode", &["FIELD"]),
    (
        &["csv.escape.char"],
        "csv.rfc.4180.parser.enabled",
        &["false"],
    ),
];

pub(super) fn plugins() -> Vec<ConnectorPlugin> {
    let plugin = |class: Class| {
        let name = format!(
            "com.github.jcustenborder.kafka.connect.spooldir.SpoolDir{class:?}SourceConnector"
        );
        super::plugin(
            &name,
            with_conditions(ConfigDef::of(keys(class)).with_policy(policy()), CONDITIONS),
            Arc::new(move |config| plan(config, class)),
        )
    };
    [
        Class::Csv,
        Class::Json,
        Class::SchemaLessJson,
        Class::LineDelimited,
        Class::Avro,
    ]
    .map(plugin)
    .into()
}

fn keys(class: Class) -> Vec<Key> {
    let mut keys = vec![
        required("topic", "The topic for the records."),
        required("input.path", "The folder into which files are dropped."),
        required(
            "input.file.pattern",
            "A regular expression for the whole name of a file.",
        ),
        required(
            "error.path",
            "The folder to which files are moved that cannot be read.",
        ),
        optional(
            "finished.path",
            "The folder to which files are moved whose records are all in Kafka.",
        ),
        choice(
            "cleanup.policy",
            &["MOVE", "MOVEBYDATE", "DELETE", "NONE"],
            "What happens to those files: `MOVE`, `MOVEBYDATE`, `DELETE` or `NONE`.",
        ),
        flag(
            "cleanup.policy.maintain.relative.path",
            false,
            "Whether a moved file keeps its path below `input.path`.",
        ),
        flag(
            "input.path.walk.recursively",
            false,
            "Whether the folders below are read too.",
        ),
        flag(
            "halt.on.error",
            false,
            "Whether the task fails after a bad file. Java's default is `true`.",
        ),
        number(
            "file.minimum.age.ms",
            0,
            0,
            "How long after its last change a file is read at the earliest.",
        ),
        list(
            "files.sort.attributes",
            "NameAsc",
            "The order of files: `Name`, `Length` or `LastModified`, each with `Asc` or `Desc`.",
        ),
        text(
            "processing.file.extension",
            ".PROCESSING",
            "Files with this ending are not read. No such markers are written.",
        ),
        number(
            "batch.size",
            1000,
            1,
            "Maximum number of records in one poll.",
        ),
        number(
            "empty.poll.wait.ms",
            500,
            1,
            "Milliseconds between two listings.",
        ),
        choice(
            "timestamp.mode",
            &["PROCESS_TIME", "FILE_TIME", "FIELD"],
            "The timestamp of a record: `PROCESS_TIME`, `FILE_TIME` or `FIELD`.",
        ),
        optional(
            "timestamp.field",
            "For `FIELD`, a field of the type Timestamp.",
        ),
    ];
    keys.extend(Plan::keys());
    keys.push(Scope::key(false));
    keys.extend(matches!(class, Class::Json | Class::SchemaLessJson).then(json::Options::key));
    if class != Class::Avro {
        keys.push(text(charset_key(class), "UTF-8", Charset::DOC));
    }

    if matches!(class, Class::Csv | Class::Json) {
        keys.extend([
            optional(
                "value.schema",
                "The schema of the values, as JSON with `type`, `isOptional` and `fieldSchemas`.",
            ),
            optional(
                "key.schema",
                "The schema of the keys. Its fields are taken from the value. Without fields, \
                 the key is null.",
            ),
            flag(
                "schema.generation.enabled",
                false,
                "Whether a file without `value.schema` has an optional string for each column or \
                 member.",
            ),
            list(
                "schema.generation.key.fields",
                "",
                "Without `key.schema`, the fields of the key.",
            ),
            text(
                "schema.generation.key.name",
                "com.github.jcustenborder.kafka.connect.model.Key",
                "The name of that key's schema.",
            ),
            text(
                "schema.generation.value.name",
                "com.github.jcustenborder.kafka.connect.model.Value",
                "The name of a generated schema.",
            ),
            list(
                "parser.timestamp.date.formats",
                "yyyy-MM-dd'T'HH:mm:ss,yyyy-MM-dd' 'HH:mm:ss",
                "Java's patterns for dates and times. ISO 8601 is read too.",
            ),
            text(
                "parser.timestamp.timezone",
                "UTC",
                "The zone of timestamps that have none.",
            ),
        ]);
    }

    if class == Class::Csv {
        let code = |name: &str, default, doc: &str| number(name, default, 0, doc).at_most(127);
        keys.extend(csv::Options::keys());
        keys.extend([
            flag(
                "csv.first.row.as.header",
                false,
                "Whether the first row has the names of the columns.",
            ),
            number(
                "csv.skip.lines",
                0,
                0,
                "Lines before the header. If it is not given, a title above the header is \
                 detected.",
            ),
            code(
                "csv.separator.char",
                44,
                "The code of the separator, such as 9 for a tab. If it is not given, a comma, \
                 semicolon, tab or bar is detected.",
            ),
            code("csv.quote.char", 34, "The code of the quote; 0 for none."),
            code(
                "csv.escape.char",
                92,
                "The code of the character before a quote within quotes; 0 for none. If it is \
                 not given, it counts only in rows that are malformed otherwise.",
            ),
            flag(
                "csv.rfc.4180.parser.enabled",
                false,
                "Whether there is no such character.",
            ),
            choice(
                "csv.null.field.indicator",
                &["NEITHER", "EMPTY_SEPARATORS", "EMPTY_QUOTES", "BOTH"],
                "Which empty strings are null: `NEITHER`, `EMPTY_SEPARATORS`, `EMPTY_QUOTES` or \
                 `BOTH`.",
            ),
            flag(
                "csv.keep.carriage.return",
                false,
                "Whether CRLF within quotes stays. Otherwise it becomes LF.",
            ),
            flag(
                "csv.case.sensitive.field.names",
                false,
                "Whether the header must have the case of the schema's names.",
            ),
        ]);
    }
    keys
}

fn charset_key(class: Class) -> &'static str {
    if class == Class::Csv {
        "csv.file.charset"
    } else {
        "file.charset"
    }
}

fn policy() -> Policy {
    Policy::new()
        .without_effect(
            ["file.buffer.size.bytes", "csv.verify.reader"],
            "it belongs to the Java connector's own machinery",
        )
        .without_effect(
            ["task.partitioner", "task.index", "task.count"],
            "tasks share the files by their names",
        )
        .refuse_unless(
            "csv.strict.quotes",
            &["false"],
            "it would drop the text outside of quotes; remove it",
        )
        .refuse_unless("csv.ignore.quotations", &["false"], "set csv.quote.char=0")
        .refuse_unless(
            "csv.ignore.leading.whitespace",
            &["true"],
            "blanks before a quote are always ignored",
        )
}

fn plan(config: &Config, class: Class) -> Result<Plan> {
    let pattern = AnchoredPattern::new(config.string("input.file.pattern")).map_err(|error| {
        refusal(
            "input.file.pattern",
            format!("is no regular expression: {error}"),
        )
    })?;
    let selection = Selection::Matching(
        pattern,
        config.string("processing.file.extension").to_owned(),
        config.string("topic").into(),
    );
    let folder = |key: &str| {
        let text = config
            .non_empty_string(key)
            .ok_or_else(|| refusal(key, "is needed, unless cleanup.policy is DELETE or NONE"))?;
        let location = Location::parse(text).map_err(|reason| refusal(key, reason))?;
        file_io::store::Access::default().require(&location)?;
        if location.store != "file:" {
            return Err(refusal(
                key,
                "must be a folder of the worker; read HDFS and S3 with FsSourceConnector",
            ));
        }
        Ok(location)
    };

    let input = folder("input.path")?;
    if !host::fs::from_uri_path(&input.path).is_dir() {
        return Err(refusal(
            "input.path",
            format!("is {}, which is no folder on this worker", input.path),
        ));
    }

    let moved = |key: &str, has_date_folders| match folder(key)? {
        folder if folder == input => Err(refusal(key, "must not be input.path")),
        folder => {
            let keeps_relative_path = config.boolean("cleanup.policy.maintain.relative.path");
            Ok(Cleanup::Move(Destination {
                has_date_folders,
                keeps_relative_path,
                ..Destination::new(folder)
            }))
        }
    };

    let mut plan = Plan::new(config, "input.path", selection, format(config, class)?);
    plan.cleanup = match config.lowercase("cleanup.policy").as_str() {
        "none" => Cleanup::Keep,
        "delete" => Cleanup::Delete,
        policy => moved("finished.path", policy == "movebydate")?,
    };
    plan.error_cleanup = moved("error.path", false)?;
    plan.roots = vec![input];
    plan.is_recursive = config.boolean("input.path.walk.recursively");
    plan.halts_on_error = config.boolean("halt.on.error");
    plan.min_age = config.millis("file.minimum.age.ms").unwrap_or_default();
    plan.scan_interval = config.millis("empty.poll.wait.ms").unwrap_or_default();
    plan.batch_size = config.count("batch.size");
    plan.order = config
        .list("files.sort.attributes")
        .iter()
        .map(|name| order(name))
        .collect::<Result<_>>()?;
    plan.envelope = Some(Envelope::new(
        config,
        matches!(class, Class::Csv | Class::Json),
    )?);
    Ok(plan)
}

fn order(attribute: &str) -> Result<fn(&Entry, &Entry) -> Ordering> {
    Ok(match attribute {
        "NameAsc" => |a, b| a.name().cmp(b.name()),
        "NameDesc" => |a, b| b.name().cmp(a.name()),
        "LengthAsc" => |a, b| a.size.cmp(&b.size),
        "LengthDesc" => |a, b| b.size.cmp(&a.size),
        "LastModifiedAsc" => |a, b| a.modified_ms.cmp(&b.modified_ms),
        "LastModifiedDesc" => |a, b| b.modified_ms.cmp(&a.modified_ms),
        _ => {
            return Err(refusal(
                "files.sort.attributes",
                format!("has {attribute}; use Name, Length or LastModified with Asc or Desc"),
            ));
        }
    })
}

fn format(config: &Config, class: Class) -> Result<ReadFormat> {
    if class == Class::Avro {
        return Ok(ReadFormat::Avro);
    }
    let charset = charset::from_setting(config, charset_key(class))?;
    let json = |typing| {
        Ok(ReadFormat::Json(json::Options::new(
            config, charset, typing,
        )))
    };

    match class {
        Class::LineDelimited => {
            return Ok(ReadFormat::Lines(lines::Options {
                charset,
                schema: Schema::string().into(),
            }));
        }
        Class::SchemaLessJson => return json(Typing::Text),
        _ => {}
    }

    let declared = spooldir_schema::from_setting(config, "value.schema")?;
    let name = config.string("schema.generation.value.name").to_owned();
    if declared.is_none() && !config.boolean("schema.generation.enabled") {
        return Err(refusal(
            "value.schema",
            "is needed, unless schema.generation.enabled is true",
        ));
    }

    let pattern = |text: &String| {
        DateTimeFormatter::new(text).map_err(|error| {
            refusal(
                "parser.timestamp.date.formats",
                format!("has {text}: {error}"),
            )
        })
    };

    let formats = config
        .list("parser.timestamp.date.formats")
        .iter()
        .map(pattern)
        .collect::<Result<_>>()?;
    let dates = Dates {
        formats,
        zone: zone(config, "parser.timestamp.timezone")?,
    };
    if class == Class::Json {
        return json(declared.map_or(Typing::Strings(name), |schema| {
            Typing::Declared(schema, dates.into())
        }));
    }

    let columns = match declared {
        Some(schema) => Columns::Declared {
            schema,
            ignores_case: !config.boolean("csv.case.sensitive.field.names"),
        },
        None => {
            let numbered = |number| format!("column{number:02}");
            Columns::Found {
                names: Vec::new(),
                types: Vec::new(),
                schema_name: Some(name),
                numbered,
                is_optional: true,
            }
        }
    };
    Ok(ReadFormat::Csv(
        csv::Options {
            charset,
            columns,
            dates,
            ..csv_options(config)
        }
        .into(),
    ))
}

fn csv_options(config: &Config) -> csv::Options {
    let character = |key| u8::try_from(config.int(key)).ok().filter(|code| *code != 0);
    let is_given = |key: &str| config.settings().contains_key(key);
    let nulls = config.lowercase("csv.null.field.indicator");
    let empty = |kind: &str| {
        if nulls == kind || nulls == "both" {
            Empty::Null
        } else {
            Empty::Text(String::new())
        }
    };

    let quote = character("csv.quote.char");
    let has_escape = quote.is_some() && !config.boolean("csv.rfc.4180.parser.enabled");
    csv::Options {
        dialect: csv::Dialect {
            separator: vec![character("csv.separator.char").unwrap_or(0)],
            quote,
            escape: character("csv.escape.char")
                .filter(|_| has_escape && is_given("csv.escape.char")),
            trims_start: false,
            trims_end: false,
            keeps_carriage_returns: config.boolean("csv.keep.carriage.return"),
        },
        detects_separator: !is_given("csv.separator.char"),
        tries_backslash: has_escape && !is_given("csv.escape.char"),
        skipped_lines: is_given("csv.skip.lines").then(|| config.count("csv.skip.lines")),
        has_header: config.boolean("csv.first.row.as.header"),
        empty: [empty("empty_separators"), empty("empty_quotes")],
        ..csv::Options::new(config)
    }
}
