//! Bounds that move back for a while, and the time as a value.
use super::{Cluster, Database, HOUR, Random, entry_count, update};
use query::{Type, Value, Zone};

const TICK: i64 = HOUR / 4;
const TICKS: i64 = 5 * 24 * 4;

/// Compares a view with its query for five days from `start`. It runs an epoch only when that is
/// due, or when a row changes. The rows lie in the day around `middle`.
#[track_caller]
fn check(zone: &str, condition: &str, [start, middle]: [&str; 2]) {
    let sql = format!(
        "SELECT id FROM (SELECT id, timestamptz '{middle}' + n * interval '25 min' t FROM users) u \
         WHERE {condition} ORDER BY id"
    );
    let zone = Zone::parse(zone).unwrap();
    let mut database = Database {
        now_micros: Value::parse(start, Type::TimestampTz, &zone)
            .unwrap()
            .as_int(),
        zone: Some(zone),
        ..Database::default()
    };
    let mut cluster = Cluster::new(&database.plan(&sql, 1).unwrap(), Some(Random(1)));
    let mut sizes = Vec::new();

    for tick in 0..TICKS {
        // Now and then, all rows swap their times with others.
        let mut updates = Vec::new();
        if tick % 70 == 0 {
            updates = database.clear();
            for id in 0..50 {
                let insertion = update("users", [id, (id + tick) % 50 - 25], 0.0, 1);
                database.rows.insert(("users", id), insertion.1.clone());
                updates.push(insertion);
            }
        }

        database.now_micros += TICK;
        let due = cluster
            .workers
            .values()
            .find_map(|it| it.subtask.next_due());
        if !updates.is_empty() || due.is_some_and(|due| due <= database.now_micros) {
            cluster.run_epoch(&updates, database.now_micros).unwrap();
        }

        let mut rows = Vec::from_iter(cluster.rows.values().cloned());
        rows.sort();
        assert_eq!(rows, database.query(&sql).unwrap(), "tick {tick}");
        sizes.push(rows.len());
    }

    assert!(!sizes.iter().rev().is_sorted(), "no row has come back");
    cluster
        .run_epoch(&[], database.now_micros + 240 * HOUR)
        .unwrap();
    assert_eq!(entry_count(&cluster), 1, "expired rows stay in the state");
}

#[test]
fn rows_come_back_at_the_end_of_a_month() {
    let march = ["2027-03-28", "2027-02-28 12:00"];
    check("UTC", "t > now() - interval '1 month'", march);
    check(
        "Europe/Paris",
        "t >= now() - interval '1 month 1 hour'",
        march,
    );
    check(
        "Asia/Kolkata",
        "t > date_trunc('hour', localtimestamp) - interval '1 month'",
        march,
    );
    check(
        "UTC",
        "extract(epoch FROM t) > extract(epoch FROM now() + interval '1 year')",
        ["2028-02-27", "2029-02-28 12:00"],
    );
}

#[test]
fn rows_come_back_when_summer_time_begins_or_ends() {
    let autumn = ["2027-10-29", "2027-10-31 02:00"];
    check("Europe/Paris", "t::timestamp > localtimestamp", autumn);
    check("UTC", "t > now() AT TIME ZONE 'Europe/Paris'", autumn);
    check(
        "Europe/Paris",
        "t > now() - interval '1 day'",
        ["2027-10-29", "2027-10-30 02:00"],
    );

    let spring = ["2027-03-26", "2027-03-28 03:00"];
    check("Europe/Paris", "t > now() - interval '1 day'", spring);
    check(
        "UTC",
        "t > localtimestamp AT TIME ZONE 'Europe/Paris'",
        spring,
    );
}

#[test]
fn a_rounded_time_is_a_value() {
    for sql in [
        "SELECT id, current_date - id::int, current_date + 1 FROM users",
        "SELECT id, age(to_timestamp(n)), date_trunc('hour', localtimestamp) FROM users",
        "SELECT (now() AT TIME ZONE 'Asia/Tokyo')::date, count(*) FROM users GROUP BY 1",
        "SELECT day FROM generate_series(date '2026-10-24', current_date, '1 day') day",
        "SELECT id, today FROM users, current_date today",
        "SELECT a.id, b.today, current_date FROM users a \
         LEFT JOIN (SELECT id, current_date today FROM users) b \
         ON b.id = a.id + extract(dow FROM current_date)",
        "SELECT id, (SELECT max(current_date + b.id::int) FROM users b WHERE b.id < a.id) \
         FROM users a WHERE current_date + id::int > '2026-10-26'",
    ] {
        check_value(sql, 1);
        check_value(sql, 3);
    }
}

/// Compares a view with its query while summer time ends. It runs an epoch only when that is due.
fn check_value(sql: &str, partitions: u32) {
    let zone = Zone::parse("Europe/Paris").unwrap();
    let start = Value::parse("2026-10-24 12:00", Type::TimestampTz, &zone).unwrap();
    let mut database = Database {
        now_micros: start.as_int(),
        zone: Some(zone),
        ..Database::default()
    };
    let updates = Vec::from_iter((0..4).map(|id| update("users", [id, id], 0.0, 1)));
    for (id, (table, row, _)) in (0..).zip(&updates) {
        database.rows.insert((*table, id), row.clone());
    }

    let mut cluster = Cluster::new(&database.plan(sql, partitions).unwrap(), Some(Random(1)));
    cluster.run_epoch(&updates, database.now_micros).unwrap();
    for _ in 0..80 {
        database.now_micros += HOUR / 2;
        let due = cluster
            .workers
            .values()
            .filter_map(|it| it.subtask.next_due())
            .min();
        if due.unwrap() <= database.now_micros {
            cluster.run_epoch(&[], database.now_micros).unwrap();
        }

        let mut rows = Vec::from_iter(cluster.rows.values().cloned());
        let mut expected = database.query(sql).unwrap();
        rows.sort();
        expected.sort();
        assert_eq!(rows, expected, "{sql}");
    }
}
