//! The snapshots of tables, materialized views and sources, in one form.
use super::{
    moment::Moment,
    subscriber::{Subscriber, visible_columns},
};
use crate::{
    catalog::{
        definition::Definition,
        relation::Relation,
        stored_table::{StoredTable, TableTopics},
    },
    cluster::brokers::system_error,
    relations::sources::{
        copy::{KeyedRows, row_definition},
        decoder::{BadRecords, SourceDecoder},
        service::SourceSnapshot,
    },
    runtime::indexed_rows::RowSnapshot,
    views::creation::COMPACTION_LAG_MS,
};
use base::hex::to_hex;
use bytes::Bytes;
use client::{Admin, Cluster, restores::highest_epoch};
use query::{Result, Value};
use ring::digest::{SHA256, digest};
use sql_topology::view::results::{LoggedRow, ROW};
use std::{collections::BTreeMap, sync::Arc};
use streams::{InputRecord, backend::Order};
use table::RowCodec;

const IDENTITY_BYTES: usize = 6;

/// A relation at one moment.
pub(super) struct Snapshot {
    pub moment: Moment,
    /// It has a record for each change.
    pub topic: String,
    /// The first offset of each partition, if retention can move that.
    pub starts: Vec<i64>,
    pub rows: Rows,
    /// What a query would be told.
    pub warnings: Vec<String>,
}

pub(super) enum Rows {
    Table {
        rows: Box<table::Snapshot>,
        codec: Arc<RowCodec>,
        columns: Vec<usize>,
    },
    View(RowSnapshot),
    Keyed(KeyedRows, Arc<SourceDecoder>),
    /// Each record is a row.
    Appended(Arc<SourceDecoder>),
}

/// The visible columns of a key's row, or `None` if it has none.
pub(super) struct Change {
    pub key: String,
    pub row: Option<Vec<Value>>,
}

impl Snapshot {
    /// Returns the latest one. Only a source has a decoder.
    pub(super) fn take(
        subscriber: &Subscriber,
        decoder: Option<&Arc<SourceDecoder>>,
    ) -> Result<Self> {
        let view = subscriber.current_view()?;
        let time_ms = subscriber.adhoc.environment.now();

        let mut snapshot = match (
            view.stored().zip(view.table_topics()),
            view.definition(),
            decoder,
        ) {
            (Some((table, topics)), ..) => Self::of_table(subscriber, &view, table, topics)?,
            (_, Some(definition), _) => Self::of_view(subscriber, definition)?,
            (.., Some(decoder)) => Self::of_source(subscriber, &view, decoder)?,
            _ => unreachable!("the router admits only relations with a topic"),
        };

        let cluster = subscriber.adhoc.sources.cluster()?;
        snapshot.moment.leader_epoch = subscriber.wait(leader_epoch(cluster, &snapshot.topic))?;
        snapshot.moment.time_ms = time_ms;
        Ok(snapshot)
    }

    fn of_table(
        subscriber: &Subscriber,
        view: &Relation,
        table: &StoredTable,
        topics: &TableTopics,
    ) -> Result<Self> {
        let codec = Arc::new(RowCodec::new(&table.versions));
        let wanted = BTreeMap::from([(table.id.clone(), codec)]);
        let mut found =
            subscriber.wait(subscriber.adhoc.stored.snapshots(&topics.journal, &wanted))?;
        let rows = found.remove(&table.id).expect("each table has a snapshot");

        // A new column changes all rows, and writes no record.
        let columns = Vec::from_iter(visible_columns(view).into_iter().map(|(index, _)| index));
        let mut identity = topics.rows.id.clone();
        for column in columns
            .iter()
            .map(|it| &table.versions.current().columns[*it])
        {
            identity += &format!(" {} {} {}", column.id, column.type_name, column.modifier);
        }

        let partition = rows.state().partition();
        Ok(Self {
            moment: Moment {
                records: partition.records.cast_signed(),
                ..moment(&identity, vec![partition.end])
            },
            topic: topics.rows.name.clone(),
            starts: Vec::new(),
            warnings: rows.warnings(),
            rows: Rows::Table {
                codec: table.codec_for(&rows),
                rows: Box::new(rows),
                columns,
            },
        })
    }

    fn of_view(subscriber: &Subscriber, view: &Definition) -> Result<Self> {
        let views = &subscriber.adhoc.materialized;
        let found = subscriber.wait(views.snapshot(view, &Vec::new()))?;
        Ok(Self {
            moment: moment(
                &format!("{} {}", view.result_log_id, view.layout),
                vec![found.end],
            ),
            topic: views.result_log(view),
            starts: Vec::new(),
            rows: Rows::View(found.rows),
            warnings: found.warnings,
        })
    }

    fn of_source(
        subscriber: &Subscriber,
        view: &Relation,
        decoder: &Arc<SourceDecoder>,
    ) -> Result<Self> {
        let SourceSnapshot { extent, keyed_rows } =
            subscriber.wait(subscriber.adhoc.sources.snapshot(view.id, decoder))?;
        let warning = keyed_rows
            .as_ref()
            .and_then(|it| subscriber.warning_of(&it.bad_records));

        let mut moment = moment(&format!("{} {}", extent.topic_id, view.id), extent.ends);
        moment.definition = Some(short_hash(&row_definition(decoder.source())));
        Ok(Self {
            moment,
            topic: extent.topic,
            starts: extent.starts,
            rows: match keyed_rows {
                Some(rows) => Rows::Keyed(rows, Arc::clone(decoder)),
                None => Rows::Appended(Arc::clone(decoder)),
            },
            warnings: Vec::from_iter(warning),
        })
    }
}

impl Rows {
    /// Hands on every row of a relation with keys.
    pub(super) fn for_each(&self, mut take: impl FnMut(Change) -> Result<()>) -> Result<()> {
        match self {
            Self::Table {
                rows,
                codec,
                columns,
            } => rows.records().try_for_each(|record| {
                let record = record?;
                take(self.change(&record.key, codec.decode(&record, columns)?))
            }),
            Self::View(rows) => {
                let mut entries =
                    rows.entries()
                        .scan(vec![ROW].into(), vec![ROW + 1].into(), Order::Ascending);
                entries.try_for_each(|entry| {
                    let (key, value) = entry.map_err(system_error)?;
                    take(self.change(&key, Some(view_row(&value)?)))
                })
            }
            Self::Keyed(rows, _) => {
                let mut last_key = Bytes::new();
                loop {
                    let page = rows.page_after(&last_key)?;
                    if page.is_empty() {
                        return Ok(());
                    }
                    for (key, row) in page {
                        take(self.change(&key, Some(row)))?;
                        last_key = key;
                    }
                }
            }
            Self::Appended(_) => Ok(()),
        }
    }

    /// Returns what this moment has for the key of an earlier record.
    pub(super) fn change_for(
        &self,
        partition: i32,
        record: &InputRecord,
        bad: &mut BadRecords,
    ) -> Result<Option<Change>> {
        Ok(match (self, record.key.as_deref()) {
            (
                Self::Table {
                    rows,
                    codec,
                    columns,
                },
                Some(key),
            ) => {
                let row = rows
                    .record(codec, key)?
                    .map(|it| codec.decode(&it, columns));
                Some(self.change(key, row.transpose()?.flatten()))
            }
            (Self::View(rows), Some(key @ [ROW, ..])) => {
                let value = rows.entries().get(key).map_err(system_error)?;
                Some(self.change(key, value.as_deref().map(view_row).transpose()?))
            }
            (Self::Keyed(rows, decoder), _) => match decoder.decode(partition, record)?.key {
                Some(key) => Some(self.change(&key, rows.get(&key)?)),
                None => None,
            },
            (Self::Appended(decoder), _) => {
                let row = decoder
                    .decode(partition, record)?
                    .row
                    .inspect_err(|error| bad.add(error));
                row.unwrap_or_default().map(|mut row| {
                    row.truncate(decoder.source().description.columns.len());
                    Change {
                        key: format!("{partition}-{}", record.offset),
                        row: Some(row),
                    }
                })
            }
            (Self::Table { .. } | Self::View(_), _) => None,
        })
    }

    /// Whether compaction can be the reason that a topic has fewer records after a moment of this
    /// age than expected. Otherwise the missing offsets are transaction markers.
    pub(super) fn may_be_compacted(&self, age_ms: i64) -> bool {
        /// Compaction spares the active segment, and looks for work only every few seconds.
        const RECENT_MS: i64 = 5_000;

        match self {
            Self::Table { .. } => true,
            Self::View(_) => age_ms >= COMPACTION_LAG_MS / 2,
            Self::Keyed(..) => age_ms >= RECENT_MS,
            Self::Appended(_) => false,
        }
    }

    fn change(&self, key: &[u8], row: Option<Vec<Value>>) -> Change {
        let key = match self {
            Self::View(_) => to_hex(key),
            _ => String::from_utf8_lossy(key).into_owned(),
        };
        Change { key, row }
    }
}

fn moment(identity: &str, ends: Vec<i64>) -> Moment {
    Moment {
        identity: short_hash(identity),
        definition: None,
        time_ms: 0,
        leader_epoch: 0,
        records: ends.iter().sum(),
        ends,
    }
}

fn short_hash(text: &str) -> String {
    to_hex(&digest(&SHA256, text.as_bytes()).as_ref()[..IDENTITY_BYTES])
}

/// Known metadata is recent enough, because no fetch succeeds with an epoch from before a restore.
async fn leader_epoch(cluster: &Cluster, name: &str) -> Result<i32> {
    let known = cluster
        .metadata()
        .topics
        .get(name)
        .map(|it| highest_epoch(it));
    if let Some(epoch @ 0..) = known {
        return Ok(epoch);
    }

    let topic = Admin::new(cluster)
        .describe_topic(name)
        .await
        .map_err(system_error)?;
    Ok(highest_epoch(&topic).max(0))
}

fn view_row(value: &[u8]) -> Result<Vec<Value>> {
    let row = LoggedRow::read(value).and_then(|it| query::algebra::decode_row(it.columns));
    row.ok_or_else(|| system_error("a row of the materialized view is damaged"))
}
