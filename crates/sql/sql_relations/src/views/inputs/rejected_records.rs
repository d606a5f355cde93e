//! The topic in which the workers of a generation keep bad records. It lives as long as those of
//! late records do, but exists only once it has any.
use super::event_time::{new_kept_topic, rejected_topic};
use crate::views::context::ViewContext;
use sql_catalog::catalog::{definition::Definition, errors::system_error};
use sql_runtime::{cluster::brokers::until_known, context::blocking::blocking};
use sql_views::RejectionJob;
use std::{
    sync::{Arc, mpsc},
    time::Duration,
};
use tokio::runtime::Handle;

/// A wrong declaration rejects a whole topic, whose copy must not fill the disk.
const RETENTION_BYTES: i64 = 128 << 20;

/// The worker's transaction is open meanwhile.
const CREATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Must be called on the server's runtime.
pub(crate) fn rejection_job(context: &ViewContext, view: &Definition) -> RejectionJob {
    let name = rejected_topic(context, view);
    let mut topic = new_kept_topic(context, name.clone());
    for (setting, bytes) in [
        ("retention.bytes", RETENTION_BYTES),
        ("segment.bytes", RETENTION_BYTES / 2),
    ] {
        topic.configs.insert(setting.to_owned(), bytes.to_string());
    }

    let runtime = Handle::current();
    let shared = Arc::new((
        Arc::clone(&context.environment),
        context.cluster().clone(),
        topic,
    ));
    let provide_topic = move || {
        let (sender, outcome) = mpsc::channel();
        let shared = Arc::clone(&shared);
        let create = async move {
            let (environment, cluster, topic) = &*shared;
            environment
                .cluster
                .create_topic(topic)
                .await
                .map_err(system_error)?;
            until_known(cluster, &topic.name).await
        };
        runtime.spawn(async move { sender.send(create.await) });
        blocking(|| outcome.recv_timeout(CREATION_TIMEOUT))??;
        Ok(())
    };

    RejectionJob {
        topic: name.into(),
        provide_topic: Box::new(provide_topic),
        dead_letter_topic: view.dead_letter_topic.as_deref().map(Arc::from),
    }
}
