//! Pure: a position in a change stream, as a source offset of either original. Keys that begin with
//! `mainstem_` are ours.

use super::copy::CopyPosition;
use crate::bson::{Bson, Document, read_json, write_json::JsonStyle};
use base::hex::from_hex;
use base64::{Engine, prelude::BASE64_STANDARD};
use connect_api::{
    Error, Result,
    record::{SourceOffset, SourceOffsets, SourcePartition, document},
};
use serde_json::Value as Json;

const GENERATION: &str = "mainstem_generation";
const REPLICA_SET: &str = "mainstem_replica_set";
const LAST_EVENT: &str = "mainstem_last_event";
const OPLOG_ENTRY: &str = "mainstem_oplog_entry";
const COPIED: &str = "mainstem_copied";
const SIGNAL: &str = "mainstem_signal";

/// How a stream is told to go on behind a token.
#[derive(Clone, Copy)]
pub(super) enum TokenOption {
    /// This one also passes a drop or a rename.
    StartAfter,
    /// Amazon DocumentDB knows only this one.
    ResumeAfter,
}

impl TokenOption {
    fn name(self) -> &'static str {
        match self {
            Self::StartAfter => "startAfter",
            Self::ResumeAfter => "resumeAfter",
        }
    }
}

#[derive(Clone, Default, PartialEq)]
pub(crate) struct Position {
    pub(super) token: Option<Document>,
    /// Where the stream begins while there is no token.
    pub(super) start_time: Option<u64>,
    /// A copy must end before the stream goes on. The text is the signal that asked for it, or
    /// empty.
    pub(super) copy: Option<String>,
    /// How far that copy is.
    pub(super) copied: Option<CopyPosition>,
    /// Changes with each fresh start. It is the id of a loss, so that accepting one accepts no
    /// later one.
    pub(super) generation: String,
    pub(super) replica_set: Option<String>,
    /// The cluster time of the last event. A restored server lacks that event.
    pub(super) last_event: Option<u64>,
    /// The time of an entry of the oplog behind the last copy. It shows a restore also if there has
    /// been no event.
    pub(super) oplog_entry: Option<u64>,
}

impl Position {
    pub(super) fn at_time(time: u64) -> Self {
        Self {
            start_time: Some(time),
            generation: time.to_string(),
            ..Self::default()
        }
    }

    pub(super) fn time(&self) -> Option<u64> {
        self.token.as_ref().map_or(self.start_time, time_of)
    }

    /// Returns the option of `$changeStream` for going on here.
    pub(super) fn start(&self, option: TokenOption) -> Document {
        match (&self.token, self.start_time) {
            (Some(token), _) => Document::of(option.name(), token.clone()),
            (None, Some(time)) => Document::of("startAtOperationTime", Bson::Timestamp(time)),
            (None, None) => Document::default(),
        }
    }
}

/// Returns the positions whose name differs from that of a partition at most in its hosts.
pub(super) fn at_other_addresses(
    partition: &SourcePartition,
    stored: &SourceOffsets,
) -> Vec<Position> {
    let Some(scope) = scope_of(partition) else {
        return Vec::new();
    };
    stored
        .iter()
        .filter(|(other, _)| scope_of(other) == Some(scope))
        .filter_map(|(_, offset)| OffsetFormat::MongoDb.read(offset).ok()?)
        .collect()
}

/// By default, MongoDB's connector names its offset `mongodb://HOSTS/SCOPE`.
fn scope_of(partition: &SourcePartition) -> Option<&str> {
    let (_, address) = partition.get("ns")?.as_str()?.split_once("://")?;
    Some(address.split_once('/')?.1)
}

/// Returns the cluster time with which a resume token begins.
pub(super) fn time_of(token: &Document) -> Option<u64> {
    u64::from_str_radix(token.text("_data")?.strip_prefix("82")?.get(..16)?, 16).ok()
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OffsetFormat {
    MongoDb,
    Debezium,
}

impl OffsetFormat {
    /// Returns `None` for a copy that an original began without a token.
    pub(crate) fn read(self, offset: &SourceOffset) -> Result<Option<Position>> {
        let text = |key: &str| offset.get(key).and_then(Json::as_str);
        let number = |key: &str| offset.get(key).and_then(Json::as_u64);
        let is_copying =
            offset.contains_key("copy") || offset.get("initsync") == Some(&Json::Bool(true));
        let token = match self {
            Self::MongoDb => text("_id").and_then(|json| read_json::document(json).ok()),
            Self::Debezium => text("resume_token").and_then(debezium_token),
        };
        let mut position = Position {
            token: token.filter(|token| token.get("_data").is_some()),
            start_time: number("sec")
                .filter(|seconds| *seconds > 0)
                .map(|seconds| (seconds << 32) | number("ord").unwrap_or(0)),
            copy: text(SIGNAL).or(is_copying.then_some("")).map(str::to_owned),
            copied: text(COPIED).and_then(CopyPosition::parse),
            generation: String::new(),
            replica_set: text(REPLICA_SET).map(str::to_owned),
            oplog_entry: text(OPLOG_ENTRY).and_then(|time| time.parse().ok()),
            last_event: text(LAST_EVENT).and_then(|time| time.parse().ok()),
        };

        if position.token.is_none() && position.start_time.is_none() {
            let error = Error::new(format!(
                "the offset {} has no valid resume token; set or reset it",
                serde_json::json!(offset)
            ));
            return if is_copying { Ok(None) } else { Err(error) };
        }

        position.generation = text(GENERATION)
            .map_or_else(|| position.time().unwrap_or(0).to_string(), str::to_owned);
        Ok(Some(position))
    }

    pub(crate) fn write(self, position: &Position) -> Option<SourceOffset> {
        let token = position.token.as_ref()?;
        let time = position.time().unwrap_or(0);
        let mut fields: Vec<(&str, Json)> = match self {
            Self::MongoDb => vec![("_id", JsonStyle::RELAXED.document(token).into())],
            Self::Debezium => vec![
                ("sec", (time >> 32).into()),
                ("ord", (time as u32).into()),
                (
                    "resume_token",
                    BASE64_STANDARD.encode(token.encode().ok()?).into(),
                ),
            ],
        };

        match (position.copy.as_deref(), self) {
            (None, _) => {}
            (Some(""), Self::MongoDb) => fields.push(("copy", "true".into())),
            (Some(""), Self::Debezium) => fields.push(("initsync", true.into())),
            (Some(signal), _) => fields.push((SIGNAL, signal.into())),
        }

        if position.copy.is_some()
            && let Some(text) = position.copied.as_ref().and_then(CopyPosition::to_text)
        {
            fields.push((COPIED, text.into()));
        }

        fields.push((GENERATION, position.generation.as_str().into()));
        fields.extend(
            position
                .replica_set
                .as_deref()
                .map(|id| (REPLICA_SET, Json::from(id))),
        );

        for (key, time) in [
            (LAST_EVENT, position.last_event),
            (OPLOG_ENTRY, position.oplog_entry),
        ] {
            fields.extend(time.map(|time| (key, Json::from(time.to_string()))));
        }
        Some(document(fields))
    }
}

/// Older versions of Debezium store the token's `_data`, and newer ones the whole token in Base64.
fn debezium_token(text: &str) -> Option<Document> {
    match from_hex(text) {
        Some(_) => Some(Document::of("_data", text)),
        None => Document::decode(&BASE64_STANDARD.decode(text).ok()?).ok(),
    }
}
