//! Finds out whether the cluster still accepts a server's own login.
//!
//! Open connections outlive a changed password or a replaced issuer, so only a new one can tell.

use super::brokers::Bootstrap;
use parking_lot::Mutex;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::timeout;
use transport::{Address, Chain, Sasl, Tls};

/// Shortest time between two logins.
const INTERVAL: Duration = Duration::from_secs(15);
/// How long a probe waits for the login. After that, it gets the previous result.
const MAX_WAIT: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct OwnLogin {
    bootstrap: Arc<Bootstrap>,
    sasl: Option<Sasl>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last_attempt: Option<Instant>,
    is_refused: bool,
}

impl OwnLogin {
    /// Returns `None` if the server has neither TLS nor SASL.
    pub(crate) fn new(
        bootstrap: &[Address],
        tls: Option<&Tls>,
        sasl: Option<&Sasl>,
    ) -> Option<Arc<Self>> {
        (tls.is_some() || sasl.is_some()).then(|| {
            Arc::new(Self {
                bootstrap: Bootstrap::new(bootstrap.to_vec(), tls.cloned()),
                sasl: sasl.cloned(),
                state: Mutex::default(),
            })
        })
    }

    pub(crate) async fn is_refused(self: &Arc<Self>) -> bool {
        if self.begin_attempt() {
            let _ = timeout(MAX_WAIT, tokio::spawn(self.clone().attempt())).await;
        }
        self.state.lock().is_refused
    }

    fn begin_attempt(&self) -> bool {
        let mut state = self.state.lock();
        let is_due = state.last_attempt.is_none_or(|at| at.elapsed() >= INTERVAL);
        if is_due {
            state.last_attempt = Some(Instant::now());
        }
        is_due
    }

    async fn attempt(self: Arc<Self>) {
        match self.bootstrap.log_in(self.sasl.clone()).await {
            Ok(_) => self.state.lock().is_refused = false,
            Err(error) if error.is_authentication() => {
                tracing::error!("this server's own login no longer works: {}", Chain(&error));
                self.state.lock().is_refused = true;
            }
            // An outage says nothing about the login.
            Err(_) => {}
        }
    }
}
