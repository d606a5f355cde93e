//! Lowers the times in the settings of SQL's topics to what the deadline for deletions allows.
use super::{job::Job, problems::Problem};
use crate::{running::Relations, views::inputs::event_time::is_kept_topic};
use client::{
    Admin, ErrorCode,
    admin::{ConfigChange, ConfigEntry, ConfigSource, DescribeConfigsOptions, Resource},
};
use query::Result;
use sql_catalog::catalog::{errors::system_error, objects::Objects};
use sql_runtime::context::erasure::Deadline;
use std::collections::BTreeSet;

const MAX_INTERVAL_MS: i64 = 60_000;

pub(super) struct TopicDeadlines(pub Deadline);

impl Job for TopicDeadlines {
    const PURPOSE: &'static str = "give its topics the deadline for deletions";

    fn interval_ms(&self, _: &Relations) -> i64 {
        self.0.interval_ms().min(MAX_INTERVAL_MS)
    }

    async fn round(&mut self, relations: &Relations) -> Result<Vec<Problem>> {
        let Some(applications) = relations.service.member.applications() else {
            return Ok(Vec::new());
        };
        let admin = Admin::new(applications.cluster());
        let internal_prefix = format!("{}view.", applications.prefix());
        let written = written_topics(relations.service.engine.current().objects());

        let mut topics = Vec::new();
        for topic in admin.list_topics().await.map_err(system_error)? {
            if topic.name.starts_with(&internal_prefix) || written.contains(&*topic.name) {
                topics.push(Resource::Topic(topic.name.to_string()));
            }
        }

        let mut problems = Vec::new();
        let mut changes = Vec::new();
        let options = DescribeConfigsOptions::default();
        for (topic, described) in admin.describe_configs(&topics, &options).await {
            match described {
                Ok(settings) => {
                    let internal_name = topic.name().strip_prefix(&internal_prefix);
                    let lowered = self.changes(internal_name, &settings);
                    changes.push((topic, lowered));
                }
                Err(error) => problems.extend(problem(&topic, &error)),
            }
        }

        changes.retain(|(_, lowered)| !lowered.is_empty());
        for (topic, outcome) in admin.alter_configs(&changes, false).await {
            problems.extend(outcome.err().and_then(|error| problem(&topic, &error)));
        }
        Ok(problems)
    }
}

impl TopicDeadlines {
    /// Only an internal topic of a view has an `internal_name`. No time is ever raised.
    fn changes(&self, internal_name: Option<&str>, settings: &[ConfigEntry]) -> Vec<ConfigChange> {
        let entry = |name: &str| settings.iter().find(|it| it.name == name);
        let value = |name: &str| entry(name)?.value.as_deref();

        let mut limits = Vec::new();
        if value("cleanup.policy").is_some_and(|it| it.contains("compact")) {
            limits.push(("min.compaction.lag.ms", self.0.interval_ms()));
            limits.push(("max.compaction.lag.ms", self.0.interval_ms()));
            // The keys of a changelog are only the numbers of chunks.
            if !internal_name.is_some_and(|it| it.ends_with("-changelog")) {
                limits.push(("delete.retention.ms", self.0.retention_ms()));
            }
        } else if let Some(name) = internal_name {
            // Its readers delete its records, but only whole segments leave the disk.
            limits.push(("segment.ms", self.0.interval_ms()));
            // The maximum limits how long undo keeps them, and must not be below the minimum.
            limits.push(("min.compaction.lag.ms", self.0.interval_ms()));
            limits.push(("max.compaction.lag.ms", self.0.interval_ms()));
            if is_kept_topic(name) {
                limits.push(("retention.ms", self.0.retention_ms()));
            }
        }

        let mut changes = Vec::new();
        for (name, limit_ms) in limits {
            let present_ms = value(name).and_then(|it| it.parse::<i64>().ok());
            let sufficient_ms = present_ms.filter(|it| (0..=limit_ms).contains(it));

            // Undo goes only by the topic's own maximum, and not by the brokers' default.
            let is_inherited = entry(name).is_some_and(|it| it.source != ConfigSource::Topic);
            if sufficient_ms.is_none() || is_inherited && name == "max.compaction.lag.ms" {
                let wanted_ms = sufficient_ms.unwrap_or(limit_ms);
                changes.push(ConfigChange::Set(name.to_owned(), wanted_ms.to_string()));
            }
        }
        changes
    }
}

/// The topics of sources `FROM KAFKA` are other people's, and so are left out.
fn written_topics(objects: &Objects) -> BTreeSet<String> {
    let mut topics = BTreeSet::new();
    for relation in objects.relations.values() {
        topics.extend(relation.topic().map(str::to_owned));
        topics.extend(relation.keyed_webhook().map(|it| it.rows.topic.clone()));
        // A source's position can have the key of a row.
        topics.extend(relation.table_topics().map(|it| it.journal.name.clone()));
    }
    topics
}

fn problem(topic: &Resource, error: &client::Error) -> Option<Problem> {
    let is_deleted = error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    (!is_deleted).then(|| Problem {
        subject: format!("topic `{}`", topic.name()),
        topic: Some(topic.name().to_owned()),
        what: format!("may keep deleted rows beyond their deadline: {error}"),
        next_step: "give the SQL server DescribeConfigs and AlterConfigs on the topic".to_owned(),
        ..Problem::default()
    })
}
