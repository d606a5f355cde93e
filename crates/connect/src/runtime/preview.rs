//! Shows the first records that a connector would move, without moving them.
//!
//! A source is started and polled, but nothing is sent, and no position is kept. A sink is not
//! started: its topics are read from their beginning, without its group.

use super::{chain::Chain, context::WorkerContext, failures::Failure, source::place};
use crate::{
    Error, Result,
    catalogue::Kind,
    config_def::{Settings, tolerates_errors},
    connector::Finding,
    payload::Parts,
    plugins::lookup,
    record::{Record, SinkRecord, SourceOffsets, SourceRecord},
    settings::connector,
};
use base::CollectOrdered;
use client::{
    ByteCount, Cluster, Consumer, TopicPartition, TopicPattern,
    consumer::{self, End, Start},
};
use connect_api::plugin::Task;
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout_at};

/// How long to wait for records.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait when a configuration is only checked.
const VALIDATION_TIMEOUT: Duration = Duration::from_secs(3);

/// How many records a sink must be unable to take before its settings count as wrong.
const MAX_CHECKED_RECORDS: usize = 100;

/// How many records are named that cannot be processed.
const MAX_ERRORS: usize = 10;

/// A preview ends early when its records take so much memory.
const MAX_PREVIEW_MEMORY: usize = 32 << 20;

/// The first records that a connector would move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PreviewResult {
    /// The records, in their order.
    pub records: Vec<Preview>,
    /// What is probably not as somebody wants it, such as a misspelled name of a field.
    pub warnings: Vec<String>,
}

/// A record as a source would send it, or as a sink would get it, with its values as text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Preview {
    /// The topic after all transformations.
    pub topic: String,
    /// The key, or `None` if it is null.
    pub key: Option<String>,
    /// The value, or `None` for a tombstone.
    pub value: Option<String>,
    /// The headers by name.
    pub headers: BTreeMap<String, Option<String>>,
}

fn text(bytes: Option<impl AsRef<[u8]>>) -> Option<String> {
    bytes.map(|bytes| String::from_utf8_lossy(bytes.as_ref()).into_owned())
}

pub(crate) async fn preview(
    shared: &Arc<WorkerContext>,
    settings: &Settings,
    count: usize,
) -> Result<PreviewResult> {
    let is_source = lookup::connector(&shared.catalogue, settings)?.kind() == Kind::Source;
    let mut chain = Chain::new(&shared.catalogue, &shared.config, settings)?;
    let mut records = Vec::new();
    let mut memory = 0;
    let guard = shared.authorizer.guard(settings)?;
    let mut take = |chain: &Chain, record: Option<Record>| {
        if let Some(record) = record {
            if is_source {
                // A converter can register a schema for the topic.
                guard.require(web::Operation::Write.on_topic(&*record.topic))?;
            }
            memory += connect_api::memory::of_record(&record);
            records.push(if is_source {
                sent(chain, &record)?
            } else {
                shown(&record)
            });
        }
        Ok(records.len() >= count || memory >= MAX_PREVIEW_MEMORY)
    };

    let errors = if count > 0 {
        read(shared, settings, &mut chain, PREVIEW_TIMEOUT, &mut take).await?
    } else {
        Vec::new()
    };
    let fate = if tolerates_errors(settings) {
        "a record is skipped"
    } else {
        "the connector fails at a record"
    };
    let one_line = |error: &Error| error.trace().replace('\n', "; ");
    let mut warnings: Vec<_> = errors
        .iter()
        .map(|error| format!("{fate}: {}", one_line(error)))
        .collect();

    if records.is_empty()
        && !tolerates_errors(settings)
        && let Some(first) = errors.into_iter().next()
    {
        return Err(first);
    }

    let missing = chain.missing_fields().into_iter();
    warnings.extend(missing.map(|Finding { key, message }| format!("{key}: {message}")));
    Ok(PreviewResult { records, warnings })
}

/// Returns what the first records show to be wrong with a configuration: fields that
/// transformations name and no record has, and records that a sink cannot take. There is nothing if
/// no record can be read.
pub(crate) async fn findings(
    shared: &Arc<WorkerContext>,
    settings: &Settings,
) -> Result<Vec<Finding>> {
    let plugin = lookup::connector(&shared.catalogue, settings)?;
    let mut chain = Chain::new(&shared.catalogue, &shared.config, settings)?;
    let is_sink = plugin.kind() == Kind::Sink;
    if !is_sink && chain.has_searched() {
        return Ok(Vec::new());
    }

    let connector = shared.connector(settings)?;
    let mut looked = 0;
    let mut has_good = !is_sink;
    let mut misfits = Vec::new();
    let mut take = {
        let looked = &mut looked;
        let has_good = &mut has_good;
        let misfits = &mut misfits;
        move |chain: &Chain, record: Option<Record>| {
            if let Some(record) = record
                && !*has_good
            {
                let at = TopicPartition::new(record.topic.clone(), record.partition.unwrap_or(0));
                let offset = record.offset.unwrap_or(0);
                let found = connector.check_record(&SinkRecord { record, at, offset });
                *has_good = found.is_empty();
                *looked += 1;
                if misfits.is_empty() {
                    *misfits = found;
                }
            }
            Ok((*has_good || *looked == MAX_CHECKED_RECORDS) && chain.has_searched())
        }
    };

    let errors = read(shared, settings, &mut chain, VALIDATION_TIMEOUT, &mut take)
        .await
        .unwrap_or_else(|error| {
            tracing::debug!(
                error = error.trace(),
                "cannot read records to check a configuration"
            );
            Vec::new()
        });

    let mut findings = chain.missing_fields();
    // One good record shows that the settings are right. The connector may have passed the bad ones
    // long ago.
    if !has_good {
        findings.extend(misfits);
        let first = errors
            .into_iter()
            .next()
            .filter(|_| looked == 0 && !tolerates_errors(settings));
        findings.extend(first.map(Error::into_finding));
    }
    Ok(findings)
}

/// Returns misspelled fields of `MaskField`, as far as the schemas of a source's tables or first
/// records tell.
pub(crate) async fn misspelled_masks(
    shared: &Arc<WorkerContext>,
    settings: &Settings,
) -> Result<Vec<Finding>> {
    let is_source = lookup::connector(&shared.catalogue, settings)?.kind() == Kind::Source;
    let mut chain = Chain::new(&shared.catalogue, &shared.config, settings)?;
    if !is_source || !chain.has_masks() {
        return Ok(Vec::new());
    }

    let settings = shared.with_kept_defaults(settings.clone()).await?;
    read(
        shared,
        &settings,
        &mut chain,
        VALIDATION_TIMEOUT,
        &mut |chain, _| Ok(chain.has_searched()),
    )
    .await?;
    Ok(chain.misspelled_masks())
}

/// Takes what the transformations have made of a record. Returns whether it has enough.
type RecordHandler<'a> = &'a mut (dyn FnMut(&Chain, Option<Record>) -> Result<bool> + Send);

/// Reads the first records, and hands on what transformations make of them, until `take` has
/// enough. Returns the errors of records that cannot be processed.
async fn read(
    shared: &Arc<WorkerContext>,
    settings: &Settings,
    chain: &mut Chain,
    max_wait: Duration,
    take: RecordHandler<'_>,
) -> Result<Vec<Error>> {
    let mut connector = shared.connector(settings)?;
    let mut bad = BadRecords {
        may_skip: tolerates_errors(settings),
        errors: Vec::new(),
    };
    let deadline = Instant::now() + max_wait;
    let own = connector.tasks(1).await?.into_iter().next();
    let own = own.ok_or_else(|| Error::new("the connector has found no work"))?;

    match shared.task(settings, &own)? {
        Task::Source(mut task) => {
            task.will_be_shown();
            task.start(&SourceOffsets::new()).await?;
            if !chain.has_searched() {
                // A table without rows has columns, too.
                let examples = timeout_at(deadline, task.examples())
                    .await
                    .ok()
                    .and_then(Result::ok);
                for example in examples.unwrap_or_default() {
                    let _ = chain.transform(example);
                }
            }

            let mut has_some = false;
            // A source that never waits does not notice the end of a timeout.
            while Instant::now() < deadline
                && let Ok(polled) = timeout_at(deadline, task.poll(ByteCount(1 << 20))).await
            {
                let records = match polled {
                    Ok(records) => records,
                    Err(mut error) => {
                        if error.take_record().is_none() {
                            return Err(error);
                        }
                        if bad.is_enough(Err(error)) {
                            break;
                        }
                        continue;
                    }
                };

                // A source that has nothing more now is at its end, as far as a preview can tell.
                if records.is_empty() && has_some {
                    break;
                }

                has_some |= !records.is_empty();
                for SourceRecord {
                    mut record,
                    partition,
                    offset,
                } in records
                {
                    let opened = chain.open(&mut record);
                    let done = opened.and_then(|()| chain.transform(record));
                    let failed =
                        |failure: Failure| failure.into_error(&place(&partition, offset.as_ref()));
                    if bad.is_enough(done.map_err(failed).and_then(|record| take(chain, record))) {
                        return Ok(bad.errors);
                    }
                }

                if task.is_at_end() {
                    break;
                }
            }
        }
        Task::Sink(task) => {
            let looks_at = task.looks_at();
            chain.has_exact_numbers = task.wants_exact_numbers();
            let opened = timeout_at(deadline, open(shared, settings)).await;
            let mut consumer =
                opened.map_err(|_| Error::new("the Kafka cluster does not respond"))??;
            while Instant::now() < deadline
                && let Ok(next) = timeout_at(deadline, consumer.next()).await
            {
                let Some(raw) = next? else { break };
                // A part that the connector does not look at may be anything.
                let decoded = chain
                    .decode(&raw, Parts::ALL)
                    .or_else(|_| chain.decode(&raw, looks_at));
                let done = decoded.and_then(|record| chain.transform(record));
                let failed =
                    |failure: Failure| failure.into_error(&crate::runtime::sink::place(&raw));
                if bad.is_enough(done.map_err(failed).and_then(|record| take(chain, record))) {
                    break;
                }
            }
        }
    }
    Ok(bad.errors)
}

/// Records that cannot be processed.
struct BadRecords {
    may_skip: bool,
    errors: Vec<Error>,
}

impl BadRecords {
    /// Returns whether there are enough records, or more bad ones than anybody wants to read.
    fn is_enough(&mut self, taken: Result<bool>) -> bool {
        match taken {
            Ok(is_enough) => is_enough,
            Err(error) => {
                if self.errors.len() < MAX_ERRORS {
                    self.errors.push(error);
                }
                !self.may_skip && self.errors.len() == MAX_ERRORS
            }
        }
    }
}

/// Shows a record as a source would send it.
fn sent(chain: &Chain, record: &Record) -> Result<Preview> {
    let encoded = chain
        .encode(record)
        .map_err(|failure| failure.into_error("a record of the source"))?;
    let headers = encoded
        .headers
        .iter()
        .map(|(key, value)| (key.to_string(), text(value.as_ref())));
    Ok(Preview {
        topic: record.topic.to_string(),
        headers: headers.collect_map(),
        key: text(encoded.key),
        value: text(encoded.value),
    })
}

/// Shows a record as a sink would get it.
fn shown(record: &Record) -> Preview {
    let text = |data: &schema::data::Data| (!data.value.is_null()).then(|| data.to_string());
    Preview {
        topic: record.topic.to_string(),
        key: text(&record.key),
        value: text(&record.value),
        headers: record
            .headers
            .iter()
            .map(|header| (header.key.to_string(), text(&header.value)))
            .collect_map(),
    }
}

/// Opens the topics of a sink at their beginning, with the login of its tasks.
async fn open(shared: &WorkerContext, settings: &Settings) -> Result<Consumer> {
    let (cluster, of_task) = shared.clients.consumer_config("", settings).await?;
    let config = consumer::Config {
        isolation: of_task.isolation,
        ..<_>::default()
    };
    let guard = shared.authorizer.guard(settings)?;
    let mut consumer = Consumer::new(&cluster, config);
    for topic in topics(&cluster, shared, settings).await? {
        guard.require_subscribed(&topic)?;
        consumer
            .assign_topic(&topic, &[], Start::Earliest, End::Latest)
            .await?;
    }
    Ok(consumer)
}

/// Returns the topics that a sink reads.
async fn topics(
    cluster: &Cluster,
    shared: &WorkerContext,
    settings: &Settings,
) -> Result<Vec<String>> {
    let config = connector::definition(Kind::Sink, &shared.defaults).parse(settings)?;
    let pattern = config.string("topics.regex");
    if pattern.is_empty() {
        return Ok(config.list("topics").to_vec());
    }
    let pattern = TopicPattern::new(pattern)?;
    let mut matching = Vec::new();
    for topic in cluster.all_topics().await? {
        if !topic.internal && pattern.is_match(&topic.name)? {
            matching.push(topic.name.to_string());
        }
    }
    Ok(matching)
}
