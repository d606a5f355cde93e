//! Reads numbers as people and spreadsheets write them.

const UNITS: [&str; 30] = [
    "R$", "US$", "$", "€", "£", "¥", "₹", "₩", "₽", "%", "EUR", "USD", "GBP", "CHF", "AUD", "CAD",
    "CNY", "DKK", "INR", "JPY", "NOK", "PLN", "SEK", "Fr.", "kr.", "kr", "Kč", "zł", "₺", "円",
];
const MAX_LENGTH: usize = 100;
/// With a plus sign, so many digits are a telephone number.
const TELEPHONE_DIGITS: usize = 8;

/// What stands before the fraction. The other character may group thousands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecimalMark {
    /// As in `1,234.5`.
    Point,
    /// As in `1.234,5`.
    Comma,
}

/// A number that was read from a cell.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WrittenNumber {
    /// The same digits as a number of JSON.
    pub json: String,
    /// The currency or the percent sign beside it.
    pub unit: Option<&'static str>,
    /// Whether it is more likely a code, such as `01234`, which a number would change.
    pub is_code: bool,
}

impl WrittenNumber {
    /// Reads a cell without blanks around it.
    pub fn read(text: &str, mark: DecimalMark) -> Option<Self> {
        if text.len() > MAX_LENGTH {
            return None;
        } else if !text.bytes().any(|byte| byte.is_ascii_digit()) {
            return Self::accounting_zero(text);
        }

        // The sign can be on either side of a currency.
        let (outer_sign, rest) = split_sign(text);
        let (unit, rest) = split_unit(rest);
        let (sign, rest) = if outer_sign.is_none() && unit.is_some() {
            split_sign(rest)
        } else {
            (outer_sign, rest)
        };

        let (mantissa, exponent) = rest.split_at(rest.find(['e', 'E']).unwrap_or(rest.len()));
        if !exponent.is_empty() && exponent[1..].parse::<i16>().is_err() {
            return None;
        }

        let (point, grouping) = match mark {
            DecimalMark::Point => ('.', ','),
            DecimalMark::Comma => (',', '.'),
        };
        let (whole, fraction) = mantissa.split_once(point).unwrap_or((mantissa, ""));
        let fraction = if is_dash(fraction) { "" } else { fraction };
        let whole = without_groups(whole, grouping)?;
        if !are_digits(fraction) || whole.is_empty() && fraction.is_empty() {
            return None;
        }

        let significant = whole.trim_start_matches('0');
        let json = [
            if sign == Some('-') { "-" } else { "" },
            if significant.is_empty() {
                "0"
            } else {
                significant
            },
            if fraction.is_empty() { "" } else { "." },
            fraction,
            exponent,
        ];
        let is_telephone =
            sign == Some('+') && fraction.is_empty() && whole.len() >= TELEPHONE_DIGITS;
        Some(Self {
            json: json.concat(),
            unit,
            is_code: is_telephone || whole.len() > 1 && whole.starts_with('0'),
        })
    }

    /// Spreadsheets write an amount of zero as `$ -`.
    fn accounting_zero(text: &str) -> Option<Self> {
        if !text.contains('-') {
            return None;
        }
        let (unit, rest) = split_unit(text);
        (unit.is_some() && rest == "-").then(|| Self {
            json: "0".to_owned(),
            unit,
            is_code: false,
        })
    }
}

/// A price without cents has a dash in their place, as in `12,-`.
fn is_dash(text: &str) -> bool {
    matches!(text, "-" | "--" | "–" | "—")
}

/// Accountants write a negative number in parentheses, or with the sign behind it.
fn split_sign(text: &str) -> (Option<char>, &str) {
    let negative = text
        .strip_prefix(['-', '−', '–'])
        .or_else(|| {
            text.strip_suffix('-')
                .filter(|rest| !rest.ends_with([',', '.', '-']))
        })
        .or_else(|| text.strip_prefix('(')?.strip_suffix(')'));

    match (negative, text.strip_prefix('+')) {
        (Some(rest), _) => (Some('-'), rest),
        (None, Some(rest)) => (Some('+'), rest),
        (None, None) => (None, text),
    }
}

fn split_unit(text: &str) -> (Option<&'static str>, &str) {
    if matches!(text.as_bytes(), [b'0'..=b'9', .., b'0'..=b'9'] | [_]) {
        return (None, text);
    }

    // Many texts have digits, and a comparison of single bytes rules out most units.
    let bytes = text.as_bytes();
    let may_match = |unit: &&str| {
        unit.as_bytes().first() == bytes.first() || unit.as_bytes().last() == bytes.last()
    };
    for unit in UNITS.into_iter().filter(may_match) {
        if let Some(rest) = text.strip_prefix(unit).or_else(|| text.strip_suffix(unit)) {
            return (Some(unit), rest.trim());
        }
    }
    (None, text)
}

/// Groups have three digits. In India, those before the last have two.
fn without_groups(whole: &str, grouping: char) -> Option<String> {
    let Some(separator) = whole.chars().find(|it| !it.is_ascii_digit()) else {
        return Some(whole.to_owned());
    };
    if separator != grouping && !" \u{a0}\u{202f}\u{2009}'’".contains(separator) {
        return None;
    }

    let groups: Vec<&str> = whole.split(separator).collect();
    let [first, middle @ .., last] = &groups[..] else {
        return None;
    };
    let all_have = |length| middle.iter().all(|group| group.len() == length);
    let is_grouped = (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && last.len() == 3
        && (all_have(3) || separator == ',' && all_have(2));
    Some(groups.concat()).filter(|digits| is_grouped && are_digits(digits))
}

fn are_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}
