//! Pure: changes the values that a target cannot hold, as the options of the sink say.
//!
//! Keys never change, because two of them could become equal.

use crate::config_def::Settings;
use connect_api::table_sink::{
    DECIMALS, ROUNDED_PLACES, TableLayout, TextRow, ZERO_DATES, is_zero_date,
};
use sql_values::data::numeric::{self, Rounding};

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
            let wanted = match column.type_name.as_str() {
                _ if layout.key.contains(&position) => None,
                "numeric" => self.decimals,
                "date" | "timestamp" | "timestamptz" => self.dates,
                _ => None,
            };
            let Some(conversion) = wanted else { continue };

            if conversion == Conversion::Number {
                "float8".clone_into(&mut column.type_name);
                column.modifier = -1;
            }
            conversion.convert(&mut column.missing_value);
            conversions.push((position, conversion));
        }
        Conversions(conversions)
    }
}

impl Conversions {
    /// Returns a warning if a number has lost digits by becoming a `float8`.
    pub(super) fn convert(&self, layout: &TableLayout, rows: &mut [TextRow]) -> Option<String> {
        let mut warning = None;
        for row in rows {
            for (position, conversion) in &self.0 {
                let cell = &mut row[*position];
                if *conversion == Conversion::Number
                    && warning.is_none()
                    && let Some(text) = cell.as_deref().filter(|it| !fits_double(it))
                {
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
    fn convert(self, cell: &mut Option<String>) {
        match self {
            // The target reads the same text as a `float8`.
            Self::Number => {}
            Self::Round => {
                if let Some(text) = cell.as_deref().and_then(rounded) {
                    *cell = Some(text);
                }
            }
            Self::ZeroDateToNull => drop(cell.take_if(|it| is_zero_date(it))),
        }
    }
}

/// Returns `None` if it stays as it is.
fn rounded(text: &str) -> Option<String> {
    let places = i32::from(ROUNDED_PLACES);
    let number = numeric::parse(text).ok().filter(|it| it.scale() > places)?;
    Some(
        numeric::round(&number, places, Rounding::HalfUp)
            .ok()?
            .to_plain_string(),
    )
}

/// Whether the nearest double prints as the same number.
fn fits_double(text: &str) -> bool {
    let (Ok(exact), Ok(double)) = (numeric::parse(text), text.parse::<f64>()) else {
        return true;
    };
    numeric::parse(&double.to_string()).is_ok_and(|it| it.compare(&exact).is_eq())
}
