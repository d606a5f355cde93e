//! Transforms and converts the records of a source, and makes dead letters of those that fail.

use super::place;
use crate::{
    Error, Result,
    record::{Record, SourceOffset, SourcePartition, SourceRecord},
    runtime::{
        chain::EncodedRecord,
        dead_letters::{DeadLetter, DeadLetters, RetainedRecord},
        failures::{Failure, Stage},
        task::Context,
    },
};
use client::producer::{self, Header};
use schema::data::Data;
use std::sync::Arc;

/// Where a record is in its source.
type Origin<'a> = (&'a SourcePartition, Option<&'a SourceOffset>);

/// What became of a record before it could be sent.
pub(crate) enum Preparation {
    Ready(PreparedRecord),
    /// A transformation dropped it.
    Dropped,
    /// It is skipped. Its dead letter is sent behind the records before it, and before those behind
    /// it. So nothing is repeated again and again if it cannot be written.
    Refused(Option<DeadLetter>),
}

/// What the producer needs of a record. The decoded data is freed at once, while it is still in the
/// processor's cache.
pub(crate) struct PreparedRecord {
    pub(crate) topic: Arc<str>,
    partition: Option<i32>,
    timestamp: Option<i64>,
    pub(crate) encoded: EncodedRecord,
}

impl PreparedRecord {
    fn new(record: &Record, encoded: EncodedRecord) -> Self {
        Self {
            topic: record.topic.clone(),
            partition: record.partition,
            timestamp: record.timestamp,
            encoded,
        }
    }

    /// `headers` are its own, in the producer's form.
    pub(crate) fn for_producer<'a>(&'a self, headers: &'a [Header<'a>]) -> producer::Record<'a> {
        producer::Record {
            topic: &self.topic,
            partition: self.partition,
            timestamp: self.timestamp,
            key: self.encoded.key.as_deref(),
            value: self.encoded.value.as_deref(),
            headers,
        }
    }

    /// Keeps it for a dead letter.
    pub(super) fn retain(self, from: Origin<'_>) -> RetainedRecord {
        let Self {
            topic,
            partition,
            timestamp,
            encoded,
        } = self;
        RetainedRecord {
            topic,
            partition,
            timestamp,
            encoded,
            from: (from.0.clone(), from.1.cloned()),
        }
    }
}

pub(crate) async fn prepare(
    context: &mut Context,
    dead_letters: Option<&DeadLetters>,
    mut record: Record,
    from: Origin<'_>,
) -> Result<Preparation> {
    // A transformation that fails does not return the record.
    let original = dead_letters.map(|_| record.clone());
    let opened = context.repeat(|chain| chain.open(&mut record)).await;
    let transformed = opened.and_then(|()| context.transform(record));
    if let Ok(Some(record)) = &transformed {
        // This comes before the converters, which can register a schema for the topic.
        context
            .writable_topics
            .require(&context.guard, &record.topic)?;
    }

    let (letter, failure) = match transformed {
        Ok(Some(record)) => match context.repeat(|chain| chain.encode(&record)).await {
            Ok(encoded) => return Ok(Preparation::Ready(PreparedRecord::new(&record, encoded))),
            Err(failure) => (
                letter_of(context, dead_letters, &record, from, &failure),
                failure,
            ),
        },
        Ok(None) => return Ok(Preparation::Dropped),
        Err(failure) => (
            original.and_then(|it| letter_of_original(context, dead_letters, &it, from, &failure)),
            failure,
        ),
    };

    context.skip(failure, &place(from.0, from.1))?;
    Ok(Preparation::Refused(letter))
}

/// Treats a record that the task cannot read as the connector's settings say. Returns its dead
/// letter.
pub(crate) fn unreadable(
    context: &mut Context,
    dead_letters: Option<&DeadLetters>,
    record: &SourceRecord,
    error: Error,
) -> Result<Option<DeadLetter>> {
    let from = (&record.partition, record.offset.as_ref());
    let failure = Failure {
        stage: Stage::TaskPoll,
        class: "the task".to_owned(),
        error,
    };
    let letter = letter_of_original(context, dead_letters, &record.record, from, &failure);
    context.skip(failure, &place(from.0, from.1))?;
    Ok(letter)
}

/// Makes a dead letter of a record as its task has returned it, without the fields that
/// transformations hide.
fn letter_of_original(
    context: &mut Context,
    dead_letters: Option<&DeadLetters>,
    record: &Record,
    from: Origin<'_>,
    failure: &Failure,
) -> Option<DeadLetter> {
    if !context.chain.hides_fields() {
        return letter_of(context, dead_letters, record, from, failure);
    }

    let (hidden, left_out) = match context.chain.hide_fields(record.clone()) {
        Some(hidden) => (hidden, "the reason is"),
        None => (
            Record::new(Arc::clone(&record.topic), Data::null()),
            "the record and the reason are",
        ),
    };
    let failure = Failure {
        stage: failure.stage,
        class: failure.class.clone(),
        error: Error::new(format!(
            "{left_out} left out, so that no hidden field shows; with errors.log.enable=true, the \
             worker logs the reason"
        )),
    };
    letter_of(context, dead_letters, &hidden, from, &failure)
}

/// Makes a dead letter of a record that is not finished, if records may be skipped.
fn letter_of(
    context: &Context,
    dead_letters: Option<&DeadLetters>,
    record: &Record,
    from: Origin<'_>,
    failure: &Failure,
) -> Option<DeadLetter> {
    let queue = dead_letters?.topic.as_str();
    // No schema may be registered for a topic that the owner may not write.
    let is_foreign = !context
        .guard
        .has(web::Operation::Write.on_topic(&*record.topic));
    let renamed = is_foreign.then(|| Record {
        topic: queue.into(),
        ..record.clone()
    });
    let encoded = context
        .chain
        .encode_or_describe(renamed.as_ref().unwrap_or(record));
    letter(
        context,
        dead_letters,
        &PreparedRecord::new(record, encoded).retain(from),
        failure,
    )
}

/// Makes a dead letter of a record, if records may be skipped.
pub(crate) fn letter(
    context: &Context,
    dead_letters: Option<&DeadLetters>,
    record: &RetainedRecord,
    failure: &Failure,
) -> Option<DeadLetter> {
    let dead_letters = dead_letters.filter(|_| context.policy.skips)?;
    Some(dead_letters.of_source(&context.id, record, failure))
}
