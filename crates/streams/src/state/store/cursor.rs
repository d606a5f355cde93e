//! Reads ranges of any kind of store page by page, for processors and for queries.
//!
//! Entries come in the order of their *places*, the keys under which a store has them in the
//! backend:
//!
//! | kind | place |
//! |---|---|
//! | one value for each key | `key` |
//! | windows and sessions | `segment u64`, `key`, times |
//! | versions | `length of the key u32`, `key`, `timestamp` |
//!
//! What stands before the key divides a store into *sections*, and a range of keys is looked up in
//! each of them. The next page begins after a place, so nothing is held between two pages, and
//! another replica of the store can go on.

#[cfg(test)]
mod tests;

use super::{
    KeyRange, State, StoreId, StoreKind, StoreSpec, Stores, Version,
    key_value::{Entries, Writes},
    layout,
    versioned::version_key,
    windowed::{backend_entry, place_in},
};
use crate::{model::error::Error, state::backend::Order};
use bytes::Bytes;
use std::{
    collections::VecDeque,
    ops::{Bound, RangeInclusive},
};

/// What an entry counts in a page besides its key and value. It also bounds the work for entries
/// that do not match.
const ENTRY_OVERHEAD: usize = 128;
/// A cursor begins with a small page, because most scans end early.
const FIRST_PAGE_BYTES: usize = 1 << 10;
const MAX_PAGE_BYTES: usize = 256 << 10;

/// Which entries are read, and in which order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Selection {
    pub(crate) keys: KeyRange,
    /// Selects the windows that start in it, and the sessions and versions that overlap it.
    pub(crate) times: RangeInclusive<i64>,
    pub(crate) order: Order,
}

/// An entry of any kind of store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredEntry {
    /// Orders the entries of a store, also those of different partitions.
    pub(crate) place: Bytes,
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
    /// When the value was set, if the store records that.
    pub(crate) timestamp: Option<i64>,
    /// The start of a window or a session, or the time from which a version is valid.
    pub(crate) start: Option<i64>,
    /// The end of a session, or the time of the next version.
    pub(crate) end: Option<i64>,
}

/// Some entries. There may be none although more pages follow.
#[derive(Debug, Default)]
pub(crate) struct Page {
    pub(crate) entries: Vec<StoredEntry>,
    /// The place after which the next page begins. `None` on the last page.
    pub(crate) next: Option<Bytes>,
}

/// Iterates over a store of a task, with its uncommitted writes. The store may be changed between
/// two entries; the cursor may or may not see such changes.
pub(crate) struct Cursor {
    id: StoreId,
    selection: Selection,
    /// The uncommitted changes of a windowed store, in order.
    window_writes: Option<Writes>,
    entries: VecDeque<StoredEntry>,
    after: Option<Bytes>,
    is_finished: bool,
    page_bytes: usize,
}

impl Cursor {
    pub(crate) fn new(
        id: StoreId,
        keys: KeyRange,
        times: RangeInclusive<i64>,
        order: Order,
    ) -> Self {
        Self {
            id,
            selection: Selection { keys, times, order },
            window_writes: None,
            entries: VecDeque::new(),
            after: None,
            is_finished: false,
            page_bytes: FIRST_PAGE_BYTES,
        }
    }

    pub(crate) fn next(&mut self, stores: &Stores) -> Result<Option<StoredEntry>, Error> {
        while self.entries.is_empty() && !self.is_finished {
            let store = &stores.stores[self.id.0];
            let kind = store.spec.kind;
            let selection = &self.selection;
            let (writes, horizon) = match kind {
                StoreKind::Window { .. } | StoreKind::Session { .. } => {
                    let writes = self.window_writes.get_or_insert_with(|| {
                        let mut writes = Writes::new();
                        store
                            .groups
                            .changes(&selection.keys, |segment, key, suffix, value| {
                                writes.insert(
                                    backend_entry(0, kind, segment, key, suffix).slice(4..),
                                    value.cloned(),
                                );
                            });
                        writes
                    });
                    (&*writes, store.horizon())
                }
                _ => (&store.writes, horizon(kind, store.operator_state)),
            };

            let entries = Entries {
                state: &stores.state,
                number: store.number,
                writes,
            };
            let page = Reader {
                entries,
                kind,
                horizon,
                selection,
            }
            .page(self.after.take(), self.page_bytes)?;
            self.is_finished = page.next.is_none();
            (self.entries, self.after) = (page.entries.into(), page.next);
            self.page_bytes = (self.page_bytes * 4).min(MAX_PAGE_BYTES);
        }
        Ok(self.entries.pop_front())
    }
}

impl State {
    /// Reads committed entries of a store's partition, until they have `max_bytes`.
    pub(crate) fn page(
        &self,
        (spec, partition): (&StoreSpec, i32),
        selection: &Selection,
        after: Option<Bytes>,
        max_bytes: usize,
    ) -> Result<Page, Error> {
        let observed = match spec.kind {
            StoreKind::Versioned { .. } => self.operator_state(&spec.name, partition)?,
            StoreKind::Window { .. } | StoreKind::Session { .. } => self
                .observed(&spec.name, partition)?
                .map(|[observed, _]| observed),
            _ => None,
        };

        let number = self.number(&spec.name, partition, spec.kind)?;
        let entries = Entries {
            state: self,
            number,
            writes: &Writes::new(),
        };
        Reader {
            entries,
            kind: spec.kind,
            horizon: horizon(spec.kind, observed),
            selection,
        }
        .page(after, max_bytes)
    }
}

/// The earliest time that a store keeps, given the largest that it has seen.
fn horizon(kind: StoreKind, observed: Option<i64>) -> i64 {
    match (kind, observed) {
        (StoreKind::Versioned { history }, Some(observed)) => observed.saturating_sub(history),
        (StoreKind::Window { retention } | StoreKind::Session { retention }, Some(observed)) => {
            observed.saturating_sub(retention).saturating_add(1)
        }
        _ => 0,
    }
}

struct Reader<'a> {
    entries: Entries<'a>,
    kind: StoreKind,
    /// Windows, sessions and versions from before this time have expired.
    horizon: i64,
    selection: &'a Selection,
}

impl Reader<'_> {
    fn page(&self, after: Option<Bytes>, max_bytes: usize) -> Result<Page, Error> {
        let order = self.selection.order;
        let mut page = Page::default();
        if self.selection.times.is_empty() {
            return Ok(page);
        }

        if let (Some(key), 0, None) = (
            self.selection.keys.only_key(),
            self.section_length(),
            &after,
        ) {
            let value = match self.entries.writes.get(key) {
                Some(written) => written.clone(),
                None => self
                    .entries
                    .state
                    .get(&layout::backend_key(self.entries.number, key))?,
            };
            page.entries.extend(
                value
                    .map(|value| self.decode(key, value))
                    .transpose()?
                    .flatten(),
            );
            return Ok(page);
        }

        let mut left = self.places();
        if let Some(after) = after {
            left =
                left.intersect(&beyond(&KeyRange::key(after), order).unwrap_or_else(KeyRange::all));
        }

        let mut bytes = 0;
        while let Some(section) = self.next_section(&left)? {
            let places = self.places_in(&section)?.intersect(&left);
            for entry in self.entries.scan(&places.from, places.to.as_ref(), order) {
                let (place, value) = entry.map_err(Error::State)?;
                bytes += ENTRY_OVERHEAD + place.len() + value.len();
                page.entries.extend(self.decode(&place, value)?);
                if bytes >= max_bytes {
                    page.next = Some(place);
                    return Ok(page);
                }
            }
            let rest =
                beyond(&KeyRange::prefix(section), order).filter(|_| self.section_length() > 0);
            let Some(rest) = rest else { break };
            left = left.intersect(&rest);
        }
        Ok(page)
    }

    fn section_length(&self) -> usize {
        match self.kind {
            StoreKind::KeyValue | StoreKind::Plain | StoreKind::Buffer => 0,
            StoreKind::Versioned { .. } => 4,
            StoreKind::Window { .. } | StoreKind::Session { .. } => 8,
        }
    }

    /// The times in the places of the selected windows or sessions: starts of windows, ends of
    /// sessions.
    fn stored_times(&self) -> RangeInclusive<i64> {
        let times = &self.selection.times;
        let last = if let StoreKind::Session { .. } = self.kind {
            i64::MAX
        } else {
            *times.end()
        };
        (*times.start()).max(self.horizon).max(0)..=last
    }

    /// The sections that can have selected entries.
    fn places(&self) -> KeyRange {
        match (self.kind, self.selection.keys.only_key()) {
            (StoreKind::Window { .. } | StoreKind::Session { .. }, _) => {
                let (first, last) = self.stored_times().into_inner();
                let to = place_in(self.kind.segment(last) + 1, &[]);
                KeyRange {
                    from: place_in(self.kind.segment(first), &[]),
                    to: Some(to),
                }
            }
            (StoreKind::Versioned { .. }, Some(key)) => {
                KeyRange::prefix(version_key(key, 0).slice(..4 + key.len()))
            }
            _ => KeyRange::all(),
        }
    }

    /// What the places of the next section begin with.
    fn next_section(&self, left: &KeyRange) -> Result<Option<Bytes>, Error> {
        let length = self.section_length();
        if length == 0 {
            return Ok(Some(Bytes::new()));
        }
        let Some(place) = self.first_place(left, self.selection.order)? else {
            return Ok(None);
        };
        (place.len() >= length)
            .then(|| Some(place.slice(..length)))
            .ok_or_else(damaged)
    }

    fn first_place(&self, places: &KeyRange, order: Order) -> Result<Option<Bytes>, Error> {
        let first = self
            .entries
            .scan(&places.from, places.to.as_ref(), order)
            .next();
        Ok(first
            .transpose()
            .map_err(Error::State)?
            .map(|(place, _)| place))
    }

    /// The part of a section that has all selected entries. Others may lie in between.
    fn places_in(&self, section: &Bytes) -> Result<KeyRange, Error> {
        let Selection { keys, times, .. } = self.selection;
        let place = |parts: [&[u8]; 2]| Bytes::from([&section[..], parts[0], parts[1]].concat());

        // One more than the largest time does not fit an `i64`.
        let after = |time: i64| u64::try_from(time).map_or(0, |time| time + 1).to_be_bytes();
        let number = section
            .iter()
            .fold(0, |number, byte| number << 8 | u64::from(*byte));
        let places = match (self.kind, keys.only_key(), &keys.to) {
            (StoreKind::KeyValue | StoreKind::Plain | StoreKind::Buffer, ..) => keys.clone(),
            (StoreKind::Versioned { .. }, Some(key), _) => {
                let up_to = |time| KeyRange {
                    from: place([key, &[]]),
                    to: Some(place([key, &after(time)])),
                };
                let valid_first = self.first_place(&up_to(*times.start()), Order::Descending)?;
                KeyRange {
                    from: valid_first.unwrap_or_else(|| place([key, &[]])),
                    to: up_to(*times.end()).to,
                }
            }
            (_, Some(key), _) => {
                let (first, last) = self.stored_times().into_inner();
                KeyRange {
                    from: place([key, &first.to_be_bytes()]),
                    to: Some(place([key, &after(last)])),
                }
            }
            (_, None, None) => KeyRange {
                from: place([&keys.from, &[]]),
                to: None,
            },
            // A key that `to` begins with is in the range, but its place may come after `to`.
            (StoreKind::Versioned { .. }, None, Some(to)) => {
                let shorter = to.get(..usize::try_from(number).unwrap_or(usize::MAX));
                let to =
                    shorter.map_or_else(|| place([to, &[]]), |key| place([key, &after(i64::MAX)]));
                KeyRange {
                    from: place([&keys.from, &[]]),
                    to: Some(to),
                }
            }
            (_, None, Some(to)) => {
                let interval = self.kind.segment_interval().cast_unsigned();
                let later = number
                    .saturating_add(1)
                    .saturating_mul(interval)
                    .to_be_bytes();
                let shorter = (0..to.len())
                    .filter(|length| later[..] > to[*length..])
                    .map(|length| &to[..length]);
                let shorter = shorter
                    .filter(|key| **key >= *keys.from)
                    .map(|key| place([key, &later]));
                KeyRange {
                    from: place([&keys.from, &[]]),
                    to: shorter.chain([place([to, &[]])]).max(),
                }
            }
        };
        Ok(places.intersect(&KeyRange::prefix(section.clone())))
    }

    /// Returns the entry at a place if it is selected.
    fn decode(&self, place: &Bytes, value: Bytes) -> Result<Option<StoredEntry>, Error> {
        let Selection { keys, times, .. } = self.selection;
        let mut entry = StoredEntry {
            place: place.clone(),
            key: place.clone(),
            value,
            timestamp: None,
            start: None,
            end: None,
        };

        if self.kind.is_stamped() {
            let (timestamp, value) = layout::split_stamped(&entry.value).ok_or_else(damaged)?;
            (entry.timestamp, entry.value) = (Some(timestamp), value);
        }

        let is_selected = match self.kind {
            StoreKind::KeyValue | StoreKind::Plain | StoreKind::Buffer => true,
            StoreKind::Window { .. } | StoreKind::Session { .. } => {
                let (end, suffix) = self
                    .kind
                    .split(place)
                    .filter(|(end, _)| *end >= 8)
                    .ok_or_else(damaged)?;
                entry.key = place.slice(8..end);
                (entry.start, entry.end) = match self.kind {
                    StoreKind::Session { .. } => {
                        (Some(suffix.session_start()), Some(suffix.time()))
                    }
                    _ => (Some(suffix.time()), None),
                };
                self.stored_times().contains(&suffix.time()) && entry.start <= Some(*times.end())
            }
            StoreKind::Versioned { .. } => {
                let end = place
                    .len()
                    .checked_sub(8)
                    .filter(|end| *end >= 4)
                    .ok_or_else(damaged)?;
                entry.key = place.slice(4..end);

                let Version {
                    timestamp, value, ..
                } = Version::read((place.clone(), entry.value))?;
                let Some(value) = value.filter(|_| timestamp <= *times.end()) else {
                    return Ok(None);
                };

                let later = KeyRange::new(Bound::Excluded(place.clone()), Bound::Unbounded);
                let later = later.intersect(&KeyRange::prefix(place.slice(..end)));
                let next = self.first_place(&later, Order::Ascending)?;
                entry.end = next.and_then(|next| Some(i64::from_be_bytes(*next.last_chunk()?)));
                (entry.value, entry.timestamp, entry.start) =
                    (value, Some(timestamp), Some(timestamp));
                entry
                    .end
                    .is_none_or(|end| end > self.horizon.max(*times.start()))
            }
        };
        Ok((is_selected && keys.contains(&entry.key)).then_some(entry))
    }
}

/// The places that a scan in this order reaches after a range. `None` if there are none.
fn beyond(passed: &KeyRange, order: Order) -> Option<KeyRange> {
    Some(match order {
        Order::Ascending => KeyRange {
            from: passed.to.clone()?,
            to: None,
        },
        Order::Descending => KeyRange {
            from: Bytes::new(),
            to: Some(passed.from.clone()),
        },
    })
}

fn damaged() -> Error {
    Error::State("an entry of a store is too short".into())
}
