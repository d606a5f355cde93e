//! The order that replicas had before a maintenance changed it. A setting of the broker keeps it
//! until the maintenance ends.
use crate::{Cluster, PartitionId};
use base::{CollectOrdered, NodeId};
use std::{collections::BTreeMap, sync::Arc};

/// The setting with the [`ReplicaOrders`] of a broker in maintenance.
pub const FORMER_ORDERS: &str = "mainstem.broker.maintenance.replicas";
/// The longest value of a setting.
const MAX_BYTES: usize = i16::MAX as usize;

/// The replicas of some partitions, each with its preferred leader first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaOrders(BTreeMap<PartitionId, Vec<NodeId>>);

impl ReplicaOrders {
    /// Returns the orders of a broker's partitions, as they were before any maintenance that still
    /// lasts.
    pub fn of(cluster: &Cluster, broker: NodeId) -> Self {
        let recorded = || {
            cluster
                .brokers
                .values()
                .filter_map(|broker| broker.former_orders.as_ref())
        };
        let orders = cluster.partitions_on(broker).map(|(id, partition)| {
            let former = recorded().find_map(|orders| orders.get(id));
            (
                id.clone(),
                former.map_or_else(|| partition.target(), <[_]>::to_vec),
            )
        });
        Self(orders.collect_map())
    }

    /// Reads the value of the setting. A topic that cannot be read is left out.
    pub fn parse(text: &str) -> Self {
        Self(
            text.split(';')
                .filter_map(parse_topic)
                .flatten()
                .collect_map(),
        )
    }

    /// Returns the value of the setting, such as `orders 1.2=0,2 2.1=1;jobs 1=0`. Topics that do
    /// not fit are left out.
    pub fn to_setting(&self) -> String {
        let mut topics = BTreeMap::<&str, BTreeMap<String, Vec<String>>>::new();
        for (id, order) in &self.0 {
            let order = order
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(".");
            topics
                .entry(&id.topic)
                .or_default()
                .entry(order)
                .or_default()
                .push(id.index.to_string());
        }

        let mut text = String::new();
        for (topic, orders) in topics {
            let orders: Vec<_> = orders
                .iter()
                .map(|(order, indexes)| format!("{order}={}", indexes.join(",")))
                .collect();
            let part = format!("{topic} {};", orders.join(" "));
            if text.len() + part.len() <= MAX_BYTES {
                text += &part;
            }
        }

        text.pop();
        text
    }

    pub(crate) fn get(&self, partition: &PartitionId) -> Option<&[NodeId]> {
        self.0.get(partition).map(Vec::as_slice)
    }
}

fn parse_topic(text: &str) -> Option<Vec<(PartitionId, Vec<NodeId>)>> {
    let mut words = text.split(' ');
    let topic = Arc::<str>::from(words.next()?);
    let mut orders = Vec::new();
    for word in words {
        let (order, indexes) = word.split_once('=')?;
        let order: Vec<NodeId> = order
            .split('.')
            .map(|id| id.parse().ok().map(NodeId))
            .collect::<Option<_>>()?;
        for index in indexes.split(',') {
            orders.push((
                PartitionId {
                    topic: topic.clone(),
                    index: index.parse().ok()?,
                },
                order.clone(),
            ));
        }
    }
    Some(orders)
}
