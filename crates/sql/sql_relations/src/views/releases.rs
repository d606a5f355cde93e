//! Tells whether a server of an earlier release can belong to the service without being known.
//!
//! Servers meet only in the groups of what they run. So before the first view of an upgraded
//! service, a new server cannot ask the others which plans they read.
use super::service::MaterializedViews;
use query::Result;
use sql_catalog::catalog::errors::system_error;
use sql_runtime::cluster::topic_settings::visible_settings;
use streams::Status;

/// Marks a command topic that a release after 0.3.0 has created. The setting has no effect without
/// compaction, and even hosted clusters allow it.
pub const NEW_SERVICE_MARK: (&str, &str) = ("delete.retention.ms", "86400006");

/// After this time, every running server has joined the group of a new view.
pub const JOIN_SECONDS: u64 = 10;

impl MaterializedViews {
    pub async fn may_have_unknown_releases(&self) -> Result<bool> {
        let context = &self.context;
        let (Some(topic), Some(applications)) =
            (&context.command_topic, context.member.applications())
        else {
            return Ok(false);
        };

        // With such a plan, the service has left release 0.3.0 behind already.
        let has_later_plans = self.has_active(|it| it.definition.plan.needs_events_release());
        if has_later_plans || self.has_met_all_servers() {
            return Ok(false);
        }

        let (name, mark) = NEW_SERVICE_MARK;
        let settings = visible_settings(applications.cluster(), topic)
            .await
            .map_err(system_error)?;
        Ok(settings.get(name).is_none_or(|it| it != mark))
    }

    fn has_met_all_servers(&self) -> bool {
        // The number of a generation is the time of its creation.
        let now_ms = self.context.environment.now().unsigned_abs();
        let settled = self.active(|it| it.definition.generation + JOIN_SECONDS * 1000 <= now_ms);

        let running = self.context.applications().views().lock();
        settled.iter().any(|(wanted, _)| {
            let handle = running.get(&self.context.application_id(&wanted.definition));
            // A server on a free port has no address, so its groups may list no host at all.
            handle.is_some_and(|it| !it.hosts().is_empty() || it.status() == Status::Running)
        })
    }
}
