//! PostgreSQL's simple query protocol, whose values are text, and the stream of a replication slot.

use super::{
    super::{Error, ErrorClass},
    login,
    session::{self, Event, RawRow, Session},
};
use crate::database::address::Address;
use bytes::{BufMut, Bytes};
use futures_util::FutureExt;
use postgres_protocol::message::frontend;
use std::time::Duration;
use tokio::{
    select,
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval, sleep},
};

/// The server ends a stream whose client is silent for `wal_sender_timeout`, which is a minute by
/// default.
const STATUS_INTERVAL: Duration = Duration::from_secs(2);
/// The server writes each message alone. A short pause after a small batch lets the next one fill.
const LINGER: Duration = Duration::from_millis(1);
const MAX_BATCH_BYTES: usize = 256 << 10;

pub(crate) struct TextSession {
    session: Session,
    is_reading: bool,
    preamble: String,
}

impl TextSession {
    pub(crate) async fn connect(address: &Address, is_replication: bool) -> Result<Self, Error> {
        Ok(Self {
            session: login::connect(address, is_replication).await?,
            is_reading: false,
            preamble: String::new(),
        })
    }

    /// Whether a pooler is in between, which makes up the process id that it tells at the login.
    pub(crate) async fn is_pooled(&mut self) -> Result<bool, Error> {
        let row = self.run("SELECT pg_catalog.pg_backend_pid()").await?;
        let announced = self
            .session
            .process_id
            .map(|it| Bytes::from(it.to_string()));
        Ok(row != [announced])
    }

    /// Sets statements without a result that run before each query, in its transaction.
    pub(crate) fn set_preamble(&mut self, statements: String) {
        self.preamble = statements;
    }

    async fn send(&mut self, sql: &str) -> Result<(), Error> {
        let added = frontend::query(sql, &mut self.session.requests);
        added
            .map_err(|error| Error::permanent(format!("the statement cannot be sent: {error}")))?;
        self.session.send().await
    }

    /// Begins a query, and returns the names of its columns.
    pub(crate) async fn query(&mut self, sql: &str) -> Result<Vec<String>, Error> {
        // A transaction that has failed takes no statement before its end.
        if self.preamble.is_empty() || sql.starts_with("ROLLBACK") || sql.starts_with("COMMIT") {
            self.send(sql).await?;
        } else {
            self.send(&format!("{}{sql}", self.preamble)).await?;
        }
        let Event::Fields(fields) = self.session.event().await? else {
            return Ok(Vec::new());
        };
        self.is_reading = true;
        Ok(fields.into_iter().map(|field| field.name).collect())
    }

    /// Returns the next row. Rows wait at the server until they are asked for.
    pub(crate) async fn next_row(&mut self) -> Result<Option<RawRow>, Error> {
        while std::mem::take(&mut self.is_reading) {
            let event = self.session.event().await?;
            self.is_reading = !matches!(event, Event::Ready);
            if let Event::Row(row) = event {
                return Ok(Some(row.values()));
            }
        }
        Ok(None)
    }

    /// Runs a statement, and returns its last row.
    pub(crate) async fn run(&mut self, sql: &str) -> Result<RawRow, Error> {
        self.query(sql).await?;
        let mut last = Vec::new();
        while let Some(row) = self.next_row().await? {
            last = row;
        }
        Ok(last)
    }

    /// Runs `START_REPLICATION`.
    pub(crate) async fn replicate(mut self, command: &str) -> Result<ReplicationStream, Error> {
        self.send(command).await?;
        loop {
            match self.session.message().await? {
                (b'W', _) => break,
                (b'E', body) => return Err(session::error(&body)),
                _ => {}
            }
        }

        let (sender, batches) = mpsc::channel(2);
        let (confirmed, wanted) = watch::channel(0);
        tokio::spawn(async move {
            let outcome = pump(&mut self.session, &sender, wanted).await;
            drop(self);
            if let Err(error) = outcome {
                let _ = sender.send(Err(error)).await;
            }
        });
        Ok(ReplicationStream {
            batches,
            batch: Vec::new().into_iter(),
            confirmed,
        })
    }
}

type Batch = Result<Vec<Bytes>, Error>;

/// The messages of a slot. A task of its own answers the server, also while nobody reads them.
pub(crate) struct ReplicationStream {
    batches: mpsc::Receiver<Batch>,
    batch: std::vec::IntoIter<Bytes>,
    confirmed: watch::Sender<u64>,
}

impl ReplicationStream {
    /// Returns the body of the next `CopyData`. It may be dropped at any time.
    pub(crate) async fn next(&mut self) -> Result<Bytes, Error> {
        loop {
            if let Some(data) = self.batch.next() {
                return Ok(data);
            }
            self.batch = self
                .batches
                .recv()
                .await
                .ok_or_else(Error::abandoned)??
                .into_iter();
        }
    }

    /// Lets the server forget the transactions that commit before this position.
    pub(crate) fn confirm(&self, lsn: u64) {
        self.confirmed.send_replace(lsn);
    }
}

async fn pump(
    session: &mut Session,
    batches: &mpsc::Sender<Batch>,
    mut confirmed: watch::Receiver<u64>,
) -> Result<(), Error> {
    let mut status = interval(STATUS_INTERVAL);
    status.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut batch = Vec::new();
    let mut is_small = false;
    loop {
        select! {
            biased;
            changed = confirmed.changed() => {
                if changed.is_err() {
                    return Ok(());
                }
            }
            _ = status.tick() => {}
            room = batches.reserve(), if !batch.is_empty() => {
                if let Ok(room) = room {
                    room.send(Ok(std::mem::take(&mut batch)));
                }
                if is_small {
                    sleep(LINGER).await;
                }
                continue;
            }
            message = session.message(), if batch.is_empty() => {
                is_small = collect(session, message?, &mut batch)? < MAX_BATCH_BYTES;
                let asks_for_status = |data: &Bytes| matches!(**data, [b'k', .., 1]);
                if !batch.iter().any(asks_for_status) {
                    continue;
                }
            }
        }

        let lsn = *confirmed.borrow_and_update();
        write_status(session, lsn);
        session.send().await?;
    }
}

/// Adds a message and those that have arrived behind it. Returns their size.
fn collect(
    session: &mut Session,
    first: (u8, Bytes),
    batch: &mut Vec<Bytes>,
) -> Result<usize, Error> {
    let mut next = Some(first);
    let mut bytes = 0;
    while let Some((kind, body)) = next {
        bytes += body.len();
        match kind {
            b'd' => batch.push(body),
            b'E' => return Err(session::error(&body)),
            // PostgreSQL 18 only warns of a missing publication, and skips the changes.
            b'N' if session::error(&body).class == ErrorClass::NoPublication => {
                return Err(session::error(&body));
            }
            b'c' | b'C' | b'Z' => return Err(Error::abandoned()),
            _ => {}
        }

        next = if bytes < MAX_BATCH_BYTES {
            session.message().now_or_never().transpose()?
        } else {
            None
        };
    }
    Ok(bytes)
}

/// Adds a standby status update: the positions written, flushed and applied, no time, and the
/// request for a keepalive.
fn write_status(session: &mut Session, lsn: u64) {
    let requests = &mut session.requests;
    requests.put_slice(b"d\0\0\0\x26r");
    [lsn, lsn, lsn, 0]
        .into_iter()
        .for_each(|number| requests.put_u64(number));
    requests.put_u8(1);
}
