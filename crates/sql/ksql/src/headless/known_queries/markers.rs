//! Keeps the lasting choices of queries for a server that may not store their plans.
//!
//! Such a server can still create the internal topics of a query. So each choice becomes the name
//! of an empty one: `APPLICATION-CHOICE-VALUE`. Otherwise, the next start would take the query for
//! one of 0.1.0.
use super::{KnownQueries, LASTING_CHOICES, internal_replicas};
use sql_catalog::engine::{NewTopic, Topics};
use sql_runtime::context::environment::Environment;
use std::collections::BTreeMap;

impl KnownQueries {
    /// Returns the choices that the topics of a query name.
    pub(super) fn marked_choices(&self, id: &str, topics: &Topics) -> BTreeMap<String, String> {
        let find = |choice: &str| {
            let start = self.marker_prefix(id, choice);
            let values = topics.keys().filter_map(|topic| topic.strip_prefix(&start));
            // A sink that was created again may have a second retention. The longer loses nothing.
            let value = values.max_by_key(|value| value.parse::<i64>().ok())?;
            Some((choice.to_owned(), value.to_owned()))
        };
        LASTING_CHOICES.into_iter().filter_map(find).collect()
    }

    /// Marks the choices of all queries of the file. It only warns of a failure, because 0.1.0 ran
    /// with topics that others had created.
    pub(super) async fn mark_choices(&self, environment: &Environment) {
        let topics = environment.cluster.topics().await.unwrap_or_default();
        for query in self.present.values() {
            let id = &query.plan.query_id;
            for (choice, value) in &query.choices {
                let marker = NewTopic {
                    name: self.marker_prefix(id, choice) + value,
                    partitions: 1,
                    replicas: internal_replicas(environment),
                    configs: BTreeMap::new(),
                };
                if !topics.contains_key(&marker.name)
                    && let Err(error) = environment.cluster.create_topic(&marker).await
                {
                    tracing::warn!(
                        "query {id} may get the rules of 0.1.0 at the next start, unless the topic \
                         {} exists by then: {error}",
                        marker.name
                    );
                }
            }
        }
    }

    fn marker_prefix(&self, id: &str, choice: &str) -> String {
        format!("{}{id}-{}-", self.prefix, choice.replace('.', "-"))
    }
}
