//! Looks up topics in the background, once for all calls that wait for the same topic.
//!
//! A call can have less time than a response takes. So the lookup continues without it, and a later
//! call finds the topic. It repeats failed attempts only while somebody waits for the topic or has
//! asked for it since the last attempt. However many calls fail, brokers get no more requests than
//! the back-off allows.
use super::{Cluster, OnUnknownTopic};
use crate::{
    Error, Topic,
    future::{BoxFuture, boxed},
};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::sync::watch;

#[derive(Debug, Default)]
pub(super) struct Lookups(Mutex<HashMap<LookupKey, Lookup>>);

/// A topic with at least this number of partitions.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct LookupKey {
    topic: Arc<str>,
    partitions: usize,
    on_unknown: OnUnknownTopic,
}

/// A lookup that is in progress.
#[derive(Debug)]
struct Lookup {
    progress: watch::Receiver<Progress>,
    /// Whether somebody has asked for the topic since the last attempt began.
    is_wanted: bool,
}

#[derive(Clone, Debug)]
enum Progress {
    /// In progress, with the error of the last attempt if there was one.
    Looking(Option<Error>),
    Ended(Result<Arc<Topic>, Error>),
}

impl LookupKey {
    pub(super) fn new(topic: &str, partitions: usize, on_unknown: OnUnknownTopic) -> Self {
        Self {
            topic: topic.into(),
            partitions,
            on_unknown,
        }
    }
}

impl Lookups {
    fn lock(&self) -> MutexGuard<'_, HashMap<LookupKey, Lookup>> {
        self.0
            .lock()
            .expect("nothing panics while it holds this lock")
    }
}

/// Waits for the topic, at most for `timeout`.
pub(super) fn wait(
    cluster: &Cluster,
    wanted: LookupKey,
    timeout: Duration,
) -> BoxFuture<'_, Result<Arc<Topic>, Error>> {
    Box::pin(async move {
        let mut progress = join(cluster, &wanted);
        let ended = progress.wait_for(|progress| matches!(progress, Progress::Ended(_)));
        let seen = tokio::time::timeout(timeout, ended)
            .await
            .map(|seen| seen.map(|seen| seen.clone()));
        let last = match seen {
            Ok(Ok(Progress::Ended(result))) => return result,
            _ => match &*progress.borrow() {
                Progress::Ended(result) => return result.clone(),
                Progress::Looking(last) => last.clone(),
            },
        };
        Err(match last {
            // This error needs no context.
            Some(missing @ Error::UnknownPartition { .. }) => missing,
            last => {
                let nothing = || Error::Awaited {
                    what: format!("metadata of topic `{}`", wanted.topic),
                };
                Error::GaveUp {
                    after: timeout,
                    last: Box::new(last.unwrap_or_else(nothing)),
                }
            }
        })
    })
}

fn join(cluster: &Cluster, wanted: &LookupKey) -> watch::Receiver<Progress> {
    let mut lookups = cluster.0.lookups.lock();
    if let Some(lookup) = lookups.get_mut(wanted)
        // The runtime of the lookup may have ended.
        && lookup.progress.has_changed().is_ok()
    {
        lookup.is_wanted = true;
        return lookup.progress.clone();
    }

    let (report, progress) = watch::channel(Progress::Looking(None));
    lookups.insert(
        wanted.clone(),
        Lookup {
            progress: progress.clone(),
            is_wanted: false,
        },
    );
    tokio::spawn(boxed(look(cluster.clone(), wanted.clone(), report)));
    progress
}

async fn look(cluster: Cluster, wanted: LookupKey, report: watch::Sender<Progress>) {
    let mut failures = 0;
    loop {
        let error = match attempt(&cluster, &wanted).await {
            Err(error)
                if error.is_retriable() || matches!(error, Error::UnknownPartition { .. }) =>
            {
                error
            }
            ended => {
                cluster.0.lookups.lock().remove(&wanted);
                report.send_replace(Progress::Ended(ended));
                return;
            }
        };
        tracing::debug!(topic = %wanted.topic, %error, "will ask for the topic again");
        report.send_replace(Progress::Looking(Some(error)));
        failures += 1;
        tokio::time::sleep(cluster.config().backoff.wait(failures, rand::random())).await;

        let mut lookups = cluster.0.lookups.lock();
        let Some(lookup) = lookups.get_mut(&wanted) else {
            return;
        };

        // One receiver belongs to the map.
        if !std::mem::take(&mut lookup.is_wanted) && report.receiver_count() <= 1 {
            lookups.remove(&wanted);
            return;
        }
    }
}

async fn attempt(cluster: &Cluster, wanted: &LookupKey) -> Result<Arc<Topic>, Error> {
    let topic = cluster
        .request_topic(Duration::MAX, &wanted.topic, wanted.on_unknown)
        .await?;
    if topic.partitions.len() < wanted.partitions {
        let partition = i32::try_from(wanted.partitions - 1).unwrap_or(i32::MAX);
        cluster.partition_of(&topic, partition)?;
    }
    Ok(topic)
}
