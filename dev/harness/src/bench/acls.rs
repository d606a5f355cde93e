//! What 10,000 ACLs add to the smallest requests: a produce of one record and a fetch of one batch, one at a time.
//!
//! All ACLs are for the client's principal, half of them with prefixes, which is the worst case for the index. One broker has them and
//! another has no authorizer. They take short turns, so that other load on the machine meets both alike. The cost is the
//! processor time of their threads. A third broker has the same ACLs for 100 groups, and the client is in all of them.
//!
//! Not here: assertions. A metric that falls short is for a person to look at.

use super::{
    Options,
    probe::{self, TOPIC, request, text},
};
use crate::interop::{
    broker::{self, Broker, Kind},
    provision,
};
use anyhow::{Context, Result, ensure};
use std::{fs, net::TcpStream, time::Instant};

const ACLS: i32 = 10_000;
const GROUPS: i32 = 100;
const CLIENT: &str = "User:ANONYMOUS";
/// Each broker has so many turns in a run, with so many requests each.
const TURNS: u32 = 200;
const REQUESTS: u32 = 100;
/// The cluster has no ACL, so the client may create the others. Its topic has some, so they decide there.
const AUTHORIZER: &[(&str, &str)] = &[
    (
        "authorizer.class.name",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ),
    ("allow.everyone.if.no.acl.found", "true"),
];

pub(super) fn run(options: &Options) -> Result<()> {
    let tools = provision::provision(&[])?;
    broker::build()?;
    let start = |name: &str, own: &[(&str, &str)]| {
        // The fetch needs the first record to the end.
        let keep: &[(&str, &str)] = &[("log.retention.ms", "-1")];
        let settings = [options.durability.settings(Kind::Mainstem), keep, own].concat();
        let broker = Broker::start(
            &tools,
            Kind::Mainstem,
            &tools.run_folder("bench-acls").join(name),
            &settings,
        )?;
        probe::first_acknowledged(Instant::now(), &broker.address)?;
        anyhow::Ok(broker)
    };

    let brokers = [
        start("without", &[])?,
        start("with", AUTHORIZER)?,
        start("groups", AUTHORIZER)?,
    ];
    create_acls(&brokers[1], |_| CLIENT.to_owned())?;
    create_acls(&brokers[2], group)?;
    join_groups(&brokers[2])?;

    let mut page = format!(
        "{} Processor time of the broker for one request, in the median of {} runs.\n\n\
         | request | without an authorizer | with 10,000 ACLs | difference | with them in 100 groups | difference |\n|---|---:|---:|---:|---:|---:|\n",
        broker::which_build(),
        options.runs
    );

    for (name, key, version, body, code_at) in [
        ("Produce", 0, 7, probe::produce(), 0),
        ("Fetch", 1, 4, fetch(), 4),
    ] {
        let runs = (0..options.runs).map(|_| costs(&brokers, (key, version, &body), code_at));
        let mut runs = runs.collect::<Result<Vec<_>>>()?;
        runs.sort_by(|a, b| (a[1] / a[0]).total_cmp(&(b[1] / b[0])));
        let [without, with, groups] = runs[runs.len() / 2];
        page += &format!(
            "| {name} | {without:.2} µs | {with:.2} µs | {:+.1} % | {groups:.2} µs | {:+.1} % |\n",
            100.0 * (with / without - 1.0),
            100.0 * (groups / with - 1.0)
        );
    }

    println!("\n{page}");
    Ok(fs::write(tools.logs("bench")?.join("acls.md"), page)?)
}

/// Returns each broker's microseconds for one request. The list of topics begins `skipped` bytes into a response.
fn costs(
    brokers: &[Broker; 3],
    (key, version, body): (i16, i16, &[u8]),
    skipped: usize,
) -> Result<[f64; 3]> {
    let connect = |side: usize| TcpStream::connect(&brokers[side].address);
    let mut streams = [connect(0)?, connect(1)?, connect(2)?];
    streams
        .iter()
        .try_for_each(|stream| stream.set_nodelay(true))?;

    let before = [
        microseconds(&brokers[0])?,
        microseconds(&brokers[1])?,
        microseconds(&brokers[2])?,
    ];
    for turn in 0..3 * TURNS as usize {
        for _ in 0..REQUESTS {
            let code =
                probe::produced(&request(&mut streams[turn % 3], key, version, body)?[skipped..]);
            ensure!(
                code == Some(0),
                "the request has failed with the error code {code:?}"
            );
        }
    }

    let cost = |side: usize| {
        anyhow::Ok((microseconds(&brokers[side])? - before[side]) / f64::from(TURNS * REQUESTS))
    };
    Ok([cost(0)?, cost(1)?, cost(2)?])
}

/// Returns how long the threads of a broker have run. The figure of its process comes in ticks of 10 ms.
fn microseconds(broker: &Broker) -> Result<f64> {
    let mut nanoseconds = 0.0;
    for thread in fs::read_dir(format!("/proc/{}/task", broker.pid()))? {
        // It may have ended just now.
        let Ok(times) = fs::read_to_string(thread?.path().join("schedstat")) else {
            continue;
        };
        nanoseconds += times
            .split(' ')
            .next()
            .context("an empty schedstat")?
            .parse::<f64>()?;
    }
    Ok(nanoseconds / 1000.0)
}

/// CreateAcls v1. One prefix allows the topic, and the other names sort on both sides of it.
fn create_acls(broker: &Broker, principal: fn(i32) -> String) -> Result<()> {
    let topic = 2;
    let literal = 3;
    let prefixed = 4;
    let all = 2;
    let allow = 3;
    let mut body = ACLS.to_be_bytes().to_vec();

    for number in 0..ACLS {
        let name = match number {
            0 => TOPIC[..3].to_owned(),
            _ => format!(
                "{}-{number}",
                ["orders", "pro", "stock"][number as usize % 3]
            ),
        };
        body.push(topic);
        body.extend(text(&name));
        body.push(if number % 2 == 0 { prefixed } else { literal });
        body.extend([text(&principal(number)), text("*"), vec![all, allow]].concat());
    }
    send_acls(broker, ACLS, &body)
}

fn group(number: i32) -> String {
    format!("Group:team-{}", number % GROUPS)
}

fn join_groups(broker: &Broker) -> Result<()> {
    let user = 7;
    let literal = 3;
    let read = 3;
    let allow = 3;
    let mut body = GROUPS.to_be_bytes().to_vec();
    for number in 0..GROUPS {
        body.extend(
            [
                vec![user],
                text(&group(number)),
                vec![literal],
                text(CLIENT),
                text("*"),
                vec![read, allow],
            ]
            .concat(),
        );
    }
    send_acls(broker, GROUPS, &body)
}

fn send_acls(broker: &Broker, count: i32, body: &[u8]) -> Result<()> {
    let answer = request(&mut TcpStream::connect(&broker.address)?, 30, 1, body)?;
    // After the throttle time and the count, each result has no error and no message.
    ensure!(
        answer[8..] == [0, 0, 0xff, 0xff].repeat(count as usize),
        "the ACLs were not created"
    );
    Ok(())
}

/// Fetch v4 of the first batch.
fn fetch() -> Vec<u8> {
    let [consumer, max_wait_ms, min_bytes, max_bytes, one, partition] =
        [-1, 0, 1, 1, 1, 0].map(i32::to_be_bytes);
    let uncommitted = [0];
    let offset = 0_i64.to_be_bytes();
    [
        &consumer[..],
        &max_wait_ms,
        &min_bytes,
        &max_bytes,
        &uncommitted,
        &one,
        &text(TOPIC),
        &one,
        &partition,
        &offset,
        &max_bytes,
    ]
    .concat()
}
