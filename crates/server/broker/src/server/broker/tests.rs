//! A broker on a machine that is simulated: it has no socket, file or thread.
use super::*;
use host::{
    files::MemoryFileSystem,
    network::{Network, SimulatedNetwork},
    threads::{Pace, Threads},
};
use protocol::{
    ApiKey, CreateTopicsRequest, DeleteRecordsRequest, ErrorCode, ProduceRequest,
    create_topics::request::{CreatableTopic, CreatableTopicConfig},
    delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic},
};
use std::time::Duration;
use testkit::{batch, produce_request};
use tokio::time::Instant;
use transport::{Address, Config, Connection, Dialer};

/// No real disk can have such a folder.
const DATA: &str = "/dev/null/data";
const MS: Duration = Duration::from_millis(1);
/// The last version of Produce that names topics.
const PRODUCE_BY_NAME: i16 = 12;

/// Lets arrive what is sent, as time passes.
async fn keep_moving(network: SimulatedNetwork) {
    let begun = Instant::now();
    loop {
        tokio::time::sleep(MS).await;
        network.advance(begun.elapsed());
    }
}

async fn connect(network: &SimulatedNetwork) -> Connection {
    let network = Network::Simulated(network.member("client"));
    let dialer = Dialer::new(Config {
        network,
        ..Config::default()
    })
    .unwrap();
    dialer
        .open(&Address {
            host: "broker".to_owned(),
            port: 9092,
        })
        .await
        .unwrap()
}

/// Makes a topic in the first round. It is there in the next.
async fn create(connection: &Connection, topic: &str, durability: &str, round: i64) {
    let durability = CreatableTopicConfig {
        name: Text::from("mainstem.durability"),
        value: Some(Text::copy_from(durability)),
    };
    let topic = CreatableTopic {
        name: Text::copy_from(topic),
        num_partitions: 1,
        replication_factor: 1,
        configs: vec![durability],
        ..Default::default()
    };

    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 10_000,
        ..Default::default()
    };
    let response = connection.request(&request).await.unwrap();
    let expected = if round == 0 {
        ErrorCode::NONE
    } else {
        ErrorCode::TOPIC_ALREADY_EXISTS
    };
    assert_eq!(ErrorCode(response.topics[0].error_code), expected);
}

/// Adds the record with this offset.
async fn produce(connection: &Connection, topic: &str, offset: i64) {
    let request = produce_request(topic, 0, batch(&["a"]));
    let version = connection
        .version_of::<ProduceRequest>(PRODUCE_BY_NAME)
        .unwrap();
    let response = connection.request_in(&request, version).await.unwrap();
    let answer = &response.responses[0].partition_responses[0];
    assert_eq!((answer.error_code, answer.base_offset), (0, offset));
}

/// Deletes the records up to this offset.
async fn delete(connection: &Connection, topic: &str, offset: i64) {
    let partitions = vec![DeleteRecordsPartition {
        partition_index: 0,
        offset: offset + 1,
    }];
    let topics = vec![DeleteRecordsTopic {
        name: Text::copy_from(topic),
        partitions,
    }];
    let response = connection
        .request(&DeleteRecordsRequest {
            topics,
            timeout_ms: 10_000,
        })
        .await
        .unwrap();

    let answer = &response.topics[0].partitions[0];
    assert_eq!((answer.error_code, answer.low_watermark), (0, offset + 1));
}

#[tokio::test(start_paused = true)]
async fn a_simulated_machine_is_enough() {
    let network = SimulatedNetwork::new(7, MS..2 * MS);
    let moving = tokio::spawn(keep_moving(network.clone()));
    let mut files = MemoryFileSystem::new();
    for round in 0..2 {
        let member = network.member("broker");
        let host = Host {
            files: Arc::new(files.clone()),
            network: Network::Simulated(member.clone()),
            threads: Threads::Simulated(Pace::new(|| MS)),
        };
        let settings = [("listeners", "PLAINTEXT://broker:9092"), ("log.dirs", DATA)];
        let broker = Broker::start_on(host, ServerConfig::from_properties(settings).unwrap())
            .await
            .unwrap();

        let connection = connect(&network).await;
        assert!(connection.has(ApiKey::Produce));
        create(&connection, "flushed", "flush", round).await;
        produce(&connection, "flushed", round).await;
        // What is deleted must be on the disk first, for which the broker waits.
        create(&connection, "deleted", "os", round).await;
        produce(&connection, "deleted", round).await;
        delete(&connection, "deleted", round).await;

        // What was acknowledged outlives the loss of power.
        network.turn_off(&member);
        files = files.crash(7);
        drop(broker);
        network.is_back(&member);
    }
    moving.abort();
}
