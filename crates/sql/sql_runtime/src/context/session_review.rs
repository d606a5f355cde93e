//! Checks the settings that come with a request.
use super::shared_engine::SharedEngine;
use crate::request::failure::Failure;
use config::policy::Notice;
use parking_lot::Mutex;
use sql_catalog::engine::Session;
use std::{collections::BTreeSet, sync::Arc};

/// Maximum number of settings that the server remembers as logged. Clients choose their names.
const MAX_LOGGED_SETTINGS: usize = 100;

/// Refuses invalid settings, and logs those without effect.
pub struct SessionReview {
    engine: Arc<SharedEngine>,
    /// The settings that were already logged as having no effect.
    logged_settings: Mutex<BTreeSet<String>>,
}

impl SessionReview {
    pub fn new(engine: &Arc<SharedEngine>) -> Self {
        Self {
            engine: Arc::clone(engine),
            logged_settings: Mutex::default(),
        }
    }

    /// Reviews the settings of a request. Returns those without effect, and logs each of them once.
    pub fn review_session(&self, session: &Session) -> Result<Vec<Notice>, Failure> {
        let reviewed = self.engine.current().review_session(session);
        let notices = reviewed.map_err(Failure::bad_request)?;
        for notice in &notices {
            let mut logged = self.logged_settings.lock();
            if logged.len() >= MAX_LOGGED_SETTINGS {
                logged.clear();
            }
            if logged.insert(notice.key.chars().take(200).collect()) {
                log_notice(notice);
            }
        }
        Ok(notices)
    }
}

pub fn log_notice(notice: &Notice) {
    tracing::warn!("{notice}");
}
