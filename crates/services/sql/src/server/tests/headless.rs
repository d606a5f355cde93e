//! Files of statements that an earlier release has run.
use super::{
    broker::{Node, quick_broker},
    *,
};
use client::admin::{
    AclBinding, AclOperation, AclPermission, AclResourceType, ConfigChange, PatternType, Resource,
    ResourcePattern,
};
use ksql::state::KsqlEngine;
use sql_catalog::engine::{KEEPS_HISTORIES, RESULT_RETENTION};
use testkit::TestBroker;

const PLANS: &str = "_confluent-ksql-default__headless_queries";
const STATEMENTS: &str = "
    CREATE STREAM s (n BIGINT) WITH (kafka_topic='s', partitions=1, format='JSON', timestamp='n');
    CREATE STREAM a AS SELECT n FROM s;
    CREATE TABLE b AS SELECT n, COUNT(*) AS total FROM s GROUP BY n;";

fn broker_with_acls() -> TestBroker {
    TestBroker::with(&[
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("allow.everyone.if.no.acl.found", "true"),
    ])
}

/// Creates internal topics, as an earlier run of their queries has left them.
async fn create_query_topics(cluster: &MemoryCluster, names: &[&str]) {
    for name in names {
        let topic = NewTopic {
            name: format!("_confluent-ksql-default_query_{name}"),
            partitions: 1,
            replicas: None,
            configs: [].into(),
        };
        parts(cluster).cluster.create_topic(&topic).await.unwrap();
    }
}

fn forbid_reading_plans(broker: &TestBroker) {
    // The first ACL of a topic takes all other rights away.
    let only_write = AclBinding {
        pattern: ResourcePattern {
            resource_type: AclResourceType::Topic,
            name: PLANS.to_owned(),
            pattern_type: PatternType::Literal,
        },
        principal: "User:ANONYMOUS".to_owned(),
        host: "*".to_owned(),
        operation: AclOperation::Write,
        permission: AclPermission::Allow,
    };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let cluster = client::Cluster::connect(broker.address().to_string())
            .await
            .unwrap();
        let admin = client::Admin::new(&cluster);
        admin.create_acls(&[only_write]).await.only().unwrap();
    });
    testkit::eventually("the ACL applies", || {
        let response = broker.connect().fetch(PLANS, 0, 0);
        (response.error_code == client::ErrorCode::TOPIC_AUTHORIZATION_FAILED).then_some(())
    });
}

#[test]
#[should_panic(expected = "allow the server Create, Describe, Read and Write")]
fn the_first_start_names_the_missing_rights() {
    let broker = broker_with_acls();
    broker.connect().create(PLANS, 1);
    forbid_reading_plans(&broker);

    Node::with(broker.address(), &[], Some(STATEMENTS));
}

#[tokio::test]
async fn a_query_that_has_run_without_a_stored_plan_keeps_its_choices() {
    let cluster = MemoryCluster::new(host());
    let marks = [
        "CTAS_B_2-store-changelog",
        "CTAS_B_2-mainstem-keeps-histories-true",
        "CSAS_A_1-mainstem-result-retention-ms-5000",
    ];
    create_query_topics(&cluster, &marks).await;

    let server = Server::headless(parts(&cluster), STATEMENTS).await.unwrap();
    let engine = server.components.engine.current();
    assert_eq!(engine.settings_of("CTAS_B_2")[KEEPS_HISTORIES], "true");
    assert_eq!(engine.settings_of("CSAS_A_1")[RESULT_RETENTION], "5000");
}

#[tokio::test]
async fn a_window_whose_meaning_has_changed_stops_the_start_with_what_to_write() {
    let cases = [
        (
            "TUMBLING (SIZE 1 HOUR) GROUP BY k EMIT FINAL",
            "Add GRACE PERIOD 1 DAY",
        ),
        (
            "SESSION (1 HOUR, GRACE PERIOD -30 SECONDS) GROUP BY k",
            "must not be negative",
        ),
    ];
    for (window, expected) in cases {
        let cluster = MemoryCluster::new(host());
        create_query_topics(&cluster, &["CTAS_A_1-store-changelog"]).await;

        let statements = format!(
            "CREATE STREAM s (k INT KEY, n INT) WITH (kafka_topic='s', partitions=1, format='JSON');
             CREATE TABLE a AS SELECT k, COUNT(*) AS n FROM s WINDOW {window};"
        );
        let started = Server::headless(parts(&cluster), &statements).await;
        let error = format!("{:?}", started.expect_err(window));
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_sink_that_is_created_again_gets_the_present_retention_of_the_brokers() {
    const MONTH_MS: &str = "2592000000";

    let broker = broker_with_acls();
    drop(Node::with(broker.address(), &[], Some(STATEMENTS)));

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let cluster = client::Cluster::connect(broker.address().to_string())
            .await
            .unwrap();
        let admin = client::Admin::new(&cluster);
        let longer = ConfigChange::Set("log.retention.ms".to_owned(), MONTH_MS.to_owned());
        let changes = [(Resource::Broker(String::new()), vec![longer])];
        admin.alter_configs(&changes, false).await.only().unwrap();
        admin.delete_topic("A").await.unwrap();
    });
    testkit::eventually("the sink is gone", || {
        (broker.connect().list_offset("A", 0, -1).offset < 0).then_some(())
    });

    // The first start creates the sink, and the second must remember its retention.
    for _ in 0..2 {
        let node = Node::with(broker.address(), &[], Some(STATEMENTS));
        let settings = node
            .server
            .components
            .engine
            .current()
            .settings_of("CSAS_A_1");
        assert_eq!(settings[RESULT_RETENTION], MONTH_MS);
    }
}

#[test]
#[should_panic(expected = "_headless_queries")]
fn a_server_does_not_start_if_it_may_not_read_the_plans_that_it_has_stored() {
    let broker = broker_with_acls();
    drop(Node::with(broker.address(), &[], Some(STATEMENTS)));
    forbid_reading_plans(&broker);

    Node::with(broker.address(), &[], Some(STATEMENTS));
}

#[test]
fn only_a_query_with_earlier_state_reopens_sessions() {
    let broker = quick_broker();
    for id in ["A_1", "C_3"] {
        broker.connect().create(
            &format!(
                "_confluent-ksql-default_query_CTAS_{id}-Aggregate-Aggregate-Materialize-changelog"
            ),
            1,
        );
    }

    let count = "AS SELECT k, COUNT(*) AS n FROM s WINDOW";
    let sessions = format!(
        "{count} SESSION (10 SECONDS, RETENTION 7 DAYS, GRACE PERIOD 30 SECONDS) GROUP BY k"
    );
    let finals = |grace: &str| {
        format!("{count} TUMBLING (SIZE 10 SECONDS, RETENTION 7 DAYS{grace}) GROUP BY k EMIT FINAL")
    };
    let [with_grace, without_grace] = [", GRACE PERIOD 1 DAY", ""].map(finals);
    let statements = format!(
        "CREATE STREAM s (k STRING KEY, n INT) WITH (kafka_topic='s', partitions=1, value_format='JSON');
         CREATE TABLE a {sessions}; CREATE TABLE b {sessions}; CREATE TABLE c {with_grace}; CREATE TABLE d {without_grace};"
    );
    let node = Node::with(broker.address(), &[], Some(&statements));
    let records = [("a", 0), ("b", 45), ("a", 16), ("a", 8), ("b", 200_000)];
    node.write(
        "s",
        records.map(|(key, second)| (None, (100 + second) * 1000, key.to_owned(), "{}".to_owned())),
    );

    for (table, counts) in [
        ("a", &[3_i64][..]),
        ("b", &[1, 2]),
        ("c", &[1, 2]),
        ("d", &[1]),
    ] {
        let rows: Vec<_> = counts.iter().map(|count| row([(*count).into()])).collect();
        node.await_rows(
            &format!("SELECT n FROM {table} WHERE k = 'a' ORDER BY n;"),
            &rows,
        );
    }
}

#[tokio::test]
async fn a_function_in_the_file_changes_no_query_id() {
    let statements = "CREATE FUNCTION twice(n INT) RETURNS INT RETURN 2 * n;
        CREATE STREAM s (n INT) WITH (kafka_topic='s', partitions=1, format='JSON');
        CREATE STREAM a AS SELECT twice(n) FROM s;";
    let server = Server::headless(parts(&MemoryCluster::new(host())), statements)
        .await
        .unwrap();
    assert_eq!(
        server
            .components
            .engine
            .current()
            .ksql()
            .queries()
            .map(|(id, _)| id)
            .collect::<Vec<_>>(),
        ["CSAS_A_1"]
    );
}

#[tokio::test]
async fn only_a_join_without_earlier_state_waits_for_all_sources() {
    let cluster = MemoryCluster::new(host());
    let join = "SELECT l.k, r.n FROM l JOIN r WITHIN 1 HOUR ON l.k = r.k";
    let statements = format!(
        "CREATE STREAM l (k INT KEY, n INT) WITH (kafka_topic='l', partitions=1, format='JSON');
         CREATE STREAM r (k INT KEY, n INT) WITH (kafka_topic='r', partitions=1, format='JSON');
         CREATE STREAM a AS {join}; CREATE STREAM b AS {join}; INSERT INTO a WITH (query_id='I') {join};"
    );

    for with_state in [&["CSAS_A_2", "I"][..], &["CSAS_B_3"]] {
        let parts = parts(&cluster);
        for id in with_state {
            let name = format!("_confluent-ksql-default_query_{id}-store-changelog");
            let topic = sql_catalog::engine::NewTopic {
                name,
                partitions: 1,
                replicas: None,
                configs: [].into(),
            };
            parts.cluster.create_topic(&topic).await.unwrap();
        }

        let engine = Server::headless(parts, &statements)
            .await
            .unwrap()
            .components
            .engine
            .current();
        let waits = |id: &&str| {
            engine
                .settings_of(id)
                .contains_key(sql_catalog::engine::AWAITS_ALL_SOURCES)
        };
        assert_eq!(
            engine
                .ksql()
                .queries()
                .map(|(id, _)| id)
                .filter(waits)
                .collect::<Vec<_>>(),
            ["CSAS_B_3"]
        );
    }
}
