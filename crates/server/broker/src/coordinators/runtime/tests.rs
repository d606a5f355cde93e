//! The runtime with another coordinator than that of groups: a counter whose effects come back as
//! requests.
use super::*;
use crate::testing::TestServer;
use base::Offset;
use bytes::Bytes;
use coordinator::{
    Answer, CoordinatorRecord, EndOfTransaction, Now, Position, Producer, Refusal, ReplayError,
    ReplayResult, Token, Transition, TransitionOf,
};
use std::time::Instant;
use tokio::sync::mpsc;

#[derive(Debug, Default)]
struct Counter {
    count: u32,
    /// Makes the load fail: it deletes the records that are to be read next.
    truncates: Option<Arc<Partition>>,
}

enum Request {
    Read,
    /// Adds one. Its effect asks for the remaining increments.
    Increment {
        remaining: u32,
    },
}

#[derive(Debug, PartialEq, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("{0:?}")]
    Unavailable(Unavailable),
}

impl From<Unavailable> for Error {
    fn from(reason: Unavailable) -> Self {
        Self::Unavailable(reason)
    }
}

impl Coordinator for Counter {
    type Request = Request;
    type Reply = u32;
    type Error = Error;
    type Effect = u32;

    fn replay(&mut self, _: Position, _: &CoordinatorRecord) -> Result<ReplayResult, ReplayError> {
        self.count += 1;
        if let Some(partition) = self.truncates.take() {
            partition
                .delete_records(partition.log.log_start_offset().plus(2))
                .unwrap();
        }
        Ok(ReplayResult::Applied)
    }

    fn replay_end_of_transaction(&mut self, _: Offset, _: Producer, _: EndOfTransaction) {}

    fn loaded(&mut self, _: Now) -> TransitionOf<Self> {
        Transition::default()
    }

    fn step(&mut self, _: Now, token: Token, request: Request) -> TransitionOf<Self> {
        let mut transition = Transition::default();
        transition.answers.push(Answer {
            token,
            reply: Ok(self.count),
            after: Offset::ZERO,
        });
        if let Request::Increment { remaining } = request {
            transition.records.push(CoordinatorRecord {
                key: Bytes::from_static(b"count"),
                value: None,
            });
            transition.effects.push(remaining);
        }
        transition
    }

    fn tick(&mut self, _: Now) -> TransitionOf<Self> {
        Transition::default()
    }

    fn wake_at(&self) -> Option<Instant> {
        None
    }

    fn appended(&mut self, _: Offset, _: Offset) {}

    fn refused(&mut self, _: Now, _: Refusal) -> TransitionOf<Self> {
        Transition::default()
    }
}

const OPTIONS: RuntimeOptions = RuntimeOptions {
    name: "counter",
    load_buffer_bytes: 1,
    compression: Compression::None,
    commit_timeout: Duration::from_secs(60),
};

async fn read(shard: &Arc<CoordinatorShard<Counter>>) -> Result<u32, Error> {
    shard.submit(Request::Read)?.await
}

/// With `os`, an effect is committed within the step that has it. With `flush`, the shard's task
/// finds it later.
#[tokio::test(flavor = "multi_thread")]
async fn effects_come_back_as_requests_until_the_shard_is_replaced() {
    let server = TestServer::start(&[]).await;
    for durability in ["os", "flush"] {
        server
            .connect()
            .create_with(durability, 1, &[("mainstem.durability", durability)]);
        let partition = server.services().topics.partition(durability, 0).unwrap();
        let (done, mut is_done) = mpsc::unbounded_channel();
        let handler = move |shard: &Arc<CoordinatorShard<Counter>>, remaining: u32| match remaining
        {
            0 => done.send(()).unwrap(),
            _ => shard.notify(Request::Increment {
                remaining: remaining - 1,
            }),
        };
        let threads = server.node().host.threads.clone();
        let runtime = CoordinatorRuntime::new(OPTIONS, threads, Counter::default, handler);

        runtime.lead(&partition);
        let first = runtime.shard(0).unwrap();
        first.notify(Request::Increment { remaining: 2 });
        is_done.recv().await.unwrap();
        assert_eq!(read(&first).await, Ok(3));

        runtime.lead(&partition);
        let second = runtime.shard(0).unwrap();
        first.notify(Request::Increment { remaining: 0 });
        second.notify(Request::Increment { remaining: 0 });
        is_done.recv().await.unwrap();
        assert_eq!(read(&first).await, Err(Unavailable::NotCoordinator.into()));
        assert_eq!(read(&second).await, Ok(4));

        runtime.resign(0);
        assert_eq!(read(&second).await, Err(Unavailable::NotCoordinator.into()));
        assert_eq!(runtime.shard(0).unwrap_err(), Unavailable::NotCoordinator);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unflushed_records_are_committed_with_the_next_request_or_by_themselves() {
    let server = TestServer::start(&[]).await;
    server
        .connect()
        .create_with("t", 1, &[("mainstem.durability", "flush")]);

    let partition = server.services().topics.partition("t", 0).unwrap();
    let threads = server.node().host.threads.clone();
    let runtime = CoordinatorRuntime::new(OPTIONS, threads, Counter::default, |_, _| {});
    runtime.lead(&partition);

    let shard = runtime.shard(0).unwrap();
    shard.notify_unflushed(Request::Increment { remaining: 0 });
    assert_eq!(
        shard
            .submit(Request::Increment { remaining: 0 })
            .unwrap()
            .await,
        Ok(1)
    );
    assert_eq!(partition.log.flushed_offset(), Offset(2));
    shard.notify_unflushed(Request::Increment { remaining: 0 });
    testkit::eventually("it is committed", || {
        (partition.high_watermark() == Offset(3)).then_some(())
    });
    assert_eq!(partition.log.flushed_offset(), Offset(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_load_that_fails_is_repeated_with_a_new_state_machine() {
    let server = TestServer::start(&[]).await;
    server.connect().create("t", 1);
    let partition = server.services().topics.partition("t", 0).unwrap();
    let threads = server.node().host.threads.clone();
    let writer = CoordinatorRuntime::new(OPTIONS, threads.clone(), Counter::default, |_, _| {});
    writer.lead(&partition);
    for _ in 0..7 {
        writer
            .shard(0)
            .unwrap()
            .submit(Request::Increment { remaining: 0 })
            .unwrap()
            .await
            .unwrap();
    }
    writer.resign(0);

    let attempts = AtomicI32::new(0);
    let log = partition.clone();
    let fails_twice = move || Counter {
        count: 0,
        truncates: (attempts.fetch_add(1, Ordering::Relaxed) < 2).then(|| log.clone()),
    };
    let runtime = CoordinatorRuntime::new(OPTIONS, threads, fails_twice, |_, _| {});
    runtime.lead(&partition);
    let shard = runtime.shard(0).unwrap();
    assert_eq!(
        testkit::eventually("it is loaded", || shard.inspect(|counter| counter.count)),
        3
    );
    assert_eq!(read(&shard).await, Ok(3));
}
