//! Prints what it costs to look at every record of a batch: CPU-seconds for each GiB of records, before compression.
//!
//! ```text
//! cargo run --release -p mainstem-records --example cost
//! ```
//!
//! `CRC` is what a broker pays that believes the header. On Linux other programs do not change the figures.
use mainstem_records::{
    BatchBuilder, Compression, NewRecord, RecordBatch,
    validate::{self, Depth, Rules},
};
use std::{hint::black_box, sync::LazyLock, time::Duration, time::Instant};

fn main() {
    println!(
        "{:<8} {:>8} {:>8} {:>7} {:>9} {:>9}",
        "codec", "record", "batch", "ratio", "CRC", "records"
    );
    for compression in Compression::ALL {
        for (record_len, batch_len) in [
            (100, 16 << 10),
            (1000, 16 << 10),
            (100, 1 << 20),
            (1000, 1 << 20),
        ] {
            let batch = batch(compression, record_len, batch_len);
            let ratio = batch_len as f64 / batch.size_in_bytes() as f64;
            let cost = |depth| {
                let rules = Rules {
                    depth,
                    ..Rules::default()
                };
                let judge = || {
                    drop(
                        black_box(validate::for_produce(&batch, &rules, 0)).expect("a good batch"),
                    );
                };
                time_of(judge).as_secs_f64() * f64::from(1 << 30) / batch_len as f64
            };
            println!(
                "{compression:<8} {record_len:>8} {batch_len:>8} {ratio:>7.1} {:>9.2} {:>9.2}",
                cost(Depth::Header),
                cost(Depth::All)
            );
        }
    }
}

/// Records like lines of a log: words that come again, with numbers between.
fn batch(compression: Compression, record_len: usize, batch_len: usize) -> RecordBatch {
    const WORDS: [&str; 8] = [
        "GET /orders/",
        " 200 in ",
        "ms, user=",
        ", region=eu-west-1, ",
        "cache miss ",
        "retry ",
        "\"trace\":\"",
        "\" ",
    ];
    let mut builder = BatchBuilder::new(compression);
    let mut state = 1u64;
    while builder.uncompressed_size() < batch_len {
        let mut value = String::new();
        while value.len() < record_len {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            value.push_str(WORDS[(state >> 61) as usize]);
            value.push_str(&(state >> 40 & 0xffff).to_string());
        }
        let record = NewRecord {
            value: Some(&value.as_bytes()[..record_len]),
            ..NewRecord::default()
        };
        builder.append(&record).expect("1 MiB fits");
    }
    RecordBatch::parse(builder.build()).expect("a batch")
}

/// CPU time of one call, the best of three rounds.
fn time_of(work: impl Fn()) -> Duration {
    let round = || {
        let (start, from, mut calls) = (Instant::now(), cpu_time(), 0);
        while start.elapsed() < Duration::from_millis(100) {
            work();
            calls += 1;
        }
        (cpu_time() - from) / calls
    };
    (0..3).map(|_| round()).min().expect("three rounds")
}

/// What this thread has had of a processor; elsewhere than on Linux, the time that has passed.
fn cpu_time() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    let on_processor = std::fs::read_to_string("/proc/thread-self/schedstat").ok();
    let nanoseconds = on_processor.and_then(|text| text.split(' ').next()?.parse().ok());
    nanoseconds.map_or_else(|| START.elapsed(), Duration::from_nanos)
}
