//! Lets standbys keep a copy of a source's slot, so that the source goes on after a failover.

use super::{
    super::{database::scalar, flavor::Flavor},
    connection::Postgres,
    session::open,
};
use connect_api::Result;

impl Postgres {
    /// Marks the slot before its stream begins, unless the statement has decided that itself.
    pub(super) async fn enable_failover(&mut self) -> Result<()> {
        let is_decided = self
            .settings
            .config
            .settings()
            .contains_key("slot.failover");
        if self.settings.source.is_none() || is_decided || self.version < 17 {
            return Ok(());
        }

        // A standby's own slots cannot be copied, and the command would wait for an active one.
        let sql = format!(
            "SELECT NOT (failover OR active OR pg_catalog.pg_is_in_recovery()) \
             FROM pg_catalog.pg_replication_slots WHERE slot_name = {}",
            Flavor::Postgres.text(self.slot_name())
        );
        if scalar(self, &sql).await? != "t" {
            return Ok(());
        }

        let slot = Flavor::Postgres.quote(self.slot_name());
        let command = format!("ALTER_REPLICATION_SLOT {slot} (FAILOVER true)");
        if let Err(error) = open(&self.settings, true).await?.run(&command).await {
            self.settings.report.warn(format!(
                "the slot will not survive a failover ({error}); the option \"slot.failover\" = \
                 'false' accepts that"
            ));
        }
        Ok(())
    }
}
