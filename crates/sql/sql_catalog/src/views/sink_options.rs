//! Pure: the options after `INTO KAFKA`.
use super::options::{SinkOptions, ViewOptions};
use crate::{
    catalog::{
        sink::{RecordLayout, ValueEncoding},
        source::{Envelope, RecordFormat},
    },
    options::{Options, declared, invalid, statements},
};
use incremental::SinkRequest;
use query::{
    Column, Error, Result, SqlState, Type,
    definition::{CreateSink, OptionValue},
};

/// Returns the options of a statement as its unlisted view stores them.
pub fn plain_options(create: &CreateSink) -> Result<Vec<(String, String)>> {
    let plain = |(name, value): &(String, OptionValue)| match value {
        OptionValue::Plain(text) => Ok((name.clone(), text.clone())),
        OptionValue::Secret(_) => Err(invalid(format!("the option {name} takes no SECRET"))),
    };
    create.options.iter().map(plain).collect()
}

pub(super) fn parse_kafka_sink(with: &[(String, String)]) -> Result<ViewOptions> {
    let given = Options::of_view(&statements::KAFKA_SINK, with)?;
    let sink = SinkOptions {
        envelope: given.get(&declared::SINK_ENVELOPE)?,
        encoding: ValueEncoding::Format(given.get_or_default(&declared::SINK_FORMAT)?),
        key_format: given.get(&declared::SINK_KEY_FORMAT)?,
        key: given.get(&declared::SINK_KEY)?.unwrap_or_default(),
        timestamp: given.get(&declared::SINK_TIMESTAMP)?,
        headers: given.get(&declared::SINK_HEADERS)?,
        partitions: given.get(&declared::SINK_PARTITIONS)?.map(|it| it as i32),
        workers: given.get(&declared::SINK_WORKERS)?.map(|it| it as u32),
        ..SinkOptions::default()
    };

    let mut view = ViewOptions::shared_with_sinks(&given)?;
    view.topic = given.get(&declared::SINK_TOPIC)?;
    view.skips_errors = given.get_or_default(&declared::SINK_ON_ERROR)?;

    if view.topic.is_none() {
        return Err(
            invalid("the option topic is missing").with_hint("Write INTO KAFKA (topic = 'name').")
        );
    }
    if view.dead_letter_topic.is_some() && !view.skips_errors {
        return Err(invalid(
            "a sink with on_error = 'fail' stops at a bad record, and writes no dead letter",
        )
        .with_hint("Leave one of the two options out."));
    }
    view.partitions = sink.workers.unwrap_or(1);
    view.sink = Some(sink);
    Ok(view)
}

impl SinkOptions {
    /// Finds the columns that the options name.
    pub fn layout(&self, columns: &[Column]) -> Result<RecordLayout> {
        let mut key = Vec::new();
        for name in &self.key {
            let column = find_column("key", name, columns)?;
            if key.contains(&column) {
                return Err(invalid(format!("the option key has {name} twice")));
            }
            key.push(column);
        }

        let typed = |option: &str, name: Option<&str>, kinds: &[Type]| {
            let Some(name) = name else { return Ok(None) };
            let column = find_column(option, name, columns)?;
            if kinds.contains(&columns[column].kind) {
                return Ok(Some(column));
            }
            let message = format!(
                "the option {option} needs a column of type {}, and {name} has {}",
                kinds[0], columns[column].kind
            );
            Err(Error::new(SqlState::DATATYPE_MISMATCH, message)
                .with_hint("Convert it in the query."))
        };
        let format = match self.encoding {
            ValueEncoding::Format(format) => format,
            ValueEncoding::TableRows | ValueEncoding::ConnectorRows { .. } => RecordFormat::Json,
        };
        Ok(RecordLayout {
            encoding: self.encoding,
            key_format: self.key_format.unwrap_or(format),
            key,
            timestamp: typed(
                "timestamp",
                self.timestamp.as_deref(),
                &[Type::TimestampTz, Type::Timestamp, Type::Date],
            )?,
            headers: typed("headers", self.headers.as_deref(), &[Type::Jsonb])?,
        })
    }

    pub fn request<'a>(&self, layout: &'a RecordLayout) -> SinkRequest<'a> {
        SinkRequest {
            appends: self.envelope.map(|it| it == Envelope::Append),
            key: &layout.key,
            passes_watermark: self.encoding == ValueEncoding::TableRows,
        }
    }

    /// Refuses the options that would have no effect with a plan.
    pub fn check_use(&self, plan: &incremental::ViewPlan) -> Result<()> {
        if plan.emits() && self.key.is_empty() && self.key_format.is_some() {
            return Err(invalid(
                "key_format needs the option key, because an event otherwise keeps its own",
            ));
        }
        if !plan.emits() && (self.timestamp.is_some() || self.headers.is_some()) {
            return Err(invalid(
                "timestamp and headers are only for events, and this sink writes upserts",
            )
            .with_hint("With envelope = 'append', the error says why."));
        }
        Ok(())
    }
}

/// A name may have its own spelling, or be written as in a query.
fn find_column(option: &str, name: &str, columns: &[Column]) -> Result<usize> {
    let position = |name: &str| columns.iter().position(|it| it.name == name);
    position(name.trim_matches('"'))
        .or_else(|| position(&name.to_lowercase()))
        .ok_or_else(|| {
            let names = Vec::from_iter(columns.iter().map(|it| it.name.as_str())).join(", ");
            Error::new(
                SqlState::UNDEFINED_COLUMN,
                format!("the option {option} names \"{name}\", which the sink does not select"),
            )
            .with_hint(format!("Its columns are {names}."))
        })
}
