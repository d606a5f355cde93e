//! The relations of `CREATE SOURCE`, as one statement reads them.
use super::Execution;
use crate::{
    adhoc::batch::record_bytes,
    catalog::{relation::RelationId, source::TopicSource},
    cluster::{
        brokers::system_error,
        range::{BUFFER_BYTES, RangeReader},
    },
    relations::sources::{decoder::SourceDecoder, service::SourceSnapshot},
    runtime::row_memory::Reservation,
};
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
    /// Reads a source without a key, whose rows are the records of its topic.
    pub(super) fn scan_records(
        self: &Arc<Self>,
        id: RelationId,
        source: &TopicSource,
    ) -> Result<Box<dyn Scan>> {
        self.access.caller.audit_read(&source.topic);
        self.require_setting("ksql.query.pull.stream.enabled")?;

        let decoder = self.adhoc.sources.decoder(source)?;
        let extent = self.source_snapshot(id, source)?.extent;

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

    pub(super) fn source_snapshot(
        &self,
        id: RelationId,
        source: &TopicSource,
    ) -> Result<SourceSnapshot> {
        if let Some(known) = self.source_snapshots.lock().get(&id) {
            return Ok(known.clone());
        }

        // Only committed indexes count, so that sessions do not undo each other's builds.
        let engine = self.adhoc.engine.current();
        let committed = engine.objects().relations.get(&id);
        let indexes = committed.map_or(Vec::new(), |it| it.secondary_indexes());
        let decoder = self.adhoc.sources.decoder(source)?;
        let snapshot = self.wait_for(self.adhoc.sources.snapshot(id, &decoder, &indexes))??;

        self.warn_of_expiry(source)?;
        let bad_records = &snapshot.bad_records;
        if bad_records.count > 0 {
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
