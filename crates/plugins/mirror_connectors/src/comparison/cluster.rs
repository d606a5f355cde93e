//! Compares what belongs to no topic: quotas, users, the cluster's defaults and those of groups.

use super::{Comparison, Repair, Report, Severity};
use crate::{names::Filter, topic_settings::value_of, topics::list};
use client::{
    Admin, Error,
    admin::{
        ConfigEntry, ConfigSource, DescribeConfigsOptions, QuotaFilter, Resource, ResourceType,
    },
};
use connect_api::Result;
use connector_support::kafka::failure;
use std::collections::BTreeSet;

/// The beginnings of the defaults for topics. Other settings are about the source's machines.
const TOPIC_DEFAULTS: [&str; 12] = [
    "compression.",
    "log.cleaner.delete.",
    "log.cleaner.max.",
    "log.cleaner.min.",
    "log.cleanup.",
    "log.index.",
    "log.message.timestamp.",
    "log.retention.",
    "log.roll.",
    "log.segment.",
    "message.max.bytes",
    "min.insync.replicas",
];
const UNREAD: &str = "not compared";

impl Comparison {
    pub(crate) async fn compare_quotas(&self, report: &mut Report) -> Result<String> {
        let all = QuotaFilter::default();
        let Some(source) = if_offered(self.topics.source.describe_quotas(&all).await, report)?
        else {
            return Ok(UNREAD.to_owned());
        };
        let target = self.topics.target.describe_quotas(&all).await;
        let target = target.map_err(|error| failure("read the quotas of the target", error))?;

        for (entity, quotas) in &source {
            for (key, value) in quotas {
                if target.get(entity).and_then(|present| present.get(key)) != Some(value) {
                    let finding = report.add(
                        Severity::Unfinished,
                        &entity.to_string(),
                        &format!("needs {key}={value}"),
                    );
                    finding.repair = Some(Repair::Quota(entity.clone(), key.clone(), *value));
                }
            }
        }

        for (entity, quotas) in &target {
            for (key, value) in quotas {
                if !source.get(entity).is_some_and(|it| it.contains_key(key)) {
                    let message = format!("has only in the target: {key}={value}");
                    report.add(Severity::Note, &entity.to_string(), &message);
                }
            }
        }
        Ok(format!(
            "users and clients that have their quotas: {}",
            source.len()
        ))
    }

    pub(crate) async fn compare_users(&self, report: &mut Report) -> Result<String> {
        let Some(source) = if_offered(self.topics.source.list_scram_credentials().await, report)?
        else {
            return Ok(UNREAD.to_owned());
        };
        let target = self.topics.target.list_scram_credentials().await;
        let target = target.map_err(|error| failure("list the users of the target", error))?;

        for (user, credentials) in &source {
            for mechanism in credentials.iter().map(|it| it.mechanism) {
                if !target
                    .get(user)
                    .into_iter()
                    .flatten()
                    .any(|it| it.mechanism == mechanism)
                {
                    let message = format!(
                        "has no {mechanism} password in the target, and none can be copied; set it there"
                    );
                    report.add(Severity::Conflict, user, &message);
                }
            }
        }
        Ok(format!(
            "SCRAM users of the source that the target has: {}",
            source.len()
        ))
    }

    /// A default also applies to the target's own topics, and could delete their records. So it is
    /// copied only while the target has nothing but these `copies`.
    pub(crate) async fn compare_defaults(
        &self,
        copies: &BTreeSet<&str>,
        report: &mut Report,
    ) -> Result<String> {
        let cluster = Resource::Broker(String::new());
        let Some(mut source) = if_offered(describe(&self.topics.source, &cluster).await, report)?
        else {
            return Ok(UNREAD.to_owned());
        };
        let target = describe(&self.topics.target, &cluster).await;
        let target = target.map_err(|error| failure("read the defaults of the target", error))?;
        source.retain(|it| {
            it.source == ConfigSource::DynamicDefaultBroker
                && value_of(&target, &it.name) != it.value.as_deref()
        });

        let topics = list(&self.topics.target, "list the topics of the target").await?;
        let has_own_topics = topics
            .iter()
            .any(|it| !it.name.starts_with("__") && !copies.contains(&*it.name));
        for ConfigEntry { name, value, .. } in source {
            let shown = value.as_deref().unwrap_or("hidden");
            let is_for_topics = TOPIC_DEFAULTS.iter().any(|prefix| name.starts_with(prefix));
            // The target's operator may have asked for more safety.
            let is_weaker =
                name == "min.insync.replicas" && value.as_deref() < value_of(&target, &name);

            let message = format!("is {shown} only in the source");
            if is_for_topics && !has_own_topics && !is_weaker {
                let finding = report.add(Severity::Unfinished, &name, &message);
                finding.repair = Some(Repair::Setting(cluster.clone(), (name, value)));
            } else {
                report.add(
                    Severity::Note,
                    &name,
                    &format!("{message}; set it in the target if it suits that cluster"),
                );
            }
        }
        Ok("compared, apart from those in the brokers' files".to_owned())
    }

    pub(crate) async fn compare_group_settings(&self, report: &mut Report) -> Result<()> {
        let listed = self
            .topics
            .source
            .list_config_resources(&[ResourceType::Group])
            .await;
        let groups = match listed {
            Err(error) if !is_outage(&error) => {
                report.add(
                    Severity::Note,
                    "",
                    "the source does not list the settings of groups",
                );
                return Ok(());
            }
            listed => listed?,
        };

        let filter = Filter::groups(&self.checkpoints)?;
        for group in groups.iter().filter(|group| filter.allows(group.name())) {
            let target = describe(&self.topics.target, group).await?;
            for ConfigEntry {
                name,
                value,
                source,
                ..
            } in describe(&self.topics.source, group).await?
            {
                if source == ConfigSource::Group && value_of(&target, &name) != value.as_deref() {
                    let message = format!("needs {name}={}", value.as_deref().unwrap_or_default());
                    let finding = report.add(Severity::Unfinished, group.name(), &message);
                    finding.repair = Some(Repair::Setting(group.clone(), (name, value)));
                }
            }
        }
        Ok(())
    }
}

async fn describe(admin: &Admin, resource: &Resource) -> Result<Vec<ConfigEntry>, Error> {
    admin
        .describe_configs(
            std::slice::from_ref(resource),
            &DescribeConfigsOptions::default(),
        )
        .await
        .only()
}

/// Hosted and old clusters refuse some requests for good. That is a note, and an outage is not.
fn if_offered<T>(response: Result<T, Error>, report: &mut Report) -> Result<Option<T>> {
    match response {
        Ok(value) => Ok(Some(value)),
        Err(error) if is_outage(&error) => Err(failure("read them in the source", error)),
        Err(error) => {
            report.add(
                Severity::Note,
                "",
                &format!("stay behind, because the source does not show them: {error}"),
            );
            Ok(None)
        }
    }
}

fn is_outage(error: &Error) -> bool {
    error.is_retriable() || error.is_connection() || error.is_timeout()
}
