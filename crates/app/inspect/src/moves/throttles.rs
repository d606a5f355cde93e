//! Keeps the throttles of a cluster in step with its reassignments.
use super::{
    is_deleted, is_transient,
    observer::{Observer, alive},
};
use balance::{
    Cluster, Move,
    throttle::{self, Lists, RATES, REPLICAS},
};
use base::{CollectOrdered, NodeId};
use client::{
    Admin, Error,
    admin::{ConfigChange, ConfigEntry, Resource},
};
use std::{collections::BTreeSet, num::NonZeroU64};

#[derive(Debug)]
pub(super) struct Throttles {
    admin: Admin,
    rate: Option<NonZeroU64>,
    /// What the topics have.
    lists: Lists,
    /// The brokers that have `rate`.
    limited: BTreeSet<NodeId>,
}

impl Throttles {
    /// Reads the lists that an earlier run may have left.
    pub(super) async fn read(
        observer: &Observer,
        cluster: &Cluster,
        rate: Option<NonZeroU64>,
    ) -> Result<Self, Error> {
        let settings = observer
            .topic_settings(cluster.partitions.keys().map(|id| &*id.topic), &REPLICAS)
            .await?;
        let value = |entries: &[ConfigEntry], name: &str| {
            entries
                .iter()
                .find(|entry| entry.name == name)
                .and_then(|entry| entry.value.clone())
                .unwrap_or_default()
        };

        let lists = settings.iter().map(|(topic, entries)| {
            (
                topic.as_str().into(),
                REPLICAS.map(|name| value(entries, name)),
            )
        });
        Ok(Self {
            admin: observer.admin.clone(),
            rate,
            lists: lists.collect_map(),
            limited: BTreeSet::new(),
        })
    }

    /// Throttles the reassignments that run or are about to start, and no others.
    pub(super) async fn apply(
        &mut self,
        cluster: &Cluster,
        starting: &[Move],
    ) -> Result<(), Error> {
        let wanted = if self.rate.is_some() {
            throttle::lists(cluster, starting)
        } else {
            Lists::new()
        };
        if let Some(rate) = self.rate.filter(|_| !wanted.is_empty()) {
            let new: Vec<NodeId> = alive(cluster)
                .into_iter()
                .filter(|id| !self.limited.contains(id))
                .collect();
            let changes = RATES.map(|name| ConfigChange::Set(name.to_owned(), rate.to_string()));
            self.admin
                .alter_configs(&for_brokers(&new, &changes), false)
                .await
                .all::<Vec<_>>()?;
            self.limited.extend(new);
        }
        self.set_lists(wanted).await
    }

    /// Removes all throttles, unless a reassignment runs that may need them.
    pub(super) async fn remove(&mut self, cluster: &Cluster) -> Result<(), Error> {
        if cluster.is_reassigning() {
            return Ok(());
        }
        self.set_lists(Lists::new()).await?;

        let changes = RATES.map(|name| ConfigChange::Delete(name.to_owned()));
        self.limited.clear();
        let results = self
            .admin
            .alter_configs(&for_brokers(&alive(cluster), &changes), false)
            .await;

        // A broker that has just stopped keeps its rate, which limits nothing without the lists.
        results
            .into_iter()
            .filter_map(|(_, result)| result.err())
            .find(|error| !is_transient(error))
            .map_or(Ok(()), Err)
    }

    async fn set_lists(&mut self, wanted: Lists) -> Result<(), Error> {
        let change = |(name, value): throttle::Change| match value {
            Some(value) => ConfigChange::Set(name.to_owned(), value),
            None => ConfigChange::Delete(name.to_owned()),
        };
        let changes = throttle::changes(&self.lists, &wanted);
        let requests: Vec<_> = changes
            .iter()
            .map(|(topic, changes)| {
                (
                    Resource::Topic(topic.to_string()),
                    changes.iter().cloned().map(change).collect(),
                )
            })
            .collect();

        for (_, result) in self.admin.alter_configs(&requests, false).await {
            result.or_else(|error| {
                if is_deleted(&error) {
                    Ok(())
                } else {
                    Err(error)
                }
            })?;
        }

        for (topic, changes) in changes {
            let lists = self.lists.entry(topic).or_default();
            for (name, value) in changes {
                lists[usize::from(name == REPLICAS[1])] = value.unwrap_or_default();
            }
        }
        Ok(())
    }
}

fn for_brokers(brokers: &[NodeId], changes: &[ConfigChange]) -> Vec<(Resource, Vec<ConfigChange>)> {
    brokers
        .iter()
        .map(|id| (Resource::Broker(id.to_string()), changes.to_vec()))
        .collect()
}
