//! `writemodel.strategy`: the write for a document.

use super::{
    documents::{Documents, Side},
    ids::IdStrategy,
    write::Write,
};
use crate::{
    bson::{Bson, Document},
    settings::class,
};
use connect_api::{Error, Result, config_def::Config};
use schema::data::Text;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Strategy {
    Insert,
    Replace(Identity),
    Update(Identity),
    UpdateWithTimes(Identity),
    Delete(Identity),
}

/// How a write finds its document.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Identity {
    Id,
    /// The fields within the `_id`, which is not stored.
    BusinessKey,
}

impl Strategy {
    pub(super) fn new(config: &Config, key: &str) -> Result<Self> {
        use Identity::{BusinessKey, Id};
        let is_time_series = config.non_empty_string("timeseries.timefield").is_some();
        let classes = [
            (
                "DefaultWriteModelStrategy",
                if is_time_series {
                    Self::Insert
                } else {
                    Self::Replace(Id)
                },
            ),
            ("InsertOneDefaultStrategy", Self::Insert),
            ("ReplaceOneDefaultStrategy", Self::Replace(Id)),
            ("ReplaceOneBusinessKeyStrategy", Self::Replace(BusinessKey)),
            ("UpdateOneDefaultStrategy", Self::Update(Id)),
            ("UpdateOneTimestampsStrategy", Self::UpdateWithTimes(Id)),
            (
                "UpdateOneBusinessKeyTimestampStrategy",
                Self::UpdateWithTimes(BusinessKey),
            ),
            ("DeleteOneDefaultStrategy", Self::Delete(Id)),
            ("DeleteOneBusinessKeyStrategy", Self::Delete(BusinessKey)),
            (
                "DeleteOneTombstoneBusinessKeyStrategy",
                Self::Delete(BusinessKey),
            ),
        ];
        class(
            key,
            config.string(key),
            "sink.writemodel.strategy",
            &classes,
        )
    }

    pub(super) fn write(self, documents: &mut Documents<'_>, ids: &IdStrategy) -> Result<Write> {
        let mut document = documents.take(Side::Value)?;
        let upsert = |filter, operators| Write::Update {
            filter,
            operators,
            upsert: true,
        };
        Ok(match self {
            Self::Insert => Write::Insert(document),
            Self::Replace(identity) => Write::Replace {
                filter: identity.filter(document.remove("_id"), ids)?,
                document,
            },
            Self::Update(identity) => upsert(
                identity.filter(document.remove("_id"), ids)?,
                Document::of("$set", document),
            ),
            Self::UpdateWithTimes(identity) => {
                let filter = identity.filter(document.remove("_id"), ids)?;
                let now = Bson::Date(jiff::Timestamp::now().as_millisecond());
                let set = Document::of("$set", document.with("_modifiedTS", now.clone()));
                upsert(
                    filter,
                    set.with("$setOnInsert", Document::of("_insertedTS", now)),
                )
            }
            Self::Delete(identity) if documents.is_tombstone() => {
                Write::Delete(identity.filter(Some(ids.id(documents)?), ids)?)
            }
            Self::Delete(Identity::Id) => {
                let key = documents.take(Side::Key)?;
                Write::Delete(if key.get("_id").is_some() || key.0.is_empty() {
                    key
                } else {
                    Document::of("_id", key)
                })
            }
            Self::Delete(identity) => Write::Delete(identity.filter(document.remove("_id"), ids)?),
        })
    }
}

impl Identity {
    fn filter(self, id: Option<Bson>, ids: &IdStrategy) -> Result<Document> {
        match (self, id) {
            (Self::Id, Some(id)) => Ok(Document::of("_id", id)),
            (_, Some(Bson::Document(key))) => Ok(if ids.is_partial() { flatten(key) } else { key }),
            (_, Some(_)) => Err(Error::new(
                "a business key must be a document; set document.id.strategy and its \
                 overwrite.existing",
            )),
            (_, None) => Err(Error::new("a post processor has removed the `_id`")),
        }
    }
}

fn flatten(document: Document) -> Document {
    let mut flat = Vec::new();
    for (name, value) in document.0 {
        match value {
            Bson::Document(inner) => flat.extend(
                flatten(inner)
                    .0
                    .into_iter()
                    .map(|(path, value)| (Text::from(format!("{name}.{path}")), value)),
            ),
            other => flat.push((name, other)),
        }
    }
    Document(flat)
}
