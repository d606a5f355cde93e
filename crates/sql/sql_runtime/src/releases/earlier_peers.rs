//! Probes for servers and Connect workers of release 0.4.0 and earlier, which register no level.
//!
//! This file is frozen: a new format needs only a level. The probes also serve while the cluster
//! refuses the roster's group.
//!
//! Such servers meet only in the groups of what they run. So before the first view of a service, a
//! server cannot ask the others which plans they read.
use super::level::{Level, Peer, Probes};
use crate::{cluster::topic_settings::visible_settings, runtime::applications::ApplicationHost};
use serde::Deserialize;
use serde_json::Value;
use sql_catalog::catalog::{
    definition::{Definition, application_id},
    errors::system_error,
};
use std::sync::Arc;
use streams::Status;

/// The field of a server's status with its level. The first release lacks it.
pub const LEVEL_FIELD: &str = "planVersion";

/// Marks a command topic that a release after 0.3.0 has created. The setting has no effect without
/// compaction, and even hosted clusters allow it.
pub const NEW_SERVICE_MARK: (&str, &str) = ("delete.retention.ms", "86400006");

/// After this time, every running server has joined the group of a new view.
pub const JOIN_SECONDS: u64 = 10;

/// The workers of releases before 0.3.0 lack nothing more that SQL asks for.
const WORKER_RELEASES: [(&str, Level); 4] = [
    ("0.1.", Level::TABLES),
    ("0.2.", Level::TABLES),
    ("0.3.", Level::TABLES),
    ("0.4.", Level::EVENTS),
];

/// Reads the status of each known server. That rules out no unknown one.
pub(crate) fn of_servers(statuses: &Value) -> Probes {
    let mut probes = Probes {
        lowest_unknown: Some(Level::FIRST),
        ..Probes::default()
    };

    for (name, status) in statuses.as_object().into_iter().flatten() {
        let name = name.clone();
        if status["hostAlive"] == true {
            let level = Level::deserialize(&status[LEVEL_FIELD]).unwrap_or(Level::FIRST);
            probes.responding.push(Peer { name, level });
        } else {
            probes.silent.push(name);
        }
    }
    probes
}

/// Reads the response of a worker to `GET /` that has no level. The worker is named by its release.
pub(crate) fn of_worker(about: &Value) -> Probes {
    // Our workers name their release in this field, because `version` is that of Kafka.
    let release = about["commit"].as_str().unwrap_or_default();
    let worker = WORKER_RELEASES
        .into_iter()
        .find(|(prefix, _)| release.starts_with(prefix))
        .map(|(_, level)| Peer {
            name: release.to_owned(),
            level,
        });

    Probes {
        responding: Vec::from_iter(worker),
        silent: Vec::new(),
        lowest_unknown: Some(Level::FIRST),
    }
}

/// Returns the lowest level of a server that can belong to the service without being known.
/// `views` are those that are not dropped.
pub(crate) async fn lowest_unknown_server(
    applications: &dyn ApplicationHost,
    command_topic: &str,
    views: &[Arc<Definition>],
    now_ms: u64,
) -> query::Result<Option<Level>> {
    if has_met_all_servers(applications, views, now_ms) {
        return Ok(None);
    }

    // With such a plan, the service has left release 0.3.0 behind already.
    if views.iter().any(|it| it.plan.needs_events_release()) {
        return Ok(Some(Level::EVENTS));
    }

    let (name, mark) = NEW_SERVICE_MARK;
    let settings = visible_settings(applications.cluster(), command_topic)
        .await
        .map_err(system_error)?;
    let is_marked = settings.get(name).is_some_and(|it| it == mark);
    Ok(Some(if is_marked {
        Level::EVENTS
    } else {
        Level::FIRST
    }))
}

fn has_met_all_servers(
    applications: &dyn ApplicationHost,
    views: &[Arc<Definition>],
    now_ms: u64,
) -> bool {
    // The number of a generation is the time of its creation.
    let mut settled = views
        .iter()
        .filter(|it| it.generation + JOIN_SECONDS * 1000 <= now_ms);

    let running = applications.views().lock();
    settled.any(|view| {
        let handle = running.get(&application_id(applications.prefix(), view));
        // A server on a free port has no address, so its groups may list no host at all.
        handle.is_some_and(|it| !it.hosts().is_empty() || it.status() == Status::Running)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::releases::level::{Readiness, readiness};
    use serde_json::json;

    #[test]
    fn only_a_live_server_without_the_version_is_an_earlier_release() {
        let check = |statuses: &Value| readiness(Level::OPERATORS, &[], &of_servers(statuses));

        let mut statuses = json!({ "new": { "hostAlive": true, "planVersion": 2 }, "old": { "hostAlive": false } });
        assert_eq!(check(&statuses), Readiness::Unknown);
        statuses["old"]["hostAlive"] = true.into();
        assert_eq!(check(&statuses), Readiness::Behind { peer: "old".into() });
    }
}
