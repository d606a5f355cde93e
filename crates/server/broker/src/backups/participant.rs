//! A broker's part in a restore point: it holds the partitions that it leads, and then uploads
//! them.
//!
//! It gives up by itself when the coordinator falls silent, so neither a hold nor a pin outlasts an
//! attempt.
use super::{
    messages::{self, Call, Command, LeaderState, Request, Response},
    status::Status,
};
use crate::{
    context::NodeContext,
    partitions::{partition::Partition, rate_limiter::RateLimiter, topics::Topics},
};
use backup::{LogCut, Repository, Throttle, Uploader};
use base::{LeaderEpoch, Offset, TopicId};
use config::BackupConfig;
use parking_lot::Mutex;
use planted::StorageBug;
use std::{ops::Range, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, timeout, timeout_at},
};

/// How long a request waits for the end of the upload.
const POLL_WAIT: Duration = Duration::from_secs(1);
/// Longest time between two requests of an attempt.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(5);

struct Participant {
    node: Arc<NodeContext>,
    topics: Arc<Topics>,
    config: BackupConfig,
    status: Arc<Mutex<Status>>,
    calls: mpsc::Receiver<Call>,
    /// An unexpected request that has ended the last attempt. It is handled next.
    next: Option<Call>,
    last_cut: Option<LastCut>,
}

/// What the logs had in the last attempt.
struct LastCut {
    /// The comparison that refers to that attempt.
    request: Request,
    logs: Vec<LogExtent>,
    /// When the last comparison found no change, in milliseconds since 1970.
    compared_ms: Option<i64>,
}

/// All of a log that a point depends on, apart from compaction.
#[derive(PartialEq)]
struct LogExtent {
    partition: (TopicId, i32),
    leader_epoch: LeaderEpoch,
    offsets: Range<Offset>,
    manifest_number: Option<u64>,
}

impl LogExtent {
    fn of_cut(cut: &LogCut) -> Self {
        Self {
            partition: cut.partition,
            leader_epoch: cut.leader_epoch,
            offsets: cut.start..cut.end,
            manifest_number: cut.tiered.as_ref().map(|manifest| manifest.number),
        }
    }

    fn of_partition(partition: &Partition) -> Self {
        Self {
            partition: (partition.topic_id, partition.index),
            leader_epoch: partition.leader_epoch(),
            offsets: partition.log.earliest_offset()..partition.high_watermark(),
            manifest_number: manifest(partition).map(|manifest| manifest.number),
        }
    }
}

/// Partitions that commit nothing until this is dropped.
struct Hold(Vec<Arc<Partition>>);

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.iter().for_each(|partition| partition.release());
    }
}

#[derive(Debug)]
struct CopyRate {
    node: Arc<NodeContext>,
    throttle: RateLimiter,
}

impl Throttle for CopyRate {
    fn admit(&mut self, bytes: u64) -> bucket::Pending<'_, ()> {
        Box::pin(async move {
            self.throttle.next_chunk(&self.node).await;
            self.throttle.charge(bytes);
        })
    }
}

pub(super) async fn run(
    node: Arc<NodeContext>,
    topics: Arc<Topics>,
    repository: Repository,
    status: Arc<Mutex<Status>>,
    calls: mpsc::Receiver<Call>,
) {
    let rate = CopyRate {
        node: node.clone(),
        throttle: RateLimiter::new("remote.log.manager.copy.max.bytes.per.second"),
    };
    let mut uploader = Uploader::new(repository, node.host.threads.clone(), node.node_id)
        .with_throttle(Box::new(rate));
    let mut participant = Participant {
        config: node.config.backup(),
        node,
        topics,
        status,
        calls,
        next: None,
        last_cut: None,
    };

    while let Some((request, sender)) = participant.receive().await {
        let response = match request.command {
            Command::Prepare => participant.leader_state(&participant.led_partitions()),
            Command::Hold => {
                if let Some(cuts) = participant.cut(request, sender).await {
                    participant.last_cut = Some(LastCut {
                        request: request.with(Command::Compare),
                        logs: cuts.iter().map(LogExtent::of_cut).collect(),
                        compared_ms: None,
                    });
                    participant.upload(request, &mut uploader, cuts).await;
                }
                continue;
            }
            Command::Compare => participant.compare(request),
            // A running attempt receives its own requests, so these come after its end.
            Command::Release => Err(format!(
                "its hold has reached mainstem.backup.max.hold.ms, {:?}",
                participant.config.mainstem_backup_max_hold_ms
            )),
            Command::Upload | Command::Cancel => continue,
        };
        let _ = sender.send(response);
    }
}

impl Participant {
    /// Returns the next request of the current coordinator, and refuses those of others.
    async fn receive(&mut self) -> Option<Call> {
        if let Some(call) = self.next.take() {
            return Some(call);
        }

        loop {
            let (request, sender) = self.calls.recv().await?;
            if messages::coordinator(&self.node.image()) == Some(request.coordinator) {
                return Some((request, sender));
            }
            let _ = sender.send(Err("it knows another coordinator".to_owned()));
        }
    }

    /// Waits for the next step of an attempt. Any other request ends the attempt.
    async fn await_request(
        &mut self,
        expected: Request,
        deadline: Instant,
    ) -> Option<oneshot::Sender<Response>> {
        self.next = timeout_at(deadline, self.receive()).await.ok()?;
        self.next
            .take_if(|(request, _)| *request == expected)
            .map(|(_, sender)| sender)
    }

    fn led_partitions(&self) -> Vec<Arc<Partition>> {
        self.topics
            .load()
            .iter()
            .flat_map(|topic| topic.partitions.values())
            .cloned()
            .collect()
    }

    /// Returns the [`LeaderState`], or why one of the partitions cannot be backed up now.
    fn leader_state(&self, partitions: &[Arc<Partition>]) -> Response {
        for partition in partitions {
            let name = partition.log.partition();
            if !partition.is_settled() {
                return Err(format!(
                    "{name} has a new leader or has lost records, and waits for its replicas"
                ));
            }
            if partition.log.is_tiered() && manifest(partition).is_none() {
                return Err(format!(
                    "{name} has not read its manifest from tiered storage yet"
                ));
            }
        }

        let state = LeaderState {
            fingerprint: fingerprint(partitions),
            metadata_offset: self.node.applied_offset(),
        };
        Ok(state.to_string())
    }

    /// Fails unless the logs are as in the attempt that the request names.
    fn compare(&mut self, request: Request) -> Response {
        let now_ms = self.node.now_ms();
        let partitions = self.led_partitions();
        let logs: Vec<_> = partitions
            .iter()
            .map(|it| LogExtent::of_partition(it))
            .collect();
        let last = self
            .last_cut
            .as_mut()
            .filter(|last| last.request == request);
        let last = last.ok_or("it has taken part in another attempt")?;

        // This request shows that the previous one has succeeded on all brokers.
        if let Some(compared_ms) = last.compared_ms.take() {
            self.status.lock().note_idle(request.point, compared_ms);
        }

        if last.logs != logs {
            return Err("a log has changed".to_owned());
        }
        last.compared_ms = Some(now_ms);
        Ok(String::new())
    }

    /// Holds all partitions until the coordinator releases them. Returns their logs at that moment.
    async fn cut(
        &mut self,
        request: Request,
        sender: oneshot::Sender<Response>,
    ) -> Option<Vec<LogCut>> {
        if StorageBug::BackupWithoutHold.is_planted() {
            tokio::time::sleep(Duration::from_millis(200) * self.node.node_id.0.unsigned_abs())
                .await;
        }

        let hold = Hold(self.led_partitions());
        let begun = Instant::now();

        // This is also checked before the hold: a leader that was not settled then may have had too
        // low a high watermark.
        let before = fingerprint(&hold.0);
        let is_settled = self.leader_state(&hold.0);
        let cuts = hold.0.iter().map(|partition| cut(partition)).collect();
        sender
            .send(is_settled.and_then(|_| self.leader_state(&hold.0)))
            .ok()?;
        if StorageBug::BackupWithoutHold.is_planted() {
            drop(Hold(hold.0.clone()));
        }

        let deadline = begun + self.config.mainstem_backup_max_hold_ms;
        let sender = self
            .await_request(request.with(Command::Release), deadline)
            .await;

        // A partition that this broker has begun to lead meanwhile was not held.
        let is_unchanged = fingerprint(&self.led_partitions()) == before
            && hold.0.iter().all(|partition| partition.leads());
        drop(hold);
        self.status.lock().last_hold = begun.elapsed();

        let response = if is_unchanged {
            Ok(String::new())
        } else {
            Err("a leader has changed".to_owned())
        };
        sender?.send(response).ok()?;
        is_unchanged.then_some(cuts)
    }

    /// Uploads the logs. The upload runs only while a request of the coordinator waits for it.
    async fn upload(
        &mut self,
        request: Request,
        uploader: &mut Uploader,
        cuts: Vec<LogCut>,
    ) -> Option<()> {
        let now_ms = self.node.now_ms();
        let mut upload = Box::pin(uploader.upload(
            request.point,
            cuts,
            self.config.retained_since_ms(now_ms)..now_ms,
        ));

        loop {
            let deadline = Instant::now() + COORDINATOR_TIMEOUT;
            let sender = self
                .await_request(request.with(Command::Upload), deadline)
                .await?;

            let Ok(uploaded) = timeout(POLL_WAIT, &mut upload).await else {
                // An empty response makes the coordinator ask again.
                sender.send(Ok(String::new())).ok()?;
                continue;
            };

            let response = uploaded
                .map(|index| index.to_string())
                .map_err(|error| error.to_string());
            return sender.send(response).ok();
        }
    }
}

/// Pins and holds a partition, and returns the part of its log that goes into the point.
///
/// The order matters: the pin keeps what the manifest lacks, and a later high watermark is beyond
/// both the manifest and the start.
fn cut(partition: &Partition) -> LogCut {
    let pin = Arc::new(partition.log.pin());
    let tiered = manifest(partition).inspect(|manifest| pin.release_below(manifest.end));
    LogCut {
        partition: (partition.topic_id, partition.index),
        pin,
        leader_epoch: partition.leader_epoch(),
        start: partition.log.earliest_offset(),
        end: partition.hold(),
        tiered,
    }
}

fn manifest(partition: &Partition) -> Option<Arc<tier::Manifest>> {
    partition
        .tier
        .get()?
        .manifest()
        .filter(|_| partition.log.is_tiered())
}

fn fingerprint(partitions: &[Arc<Partition>]) -> u64 {
    partitions.iter().fold(0, |all, partition| {
        all ^ messages::fingerprint(
            partition.topic_id,
            partition.index,
            partition.leader_epoch(),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestServer;
    use protocol::ProduceRequest;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_hold_delays_the_commit_and_not_the_append() {
        let server = TestServer::start(&[("mainstem.durability", "os")]).await;
        let mut producer = server.connect();
        producer.create("t", 1);
        let partition = server.services().topics.partition("t", 0).unwrap();
        let hold = Hold(vec![partition.clone()]);
        let end = cut(&partition).end;
        producer.send(
            9,
            &ProduceRequest {
                acks: -1,
                ..testkit::produce_request("t", 0, testkit::batch(&["x"]))
            },
        );
        testkit::eventually("the leader could commit", || {
            partition
                .inspect(replication::Leader::high_watermark)
                .filter(|new| *new > end)
        });
        assert_eq!(partition.high_watermark(), end);
        assert!(!producer.has_bytes_within(Duration::from_millis(20)));
        drop(hold);
        assert_eq!(
            producer.receive::<ProduceRequest>(9).1.responses[0].partition_responses[0].error_code,
            0
        );
    }
}
