//! Finds the values that a column of somebody else's table would change without an error.
//!
//! A value that the database refuses by itself, such as a number that is too large, is left to it.

use super::{Connection, Result, options::Options};
use crate::database::{address::Dialect, driver::Error};
use connect_api::table_sink::{TableLayout, TargetColumn, Type, Value, Zone};
use std::collections::BTreeMap;

/// Each query returns the name of a column, that of its type, the places or the length of that, and
/// its definition, which has the labels of an enum or the fields of an interval.
///
/// This one follows domains and arrays down to their base type. A scale has 11 bits and a sign.
const POSTGRES_QUERY: &str = "WITH RECURSIVE chain(name, id, modifier) AS (\
    SELECT attname::text, atttypid, atttypmod FROM pg_catalog.pg_attribute \
    WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped \
    UNION ALL SELECT name, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END, \
    CASE typtype WHEN 'd' THEN typtypmod ELSE modifier END \
    FROM chain JOIN pg_catalog.pg_type t ON t.oid = id WHERE typtype = 'd' OR typcategory = 'A') \
    SELECT name, typname::text, CASE WHEN typname IN ('int2', 'int4', 'int8') THEN 0 \
    WHEN typname = 'name' THEN 63 WHEN typname = 'char' THEN 1 WHEN modifier < 0 THEN -1 \
    WHEN typname = 'numeric' THEN GREATEST((((modifier - 4) & 2047) # 1024) - 1024, 0) \
    WHEN typname = 'varchar' THEN modifier - 4 ELSE modifier & 65535 END, \
    pg_catalog.format_type(id, modifier) \
    FROM chain JOIN pg_catalog.pg_type t ON t.oid = id WHERE typtype <> 'd' AND typcategory <> 'A'";

const MYSQL_QUERY: &str = "SELECT column_name, CAST(data_type AS CHAR), \
    COALESCE(datetime_precision, numeric_scale, character_maximum_length, -1), \
    CAST(column_type AS CHAR) FROM information_schema.columns \
    WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ?";

const SQLITE_QUERY: &str = "SELECT name, upper(type), -1, '' FROM pragma_table_xinfo(?)";

const MICROS_PER_MINUTE: i64 = 60_000_000;
const MICROS_PER_HOUR: i64 = 60 * MICROS_PER_MINUTE;

/// By the names of their columns.
pub(super) type Limits = BTreeMap<String, Limit>;

/// What a column does to the values that do not fit it.
#[derive(Clone)]
pub(super) enum Limit {
    /// It rounds seconds to so many places.
    SecondPlaces(usize),
    /// It cuts an interval off after this field, as `interval day` does.
    LastField(IntervalField),
    /// It rounds decimals to so many places.
    DecimalPlaces(usize),
    /// It rounds floats to so many places, as MySQL's `DOUBLE(10, 2)` does.
    FloatPlaces(usize),
    /// It cuts off the spaces after so many characters.
    Characters(usize),
    /// It cuts a text off after so many bytes, as PostgreSQL's `name` does.
    Bytes(usize),
    /// It fills up to so many bytes with zeros.
    FixedBytes(usize),
    /// MySQL's `ENUM` with this definition ignores case, and reads a number as a position.
    Labels(String),
    /// MySQL's `SET` with this definition also sorts its members, and drops repeated ones.
    Members(String),
    /// MySQL's `YEAR` adds a century to two digits.
    Year,
    /// A `uuid` in a key takes several spellings for one.
    UuidKey,
    /// SQLite makes a number of a text that looks like one.
    NumericAffinity,
}

#[derive(Clone, Copy)]
pub(super) enum IntervalField {
    Year,
    Month,
    Day,
    Hour,
    Minute,
}

impl IntervalField {
    /// Returns the last field of a type such as `interval day to hour`, unless it has seconds.
    fn last_in(definition: &str) -> Option<Self> {
        match definition.strip_prefix("interval ")?.rsplit(' ').next()? {
            "year" => Some(Self::Year),
            "month" => Some(Self::Month),
            "day" => Some(Self::Day),
            "hour" => Some(Self::Hour),
            "minute" => Some(Self::Minute),
            _ => None,
        }
    }

    /// Whether the interval with this text has a smaller field.
    fn cuts(self, text: &str) -> bool {
        let Ok(Value::Interval(interval)) = Value::parse(text, Type::Interval, &Zone::utc()) else {
            return false;
        };

        let has_part_of_month = interval.days != 0 || interval.micros != 0;
        match self {
            Self::Year => interval.months % 12 != 0 || has_part_of_month,
            Self::Month => has_part_of_month,
            Self::Day => interval.micros != 0,
            Self::Hour => interval.micros % MICROS_PER_HOUR != 0,
            Self::Minute => interval.micros % MICROS_PER_MINUTE != 0,
        }
    }
}

/// A row of the queries.
struct FoundType {
    name: String,
    size: Option<usize>,
    definition: String,
}

impl Connection {
    /// Returns the limits that the values of a layout can exceed in its table.
    pub(super) async fn limits(&mut self, layout: &TableLayout) -> Result<Limits> {
        let dialect = self.sql.quoting.dialect;
        let query = match dialect {
            Dialect::Postgres => POSTGRES_QUERY,
            Dialect::Mysql => MYSQL_QUERY,
            Dialect::Sqlite => SQLITE_QUERY,
        };

        let mut limits = Limits::new();
        for row in self.facts(query, layout).await? {
            let name = row[0].to_string();
            let Some(position) = layout.columns.iter().position(|it| it.name == name) else {
                continue;
            };
            let found = FoundType {
                name: row[1].to_string(),
                size: row[2].to_string().parse().ok(),
                definition: row[3].to_string(),
            };
            if let Some(limit) = found.limit_for(layout, position, dialect) {
                limits.insert(name, limit);
            }
        }
        Ok(limits)
    }
}

impl FoundType {
    fn limit_for(self, layout: &TableLayout, position: usize, dialect: Dialect) -> Option<Limit> {
        let column = &layout.columns[position];
        let kind = element_kind(column);
        if dialect == Dialect::Sqlite {
            let is_text = kind.is_string() || matches!(kind, Type::Json | Type::Jsonb);
            let is_converted = is_text && has_numeric_affinity(&self.name);
            return is_converted.then_some(Limit::NumericAffinity);
        }

        if let Some(field) = IntervalField::last_in(&self.definition) {
            return Some(Limit::LastField(field));
        }

        let declared_places = column
            .digits()
            .and_then(|(_, scale)| usize::try_from(scale).ok());
        match self.name.as_str() {
            "time" | "timetz" | "timestamp" | "timestamptz" | "datetime" | "interval" => {
                self.size.filter(|it| *it < 6).map(Limit::SecondPlaces)
            }
            "numeric" | "decimal" | "int2" | "int4" | "int8" | "tinyint" | "smallint"
            | "mediumint" | "int" | "bigint"
                if kind == Type::Numeric =>
            {
                let places = self.size?;
                let can_exceed = declared_places.is_none_or(|it| it > places);
                can_exceed.then_some(Limit::DecimalPlaces(places))
            }
            "float" | "double" => self.size.map(Limit::FloatPlaces),
            // Trailing spaces mean nothing in an original of the type `char`.
            "varchar" if kind != Type::Bpchar => self.size.map(Limit::Characters),
            "name" | "char" if dialect == Dialect::Postgres && kind != Type::Char => {
                self.size.map(Limit::Bytes)
            }
            "binary" => self.size.map(Limit::FixedBytes),
            "enum" => Some(Limit::Labels(self.definition)),
            "set" => Some(Limit::Members(self.definition)),
            "year" => Some(Limit::Year),
            "uuid" if kind.is_string() && layout.key.contains(&position) => Some(Limit::UuidKey),
            _ => None,
        }
    }
}

impl Limit {
    /// Whether the deletion of a key that exceeds it could find another row.
    pub(super) fn affects_comparisons(&self) -> bool {
        !matches!(
            self,
            Self::SecondPlaces(_)
                | Self::LastField(_)
                | Self::DecimalPlaces(_)
                | Self::Characters(_)
        )
    }

    /// Whether it stops a sink with these options. Release 0.5.0 has checked only seconds.
    pub(super) fn stops(&self, options: &Options) -> bool {
        matches!(self, Self::SecondPlaces(_)) || options.refuses_changed_rows()
    }

    /// Fails for a value that its column would change.
    pub(super) fn check(&self, column: &TargetColumn, value: &Value) -> Result<()> {
        if let Value::Array(elements) = value {
            return elements.iter().try_for_each(|it| self.check(column, it));
        }

        let kind = element_kind(column);
        if !self.changes(value, kind) {
            return Ok(());
        }

        let text = value.to_text(kind, &Zone::utc());
        let change = match self {
            Self::SecondPlaces(_) | Self::DecimalPlaces(_) | Self::FloatPlaces(_) => {
                format!("round the value {text:.100}")
            }
            _ => format!("change the value '{text:.100}'"),
        };
        Err(Error::permanent(format!(
            "the target would {change} of {}; {}",
            column.name,
            self.remedy()
        )))
    }

    fn changes(&self, value: &Value, kind: Type) -> bool {
        let printed = || value.to_text(kind, &Zone::utc());
        match (self, value) {
            (Self::SecondPlaces(places) | Self::DecimalPlaces(places), _) => {
                places_of(&printed()) > *places
            }
            (Self::LastField(field), Value::Interval(_) | Value::Time(_) | Value::Text(_)) => {
                field.cuts(&printed())
            }
            (Self::FloatPlaces(places), Value::Float(number)) => is_rounded(*number, kind, *places),
            (Self::Characters(length), Value::Text(text)) => {
                let text = text.as_str();
                text.ends_with(' ') && text.chars().count() > *length
            }
            (Self::Bytes(length), Value::Text(text)) => text.as_str().len() > *length,
            (Self::FixedBytes(length), Value::Text(text)) => text.as_str().len() < *length,
            (Self::FixedBytes(length), Value::Bytes(bytes)) => bytes.len() < *length,
            (Self::Labels(definition), Value::Text(text)) => lacks_label(definition, text.as_str()),
            (Self::Members(definition), Value::Text(text)) => {
                is_other_set(definition, text.as_str())
            }
            (
                Self::Labels(_) | Self::Members(_),
                Value::Int(_) | Value::Bool(_) | Value::Numeric(_),
            ) => true,
            (Self::Year, Value::Int(year)) => (1..100).contains(year),
            (Self::UuidKey, Value::Text(text)) => !is_spelled_as_uuid(text.as_str()),
            (Self::NumericAffinity, _) => is_respelled_as_number(&printed()),
            _ => false,
        }
    }

    fn remedy(&self) -> &'static str {
        match self {
            Self::SecondPlaces(_) => "give that column six places",
            Self::DecimalPlaces(_) | Self::FloatPlaces(_) => {
                "round it in the query, or give that column more places"
            }
            Self::LastField(_) => {
                "cut it with date_trunc in the query, or give that column the plain type interval"
            }
            Self::Characters(_) | Self::Bytes(_) => {
                "shorten it in the query, or give that column a longer type"
            }
            Self::FixedBytes(_) => "give that column the type VARBINARY",
            Self::Labels(_) => "select a text that is exactly one of the labels of that ENUM",
            Self::Members(_) => "select labels of that SET, each once and in its order",
            Self::Year => "select a year with four digits",
            Self::UuidKey => "cast it to uuid in the query, or give that column a type for texts",
            Self::NumericAffinity => "give that column the type TEXT",
        }
    }
}

fn element_kind(column: &TargetColumn) -> Type {
    column.kind().element().unwrap_or(column.kind())
}

/// Counts the digits after the point of a number or a time, without trailing zeros.
fn places_of(text: &str) -> usize {
    let rest = text.split_once('.').map_or("", |(_, rest)| rest);
    let end = rest.find(|it: char| !it.is_ascii_digit());
    let digits = &rest[..end.unwrap_or(rest.len())];
    digits.trim_end_matches('0').len()
}

/// A float that MySQL has rounded itself can be off by its last bits, which does not count.
fn is_rounded(number: f64, kind: Type, places: usize) -> bool {
    let epsilon = match kind {
        Type::Float4 => f64::from(f32::EPSILON),
        _ => f64::EPSILON,
    };
    let rounded = format!("{number:.places$}").parse::<f64>();
    rounded.is_ok_and(|it| (it - number).abs() > 4.0 * epsilon * number.abs())
}

/// A definition shows the other characters of a label escaped or as `?`, so those labels pass.
fn lacks_label(definition: &str, text: &str) -> bool {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || matches!(it, ' ' | '_' | '-');
    text.chars().all(is_plain) && !definition.contains(&format!("'{text}'"))
}

/// Whether a `SET` would print these members in another order or spelling.
fn is_other_set(definition: &str, text: &str) -> bool {
    let position = |member: &str| definition.find(&format!("'{member}'"));
    let positions = Vec::from_iter(text.split(',').filter_map(position));
    let is_ordered = positions.is_sorted_by(|one, next| one < next);

    let has_stranger = text.split(',').any(|it| lacks_label(definition, it));
    !text.is_empty() && (has_stranger || !is_ordered)
}

/// Whether a database prints this UUID in the same way.
fn is_spelled_as_uuid(text: &str) -> bool {
    let has_groups = text.split('-').map(str::len).eq([8_usize, 4, 4, 4, 12]);
    has_groups && !text.contains(|it: char| it.is_ascii_uppercase())
}

/// Whether a text looks like a number that is printed in another way, as `007` and `1e5` do.
fn is_respelled_as_number(text: &str) -> bool {
    let is_integer = text.parse::<i64>().is_ok_and(|it| it.to_string() == text);
    let number = text.trim().parse::<f64>();

    // Only Rust reads `inf` and `NaN`.
    let has_digit = text.contains(|it: char| it.is_ascii_digit());
    has_digit && !is_integer && number.is_ok_and(|it| it.to_string() != text)
}

/// SQLite takes every type that it does not know for one of numbers, also `STRING` and `UUID`.
fn has_numeric_affinity(declared: &str) -> bool {
    let keeps_texts = matches!(declared, "" | "ANY")
        || ["CHAR", "CLOB", "TEXT", "BLOB"]
            .iter()
            .any(|part| declared.contains(part));
    declared.contains("INT") || !keeps_texts
}
