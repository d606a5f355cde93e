//! Finds sequences of PostgreSQL that give out their numbers out of order.

use crate::database::{
    cell::Cell,
    driver::{Database, Error, Statement},
};

const CACHE: &str = "\
SELECT seqrelid::regclass::text, seqcache FROM pg_catalog.pg_sequence \
WHERE seqcache > 1 AND seqrelid = pg_catalog.pg_get_serial_sequence($1, $2)::regclass";

/// Fails if each session draws numbers for the column in advance. Its rows then come below those
/// that were read.
pub(super) async fn check_order(
    database: &mut dyn Database,
    table: &str,
    column: &str,
) -> Result<(), Error> {
    let parameters = vec![Cell::Text(table.into()), Cell::Text(column.into())];
    let rows = database
        .query(&Statement {
            sql: CACHE.to_owned(),
            parameters,
        })
        .await?;
    let Some([sequence, cache]) = rows.first().map(Vec::as_slice) else {
        return Ok(());
    };
    Err(Error::permanent(format!(
        "with CACHE {cache}, its rows get their numbers out of order, and some would be missed; run \
         `ALTER SEQUENCE {sequence} CACHE 1`, or choose a mode with a timestamp"
    )))
}
