//! Reads numbers with templates such as `L999G999D99`, in the locale C.
//!
//! A template hardly validates. Each digit position takes one character, and ignores it unless it
//! is a digit, the point or a sign.
use super::{Entries, adapter::strict};
use crate::{Result, data::numeric, error::fail};
use schema::data::Decimal;

pub(super) const FUNCTIONS: Entries = &[("to_number(text, text) numeric", strict!(to_number))];

#[derive(Clone, Copy, PartialEq)]
enum Symbol {
    Digit,
    Point,
    Comma,
    Currency,
    /// A sign directly before or after the digits.
    AnchoredSign,
    /// One of these signs at this position.
    Sign(&'static str),
    /// Angle brackets around a negative number.
    Brackets,
    FillMode,
    /// Any character.
    Literal,
}

const SYMBOLS: [(&str, Symbol); 13] = [
    ("9", Symbol::Digit),
    ("0", Symbol::Digit),
    (".", Symbol::Point),
    ("D", Symbol::Point),
    (",", Symbol::Comma),
    ("G", Symbol::Comma),
    ("L", Symbol::Currency),
    ("MI", Symbol::Sign("-")),
    ("PL", Symbol::Sign("+")),
    ("SG", Symbol::Sign("+-")),
    ("S", Symbol::AnchoredSign),
    ("PR", Symbol::Brackets),
    ("FM", Symbol::FillMode),
];
const MAX_TEMPLATE_BYTES: usize = 200;

fn to_number(text: &str, template: &str) -> Result<Option<Decimal>> {
    if template.is_empty() {
        return Ok(None);
    }
    let symbols = parse_template(template)?;
    let mut digit_counts = symbols
        .split(|it| *it == Symbol::Point)
        .map(|part| part.iter().filter(|it| **it == Symbol::Digit).count());
    let max_whole_digits = digit_counts.next().unwrap_or(0);

    let mut reader = Reader {
        symbols: &symbols,
        max_decimals: digit_counts.next(),
        rest: text.as_bytes(),
        is_negative: None,
        whole: String::new(),
        decimals: None,
    };
    symbols.iter().for_each(|symbol| reader.read(*symbol));

    if !reader.has_digits() {
        fail!(
            INVALID_TEXT_REPRESENTATION,
            "\"{text}\" has no digits where \"{template}\" has them"
        );
    }
    if reader.whole.trim_start_matches('0').len() > max_whole_digits {
        fail!(
            NUMERIC_VALUE_OUT_OF_RANGE,
            "\"{text}\" has more digits than \"{template}\""
        );
    }
    let sign = if reader.is_negative == Some(true) {
        "-"
    } else {
        ""
    };
    numeric::parse(&format!(
        "{sign}0{}.{}",
        reader.whole,
        reader.decimals.unwrap_or_default()
    ))
    .map(Some)
}

fn parse_template(template: &str) -> Result<Vec<Symbol>> {
    let upper_case = template.to_ascii_uppercase();
    let mut rest = upper_case.as_str();
    let mut symbols = Vec::new();

    while let Some(next) = rest.chars().next() {
        let known = SYMBOLS.iter().find(|(name, _)| rest.starts_with(name));
        let is_special = next.is_ascii_alphabetic() || matches!(next, '"' | '\\');
        if template.len() > MAX_TEMPLATE_BYTES || (known.is_none() && is_special) {
            fail!(
                FEATURE_NOT_SUPPORTED,
                "the template \"{template}\" is not supported: use 9, 0, D, G, L, FM and signs"
            );
        }
        symbols.push(known.map_or(Symbol::Literal, |(_, symbol)| *symbol));
        rest = &rest[known.map_or(next.len_utf8(), |(name, _)| name.len())..];
    }

    if symbols.iter().filter(|it| **it == Symbol::Point).count() > 1 {
        fail!(
            SYNTAX_ERROR,
            "the template \"{template}\" has several decimal points"
        );
    }
    Ok(symbols)
}

struct Reader<'a> {
    symbols: &'a [Symbol],
    /// `None` if the template has no point.
    max_decimals: Option<usize>,
    rest: &'a [u8],
    /// `None` before a sign.
    is_negative: Option<bool>,
    whole: String,
    /// `None` before the point.
    decimals: Option<String>,
}

impl Reader<'_> {
    fn read(&mut self, symbol: Symbol) {
        match symbol {
            Symbol::Digit | Symbol::Point => self.read_position(symbol),
            Symbol::Comma if !self.symbols.contains(&Symbol::FillMode) => {
                self.take_one_of(",");
            }
            Symbol::Sign(signs) if self.is_at_one_of(signs) => self.read_sign(signs),
            Symbol::Sign(_) | Symbol::Currency if !self.is_at_one_of("0123456789.,+-") => {
                self.skip_character();
            }
            Symbol::Literal => self.skip_character(),
            _ => {}
        }
    }

    fn read_position(&mut self, symbol: Symbol) {
        self.take_one_of(" ");
        if symbol == Symbol::Digit && self.is_negative.is_none() && !self.has_digits() {
            self.read_sign(if self.symbols.contains(&Symbol::Brackets) {
                "+-<"
            } else {
                "+-"
            });
        }

        let Some(&next) = self.rest.split_off_first() else {
            return;
        };
        let awaits_sign = self.is_negative.is_none()
            && self.has_digits()
            && self.symbols.iter().any(|it| matches!(it, Symbol::Sign(_)));
        match (next, &mut self.decimals) {
            (b'0'..=b'9', None) => self.whole.push(next.into()),
            (b'0'..=b'9', Some(decimals)) if Some(decimals.len()) < self.max_decimals => {
                decimals.push(next.into());
            }
            (b'.', None) if self.max_decimals.is_some() => self.decimals = Some(String::new()),
            (b'+' | b'-', _) if awaits_sign => self.is_negative = Some(next == b'-'),
            _ => return,
        }

        if self.is_negative.is_none()
            && self.has_digits()
            && self.symbols.contains(&Symbol::AnchoredSign)
        {
            self.read_sign("+-");
        }
    }

    fn read_sign(&mut self, signs: &str) {
        if let Some(sign) = self.take_one_of(signs) {
            self.is_negative = Some(sign != b'+');
        }
    }

    fn has_digits(&self) -> bool {
        !self.whole.is_empty() || self.decimals.as_ref().is_some_and(|it| !it.is_empty())
    }

    fn is_at_one_of(&self, characters: &str) -> bool {
        self.rest
            .first()
            .is_some_and(|next| characters.as_bytes().contains(next))
    }

    fn take_one_of(&mut self, characters: &str) -> Option<u8> {
        if self.is_at_one_of(characters) {
            self.rest.split_off_first().copied()
        } else {
            None
        }
    }

    fn skip_character(&mut self) {
        // In UTF-8, the leading ones of the first byte count the bytes of a character.
        let length = self
            .rest
            .first()
            .map_or(0, |first| first.leading_ones().max(1));
        self.rest = &self.rest[length as usize..];
    }
}
