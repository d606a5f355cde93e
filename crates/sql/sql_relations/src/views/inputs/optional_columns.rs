//! Lets a row go on although a value does not fit a column on which the result does not depend.
//!
//! A trunk reads the columns of all its members. It marks such a value, and only the members that
//! read it fail. A view without windows reads the time of a watermark, and goes on without one.
use incremental::{MissingValue, ViewPlan};
use query::{Result, Value};
use row_formats::{decoding::decoder::SourceDecoder, source::TopicSource};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};
use streams::InputRecord;

/// Reads a bad record again, column by column.
pub(crate) struct OptionalColumns {
    /// Reads all other columns of the row.
    required: SourceDecoder,
    /// Each has the position of its column in the row. They ascend.
    optional: Vec<(usize, SourceDecoder)>,
    is_for_trunk: bool,
    /// An earlier release would take a placeholder for a value.
    is_upgrade_confirmed: Arc<AtomicBool>,
}

impl OptionalColumns {
    /// Returns `None` if a plan needs all that it reads of the source with this index. `open` makes
    /// a decoder of some columns.
    pub(crate) fn of(
        plan: &ViewPlan,
        (index, source): (usize, &TopicSource),
        is_upgrade_confirmed: Arc<AtomicBool>,
        open: impl Fn(&[usize]) -> Result<SourceDecoder>,
    ) -> Result<Option<Self>> {
        let optional_columns = if plan.is_trunk() {
            plan.passed_columns(index)
        } else {
            let time = source.event_time();
            Vec::from_iter(time.filter(|it| plan.ignores_column(index, *it)))
        };

        let mut required = Vec::new();
        let mut optional = Vec::new();
        for (position, &column) in plan.sources()[index].columns.iter().enumerate() {
            if optional_columns.contains(&column) {
                optional.push((position, open(&[column])?));
            } else {
                required.push(column);
            }
        }
        if optional.is_empty() {
            return Ok(None);
        }

        Ok(Some(Self {
            required: open(&required)?,
            optional,
            is_for_trunk: plan.is_trunk(),
            is_upgrade_confirmed,
        }))
    }

    /// Returns `None` if the record stays bad. It fails only for an outage of the schema registry.
    pub(crate) fn row(&self, partition: i32, record: &InputRecord) -> Result<Option<Vec<Value>>> {
        if !self.is_upgrade_confirmed.load(Relaxed) {
            return Ok(None);
        }
        let Ok(Some(mut row)) = self.required.decode(partition, record)?.row else {
            return Ok(None);
        };

        for (position, decoder) in &self.optional {
            let value = match decoder.decode(partition, record)?.row {
                Ok(values) => values.and_then(|mut it| it.pop()).unwrap_or_default(),
                Err(_) => self.substitute(partition, record),
            };
            row.insert(*position, value);
        }
        Ok(Some(row))
    }

    fn substitute(&self, partition: i32, record: &InputRecord) -> Value {
        if !self.is_for_trunk {
            return Value::Null;
        }

        let missing = MissingValue::BadRecord {
            topic: self.required.source().topic.as_str().into(),
            partition,
            offset: record.offset,
        };
        missing.into_placeholder()
    }
}
