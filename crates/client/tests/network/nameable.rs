//! What a program is given it must be able to write down, without naming a crate that ours stands
//! on.
use client::{
    ByteCount, Bytes, Cluster, Config, Connection, ErrorCode, LeaderEpoch, NodeId, Offset,
    PendingResponse, PendingWrite, ProducerEpoch, ProducerId, TopicId, protocol, sasl, wire,
};
use testkit::TestBroker;

#[expect(dead_code, reason = "that it can be written is the test")]
struct Kept {
    cluster: Cluster,
    connection: Connection,
    node: NodeId,
    topic: Option<TopicId>,
    size: Option<ByteCount>,
    place: (Offset, LeaderEpoch),
    producer: (ProducerId, ProducerEpoch),
    hmac: Bytes,
    pending: Option<PendingResponse<protocol::MetadataRequest>>,
    unanswered: Option<PendingWrite<protocol::ProduceRequest>>,
    login: Option<(sasl::Mechanism, sasl::Hash, sasl::ExchangeError)>,
}

/// A request in Kafka's own words.
async fn topics(
    connection: &Connection,
    name: wire::Text,
) -> Result<Vec<ErrorCode>, client::Error> {
    let topic = protocol::metadata::request::MetadataRequestTopic {
        name: Some(name),
        ..Default::default()
    };
    let request = protocol::MetadataRequest {
        topics: Some(vec![topic]),
        ..Default::default()
    };
    let response = connection.request(&request).await?;
    Ok(response
        .topics
        .iter()
        .map(|topic| ErrorCode(topic.error_code))
        .collect())
}

#[tokio::test]
async fn a_program_writes_what_it_is_given() {
    let broker = TestBroker::with(&[("auto.create.topics.enable", "false")]);
    let address = broker.address().to_string();
    for cluster in [
        Cluster::connect(address.as_str()).await.unwrap(),
        Cluster::connect(&address).await.unwrap(),
        Cluster::connect(Config::new(vec![address.parse().unwrap()]))
            .await
            .unwrap(),
    ] {
        let connection = cluster.any().await.unwrap();
        let answer = topics(&connection, "missing".into()).await.unwrap();
        assert_eq!(answer, [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);
    }
}
