//! A priority queue in an operator's store, for rows that wait and for timers.
//!
//! Each commit sorts the entries in memory and stores them in pages, under the start of their
//! first entry. So a changelog record holds many entries, and only the pages that overlap the
//! current entry are in memory.
use super::{
    Context, Outcome,
    encoding::{Decoder, behind, from_sortable, sortable, write_bytes, write_number},
};
use bytes::Bytes;
use std::{
    cmp::Ordering,
    collections::{BinaryHeap, binary_heap::PeekMut},
    ops::Range,
};

const PAGE_BYTES: usize = 16 << 10;
/// The key of a page has so many bytes of its first entry, besides the time.
const PREFIX_BYTES: usize = 120;
/// What an entry takes in memory besides its bytes.
const ENTRY_OVERHEAD: usize = 40;
/// Maximum number of timers that expire at once.
const MAX_EXPIRED: usize = 50_000;

pub(super) struct Queue {
    /// Begins all its keys. Alone, it is the key of `next_number`.
    tag: u8,
    is_open: bool,
    unsorted: Unsorted,
    /// The pages that are being read. They are no longer in the store.
    cursors: BinaryHeap<Cursor>,
    /// The key and the value of the first page.
    first_page: Option<(Bytes, Bytes)>,
    next_number: i64,
    stored_number: i64,
}

/// New entries, in one buffer.
#[derive(Default)]
struct Unsorted {
    bytes: Vec<u8>,
    entries: Vec<(i64, Range<usize>)>,
    first_time: Option<i64>,
}

impl Unsorted {
    fn push(&mut self, time: i64, entry: &[u8]) {
        self.entries
            .push((time, self.bytes.len()..self.bytes.len() + entry.len()));
        self.bytes.extend_from_slice(entry);
        self.first_time = Some(self.first_time.map_or(time, |first| first.min(time)));
    }

    /// Takes all entries in their order. In a page, each follows its distance in time from the one
    /// before.
    fn take_pages(&mut self, max_bytes: usize) -> Vec<Bytes> {
        let Self {
            bytes, mut entries, ..
        } = std::mem::take(self);
        entries.sort_by(|one, other| {
            one.0
                .cmp(&other.0)
                .then_with(|| bytes[one.1.clone()].cmp(&bytes[other.1.clone()]))
        });

        let mut entries = entries.into_iter().peekable();
        let mut pages = Vec::new();
        while entries.peek().is_some() {
            let mut page = Vec::new();
            let mut previous = 0;
            while let Some((time, entry)) = entries
                .next_if(|(_, entry)| page.is_empty() || page.len() + entry.len() <= max_bytes)
            {
                write_number(
                    &mut page,
                    time.wrapping_sub(std::mem::replace(&mut previous, time)),
                );
                write_bytes(&mut page, &bytes[entry]);
            }
            pages.push(page.into());
        }
        pages
    }
}

/// An entry of a page. The earliest is the greatest, as a heap needs it.
struct Cursor {
    time: i64,
    range: Range<usize>,
    page: Bytes,
}

impl Cursor {
    fn new(page: Bytes) -> Outcome<Self> {
        let mut cursor = Self {
            time: 0,
            range: 0..0,
            page,
        };
        cursor.advance().map(|_| cursor)
    }

    fn entry(&self) -> &[u8] {
        &self.page[self.range.clone()]
    }

    /// Moves to the next entry, and returns whether there is one.
    fn advance(&mut self) -> Outcome<bool> {
        let mut decoder = Decoder(&self.page[self.range.end..]);
        if decoder.0.is_empty() {
            return Ok(false);
        }
        self.time = self.time.wrapping_add(decoder.number()?);
        let length = decoder.bytes()?.len();
        let end = self.page.len() - decoder.0.len();
        self.range = end - length..end;
        Ok(true)
    }
}

impl Ord for Cursor {
    fn cmp(&self, other: &Self) -> Ordering {
        other
            .time
            .cmp(&self.time)
            .then_with(|| other.entry().cmp(self.entry()))
    }
}

impl PartialOrd for Cursor {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Cursor {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Cursor {}

impl Queue {
    pub(super) fn new(tag: u8) -> Self {
        Self {
            tag,
            is_open: false,
            unsorted: Unsorted::default(),
            cursors: BinaryHeap::new(),
            first_page: None,
            next_number: 0,
            stored_number: 0,
        }
    }

    fn open(&mut self, context: &Context<'_, '_>) -> Outcome {
        if !std::mem::replace(&mut self.is_open, true) {
            self.stored_number = context
                .get(&[self.tag])?
                .map_or(Ok(0), |number| from_sortable(&number))?;
            self.next_number = self.stored_number;
            self.first_page = context
                .scan(&vec![self.tag, 0].into(), &behind(&[self.tag]), 1)?
                .pop();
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
        self.unsorted.push(time, entry);
    }

    /// Returns the first time in the store and in memory.
    fn first_times(&mut self, context: &Context<'_, '_>) -> Outcome<[i64; 2]> {
        self.open(context)?;
        let stored = self
            .first_page
            .as_ref()
            .map_or(Ok(i64::MAX), |(key, _)| from_sortable(&key[1..]))?;
        let sorted = self.cursors.peek().map_or(i64::MAX, |cursor| cursor.time);
        Ok([
            stored,
            self.unsorted
                .first_time
                .map_or(sorted, |first| first.min(sorted)),
        ])
    }

    pub(super) fn first_time(&mut self, context: &Context<'_, '_>) -> Outcome<Option<i64>> {
        Ok(self
            .first_times(context)?
            .into_iter()
            .min()
            .filter(|time| *time < i64::MAX))
    }

    /// Takes the first entry, unless its time is after `until`.
    pub(super) fn pop(
        &mut self,
        context: &mut Context<'_, '_>,
        until: i64,
    ) -> Outcome<Option<(i64, Bytes)>> {
        let Some((time, _)) = self.peek(context, until)? else {
            return Ok(None);
        };
        let Some(mut cursor) = self.cursors.peek_mut() else {
            return Ok(None);
        };
        let entry = cursor.page.slice(cursor.range.clone());
        if !cursor.advance()? {
            PeekMut::pop(cursor);
        }
        Ok(Some((time, entry)))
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

            if self.unsorted.first_time == Some(time) {
                for page in self.unsorted.take_pages(usize::MAX) {
                    self.cursors.push(Cursor::new(page)?);
                }
            }

            let is_next = |(key, _): &mut (Bytes, Bytes)| {
                stored < time
                    || (stored == time
                        && self
                            .cursors
                            .peek()
                            .is_none_or(|cursor| may_precede(key, cursor.entry())))
            };

            let Some((key, page)) = self.first_page.take_if(is_next) else {
                return Ok(self.cursors.peek().map(|cursor| (time, cursor.entry())));
            };
            self.cursors.push(Cursor::new(page)?);
            context.put(&key, None)?;
            self.first_page = context.scan(&key, &behind(&[self.tag]), 1)?.pop();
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
        for mut cursor in std::mem::take(&mut self.cursors) {
            self.unsorted.push(cursor.time, cursor.entry());
            while cursor.advance()? {
                self.unsorted.push(cursor.time, cursor.entry());
            }
        }

        for page in self.unsorted.take_pages(PAGE_BYTES) {
            let first = Cursor::new(page.clone())?;
            let key = page_key(
                self.tag,
                (first.time, first.entry()),
                self.next_number(context)?,
            );
            context.put(&key, Some(page.clone()))?;
            if self
                .first_page
                .as_ref()
                .is_none_or(|(first, _)| key < *first)
            {
                self.first_page = Some((key, page));
            }
        }

        if std::mem::replace(&mut self.stored_number, self.next_number) != self.next_number {
            context.put(
                &vec![self.tag].into(),
                Some(sortable(self.next_number).to_vec().into()),
            )?;
        }
        Ok(())
    }
}

fn page_key(tag: u8, (time, first_entry): (i64, &[u8]), number: [u8; 8]) -> Bytes {
    let mut prefix = [0; PREFIX_BYTES];
    let length = first_entry.len().min(PREFIX_BYTES);
    prefix[..length].copy_from_slice(&first_entry[..length]);
    [&[tag][..], &sortable(time), &prefix, &number]
        .concat()
        .into()
}

/// Whether the page with this key can begin before an entry of the same time. If not, no later
/// page can.
fn may_precede(key: &[u8], entry: &[u8]) -> bool {
    let length = entry.len().min(PREFIX_BYTES);
    key.get(9..9 + length) <= Some(&entry[..length])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_stays_in_the_store_until_its_first_entry_is_next() {
        let key = page_key(b'w', (5, b"bb"), sortable(1));
        assert_eq!(
            ["a", "ba", "bb", "bba", "c"].map(|it| may_precede(&key, it.as_bytes())),
            [false, false, true, true, true]
        );
        assert!(page_key(b'w', (5, b"b"), sortable(2)) < key);
    }

    #[test]
    fn pages_have_their_entries_in_order() {
        let entries = [
            (i64::MIN, "z"),
            (5, ""),
            (5, "a"),
            (5, "longer than a page"),
            (i64::MAX - 1, "b"),
        ];

        let mut unsorted = Unsorted::default();
        let mut expected = entries.iter().map(|it| (it.0, it.1.as_bytes()));
        expected
            .clone()
            .rev()
            .for_each(|(time, entry)| unsorted.push(time, entry));

        for page in unsorted.take_pages(16) {
            let mut cursor = Cursor::new(page).unwrap();
            let mut has_entry = true;
            while has_entry {
                assert_eq!(Some((cursor.time, cursor.entry())), expected.next());
                has_entry = cursor.advance().unwrap();
            }
        }
        assert_eq!(expected.next(), None);
    }
}
