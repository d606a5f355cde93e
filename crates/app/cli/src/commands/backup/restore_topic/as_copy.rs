//! Restores a topic as an ordinary producer. The new topic has a new id, and its offsets begin at 0.
//! Each group's offset is moved to the same record.
use super::{Restore, copy::Copier};
use crate::failure::{Exit, Failure};
use backup::topic::GroupOffset;
use base::CollectOrdered;
use client::{
    Admin, ErrorCode,
    admin::{ConfigChange, CreateOptions, DescribeGroupsOptions, NewTopic, Resource},
};
use config::Properties;
use serde_json::{Value, json};

/// The topic has these settings while it is filled, so that it takes and keeps all old records.
const WHILE_FILLED: [(&str, &str); 7] = [
    ("cleanup.policy", "delete"),
    ("max.message.bytes", "2147483647"),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
    ("message.timestamp.after.max.ms", "9223372036854775807"),
];

impl Restore<'_> {
    pub(super) async fn as_copy(&self) -> Result<(), Failure> {
        let name = self.name;
        let mut offsets = self.group_offsets().await?;
        if name == self.arguments.topic {
            Box::pin(self.add_other_sinks(&mut offsets)).await;
            Box::pin(self.hold_sinks(&mut offsets)).await?;
            self.warn_of_share_groups();
        }
        self.create().await?;
        self.announce().await;

        let mut copier = Copier::new(self.admin.cluster(), name);
        for partition in 0..self.saved.partitions {
            let copied = Box::pin(copier.copy(&self.saved, partition, &mut offsets)).await;
            copied.map_err(|failure| {
                failure.next_step(format!(
                    "`{name}` is incomplete; delete it, remove the cause, and run the command again"
                ))
            })?;
        }

        apply_settings(&self.admin, name, &self.final_settings(copier.oldest_ms)).await?;
        self.report(copier.records)?;
        self.commit_offsets(offsets, -1).await
    }

    /// Adds the sinks that get no offsets from the point, so that they are held at the beginning:
    /// those that are newer, or all with `--skip-groups`.
    async fn add_other_sinks(&self, offsets: &mut Vec<GroupOffset>) {
        let latest = self.latest.as_ref().unwrap_or(&self.saved);
        let last_offsets = latest.group_offsets().await.unwrap_or_else(|error| {
            note!(
                "warning: sinks without offsets write the whole topic again, and can overwrite what their targets keep by offset; they cannot be listed: {error}"
            );
            Vec::new()
        });

        let key = |offset: &GroupOffset| (offset.group.clone(), offset.partition);
        let mut known = offsets.iter().map(key).collect_set();
        for mut offset in last_offsets.into_iter().filter(is_of_sink) {
            if offset.partition < self.saved.partitions && known.insert(key(&offset)) {
                offset.offset = 0;
                offsets.push(offset);
            }
        }
    }

    /// A sink reads a new topic from its beginning, and its target can name rows or files by offset.
    /// So it must not run during the copy, and its commits get a loss that a person must accept.
    async fn hold_sinks(&self, offsets: &mut [GroupOffset]) -> Result<(), Failure> {
        let mut of_sinks: Vec<_> = offsets
            .iter_mut()
            .filter(|offset| is_of_sink(offset))
            .collect();
        let groups = Vec::from_iter(
            of_sinks
                .iter()
                .map(|offset| offset.group.clone())
                .collect_set(),
        );
        let described = self
            .admin
            .describe_consumer_groups(&groups, DescribeGroupsOptions::default())
            .await;
        for (group, description) in described {
            if description.is_ok_and(|it| !it.members.is_empty()) {
                let what = format!(
                    "the sink of group `{group}` runs, and could overwrite its target; nothing was changed"
                );
                return Err(Failure::new(Exit::Other, what)
                    .next_step("stop it with `mainstem connect stop`, and run the command again"));
            }
        }

        // Workers of all releases stop at `truncated`.
        let loss_id = format!("copy of {} at {}", self.name, host::clock::now_ms());
        let metadata = json!({"truncated": loss_id, "copied": true}).to_string();
        for offset in &mut of_sinks {
            offset.metadata.clone_from(&metadata);
        }
        Ok(())
    }

    async fn create(&self) -> Result<(), Failure> {
        let Self {
            admin, settings, ..
        } = self;
        let mut topic = NewTopic {
            name: self.name.to_owned(),
            partitions: Some(self.saved.partitions),
            replication_factor: Some(self.replication_factor),
            configs: settings.clone().into_iter().collect(),
            ..NewTopic::default()
        };

        // A wrong setting must not show only after all records are written.
        let mut outcome = admin
            .create_topic(
                &topic,
                CreateOptions {
                    validate_only: true,
                },
            )
            .await;
        if outcome.is_ok() {
            let mut settings = settings.clone();
            settings.extend(WHILE_FILLED.map(|(key, value)| (key.to_owned(), value.to_owned())));
            topic.configs = settings.into_iter().collect();
            outcome = admin.create_topic(&topic, CreateOptions::default()).await;
        }

        match outcome {
            Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) => {
                Err(self.exists(self.name).await)
            }
            created => Ok(created.map(drop)?),
        }
    }
}

/// The commits of Connect's sinks name their cluster and their topic.
fn is_of_sink(offset: &GroupOffset) -> bool {
    serde_json::from_str::<Value>(&offset.metadata).is_ok_and(|metadata| {
        metadata["cluster_id"].is_string() && metadata["topic_id"].is_string()
    })
}

/// Replaces the settings in [`WHILE_FILLED`] by the topic's own.
async fn apply_settings(admin: &Admin, name: &str, settings: &Properties) -> Result<(), Failure> {
    let changes = WHILE_FILLED.map(|(key, _)| match settings.get(key) {
        Some(value) => ConfigChange::Set(key.to_owned(), value.clone()),
        None => ConfigChange::Delete(key.to_owned()),
    });
    admin
        .alter_configs(&[(Resource::Topic(name.to_owned()), changes.into())], false)
        .await
        .only()?;
    Ok(())
}
