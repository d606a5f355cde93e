//! Finds out whether a Kafka cluster has transactions, and writes commands in them.
//!
//! All servers of a service write commands with the same transactional id, as those of ksqlDB do.
//! So a server that has initialized its producer and then finds no new command knows that its own
//! will be the next one. Otherwise its commit fails.
use super::interface::{ClusterError, CommandWrite};
use client::{
    Admin, Cluster, Consumer, Error, ErrorCode, Producer, TopicPartition,
    admin::{DescribeClusterOptions, DescribeConfigsOptions, IsolationLevel, Resource},
    consumer::{self, End, Start},
    producer::{self, Record},
    protocol::{ApiKey, FindCoordinatorRequest},
};
use sql_catalog::engine::Insertion;
use std::{
    hash::{BuildHasher, RandomState},
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// How long the coordinator may be unavailable, and how long servers may compete for the command
/// topic.
const TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// Returns whether producers can use this transactional id. An outage is an error, and never a no.
pub(crate) async fn are_allowed(
    cluster: &Cluster,
    transactional_id: &str,
) -> Result<bool, ClusterError> {
    let started = Instant::now();
    let mut backoff = FIRST_BACKOFF;
    loop {
        let error = match find_coordinator(cluster, transactional_id).await {
            Ok(is_allowed) => return Ok(is_allowed),
            Err(error) => error,
        };
        if !error.is_retriable() || started.elapsed() >= TIMEOUT {
            return Err(error.into());
        }

        // Mainstem's broker lowers the replication factor if it must, and has had the time for
        // that.
        let is_unavailable = error.code() == Some(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        if is_unavailable
            && backoff == MAX_BACKOFF
            && is_too_small(&Admin::new(cluster)).await.unwrap_or(false)
        {
            return Ok(false);
        }

        sleep(backoff).await;
        backoff = (backoff * 2).min(MAX_BACKOFF);
    }
}

async fn find_coordinator(cluster: &Cluster, transactional_id: &str) -> Result<bool, Error> {
    const TRANSACTION: i8 = 1;
    const LAST_WITH_ONE_KEY: i16 = 3;
    let connection = cluster.any().await?;

    // A broker that takes no markers can be in no transaction. Earlier versions of Mainstem's are
    // such brokers.
    if !connection.has(ApiKey::WriteTxnMarkers) {
        return Ok(false);
    }

    let request = FindCoordinatorRequest {
        key: transactional_id.into(),
        key_type: TRANSACTION,
        ..Default::default()
    };
    let version = connection.version_of::<FindCoordinatorRequest>(LAST_WITH_ONE_KEY)?;

    match ErrorCode(connection.request_in(&request, version).await?.error_code) {
        ErrorCode::NONE => Ok(true),
        // During a rolling upgrade, new brokers respond so for as long as an earlier one is
        // registered.
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => Ok(false),
        code => Err(Error::Refused {
            subject: "the transaction coordinator".to_owned(),
            code,
            message: None,
        }),
    }
}

/// Whether the cluster has too few brokers to create the topic of transactions, as a single Kafka
/// broker with default settings has.
async fn is_too_small(admin: &Admin) -> Result<bool, Error> {
    if admin
        .list_topics()
        .await?
        .iter()
        .any(|topic| &*topic.name == "__transaction_state")
    {
        return Ok(false);
    }

    let brokers = admin
        .describe_cluster(DescribeClusterOptions::default())
        .await?
        .brokers;
    let Some(broker) = brokers.first() else {
        return Ok(false);
    };

    let names = Some(vec!["transaction.state.log.replication.factor".to_owned()]);
    let options = DescribeConfigsOptions {
        names,
        ..<_>::default()
    };
    let entries = admin
        .describe_configs(&[Resource::Broker(broker.id.to_string())], &options)
        .await
        .only()?;
    let factor = entries
        .into_iter()
        .find_map(|entry| entry.value?.parse::<usize>().ok());
    Ok(factor.is_some_and(|factor| factor > brokers.len()))
}

/// Writes a command unless the topic has another one at `next_offset` or later.
pub(crate) async fn write_command(
    cluster: &Cluster,
    transactional_id: &str,
    command: &Insertion,
    next_offset: i64,
) -> Result<CommandWrite, ClusterError> {
    let mut writer = Writer {
        cluster,
        transactional_id,
        command,
        next_offset,
        may_be_committed: false,
        offset: None,
    };

    let started = Instant::now();
    let mut backoff = FIRST_BACKOFF;
    loop {
        match writer.attempt().await {
            Ok(Some(written)) => return Ok(written),
            Ok(None) => {}
            Err(error) if is_conflict(&error) && started.elapsed() < TIMEOUT => {
                // Two servers with the same backoff would fence each other again.
                let percent = RandomState::new().hash_one(backoff) % 100;
                sleep(backoff.mul_f64(0.5 + percent as f64 / 100.0)).await;
                backoff = (backoff * 2).min(MAX_BACKOFF);
            }
            Err(error) => {
                let doubt = if writer.may_be_committed {
                    "; check whether it was executed"
                } else {
                    ""
                };
                let cause = ClusterError::from(error);
                return Err(ClusterError(format!(
                    "Could not write the statement into the command topic: {cause}{doubt}"
                )));
            }
        }
    }
}

/// Whether another server's producer can be the cause of an error.
fn is_conflict(error: &Error) -> bool {
    use ErrorCode as E;
    error.code().is_some_and(|code| {
        [
            E::PRODUCER_FENCED,
            E::INVALID_PRODUCER_EPOCH,
            E::INVALID_TXN_STATE,
            E::TRANSACTION_ABORTABLE,
            // Kafka responds so to a commit that arrives while it fences the producer. A retry is
            // safe after any step, because each attempt first looks for its own record.
            E::UNKNOWN_SERVER_ERROR,
        ]
        .contains(&code)
    })
}

struct Writer<'a> {
    cluster: &'a Cluster,
    transactional_id: &'a str,
    command: &'a Insertion,
    next_offset: i64,
    /// Whether an earlier attempt has come as far as its commit.
    may_be_committed: bool,
    /// The offset that its record got, if the broker has said so.
    offset: Option<i64>,
}

impl Writer<'_> {
    /// Returns `None` if the command was committed at an unknown offset. The next attempt finds it.
    async fn attempt(&mut self) -> Result<Option<CommandWrite>, Error> {
        let config = producer::Config {
            transactional_id: Some(self.transactional_id.to_owned()),
            transaction_timeout: TIMEOUT,
            max_block: TIMEOUT,
            linger: Duration::ZERO,
            ..producer::Config::default()
        };

        // After this, all earlier transactions have ended.
        let mut producer = Producer::new(self.cluster, config)
            .init_transactions()
            .await?;
        if let Some(found) = self.newer_commands().await? {
            return Ok(Some(found));
        }

        let Insertion {
            topic,
            timestamp,
            key,
            value,
        } = self.command;
        let key = key.as_deref();
        let value = value.as_deref();
        let record = Record {
            topic,
            partition: Some(0),
            timestamp: Some(*timestamp),
            key,
            value,
            headers: &[],
        };

        let transaction = producer.begin().await?;
        let offset = transaction.send(record).await?.wait().await?.offset;

        // A commit that reports an error may still have succeeded.
        self.may_be_committed = true;
        self.offset = offset;
        transaction.commit().await?;
        Ok(offset.map(|offset| CommandWrite::Written(Some(offset))))
    }

    async fn newer_commands(&self) -> Result<Option<CommandWrite>, Error> {
        let config = consumer::Config {
            isolation: IsolationLevel::ReadCommitted,
            ..consumer::Config::default()
        };
        let mut consumer = Consumer::new(self.cluster, config);
        let at = TopicPartition::new(self.command.topic.as_str(), 0);
        consumer
            .assign(&[(at, Start::Offset(self.next_offset))], End::Latest)
            .await?;

        let mut found = None;
        while let Some(record) = consumer.next().await? {
            // Another server can have written an equal command.
            let is_own = match self.offset {
                Some(offset) => record.offset == offset,
                None => {
                    self.may_be_committed
                        && record.value.as_deref() == self.command.value.as_deref()
                }
            };
            if is_own {
                return Ok(Some(CommandWrite::Written(Some(record.offset))));
            }
            found = Some(CommandWrite::Outdated {
                last_offset: record.offset,
            });
        }
        Ok(found)
    }
}
