//! Lets schema ids jump at a forced promotion, as they do after a restore.
//!
//! The lost registry may have given out ids that the copy lacks, and that clients still know.
use super::{
    batches::unreadable,
    ledger::read_to_end,
    now_ms,
    requests::{self, Leader},
};
use client::{Cluster, Offset, Topic};
use connect_api::Result;
use records::{BatchBuilder, Compression, NewRecord, Record};
use serde_json::Value;
use std::collections::BTreeMap;

/// The key under which the registry keeps the highest id of each context.
const MAX_IDS_KEY: &[u8] = br#"{"keytype":"NOOP","magic":0 }"#;
const DEFAULT_CONTEXT: &str = ".";
const ID_STEP: i64 = 100_000;

/// Appends the higher ids while the topic is a copy, so that no registry can come first.
pub(super) async fn jump(cluster: &Cluster, copy: &Topic, origin: &str) -> Result<()> {
    let leader = Leader::of(copy, 0)?;
    let mut next_ids = BTreeMap::from([(DEFAULT_CONTEXT.to_owned(), ID_STEP)]);
    let raise = |record: Record<'_>| {
        for (context, id) in ids_in(&record).unwrap_or_default() {
            let next = next_ids.entry(context).or_default();
            *next = id.saturating_add(ID_STEP).max(*next);
        }
    };
    let end = read_to_end(cluster, &leader, 0, raise).await?;

    let value = Value::from_iter(next_ids).to_string();
    let record = NewRecord {
        timestamp: now_ms(),
        key: Some(MAX_IDS_KEY),
        value: Some(value.as_bytes()),
        headers: &[],
    };
    let mut batch = BatchBuilder::new(Compression::None).base_offset(Offset(end));
    batch.append(&record).map_err(unreadable)?;

    let response = requests::send_writes(
        cluster,
        leader.node,
        vec![leader.write(origin, batch.build())],
    )
    .await?;
    requests::write_result(&response, 0).map(drop)
}

/// Returns the ids that a record of the registry names, by context.
fn ids_in(record: &Record<'_>) -> Option<BTreeMap<String, i64>> {
    if record.key == Some(MAX_IDS_KEY) {
        return serde_json::from_slice(record.value?).ok();
    }

    let schema: Value = serde_json::from_slice(record.value?).ok()?;
    let qualified = schema["subject"]
        .as_str()?
        .strip_prefix(":.")
        .and_then(|rest| rest.split_once(':'));
    let context = format!(".{}", qualified.map_or("", |(name, _)| name));
    Some([(context, schema["id"].as_i64()?)].into())
}
