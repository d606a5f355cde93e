//! Reads tables at the earlier moment at which their source holds one of them.
//!
//! The server's copies of the other tables may have passed that moment. So this has copies of its
//! own, which last only as long as the hold.
use client::Cluster;
use sql_runtime::runtime::storage::Storage;
use std::{collections::BTreeMap, sync::Arc};
use streams::BoxError;
use table::{
    CopySpace, Reader, ReaderHost, RowCodec, Snapshot, TableId, TopicIdentity,
    copy::{IndexList, Namespace},
};
use tokio::{sync::Mutex, time::Instant};

pub(super) struct HeldReader(Mutex<Reader>);

struct TemporaryHost<'a> {
    storage: &'a Arc<Storage>,
    lasting: &'a dyn ReaderHost,
}

struct TemporaryNamespace(Arc<Storage>);

impl HeldReader {
    pub(super) fn new(cluster: &Cluster, journal: &TopicIdentity) -> Self {
        Self(Reader::new(cluster, journal).into())
    }

    pub(super) async fn snapshots(
        &self,
        tables: &BTreeMap<TableId, Arc<RowCodec>>,
        storage: &Arc<Storage>,
        lasting: &dyn ReaderHost,
    ) -> table::Result<BTreeMap<TableId, Snapshot>> {
        let mut reader = self.0.lock().await;
        let host = TemporaryHost { storage, lasting };
        let outcome = Box::pin(reader.snapshots(tables, &host, Instant::now())).await;
        if matches!(outcome, Err(table::Error::PastHold)) {
            // Its copies were made for a later hold.
            reader.retain(|id| !tables.contains_key(id));
        }
        outcome
    }

    /// Deletes its copies, unless a statement is reading them.
    pub(super) fn release(&self) {
        if let Ok(mut reader) = self.0.try_lock() {
            reader.retain(|_| false);
        }
    }
}

impl ReaderHost for TemporaryHost<'_> {
    fn namespace(&self, _: &TableId) -> Arc<dyn Namespace> {
        Arc::new(TemporaryNamespace(Arc::clone(self.storage)))
    }

    fn indexes(&self, table: &TableId) -> Option<(Arc<RowCodec>, IndexList)> {
        self.lasting.indexes(table)
    }
}

impl Namespace for TemporaryNamespace {
    fn open(&self) -> Result<CopySpace, BoxError> {
        self.0.temporary_space()
    }

    fn replace(&self) -> Result<CopySpace, BoxError> {
        self.open()
    }
}
