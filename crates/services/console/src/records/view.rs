//! What a caller sees of the records of one topic: each part decoded, and then masked.
//!
//! Invariant: searches and responses get their content only from here, so neither shows what a mask
//! hides.
use super::{
    Search,
    decode::{Decoder, Field, Form, Format, Side},
    mask::{Mask, RecordMask},
    protobuf::{self, MessageTypes},
};
use crate::{
    InternalDecoder, Shared,
    access::Access,
    error::{Error, Result},
};
use axum::http::StatusCode;
use base64::{Engine, engine::general_purpose::STANDARD};
use inspect::dead_letters::names_origin;
use ksql_plan::envelope::Envelope;
use serde_json::Value;

pub(super) struct View {
    pub(super) decoder: Decoder,
    console: Shared,
    topic: String,
    /// The topics that the headers of the present record name as its origins.
    origins: Vec<String>,
    pub(super) form: Form,
    /// By [`Side`].
    formats: [Format; 2],
    header_format: Format,
    message_types: MessageTypes,
    internal: Option<InternalDecoder>,
    mask: Option<RecordMask>,
}

/// A key, a value or a header.
pub(super) struct Part<'a> {
    pub(super) field: Field<'a>,
    /// `None` if a mask has changed the field.
    pub(super) bytes: Option<&'a [u8]>,
    /// The format that was asked for.
    pub(super) format: Format,
}

impl View {
    pub(super) fn new(access: &Access, topic: &str, search: &Search) -> Result<Self> {
        let settings = &access.console.settings;
        let Search {
            key_format,
            value_format,
            header_format,
            ..
        } = *search;
        let is_masked = Mask::of(&settings.masks, &[topic]).is_some();
        if is_masked && [key_format, value_format, header_format] != [Format::Auto; 3] {
            let message =
                format!("the topic {topic} has masked fields, so its formats cannot be chosen");
            return Err(Error::new(StatusCode::FORBIDDEN, message));
        }

        Ok(Self {
            decoder: Decoder::new(access.registry()?, key_format, value_format),
            console: Shared::clone(&access.console),
            topic: topic.to_owned(),
            origins: Vec::new(),
            form: search.form,
            formats: [key_format, value_format],
            header_format,
            message_types: protobuf::types_of(&settings.protobuf, topic),
            internal: settings
                .internal_decoder
                .filter(|_| topic.starts_with("__")),
            mask: RecordMask::of(&settings.masks, topic, &[]),
        })
    }

    /// Must be called before the parts of each record. A dead letter keeps the masks and `.proto`
    /// files of its origin.
    pub(super) fn begin_record(
        &mut self,
        headers: &mut dyn Iterator<Item = (&[u8], Option<&[u8]>)>,
    ) {
        let settings = &self.console.settings;
        if settings.masks.is_empty() && settings.protobuf.is_empty() {
            return;
        }
        let named = headers.filter(|(name, _)| names_origin(name));
        let mut topics: Vec<&str> = named
            .filter_map(|(_, value)| str::from_utf8(value?).ok())
            .collect();
        if self.origins == topics {
            return;
        }
        self.origins = topics.iter().map(|topic| (*topic).to_owned()).collect();
        self.mask = RecordMask::of(&settings.masks, &self.topic, &topics);
        topics.push(&self.topic);
        self.message_types = protobuf::types_of_last(&settings.protobuf, &topics);
    }

    /// Returns the form that is not shown, if the field may differ in it.
    pub(super) fn other_form(&self, field: &Field<'_>) -> Option<Form> {
        (matches!(field.format, "avro" | "connect-json") || Envelope::may_be(field.text.as_bytes()))
            .then_some(if self.form == Form::Stored {
                Form::Readable
            } else {
                Form::Stored
            })
    }

    pub(super) fn topic(&self) -> &str {
        &self.topic
    }

    pub(super) fn has_mask(&self) -> bool {
        self.mask.is_some()
    }

    /// `content` has the key and the value. Returns `None` for a null.
    pub(super) fn side<'a>(
        &mut self,
        side: Side,
        form: Form,
        content: [Option<&'a [u8]>; 2],
        id_header: Option<&[u8]>,
    ) -> Option<Part<'a>> {
        let bytes = content[side as usize]?;
        let format = self.formats[side as usize];

        // In an envelope, a map may be a list of pairs, in which a mask would not find its names.
        let form = if self.has_mask() {
            Form::Readable
        } else {
            form
        };
        let by_topic = (format == Format::Auto && id_header.is_none())
            .then(|| self.decode_by_topic(side, form, content));
        let field = by_topic
            .flatten()
            .unwrap_or_else(|| self.decoder.decode(side, form, bytes, id_header));
        let root = if side == Side::Key { "key" } else { "value" };
        let masked = self
            .mask
            .as_ref()
            .and_then(|mask| mask.apply_to_side(root, &field, format));
        Some(Part {
            bytes: masked.is_none().then_some(bytes),
            field: masked.unwrap_or(field),
            format,
        })
    }

    pub(super) fn header<'a>(&self, name: &[u8], bytes: &'a [u8]) -> Part<'a> {
        let field = Field::with_format(self.header_format, bytes);
        let format = self.header_format;
        let masked = self
            .mask
            .as_ref()
            .and_then(|mask| mask.apply_to_header(name, &field, format));
        Part {
            bytes: masked.is_none().then_some(bytes),
            field: masked.unwrap_or(field),
            format,
        }
    }

    fn decode_by_topic<'a>(
        &self,
        side: Side,
        form: Form,
        content: [Option<&'a [u8]>; 2],
    ) -> Option<Field<'a>> {
        let bytes = content[side as usize]?;
        if form == Form::Readable
            && let Some(decoded) = self
                .internal
                .and_then(|decode| decode(&self.topic, content[0]?, content[1]))
        {
            let text = decoded.into_iter().nth(side as usize)?;
            return Some(Field {
                is_json: true,
                ..Field::new("coordinator", text, bytes)
            });
        }

        // The id of a schema begins with these bytes, and no message does.
        let message = self.message_types[side as usize]
            .as_ref()
            .filter(|_| !matches!(bytes, [0 | 1, ..]))?;
        Some(message.decode(bytes))
    }

    /// Returns a part for the page. For copies and exports it has the bytes, unless they are its
    /// text.
    pub(super) fn describe(&self, part: &Part<'_>, max_length: usize) -> Value {
        let mut json = part.field.to_json(max_length);
        match part.bytes {
            Some(bytes) if bytes == part.field.text.as_bytes() => {}
            // Bytes can have more than their decoder shows, such as an earlier value of a Protobuf
            // field.
            Some(bytes) if !self.has_mask() => {
                if bytes.len() > max_length {
                    json["isCut"] = true.into();
                } else {
                    json["base64"] = STANDARD.encode(bytes).into();
                }
            }
            _ => json["isMasked"] = true.into(),
        }
        json
    }
}
