//! Pure: keeps keys of any length in a map whose keys have at most 65,535 bytes, as fjall's do.
//!
//! All keys that begin with the same 65,535 bytes share one stored entry, a *bucket*. Its key is
//! those bytes, and its value lists the rest of each key with its value. So the order of keys
//! stays, and a batch is still one atomic write. Shorter keys are stored as they are.

use super::{Entry, Order, WriteBatch, sort_entries};
use crate::model::error::BoxError;
use base::CollectOrdered;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use std::{collections::BTreeMap, ops::Bound};

const LIMIT: usize = u16::MAX as usize;
/// Begins the value of a bucket. Earlier versions stored the value of a key of exactly [`LIMIT`]
/// bytes without one.
const MARKER: &[u8] = b"\xff\0mainstem bucket of long keys 1\0";

/// Values by the rest of their keys.
type Bucket = BTreeMap<Bytes, Bytes>;
type Scan<'a> = Box<dyn Iterator<Item = Entry> + 'a>;
type Found = Result<Option<Bytes>, BoxError>;

/// Returns the value of a key. `get_stored` reads the map.
pub(super) fn get(key: &[u8], get_stored: impl FnOnce(&[u8]) -> Found) -> Found {
    let Some((head, rest)) = key.split_at_checked(LIMIT) else {
        return get_stored(key);
    };
    let Some(stored) = get_stored(head)? else {
        return Ok(None);
    };
    Ok(decode(stored)?
        .get(rest)
        .map(|value| Bytes::copy_from_slice(value)))
}

/// Returns the entries with `from <= key < to`. `scan_stored` scans the map in the same order.
pub(super) fn scan<'a>(
    from: Bytes,
    to: Bytes,
    order: Order,
    scan_stored: impl FnOnce((Bound<Bytes>, Bound<Bytes>)) -> Scan<'a>,
) -> Scan<'a> {
    if from >= to {
        return Box::new(std::iter::empty());
    }
    let end = if to.len() > LIMIT {
        Bound::Included(head(&to))
    } else {
        Bound::Excluded(to.clone())
    };
    let mut stored = scan_stored((Bound::Included(head(&from)), end));
    let mut unpacked = Vec::new();
    Box::new(std::iter::from_fn(move || {
        loop {
            if let Some(entry) = unpacked.pop() {
                return Some(Ok(entry));
            }
            let (head, bucket) = match stored.next()? {
                Ok((key, value)) if key.len() == LIMIT => (key, decode(value)),
                entry => return Some(entry),
            };
            let entries = match bucket {
                Ok(bucket) => bucket
                    .into_iter()
                    .map(|(rest, value)| (joined(&head, &rest), value)),
                Err(error) => return Some(Err(error)),
            };
            unpacked.extend(entries.filter(|(key, _)| (&from..&to).contains(&key)));
            if order == Order::Ascending {
                unpacked.reverse();
            }
        }
    }))
}

/// Returns a batch with the same effect and no key that is too long.
pub(super) fn shorten(
    batch: WriteBatch,
    get_stored: impl Fn(&[u8]) -> Found,
) -> Result<WriteBatch, BoxError> {
    let bounds = || batch.cleared.iter().flat_map(|(from, to)| [from, to]);
    let keys = bounds().chain(batch.entries.iter().map(|(key, _)| key));
    let mut buckets: BTreeMap<Bytes, Bucket> = keys
        .filter(|key| key.len() >= LIMIT)
        .map(|key| (head(key), Bucket::new()))
        .collect_map();
    if buckets.is_empty() {
        return Ok(batch);
    }

    for (head, bucket) in &mut buckets {
        *bucket = get_stored(head)?
            .map(decode)
            .transpose()?
            .unwrap_or_default();
        bucket.retain(|rest, _| {
            let key = joined(head, rest);
            !batch
                .cleared
                .iter()
                .any(|(from, to)| (from..to).contains(&&key))
        });
    }

    let mut entries = Vec::with_capacity(batch.entries.len());
    for (key, value) in batch.entries {
        match (buckets.get_mut(&head(&key)), value) {
            (Some(bucket), Some(value)) => drop(bucket.insert(key.slice(LIMIT..), value)),
            (Some(bucket), None) => drop(bucket.remove(&key[LIMIT..])),
            (None, value) => entries.push((key, value)),
        }
    }

    entries.extend(
        buckets
            .into_iter()
            .map(|(head, bucket)| (head, encode(&bucket))),
    );
    sort_entries(&mut entries);

    // A bucket at the edge of a range is written again, with what is left of it.
    let cleared = batch
        .cleared
        .iter()
        .map(|(from, to)| (head(from), head(to)))
        .collect();
    Ok(WriteBatch { cleared, entries })
}

fn head(key: &Bytes) -> Bytes {
    key.slice(..key.len().min(LIMIT))
}

fn joined(head: &[u8], rest: &[u8]) -> Bytes {
    [head, rest].concat().into()
}

/// `None` deletes an empty bucket.
fn encode(bucket: &Bucket) -> Option<Bytes> {
    let mut bytes = BytesMut::from(MARKER);
    for part in bucket.iter().flat_map(|(rest, value)| [rest, value]) {
        bytes.put_u64(part.len() as u64);
        bytes.put_slice(part);
    }
    (!bucket.is_empty()).then(|| bytes.freeze())
}

fn decode(mut stored: Bytes) -> Result<Bucket, BoxError> {
    if !stored.starts_with(MARKER) {
        return Ok(Bucket::from([(Bytes::new(), stored)]));
    }
    stored.advance(MARKER.len());

    let part = |stored: &mut Bytes| {
        let length = stored
            .try_get_u64()
            .ok()
            .and_then(|length| usize::try_from(length).ok());
        let length = length.filter(|length| *length <= stored.len());
        length
            .map(|length| stored.split_to(length))
            .ok_or("an entry with a long key is damaged")
    };

    let mut bucket = Bucket::new();
    while !stored.is_empty() {
        bucket.insert(part(&mut stored)?, part(&mut stored)?);
    }
    Ok(bucket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_an_earlier_version_stored_under_the_longest_key_is_found() {
        let stored = |_: &[u8]| Ok(Some(Bytes::from_static(b"value")));
        assert_eq!(get(&vec![1; LIMIT], stored).unwrap().unwrap(), "value");
        assert_eq!(get(&vec![1; LIMIT + 1], stored).unwrap(), None);
    }
}
