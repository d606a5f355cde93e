//! A producer and a broker that does as it is told.
use super::*;
use crate::{Address, Config as ClientConfig, fake};
use base::{NodeId, TopicId};
use protocol::{
    ApiKey, ErrorCode, InitProducerIdResponse, Message as _, MetadataRequest, MetadataResponse,
    ProduceResponse,
    metadata::response::{
        MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    },
    produce::response::{PartitionProduceResponse, TopicProduceResponse},
};
use std::sync::Mutex;
use tokio::sync::watch;

/// What the broker says of the topic `t`, and what it does when it gets a record for it.
#[derive(Clone, Copy, Debug, Default)]
struct Script {
    topic: ErrorCode,
    /// Beyond the first.
    more_partitions: i32,
    /// The port of a second broker, which leads all partitions.
    elsewhere: Option<u16>,
    produce: OnProduce,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnProduce {
    Answer(ErrorCode),
    Close,
    /// Reads no more.
    Freeze,
}

impl Default for OnProduce {
    fn default() -> Self {
        Self::Answer(ErrorCode::NONE)
    }
}

/// How often the broker was asked about topics, how often it might create them, and how often it
/// got records.
#[derive(Clone, Copy, Debug, Default)]
struct ReceivedRequest {
    metadata: usize,
    creating: usize,
    produce: usize,
}

struct Play {
    script: Arc<Mutex<Script>>,
    requested: watch::Receiver<ReceivedRequest>,
    producer: Producer,
}

impl Play {
    async fn new(script: Script, config: Config, change: impl FnOnce(&mut ClientConfig)) -> Self {
        let script = Arc::new(Mutex::new(script));
        let (asking, requested) = watch::channel(ReceivedRequest::default());
        let mut client = ClientConfig::new(vec![broker(script.clone(), asking).await]);
        change(&mut client);
        let cluster = Cluster::connect(client).await.unwrap();
        Self {
            script,
            requested,
            producer: Producer::new(&cluster, config),
        }
    }

    async fn send(&self, value: &[u8]) -> Result<Delivery, Error> {
        let record = Record {
            topic: "t",
            value: Some(value),
            ..Default::default()
        };
        soon(self.producer.send(record)).await
    }
}

/// Long for a test, and shorter than every timeout that it does not set.
async fn soon<T>(what: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(20), what)
        .await
        .expect("it happens soon")
}

async fn broker(script: Arc<Mutex<Script>>, asking: watch::Sender<ReceivedRequest>) -> Address {
    fake::listen("127.0.0.1", move |mut socket| {
        let script = script.clone();
        let asking = asking.clone();
        let port = socket.local_addr().unwrap().port();
        let response =
            move |script: Script, mut requested: fake::ReceivedRequest| match requested.key {
                ApiKey::ApiVersions => Some(requested.offer(&[
                    (ApiKey::ApiVersions, 4),
                    (ApiKey::Metadata, 12),
                    (ApiKey::Produce, 11),
                    (ApiKey::InitProducerId, 4),
                ])),
                ApiKey::InitProducerId => Some(requested.respond(&InitProducerIdResponse {
                    producer_id: 1,
                    ..Default::default()
                })),
                ApiKey::Metadata => {
                    let request =
                        MetadataRequest::decode(&mut requested.body, requested.version).unwrap();
                    if request.topics.is_some_and(|topics| !topics.is_empty()) {
                        asking.send_modify(|requested| {
                            requested.metadata += 1;
                            requested.creating += usize::from(request.allow_auto_topic_creation);
                        });
                    }
                    Some(requested.respond(&metadata(port, script)))
                }
                ApiKey::Produce => {
                    asking.send_modify(|requested| requested.produce += 1);
                    match script.produce {
                        OnProduce::Answer(code) => Some(requested.respond(&produced(code))),
                        OnProduce::Close | OnProduce::Freeze => None,
                    }
                }
                _ => None,
            };
        async move {
            fake::converse(&mut socket, |requested| {
                response(*script.lock().unwrap(), requested)
            })
            .await;
            if script.lock().unwrap().produce == OnProduce::Freeze {
                std::future::pending::<()>().await;
            }
        }
    })
    .await
}

fn metadata(port: u16, script: Script) -> MetadataResponse {
    let leader_id = if script.elsewhere.is_some() { 2 } else { 1 };
    let partition = |partition_index| MetadataResponsePartition {
        partition_index,
        leader_id,
        ..Default::default()
    };
    let code = script.topic;
    let topic = MetadataResponseTopic {
        error_code: code.0,
        name: Some("t".into()),
        topic_id: TopicId::METADATA.0,
        partitions: if code.is_ok() {
            (0..=script.more_partitions).map(partition).collect()
        } else {
            Vec::new()
        },
        ..Default::default()
    };

    let mut metadata = fake::metadata(port, vec![topic]);
    metadata.brokers.extend(script.elsewhere.map(|port| {
        let host = "127.0.0.1".into();
        MetadataResponseBroker {
            node_id: 2,
            host,
            port: port.into(),
            ..Default::default()
        }
    }));
    metadata
}

fn produced(code: ErrorCode) -> ProduceResponse {
    let partition = PartitionProduceResponse {
        error_code: code.0,
        ..Default::default()
    };
    let topic = TopicProduceResponse {
        name: "t".into(),
        partition_responses: vec![partition],
        ..Default::default()
    };
    ProduceResponse {
        responses: vec![topic],
        ..Default::default()
    }
}

const GONE: ErrorCode = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;

#[tokio::test]
async fn metadata_is_waited_for_no_longer_than_for_room() {
    let script = Script {
        topic: GONE,
        ..Default::default()
    };
    let config = Config {
        max_block: Duration::from_millis(300),
        ..Default::default()
    };
    let play = Play::new(script, config, |_| {}).await;
    let error = play.send(b"1").await.unwrap_err();
    assert!(matches!(error, Error::GaveUp { .. }), "{error:?}");
    assert_eq!(error.code(), Some(GONE));
}

#[tokio::test]
async fn a_topic_that_was_deleted_is_made_again_if_there_is_something_to_send() {
    for (code, is_made) in [(ErrorCode::NONE, false), (GONE, true)] {
        let config = Config {
            acks: Acks::Leader,
            ..Default::default()
        };
        let script = Script {
            produce: OnProduce::Answer(code),
            ..Default::default()
        };
        let often = |client: &mut ClientConfig| client.metadata_max_age = Duration::from_millis(20);
        let mut play = Play::new(script, config, often).await;
        let delivery = play.send(b"1").await.unwrap();
        if code.is_ok() {
            soon(delivery.wait()).await.unwrap();
        }

        play.script.lock().unwrap().topic = GONE;
        let before = *play.requested.borrow();
        let is_enough = |requested: &ReceivedRequest| {
            requested.metadata >= before.metadata + 3
                && (!is_made || requested.creating > before.creating)
        };
        let after = *soon(play.requested.wait_for(is_enough)).await.unwrap();
        assert_eq!(after.creating > before.creating, is_made, "{after:?}");
    }
}

#[tokio::test]
async fn without_acknowledgement_too_memory_is_bounded() {
    let script = Script {
        produce: OnProduce::Freeze,
        ..Default::default()
    };
    let config = Config {
        acks: Acks::None,
        buffer_memory: 1 << 20,
        max_block: Duration::from_millis(200),
        ..Default::default()
    };
    let play = Play::new(script, config, |_| {}).await;
    let value = vec![0; 512 << 10];

    // More than the sockets take.
    for _ in 0..128 {
        if let Err(error) = play.send(&value).await {
            assert!(matches!(error, Error::GaveUp { .. }), "{error:?}");
            return;
        }
    }
    panic!("a broker that reads nothing was sent 64 MiB");
}

#[tokio::test]
async fn without_acknowledgement_a_closed_connection_makes_the_producer_look_for_the_leader() {
    let script = Script {
        produce: OnProduce::Close,
        ..Default::default()
    };
    let config = Config {
        acks: Acks::None,
        linger: Duration::ZERO,
        ..Default::default()
    };
    let play = Play::new(script, config, |_| {}).await;
    soon(play.send(b"1").await.unwrap().wait()).await.unwrap();

    let before = play.requested.borrow().metadata;
    let looks_again = async {
        while play.requested.borrow().metadata == before {
            let _ = play.send(b"1").await.unwrap().wait().await;
        }
    };
    soon(looks_again).await;
}

#[tokio::test]
async fn without_acknowledgement_the_producer_leaves_a_silent_leader() {
    // The large records fill the socket before the first check.
    for (value, count) in [(vec![0], 1), (vec![0; 512 << 10], 32)] {
        let (asking, mut requested) = watch::channel(ReceivedRequest::default());
        let frozen = Script {
            produce: OnProduce::Freeze,
            ..Default::default()
        };
        let elsewhere = Some(broker(Arc::new(Mutex::new(frozen)), asking).await.port);
        let config = Config {
            acks: Acks::None,
            ..Default::default()
        };
        let play = Play::new(
            Script {
                elsewhere,
                ..frozen
            },
            config,
            |_| {},
        )
        .await;

        for _ in 0..count {
            play.send(&value).await.unwrap();
        }
        soon(requested.wait_for(|requested| requested.produce > 0))
            .await
            .unwrap();
        play.script.lock().unwrap().elsewhere = None;

        let reaches_next_leader = async {
            while play.requested.borrow().produce == 0 {
                play.send(b"2").await.unwrap();
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        soon(reaches_next_leader).await;
    }
}

/// As one does that has just started again, while another one leads its partitions.
#[tokio::test]
async fn a_broker_that_lets_the_producer_wait_does_not_keep_it_from_the_next_leader() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let elsewhere = Some(silent.local_addr().unwrap().port());
    let config = Config {
        acks: Acks::Leader,
        ..Default::default()
    };
    let patient = |client: &mut ClientConfig| client.connect_timeout = Duration::from_secs(3600);
    let play = Play::new(
        Script {
            elsewhere,
            ..Default::default()
        },
        config,
        patient,
    )
    .await;

    let delivery = play.send(b"1").await.unwrap();
    let _waiting = soon(silent.accept()).await.unwrap();
    play.script.lock().unwrap().elsewhere = None;
    soon(delivery.wait()).await.unwrap();
}

/// As one that stands still or is cut off.
#[tokio::test]
async fn a_broker_that_does_not_answer_does_not_keep_records_from_the_next_leader() {
    let (asking, mut requested) = watch::channel(ReceivedRequest::default());
    let frozen = Script {
        produce: OnProduce::Freeze,
        ..Default::default()
    };
    let elsewhere = Some(broker(Arc::new(Mutex::new(frozen)), asking).await.port);
    let patient = |client: &mut ClientConfig| {
        client.request_timeout = Duration::from_secs(3600);
        client.backoff.max = Duration::from_millis(200);
        // The broker that stands still is not asked for metadata.
        client.reconnect_backoff.max = Duration::from_secs(3600);
    };
    let config = Config {
        delivery_timeout: Duration::from_secs(7200),
        ..Default::default()
    };
    let play = Play::new(
        Script {
            elsewhere,
            ..Default::default()
        },
        config,
        patient,
    )
    .await;

    let delivery = play.send(b"1").await.unwrap();
    soon(requested.wait_for(|requested| requested.produce > 0))
        .await
        .unwrap();
    play.script.lock().unwrap().elsewhere = None;
    soon(delivery.wait()).await.unwrap();
}

#[tokio::test]
async fn whoever_flushes_hears_of_what_was_given_up_meanwhile() {
    let script = Script {
        produce: OnProduce::Answer(ErrorCode::INVALID_RECORD),
        ..Default::default()
    };
    let config = Config {
        acks: Acks::Leader,
        linger: Duration::from_secs(3600),
        ..Default::default()
    };
    let play = Play::new(script, config, |_| {}).await;
    play.send(b"1").await.unwrap();

    let (first, second) =
        soon(async { tokio::join!(play.producer.flush(), play.producer.flush()) }).await;
    for flushed in [first, second] {
        assert_eq!(flushed.unwrap_err().code(), Some(ErrorCode::INVALID_RECORD));
    }
    play.producer.flush().await.unwrap();
}

#[tokio::test]
async fn as_many_are_taken_at_once_as_need_not_wait() {
    let config = Config {
        acks: Acks::Leader,
        buffer_memory: 1 << 20,
        max_request_size: 1 << 20,
        ..Default::default()
    };
    let play = Play::new(Script::default(), config, |_| {}).await;
    let value = vec![0; 300 << 10];
    let record = Record {
        topic: "t",
        value: Some(&value),
        ..Default::default()
    };
    let too_large = vec![0; 2 << 20];
    let too_large = Record {
        value: Some(&too_large),
        ..record
    };
    assert_eq!(
        play.producer.try_send_all(&[record]).unwrap(),
        0,
        "its topic is not known yet"
    );

    let first = play.send(b"1").await.unwrap();
    assert_eq!(play.producer.try_send_all(&[]).unwrap(), 0);

    // Nothing else runs on this thread meanwhile, so nothing is delivered.
    assert_eq!(
        play.producer.try_send_all(&[record; 5]).unwrap(),
        3,
        "there is room for three"
    );
    soon(first.wait()).await.unwrap();
    soon(play.producer.flush()).await.unwrap();

    let refused = play
        .producer
        .try_send_all(&[record, too_large, record])
        .unwrap_err();
    assert!(
        matches!(refused, Error::RecordTooLarge { .. }),
        "{refused:?}"
    );
    assert_eq!(
        play.producer.try_send_all(&[record; 3]).unwrap(),
        2,
        "one of those before was taken"
    );
}

#[tokio::test]
async fn a_partition_that_the_topic_gains_is_waited_for() {
    let config = Config {
        acks: Acks::Leader,
        max_block: Duration::from_millis(300),
        ..Default::default()
    };
    let play = Play::new(Script::default(), config, |_| {}).await;
    soon(play.send(b"1").await.unwrap().wait()).await.unwrap();

    let record = Record {
        topic: "t",
        partition: Some(2),
        ..Default::default()
    };
    let error = soon(play.producer.send(record)).await.unwrap_err();
    assert!(
        matches!(
            error,
            Error::UnknownPartition {
                partition: 2,
                partitions: 1,
                ..
            }
        ),
        "{error:?}"
    );
    assert_eq!(
        play.producer.try_send_all(&[record]).unwrap(),
        0,
        "it must wait"
    );
    play.script.lock().unwrap().more_partitions = 2;

    // The question that the first call left behind may have been answered before that.
    let taken = async {
        loop {
            match play.producer.send(record).await {
                Ok(delivery) => return delivery,
                Err(error) => assert!(matches!(error, Error::UnknownPartition { .. }), "{error:?}"),
            }
        }
    };

    // The response of this broker is about partition 0 only.
    drop(soon(taken).await);

    // What one learns counts for all records: some without a key go to the new partitions.
    let partitions = play.producer.shared.lock().partitions_of("t");
    assert_eq!(partitions, Some(3));
    let none = Record {
        partition: Some(-1),
        ..record
    };
    let error = soon(play.producer.send(none)).await.unwrap_err();
    assert!(
        matches!(error, Error::UnknownPartition { partition: -1, .. }),
        "{error:?}"
    );
}

#[tokio::test]
async fn what_another_call_learns_of_a_topic_counts_for_the_producer() {
    let config = Config {
        acks: Acks::Leader,
        ..Default::default()
    };
    let play = Play::new(Script::default(), config, |_| {}).await;
    soon(play.send(b"1").await.unwrap().wait()).await.unwrap();
    play.script.lock().unwrap().more_partitions = 2;
    play.producer
        .shared
        .cluster
        .fresh_topic("t", OnUnknownTopic::Fail)
        .await
        .unwrap();
    soon(play.send(b"2").await.unwrap().wait()).await.unwrap();
    assert_eq!(play.producer.shared.lock().partitions_of("t"), Some(3));
}

#[tokio::test]
async fn a_panic_in_the_programs_partitioner_fails_one_send() {
    let partitioner = Partitioner::custom(|record| match record.value {
        Some(b"bad") => panic!("a fault of the program"),
        Some(b"far") => 7,
        _ => 0,
    });
    let linger = Duration::from_millis(50);
    let config = Config {
        acks: Acks::Leader,
        linger,
        partitioner,
        ..Default::default()
    };
    let play = Arc::new(Play::new(Script::default(), config, |_| {}).await);
    let before = play.send(b"1").await.unwrap();
    let bad = play.clone();
    let sent = tokio::spawn(async move { bad.send(b"bad").await.map(drop) }).await;
    assert!(sent.unwrap_err().is_panic());

    let error = play.send(b"far").await.unwrap_err();
    assert!(
        matches!(
            error,
            Error::UnknownPartition {
                partition: 7,
                partitions: 1,
                ..
            }
        ),
        "{error:?}"
    );

    let record = Record {
        topic: "t",
        value: Some(b"2"),
        ..Default::default()
    };
    assert_eq!(play.producer.try_send_all(&[record; 3]).unwrap(), 3);
    soon(before.wait()).await.unwrap();
    soon(play.producer.flush()).await.unwrap();
}

#[test]
fn records_of_a_runtime_that_ended_have_an_outcome() {
    let runtime = || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap()
    };
    let first = runtime();
    let (play, delivery) = first.block_on(async {
        let script = Script {
            produce: OnProduce::Freeze,
            ..Default::default()
        };
        let config = Config {
            acks: Acks::Leader,
            linger: Duration::ZERO,
            ..Default::default()
        };
        let play = Play::new(script, config, |_| {}).await;
        let delivery = play.send(b"1").await.unwrap();
        (play, delivery)
    });
    drop(first);
    runtime().block_on(async {
        let error = soon(delivery.wait()).await.unwrap_err();
        assert!(matches!(error, Error::Closed), "{error:?}");
        assert!(play.send(b"2").await.is_err());
    });
}

#[tokio::test]
async fn a_delivery_ends_in_its_time_and_the_connection_stays() {
    let script = Script {
        produce: OnProduce::Freeze,
        ..Default::default()
    };
    let timeout = Duration::from_millis(100);
    let config = Config {
        acks: Acks::Leader,
        linger: Duration::ZERO,
        delivery_timeout: timeout,
        ..Default::default()
    };
    let play = Play::new(script, config, |_| {}).await;

    // The one that the producer uses too.
    let connection = play.producer.shared.cluster.node(NodeId(1)).await.unwrap();
    let delivery = play.send(b"1").await.unwrap();
    let error = soon(delivery.wait()).await.unwrap_err();
    assert!(
        matches!(&error, Error::DeliveryTimeout { last: Some(_), .. }),
        "{error:?}"
    );
    assert!(connection.is_open());
}

#[tokio::test]
async fn other_clients_cannot_close_the_connection_of_a_producer_without_idempotence() {
    let config = Config {
        acks: Acks::Leader,
        ..Default::default()
    };
    let play = Play::new(Script::default(), config.clone(), |_| {}).await;
    let cluster = &play.producer.shared.cluster;
    let producer = Producer::new(cluster, config);
    let own = producer.shared.cluster.node(NodeId(1)).await.unwrap();
    let shared = cluster.node(NodeId(1)).await.unwrap();
    shared.hang_up();
    let request = protocol::MetadataRequest::default();
    soon(shared.request(&request)).await.unwrap_err();
    soon(own.request(&request)).await.unwrap();
}

/// A call that may not wait finds the topic once somebody has asked for it, and those before it ask
/// no more often than the back-off allows.
#[tokio::test]
async fn a_send_that_may_not_wait_finds_the_topic_soon() {
    let config = Config {
        acks: Acks::Leader,
        max_block: Duration::ZERO,
        ..Default::default()
    };
    let play = Play::new(
        Script {
            topic: GONE,
            ..Default::default()
        },
        config,
        |_| {},
    )
    .await;

    let requested = play.requested.clone();
    let tried = async {
        while requested.borrow().metadata < 3 {
            let error = play.send(b"1").await.unwrap_err();
            assert!(matches!(error, Error::GaveUp { .. }), "{error:?}");
            tokio::task::yield_now().await;
        }
    };

    let began = Instant::now();
    soon(tried).await;
    let pauses = ClientConfig::new(Vec::new()).backoff.initial.mul_f64(0.8) * 2;
    assert!(began.elapsed() >= pauses, "{:?}", began.elapsed());
    play.script.lock().unwrap().topic = ErrorCode::NONE;

    let taken = async {
        loop {
            match play.send(b"1").await {
                Ok(delivery) => return delivery,
                Err(_) => tokio::task::yield_now().await,
            }
        }
    };
    soon(soon(taken).await.wait()).await.unwrap();
}
