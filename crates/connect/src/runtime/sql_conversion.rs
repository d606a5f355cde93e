//! Pure: changes the values that a target cannot hold, as the options of the sink say. Without
//! an option, only a quotient is rounded.
//!
//! Keys never change, because two of them could become equal.

use super::sql_types::Types;
use crate::config_def::Settings;
use connect_api::table_sink::{
    ColumnType, DECIMALS, DecimalSupport, ROUNDED_PLACES, TableLayout, TargetColumn, TargetRow,
    ZERO_DATES, is_zero_date,
};
use schema::data::Decimal;
use sql_values::{
    Type, Value, Zone,
    data::numeric::{self, Rounding},
};
use table::feed::value_of_text;

#[derive(Clone, Copy, PartialEq)]
enum Conversion {
    /// A decimal becomes the nearest `float8`, and the sink warns if that is another number.
    Number,
    /// The same for a quotient, whose last digits mean nothing.
    QuotientToNumber,
    /// A decimal becomes an `int8` or a `float8`. One that this type cannot hold becomes text, which
    /// the target refuses.
    ExactNumber(Type),
    /// A decimal gets at most so many places.
    RoundToPlaces(i32),
    /// A decimal gets at most so many digits, as far as it has places to lose.
    RoundToDigits(i32),
    ZeroDateToNull,
}

/// What the options ask for, and what the target holds.
pub(super) struct ValueOptions {
    decimals: Decimals,
    dates: Option<Conversion>,
}

enum Decimals {
    Exact,
    /// They are exact too, apart from the quotients that need more than this.
    Fitted(DecimalSupport),
    /// They become the integers and floats of a target that has no decimals.
    Numbers,
    Converted(Conversion),
}

/// The conversions of one table, by the positions of their columns.
pub(super) struct Conversions(Vec<(usize, Conversion)>);

impl ValueOptions {
    /// `support` is what the connector says about its target.
    pub(super) fn of(settings: &Settings, support: DecimalSupport) -> Self {
        let setting = |key: &str| settings.get(key).map_or("", String::as_str);
        let places = i32::from(ROUNDED_PLACES);
        Self {
            decimals: match setting(DECIMALS) {
                "exact" => Decimals::Exact,
                "auto" if support == DecimalSupport::NoDecimals => Decimals::Numbers,
                "number" => Decimals::Converted(Conversion::Number),
                "round" => Decimals::Converted(Conversion::RoundToPlaces(places)),
                // A file has the scale that the worker's own schema names.
                _ if Types::of(settings).is_columnar() => {
                    Decimals::Fitted(DecimalSupport::places(places))
                }
                _ => Decimals::Fitted(support),
            },
            dates: (setting(ZERO_DATES) == "null").then_some(Conversion::ZeroDateToNull),
        }
    }

    /// Gives a layout the types that the converted values have. `quotients` are positions in it.
    pub(super) fn apply(&self, layout: &mut TableLayout, quotients: &[usize]) -> Conversions {
        let mut conversions = Vec::new();
        for (position, column) in layout.columns.iter_mut().enumerate() {
            let wanted = match column.kind() {
                _ if layout.key.contains(&position) => None,
                Type::Numeric | Type::Array(Type::Numeric) => self
                    .decimals
                    .conversion(column, quotients.contains(&position)),
                Type::Date | Type::Timestamp | Type::TimestampTz => self.dates,
                _ => None,
            };
            let Some(conversion) = wanted else { continue };

            if let Some(kind) = conversion.new_type() {
                // Its missing value stays, because that type reads the same text.
                column.column_type = ColumnType::Sql(kind);
                column.modifier = -1;
            } else if let Some(text) = column.missing_value.take() {
                column.missing_value = conversion.convert_text(text, column.kind());
            }
            conversions.push((position, conversion));
        }
        Conversions(conversions)
    }
}

impl Decimals {
    fn conversion(&self, column: &TargetColumn, is_quotient: bool) -> Option<Conversion> {
        match self {
            Self::Converted(conversion) if !column.kind().is_array() => Some(*conversion),
            Self::Fitted(DecimalSupport::Places {
                default,
                exceptions,
            }) if is_quotient => {
                let places = exceptions
                    .get(&column.name)
                    .copied()
                    .unwrap_or(Some(*default));
                places.map(Conversion::RoundToPlaces)
            }
            Self::Fitted(DecimalSupport::Digits(digits)) if is_quotient => {
                Some(Conversion::RoundToDigits(*digits))
            }
            Self::Numbers if column.kind().is_array() => None,
            Self::Numbers if is_quotient => Some(Conversion::QuotientToNumber),
            Self::Numbers => exact_number_type(column).map(Conversion::ExactNumber),
            Self::Exact | Self::Fitted(_) | Self::Converted(_) => None,
        }
    }
}

/// Returns `None` if the column must stay text. No row brings the value that it has in older rows,
/// so no target could refuse that.
fn exact_number_type(column: &TargetColumn) -> Option<Type> {
    let kind = match column.digits() {
        Some((_, 0)) => Type::Int8,
        _ => Type::Float8,
    };
    let fits = |text: &str| numeric::parse(text).is_ok_and(|it| exact_number(&it, kind).is_some());
    column
        .missing_value
        .as_deref()
        .is_none_or(fits)
        .then_some(kind)
}

fn exact_number(number: &Decimal, kind: Type) -> Option<Value> {
    if kind == Type::Int8 {
        let whole = number.with_scale(0)?.unscaled_i128()?;
        return i64::try_from(whole).ok().map(Value::Int);
    }
    fits_double(number).then(|| Value::Float(number.to_f64()))
}

impl Conversions {
    /// Returns a warning if a number has lost digits by becoming a `float8`.
    pub(super) fn convert(&self, layout: &TableLayout, rows: &mut [TargetRow]) -> Option<String> {
        let mut warning = None;
        for row in rows {
            for (position, conversion) in &self.0 {
                let cell = &mut row[*position];
                if *conversion == Conversion::Number
                    && warning.is_none()
                    && let Value::Numeric(number) = &*cell
                    && !fits_double(number)
                {
                    let text = number.to_plain_string();
                    warning = Some(format!(
                        "decimals = 'number' has rounded values of {}, such as {text:.100}",
                        layout.columns[*position].name
                    ));
                }
                conversion.convert(cell);
            }
        }
        warning
    }
}

impl Conversion {
    fn new_type(self) -> Option<Type> {
        match self {
            Self::Number | Self::QuotientToNumber => Some(Type::Float8),
            Self::ExactNumber(kind) => Some(kind),
            Self::RoundToPlaces(_) | Self::RoundToDigits(_) | Self::ZeroDateToNull => None,
        }
    }

    fn convert(self, cell: &mut Value) {
        *cell = match (self, &*cell) {
            (Self::ExactNumber(kind), Value::Numeric(number)) => {
                exact_number(number, kind).unwrap_or_else(|| number.to_plain_string().into())
            }
            (Self::Number | Self::QuotientToNumber, Value::Numeric(_) | Value::Text(_)) => {
                value_of_text(cell.to_text(Type::Numeric, &Zone::utc()), Type::Float8)
            }
            (Self::RoundToPlaces(places), Value::Numeric(number)) if number.scale() > places => {
                rounded(number, places)
            }
            (Self::RoundToDigits(digits), Value::Numeric(number))
                if let excess @ 1.. = number.precision() as i32 - digits =>
            {
                rounded(number, (number.scale() - excess).max(0))
            }
            (Self::RoundToPlaces(_) | Self::RoundToDigits(_), Value::Array(items)) => {
                let mut items = items.to_vec();
                for item in &mut items {
                    self.convert(item);
                }
                Value::array(items)
            }
            (Self::ZeroDateToNull, value) if is_zero_date(value) => Value::Null,
            _ => return,
        };
    }

    /// A text whose value stays keeps its spelling, because targets compare their stored layouts.
    fn convert_text(self, text: String, kind: Type) -> Option<String> {
        let original = value_of_text(text.clone(), kind);
        let mut value = original.clone();
        self.convert(&mut value);

        if value.is_identical(&original) {
            return Some(text);
        }
        (!value.is_null()).then(|| value.to_text(kind, &Zone::utc()))
    }
}

/// A number that is too long even for rounding stays, and the target refuses it.
fn rounded(number: &Decimal, places: i32) -> Value {
    let shorter = numeric::round(number, places, Rounding::HalfUp);
    Value::numeric(shorter.unwrap_or_else(|_| number.clone()))
}

/// Whether the nearest double prints as the same number.
fn fits_double(exact: &Decimal) -> bool {
    numeric::parse(&exact.to_f64().to_string()).is_ok_and(|it| it.compare(exact).is_eq())
}

#[cfg(test)]
mod tests {
    use super::*;

    const THIRD: &str = "0.000033333333333333333333";

    /// Returns what a target gets for the only `numeric` of a row.
    fn arrives_as(
        settings: &[(&str, &str)],
        support: DecimalSupport,
        is_quotient: bool,
        text: &str,
    ) -> Value {
        let settings = settings
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()));
        let options = ValueOptions::of(&settings.collect(), support);
        let mut layout = TableLayout {
            columns: vec![TargetColumn {
                name: "v".to_owned(),
                column_type: ColumnType::Sql(Type::Numeric),
                modifier: -1,
                ..TargetColumn::default()
            }],
            ..TableLayout::default()
        };
        let conversions = options.apply(&mut layout, if is_quotient { &[0] } else { &[] });

        let mut rows = [vec![decimal(text)]];
        conversions.convert(&layout, &mut rows);
        rows[0].remove(0)
    }

    fn decimal(text: &str) -> Value {
        value_of_text(text.to_owned(), Type::Numeric)
    }

    #[test]
    fn a_target_without_decimals_gets_only_equal_numbers() {
        let by_default = [(DECIMALS, "auto")];
        let in_sqlite = |is_quotient, text| {
            arrives_as(&by_default, DecimalSupport::NoDecimals, is_quotient, text)
        };
        assert_eq!(in_sqlite(false, "2514.75"), Value::Float(2514.75));
        assert_eq!(in_sqlite(false, THIRD), Value::text(THIRD));
        assert_eq!(in_sqlite(true, THIRD), Value::Float(THIRD.parse().unwrap()));

        let stored_sink = arrives_as(&[], DecimalSupport::NoDecimals, false, "1.5");
        let in_postgres = arrives_as(&by_default, DecimalSupport::Unlimited, false, "1.5");
        assert_eq!([stored_sink, in_postgres], [decimal("1.5"), decimal("1.5")]);
    }

    #[test]
    fn only_a_quotient_is_rounded_to_fit() {
        let own_scale = DecimalSupport::Places {
            default: 20,
            exceptions: [("v".to_owned(), Some(6))].into(),
        };
        for (support, expected) in [
            (DecimalSupport::Unlimited, THIRD),
            (DecimalSupport::places(8), "0.00003333"),
            (DecimalSupport::Digits(3), "0.0000333"),
            (own_scale, "0.000033"),
        ] {
            let exact = [(DECIMALS, "exact")];
            assert_eq!(
                arrives_as(&[], support.clone(), true, THIRD),
                decimal(expected)
            );
            assert_eq!(
                arrives_as(&[], support.clone(), false, THIRD),
                decimal(THIRD)
            );
            assert_eq!(arrives_as(&exact, support, true, THIRD), decimal(THIRD));
        }
    }
}
