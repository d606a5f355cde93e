//! Runs the cases on a server with a real broker, and compares the records of its topics and the topics that `post` names.
//!
//! Each input is written after the queries have committed the one before, because the cases expect that order. The same
//! statements run on a [`Bench`], which knows how the records of a case are serialized and compared.
use super::cases::{Case, cases, report};
use crate::live::{Client, LiveServer, Queries, broker};
use client::{
    Partitioner, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
};
use java::regex::AnchoredPattern;
use ksql::tester::{self, Bench};
use ksql_plan::text::{self, Statement};
use serde_json::Value;
use sql_catalog::engine::Session;
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicUsize, Ordering},
    thread,
    time::{Duration, Instant},
};
use streams::InputRecord;

/// Cases mostly wait for commits.
const THREADS: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(60);
/// The cases were recorded with one task, so results that depend on a stream time or a position need one partition.
const NEEDS_ONE_TASK: [&str; 5] = [
    "GRACE",
    "EMIT FINAL",
    "RETENTION ",
    "ROWPARTITION",
    "ROWOFFSET",
];
/// These count on schemas that are registered between two statements.
const OUT_OF_REACH: &[&str] = &["elements 44"];

#[test]
#[ignore = "needs the folder shared; run by cargo xtask shared-tests"]
fn a_sample_of_cases_has_ksqldbs_rows_and_topics() {
    run_every(80);
}

#[test]
#[ignore = "needs the folder shared, and takes minutes; run by cargo xtask interop sql-cases"]
fn all_cases_have_ksqldbs_rows_and_topics() {
    run_every(1);
}

/// Runs every nth of the cases that have outputs and pass without a broker.
fn run_every(nth: usize) {
    let only = std::env::var("MAINSTEM_TEST_CASE").unwrap_or_default();
    let mut cases = cases("query-validation");
    cases.retain(|case| !OUT_OF_REACH.contains(&case.id.as_str()));
    cases.retain(|case| {
        case.error().is_none() && !list(&case.json["outputs"]).is_empty() && case.id.contains(&only)
    });

    let cases: Vec<&Case> = cases
        .iter()
        .step_by(nth)
        .filter(|case| passes_on_bench(case))
        .collect();
    assert!(!cases.is_empty(), "no case was run");

    // With their internal topics, these have a thousand partitions, and need a core of their own.
    let (wide, narrow): (Vec<&Case>, Vec<&Case>) = cases
        .iter()
        .partition(|case| case.text().contains("partitions=128"));
    let mut failures = failures_of(&wide, 1);
    failures.extend(failures_of(&narrow, THREADS));
    report("cases on a broker", cases.len() - failures.len(), &failures);
}

fn failures_of(cases: &[&Case], threads: usize) -> Vec<String> {
    let next = AtomicUsize::new(0);
    let work = || {
        let cases = std::iter::from_fn(|| {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number % 100 == 99 {
                println!("case {} of {}", number + 1, cases.len());
            }
            cases.get(number)
        });
        let failures = cases
            .filter_map(|case| Some(format!("{} ({}): {}", case.id, case.name, run(case).err()?)));
        failures
            .inspect(|failure| println!("{failure}"))
            .collect::<Vec<_>>()
    };

    thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        threads
            .into_iter()
            .flat_map(|thread| thread.join().unwrap())
            .collect()
    })
}

fn passes_on_bench(
    Case {
        name,
        statements,
        json,
        ..
    }: &Case,
) -> bool {
    let name = name.clone();
    let statements = statements.clone();
    let json = json.clone();

    // No producer can write a negative time.
    let has_times = list(&json["inputs"])
        .iter()
        .all(|input| input["timestamp"].as_i64().is_none_or(|time| time >= 0));
    has_times
        && tester::Case {
            name,
            place: String::new(),
            statements,
            json,
        }
        .run()
        .is_ok()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn run(case: &Case) -> Result<(), String> {
    let properties = case.json["properties"].as_object().into_iter().flatten();
    let setting = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    let mut settings: BTreeMap<_, _> = properties
        .map(|(name, value)| (name.clone(), setting(value)))
        .collect();
    let mut bench = Bench::new(settings.clone());
    bench.register_schemas(&case.json)?;
    let own = [
        ("cache.max.bytes.buffering", "0"),
        ("commit.interval.ms", "10"),
        ("fetch.max.wait.ms", "100"),
        ("processing.guarantee", "at_least_once"),
    ];
    settings.extend(own.map(|(name, value)| (format!("ksql.streams.{name}"), value.to_owned())));
    let broker = broker();
    let client = Client::connect(&broker);
    let server = LiveServer::start(&broker, Some(bench.registry()), settings)?;

    let has_one_task = NEEDS_ONE_TASK
        .iter()
        .any(|word| case.json.to_string().to_uppercase().contains(word));
    let partitions = |topic: &str| {
        let given = list(&case.json["topics"])
            .iter()
            .find(|it| it["name"] == topic)
            .and_then(|it| it["partitions"].as_i64());
        given.map_or(if has_one_task { 1 } else { 4 }, |count| count as i32)
    };
    let mut session = Session::default();
    let mut queries = Queries::new();
    for parsed in text::parse(&case.text()).map_err(|error| error.to_string())? {
        bench.run(&parsed).map_err(|error| error.to_string())?;
        if let Statement::CreateSource(create) = &parsed.statement
            && create
                .properties
                .iter()
                .all(|property| property.name != "PARTITIONS")
            && let Some(source) = bench.catalogue().source(&create.name)
        {
            client.create_topic(&source.topic, partitions(&source.topic));
        }
        server.execute(&parsed.text, &mut session)?;
        if !matches!(parsed.statement, Statement::CreateSource(_)) {
            queries = client.running_queries();
            settle(&client, &queries)?;
        }
    }
    for input in list(&case.json["inputs"]) {
        let topic = input["topic"].as_str().unwrap();
        let record = tester::record(input, bench.source_of(topic), &bench.registry())?;
        bench
            .send(topic, &record)
            .map_err(|error| error.to_string())?;
        client.produce([(topic, Partitioner::Murmur2, record)]);
        settle(&client, &queries)?;
    }
    // Closed windows are sent by a timer, and a query without input may not have created its topics yet.
    wait(|| {
        let records = |topic: &str| in_order_of(bench.records(topic), client.records(topic));
        bench.compare_all(list(&case.json["outputs"]), &records)?;
        check_topics(&client, &case.json["post"]["topics"], !has_one_task)
    })
}

fn wait(mut check: impl FnMut() -> Result<(), String>) -> Result<(), String> {
    let began = Instant::now();
    loop {
        match check() {
            Err(_) if began.elapsed() < TIMEOUT => {
                thread::sleep(Duration::from_millis(25) + began.elapsed() / 4);
            }
            result => return result,
        }
    }
}

/// Waits until each query has committed all records of its sources and repartition topics.
fn settle(client: &Client, queries: &Queries) -> Result<(), String> {
    if queries.is_empty() {
        return Ok(());
    }
    let admin = client.admin();
    let reads = |(id, sources): (&String, &Vec<String>), topic: &str| {
        sources.iter().any(|source| source == topic)
            || (topic.starts_with(&format!("{id}-")) && !topic.ends_with("-changelog"))
    };
    let ends = async || {
        let mut wanted = BTreeMap::new();
        for topic in admin.list_topics().await? {
            if queries.iter().any(|query| reads(query, &topic.name)) {
                wanted.extend(topic.partitions.iter().map(|it| {
                    (
                        TopicPartition::new(&*topic.name, it.index),
                        OffsetSpec::Latest,
                    )
                }));
            }
        }
        admin
            .list_offsets(&wanted, IsolationLevel::ReadUncommitted)
            .await
            .all::<BTreeMap<_, _>>()
    };

    let lagging = async || -> Result<Option<String>, client::Error> {
        let before = ends().await?;
        for query in queries {
            let committed = admin
                .list_group_offsets(&[query.0.as_str().into()], false)
                .await
                .only()?
                .committed;
            let lags = |at: &TopicPartition| {
                committed.get(at).map_or(0, |it| it.offset) < before[at].offset.unwrap_or(0)
            };
            if let Some(at) = before.keys().find(|at| reads(query, &at.topic) && lags(at)) {
                return Ok(Some(format!("{} has not read {at} to its end", query.0)));
            }
        }
        Ok((ends().await? != before).then(|| "the queries go on writing".to_owned()))
    };
    wait(|| {
        client
            .block_on(lagging())
            .map_err(|error| error.to_string())?
            .map_or(Ok(()), Err)
    })
}

/// Partitions have no order among each other. This keeps the order of each key, and takes that of the keys from the bench.
fn in_order_of<'a>(
    bench: impl Iterator<Item = &'a InputRecord>,
    mut found: Vec<InputRecord>,
) -> Vec<InputRecord> {
    let mut ordered = Vec::new();
    for record in bench {
        // Records without a key can be in any partition.
        let is_same = |other: &InputRecord| {
            other.key == record.key && (other.key.is_some() || other.value == record.value)
        };
        ordered.extend(
            found
                .iter()
                .position(is_same)
                .map(|index| found.remove(index)),
        );
    }
    ordered.append(&mut found);
    ordered
}

fn check_topics(
    client: &Client,
    expected: &Value,
    compares_partitions: bool,
) -> Result<(), String> {
    let topics = client
        .block_on(client.admin().list_topics())
        .map_err(|error| error.to_string())?;
    let topics: BTreeMap<String, usize> = topics
        .iter()
        .map(|it| (without_number(&it.name), it.partitions.len()))
        .collect();

    if let Some(pattern) = expected["blacklist"].as_str() {
        let forbidden = AnchoredPattern::new(pattern).map_err(|error| error.to_string())?;
        if let Some(name) = topics
            .keys()
            .find(|name| forbidden.matches(name).unwrap_or(true))
        {
            return Err(format!("the topic {name} is on the blacklist {pattern}"));
        }
    }

    for topic in list(&expected["topics"]) {
        let name = without_number(topic["name"].as_str().unwrap());
        let found = topics
            .get(&name)
            .ok_or_else(|| format!("{name} is not among {:?}", topics.keys()))?;
        if compares_partitions
            && topic["partitions"]
                .as_u64()
                .is_some_and(|count| count != *found as u64)
        {
            return Err(format!(
                "{name} has {found} partitions, and not {}",
                topic["partitions"]
            ));
        }
    }
    Ok(())
}

/// A server counts commands for the number in a query's id, and ksqlDB's test runner counts queries.
fn without_number(topic: &str) -> String {
    match topic
        .split_once("query_")
        .and_then(|(_, rest)| rest.split_once('-'))
    {
        Some((id, name)) => {
            format!(
                "{}-{name}",
                id.trim_end_matches(|character: char| character.is_ascii_digit())
            )
        }
        None => topic.to_owned(),
    }
}
