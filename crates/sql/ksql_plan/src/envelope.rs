//! The types of ksqlDB's dialect for a payload that has Connect's schema with it.
use crate::{
    eval::RowError,
    text::{Field, SqlType},
};
use schema::json::envelope::{self, ConnectSchema, Form, Target, VARIABLE_SCALE};

pub use schema::json::envelope::Envelope;

/// The precision of a decimal whose schema names no higher one, as for the formats of the registry.
const DEFAULT_PRECISION: u32 = 64;

/// Stands for a decimal whose values have scales of their own.
pub const ANY_DECIMAL: SqlType = SqlType::Decimal {
    precision: 0,
    scale: 0,
};

/// Returns the type of a payload, with the names of its schema. `None` if the schema is null.
pub fn payload_type(envelope: &Envelope<'_>) -> Option<SqlType> {
    sql_type(envelope.schema())
}

fn sql_type(schema: ConnectSchema<'_>) -> Option<SqlType> {
    Some(match (schema.type_name()?, schema.logical_type()) {
        ("bytes", Some("Decimal")) => {
            let [scale, precision] = ["scale", "connect.decimal.precision"].map(|name| {
                schema
                    .digit_parameter(name)
                    .unwrap_or(0)
                    .max(0)
                    .unsigned_abs()
            });
            SqlType::Decimal {
                precision: precision
                    .max(scale + DEFAULT_PRECISION / 2)
                    .max(DEFAULT_PRECISION),
                scale,
            }
        }
        ("int32", Some("Date")) => SqlType::Date,
        ("int32", Some("Time")) => SqlType::Time,
        ("int64", Some("Timestamp")) => SqlType::Timestamp,
        // SQL's times have milliseconds, and text keeps all digits.
        ("int64", _) if schema.is_time() => SqlType::String,
        ("struct", Some(VARIABLE_SCALE)) => ANY_DECIMAL,
        ("boolean", _) => SqlType::Boolean,
        ("int8" | "int16" | "int32", _) => SqlType::Integer,
        ("int64", _) => SqlType::Bigint,
        ("float" | "double", _) => SqlType::Double,
        ("string", _) => SqlType::String,
        ("bytes", _) => SqlType::Bytes,
        ("array", _) => SqlType::array(sql_type(schema.items())?),
        ("map", _) => SqlType::map(SqlType::String, sql_type(schema.values())?),
        ("struct", _) => {
            let mut columns = Vec::new();
            for field in schema.fields() {
                columns.push(Field {
                    name: field.field_name()?.to_owned(),
                    kind: sql_type(field)?,
                });
            }
            SqlType::Struct(columns.into())
        }
        _ => return None,
    })
}

impl Target for SqlType {
    fn form(&self) -> Form {
        match self {
            Self::String => Form::Text,
            Self::Time | Self::Timestamp => Form::Milliseconds,
            Self::Date => Form::Days,
            Self::Bytes => Form::Bytes,
            Self::Struct(_) => Form::Struct,
            _ => Form::Other,
        }
    }

    fn items(&self) -> &dyn Target {
        match self {
            Self::Array(element) | Self::Map(_, element) => &**element,
            other => other,
        }
    }

    fn member(&self, name: &str) -> Option<&dyn Target> {
        match self {
            Self::Struct(columns) => Some(&column_of(name, columns)?.kind),
            other => Some(other.items()),
        }
    }
}

impl From<envelope::Error> for RowError {
    fn from(error: envelope::Error) -> Self {
        error.to_string().into()
    }
}

/// Returns the column that a member of a JSON object fills: the one with its name, or else with its
/// name in any case.
pub fn column_of<'c>(name: &str, columns: &'c [Field]) -> Option<&'c Field> {
    let exact = columns.iter().find(|column| column.name == name);
    exact.or_else(|| {
        columns
            .iter()
            .find(|column| column.name.eq_ignore_ascii_case(name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRICE: &str = r#""type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}"#;

    #[test]
    fn a_payload_becomes_plain_json() {
        let map = format!(r#""type":"map","keys":{{"type":"int32"}},"values":{{{PRICE}}}"#);
        let row = format!(r#""type":"struct","fields":[{{"field":"p",{PRICE}}}]"#);
        for (schema, payload, expected) in [
            (PRICE, r#""BNI=""#, Some("12.34")),
            (PRICE, r#""/w==""#, Some("-0.01")),
            (PRICE, "12.30", Some("12.30")),
            (
                r#""type":"int64","name":"io.debezium.time.MicroTimestamp""#,
                "1000007",
                Some(r#""1970-01-01T00:00:01.000007""#),
            ),
            (
                r#""type":"int64","name":"io.debezium.time.NanoTime""#,
                "60000000007",
                Some(r#""00:01:00.000000007""#),
            ),
            (
                r#""type":"struct","name":"io.debezium.data.VariableScaleDecimal""#,
                r#"{"scale":3,"value":"BNI="}"#,
                Some("1.234"),
            ),
            (PRICE, "null", Some("null")),
            (PRICE, r#""!""#, None),
            (&*map, r#"[[1,"BNI="]]"#, Some(r#"{"1":12.34}"#)),
            (
                &*row,
                r#"{"x":9007199254740993,"p":"BNI="}"#,
                Some(r#"{"x":9007199254740993,"p":12.34}"#),
            ),
            (
                r#""type":"int32","name":"org.apache.kafka.connect.data.Date""#,
                "1",
                Some(r#""1970-01-02""#),
            ),
        ] {
            let record = format!(r#"{{"schema":{{{schema}}},"payload":{payload}}}"#);
            let found = Envelope::parse(record.as_bytes()).unwrap().payload();
            assert_eq!(found.ok().as_deref(), expected, "{record}");
        }
    }

    #[test]
    fn a_time_gets_the_unit_of_its_column() {
        for (name, payload, target, expected) in [
            (
                "MicroTimestamp",
                86_400_000_007_i64,
                SqlType::Timestamp,
                "86400000",
            ),
            (
                "MicroTimestamp",
                86_400_000_007,
                SqlType::Bigint,
                "86400000007",
            ),
            ("MicroTimestamp", 86_400_000_007, SqlType::Date, "1"),
            ("NanoTimestamp", -1, SqlType::Timestamp, "-1"),
            ("MicroTime", 5000, SqlType::Time, "5"),
            ("Date", 1, SqlType::Timestamp, "86400000"),
            ("Date", -1, SqlType::Date, "-1"),
        ] {
            let record = format!(
                r#"{{"payload": {payload}, "schema": {{"type":"int64","name":"io.debezium.time.{name}"}}}}"#
            );
            assert_eq!(
                Envelope::parse(record.as_bytes())
                    .unwrap()
                    .payload_as(&target)
                    .unwrap(),
                expected,
                "{record}"
            );
        }
    }

    #[test]
    fn other_objects_are_no_envelopes() {
        for record in [
            r#"{"schema":"public","payload":1}"#,
            r#"{"schema":{"type":"object"},"payload":1}"#,
            r#"{"schema":null,"payload":1,"id":2}"#,
            r#"{"schema":null,"id":2}"#,
        ] {
            assert!(Envelope::parse(record.as_bytes()).is_none(), "{record}");
        }
    }
}
