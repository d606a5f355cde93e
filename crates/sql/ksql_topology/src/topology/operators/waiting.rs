//! Rows that wait for the watermark, and leave in the order of time.
use super::{
    Context, Outcome,
    encoding::{Decoder, damaged, write_bytes, write_order, write_row, write_sorted, write_value},
    queue::Queue,
};
use crate::{plan::Operator, topology::rows::Row};
use bytes::Bytes;
use schema::data::Value;
use streams::{Headers, Record};

/// A row, under its partition and its sort keys if it has waited for its peers.
pub(super) type WaitingRow = Record<Bytes, Row>;

pub(super) struct WaitingRows {
    pub queue: Queue,
    /// Whether a result depends on the other rows of its millisecond.
    pub awaits_peers: bool,
    buffer: Vec<u8>,
}

impl WaitingRows {
    pub(super) fn new(awaits_peers: bool) -> Self {
        Self {
            queue: Queue::new(b'w'),
            awaits_peers,
            buffer: Vec::new(),
        }
    }

    /// Returns the latest time whose rows may leave.
    pub(super) fn due(&self, context: &mut Context<'_, '_>, plan: &Operator) -> i64 {
        context.watermark()
            - plan.grace_ms
            - i64::from(self.awaits_peers || context.waits_for_writers())
    }

    /// An entry has the keys, a number for the order of arrival, the row, its headers, and the
    /// length of the keys.
    pub(super) fn push(
        &mut self,
        context: &mut Context<'_, '_>,
        plan: &Operator,
        row: &[Value],
        (time, headers): (i64, &Headers),
    ) -> Outcome {
        let entry = &mut self.buffer;
        entry.clear();
        if self.awaits_peers {
            plan.partition
                .iter()
                .for_each(|column| write_sorted(entry, &row[*column], false, false));
            write_order(entry, row, &plan.order);
        }

        let length = entry.len() as u32;
        entry.extend(self.queue.next_number(context)?);
        write_row(entry, row);
        for (name, value) in headers.iter() {
            write_bytes(entry, name.as_bytes());
            write_value(entry, &value.as_deref().map_or(Value::Null, Value::from));
        }

        entry.extend(length.to_be_bytes());
        self.queue.push(context, time, entry);
        Ok(())
    }

    /// Whether the next row has the time and the keys of this one.
    pub(super) fn has_peer(
        &mut self,
        context: &mut Context<'_, '_>,
        row: &WaitingRow,
    ) -> Outcome<bool> {
        let next = self.queue.peek(context, row.timestamp)?;
        let length = (row.key.len() as u32).to_be_bytes();
        Ok(next.is_some_and(|(_, entry)| entry.starts_with(&row.key) && entry.ends_with(&length)))
    }

    /// Takes the next row up to a time, with room for so many more columns.
    pub(super) fn pop(
        &mut self,
        context: &mut Context<'_, '_>,
        until: i64,
        extra: usize,
    ) -> Outcome<Option<WaitingRow>> {
        let Some((timestamp, mut entry)) = self.queue.pop(context, until)? else {
            return Ok(None);
        };
        let (content, length) = entry.split_last_chunk().ok_or_else(damaged)?;
        let length = u32::from_be_bytes(*length) as usize;
        let mut decoder = Decoder(content.get(length + 8..).ok_or_else(damaged)?);
        let value = decoder.row_with(extra)?;
        let mut headers = Vec::new();

        while !decoder.0.is_empty() {
            let name = String::from_utf8_lossy(decoder.bytes()?).into_owned();
            headers.push((
                name,
                decoder.value()?.as_bytes().map(Bytes::copy_from_slice),
            ));
        }

        entry.truncate(length);
        let headers = if headers.is_empty() {
            Headers::default()
        } else {
            headers.into_iter().collect()
        };
        Ok(Some(Record {
            key: entry,
            value,
            timestamp,
            headers,
        }))
    }
}

pub(super) fn send(
    context: &mut Context<'_, '_>,
    Record {
        value,
        timestamp,
        headers,
        ..
    }: WaitingRow,
) -> Outcome {
    context.forward(Record {
        key: None,
        value: Some(value),
        timestamp,
        headers,
    })
}
