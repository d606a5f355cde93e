//! Reads PostgreSQL's text forms of arrays, `hstore`, `money` and bits.

use schema::data::Decimal;

/// Returns little-endian bytes, without zeros at the end.
pub(super) fn bits(digits: &str) -> Vec<u8> {
    let byte = |digits: &[u8]| {
        digits
            .iter()
            .fold(0, |byte, digit| byte << 1 | u8::from(*digit == b'1'))
    };
    digits
        .trim_start_matches('0')
        .as_bytes()
        .rchunks(8)
        .map(byte)
        .collect()
}

/// Reads an amount in any locale. It always has `scale` digits behind the decimal point.
pub(super) fn money(text: &str, scale: i32) -> Option<Decimal> {
    let units: i128 = text
        .chars()
        .filter(char::is_ascii_digit)
        .collect::<String>()
        .parse()
        .ok()?;
    Some(Decimal::new(
        if text.contains(['-', '(']) {
            -units
        } else {
            units
        },
        scale,
    ))
}

/// Returns the items of an array. `None` if it has several dimensions.
pub(super) fn array(text: &str) -> Option<Vec<Option<String>>> {
    let text = if text.starts_with('[') {
        text.split_once('=')?.1
    } else {
        text
    };
    let mut rest = text
        .strip_prefix('{')?
        .strip_suffix('}')
        .filter(|rest| !rest.starts_with('{'))?;
    let mut items = Vec::new();
    while !rest.is_empty() {
        items.push(item(&mut rest)?);
        rest = rest.strip_prefix(',').unwrap_or(rest);
    }
    Some(items)
}

pub(super) fn hstore(mut rest: &str) -> Option<Vec<(String, Option<String>)>> {
    let mut entries = Vec::new();
    while !rest.is_empty() {
        let key = item(&mut rest)??;
        rest = rest.strip_prefix("=>")?;
        entries.push((key, item(&mut rest)?));
        rest = rest.trim_start_matches([',', ' ']);
    }
    Some(entries)
}

/// Takes a text in quotes, or a word up to the next comma.
fn item(rest: &mut &str) -> Option<Option<String>> {
    let Some(quoted) = rest.strip_prefix('"') else {
        let word;
        (word, *rest) = rest.split_at(rest.find(',').unwrap_or(rest.len()));
        return (!word.is_empty()).then(|| (word != "NULL").then(|| word.to_owned()));
    };

    let mut text = String::new();
    let mut characters = quoted.chars();
    loop {
        match characters.next()? {
            '"' => break,
            '\\' => text.push(characters.next()?),
            other => text.push(other),
        }
    }

    *rest = characters.as_str();
    Some(Some(text))
}
