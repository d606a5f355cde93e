use super::{Blob, Data, Decimal, Error, FieldPath, Logical, PathSyntax, Schema, Text, Value};
use bytes::Bytes;
use proptest::prelude::*;
use std::{cmp::Ordering, sync::Arc};

#[test]
fn a_value_takes_24_bytes() {
    assert_eq!(size_of::<Value>(), 24);
    assert_eq!(size_of::<Text>(), 16);
    assert_eq!(size_of::<Blob>(), 16);
}

#[test]
fn text_shares_the_buffer_it_was_read_from() {
    let buffer = Arc::new(Bytes::from_static("a record with ümlauts".as_bytes()));
    let text = Text::shared(&buffer, 2..8).expect("UTF-8");
    assert_eq!(text, "record");
    let long = Text::shared(&buffer, 2..buffer.len()).expect("UTF-8");
    assert_eq!(long, "record with ümlauts");
    assert_eq!(long.as_utf8().as_ptr(), buffer[2..].as_ptr());
    assert_eq!(long.into_blob().to_bytes().as_ptr(), buffer[2..].as_ptr());
    assert_eq!(Text::shared(&buffer, 2..15), None, "cuts an ü in two");
}

#[test]
fn a_struct_finds_its_fields() {
    let mut builder = Schema::structure();
    for index in 0..20 {
        builder = builder.field(format!("f{index}"), Schema::int32());
    }
    let schema: Arc<Schema> = builder.build().expect("different names").into();
    let values = (0..20).map(|index| (format!("f{index}"), index.into()));
    let data = Data::structure(Arc::clone(&schema), values).expect("all fields");
    for index in 0..20 {
        assert_eq!(
            data.get(&format!("f{index}")).expect("a field").value,
            &Value::Int32(index)
        );
    }
    assert!(data.get("f20").is_none());
    assert_eq!(data.view().fields().count(), 20);

    let twice = Schema::structure()
        .field("a", Schema::int8())
        .field("a", Schema::int8())
        .build();
    assert_eq!(
        twice.unwrap_err().to_string(),
        "Cannot create field because of field name duplication a"
    );
}

#[test]
fn a_map_is_read_by_name_too() {
    let data = Data::schemaless(Value::map([
        ("a", Value::map([("b", 1)])),
        ("c", Value::Null),
    ]));
    assert_eq!(
        data.get("a").and_then(|a| a.get("b")).expect("b").value,
        &Value::Int32(1)
    );
    assert!(data.get("b").is_none());
    assert_eq!(data.to_string(), "{a={b=1}, c=null}");
}

#[test]
fn values_must_fit_their_schema() {
    let schema: Arc<Schema> = Schema::structure()
        .field("id", Schema::int64())
        .field("tags", Schema::array(Schema::string()).optional())
        .field(
            "kind",
            Schema::string().with_default("new").expect("a string"),
        )
        .build()
        .expect("different names")
        .into();

    let build = |values: Vec<(&str, Value)>| Data::structure(Arc::clone(&schema), values);
    let good =
        build(vec![("id", 1_i64.into())]).expect("the others have a default or are optional");
    assert_eq!(good.to_string(), "Struct{id=1,kind=new}");

    let problem = |values| build(values).unwrap_err().to_string();
    assert_eq!(
        problem(vec![]),
        "Invalid value: null used for required field: \"id\", schema type: INT64"
    );
    assert_eq!(
        problem(vec![("id", "x".into())]),
        "Invalid Java object for schema with type INT64: class java.lang.String for field: \"id\""
    );
    assert_eq!(
        problem(vec![
            ("id", 1_i64.into()),
            ("tags", Value::array([Value::Null]))
        ]),
        "Invalid value: null used for required element of array field: \"tags\", schema type: \
         STRING"
    );
    assert_eq!(
        problem(vec![("nome", "x".into())]),
        "nome is not a valid field name"
    );
    assert!(matches!(
        Schema::int8().with_default(1_i64),
        Err(Error::InvalidDefault(_))
    ));
}

#[test]
fn a_schema_knows_its_logical_type() {
    assert_eq!(
        Schema::decimal(2).logical(),
        Some(Logical::Decimal { scale: 2 })
    );
    assert_eq!(Schema::date().logical(), Some(Logical::Date));
    assert_eq!(Schema::int64().with_name("my.Timestamp").logical(), None);
    assert_eq!(
        Schema::timestamp().optional().to_string(),
        "Schema{org.apache.kafka.connect.data.Timestamp:INT64}"
    );
    assert_ne!(Schema::int32(), Schema::int32().optional());
    assert_eq!(
        Schema::int32()
            .with_default(1)
            .expect("an integer")
            .without_default(),
        Schema::int32()
    );
}

#[test]
fn decimals_read_and_write_as_in_java() {
    // Text, scale, digits, toString, toPlainString: what Java 17 says.
    for (text, scale, digits, written, plain) in [
        ("1.10", 2, "110", "1.10", "1.10"),
        ("-0.05", 2, "-5", "-0.05", "-0.05"),
        (".5", 1, "5", "0.5", "0.5"),
        ("1E+3", -3, "1", "1E+3", "1000"),
        ("12.5e2", -1, "125", "1.25E+3", "1250"),
        ("0.0000001", 7, "1", "1E-7", "0.0000001"),
        ("0.000001", 6, "1", "0.000001", "0.000001"),
        ("0e3", -3, "0", "0E+3", "0"),
        (
            "123456789012345678901234567890123456789012345.678",
            3,
            "123456789012345678901234567890123456789012345678",
            "123456789012345678901234567890123456789012345.678",
            "123456789012345678901234567890123456789012345.678",
        ),
    ] {
        let number: Decimal = text.parse().expect(text);
        assert_eq!(
            (
                number.scale(),
                number.unscaled().to_string().as_str(),
                number.to_string().as_str()
            ),
            (scale, digits, written)
        );
        assert_eq!(number.to_plain_string(), plain);
    }

    for text in [
        "",
        "-",
        ".",
        "1.2.3",
        "0x10",
        "1e",
        "1e99999999999",
        "--1",
        "1 ",
    ] {
        assert!(text.parse::<Decimal>().is_err(), "{text}");
    }
}

#[test]
fn decimals_compare_by_number_and_equal_by_digits() {
    let number = |text: &str| text.parse::<Decimal>().expect(text);
    assert_ne!(number("1.10"), number("1.1"));
    let ordered = [
        "-1e40",
        "-12.5",
        "-1",
        "-0.1",
        "0",
        "0.0999",
        "0.1",
        "1",
        "1.000001",
        "9",
        "10",
        "1e30",
        "1e2000000000",
    ];

    for (left, a) in ordered.iter().enumerate() {
        for (right, b) in ordered.iter().enumerate() {
            assert_eq!(
                number(a).compare(&number(b)),
                left.cmp(&right),
                "{a} and {b}"
            );
        }
    }

    assert_eq!(number("1.10").compare(&number("1.1")), Ordering::Equal);
    assert_eq!(number("1.10").with_scale(1), Some(number("1.1")));
    assert_eq!(number("1.15").with_scale(1), None);
    assert_eq!(
        number("1").with_scale(30),
        Some(number("1.000000000000000000000000000000"))
    );
    assert_eq!(number("1").with_scale(i32::MAX), None);

    for (text, whole) in [
        ("-1.99", -1),
        ("1e3", 1000),
        ("1e-400000", 0),
        ("18446744073709551617", 1),
    ] {
        assert_eq!(number(text).to_i64(), whole, "{text}");
    }
}

#[test]
fn values_of_different_widths_compare() {
    let decimal = Value::from("1.10".parse::<Decimal>().expect("a number"));
    assert_eq!(
        Value::Int8(1).compare(&Value::Int64(2)),
        Some(Ordering::Less)
    );
    assert_eq!(Value::Int64(2).compare(&decimal), Some(Ordering::Greater));
    assert_eq!(Value::Float64(1.1).compare(&decimal), Some(Ordering::Equal));
    assert_eq!(Value::Float64(f64::NAN).compare(&decimal), None);
    assert_eq!(Value::Null.compare(&Value::Null), None);
    assert_eq!(Value::from("a").compare(&Value::Int8(1)), None);
    assert_eq!(Value::Float64(f64::NAN), Value::Float64(-f64::NAN));
    assert_ne!(Value::Float64(0.0), Value::Float64(-0.0));
    assert_ne!(Value::Int32(1), Value::Int64(1));
}

#[test]
fn paths_lead_to_nested_fields() {
    let steps =
        |text: &str| FieldPath::parse(text, PathSyntax::V2).map(|path| path.steps().join("/"));
    for (text, expected) in [
        ("a", "a"),
        ("a.b.c", "a/b/c"),
        ("a.", "a/"),
        ("", ""),
        ("`a.b`.c", "a.b/c"),
        ("a.`b.c`", "a/b.c"),
        ("a`b.c", "a`b/c"),
        ("`a`b.c`", "a`b.c"),
        (r"`a\`.b`", "a`.b"),
    ] {
        assert_eq!(steps(text).as_deref(), Ok(expected), "{text}");
    }
    assert_eq!(
        steps("x.`a.b").unwrap_err().to_string(),
        "Incomplete backtick pair in path: [x.`a.b], consider adding a backslash before backtick \
         at position 2 to escape it"
    );

    let whole = FieldPath::parse("a.b", PathSyntax::V1).expect("any name");
    let nested = FieldPath::parse("a.b", PathSyntax::V2).expect("two names");
    let data = Data::schemaless(Value::map([
        ("a", Value::map([("b", 1)])),
        ("a.b", 2.into()),
    ]));
    assert_eq!(
        whole.in_value(data.view()).expect("an entry").value,
        &Value::Int32(2)
    );
    assert_eq!(
        nested.in_value(data.view()).expect("an entry").value,
        &Value::Int32(1)
    );
    let inner = Schema::structure()
        .field("b", Schema::int8())
        .build()
        .expect("a field");
    let schema = Schema::structure()
        .field("a", inner)
        .build()
        .expect("a field");
    assert_eq!(nested.in_schema(&schema).expect("a field").name, "b");
    assert_eq!(whole.in_schema(&schema), None);
}

#[test]
fn floats_are_written_as_in_java() {
    for (value, text) in [
        (0.0, "0.0"),
        (-0.0, "-0.0"),
        (1.0, "1.0"),
        (0.001, "0.001"),
        (0.0001, "1.0E-4"),
        (1_234_567.5, "1234567.5"),
        (1e7, "1.0E7"),
        (1.5e300, "1.5E300"),
        (f64::NEG_INFINITY, "-Infinity"),
        (f64::NAN, "NaN"),
    ] {
        assert_eq!(java::double_to_string(value), text);
    }

    assert_eq!(java::float_to_string(0.1), "0.1");
    assert_eq!(java::float_to_string(1e10), "1.0E10");
}

#[test]
fn dates_are_readable() {
    assert_eq!(Value::Date(0).to_string(), "1970-01-01");
    assert_eq!(Value::Date(-719_162).to_string(), "0001-01-01");
    assert_eq!(Value::Date(11_016).to_string(), "2000-02-29");
    assert_eq!(Value::Time(3_723_004).to_string(), "01:02:03.004");
    assert_eq!(Value::Timestamp(-1).to_string(), "1969-12-31T23:59:59.999Z");
    assert_eq!(
        Value::Timestamp(1_798_000_000_000).to_string(),
        "2026-12-23T04:26:40.000Z"
    );
}

proptest! {
    #[test]
    fn decimal_bytes_are_those_of_a_big_integer(number: i128, shift in 0_u32..128, scale in -20..20) {
        let number = Decimal::new(number >> shift, scale);
        prop_assert_eq!(number.to_signed_bytes(), number.unscaled().to_signed_bytes_be());
        prop_assert_eq!(Decimal::from_signed_bytes(&number.to_signed_bytes(), scale), number);
    }

    #[test]
    fn decimal_text_reads_back(bytes in prop::collection::vec(any::<u8>(), 0..40), scale in -20..20) {
        let number = Decimal::from_signed_bytes(&bytes, scale);
        let plain: Decimal = number.to_plain_string().parse().expect("our own text");
        prop_assert_eq!(plain.compare(&number), Ordering::Equal);
        prop_assert_eq!(number.to_string().parse::<Decimal>().expect("our own text"), number);
    }

    #[test]
    fn blobs_keep_their_bytes(bytes in prop::collection::vec(any::<u8>(), 0..20), cut in 0_usize..20) {
        let buffer = Arc::new(Bytes::from(bytes.clone()));
        let cut = cut.min(bytes.len());
        let blob = Blob::shared(&buffer, cut..bytes.len());
        prop_assert_eq!(&*blob, &bytes[cut..]);
        prop_assert_eq!(&blob.to_bytes()[..], &bytes[cut..]);
        prop_assert_eq!(blob, Blob::from(bytes[cut..].to_vec()));
    }
}
