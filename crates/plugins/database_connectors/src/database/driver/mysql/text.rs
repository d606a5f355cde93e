//! MySQL's text protocol, and the stream of the binary log.

use super::{super::Error, explain, login};
use crate::database::{address::Address, driver::ErrorClass};
use bytes::Bytes;
use futures_util::StreamExt;
use mysql_async::{
    BinlogStream, BinlogStreamRequest, Conn, GnoInterval, Sid, Value, binlog::events::Event,
    prelude::Queryable,
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::{Mutex, mpsc, oneshot};

type TextRow = Vec<Option<Bytes>>;
/// An empty part is the end.
type Part = Result<Vec<TextRow>, Error>;

/// An event can be larger than the server's `max_allowed_packet`.
const MAX_PACKET_BYTES: usize = 1 << 30;
const PART_BYTES: usize = 256 << 10;

pub(crate) struct TextSession {
    /// A task that reads rows holds it until it has them all.
    client: Arc<Mutex<Conn>>,
    place: String,
    parts: Option<mpsc::Receiver<Part>>,
    part: std::vec::IntoIter<TextRow>,
}

/// Where the log is read from.
pub(crate) enum BinlogStart<'a> {
    File(&'a str, u64),
    /// Behind these GTIDs of MySQL: for each server and tag, the first and last numbers of its
    /// intervals.
    After(&'a BTreeMap<(u128, String), Vec<(u64, u64)>>),
}

pub(crate) enum LogError {
    /// The server does not have the log that was asked for.
    Refused(String),
    Other(Error),
}

fn explain_query(error: &mysql_async::Error, place: &str) -> Error {
    const DEFINITION_CHANGED: u16 = 1412;
    match error {
        mysql_async::Error::Server(said) if said.code == DEFINITION_CHANGED => Error {
            class: ErrorClass::Changed,
            ..explain(error, place)
        },
        _ => explain(error, place),
    }
}

fn explain_log(error: &mysql_async::Error, place: &str) -> LogError {
    const FATAL_ERROR_READING_BINLOG: u16 = 1236;
    match error {
        mysql_async::Error::Server(said) if said.code == FATAL_ERROR_READING_BINLOG => {
            LogError::Refused(said.message.clone())
        }
        _ => LogError::Other(explain(error, place)),
    }
}

impl TextSession {
    pub(crate) async fn connect(address: &Address) -> Result<Self, Error> {
        let client = Arc::new(Mutex::new(
            login::connect(address, Some(MAX_PACKET_BYTES)).await?,
        ));
        Ok(Self {
            client,
            place: address.to_string(),
            parts: None,
            part: Vec::new().into_iter(),
        })
    }

    /// Returns the number by which `KILL` knows this connection.
    pub(crate) async fn id(&self) -> u32 {
        self.client.lock().await.id()
    }

    pub(crate) async fn run(&mut self, sql: &str) -> Result<(), Error> {
        self.client
            .lock()
            .await
            .query_drop(sql)
            .await
            .map_err(|error| explain(&error, &self.place))
    }

    /// Begins a query, and returns the names of its columns.
    pub(crate) async fn query(&mut self, sql: &str) -> Result<Vec<String>, Error> {
        let (sender, parts) = mpsc::channel(1);
        let (named, names) = oneshot::channel();
        self.parts = Some(parts);
        let mut client = Arc::clone(&self.client).lock_owned().await;
        let sql = sql.to_owned();
        let place = self.place.clone();
        tokio::spawn(async move {
            let end = fetch(&mut client, sql, named, &sender)
                .await
                .map_err(|error| explain_query(&error, &place));
            let _ = sender.send(end.map(|()| Vec::new())).await;
        });
        match names.await {
            Ok(names) => Ok(names),
            Err(_) => Err(self.next_row().await.err().unwrap_or_else(Error::abandoned)),
        }
    }

    /// Returns the next row. Rows wait at the server until they are asked for.
    pub(crate) async fn next_row(&mut self) -> Result<Option<TextRow>, Error> {
        if self.part.len() == 0
            && let Some(mut parts) = self.parts.take()
        {
            self.part = parts
                .recv()
                .await
                .ok_or_else(Error::abandoned)??
                .into_iter();
            self.parts = (self.part.len() > 0).then_some(parts);
        }
        Ok(self.part.next())
    }

    /// Registers as a replica. Returns the stream with its first event, which shows that the server
    /// has the log.
    pub(crate) async fn binlog(
        self,
        server_id: u32,
        start: BinlogStart<'_>,
    ) -> Result<(Binlog, Event), LogError> {
        let client = Arc::into_inner(self.client)
            .ok_or(LogError::Other(Error::abandoned()))?
            .into_inner();
        let request = BinlogStreamRequest::new(server_id);
        let request = match start {
            BinlogStart::File(name, pos) => request.with_filename(name.as_bytes()).with_pos(pos),
            BinlogStart::After(servers) => {
                let interval =
                    |(first, last): &(u64, u64)| GnoInterval::new(*first, last.saturating_add(1));
                let of_server = |((server, tag), intervals): (&(u128, String), &Vec<_>)| {
                    let sid = Sid::new(server.to_be_bytes())
                        .with_intervals(intervals.iter().map(interval).collect());
                    match tag.clone().try_into() {
                        Ok(tag) => sid.with_tag(tag),
                        Err(_) => sid,
                    }
                };
                request
                    .with_pos(4)
                    .with_gtid()
                    .with_gtid_set(servers.iter().map(of_server).collect::<Vec<_>>())
            }
        };

        let stream = client
            .get_binlog_stream(request)
            .await
            .map_err(|error| explain_log(&error, &self.place))?;
        let mut binlog = Binlog {
            stream: Mutex::new(stream),
            place: self.place,
        };
        let first = binlog.next().await?;
        Ok((binlog, first))
    }
}

async fn fetch(
    client: &mut Conn,
    sql: String,
    named: oneshot::Sender<Vec<String>>,
    parts: &mpsc::Sender<Part>,
) -> Result<(), mysql_async::Error> {
    let mut result = client.query_iter(sql).await?;
    let _ = named.send(
        result
            .columns_ref()
            .iter()
            .map(|column| column.name_str().into_owned())
            .collect(),
    );

    let mut part = Vec::new();
    let mut bytes = 0;
    while let Some(row) = result.next().await? {
        let text = |value| {
            if let Value::Bytes(text) = value {
                Some(Bytes::from(text))
            } else {
                None
            }
        };

        let row: TextRow = row.unwrap().into_iter().map(text).collect();
        bytes += row
            .iter()
            .map(|value| 32 + value.as_ref().map_or(0, Bytes::len))
            .sum::<usize>();
        part.push(row);

        if bytes >= PART_BYTES {
            bytes = 0;
            if parts.send(Ok(std::mem::take(&mut part))).await.is_err() {
                return Ok(());
            }
        }
    }

    if !part.is_empty() {
        let _ = parts.send(Ok(part)).await;
    }
    result.drop_result().await
}

pub(crate) struct Binlog {
    /// It is never locked. The mutex only lets threads share the owner.
    stream: Mutex<BinlogStream>,
    place: String,
}

impl Binlog {
    /// Returns the next event. It may be dropped at any time.
    pub(crate) async fn next(&mut self) -> Result<Event, LogError> {
        let event = self
            .stream
            .get_mut()
            .next()
            .await
            .ok_or(LogError::Other(Error::abandoned()))?;
        event.map_err(|error| explain_log(&error, &self.place))
    }
}
