//! Pure: finds the rows in a body, which is JSON or a form, perhaps in gzip.
use bytes::Bytes;
use flate2::bufread::MultiGzDecoder;
use percent_encoding::percent_decode_str;
use query::{Json, Result};
use row_formats::{decoding::values::misfit, record_parts::grouped_object};
use serde_json::{Deserializer, value::RawValue};
use std::io::Read;
use table::MAX_RECORD_BYTES;
use web::{HeaderMap, header::CONTENT_TYPE};

/// Bounds the memory for a body of tiny rows.
const MAX_ROWS: usize = 100_000;

/// Neither JSON nor a form can begin with these bytes, so no header has to announce gzip.
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum GzipError {
    #[error("the body's gzip is damaged or cut short; nothing was written")]
    Damaged,
    #[error("without gzip, the body has more than this source's max_body_bytes, which is {0}")]
    TooLarge(usize),
}

/// Whether a body is compressed.
pub fn is_gzip(body: &[u8]) -> bool {
    body.starts_with(&GZIP_MAGIC)
}

/// Returns the most bytes that [`decompressed`] can return, without doing its work.
pub fn max_content_length(body: &[u8], limit: usize) -> usize {
    const MAX_GZIP_RATIO: usize = 1032;

    let ratio = if is_gzip(body) { MAX_GZIP_RATIO } else { 1 };
    body.len().saturating_mul(ratio).min(limit)
}

/// Returns a body without its compression. It stops at the limit, however much would follow.
pub fn decompressed(body: &Bytes, limit: usize) -> Result<Bytes, GzipError> {
    if !is_gzip(body) {
        return Ok(body.clone());
    }

    let mut content = Vec::new();
    let mut reader = MultiGzDecoder::new(&body[..]).take(limit as u64 + 1);
    match reader.read_to_end(&mut content) {
        Ok(length) if length <= limit => Ok(content.into()),
        Ok(_) => Err(GzipError::TooLarge(limit)),
        Err(_) => Err(GzipError::Damaged),
    }
}

/// `curl -d` calls everything a form. So JSON must stay JSON, and broken JSON an error.
pub fn is_form(headers: &HeaderMap, content: &[u8]) -> bool {
    let content_type = headers.get(CONTENT_TYPE).and_then(|it| it.to_str().ok());
    let media_type = content_type
        .and_then(|it| it.split(';').next())
        .unwrap_or_default();
    if !media_type
        .trim()
        .eq_ignore_ascii_case("application/x-www-form-urlencoded")
    {
        return false;
    }

    let Some(name_end) = content.iter().position(|it| *it == b'=') else {
        return false;
    };
    let first_name = content[..name_end].trim_ascii_start();
    !first_name.starts_with(b"[") && !first_name.iter().any(|it| matches!(it, b'{' | b'"'))
}

/// Returns an object of strings. A name that comes several times has an array.
pub fn form_as_json(content: &[u8]) -> Result<Bytes> {
    // No row could hold more, even if each byte is escaped.
    if content.len() > 3 * MAX_RECORD_BYTES {
        return Err(misfit(format!(
            "the form has more than {MAX_RECORD_BYTES} bytes"
        )));
    }

    let not_text = |_| misfit("the form is not in UTF-8");
    let decode = |text: &str| {
        let spaced = text.replace('+', " ");
        percent_decode_str(&spaced)
            .decode_utf8()
            .map(String::from)
            .map_err(not_text)
    };

    let form = str::from_utf8(content).map_err(not_text)?;
    let mut members = Vec::new();
    for field in form.split('&').filter(|it| !it.is_empty()) {
        let (name, value) = field.split_once('=').unwrap_or((field, ""));
        members.push((decode(name)?, Json::string(&decode(value)?)));
    }
    Ok(grouped_object(members).to_string().into())
}

/// Returns the elements of an array, or else the values that follow each other.
pub(super) fn json_rows(body: &Bytes) -> Result<Vec<Bytes>> {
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
