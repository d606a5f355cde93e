//! Compares the readers and writers of fields with those of whole structs, on generated and damaged
//! records.
use crate::{
    catalogue::{Format, FormatInfo, Schema},
    eval::Scratch,
    format::{Codec, Topic, registered::Records, registered::schema_of},
    text::{Field, parse_columns},
};
use schema::{
    data::Value,
    registry::{self, Definition, Memory, Registry},
};
use std::sync::Arc;

const WRITTEN: &str = "A INTEGER, B BIGINT, C STRING, D ARRAY<STRING>, E MAP<STRING, DOUBLE>, F STRUCT<G BYTES, H \
     BOOLEAN>, I DECIMAL(6, 2), J TIMESTAMP, K DATE, L TIME";
const ROWS: &[&str] = &[
    "{}",
    r#"{"A": -7, "B": 5000000000, "C": "a longer text, with é", "I": 1.25, "J": 1700000000000, "K": 3, "L": 9}"#,
    r#"{"B": 1, "C": "tea", "D": ["", "another long text"], "E": {"a long name": 1.5}, "F": {"G": "dGVh", "H": true}}"#,
];
/// Other orders, cases and types, and a column that no record has.
const READ: &[&str] = &[
    WRITTEN,
    "`c` STRING, Z INTEGER, A BIGINT, F STRUCT<H BOOLEAN>, I DECIMAL(6, 1)",
    "B INTEGER, A STRING, J BIGINT, D ARRAY<STRING>",
    "C STRING, `c` STRING, K DATE",
];

fn fields(columns: &str) -> Vec<Field> {
    Schema::of(parse_columns(columns).unwrap()).fields()
}

fn codec(format: Format, registry: &Arc<dyn Registry>, columns: &str) -> Codec {
    let topic = Topic {
        registry: Some(registry),
        name: "t",
        is_key: false,
    };
    Codec::for_topic(&FormatInfo::plain(format), &[], fields(columns), topic).unwrap()
}

/// Reads the records, also with a byte changed or missing, and without each column. Returns how
/// many were read quickly.
#[track_caller]
fn compare(codec: &Codec, records: &[Vec<u8>]) -> usize {
    let mut random = Scratch::new(0, 1);
    let mut quickly = 0;
    let mut below = |count: usize| (random.random() % count.max(1) as u64) as usize;
    let pruned: Vec<Codec> = codec
        .columns
        .iter()
        .map(|unused| codec.reading_only(&|it| it != unused))
        .collect();

    for _ in 0..600 {
        let mut bytes = records[below(records.len())].clone();
        let at = below(bytes.len());
        match below(4) {
            0 => bytes.truncate(at),
            1 | 2 if !bytes.is_empty() => bytes[at] = [0, 1, 2, 4, 0x7f, 0x80, 0xff][below(7)],
            _ => {}
        }

        let expected = codec.read_slowly(&bytes);
        let text = bytes.escape_ascii();
        assert_eq!(codec.read(Some(&bytes)), expected, "{text}");
        quickly +=
            usize::from(codec.read_quickly(&bytes, &mut vec![Value::Null; codec.columns.len()]));

        let unused = below(pruned.len());
        let without = |mut row: Result<Option<Vec<Value>>, _>| {
            row.iter_mut()
                .flatten()
                .for_each(|row| row[unused] = Value::Null);
            row
        };
        assert_eq!(
            without(pruned[unused].read(Some(&bytes))),
            without(expected),
            "{text}"
        );
    }
    quickly
}

/// Writes the [`ROWS`], and expects the bytes of whole structs.
fn records(format: Format, registry: &Arc<dyn Registry>) -> Vec<Vec<u8>> {
    let json = Codec::internal(fields(WRITTEN));
    let writer = codec(format, registry, WRITTEN);
    let schema = Arc::new(schema_of(&FormatInfo::plain(format), &writer.columns, false).unwrap());
    let record = |text: &&str| {
        let row = json.read(Some(text.as_bytes())).unwrap().unwrap();
        let value = Value::Struct(row.as_slice().into());
        let mut expected = Vec::new();
        match &writer.registered.as_ref().unwrap().records {
            Records::Registry { codec, .. } => {
                expected = codec.encode("t", &schema, &value).unwrap();
            }
            Records::Columns(message) => message.write(&value, &mut expected).unwrap(),
        }
        assert_eq!(writer.write(Some(&row)).unwrap().as_ref(), Some(&expected));
        expected
    };
    ROWS.iter().map(record).collect()
}

#[test]
fn records_give_the_rows_and_errors_of_whole_structs() {
    for format in [Format::Avro, Format::Protobuf, Format::ProtobufNosr] {
        let registry: Arc<dyn Registry> = Arc::new(Memory::default());
        let records = records(format, &registry);
        let columns = if format == Format::ProtobufNosr {
            &READ[..1]
        } else {
            READ
        };
        let quickly: Vec<_> = columns
            .iter()
            .map(|it| compare(&codec(format, &registry, it), &records))
            .collect();
        assert!(
            quickly.iter().take(3).all(|count| *count > 60),
            "{format}: {quickly:?}"
        );
    }
}

#[test]
fn defaults_enums_and_unions_of_other_programs_are_read_alike() {
    let avro = r#"{"type": "record", "name": "R", "fields": [
        {"name": "a", "type": ["int", "null"], "default": 5},
        {"name": "b", "type": {"type": "enum", "name": "E", "symbols": ["X", "Y"]}},
        {"name": "c", "type": ["null", "string", "long"]},
        {"name": "d", "type": "float"}]}"#;
    let protobuf = r#"syntax = "proto3"; message R {
        enum E { X = 0; Y = 1; }
        optional sint32 a = 1; E b = 2; oneof c { string text = 3; int64 number = 4; } float d = 5; repeated int32 e = 6; }"#;
    let cases: [(_, _, &[&[u8]]); 2] = [
        (
            Format::Avro,
            Definition::new(registry::Format::Avro, avro),
            &[
                b"\x02\x02\x02\x02x\0\0\x80\x3f",
                b"\0\x0e\0\x04\x08\0\0\0\0",
            ],
        ),
        (
            Format::Protobuf,
            Definition::new(registry::Format::Protobuf, protobuf),
            &[
                b"\0",
                b"\0\x08\x0e\x10\x01\x1a\x01x\x20\x08\x2d\0\0\x80\x3f\x32\x02\x01\x02\x30\x03",
            ],
        ),
    ];

    for (format, definition, payloads) in cases {
        let registry: Arc<dyn Registry> = Arc::new(Memory::default());
        let id = registry
            .register("t-value", &definition)
            .unwrap()
            .to_be_bytes();
        let records: Vec<_> = payloads
            .iter()
            .map(|payload| [&[0], &id[..], payload].concat())
            .collect();
        let columns = "A INTEGER, B STRING, C STRUCT<`string` STRING, `long` BIGINT>, \
                       C_0 STRUCT<TEXT STRING, NUMBER BIGINT>, D DOUBLE, E ARRAY<INTEGER>";
        assert!(
            compare(&codec(format, &registry, columns), &records) > 100,
            "{format}"
        );
    }
}

#[test]
fn an_unused_column_is_not_built() {
    for format in [Format::Avro, Format::Protobuf, Format::ProtobufNosr] {
        let registry: Arc<dyn Registry> = Arc::new(Memory::default());
        let record = records(format, &registry).pop().unwrap();
        let codec = codec(format, &registry, WRITTEN).reading_only(&|it| it.name == "B");
        let [_, row] = [(); 2].map(|()| codec.read(Some(&record)).unwrap().unwrap());
        assert_eq!(row[1], Value::Int64(1));
        assert!(row[2..6].iter().all(Value::is_null), "{format}: {row:?}");
    }
}

#[test]
fn an_unused_column_is_not_converted_if_that_cannot_fail() {
    for format in [Format::Avro, Format::Protobuf] {
        let registry: Arc<dyn Registry> = Arc::new(Memory::default());
        let codec =
            codec(format, &registry, "A BIGINT, F STRUCT<H BOOLEAN>").reading_only(&|_| false);
        for record in records(format, &registry) {
            let [_, row] = [(); 2].map(|()| codec.read(Some(&record)).unwrap().unwrap());
            assert!(row.iter().all(Value::is_null), "{format}: {row:?}");
        }
    }
}
