//! Chooses the processing guarantee of new queries.
//!
//! A query is exactly-once by default, if the cluster has transactions. That includes one without
//! state, because a later query would count its duplicates. The choice is stored, so all servers
//! run the query alike, and it stays when servers or brokers are upgraded. `processing.guarantee`
//! in the session or on the server always wins.
use super::applications;
use crate::state::{KsqlEngine, Write};
use sql_catalog::engine::{NewTopic, Session, Topics, find_setting, to_text};
use sql_runtime::{
    cluster::{interface::ClusterError, kafka::await_brokers},
    context::{environment::Environment, shared_engine::SharedEngine},
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::time::Instant;

const KEY: &str = "processing.guarantee";
const EXACTLY_ONCE: &str = "exactly_once_v2";

type Settings = BTreeMap<String, String>;

/// Decides whether a new query runs exactly once or at least once.
pub struct Guarantees {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
}

impl Guarantees {
    /// Adds the guarantee to the command of a query whose settings name none.
    pub(crate) async fn choose_guarantee(
        &self,
        write: &mut Write,
        session: &Session,
    ) -> Result<(), ClusterError> {
        let Some((id, settings)) = self.without_guarantee(write, session) else {
            return Ok(());
        };
        let engine = self.engine.current();
        let guarantee = if engine.ksql().queries().any(|(running, _)| running == id) {
            // CREATE OR REPLACE continues a query.
            find_setting(&engine.settings_of(&id), KEY).map(str::to_owned)
        } else {
            self.can_be_exactly_once(&id, settings)
                .await?
                .then(|| EXACTLY_ONCE.to_owned())
        };
        write
            .command
            .streams_properties
            .extend(guarantee.map(|guarantee| (KEY.to_owned(), guarantee.into())));
        Ok(())
    }

    /// Does the same in headless mode, which has no command topic. An empty topic among the query's
    /// own stores the choice.
    pub(crate) async fn choose_headless_guarantee(
        &self,
        write: &mut Write,
        session: &Session,
        topics: &Topics,
        deadline: Instant,
    ) -> Result<(), ClusterError> {
        let Some((id, settings)) = self.without_guarantee(write, session) else {
            return Ok(());
        };
        let prefix = format!("{}-", self.application_id(&id));
        let name = format!("{prefix}exactly-once");
        if !topics.contains_key(&name) {
            let replicas = find_setting(&settings, "ksql.internal.topic.replicas")
                .and_then(|it| it.parse().ok());
            let marker = NewTopic {
                name,
                partitions: 1,
                replicas,
                configs: BTreeMap::new(),
            };

            // A cluster that lacks brokers also seems to have no transactions.
            await_brokers(&*self.environment.cluster, &marker, deadline).await;
            if !self.can_be_exactly_once(&id, settings).await? {
                return Ok(());
            }

            let has_run = topics.keys().any(|topic| topic.starts_with(&prefix))
                || self.has_offsets(&id).await?;

            // Another server may have created the marker and committed since the topics were
            // listed.
            if has_run
                && !self
                    .environment
                    .cluster
                    .topics()
                    .await?
                    .contains_key(&marker.name)
            {
                return Ok(());
            }
            self.environment.cluster.create_topic(&marker).await?;
        }

        write
            .command
            .streams_properties
            .insert(KEY.to_owned(), EXACTLY_ONCE.into());
        Ok(())
    }

    async fn has_offsets(&self, id: &str) -> Result<bool, ClusterError> {
        let Some(admin) = self.environment.cluster.client().map(client::Admin::new) else {
            return Ok(false);
        };
        let group = [self.application_id(id).as_str().into()];
        Ok(!admin
            .list_group_offsets(&group, false)
            .await
            .only()?
            .committed
            .is_empty())
    }

    /// Returns whether queries can use transactions, for one that asks for them.
    pub(crate) async fn has_transactions(&self) -> Result<bool, ClusterError> {
        let cluster = &self.environment.cluster;
        Ok(cluster
            .allows_transactions(&self.application_id(""))
            .await?
            || cluster.has_transactions().await?)
    }

    /// Returns the id of a command's query and its settings, unless these name a guarantee.
    fn without_guarantee(&self, write: &Write, session: &Session) -> Option<(String, Settings)> {
        let query = write.query()?;
        let settings = self.engine.current().settings_for(session).0;
        // A rebuild has taken over the settings of the old query.
        let stored = to_text(&write.command.streams_properties);
        let is_open = find_setting(&settings, KEY)
            .or(find_setting(&stored, KEY))
            .is_none();
        is_open.then(|| (query.query_id.clone(), settings))
    }

    async fn can_be_exactly_once(
        &self,
        id: &str,
        mut settings: Settings,
    ) -> Result<bool, ClusterError> {
        settings.insert(KEY.to_owned(), EXACTLY_ONCE.to_owned());
        let obstacle = match applications::check(&settings) {
            Err(reason) => reason,
            Ok(())
                if self
                    .environment
                    .cluster
                    .allows_transactions(&self.application_id(id))
                    .await? =>
            {
                return Ok(true);
            }
            Ok(()) => {
                "the Kafka cluster has no transactions, or does not permit them to this server"
                    .to_owned()
            }
        };
        tracing::warn!(
            "query {id} runs at least once, and can count records twice after a crash: {obstacle}"
        );
        Ok(false)
    }

    /// Returns what the names of a query's group, topics and transactional ids begin with.
    pub(crate) fn application_id(&self, query: &str) -> String {
        format!(
            "{}{query}",
            applications::prefix(self.environment.service_id())
        )
    }
}
