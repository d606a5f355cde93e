//! Cancels a `CREATE_REPLICATION_SLOT` that nobody waits for any more.
//!
//! The command waits for all open transactions, and meanwhile the server does not notice a closed
//! connection. So each abandoned attempt would keep a slot and a WAL sender, of which there are few.

use super::{
    super::{
        database::{TextRow, explain},
        flavor::Flavor,
        settings::Settings,
    },
    session::open,
};
use crate::database::driver::postgres::text::TextSession;
use connect_api::{Error, Result};
use std::{sync::Arc, time::Duration};
use tokio::{select, sync::oneshot, time::timeout};

const CANCEL_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates a slot. Returns the server's response, and the session that keeps the exported snapshot.
/// Dropping the future cancels the command.
pub(super) async fn create(
    settings: &Arc<Settings>,
    slot: &str,
    options: &str,
) -> Result<(TextRow, TextSession)> {
    let mut session = open(settings, true).await?;

    // A worker that has ended cancels nothing, so the server is asked to watch the connection. It
    // refuses that before version 14 and on Windows. The next query starts its timer, which a
    // replication command would not.
    let _ = session
        .run("SET client_connection_check_interval = 2000")
        .await;
    let row = session
        .run("SELECT pg_catalog.pg_backend_pid()")
        .await
        .map_err(explain)?;
    let pid = row.into_iter().flatten().next().unwrap_or_default();

    let command = format!(
        "CREATE_REPLICATION_SLOT {} {options}",
        Flavor::Postgres.quote(slot)
    );
    // The slot's name makes sure that the process is ours, also after a failover.
    let cancellation = format!(
        "SELECT pg_catalog.pg_cancel_backend(active_pid) FROM pg_catalog.pg_replication_slots \
         WHERE slot_name = {} AND active_pid = {}",
        Flavor::Postgres.text(slot),
        Flavor::Postgres.text(&String::from_utf8_lossy(&pid)),
    );

    let settings = Arc::clone(settings);
    let (mut sender, response) = oneshot::channel();
    tokio::spawn(async move {
        select! {
            biased;
            () = sender.closed() => cancel(&settings, &cancellation).await,
            created = session.run(&command) => drop(sender.send(created.map(|row| (row, session)))),
        }
    });
    response
        .await
        .map_err(|_| Error::retriable("the creation of the slot was interrupted"))?
        .map_err(explain)
}

async fn cancel(settings: &Settings, sql: &str) {
    let attempt = async { open(settings, false).await?.run(sql).await.map_err(explain) };
    let reason = match timeout(CANCEL_TIMEOUT, attempt).await {
        Ok(Ok(_)) => return,
        Ok(Err(error)) => error.to_string(),
        Err(elapsed) => elapsed.to_string(),
    };

    tracing::warn!(
        connector = settings.name,
        "cannot cancel the creation of a slot: {reason}; if it still waits, run: {sql};"
    );
}
