//! Writes rows into the body of a response as they come.
use super::messages::{Message, Messages};
use axum::body::{Body, Bytes};
use futures_util::{StreamExt as _, stream};
use ksql::request::reply::{Item, LateFailure, Reply, Rows};
use ksql_plan::catalogue::Schema;
use ksql_topology::{
    format::json::{Dates, write, write_text},
    topology::ResultRow,
};
use serde_json::json;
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
    messages: Messages,
    /// The members of the header that ksqlDB lacks, each after a comma.
    notes: String,
    failure: LateFailure,
    form: Form,
    has_begun: bool,
    /// Whether the text so far ends with a separator.
    is_separated: bool,
    /// Whether the query has said why it ends.
    has_last_word: bool,
}

/// The body ends with the query, and the query with the body.
pub(super) fn body(reply: Reply<Rows>, form: Form, wants_warnings: bool) -> Body {
    // Whoever tells a warning from the text of PRINT gets its error as an object too.
    let form = match form {
        Form::Text if wants_warnings => Form::Lines,
        other => other,
    };
    let writer = Writer {
        notes: notes(&reply, wants_warnings),
        rows: reply.content,
        messages: Messages::new(reply.warnings, wants_warnings),
        failure: reply.failure,
        form,
        has_begun: false,
        is_separated: false,
        has_last_word: false,
    };
    Body::from_stream(stream::unfold(Some(writer), async |writer| {
        let mut writer = writer?;
        let (text, has_ended) = writer.piece().await;
        Some((
            Ok::<_, !>(Bytes::from(text)),
            (!has_ended).then_some(writer),
        ))
    }))
}

/// Puts a line before and after a body. By the last one, a client can tell a whole response from a
/// connection that has closed, also behind a proxy that speaks HTTP/1.0. The first one promises
/// that line, which older servers do not send.
pub(super) fn with_markers(body: Body) -> Body {
    let marker = |kind: &str| {
        let line = format!("{}\n", json!({ "@type": kind }));
        stream::iter([Ok(Bytes::from(line))])
    };
    Body::from_stream(
        marker("begin")
            .chain(body.into_data_stream())
            .chain(marker("end")),
    )
}

impl Writer {
    /// Returns all that is there, or waits for the next item. Also returns whether that is the end.
    async fn piece(&mut self) -> (String, bool) {
        let mut text = String::new();
        if !std::mem::replace(&mut self.has_begun, true) {
            begin(&mut text, &self.rows, self.form, &self.notes);
        } else if let Some(item) = self.messages.next(&mut self.rows).await {
            self.add(&mut text, &item);
        } else {
            return (self.end(text), true);
        }

        while self.form != Form::Frames && text.len() < MAX_CHUNK_BYTES {
            match self.messages.try_next(&mut self.rows) {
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

    fn add(&mut self, text: &mut String, message: &Message) {
        self.has_last_word = matches!(message, Message::Last(..));
        if self.form == Form::Objects && !std::mem::take(&mut self.is_separated) {
            text.push_str(SEPARATOR);
        }
        add_message(
            text,
            message,
            self.rows.schema.as_ref(),
            self.form,
            &self.failure,
        );
    }

    fn end(&mut self, mut text: String) -> String {
        if self.is_separated {
            // The query was closed. JSON needs something behind the comma.
            self.add(
                &mut text,
                &Message::Last(Item::Final("Query Completed"), Vec::new()),
            );
        }
        text + if matches!(self.form, Form::Objects | Form::Array) {
            "]\n"
        } else {
            ""
        }
    }
}

fn begin(text: &mut String, rows: &Rows, form: Form, notes: &str) {
    let Some(schema) = &rows.schema else { return };
    if form == Form::Objects {
        text.push_str("[{\"header\":{\"queryId\":");
        write_text(text, &rows.id);
        text.push_str(",\"schema\":");
        write_text(text, &schema.to_string());
        text.push_str(notes);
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
    text.push(']');
    text.push_str(notes);
    text.push('}');
    text.push_str(if form == Form::Array { "" } else { "\n" });
}

fn notes(reply: &Reply<Rows>, wants_warnings: bool) -> String {
    let mut text = String::new();

    // A client that takes warnings is not one of ksqlDB's.
    if wants_warnings && let Some(types) = &reply.postgres_types {
        text += &format!(",\"postgresTypes\":{}", json!(types));
    }

    if let Some(order) = &reply.order {
        let keys = order.iter().map(|(column, kind, direction)| {
            let mut key = json!({
                "column": column,
                "descending": direction.is_descending,
                "nullsFirst": direction.nulls_first,
            });
            // ksqlDB's types call it a string.
            if *kind == query::Type::Interval {
                key["isInterval"] = true.into();
            }
            key
        });
        text += &format!(",\"orderBy\":{}", serde_json::Value::from_iter(keys));
    }
    text
}

fn add_message(
    text: &mut String,
    message: &Message,
    schema: Option<&Schema>,
    form: Form,
    failure: &LateFailure,
) {
    match message {
        // ksqlDB's clients pass over a member that they do not know.
        Message::Last(Item::Final(last), warnings)
            if form == Form::Objects && !warnings.is_empty() =>
        {
            text.push_str(&json!({ "finalMessage": last, "warnings": warnings }).to_string());
        }
        Message::Item(item) | Message::Last(item, _) => add(text, item, schema, form, failure),
        Message::Warning(warning) => {
            text.push_str(if form == Form::Array { SEPARATOR } else { "" });
            text.push_str(&json!({ "@type": "warning", "message": warning }).to_string());
            text.push_str(if matches!(form, Form::Array | Form::Objects) {
                ""
            } else {
                "\n"
            });
        }
    }
}

fn add(text: &mut String, item: &Item, schema: Option<&Schema>, form: Form, failure: &LateFailure) {
    match (item, form) {
        (Item::Line(line), Form::Lines) => {
            // The text of a record must not pass for a marker, a warning or an error.
            text.push_str(&line.replace("\n{\"@type\"", "\n {\"@type\""));
            text.push('\n');
        }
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
            error(text, reason, failure);
            text.push('}');
        }
        (Item::Row(row), _) => {
            text.push_str(if form == Form::Array { ",\n" } else { "" });
            columns(text, row, schema);
            text.push_str(if form == Form::Array { "" } else { "\n" });
        }
        (Item::Failed(reason), _) => {
            text.push_str(if form == Form::Array { ",\n" } else { "" });
            error(text, reason, failure);
            text.push_str(if form == Form::Array { "" } else { "\n" });
        }
        // Here the end of the response says it.
        (Item::Final(_), _) => {}
    }
}

/// An item as `/query` writes it, alone.
pub(super) fn object(message: &Message, schema: Option<&Schema>, failure: &LateFailure) -> String {
    let mut text = String::new();
    add_message(&mut text, message, schema, Form::Objects, failure);
    text
}

fn error(text: &mut String, reason: &str, failure: &LateFailure) {
    text.push_str("{\"@type\":\"generic_error\",\"error_code\":50000,\"message\":");
    write_text(text, reason);
    if let Some(error) = failure.error() {
        text.push_str(",\"sqlState\":");
        write_text(text, error.code().0);
    }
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
