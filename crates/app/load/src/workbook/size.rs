//! Measures a workbook by unpacking it, because the sizes in its directory can be wrong.
//!
//! The reader keeps texts, styles and all else in memory, but of a sheet only one row.

use crate::{Error, Result};
use calamine::XlsxError;
use std::{
    fs::File,
    io::{BufRead, BufReader, Read},
};
use zip::ZipArchive;

const MAX_UNPACKED_BYTES: u64 = 4 << 30;
const MAX_KEPT_BYTES: u64 = 64 << 20;
const MAX_ROW_BYTES: u64 = 16 << 20;

/// The parts that the reader keeps whole, in whatever folder they are.
const KEPT_PARTS: [&str; 5] = ["sharedstrings", "styles", "theme", "workbook", ".rels"];

#[derive(Default)]
struct Sizes {
    unpacked: u64,
    kept: u64,
}

pub(crate) fn check(file: File) -> Result<()> {
    let mut archive = ZipArchive::new(BufReader::new(file)).map_err(XlsxError::Zip)?;
    let mut sizes = Sizes::default();
    for index in 0..archive.len() {
        let part = archive.by_index(index).map_err(XlsxError::Zip)?;
        let name = String::from_utf8_lossy(part.name_raw()).to_ascii_lowercase();
        let is_kept = KEPT_PARTS.iter().any(|it| name.contains(it));
        sizes.add_part(&mut BufReader::new(part), is_kept)?;
    }
    Ok(())
}

impl Sizes {
    fn add_part(&mut self, part: &mut impl BufRead, mut is_kept: bool) -> Result<()> {
        let mut is_sheet = false;
        let mut row_bytes = 0;
        let mut piece = Vec::new();
        loop {
            // A piece is a tag with the text after it.
            piece.clear();
            let count = part
                .by_ref()
                .take(MAX_ROW_BYTES)
                .read_until(b'<', &mut piece)? as u64;
            if count == 0 {
                return Ok(());
            }

            // In a comment or a literal section, the end of a row would only be text.
            let name = tag_name(&piece);
            is_sheet |= name == b"sheetData";
            is_kept |= is_sheet && piece.starts_with(b"!");
            row_bytes = if name == b"row" {
                count
            } else {
                row_bytes + count
            };

            self.unpacked += count;
            self.kept += if is_kept { count } else { 0 };
            require(self.unpacked, MAX_UNPACKED_BYTES, "the workbook")?;
            require(
                self.kept,
                MAX_KEPT_BYTES,
                "the workbook's table of texts and styles",
            )?;
            if is_sheet {
                require(row_bytes, MAX_ROW_BYTES, "a row of the workbook")?;
            }
        }
    }
}

/// Leaves out the namespace. An end tag has no name here.
fn tag_name(piece: &[u8]) -> &[u8] {
    let is_end = |byte: &u8| matches!(byte, b'>' | b'/') || byte.is_ascii_whitespace();
    let name = piece.split(is_end).next().unwrap_or_default();
    name.rsplit(|byte| *byte == b':').next().unwrap_or_default()
}

fn require(bytes: u64, limit: u64, what: &str) -> Result<()> {
    if bytes <= limit {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "{what} has more than {} when it is unpacked; save it as CSV, or use `mainstem load`",
        terminal::byte_size(limit)
    )))
}
