//! Serdes with a schema registry, in an application whose registry has an outage.
use crate::{Place, start, wait_for};
use client::producer::Record;
use mainstem_streams::{
    Application, BoxError, Config, Decision, ErrorPolicy, Health, Topology,
    prelude::*,
    serde::{Format, Raw, SchemaRegistry, Serde, Str, Unavailable},
};
use serde::{Deserialize, Serialize};
use std::{
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    item: String,
    cents: i64,
}

const AVRO: &str = r#"{"type":"record","name":"Order","fields":[{"name":"item","type":"string"},{"name":"cents","type":"long"}]}"#;
const PROTOBUF: &str = r#"syntax = "proto3"; message Order { string item = 1; int64 cents = 2; }"#;
/// Tea for 3 cents, with the schema 1.
const TEA: &[u8] = b"\0\0\0\0\x01\x06tea\x06";

#[test]
fn records_have_confluents_wire_format() {
    let registry = SchemaRegistry::in_memory();
    let order = Order {
        item: "tea".into(),
        cents: 3,
    };
    for (topic, serde, format, expected) in [
        ("a", registry.avro(AVRO), Format::Avro, TEA),
        (
            "p",
            registry.protobuf(PROTOBUF),
            Format::Protobuf,
            b"\0\0\0\0\x02\0\x0a\x03tea\x10\x03",
        ),
        (
            "j",
            registry.json_schema(r#"{"type":"object"}"#),
            Format::Json,
            b"\0\0\0\0\x03{\"item\":\"tea\",\"cents\":3}",
        ),
    ] {
        let serde = serde.unwrap();
        let unregistered = serde
            .clone()
            .without_registering()
            .serialize(topic, &order)
            .unwrap_err();
        assert!(unregistered.is::<Unavailable>(), "{unregistered}");

        let bytes = serde.serialize(topic, &order).unwrap();
        assert_eq!(bytes, expected);
        assert_eq!(serde.deserialize(topic, &bytes).unwrap(), order);
        assert_eq!(
            registry.latest(format).serialize(topic, &order).unwrap(),
            expected
        );

        let other_subject = registry
            .latest(format)
            .for_keys()
            .serialize(topic, &order)
            .unwrap_err();
        assert!(
            other_subject.to_string().contains(&format!("{topic}-key")),
            "{other_subject}"
        );
        assert!(
            !serde
                .deserialize(topic, &"tea".into())
                .unwrap_err()
                .is::<Unavailable>()
        );
    }
}

#[test]
fn an_older_record_is_resolved_against_the_schema_of_the_serde() {
    let registry = SchemaRegistry::in_memory();
    let older = r#"{"type":"record","name":"Order","fields":[{"name":"price","type":"int"},{"name":"item","type":"bytes"}]}"#;
    let newer = AVRO.replace(r#""long""#, r#""long","aliases":["price"]"#);
    #[derive(Clone, Serialize, Deserialize)]
    struct Older {
        price: i32,
        item: Vec<u8>,
    }
    let bytes = registry.avro(older).unwrap().serialize(
        "t",
        &Older {
            price: 3,
            item: b"tea".into(),
        },
    );

    let order: Order = registry
        .avro(&newer)
        .unwrap()
        .deserialize("t", &bytes.unwrap())
        .unwrap();
    assert_eq!(
        order,
        Order {
            item: "tea".into(),
            cents: 3
        }
    );
}

#[test]
fn a_header_may_name_the_schema_and_is_not_passed_on() {
    let registry = SchemaRegistry::in_memory();
    let serde = registry.avro::<Order>(AVRO).unwrap();
    serde
        .serialize(
            "orders",
            &Order {
                item: "tea".into(),
                cents: 3,
            },
        )
        .unwrap();

    let builder = StreamsBuilder::new();
    builder
        .stream("orders", Consumed::with(Str, serde.clone()))
        .to("copies", Produced::with(Str, serde));

    let mut driver = mainstem_streams::TestDriver::new(&builder.build().unwrap()).unwrap();
    let mut record = mainstem_streams::InputRecord {
        value: Some(TEA[5..].into()),
        ..Default::default()
    };
    record.headers.push(
        "__value_schema_id",
        [&[1][..], &1_u128.to_be_bytes()].concat(),
    );
    record.headers.push("trace", "7");
    driver.send("orders", &record).unwrap();

    let copies = driver.take("copies");
    assert_eq!(copies[0].value.as_deref(), Some(TEA));
    assert_eq!(
        copies[0]
            .headers
            .iter()
            .map(|(name, _)| &**name)
            .collect::<Vec<_>>(),
        ["trace"]
    );
}

#[test]
fn a_sink_can_name_the_schema_in_a_header() {
    let serde = SchemaRegistry::in_memory()
        .avro::<Order>(AVRO)
        .unwrap()
        .id_in_header();
    let tea = serde
        .serialize(
            "orders",
            &Order {
                item: "tea".into(),
                cents: 3,
            },
        )
        .unwrap();

    let builder = StreamsBuilder::new();
    builder
        .stream("orders", Consumed::with(Str, serde.clone()))
        .to("copies", Produced::with(Str, serde));

    let mut driver = mainstem_streams::TestDriver::new(&builder.build().unwrap()).unwrap();
    driver
        .send(
            "orders",
            &mainstem_streams::InputRecord {
                value: Some(tea),
                ..Default::default()
            },
        )
        .unwrap();

    let copies = driver.take("copies");
    assert_eq!(copies[0].value.as_deref(), Some(&TEA[5..]));
    let guid = [&[1][..], &1_u128.to_be_bytes()].concat();
    assert_eq!(
        copies[0].headers.iter().collect::<Vec<_>>(),
        [&("__value_schema_id".to_owned(), Some(guid.into()))]
    );
}

#[test]
fn wrong_schemas_and_settings_are_refused_at_once() {
    let registry = SchemaRegistry::in_memory();
    assert!(registry.avro::<Order>(PROTOBUF).is_err() && registry.protobuf::<Order>(AVRO).is_err());
    let settings = [
        ("schema.registry.url", "http://127.0.0.1:8081"),
        ("auto.register.schemas", "false"),
    ];
    let error = SchemaRegistry::with_settings(settings)
        .unwrap_err()
        .to_string();
    assert!(error.contains("auto.register.schemas"), "{error}");
}

/// Responds with 503 until it is up, and then with [`AVRO`].
#[derive(Default)]
struct Registry {
    is_up: AtomicBool,
    requests: AtomicUsize,
}

fn serve(registry: Arc<Registry>) -> SchemaRegistry {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .find(String::is_empty);

            let status = if registry.is_up.load(Ordering::SeqCst) {
                "200 OK"
            } else {
                "503 Service Unavailable"
            };
            registry.requests.fetch_add(1, Ordering::SeqCst);

            let body = serde_json::json!({ "schema": AVRO }).to_string();
            let _ = write!(
                stream,
                "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
        }
    });
    SchemaRegistry::with_settings([("schema.registry.url", url.as_str()), ("max.retries", "0")])
        .unwrap()
}

fn items(registry: &SchemaRegistry) -> Result<Topology, BoxError> {
    let builder = StreamsBuilder::new();
    let orders = builder.stream("orders", Consumed::with(Str, registry.avro::<Order>(AVRO)?));
    orders
        .map_values(|_, order| order.item.clone())
        .to("items", Produced::with(Str, Str));
    Ok(builder.build()?)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_of_the_registry_skips_no_record() {
    let place = Place::new().await;
    place.create("orders", 1).await;
    place.create("items", 1).await;
    for value in [TEA, b"unreadable", TEA] {
        place
            .producer
            .send(Record {
                topic: "orders",
                value: Some(value),
                ..Record::default()
            })
            .await
            .unwrap();
    }
    place.producer.flush().await.unwrap();
    let registry = Arc::new(Registry::default());
    let topology = items(&serve(Arc::clone(&registry)).timeout(Duration::MAX)).unwrap();
    let config = |id| Config {
        errors: ErrorPolicy::always(Decision::Skip),
        ..place.config(id)
    };
    let first = Application::start(&topology, config("stopped"))
        .await
        .unwrap();
    wait_for("the outage in the health", || {
        (first.health() == Health::Unavailable).then_some(())
    })
    .await;
    // The serde would retry for ever.
    let _ = first.stop().await;

    registry.requests.store(0, Ordering::SeqCst);
    let application = start(&topology, config("app"), &[]).await;
    wait_for("retries", || {
        (registry.requests.load(Ordering::SeqCst) > 2).then_some(())
    })
    .await;
    registry.is_up.store(true, Ordering::SeqCst);
    let items = place.read_until("items", |items| items.len() >= 2).await;
    assert_eq!(items, vec![(String::new(), "tea".to_owned()); 2]);
    wait_for("the end of the outage", || {
        (application.health() == Health::Running).then_some(())
    })
    .await;
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_global_table_and_a_scan_lose_nothing_in_an_outage_of_the_registry() {
    let place = Place::new().await;
    for topic in ["offers", "orders", "items"] {
        place.create(topic, 1).await;
    }
    let avro = |registry: &Arc<Registry>| {
        serve(Arc::clone(registry))
            .timeout(Duration::MAX)
            .avro::<Order>(AVRO)
            .unwrap()
    };
    let of_table = Arc::new(Registry::default());
    let of_query = Arc::new(Registry::default());
    let builder = StreamsBuilder::new();
    let offers = builder.global_table(
        "offers",
        Consumed::with(Str, avro(&of_table)),
        Materialized::named("offers"),
    );
    builder
        .stream("orders", Consumed::with(Str, Str))
        .join_global(
            &offers,
            |_, name| Some(name.clone()),
            |_, _, offer| offer.item.clone(),
        )
        .to("items", Produced::with(Str, Str));
    let config = place.config("app");
    let application = start(&builder.build().unwrap(), config, &[]).await;
    application.running().await;

    let offer = Record {
        topic: "offers",
        key: Some("tea".as_bytes()),
        value: Some(TEA),
        ..Record::default()
    };
    place.producer.send(offer).await.unwrap();
    place.producer.flush().await.unwrap();
    wait_for("retries", || {
        (of_table.requests.load(Ordering::SeqCst) > 1).then_some(())
    })
    .await;
    wait_for("the outage in the health", || {
        (application.health() == Health::Unavailable).then_some(())
    })
    .await;
    of_table.is_up.store(true, Ordering::SeqCst);
    let bytes = application.store("offers", Str, Raw).unwrap();
    wait_for("the offer", || bytes.get(&"tea".to_owned()).ok().flatten()).await;

    let mut scan = application
        .queries()
        .store("offers", Str, avro(&of_query))
        .unwrap()
        .all();
    assert!(scan.next().await.unwrap_err().is_retriable());
    of_query.is_up.store(true, Ordering::SeqCst);
    assert_eq!(
        scan.next().await.unwrap().map(|entry| entry.value.cents),
        Some(3)
    );
    application.stop().await.unwrap();
}
