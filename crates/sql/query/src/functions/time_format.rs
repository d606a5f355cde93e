//! Splits templates such as `YYYY-MM-DD`, with which dates and times are written and read.
mod read;
mod write;

use super::{Entries, adapter::strict};
use crate::{
    Error, Result,
    error::{error, fail},
};

pub(super) const FUNCTIONS: Entries = &[
    (
        "to_char(T, text) text for timestamp timestamptz interval",
        strict!(write::to_char),
    ),
    (
        "to_timestamp(text, text) timestamptz; to_date(text, text) date",
        strict!(read::parse),
    ),
];

const MAX_TEMPLATE_BYTES: usize = 10_000;
/// The length of "September" and "Wednesday".
const MAX_NAME_LENGTH: usize = 9;

/// All of PostgreSQL's keywords, so that none is taken for plain text. Each comes before its
/// prefixes.
const KEYWORDS: &str = "YYYY Y,YYY YYY YY Y MM MI MONTH MON MS DDD DD DAY DY D HH24 HH12 HH \
    SSSSS SSSS SS US FF1 FF2 FF3 FF4 FF5 FF6 FX AM PM A.M. P.M. AD BC A.D. B.C. IYYY IYY IY IDDD \
    ID IW I WW W CC J Q RM TZH TZM TZ OF";

/// A keyword of a template with its modifiers, or plain text.
#[derive(Default)]
struct Item<'a> {
    /// Empty for plain text.
    keyword: &'static str,
    /// The keyword as it was written, or the plain text.
    text: &'a str,
    /// False after the prefix `FM` or `TM`.
    is_padded: bool,
    /// `TH` or `th`, which asks for an ordinal number.
    suffix: &'a str,
}

fn parse_template(mut rest: &str) -> Result<Vec<Item<'_>>> {
    if rest.len() > MAX_TEMPLATE_BYTES || rest.contains('\\') {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "a template with a backslash or more than {MAX_TEMPLATE_BYTES} bytes is not supported"
        );
    }

    let mut items = Vec::new();
    while !rest.is_empty() {
        let mut item = Item {
            is_padded: !matches!(rest.get(..2), Some("FM" | "fm" | "TM" | "tm")),
            ..Item::default()
        };
        if !item.is_padded {
            rest = &rest[2..];
        }

        if let Some(keyword) = leading_keyword(rest) {
            item.keyword = keyword;
            (item.text, rest) = rest.split_at(keyword.len());
            if matches!(rest.get(..2), Some("TH" | "th")) {
                (item.suffix, rest) = rest.split_at(2);
            }
        } else if let Some(quoted) = rest.strip_prefix('"') {
            (item.text, rest) = quoted.split_once('"').unwrap_or((quoted, ""));
        } else {
            (item.text, rest) = rest.split_at(rest.ceil_char_boundary(1));
        }
        items.push(item);
    }
    Ok(items)
}

/// Returns the keyword at the start of a template. Only names of months and days may mix cases.
fn leading_keyword(template: &str) -> Option<&'static str> {
    KEYWORDS.split(' ').find(|keyword| {
        let Some(text) = template.get(..keyword.len()) else {
            return false;
        };
        text.eq_ignore_ascii_case(keyword)
            && (text == *keyword
                || !text.contains(char::is_uppercase)
                || matches!(text, "Month" | "Mon" | "Day" | "Dy"))
    })
}

fn unsupported(item: &Item<'_>) -> Error {
    error!(
        FEATURE_NOT_SUPPORTED,
        "the template pattern \"{}\" is not supported here", item.text
    )
}

/// The number of digits of a keyword for a fraction of a second.
fn fraction_digits(keyword: &str) -> Option<u32> {
    match keyword {
        "MS" => Some(3),
        "US" => Some(6),
        _ => keyword.strip_prefix("FF")?.parse().ok(),
    }
}
