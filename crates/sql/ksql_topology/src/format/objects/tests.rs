//! Compares the fast reader and writer with those for trees, on generated JSON.
use crate::{
    catalogue::Schema,
    eval::Scratch,
    format::{
        Codec,
        json::{self, Dates},
    },
    text::{Field, SqlType, parse_columns},
};
use schema::data::Value;

const COLUMNS: &[&str] = &[
    "A INTEGER, B BIGINT, C DOUBLE, D STRING, E BOOLEAN",
    "A DATE, B TIME, C TIMESTAMP, D BYTES, E DECIMAL(6, 2), `é\"` STRING",
    "A ARRAY<BIGINT>, B MAP<STRING, DOUBLE>, C STRUCT<A STRING, B ARRAY<STRUCT<C INTEGER>>>, D \
     MAP<INTEGER, STRING>",
    "A STRUCT<A INTEGER, `a` STRING>, BB ARRAY<ARRAY<STRING>>",
    "A INTEGER, `a` STRING",
    "A BIGINT, B INTEGER",
    "A DECIMAL(6, 2), B DOUBLE, C DATE",
    "A TIMESTAMP, B DECIMAL(38, 20)",
    "A DECIMAL(2, 2), B BOOLEAN",
    "A STRING, B TIMESTAMP",
    "ABCDE BIGINT, `A_1@[é` STRING, A_NAME_OF_SEVERAL_WORDS TIMESTAMP",
];
const NUMBERS: &[&str] = &["0", "-0", "7", "-12", "86399999"];
const DECIMALS: &[&str] = &[
    "0",
    "-0.0",
    "0.10",
    "-0.07",
    "12.5",
    "9999.99",
    "10000",
    "1.230",
    "1.234",
    "0.3000000000000000444",
    "9007199254740993",
    "922337203685477580.8",
];
const DATES: &[&str] = &[
    "2024-02-29",
    "2023-02-29",
    "1969-12-31",
    "1582-10-04",
    "9999-12-31",
    "2026-13-01",
    "2026-04-31",
];
const TIMES: &[&str] = &[
    "",
    "T23:59:59",
    " 00:00:00.007",
    "T10:11:12.5",
    "T10:11:12.345Z",
    "T24:00:00",
    "T10:11:60",
    "T10:11:12+01:00",
];
const STRINGS: &[&str] = &[
    r#""""#,
    r#""tea""#,
    r#""a longer text, with é and 😀""#,
    r#""12345678\n\"\\\u00e9\ud83d\ude00\u0001""#,
];
const ODD: &[&str] = &[
    "null",
    "true",
    "1.5",
    "1e3",
    "-1.25E-1",
    "1e999",
    "86400000",
    "2147483648",
    "-2147483648",
    "9223372036854775807",
    "-9223372036854775808",
    "9223372036854775808",
    r#""12""#,
    r#"" 7 ""#,
    r#""NaN""#,
    r#""2020-02-03""#,
    r#""10:11:12""#,
    r#""\ud83d""#,
    "\"\t\"",
    "[]",
    "{}",
    r#"[1, "x", [null]]"#,
    r#"{"a": {"b": 1.10}, "1": "x"}"#,
    "01",
    "-",
    "-01",
    "999999999999999999",
    "-1000000000000000000",
    "1.",
    "tru",
    r#""\x""#,
];

struct Generator(Scratch);

impl Generator {
    fn below(&mut self, count: usize) -> usize {
        (self.0.random() % count as u64) as usize
    }

    fn pick(&mut self, choices: &[&str]) -> String {
        choices[self.below(choices.len())].to_owned()
    }

    fn list(&mut self, mut element: impl FnMut(&mut Self) -> String) -> String {
        (0..self.below(4))
            .map(|_| element(self))
            .collect::<Vec<_>>()
            .join(", ")
    }

    fn value(&mut self, kind: &SqlType) -> String {
        match kind {
            _ if self.below(12) == 0 => self.pick(ODD),
            SqlType::Boolean => self.pick(&["true", "false"]),
            SqlType::String => self.pick(STRINGS),
            SqlType::Bytes => self.pick(&[r#""""#, r#""dGVh""#]),
            SqlType::Decimal { .. } | SqlType::Double if self.below(2) == 0 => self.pick(DECIMALS),
            SqlType::Date if self.below(2) == 0 => format!(r#""{}""#, self.pick(DATES)),
            SqlType::Timestamp if self.below(2) == 0 => {
                format!(r#""{}{}""#, self.pick(DATES), self.pick(TIMES))
            }
            SqlType::Time | SqlType::Decimal { .. } => self.pick(&NUMBERS[..3]),
            SqlType::Array(element) => format!("[{}]", self.list(|it| it.value(element))),
            SqlType::Map(_, value) => {
                format!(
                    "{{{}}}",
                    self.list(|it| format!(r#""{}":{}"#, it.below(3), it.value(value)))
                )
            }
            SqlType::Struct(fields) => self.object(fields),
            _ => self.pick(NUMBERS),
        }
    }

    /// Members are missing, repeated, unknown, out of order, and in either case.
    fn object(&mut self, fields: &[Field]) -> String {
        let mut members = Vec::new();
        for field in fields {
            for _ in 0..[1, 1, 1, 1, 1, 1, 1, 1, 1, 0, 0, 2][self.below(12)] {
                let name = field.name.replace('"', "\\\"");
                let name = match self.below(12) {
                    0..5 => name.to_ascii_lowercase(),
                    5 => name.replace('A', "\\u0041"),
                    6 => format!("{name}x"),
                    // These differ from the name only in the bit of the case.
                    7 => name.replace('@', "`").replace('_', "\x7f"),
                    _ => name,
                };

                let space = self.pick(&["", "", " ", "\r\n"]);
                let at = self.below(8 * members.len() + 1);
                let member = format!(
                    "{space}\"{name}\"{space}:{space}{}{space}",
                    self.value(&field.kind)
                );
                members.insert(at.min(members.len()), member);
            }
        }
        format!("{{{}}}", members.join(","))
    }

    fn record(&mut self, fields: &[Field]) -> Vec<u8> {
        let mut bytes = self.object(fields).into_bytes();
        let at = self.below(bytes.len());
        match self.below(30) {
            0 => bytes.truncate(at),
            1 => bytes[at] = b"\"\\,:{}[]\xff\x00 0"[self.below(12)],
            2 => bytes.extend(b" and more"),
            3 => bytes.push(0xff),
            4 => bytes = [self.pick(&["\u{feff}", " ", "\u{a0}"]).as_bytes(), &bytes].concat(),
            5 => bytes = self.pick(ODD).into_bytes(),
            _ => {}
        }
        bytes
    }
}

fn fields(columns: &str) -> Vec<Field> {
    Schema::of(parse_columns(columns).unwrap()).fields()
}

#[test]
fn generated_records_give_the_rows_and_errors_of_the_tree() {
    let mut generator = Generator(Scratch::new(0, 1));
    let mut fast = 0;
    let mut failed = 0;
    for fields in COLUMNS.iter().copied().map(fields) {
        let codec = Codec::internal(fields.clone());
        let pruned: Vec<Codec> = fields
            .iter()
            .map(|unused| codec.reading_only(&|it| it != unused))
            .collect();
        for _ in 0..2000 {
            let bytes = generator.record(&fields);
            let expected = codec.read_slowly(&bytes);
            let text = bytes.escape_ascii();
            assert_eq!(
                format!("{:?}", codec.read(Some(&bytes))),
                format!("{expected:?}"),
                "{text}"
            );
            fast += usize::from(codec.read_quickly(&bytes, &mut vec![Value::Null; fields.len()]));
            failed += usize::from(expected.is_err());

            let unused = generator.below(fields.len());
            let without = |mut row: Result<Option<Vec<Value>>, _>| {
                row.iter_mut()
                    .flatten()
                    .for_each(|row| row[unused] = Value::Null);
                format!("{row:?}")
            };
            assert_eq!(
                without(pruned[unused].read(Some(&bytes))),
                without(expected.clone()),
                "{text}"
            );

            let Ok(Some(row)) = expected else { continue };
            let mut tree = String::new();
            let kind = SqlType::Struct(fields.as_slice().into());
            json::write(
                &mut tree,
                &Value::Struct(row.as_slice().into()),
                &kind,
                Dates::Numbers,
            )
            .unwrap();
            let mut appended = Vec::new();
            assert!(
                !codec.try_append(&row, &mut appended) || appended == tree.as_bytes(),
                "{text}"
            );
            assert_eq!(
                codec.write(Some(&row)).unwrap(),
                Some(tree.into_bytes()),
                "{text}"
            );
        }
    }

    assert!(
        fast > 2000 && failed > 1000,
        "{fast} were read quickly, and {failed} have failed"
    );
}

#[test]
fn an_unused_column_is_checked_and_not_built() {
    let codec = Codec::internal(fields("A INTEGER, B STRING, C ARRAY<INTEGER>"))
        .reading_only(&|it| it.name == "A");
    let read = |text: &str| {
        codec
            .read(Some(text.as_bytes()))
            .map_err(|error| error.to_string())
    };
    assert_eq!(
        read(r#"{"a": 1, "b": "x", "c": [2]}"#),
        Ok(Some(vec![Value::Int32(1), Value::Null, Value::Null]))
    );
    assert!(
        read(r#"{"a": 1, "c": [true]}"#)
            .unwrap_err()
            .starts_with("C: Can't convert type")
    );

    let nested = format!(r#"{{"a": 1, "b": {}{}}}"#, "[".repeat(200), "]".repeat(200));
    assert!(read(&nested).unwrap_err().contains("nested more than 200"));
}
