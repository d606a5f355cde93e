//! The broker as the tests of a program use it.
use client as mainstem_client;
use std::net::TcpStream;

use mainstem_client::{Cluster, Producer, producer};
use mainstem_test_broker::TestBroker;

#[tokio::test]
async fn an_order_is_written() -> Result<(), Box<dyn std::error::Error>> {
    let broker = TestBroker::start()?;
    let cluster = Cluster::connect(broker.bootstrap_servers()).await?;
    let producer = Producer::new(&cluster, producer::Config::default());
    let order = producer::Record {
        topic: "orders",
        value: Some(b"tea"),
        ..Default::default()
    };
    assert_eq!(producer.send(order).await?.wait().await?.partition, 0);
    Ok(())
}

#[test]
fn the_manual_has_that_test() {
    let (_, code) = include_str!("../../../docs/programs/testing.md")
        .split_once("```rust\n")
        .unwrap();
    assert!(include_str!("broker.rs").contains(code.split_once("```").unwrap().0));
}

#[test]
fn each_broker_runs_until_it_is_dropped() {
    let [first, second] = [(); 2].map(|()| TestBroker::start().unwrap());
    let mut connection = TcpStream::connect(first.bootstrap_servers()).unwrap();
    drop(first);
    assert_eq!(
        std::io::Read::read(&mut connection, &mut [0]).unwrap_or(0),
        0
    );
    TcpStream::connect(second.bootstrap_servers()).unwrap();
}

#[tokio::test]
async fn a_setting_that_would_not_be_obeyed_is_an_error() {
    for (setting, expected) in [
        (("num.partitoins", "3"), "did you mean `num.partitions`?"),
        (("num.io.threads", "3"), "has no effect"),
        (("authorizer.class.name", "Mine"), "cannot listen"),
    ] {
        let error = TestBroker::start_with(&[setting]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
