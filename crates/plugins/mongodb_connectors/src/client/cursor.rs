//! The results of a command that come in batches.

use super::{Request, check};
use crate::bson::{Bson, Document};
use connect_api::{Error, Result};
use std::collections::VecDeque;

pub(crate) struct Cursor {
    /// Zero when the server has no more.
    id: i64,
    namespace: String,
    /// Encoded documents.
    pub(crate) batch: VecDeque<Box<[u8]>>,
    /// Where a change stream goes on behind this batch.
    pub(crate) resume_token: Option<Document>,
}

impl Cursor {
    pub(crate) fn new(response: Document) -> Result<Self> {
        let mut cursor = check(response)?.take_document("cursor").unwrap_or_default();
        let (Some(id), Some(Bson::Array(batch))) = (
            cursor.int("id"),
            cursor
                .remove("firstBatch")
                .or_else(|| cursor.remove("nextBatch")),
        ) else {
            return Err(Error::new("MongoDB's response has no cursor"));
        };

        let bytes = |item| {
            if let Bson::Binary(_, bytes) = item {
                bytes
            } else {
                Box::default()
            }
        };
        Ok(Self {
            id,
            namespace: cursor.text("ns").unwrap_or_default().to_owned(),
            batch: batch.into_iter().map(bytes).collect(),
            resume_token: cursor.take_document("postBatchResumeToken"),
        })
    }

    pub(crate) fn first(&self) -> Result<Option<Document>> {
        self.batch
            .front()
            .map(|bytes| Document::decode_lossy(bytes))
            .transpose()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.id != 0
    }

    pub(crate) fn get_more(&self) -> Request<'static> {
        let (database, collection) = self.namespace.split_once('.').unwrap_or_default();
        Request::new(
            database,
            Document::of("getMore", self.id).with("collection", collection),
        )
    }

    pub(crate) fn kill(&self) -> Request<'static> {
        let (database, collection) = self.namespace.split_once('.').unwrap_or_default();
        Request::new(
            database,
            Document::of("killCursors", collection).with("cursors", vec![Bson::Int64(self.id)]),
        )
    }
}
