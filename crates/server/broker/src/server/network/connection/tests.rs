use crate::testing::TestServer;
use protocol::{ProduceRequest, ProduceResponse};
use std::{
    thread,
    time::{Duration, Instant},
};
use testkit::{batch, eventually, produce_request};

/// Of which three quarters are for long requests.
const MEMORY: (&str, &str) = ("mainstem.client.memory.bytes", "8000000");
/// Longer than one may be idle while others need memory.
const LONG: Duration = Duration::from_millis(1500);

/// One batch of 900 kB for each of the first partitions.
fn large_request(partitions: i32) -> ProduceRequest {
    let batch = batch(&["x".repeat(900_000).as_str()]);
    let mut request = produce_request("t", 0, batch.clone());
    for index in 1..partitions {
        let other = produce_request("t", index, batch.clone())
            .topic_data
            .remove(0);
        request.topic_data[0]
            .partition_data
            .extend(other.partition_data);
    }
    request
}

#[track_caller]
fn check(answer: &ProduceResponse) {
    let mut parts = answer
        .responses
        .iter()
        .flat_map(|topic| &topic.partition_responses);
    assert!(parts.all(|part| part.error_code == 0), "{answer:?}");
}

fn wait_until_used(server: &TestServer, bytes: u64) {
    let used = || server.services().client_memory.used();
    eventually("the memory is taken", || (used() >= bytes).then_some(()));
}

/// Its producers are not idle, though nothing is heard of them for long.
#[tokio::test(flavor = "multi_thread")]
async fn who_waits_for_a_slow_disk_is_not_closed_for_others() {
    let server = TestServer::start(&[MEMORY]).await;
    let mut producer = server.connect();
    producer.create("t", 1);
    let disk = server.hold_disk("t", 0);
    let request = large_request(1);
    for _ in 0..6 {
        producer.send(9, &request);
    }

    wait_until_used(&server, 5_400_000);
    let mut other = server.connect();
    let waiting = thread::spawn(move || other.try_ask(9, &request));
    assert!(!producer.is_closed_within(LONG));
    assert!(!waiting.is_finished(), "there is no room for it");
    drop(disk);
    for _ in 0..6 {
        check(&producer.receive::<ProduceRequest>(9).1);
    }
    check(&waiting.join().unwrap().unwrap());
}

/// It waits for as long as others, who make progress, take the memory.
#[tokio::test(flavor = "multi_thread")]
async fn a_long_request_waits_for_memory() {
    let server = TestServer::start(&[MEMORY]).await;
    server.connect().create("t", 3);
    let request = large_request(3);
    let mut uploads = [server.connect(), server.connect()].map(|mut wire| {
        let (_, frame) = wire.prepare(9, &request);
        wire.send_bytes(&frame[..200_000]);
        (wire, frame, 200_000)
    });
    wait_until_used(&server, 4_000_000);

    let mut last = server.connect();
    let waiting = thread::spawn(move || last.try_ask(9, &request));
    let begun = Instant::now();
    while begun.elapsed() < LONG {
        for (wire, frame, sent) in &mut uploads {
            wire.send_bytes(&frame[*sent..*sent + 1000]);
            *sent += 1000;
            assert!(!wire.is_closed_within(Duration::from_millis(20)));
        }
    }

    assert!(!waiting.is_finished(), "there is no room for it");
    for (mut wire, frame, sent) in uploads {
        wire.send_bytes(&frame[sent..]);
        check(&wire.receive::<ProduceRequest>(9).1);
    }
    check(&waiting.join().unwrap().unwrap());
}
