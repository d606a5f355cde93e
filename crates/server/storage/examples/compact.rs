//! What compaction costs: fills a log with random keys, and compacts it, in a folder whose server is stopped.
//!
//! ```text
//! cargo run --release -p mainstem-storage --example compact -- write FOLDER TOPIC GIB [CODEC]
//! cargo run --release -p mainstem-storage --example compact -- clean FOLDER TOPIC
//! ```
//!
//! A record has a key out of a million and a value of 1 KiB; a batch has 16 records, as Kafka's producer makes them by default.
use base::{BrokerEpoch, ByteCount, LeaderEpoch, NodeId};
use mainstem_storage::{
    Append, CreateLog, Durability, LogConfig, LogManager, StorageOptions, TopicPartition,
    cleaner::{Candidate, Cleaner, CompactionConfig},
};
use records::{BatchBuilder, Compression, NewRecord};
use std::{
    ops::ControlFlow,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const KEYS: u64 = 1_000_000;
const RECORDS_IN_BATCH: usize = 16;
const VALUE_BYTES: usize = 1024;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["write", folder, topic, gib] => write(folder, topic, gib.parse()?, Compression::None),
        ["write", folder, topic, gib, codec] => {
            let codec = Compression::ALL
                .into_iter()
                .find(|known| format!("{known:?}").eq_ignore_ascii_case(codec));
            write(folder, topic, gib.parse()?, codec.ok_or("no such codec")?)
        }
        ["clean", folder, topic] => clean(folder, topic),
        _ => Err("arguments: write FOLDER TOPIC GIB [CODEC], or clean FOLDER TOPIC".into()),
    }
}

fn config() -> LogConfig {
    LogConfig {
        compact: true,
        delete: false,
        durability: Durability::Os,
        ..LogConfig::default()
    }
}

fn open(folder: &str) -> Result<LogManager> {
    let manager = LogManager::open(StorageOptions::new([folder]))?;
    if manager.meta_properties().is_none() {
        manager.format("bench", NodeId(0))?;
    }
    manager.load(now_ms()?, &|_| config())?;
    Ok(manager)
}

fn now_ms() -> Result<i64> {
    Ok(i64::try_from(
        SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis(),
    )?)
}

fn write(folder: &str, topic: &str, gib: u64, codec: Compression) -> Result<()> {
    let manager = open(folder)?;
    let partition = TopicPartition::new(topic, 0);
    let create = CreateLog {
        partition,
        topic_id: None,
        config: config(),
        directory: None,
    };
    let log = manager.get_or_create(create, now_ms()?)?;
    let epoch = log.latest_epoch().unwrap_or(LeaderEpoch(0));
    let mut random = Random(1);
    // Text, so that codecs have something to do.
    let noise: Vec<u8> = (0..1 << 20)
        .map(|_| b"0123456789abcdefghijklmnopqrstuv"[random.below(32)])
        .collect();
    let batches = (gib << 30) / (RECORDS_IN_BATCH * VALUE_BYTES) as u64;
    for _ in 0..batches {
        let now_ms = now_ms()?;
        let mut builder = BatchBuilder::new(codec);
        for _ in 0..RECORDS_IN_BATCH {
            let key = format!("key {:07}", random.next() % KEYS);
            let at = random.below(noise.len() - VALUE_BYTES);
            let value = Some(&noise[at..at + VALUE_BYTES]);
            builder.append(&NewRecord {
                timestamp: now_ms,
                key: Some(key.as_bytes()),
                value,
                headers: &[],
            })?;
        }
        log.append_as_leader(Append::new(builder.build(), epoch, now_ms))?;
    }
    log.roll(now_ms()?)?;
    println!(
        "{} bytes in {} segments",
        log.size_in_bytes(),
        log.segment_count()
    );
    manager.shutdown(BrokerEpoch::NONE)?;
    Ok(())
}

fn clean(folder: &str, topic: &str) -> Result<()> {
    let manager = open(folder)?;
    let log = manager
        .get(&TopicPartition::new(topic, 0))
        .ok_or("no such log")?;
    log.set_high_watermark(log.log_end_offset());
    // The defaults of `log.cleaner.dedupe.buffer.size` and `log.cleaner.io.buffer.load.factor`.
    let cleaner = Cleaner::new(ByteCount::mib(128), 0.9);
    let settings = CompactionConfig {
        min_dirty_ratio: 0.0,
        min_lag: Duration::ZERO,
        max_lag: Duration::MAX,
        delete_retention: Duration::from_secs(24 * 3600),
    };
    let (wall, cpu, before) = (Instant::now(), cpu_seconds(), log.size_in_bytes());
    let mut rounds = 0;
    while let Some(candidate) = Candidate::of(&log, settings, now_ms()?)?.filter(Candidate::is_due)
    {
        cleaner.clean(&candidate, now_ms()?, &mut |_| ControlFlow::Continue(()))?;
        rounds += 1;
    }
    println!(
        "{before} bytes became {} in {rounds} rounds, {:.2} CPU seconds, {:.2} seconds",
        log.size_in_bytes(),
        cpu_seconds() - cpu,
        wall.elapsed().as_secs_f64()
    );
    manager.shutdown(BrokerEpoch::NONE)?;
    Ok(())
}

/// Of all threads of this process.
fn cpu_seconds() -> f64 {
    host::process::Usage::read().cpu_seconds.unwrap_or(f64::NAN)
}

struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    fn below(&mut self, bound: usize) -> usize {
        (self.next() % bound as u64) as usize
    }
}
