//! Creates and deletes the topics of stored tables.
use super::journals::StoredTables;
use client::{
    Admin, ErrorCode,
    admin::{CreateOptions, NewTopic},
    restores::highest_epoch,
};
use postgres_wire::codes;
use query::{Error, Result, SqlState};
use sql_catalog::engine::find_setting;
use sql_runtime::cluster::{
    brokers::{extent, topic_id},
    topic_settings::visible_settings,
};
use std::time::Duration;
use table::{TopicIdentity, reservation};
use tokio::time::{Instant, sleep};

const SETTINGS: [(&str, &str); 5] = [
    ("cleanup.policy", "compact"),
    // A reader that is less than an hour behind meets no compaction.
    ("min.compaction.lag.ms", "3600000"),
    // A view or a consumer that pauses for less than a week misses no deletion.
    ("delete.retention.ms", "604800000"),
    // The last segment is never compacted, and a server reads all of it after its start.
    ("segment.bytes", "16777216"),
    // Kafka's default, which the largest row needs, whatever the brokers have.
    ("max.message.bytes", "1048588"),
];

const NEW_TOPIC_TIMEOUT: Duration = Duration::from_secs(30);
const NEW_TOPIC_BACKOFF: Duration = Duration::from_millis(50);

impl StoredTables {
    /// Returns the journal of a schema, which the first table creates.
    pub async fn provide_journal(&self, schema: &str) -> Result<TopicIdentity> {
        // The ACLs for persistent queries cover this name, but no id of theirs has a dot.
        let name = format!("{}journal.{schema}", self.applications()?.prefix());

        let is_allowed = self.environment.cluster.allows_transactions(&name).await;
        if !is_allowed.map_err(|error| Error::new(codes::SYSTEM_ERROR, error))? {
            let message = "tables need transactions, which this server cannot use";
            return Err(
                Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(format!(
                    "Check transaction.state.log.replication.factor on the brokers, and that the \
                 server may write the transactional id {name}."
                )),
            );
        }

        match self.create_topic(&name, Some(&name)).await? {
            Some(created) => Ok(created),
            None => self.identity(&name).await,
        }
    }

    /// Returns `None` if the topic exists. A table deletes its topic, so it adopts none.
    /// With a journal, only the writer of that may write it.
    pub async fn create_topic(
        &self,
        name: &str,
        journal: Option<&str>,
    ) -> Result<Option<TopicIdentity>> {
        let setting = |name| find_setting(&self.environment.settings, name);
        let min_replicas = setting("ksql.internal.topic.min.insync.replicas")
            .map(|it| ("min.insync.replicas", it));
        let configs = SETTINGS.into_iter().chain(min_replicas);
        let topic = NewTopic {
            name: name.to_owned(),
            partitions: Some(1),
            replication_factor: setting("ksql.internal.topic.replicas")
                .and_then(|it| it.parse().ok()),
            assignment: Vec::new(),
            configs: configs
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
        };

        let admin = self.admin()?;
        let created = match journal {
            Some(journal) => Box::pin(reservation::create(&admin, &topic, journal)).await,
            None => admin
                .create_topic(&topic, CreateOptions::default())
                .await
                .map(drop),
        };
        match created {
            Ok(()) => self.identity(name).await.map(Some),
            Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Ok(None),
            Err(error) => Err(failed(error)),
        }
    }

    /// Deletes a topic, unless another one has taken its name. Returns its last leader epoch.
    pub async fn delete_topic(&self, topic: &TopicIdentity) -> Result<Option<i32>> {
        let admin = self.admin()?;
        let outcome = match admin.describe_topic(&topic.name).await {
            Ok(found) if table::log_id::of(&found) == topic.id => {
                let deleted = admin.delete_topic(&topic.name).await;
                deleted.map(|()| Some(highest_epoch(&found)))
            }
            other => other.map(|_| None),
        };

        match outcome {
            Err(error) if is_unknown(&error) => Ok(None),
            outcome => outcome.map_err(failed),
        }
    }

    /// Opens the topic of a table to other writers if it is empty, so that a view can adopt it.
    pub async fn release_if_empty(&self, topic: &TopicIdentity) -> Result<()> {
        let cluster = self.applications()?.cluster();
        if topic_id(cluster, &topic.name).await?.as_ref() == Some(&topic.id)
            && extent(cluster, &topic.name).await?.ends == [0]
        {
            reservation::release(cluster, topic).await?;
        }
        Ok(())
    }

    /// Waits until the brokers know a new topic.
    pub(crate) async fn identity(&self, name: &str) -> Result<TopicIdentity> {
        let began = Instant::now();
        loop {
            match self.admin()?.describe_topic(name).await {
                Ok(found) => {
                    return Ok(TopicIdentity {
                        name: name.to_owned(),
                        id: table::log_id::of(&found),
                    });
                }
                Err(error) if is_unknown(&error) && began.elapsed() < NEW_TOPIC_TIMEOUT => {
                    sleep(NEW_TOPIC_BACKOFF).await;
                }
                Err(error) => return Err(failed(error)),
            }
        }
    }

    /// Returns a topic that was made for a table and never got a record, as a crash leaves it.
    pub async fn abandoned_topic(&self, name: &str) -> Result<Option<TopicIdentity>> {
        let cluster = self.applications()?.cluster();
        let settings = visible_settings(cluster, name).await.map_err(failed)?;
        let is_for_table = SETTINGS
            .iter()
            .all(|(key, value)| settings.get(*key).is_some_and(|it| it == value));
        if !is_for_table || extent(cluster, name).await?.ends != [0] {
            return Ok(None);
        }
        self.identity(name).await.map(Some)
    }

    fn admin(&self) -> Result<Admin> {
        Ok(Admin::new(self.applications()?.cluster()))
    }
}

fn is_unknown(error: &client::Error) -> bool {
    error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

fn failed(error: client::Error) -> Error {
    table::Error::Cluster(error).into()
}
