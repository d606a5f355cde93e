//! Pure: writes rows as CSV (RFC 4180). As with PostgreSQL's `COPY`, NULL is an empty cell and an
//! empty string is `""`.
use serde_json::value::RawValue;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Encoder {
    pub escapes_formulas: bool,
    /// Whether a line has had one that was not escaped.
    pub has_written_formula: bool,
}

impl Encoder {
    /// Returns the line for a JSON array, without a line break, or `None` if the text is no array.
    ///
    /// `is_numeric` says for each column whether its strings are the text of numbers.
    pub(super) fn line(&mut self, array: &str, is_numeric: &[bool]) -> Option<String> {
        let values: Vec<&RawValue> = serde_json::from_str(array).ok()?;
        let cells = values
            .iter()
            .enumerate()
            .map(|(index, raw)| self.cell(raw.get(), is_numeric.get(index) == Some(&true)));
        Some(Vec::from_iter(cells).join(","))
    }

    /// A number keeps its digits, and a nested value stays JSON.
    fn cell(&mut self, json: &str, is_numeric: bool) -> String {
        match serde_json::from_str::<Option<String>>(json) {
            Ok(None) => String::new(),
            Ok(Some(number)) if is_numeric => number,
            Ok(Some(text)) => self.text(&text),
            Err(_) if json.starts_with(['[', '{']) => quoted(json),
            Err(_) => schema::infer::without_padding(json).to_owned(),
        }
    }

    fn text(&mut self, text: &str) -> String {
        if !self.escapes_formulas {
            self.has_written_formula |= is_formula(text);
            return quoted(text);
        }

        // All text gets quotes, because some spreadsheets also begin a cell after a semicolon.
        let apostrophe = if is_formula(text) { "'" } else { "" };
        format!("\"{apostrophe}{}\"", text.replace('"', "\"\""))
    }
}

/// Whether a type in the header of a response is one of numbers.
pub(super) fn is_numeric(column_type: &str) -> bool {
    ["INTEGER", "BIGINT", "DOUBLE", "DECIMAL"]
        .iter()
        .any(|name| column_type.starts_with(name))
}

/// The console has the same rule.
fn is_formula(text: &str) -> bool {
    const SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

    let is_negative_number = text.starts_with('-') && text.parse().is_ok_and(f64::is_finite);
    text.starts_with(['\t', '\r', '\n'])
        || (text.trim_start().starts_with(SIGNS) && !is_negative_number)
}

fn quoted(text: &str) -> String {
    if text.is_empty() || text.contains([',', '"', '\r', '\n']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}
