//! Reads the options for the keys and values of records.
use super::{Arguments, Stop};
use inspect::load::{Keys, Payloads};
use std::{fs, path};

pub(super) fn payloads(args: &Arguments, size: Option<i32>, seed: u64) -> Result<Payloads, Stop> {
    Ok(match (args.get("payload-file")?, size) {
        (Some(file), _) => {
            let delimiter = args.get("payload-delimiter")?.unwrap_or("\\n");
            Payloads::random_choice(parts(file, delimiter)?, seed)
        }
        (None, Some(size)) => Payloads::random_letters(usize::try_from(size).unwrap_or(0), seed),
        (None, None) => Payloads::numbers(),
    })
}

/// The delimiter is a regular expression, as with Kafka's tool.
fn parts(file: &str, delimiter: &str) -> Result<Vec<Vec<u8>>, Stop> {
    let shown = path::absolute(file).unwrap_or_else(|_| file.into());
    tell!("Reading payloads from: {}", shown.display());
    let bytes = fs::read(file).unwrap_or_default();
    let text =
        base::text::decode(&bytes).map_err(|error| Stop::Failed(format!("{file}: {error}")))?;
    if text.is_empty() {
        return Err(Stop::failed("File does not exist or empty file provided."));
    }

    let delimiter = regex::Regex::new(delimiter).map_err(|_| {
        Stop::Failed(format!(
            "--payload-delimiter {delimiter} is no regular expression"
        ))
    })?;
    let mut parts: Vec<Vec<u8>> = delimiter
        .split(&text)
        .map(|part| part.as_bytes().to_vec())
        .collect();
    parts.pop_if(|last| last.is_empty());
    tell!("Number of records read: {}", parts.len());
    match parts.is_empty() {
        true => Err(Stop::Failed(format!("{file} has nothing but delimiters"))),
        false => Ok(parts),
    }
}

/// The inner error is a conflict between options.
pub(super) fn keys(args: &Arguments, seed: u64) -> Result<Result<Keys, String>, Stop> {
    let range: Option<i32> = args.number("record-key-range")?;
    let distribution = args.get("key-distribution")?.unwrap_or("none");
    let Ok(count) = range.map(u64::try_from).transpose() else {
        return Ok(Err(
            "--record-key-range should be greater than zero.".to_owned()
        ));
    };

    Ok(match (distribution, count) {
        (_, Some(0)) => Err("--record-key-range should be greater than zero.".to_owned()),
        ("none", None) => Ok(Keys::default()),
        ("range", Some(count)) => Ok(Keys::round_robin(count)),
        ("random", Some(count)) => Ok(Keys::random(count, seed)),
        ("none", Some(_)) => Err(
            "--key-distribution must be 'range' or 'random' when --record-key-range is specified."
                .to_owned(),
        ),
        ("range" | "random", None) => Err(
            "--record-key-range is required when --key-distribution is 'range' or 'random'."
                .to_owned(),
        ),
        (other, _) => Err(format!(
            "argument --key-distribution: invalid choice: '{other}' (choose from \
             {{none,range,random}})"
        )),
    })
}
