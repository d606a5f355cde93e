//! Looks up the settings of topics, and turns on their flushes.
use super::{brokers::pause, kafka::validate_topic};
use base::CollectOrdered;
use client::{
    Admin, Cluster, Error, ErrorCode,
    admin::{ConfigEntry, DescribeConfigsOptions, Resource},
};
use parking_lot::Mutex;
use sql_catalog::engine::NewTopic;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

type TopicSettings = BTreeMap<String, String>;

/// Returns all settings of a topic, also its defaults.
pub async fn topic_settings(cluster: &Cluster, topic: &str) -> Result<TopicSettings, Error> {
    let resource = [Resource::Topic(topic.to_owned())];
    let described = Admin::new(cluster)
        .describe_configs(&resource, &DescribeConfigsOptions::default())
        .await;
    described.only().map(by_name)
}

/// Like [`topic_settings`], but the result is empty if the cluster hides them from this server. An
/// outage is an error, because a guessed retention can lose records.
pub async fn visible_settings(cluster: &Cluster, topic: &str) -> Result<TopicSettings, Error> {
    match topic_settings(cluster, topic).await {
        Err(error) if is_lasting_refusal(&error) => Ok(TopicSettings::new()),
        outcome => outcome,
    }
}

/// Returns the settings that a new topic would get. They are empty if the cluster hides them, or
/// refuses the validation. An outage is an error.
pub(crate) async fn prospective_settings(
    cluster: &Cluster,
    topic: &NewTopic,
) -> Result<TopicSettings, Error> {
    let admin = Admin::new(cluster);
    let validated = match validate_topic(&admin, topic).await {
        // Another server has just created it, perhaps with settings that hide the defaults.
        Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) => {
            let twin = NewTopic {
                name: format!("{}-validation", topic.name),
                ..topic.clone()
            };
            validate_topic(&admin, &twin).await
        }
        outcome => outcome,
    };

    match validated {
        Ok(validated) => Ok(validated.configs.map(by_name).unwrap_or_default()),
        Err(error) if error.is_retriable() || error.is_timeout() => Err(error),
        Err(_) => Ok(TopicSettings::new()),
    }
}

/// Has the brokers flush the topics that this server writes outside transactions. By default, a
/// power cut on all brokers takes the newest of such records.
#[derive(Default)]
pub struct FlushedTopics {
    /// By the name and the id of each topic.
    checked_at: Mutex<BTreeMap<(String, String), Instant>>,
}

impl FlushedTopics {
    /// A topic can get more replicas, and the server a right that it lacked.
    const CHECK_INTERVAL: Duration = Duration::from_secs(600);

    /// Call this before each write. A durability that somebody has chosen stays, and a refusal is
    /// only logged. An outage is an error.
    pub async fn ensure(&self, cluster: &Cluster, topic: &str, id: &str) -> Result<(), Error> {
        let key = (topic.to_owned(), id.to_owned());
        let is_recent = |at: &Instant| at.elapsed() < Self::CHECK_INTERVAL;
        if self.checked_at.lock().get(&key).is_some_and(is_recent) {
            return Ok(());
        }

        let settings = settings_when_known(cluster, topic).await?;
        let setting = |name| settings.get(name).map(String::as_str);
        match (setting("mainstem.durability"), setting("flush.messages")) {
            (Some("os" | "flush"), _) | (_, Some("1")) => {}
            (Some(_), _) => Admin::new(cluster).flush_definitions(topic).await,
            // The brokers are not Mainstem's, or they hide the settings.
            (None, _) => tracing::warn!(
                topic,
                "cannot make sure that the topic survives a power cut on all brokers; set \
                 `flush.messages=1` on it"
            ),
        }

        let mut checked_at = self.checked_at.lock();
        checked_at.retain(|_, at| is_recent(at));
        checked_at.insert(key, Instant::now());
        Ok(())
    }
}

/// Some brokers learn of a new topic a moment after the others.
async fn settings_when_known(cluster: &Cluster, topic: &str) -> Result<TopicSettings, Error> {
    const TIMEOUT: Duration = Duration::from_secs(5);

    let began = Instant::now();
    let is_unknown = |error: &Error| error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    loop {
        match visible_settings(cluster, topic).await {
            Err(error) if is_unknown(&error) && began.elapsed() < TIMEOUT => pause(began).await,
            outcome => return outcome,
        }
    }
}

fn by_name(entries: Vec<ConfigEntry>) -> TopicSettings {
    entries
        .into_iter()
        .filter_map(|entry| Some((entry.name, entry.value?)))
        .collect_map()
}

/// Whether the cluster would refuse the same request later, too.
fn is_lasting_refusal(error: &Error) -> bool {
    match error {
        Error::UnsupportedApi { .. } | Error::UnsupportedVersion { .. } => true,
        Error::Refused { code, .. } => matches!(
            *code,
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
                | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
                | ErrorCode::POLICY_VIOLATION
                | ErrorCode::INVALID_REQUEST
                | ErrorCode::UNSUPPORTED_VERSION
        ),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use testkit::{Fate, Proxy, TestBroker};

    fn new_topic() -> NewTopic {
        NewTopic {
            name: "new".to_owned(),
            partitions: 1,
            replicas: Some(1),
            configs: BTreeMap::new(),
        }
    }

    #[test]
    fn only_a_refusal_by_a_rule_is_lasting() {
        for (code, is_lasting) in [
            (ErrorCode::POLICY_VIOLATION, true),
            (ErrorCode::INVALID_REQUEST, true),
            (ErrorCode::UNKNOWN_SERVER_ERROR, false),
            (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, false),
        ] {
            let error = Error::Refused {
                subject: "topic".to_owned(),
                code,
                message: None,
            };
            assert_eq!(is_lasting_refusal(&error), is_lasting, "{error}");
        }
    }

    #[tokio::test]
    async fn an_outage_is_an_error() {
        let broker = TestBroker::start();
        broker.connect().create("known", 1);
        let proxy = Proxy::start(broker.address());
        let mut config = client::Config::new(vec![proxy.address().to_string().parse().unwrap()]);
        config.api_timeout = Duration::from_secs(2);
        let cluster = Cluster::connect(config).await.unwrap();

        proxy.set_rule(|_| Fate::LoseRequest);
        assert!(visible_settings(&cluster, "known").await.is_err());
        assert!(prospective_settings(&cluster, &new_topic()).await.is_err());
    }

    #[tokio::test]
    async fn a_server_without_rights_sees_no_settings() {
        let broker = TestBroker::with(&[(
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        )]);
        let cluster = Cluster::connect(broker.address().to_string())
            .await
            .unwrap();

        let visible = visible_settings(&cluster, "any").await;
        assert!(visible.unwrap().is_empty());
        let prospective = prospective_settings(&cluster, &new_topic()).await;
        assert!(prospective.unwrap().is_empty());
    }

    #[tokio::test]
    async fn a_topic_that_another_server_has_just_created_does_not_hide_the_defaults() {
        let broker = TestBroker::with(&[("log.retention.ms", "60000")]);
        broker
            .connect()
            .create_with("new", 1, &[("retention.ms", "-1")]);
        let cluster = Cluster::connect(broker.address().to_string())
            .await
            .unwrap();

        let settings = prospective_settings(&cluster, &new_topic()).await.unwrap();
        assert_eq!(settings["retention.ms"], "60000");
    }

    #[tokio::test]
    async fn a_new_topic_has_settings_although_brokers_are_missing_for_the_default_replicas() {
        let broker = TestBroker::with(&[
            ("default.replication.factor", "3"),
            ("log.retention.ms", "60000"),
        ]);
        let cluster = Cluster::connect(broker.address().to_string())
            .await
            .unwrap();

        let settings = prospective_settings(&cluster, &new_topic()).await.unwrap();
        assert_eq!(settings["retention.ms"], "60000");
    }
}
