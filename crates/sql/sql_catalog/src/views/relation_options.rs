//! Pure: chooses the rules by which the stored options of a relation are read.
use super::{
    feed_options,
    options::{SinkOptions, ViewOptions},
    sink_options::parse_kafka_sink,
};
use crate::{
    catalog::{
        relation::Relation,
        sink::{RETENTION, ValueEncoding},
        source::Envelope,
    },
    options::{check_unique, declared, invalid},
};
use query::Result;
use std::collections::BTreeMap;

/// The options that are about a stored result, which a view with `retention` lacks.
const UNUSABLE_OPTIONS: [&str; 5] = [
    declared::FAMILY.name,
    declared::VIEW_FORMAT.name,
    declared::VIEW_KEY_FORMAT.name,
    declared::SKIP_RECORDS.name,
    declared::VIEW_VALUE_FORMAT.name,
];

/// Brokers delete whole segments. Some services allow no shorter ones.
const MIN_SEGMENT_MS: i64 = 600_000;
const MAX_SEGMENT_MS: i64 = 7 * 86_400_000;

impl ViewOptions {
    pub fn of(view: &Relation) -> Result<Self> {
        let with = &view.query.options;
        check_unique(with)?;
        if view.is_kafka_sink() {
            return parse_kafka_sink(with);
        }
        if view.feeds_connector() {
            return feed_options::parse_options(with);
        }

        let options = Self::of_view(with)?;
        if options.accepts_loss && options.keeps_history == Some(true) {
            let message = "the options that keep and that discard the history exclude each other";
            return Err(invalid(message).with_hint("Remove one of them."));
        }

        match options.retention_ms {
            Some(retention_ms) => with_sink(options, view, retention_ms),
            None => Ok(options),
        }
    }
}

impl Relation {
    /// Whether its last statement asks for a result without the rows that fail. A sink also does so
    /// by naming a dead letter topic.
    pub fn has_chosen_skipping(&self) -> bool {
        let query = self.latest_query();
        let option = declared::VIEW_ON_ERROR;
        match query.option(option.name) {
            Some(text) => option.parse(text).unwrap_or(false),
            None => self.is_unlisted() && query.option(declared::DEAD_LETTER_TOPIC.name).is_some(),
        }
    }
}

/// Adds the sink that a view with `retention` is.
fn with_sink(mut options: ViewOptions, view: &Relation, retention_ms: i64) -> Result<ViewOptions> {
    let has = |name: &str| view.query.option(name).is_some();
    if !view.is_materialized_view() {
        return Err(invalid("only a materialized view has the option retention"));
    }
    if let Some(name) = UNUSABLE_OPTIONS.into_iter().find(|it| has(it)) {
        return Err(
            invalid(format!("a view with retention has no option {name}"))
                .with_hint("For a topic in another format, use CREATE SINK ... INTO KAFKA."),
        );
    }

    options.skips_errors |= !has(declared::VIEW_ON_ERROR.name);
    let workers = has(declared::VIEW_WORKERS.name).then_some(options.partitions);
    options.sink = Some(SinkOptions {
        envelope: Some(Envelope::Append),
        encoding: ValueEncoding::TableRows,
        partitions: workers.map(u32::cast_signed),
        workers,
        topic_settings: settings_for(retention_ms),
        ..SinkOptions::default()
    });
    Ok(options)
}

/// Returns the settings of the topic of a view with `retention`.
pub fn settings_for(retention_ms: i64) -> BTreeMap<String, String> {
    let segment_ms = (retention_ms / 4).clamp(MIN_SEGMENT_MS, MAX_SEGMENT_MS);
    [
        (RETENTION, retention_ms.to_string()),
        ("retention.bytes", "-1".to_owned()),
        ("segment.ms", segment_ms.to_string()),
        ("cleanup.policy", "delete".to_owned()),
        ("message.timestamp.type", "CreateTime".to_owned()),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .into()
}
