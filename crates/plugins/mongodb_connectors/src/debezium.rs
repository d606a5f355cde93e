//! Debezium's source: turns its settings into a client, a plan and a format.

mod definition;
mod events;
mod fields;
mod iceberg;
mod outbox;
mod partial;
mod selection;
mod structs;
pub(super) mod transforms;

use super::{
    bson::{Bson, Document, read_json},
    capture::{CopyMode, OffsetFormat, Plan, Task},
    client::{Client, Namespace, Uri},
    settings::{invalid, objects},
};
use connect_api::{Error, Result, config_def::Config, record::document};
use database_connectors::cdc::{names::is_topic_character, signals::SignalChannel};
pub(super) use definition::definition;
use selection::Selection;

/// The `operationType` that the pipeline gives to an event above `cursor.oversize.skip.threshold`.
const OVERSIZED: &str = "oversized";

pub(super) fn task(config: &Config) -> Result<Task> {
    let prefix = config
        .non_empty_string("topic.prefix")
        .or(config.non_empty_string("mongodb.name"));
    let prefix = prefix
        .filter(|prefix| prefix.chars().all(is_topic_character))
        .ok_or_else(|| {
            invalid(
                "topic.prefix",
                &"it must be a name of letters, digits, `.`, `_` and `-`",
            )
        })?;

    let uri = uri(config).map_err(|error| error.for_setting("mongodb.connection.string"))?;
    let store = |path, password| {
        (
            config.non_empty_string(path),
            config.non_empty_secret(password),
        )
    };
    let client = Client::new(
        uri,
        store("mongodb.ssl.truststore", "mongodb.ssl.truststore.password"),
        store("mongodb.ssl.keystore", "mongodb.ssl.keystore.password"),
    )?;
    let selection = Selection::new(config)?;
    let plan = Plan {
        scope: scope(config)?,
        stream_options: stream_options(config),
        pipeline: pipeline(config, &selection)?,
        collation: None,
        copy: match config.lowercase("snapshot.mode").as_str() {
            "initial" => CopyMode::Initial,
            "initial_only" => CopyMode::InitialOnly,
            "always" => CopyMode::Always,
            "when_needed" => CopyMode::WhenNeeded,
            _ => CopyMode::Never,
        },
        allows_disk_use: true,
        start_time: config.int("capture.start.op.time").try_into().ok(),
        fetch_size: 0,
        max_poll_records: config.count("max.batch.size"),
        heartbeat_interval: config
            .millis("heartbeat.interval.ms")
            .filter(|interval| !interval.is_zero()),
        partition: document([("server_id", prefix.into())]).into(),
        offsets: OffsetFormat::Debezium,
        signal_channel: signal_channel(config, prefix)?,
        unconfirmed_rules: fields::FieldRule::hidden_fields(config)?,
    };
    let events = events::Events::new(config, prefix, selection)?;
    let mut task = Task::new(client, plan, Box::new(events));
    if unwraps_partial_updates(config) {
        task.warn(
            "ExtractNewDocumentState gets only the changed fields of an update, so a sink that \
             replaces rows can lose the others; choose a capture.mode with `update_full`",
        );
    }
    Ok(task)
}

fn unwraps_partial_updates(config: &Config) -> bool {
    let mut values = config.settings().values();
    !config.lowercase("capture.mode").contains("update_full")
        && values.any(|class| class.ends_with("ExtractNewDocumentState"))
}

fn has_channel(config: &Config, name: &str) -> bool {
    config
        .list("signal.enabled.channels")
        .iter()
        .any(|it| it.eq_ignore_ascii_case(name))
}

fn signal_channel(config: &Config, prefix: &str) -> Result<Option<SignalChannel>> {
    if !has_channel(config, "kafka") {
        return Ok(None);
    }
    let channel = SignalChannel::new(
        config,
        prefix,
        config
            .non_empty_string("signal.kafka.topic")
            .unwrap_or(&format!("{prefix}-signal")),
    );
    channel.require_resources()?;
    Ok(Some(channel))
}

fn uri(config: &Config) -> Result<Uri> {
    let mut uri = match (
        config.non_empty_string("mongodb.connection.string"),
        config.non_empty_string("mongodb.hosts"),
    ) {
        (Some(text), _) => Uri::parse(text)?,
        (None, Some(hosts)) => {
            let (set, hosts) = hosts
                .split_once('/')
                .map_or((String::new(), hosts), |(name, hosts)| {
                    (format!("&replicaSet={name}"), hosts)
                });
            let is_direct =
                !config.boolean("mongodb.members.auto.discover") && !hosts.contains(',');
            Uri::parse(&format!(
                "mongodb://{}/?directConnection={is_direct}{set}",
                hosts.replace(' ', "")
            ))?
        }
        (None, None) => return Err(Error::new("a connection string must be given")),
    };

    let mut defaults = vec![
        (
            "connecttimeoutms",
            config.int("mongodb.connect.timeout.ms").to_string(),
        ),
        (
            "sockettimeoutms",
            config.int("mongodb.socket.timeout.ms").to_string(),
        ),
    ];

    if let Some(user) = config.non_empty_string("mongodb.user") {
        uri.user = user.to_owned();
        uri.password = config
            .non_empty_secret("mongodb.password")
            .unwrap_or_default()
            .to_owned();
        defaults.push(("authsource", config.string("mongodb.authsource").to_owned()));
    }

    for (option, value) in defaults {
        if uri.option(option).is_none() {
            uri.set(option, &value)?;
        }
    }

    for (option, key) in [
        ("tls", "mongodb.ssl.enabled"),
        (
            "tlsallowinvalidhostnames",
            "mongodb.ssl.invalid.hostname.allowed",
        ),
    ] {
        if config.boolean(key) {
            uri.set(option, "true")?;
        }
    }
    Ok(uri)
}

fn scope(config: &Config) -> Result<Namespace> {
    let target = Namespace::parse(config.string("capture.target"));
    match (
        config.lowercase("capture.scope").as_str(),
        target.database.is_empty(),
        target.collection.is_empty(),
    ) {
        ("deployment", ..) => Ok(Namespace::new("", "")),
        ("database", false, true) | ("collection", false, false) => Ok(target),
        (scope, ..) => Err(invalid(
            "capture.target",
            &format!("`{target}` does not name a {scope}"),
        )),
    }
}

fn stream_options(config: &Config) -> Document {
    let mut options = Document::default();
    let mode = config.lowercase("capture.mode");
    if mode.contains("update_full") {
        let looks_up = config.lowercase("capture.mode.full.update.type") == "lookup";
        options.set(
            "fullDocument",
            Bson::from(if looks_up {
                "updateLookup"
            } else {
                "whenAvailable"
            }),
        );
    }

    if mode.ends_with("pre_image") {
        options.set("fullDocumentBeforeChange", "whenAvailable".into());
    }
    options
}

fn pipeline(config: &Config, selection: &Selection) -> Result<Vec<Bson>> {
    const THRESHOLD: &str = "cursor.oversize.skip.threshold";
    let mut stages = objects(config, "cursor.pipeline")?;
    match config.lowercase("cursor.pipeline.order").as_str() {
        "internal_first" => stages.insert(0, selection.stage()),
        "user_first" => stages.push(selection.stage()),
        _ => {}
    }

    match (
        config.lowercase("cursor.oversize.handling.mode").as_str(),
        config.int(THRESHOLD),
    ) {
        ("split", _) => {
            stages.push(Document::of("$changeStreamSplitLargeEvent", Document::default()).into());
        }
        ("skip", 0) => {
            return Err(invalid(
                THRESHOLD,
                &"it must be above 0 for the mode `skip`",
            ));
        }
        // A small event takes its place, so that the task can count it.
        ("skip", limit) => {
            let size =
                "{$max: [{$bsonSize: '$fullDocument'}, {$bsonSize: '$fullDocumentBeforeChange'}]}";
            let small = format!("{{_id: '$_id', ns: '$ns', operationType: '{OVERSIZED}'}}");
            stages.push(read_json::value(&format!(
                "{{$replaceWith: {{$cond: [{{$gt: [{size}, {limit}]}}, {small}, '$$ROOT']}}}}"
            ))?);
        }
        _ => {}
    }
    Ok(stages)
}
