//! Reads ORC, Hive's main format.
//!
//! A file has stripes of rows, and a footer with the types. In a stripe, each column has a few
//! streams: whether a value is present, the values, and their lengths. Rows are put together from
//! one decompressed chunk of each stream.
//!
//! Not here: indexes, encrypted columns, and the merging of Hive's transactional tables.

mod column;
mod message;
mod runs;
mod stream;
mod stripe;
mod time;
mod tree;

use super::{Bookmark, Fault, Input, Item, Precision, Reader, codec::MAX_BLOCK_SIZE};
use column::{Column, Row};
use message::Message;
use schema::data::Data;
use stream::{Compression, Stream};
use stripe::{Stripe, StripeInfo};
use time::Calendar;
use tree::Type;

type Result<T> = std::result::Result<T, Fault>;

/// Numbers of the fields of the postscript.
const FOOTER_LENGTH: u64 = 1;
const COMPRESSION: u64 = 2;
const CHUNK_SIZE: u64 = 3;
const VERSION: u64 = 4;
const MAGIC: u64 = 8000;
/// Numbers of the fields of the footer.
const STRIPES: u64 = 3;
const TYPES: u64 = 4;
const ROWS: u64 = 6;
const WRITER: u64 = 9;
const ENCRYPTION: u64 = 10;
const CALENDAR: u64 = 11;

pub(super) struct OrcReader {
    file: File,
    root: Type,
    /// Those that are not begun.
    stripes: std::vec::IntoIter<StripeInfo>,
    /// The root column of the current stripe, and how many rows it has left.
    current: Option<(Column, u64)>,
}

/// What all stripes have in common.
struct File {
    input: Input,
    compression: Compression,
    calendar: Calendar,
    precision: Precision,
}

impl OrcReader {
    pub(super) fn open(input: Input, precision: Precision) -> Result<Self> {
        let (compression, footer) = read_footer(&input)?;
        let footer = Message::parse(&footer)?;
        if footer.parts(ENCRYPTION).next().is_some() {
            return Err(invalid(
                "has encrypted columns, of which only masks could be read; export it without \
                 encryption",
            ));
        }

        let root = Type::root(&mut footer.parts(TYPES), precision)?;
        if ["operation", "originalTransaction", "bucket", "rowId", "row"]
            .iter()
            .all(|it| root.schema.field(it).is_some())
        {
            return Err(invalid(
                "has the changes of a transactional table of Hive, and not its rows; copy the \
                 table into an external one",
            ));
        }

        let stripes: Vec<_> = footer
            .parts(STRIPES)
            .map(StripeInfo::parse)
            .collect::<Result<_>>()?;

        // Not all writers give the total.
        let total = footer.number(ROWS);
        if total > 0
            && stripes
                .iter()
                .try_fold(0, |sum, it| it.rows.checked_add(sum))
                != Some(total)
        {
            return Err(damaged("its stripes do not have its number of rows"));
        }

        if !root.has_data() && stripes.iter().any(|it| it.rows > 0) {
            return Err(damaged("it has rows, but no columns"));
        }
        let calendar = Calendar::new(footer.number(WRITER), footer.number(CALENDAR));
        let file = File {
            input,
            compression,
            calendar,
            precision,
        };
        Ok(Self {
            file,
            root,
            stripes: stripes.into_iter(),
            current: None,
        })
    }
}

impl Reader for OrcReader {
    fn next(&mut self) -> Result<Option<Item>> {
        loop {
            if let Some((column, rows @ 1..)) = &mut self.current {
                *rows -= 1;
                let mut row = Row::default();
                let value = column.next(&mut row)?;
                let problem = row
                    .problem
                    .or((value.is_null() && !self.root.schema.is_optional())
                        .then_some("the whole row is null"));
                let data = Data::new(self.root.schema.clone(), value);
                return Ok(Some(match problem {
                    None => Item::Record(data),
                    Some(reason) => Item::Bad {
                        reason: reason.to_owned(),
                        bytes: data.to_string().into(),
                    },
                }));
            }

            self.current = None;
            let Some(info) = self.stripes.find(|info| info.rows > 0) else {
                return Ok(None);
            };

            self.current = Some((
                Column::open(&self.root, &Stripe::open(&self.file, &info)?)?,
                info.rows,
            ));
        }
    }

    fn skip(&mut self, records: u64, _: Option<Bookmark>) -> u64 {
        let mut passed = 0;
        while let Some(info) = self
            .stripes
            .as_slice()
            .first()
            .filter(|it| it.rows <= records - passed)
        {
            passed += info.rows;
            self.stripes.next();
        }
        passed
    }
}

/// The last byte is the length of the postscript, which says how to read the footer before it.
fn read_footer(input: &Input) -> Result<(Compression, Vec<u8>)> {
    if !b"ORC".starts_with(&input.read(0..3)?) {
        return Err(Fault::Invalid("the file is no ORC file".to_owned()));
    }
    let truncated =
        || Fault::Incomplete("the ORC file has no footer, so it is truncated".to_owned());
    let tail = input.read(input.size.saturating_sub(256)..input.size)?;
    let Some((length, rest)) = tail.split_last() else {
        // Hive leaves an empty file for a bucket without rows. This footer has a struct without
        // fields.
        return Ok((Compression::new(0, 0)?, vec![0x22, 2, 0x08, 12]));
    };

    let start = rest
        .len()
        .checked_sub(usize::from(*length))
        .ok_or_else(truncated)?;
    let postscript = Message::parse(&rest[start..]).map_err(|_| truncated())?;

    // Hive 0.11 wrote no magic number here.
    if postscript.parts(MAGIC).any(|magic| magic != b"ORC") || postscript.number(FOOTER_LENGTH) == 0
    {
        return Err(truncated());
    }

    if let Some([1..=255, ..]) = postscript.parts(VERSION).next() {
        return Err(invalid(
            "has a version of the format after 0.12; write it with orc.write.format=0.12",
        ));
    }

    let compression = Compression::new(
        postscript.number(COMPRESSION),
        postscript.number(CHUNK_SIZE),
    )?;
    let end = input.size - 1 - u64::from(*length);
    let start = end
        .checked_sub(postscript.number(FOOTER_LENGTH))
        .ok_or_else(truncated)?;
    let footer = Stream::new(input.clone(), start..end, compression, Default::default());
    Ok((compression, footer.into_vec(MAX_BLOCK_SIZE)?))
}

#[cold]
fn invalid(predicate: &str) -> Fault {
    Fault::Invalid(format!("the ORC file {predicate}"))
}

#[cold]
fn damaged(reason: &str) -> Fault {
    invalid(&format!("is damaged: {reason}"))
}
