//! A priority queue in an operator's store, for rows that wait and for timers.
//!
//! Each commit sorts the entries in memory and stores them in chunks, under the start of their first entry. So a changelog
//! record holds many entries, and only the chunks that overlap the current entry are in memory.
use super::{
    Context, Outcome,
    encoding::{Decoder, behind, from_sortable, sortable, write_bytes},
};
use bytes::Bytes;
use std::{cmp::Reverse, collections::BinaryHeap};

const CHUNK_BYTES: usize = 8 << 10;
/// The key of a chunk has so many bytes of its first entry, besides the time.
const PREFIX_BYTES: usize = 120;
/// Precedes those bytes. Earlier releases wrote keys without them, which must sort first.
const HAS_PREFIX: u8 = 0xff;
/// What an entry takes in memory besides its bytes.
const ENTRY_OVERHEAD: usize = 100;
/// Maximum number of timers that expire at once.
const MAX_EXPIRED: usize = 50_000;

pub(super) struct Queue {
    /// Begins all its keys. Alone, it is the key of `next_number`.
    tag: u8,
    is_open: bool,
    /// Each entry begins with its time.
    entries: BinaryHeap<Reverse<Bytes>>,
    /// The key and the value of the first chunk.
    first_chunk: Option<(Bytes, Bytes)>,
    next_number: i64,
    stored_number: i64,
}

impl Queue {
    pub(super) fn new(tag: u8) -> Self {
        Self {
            tag,
            is_open: false,
            entries: BinaryHeap::new(),
            first_chunk: None,
            next_number: 0,
            stored_number: 0,
        }
    }

    fn open(&mut self, context: &Context<'_, '_>) -> Outcome {
        if !std::mem::replace(&mut self.is_open, true) {
            self.stored_number = context.get(&[self.tag])?.map_or(Ok(0), |number| from_sortable(&number))?;
            self.next_number = self.stored_number;
            self.first_chunk = context.scan(&vec![self.tag, 0].into(), &behind(&[self.tag]), 1)?.pop();
        }
        Ok(())
    }

    /// Returns a number that is larger than all earlier ones.
    pub(super) fn next_number(&mut self, context: &Context<'_, '_>) -> Outcome<[u8; 8]> {
        self.open(context)?;
        self.next_number += 1;
        Ok(sortable(self.next_number))
    }

    /// Adds an entry. Those of one time leave in the order of their bytes.
    pub(super) fn push(&mut self, context: &mut Context<'_, '_>, time: i64, entry: &[u8]) {
        context.hold(entry.len() + ENTRY_OVERHEAD);
        self.entries.push(Reverse([&sortable(time), entry].concat().into()));
    }

    /// Returns the first time in the store and in memory.
    fn first_times(&mut self, context: &Context<'_, '_>) -> Outcome<[i64; 2]> {
        self.open(context)?;
        let stored = self.first_chunk.as_ref().map_or(Ok(i64::MAX), |(key, _)| from_sortable(&key[1..]))?;
        Ok([stored, self.entries.peek().map_or(Ok(i64::MAX), |entry| from_sortable(&entry.0))?])
    }

    pub(super) fn first_time(&mut self, context: &Context<'_, '_>) -> Outcome<Option<i64>> {
        Ok(self.first_times(context)?.into_iter().min().filter(|time| *time < i64::MAX))
    }

    /// Takes the first entry, unless its time is after `until`.
    pub(super) fn pop(&mut self, context: &mut Context<'_, '_>, until: i64) -> Outcome<Option<(i64, Bytes)>> {
        let Some((time, _)) = self.peek(context, until)? else { return Ok(None) };
        Ok(self.entries.pop().map(|entry| (time, entry.0.slice(8..))))
    }

    /// Returns what [`pop`](Self::pop) would take.
    pub(super) fn peek(
        &mut self,
        context: &mut Context<'_, '_>,
        until: i64,
    ) -> Outcome<Option<(i64, &[u8])>> {
        loop {
            let [stored, time] = self.first_times(context)?;
            if stored.min(time) > until {
                return Ok(None);
            }
            let is_next = |(key, _): &mut (Bytes, Bytes)| {
                stored < time
                    || (stored == time && self.entries.peek().is_none_or(|entry| may_precede(key, &entry.0)))
            };
            let Some((key, chunk)) = self.first_chunk.take_if(is_next) else {
                return Ok(self.entries.peek().map(|entry| (time, &entry.0[8..])));
            };
            let mut decoder = Decoder(&chunk);
            while !decoder.0.is_empty() {
                self.entries.push(Reverse(chunk.slice_ref(decoder.bytes()?)));
            }
            context.put(&key, None)?;
            self.first_chunk = context.scan(&key, &behind(&[self.tag]), 1)?.pop();
        }
    }

    /// Takes a bounded number of the timers up to a time, for work that may lag behind.
    pub(super) fn take_expired(
        &mut self,
        context: &mut Context<'_, '_>,
        until: i64,
    ) -> Outcome<Vec<(i64, Bytes)>> {
        let mut timers = Vec::new();
        while timers.len() < MAX_EXPIRED
            && let Some(timer) = self.pop(context, until)?
        {
            timers.push(timer);
        }
        Ok(timers)
    }

    pub(super) fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        let mut entries: Vec<Bytes> =
            std::mem::take(&mut self.entries).into_iter().map(|entry| entry.0).collect();
        entries.sort_unstable();
        let mut entries = entries.iter().peekable();
        while let Some(first) = entries.next() {
            let key = chunk_key(self.tag, first, self.next_number(context)?);
            let mut chunk = Vec::new();
            write_bytes(&mut chunk, first);
            while let Some(entry) = entries.next_if(|entry| chunk.len() + entry.len() <= CHUNK_BYTES) {
                write_bytes(&mut chunk, entry);
            }
            let chunk = Bytes::from(chunk);
            context.put(&key, Some(chunk.clone()))?;
            if self.first_chunk.as_ref().is_none_or(|(first, _)| key < *first) {
                self.first_chunk = Some((key, chunk));
            }
        }
        if std::mem::replace(&mut self.stored_number, self.next_number) != self.next_number {
            context.put(&vec![self.tag].into(), Some(sortable(self.next_number).to_vec().into()))?;
        }
        Ok(())
    }
}

fn chunk_key(tag: u8, first_entry: &[u8], number: [u8; 8]) -> Bytes {
    let (time, rest) = first_entry.split_at(8);
    let (mut prefix, length) = ([0; PREFIX_BYTES], rest.len().min(PREFIX_BYTES));
    prefix[..length].copy_from_slice(&rest[..length]);
    [&[tag][..], time, &[HAS_PREFIX][..], &prefix[..], &number[..]].concat().into()
}

/// Whether the chunk with this key can begin before an entry of the same time. If not, no later chunk can.
fn may_precede(key: &[u8], entry: &[u8]) -> bool {
    let (Some([HAS_PREFIX, prefix @ ..]), Some(entry)) = (key.get(9..10 + PREFIX_BYTES), entry.get(8..))
    else {
        return true;
    };
    let length = entry.len().min(PREFIX_BYTES);
    prefix[..length] <= entry[..length]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(text: &str) -> Vec<u8> {
        [&sortable(5)[..], text.as_bytes()].concat()
    }

    #[test]
    fn a_chunk_stays_in_the_store_until_its_first_entry_is_next() {
        let key = chunk_key(b'w', &entry("bb"), sortable(1));
        assert_eq!(
            ["a", "ba", "bb", "bba", "c"].map(|it| may_precede(&key, &entry(it))),
            [false, false, true, true, true]
        );
        assert!(chunk_key(b'w', &entry("b"), sortable(2)) < key);
    }

    #[test]
    fn a_chunk_of_an_earlier_release_is_read_first() {
        let key = [&b"w"[..], &sortable(5)[..], &sortable(9)[..]].concat();
        assert!(may_precede(&key, &entry("a")));
        assert!(key[..] < chunk_key(b'w', &entry(""), sortable(1))[..]);
    }
}
