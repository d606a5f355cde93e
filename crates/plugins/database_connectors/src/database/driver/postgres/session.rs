//! PostgreSQL's extended query protocol, with unnamed statements only.
//!
//! A pooler such as PgBouncer can give each transaction another server, so nothing may outlast a
//! transaction there. That rules out `tokio-postgres`, which looks up types with named statements.
//! Single parameters go as text, and values come in binary form.

use super::{
    super::{Error, ErrorClass, tls::Stream},
    arrays::Array,
};
use crate::database::cell::Cell;
use bytes::{Buf, Bytes, BytesMut};
use postgres_protocol::{IsNull, message::frontend};
use std::{fmt::Write as _, io, ops::Range, sync::Arc};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};

/// The server sends no longer message.
const MAX_MESSAGE_BYTES: usize = 1 << 30;
const READ_BYTES: usize = 64 << 10;

/// A connection. Requests are collected, and then sent together.
pub(super) struct Session {
    reader: Reader,
    writer: WriteHalf<Stream>,
    pub(super) requests: BytesMut,
    /// What the other end has called its process during the login.
    pub(super) process_id: Option<i32>,
}

struct Reader {
    stream: ReadHalf<Stream>,
    buffer: BytesMut,
    /// The URL without its secrets.
    place: String,
    /// How many statements the server has completed.
    completed: usize,
}

/// A column of a result.
#[derive(Clone, Debug)]
pub(super) struct Field {
    pub(super) name: String,
    /// The table and the number of the column that it shows. Both are 0 for an expression.
    pub(super) origin: (u32, i16),
    pub(super) type_id: u32,
    pub(super) modifier: i32,
}

/// The values of a row, as the server sent them.
pub(crate) type RawRow = Vec<Option<Bytes>>;

/// A `DataRow` message whose lengths fit.
#[derive(Debug)]
pub(super) struct DataRow(pub(super) Arc<Bytes>);

impl DataRow {
    fn new(body: Bytes) -> Option<Self> {
        let count = u16::from_be_bytes(*body.first_chunk()?);
        let row = Self(Arc::new(body));
        (row.ranges().count() == usize::from(count)).then_some(row)
    }

    /// Where the values are in the message. A null has no place.
    pub(super) fn ranges(&self) -> impl Iterator<Item = Option<Range<usize>>> {
        let body = &self.0[..];
        let mut at = 2;
        std::iter::from_fn(move || {
            let length = i32::from_be_bytes(*body.get(at..)?.first_chunk()?);
            at += 4;
            let Ok(length) = usize::try_from(length) else {
                return Some(None);
            };
            at += length;
            (at <= body.len()).then_some(Some(at - length..at))
        })
    }

    pub(super) fn values(&self) -> RawRow {
        self.ranges()
            .map(|range| Some(self.0.slice(range?)))
            .collect()
    }
}

/// What the server says about the requests before a `Sync`.
pub(super) enum Event {
    Fields(Vec<Field>),
    Row(DataRow),
    /// The portal has more rows.
    Suspended,
    Ready,
}

/// The result of one statement.
#[derive(Debug, Default)]
pub(super) struct ResultSet {
    pub(super) fields: Vec<Field>,
    pub(super) rows: Vec<DataRow>,
    /// [`Session::completed`] before its statement.
    pub(super) number: usize,
}

impl Session {
    pub(super) fn new(stream: Stream, place: String) -> Self {
        let (stream, writer) = tokio::io::split(stream);
        Self {
            reader: Reader {
                stream,
                buffer: BytesMut::new(),
                place,
                completed: 0,
            },
            writer,
            requests: BytesMut::new(),
            process_id: None,
        }
    }

    /// Returns how many statements have run to their end so far.
    pub(super) fn completed(&self) -> usize {
        self.reader.completed
    }

    pub(super) fn parse(&mut self, sql: &str) -> Result<(), Error> {
        self.add(|requests| frontend::parse("", sql, [], requests))
    }

    /// Asks for the columns of the last statement.
    pub(super) fn describe(&mut self) -> Result<(), Error> {
        self.add(|requests| frontend::describe(b'S', "", requests))
    }

    pub(super) fn bind(&mut self, portal: &str, parameters: &[Cell]) -> Result<(), Error> {
        self.bind_with_formats(portal, parameters, &[true])
    }

    /// The same, and `is_binary` says how each column of the result comes. A single one counts for
    /// all.
    pub(super) fn bind_with_formats(
        &mut self,
        portal: &str,
        parameters: &[Cell],
        is_binary: &[bool],
    ) -> Result<(), Error> {
        let formats = is_binary.iter().map(|it| i16::from(*it));
        let write = |cell: &Cell, out: &mut BytesMut| {
            match cell {
                Cell::Null => return Ok(IsNull::Yes),
                Cell::Text(text) => out.extend_from_slice(text.as_utf8()),
                // `bit` takes no words.
                Cell::Boolean(value) => write!(out, "{}", u8::from(*value))?,
                other => write!(out, "{other}")?,
            }
            Ok(IsNull::No)
        };
        self.add(|requests| {
            frontend::bind(portal, "", [], parameters, write, formats, requests)
                .map_err(|_| too_large())
        })
    }

    /// Binds the last statement to the unnamed portal.
    pub(super) fn bind_arrays(&mut self, arrays: &[Array]) -> Result<(), Error> {
        let formats = arrays.iter().map(|array| i16::from(array.is_binary));
        let write = |array: &Array, out: &mut BytesMut| {
            out.extend_from_slice(&array.bytes);
            Ok(IsNull::No)
        };
        self.add(|requests| {
            frontend::bind("", "", formats, arrays, write, [], requests).map_err(|_| too_large())
        })
    }

    /// Asks for at most `rows` rows of a portal, or for all with 0.
    pub(super) fn execute(&mut self, portal: &str, rows: i32) -> Result<(), Error> {
        self.add(|requests| frontend::execute(portal, rows, requests))
    }

    /// Adds all requests that run a statement.
    pub(super) fn statement(&mut self, sql: &str, parameters: &[Cell]) -> Result<(), Error> {
        self.parse(sql)?;
        self.describe()?;
        self.bind("", parameters)?;
        self.execute("", 0)
    }

    fn add(&mut self, request: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<(), Error> {
        request(&mut self.requests).map_err(|error| {
            self.requests.clear();
            Error {
                class: ErrorClass::Data,
                message: format!("the statement cannot be sent: {error}"),
            }
        })
    }

    /// Sends the requests, and returns the result of each statement that has columns.
    pub(super) async fn run(&mut self) -> Result<Vec<ResultSet>, Error> {
        frontend::sync(&mut self.requests);
        let (requests, Self { reader, writer, .. }) = (self.requests.split(), self);

        // The server stops reading when nobody reads its notices. If it has closed the connection,
        // its last message says why.
        let send = async { drop(write(writer, &requests).await) };
        let receive = async {
            let mut results: Vec<ResultSet> = Vec::new();
            loop {
                match (reader.event().await?, results.last_mut()) {
                    (Event::Fields(fields), _) => results.push(ResultSet {
                        fields,
                        rows: Vec::new(),
                        number: reader.completed,
                    }),
                    (Event::Row(row), Some(result)) => result.rows.push(row),
                    (Event::Ready, _) => return Ok(results),
                    _ => {}
                }
            }
        };
        tokio::join!(send, receive).1
    }

    /// Sends the requests. The caller reads the response, up to [`Event::Ready`] or an error.
    pub(super) async fn sync(&mut self) -> Result<(), Error> {
        frontend::sync(&mut self.requests);
        self.send().await
    }

    pub(super) async fn event(&mut self) -> Result<Event, Error> {
        self.reader.event().await
    }

    pub(super) async fn send(&mut self) -> Result<(), Error> {
        let written = write(&mut self.writer, &self.requests.split()).await;
        written.map_err(|error| Error::unreachable(&self.reader.place, error))
    }

    /// Returns the type and the body of the next message.
    pub(super) async fn message(&mut self) -> Result<(u8, Bytes), Error> {
        self.reader.message().await
    }
}

impl Drop for Session {
    /// Says goodbye if that takes no waiting, so that the server logs no lost connection.
    fn drop(&mut self) {
        use futures_util::FutureExt;
        let mut goodbye = BytesMut::new();
        frontend::terminate(&mut goodbye);
        let _ = write(&mut self.writer, &goodbye).now_or_never();
    }
}

fn too_large() -> io::Error {
    io::Error::other("the parameters are too large")
}

async fn write(writer: &mut WriteHalf<Stream>, bytes: &[u8]) -> io::Result<()> {
    writer.write_all(bytes).await?;
    writer.flush().await
}

impl Reader {
    async fn message(&mut self) -> Result<(u8, Bytes), Error> {
        loop {
            if let [kind, a, b, c, d, ..] = self.buffer[..] {
                let length = u32::from_be_bytes([a, b, c, d]) as usize;
                if !(4..=MAX_MESSAGE_BYTES).contains(&length) {
                    return Err(self.malformed());
                }
                if self.buffer.len() > length {
                    self.buffer.advance(5);
                    return Ok((kind, self.buffer.split_to(length - 4).freeze()));
                }
            }

            self.buffer.reserve(READ_BYTES);
            match self.stream.read_buf(&mut self.buffer).await {
                Ok(0) => {
                    return Err(Error::unreachable(
                        &self.place,
                        "the server closed the connection",
                    ));
                }
                Ok(_) => {}
                Err(error) => return Err(Error::unreachable(&self.place, error)),
            }
        }
    }

    /// An error is returned when the server is ready for the next request.
    async fn event(&mut self) -> Result<Event, Error> {
        let mut failure: Option<Error> = None;
        loop {
            let (kind, body) = match (self.message().await, &failure) {
                (Ok(message), _) => message,
                (Err(_), Some(last)) => {
                    return Err(Error {
                        class: ErrorClass::Unavailable,
                        ..last.clone()
                    });
                }
                (Err(error), None) => return Err(error),
            };

            match kind {
                b'E' => failure = Some(error(&body)),
                b'Z' => return failure.map_or(Ok(Event::Ready), Err),
                b'T' => {
                    return fields(body)
                        .map(Event::Fields)
                        .ok_or_else(|| self.malformed());
                }
                b'D' => {
                    return DataRow::new(body)
                        .map(Event::Row)
                        .ok_or_else(|| self.malformed());
                }
                b'C' => self.completed += 1,
                b's' => return Ok(Event::Suspended),
                _ => {}
            }
        }
    }

    fn malformed(&self) -> Error {
        Error::unreachable(
            &self.place,
            "the server does not speak PostgreSQL's protocol",
        )
    }
}

fn fields(mut body: Bytes) -> Option<Vec<Field>> {
    let count = body.try_get_u16().ok()?;
    let field = |_| {
        let name = body.split_to(body.iter().position(|byte| *byte == 0)? + 1);
        let name = String::from_utf8_lossy(&name[..name.len() - 1]).into_owned();
        let mut rest = (body.len() >= 18).then(|| body.split_to(18))?;
        let origin = (rest.get_u32(), rest.get_i16());
        let type_id = rest.get_u32();
        let _size = rest.get_i16();
        Some(Field {
            name,
            origin,
            type_id,
            modifier: rest.get_i32(),
        })
    };
    (0..count).map(field).collect()
}

/// Reads an `ErrorResponse`.
pub(super) fn error(body: &[u8]) -> Error {
    let field = |name: u8| {
        let found = body
            .split(|byte| *byte == 0)
            .find_map(|field| field.strip_prefix(&[name]));
        found.map(String::from_utf8_lossy)
    };
    let state = field(b'C').unwrap_or_default();
    let routine = field(b'R').unwrap_or_default();
    let class = match (&*state, state.get(..2).unwrap_or_default()) {
        ("42P01" | "3F000", _) => ErrorClass::NoTable,
        ("42704" | "55000", _)
            if matches!(
                &*routine,
                "get_publication_oid" | "GetPublicationByName" | "LoadPublications"
            ) =>
        {
            ErrorClass::NoPublication
        }
        // `statement_timeout`
        ("57014", _) => ErrorClass::Busy,
        // A policy of row security refuses this row.
        ("42501", _) if routine == "ExecWithCheckOptions" => ErrorClass::Data,
        // A generated column has no value of its own. A value is too long for its row or its index.
        ("428C9" | "54000", _) => ErrorClass::Data,
        (
            _,
            "" | "0A" | "0B" | "0L" | "0P" | "26" | "2B" | "2D" | "34" | "3D" | "42" | "54" | "72"
            | "F0" | "HV" | "XX",
        ) => ErrorClass::Statement,
        // Triggers raise any other state.
        _ => Error::class_of_state(&state).unwrap_or(ErrorClass::Data),
    };

    let detail = field(b'D')
        .map(|detail| format!(": {detail}"))
        .unwrap_or_default();
    Error {
        class,
        message: format!(
            "PostgreSQL says: {}{detail}",
            field(b'M').unwrap_or_default()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_that_are_cut_off_are_refused() {
        let description = b"\0\x01id\0\0\0\0\x07\0\x02\0\0\0\x17\0\x04\xff\xff\xff\xff\0\0";
        let field = fields(Bytes::from_static(description)).unwrap().remove(0);
        assert_eq!(
            (&*field.name, field.origin, field.type_id, field.modifier),
            ("id", (7, 2), 23, -1)
        );

        let values = b"\0\x02\xff\xff\xff\xff\0\0\0\x01a";
        let row = |body| DataRow::new(body).map(|row| row.values());
        assert_eq!(
            row(Bytes::from_static(values)),
            Some(vec![None, Some(Bytes::from_static(b"a"))])
        );
        assert!(
            (0..description.len())
                .all(|end| fields(Bytes::from_static(&description[..end])).is_none())
        );
        assert!((0..values.len()).all(|end| row(Bytes::from_static(&values[..end])).is_none()));
    }

    #[test]
    fn only_faults_of_a_row_count_as_data() {
        use ErrorClass::{Busy, Data, Statement, Unavailable};
        for (state, class) in [
            ("54000", Data),
            ("U0001", Data),
            ("42501", Statement),
            ("XX001", Statement),
            ("25006", Unavailable),
            ("53100", Unavailable),
            ("57014", Busy),
        ] {
            assert_eq!(
                error(format!("C{state}\0Mno\0\0").as_bytes()).class,
                class,
                "{state}"
            );
        }
    }
}
