//! Small requests: 64 connections, each with one request at a time, of single records, committed
//! offsets or transactions.

use super::{
    Bench, Server,
    thin::{self, Connection, Response, fields, one_partition, request, varint},
};
use crate::{
    bench::{probe::text, results::Row},
    interop::broker::Kind,
};
use anyhow::{Result, ensure};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::time::{Duration, Instant};

pub(super) const CONNECTIONS: u32 = 64;
/// The JVM's warm-up is so many times as long as a round.
const WARM_UP: u32 = 4;
const RESPONSE_TIMEOUT: Timespec = Timespec {
    tv_sec: 60,
    tv_nsec: 0,
};
const CONCURRENT_TRANSACTIONS: i64 = 51;
const TOPIC: &str = "requests";
const FLUSHED_TOPIC: &str = "requests.flushed";

/// What one connection does again and again.
pub(super) trait Client {
    fn send(&mut self, connection: &mut Connection) -> Result<()>;
    /// Returns whether an operation is complete with this response.
    fn check(&mut self, response: Response<'_>) -> Result<bool>;
}

pub(super) fn run(bench: &mut Bench<'_>, servers: &[Server]) -> Result<()> {
    let turns = (servers, bench.options.runs);
    let round_time = bench.options.time;
    let time = |server: &Server, round| match (server.kind, round) {
        (Kind::Kafka, 0) => round_time * WARM_UP,
        _ => round_time,
    };
    for server in servers {
        server.create(TOPIC, CONNECTIONS)?;
        server.create(FLUSHED_TOPIC, CONNECTIONS)?;
    }

    let name = "unflushed single records, 64 partitions";
    bench.rounds(
        turns,
        &[Row::rate(name, "1/s"), Row::cost(name, "CPU-µs")],
        |server, round| single_records(server, (TOPIC, CONNECTIONS), time(server, round)),
    )?;

    for (name, partitions) in [
        ("flushed single records, 64 partitions", CONNECTIONS),
        ("flushed single records, 1 partition", 1),
    ] {
        bench.rounds(turns, &[Row::rate(name, "1/s")], |server, _| {
            single_records(server, (FLUSHED_TOPIC, partitions), round_time)
        })?;
    }

    for server in servers {
        for (key_type, topic) in [(0_u8, "__consumer_offsets"), (1, "__transaction_state")] {
            let mut connection = Connection::to(&server.addresses[0])?;
            let find = fields![[text("any")], key_type];
            thin::retry("there is no coordinator", || {
                connection
                    .ask(&request((10, 1), &find))?
                    .skip(4)?
                    .no_error()
                    .map(drop)
            })?;
            server.flush_each(topic)?;
        }
    }

    bench.rounds(
        turns,
        &[Row::rate("flushed offset commits, 64 groups", "1/s")],
        |server, round| commits(server, time(server, round)),
    )?;
    bench.rounds(
        turns,
        &[Row::rate("flushed transactions, 64 producers", "1/s")],
        |server, round| transactions(server, time(server, round)),
    )
}

/// Keeps one request of each client under way. Returns the number of operations, and their rate and
/// processor time in microseconds.
pub(super) fn drive(
    server: &Server,
    clients: &mut [impl Client],
    time: Duration,
) -> Result<(i64, Vec<f64>)> {
    let connections = clients.iter().map(|_| Connection::to(&server.addresses[0]));
    let mut connections = connections.collect::<Result<Vec<_>>>()?;
    let sockets = connections
        .iter()
        .map(|connection| connection.socket().try_clone());
    let sockets = sockets.collect::<Result<Vec<_>, _>>()?;
    let mut polled: Vec<_> = sockets
        .iter()
        .map(|socket| PollFd::new(socket, PollFlags::IN))
        .collect();
    let (count, cost) = server.measure(|| {
        let end = Instant::now() + time;
        let mut count = 0;
        let mut busy = clients.len();
        clients
            .iter_mut()
            .zip(&mut connections)
            .try_for_each(|(client, connection)| client.send(connection))?;

        while busy > 0 {
            ensure!(
                poll(&mut polled, Some(&RESPONSE_TIMEOUT))? > 0,
                "the broker does not answer"
            );
            let is_over = Instant::now() >= end;
            for index in (0..clients.len()).filter(|index| !polled[*index].revents().is_empty()) {
                let is_complete = clients[index].check(connections[index].receive()?)?;
                count += i64::from(is_complete);
                if is_complete && is_over {
                    busy -= 1;
                } else {
                    clients[index].send(&mut connections[index])?;
                }
            }
        }
        Ok(count)
    })?;
    Ok((
        count,
        vec![
            count as f64 / cost.seconds,
            cost.processor_seconds * 1e6 / count as f64,
        ],
    ))
}

/// Sends single records, or another batch, to its partitions in turn.
pub(super) struct Producer {
    requests: Vec<Vec<u8>>,
    sent: usize,
}

impl Producer {
    pub(super) fn new<'a>(partitions: impl Iterator<Item = (&'a str, u32)>) -> Self {
        Self::of_batch(partitions, &thin::batch(1, None))
    }

    pub(super) fn of_batch<'a>(
        partitions: impl Iterator<Item = (&'a str, u32)>,
        batch: &[u8],
    ) -> Self {
        Self {
            requests: partitions
                .map(|(topic, index)| thin::produce(topic, &[index], batch))
                .collect(),
            sent: 0,
        }
    }
}

impl Client for Producer {
    fn send(&mut self, connection: &mut Connection) -> Result<()> {
        self.sent += 1;
        connection.send(&self.requests[self.sent % self.requests.len()])
    }

    fn check(&mut self, mut response: Response<'_>) -> Result<bool> {
        response.skip_to_partition()?.no_error().map(|_| true)
    }
}

/// The sum of the end offsets.
fn stored(server: &Server, topic: &str) -> Result<i64> {
    let mut connection = Connection::to(&server.addresses[0])?;
    (0..CONNECTIONS)
        .map(|index| connection.end_offset(topic, index))
        .sum()
}

fn single_records(
    server: &Server,
    (topic, partitions): (&str, u32),
    time: Duration,
) -> Result<Vec<f64>> {
    let mut clients: Vec<_> = (0..CONNECTIONS)
        .map(|index| Producer::new([(topic, index % partitions)].into_iter()))
        .collect();
    let before = stored(server, topic)?;
    let (count, values) = drive(server, &mut clients, time)?;
    ensure!(
        stored(server, topic)? == before + count,
        "not all of {count} acknowledged records are stored"
    );
    Ok(values)
}

/// A group without members that commits one offset after the other.
struct Committer {
    group: Vec<u8>,
    /// OffsetCommit v2. It ends with the offset and an empty text.
    request: Vec<u8>,
    offset: i64,
}

impl Client for Committer {
    fn send(&mut self, connection: &mut Connection) -> Result<()> {
        self.offset += 1;
        let end = self.request.len() - 2;
        self.request[end - 8..end].copy_from_slice(&self.offset.to_be_bytes());
        connection.send(&self.request)
    }

    fn check(&mut self, mut response: Response<'_>) -> Result<bool> {
        response.skip_to_partition()?.no_error().map(|_| true)
    }
}

fn commits(server: &Server, time: Duration) -> Result<Vec<f64>> {
    let mut connection = Connection::to(&server.addresses[0])?;
    let mut clients = Vec::new();
    for index in 0..CONNECTIONS {
        let group = text(&format!("group-{index}"));
        let body = fields![
            [group],
            (-1_i32),
            [text("")],
            (-1_i64),
            [one_partition(TOPIC, 0)],
            0_i64,
            [text("")]
        ];

        let mut client = Committer {
            group,
            request: request((8, 2), &body),
            offset: 0,
        };
        thin::retry("a group is not loaded", || {
            client
                .send(&mut connection)
                .and_then(|()| client.check(connection.receive()?))
        })?;
        clients.push(client);
    }

    let (_, values) = drive(server, &mut clients, time)?;
    for Committer { group, offset, .. } in clients {
        let fetch = request((9, 1), &fields![[group], [one_partition(TOPIC, 0)]]);
        let found = connection.ask(&fetch)?.skip_to_partition()?.number(8)?;
        ensure!(
            found == offset,
            "offset {offset} was committed, and the group has {found}"
        );
    }
    Ok(values)
}

/// Writes one record and commits it, as clients do since KIP-890: Produce v12 adds the partition,
/// and EndTxn v5 gives the next epoch.
struct Transactor {
    id: Vec<u8>,
    partition: u32,
    producer: (i64, i16),
    has_record: bool,
}

fn compact(bytes: &[u8]) -> Vec<u8> {
    fields![[varint(bytes.len() + 1)], [bytes]]
}

impl Client for Transactor {
    fn send(&mut self, connection: &mut Connection) -> Result<()> {
        let Self {
            id,
            partition,
            producer: (producer, epoch),
            ..
        } = self;

        if self.has_record {
            return connection.send(&request(
                (26, 5),
                &fields![0_u8, [id], producer, epoch, 1_u8, 0_u8],
            ));
        }

        let topic = compact(FLUSHED_TOPIC.as_bytes());
        let batch = compact(&thin::batch(1, Some((*producer, *epoch))));
        let body = fields![
            0_u8,
            [id],
            (-1_i16),
            30_000_i32,
            2_u8,
            [topic],
            2_u8,
            partition,
            [batch],
            [[0; 3]]
        ];
        connection.send(&request((0, 12), &body))
    }

    fn check(&mut self, mut response: Response<'_>) -> Result<bool> {
        let before_code = if self.has_record {
            1 + 4
        } else {
            1 + 1 + 1 + FLUSHED_TOPIC.len() + 1 + 4
        };
        match response.skip(before_code)?.number(2)? {
            CONCURRENT_TRANSACTIONS => return Ok(false),
            code => ensure!(code == 0, "the broker answers with error code {code}"),
        }
        if self.has_record {
            self.producer = (response.number(8)?, response.number(2)? as i16);
        }
        self.has_record = !self.has_record;
        Ok(!self.has_record)
    }
}

fn transactions(server: &Server, time: Duration) -> Result<Vec<f64>> {
    let mut connection = Connection::to(&server.addresses[0])?;
    let mut clients = Vec::new();
    for partition in 0..CONNECTIONS {
        let id = format!("producer-{partition}");
        let init = request((22, 1), &fields![[text(&id)], 60_000_i32]);
        let producer = thin::retry("a producer gets no id", || {
            let mut response = connection.ask(&init)?;
            Ok((
                response.skip(4)?.no_error()?.number(8)?,
                response.number(2)? as i16,
            ))
        })?;
        clients.push(Transactor {
            id: compact(id.as_bytes()),
            partition,
            producer,
            has_record: false,
        });
    }

    let before = stored(server, FLUSHED_TOPIC)?;
    let (count, values) = drive(server, &mut clients, time)?;
    thin::retry("not each transaction has its record and its marker", || {
        ensure!(
            stored(server, FLUSHED_TOPIC)? == before + 2 * count,
            "{count} were committed"
        );
        Ok(values.clone())
    })
}
