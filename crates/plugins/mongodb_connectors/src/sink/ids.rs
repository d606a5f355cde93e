//! `document.id.strategy`: where the `_id` of a document comes from.

use super::{
    documents::{Documents, Side},
    projection::Projection,
};
use crate::{
    bson::{Bson, UUID_SUBTYPE, read_json},
    settings::{class, invalid},
};
use base::hex::uuid;
use connect_api::{Error, Result, config_def::Config};
use std::sync::{
    LazyLock,
    atomic::{AtomicU64, Ordering},
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    ObjectId,
    Uuid,
    Coordinates,
    FullKey,
    Partial(Side),
    Provided(Side),
    ProvidedUuid(Side),
}

const CLASSES: &[(&str, Origin)] = &[
    ("BsonOidStrategy", Origin::ObjectId),
    ("UuidStrategy", Origin::Uuid),
    ("KafkaMetaDataStrategy", Origin::Coordinates),
    ("FullKeyStrategy", Origin::FullKey),
    ("PartialKeyStrategy", Origin::Partial(Side::Key)),
    ("PartialValueStrategy", Origin::Partial(Side::Value)),
    ("ProvidedInKeyStrategy", Origin::Provided(Side::Key)),
    ("ProvidedInValueStrategy", Origin::Provided(Side::Value)),
    ("UuidProvidedInKeyStrategy", Origin::ProvidedUuid(Side::Key)),
    (
        "UuidProvidedInValueStrategy",
        Origin::ProvidedUuid(Side::Value),
    ),
];

pub(super) struct IdStrategy {
    origin: Origin,
    projection: Projection,
    has_binary_uuids: bool,
    pub(super) overwrites: bool,
}

impl IdStrategy {
    pub(super) fn new(config: &Config) -> Result<Self> {
        const KEY: &str = "document.id.strategy";
        let origin = class(
            KEY,
            config.string(KEY),
            "sink.processor.id.strategy",
            CLASSES,
        )?;
        Ok(Self {
            origin,
            projection: if let Origin::Partial(side) = origin {
                projection(config, side)?
            } else {
                Projection::blocking(&[])
            },
            has_binary_uuids: config.lowercase("document.id.strategy.uuid.format") == "binary",
            overwrites: config.boolean("document.id.strategy.overwrite.existing"),
        })
    }

    pub(super) fn is_partial(&self) -> bool {
        matches!(self.origin, Origin::Partial(_))
    }

    pub(super) fn is_from_offset(&self) -> bool {
        self.origin == Origin::Coordinates
    }

    pub(super) fn is_from_key(&self) -> bool {
        matches!(
            self.origin,
            Origin::FullKey
                | Origin::Partial(Side::Key)
                | Origin::Provided(Side::Key)
                | Origin::ProvidedUuid(Side::Key)
        )
    }

    pub(super) fn id(&self, documents: &mut Documents<'_>) -> Result<Bson> {
        let source = documents.source;
        let id = match self.origin {
            Origin::ObjectId => Some(object_id()),
            Origin::Uuid if self.has_binary_uuids => Some(binary_uuid()),
            Origin::Uuid => Some(uuid(random_uuid()).into()),
            Origin::Coordinates => Some(
                format!(
                    "{}#{}#{}",
                    source.record.topic, source.at.partition, source.offset
                )
                .into(),
            ),
            Origin::FullKey => self.part(documents, Side::Key)?,
            Origin::Partial(side) => self.part(documents, side)?,
            Origin::Provided(side) => documents
                .get(side)?
                .get("_id")
                .filter(|id| **id != Bson::Null)
                .cloned(),
            Origin::ProvidedUuid(side) => match documents.get(side)?.get("_id") {
                Some(id @ Bson::Binary(3 | UUID_SUBTYPE, _)) => Some(id.clone()),
                other => other.and_then(Bson::as_str).and_then(read_json::uuid),
            },
        };
        id.ok_or_else(|| {
            Error::new("the record lacks the `_id` or the fields that document.id.strategy needs")
        })
    }

    /// An empty id would make all such records one document.
    fn part(&self, documents: &mut Documents<'_>, side: Side) -> Result<Option<Bson>> {
        let mut id = documents.get(side)?.clone();
        self.projection.apply(&mut id);
        Ok((!id.0.is_empty()).then(|| id.into()))
    }
}

fn projection(config: &Config, side: Side) -> Result<Projection> {
    let [kind, paths, default_kind, default_paths] = match side {
        Side::Key => [
            "document.id.strategy.partial.key.projection.type",
            "document.id.strategy.partial.key.projection.list",
            "key.projection.type",
            "key.projection.list",
        ],
        Side::Value => [
            "document.id.strategy.partial.value.projection.type",
            "document.id.strategy.partial.value.projection.list",
            "value.projection.type",
            "value.projection.list",
        ],
    };

    let paths = config.list(if config.list(paths).is_empty() {
        default_paths
    } else {
        paths
    });
    match config
        .lowercase(if config.string(kind).is_empty() {
            default_kind
        } else {
            kind
        })
        .as_str()
    {
        "allowlist" | "whitelist" => Ok(Projection::allowing(paths)),
        "blocklist" | "blacklist" => Ok(Projection::blocking(paths)),
        _ => Err(invalid(
            kind,
            &"it must be AllowList or BlockList for this document.id.strategy",
        )),
    }
}

/// The time in seconds, and a counter that begins at random.
pub(super) fn object_id() -> Bson {
    static COUNTER: LazyLock<AtomicU64> = LazyLock::new(|| AtomicU64::new(rand::random()));
    let mut id = [0; 12];
    id[..4].copy_from_slice(&(jiff::Timestamp::now().as_second() as u32).to_be_bytes());
    id[4..].copy_from_slice(&COUNTER.fetch_add(1, Ordering::Relaxed).to_be_bytes());
    Bson::ObjectId(id)
}

pub(super) fn binary_uuid() -> Bson {
    Bson::Binary(UUID_SUBTYPE, random_uuid().to_be_bytes().into())
}

/// With the bits of version 4.
fn random_uuid() -> u128 {
    (rand::random::<u128>() & !(0xf000c_u128 << 60)) | (0x40008_u128 << 60)
}
