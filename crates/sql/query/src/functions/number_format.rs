//! Writes numbers with templates such as `FM999,990.00`.
use super::{Body::Strict, Call, Entries};
use crate::{
    Result, Value,
    data::numeric::{self, Rounding},
    error::fail,
};

pub(super) const FUNCTIONS: Entries = &[
    (
        "to_char(T, text) text for int4 int8 numeric float8",
        Strict(to_char),
    ),
    (
        "pg_size_pretty(T) text for int8 numeric",
        Strict(size_pretty),
    ),
];

const MAX_TEMPLATE_BYTES: usize = 200;

fn to_char(call: &Call<'_>) -> Result<Value> {
    let template = call
        .text(1)
        .to_ascii_uppercase()
        .replace('G', ",")
        .replace('D', ".");
    let is_padded = !template.contains("FM");
    let template = template.replace("FM", "");
    let body = template.trim_matches(['$', '%', ' ']);
    let (whole, fraction) = body.split_once('.').unwrap_or((body, ""));
    let only = |text: &str, allowed: &str| text.chars().all(|next| allowed.contains(next));

    if template.len() > MAX_TEMPLATE_BYTES
        || !only(whole, "09,")
        || !only(fraction, "09")
        || !whole.starts_with(['0', '9'])
        || body.ends_with(['.', ','])
    {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "the template \"{}\" is not supported: use 9, 0, commas, a point and FM",
            call.text(1)
        );
    }

    let number = match &call[0] {
        Value::Float(number) => {
            if number.abs() >= 1e14 && !fraction.is_empty() {
                fail!(
                    FEATURE_NOT_SUPPORTED,
                    "the template \"{template}\" has a fraction, but {number:e} has none: cast it to numeric"
                );
            }
            // No more than 15 digits are shown.
            let places = fraction
                .len()
                .min(15_usize.saturating_sub(format!("{:.0}", number.abs()).len()));
            numeric::parse(&number.to_string()).map(|_| format!("{number:.places$}"))?
        }
        value => numeric::round(&value.as_decimal(), fraction.len() as i32, Rounding::HalfUp)?
            .to_plain_string(),
    };

    let (text, width) = fill(&number, [whole, fraction], is_padded);
    Ok(template
        .replacen(body, &format!("{text:>width$}"), 1)
        .into())
}

/// Puts a number into the places before and after the point. Returns the text and the width to pad it to.
fn fill(number: &str, [whole, fraction]: [&str; 2], is_padded: bool) -> (String, usize) {
    let (sign, number) = number.split_at(number.starts_with('-').into());
    let (digits, mut decimals) = number.split_once('.').unwrap_or((number, ""));
    let point = if decimals.is_empty() { "" } else { "." };
    let width = if is_padded {
        1 + whole.len() + point.len() + decimals.len()
    } else {
        0
    };

    if digits.len() > whole.replace(',', "").len() {
        return (
            [sign, whole, point, &fraction[..decimals.len()]]
                .concat()
                .replace(['0', '9'], "#"),
            width,
        );
    }

    if !is_padded {
        decimals = &decimals[..decimals
            .trim_end_matches('0')
            .len()
            .max(fraction[..decimals.len()].trim_end_matches('9').len())];
    }

    let mut digits = if digits == "0" && !decimals.is_empty() {
        ""
    } else {
        digits
    }
    .chars();
    let mut text = [point, decimals].concat();

    for (index, place) in whole.char_indices().rev() {
        if !digits.as_str().is_empty() || whole[..=index].contains('0') {
            text.insert(
                0,
                if place == ',' {
                    place
                } else {
                    digits.next_back().unwrap_or('0')
                },
            );
        }
    }
    ([sign, &text].concat(), width)
}

fn size_pretty(call: &Call<'_>) -> Result<Value> {
    let mut size = call[0].as_decimal().into_owned();
    let mut unit = "bytes";
    for (power, larger) in (1..).zip(["kB", "MB", "GB", "TB", "PB"]) {
        if size.to_f64().abs() >= 10_240.0 {
            (size, unit) = (
                numeric::divide_to(
                    &call[0].as_decimal(),
                    &1024_i64.pow(power).into(),
                    0,
                    Rounding::HalfUp,
                )?,
                larger,
            );
        }
    }
    Ok(format!("{} {unit}", size.to_plain_string()).into())
}
