//! Compares the topics of two schema registries. Each gives its own ids, so a merge can make
//! records read as another schema.

use super::{Comparison, Report, Severity};
use client::consumer::ConsumedRecord;
use connect_api::Result;
use crc_fast::{CrcAlgorithm::Crc64Nvme, checksum};
use serde_json::Value;
use std::collections::BTreeMap;

pub(crate) const TOPIC: &str = "_schemas";

impl Comparison {
    pub(super) async fn compare_schemas(&self, report: &mut Report) -> Result<()> {
        let mut source = BTreeMap::<_, Vec<_>>::new();
        let mut clash = None;
        let mut note = |record: &ConsumedRecord| {
            if let Some((id, schema)) = read_schema(record) {
                source.entry(id).or_default().push(schema);
            }
        };
        self.source.read_topic(TOPIC, &mut note).await?;

        let mut compare = |record: &ConsumedRecord| {
            if let Some((id, schema)) = read_schema(record)
                && source
                    .get(&id)
                    .is_some_and(|known| !known.contains(&schema))
            {
                clash = Some(id);
            }
        };
        self.target.read_topic(TOPIC, &mut compare).await?;

        if let Some(id) = clash {
            report
                .add(
                    Severity::Conflict,
                    TOPIC,
                    &format!("has another schema with the id {id} in the target"),
                )
                .is_fatal = true;
        }
        Ok(())
    }
}

/// Returns the id of a schema with its context, and the checksum of its text.
fn read_schema(record: &ConsumedRecord) -> Option<(String, u64)> {
    let value: Value = serde_json::from_slice(record.value.as_ref()?).ok()?;
    let context = value["subject"]
        .as_str()?
        .strip_prefix(":.")
        .and_then(|rest| rest.split_once(':'));
    let context = context
        .map(|(name, _)| format!(" of the context .{name}"))
        .unwrap_or_default();
    Some((
        format!("{}{context}", value["id"].as_i64()?),
        checksum(Crc64Nvme, value["schema"].as_str()?.as_bytes()),
    ))
}
