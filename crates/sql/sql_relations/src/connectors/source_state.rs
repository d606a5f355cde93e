//! What a server remembers of database sources and of plain capture connectors.

use parking_lot::Mutex;
use query::{Result, ViewCollations};
use sql_catalog::catalog::{
    captured::Captured,
    relation::RelationId,
    stored_table::{StoredTable, TableTopics},
};
use std::{collections::BTreeMap, sync::Arc, time::Instant};
use table::{Directory, Moment, TableId};

/// The last warnings about topics of events, by the user and the topic.
pub type EventWarnings = Mutex<BTreeMap<(Option<String>, String), (Instant, Vec<String>)>>;

/// The collations of materialized views, by the catalog's offset, the view and its generation.
type CollationCache = BTreeMap<(i64, RelationId, u64), Arc<ViewCollations>>;

/// What a server knows of all database sources, by their ids.
#[derive(Default)]
pub struct SourceTables {
    pub(super) journals: tokio::sync::Mutex<BTreeMap<u64, Journal>>,
    pub(super) moments: Mutex<BTreeMap<u64, Moment>>,
    /// The last attempt of this server for each outdated view.
    pub rebuilds: Mutex<BTreeMap<RelationId, Rebuild>>,
    /// Connect's state of those whose connectors have no task.
    pub halted: Mutex<BTreeMap<u64, String>>,
    pub collations: Mutex<CollationCache>,
}

pub(super) struct Journal {
    pub(super) directory: Directory,
    /// The tables of its last moment, by their names.
    pub(super) tables: BTreeMap<String, StoredTable>,
    /// The offset of the next command when the catalog was found to have just these tables.
    pub(super) matched_at: Option<i64>,
}

pub struct Rebuild {
    /// The tables that it was planned for, with their versions.
    pub tables: Vec<(TableId, u32)>,
    /// When it has ended, and its error.
    pub outcome: Option<(Instant, Result<()>)>,
}

impl Journal {
    /// The source's owner can write the journal, so it counts only for topics with their prefix.
    pub(super) fn list_tables(&mut self, prefix: &str) {
        let mut earlier = std::mem::take(&mut self.tables);
        for (id, state) in &self.directory.moment().tables {
            let known = earlier
                .remove(&state.name)
                .filter(|it| it.id == *id && it.versions.number() == state.version);
            if state.topic.name.starts_with(prefix)
                && let Some(versions) = known
                    .map(|it| it.versions)
                    .or_else(|| self.directory.versions(id))
            {
                let former_names = self.directory.former_names(&state.name);
                let table = StoredTable {
                    id: id.clone(),
                    versions,
                    topics: Some(TableTopics {
                        rows: state.topic.clone(),
                        journal: self.directory.journal().clone(),
                    }),
                    captured: Some(Captured {
                        error: state.error.clone(),
                        is_dropped: state.is_dropped,
                        collations: self.directory.collations(&state.name),
                        former_names: former_names.into_iter().map(|it| it.name).collect(),
                    }),
                };
                self.tables.insert(state.name.clone(), table);
            }
        }
    }
}
