//! Lets the workers of a view read a relation of `CREATE SOURCE`.
use client::partition_for_key;
use row_formats::decoding::decoder::SourceDecoder;
use sql_views::{Decoded, Fault, RowDecoder, SourceRow};
use std::sync::Arc;
use streams::{BoxError, InputRecord};

#[derive(Clone)]
pub(crate) struct TopicDecoder {
    pub decoder: Arc<SourceDecoder>,
    pub partitions: usize,
}

impl RowDecoder for TopicDecoder {
    fn decode(&mut self, partition: i32, record: &InputRecord) -> Result<Decoded, BoxError> {
        let change = self.decoder.decode(partition, record)?;
        let fault = change.row.is_err().then_some(Fault::Skipped);
        let values = change.row.unwrap_or_default();

        let row = match change.key.zip(record.key.as_ref()) {
            Some((key, bytes)) => Some(SourceRow::Upsert {
                key: key.into(),
                row: values.map(Into::into),
                is_stray: usize::try_from(partition)
                    != Ok(partition_for_key(bytes, self.partitions)),
            }),
            None => values.map(SourceRow::Append),
        };
        Ok(Decoded { row, fault })
    }

    fn explain(&mut self, partition: i32, record: &InputRecord) -> Option<String> {
        let error = self.decoder.decode(partition, record).ok()?.row.err()?;
        Some(error.message().to_owned())
    }
}
