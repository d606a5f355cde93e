//! The sessions of the PostgreSQL port and the ad-hoc queries over HTTP, so that a user can list
//! and end them.
//!
//! Those of another user need Alter on the cluster, as closing another user's push query does.
use super::control::Control;
use parking_lot::Mutex;
use postgres_wire::{SessionState, Signal};
use sql_runtime::{
    cluster::interface::BoxFuture, request::failure::Failure, rights::access::Access,
};
use std::{
    net::Shutdown,
    sync::{Arc, Weak},
    time::Duration,
};
use web::{BlockingSocket, Operation};

/// How long a connection that must end has for telling its client why.
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// A session, which is listed until this is dropped.
pub struct SessionEntry {
    pub state: Arc<SessionState>,
    pub principal: Option<String>,
    pub control: Arc<Control>,
    /// `None` for a query over HTTP.
    pub socket: Option<Arc<BlockingSocket>>,
}

#[derive(Default)]
pub struct Sessions(Mutex<Vec<Weak<SessionEntry>>>);

impl Sessions {
    pub fn add(&self, entry: SessionEntry) -> Arc<SessionEntry> {
        let entry = Arc::new(entry);
        let mut all = self.0.lock();
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::downgrade(&entry));
        entry
    }

    fn all(&self) -> Vec<Arc<SessionEntry>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }

    pub(super) async fn visible_sessions(
        &self,
        access: &Access,
    ) -> Result<Vec<Arc<SessionEntry>>, Failure> {
        let sees_all = access.is_administrator().await?;
        let own = access.caller.principal();
        let mut all = self.all();
        all.retain(|it| sees_all || it.principal == own);
        Ok(all)
    }

    /// Returns whether there is such a session.
    pub(super) async fn signal_session(
        &self,
        access: &Access,
        process_id: i32,
        signal: Signal,
    ) -> Result<bool, Failure> {
        let found = self
            .all()
            .into_iter()
            .find(|it| it.state.process_id == process_id);

        let Some(session) = found else {
            return Ok(false);
        };
        if session.principal != access.caller.principal() {
            access.require(vec![Operation::Alter.on_cluster()]).await?;
            let owner = session.principal.as_deref().unwrap_or_default();
            access.caller.audit_step(true, || {
                format!("{signal:?} the session {process_id} of {owner}")
            });
        }

        match signal {
            Signal::Cancel => session.control.cancel(),
            Signal::Terminate => {
                let is_first = session
                    .control
                    .stop("terminating connection due to administrator command");
                if is_first && let Some(socket) = &session.socket {
                    // The thread tells its client why, unless that reads nothing.
                    socket.shut_down(Shutdown::Read);
                    let socket = Arc::downgrade(socket);
                    let close: BoxFuture<'static, ()> = Box::pin(async move {
                        tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
                        socket
                            .upgrade()
                            .inspect(|socket| socket.shut_down(Shutdown::Both));
                    });
                    tokio::spawn(close);
                }
            }
        }
        Ok(true)
    }
}
