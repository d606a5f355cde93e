//! Opens the remote store, and makes sure that it is the one of all brokers.
//!
//! A store gets a random id when a cluster claims it, and brokers register with that id. So a
//! broker can start during an outage: it knows the id from the metadata, and compares before its
//! first request.
use super::Tiering;
use crate::{
    cluster::old_disk::LogEnds,
    context::{
        NodeContext,
        error::{REMOTE_STORE, StartError},
        marks::store_of,
    },
    partitions::Key,
};
use ::metadata::{ConfigResourceType, MetadataImage};
use base::{NodeId, TopicId};
use bucket::ErrorKind;
use std::{
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use storage::{LogManager, TopicPartition};
use tier::{Error, catalog};

/// How long the start waits for a store that the cluster has used before. It goes on without it.
const TIMEOUT: Duration = Duration::from_secs(3);
/// How long the start waits for a new store. It fails without it.
const FIRST_TIMEOUT: Duration = Duration::from_secs(30);
/// The extra pause after a store has failed its check, which takes several requests.
const CUSTODY_BACKOFF: Duration = Duration::from_secs(4);

impl Tiering {
    /// Returns `None` if the node has no remote store. It sends no request.
    pub(crate) fn open(
        node: &Arc<NodeContext>,
        voter: Option<&quorum::Quorum>,
    ) -> Result<Option<Arc<Self>>, StartError> {
        let settings = &node.config.properties;
        if !node.config.node.process_roles.broker {
            return Ok(None);
        }

        let Some(url) = tier::remote_url(settings) else {
            if settings.contains_key("mainstem.remote.url") {
                tracing::warn!(
                    "`mainstem.remote.url` has no effect beside \
                     `remote.log.storage.system.enable=false`"
                );
            }

            let enable = settings.get("remote.log.storage.system.enable");
            if enable.is_some_and(|value| is_true(value)) {
                return Err(refusal(
                    "it is missing beside `remote.log.storage.system.enable=true`, and Mainstem \
                     loads no plug-in in Java; set it to s3://BUCKET, gs://BUCKET, az://CONTAINER \
                     or file:///FOLDER"
                        .to_owned(),
                ));
            }
            return Ok(None);
        };

        let store = tier::open_store(&url, settings, &node.host).map_err(refusal)?;
        let is_private = url.strip_prefix("file://").is_some_and(|path| {
            node.config
                .log_dirs()
                .iter()
                .any(|directory| Path::new(path) == directory.join("remote"))
        });
        Ok(Some(Arc::new(Self::new(
            node.clone(),
            store,
            is_private,
            voter.cloned(),
        ))))
    }

    /// Refuses a wrong or missing store that this broker uses for the first time. Call it when the
    /// metadata is there, before the registration.
    pub(crate) async fn check_at_start(
        node: &NodeContext,
        tiering: Option<&Self>,
    ) -> Result<(), StartError> {
        let image = node.image();
        let stores = || {
            image
                .brokers()
                .filter_map(|broker| Some((broker, store_of(broker)?)))
        };

        // While no topic is tiered, a cluster that has stopped may change its store.
        let is_in_use = stores().next().is_some() && has_tiered_topic(&image);
        let required = stores()
            .find(|(broker, _)| is_in_use || (broker.id != node.node_id && broker.is_active()))
            .map(|(broker, id)| (broker.id, id));

        let Some(tiering) = tiering else {
            if is_in_use && node.config.node.process_roles.broker {
                return Err(refusal(
                    "it is not set or turned off, and topics have `remote.storage.enable=true`; \
                     set it as it was when they were tiered, even if that store is lost"
                        .to_owned(),
                ));
            }
            return Ok(());
        };

        let known = required
            .map(|(_, id)| id)
            .or_else(|| store_of(image.broker(node.node_id)?));
        let timeout = if known.is_some() {
            TIMEOUT
        } else {
            FIRST_TIMEOUT
        };

        tiering.guard.note_previous_run();
        let own = image
            .broker(node.node_id)
            .and_then(|broker| store_of(broker));
        let outage = match tokio::time::timeout(timeout, tiering.identify(required, own)).await {
            Ok(Ok(id)) => {
                node.store_id.get_or_init(|| id);
                return Ok(());
            }
            Ok(Err(Error::Store(error))) if error.kind == ErrorKind::Unavailable => {
                error.to_string()
            }
            // The broker has local records to serve, and reports the store's fault while it runs.
            Ok(Err(error)) if own.is_some() && (is_in_use || matches!(error, Error::Store(_))) => {
                error.to_string()
            }
            Ok(Err(Error::Store(error))) => {
                return Err(refusal(format!(
                    "{error}; check the bucket's name, the login and its rights"
                )));
            }
            Ok(Err(error)) => return Err(refusal(error.to_string())),
            Err(_) => format!("{} does not respond", tiering.store),
        };

        let id =
            known.ok_or_else(|| refusal(format!("{outage}; check the URL and the endpoint")))?;
        tracing::warn!(
            error = outage,
            "the broker starts without its remote store, and keeps trying"
        );
        node.store_id.get_or_init(|| id.to_owned());
        if !tiering.is_private {
            tiering.guard.old_disk.note_start_without_bucket();
        }
        Ok(())
    }

    /// Loads what earlier runs knew of the disk's age. Call it before the open logs get roles.
    pub(crate) async fn load_old_disk(&self, storage: Arc<LogManager>) {
        if self.is_private {
            return;
        }

        let node = self.node.clone();
        let guard = self.guard.clone();
        let load = move || {
            let folder = node.config.metadata_log_dir();
            let present_ends = || log_ends(&node.image(), &storage);
            guard
                .old_disk
                .load(&*node.host.files, &folder, present_ends)
        };

        // A full disk must not stop the start.
        if let Err(error) = self.blocking(load).await {
            tracing::warn!(%error, "the ends of the logs cannot be kept for a comparison with the remote tier");
        }
    }

    /// Returns the id of the store, and claims it if it is new. `required` is a broker, and the id
    /// with which that has registered. `own` is the id with which this broker has registered before.
    async fn identify(
        &self,
        required: Option<(NodeId, &str)>,
        own: Option<&str>,
    ) -> Result<String, Error> {
        let store = self.guard.unguarded();
        let cluster_id = &*self.node.cluster_id;
        if !self.is_private && required.is_none() {
            store.prepare().await?;
        }

        let found = if self.is_private {
            Some(format!("of-node-{}", self.node.node_id))
        } else if store.is_missing_folder().await {
            None
        } else {
            self.guard.inspect().await?;
            catalog::store_id(store, cluster_id).await?
        };

        if let Some((broker, _)) = required.filter(|(_, id)| found.as_deref() != Some(*id)) {
            return Err(Error::WrongStore(format!(
                "{store} is not the store with which broker {broker} has registered; give all \
                 brokers the same one, or copy all its objects here"
            )));
        }

        if !self.is_private && (own.is_none() || found.as_deref() != own) {
            store.check_conditional_writes().await?;
        }
        match found {
            Some(id) => Ok(id),
            None => catalog::claim(store, cluster_id).await,
        }
    }

    pub(crate) async fn verify_once(&self) -> Result<(), Error> {
        if self.is_verified.load(Relaxed) {
            Ok(())
        } else {
            self.verify().await
        }
    }

    /// Fails unless the store is the one with which this broker has registered.
    pub(super) async fn verify(&self) -> Result<(), Error> {
        let store = &self.store;
        let cluster_id = &*self.node.cluster_id;
        if self.is_private {
            store.prepare().await?;
        }

        match catalog::store_id(store, cluster_id).await? {
            None if self.is_private => drop(catalog::claim(store, cluster_id).await?),
            id if self.is_private || id.as_ref() == self.node.store_id.get() => {}
            None if self.reclaim().await? => {}
            _ => {
                self.is_verified.store(false, Relaxed);
                return Err(Error::WrongStore(format!(
                    "{store} is not this cluster's store: its object `cluster` is missing or \
                     another one; check `mainstem.remote.url`, and if that store is lost for good, \
                     run `mainstem tier give-up -c FILE`"
                )));
            }
        }

        self.is_verified.store(true, Relaxed);
        Ok(())
    }

    /// Writes a lost object `cluster` again, if the store is provably this cluster's, or a person
    /// has made it that. Returns whether it has.
    async fn reclaim(&self) -> Result<bool, Error> {
        let image = self.node.image();
        let topics = self.catalog().topics().await?;
        let is_ours = topics.keys().any(|id| image.topic(*id).is_some())
            || self.guard.has_stamp().await?
            || catalog::is_replacement(&self.store).await?;
        let Some(id) = self.node.store_id.get().filter(|_| is_ours) else {
            return Ok(false);
        };

        let claimed = catalog::claim_as(&self.store, &self.node.cluster_id, id).await?;
        tracing::warn!(
            store = %self.store,
            "the object `cluster` was missing, and is written again; check that no lifecycle rule \
             deletes objects there"
        );
        Ok(claimed == *id)
    }

    /// Keeps the store's identity and this broker's stamp up to date while nothing is uploaded.
    pub(crate) async fn keep_custody(self: Arc<Self>, is_local_only: impl Fn(TopicId) -> bool) {
        if self.is_private {
            return;
        }

        loop {
            let check = async {
                self.verify().await?;
                Ok::<_, Error>(self.store.check_guard().await?)
            };
            if self.guard.is_due().await
                && let Err(error) = check.await
            {
                tracing::debug!(%error, "the remote store was not stamped");
                tokio::time::sleep(CUSTODY_BACKOFF).await;
            }
            self.guard
                .settle(|| self.tiered_partitions(&is_local_only))
                .await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Returns the tiered partitions with a replica here, also those without a role.
    fn tiered_partitions(&self, is_local_only: &dyn Fn(TopicId) -> bool) -> Vec<Key> {
        let image = self.node.image();
        let mut keys = Vec::new();
        for topic in image.topics() {
            if is_local_only(topic.id) {
                continue;
            }
            for (index, partition) in topic.partitions.iter() {
                if partition.replicas.contains(&self.node.node_id) {
                    keys.push((topic.id, *index));
                }
            }
        }
        keys
    }
}

fn log_ends(image: &MetadataImage, storage: &LogManager) -> LogEnds {
    let mut ends = LogEnds::new();
    for topic in image.topics() {
        for index in topic.partitions.keys() {
            if let Some(log) = storage.get(&TopicPartition::new(&*topic.name, *index))
                && let Some(epoch) = log.latest_epoch()
            {
                ends.insert((topic.id, *index), (epoch, log.log_end_offset()));
            }
        }
    }
    ends
}

fn has_tiered_topic(image: &MetadataImage) -> bool {
    image.configs().any(|(resource, values)| {
        resource.resource_type == ConfigResourceType::Topic
            && values
                .get("remote.storage.enable")
                .is_some_and(|value| is_true(value))
    })
}

fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

fn refusal(why: String) -> StartError {
    storage::Error::Malformed {
        path: "`mainstem.remote.url`".into(),
        what: REMOTE_STORE,
        why,
    }
    .into()
}
