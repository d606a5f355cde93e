//! Pure: how a view keeps its rows in the state.
//!
//! The key of a row is `1`, the table's key with each `0` as `0 255`, then `0 0`, and then the
//! window. That keeps the order of keys, and the windows of a key together. Its value is the
//! record, with its partition. A deleted row has a record without a value.
//!
//! A record of a key that a later one in another partition hides is noted under `2`, the table's
//! key, and its partition. Compaction does not remove it, so DELETE must know it.
use bytes::{Buf as _, BufMut as _, Bytes};
use streams::InputRecord;

/// The key of the checkpoint.
pub(super) const CHECKPOINT: Bytes = Bytes::from_static(&[0]);
const ROW: u8 = 1;
const HIDDEN: u8 = 2;

pub(super) fn row_key(key: &[u8], window: &[u8]) -> Bytes {
    ended(ROW, key, 0, window)
}

pub(super) fn hidden_key(key: &[u8], partition: i32) -> Bytes {
    ended(HIDDEN, key, 0, &partition.to_be_bytes())
}

/// Returns from where to where the hidden records of a key are.
pub(super) fn hidden_range(key: &[u8]) -> (Bytes, Bytes) {
    (ended(HIDDEN, key, 0, &[]), ended(HIDDEN, key, 1, &[]))
}

/// Returns the first key after all rows of a key, or after all rows.
pub(super) fn after(key: Option<&[u8]>) -> Bytes {
    key.map_or(Bytes::from_static(&[ROW + 1]), |key| {
        ended(ROW, key, 1, &[])
    })
}

fn ended(kind: u8, key: &[u8], end: u8, window: &[u8]) -> Bytes {
    let mut bytes = Vec::with_capacity(key.len() + window.len() + 3);
    bytes.push(kind);
    for byte in key {
        bytes.push(*byte);
        if *byte == 0 {
            bytes.push(u8::MAX);
        }
    }
    bytes.extend([0, end]);
    bytes.extend(window);
    bytes.into()
}

pub(super) fn write_row(partition: i32, record: &InputRecord) -> Bytes {
    fn put(bytes: &mut Vec<u8>, part: Option<&[u8]>) {
        bytes.put_i32(
            part.and_then(|part| i32::try_from(part.len()).ok())
                .unwrap_or(-1),
        );
        bytes.put_slice(part.unwrap_or_default());
    }

    let length = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
    let mut bytes = Vec::with_capacity(28 + length(&record.key) + length(&record.value));
    bytes.put_i32(partition);
    bytes.put_i64(record.offset);
    bytes.put_i64(record.timestamp);
    put(&mut bytes, record.key.as_deref());
    put(&mut bytes, record.value.as_deref());
    for (name, value) in record.headers.iter() {
        put(&mut bytes, Some(name.as_bytes()));
        put(&mut bytes, value.as_deref());
    }
    bytes.into()
}

/// `None` if the row is damaged.
pub(super) fn read_row(mut bytes: Bytes) -> Option<(i32, InputRecord)> {
    fn take(bytes: &mut Bytes) -> Option<Option<Bytes>> {
        let Ok(length) = usize::try_from(bytes.try_get_i32().ok()?) else {
            return Some(None);
        };
        (length <= bytes.len()).then(|| Some(bytes.split_to(length)))
    }
    let partition = bytes.try_get_i32().ok()?;
    let offset = bytes.try_get_i64().ok()?;
    let timestamp = bytes.try_get_i64().ok()?;
    let key = take(&mut bytes)?;
    let value = take(&mut bytes)?;
    let mut headers = Vec::new();

    while !bytes.is_empty() {
        headers.push((
            String::from_utf8(take(&mut bytes)??.to_vec()).ok()?,
            take(&mut bytes)?,
        ));
    }

    Some((
        partition,
        InputRecord {
            offset,
            timestamp,
            key,
            value,
            headers: headers.into_iter().collect(),
        },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_windows_of_a_key_lie_together_in_the_order_of_keys() {
        let keys: [&[u8]; 5] = [b"", b"\0", b"a", b"a\0", b"ab"];
        let rows = keys
            .iter()
            .flat_map(|key| [row_key(key, &[]), row_key(key, &[255; 8]), after(Some(key))]);
        assert!(
            [CHECKPOINT]
                .into_iter()
                .chain(rows)
                .chain([after(None)])
                .is_sorted_by(|one, next| one < next)
        );
    }

    #[test]
    fn a_row_is_read_as_it_was_written() {
        let headers = [("a".to_owned(), None), (String::new(), Some("b".into()))]
            .into_iter()
            .collect();
        let record = InputRecord {
            offset: 7,
            timestamp: 9,
            key: Some(Bytes::new()),
            value: Some("v".into()),
            headers,
        };
        let row = write_row(3, &record);
        assert_eq!(read_row(row.slice(..row.len() - 1)), None);
        assert_eq!(read_row(row), Some((3, record)));
    }
}
