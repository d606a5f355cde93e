//! Turns a request to a webhook into records.
//!
//! `proof` checks its sender, `body` finds its rows, and `headers` chooses what is kept with them.
//! `refusals` counts the requests that have failed.
pub mod body;
pub mod headers;
pub mod proof;
pub(crate) mod refusals;

use bytes::Bytes;
use query::Result;
use row_formats::decoding::{decoder::SourceDecoder, values::misfit};
use sql_catalog::catalog::source::RecordFormat;
use streams::{Headers, InputRecord};
use table::MAX_RECORD_BYTES;

/// Returns a record for each row of a body, if all of them fit. It keeps the sender's bytes, so a
/// source that is declared later can have further columns.
pub fn records_of(
    decoder: &SourceDecoder,
    json: &Bytes,
    headers: &Headers,
    now_ms: i64,
) -> Result<Vec<InputRecord>> {
    let rows = match decoder.source().format {
        RecordFormat::Text => vec![json.clone()],
        _ => body::json_rows(json)?,
    };
    let headers = headers::within_limits(headers, rows.len());

    let mut records = Vec::new();
    for (value, number) in rows.into_iter().zip(1..) {
        if value.len() > MAX_RECORD_BYTES {
            return Err(misfit(format!(
                "row {number} has more than {MAX_RECORD_BYTES} bytes"
            )));
        }

        let mut record = InputRecord {
            timestamp: now_ms,
            value: Some(value),
            headers: headers.clone(),
            ..InputRecord::default()
        };
        record.key = decoder
            .key_for(&record)
            .map_err(|error| misfit(format!("row {number}: {error}")))?;
        records.push(record);
    }
    Ok(records)
}
