//! Asks the coordinators what became of a transaction that is open in a partition.
//!
//! A partition knows no transactional ids, so all shards are asked. Kafka has no such request. An
//! inquiry travels as a key of DescribeConfigs, for which Kafka and earlier releases return no
//! entry.
use super::TransactionCoordinator;
use crate::context::internal_topics::TRANSACTIONS_TOPIC;
use ::metadata::ConfigResourceType;
use base::{LeaderEpoch, NodeId, ProducerEpoch, ProducerId};
use coordinator::{EndOfTransaction, Producer};
use protocol::{DescribeConfigsRequest, describe_configs::request::DescribeConfigsResource};
use std::collections::BTreeMap;
use txn::{Inquiry, Reply, Request, Resolution};
use wire::Text;

/// The first word of a key. It is followed by the shard, its leader epoch, and the fields of the
/// [`Inquiry`].
pub(crate) const INQUIRY: &str = "mainstem.transaction.inquiry ";
const VALUES: [(Resolution, &str); 4] = [
    (Resolution::Unknown, "unknown"),
    (Resolution::Pending, "pending"),
    (Resolution::End(EndOfTransaction::Commit), "commit"),
    (Resolution::End(EndOfTransaction::Abort), "abort"),
];

/// Why no shard has resolved an inquiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Error {
    /// A broker does not know inquiries, or denies them.
    Unsupported,
    /// A shard is loading, or has no leader that responds.
    Unavailable,
}

impl TransactionCoordinator {
    /// Returns [`Resolution::Unknown`] only if all shards say so.
    pub(super) async fn inquire(&self, inquiry: &Inquiry) -> Result<Resolution, Error> {
        let mut by_broker = BTreeMap::<_, Vec<Text>>::new();
        for (index, shard) in self
            .node
            .image()
            .topic_named(TRANSACTIONS_TOPIC)
            .iter()
            .flat_map(|topic| &topic.partitions)
        {
            by_broker.entry(shard.leader).or_default().push(key(
                *index,
                shard.leader_epoch,
                inquiry,
            ));
        }

        let mut failure = None;
        for (broker, keys) in by_broker {
            let values = self.send_inquiries(broker, keys).await;
            failure = failure.max(values.as_ref().err().copied());
            for value in values.into_iter().flatten() {
                match VALUES.iter().find(|(_, name)| value == *name) {
                    Some((Resolution::Unknown, _)) => {}
                    Some((resolution, _)) => return Ok(*resolution),
                    None => failure = Some(Error::Unavailable),
                }
            }
        }
        failure.map_or(Ok(Resolution::Unknown), Err)
    }

    async fn send_inquiries(
        &self,
        broker: Option<NodeId>,
        keys: Vec<Text>,
    ) -> Result<Vec<Text>, Error> {
        let broker = broker.ok_or(Error::Unavailable)?;
        let count = keys.len();
        let mut values = Vec::new();
        if broker == self.node.node_id {
            for key in keys {
                values.push(self.answer_inquiry(&key).await.unwrap_or_default());
            }
            return Ok(values);
        }

        let resource = DescribeConfigsResource {
            resource_type: ConfigResourceType::Broker.to_wire(),
            resource_name: Text::from(broker.to_string()),
            configuration_keys: Some(keys),
        };
        let request = DescribeConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        };
        let response = self
            .other_brokers
            .send(broker, &request)
            .await
            .map_err(|_| Error::Unavailable)?;
        let entries = response
            .results
            .into_iter()
            .flat_map(|result| result.configs);
        values.extend(entries.map(|entry| entry.value.unwrap_or_default()));
        if values.len() == count {
            Ok(values)
        } else {
            Err(Error::Unsupported)
        }
    }

    /// Returns the value for a key. A shard of another leader epoch gives none, because its state
    /// may be outdated.
    pub(crate) async fn answer_inquiry(&self, key: &str) -> Option<Text> {
        let (index, leader_epoch, inquiry) = parse(key)?;
        let shard = self
            .runtime
            .shard(index)
            .ok()
            .filter(|shard| shard.leader_epoch == leader_epoch)?;
        let reply = shard.submit(Request::Resolve(inquiry)).ok()?.await.ok()?;
        let (_, name) = VALUES
            .iter()
            .find(|(resolution, _)| reply == Reply::Resolved(*resolution))?;
        Some(Text::from_static(name))
    }
}

fn key(shard: i32, leader_epoch: LeaderEpoch, inquiry: &Inquiry) -> Text {
    let Inquiry {
        producer,
        topic,
        partition,
        timestamp_ms,
        may_lack_marker,
    } = inquiry;
    let leader_epoch = leader_epoch.0;
    let id = producer.id.0;
    let epoch = producer.epoch.0;
    format!(
        "{INQUIRY}{shard} {leader_epoch} {id} {epoch} {topic} {partition} {timestamp_ms} \
         {may_lack_marker}"
    )
    .into()
}

fn parse(key: &str) -> Option<(i32, LeaderEpoch, Inquiry)> {
    let mut words = key.strip_prefix(INQUIRY)?.split(' ');
    let shard = words.next()?.parse().ok()?;
    let leader_epoch = words.next()?.parse().ok()?;
    let id = words.next()?.parse().ok()?;
    let epoch = words.next()?.parse().ok()?;
    let inquiry = Inquiry {
        producer: Producer {
            id: ProducerId(id),
            epoch: ProducerEpoch(epoch),
        },
        topic: Text::copy_from(words.next()?),
        partition: words.next()?.parse().ok()?,
        timestamp_ms: words.next()?.parse().ok()?,
        may_lack_marker: words.next()?.parse().ok()?,
    };
    Some((shard, LeaderEpoch(leader_epoch), inquiry))
}
