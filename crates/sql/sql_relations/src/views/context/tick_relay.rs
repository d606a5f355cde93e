//! The ticks that a server knows, and the task that exchanges them with the other servers.
use parking_lot::Mutex;
use sql_views::SharedTicks;
use std::sync::Arc;
use tokio::{sync::Notify, task::JoinHandle};

pub struct TickRelay {
    pub(crate) ticks: Arc<SharedTicks>,
    pub(crate) has_outgoing: Arc<Notify>,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Default for TickRelay {
    fn default() -> Self {
        let has_outgoing = Arc::new(Notify::new());
        let sender = Arc::clone(&has_outgoing);
        Self {
            ticks: Arc::new(SharedTicks::new(move || sender.notify_one())),
            has_outgoing,
            task: Mutex::default(),
        }
    }
}

impl TickRelay {
    /// Does nothing if it runs already.
    pub(crate) fn start(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.task.lock().get_or_insert_with(|| tokio::spawn(task));
    }

    /// Returns its task, which has let go of the server's state when it has ended.
    pub(crate) fn stop(&self) -> Option<JoinHandle<()>> {
        self.task.lock().take().inspect(JoinHandle::abort)
    }
}
