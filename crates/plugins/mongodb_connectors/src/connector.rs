//! Divides the work of the three connectors, and tries their configurations.

use super::{
    capture::{self, Plan},
    client::{Client, Request},
};
use connect_api::{
    Result,
    config_def::{Config, Settings},
    connector::{Connector, Finding, Step},
    record::Document,
    table_sink::DecimalSupport,
    transactions::ExactlyOnceSupport,
};

const DECIMAL128_DIGITS: i32 = 34;

pub(super) struct MongoConnector {
    settings: Settings,
    /// The setting with the connection string.
    key: &'static str,
    client: Client,
    /// `None` for a sink.
    plan: Option<Plan>,
}

impl MongoConnector {
    pub(super) fn source(config: &Config, key: &'static str, task: capture::Task) -> Self {
        Self {
            settings: config.settings().clone(),
            key,
            client: task.client,
            plan: Some(task.plan),
        }
    }

    pub(super) fn sink(config: &Config, client: Client) -> Self {
        Self {
            settings: config.settings().clone(),
            key: "connection.uri",
            client,
            plan: None,
        }
    }
}

impl Connector for MongoConnector {
    fn decimal_support(&self) -> DecimalSupport {
        DecimalSupport::Digits(DECIMAL128_DIGITS)
    }

    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        let tasks = vec![self.settings.clone(); if self.plan.is_some() { 1 } else { max_tasks }];
        Box::pin(async { Ok(tasks) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async move {
            let error = match &self.plan {
                Some(plan) => capture::present_token(&mut self.client, plan).await.err(),
                None => self.client.run(Request::admin("ping")).await.err(),
            };
            error
                .iter()
                .map(|error| Finding::new(self.key, error.trace()))
                .collect()
        })
    }

    fn check_offset(&self, _: &Document, offset: Option<&Document>) -> Result<()> {
        self.plan
            .as_ref()
            .zip(offset)
            .map_or(Ok(()), |(plan, offset)| plan.offsets.read(offset).map(drop))
    }

    /// An interrupted copy begins again.
    fn exactly_once_support(&self) -> ExactlyOnceSupport {
        match &self.plan {
            Some(plan) if plan.copy == capture::CopyMode::Never => ExactlyOnceSupport::Supported,
            _ => ExactlyOnceSupport::Unsupported,
        }
    }
}
