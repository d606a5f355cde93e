//! Pure: finds the committed batches in the response to a fetch.
use client::{ErrorCode, Offset, protocol::fetch::response::PartitionData};
use connect_api::{Error, Result};
use copies::Run;
use records::{Batches, ControlRecord, DEFAULT_INFLATED_LIMIT, RecordBatch};
use std::collections::BTreeSet;

/// What a fetch has returned for one partition.
pub(super) struct CommittedBatches {
    /// Those with records. The first can begin before the fetch offset.
    pub batches: Vec<RecordBatch>,
    /// Where the next fetch begins.
    pub next: i64,
    /// The first offset from which compaction has removed something.
    pub first_hole: Option<i64>,
    from: i64,
}

impl CommittedBatches {
    pub(super) fn read(data: PartitionData, from: i64) -> Result<Self> {
        let code = ErrorCode(data.error_code);
        if code.is_err() {
            return Err(Error::retriable(format!(
                "cannot fetch offset {from}: {code}"
            )));
        }

        let mut later_aborts = data.aborted_transactions.unwrap_or_default();
        later_aborts.sort_by_key(|it| std::cmp::Reverse(it.first_offset));
        let mut aborting = BTreeSet::new();

        let mut found = Self {
            batches: Vec::new(),
            next: from,
            first_hole: None,
            from,
        };
        for batch in Batches::new(data.records.unwrap_or_default().into_bytes()) {
            let batch = batch.map_err(unreadable)?;
            while let Some(begun) =
                later_aborts.pop_if(|it| it.first_offset <= batch.last_offset().0)
            {
                aborting.insert(begun.producer_id);
            }

            if batch.base_offset.0 > found.next || batch.record_count <= batch.last_offset_delta {
                found.first_hole.get_or_insert(found.next);
            }
            found.next = found.next.max(batch.next_offset().0);

            let is_aborted = batch.is_transactional() && aborting.contains(&batch.producer_id.0);
            if !is_aborted && !batch.is_control() && batch.record_count > 0 {
                found.batches.push(batch);
                continue;
            }

            // A damaged header must not make records look like something to leave out.
            batch.verify_crc().map_err(unreadable)?;
            if batch.is_control() && is_abort_marker(&batch).map_err(unreadable)? {
                aborting.remove(&batch.producer_id.0);
            }
        }
        Ok(found)
    }

    /// Returns what a copy with this end offset must append.
    pub(super) fn to_run(&self, copy_end: i64) -> Result<Run> {
        let mut run = Run::after(Offset(copy_end));
        run.skip_to(Offset(self.from)).map_err(unreadable)?;
        for batch in &self.batches {
            run.push(batch).map_err(unreadable)?;
        }
        run.skip_to(Offset(self.next)).map_err(unreadable)?;
        Ok(run)
    }
}

fn is_abort_marker(batch: &RecordBatch) -> Result<bool, records::Error> {
    let records = batch.records(DEFAULT_INFLATED_LIMIT)?;
    let Some(record) = records.iter().next() else {
        return Ok(false);
    };
    Ok(
        matches!(ControlRecord::read(&record?)?, ControlRecord::EndTransaction(marker) if !marker.committed),
    )
}

pub(super) fn unreadable(error: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::new("a record batch cannot be copied").because(error)
}
