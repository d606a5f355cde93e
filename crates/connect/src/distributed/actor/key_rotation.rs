//! Lets the leader encrypt the stored configurations again when another key becomes active.

use super::Actor;
use crate::herder::Refusal;
use client::{
    Admin,
    admin::{ConfigChange, Resource},
};
use std::time::Duration;
use web::KeyId;

/// How often the leader reads its key file.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// These delay the removal of a replaced record.
const COMPACTION_DELAYS: [&str; 2] = ["segment.ms", "max.compaction.lag.ms"];
const DEFAULT_DELAY_MS: &str = "600000";

impl Actor {
    pub(super) async fn follow_active_key(&mut self) {
        // A worker that has lost the leadership would write old configurations over new ones.
        if !self.is_leader || self.is_rejoining || !self.member.session().is_alive() {
            return;
        }
        let active = match self.config.secret_keys.active() {
            Ok(Some(active)) => active,
            Ok(None) => return,
            Err(error) => return tracing::warn!("{error}"),
        };

        let workers = self.member.protocol();
        if workers
            .encryption
            .replacements(&workers.configs, active)
            .is_empty()
            && !workers.encryption.has_outdated_session_key(active)
        {
            return;
        }

        match self.encrypt_again(active).await {
            Ok(()) => {
                tracing::info!("encrypted the configurations with the key {active}");
                self.request_compaction();
            }
            Err(error) => tracing::warn!(%error, "cannot encrypt with the key {active} yet"),
        }
        self.step().await;
    }

    async fn encrypt_again(&mut self, active: KeyId) -> Result<(), Refusal> {
        self.claim_leadership().await?;
        // Others may know the old session key. This write also reads the topic to its end.
        self.write_session_key().await?;
        if !self.member.session().is_alive() {
            return Err(Refusal::Rebalancing);
        }

        let workers = self.member.protocol();
        let records = workers.encryption.replacements(&workers.configs, active);
        if records.is_empty() {
            return Ok(());
        }
        self.write(&records).await
    }

    /// Lets the brokers remove the replaced records soon. By default they would stay for weeks.
    fn request_compaction(&self) {
        let topic = &self.config.configs;
        let change = |name: &str| {
            let chosen = topic.configs.iter().find(|(key, _)| key == name);
            let value = chosen.map_or(DEFAULT_DELAY_MS, |(_, value)| value.as_str());
            ConfigChange::Set(name.to_owned(), value.to_owned())
        };
        let changes = [(
            Resource::Topic(topic.name.clone()),
            Vec::from(COMPACTION_DELAYS.map(change)),
        )];
        let admin = Admin::new(&self.cluster);

        tokio::spawn(async move {
            if let Err(error) = admin.alter_configs(&changes, false).await.only() {
                tracing::warn!(
                    %error,
                    "replaced configurations stay readable until their topic is compacted; lower \
                     its segment.ms and max.compaction.lag.ms"
                );
            }
        });
    }
}
