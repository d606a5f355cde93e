//! The readers and writers of a server, one of each for a journal.
use crate::{
    context::{environment::Environment, shared_engine::SharedEngine},
    runtime::{applications::ApplicationHost, member::ServiceMember, storage::Storage},
};
use parking_lot::Mutex;
use query::{Error, Result, SqlState};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use table::{CopySpace, Reader, RowCodec, Snapshot, TableId, TableIndex, TopicIdentity, Writer};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

/// No method checks rights.
pub(crate) struct StoredTables {
    pub(super) environment: Arc<Environment>,
    engine: Arc<SharedEngine>,
    member: Arc<dyn ServiceMember>,
    storage: Arc<Storage>,
    journals: Mutex<BTreeMap<TopicIdentity, Journal>>,
}

#[derive(Clone)]
struct Journal {
    reader: Arc<AsyncMutex<Reader>>,
    writer: Arc<AsyncMutex<Writer>>,
}

impl StoredTables {
    pub(crate) fn new(
        environment: &Arc<Environment>,
        engine: &Arc<SharedEngine>,
        member: &Arc<dyn ServiceMember>,
        storage: &Arc<Storage>,
    ) -> Self {
        Self {
            environment: Arc::clone(environment),
            engine: Arc::clone(engine),
            member: Arc::clone(member),
            storage: Arc::clone(storage),
            journals: Mutex::default(),
        }
    }

    /// Returns some tables of a journal at its latest moment. It blocks on the disk.
    pub(crate) async fn snapshots(
        &self,
        journal: &TopicIdentity,
        tables: &BTreeMap<TableId, Arc<RowCodec>>,
    ) -> Result<BTreeMap<TableId, Snapshot>> {
        let mut reader = self.journal(journal)?.reader.lock_owned().await;
        loop {
            let snapshots = Box::pin(reader.snapshots(tables)).await?;

            let mut has_other_indexes = false;
            for id in tables.keys() {
                let declared = self.declared_indexes(id);
                while reader.update_indexes(id, &declared)? {
                    has_other_indexes = true;
                    // The statement can be canceled here, and the next one goes on.
                    tokio::task::yield_now().await;
                }
            }
            if !has_other_indexes {
                return Ok(snapshots);
            }
        }
    }

    /// Only committed indexes count, so that sessions do not undo each other's builds.
    fn declared_indexes(&self, id: &TableId) -> Vec<TableIndex> {
        let engine = self.engine.current();
        let found = engine
            .objects()
            .stored_tables()
            .find(|(_, table)| table.id == *id);
        let Some((view, table)) = found.filter(|(view, _)| !view.notes.indexes.is_empty()) else {
            return Vec::new();
        };

        let codec = Arc::new(RowCodec::new(&table.versions));
        let secondary = view
            .row_orders()
            .into_iter()
            .filter(query::Index::is_secondary);
        secondary
            .map(|index| TableIndex {
                columns: index.columns,
                codec: Arc::clone(&codec),
            })
            .collect()
    }

    /// Waits until no other session of this server writes a journal.
    pub(crate) async fn writer(&self, journal: &TopicIdentity) -> Result<OwnedMutexGuard<Writer>> {
        Ok(self.journal(journal)?.writer.lock_owned().await)
    }

    /// Returns an empty map on the disk, which is deleted when it is dropped.
    pub(crate) fn temporary_space(&self) -> Result<CopySpace> {
        Ok(temporary_space(&self.storage).map_err(table::Error::Disk)?)
    }

    /// Deletes the copies of dropped tables. Those of a busy reader go after the next command.
    pub(crate) fn forget_dropped(&self) {
        let engine = self.engine.current();
        let tables = || engine.objects().stored_tables().map(|(_, table)| table);
        let ids = BTreeSet::from_iter(tables().map(|it| &it.id));
        let used =
            BTreeSet::from_iter(tables().filter_map(|it| Some(&it.topics.as_ref()?.journal)));

        let mut journals = self.journals.lock();
        journals
            .retain(|topic, journal| used.contains(topic) || journal.writer.try_lock().is_err());
        for mut reader in journals.values().filter_map(|it| it.reader.try_lock().ok()) {
            reader.retain(|id| ids.contains(id));
        }
    }

    pub(super) fn applications(&self) -> Result<&dyn ApplicationHost> {
        self.member.applications().ok_or_else(|| {
            Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "a table without KAFKA_TOPIC needs a Kafka cluster",
            )
        })
    }

    fn journal(&self, topic: &TopicIdentity) -> Result<Journal> {
        let cluster = self.applications()?.cluster();
        let storage = Arc::clone(&self.storage);
        let open_space = move || temporary_space(&storage);

        let mut journals = self.journals.lock();
        let journal = journals.entry(topic.clone()).or_insert_with(|| Journal {
            reader: Arc::new(Reader::new(cluster, topic, Box::new(open_space)).into()),
            writer: Arc::new(Writer::new(cluster, topic).into()),
        });
        Ok(journal.clone())
    }
}

fn temporary_space(storage: &Arc<Storage>) -> Result<CopySpace, streams::BoxError> {
    let (state, namespace) = storage.temporary()?;
    Ok(CopySpace {
        state,
        guard: Box::new(namespace),
    })
}
