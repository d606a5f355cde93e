//! Typed records with the types of prost and chrono. prost judges the bytes of Protobuf.
use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Utc};
use client::{
    Bytes, Unavailable,
    typed::{Error, SchemaRegistry},
};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

const FILE: &str = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
    message Other { uint64 id = 1; }
    message Order { uint64 id = 1; optional int64 amount = 2; State state = 3; google.protobuf.Timestamp at = 4; }
    enum State { NEW = 0; PAID = 1; }"#;

#[derive(Clone, PartialEq, prost::Message)]
struct Generated {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(int64, optional, tag = "2")]
    amount: Option<i64>,
    #[prost(int32, tag = "3")]
    state: i32,
    #[prost(message, optional, tag = "4")]
    at: Option<prost_types::Timestamp>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Renamed {
    id: u64,
    cents: Option<i64>,
    state: i32,
    at: DateTime<Utc>,
}

#[tokio::test]
async fn protobuf_goes_by_numbers_and_loses_nothing() {
    let registry = SchemaRegistry::in_memory();
    let generated = registry.prost::<Generated>(FILE, "Order").unwrap();
    let renamed = registry
        .protobuf::<Renamed>(&FILE.replace("amount", "cents"))
        .unwrap()
        .message("Order")
        .unwrap();

    // The enum has no 7.
    for state in [1, 7] {
        let at = Some(prost_types::Timestamp {
            seconds: -5,
            nanos: 123_456_789,
        });
        let order = Generated {
            id: u64::MAX,
            amount: Some(42),
            state,
            at,
        };
        let bytes = generated.serialize("t", &order).await.unwrap();
        let read = renamed.deserialize(&bytes).await.unwrap();
        let at = DateTime::from_timestamp(-5, 123_456_789).unwrap();
        assert_eq!(
            read,
            Renamed {
                id: u64::MAX,
                cents: Some(42),
                state,
                at
            }
        );

        let copy = renamed.serialize("t", &read).await.unwrap();
        assert_eq!(copy[5..], bytes[5..]);
        assert_eq!(generated.deserialize(&copy).await.unwrap(), order);
        let other = registry.prost::<Generated>(FILE, "Other").unwrap();
        assert!(matches!(
            other.deserialize(&bytes).await,
            Err(Error::Record(_))
        ));
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Times<Instant, Local, Date, Time> {
    millis: Instant,
    micros: Option<Instant>,
    local: Local,
    date: Date,
    time: Time,
}

#[tokio::test]
async fn the_times_of_chrono_get_the_units_of_their_avro_types() {
    let schema = r#"{"type": "record", "name": "Times", "fields": [
        {"name": "millis", "type": {"type": "long", "logicalType": "timestamp-millis"}},
        {"name": "micros", "type": ["null", {"type": "long", "logicalType": "timestamp-micros"}]},
        {"name": "local", "type": {"type": "long", "logicalType": "local-timestamp-nanos"}},
        {"name": "date", "type": {"type": "int", "logicalType": "date"}},
        {"name": "time", "type": {"type": "long", "logicalType": "time-micros"}}]}"#;
    let registry = SchemaRegistry::in_memory();
    let typed = registry
        .avro::<Times<DateTime<Utc>, NaiveDateTime, NaiveDate, NaiveTime>>(schema)
        .unwrap();
    let at = DateTime::from_timestamp_micros(86_401_000_002).unwrap();
    let times = Times {
        millis: at,
        micros: Some(at),
        local: at.naive_utc(),
        date: at.date_naive(),
        time: at.time(),
    };
    let bytes = typed.serialize("t", &times).await.unwrap();

    let numbers = registry.avro::<Times<i64, i64, i32, i64>>(schema).unwrap();
    assert_eq!(
        numbers.deserialize(&bytes).await.unwrap(),
        Times {
            millis: 86_401_000,
            micros: Some(86_401_000_002),
            local: 86_401_000_002_000,
            date: 1,
            time: 1_000_002
        }
    );
    let millis = DateTime::from_timestamp_millis(86_401_000).unwrap();
    assert_eq!(
        typed.deserialize(&bytes).await.unwrap(),
        Times { millis, ..times }
    );
}

#[tokio::test]
async fn a_registry_that_is_down_is_an_outage_and_blocks_no_thread() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let registry =
        SchemaRegistry::with_settings([("schema.registry.url", &*url), ("max.retries", "0")])
            .unwrap();
    let serde = registry.avro::<i64>(r#""long""#).unwrap();
    let reading = tokio::spawn(async move {
        serde
            .deserialize(&Bytes::from_static(&[0, 0, 0, 0, 1, 2]))
            .await
    });

    let request = listener.accept().await.unwrap();
    assert!(!reading.is_finished());
    drop((request, listener));
    assert!(Unavailable::marks(&reading.await.unwrap().unwrap_err()));
}
