//! Opens sessions with the settings that a capture needs, and leaves none of them in a pooler.

use super::super::{database::explain, settings::Settings};
use crate::database::driver::postgres::text::TextSession;
use connect_api::Result;

/// The forms of values that the conversion expects, and no limit that would end a snapshot or hide
/// rows from it. The join leaves out what an older server lacks.
const WANTED: &str = "pg_catalog.pg_settings JOIN (VALUES \
     ('DateStyle', 'ISO'), ('TimeZone', 'UTC'), ('IntervalStyle', 'postgres'), \
     ('extra_float_digits', '3'), ('bytea_output', 'hex'), ('row_security', 'off'), \
     ('standard_conforming_strings', 'on'), ('statement_timeout', '0'), ('transaction_timeout', \
     '0'), ('idle_session_timeout', '0'), ('idle_in_transaction_session_timeout', '0'), \
     ('client_min_messages', 'warning'), ('jit', 'off')) AS wanted(name, value) USING (name)";

pub(super) async fn open(settings: &Settings, is_replication: bool) -> Result<TextSession> {
    let mut session = TextSession::connect(&settings.address, is_replication)
        .await
        .map_err(explain)?;
    let is_pooled = session.is_pooled().await.map_err(explain)?;

    if is_pooled && !is_replication {
        // The next transaction of this server process may be the application's.
        let sql = format!(
            "SELECT pg_catalog.string_agg(pg_catalog.format('SET LOCAL %s = %L; ', name, value), \
             '') FROM {WANTED}"
        );
        let row = session.run(&sql).await.map_err(explain)?;
        let preamble = row.into_iter().flatten().next().unwrap_or_default();
        session.set_preamble(String::from_utf8_lossy(&preamble).into_owned());
        return Ok(session);
    }

    if is_pooled {
        // It fails unless this is a WAL sender, which no pooler shares.
        session.run("IDENTIFY_SYSTEM").await.map_err(explain)?;
    }
    let sql = format!("SELECT pg_catalog.set_config(name, value, false) FROM {WANTED}");
    session.run(&sql).await.map_err(explain)?;
    Ok(session)
}
