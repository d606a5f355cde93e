//! Pure: which items of a page are new, and where reading goes on behind them.

mod newest_first;
#[cfg(test)]
mod tests;

use super::{
    json::{self, checksum},
    position::{LastRecord, Position},
};
use connect_api::{Error, Result, config_def::Config, record::SourceOffset};
use connector_support::service::refusal;
use schema::data::Value;
use std::collections::HashMap;

const NO_DATA: &str = "the last response has nothing at http.response.data.json.pointer";
const NO_CURSOR: &str =
    "the first page names no next one; if there are more, correct http.next.page.json.pointer";
const ONE_OFFSET: &str = "all records of a page have the same offset. If the page is full, others with that offset \
     are skipped or block the rest; ask for larger pages, or use a unique field";
const UNORDERED: &str =
    "the offsets of a page do not ascend, so new records can be missed; ask for the oldest first";
const SAME_PAGE: &str =
    "two pages end with the same record; check that the service obeys the parameter with ${offset}";
const PAGE_LIMIT: &str = "the page is full, and the service refuses the next one; if it limits \
     the number of pages, further records are missed";

pub(super) struct Paging {
    mode: Mode,
    is_newest_first: bool,
    initial: String,
    data_pointer: String,
    /// What tells a record from others. Empty means all of it.
    id_pointer: String,
}

#[derive(PartialEq)]
enum Mode {
    /// The request has no offset, so each response is taken whole.
    Snapshot,
    /// The offset counts the records.
    Count,
    /// The offset counts the pages.
    PageNumber,
    /// Each record has its offset at this pointer.
    Chain(String),
    /// Each response has the offset of the next page at this pointer. Empty means the header
    /// `Link`.
    Cursor(String),
}

#[derive(Default)]
pub(super) struct Page {
    items: Vec<Value>,
    checksums: Vec<u64>,
    /// The offset of each item, in a chain.
    offsets: Vec<String>,
    next: Option<String>,
    /// Some services leave out an empty list, which looks like a wrong pointer.
    lacks_data: bool,
    lacks_cursor: bool,
    /// Whether the page with the next number is the same.
    is_repeated: bool,
    /// Whether the service has called the request for the next number invalid.
    pub is_following_refused: bool,
}

/// What is new in a page.
pub(super) struct Batch {
    pub items: Vec<Value>,
    /// The position behind all items.
    pub end: Position,
    /// Whether the next request is likely to find more.
    pub has_more: bool,
    /// What is doubtful about this response alone.
    pub notice: Option<&'static str>,
    /// Why records may have been skipped.
    pub warning: Option<&'static str>,
}

/// What has become of the last record that was read.
pub(super) enum History {
    Intact,
    /// Records before it were deleted, so counting goes on here.
    Shifted(Position),
    Changed,
}

impl Page {
    pub(super) fn first_checksum(&self) -> Option<u64> {
        self.checksums.first().copied()
    }

    /// Lets a numbered page lead to the following one if that has begun. Some services repeat their
    /// last page for higher numbers.
    pub(super) fn link(&mut self, number: String, following: &Self) {
        self.is_repeated = following.checksums.first() == self.checksums.first();
        if !following.items.is_empty() && !self.is_repeated {
            self.next = Some(number);
        }
    }
}

impl Paging {
    pub(super) fn new(config: &Config, has_offset: bool) -> Result<Self> {
        let pointer = |key: &str| match config.string(key) {
            text if text.starts_with('/') => Ok(text.to_owned()),
            text => Err(refusal(
                key,
                format!("is `{text}`, but must be a JSON Pointer, such as `/result/items`"),
            )),
        };

        let optional = |key: &str| {
            if matches!(config.string(key), "" | "/") {
                Ok(String::new())
            } else {
                pointer(key)
            }
        };

        let mode = match config.lowercase("http.offset.mode").as_str() {
            "cursor_pagination" => Mode::Cursor(optional("http.next.page.json.pointer")?),
            "page_number" if !has_offset => {
                return Err(refusal("url", "needs ${offset} for the number of the page"));
            }
            "page_number" => Mode::PageNumber,
            _ if !has_offset => Mode::Snapshot,
            "chaining" => Mode::Chain(pointer("http.offset.json.pointer")?),
            _ => Mode::Count,
        };

        let initial = config.string("http.initial.offset").to_owned();
        if matches!(mode, Mode::Count | Mode::PageNumber) && initial.parse::<i64>().is_err() {
            let text = format!(
                "is `{initial}`, but must be the number of the first record or page, such as 0"
            );
            return Err(refusal("http.initial.offset", text));
        }

        let is_newest_first = config.lowercase("mainstem.page.order") == "newest_first";
        if is_newest_first && !matches!(mode, Mode::Cursor(_) | Mode::PageNumber) {
            let text = "is newest_first; set http.offset.mode to CURSOR_PAGINATION or PAGE_NUMBER";
            return Err(refusal("mainstem.page.order", text));
        }

        let data_pointer = optional("http.response.data.json.pointer")?;
        Ok(Self {
            mode,
            is_newest_first,
            initial,
            data_pointer,
            id_pointer: optional("mainstem.id.json.pointer")?,
        })
    }

    pub(super) fn start(&self) -> Position {
        Position {
            offset: self.initial.clone(),
            ..Position::default()
        }
    }

    pub(super) fn resume(&self, stored: &SourceOffset) -> Result<Position> {
        let position = Position::from_offset(stored)?;
        if matches!(self.mode, Mode::Count | Mode::PageNumber) {
            counted(&position.offset, 0)?;
        }
        Ok(if self.mode == Mode::Snapshot {
            self.start()
        } else {
            position
        })
    }

    /// Returns the number of the following page, if pages have numbers.
    pub(super) fn following(&self, position: &Position) -> Result<Option<String>> {
        (self.mode == Mode::PageNumber)
            .then(|| counted(&position.offset, 1))
            .transpose()
    }

    /// Reads a response with this header `Link`.
    pub(super) fn page(&self, body: &[u8], links: Option<&str>) -> Result<Page> {
        if body.trim_ascii().is_empty() {
            return Ok(Page::default());
        }
        let response = json::parse(body)?;
        let (next, lacks_cursor) = match &self.mode {
            Mode::Cursor(pointer) if pointer.is_empty() => {
                (links.and_then(next_link), links.is_none())
            }
            Mode::Cursor(pointer) => (
                offset_at(&response, pointer)?,
                json::find(&response, pointer).is_none(),
            ),
            _ => (None, false),
        };

        let data = json::extract(response, &self.data_pointer);
        let lacks_data = data.is_none();
        let items = match data {
            None | Some(Value::Null) => Vec::new(),
            Some(Value::Array(items)) => items.into_vec(),
            Some(single) => vec![single],
        };

        let missing = |key: &str, pointer: &str| {
            refusal(key, format!("is `{pointer}`, which a record does not have"))
        };
        let mut checksums = Vec::new();
        let mut offsets = Vec::new();
        for item in &items {
            let id = json::find(item, &self.id_pointer)
                .ok_or_else(|| missing("mainstem.id.json.pointer", &self.id_pointer))?;
            if let Mode::Chain(pointer) = &self.mode {
                offsets.push(
                    offset_at(item, pointer)?
                        .ok_or_else(|| missing("http.offset.json.pointer", pointer))?,
                );
            }

            // A record with a new offset is a new version.
            checksums.push(
                checksum(id)
                    ^ offsets
                        .last()
                        .map_or(0, |offset| json::digest(offset.as_bytes()))
                        .rotate_left(1),
            );
        }

        Ok(Page {
            items,
            checksums,
            offsets,
            next,
            lacks_data,
            lacks_cursor,
            is_repeated: false,
            is_following_refused: false,
        })
    }

    /// Whether the last record is looked for by default. A cursor may be good for only one request,
    /// and new records come behind a time also after a restore.
    pub(super) fn checks_history(&self, position: &Position) -> bool {
        match self.mode {
            Mode::Cursor(_) => position
                .last
                .as_ref()
                .is_some_and(|last| last.request == position.offset),
            Mode::Chain(_) => !is_time(&position.offset),
            _ => true,
        }
    }

    /// Whether a cursor has led away from the first page for good.
    pub(super) fn has_left_first_page(&self, position: &Position) -> bool {
        matches!(self.mode, Mode::Cursor(_))
            && position.offset != self.initial
            && !self.is_newest_first
    }

    /// Looks for the last record in a new response to the request that returned it.
    pub(super) fn history(
        &self,
        position: &Position,
        last: &LastRecord,
        page: &Page,
    ) -> Result<History> {
        if page.checksums.get(last.index) == Some(&last.checksum) {
            return Ok(History::Intact);
        }
        Ok(
            match (
                &self.mode,
                page.checksums.iter().position(|it| *it == last.checksum),
            ) {
                (Mode::Count, Some(index)) if index < last.index => History::Shifted(Position {
                    offset: counted(&position.offset, -(last.index - index).cast_signed())?,
                    last: Some(LastRecord {
                        index,
                        ..last.clone()
                    }),
                    ..position.clone()
                }),
                (Mode::Chain(_), Some(_)) => History::Intact,
                (Mode::Cursor(_) | Mode::PageNumber, Some(index))
                    if index < last.index && last.request == position.offset =>
                {
                    History::Intact
                }
                _ => History::Changed,
            },
        )
    }

    /// Returns what is new in the page at `from`.
    pub(super) fn advance(&self, from: &Position, page: Page) -> Result<Batch> {
        if self.is_newest_first {
            return Ok(self.advance_newest_first(from, page));
        }

        let count = page.items.len();
        let mut end = from.clone();
        let mut warning = None;
        let mut notice = page.lacks_data.then_some(NO_DATA);
        if let Some(&checksum) = page
            .checksums
            .last()
            .filter(|_| self.mode != Mode::Snapshot)
        {
            end.last = Some(LastRecord {
                request: from.offset.clone(),
                index: count - 1,
                checksum,
            });
            end.page_size = count.max(from.page_size);
            end.seen.clone_from(&page.checksums);
            if matches!(self.mode, Mode::Cursor(_)) && from.offset == self.initial {
                end.first = page.first_checksum();
            }

            match self.mode {
                Mode::Count => {
                    (end.offset, end.seen) =
                        (counted(&from.offset, count.cast_signed())?, Vec::new());
                    notice = from
                        .last
                        .as_ref()
                        .filter(|last| last.checksum == checksum)
                        .map(|_| SAME_PAGE);
                }
                Mode::Chain(_) => (notice, warning) = follow_chain(&page.offsets, &mut end),
                Mode::PageNumber if page.is_following_refused => {
                    notice = (count == from.page_size && from.offset != self.initial)
                        .then_some(PAGE_LIMIT);
                }
                Mode::PageNumber => {
                    notice = (page.is_repeated && from.offset == self.initial).then_some(SAME_PAGE);
                }
                _ if page.next.as_ref() == Some(&from.offset) && page.checksums == from.seen => {
                    notice = Some(SAME_PAGE);
                }
                _ => {
                    notice =
                        (page.lacks_cursor && from.offset == self.initial).then_some(NO_CURSOR);
                }
            }
        }

        let items = unseen(page.items, &page.checksums, &from.seen);
        let continues = page.next.is_some() && !items.is_empty();

        // A pointer that has never found a record must not lead past all pages.
        if let Some(next) = page
            .next
            .filter(|next| *next != from.offset && (!page.lacks_data || from.last.is_some()))
        {
            (end.offset, end.seen) = (next, Vec::new());
        }

        let has_more = notice.is_none() && (continues || count > 0 && end.offset != from.offset);
        Ok(Batch {
            items,
            end,
            has_more,
            notice,
            warning,
        })
    }
}

/// Moves a position behind a page with these offsets. Returns the notice and the warning of its
/// batch.
fn follow_chain(
    offsets: &[String],
    end: &mut Position,
) -> (Option<&'static str>, Option<&'static str>) {
    let Some(last) = offsets.last() else {
        return (None, None);
    };
    let from = std::mem::replace(&mut end.offset, last.clone());
    if is_before(&offsets[0], &from) || offsets.windows(2).any(|pair| is_before(&pair[1], &pair[0]))
    {
        return (None, Some(UNORDERED));
    }

    let may_be_full = offsets.len() >= end.page_size;
    let previous = offsets.iter().rfind(|offset| *offset != last);
    let has_ties = is_time(last) || offsets.windows(2).any(|pair| pair[0] == pair[1]);

    // More records can have the last offset, and a service that begins behind it would skip them.
    if let Some(previous) =
        previous.filter(|previous| may_be_full && has_ties && **previous != from)
    {
        end.offset.clone_from(previous);
    }

    end.seen.drain(
        ..offsets
            .iter()
            .position(|offset| *offset == end.offset)
            .unwrap_or(0),
    );

    let doubt = (may_be_full && previous.is_none()).then_some(ONE_OFFSET);
    if *last == from {
        (doubt, None)
    } else {
        (None, doubt.filter(|_| offsets.len() > 1))
    }
}

/// Leaves out one item for each checksum that was seen, so that equal records keep their number.
fn unseen(mut items: Vec<Value>, checksums: &[u64], seen: &[u64]) -> Vec<Value> {
    let mut counts = HashMap::<u64, usize>::new();
    for checksum in seen {
        *counts.entry(*checksum).or_default() += 1;
    }

    let mut checksums = checksums.iter();
    items.retain(|_| {
        match checksums
            .next()
            .and_then(|checksum| counts.get_mut(checksum))
        {
            Some(count) if *count > 0 => {
                *count -= 1;
                false
            }
            _ => true,
        }
    });
    items
}

/// Whether an offset begins with a date, or may be the seconds or milliseconds since 1970.
fn is_time(offset: &str) -> bool {
    match offset.parse::<f64>() {
        Ok(number) => (1e9..4e9).contains(&number) || (1e12..4e12).contains(&number),
        Err(_) => offset
            .get(..10)
            .is_some_and(|date| date.parse::<jiff::civil::Date>().is_ok()),
    }
}

/// Only numbers and times have a known order.
fn is_before(a: &str, b: &str) -> bool {
    let numbers = || Some(a.parse::<f64>().ok()? < b.parse::<f64>().ok()?);
    let instants = || Some(a.parse::<jiff::Timestamp>().ok()? < b.parse::<jiff::Timestamp>().ok()?);
    numbers()
        .or_else(instants)
        .unwrap_or_else(|| is_time(a) && is_time(b) && a < b)
}

/// Returns the target with the relation `next` in a header `Link` (RFC 8288).
fn next_link(header: &str) -> Option<String> {
    let is_next = |parameter: &str| {
        parameter
            .trim()
            .strip_prefix("rel=")
            .is_some_and(|names| names.split(['"', ' ', ',']).any(|name| name == "next"))
    };
    let mut links = header.split('<').filter_map(|link| link.split_once('>'));
    links
        .find(|(_, parameters)| parameters.split(';').any(is_next))
        .map(|(target, _)| target.to_owned())
}

fn counted(offset: &str, records: isize) -> Result<String> {
    let sum = offset
        .parse::<i64>()
        .ok()
        .and_then(|offset| offset.checked_add(records.try_into().ok()?));
    let wrong = || {
        Error::new(format!(
            "this http.offset.mode cannot count from the offset `{offset}`; set or reset the \
             offsets"
        ))
    };
    sum.map(|sum| sum.to_string()).ok_or_else(wrong)
}

fn offset_at(value: &Value, pointer: &str) -> Result<Option<String>> {
    match json::find(value, pointer) {
        None | Some(Value::Null | Value::Boolean(false)) => Ok(None),
        Some(Value::Array(_) | Value::Map(_) | Value::Boolean(true)) => Err(Error::new(format!(
            "the offset at `{pointer}` is neither a text nor a number; correct the pointer"
        ))),
        // Java's form of a large number has an exponent.
        Some(Value::Float64(number)) => Ok(Some(number.to_string())),
        Some(scalar) => Ok(Some(scalar.to_string()).filter(|text| !text.is_empty())),
    }
}
