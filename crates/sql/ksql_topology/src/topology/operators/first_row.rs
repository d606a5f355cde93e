//! The deduplication that keeps the first row. The store has the time of that row for each
//! partition.
use super::{
    Context, Input, Outcome,
    encoding::{from_sortable, key_of, sortable},
    groups::GROUP,
    queue::Queue,
    retention_clock,
    waiting::{WaitingRows, send},
};
use crate::{
    plan::Operator,
    topology::{Host, edges::Key, rows::Row},
};
use schema::data::Value;
use std::sync::Arc;
use streams::{EventTimeOperator, Record};

pub(super) struct FirstRow {
    plan: Arc<Operator>,
    rows: WaitingRows,
    /// The partitions, by the times of their first rows.
    expiry: Queue,
    host: Arc<Host>,
}

impl FirstRow {
    pub(super) fn new(plan: &Arc<Operator>, host: &Arc<Host>) -> Self {
        Self {
            plan: Arc::clone(plan),
            rows: WaitingRows::new(!plan.order.is_empty()),
            host: Arc::clone(host),
            expiry: Queue::new(b'e'),
        }
    }

    fn is_forgotten(&self, first: i64, time: i64) -> bool {
        self.plan
            .retention_ms
            .is_some_and(|retention| time - first > retention)
    }
}

fn first_time(context: &Context<'_, '_>, key: &[u8]) -> Outcome<Option<i64>> {
    context
        .get(key)?
        .map(|time| from_sortable(&time))
        .transpose()
}

impl EventTimeOperator<Key, Input, Row> for FirstRow {
    fn process(&mut self, context: &mut Context<'_, '_>, record: Record<(), Input>) -> Outcome {
        let Some(row) = &record.value.new else {
            return Ok(());
        };
        let time = record.timestamp;
        let due = self.rows.due(context, &self.plan);
        if time < due
            && (self.is_forgotten(time, retention_clock(due, &self.host))
                || first_time(context, &key_of(GROUP, row, &self.plan.partition))? > Some(time))
        {
            return context.drop_late();
        }
        self.rows
            .push(context, &self.plan, row, (time, &record.headers))
    }

    fn advance(&mut self, context: &mut Context<'_, '_>) -> Outcome<Option<i64>> {
        let due = self.rows.due(context, &self.plan);
        loop {
            if context.should_pause(1) {
                return self.rows.queue.first_time(context);
            }
            let Some(mut record) = self.rows.pop(context, due, 1)? else {
                break;
            };

            let key = key_of(GROUP, &record.value, &self.plan.partition);
            let time = record.timestamp;
            if first_time(context, &key)?.is_some_and(|first| !self.is_forgotten(first, time)) {
                continue;
            }
            if self.plan.retention_ms.is_some() {
                self.expiry.push(context, time, &key);
            }

            context.put(&key.into(), Some(sortable(time).to_vec().into()))?;
            let last = record.value.len() - 1;
            Arc::make_mut(&mut record.value)[last] = Value::Int64(1);
            send(context, record)?;
        }

        for (time, key) in self.expiry.take_expired(
            context,
            retention_clock(due, &self.host) - 1 - self.plan.retention_ms.unwrap_or(0),
        )? {
            if first_time(context, &key)? == Some(time) {
                context.put(&key, None)?;
            }
        }
        self.rows.queue.first_time(context)
    }

    fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        self.rows.queue.flush(context)?;
        self.expiry.flush(context)
    }
}
