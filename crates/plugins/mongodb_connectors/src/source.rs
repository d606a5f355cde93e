//! The settings of MongoDB's source.

mod records;
mod schemas;
mod topics;

use super::{
    bson::{Bson, Document, read_json},
    capture::{CopyMode, OffsetFormat, Plan, Task},
    client::Namespace,
    settings::{self, NO_CLASSES, invalid},
};
use base::ColdSort;
use connect_api::{
    Result,
    config_def::{
        Config, ConfigDef, Policy,
        keys::{choice, flag, int, long, optional, text},
    },
    record::document,
};

const FORMATS: &[&str] = &["json", "bson", "schema"];
const AFTER_IMAGES: &[&str] = &["", "default", "updateLookup", "whenAvailable", "required"];
const BEFORE_IMAGES: &[&str] = &["", "default", "off", "whenAvailable", "required"];

pub(super) fn definition() -> ConfigDef {
    let stream = vec![
        text("database", "", "The database to watch. Empty for all."),
        text("collection", "", "The collection to watch. Empty for all."),
        text(
            "pipeline",
            "[]",
            "Aggregation stages for the events, also those of a copy.",
        ),
        optional("collation", "The collation of the change stream, as JSON."),
        choice(
            "change.stream.full.document",
            AFTER_IMAGES,
            "Whether an update has the whole document.",
        ),
        choice(
            "change.stream.full.document.before.change",
            BEFORE_IMAGES,
            "Whether an event has the document before it.",
        ),
        flag(
            "change.stream.show.expanded.events",
            false,
            "Whether new collections and indexes give events.",
        ),
        int(
            "batch.size",
            0,
            "Documents in one response. 0 lets the server choose.",
        )
        .at_least(0),
        int("poll.max.batch.size", 1000, "The most records in one poll.").at_least(1),
        optional(
            "offset.partition.name",
            "The name of the offset. By default it has the hosts, the database and the collection.",
        ),
    ];

    let start = vec![
        choice(
            "startup.mode",
            &["", "latest", "timestamp", "copy_existing"],
            "Where a connector without an offset begins.",
        ),
        optional(
            "startup.mode.timestamp.start.at.operation.time",
            "Seconds since 1970, a date of ISO 8601, or a BSON timestamp as JSON.",
        ),
        text(
            "startup.mode.copy.existing.pipeline",
            "",
            "Aggregation stages for the documents of a copy.",
        ),
        text(
            "startup.mode.copy.existing.namespace.regex",
            "",
            "Copies only collections whose `DATABASE.COLLECTION` has a match.",
        ),
        flag(
            "startup.mode.copy.existing.allow.disk.use",
            true,
            "Whether the server may use temporary files for a copy.",
        ),
        flag(
            "copy.existing",
            false,
            "The old form of `startup.mode=copy_existing`.",
        ),
        text(
            "copy.existing.pipeline",
            "",
            "An old name, without `startup.mode.`.",
        ),
        text(
            "copy.existing.namespace.regex",
            "",
            "An old name, without `startup.mode.`.",
        ),
        flag(
            "copy.existing.allow.disk.use",
            true,
            "An old name, without `startup.mode.`.",
        ),
    ];

    let records = vec![
        text("topic.prefix", "", "Begins the names of topics."),
        text("topic.suffix", "", "Ends the names of topics."),
        text(
            "topic.separator",
            ".",
            "Stands between the parts of a topic's name.",
        ),
        optional(
            "topic.namespace.map",
            "A JSON object from `DATABASE.COLLECTION`, `DATABASE`, `/PATTERN` or `*` to a topic.",
        ),
        choice("output.format.key", FORMATS, "The form of keys."),
        choice("output.format.value", FORMATS, "The form of values."),
        text(
            "output.json.formatter",
            "com.mongodb.kafka.connect.source.json.formatter.DefaultJson",
            "That package also has `ExtendedJson` and `SimplifiedJson`.",
        ),
        optional(
            "output.schema.key",
            "The Avro schema of keys in the form `schema`. By default they have the resume token.",
        ),
        optional(
            "output.schema.value",
            "The Avro schema of values in the form `schema`. By default it is that of an event.",
        ),
        flag(
            "output.schema.infer.value",
            false,
            "Whether each value in the form `schema` gets a schema of its own.",
        ),
        flag(
            "publish.full.document.only",
            false,
            "Whether values are documents in place of events.",
        ),
        flag(
            "publish.full.document.only.tombstone.on.delete",
            false,
            "Whether a delete then gives a tombstone.",
        ),
        flag(
            "change.stream.document.key.as.key",
            true,
            "Whether the key is the document's, in place of the resume token.",
        ),
        long(
            "heartbeat.interval.ms",
            0,
            "The time between heartbeats. 0 for none; the offset moves without them.",
        )
        .at_least(0),
        text(
            "heartbeat.topic.name",
            "__mongodb_heartbeats",
            "The topic for heartbeats.",
        ),
        choice(
            "mongo.errors.tolerance",
            &["", "none", "all"],
            "Replaces `errors.tolerance` for events that do not fit their schema.",
        ),
        optional(
            "mongo.errors.deadletterqueue.topic.name",
            "The topic for such events.",
        ),
    ];

    let policy = Policy::new()
        .without_effect(["poll.await.time.ms"], "changes are read as they come")
        .without_effect(
            [
                "copy.existing.max.threads",
                "copy.existing.queue.size",
                "startup.mode.copy.existing.max.threads",
                "startup.mode.copy.existing.queue.size",
            ],
            "a copy reads one collection at a time, in bounded memory",
        )
        .refuse_unless(
            "topic.mapper",
            &["com.mongodb.kafka.connect.source.topic.mapping.DefaultTopicMapper"],
            NO_CLASSES,
        );
    settings::connection("mongodb://localhost:27017,localhost:27018,localhost:27019")
        .define_group("Change stream", stream)
        .define_group("Start", start)
        .define_group("Records", records)
        .with_policy(policy)
}

pub(super) fn task(config: &Config) -> Result<Task> {
    let client = settings::client(config)?;
    let mode = config.lowercase("startup.mode");
    let scope = Namespace::new(config.string("database"), config.string("collection"));
    if scope.database.is_empty() && !scope.collection.is_empty() {
        return Err(invalid("collection", &"it needs `database`"));
    }

    let scheme = if client.uri.is_srv {
        "mongodb+srv"
    } else {
        "mongodb"
    };
    let mut hosts = client.uri.hosts.clone();
    hosts.cold_sort();

    let name = format!("{scheme}://{}/{scope}", hosts.join(","));
    let copies = mode == "copy_existing" || mode.is_empty() && config.boolean("copy.existing");
    let plan = Plan {
        scope,
        stream_options: stream_options(config),
        pipeline: settings::objects(config, "pipeline")?,
        collation: settings::object(config, "collation")?,
        copy: if copies {
            CopyMode::Initial
        } else {
            CopyMode::Never
        },
        allows_disk_use: config.boolean(copy_key(
            config,
            "startup.mode.copy.existing.allow.disk.use",
            "copy.existing.allow.disk.use",
        )),
        start_time: if mode == "timestamp" {
            start_time(config)?
        } else {
            None
        },
        fetch_size: config.int("batch.size"),
        max_poll_records: config.count("poll.max.batch.size"),
        heartbeat_interval: config
            .millis("heartbeat.interval.ms")
            .filter(|interval| !interval.is_zero()),
        partition: document([(
            "ns",
            config
                .non_empty_string("offset.partition.name")
                .unwrap_or(&name)
                .into(),
        )])
        .into(),
        offsets: OffsetFormat::MongoDb,
        signal_channel: None,
        unconfirmed_rules: Vec::new(),
    };
    Ok(Task::new(
        client,
        plan,
        Box::new(records::Records::new(config)?),
    ))
}

fn copy_key(config: &Config, key: &'static str, old_key: &'static str) -> &'static str {
    if config.settings().contains_key(key) {
        key
    } else {
        old_key
    }
}

fn stream_options(config: &Config) -> Document {
    let mut options = Document::default();
    for (option, key, words) in [
        ("fullDocument", "change.stream.full.document", AFTER_IMAGES),
        (
            "fullDocumentBeforeChange",
            "change.stream.full.document.before.change",
            BEFORE_IMAGES,
        ),
    ] {
        // The first two words ask for the server's default.
        if let Some(word) = words[2..]
            .iter()
            .find(|word| word.eq_ignore_ascii_case(config.string(key)))
        {
            options.set(option, (*word).into());
        }
    }

    if config.boolean("publish.full.document.only") && options.get("fullDocument").is_none() {
        options.set("fullDocument", "updateLookup".into());
    }
    if config.boolean("change.stream.show.expanded.events") {
        options.set("showExpandedEvents", true.into());
    }
    options
}

fn start_time(config: &Config) -> Result<Option<u64>> {
    const KEY: &str = "startup.mode.timestamp.start.at.operation.time";
    let Some(text) = config.non_empty_string(KEY) else {
        return Ok(None);
    };

    let seconds = text
        .parse::<i64>()
        .ok()
        .or_else(|| Some(read_json::date(text)? / 1000));
    match seconds.map_or_else(
        || read_json::value(text).ok(),
        |seconds| read_json::timestamp(seconds, 0),
    ) {
        Some(Bson::Timestamp(time)) => Ok(Some(time)),
        _ => Err(invalid(
            KEY,
            &format!("`{text}` is not a time such as 2026-01-31T12:00:00Z"),
        )),
    }
}
