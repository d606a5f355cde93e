use super::{Admin, Each, check, fanout::Target, route::Call};
use crate::{TopicPartition, future::boxed};
use protocol::{
    DeleteRecordsRequest,
    delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic},
};
use std::collections::BTreeMap;

/// Stands for the high watermark: deletes all committed records.
pub const HIGH_WATERMARK: i64 = -1;

impl Admin {
    /// Deletes the records of partitions before these offsets (KIP-107). [`HIGH_WATERMARK`] deletes
    /// all committed records. Returns the new first offsets. If this call is dropped, the records
    /// may still be deleted.
    pub fn delete_records<'a>(
        &'a self,
        before: &'a BTreeMap<TopicPartition, i64>,
    ) -> impl Future<Output = Each<TopicPartition, i64>> + Send + 'a {
        boxed(async move {
            self.each(
                Call::new(before.keys().cloned(), |at| Target::Leader(at.clone())),
                |partitions, _| DeleteRecordsRequest {
                    topics: by_topic(
                        partitions.iter().filter_map(|at| {
                            let partition = DeleteRecordsPartition {
                                partition_index: at.partition,
                                offset: *before.get(at)?,
                            };
                            Some((at.topic.as_ref(), partition))
                        }),
                        |topic, partitions| DeleteRecordsTopic {
                            name: topic.into(),
                            partitions,
                        },
                    ),
                    timeout_ms: self.timeout_ms(),
                },
                |_, response| {
                    let mut responses = Vec::new();
                    for topic in &response.topics {
                        for p in &topic.partitions {
                            let at = TopicPartition::new(topic.name.as_str(), p.partition_index);
                            let result =
                                check(at.to_string(), p.error_code, None).map(|()| p.low_watermark);
                            responses.push((at, result));
                        }
                    }
                    Ok(responses)
                },
            )
            .await
        })
    }
}

/// Groups partitions by topic, because requests name each topic once.
pub(super) fn by_topic<'a, P, T>(
    partitions: impl IntoIterator<Item = (&'a str, P)>,
    make: impl Fn(&str, Vec<P>) -> T,
) -> Vec<T> {
    let mut topics: BTreeMap<&str, Vec<P>> = BTreeMap::new();
    for (topic, partition) in partitions {
        topics.entry(topic).or_default().push(partition);
    }
    topics
        .into_iter()
        .map(|(topic, partitions)| make(topic, partitions))
        .collect()
}
