//! Chooses the columns of a database's tables that a new trunk keeps, although no view reads them yet.
//!
//! A trunk cannot get further columns, and each panel of a dashboard reads other ones. So it takes
//! all that are short. A `text` can be a city or a document, which only a sample tells.
use super::creator::ViewCreator;
use query::{Result, Type};
use sql_catalog::{
    catalog::definition::TableInput,
    views::family::{Candidate, SpareColumns, captured},
};
use sql_runtime::cluster::interface::{Read, StartAt};
use std::time::Duration;
use table::{RowCodec, RowRecord};
use tokio::time::{Instant, timeout_at};

const SAMPLE_ROWS: usize = 100;
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(2);
/// The average size of a short value. It is enough for a UUID.
const MAX_VALUE_BYTES: usize = 40;
/// Each member decodes all columns, so a very wide table gives only its shortest ones.
const MAX_ROW_BYTES: usize = 256;
/// What a number or a time counts for.
const FIXED_BYTES: usize = 8;

impl ViewCreator<'_> {
    pub(crate) async fn spare_columns(&self, candidate: &Candidate<'_>) -> Result<SpareColumns> {
        let sources = candidate.ordered(&candidate.view.sources);
        let mut spare = SpareColumns::new();
        for (index, source) in sources.iter().enumerate() {
            if let Some(table) = captured(source) {
                let sample = self.sample(source.topic()).await;
                spare.insert(index, short_columns(table, &sample));
            }
        }
        Ok(spare)
    }

    /// Returns the first rows of a table. After an error there are fewer, which only costs sharing.
    async fn sample(&self, topic: &str) -> Vec<RowRecord> {
        let deadline = Instant::now() + SAMPLE_TIMEOUT;
        let cluster = &self.context.environment.cluster;
        let mut reader = cluster.read(vec![topic.to_owned()], StartAt::Beginning);

        let mut rows = Vec::new();
        while rows.len() < SAMPLE_ROWS
            && let Ok(Some(Ok(Read::Record(found)))) = timeout_at(deadline, reader.recv()).await
        {
            rows.extend(RowRecord::of_input(&found.record));
        }
        rows
    }
}

fn short_columns(table: &TableInput, sample: &[RowRecord]) -> Vec<usize> {
    let codec = RowCodec::new(&table.versions);
    let mut sizes = Vec::new();
    for (position, column) in table.versions.current().columns.iter().enumerate() {
        let bytes = if is_number_or_time(column.kind()) {
            Some(FIXED_BYTES)
        } else {
            average_bytes(&codec, position, sample)
        };
        sizes.extend(
            bytes
                .filter(|it| *it <= MAX_VALUE_BYTES)
                .map(|it| (it, position)),
        );
    }
    sizes.sort_unstable();

    let mut total = 0;
    let fitting = sizes.into_iter().take_while(|(bytes, _)| {
        total += bytes;
        total <= MAX_ROW_BYTES
    });
    fitting.map(|(_, position)| position).collect()
}

fn is_number_or_time(kind: Type) -> bool {
    use Type::{
        Bool, Date, Float4, Float8, Int2, Int4, Int8, Numeric, Time, Timestamp, TimestampTz,
    };
    matches!(
        kind,
        Bool | Int2
            | Int4
            | Int8
            | Float4
            | Float8
            | Numeric
            | Date
            | Time
            | Timestamp
            | TimestampTz
    )
}

/// Returns `None` if the sample has no value in this column.
fn average_bytes(codec: &RowCodec, column: usize, sample: &[RowRecord]) -> Option<usize> {
    let mut encoded = Vec::new();
    let mut count = 0;
    for record in sample {
        if let Ok(Some(row)) = codec.decode(record, &[column])
            && !row[0].is_null()
        {
            incremental::encode_row(&row, &mut encoded);
            count += 1;
        }
    }
    encoded.len().checked_div(count)
}
