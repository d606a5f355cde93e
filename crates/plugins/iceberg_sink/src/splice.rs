//! Merges data files by copying their row groups. That costs a small part of decoding and encoding
//! their rows.

use super::{
    data_file::Layout,
    spec::{
        bounds::Bounds,
        manifest::{ContentFile, decode_details},
    },
    storage::unreadable,
    table::Table,
};
use bytes::Bytes;
use connect_api::{Error, Result};
use file_io::format::{Precision, parquet::ParquetReader};
use parquet::{
    column::writer::ColumnCloseResult,
    errors::ParquetError,
    file::{metadata::ParquetMetaDataReader, writer::SerializedFileWriter},
};
use std::{
    io::{Seek, Write},
    ops::RangeInclusive,
    sync::Arc,
};

/// Smaller row groups would slow queries down. A larger file takes too much memory.
const FILE_SIZES: RangeInclusive<i64> = (1 << 20)..=(32 << 20);

/// Merges those files of one partition that have the present schema, and removes them from
/// `inputs`. None has deletes.
pub(super) fn merge(
    table: &mut Table,
    layout: &Layout,
    inputs: &mut Vec<Arc<ContentFile>>,
) -> Result<Option<ContentFile>> {
    let candidates = with_details(table, inputs)?;
    if candidates.len() < 2 {
        return Ok(None);
    }

    let mut writer = layout.writer()?;
    let mut spool = tempfile::tempfile()?;
    let mut bounds = layout.empty_bounds();
    let mut rows = 0;
    for file in &candidates {
        let Some(own) =
            decode_details(&file.details).and_then(|metrics| layout.bounds_of(&metrics))
        else {
            continue;
        };

        let input = table.version.storage.open(&file.path)?;
        // This checks the footer before the library trusts it.
        ParquetReader::open(input.clone(), Precision::Exact)
            .map_err(|fault| unreadable(&input, fault))?;

        let bytes = input
            .read(0..file.size.cast_unsigned())
            .map_err(|error| unreadable(&input, error.into()))?;
        if append(&bytes, file.rows, &mut writer).map_err(failed)? {
            spool.write_all(&std::mem::take(writer.inner_mut()))?;
            bounds
                .iter_mut()
                .zip(own)
                .for_each(|(all, own)| Bounds::merge(all, &own));
            rows += file.rows;
            inputs.retain(|other| other.path != file.path);
        }
    }

    spool.write_all(&writer.into_inner().map_err(failed)?)?;
    spool.rewind()?;
    (rows > 0)
        .then(|| layout.upload(table, &candidates[0].partition, (rows, &bounds), &mut spool))
        .transpose()
}

/// Returns the inputs of a fitting size that this sink has written, with their metrics.
fn with_details(table: &mut Table, inputs: &[Arc<ContentFile>]) -> Result<Vec<ContentFile>> {
    let marker = table.file_marker();
    let mut found = Vec::new();
    let fitting = Vec::from_iter(
        inputs
            .iter()
            .filter(|it| FILE_SIZES.contains(&it.size) && it.path.contains(&marker)),
    );
    if fitting.is_empty() {
        return Ok(found);
    }

    let is_wanted = |file: &ContentFile| fitting.iter().any(|it| it.path == file.path);
    for manifest in table.manifests()? {
        if table
            .files_of(&manifest)?
            .iter()
            .any(|file| is_wanted(file))
        {
            found.extend(
                table
                    .live_entries(&manifest)?
                    .into_iter()
                    .map(|entry| entry.file)
                    .filter(is_wanted),
            );
        }
    }
    Ok(found)
}

/// Returns `false` if the file has another schema or another number of rows.
fn append(
    file: &Bytes,
    rows: i64,
    writer: &mut SerializedFileWriter<Vec<u8>>,
) -> Result<bool, ParquetError> {
    let footer = ParquetMetaDataReader::new().parse_and_finish(file)?;
    let summary = footer.file_metadata();
    if summary.num_rows() != rows
        || summary.schema().get_fields() != writer.schema_descr().root_schema().get_fields()
    {
        return Ok(false);
    }

    for group in footer.row_groups() {
        let mut copy = writer.next_row_group()?;
        for column in group.columns() {
            let chunk = ColumnCloseResult {
                bytes_written: column.compressed_size().cast_unsigned(),
                rows_written: group.num_rows().cast_unsigned(),
                metadata: column.clone(),
                bloom_filter: None,
                column_index: None,
                offset_index: None,
            };
            copy.append_column(file, chunk)?;
        }
        copy.close()?;
    }
    Ok(true)
}

fn failed(error: ParquetError) -> Error {
    Error::new("cannot merge the row groups of data files").because(error)
}
