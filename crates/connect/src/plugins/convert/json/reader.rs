//! The JSON reader, with Connect's errors and with strings that share the memory of the record.

use crate::{Error, Result};
use bytes::Bytes;
use schema::{
    data::Text,
    json::{self, Dialect, Token},
};
use std::{borrow::Cow, ops::Range, sync::Arc};

/// See [`json::Reader`] for the methods.
pub(super) struct Reader<'a> {
    json: json::Reader<'a>,
    buffer: &'a Arc<Bytes>,
    /// Whether numbers without a schema keep digits that a double lacks.
    pub(super) is_exact: bool,
}

impl<'a> Reader<'a> {
    pub(super) fn new(buffer: &'a Arc<Bytes>) -> Self {
        Self {
            json: json::Reader::new(buffer, &Dialect::CONNECT),
            buffer,
            is_exact: false,
        }
    }

    pub(super) fn at(&self, position: usize) -> Self {
        Self {
            json: self.json.at(position),
            ..*self
        }
    }

    pub(super) fn position(&self) -> usize {
        self.json.position()
    }

    pub(super) fn buffer(&self) -> &'a Arc<Bytes> {
        self.buffer
    }

    /// Keeps a string that this reader returned.
    pub(super) fn share(&self, text: Cow<'_, str>) -> Text {
        Text::borrowed_from(self.buffer, text)
    }

    pub(super) fn is_at_end(&mut self) -> bool {
        self.json.is_at_end()
    }

    #[inline]
    pub(super) fn token(&mut self) -> Result<Token<'a>> {
        self.json.token().map_err(|error| invalid(&error))
    }

    #[inline]
    pub(super) fn element(&mut self, first: &mut bool) -> Result<bool> {
        self.json.element(first).map_err(|error| invalid(&error))
    }

    #[inline]
    pub(super) fn key(&mut self, first: &mut bool) -> Result<Option<Cow<'a, str>>> {
        self.json.key(first).map_err(|error| invalid(&error))
    }

    pub(super) fn skip(&mut self) -> Result<Range<usize>> {
        self.json.skip().map_err(|error| invalid(&error))
    }
}

#[cold]
fn invalid(error: &json::Error) -> Error {
    Error::new(format!(
        "Converting byte[] to Kafka Connect data failed due to serialization error: {error}"
    ))
}
