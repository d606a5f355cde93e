//! Saves the result of a dropped generation before another one overwrites it, and puts it back.
//!
//! Its state alone would not do, because only the result has closed windows and earlier errors. The
//! saved rows are a second result log among the generation's internal topics, so they go with those.
use super::fencing::delete_topic;
use crate::views::{
    context::{MAX_RECORD_BYTES, ViewContext},
    copy::Content,
};
use bytes::Bytes;
use client::{
    Producer,
    producer::{Config, Record, TransactionalProducer},
};
use postgres_wire::codes;
use query::{Error, Result};
use sql_catalog::catalog::{definition::Definition, errors::system_error};
use sql_runtime::{
    cluster::brokers::{topic_id, until_stable},
    context::blocking::blocking,
};
use sql_views::results::{FAILURE, LoggedRow, MARKER, Marker, ROW};
use streams::backend::Order;

/// The size of the rows that one transaction compares.
const PAGE_BYTES: usize = 4 << 20;

/// Returns the id under which the saved rows of a generation are a result log.
pub(crate) fn id_of(view: &Definition) -> String {
    format!("{}.{}-saved", view.id, view.generation)
}

pub(crate) async fn exists(context: &ViewContext, view: &Definition) -> Result<bool> {
    let topic = context.result_log(&id_of(view));
    Ok(topic_id(context.cluster(), &topic).await?.is_some())
}

pub(crate) async fn delete(context: &ViewContext, view: &Definition) -> Result<()> {
    if exists(context, view).await? {
        delete_topic(context, &context.result_log(&id_of(view))).await;
    }
    Ok(())
}

/// The view must have stopped, and the topic for its rows must exist.
pub(crate) async fn save(context: &ViewContext, dropped: &Definition) -> Result<()> {
    let mut writer = Writer::open(context, dropped).await?;
    writer.copy(&dropped.id, &id_of(dropped), dropped).await
}

/// Gives the result log the rows of the `kept` generation, and deletes all others from the view's
/// topic. The workers write the rows there when they resume with a new layout.
pub(crate) async fn restore(
    context: &ViewContext,
    dropped: &Definition,
    kept: &Definition,
) -> Result<()> {
    let mut writer = Writer::open(context, dropped).await?;
    writer.copy(&id_of(kept), &dropped.id, kept).await
}

/// Writes in the place of a dropped view's workers. A step that is repeated does no harm.
struct Writer<'a> {
    context: &'a ViewContext,
    dropped: &'a Definition,
    producer: TransactionalProducer,
}

impl<'a> Writer<'a> {
    async fn open(context: &'a ViewContext, dropped: &'a Definition) -> Result<Self> {
        let config = Config {
            transactional_id: Some(context.result_log(&dropped.id)),
            max_request_size: MAX_RECORD_BYTES as usize,
            ..Config::default()
        };
        let producer = Producer::new(context.cluster(), config).init_transactions();
        let producer = Box::pin(producer).await.map_err(system_error)?;
        Ok(Self {
            context,
            dropped,
            producer,
        })
    }

    /// Makes one log equal another, which has the rows of `author`.
    async fn copy(&mut self, from_id: &str, to_id: &str, author: &Definition) -> Result<()> {
        let wanted = content(self.context, self.dropped, from_id).await?;
        let present = content(self.context, self.dropped, to_id).await?;
        let log = self.context.result_log(to_id);
        let public = (to_id == self.dropped.id).then_some(self.dropped.topic.as_str());

        for kind in [ROW, FAILURE] {
            let mut cursor = vec![kind];
            while let Some(page) = next_page(&present, &mut cursor)? {
                let records = blocking(|| deletions(&page, &wanted, &log, public))?;
                self.commit(records).await?;
            }

            cursor = vec![kind];
            while let Some(page) = next_page(&wanted, &mut cursor)? {
                let records = Vec::from_iter(
                    page.iter()
                        .map(|(key, value)| record(&log, key, Some(value))),
                );
                self.commit(records).await?;
            }
        }

        let marker = Marker {
            generation: author.marker_generation(),
            layout: author.layout,
        };
        let marker = serde_json::to_vec(&marker).map_err(system_error)?;
        self.commit(vec![record(&log, MARKER, Some(&marker))]).await
    }

    async fn commit(&mut self, records: Vec<Record<'_>>) -> Result<()> {
        let transaction = self.producer.begin().await.map_err(system_error)?;
        for record in records {
            // The commit fails if a delivery does.
            drop(transaction.send(record).await.map_err(system_error)?);
        }
        transaction.flush().await;

        // The records have their offsets now, so those of workers that start later follow them.
        let engine = self.context.engine.current();
        let dropped = engine.objects().dropped.get(&self.dropped.topic);
        let latest = dropped.and_then(|(view, _)| view.definition());
        if !latest.is_some_and(|it| it.is_same_generation(self.dropped)) {
            transaction.abort().await.map_err(system_error)?;
            let message = "another session has created the same view";
            return Err(Error::new(codes::SERIALIZATION_FAILURE, message));
        }
        transaction.commit().await.map_err(system_error)
    }
}

async fn content(context: &ViewContext, view: &Definition, id: &str) -> Result<Content> {
    until_stable(context.cluster(), &[&context.result_log(id)]).await?;
    let copy = context.copy(&Definition {
        id: id.to_owned(),
        ..view.clone()
    });
    copy.latest().await
}

/// Returns further entries whose keys begin like the cursor, or `None` after the last.
fn next_page(log: &Content, cursor: &mut Vec<u8>) -> Result<Option<Vec<(Bytes, Bytes)>>> {
    let end = vec![cursor[0] + 1];
    blocking(|| {
        let backend = log.namespace.state.backend();
        let mut page = Vec::new();
        let mut bytes = 0;
        for entry in backend.scan(cursor.clone().into(), end.into(), Order::Ascending) {
            let (key, value) = entry.map_err(system_error)?;
            bytes += key.len() + value.len();
            *cursor = [&key[..], &[0]].concat();
            page.push((key, value));
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok((!page.is_empty()).then_some(page))
    })
}

/// Returns tombstones for the keys that are not wanted, in the log and in the `public` topic.
fn deletions<'a>(
    present: &'a [(Bytes, Bytes)],
    wanted: &Content,
    log: &'a str,
    public: Option<&'a str>,
) -> Result<Vec<Record<'a>>> {
    let mut records = Vec::new();
    for (key, value) in present {
        let other = wanted
            .namespace
            .state
            .backend()
            .get(key)
            .map_err(system_error)?;
        if other.is_none() {
            records.push(record(log, key, None));
        }

        if let Some(topic) = public.filter(|_| key.starts_with(&[ROW]))
            && let Some(row) = LoggedRow::read(value)
            && other
                .as_deref()
                .and_then(LoggedRow::read)
                .is_none_or(|it| it.public_key != row.public_key)
        {
            records.push(record(topic, row.public_key, None));
        }
    }
    Ok(records)
}

fn record<'a>(topic: &'a str, key: &'a [u8], value: Option<&'a [u8]>) -> Record<'a> {
    Record {
        topic,
        key: Some(key),
        value,
        ..Record::default()
    }
}
