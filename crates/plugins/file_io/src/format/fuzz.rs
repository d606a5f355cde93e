//! Lets fuzz targets read any bytes as a file.

use super::{
    Fault, Input, Item, Precision, ReadFormat, Reader, charset::Charset, csv, json, lines,
};
use bytes::Bytes;
use schema::data::Schema;

/// Compressed input can have more records than a fuzzer has time for.
const MAX_RECORDS: usize = 10_000;

/// Reads the bytes as lines and as CSV of two dialects.
pub fn csv(bytes: &[u8]) {
    read(
        &ReadFormat::Lines(lines::Options {
            charset: "Shift_JIS".parse().expect("the name is known"),
            schema: Schema::string().into(),
        }),
        bytes,
    );
    read(
        &ReadFormat::Csv(
            csv::Options {
                detects_quoting: true,
                tolerates_comments: true,
                ..csv::Options::default()
            }
            .into(),
        ),
        bytes,
    );

    let mut other = csv::Options {
        has_header: false,
        tries_backslash: true,
        comment: Some(b'#'),
        ..csv::Options::default()
    };
    (
        other.detects_separator,
        other.dialect.separator,
        other.dialect.trims_end,
    ) = (false, "¦".into(), true);
    read(&ReadFormat::Csv(other.into()), bytes);
}

/// Reads the bytes as JSON.
pub fn json(bytes: &[u8]) {
    let inferred = |evolves| json::Typing::Inferred(json::TypeHistory::new(evolves).into());
    for typing in [
        inferred(false),
        inferred(true),
        json::Typing::Text,
        json::Typing::Strings("Value".to_owned()),
    ] {
        read(
            &ReadFormat::Json(json::Options {
                charset: Charset::UTF_8,
                has_lines: false,
                typing,
            }),
            bytes,
        );
    }
}

/// Reads the bytes as an Avro container file.
pub fn avro(bytes: &[u8]) {
    read(&ReadFormat::Avro, bytes);
}

/// Reads the bytes as a Parquet file. A page may claim 2 GiB, which is more than the fuzzers allow,
/// so only tests use this.
pub fn parquet(bytes: &[u8]) {
    read(&ReadFormat::Parquet(Precision::Milliseconds), bytes);
}

/// Reads the bytes as an ORC file.
pub fn orc(bytes: &[u8]) {
    read(&ReadFormat::Orc(Precision::Milliseconds), bytes);
}

/// Returns a reader that has surveyed its file.
pub fn open(format: &ReadFormat, input: Input) -> Result<Box<dyn Reader>, Fault> {
    let mut reader = format.open(input)?;
    let mut survey = json::Survey::default();
    while !reader.survey(&mut survey, std::time::Instant::now())? {}
    Ok(reader)
}

/// Checks that each value fits its schema, and that a reader which goes on after the first record
/// returns the same.
fn read(format: &ReadFormat, bytes: &[u8]) {
    let open = || open(format, Input::from_bytes(Bytes::copy_from_slice(bytes))).ok();
    let (Some(mut whole), Some(mut resumed)) = (open(), open()) else {
        return;
    };

    if !matches!(whole.next(), Ok(Some(_)))
        || resumed.skip(1, whole.bookmark()) == 0 && resumed.next().is_err()
    {
        return;
    }

    for _ in 0..MAX_RECORDS {
        match (whole.next(), resumed.next()) {
            (Ok(Some(Item::Record(data))), Ok(Some(Item::Record(same)))) => {
                assert_eq!(data, same);
                assert!(
                    data.schema
                        .is_none_or(|schema| schema.validate(&data.value).is_ok())
                );
            }
            (Ok(Some(Item::Bad { .. })), Ok(Some(Item::Bad { .. }))) => {}
            (Ok(None), Ok(None)) | (Err(_), _) => return,
            _ => panic!("a reader that goes on returns other records"),
        }
    }
}
