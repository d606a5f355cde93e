//! A query continues from a changelog whose keys and rows have ksqlDB's schemas in a registry.
use crate::live::{Client, LiveServer, SERVICE, broker};
use client::Partitioner;
use mainstem_sql::server::Item;
use schema::registry::{Definition, Format, Memory, Registry};
use serde_json::{Value, json};
use sql_catalog::engine::Session;
use std::{collections::BTreeMap, sync::Arc};
use streams::InputRecord;

#[test]
fn a_total_in_avro_is_found_under_ksqldbs_schema_ids() {
    let broker = broker();
    let registry = Arc::new(Memory::default());
    let changelog = format!(
        "_confluent-ksql-{SERVICE}query_CTAS_T_1-Aggregate-Aggregate-Materialize-changelog"
    );
    let framed = |part: &str, schema: Value, bytes: &[u8]| {
        let definition = Definition::new(Format::Avro, schema.to_string());
        let id = registry
            .register(&format!("{changelog}-{part}"), &definition)
            .unwrap();
        Some([&[0], &id.to_be_bytes()[..], bytes].concat().into())
    };
    let field =
        |name: &str, kind: &str| json!({ "name": name, "type": ["null", kind], "default": null });
    let row = json!({
        "type": "record", "name": "KsqlDataSourceSchema", "namespace": "io.confluent.ksql.avro_schemas",
        "fields": [field("K", "string"), field("N", "int"), field("KSQL_AGG_VARIABLE_0", "int")],
    });
    // The key "a" under another schema than ours, and the row ("a", 50, 150).
    let key = framed(
        "key",
        json!({ "type": "string", "connect.doc": "theirs" }),
        b"\x02a",
    );
    let value = framed("value", row, b"\x02\x02a\x02\x64\x02\xac\x02");
    let client = Client::connect(&broker);
    client.create_topic(&changelog, 1);
    client.produce([(
        &*changelog,
        Partitioner::Murmur2,
        InputRecord {
            key,
            value,
            ..InputRecord::default()
        },
    )]);

    let settings = [
        ("ksql.streams.commit.interval.ms", "100"),
        // This state lacks the offsets that ksqlDB would have committed with it.
        ("ksql.streams.mainstem.fail.on.lost.input", "false"),
    ];
    let settings = BTreeMap::from(settings.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let server = LiveServer::start(&broker, Some(registry.clone()), settings).unwrap();
    let statements =
        "CREATE STREAM s (k STRING KEY, n INT) WITH (kafka_topic='s', partitions=1, format='AVRO');
        CREATE TABLE t AS SELECT k, SUM(n) AS total FROM s GROUP BY k;
        INSERT INTO s VALUES ('a', 7);";
    server.execute(statements, &mut Session::default()).unwrap();
    let mut changes = server.select("SELECT total FROM t EMIT CHANGES;").unwrap();
    let first = testkit::eventually("a total", || changes.items.try_recv().ok());
    assert!(
        matches!(&first, Item::Row(row) if row.columns == [157.into()]),
        "{first:?}"
    );
}
