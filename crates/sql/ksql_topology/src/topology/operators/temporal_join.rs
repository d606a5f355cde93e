//! FOR SYSTEM_TIME AS OF. Each row waits until the watermark has passed it, and then reads the
//! version of its time.
//!
//! The versions of a key are stored with the newest first, and a deletion is an empty one. When a
//! version is older than the retention, those that it has replaced are deleted.
use super::{
    Context, Horizon, Input, Outcome,
    encoding::{Decoder, behind, from_sortable, key_of, sortable, write_row},
    groups::{GROUP, Groups, delete_all},
    queue::Queue,
    waiting::{WaitingRows, send},
};
use crate::{
    eval::LogEntry,
    plan::{JoinType, Operator, OperatorKind},
    topology::{Host, edges::Key, rows::Row},
};
use bytes::Bytes;
use std::sync::Arc;
use streams::{EventTimeOperator, Record};

pub(super) struct TemporalJoin {
    plan: Arc<Operator>,
    /// The number of the table's columns.
    width: usize,
    rows: WaitingRows,
    /// The keys, by the times of their versions.
    expiry: Queue,
    horizon: Horizon,
    /// The time of the latest row that has left.
    joined: Horizon,
    /// The time of the latest deletion, if rows have event times.
    deleted: Horizon,
    /// The version that keys had at the time `newest_at`, as far as rows have asked for them.
    newest: Groups<Option<Version>>,
    newest_at: i64,
    /// Whether rows have their times from a column, and deletions from their records.
    has_event_times: bool,
    host: Arc<Host>,
}

/// The time of a version, and its row unless it is a deletion.
type Version = (i64, Option<Row>);

fn version_key(key: &[u8], time: i64) -> Bytes {
    [key, &sortable(!time)].concat().into()
}

fn version_at(context: &Context<'_, '_>, key: &[u8], time: i64) -> Outcome<Option<Version>> {
    let Some((found, row)) = context
        .scan(&version_key(key, time), &behind(key), 1)?
        .pop()
    else {
        return Ok(None);
    };
    Ok(Some((
        !from_sortable(&found[key.len()..])?,
        (!row.is_empty()).then(|| Decoder(&row).row()).transpose()?,
    )))
}

impl TemporalJoin {
    pub(super) fn new(
        plan: &Arc<Operator>,
        width: usize,
        has_event_times: bool,
        host: &Arc<Host>,
    ) -> Self {
        Self {
            plan: Arc::clone(plan),
            width,
            rows: WaitingRows::new(false),
            expiry: Queue::new(b'e'),
            horizon: Horizon::new(b'x'),
            joined: Horizon::new(b'y'),
            deleted: Horizon::new(b'z'),
            newest: Groups::new(),
            newest_at: -1,
            has_event_times,
            host: Arc::clone(host),
        }
    }
}

impl EventTimeOperator<Key, Input, Row> for TemporalJoin {
    fn process(&mut self, context: &mut Context<'_, '_>, record: Record<(), Input>) -> Outcome {
        let time = record.timestamp;
        let horizon = self.horizon.get(context)?;
        let Some(columns) = &record.value.key else {
            let Some(row) = &record.value.new else {
                return Ok(());
            };
            if time <= horizon
                && version_at(context, &key_of(GROUP, row, &self.plan.partition), time)?.is_none()
            {
                return context.drop_late();
            }
            return self
                .rows
                .push(context, &self.plan, row, (time, &record.headers));
        };

        let key = key_of(GROUP, columns, &Vec::from_iter(0..columns.len()));
        // A deletion was written some time after it happened. It cannot outrank a row behind it.
        if self.has_event_times && record.value.new.is_some() {
            let deleted_until = self.deleted.get(context)?;
            while time < deleted_until
                && let Some((deleted_at, None)) = version_at(context, &key, deleted_until)?
                && deleted_at > time
            {
                context.put(&version_key(&key, deleted_at), None)?;
            }
        } else if self.has_event_times {
            self.deleted.raise(context, time)?;
        }

        // The versions between this one and the next may have expired.
        if time <= horizon
            && version_at(context, &key, horizon + 1)?.is_some_and(|(next, _)| next > time)
        {
            return context.drop_late();
        }

        if let delay @ 0.. = self.joined.get(context)? - time {
            let message = format!(
                "A version of the table has come after rows that are up to {delay} ms later. \
                 Those with its key have missed it."
            );
            (self.host.log)(LogEntry {
                message,
                cause: "mainstem.sql.grace.period.ms is too short".to_owned(),
            });
        }

        if self.plan.retention_ms.is_some() {
            self.expiry.push(context, time, &key);
        }
        self.newest.take();

        let mut entry = Vec::new();
        record
            .value
            .new
            .iter()
            .for_each(|row| write_row(&mut entry, row));
        context.put(&version_key(&key, time), Some(entry.into()))
    }

    fn advance(&mut self, context: &mut Context<'_, '_>) -> Outcome<Option<i64>> {
        let plan = &*self.plan;
        let due = self.rows.due(context, &self.plan);

        // They are kept only over a pause.
        let mut newest = std::mem::replace(&mut self.newest, Groups::new());
        if std::mem::replace(&mut self.newest_at, due) != due {
            newest.take();
        }

        loop {
            if context.should_pause(1) {
                self.newest = newest;
                return self.rows.queue.first_time(context);
            }

            let Some(mut record) = self.rows.pop(context, due, self.width)? else {
                break;
            };
            let key = key_of(GROUP, &record.value, &plan.partition);
            let start = record.value.len() - self.width;
            self.joined.raise(context, record.timestamp)?;

            let version =
                match newest.get(context, &key, &mut |context| version_at(context, &key, due))? {
                    _ if plan
                        .partition
                        .iter()
                        .any(|column| record.value[*column].is_null()) =>
                    {
                        None
                    }
                    Some((time, _)) if *time > record.timestamp => {
                        version_at(context, &key, record.timestamp)?
                    }
                    version => version.clone(),
                };

            match version.and_then(|(_, row)| row) {
                Some(row) => Arc::make_mut(&mut record.value)[start..].clone_from_slice(&row),
                None if matches!(plan.kind, OperatorKind::TemporalJoin(JoinType::Inner)) => {
                    continue;
                }
                None => {}
            }
            send(context, record)?;
        }

        let joined = self.joined.get(context)?;
        let passed = due.min(context.expiry_time(joined));
        for (time, key) in self
            .expiry
            .take_expired(context, passed - plan.retention_ms.unwrap_or(0))?
        {
            let Some(version) = context.get(&version_key(&key, time))? else {
                continue;
            };
            let is_deletion = version.is_empty();
            if delete_all(
                context,
                &key,
                &version_key(&key, if is_deletion { time } else { time - 1 }),
            )? {
                self.horizon.raise(context, time - 1)?;
            }
        }
        self.rows.queue.first_time(context)
    }

    fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        self.newest.take();
        self.horizon.flush(context)?;
        self.joined.flush(context)?;
        self.deleted.flush(context)?;
        self.rows.queue.flush(context)?;
        self.expiry.flush(context)
    }
}
