//! Pure: the folders for `partition_by` of SQL's `CREATE SINK`, in the style of Hive.
//!
//! They have the names that Iceberg gives its own, such as `at_day=2027-01-09`. Times are in UTC.

use connect_api::table_sink::{INSTANT_MICROS, LOCAL_MICROS, TIME_MICROS};
use jiff::Timestamp;
use schema::data::{Value, View};

const NO_VALUE: &str = "__HIVE_DEFAULT_PARTITION__";
const MICROS_PER_DAY: i64 = 86_400_000_000;
const DAY_LENGTH: usize = 10;
/// Each unit of time, with the number of characters of ISO 8601 that name it.
const UNITS: [(&str, usize); 4] = [("year", 4), ("month", 7), ("day", DAY_LENGTH), ("hour", 13)];

/// One level of folders.
pub(super) struct Level {
    pub column: String,
    /// What precedes the equals sign.
    pub name: String,
    /// It is set for a unit of time.
    length: Option<usize>,
}

impl Level {
    /// Reads terms that SQL has checked.
    pub(super) fn parse_list(terms: &str) -> Vec<Self> {
        terms.split(',').map(Self::parse).collect()
    }

    fn parse(term: &str) -> Self {
        let of_time = UNITS.into_iter().find_map(|(unit, length)| {
            let column = term.strip_prefix(unit)?.strip_prefix('(')?;
            let column = column.strip_suffix(')')?;
            Some(Self {
                column: column.to_owned(),
                name: format!("{column}_{unit}"),
                length: Some(length),
            })
        });
        of_time.unwrap_or_else(|| Self {
            column: term.to_owned(),
            name: term.to_owned(),
            length: None,
        })
    }

    /// Returns what follows the equals sign, without escapes.
    pub(super) fn value(&self, field: View<'_>) -> String {
        let text = text_of(field);
        if text.is_empty() {
            return NO_VALUE.to_owned();
        }

        // A time such as `infinity` has a folder of its own.
        let has_year = text.as_bytes().get(4) == Some(&b'-');
        match self.length.and_then(|length| text.get(..length)) {
            Some(start) if has_year => start.replace(['T', ' '], "-"),
            _ => text,
        }
    }
}

/// Parquet gets its times as numbers, and the other formats as ISO 8601.
fn text_of(field: View<'_>) -> String {
    let type_name = field.schema.and_then(|it| it.name());
    let iso = |micros: i64| {
        Timestamp::from_microsecond(micros).map_or_else(|_| micros.to_string(), |it| it.to_string())
    };
    let day = |time: &str| time.get(..DAY_LENGTH).unwrap_or(time).to_owned();

    match field.value {
        Value::Null => String::new(),
        Value::Int64(micros) if matches!(type_name, Some(INSTANT_MICROS | LOCAL_MICROS)) => {
            iso(*micros)
        }
        Value::Int64(micros) if type_name == Some(TIME_MICROS) => {
            let since_midnight = jiff::SignedDuration::from_micros(*micros);
            jiff::civil::Time::midnight()
                .wrapping_add(since_midnight)
                .to_string()
        }
        Value::Date(days) => day(&iso(i64::from(*days).saturating_mul(MICROS_PER_DAY))),
        Value::String(text) if type_name.is_some_and(|it| it.ends_with("IsoDate")) => {
            day(text.as_str())
        }
        other => other.to_string(),
    }
}
