//! What becomes of times that are finer than Connect's milliseconds.

use connect_api::config_def::{Config, Key, keys};
use schema::data::{Schema, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precision {
    /// They are integers in their own unit. Those that have no unit are microseconds, since
    /// nanoseconds end in 2262.
    Exact,
    /// Like `Exact`, but those that have no unit are nanoseconds.
    Nanoseconds,
    /// They are Connect's times and timestamps.
    Milliseconds,
}

impl Precision {
    pub fn key() -> Key {
        keys::choice(
            "time.precision.mode",
            &["adaptive", "nanoseconds", "connect"],
            "How fine times in Parquet and ORC are read. `adaptive` gives integers in their \
             unit, and microseconds for ORC and INT96. `nanoseconds` gives nanoseconds for those \
             two. `connect` gives Connect's times and timestamps, which are cut to milliseconds.",
        )
    }

    pub fn new(config: &Config) -> Self {
        match config.lowercase("time.precision.mode").as_str() {
            "connect" => Self::Milliseconds,
            "nanoseconds" => Self::Nanoseconds,
            _ => Self::Exact,
        }
    }

    /// Returns the schema of timestamps that have no unit.
    pub(super) fn schema(self) -> Schema {
        match self {
            Self::Exact => Schema::int64().with_name("io.debezium.time.MicroTimestamp"),
            Self::Nanoseconds => Schema::int64().with_name("io.debezium.time.NanoTimestamp"),
            Self::Milliseconds => Schema::timestamp(),
        }
    }

    /// Returns such a timestamp, or `None` if it needs more than 64 bits.
    pub(super) fn timestamp(self, nanos: i128) -> Option<Value> {
        Some(match self {
            Self::Exact => Value::Int64(nanos.div_euclid(1000).try_into().ok()?),
            Self::Nanoseconds => Value::Int64(nanos.try_into().ok()?),
            Self::Milliseconds => Value::Timestamp(nanos.div_euclid(1_000_000).try_into().ok()?),
        })
    }
}
