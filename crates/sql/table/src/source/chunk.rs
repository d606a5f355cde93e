//! Pure: encodes the rows that a query has read, so that each connection can do that for itself.

use super::RowFilter;
use crate::{Cell, Result, RowCodec};
use bytes::Bytes;

/// Encodes rows for one version of a table.
#[derive(Debug)]
pub struct ChunkEncoder {
    pub(super) codec: RowCodec,
    pub(super) filter: Option<RowFilter>,
}

/// A row that a query has found.
#[derive(Clone, Debug)]
pub struct ChunkRow {
    /// It is empty without a primary key.
    pub(super) key: Bytes,
    /// `None` if only the key was read.
    pub(super) value: Option<Bytes>,
}

impl ChunkEncoder {
    /// Returns a whole row, unless it is left out.
    pub fn row(&self, cells: &[Cell<'_>]) -> Result<Option<ChunkRow>> {
        if let Some(filter) = &self.filter
            && filter.rejects(cells)?
        {
            return Ok(None);
        }

        let key = if self.codec.versions().current().key.is_empty() {
            Bytes::new()
        } else {
            self.codec.key_json(cells)?
        };
        Ok(Some(ChunkRow {
            key,
            value: Some(self.codec.row_json(cells, &[])?),
        }))
    }

    /// Says that a row still exists which an interrupted merge has made right. Only the cells of
    /// its key are read.
    pub fn key(&self, cells: &[Cell<'_>]) -> Result<ChunkRow> {
        Ok(ChunkRow {
            key: self.codec.key_json(cells)?,
            value: None,
        })
    }
}
