//! Positions of connectors: how far each has read, and how to set that by hand.

use super::connect::{Connect, REQUEST_TIMEOUT};
use crate::{
    Error,
    catalogue::Kind,
    config_def::Settings,
    distributed::{
        connector_offsets::{self, TransactionalOffsets},
        link::GroupLink,
    },
    herder::{Connector, Request, Target},
    record::{Document, SourceOffsets},
    runtime::{
        admission::admit,
        clients::group,
        losses::Losses,
        messages::{Message, Problem, ask},
        offsets::{Changes, OffsetStore},
    },
    settings::exactly_once::Boundary,
};
use base::{ColdSort, CollectOrdered};
use client::{Admin, ErrorCode, TopicPartition, admin::CommittedOffset};
use connect_api::record::document;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::time::timeout;
use web::Operation;

/// A position in a source or in a topic, as the REST API shows it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Position {
    /// The source partition, or the topic and partition of a sink.
    pub partition: Option<Document>,
    /// `None` forgets the position.
    pub offset: Option<Document>,
}

impl Connect {
    /// Returns the committed positions of a connector.
    pub async fn offsets(&self, name: &str) -> Result<Vec<Position>, Problem> {
        let connector = self.connector(name).await?;
        if connector.kind == Kind::Source {
            let read = async {
                // Only a topic of its own needs the connector's settings.
                let needs_settings = self.exactly_once().is_some()
                    || connector.config.contains_key("offsets.storage.topic");
                let settings = if needs_settings {
                    admit(&self.shared, &connector.config).await?;
                    self.shared.resolve(&connector.config).await?
                } else {
                    Settings::new()
                };
                self.offset_store(&settings)
                    .await?
                    .read(name)
                    .await?
                    .parse()
            };

            let offsets = in_time(Box::pin(read)).await?;
            let position = |(partition, offset): (Arc<Document>, Document)| Position {
                partition: Some((*partition).clone()),
                offset: Some(offset),
            };
            let mut positions: Vec<_> = offsets.into_iter().map(position).collect();
            positions.cold_sort_by_key(|position| format!("{:?}", position.partition));
            return Ok(positions);
        }

        let (admin, group) = self.consumer_group(name, &connector).await?;
        let committed = match admin.group_offsets(&group).await {
            Ok(committed) => committed,
            Err(client::Error::Refused {
                code: ErrorCode::GROUP_ID_NOT_FOUND,
                ..
            }) => Default::default(),
            Err(error) => return Err(failed(&error.into())),
        };

        let position = |(at, committed): (TopicPartition, CommittedOffset)| Position {
            partition: Some(document([
                ("kafka_topic", (*at.topic).into()),
                ("kafka_partition", at.partition.into()),
            ])),
            offset: Some(document([("kafka_offset", committed.offset.into())])),
        };
        Ok(committed.into_iter().map(position).collect())
    }

    /// Returns the worker's group if its sources write in transactions.
    fn exactly_once(&self) -> Option<&GroupLink> {
        self.group
            .as_deref()
            .filter(|group| group.is_exactly_once())
    }

    async fn offset_store(&self, settings: &Settings) -> Result<Arc<dyn OffsetStore>, Error> {
        match &self.group {
            Some(group) => connector_offsets::store(&self.shared, group, settings).await,
            None => Ok(self.shared.offsets.clone()),
        }
    }

    async fn consumer_group(
        &self,
        name: &str,
        connector: &Connector,
    ) -> Result<(Admin, String), Problem> {
        let settings = self
            .shared
            .resolve(&connector.config)
            .await
            .map_err(|error| failed(&error))?;
        let guard = self
            .shared
            .authorizer
            .guard(&settings)
            .map_err(|error| failed(&error))?;
        guard
            .require(Operation::Describe.on_group(group(name, &settings)))
            .map_err(|error| Problem::Invalid(error.to_string()))?;

        let admin = self
            .shared
            .clients
            .admin(&settings)
            .await
            .map_err(|error| failed(&error))?;
        Ok((admin, group(name, &settings)))
    }

    /// Sets positions by hand, or forgets all of them. The connector must be stopped.
    pub async fn alter_offsets(
        &self,
        name: &str,
        positions: Option<Vec<Position>>,
    ) -> Result<(), Problem> {
        if positions.as_ref().is_some_and(Vec::is_empty) {
            let text = "Partitions / offsets need to be provided for an alter offsets request";
            return Err(Problem::Invalid(text.to_owned()));
        }

        let connector = self.connector(name).await?;
        if connector.target != Target::Stopped {
            let text = format!(
                "Connectors must be in the STOPPED state before their offsets can be modified. \
                 This can be done for the specified connector by issuing a 'PUT' request to the \
                 '/connectors/{name}/stop' endpoint"
            );
            return Err(Problem::Invalid(text));
        }

        admit(&self.shared, &connector.config)
            .await
            .map_err(|error| Problem::Invalid(error.trace()))?;
        let key = name.to_owned();
        for end in ask(&self.messages, |sender| Message::Ends(key, sender)).await? {
            let late = |_| {
                Problem::Conflict(
                    "The tasks of the connector have not stopped yet, try again".to_owned(),
                )
            };
            timeout(REQUEST_TIMEOUT, end.wait()).await.map_err(late)?;
        }

        let losses = Losses::new(&*self.shared.offsets, name);
        if connector.kind == Kind::Source {
            self.alter_source(name, &connector, positions).await?;
        } else {
            let partitions = self.alter_sink(name, &connector, positions).await?;
            let now_ms = jiff::Timestamp::now().as_millisecond();
            in_time(Box::pin(losses.store_reset(&partitions, now_ms))).await?;
        }
        in_time(Box::pin(losses.forget())).await
    }

    /// Accepts the losses that have stopped a connector, and restarts its tasks. Returns what was
    /// lost.
    ///
    /// Fails with [`Problem::Invalid`] if there is none: nobody can accept a loss in advance.
    pub async fn accept_loss(&self, name: &str) -> Result<Vec<String>, Problem> {
        self.connector(name).await?;
        let losses = in_time(Box::pin(Losses::new(&*self.shared.offsets, name).accept())).await?;
        if losses.is_empty() {
            return Err(Problem::Invalid(format!(
                "Connector {name} has no loss to accept"
            )));
        }

        for loss in &losses {
            tracing::warn!(connector = name, loss, "a loss was accepted");
        }
        self.request(Request::Restart {
            name: name.to_owned(),
            includes_tasks: true,
            only_failed: false,
        })
        .await?;
        Ok(losses)
    }

    async fn alter_source(
        &self,
        name: &str,
        connector: &Connector,
        positions: Option<Vec<Position>>,
    ) -> Result<(), Problem> {
        let invalid = |error: Error| Problem::Invalid(error.to_string());
        let settings = self
            .shared
            .resolve(&connector.config)
            .await
            .map_err(invalid)?;
        let changes: Option<Changes> = match positions {
            None => None,
            Some(positions) => {
                let admitted = self
                    .shared
                    .admitted_settings(&settings)
                    .await
                    .map_err(invalid)?;
                let connector = self.shared.connector(&admitted).map_err(invalid)?;
                let check = |Position { partition, offset }: Position| {
                    let missing =
                        || Problem::Invalid("Partition objects cannot be null".to_owned());
                    let partition = partition.ok_or_else(missing)?;
                    connector
                        .check_offset(&partition, offset.as_ref())
                        .map_err(invalid)?;
                    Ok((Arc::new(partition), offset))
                };
                Some(
                    positions
                        .into_iter()
                        .map(check)
                        .collect::<Result<_, Problem>>()?,
                )
            }
        };
        in_time(Box::pin(
            self.write_source_offsets(name, &settings, changes),
        ))
        .await
    }

    /// `None` resets all offsets.
    async fn write_source_offsets(
        &self,
        name: &str,
        settings: &Settings,
        changes: Option<Changes>,
    ) -> Result<(), Error> {
        let reset = |known: SourceOffsets| {
            known
                .into_keys()
                .map(|partition| (partition, None))
                .collect()
        };
        let shared = &self.shared;

        let Some(group) = self.exactly_once() else {
            let offsets = self.offset_store(settings).await?;
            let changes = match changes {
                Some(changes) => changes,
                None => reset(offsets.read(name).await?.parse()?),
            };
            return offsets.write(name, changes).await;
        };

        // A task on a worker that the group has lost must not commit afterwards.
        group.request_fencing(shared, name).await?;
        if !self
            .connector(name)
            .await
            .is_ok_and(|connector| connector.target == Target::Stopped)
        {
            return Err(Error::new(
                "the connector was resumed or deleted before its offsets were modified",
            ));
        }

        let id = group.transactional_id(name, 0);
        let transaction_timeout = Boundary::Poll.transaction_timeout();
        let producer = shared
            .clients
            .transactional_producer(settings, id, transaction_timeout)
            .await?;
        let mut offsets = TransactionalOffsets::read(shared, group, name, settings).await?;
        let changes = changes.map_or_else(|| offsets.take_initial().parse().map(reset), Ok)?;
        let transaction = producer.begin_owned().await.map_err(|(_, error)| error)?;
        offsets.alter(transaction, &changes, REQUEST_TIMEOUT).await
    }

    /// Returns the partitions whose offsets it has changed. `None` stands for all.
    async fn alter_sink(
        &self,
        name: &str,
        connector: &Connector,
        positions: Option<Vec<Position>>,
    ) -> Result<Vec<Option<TopicPartition>>, Problem> {
        let (admin, group) = self.consumer_group(name, connector).await?;
        let denied = |error: Error| Problem::Invalid(error.to_string());
        let guard = self
            .shared
            .authorizer
            .guard(&connector.config)
            .map_err(denied)?;

        let Some(positions) = positions else {
            guard
                .require(Operation::Delete.on_group(&group))
                .map_err(denied)?;
            return match admin.delete_group(&group).await {
                Ok(())
                | Err(client::Error::Refused {
                    code: ErrorCode::GROUP_ID_NOT_FOUND,
                    ..
                }) => Ok(vec![None]),
                Err(error) => Err(failed(&error.into())),
            };
        };

        let mut changed = Vec::new();
        let mut set = Vec::new();
        let mut forgotten = Vec::new();
        for position in positions {
            let (at, offset) = topic_position(&position)?;
            changed.push(Some(at.clone()));
            guard
                .require(Operation::Read.on_topic(&*at.topic))
                .map_err(denied)?;
            match offset {
                Some(offset) => {
                    set.push((
                        at,
                        CommittedOffset {
                            offset,
                            leader_epoch: -1,
                            metadata: String::new(),
                        },
                    ));
                }
                None => forgotten.push(at),
            }
        }

        if !forgotten.is_empty() {
            guard
                .require(Operation::Delete.on_group(&group))
                .map_err(denied)?;
        }

        let problem = |error: client::Error| failed(&error.into());
        if !set.is_empty() {
            let altered = admin
                .alter_group_offsets(&group, &set.into_iter().collect_map())
                .await;
            altered.all::<Vec<_>>().map_err(problem)?;
        }

        if !forgotten.is_empty() {
            admin
                .delete_group_offsets(&group, &forgotten)
                .await
                .all::<Vec<_>>()
                .map_err(problem)?;
        }
        Ok(changed)
    }
}

/// Limits how long a request waits for the topic of source offsets, which can have open
/// transactions.
async fn in_time<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Problem> {
    let late = |_| {
        Problem::Failed(
            "Request timed out while waiting for the topic of source offsets".to_owned(),
        )
    };
    timeout(REQUEST_TIMEOUT, work)
        .await
        .map_err(late)?
        .map_err(|error| failed(&error))
}

/// Reads `{"kafka_topic", "kafka_partition"}` and `{"kafka_offset"}`. Numbers can be written as
/// texts.
fn topic_position(position: &Position) -> Result<(TopicPartition, Option<i64>), Problem> {
    let invalid = |text: &str| Problem::Invalid(text.to_owned());
    let number = |value: &serde_json::Value| {
        value
            .as_i64()
            .or_else(|| value.as_str()?.trim().parse().ok())
    };
    let partition = position.partition.as_ref();
    let field = |name: &str| partition.and_then(|partition| partition.get(name));
    let (Some(topic), Some(index)) = (field("kafka_topic"), field("kafka_partition")) else {
        return Err(invalid(
            "The partition for a sink connector offset must contain the keys 'kafka_topic' and \
             'kafka_partition'",
        ));
    };

    let index = number(index)
        .and_then(|index| i32::try_from(index).ok())
        .filter(|index| *index >= 0);
    let (Some(topic), Some(index)) = (topic.as_str(), index) else {
        return Err(invalid(
            "Partition values for sink connectors need to be integers, and topics texts",
        ));
    };

    let Some(offset) = &position.offset else {
        return Ok((TopicPartition::new(topic, index), None));
    };
    let Some(offset) = offset.get("kafka_offset") else {
        return Err(invalid(
            "The offset for a sink connector should either be null or contain the key \
             'kafka_offset'",
        ));
    };

    let Some(offset) = number(offset).filter(|offset| *offset >= 0) else {
        let shown = offset
            .as_str()
            .map_or_else(|| offset.to_string(), str::to_owned);
        return Err(Problem::Invalid(format!(
            "Failed to parse the following Kafka offset value in the provided offsets: \
             '{shown}'. Offset values for sink connectors need to be integers."
        )));
    };
    Ok((TopicPartition::new(topic, index), Some(offset)))
}

fn failed(error: &Error) -> Problem {
    Problem::Failed(error.trace())
}
