//! Gives the library the bytes of a file, and checks the sizes that pages claim, since it allocates
//! by them.

use super::{compression::decompress, deltas, levels::BatchSizes, memory::Memory};
use crate::format::{Input, codec::MAX_BLOCK_SIZE, from_zigzag, input::Stream, split_varint};
use bytes::Bytes;
use parquet::{
    basic::{Compression, Type},
    column::page::{Page, PageMetadata, PageReader},
    data_type::ByteArray,
    errors::{ParquetError, Result},
    file::{
        metadata::ColumnChunkMetaData,
        reader::{ChunkReader, Length},
        serialized_reader::SerializedPageReader,
    },
};
use schema::data::Value;
use std::sync::{
    Arc,
    atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
};

/// Maximum number of values in one page. Writers stop at about a million.
const MAX_VALUES: usize = 1 << 27;

/// The pages of one column in a row group.
struct Chunk {
    input: Input,
    /// Where the next page begins.
    next_header: AtomicU64,
    /// The size of the last page without compression, which the library does not pass on.
    plain_size: AtomicUsize,
}

impl Length for Chunk {
    fn len(&self) -> u64 {
        self.input.size
    }
}

impl ChunkReader for Chunk {
    type T = Stream;

    fn get_read(&self, start: u64) -> Result<Stream> {
        Ok(self.input.stream(start))
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        let end = start
            .checked_add(length as u64)
            .filter(|end| *end <= self.input.size);
        let end =
            end.ok_or_else(|| ParquetError::EOF("a page lies outside the file".to_owned()))?;
        let header = self.next_header.swap(end, Relaxed).min(start);
        let bytes = self.input.read(header..end)?;
        self.plain_size.store(
            plain_size(&bytes).ok_or_else(|| damaged("names no size"))?,
            Relaxed,
        );
        Ok(bytes.slice(bytes.len().min((start - header) as usize)..))
    }
}

/// A header begins with the type and the size. Thrift has a short and a long form for the number of
/// a field.
fn plain_size(header: &[u8]) -> Option<usize> {
    let ([0x14..=0x16, _, rest @ ..] | [4..=6, 2, _, rest @ ..]) = header else {
        return None;
    };
    let mut rest = match rest {
        [0x14..=0x16, rest @ ..] | [4..=6, 4, rest @ ..] => rest,
        _ => return None,
    };
    from_zigzag(split_varint(&mut rest)?).try_into().ok()
}

fn damaged(reason: &str) -> ParquetError {
    ParquetError::General(format!("a page {reason}, so it is damaged"))
}

pub(super) struct CheckedPages {
    pages: SerializedPageReader<Chunk>,
    chunk: Arc<Chunk>,
    column: ColumnChunkMetaData,
    batches: BatchSizes,
    memory: Arc<Memory>,
    /// What is reserved for the last data page, and for a batch of its values.
    page_size: usize,
    batch_size: usize,
}

impl CheckedPages {
    pub(super) fn open(
        input: &Input,
        column: &ColumnChunkMetaData,
        [rows, batch_rows]: [usize; 2],
        memory: Arc<Memory>,
    ) -> Result<Self> {
        // Some writers give a dictionary that does not exist the offset 0.
        let dictionary = column.dictionary_page_offset().filter(|offset| *offset > 0);
        let builder = column
            .clone()
            .into_builder()
            .set_compression(Compression::UNCOMPRESSED);
        let raw = builder.set_dictionary_page_offset(dictionary).build()?;
        let start = u64::try_from(dictionary.unwrap_or(column.data_page_offset()))?;
        let chunk = Arc::new(Chunk {
            input: input.clone(),
            next_header: start.into(),
            plain_size: 0.into(),
        });
        Ok(Self {
            pages: SerializedPageReader::new(chunk.clone(), &raw, rows, None)?,
            chunk,
            column: column.clone(),
            batches: BatchSizes::new(batch_rows, column.column_descr().max_rep_level()),
            memory,
            page_size: 0,
            batch_size: 0,
        })
    }

    /// Decompresses a page, and returns what is reserved for it.
    fn inflate(&self, page: &mut Page) -> Result<usize> {
        let compression = self.column.compression();
        let size = self.chunk.plain_size.load(Relaxed);
        if compression == Compression::UNCOMPRESSED {
            return self
                .memory
                .reserve(page.buffer().len())
                .map(|()| page.buffer().len());
        }

        // Not all writers get the size of a column right.
        if size > MAX_BLOCK_SIZE.max(self.column.uncompressed_size() as usize) {
            return Err(damaged(&format!(
                "claims {size} bytes, more than its column has"
            )));
        }

        self.memory.reserve(size)?;
        decompress(page, compression, size)?;
        Ok(size)
    }

    /// Reserves what the values of a data page will take, in place of those of the page before.
    fn reserve_values(&mut self, page: &Page, size: usize) -> Result<()> {
        let leaf = self.column.column_descr();
        let level_kinds =
            usize::from(leaf.max_rep_level() > 0) + usize::from(leaf.max_def_level() > 0);
        let values = self
            .batches
            .largest(page)
            .ok_or_else(|| damaged("has too few levels"))?;
        let deltas = deltas::decoded_size(page, level_kinds, values)
            .ok_or_else(|| damaged("has more lengths than values"))?;

        // The values of the current batch can point into the page before.
        self.memory.release_after_batch(self.page_size);
        self.memory.release(self.batch_size);

        // A value is decoded once, and then takes a place in each group above it.
        (self.page_size, self.batch_size) = (
            size + deltas,
            values * size_of::<Value>() * (leaf.path().parts().len() + 1),
        );
        self.memory.reserve(deltas + self.batch_size)
    }
}

impl PageReader for CheckedPages {
    fn get_next_page(&mut self) -> Result<Option<Page>> {
        let Some(mut page) = self.pages.get_next_page()? else {
            return Ok(None);
        };
        let size = self.inflate(&mut page)?;
        let count = page.num_values() as usize;
        let is_dictionary = matches!(page, Page::DictionaryPage { .. });
        if count > MAX_VALUES || is_dictionary && count > size + 1 {
            return Err(damaged(&format!("claims {count} values")));
        }

        if is_dictionary {
            let is_bytes = matches!(
                self.column.column_type(),
                Type::BYTE_ARRAY | Type::FIXED_LEN_BYTE_ARRAY
            );
            self.memory.reserve(
                count
                    * if is_bytes {
                        size_of::<ByteArray>()
                    } else {
                        size_of::<i64>()
                    },
            )?;
        } else {
            self.reserve_values(&page, size)?;
        }
        Ok(Some(page))
    }

    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>> {
        self.pages.peek_next_page()
    }

    fn skip_next_page(&mut self) -> Result<()> {
        self.pages.skip_next_page()
    }
}

impl Iterator for CheckedPages {
    type Item = Result<Page>;

    fn next(&mut self) -> Option<Self::Item> {
        self.get_next_page().transpose()
    }
}
