//! Takes a table out of the publication as soon as PostgreSQL refuses its updates.
//!
//! It has a connection of its own, because the capture can be busy with a large transaction, be
//! paused, or wait for Kafka or for `REFRESH`.

use crate::cdc::{
    database::{self, Database, rows},
    settings::Settings,
};
use connect_api::{Result, progress::SILENCE_TIMEOUT};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};

/// It looks less often if that takes more than a twentieth of the time, and after an error.
const MIN_INTERVAL: Duration = Duration::from_millis(500);
const MAX_INTERVAL: Duration = Duration::from_secs(5);
const PAUSE_FACTOR: u32 = 20;

#[derive(Clone, Default)]
pub(super) struct Guard {
    /// It is locked while the publication is being changed.
    has_acted: Arc<Mutex<bool>>,
}

impl Guard {
    /// Whether the log may have lost a table since the last call. A moment without a review of the
    /// catalog could then have half a transaction.
    pub(super) fn take_news(&self) -> bool {
        match self.has_acted.try_lock() {
            Ok(mut has_acted) => std::mem::take(&mut *has_acted),
            Err(_) => true,
        }
    }

    pub(super) async fn run(self, settings: Arc<Settings>) -> ! {
        let mut connection = None;
        loop {
            let began = Instant::now();
            let look = Box::pin(self.look(connection.take(), &settings));
            let mut pause = MAX_INTERVAL;

            // The capture reports outages, and the writes that stay blocked.
            if let Ok(Ok(database)) = timeout(SILENCE_TIMEOUT, look).await {
                connection = Some(database);
                pause = (began.elapsed() * PAUSE_FACTOR).clamp(MIN_INTERVAL, MAX_INTERVAL);
            }
            sleep(pause).await;
        }
    }

    async fn look(
        &self,
        connection: Option<Box<dyn Database>>,
        settings: &Arc<Settings>,
    ) -> Result<Box<dyn Database>> {
        let mut database = match connection {
            Some(database) => database,
            None => database::connect(settings).await?,
        };

        for sql in database.unblocking_statements().await? {
            let mut has_acted = self.has_acted.lock().await;
            *has_acted = true;
            if let Err(error) = rows(&mut *database, &sql).await {
                tracing::warn!(connector = settings.name, "{sql} has failed: {error}");
            }
        }
        Ok(database)
    }
}
