//! Small text files of named numbers, whose first line is the checksum of the others.
use crate::{Error, batch_check::crc32c, damaged_places::report, directory::Directory, fs};
use std::path::Path;

/// A name and its numbers.
type Line = (String, Vec<i64>);

/// Replaces the file durably.
pub(crate) fn write(
    directory: &Directory,
    path: &Path,
    lines: &[(&str, Vec<i64>)],
) -> Result<(), Error> {
    let mut body = String::new();
    for (name, numbers) in lines {
        let numbers: Vec<_> = numbers.iter().map(i64::to_string).collect();
        body += &format!("{name} {}\n", numbers.join(" "));
    }

    let text = format!("{}\n{body}", crc32c(body.as_bytes()));
    fs::replace_file(&*directory.fs, path, text.as_bytes())
        .map_err(|error| directory.failed(path, &error))
}

/// Returns `None` if the file is missing or damaged.
pub(crate) fn read(directory: &Directory, path: &Path) -> Result<Option<Vec<Line>>, Error> {
    let Some(content) = directory.read_if_exists(path)? else {
        return Ok(None);
    };
    let lines = parse(&String::from_utf8_lossy(&content));
    if lines.is_none() {
        report(
            path,
            0,
            "the file does not match its checksum and is ignored",
        );
    }
    Ok(lines)
}

fn parse(text: &str) -> Option<Vec<Line>> {
    let (checksum, body) = text.split_once('\n')?;
    if checksum.parse::<u32>().ok()? != crc32c(body.as_bytes()) {
        return None;
    }

    let line = |line: &str| {
        let (name, numbers) = line.split_once(' ')?;
        let numbers: Result<_, _> = numbers.split(' ').map(str::parse).collect();
        Some((name.to_owned(), numbers.ok()?))
    };
    body.lines().map(line).collect()
}
