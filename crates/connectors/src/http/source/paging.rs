//! Pure: which items of a page are new, and where reading goes on behind each.

use super::json::{self, checksum};
use crate::service::refusal;
use connect_api::{
    Error, Result,
    config_def::Config,
    record::{SourceOffset, document},
};
use schema::data::Value;

pub(super) struct Paging {
    mode: Mode,
    initial: String,
    data_pointer: String,
}

#[derive(PartialEq)]
enum Mode {
    /// The request has no offset, so each response is taken whole.
    Snapshot,
    /// The offset counts the records.
    Count,
    /// Each record has its offset at this pointer.
    Chain(String),
    /// Each response has the offset of the next page at this pointer.
    Cursor(String),
}

#[derive(Clone, PartialEq)]
pub(super) struct Position {
    /// What stands for `${offset}` in the next request.
    pub offset: String,
    pub last: Option<LastRecord>,
}

#[derive(Clone, PartialEq)]
pub(super) struct LastRecord {
    /// The offset of the request that returned it.
    pub request: String,
    /// Its index in that response.
    index: usize,
    pub checksum: u32,
}

pub(super) struct Page {
    items: Vec<Value>,
    next: Option<String>,
    /// Some services leave out an empty list, which looks like a wrong pointer.
    pub lacks_data: bool,
}

/// A new item, and the position behind it if reading can go on there.
type Item = (Value, Option<Position>);

impl Position {
    pub(super) fn to_offset(&self) -> SourceOffset {
        let mut offset = document([("offset", self.offset.as_str().into())]);
        if let Some(LastRecord { request, index, checksum }) = self.last.clone() {
            offset.extend(document([
                ("last_request", request.into()),
                ("last_index", index.into()),
                ("last_checksum", checksum.into()),
            ]));
        }
        offset
    }
}

impl Paging {
    pub(super) fn new(config: &Config, has_offset: bool) -> Result<Self> {
        let pointer = |key: &str| match config.string(key) {
            text if text.starts_with('/') => Ok(text.to_owned()),
            text => {
                Err(refusal(key, format!("is `{text}`, but must be a JSON Pointer, such as `/result/items`")))
            }
        };
        let mode = match config.lowercase("http.offset.mode").as_str() {
            "cursor_pagination" => Mode::Cursor(pointer("http.next.page.json.pointer")?),
            _ if !has_offset => Mode::Snapshot,
            "chaining" => Mode::Chain(pointer("http.offset.json.pointer")?),
            _ => Mode::Count,
        };
        let initial = config.string("http.initial.offset").to_owned();
        if mode == Mode::Count && initial.parse::<i64>().is_err() {
            return Err(refusal(
                "http.initial.offset",
                format!("is `{initial}`, but must be the number of the first record, such as 0"),
            ));
        }
        let key = "http.response.data.json.pointer";
        let data_pointer = if matches!(config.string(key), "" | "/") { String::new() } else { pointer(key)? };
        Ok(Self { mode, initial, data_pointer })
    }

    fn has_pages(&self) -> bool {
        self.mode != Mode::Snapshot
    }

    pub(super) fn start(&self) -> Position {
        Position { offset: self.initial.clone(), last: None }
    }

    pub(super) fn resume(&self, stored: &SourceOffset) -> Result<Position> {
        let offset = match stored.get("offset") {
            Some(serde_json::Value::String(text)) => text.clone(),
            Some(serde_json::Value::Number(number)) => number.to_string(),
            _ => return Err(Error::new(r#"the offset must look like {"offset": "17"}"#)),
        };
        if self.mode == Mode::Count {
            counted(&offset, 0)?;
        }
        let last = || {
            Some(LastRecord {
                request: stored.get("last_request")?.as_str()?.to_owned(),
                index: stored.get("last_index")?.as_u64()?.try_into().ok()?,
                checksum: stored.get("last_checksum")?.as_u64()?.try_into().ok()?,
            })
        };
        Ok(Position { offset, last: last().filter(|_| self.has_pages()) })
    }

    pub(super) fn page(&self, body: &[u8]) -> Result<Page> {
        if body.trim_ascii().is_empty() {
            return Ok(Page { items: Vec::new(), next: None, lacks_data: false });
        }
        let response = json::parse(body)?;
        let data = json::find(&response, &self.data_pointer);
        let items = match data {
            None | Some(Value::Null) => Vec::new(),
            Some(Value::Array(items)) => items.to_vec(),
            Some(single) => vec![single.clone()],
        };
        let next = match &self.mode {
            Mode::Cursor(pointer) => offset_at(&response, pointer)?,
            _ => None,
        };
        Ok(Page { items, next, lacks_data: data.is_none() })
    }

    /// Whether the page of the last record still has it. Where reading goes on by counting, it must not have moved.
    pub(super) fn has_last(&self, position: &Position, page: &Page) -> bool {
        self.index_of_last(position, page).is_some()
    }

    fn index_of_last(&self, position: &Position, page: &Page) -> Option<usize> {
        let last = position.last.as_ref()?;
        let is_last = |item: &Value| checksum(item) == last.checksum;
        if matches!(self.mode, Mode::Chain(_))
            || matches!(self.mode, Mode::Cursor(_)) && last.request != position.offset
        {
            return page.items.iter().position(is_last);
        }
        page.items.get(last.index).is_some_and(is_last).then_some(last.index)
    }

    /// Returns how many items at the start of a page were read before.
    fn known(&self, from: &Position, page: &Page) -> usize {
        let may_repeat = match &self.mode {
            // The last page is requested until it has a successor.
            Mode::Cursor(_) => from.last.as_ref().is_some_and(|last| last.request == from.offset),
            // A service may begin at the offset, and not behind it.
            Mode::Chain(pointer) => page.items.first().is_some_and(|first| {
                offset_at(first, pointer).is_ok_and(|offset| offset.as_ref() == Some(&from.offset))
            }),
            _ => false,
        };
        self.index_of_last(from, page).filter(|_| may_repeat).map_or(0, |index| index + 1)
    }

    /// Returns the new items of the page at `from`, and the position behind the page.
    pub(super) fn advance(&self, from: &Position, page: Page) -> Result<(Vec<Item>, Position)> {
        let (known, mut end, mut items) = (self.known(from, &page), from.clone(), Vec::<Item>::new());
        for (index, value) in page.items.into_iter().enumerate().skip(known) {
            match &self.mode {
                Mode::Snapshot | Mode::Cursor(_) => {}
                Mode::Count => end.offset = counted(&from.offset, index + 1)?,
                Mode::Chain(pointer) => {
                    let missing = || {
                        refusal(
                            "http.offset.json.pointer",
                            format!("is `{pointer}`, which a record does not have"),
                        )
                    };
                    let offset = offset_at(&value, pointer)?.ok_or_else(missing)?;
                    // To go on between two records with one offset would skip the second.
                    if offset == end.offset
                        && let Some((_, position)) = items.last_mut()
                    {
                        *position = None;
                    }
                    end.offset = offset;
                }
            }
            end.last = self.has_pages().then(|| LastRecord {
                request: from.offset.clone(),
                index,
                checksum: checksum(&value),
            });
            items.push((value, Some(end.clone())));
        }
        // A pointer that has never found a record must not lead past all pages.
        if let Some(next) = page.next.filter(|_| !page.lacks_data || from.last.is_some()) {
            end.offset = next;
        }
        if let Some((_, position)) = items.last_mut() {
            *position = Some(end.clone());
        }
        Ok((items, end))
    }
}

fn counted(offset: &str, records: usize) -> Result<String> {
    let sum = offset.parse::<i64>().ok().and_then(|offset| offset.checked_add(records.try_into().ok()?));
    let wrong = || {
        Error::new(format!(
            "SIMPLE_INCREMENTING cannot count from the offset `{offset}`; set or reset the offsets"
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks each new item of these responses, with the offset behind it.
    #[track_caller]
    fn check(mode: Mode, responses: &[&str], expected: &str) {
        let paging = Paging { mode, initial: "0".to_owned(), data_pointer: "/d".to_owned() };
        let (mut position, mut found) = (paging.start(), Vec::new());
        for response in responses {
            let (items, end) = paging.advance(&position, paging.page(response.as_bytes()).unwrap()).unwrap();
            found.extend(
                items
                    .into_iter()
                    .map(|(value, at)| format!("{value}@{}", at.map(|at| at.offset).unwrap_or_default())),
            );
            position = paging.resume(&end.to_offset()).unwrap();
        }
        assert_eq!(found.join(" "), expected);
    }

    #[test]
    fn each_item_comes_once_with_a_safe_offset() {
        let (chain, cursor) = (|| Mode::Chain("/0".to_owned()), || Mode::Cursor("/n".to_owned()));
        check(Mode::Count, &[r#"{"d":[7,7]}"#, "", r#"{"d":7}"#], "7@1 7@2 7@3");
        check(Mode::Snapshot, &[r#"{"d":7}"#, r#"{"d":7}"#], "7@0 7@0");
        check(
            chain(),
            &[r#"{"d":[[5,1],[5,2]]}"#, r#"{"d":[[5,1],[5,2],[6,3]]}"#],
            "[5, 1]@ [5, 2]@5 [6, 3]@6",
        );
        check(
            cursor(),
            &[r#"{"d":[1]}"#, r#"{"d":[1,1],"n":"b"}"#, r#"{"n":"c"}"#, r#"{"d":[1]}"#],
            "1@0 1@b 1@c",
        );
        check(cursor(), &[r#"{"other":[1],"n":"b"}"#, r#"{"d":[1]}"#], "1@0");
    }
}
