//! Parallel processing and stored offsets: what is handled, in which order, and what is committed.
use crate::soon;
use client::{
    BoxError, Cluster, Consumer, Producer, Properties, TopicPartition, Unavailable,
    consumer::{ConsumedRecord, End, Start, Workers},
    producer::{Header, Record},
};
use futures_util::StreamExt as _;
use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use testkit::{TIMEOUT, TestBroker};
use tokio::sync::watch;

const TRACE: &[u8] = b"00-a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1-b2b2b2b2b2b2b2b2-01";
const SHORT: Duration = Duration::from_millis(1);

/// The offsets of the calls that have succeeded.
type Handled = watch::Sender<Vec<i64>>;

struct Place {
    broker: TestBroker,
    cluster: Cluster,
}

impl Place {
    /// The key of a record is its offset modulo 10.
    async fn with_records(count: u8) -> Self {
        let broker = TestBroker::start();
        for topic in ["in", "out"] {
            broker.connect().create(topic, 1);
        }
        let cluster = Cluster::connect(broker.address().to_string())
            .await
            .unwrap();
        let producer = Producer::new(&cluster, <_>::default());
        for number in 0..count {
            let headers = &[Header {
                key: b"traceparent",
                value: Some(TRACE),
            }];
            let record = Record {
                topic: "in",
                key: Some(&[number % 10]),
                headers,
                ..Record::default()
            };
            producer.send(record).await.unwrap();
            if number % 10 == 9 {
                producer.flush().await.unwrap();
            }
        }
        Self { broker, cluster }
    }

    async fn member(&self, more: &str) -> Consumer {
        let text = format!(
            "bootstrap.servers={}\ngroup.id=g\nauto.offset.reset=earliest\n{more}",
            self.broker.address()
        );
        let mut consumer = Properties::parse(&text).unwrap().consumer().await.unwrap();
        consumer.subscribe(["in"]).unwrap();
        consumer
    }

    async fn reader(&self, topic: &str) -> Consumer {
        let mut consumer = Consumer::new(&self.cluster, <_>::default());
        consumer
            .assign_topic(topic, &[], Start::Earliest, End::Latest)
            .await
            .unwrap();
        consumer
    }

    /// Processes until `count` calls have succeeded. The calls for the offsets in `stuck` hang.
    async fn handle(&self, workers: Workers, stuck: &'static [i64], count: usize) -> Vec<i64> {
        let handled = Handled::default();
        let mut seen = handled.subscribe();
        let stop = async {
            seen.wait_for(|offsets| offsets.len() >= count)
                .await
                .unwrap();
        };
        let handler = move |record: ConsumedRecord| {
            let handled = handled.clone();
            async move {
                if stuck.contains(&record.offset) {
                    pending::<()>().await;
                }
                handled.send_modify(|offsets| offsets.push(record.offset));
                Ok::<(), BoxError>(())
            }
        };
        let consumer = self.member("").await;
        soon(consumer.process_until(stop, workers.drain_timeout(SHORT), handler))
            .await
            .unwrap();
        seen.borrow().clone()
    }
}

#[tokio::test]
async fn a_stuck_key_holds_back_only_itself_also_after_a_restart() {
    let place = Place::with_records(50).await;
    let first = place.handle(Workers::new(4), &[13], 46).await;
    assert_eq!(first.len(), 46);
    assert_eq!(
        place.handle(Workers::new(4), &[], 4).await,
        [13, 23, 33, 43]
    );
}

#[tokio::test]
async fn a_partition_that_has_filled_its_memory_goes_on() {
    let place = Place::with_records(100).await;
    let handled = place.handle(Workers::new(1).max_records(5), &[], 100).await;
    assert_eq!(handled, (0..100).collect::<Vec<_>>());
}

#[tokio::test]
async fn errors_panics_and_timeouts_become_dead_letters_and_outages_do_not() {
    let place = Place::with_records(20).await;
    let outages = Arc::new(AtomicU32::new(0));
    let handler = move |record: ConsumedRecord| {
        let is_away = record.offset == 4 && outages.fetch_add(1, Ordering::Relaxed) < 5;
        async move {
            match record.offset {
                1 => anyhow::bail!("refused"),
                2 => panic!("a test"),
                3 => pending().await,
                _ if is_away => Err(Unavailable::new("away").into()),
                _ => Ok(()),
            }
        }
    };
    let workers = Workers::new(4)
        .timeout(SHORT)
        .backoff(SHORT, SHORT)
        .dead_letters("out", 2);
    let summary = soon(
        place
            .reader("in")
            .await
            .process_until(pending(), workers, handler),
    )
    .await
    .unwrap();
    assert_eq!(
        (
            summary.handled,
            summary.dead_letters,
            summary.failed_attempts
        ),
        (17, 3, 11)
    );

    let mut letters = place.reader("out").await;
    let mut origins = Vec::new();
    while let Some(letter) = letters.next().await.unwrap() {
        origins.extend_from_slice(letter.header("__streams.errors.offset").unwrap());
    }
    origins.sort_unstable();
    assert_eq!(origins, b"123");
}

#[tokio::test]
async fn what_a_handler_sends_is_in_the_trace_of_its_record() {
    let place = Place::with_records(10).await;
    let producer = Arc::new(Producer::new(&place.cluster, <_>::default()));
    let handler = move |_| {
        let producer = Arc::clone(&producer);
        async move {
            producer
                .send(Record {
                    topic: "out",
                    ..Record::default()
                })
                .await?
                .wait()
                .await
                .map(drop)
        }
    };
    let service = place
        .reader("in")
        .await
        .process_until(pending(), Workers::new(10), handler);
    soon(tokio::spawn(service)).await.unwrap().unwrap();

    let result = place.reader("out").await.next().await.unwrap().unwrap();
    assert_eq!(result.header("traceparent"), Some(TRACE));
}

#[tokio::test]
async fn only_stored_offsets_are_committed() {
    let place = Place::with_records(10).await;
    let mut consumer = place
        .member("enable.auto.offset.store=false\nauto.commit.interval.ms=0")
        .await;
    let offsets = consumer.offset_store();
    let mut records = consumer.stream();
    let first = soon(records.next()).await.unwrap().unwrap();
    offsets.store(&first).unwrap();
    offsets.commit().await.unwrap();
    let later: Vec<_> = records.take(5).map(Result::unwrap).collect().await;
    let at = TopicPartition::new("in", 0);
    assert_eq!(
        consumer.committed([at.clone()]).await.unwrap()[&at].offset,
        1
    );

    offsets.store(&later[1]).unwrap();
    offsets.store(&first).unwrap();
    consumer.close(TIMEOUT).await.unwrap();
    assert!(offsets.store(&first).is_err());
    assert_eq!(
        soon(place.member("").await.next())
            .await
            .unwrap()
            .unwrap()
            .offset,
        3
    );
}
