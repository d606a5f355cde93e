//! Checks the database before a source is created, and cleans up when it is dropped.

use super::{
    Source, URL,
    settings::{self, TABLES},
    task::{open_writer, write_failure},
};
use crate::cdc::{database, flavor::Flavor, settings::Settings};
use connect_api::{
    Result,
    config_def::{self, Config},
    connector::{Connector, Finding, Step},
    resources::{self, Resource},
    transactions::ExactlyOnceSupport,
};
use std::sync::Arc;
use table::source::{journal_name, topic_prefix};

pub(in crate::cdc) struct SourceConnector {
    written: config_def::Settings,
    settings: Arc<Settings>,
}

impl SourceConnector {
    pub(in crate::cdc) fn new(config: &Config, flavor: Flavor) -> Result<Self> {
        let settings = settings::read(config, flavor)?;
        settings.address.require_resources()?;

        // The task writes only topics with this prefix that it has created itself.
        let source = Source::of(&settings);
        resources::require(Resource::OutputTopic(topic_prefix(&source.name)))?;
        resources::require(Resource::OutputTopic(journal_name(&source.name, source.id)))?;
        Ok(Self {
            written: config.settings().clone(),
            settings: Arc::new(settings),
        })
    }

    async fn findings(&self) -> Result<Vec<Finding>> {
        let mut database = database::connect(&self.settings).await?;
        let mut findings = Vec::from_iter(database.check().await?.into_iter().map(as_sentence));

        let shapes = database.shapes(None).await?;
        for id in &Source::of(&self.settings).tables {
            if shapes.iter().all(|it| it.id() != *id) {
                let message = format!(
                    "the database has no table {id}; views and single partitions do not count"
                );
                findings.push(Finding::new(TABLES, message));
            }
        }
        Ok(findings)
    }
}

impl Connector for SourceConnector {
    fn tasks(&mut self, _: usize) -> Step<'_, Result<Vec<config_def::Settings>>> {
        Box::pin(async { Ok(vec![self.written.clone()]) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async {
            self.findings()
                .await
                .unwrap_or_else(|error| vec![Finding::new(URL, error.to_string())])
        })
    }

    fn exactly_once_support(&self) -> ExactlyOnceSupport {
        ExactlyOnceSupport::Supported
    }

    fn removed(&mut self) -> Step<'_, Vec<String>> {
        Box::pin(async {
            let settings = &self.settings;
            let in_database = async { database::connect(settings).await?.remove().await };
            let in_kafka = async {
                open_writer(settings)
                    .await?
                    .delete_topics()
                    .await
                    .map_err(write_failure)
            };
            let (in_database, in_kafka) = tokio::join!(Box::pin(in_database), Box::pin(in_kafka));

            let mut left = in_database.unwrap_or_else(|error| {
                Vec::from_iter(leftovers(settings).map(|it| format!("{error}; {it}")))
            });
            if let Err(error) = in_kafka {
                let prefix = topic_prefix(&Source::of(settings).name);
                left.push(format!("the topics that begin with {prefix} stay: {error}"));
            }
            left
        })
    }
}

fn leftovers(settings: &Settings) -> Option<String> {
    (settings.flavor == Flavor::Postgres).then(|| {
        let name = settings.config.string("slot.name");
        format!(
            "PostgreSQL keeps its log until you run: SELECT pg_drop_replication_slot('{name}'); \
             DROP PUBLICATION IF EXISTS {name};"
        )
    })
}

/// A finding continues the name of a setting, which the statement does not have.
fn as_sentence(finding: Finding) -> Finding {
    let subject = match finding.key.as_str() {
        URL => return finding,
        "database.hostname" => "the url",
        "database.user" => "the user",
        _ => "the source",
    };
    Finding::new(URL, format!("{subject} {}", finding.message))
}
