//! How a command stores a relation. Servers of earlier releases read and write the same JSON.
use super::{Generations, Notes, Relation, RelationId, RelationKind, Replacement, ViewQuery};
use crate::catalog::{
    definition::Definition, objects::Privileges, sink::SinkView, source::DeclaredSource,
    stored_table::StoredTable,
};
use query::definition::Kind;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct StoredRelation {
    id: RelationId,
    schema: String,
    name: String,
    #[serde(with = "StoredKind")]
    kind: Kind,
    privileges: Privileges,
    query: ViewQuery,
    is_in_both_dialects: bool,
    definition: Option<Definition>,
    replacement: Option<Replacement>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stored: Option<StoredTable>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<DeclaredSource>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sink: Option<SinkView>,
    notes: Notes,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Kind", rename_all = "camelCase")]
enum StoredKind {
    Schema,
    View,
    MaterializedView,
    Table,
    Source,
    Sink,
    Index,
}

impl From<Relation> for StoredRelation {
    fn from(relation: Relation) -> Self {
        Self {
            kind: relation.keyword(),
            definition: relation.definition().cloned(),
            replacement: relation.replacement().cloned(),
            stored: relation.stored().cloned(),
            source: relation.source().filter(|_| relation.is_source()).cloned(),
            sink: relation.sink().cloned(),
            id: relation.id,
            schema: relation.schema,
            name: relation.name,
            privileges: relation.privileges,
            query: relation.query,
            is_in_both_dialects: relation.is_in_both_dialects,
            notes: relation.notes,
        }
    }
}

impl TryFrom<StoredRelation> for Relation {
    type Error = serde_json::Error;

    fn try_from(json: StoredRelation) -> Result<Self, Self::Error> {
        let generations = Generations {
            current: json.definition,
            replacement: json.replacement,
        };
        let kind = match (json.kind, json.stored, json.source) {
            (Kind::Table, Some(table), None) => RelationKind::Table(table),
            (Kind::Table, None, None) => RelationKind::FrozenTable(generations),
            (Kind::Source, None, Some(source)) => RelationKind::Source(source),
            (Kind::View, None, None) => RelationKind::View,
            (Kind::MaterializedView, None, None) => RelationKind::MaterializedView(generations),
            (Kind::Sink, None, None) if let Some(sink) = json.sink => {
                RelationKind::Sink(SinkView {
                    generations,
                    ..sink
                })
            }
            (kind, ..) => {
                let message = format!("{} lacks the fields of a {}", json.name, kind.noun());
                return Err(serde::de::Error::custom(message));
            }
        };

        Ok(Self {
            kind,
            id: json.id,
            schema: json.schema,
            name: json.name,
            privileges: json.privileges,
            query: json.query,
            is_in_both_dialects: json.is_in_both_dialects,
            notes: json.notes,
        })
    }
}
