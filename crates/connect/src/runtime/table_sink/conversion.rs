//! Pure: changes the values that a target cannot hold, as the options of the sink say.
//!
//! Keys never change, because two of them could become equal.

use crate::config_def::Settings;
use connect_api::table_sink::{
    ColumnType, DECIMALS, ROUNDED_PLACES, TableLayout, TargetRow, ZERO_DATES, is_zero_date,
};
use schema::data::Decimal;
use sql_values::{
    Type, Value, Zone,
    data::numeric::{self, Rounding},
};
use table::feed::value_of_text;

#[derive(Clone, Copy, PartialEq)]
enum Conversion {
    /// A decimal becomes a `float8`.
    Number,
    /// A decimal gets at most [`ROUNDED_PLACES`].
    Round,
    ZeroDateToNull,
}

/// What the options ask for.
#[derive(Clone, Copy)]
pub(super) struct ValueOptions {
    decimals: Option<Conversion>,
    dates: Option<Conversion>,
}

/// The conversions of one table, by the positions of their columns.
pub(super) struct Conversions(Vec<(usize, Conversion)>);

impl ValueOptions {
    pub(super) fn of(settings: &Settings) -> Self {
        let setting = |key: &str| settings.get(key).map_or("", String::as_str);
        Self {
            decimals: match setting(DECIMALS) {
                "number" => Some(Conversion::Number),
                "round" => Some(Conversion::Round),
                _ => None,
            },
            dates: (setting(ZERO_DATES) == "null").then_some(Conversion::ZeroDateToNull),
        }
    }

    /// Gives a layout the types that the converted values have.
    pub(super) fn apply(self, layout: &mut TableLayout) -> Conversions {
        let mut conversions = Vec::new();
        for (position, column) in layout.columns.iter_mut().enumerate() {
            let wanted = match column.kind() {
                _ if layout.key.contains(&position) => None,
                Type::Numeric => self.decimals,
                Type::Date | Type::Timestamp | Type::TimestampTz => self.dates,
                _ => None,
            };
            let Some(conversion) = wanted else { continue };

            if conversion == Conversion::Number {
                // Its missing value stays, because the same text is a `float8` too.
                column.column_type = ColumnType::Sql(Type::Float8);
                column.modifier = -1;
            } else if let Some(text) = column.missing_value.take() {
                column.missing_value = conversion.convert_text(text, column.kind());
            }
            conversions.push((position, conversion));
        }
        Conversions(conversions)
    }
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
    fn convert(self, cell: &mut Value) {
        *cell = match (self, &*cell) {
            (Self::Number, Value::Numeric(_) | Value::Text(_)) => {
                value_of_text(cell.to_text(Type::Numeric, &Zone::utc()), Type::Float8)
            }
            (Self::Round, Value::Numeric(number))
                if let Some(shorter) = rounded(number, ROUNDED_PLACES.into()) =>
            {
                Value::numeric(shorter)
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

/// Returns `None` if it stays as it is.
fn rounded(number: &Decimal, places: i32) -> Option<Decimal> {
    if number.scale() <= places {
        return None;
    }
    numeric::round(number, places, Rounding::HalfUp).ok()
}

/// Whether the nearest double prints as the same number.
fn fits_double(exact: &Decimal) -> bool {
    numeric::parse(&exact.to_f64().to_string()).is_ok_and(|it| it.compare(exact).is_eq())
}
