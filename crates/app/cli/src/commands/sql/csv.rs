//! Pure: writes rows as CSV (RFC 4180). As with PostgreSQL's `COPY`, NULL is an empty cell and an
//! empty string is `""`.
use serde_json::value::RawValue;

/// Returns the line for a JSON array, without a line break, or `None` if the text is no array.
pub(super) fn line(array: &str) -> Option<String> {
    let cells: Vec<&RawValue> = serde_json::from_str(array).ok()?;
    Some(Vec::from_iter(cells.iter().map(|raw| cell(raw.get()))).join(","))
}

/// A number keeps its digits, and a nested value stays JSON.
fn cell(json: &str) -> String {
    match serde_json::from_str::<Option<String>>(json) {
        Ok(None) => String::new(),
        Ok(Some(text)) => quoted(&text),
        Err(_) if json.starts_with(['[', '{']) => quoted(json),
        Err(_) => schema::infer::without_padding(json).to_owned(),
    }
}

fn quoted(text: &str) -> String {
    if text.is_empty() || text.contains([',', '"', '\r', '\n']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}
