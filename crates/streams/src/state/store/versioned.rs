//! Versioned stores: the values that a key had, with their timestamps, as far back as the history
//! of the store.

use super::{StoreId, Stores, detached, kind::StoreKind};
use crate::{
    model::{
        error::Error,
        record::{Headers, OutputRecord, Partitioning},
    },
    state::backend::Order,
};
use bytes::{BufMut, Bytes, BytesMut};
use std::sync::Arc;

/// What a key was at some time.
pub(crate) struct Version {
    pub(crate) timestamp: i64,
    pub(crate) value: Option<Bytes>,
    forgotten: bool,
}

/// The first byte of a version.
const DELETED: u8 = 0;
const VALUE: u8 = 1;
/// A deletion at the very time of the value that it deletes. Kafka keeps no trace of these two, so
/// that an earlier value that comes late may be the latest again.
const FORGOTTEN: u8 = 2;

impl Version {
    pub(super) fn read((place, value): (Bytes, Bytes)) -> Result<Self, Error> {
        let broken = || Error::State("a version is broken".into());
        let timestamp = i64::from_be_bytes(*place.last_chunk().ok_or_else(broken)?);
        let kind = *value.first().ok_or_else(broken)?;
        Ok(Self {
            timestamp,
            value: (kind == VALUE).then(|| value.slice(1..)),
            forgotten: kind == FORGOTTEN,
        })
    }
}

/// What became of a value that was put.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Put {
    Latest,
    /// A later value is known.
    Earlier,
    /// It is older than the history, and was not put.
    TooLate,
}

impl Stores {
    /// The version of a key that was valid at a time, or the last one. Its value is `None` if the
    /// key was deleted.
    pub(crate) fn version(
        &self,
        id: StoreId,
        key: &[u8],
        at: Option<i64>,
    ) -> Result<Option<Version>, Error> {
        let observed = self.latest_time(id).min(self.stores[id.0].watermark);
        let StoreKind::Versioned { history } = self.kind(id) else {
            return Ok(None);
        };

        if let Some(at) = at.filter(|at| *at < observed - history) {
            // All that is known of that time is that the last version may have been there already.
            return Ok(self
                .version(id, key, None)?
                .filter(|version| version.timestamp <= at));
        }

        let from = version_key(key, 0);
        let to = version_key(key, at.map_or(i64::MAX, |at| at.saturating_add(1)));
        let newest = self.scan(id, &from, Some(&to), Order::Descending).next();
        newest
            .map(|entry| Version::read(entry.map_err(Error::State)?))
            .transpose()
    }

    /// Adds a version, and forgets those that are older than the history.
    pub(crate) fn put_version(
        &mut self,
        id: StoreId,
        key: &Bytes,
        timestamp: i64,
        value: Option<Bytes>,
    ) -> Result<Put, Error> {
        let StoreKind::Versioned { history } = self.kind(id) else {
            return Ok(Put::TooLate);
        };
        if let Some(topic) = &self.stores[id.0].changelog {
            self.log.push(OutputRecord {
                topic: Arc::clone(topic),
                partition: Partitioning::To(self.partition),
                timestamp,
                key: Some(detached(key.clone())),
                value: value.clone().map(detached),
                headers: Headers::default(),
            });
        }

        let observed = self.latest_time(id);
        let watermark = self.stores[id.0].watermark;
        if timestamp < observed.min(watermark) - history {
            return Ok(Put::TooLate);
        }

        let horizon = observed.max(timestamp).min(watermark) - history;
        self.set_operator_state(id, observed.max(timestamp));
        let last = self.version(id, key, None)?;
        let latest = match &last {
            Some(last) if last.timestamp > timestamp => {
                let before = self.version(id, key, Some(last.timestamp - 1))?;
                let nothing = before
                    .is_none_or(|before| before.value.is_none() && before.timestamp <= timestamp);
                let forgotten = last.forgotten && nothing;
                if forgotten {
                    self.stores[id.0].write(version_key(key, last.timestamp), None);
                }
                forgotten
            }
            _ => true,
        };

        let replaces = last.is_some_and(|last| last.timestamp == timestamp && last.value.is_some());
        let bytes = match value {
            Some(value) => [&[VALUE][..], &value].concat().into(),
            None => Bytes::from_static(if replaces { &[FORGOTTEN] } else { &[DELETED] }),
        };
        self.stores[id.0].write(version_key(key, timestamp), Some(bytes));

        let from = version_key(key, 0);
        let to = version_key(key, horizon.max(0));
        let old: Result<Vec<_>, Error> = self
            .scan(id, &from, Some(&to), Order::Descending)
            .map(|entry| entry.map_err(Error::State))
            .collect();

        for (index, (place, value)) in old?.into_iter().enumerate() {
            // The newest of the old ones is still valid at the horizon, unless it says that there
            // is nothing.
            if index > 0 || value.first() != Some(&VALUE) {
                self.stores[id.0].write(place, None);
            }
        }
        Ok(if latest { Put::Latest } else { Put::Earlier })
    }
}

/// `length u32 | key | timestamp i64`: the length keeps the versions of a key together.
pub(super) fn version_key(key: &[u8], timestamp: i64) -> Bytes {
    let mut bytes = BytesMut::with_capacity(12 + key.len());
    bytes.put_u32(u32::try_from(key.len()).unwrap_or(u32::MAX));
    bytes.put_slice(key);
    bytes.put_i64(timestamp);
    bytes.freeze()
}
