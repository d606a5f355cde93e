//! The task that registers the release level of this server.
use super::{background::BackgroundTask, components::Components};
use client::Cluster;
use std::{sync::Arc, time::Duration};
use tokio::{sync::watch, time::timeout};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Joins the group of the service in the background, once the service has a command.
pub(super) fn start(components: &Components, cluster: Cluster) -> BackgroundTask {
    let engine = Arc::clone(&components.engine);
    let roster = Arc::clone(&components.commands.roster);
    let service_id = components.environment.service_id().to_owned();
    let name = match &components.services.address {
        Some(address) => address.to_string(),
        None => "without an address".to_owned(),
    };

    let (sender, mut stop) = watch::channel(());
    tokio::spawn(Box::pin(async move {
        // The first group of a cluster creates `__consumer_offsets`, which an unused server must not.
        while engine.current().next_offset() == 0 {
            if timeout(CHECK_INTERVAL, stop.changed()).await.is_ok() {
                return;
            }
        }
        drop(engine);

        let stopped = async {
            let _ = stop.changed().await;
        };
        roster.register(&cluster, &service_id, name, stopped).await;
    }));
    BackgroundTask(sender)
}
