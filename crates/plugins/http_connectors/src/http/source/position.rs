//! Pure: where reading goes on, and how an offset stores that.

use connect_api::{
    Error, Result,
    record::{SourceOffset, document},
};
use serde_json::Value;

/// An offset stores so many checksums. After a restart, the other records of a larger page can come
/// again.
pub(super) const MAX_STORED_CHECKSUMS: usize = 1000;

#[derive(Clone, Default, PartialEq)]
pub(super) struct Position {
    /// What stands for `${offset}` in the next request.
    pub offset: String,
    pub last: Option<LastRecord>,
    /// The checksum of the record with which the first page of a cursor began.
    pub first: Option<u64>,
    /// The checksums of the records that were read, and that the next response may have again.
    pub seen: Vec<u64>,
    /// If the newest records come first: the checksums of the first page in the last complete pass.
    pub known_head: Vec<u64>,
    /// The same for the pass that is under way.
    pub next_head: Vec<u64>,
    /// The most records that a response had. A shorter page is not full.
    pub page_size: usize,
}

#[derive(Clone, PartialEq)]
pub(super) struct LastRecord {
    /// The offset of the request that returned it.
    pub request: String,
    /// Its index in that response.
    pub index: usize,
    pub checksum: u64,
}

impl Position {
    pub(super) fn to_offset(&self) -> SourceOffset {
        let mut offset = document([("offset", self.offset.as_str().into())]);
        if let Some(LastRecord {
            request,
            index,
            checksum,
        }) = self.last.clone()
        {
            offset.extend(document([
                ("last_request", request.into()),
                ("last_index", index.into()),
                ("last_checksum", format!("{checksum:x}").into()),
                ("page_size", self.page_size.into()),
            ]));
        }

        if let Some(checksum) = self.first {
            offset.extend(document([(
                "first_checksum",
                format!("{checksum:x}").into(),
            )]));
        }

        let lists = [
            ("seen", &self.seen),
            ("known_head", &self.known_head),
            ("next_head", &self.next_head),
        ];
        for (key, checksums) in lists.into_iter().filter(|(_, list)| !list.is_empty()) {
            let stored = checksums.iter().rev().take(MAX_STORED_CHECKSUMS).rev();
            let texts: Vec<_> = stored.map(|checksum| format!("{checksum:x}")).collect();
            offset.extend(document([(key, texts.join(" ").into())]));
        }
        offset
    }

    pub(super) fn from_offset(stored: &SourceOffset) -> Result<Self> {
        let offset = match stored.get("offset") {
            Some(Value::String(text)) => text.clone(),
            Some(Value::Number(number)) => number.to_string(),
            _ => return Err(Error::new(r#"the offset must look like {"offset": "17"}"#)),
        };
        let text = |key: &str| stored.get(key)?.as_str();
        let count = |key: &str| usize::try_from(stored.get(key)?.as_u64()?).ok();
        let checksum = |text: &str| u64::from_str_radix(text, 16).ok();
        let last = || {
            let request = text("last_request")?.to_owned();
            let index = count("last_index")?;
            Some(LastRecord {
                request,
                index,
                checksum: checksum(text("last_checksum")?)?,
            })
        };

        let checksums = |key: &str| -> Vec<u64> {
            text(key)
                .unwrap_or_default()
                .split(' ')
                .filter_map(checksum)
                .collect()
        };
        Ok(Self {
            offset,
            last: last(),
            first: text("first_checksum").and_then(checksum),
            seen: checksums("seen"),
            known_head: checksums("known_head"),
            next_head: checksums("next_head"),
            page_size: count("page_size").unwrap_or(0),
        })
    }
}
