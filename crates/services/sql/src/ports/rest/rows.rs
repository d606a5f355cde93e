//! Writes rows into the body of a response as they come.
use crate::{
    catalogue::Schema,
    format::json::{Dates, write, write_text},
    request::reply::{Item, Reply, Rows, Warnings},
    topology::ResultRow,
};
use axum::body::{Body, Bytes};
use serde_json::json;
use std::convert::Infallible;
use tokio::sync::mpsc::error::TryRecvError;

/// How an endpoint writes rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// One JSON array of objects: `/query`.
    Objects,
    /// A JSON value in each line: `/query-stream`.
    Lines,
    /// The same over HTTP/2, with a DATA frame for each line. ksqlDB sends them so, and its clients
    /// parse each frame.
    Frames,
    /// The same values in one JSON array.
    Array,
    /// Lines of text: PRINT.
    Text,
}

/// Rows that are put into one piece if they are there already.
const MAX_CHUNK_BYTES: usize = 64 << 10;

/// What stands between two elements of `/query`.
const SEPARATOR: &str = ",\n";

struct Writer {
    rows: Rows,
    warnings: Warnings,
    /// The last item of the query, while the warnings before it are written.
    postponed: Option<Item>,
    form: Form,
    has_begun: bool,
    /// Whether the text so far ends with a separator.
    is_separated: bool,
    /// Whether the query has said why it ends.
    has_last_word: bool,
}

/// The body ends with the query, and the query with the body.
pub(super) fn body(reply: Reply<Rows>, form: Form) -> Body {
    let writer = Writer {
        rows: reply.content,
        warnings: reply.warnings,
        postponed: None,
        form,
        has_begun: false,
        is_separated: false,
        has_last_word: false,
    };
    Body::from_stream(futures_util::stream::unfold(Some(writer), async |writer| {
        let mut writer = writer?;
        let (text, has_ended) = writer.piece().await;
        Some((
            Ok::<_, Infallible>(Bytes::from(text)),
            (!has_ended).then_some(writer),
        ))
    }))
}

impl Writer {
    /// Returns all that is there, or waits for the next item. Also returns whether that is the end.
    async fn piece(&mut self) -> (String, bool) {
        let mut text = String::new();
        if !std::mem::replace(&mut self.has_begun, true) {
            begin(&mut text, &self.rows, self.form);
        } else if let Some(item) = self.next_item().await {
            self.add(&mut text, &item);
        } else {
            return (self.end(text), true);
        }

        while self.form != Form::Frames && text.len() < MAX_CHUNK_BYTES {
            match self.try_next_item() {
                Ok(item) => self.add(&mut text, &item),
                Err(TryRecvError::Disconnected) => return (self.end(text), true),
                Err(TryRecvError::Empty) => break,
            }
        }

        // The next row of a push query may be long in coming, and clients read lines.
        if self.form == Form::Objects && !self.rows.are_pulled() && !self.has_last_word {
            text.push_str(SEPARATOR);
            self.is_separated = true;
        }
        (text, false)
    }

    async fn next_item(&mut self) -> Option<Item> {
        let item = match self.postponed.take() {
            Some(item) => item,
            None => self.rows.items.recv().await?,
        };
        Some(self.warning_or(item))
    }

    fn try_next_item(&mut self) -> Result<Item, TryRecvError> {
        let item = match self.postponed.take() {
            Some(item) => item,
            None => self.rows.items.try_recv()?,
        };
        Ok(self.warning_or(item))
    }

    /// Puts each warning into a line of its own before the last item. Only the forms with a JSON
    /// value in each line have room for that.
    fn warning_or(&mut self, item: Item) -> Item {
        if matches!(item, Item::Final(_) | Item::Failed(_))
            && matches!(self.form, Form::Lines | Form::Frames)
            && let Some(message) = self.warnings.pop()
        {
            self.postponed = Some(item);
            return Item::Line(json!({ "@type": "warning", "message": message }).to_string());
        }

        item
    }

    fn add(&mut self, text: &mut String, item: &Item) {
        self.has_last_word = matches!(item, Item::Final(_) | Item::Failed(_));
        if self.form == Form::Objects && !std::mem::take(&mut self.is_separated) {
            text.push_str(SEPARATOR);
        }
        add(text, item, self.rows.schema.as_ref(), self.form);
    }

    fn end(&mut self, mut text: String) -> String {
        if self.is_separated {
            // The query was closed. JSON needs something behind the comma.
            self.add(&mut text, &Item::Final("Query Completed"));
        }
        text + if matches!(self.form, Form::Objects | Form::Array) {
            "]\n"
        } else {
            ""
        }
    }
}

fn begin(text: &mut String, rows: &Rows, form: Form) {
    let Some(schema) = &rows.schema else { return };
    if form == Form::Objects {
        text.push_str("[{\"header\":{\"queryId\":");
        write_text(text, &rows.id);
        text.push_str(",\"schema\":");
        write_text(text, &schema.to_string());
        text.push_str("}}");
        return;
    }

    text.push_str(if form == Form::Array { "[" } else { "" });
    text.push_str("{\"queryId\":");
    write_text(text, &rows.id);
    let list = |text: &mut String, texts: &mut dyn Iterator<Item = String>| {
        for (index, item) in texts.enumerate() {
            text.push_str(if index == 0 { "" } else { "," });
            write_text(text, &item);
        }
    };
    text.push_str(",\"columnNames\":[");
    list(text, &mut schema.0.iter().map(|column| column.name.clone()));
    text.push_str("],\"columnTypes\":[");
    list(
        text,
        &mut schema.0.iter().map(|column| column.kind.to_string()),
    );
    text.push_str("]}");
    text.push_str(if form == Form::Array { "" } else { "\n" });
}

fn add(text: &mut String, item: &Item, schema: Option<&Schema>, form: Form) {
    match (item, form) {
        (Item::Line(line), _) => {
            text.push_str(line);
            text.push('\n');
        }
        (Item::Failed(reason), Form::Text) => {
            text.push_str(reason);
            text.push('\n');
        }
        (Item::Row(row), Form::Objects) => {
            text.push_str("{\"row\":{\"columns\":");
            columns(text, row, schema);
            text.push_str(if row.is_tombstone {
                ",\"tombstone\":true}}"
            } else {
                "}}"
            });
        }
        (Item::Final(message), Form::Objects) => {
            text.push_str("{\"finalMessage\":");
            write_text(text, message);
            text.push('}');
        }
        (Item::Failed(reason), Form::Objects) => {
            text.push_str("{\"errorMessage\":");
            error(text, reason);
            text.push('}');
        }
        (Item::Row(row), _) => {
            text.push_str(if form == Form::Array { ",\n" } else { "" });
            columns(text, row, schema);
            text.push_str(if form == Form::Array { "" } else { "\n" });
        }
        (Item::Failed(reason), _) => {
            text.push_str(if form == Form::Array { ",\n" } else { "" });
            error(text, reason);
            text.push_str(if form == Form::Array { "" } else { "\n" });
        }
        // Here the end of the response says it.
        (Item::Final(_), _) => {}
    }
}

/// An item as `/query` writes it, alone.
pub(super) fn object(item: &Item, schema: Option<&Schema>) -> String {
    let mut text = String::new();
    add(&mut text, item, schema, Form::Objects);
    text
}

fn error(text: &mut String, reason: &str) {
    text.push_str("{\"@type\":\"generic_error\",\"error_code\":50000,\"message\":");
    write_text(text, reason);
    text.push('}');
}

fn columns(text: &mut String, row: &ResultRow, schema: Option<&Schema>) {
    text.push('[');
    for (index, (value, column)) in row
        .columns
        .iter()
        .zip(schema.iter().flat_map(|schema| &schema.0))
        .enumerate()
    {
        text.push_str(if index == 0 { "" } else { "," });
        let start = text.len();
        if write(text, value, &column.kind, Dates::Text).is_err() {
            text.truncate(start);
            text.push_str("null");
        }
    }
    text.push(']');
}
