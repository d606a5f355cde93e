//! The relations of `CREATE SOURCE`, as one statement reads them.
use super::Execution;
use crate::{
    adhoc::batch::record_bytes,
    catalog::{relation::RelationId, source::TopicSource},
    cluster::{
        brokers::system_error,
        range::{BUFFER_BYTES, RangeReader},
    },
    relations::sources::{copy::KeyedRows, decoder::SourceDecoder, service::SourceSnapshot},
    runtime::row_memory::Reservation,
};
use bytes::Bytes;
use parking_lot::Mutex;
use postgres_wire::Database;
use query::{Result, Scan, Value};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
    vec,
};
use streams::InputRecord;

/// All scans of a source end at the same offsets.
pub(super) type SourceSnapshots = Mutex<BTreeMap<RelationId, SourceSnapshot>>;

impl Execution {
    pub(super) fn scan_source(
        self: &Arc<Self>,
        id: RelationId,
        source: &TopicSource,
    ) -> Result<Box<dyn Scan>> {
        self.access.caller.audit_read(&source.topic);
        self.require_setting(if source.is_keyed() {
            "ksql.query.pull.table.scan.enabled"
        } else {
            "ksql.query.pull.stream.enabled"
        })?;

        let decoder = self.adhoc.sources.decoder(source)?;
        let SourceSnapshot { extent, keyed_rows } = self.source_snapshot(id, &decoder)?;
        if let Some(rows) = keyed_rows {
            return Ok(Box::new(KeyedScan {
                rows,
                last_key: Bytes::new(),
                page: Vec::new().into_iter(),
            }));
        }

        let mut buffer = Reservation::default();
        self.reserve(&mut buffer, BUFFER_BYTES)?;
        let open = RangeReader::open(
            self.adhoc.sources.cluster()?,
            &extent.topic,
            &extent.starts,
            &extent.ends,
        );
        Ok(Box::new(AppendScan {
            execution: Arc::clone(self),
            decoder,
            reader: self.wait_for(open)?.map_err(system_error)?,
            partition: 0,
            records: Vec::new().into_iter(),
            _buffer: buffer,
        }))
    }

    pub(crate) fn warn_of_expiry(&self, source: &TopicSource) -> Result<()> {
        if let Some(warning) = self.wait_for(self.adhoc.sources.expiry_warning(source))?? {
            self.control.warnings.push(warning);
        }
        Ok(())
    }

    fn source_snapshot(&self, id: RelationId, decoder: &SourceDecoder) -> Result<SourceSnapshot> {
        if let Some(known) = self.source_snapshots.lock().get(&id) {
            return Ok(known.clone());
        }

        let snapshot = self.wait_for(self.adhoc.sources.snapshot(id, decoder))??;
        self.warn_of_expiry(decoder.source())?;
        if let Some(KeyedRows { bad_records, .. }) = &snapshot.keyed_rows
            && bad_records.count > 0
        {
            self.control
                .count_skipped(bad_records.count, &|| bad_records.first.clone());
        }

        self.source_snapshots.lock().insert(id, snapshot.clone());
        Ok(snapshot)
    }

    fn wait_for<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        self.control.wait_checking(future, &|| self.check())
    }
}

struct KeyedScan {
    rows: KeyedRows,
    last_key: Bytes,
    page: vec::IntoIter<(Bytes, Vec<Value>)>,
}

impl Scan for KeyedScan {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        if self.page.as_slice().is_empty() {
            self.page = self.rows.page_after(&self.last_key)?.into_iter();
        }
        let Some((key, mut values)) = self.page.next() else {
            return Ok(false);
        };

        self.last_key = key;
        row.swap_with_slice(&mut values);
        Ok(true)
    }
}

struct AppendScan {
    execution: Arc<Execution>,
    decoder: SourceDecoder,
    reader: RangeReader,
    /// The rest of the last batch, and its partition.
    records: vec::IntoIter<InputRecord>,
    partition: i32,
    _buffer: Reservation,
}

impl Scan for AppendScan {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        let execution = &self.execution;
        loop {
            for record in &mut self.records {
                match self.decoder.decode(self.partition, &record)?.row {
                    Ok(Some(mut values)) => {
                        row.swap_with_slice(&mut values);
                        return Ok(true);
                    }
                    Ok(None) => {}
                    Err(error) => {
                        execution
                            .adhoc
                            .counters
                            .skipped_records
                            .fetch_add(1, Relaxed);
                        execution.control.count_skipped(1, &|| error.to_string());
                    }
                }
            }

            let Some((partition, records)) = execution
                .wait_for(self.reader.next())?
                .map_err(system_error)?
            else {
                return Ok(false);
            };
            execution.count_read(records.iter().map(|it| record_bytes(it) as u64).sum())?;
            execution.check_interrupt()?;
            self.partition = partition;
            self.records = records.into_iter();
        }
    }
}
