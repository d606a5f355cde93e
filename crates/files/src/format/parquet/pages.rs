//! Gives the library the bytes of a file, and checks the sizes that pages claim, since it allocates by them.

use crate::format::{Input, input::Stream};
use bytes::Bytes;
use parquet::{
    column::page::{Page, PageMetadata, PageReader},
    errors::{ParquetError, Result},
    file::reader::{ChunkReader, Length},
};

/// Maximum number of values in one page. Writers stop at about a million.
const MAX_VALUES: u32 = 1 << 27;

impl Length for Input {
    fn len(&self) -> u64 {
        self.size
    }
}

impl ChunkReader for Input {
    type T = Stream;

    fn get_read(&self, start: u64) -> Result<Stream> {
        Ok(self.stream(start))
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        let end = start.checked_add(length as u64).filter(|end| *end <= self.size);
        Ok(self
            .read(start..end.ok_or_else(|| ParquetError::EOF("a page lies outside the file".to_owned()))?)?)
    }
}

pub(super) struct CheckedPages(pub(super) Box<dyn PageReader>);

impl PageReader for CheckedPages {
    fn get_next_page(&mut self) -> Result<Option<Page>> {
        let Some(page) = self.0.get_next_page()? else { return Ok(None) };
        let is_dictionary = matches!(page, Page::DictionaryPage { .. });
        if page.num_values() > MAX_VALUES
            || is_dictionary && page.num_values() as usize > page.buffer().len() + 1
        {
            return Err(ParquetError::General(format!(
                "a page claims {} values, so it is damaged",
                page.num_values()
            )));
        }
        Ok(Some(page))
    }

    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>> {
        self.0.peek_next_page()
    }

    fn skip_next_page(&mut self) -> Result<()> {
        self.0.skip_next_page()
    }
}

impl Iterator for CheckedPages {
    type Item = Result<Page>;

    fn next(&mut self) -> Option<Self::Item> {
        self.get_next_page().transpose()
    }
}
