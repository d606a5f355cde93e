//! However clients misbehave, the broker's memory has a bound, and those that behave are served.
//!
//! A test binary of its own, because it has its own allocator: what is counted is all that this
//! process has, the broker and the few buffers of the clients.
#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]
#![allow(unsafe_code)]

use protocol::{
    ApiVersionsRequest, DescribeConfigsRequest, MetadataRequest, Request,
    describe_configs::request::DescribeConfigsResource,
};
use std::{
    alloc::{GlobalAlloc, Layout, System},
    io::{ErrorKind, Read, Write},
    net::TcpStream,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    time::{Duration, Instant},
};
use testkit::{TestBroker, Wire, batch, fetch_request, produce_request, text, values_in};

struct Counting;

static HELD: AtomicUsize = AtomicUsize::new(0);
static PEAK_HELD: AtomicUsize = AtomicUsize::new(0);

// SAFETY: every call goes to the system's allocator unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let held = HELD.fetch_add(layout.size(), Relaxed) + layout.size();
        PEAK_HELD.fetch_max(held, Relaxed);
        // SAFETY: the caller keeps to the contract of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        HELD.fetch_sub(layout.size(), Relaxed);
        // SAFETY: the block came from `alloc` above with this layout.
        unsafe { System.dealloc(block, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const LIMIT: usize = 8 << 20;
/// Clients of each kind.
const CROWD: usize = 30;

fn request<R: Request>(version: i16, request: &R) -> Vec<u8> {
    protocol::encode_request(1, None, request, version)
        .unwrap()
        .concat()
}

fn fetch_everything() -> Vec<u8> {
    let mut fetch = fetch_request(&[("t", 0, 0)]);
    fetch.max_bytes = i32::MAX;
    fetch.topics[0].partitions[0].partition_max_bytes = i32::MAX;
    request(12, &fetch)
}

/// How clients misbehave, and what they send.
type Crowd = (&'static str, fn() -> Vec<u8>);

/// None of them reads, but for the one that does so a byte at a time.
const CROWDS: [Crowd; 9] = [
    ("never read 40 MB of records", fetch_everything),
    ("read them a byte at a time", fetch_everything),
    ("ask for them again and again", || {
        fetch_everything().repeat(1000)
    }),
    ("ask for much that is no records", || {
        let everything = DescribeConfigsResource {
            resource_type: 4,
            resource_name: text("1"),
            configuration_keys: None,
        };
        let describe = DescribeConfigsRequest {
            resources: vec![everything],
            include_documentation: true,
            ..Default::default()
        };
        request(4, &describe).repeat(300)
    }),
    ("send thousands of small requests at once", || {
        [
            request(0, &ApiVersionsRequest::default()),
            request(12, &MetadataRequest::default()),
        ]
        .concat()
        .repeat(3000)
    }),
    ("announce a large request and send nothing", || {
        (5_i32 << 20).to_be_bytes().to_vec()
    }),
    ("send half of a large request", || {
        [&(1_i32 << 20).to_be_bytes()[..], &[0; 500_000]].concat()
    }),
    ("send half of a small request", || {
        [&60_000_i32.to_be_bytes()[..], &[0; 30_000]].concat()
    }),
    ("announce more than there is", || {
        i32::MAX.to_be_bytes().to_vec()
    }),
];

/// Sends what the broker takes now.
fn send_some(stream: &mut TcpStream, mut bytes: &[u8]) {
    stream.set_nonblocking(true).unwrap();
    let until = Instant::now() + Duration::from_millis(20);
    while !bytes.is_empty() && Instant::now() < until {
        match stream.write(bytes) {
            Ok(written) => bytes = &bytes[written..],
            Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::yield_now(),
            // It was closed for others, as it may be.
            Err(_) => return,
        }
    }
}

fn used(broker: &TestBroker) -> usize {
    let mut stream = TcpStream::connect(broker.admin_address()).unwrap();
    write!(
        stream,
        "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
    )
    .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let value = |name| {
        answer
            .lines()
            .find_map(|line| line.strip_prefix(name)?.trim().parse::<usize>().ok())
    };
    assert_eq!(value("mainstem_client_memory_limit_bytes "), Some(LIMIT));
    value("mainstem_client_memory_used_bytes ").unwrap()
}

/// Produces a record and fetches it. As every client does, it connects again if it must; on a busy
/// machine it may look as silent as the others.
#[track_caller]
fn check(broker: &TestBroker, good: &mut Wire, others: &str) {
    for _ in 0..3 {
        if produce_and_fetch(good).is_ok() {
            return;
        }
        *good = broker.connect();
    }
    panic!("a good client is not served while others {others}");
}

fn produce_and_fetch(wire: &mut Wire) -> std::io::Result<()> {
    let value = "y".repeat(200_000);
    let mut produced = wire.try_ask(9, &produce_request("good", 0, batch(&[&value])))?;
    let produced = produced.responses.remove(0).partition_responses.remove(0);
    assert_eq!(produced.error_code, 0, "{:?}", produced.error_message);
    let mut fetched = wire.try_ask(12, &fetch_request(&[("good", 0, produced.base_offset)]))?;
    let fetched = fetched.responses.remove(0).partitions.remove(0);
    assert_eq!(values_in(fetched.records)[0], (produced.base_offset, value));
    Ok(())
}

#[test]
fn no_crowd_exhausts_the_broker_or_holds_it_up() {
    let limit = LIMIT.to_string();
    let broker = TestBroker::with(&[
        ("mainstem.client.memory.bytes", &limit),
        ("mainstem.tail.cache.bytes", "1000000"),
        ("mainstem.admin.listener", "127.0.0.1:0"),
    ]);
    let mut good = broker.connect();
    good.create_with("t", 1, &[("mainstem.durability", "os")]);
    good.create_with("good", 1, &[("mainstem.durability", "os")]);
    let large = batch(&["x".repeat(1_000_000).as_str()]);
    for _ in 0..40 {
        assert_eq!(good.produce("t", 0, large.clone()).error_code, 0);
    }
    drop(large);
    check(&broker, &mut good, "are not there yet");

    let before = HELD.load(Relaxed);
    let mut crowd = Vec::new();
    for (who, bytes) in CROWDS {
        let begun = Instant::now();
        let bytes = bytes();
        PEAK_HELD.store(HELD.load(Relaxed), Relaxed);
        for _ in 0..CROWD {
            let mut stream = TcpStream::connect(broker.address()).unwrap();
            send_some(&mut stream, &bytes);
            crowd.push(stream);
        }

        let mut most_used = 0;
        for _ in 0..5 {
            check(&broker, &mut good, who);
            // Somebody reads a byte at a time.
            crowd
                .iter_mut()
                .skip(CROWD)
                .take(CROWD)
                .for_each(|stream| drop(stream.read(&mut [0; 1])));
            most_used = most_used.max(used(&broker));
        }

        let most_held = PEAK_HELD.load(Relaxed).saturating_sub(before);
        let held = HELD.load(Relaxed).saturating_sub(before);
        println!(
            "{who}: {most_used} used, {most_held} held, {held} now, {:?}",
            begun.elapsed()
        );
        assert!(
            most_used <= LIMIT + LIMIT / 4,
            "{most_used} bytes are counted while clients {who}"
        );
        assert!(
            most_held <= 2 * LIMIT,
            "{most_held} bytes are held while clients {who}"
        );
    }
    drop(crowd);
    testkit::eventually("all is given back", || {
        (used(&broker) < 1 << 20).then_some(())
    });
    println!(
        "{} held in the end",
        HELD.load(Relaxed).saturating_sub(before)
    );
    check(&broker, &mut good, "have gone");
}
