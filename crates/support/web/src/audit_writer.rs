//! Writes the entries of the audit log to their topic, for brokers and HTTP servers alike.
//!
//! Each record is one JSON object. An entry leaves the outbox when all in-sync replicas have it. A
//! retry can write it twice, and readers recognize that by its run and number.

mod remote;

pub(crate) use remote::{ClusterAccess, RemoteTopic};

use bytes::Bytes;
use records::{BatchBuilder, Compression, NewRecord};
use serde_json::json;
use std::{pin::Pin, time::Duration};
use telemetry::audit::{self, HEARTBEAT_INTERVAL, Marker, Outbox, TOPIC};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const BACKOFF: Duration = Duration::from_millis(500);
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
/// Writes fail for a moment at each start and each change of the leader, which is not worth a
/// warning.
const FIRST_WARNING: Duration = Duration::from_secs(10);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
const MAX_BATCH_ENTRIES: usize = 1000;
/// No entry is added to a batch of this size.
const BATCH_BYTES: usize = 256 << 10;

/// A write in progress. Its error is a message for the log.
pub type AuditWrite<'a> = Pin<Box<dyn Future<Output = Result<(), String>> + Send + 'a>>;

/// A way to partition 0 of the audit topic.
pub trait AuditDestination: Send {
    /// Appends a record batch with `acks=all`. The caller retries.
    fn write(&mut self, batch: Bytes) -> AuditWrite<'_>;
}

/// Writes the entries of this process in the background, until it is dropped.
#[derive(Debug)]
pub struct AuditWriter {
    outbox: Outbox,
    _task: JoinSet<()>,
}

impl AuditWriter {
    /// Starts on the current runtime. `server` is the name in the entries, which should be the same
    /// after a restart.
    pub fn start(server: String, destination: Box<dyn AuditDestination>) -> Self {
        let outbox = Outbox::open();
        let mut task = JoinSet::new();
        task.spawn(run(server, outbox.clone(), destination));
        Self {
            outbox,
            _task: task,
        }
    }

    /// Tells readers that the server shuts down, and [flushes](Self::flush). Later entries are
    /// still written.
    pub async fn announce_stop(&self) {
        audit::flush_all();
        self.outbox.mark(Marker::Stop);
        self.flush().await;
    }

    /// Waits until all entries are in the topic, but at most some seconds.
    pub async fn flush(&self) {
        let written = async {
            while !self.outbox.is_empty() {
                sleep(POLL_INTERVAL / 10).await;
            }
        };
        if timeout(FLUSH_TIMEOUT, written).await.is_err() {
            tracing::warn!("the last entries of the audit log have not reached the topic {TOPIC}");
        }
    }
}

async fn run(server: String, outbox: Outbox, mut destination: Box<dyn AuditDestination>) {
    let mut last_write = Instant::now();
    loop {
        if !outbox.is_empty() {
            let (batch, count) = next_batch(&server, &outbox);
            write(&mut *destination, batch).await;
            outbox.remove(count);
            last_write = Instant::now();
            continue;
        }

        let dropped = outbox.take_dropped();
        if dropped > 0 {
            tracing::error!(
                dropped,
                "the topic {TOPIC} lacks entries of the audit log, because too many were waiting"
            );
        }

        if dropped > 0 || last_write.elapsed() >= HEARTBEAT_INTERVAL {
            outbox.mark(Marker::Heartbeat);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Retries until the batch is written.
async fn write(destination: &mut dyn AuditDestination, batch: Bytes) {
    let mut next_warning = Instant::now() + FIRST_WARNING;
    loop {
        let result = timeout(WRITE_TIMEOUT, destination.write(batch.clone())).await;
        let Err(reason) = result.unwrap_or_else(|late| Err(late.to_string())) else {
            return;
        };
        if Instant::now() >= next_warning {
            next_warning = Instant::now() + WARNING_INTERVAL;
            tracing::warn!(
                reason,
                "cannot write the audit log to the topic {TOPIC}; retrying. Unless the cluster \
                 is away, the brokers need `mainstem.audit.topic.enable=true`, and this server's \
                 user in `mainstem.audit.topic.writers`"
            );
        }
        sleep(BACKOFF).await;
    }
}

/// Returns a batch with the oldest entries, and their number.
fn next_batch(server: &str, outbox: &Outbox) -> (Bytes, usize) {
    let mut builder = BatchBuilder::new(Compression::None);
    let mut count = 0;
    for entry in outbox.oldest(MAX_BATCH_ENTRIES) {
        let mut object = json!({
            "time": entry.time_ms,
            "server": server,
            "run": audit::run_id(),
            "sequence": entry.sequence,
            "event": entry.event,
        });

        for (key, value) in &entry.fields {
            object[*key] = value.as_str().into();
        }
        let value = object.to_string();
        let record = NewRecord {
            timestamp: entry.time_ms,
            key: None,
            value: Some(value.as_bytes()),
            headers: &[],
        };
        builder
            .append(&record)
            .expect("the batch is small, and no time is negative");
        count += 1;
        if builder.uncompressed_size() >= BATCH_BYTES {
            break;
        }
    }
    (builder.build(), count)
}
