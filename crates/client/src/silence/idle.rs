//! Watches a broker while fetches wait for seconds, because those would be overdue long after a failover.
//!
//! One task probes the broker, and asks witnesses only if it does not respond. All clients of the process share that task, because
//! a SQL server can have thousands of idle queries, each with its own client.
use super::{OVERDUE_AFTER, SilenceDetector};
use crate::{Metadata, future::boxed};
use base::NodeId;
use std::{
    future::pending,
    sync::{Arc, Mutex, Weak},
    time::{Duration, Instant},
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(1);

static WATCHES: Mutex<Vec<Weak<BrokerWatch>>> = Mutex::new(Vec::new());

struct BrokerWatch {
    id: NodeId,
    /// The metadata from the start of the watch.
    known: Arc<Metadata>,
    is_gone: watch::Sender<bool>,
}

/// Returns when the broker has left the cluster.
pub(super) async fn until_gone(detector: &Arc<SilenceDetector>, id: NodeId, known: &Arc<Metadata>) {
    if !known.brokers.contains_key(&id) {
        return pending().await;
    }
    // A watch ends with the client or the runtime that began it. Another client then begins the next.
    while subscribe(detector, id, known).wait_for(|is_gone| *is_gone).await.is_err() {
        sleep(OVERDUE_AFTER).await;
    }
    detector.remove(id, Instant::now());
}

fn subscribe(detector: &Arc<SilenceDetector>, id: NodeId, known: &Arc<Metadata>) -> watch::Receiver<bool> {
    let mut watches = WATCHES.lock().expect("nothing panics while it holds this lock");
    watches.retain(|it| it.strong_count() > 0);
    if let Some(found) = watches.iter().filter_map(Weak::upgrade).find(|it| it.id == id && it.matches(known))
    {
        return found.is_gone.subscribe();
    }
    let (is_gone, receiver) = watch::channel(false);
    let new = Arc::new(BrokerWatch { id, known: known.clone(), is_gone });
    watches.push(Arc::downgrade(&new));
    drop(watches);
    tokio::spawn(boxed(new.run(Arc::downgrade(detector))));
    receiver
}

impl BrokerWatch {
    /// Whether this metadata is of the same cluster, and has the broker at the same address.
    fn matches(&self, other: &Metadata) -> bool {
        let [ours, theirs] = [&*self.known, other].map(|it| it.brokers.get(&self.id).map(|it| &it.address));
        self.known.cluster_id == other.cluster_id && ours == theirs
    }

    /// Probes until the broker is gone, or no fetch waits.
    async fn run(self: Arc<Self>, detector: Weak<SilenceDetector>) {
        let mut known = self.known.clone();
        loop {
            sleep(OVERDUE_AFTER).await;
            loop {
                let Some(detector) = detector.upgrade().filter(|_| !self.is_gone.is_closed()) else { return };
                known = Some(detector.metadata()).filter(|it| self.matches(it)).unwrap_or(known);
                detector.probe_one_of(&[self.id], &known, PROBE_INTERVAL);
                if !detector.state().witnesses.is_unresponsive(Instant::now(), self.id) {
                    break;
                }
                if timeout(PROBE_INTERVAL, detector.until_gone(vec![self.id], known.clone())).await.is_ok() {
                    self.is_gone.send_replace(true);
                    return;
                }
            }
        }
    }
}
