use super::*;
use crate::database::{
    address::Dialect,
    column::{Column, Kind},
};
use jiff::tz::TimeZone;
use schema::data::{Schema, Value, View};
use std::sync::Arc;

fn column(kind: Kind) -> Column {
    Column {
        name: "c".to_owned(),
        kind,
        optional: true,
    }
}

fn berlin() -> Zone {
    Zone::new(TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").expect("it is a zone"))
}

#[test]
fn cells_as_text() {
    for (cell, text) in [
        (Cell::Integer(-5), "-5"),
        (Cell::Float(1.5), "1.5"),
        (Cell::Float(f64::INFINITY), "Infinity"),
        (Cell::Decimal(Decimal::new(110, 2)), "1.10"),
        (
            Cell::Decimal(Decimal::new(11, 1).with_scale(127).expect("it fits")),
            "1.1",
        ),
        (Cell::Bytes(b"\x01\xff".into()), "\\x01ff"),
        (Cell::Date(20_810), "2026-12-23"),
        (Cell::Time(3_723_000_001), "01:02:03.000001"),
        (Cell::Local(0), "1970-01-01 00:00:00"),
        (Cell::Instant(-1), "1969-12-31 23:59:59.999999+00"),
        (Cell::Date(-735_160), "0044-03-15 BC"),
        (Cell::Instant(-735_160 * DAY), "0044-03-15 00:00:00+00 BC"),
        (Cell::Date(-719_162), "0001-01-01"),
        (Cell::Date(-719_163), "0001-12-31 BC"),
        (Cell::Date(2_932_897), "10000-01-01"),
        (Cell::Date(i32::MAX), "infinity"),
        (Cell::Instant(i64::MIN), "-infinity"),
    ] {
        assert_eq!(cell.to_string(), text);
    }
}

#[test]
fn local_times_become_instants() {
    let hour = 3600 * SECOND;
    let summer = 20_600 * DAY;
    assert_eq!(berlin().to_instant(summer), Some(summer - 2 * hour));
    assert_eq!(berlin().to_local(summer - 2 * hour), summer);
    assert_eq!(berlin().to_instant(0), Some(-hour));
    assert_eq!(
        parse_time("2026-12-23T10:00:00+01:00"),
        parse_time("2026-12-23T09:00:00Z")
    );
    assert_eq!(parse_time("1970-01-01 00:00:01"), Some(Cell::Local(SECOND)));
    assert_eq!(parse_time("tomorrow"), None);

    let last = 253_402_300_799 * SECOND;
    assert_eq!(parse_time("9999-12-31 23:59:59"), Some(Cell::Local(last)));
    assert_eq!(
        parse_time("9999-12-31T23:59:59+01:00"),
        Some(Cell::Instant(last - hour))
    );
    assert_eq!(berlin().to_instant(last), Some(last - hour));
    assert_eq!(berlin().to_local(last - hour), last);
    assert_eq!(
        berlin().to_instant(last + 180 * DAY),
        Some(last + 180 * DAY - 2 * hour)
    );
}

#[test]
fn instants_take_the_form_of_a_column() {
    for (sample, expected) in [
        (Cell::Instant(0), "1970-01-01 00:00:01.500000+00"),
        (Cell::Local(0), "1970-01-01 01:00:01.500000"),
        (Cell::Integer(0), "1500"),
        (Cell::Date(0), "1970-01-01"),
        (
            Cell::Text("2026-12-23 10:00:00".into()),
            "1970-01-01 01:00:01",
        ),
        (
            Cell::Text("2026-12-23T10:00:00.123Z".into()),
            "1970-01-01T00:00:01.500Z",
        ),
    ] {
        assert_eq!(sample.alike(1_500_000, &berlin()).to_string(), expected);
    }
}

#[test]
fn columns_hold_what_fits() {
    let check = |kind: Kind, value: Value, expected: &str| {
        let utc = Zone::new(TimeZone::UTC);
        let found = fit(
            View {
                schema: None,
                value: &value,
            },
            &column(kind.clone()),
            &utc,
        );
        let found = found.map_or_else(|error| error.to_string(), |cell| format!("{cell:?}"));
        assert_eq!(found, expected, "{value:?} in {kind}");
    };

    let numeric = Kind::Numeric {
        precision: 10,
        scale: 2,
    };
    let timestamp = Kind::Timestamp { zoned: false };
    check(Kind::Int16, 7.into(), "Integer(7)");
    check(
        Kind::Int16,
        70_000.into(),
        "the value `70000` does not fit the type smallint",
    );
    check(
        Kind::Int32,
        "abc".into(),
        "the value `abc` does not fit the type integer",
    );
    check(Kind::Int32, "12".into(), "Integer(12)");
    check(Kind::Int64, 3.0.into(), "Integer(3)");
    check(
        Kind::Int64,
        3.5.into(),
        "the value `3.5` does not fit the type bigint",
    );
    check(Kind::Boolean, 1.into(), "Boolean(true)");
    check(
        Kind::Boolean,
        2.into(),
        "the value `2` does not fit the type boolean",
    );
    check(numeric.clone(), 1.25.into(), "Decimal(1.25)");
    check(numeric, Value::Timestamp(5), "Integer(5)");
    check(Kind::Float32, 0.1_f32.into(), "Float(0.1)");
    check(Kind::String, true.into(), "Text(\"true\")");
    check(Kind::String, Value::map([("a", 1)]), r#"Text("{\"a\":1}")"#);
    check(Kind::Json, "plain".into(), r#"Text("\"plain\"")"#);
    check(Kind::Json, "{}".into(), r#"Text("{}")"#);
    check(
        Kind::Bytes,
        5.into(),
        "the value `5` does not fit the type bytes",
    );
    check(timestamp.clone(), 5_i64.into(), "Local(5000)");
    check(
        Kind::Timestamp { zoned: true },
        5_i64.into(),
        "Instant(5000)",
    );
    check(Kind::Date, Value::Timestamp(86_400_000), "Date(1)");
    check(
        timestamp.clone(),
        "1970-01-01 00:00:01".into(),
        "Local(1000000)",
    );

    let micros = "the value `1704067200123456` does not fit the type timestamp";
    check(timestamp.clone(), 1_704_067_200_123_456_i64.into(), micros);
    check(
        timestamp.clone(),
        FOREVER.into(),
        "Local(9223372036854775807)",
    );
    check(
        Kind::Date,
        1_700_000_000_i64.into(),
        "the value `1700000000` does not fit the type date",
    );
    check(
        timestamp,
        "soon".into(),
        "the value `soon` does not fit the type timestamp",
    );
    check(
        Kind::Other("int4[]".into()),
        Value::array([1.into(), 2.into()]),
        r#"Text("{\"1\",\"2\"}")"#,
    );
}

#[test]
fn numbers_keep_their_digits_or_do_not_fit() {
    use Dialect::{Mysql, Postgres, Sqlite};
    let check = |dialect, scale, number: &str, fits: bool| {
        let column = column(Kind::Numeric {
            precision: 0,
            scale,
        });
        let cell = Cell::Decimal(number.parse().expect("it is a number"));
        assert_eq!(
            keep_digits(cell, &column, dialect).is_ok(),
            fits,
            "{number} on {dialect:?}"
        );
    };
    check(Sqlite, 0, "1.000000000000000001", false);
    check(Sqlite, 0, "123456789012345678901234567890", false);
    check(Sqlite, 0, "-1234567890123456789", true);
    check(Sqlite, 0, "0.00000000000000000000125", true);
    check(Sqlite, 0, "123456789012.345", true);
    check(Sqlite, 0, "-123456789012.3450", true);
    check(Sqlite, 0, "123456789012.3456", false);
    check(Mysql, 30, "0.0000000000000000000000000000000000123", false);
    check(Mysql, 30, "0.000000000000000000000000000001", true);
    check(Mysql, 2, "1.239", true);
    check(Postgres, 0, "123456789012345678901234567890.5", true);
}

#[test]
fn numbers_count_what_their_schema_says() {
    let check = |name: &str, kind: Kind, number: i64, expected: &str| {
        let schema = Arc::new(Schema::int64().with_name(format!("io.debezium.time.{name}")));
        let value = Value::Int64(number);
        let cell = fit(
            View {
                schema: Some(&schema),
                value: &value,
            },
            &column(kind),
            &berlin(),
        );
        assert_eq!(cell.expect("it fits").to_string(), expected, "{name}");
    };

    let local = Kind::Timestamp { zoned: false };
    check(
        "Timestamp",
        local.clone(),
        1_704_067_200_123,
        "2024-01-01 00:00:00.123000",
    );
    check(
        "MicroTimestamp",
        local.clone(),
        1_704_067_200_123_456,
        "2024-01-01 00:00:00.123456",
    );
    check(
        "NanoTimestamp",
        local,
        1_704_067_200_123_456_789,
        "2024-01-01 00:00:00.123456",
    );

    let zoned = Kind::Timestamp { zoned: true };
    check(
        "MicroTimestamp",
        zoned,
        1_704_067_200_000_000,
        "2023-12-31 23:00:00+00",
    );
    check(
        "MicroTimestamp",
        Kind::Date,
        1_704_067_200_123_456,
        "2024-01-01",
    );
    check(
        "MicroTimestamp",
        Kind::Int64,
        1_704_067_200_123_456,
        "1704067200123456",
    );
    check("MicroTime", Kind::Time, 3_600_000_000, "01:00:00");
    check("Date", Kind::Date, 1, "1970-01-02");
}

#[test]
fn rows_become_values() {
    let utc = Zone::new(TimeZone::UTC);
    let check = |cell: Cell, schema: &Schema, granularity: Granularity, expected: Value| {
        assert_eq!(to_value(&cell, schema, granularity, &utc), Ok(expected));
    };
    let logical = Granularity::Logical;
    check(Cell::Integer(1), &Schema::int16(), logical, Value::Int16(1));
    check(Cell::Null, &Schema::int16(), logical, Value::Null);
    check(
        Cell::Decimal(Decimal::new(15, 1)),
        &Schema::decimal(2),
        logical,
        Decimal::new(150, 2).into(),
    );
    check(
        Cell::Decimal(Decimal::new(-155, 2)),
        &Schema::decimal(1),
        logical,
        Decimal::new(-16, 1).into(),
    );
    check(
        Cell::Local(1_999_999),
        &Schema::timestamp(),
        logical,
        Value::Timestamp(1999),
    );
    check(
        Cell::Local(1_000_001),
        &Schema::int64(),
        Granularity::parse("nanos_long"),
        1_000_001_000_i64.into(),
    );

    let iso = Granularity::parse("micros_iso_datetime_string");
    check(
        Cell::Local(1_000_001),
        &Schema::string(),
        iso,
        "1970-01-01T00:00:01.000001".into(),
    );
    check(
        Cell::Text("1970-01-01 00:00:01".into()),
        &Schema::timestamp(),
        logical,
        Value::Timestamp(1000),
    );
    check(
        Cell::Integer(1000),
        &Schema::timestamp(),
        logical,
        Value::Timestamp(1000),
    );
    check(
        Cell::Text("1970-01-02".into()),
        &Schema::date(),
        logical,
        Value::Date(1),
    );
    check(
        Cell::Text("01:00".into()),
        &Schema::time(),
        logical,
        Value::Time(3_600_000),
    );

    let mismatch = to_value(&Cell::Integer(300), &Schema::int8(), logical, &utc);
    assert_eq!(
        mismatch.map_err(|error| error.to_string()),
        Err("the value `300` does not fit the type INT8".into())
    );
}
