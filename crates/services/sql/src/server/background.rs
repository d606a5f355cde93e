//! The handle of a task that cleans up when its server stops.
use tokio::sync::watch;

/// The task has the receiver. It ends when that changes, and also when this is dropped.
pub(crate) struct BackgroundTask(pub watch::Sender<()>);

impl BackgroundTask {
    /// Returns when the task has ended.
    pub(super) async fn stop(&self) {
        self.0.send_replace(());
        self.0.closed().await;
    }
}
