//! Random queries on a real broker, whose results must equal SQLite's.
//!
//! A round writes random records into two streams and two tables, with several partitions and partitioners. It starts
//! persistent queries on that history, writes more, kills the server, writes more, and starts it again, mostly with the state
//! on its disk. A stream may get more partitions. Then the same statements run as push queries, and more records come, of
//! which the last close the windows of outer joins and of EMIT FINAL. At the end, the push queries and pull queries on the results
//! of the persistent ones must have the rows that SQLite computes from all records.
//!
//! `MAINSTEM_TEST_SEED` repeats a round. With `MAINSTEM_TEST_MINUTES`, rounds follow each other for so long, with pauses.
mod data;
mod operators;
mod queries;

use crate::live::{Client, LiveServer, Queries, SERVICE, broker};
use data::{Data, Random};
use mainstem_sql::server::{Item, Rows};
use queries::Query;
use schema::data::Value;
use sql_catalog::engine::Session;
use std::{
    collections::BTreeMap,
    path::Path,
    thread,
    time::{Duration, Instant},
};
use testkit::TestBroker;

const QUERIES: usize = 6;
const RECORDS: usize = 40;
/// How long wrong results may stay as they are. That is longer than the backoff of a query that has failed.
const TIMEOUT: Duration = Duration::from_secs(45);
/// The seed of the gate, which must not fail for a change that has nothing to do with SQL.
const FIXED_SEED: u64 = 1;

/// The values of each row as text.
type Table = Vec<Vec<String>>;

#[test]
fn results_equal_those_of_sqlite() {
    rounds(|random, data| {
        (0..QUERIES)
            .map(|_| Query::new(random, data.is_json))
            .collect()
    });
}

#[test]
fn results_of_further_operators_equal_those_of_sqlite() {
    rounds(|random, _| {
        (0..operators::KINDS)
            .map(|kind| operators::query(random, kind))
            .collect()
    });
}

type MakeQueries = fn(&mut Random, &Data) -> Vec<Query>;

fn rounds(make: MakeQueries) {
    let minutes = std::env::var("MAINSTEM_TEST_MINUTES")
        .ok()
        .map(|minutes| minutes.parse::<f64>().unwrap());
    let is_chosen = minutes.is_some() || std::env::var_os("MAINSTEM_TEST_SEED").is_some();
    let began = Instant::now();
    let first = if is_chosen {
        testkit::seed()
    } else {
        FIXED_SEED
    };
    let mut failures = Vec::new();

    for seed in first.. {
        let started = Instant::now();
        match round(seed, make) {
            Ok(rows) => println!("seed {seed}: the queries agree on {rows} rows"),
            Err(failure) => {
                println!("seed {seed}: {failure}");
                failures.push(seed);
            }
        }
        if began.elapsed().as_secs_f64() >= minutes.unwrap_or_default() * 60.0 {
            break;
        }
        // A long run leaves most of the machine to others.
        let pause =
            std::env::var("MAINSTEM_TEST_PAUSE_FACTOR").map_or(3, |factor| factor.parse().unwrap());
        thread::sleep(started.elapsed().min(Duration::from_secs(10)) * pause);
    }

    assert!(
        failures.is_empty(),
        "the seeds {failures:?} fail; set MAINSTEM_TEST_SEED to repeat one"
    );
}

fn start(broker: &TestBroker, state: &Path) -> Result<LiveServer, String> {
    let settings = [
        ("ksql.streams.commit.interval.ms", "100"),
        ("ksql.streams.processing.guarantee", "exactly_once_v2"),
        ("ksql.streams.session.timeout.ms", "3000"),
        ("mainstem.sql.state.retention.ms", "86400000"),
        ("ksql.streams.state.dir", state.to_str().unwrap()),
    ];
    LiveServer::start(
        broker,
        None,
        settings
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
    )
}

/// Returns the number of rows that were compared.
fn round(seed: u64, make: MakeQueries) -> Result<usize, String> {
    let mut random = Random(seed);
    let broker = broker();
    let mut data = Data::new(&mut random);
    let queries = make(&mut random, &data);
    let state = broker.folder().path().join("sql");
    let writer = Client::connect(&broker);
    let server = start(&broker, &state)?;
    let execute = |server: &LiveServer, statement: &str| {
        server
            .execute(statement, &mut Session::default())
            .map_err(|error| format!("{statement}\n{error}"))
    };
    execute(&server, &data.statements())?;
    // Queries on empty topics cannot know their partitioners.
    writer.produce(data.write(
        &mut random,
        if seed.is_multiple_of(4) { 0 } else { RECORDS },
        "abtu",
    ));
    for (index, query) in queries.iter().enumerate() {
        execute(&server, &query.persistent(&format!("q{index}")))?;
    }
    // Streams look rows up in t. A running query may see a stream's record before an older one of the table.
    writer.produce(data.write(&mut random, RECORDS, "abu"));
    let running = writer.running_queries();
    if random.one_in(2) {
        // So the disk has state. Otherwise the kill meets the queries at their start or at work.
        await_commits(&writer, &server, &running)?;
        if random.one_in(2) {
            let (topic, partitions) = data.grow(&mut random);
            writer.grow(topic, partitions);
        }
        writer.produce(data.write(&mut random, RECORDS, "abu"));
    }
    let transactions = writer.transactional_ids();
    drop(server);

    // That is what the timeout of the transactions would do.
    writer.block_on(writer.admin().fence_producers(&transactions));
    writer.produce(data.write(&mut random, RECORDS, "abtu"));
    let folder = state.join(format!("_confluent-ksql-{SERVICE}/0"));
    testkit::eventually("the end of the server", || {
        streams::State::on_disk(&folder, 1 << 20).ok().map(drop)
    });
    let server = start(
        &broker,
        &if random.one_in(4) {
            state.with_file_name("empty")
        } else {
            state
        },
    )?;
    let mut pushed = Vec::new();
    for query in &queries {
        let rows = server
            .select(&query.push())
            .map_err(|error| format!("{}\n{error}", query.push()))?;
        pushed.push(Pushed {
            rows,
            table: BTreeMap::new(),
            stream: Vec::new(),
        });
    }
    writer.produce(data.write(&mut random, RECORDS, "abu"));
    if queries.iter().any(|query| query.is_delayed) {
        // A record that they overtake on another partition would be late.
        await_commits(&writer, &server, &running)?;
        writer.produce(data.close_windows());
    }

    let expected: Vec<Table> = queries
        .iter()
        .map(|query| data.rows(&query.sqlite))
        .collect();
    let mut differences = Vec::new();
    let mut changed = Instant::now();
    let mut agreements = 0;
    // The second agreement finds rows that came after the right ones.
    while agreements < 2 {
        let before = std::mem::take(&mut differences);
        for (index, query) in queries.iter().enumerate() {
            let difference = check(
                &server,
                (query, index),
                &mut pushed[index],
                &expected[index],
            )
            .err();
            differences.extend(
                difference.map(|difference| format!("q{index}: {}\n{difference}", query.push())),
            );
        }

        agreements = if differences.is_empty() {
            agreements + 1
        } else {
            0
        };
        if differences != before {
            changed = Instant::now();
        } else if agreements == 0 && changed.elapsed() > TIMEOUT {
            let errors = server.errors();
            return Err(format!(
                "{}\n{}\n{errors:?}",
                data.description(),
                differences.join("\n")
            ));
        }
        thread::sleep(Duration::from_millis(200) + changed.elapsed() / 5);
    }
    Ok(expected.iter().map(Vec::len).sum())
}

/// Waits until the persistent queries have committed all records of their sources.
fn await_commits(client: &Client, server: &LiveServer, queries: &Queries) -> Result<(), String> {
    let began = Instant::now();
    while let Some(query) = client
        .lagging_query(queries)
        .map_err(|error| error.to_string())?
    {
        if began.elapsed() > 2 * TIMEOUT {
            return Err(format!(
                "{query} does not read its sources to their end: {:?}",
                server.errors()
            ));
        }
        thread::sleep(Duration::from_millis(100) + began.elapsed() / 5);
    }
    Ok(())
}

fn check(
    server: &LiveServer,
    (query, index): (&Query, usize),
    pushed: &mut Pushed,
    expected: &Table,
) -> Result<(), String> {
    let pull = |clauses: &str| -> Result<Table, String> {
        let mut rows = server.select(&format!(
            "SELECT {} FROM q{index} {clauses};",
            query.pulled_columns()
        ))?;
        let mut table = Vec::new();
        while let Some(item) = server.block_on(rows.items.recv()) {
            match item {
                Item::Row(row) => table.push(row.columns.iter().map(text).collect()),
                Item::Failed(error) => return Err(error),
                _ => {}
            }
        }
        Ok(table)
    };
    compare("the persistent query", pull("")?, expected)?;
    compare("the push query", pushed.rows(query)?, expected)?;

    let Some(row) = expected.first().filter(|_| query.is_table) else {
        return Ok(());
    };
    let with_key: Table = expected
        .iter()
        .filter(|other| other[0] == row[0])
        .cloned()
        .collect();
    compare(
        "the pull query by key",
        pull(&format!("WHERE k0 = '{}'", row[0]))?,
        &with_key,
    )?;

    let keys = |table: &Table| table.iter().map(|row| row[0].clone()).collect::<Vec<_>>();
    let ordered = keys(&pull("ORDER BY k0 DESC")?);
    let mut descending = keys(expected);
    descending.sort_by(|left, right| right.cmp(left));
    if ordered == descending {
        Ok(())
    } else {
        Err(format!("ORDER BY gives {ordered:?}"))
    }
}

fn compare(what: &str, mut found: Table, expected: &Table) -> Result<(), String> {
    let mut missing = Vec::new();
    for row in expected {
        match found.iter().position(|other| other == row) {
            Some(index) => drop(found.swap_remove(index)),
            None => missing.push(row),
        }
    }
    if missing.is_empty() && found.is_empty() {
        return Ok(());
    }
    Err(format!(
        "of {} rows, {what} lacks {missing:?}, and has {found:?} too many",
        expected.len()
    ))
}

/// The rows that a push query has sent so far.
struct Pushed {
    rows: Rows,
    /// The last row of each key.
    table: BTreeMap<Vec<String>, Vec<String>>,
    stream: Table,
}

impl Pushed {
    fn rows(&mut self, query: &Query) -> Result<Table, String> {
        while let Ok(item) = self.rows.items.try_recv() {
            let Item::Row(row) = item else {
                return Err(format!("the push query has ended: {item:?}"));
            };
            let columns: Vec<String> = row.columns.iter().map(text).collect();
            let key = columns[..query.key_width()].to_vec();
            match (query.is_table, row.is_tombstone) {
                (false, _) => self.stream.push(columns),
                (true, false) => drop(self.table.insert(key, columns)),
                (true, true) => drop(self.table.remove(&key)),
            }
        }
        Ok(self.table.values().chain(&self.stream).cloned().collect())
    }
}

fn text(value: &Value) -> String {
    match (value, value.as_i64()) {
        (Value::Null, _) => "NULL".to_owned(),
        (Value::String(text), _) => text.to_string(),
        (_, Some(number)) => number.to_string(),
        _ => format!("{value:?}"),
    }
}
