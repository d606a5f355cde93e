//! Rebuilds and warnings, without a cluster.
use super::{Server, server, topics};
use crate::{
    planner::KsqlPlanner,
    state::{KsqlEngine, Outcome, Write},
};
use ksql_plan::{plan::Step, text::parse};
use sql_catalog::engine::Session;

#[track_caller]
fn planned(server: &Server, text: &str) -> Write {
    let parsed = &parse(text).unwrap()[0];
    match KsqlPlanner::new(&server.engine).prepare(parsed, &mut Session::default(), &topics(), 0) {
        Ok(Outcome::Write(write)) => *write,
        other => panic!("{text}: {other:?}"),
    }
}

fn rebuild(server: &mut Server, text: &str) {
    server.engine.ksql_mut().can_rebuild = true;
    server.ok(text);
    let engine = &server.engine;
    let end = engine.transition(engine.ksql().rebuilds().next().unwrap(), None);
    server.receive(end.id.as_key(), end.value());
}

#[test]
fn a_query_id_outlives_rebuilds() {
    let mut server = server();
    server.ok("CREATE STREAM b (id INT KEY, city STRING) WITH (kafka_topic='users', value_format='JSON');");
    let insert = "INSERT INTO b WITH (QUERY_ID='FEED') SELECT id, city FROM orders;";
    server.ok(insert);
    rebuild(&mut server, "ALTER QUERY feed REBUILD;");
    rebuild(&mut server, "ALTER QUERY feed REBUILD;");
    assert_eq!(server.ids(), ["FEED_REBUILD_5"]);

    server.fails(insert, "FEED");
    server.ok("PAUSE feed; EXPLAIN feed; RESUME feed_rebuild_3; TERMINATE feed;");
    assert_eq!(server.ok(insert)["queryId"], "FEED_REBUILD_5");
}

#[test]
fn a_group_that_can_be_null_is_a_warning() {
    let server = server();
    let warnings = |group: &str, filter: &str| {
        let text = format!(
            "CREATE TABLE t AS SELECT {group}, COUNT(*) FROM orders {filter} GROUP BY {group};"
        );
        KsqlPlanner::new(&server.engine)
            .warnings(&planned(&server, &text))
            .concat()
    };

    assert!(warnings("city", "").contains("group is NULL"));
    assert_eq!(warnings("city", "WHERE city IS NOT NULL"), "");
    assert_eq!(warnings("COALESCE(city, '')", ""), "");
}

#[test]
fn a_grace_period_is_no_part_of_the_state_layout() {
    let server = server();
    let plan = |columns: &str, window: &str| -> Step {
        let text = format!(
            "CREATE TABLE t AS SELECT city, {columns} FROM orders WINDOW TUMBLING ({window}) \
             GROUP BY city;"
        );
        planned(&server, &text)
            .query()
            .unwrap()
            .physical_plan
            .clone()
    };
    let old = plan("COUNT(id), SUM(id)", "SIZE 1 HOUR");
    let fits = |columns: &str, window: &str| old.has_state_layout_of(&plan(columns, window));

    assert!(fits(
        "COUNT(id), SUM(id)",
        "SIZE 1 HOUR, GRACE PERIOD 1 MINUTE"
    ));
    assert!(!fits("COUNT(id), SUM(id)", "SIZE 2 HOURS"));
    assert!(!fits("SUM(id), COUNT(id)", "SIZE 1 HOUR"));
}
