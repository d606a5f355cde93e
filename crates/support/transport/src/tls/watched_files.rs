//! Notices when the certificates or the trusted issuers of a client change.
use super::Tls;
use crate::Chain;
use parking_lot::Mutex;
use rustls::ClientConfig;
use std::time::{Duration, Instant};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct WatchedFiles {
    tls: Tls,
    /// When the files were read, and their digest. It is locked during a reload.
    last_check: Mutex<(Instant, [u8; 32])>,
}

impl WatchedFiles {
    pub(crate) fn new(tls: Tls) -> Self {
        Self {
            last_check: Mutex::new((Instant::now(), tls.files_digest())),
            tls,
        }
    }

    /// It is also due during a reload, so that other connections wait for the new files.
    pub(crate) fn is_check_due(&self) -> bool {
        self.last_check
            .try_lock()
            .is_none_or(|last| last.0.elapsed() >= CHECK_INTERVAL)
    }

    /// Calls `install` if the files have changed and can be used. It blocks.
    pub(crate) fn reload(&self, install: impl FnOnce(ClientConfig)) {
        let mut last = self.last_check.lock();
        let digest = self.tls.files_digest();
        let (_, earlier) = std::mem::replace(&mut *last, (Instant::now(), digest));
        if digest == earlier {
            return;
        }

        match self.tls.client_config() {
            Ok(config) => install(config),
            Err(error) => tracing::warn!("a client keeps its old certificates: {}", Chain(&error)),
        }
    }
}
