//! All brokers lose power at once.
use super::{BROKERS, Cluster, index};
use base::Offset;
use replication::LogEnds;

impl Cluster {
    /// One broker or all of them lose power. Their logs are flushed, so they keep every record.
    pub(super) fn cut_power_of_flushed(&mut self, at: usize) {
        let victims = if self.random.percent(30) {
            0..BROKERS.len()
        } else {
            at..at + 1
        };
        for at in victims {
            self.cut_power(at, self.brokers[at].log.end());
        }
    }

    /// Cuts the power of a healthy cluster with flushed logs. It must go on without any one replica.
    pub(crate) fn return_without_one(&mut self) {
        let replicas = self.controller.partition().replicas.clone();
        if replicas.len() < 3 {
            return;
        }
        for at in 0..BROKERS.len() {
            self.cut_power(at, self.brokers[at].log.end());
        }

        let off = replicas[self.random.index(replicas.len())];
        for _ in 0..500 {
            self.round_without_faults(Some(index(off)));
            self.controller.expire_sessions(self.now);
            self.check();
        }

        let partition = self.controller.partition();
        let is_served = partition.isr.len() == replicas.len() - 1 && !partition.isr.contains(&off);
        assert!(is_served, "the others wait for broker {off}: {partition}");
    }

    /// Cuts the power of a healthy cluster, whose disks keep different parts of the newest records.
    /// What any of them has kept must survive.
    pub(crate) fn return_with_different_tails(&mut self) {
        let leader = index(self.controller.partition().leader.unwrap());
        let synced = self.brokers[leader].log.end();
        for _ in 0..10 {
            self.produce(leader);
        }
        self.settle();

        let mut longest = synced;
        for at in 0..BROKERS.len() {
            let end = self.brokers[at].log.end();
            let kept = self.random.between(synced.min(end), end);
            self.cut_power(at, kept);
            longest = longest.max(kept);
        }
        self.committed.truncate(longest.0 as usize);
        self.heal();
    }

    fn cut_power(&mut self, at: usize, kept: Offset) {
        let broker = &mut self.brokers[at];
        broker.stop();
        broker.is_recovered = true;
        broker.log.truncate(kept);
        broker.log.forget_high_watermark(broker.log.start());

        let id = broker.id;
        self.note(|| format!("broker {id} loses power, and has {kept} records"));
    }
}
