//! The source of a query, with the steps that are fused into it: the check of the key's partition,
//! a filter and a projection.
//!
//! Most records take a shortcut. They are decoded into a buffer, and only the columns of the result
//! are moved into a row. Whatever is unusual, errors included, takes the general way through
//! [`Reader::row`], which has the rules.
use super::{
    Flow, Relation, Result, TopologyBuilder,
    edges::{DecodedValue, EdgeKeys, EdgeValues, Key, KeySerde, Reader, source_key_codec},
    evaluator::Evaluator,
    failures::Tally,
    placement::PartitionCheck,
    rows::{Filter, Row, Select, assign, build_row},
};
use crate::{
    eval::Scratch,
    format::Codec,
    plan::{SourceStep, Step},
    text::Expression,
};
use schema::data::Value;
use std::{
    cell::Cell,
    sync::{Arc, OnceLock},
};
use streams::{BoxError, Consumed, InputRecord, Record, Shortcut, SourceSteps, StreamRecord};

thread_local! {
    static BUFFERS: Cell<Option<Box<Buffers>>> = const { Cell::new(None) };
}

struct Buffers {
    /// All NULL between two records.
    row: Vec<Value>,
    key: Vec<u8>,
    scratch: Scratch,
}

/// Its steps are set while the topology is built, and run in the order of the fields.
pub(super) struct RowSource {
    pub reader: Arc<Reader>,
    keys: Codec,
    key_width: usize,
    width: usize,
    count: Arc<Tally>,
    pub check: OnceLock<Arc<PartitionCheck>>,
    pub filter: OnceLock<(Filter, Evaluator)>,
    pub select: OnceLock<Select>,
    pub drops_tombstones: OnceLock<()>,
    /// Set if the next step replaces the keys, so that results need none.
    pub ignores_keys: OnceLock<()>,
}

impl RowSource {
    /// Whether a filter can come next. It would run ahead of its turn, so it must call no function.
    pub(super) fn can_filter(&self, condition: &Expression) -> bool {
        self.filter.get().is_none()
            && self.select.get().is_none()
            && !condition
                .any(&|part| matches!(part, Expression::Call(_)) || part.as_clock().is_some())
    }

    #[inline]
    fn try_shortcut(
        &self,
        input: &InputRecord,
        partition: i32,
        buffers: &mut Buffers,
    ) -> Option<Shortcut<Key, Row>> {
        let row = &mut buffers.row[..self.width];
        let key_start = self.width - self.key_width;
        let timestamp = self
            .reader
            .read_quickly(input, partition, &self.keys, row)?;
        let is_kept = match self.filter.get() {
            Some((filter, _)) => filter.try_keep(row, &mut buffers.scratch)?,
            None => true,
        };
        let check = self.check.get();
        let needs_key = input.key.is_some()
            && (check.is_some() || (is_kept && self.ignores_keys.get().is_none()));
        let mut key = needs_key.then(|| build_row(&row[key_start..], assign));

        if let Some(check) = check
            && let Some(columns) = key
        {
            let checked = Key {
                columns,
                window: None,
            };
            check
                .is_well_placed(&checked, partition, &mut buffers.key)
                .then_some(())?;
            key = Some(checked.columns);
        }

        if !is_kept {
            return Some(Shortcut::FilteredOut(timestamp));
        }
        let row = match self.select.get() {
            Some(select) => select.take(row)?,
            None => row.iter_mut().map(std::mem::take).collect(),
        };

        // With the allocation first, the record is written straight into it.
        let memory = Box::new_uninit();
        let headers = input.headers.clone();
        let key = key.map(|columns| Key {
            columns,
            window: None,
        });
        Some(Shortcut::Record(Box::write(
            memory,
            Record {
                key,
                value: Some(row),
                timestamp,
                headers,
            },
        )))
    }
}

impl SourceSteps<Key, DecodedValue, Row> for RowSource {
    fn apply(
        &self,
        record: StreamRecord<Key, DecodedValue>,
        position: (i32, i64),
        wall_time: i64,
    ) -> std::result::Result<Option<StreamRecord<Key, Row>>, BoxError> {
        let mut record = self.reader.row(record, position)?;
        self.count.add(wall_time);
        if let (Some(check), Some(key)) = (self.check.get(), &record.key) {
            check.require(key, position.0)?;
        }

        let Some(row) = &mut record.value else {
            return Ok(
                (self.filter.get().is_none() && self.drops_tombstones.get().is_none())
                    .then_some(record),
            );
        };

        if self
            .filter
            .get()
            .is_some_and(|(filter, evaluator)| !evaluator.run(|scratch| filter.keeps(row, scratch)))
        {
            return Ok(None);
        }

        if let Some(select) = self.select.get() {
            *row = select
                .pick(row)
                .expect("a fused projection computes nothing");
        }
        Ok(Some(record))
    }

    fn shortcut(&self, input: &InputRecord, partition: i32) -> Shortcut<Key, Row> {
        let mut buffers = BUFFERS.take().unwrap_or_else(|| {
            Box::new(Buffers {
                row: Vec::new(),
                key: Vec::new(),
                scratch: Scratch::new(0, 0),
            })
        });

        if buffers.row.len() < self.width {
            buffers.row.resize(self.width, Value::Null);
        }
        let found = self.try_shortcut(input, partition, &mut buffers);
        for value in &mut buffers.row[..self.width] {
            value.set_with(|| Value::Null);
        }

        BUFFERS.set(Some(buffers));
        found.unwrap_or(Shortcut::None)
    }

    fn count_shortcut(&self, wall_time: i64) {
        self.count.add(wall_time);
    }
}

/// A source whose results are those of a step, and go nowhere else.
pub(super) struct OpenSource {
    /// The address of the step in its plan.
    step: usize,
    source: Arc<RowSource>,
}

impl TopologyBuilder<'_> {
    /// Reads a topic. Rows get what expressions can see besides the value.
    pub(super) fn source(&mut self, step: &SourceStep) -> Result<Relation> {
        let schema = &step.source_schema;
        let topic = &step.topic_name;
        let window = step.window_info;
        self.state
            .header_columns
            .extend(schema.headers().map(|column| column.name.clone()));

        let key = schema.key_fields();
        let columns = schema.processing(window.is_some()).fields();
        let keys = source_key_codec(step, &self.host)?;
        let reader = Reader::new(step, &key, self.host.topic(topic, false))?;
        let reader = Arc::new(reader.watching_fractions(self.host.fraction_log()));
        let timestamps = Arc::clone(&reader);
        // The timestamp of such a tombstone is no event time, and may be far ahead of the rows.
        let has_timeless_tombstones =
            step.timestamp_column.is_some() && !self.table_topics.contains(topic);

        // A record without a time fails in `Reader::row`, which says why. It must not move the
        // stream time.
        let consumed = Consumed::with(
            EdgeKeys(KeySerde::new(keys.clone(), &key, window)),
            EdgeValues(Arc::clone(&reader)),
        )
        .decoded_timestamps(move |record, latest| {
            let time = timestamps.time(record).unwrap_or(latest.max(0));
            match record.value {
                None | Some(Ok(None)) if has_timeless_tombstones => time.min(latest.max(0)),
                _ => time,
            }
        });
        let source = Arc::new(RowSource {
            width: reader.width(),
            reader,
            keys,
            key_width: key.len(),
            count: self.state.layout.counts.read.of(topic),
            check: OnceLock::new(),
            filter: OnceLock::new(),
            select: OnceLock::new(),
            drops_tombstones: OnceLock::new(),
            ignores_keys: OnceLock::new(),
        });
        assert!(
            !(self.topics.contains_key(topic) && self.is_read_once(topic)),
            "each step is built once"
        );

        let stream = self.topics.entry(topic.clone()).or_insert_with(|| {
            self.sources.insert(topic.clone(), Arc::clone(&source));
            self.builder
                .stream_with_steps::<Key, DecodedValue, Row>(topic, consumed, source)
        });
        Ok(Relation {
            flow: Flow::Stream(stream.clone()),
            key,
            columns,
            window,
        })
    }

    fn is_read_once(&self, topic: &str) -> bool {
        self.planned_topics
            .iter()
            .filter(|planned| *planned == topic)
            .count()
            == 1
    }

    /// Returns the source of a topic that only one step reads.
    pub(super) fn unshared_source(&self, topic: &str) -> Option<Arc<RowSource>> {
        self.sources
            .get(topic)
            .filter(|_| self.is_read_once(topic))
            .cloned()
    }

    /// Notes that the results of a step come straight from a source, so that the next step may be
    /// fused into it.
    pub(super) fn keep_open(&mut self, step: &Step, source: Option<Arc<RowSource>>) {
        self.open_source = source.map(|source| OpenSource {
            step: std::ptr::from_ref(step).addr(),
            source,
        });
    }

    /// Returns that source, right after the step was built.
    pub(super) fn take_open(&mut self, step: &Step) -> Option<Arc<RowSource>> {
        self.open_source
            .take()
            .filter(|open| open.step == std::ptr::from_ref(step).addr())
            .map(|open| open.source)
    }
}

#[cfg(test)]
mod tests;
