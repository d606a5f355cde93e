//! Takes this broker's replicas out of the in-sync replicas when [`DiskWatch`] says so.
use super::{
    Key, LeaderTasks,
    disk_watch::{DiskFault, DiskWatch, Suspect},
    hand_over,
};
use ::metadata::MetadataImage;
use std::time::{Duration, Instant};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl LeaderTasks {
    /// Runs until it is aborted.
    pub(super) async fn leave_failing_disks(self) {
        let mut watch = DiskWatch::default();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let before = self.node.image();
            let leaving = watch.judge(&self.suspects(&before), Instant::now());
            let Some((first, fault)) = leaving.first() else {
                continue;
            };
            self.report_fault(*first, *fault, leaving.len());

            for replicas in leaving.chunks(hand_over::MAX_REPLICAS) {
                let lost = replicas.iter().map(|(key, _)| hand_over::lost(*key));
                self.assign_directories(lost.collect()).await;
            }

            // A request that has failed is repeated with the next check.
            let after = self.node.image();
            for (key, _) in leaving {
                if self.leads(&before, key) && !self.leads(&after, key) {
                    watch.note_hand_over(key, Instant::now());
                }
            }
        }
    }

    fn suspects(&self, image: &MetadataImage) -> Vec<Suspect> {
        let mut suspects = Vec::new();
        for topic in self.topics.load_full().iter() {
            let min_in_sync = usize::try_from(topic.config.min_insync_replicas).unwrap_or(1);
            for (index, log) in topic.logs() {
                // The end comes first, so that an append in between does not look like a wait.
                let end = log.log_end_offset();
                let has_refused = log.take_full_disk_refusal();
                if !has_refused && log.durable_end_offset() >= end {
                    continue;
                }

                let key = (topic.id, index);
                let in_sync = image
                    .partition(topic.id, index)
                    .filter(|known| known.isr.contains(&self.node.node_id));
                suspects.extend(in_sync.map(|known| Suspect {
                    key,
                    is_leader: self.leads(image, key),
                    has_refused,
                    flushed: log.flushed_offset(),
                    is_dispensable: known.isr.len() > min_in_sync,
                }));
            }
        }
        suspects
    }

    fn leads(&self, image: &MetadataImage, (topic, index): Key) -> bool {
        image
            .partition(topic, index)
            .is_some_and(|known| known.leader == Some(self.node.node_id))
    }

    fn report_fault(&self, (topic, index): Key, fault: DiskFault, partitions: usize) {
        let topics = self.topics.load();
        let Some(log) = topics.by_id(topic).and_then(|topic| topic.log(index)) else {
            return;
        };
        let cause = match fault {
            DiskFault::Full => "has no room",
            DiskFault::Stalled => "does not finish a flush",
        };
        tracing::warn!(
            directory = %log.directory_path().display(), partition = %log.partition(), partitions,
            "the disk {cause}, so the other replicas go on without this broker"
        );
    }
}
