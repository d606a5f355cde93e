//! Writes numbers with templates such as `FM999,990.00`.
//!
//! `9` is a digit that is left out if it is a leading zero, and `0` one that is always written. `G`
//! and `D` mean the same as the comma and the point. `FM` turns padding off.
use super::{Entries, adapter::strict};
use crate::{
    Result, Value,
    data::numeric::{self, Rounding},
    error::fail,
};

pub(super) const FUNCTIONS: Entries = &[
    (
        "to_char(T, text) text for int4 int8 numeric float8",
        strict!(to_char),
    ),
    (
        "pg_size_pretty(T) text for int8 numeric",
        strict!(size_pretty),
    ),
];

const MAX_TEMPLATE_BYTES: usize = 200;

/// The number of significant digits that are shown of a float.
const MAX_FLOAT_DIGITS: usize = 15;

fn to_char(number: &Value, written_template: &str) -> Result<String> {
    let template = written_template
        .to_ascii_uppercase()
        .replace('G', ",")
        .replace('D', ".");
    let is_padded = !template.contains("FM");
    let template = template.replace("FM", "");

    // The characters around the digits are copied as they are.
    let body = template.trim_matches(['$', '%', ' ']);
    let (whole, fraction) = body.split_once('.').unwrap_or((body, ""));
    let layout = Layout {
        whole,
        fraction,
        is_padded,
    };
    if template.len() > MAX_TEMPLATE_BYTES || !layout.is_supported() || body.ends_with(['.', ',']) {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "the template \"{written_template}\" is not supported: use 9, 0, commas, a point and \
             FM"
        );
    }

    let rounded = match number {
        Value::Float(number) => round_float(*number, fraction.len(), &template)?,
        _ => numeric::round(
            &number.as_decimal(),
            fraction.len() as i32,
            Rounding::HalfUp,
        )?
        .to_plain_string(),
    };
    Ok(template.replacen(body, &layout.fill(&rounded), 1))
}

fn round_float(number: f64, decimals: usize, template: &str) -> Result<String> {
    if number.abs() >= 1e14 && decimals > 0 {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "the template \"{template}\" has a fraction, but {number:e} has none: cast it to \
             numeric"
        );
    }

    // This rejects NaN and the infinities.
    numeric::parse(&number.to_string())?;

    let whole_digits = format!("{:.0}", number.abs()).len();
    let decimals = decimals.min(MAX_FLOAT_DIGITS.saturating_sub(whole_digits));
    Ok(format!("{number:.decimals$}"))
}

/// The digit positions of a template, before and after its point.
struct Layout<'a> {
    whole: &'a str,
    fraction: &'a str,
    is_padded: bool,
}

impl Layout<'_> {
    fn is_supported(&self) -> bool {
        let has_only = |text: &str, allowed: &str| text.chars().all(|next| allowed.contains(next));
        self.whole.starts_with(['0', '9'])
            && has_only(self.whole, "09,")
            && has_only(self.fraction, "09")
    }

    /// Writes a number that is already rounded.
    fn fill(&self, number: &str) -> String {
        let (sign, magnitude) = match number.strip_prefix('-') {
            Some(magnitude) => ("-", magnitude),
            None => ("", number),
        };
        let (mut digits, mut decimals) = magnitude.split_once('.').unwrap_or((magnitude, ""));
        let point = if decimals.is_empty() { "" } else { "." };
        let fraction = &self.fraction[..decimals.len()];

        // Padding leaves one position for the sign.
        let width = if self.is_padded {
            1 + self.whole.len() + point.len() + decimals.len()
        } else {
            0
        };

        let overflows = digits.len() > self.whole.replace(',', "").len();
        if overflows {
            let text = [sign, self.whole, point, fraction]
                .concat()
                .replace(['0', '9'], "#");
            return format!("{text:>width$}");
        }

        if !self.is_padded {
            let significant = decimals.trim_end_matches('0').len();
            let required = fraction.trim_end_matches('9').len();
            decimals = &decimals[..significant.max(required)];
        }
        if digits == "0" && !decimals.is_empty() {
            digits = "";
        }

        let text = [sign, &self.fill_whole(digits), point, decimals].concat();
        format!("{text:>width$}")
    }

    /// Fills the positions before the point from the right, while digits or a `0` are left.
    fn fill_whole(&self, digits: &str) -> String {
        let mut digits = digits.chars();
        let mut text = String::new();

        for (index, symbol) in self.whole.char_indices().rev() {
            if digits.as_str().is_empty() && !self.whole[..=index].contains('0') {
                break;
            }
            let next = match symbol {
                ',' => ',',
                _ => digits.next_back().unwrap_or('0'),
            };
            text.insert(0, next);
        }
        text
    }
}

/// Writes a size in the smallest unit in which it is below 10,240.
fn size_pretty(bytes: &Value) -> Result<String> {
    let bytes = bytes.as_decimal();
    let mut size = bytes.as_ref().clone();
    let mut unit = "bytes";

    for (power, larger_unit) in (1..).zip(["kB", "MB", "GB", "TB", "PB"]) {
        if size.to_f64().abs() >= 10_240.0 {
            let unit_bytes = 1024_i64.pow(power).into();
            size = numeric::divide_to(&bytes, &unit_bytes, 0, Rounding::HalfUp)?;
            unit = larger_unit;
        }
    }

    Ok(format!("{} {unit}", size.to_plain_string()))
}
