//! Adds to DESCRIBE ... EXTENDED what only a running server knows: counts of rows and errors, and
//! how far queries are.
use super::{
    applications::{Phase, Queries, prefix},
    status::ServiceStatus,
};
use crate::{
    rights::checks::may_read_stores,
    runtime::observer::Observer,
    state::{
        KsqlEngine, PartitionOffsets, QueryDescription, QueryOffsets, QuerySummary, Response,
        SourceDescription, Statistic,
    },
};
use base::ColdSort;
use client::{
    Admin,
    admin::{OffsetSpec, OffsetsOf},
};
use ksql_topology::topology::Tally;
use sql_runtime::{
    cluster::kafka::{offsets, partitions_of},
    context::{environment::Environment, shared_engine::SharedEngine},
    request::failure::Failure,
    rights::access::Access,
};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

/// A description does not wait longer for the offsets of a query.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(5);

/// Adds the figures of running queries to the engine's responses.
pub struct Statistics {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub queries: Arc<dyn Queries>,
    pub status: Arc<ServiceStatus>,
}

impl Statistics {
    pub(crate) async fn add_statistics(&self, access: &Access, response: &mut Response) {
        self.status.add_query_status(access, response).await;
        let descriptions = match response {
            Response::SourceDescription(description) => std::slice::from_mut(description),
            Response::SourceDescriptions(descriptions) => descriptions,
            Response::QueryDescription(query) => return self.add_notices(query),
            Response::QueryDescriptions(all) => {
                return all.iter_mut().for_each(|query| self.add_notices(query));
            }
            _ => return,
        };

        for description in descriptions
            .iter_mut()
            .filter(|description| description.extended)
        {
            self.add_counts(description);
            for query in &description.writers {
                match timeout(OFFSETS_TIMEOUT, Box::pin(self.offsets_of(&query.id))).await {
                    Ok(Ok(offsets)) => description.offsets.extend(offsets),
                    Ok(Err(error)) => {
                        tracing::warn!("the offsets of query {} are not known: {error}", query.id);
                    }
                    Err(_) => {
                        tracing::warn!("the offsets of query {} have not come in time", query.id);
                    }
                }
            }
        }
    }

    /// The error of a query can quote a record, so only those see it who may read its sources.
    pub(crate) async fn hide_errors(
        &self,
        access: &Access,
        response: &mut Response,
    ) -> Result<(), Failure> {
        for (id, error) in response.query_errors() {
            let observer = self.queries.observer(id);
            let is_owner_refusal = observer.is_some_and(|it| it.is_owner_refusal(error));

            if !is_owner_refusal && !may_read_stores(access, id).await? {
                "[hidden]; the reason needs Read on the sources of the query".clone_into(error);
            }
        }
        Ok(())
    }

    fn add_notices(&self, query: &mut QueryDescription) {
        if let Some(Phase::Started(instance)) = self
            .queries
            .applications()
            .and_then(|all| all.phase(&query.id))
        {
            query.notices.extend_from_slice(&instance.notices);
        }
    }

    /// Adds this server's counts of rows and errors, over the queries that read or write the
    /// source.
    fn add_counts(&self, description: &mut SourceDescription) {
        let observers = |queries: &[QuerySummary]| -> Vec<Arc<Observer>> {
            let applications = self.queries.applications();
            queries
                .iter()
                .filter_map(|query| applications?.observer(&query.id))
                .collect()
        };

        let readers = observers(&description.readers);
        let writers = observers(&description.writers);
        let topic = description.source.topic.as_str();
        let sum = |name, observers: &[Arc<Observer>], tally: &dyn Fn(&Observer) -> Arc<Tally>| {
            let tallies: Vec<_> = observers.iter().map(|observer| tally(observer)).collect();
            let last_ms = tallies.iter().map(|tally| tally.last_ms()).max()?;
            Some(Statistic {
                name,
                value: tallies.iter().map(|tally| tally.count()).sum(),
                last_ms,
                host: self.status.own_name(),
            })
        };
        let rows = [
            sum("consumer-total-messages", &readers, &|it| {
                it.rows.read.of(topic)
            }),
            sum("total-messages", &writers, &|it| {
                Arc::clone(&it.rows.written)
            }),
        ];
        description.statistics.extend(rows.into_iter().flatten());

        let errors = [
            sum("consumer-failed-messages", &readers, &|it| {
                it.unreadable.of(topic)
            }),
            sum("processing-errors", &writers, &|it| Arc::clone(&it.failed)),
            sum("failed-messages", &writers, &|it| {
                Arc::clone(&it.unwritable)
            }),
            sum("late-messages", &writers, &|it| Arc::clone(&it.late)),
        ];
        description.errors.extend(errors.into_iter().flatten());
    }

    /// Returns how far a query has committed in its sources and repartition topics.
    async fn offsets_of(&self, id: &str) -> Result<Option<QueryOffsets>, client::Error> {
        let engine = self.engine.current();
        let query = engine.ksql().queries().find(|(known, _)| *known == id);
        let (Some((_, query)), Some(client)) = (query, self.environment.cluster.client()) else {
            return Ok(None);
        };

        let mut topics: Vec<String> = query
            .plan
            .physical_plan
            .topics()
            .into_iter()
            .map(str::to_owned)
            .collect();

        let mut group = format!("{}{id}", prefix(self.environment.service_id()));
        if let Some(instance) = self
            .queries
            .instances()
            .into_iter()
            .find(|instance| instance.query_id == id)
        {
            group.clone_from(&instance.application_id);
            topics.extend(
                instance
                    .parts
                    .iter()
                    .flat_map(|part| &part.repartition_sources)
                    .map(|it| it.topic.to_string()),
            );
        }

        topics.cold_sort();
        topics.dedup();
        let mut partitions = Vec::new();
        for topic in &topics {
            partitions.extend(partitions_of(client, topic).await?.1);
        }

        // The ends come last, so that no lag is negative.
        let requested = [OffsetsOf {
            group: group.clone(),
            partitions: Some(partitions.clone()),
        }];
        let committed = Admin::new(client)
            .list_group_offsets(&requested, false)
            .await
            .only()?
            .committed;
        let starts = offsets(client, &partitions, OffsetSpec::Earliest).await?;
        let ends = offsets(client, &partitions, OffsetSpec::Latest).await?;
        let partition = |(at, end): (client::TopicPartition, i64)| PartitionOffsets {
            topic: at.topic.to_string(),
            partition: at.partition,
            start: starts.get(&at).copied().unwrap_or(0),
            end,
            committed: committed.get(&at).map(|committed| committed.offset),
        };
        Ok(Some(QueryOffsets {
            group,
            partitions: ends.into_iter().map(partition).collect(),
        }))
    }
}
