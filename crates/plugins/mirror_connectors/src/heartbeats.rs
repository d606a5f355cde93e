//! Writes a heartbeat to the target in each interval.

use super::{
    clusters,
    connector::Schedule,
    names::{HEARTBEATS, ReplicationPolicy},
    records,
};
use client::ByteCount;
use connect_api::{
    Result,
    config_def::Config,
    connector::{SourceTask, Step},
    record::SourceRecord,
};

pub(super) struct Task {
    config: Config,
    policy: ReplicationPolicy,
    schedule: Schedule,
    has_topic: bool,
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        Ok(Self {
            config: config.clone(),
            policy: ReplicationPolicy::new(config),
            schedule: Schedule::new(
                config,
                "emit.heartbeats.enabled",
                "emit.heartbeats.interval.seconds",
            ),
            has_topic: false,
        })
    }
}

impl SourceTask for Task {
    fn will_be_shown(&mut self) {
        self.has_topic = true;
    }

    fn poll(&mut self, _: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async {
            if !self.has_topic {
                let target = clusters::target(&self.config).await?;
                clusters::create_internal(
                    &target,
                    &self.config,
                    HEARTBEATS,
                    "heartbeats.topic.replication.factor",
                )
                .await?;
                self.has_topic = true;
            }

            if !self.schedule.wait().await {
                return Ok(Vec::new());
            }
            let now = jiff::Timestamp::now().as_millisecond();
            Ok(vec![records::heartbeat(
                HEARTBEATS,
                &self.policy.source,
                &self.policy.target,
                now,
            )])
        })
    }
}
