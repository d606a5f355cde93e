//! Statements that need the schema registry.
use super::*;
use std::sync::Barrier;

/// A registry whose answer comes when the test lets it.
#[derive(Debug)]
struct SlowRegistry {
    known: Memory,
    meeting: Barrier,
}

impl Registry for SlowRegistry {
    fn latest(&self, subject: &str) -> Result<registry::Version, schema::Error> {
        self.meeting.wait();
        self.meeting.wait();
        self.known.latest(subject)
    }

    fn schema(&self, id: i32) -> Result<Arc<registry::Definition>, schema::Error> {
        self.known.schema(id)
    }

    fn version(&self, subject: &str, version: i32) -> Result<registry::Version, schema::Error> {
        self.known.version(subject, version)
    }

    fn register(
        &self,
        subject: &str,
        definition: &registry::Definition,
    ) -> Result<i32, schema::Error> {
        self.known.register(subject, definition)
    }

    fn lookup(
        &self,
        subject: &str,
        definition: &registry::Definition,
    ) -> Result<i32, schema::Error> {
        self.known.lookup(subject, definition)
    }
}

#[tokio::test]
async fn a_registry_that_is_silent_holds_up_no_other_statement() {
    let cluster = MemoryCluster::new(host());
    let slow = Arc::new(SlowRegistry {
        known: Memory::default(),
        meeting: Barrier::new(2),
    });
    let host = Host {
        registry: Some(slow.clone()),
        ..Host::of_this_machine()
    };
    let server = Server::start(Parts {
        host: Arc::new(host),
        ..parts(&cluster)
    })
    .await
    .unwrap();
    let meet = || {
        let slow = Arc::clone(&slow);
        tokio::task::spawn_blocking(move || slow.meeting.wait())
    };
    let asking = server.clone();
    let asking = tokio::spawn(async move {
        let create = "CREATE STREAM a WITH (kafka_topic='a', partitions=1, value_format='AVRO');";
        asking.execute(create, &mut Session::default()).await
    });
    meet().await.unwrap();
    server.must(ORDERS).await;
    assert_eq!(
        server.must("SHOW STREAMS;").await[0]["streams"][0]["name"],
        "ORDERS"
    );
    meet().await.unwrap();

    let failure = asking.await.unwrap().unwrap_err();
    assert!(
        failure
            .message
            .contains("does not exist in the Schema Registry"),
        "{}",
        failure.message
    );
}

#[tokio::test]
async fn formats_with_schemas_need_a_registry() {
    let (server, _) = server().await;
    let create =
        "CREATE STREAM a (n INT) WITH (kafka_topic='a', partitions=1, value_format='AVRO');";
    let failure = server
        .execute(create, &mut Session::default())
        .await
        .unwrap_err();
    assert!(
        failure.message.contains("ksql.schema.registry.url"),
        "{}",
        failure.message
    );
}

#[tokio::test]
async fn print_reads_records_whose_schemas_are_registered() {
    let cluster = MemoryCluster::new(host());
    let host = Host {
        registry: Some(Arc::new(Memory::default())),
        ..Host::of_this_machine()
    };
    let server = Server::start(Parts {
        host: Arc::new(host),
        ..parts(&cluster)
    })
    .await
    .unwrap();

    for format in ["AVRO", "PROTOBUF", "JSON_SR"] {
        let name = format!("of_{format}");
        let topic = format!("topic_{format}");
        let columns = "(k STRING KEY, n INT, d DECIMAL(4, 2), items ARRAY<STRING>)";
        let create = format!(
            "CREATE STREAM {name} {columns} WITH (kafka_topic='{topic}', partitions=1, value_format='{format}');"
        );
        server.must(&create).await;
        server
            .must(&format!(
                "INSERT INTO {name} VALUES ('a', 7, 1.5, ARRAY['x']);"
            ))
            .await;

        let mut rows = server
            .ask(&format!("PRINT '{topic}' FROM BEGINNING LIMIT 1;"))
            .await;
        let Some(Item::Line(line)) = rows.items.recv().await else {
            panic!("there is no line")
        };

        assert!(
            line.contains(&format!("Value format: {format}\n")),
            "{line}"
        );
        assert!(
            line.contains(r#"value: {"N":7,"D":1.50,"ITEMS":["x"]}"#),
            "{line}"
        );
    }
}

#[tokio::test]
async fn schemas_are_asserted() {
    let cluster = MemoryCluster::new(host());
    let host = Host {
        registry: Some(Arc::new(Memory::default())),
        ..Host::of_this_machine()
    };
    let server = Server::start(Parts {
        host: Arc::new(host),
        ..parts(&cluster)
    })
    .await
    .unwrap();
    server
        .must("CREATE STREAM a (n INT) WITH (kafka_topic='a', partitions=1, value_format='AVRO');")
        .await;

    let answer = &server.must("ASSERT SCHEMA SUBJECT 'a-value' ID 1;").await[0];
    assert_eq!(
        (&answer["subject"], &answer["id"], &answer["exists"]),
        (&"a-value".into(), &1.into(), &true.into())
    );
    server
        .must("ASSERT SCHEMA ID 1; ASSERT NOT EXISTS SCHEMA SUBJECT 'b' ID 1;")
        .await;

    for (statement, message) in [
        (
            "ASSERT SCHEMA SUBJECT 'b' TIMEOUT 1 MILLISECONDS;",
            "Schema with subject name b does not exist",
        ),
        (
            "ASSERT NOT EXISTS SCHEMA ID 1 TIMEOUT 1 MILLISECONDS;",
            "Schema with id 1 exists",
        ),
    ] {
        let failure = server
            .execute(statement, &mut Session::default())
            .await
            .unwrap_err();
        assert_eq!(
            (failure.kind, failure.message.as_str()),
            (FailureKind::AssertionFailed, message)
        );
    }
}
