//! Checks the proof and the body of a request to a webhook.
use super::{decoder::SourceDecoder, service::NewRecord, values::misfit};
use crate::catalog::source::{ProofMethod, RecordFormat};
use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use query::Result;
use ring::hmac::{self, HMAC_SHA256, Key};
use serde_json::{Deserializer, value::RawValue};
use table::MAX_RECORD_BYTES;

/// Bounds the memory for a body of tiny rows.
const MAX_ROWS: usize = 100_000;

/// Whether the value of a header shows that the sender of a body knows the secret.
pub(crate) fn is_proven(method: ProofMethod, secret: &[u8], header: &str, body: &[u8]) -> bool {
    let key = Key::new(HMAC_SHA256, secret);
    match method {
        // Signatures are compared in constant time.
        ProofMethod::Token => {
            let token = header.strip_prefix("Bearer ").unwrap_or(header);
            hmac::verify(&key, token.as_bytes(), hmac::sign(&key, secret).as_ref()).is_ok()
        }
        ProofMethod::Hmac => {
            let text = header.strip_prefix("sha256=").unwrap_or(header);
            let signature = base::hex::from_hex(text).or_else(|| BASE64_STANDARD.decode(text).ok());
            signature.is_some_and(|it| hmac::verify(&key, body, &it).is_ok())
        }
    }
}

/// Returns a record for each row of a body, if all of them fit. It keeps the sender's bytes, so a
/// source that is declared later can have further columns.
pub(crate) fn records_of(decoder: &SourceDecoder, body: &Bytes) -> Result<Vec<NewRecord>> {
    let rows = match decoder.source().format {
        RecordFormat::Text => vec![body.clone()],
        _ => json_rows(body)?,
    };

    let mut records = Vec::new();
    for (value, number) in rows.into_iter().zip(1..) {
        if value.len() > MAX_RECORD_BYTES {
            return Err(misfit(format!(
                "row {number} has more than {MAX_RECORD_BYTES} bytes"
            )));
        }
        let key = decoder
            .key_for(&value)
            .map_err(|error| misfit(format!("row {number}: {error}")))?;
        records.push(NewRecord { key, value });
    }
    Ok(records)
}

/// Returns the elements of an array, or else the values that follow each other.
fn json_rows(body: &Bytes) -> Result<Vec<Bytes>> {
    let parsed: serde_json::Result<Vec<&RawValue>> = match body.trim_ascii_start() {
        [] => return Err(misfit("the body is empty")),
        [b'[', ..] => serde_json::from_slice(body),
        _ => Deserializer::from_slice(body)
            .into_iter()
            .take(MAX_ROWS + 1)
            .collect(),
    };

    let rows = parsed.map_err(|error| misfit(format!("the body is no JSON: {error}")))?;
    if rows.len() > MAX_ROWS {
        return Err(misfit(format!("the body has more than {MAX_ROWS} rows")));
    }
    Ok(rows
        .iter()
        .map(|row| body.slice_ref(row.get().as_bytes()))
        .collect())
}
