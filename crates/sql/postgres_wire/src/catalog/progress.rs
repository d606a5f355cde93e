//! The rows of `pg_stat_progress_query`, which PostgreSQL does not have.
use super::rows::RowBuilder;
use query::Value;

/// How far an ad-hoc query is.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct QueryProgress {
    /// The offsets that the scans of streams cover, as far as those have begun.
    pub offsets_total: u64,
    /// How many of them the scans have taken.
    pub offsets_read: u64,
    /// The size of the keys and values that it has read.
    pub bytes_read: u64,
    /// What it has written to temporary files.
    pub bytes_spilled: u64,
}

impl QueryProgress {
    pub(super) fn add_row(self, process_id: i32, rows: &mut RowBuilder<'_>) {
        let cell = |count: u64| Value::Int(count.cast_signed());
        rows.columns("pid offsets_total offsets_read bytes_read bytes_spilled");
        rows.add(&[
            &process_id,
            &cell(self.offsets_total),
            &cell(self.offsets_read),
            &cell(self.bytes_read),
            &cell(self.bytes_spilled),
        ]);
    }
}
