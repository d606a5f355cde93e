//! Lists what can be brought back.
use super::peers::Peers;
use crate::context::live_settings;
use ::metadata::MetadataImage;
use base::{ColdSort, NodeId};
use std::{cmp::Reverse, collections::BTreeMap};
use undo::{
    catalog::{self, KeptTopic},
    messages::{Inquiry, Item, ItemKind, KeptLog, Listing, Removal},
};

pub(super) async fn list(peers: &Peers) -> Listing {
    let (kept, removed) = tokio::join!(
        peers.ask_once(&Inquiry::KeptLogs { id: None }),
        peers.ask_once(&Inquiry::Removals {
            id: None,
            since_ms: 0
        }),
    );
    let node = &peers.services.node;
    let image = node.image();
    let retention_ms = live_settings::undo_retention_ms(node);

    let mut items = deleted_topics(&image, &kept.logs);
    items.extend(removed_records(&image, &removed.removals, retention_ms));

    let mut sizes = BTreeMap::<_, u64>::new();
    let of_logs = kept.logs.iter().map(|log| (log.id, log.bytes));
    for (id, bytes) in of_logs.chain(
        removed
            .removals
            .iter()
            .map(|removal| (removal.id, removal.bytes)),
    ) {
        *sizes.entry(id).or_default() += bytes;
    }
    for item in &mut items {
        item.bytes = sizes.get(&item.id).copied().unwrap_or(0);
    }
    items.cold_sort_by_key(|item| Reverse(item.deleted_ms));

    let silent = image.brokers().filter(|broker| {
        broker.fenced
            || kept.failures.contains_key(&broker.id)
            || removed.failures.contains_key(&broker.id)
    });
    Listing {
        retention_ms,
        items,
        silent_brokers: silent.map(|broker| broker.id.0).collect(),
    }
}

fn deleted_topics(image: &MetadataImage, logs: &[KeptLog]) -> Vec<Item> {
    let mut lengths = BTreeMap::<_, BTreeMap<i32, i64>>::new();
    for log in logs {
        let longest = lengths
            .entry(log.id)
            .or_default()
            .entry(log.partition)
            .or_default();
        *longest = (log.bounds.end - log.bounds.start).max(*longest);
    }

    let item = |topic: KeptTopic| {
        let found = lengths.remove(&topic.id).unwrap_or_default();
        Some(Item {
            until_ms: topic.records_until_ms?,
            topic: topic.name,
            id: topic.id,
            kind: ItemKind::Topic,
            partitions: topic.partitions,
            missing_partitions: topic.partitions.saturating_sub(found.len()),
            offsets: found.values().sum(),
            bytes: 0,
            deleted_ms: topic.deleted_ms,
        })
    };
    catalog::all(image).filter_map(item).collect()
}

fn removed_records(image: &MetadataImage, removals: &[Removal], retention_ms: i64) -> Vec<Item> {
    let mut items = BTreeMap::new();
    for removal in removals {
        let Some(topic) = image.topic(removal.id.0) else {
            continue;
        };
        let leader = topic
            .partition(removal.partition)
            .and_then(|partition| partition.leader);
        if leader != Some(NodeId(removal.broker)) {
            continue;
        }

        let item = items.entry(removal.id).or_insert_with(|| Item {
            topic: topic.name.to_string(),
            id: removal.id,
            kind: ItemKind::Records,
            partitions: 0,
            missing_partitions: 0,
            offsets: 0,
            bytes: 0,
            deleted_ms: 0,
            until_ms: i64::MAX,
        });
        let retention_ms = undo::controller::retention_ms(image, &topic.name, retention_ms);
        item.partitions += 1;
        item.offsets += removal.start - removal.kept_from;
        item.deleted_ms = item.deleted_ms.max(removal.last_ms);
        item.until_ms = item
            .until_ms
            .min(removal.first_ms.saturating_add(retention_ms));
    }
    items.into_values().collect()
}
