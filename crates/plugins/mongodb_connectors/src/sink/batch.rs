//! Pure: consecutive writes that share a request, and what its response means for each.

use super::{topic::Topic, write::Command};
use crate::{
    bson::{Bson, Document},
    client::{Namespace, Request, describe},
};
use connect_api::{Error, Result};
use std::sync::Arc;

const MAX_BATCH_BYTES: usize = 8 << 20;
const INVALID_NAMESPACE: i64 = 73;
/// Codes that blame one document: its values, names, size or keys, or a validator. No other error
/// may skip a record.
const BAD_RECORDS: &[i64] = &[
    2, 9, 14, 15, 22, 28, 40, 52, 53, 54, 55, 56, 57, 61, 66, 73, 121, 171, 10334, 11000, 16755,
    16766, 17280, 17419, 17420,
];

pub(super) struct Batch {
    pub(super) topic: Arc<Topic>,
    pub(super) namespace: Arc<Namespace>,
    command: Command,
    statements: Vec<Vec<u8>>,
    /// The index of each statement's record.
    pub(super) records: Vec<usize>,
    bytes: usize,
}

impl Batch {
    pub(super) fn new(topic: &Arc<Topic>, namespace: &Arc<Namespace>, command: Command) -> Self {
        Self {
            topic: Arc::clone(topic),
            namespace: Arc::clone(namespace),
            command,
            statements: Vec::new(),
            records: Vec::new(),
            bytes: 0,
        }
    }

    pub(super) fn takes(
        &self,
        topic: &Arc<Topic>,
        namespace: &Arc<Namespace>,
        command: Command,
    ) -> bool {
        let has_room = self.bytes < MAX_BATCH_BYTES && self.records.len() != topic.max_batch_size;
        has_room
            && Arc::ptr_eq(&self.topic, topic)
            && self.namespace == *namespace
            && self.command == command
    }

    pub(super) fn push(&mut self, record: usize, statement: Vec<u8>) {
        self.bytes += statement.len();
        self.records.push(record);
        self.statements.push(statement);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub(super) fn deletes(&self) -> bool {
        self.command.0 == "delete"
    }

    /// Returns whether a statement finds its document by a text.
    pub(super) fn has_text_keys(&self) -> bool {
        fn has_text(filter: &Document) -> bool {
            filter.0.iter().any(|(_, value)| {
                value.as_str().is_some() || value.as_document().is_some_and(has_text)
            })
        }

        self.command.0 != "insert"
            && self.statements.iter().any(|statement| {
                Document::decode(statement).is_ok_and(|it| it.document("q").is_some_and(has_text))
            })
    }

    pub(super) fn request(&self) -> Request<'_> {
        let command = Document::of(self.command.0, self.namespace.collection.as_str())
            .with("ordered", self.is_ordered());
        let mut request = Request::new(&self.namespace.database, command);
        request.sequence = Some((self.command.1, self.statements.as_slice()));
        request
    }

    /// Returns the records that the server has refused, and keeps the statements that it has not
    /// tried.
    pub(super) fn settle(&mut self, response: &Document) -> Result<Vec<(usize, Error)>> {
        if response.int("code") == Some(INVALID_NAMESPACE) && self.topic.has_namespace_fields() {
            return Ok(self
                .records
                .drain(..)
                .map(|record| (record, Error::new(describe(response))))
                .collect());
        }

        let failure = (response.int("ok") != Some(1)).then_some(response);
        if let Some(error) = failure.or(response.document("writeConcernError")) {
            return Err(Error::new(describe(error)));
        }

        let mut refused = Vec::new();
        let mut tried = self.records.len();
        for error in response
            .items("writeErrors")
            .iter()
            .filter_map(Bson::as_document)
        {
            let index = error
                .int("index")
                .and_then(|index| usize::try_from(index).ok());
            let is_bad_record = error
                .int("code")
                .is_some_and(|code| BAD_RECORDS.contains(&code));
            let error = Error::new(describe(error));
            let Some(index) = index.filter(|index| is_bad_record && *index < self.records.len())
            else {
                return Err(error);
            };
            refused.push((self.records[index], error));
            if self.is_ordered() {
                tried = index + 1;
            }
        }

        self.records.drain(..tried);
        self.statements.drain(..tried);
        Ok(refused)
    }

    fn is_ordered(&self) -> bool {
        self.topic.config.boolean("bulk.write.ordered")
    }
}
