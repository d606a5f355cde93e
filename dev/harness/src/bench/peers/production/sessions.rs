//! Fetch sessions of consumers: one record among many partitions, and many consumers that wait.

use crate::bench::{
    peers::{
        Bench, Server,
        requests::{self, Client},
        thin::{self, Connection, Response, fields, request},
    },
    probe::text,
    report::whole_number,
    results::Row,
};
use anyhow::{Result, ensure};
use std::time::Instant;

/// The defaults of Java's consumer.
const MAX_WAIT_MS: i32 = 500;
const PARTITION_MAX_BYTES: i32 = 1 << 20;
const MAX_BYTES: i32 = 50 << 20;

pub(super) fn run(bench: &mut Bench<'_>, servers: &[Server]) -> Result<()> {
    let turns = (servers, bench.options.runs);
    let time = bench.options.time;

    for partitions in [10, bench.options.partitions.div_ceil(10).min(1000)] {
        let count = whole_number(partitions.into());
        let rows = [Row::cost(
            format!("a write and its fetch among {count} partitions"),
            "CPU-µs",
        )];
        let topic = format!("session.{partitions}");
        if !bench.options.wants_row(&rows[0].name) {
            continue;
        }

        for server in servers {
            server.create(&topic, partitions)?;
        }
        bench.rounds(turns, &rows, |server, _| {
            let mut session = Session::at_ends(server, &topic, partitions)?;
            let mut consumer = Connection::to(&server.addresses[0])?;
            session.send(&mut consumer)?;
            session.check(consumer.receive()?)?;

            let end = Instant::now() + time;
            let (count, cost) =
                server.measure(|| write_and_fetch(server, &mut session, &mut consumer, end))?;
            session.close(&mut consumer)?;
            Ok(vec![1e6 * cost.processor_seconds / f64::from(count)])
        })?;
        servers
            .iter()
            .try_for_each(|server| server.delete(&topic))?;
    }

    waiting_consumers(bench, servers)
}

/// Writes single records while a fetch waits for each. Returns their number.
fn write_and_fetch(
    server: &Server,
    session: &mut Session,
    consumer: &mut Connection,
    end: Instant,
) -> Result<u32> {
    let mut producer = Connection::to(&server.addresses[0])?;

    let record = thin::batch(1, None);
    let mut count = 0;
    while Instant::now() < end {
        let partition = count % session.offsets.len() as u32;
        session.send(consumer)?;
        let write = thin::produce(&session.topic, &[partition], &record);
        producer.ask(&write)?.skip_to_partition()?.no_error()?;

        session.check(consumer.receive()?)?;
        ensure!(
            session.moved == [partition],
            "a record for partition {partition} has moved {:?}",
            session.moved
        );
        count += 1;
    }
    Ok(count)
}

/// More consumers than there are sessions wait at one partition, to which nobody writes.
fn waiting_consumers(bench: &mut Bench<'_>, servers: &[Server]) -> Result<()> {
    let topic = "waiting";
    for server in servers {
        server.create(topic, 1)?;
    }

    let consumers = bench.options.partitions.div_ceil(2);
    let count = whole_number(consumers.into());
    let rows = [Row::cost(
        format!("a fetch of one of {count} waiting consumers"),
        "CPU-µs",
    )];
    let time = bench.options.time;
    bench.rounds((servers, bench.options.runs), &rows, |server, _| {
        let session = Session::at_ends(server, topic, 1)?;
        let mut sessions = vec![session; consumers as usize];
        let (_, values) = requests::drive(server, &mut sessions, 2 * time)?;

        // The next row needs the slots.
        let mut connection = Connection::to(&server.addresses[0])?;
        for session in sessions {
            session.close(&mut connection)?;
        }
        Ok(vec![values[1]])
    })
}

/// A consumer of all partitions of a topic, with Fetch v7. Each batch must have one record.
#[derive(Clone)]
struct Session {
    topic: String,
    /// 0 until the broker has granted a session.
    id: i32,
    epoch: i32,
    offsets: Vec<i64>,
    /// The partitions that the last response had records of.
    moved: Vec<u32>,
}

impl Session {
    fn at_ends(server: &Server, topic: &str, partitions: u32) -> Result<Self> {
        let mut connection = Connection::to(&server.addresses[0])?;
        let ends = (0..partitions).map(|partition| connection.end_offset(topic, partition));
        Ok(Self {
            topic: topic.to_owned(),
            id: 0,
            epoch: 0,
            offsets: ends.collect::<Result<_>>()?,
            moved: Vec::new(),
        })
    }

    fn close(mut self, connection: &mut Connection) -> Result<()> {
        if self.id != 0 {
            self.epoch = -1;
            connection.ask(&self.request(&[]))?;
        }
        Ok(())
    }

    fn request(&self, partitions: &[u32]) -> Vec<u8> {
        let mut body = fields![
            (-1_i32),
            MAX_WAIT_MS,
            1_i32,
            MAX_BYTES,
            0_u8,
            (self.id),
            (self.epoch)
        ];
        if partitions.is_empty() {
            body.extend(fields![0_i32]);
        } else {
            body.extend(fields![
                1_i32,
                [text(&self.topic)],
                (partitions.len() as u32)
            ]);
        }
        for partition in partitions {
            let offset = self.offsets[*partition as usize];
            body.extend(fields![partition, offset, (-1_i64), PARTITION_MAX_BYTES]);
        }

        // No partition is forgotten.
        body.extend(fields![0_i32]);
        request((1, 7), &body)
    }
}

impl Client for Session {
    fn send(&mut self, connection: &mut Connection) -> Result<()> {
        let request = if self.id == 0 {
            self.request(&Vec::from_iter(0..self.offsets.len() as u32))
        } else {
            self.request(&self.moved)
        };
        connection.send(&request)
    }

    fn check(&mut self, mut response: Response<'_>) -> Result<bool> {
        self.id = response.skip(4)?.no_error()?.number(4)? as i32;
        self.epoch += i32::from(self.id != 0);
        self.moved.clear();

        for _ in 0..response.number(4)? {
            for _ in 0..response.skip_text()?.number(4)? {
                let partition = response.number(4)? as u32;
                // Three offsets, and no aborted transactions.
                let bytes = response.no_error()?.skip(3 * 8 + 4)?.number(4)?;
                if bytes > 0 {
                    response.skip(bytes as usize)?;
                    self.offsets[partition as usize] += 1;
                    self.moved.push(partition);
                }
            }
        }
        Ok(true)
    }
}
