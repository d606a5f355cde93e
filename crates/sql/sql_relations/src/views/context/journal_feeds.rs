//! Reads each journal once for all views of this server, for as long as one of them runs.
use client::{
    Cluster, Consumer, TopicPartition,
    admin::IsolationLevel,
    consumer::{Config, End, OnOutOfRange, Start},
};
use parking_lot::Mutex;
use sql_views::JournalFeed;
use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};
use streams::InputRecord;
use table::{Moment, TopicIdentity};
use tokio::time::{Instant, sleep};

const POLL_TIMEOUT: Duration = Duration::from_secs(1);
const IDLE_FETCH_WAIT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct JournalFeeds(Mutex<BTreeMap<TopicIdentity, Weak<JournalFeed>>>);

impl JournalFeeds {
    /// Must be called on the server's runtime.
    pub(crate) fn open(&self, cluster: &Cluster, journal: &TopicIdentity) -> Arc<JournalFeed> {
        let mut feeds = self.0.lock();
        if let Some(feed) = feeds.get(journal).and_then(Weak::upgrade) {
            return feed;
        }

        let feed = Arc::default();
        feeds.retain(|_, it| it.strong_count() > 0);
        feeds.insert(journal.clone(), Arc::downgrade(&feed));

        let at = TopicPartition::new(journal.name.as_str(), 0);
        tokio::spawn(keep_reading(cluster.clone(), at, Arc::downgrade(&feed)));
        feed
    }

    /// Returns the moment at an offset, if that is the latest one which this server has read.
    pub(crate) fn moment_at(&self, journal: &TopicIdentity, offset: i64) -> Option<Moment> {
        let feed = self.0.lock().get(journal)?.upgrade()?;
        feed.moment_at(offset)
    }
}

async fn keep_reading(cluster: Cluster, at: TopicPartition, feed: Weak<JournalFeed>) {
    while let Err(error) = Box::pin(read(&cluster, &at, &feed)).await {
        match feed.upgrade() {
            Some(feed) => feed.interrupt(),
            None => return,
        }

        // If the cause lasts, the views meet it too, and report it.
        tracing::debug!("each view fetches {at} itself for now: {error}");
        sleep(RETRY_INTERVAL).await;
    }
}

/// Returns when no view is left.
async fn read(
    cluster: &Cluster,
    at: &TopicPartition,
    feed: &Weak<JournalFeed>,
) -> table::Result<()> {
    let config = Config {
        isolation: IsolationLevel::ReadCommitted,
        on_out_of_range: OnOutOfRange::Fail,
        allow_auto_create_topics: false,
        ..Config::default()
    };
    let mut consumer = Consumer::new(cluster, config);
    consumer.set_idle_max_wait(IDLE_FETCH_WAIT);
    consumer
        .assign(&[(at.clone(), Start::Latest)], End::Never)
        .await?;

    let began = Instant::now();
    while let Some(feed) = feed.upgrade() {
        if let Some(position) = consumer.position(at) {
            feed.advance(position.offset, began.elapsed().as_millis() as i64);
        }

        let Some(batch) = consumer.poll(POLL_TIMEOUT).await? else {
            continue;
        };
        for record in batch.into_records() {
            let record = record?;
            if let Some(moment) = Moment::read(record.key.as_deref(), record.value.as_deref())? {
                let input = InputRecord {
                    offset: record.offset,
                    key: record.key,
                    value: record.value,
                    ..InputRecord::default()
                };
                feed.take_moment(input, moment);
            }
        }
    }
    Ok(())
}
