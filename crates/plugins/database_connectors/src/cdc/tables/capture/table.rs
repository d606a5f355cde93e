//! What a source knows about one table besides its rows.

use crate::cdc::{names::TableId, shape::Shape};
use connect_api::{
    Error, Result,
    managed::{TablePhase, TableStatus},
};
use crc_fast::{CrcAlgorithm::Crc64Nvme, checksum};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use table::source::SourceWriter;

/// The journal has it as the table's origin, so this is a stored format.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Followed {
    /// Its name in SQL.
    pub(super) name: String,
    /// What its latest description was made of.
    pub(super) shape: Shape,
    /// Why the log may lack some of its changes.
    pub(super) doubt: Option<String>,
    pub(super) phase: Phase,
    /// The ids of its columns before each migration that the log may not have reached yet.
    #[serde(skip)]
    pub(super) earlier_layouts: Vec<Vec<u32>>,
    /// How many snapshots in a row have failed at it.
    #[serde(skip)]
    pub(super) attempts: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Phase {
    /// It must be replaced from a snapshot.
    #[default]
    Stale,
    Following,
    /// It is tried again when its shape has another [`fingerprint`].
    Stopped {
        error: String,
        fingerprint: u64,
    },
}

impl Followed {
    /// Returns the tables of the last moment.
    pub(super) fn all(writer: &SourceWriter) -> Result<BTreeMap<TableId, Self>> {
        let mut tables = BTreeMap::new();
        for origin in writer.origins().values() {
            let mut table = Self::deserialize(origin).map_err(|error| {
                Error::new("the journal of the source cannot be read").because(error)
            })?;
            if writer
                .tables()
                .get(&table.name)
                .is_none_or(|it| writer.is_ahead(it))
            {
                table.make_stale("the source was interrupted between two moments");
            }
            tables.insert(table.shape.id(), table);
        }
        Ok(tables)
    }

    pub(super) fn is_following(&self) -> bool {
        self.phase == Phase::Following
    }

    pub(super) fn is_stale(&self) -> bool {
        self.phase == Phase::Stale
    }

    /// Whether its description is known to be that of the log's position.
    pub(super) fn is_settled(&self) -> bool {
        self.earlier_layouts.is_empty()
    }

    pub(super) fn make_stale(&mut self, reason: &str) {
        if !self.is_stale() {
            tracing::info!(
                "the table {} is copied again, because {reason}",
                self.shape.id()
            );
        }
        self.phase = Phase::Stale;
        self.earlier_layouts.clear();
    }

    /// Gives a later shape the ids of this table's columns.
    pub(super) fn successor(&self, new: &Shape, writer: &SourceWriter) -> Shape {
        let mut next = new.clone();
        match writer.tables().get(&self.name).map(|it| it.versions()) {
            // A crash has interrupted its first snapshot.
            Some(known) if self.shape.columns.is_empty() => next.inherit(
                &Shape::of_description(known.current()),
                known.next_column_id(),
            ),
            known => next.inherit(&self.shape, known.map_or(1, |it| it.next_column_id())),
        }
        next
    }

    /// Puts its state into the next moment.
    pub(super) fn store(&self, writer: &mut SourceWriter) {
        writer.set_origin(&self.name, serde_json::json!(self));
        let table = writer.table_mut(&self.name);
        table.set_error(self.error());
        table.set_warning(self.warning());
    }

    pub(super) fn error(&self) -> Option<String> {
        match &self.phase {
            Phase::Stopped { error, .. } => Some(error.clone()),
            Phase::Stale | Phase::Following => None,
        }
    }

    fn warning(&self) -> Option<String> {
        self.doubt.clone().or_else(|| self.shape.warning.clone())
    }

    pub(super) fn status(&self, writer: &SourceWriter) -> TableStatus {
        let state = writer.tables().get(&self.name).map(|it| it.state());
        let (phase, rows) = match self.phase {
            Phase::Stale => (TablePhase::Copying, Some(0)),
            Phase::Following => (TablePhase::Following, state.map(|it| it.partition().rows)),
            Phase::Stopped { .. } => (TablePhase::Stopped, None),
        };
        TableStatus {
            name: self.name.clone(),
            topic: state.map(|it| it.topic.name.clone()).unwrap_or_default(),
            phase,
            rows,
            error: self.error(),
            warnings: Vec::from_iter(self.warning()),
            ..TableStatus::default()
        }
    }
}

/// `None` stands for a table that is gone.
pub(super) fn fingerprint(shape: Option<&Shape>) -> u64 {
    match shape.and_then(|it| it.error.as_ref()) {
        // Nothing else matters while that stays, and an unlogged table is often truncated.
        Some(error) => checksum(Crc64Nvme, error.as_bytes()),
        None => checksum(Crc64Nvme, &serde_json::to_vec(&shape).unwrap_or_default()),
    }
}
