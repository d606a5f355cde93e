//! The source offsets of one connector, which can have a topic of its own (KIP-618).
//!
//! A connector has one if it sets `offsets.storage.topic`, or if it writes transactions to another
//! cluster than the worker's. An offset in its own topic wins over one in the worker's. Offsets are
//! copied to the worker's topic, so the setting can be added and removed.

use super::{
    config::GroupTopic,
    link::GroupLink,
    state::offsets::Offsets,
    topics::{self, TopicOffsets},
};
use crate::{
    Result,
    config_def::Settings,
    connector::Step,
    record::{SourceOffset, SourcePartition},
    runtime::{
        context::WorkerContext,
        offsets::{Changes, OffsetStore, StoredOffsets},
    },
};
use client::{Admin, producer::OwnedTransaction};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

/// Returns where a connector's offsets are read and written outside of transactions. `settings`
/// have no references left.
pub(crate) async fn store(
    shared: &WorkerContext,
    group: &GroupLink,
    settings: &Settings,
) -> Result<Arc<dyn OffsetStore>> {
    let worker = shared.offsets.clone();
    let Some(own) = own_topic(shared, group, settings).await? else {
        return Ok(worker);
    };
    let copy_timeout = shared
        .config
        .millis("offset.flush.timeout.ms")
        .unwrap_or_default();
    Ok(Arc::new(LayeredOffsets {
        own,
        worker,
        copy_timeout,
    }))
}

/// Returns the connector's own topic, which it creates if necessary.
async fn own_topic(
    shared: &WorkerContext,
    group: &GroupLink,
    settings: &Settings,
) -> Result<Option<TopicOffsets>> {
    let named = settings
        .get("offsets.storage.topic")
        .map(|name| name.trim());
    if named.is_none() && !group.is_exactly_once() {
        return Ok(None);
    }

    let of_worker = &group.config.offsets;
    let name = named.unwrap_or(&of_worker.name).to_owned();
    let cluster = shared.clients.producer_cluster(settings).await?;
    let id = |cluster: &client::Cluster| cluster.metadata().cluster_id.clone();
    if name == of_worker.name && id(&cluster) == id(&shared.clients.cluster().await?) {
        return Ok(None);
    }

    let mut admin = shared.clients.admin(settings).await?;
    if id(admin.cluster()) != id(&cluster) {
        admin = Admin::new(&cluster);
    }

    let topic = GroupTopic {
        name,
        key: "offsets.storage.topic",
        may_create: true,
        ..of_worker.clone()
    };
    topics::prepare(&admin, &topic).await?;
    Ok(Some(TopicOffsets::of_connector(
        topic.name,
        shared.clients.clone(),
        settings.clone(),
    )))
}

/// A connector's own topic over the worker's.
#[derive(Debug)]
struct LayeredOffsets {
    own: TopicOffsets,
    worker: Arc<dyn OffsetStore>,
    copy_timeout: Duration,
}

impl OffsetStore for LayeredOffsets {
    fn read<'a>(&'a self, connector: &'a str) -> Step<'a, Result<StoredOffsets>> {
        Box::pin(async move {
            let mut offsets = self.worker.read(connector).await?;
            offsets.0.extend(self.own.read(connector).await?.0);
            Ok(offsets)
        })
    }

    fn write<'a>(&'a self, connector: &'a str, changes: Changes) -> Step<'a, Result<()>> {
        Box::pin(async move {
            let copies = delete_in_worker(&*self.worker, connector, &changes).await?;
            self.own.write(connector, changes).await?;
            copy(&*self.worker, connector, copies, self.copy_timeout).await;
            Ok(())
        })
    }
}

/// Writes the deletions among the changes, and returns the others. They come first, because an
/// offset that stayed in the worker's topic would count again.
async fn delete_in_worker(
    worker: &dyn OffsetStore,
    connector: &str,
    changes: &Changes,
) -> Result<Changes> {
    let (deletions, others): (Changes, Changes) = changes
        .iter()
        .cloned()
        .partition(|(_, offset)| offset.is_none());
    if !deletions.is_empty() {
        worker.write(connector, deletions).await?;
    }
    Ok(others)
}

/// Copies offsets to the worker's topic. They are safe in the connector's own, so a failure is only
/// logged.
async fn copy(worker: &dyn OffsetStore, connector: &str, changes: Changes, limit: Duration) {
    let error = match timeout(limit, worker.write(connector, changes)).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.trace(),
        Err(_) => format!("no response within {limit:?}"),
    };
    tracing::warn!(
        connector,
        error,
        "cannot copy source offsets to the worker's topic"
    );
}

/// The offsets of a connector for a producer that writes them in its transactions.
#[derive(Debug)]
pub(crate) struct TransactionalOffsets {
    connector: String,
    topic: String,
    /// Has the keys under which the topic stores the connector's offsets.
    stored: Offsets,
    initial: StoredOffsets,
    /// The worker's store, if the connector has a topic of its own.
    worker: Option<Arc<dyn OffsetStore>>,
}

impl TransactionalOffsets {
    /// Reads the offsets. Earlier producers must be fenced already.
    pub(crate) async fn read(
        shared: &WorkerContext,
        group: &GroupLink,
        connector: &str,
        settings: &Settings,
    ) -> Result<Self> {
        let own = own_topic(shared, group, settings).await?;
        let worker = own.is_some().then(|| shared.offsets.clone());
        let mut initial = match &worker {
            Some(worker) => worker.read(connector).await?,
            None => StoredOffsets::default(),
        };
        let topic = own.as_ref().unwrap_or(&group.offsets);
        let (offsets, stored) = topic.snapshot(connector).await?;
        initial.0.extend(offsets.0);
        Ok(Self {
            connector: connector.to_owned(),
            topic: topic.name().to_owned(),
            stored,
            initial,
            worker,
        })
    }

    pub(crate) fn topic(&self) -> &str {
        &self.topic
    }

    /// Returns, once, the offsets that were committed when they were read.
    pub(crate) fn take_initial(&mut self) -> StoredOffsets {
        std::mem::take(&mut self.initial)
    }

    pub(crate) async fn send(
        &self,
        transaction: &OwnedTransaction,
        partition: &SourcePartition,
        offset: Option<&SourceOffset>,
    ) -> Result<(), client::Error> {
        let record = self.stored.write(&self.connector, partition, offset);
        transaction
            .send(topics::addressed(&self.topic, &record))
            .await
            .map(drop)
    }

    /// Copies committed offsets to the worker's topic, if the connector has its own.
    pub(crate) async fn copy_to_worker(&self, changes: Changes, limit: Duration) {
        if let Some(worker) = &self.worker {
            copy(&**worker, &self.connector, changes, limit).await;
        }
    }

    /// Changes offsets by hand, all or none of them.
    pub(crate) async fn alter(
        &self,
        transaction: OwnedTransaction,
        changes: &Changes,
        limit: Duration,
    ) -> Result<()> {
        let copies = match &self.worker {
            Some(worker) => Some((
                worker,
                delete_in_worker(&**worker, &self.connector, changes).await?,
            )),
            None => None,
        };
        for (partition, offset) in changes {
            self.send(&transaction, partition, offset.as_ref()).await?;
        }
        transaction.commit().await.1?;
        if let Some((worker, copies)) = copies {
            copy(&**worker, &self.connector, copies, limit).await;
        }
        Ok(())
    }
}
