//! Reads the late records that the workers of a view have kept.
use super::{event_time::late_topic, views::MaterializedViews};
use crate::{
    cluster::{
        brokers::{extent, system_error, topic_id, until_stable},
        range::RangeReader,
    },
    engine::definition::Definition,
};
use query::Result;
use sql_topology::view::LateRecord;
use std::collections::VecDeque;
use streams::InputRecord;

/// A statement lists the late rows among so many last offsets, up to this size.
const MAX_LISTED_OFFSETS: i64 = 10_000;
const MAX_LISTED_BYTES: usize = 8 << 20;

/// The latest of the late records of one source.
#[derive(Default)]
pub(crate) struct LateRecords {
    pub records: VecDeque<(LateRecord, InputRecord)>,
    /// Whether their topic has earlier ones.
    pub is_cut: bool,
}

impl MaterializedViews {
    pub(crate) fn late_topic(&self, view: &Definition, source: usize) -> String {
        late_topic(&self.context, view, source)
    }

    pub(crate) async fn late_records(&self, topic: &str) -> Result<LateRecords> {
        let cluster = self.context.cluster();
        let mut late = LateRecords::default();
        if topic_id(cluster, topic).await?.is_none() {
            return Ok(late);
        }

        until_stable(cluster, &[topic]).await?;
        let mut range = extent(cluster, topic).await?;
        for (start, end) in range.starts.iter_mut().zip(&range.ends) {
            late.is_cut |= end - *start > MAX_LISTED_OFFSETS;
            *start = (end - MAX_LISTED_OFFSETS).max(*start);
        }

        let open = RangeReader::open(cluster, topic, &range.starts, &range.ends);
        let mut reader = open.await.map_err(system_error)?;
        let size = |record: &InputRecord| record.value.as_ref().map_or(0, |it| it.len());
        let mut bytes = 0;
        while let Some((_, records)) = reader.next().await.map_err(system_error)? {
            for record in records {
                let key = record.key.as_deref().unwrap_or_default();
                let origin = serde_json::from_slice(key).map_err(system_error)?;
                bytes += size(&record);
                late.records.push_back((origin, record));
            }

            while bytes > MAX_LISTED_BYTES
                && let Some((_, oldest)) = late.records.pop_front()
            {
                bytes -= size(&oldest);
                late.is_cut = true;
            }
        }
        Ok(late)
    }
}
