//! Watches a broker while fetches wait for seconds, because those would be overdue long after a
//! failover.
//!
//! One task probes the broker, and asks witnesses only if it does not respond. All clients of the
//! process share that task, because a SQL server can have thousands of idle queries, each with its
//! own client.
use super::{OVERDUE_AFTER, SilenceDetector};
use crate::{Broker, Metadata, future::boxed};
use base::NodeId;
use std::{
    future::pending,
    sync::{Arc, Mutex, Weak},
    time::{Duration, Instant},
};
use tokio::{sync::watch, time::sleep};

pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(1);

static WATCHES: Mutex<Vec<Weak<BrokerWatch>>> = Mutex::new(Vec::new());

struct BrokerWatch {
    id: NodeId,
    /// The metadata from the start of the watch.
    known: Arc<Metadata>,
    /// Gets the remaining brokers when this one is gone.
    remaining: watch::Sender<Vec<Broker>>,
}

/// Returns when the broker has left the cluster.
pub(super) async fn until_gone(detector: &Arc<SilenceDetector>, id: NodeId, known: &Arc<Metadata>) {
    if !known.brokers.contains_key(&id) {
        return pending().await;
    }
    // A watch ends with the client or the runtime that began it. Another client then begins the
    // next.
    let mut remaining = subscribe(detector, id, known);
    while remaining.changed().await.is_err() {
        sleep(OVERDUE_AFTER).await;
        remaining = subscribe(detector, id, known);
    }
    detector.learn_brokers(remaining.borrow().clone());
    detector.remove(id, Instant::now());
}

fn subscribe(
    detector: &Arc<SilenceDetector>,
    id: NodeId,
    known: &Arc<Metadata>,
) -> watch::Receiver<Vec<Broker>> {
    let mut watches = WATCHES
        .lock()
        .expect("nothing panics while it holds this lock");
    watches.retain(|it| it.strong_count() > 0);
    if let Some(found) = watches
        .iter()
        .filter_map(Weak::upgrade)
        .find(|it| it.id == id && it.matches(known))
    {
        return found.remaining.subscribe();
    }

    let (remaining, receiver) = watch::channel(Vec::new());
    let new = Arc::new(BrokerWatch {
        id,
        known: known.clone(),
        remaining,
    });
    watches.push(Arc::downgrade(&new));
    drop(watches);
    tokio::spawn(boxed(new.run(Arc::downgrade(detector))));
    receiver
}

impl BrokerWatch {
    /// Whether this metadata is of the same cluster, and has the broker at the same address.
    fn matches(&self, other: &Metadata) -> bool {
        let [ours, theirs] =
            [&*self.known, other].map(|it| it.brokers.get(&self.id).map(|it| &it.address));
        self.known.cluster_id == other.cluster_id && ours == theirs
    }

    /// Probes until the broker is gone, or no fetch waits.
    async fn run(self: Arc<Self>, detector: Weak<SilenceDetector>) {
        let mut known = self.known.clone();
        loop {
            sleep(OVERDUE_AFTER).await;
            let Some(detector) = detector.upgrade().filter(|_| !self.remaining.is_closed()) else {
                return;
            };

            known = Some(detector.metadata())
                .filter(|it| self.matches(it))
                .unwrap_or(known);
            let is_suspect = || {
                detector.probe_one_of(&[self.id], &known, PROBE_INTERVAL);
                !self.remaining.is_closed()
                    && detector
                        .state()
                        .witnesses
                        .is_unresponsive(Instant::now(), self.id)
            };

            let cleared = async {
                while is_suspect() {
                    sleep(PROBE_INTERVAL).await;
                }
            };
            tokio::select! {
                biased;
                () = cleared => {}
                () = detector.clone().until_gone(vec![self.id], known.clone()) => {
                    self.remaining.send_replace(detector.metadata().brokers.values().cloned().collect());
                    return;
                }
            }
        }
    }
}
