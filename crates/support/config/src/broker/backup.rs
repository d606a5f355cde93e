//! Restore points of a running cluster.

use super::ServerConfig;
use crate::{Error, Scope, config};
use std::time::Duration;

const URL: &str = "mainstem.backup.url";
const INTERVAL: &str = "mainstem.backup.interval.ms";

config! {
    /// Restore points of a running cluster.
    #[non_exhaustive]
    pub struct BackupConfig: Scope::Broker {
        /// The bucket for restore points: `s3://`, `gs://`, `az://` or `file://`. It turns backups on, and must be the same on
        /// all brokers.
        "mainstem.backup.url" => mainstem_backup_url: Option<String> = None;
        /// Time between two restore points. If it is set without `mainstem.backup.url`, they go to `mainstem.remote.url`.
        "mainstem.backup.interval.ms" => mainstem_backup_interval_ms: Duration = Duration::from_secs(300), at_least(100);
        /// How far back the cluster can be restored. The newest restore point always stays.
        "mainstem.backup.retention.ms" => mainstem_backup_retention_ms: Duration = Duration::from_secs(7 * 24 * 3600),
            at_least(0);
        /// Longest time that a restore point delays commits. It must exceed a round trip between two brokers.
        "mainstem.backup.max.hold.ms" => mainstem_backup_max_hold_ms: Duration = Duration::from_millis(50),
            between(1, 2000);
        /// Whether restore points have their own copy of tiered records, and so outlive the tier's store.
        "mainstem.backup.tiered.enable" => mainstem_backup_tiered_enable: bool = false;
        /// Restore points that are older than this are thinned out to one for each such period. 0 keeps all.
        "mainstem.backup.thinning.ms" => mainstem_backup_thinning_ms: Duration = Duration::ZERO, at_least(0);
        /// The sites of a cluster with a standby. The first is active until another takes over. All nodes need the same list.
        "mainstem.sites" => mainstem_sites: Vec<String> = Vec::new();
        /// The site of this node. With it, `mainstem server` serves only if the bucket of the restore points names this site as
        /// the active one. Otherwise it follows the bucket.
        "mainstem.site" => mainstem_site: Option<String> = None;
        /// How long the Connect worker in this process goes on while the bucket cannot say which site is active.
        "mainstem.site.lease.ms" => mainstem_site_lease_ms: Duration = Duration::from_secs(30), at_least(3000);
        /// How long a source waits for a restore point before it lets PostgreSQL remove log that a standby would need.
        "mainstem.site.max.confirm.delay.ms" => mainstem_site_max_confirm_delay_ms: Duration = Duration::from_secs(3600),
            at_least(0);
    }
}

impl BackupConfig {
    /// Returns the earliest time to which a restore must be possible. Both are in milliseconds
    /// since 1970.
    pub fn retained_since_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_sub(
            i64::try_from(self.mainstem_backup_retention_ms.as_millis()).unwrap_or(i64::MAX),
        )
    }
}

impl ServerConfig {
    /// Returns the settings of backups. They have a URL if backups are on. Each call parses them.
    pub fn backup(&self) -> BackupConfig {
        let mut backup: BackupConfig =
            self.section(BackupConfig::has, BackupConfig::apply_unchecked);
        let remote = self
            .properties
            .get("mainstem.remote.url")
            .filter(|_| self.properties.contains_key(INTERVAL));
        let urls = backup.mainstem_backup_url.iter().chain(remote);
        backup.mainstem_backup_url = urls
            .map(|url| url.trim().to_owned())
            .find(|url| !url.is_empty());
        backup.mainstem_site.take_if(|site| site.is_empty());
        backup
    }

    fn check_site(&self) -> Result<(), Error> {
        let backup = self.backup();
        let (other, why) = match &backup.mainstem_site {
            None if backup.mainstem_sites.is_empty() => return Ok(()),
            Some(_) if backup.mainstem_backup_url.is_none() => (
                URL,
                "a standby needs a bucket; set the second, or remove the first",
            ),
            Some(_)
                if self.quorum.controller_quorum_voters.0.is_empty()
                    && !self.controller_addresses().is_empty() =>
            {
                (
                    "controller.quorum.bootstrap.servers",
                    "a takeover needs fixed controllers; list them in controller.quorum.voters",
                )
            }
            Some(site) if backup.mainstem_sites.contains(site) => return Ok(()),
            _ => (
                "mainstem.sites",
                "the first must be one of the names in the second",
            ),
        };
        Err(Error::conflict("mainstem.site", other, why))
    }

    /// Whoever has set an interval believes that there are backups.
    pub(super) fn check_backup(&self) -> Result<(), Error> {
        self.check_site()?;
        match self.properties.contains_key(INTERVAL) && self.backup().mainstem_backup_url.is_none()
        {
            true => Err(Error::conflict(
                INTERVAL,
                URL,
                "restore points need a bucket; set the second, or remove the first",
            )),
            false => Ok(()),
        }
    }
}
