//! Reads a file line by line, and goes on when it grows.

use super::{
    cursor::{Cursor, Found, Limits, State, is_folder},
    lines::{Lines, cut},
};
use base::text::{self, Charset, Problem};
use bytes::Bytes;
use client::ByteCount;
use connect_api::{
    Error, Result,
    config_def::{Config, Settings},
    connector::{self, Finding, Step},
    progress::Progress,
    record::{Document, Record, SourceOffsets, SourcePartition, SourceRecord},
    resources::FileCheck,
    status::WaitKind,
    transactions::ExactlyOnceSupport,
};
use schema::data::{Data, Schema, Value};
use std::{io::BufRead, sync::Arc, time::Duration};
use tokio::{task::spawn_blocking, time::sleep};

/// How often a file is looked at that has nothing new.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a poll waits for new lines.
const MAX_EMPTY_READS: u32 = 5;
/// How much is read at once. A longer line doubles it.
const CHUNK: usize = 256 << 10;

const STANDARD_INPUT: &str = "the standard input";
const ENCODING: &str = "file.encoding";

/// Returns the character set of files without a byte order mark.
pub(super) fn charset(config: &Config) -> Result<Charset> {
    match config
        .non_empty_string(ENCODING)
        .unwrap_or("UTF-8")
        .parse::<Charset>()
    {
        Ok(charset) => Ok(charset.with_setting(ENCODING)),
        Err(error) => Err(Finding::new(ENCODING, error.to_string()).into()),
    }
}

/// Has one task, and checks positions that somebody sets by hand.
pub(super) struct Connector(pub(super) Settings);

impl connector::Connector for Connector {
    fn tasks(&mut self, _: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async { Ok(vec![self.0.clone()]) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        let name = self
            .0
            .get("file")
            .filter(|name| std::path::Path::new(name).is_dir());
        let finding = name.map(|name| Finding::new("file", is_folder(name)));
        Box::pin(async move { finding.into_iter().collect() })
    }

    /// The standard input cannot be read again.
    fn exactly_once_support(&self) -> ExactlyOnceSupport {
        match self.0.get("file") {
            Some(file) if !file.trim().is_empty() => ExactlyOnceSupport::Supported,
            _ => ExactlyOnceSupport::Unsupported,
        }
    }

    fn check_offset(&self, partition: &Document, offset: Option<&Document>) -> Result<()> {
        if !partition.contains_key("filename") {
            return Err(Error::new(
                "Partition objects should contain the key 'filename'",
            ));
        }

        let Some(offset) = offset else { return Ok(()) };
        let Some(position) = offset.get("position") else {
            return Err(Error::new(
                "Offset objects should either be null or contain the key 'position'",
            ));
        };

        match position.as_i64() {
            None => Err(Error::new(
                "The value for the 'position' key in the offset is expected to be a Long value",
            )),
            Some(..0) => Err(Error::new(
                "The value for the 'position' key in the offset should be a non-negative value",
            )),
            Some(_) => Ok(()),
        }
    }
}

/// Where the lines come from.
#[derive(Clone)]
enum Input {
    File(Arc<str>),
    Standard,
}

pub(super) struct Task {
    input: Input,
    file_check: FileCheck,
    topic: Arc<str>,
    max_lines: usize,
    last_line_delay: Option<Duration>,
    charset: Charset,
    partition: SourcePartition,
    schema: Arc<Schema>,
    place: Cursor,
    /// How many lines this task has read. Errors in the standard input need it.
    line_count: u64,
    /// Whether the lines are only shown.
    is_shown: bool,
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let file = config
            .optional_string("file")
            .filter(|file| !file.is_empty());
        let partition = Document::from([("filename".to_owned(), file.into())]);
        Ok(Self {
            input: file.map_or(Input::Standard, |file| Input::File(file.into())),
            file_check: FileCheck::current(),
            topic: config.string("topic").into(),
            max_lines: usize::try_from(config.int("batch.size")).unwrap_or(1),
            last_line_delay: config.millis("last.line.delay.ms"),
            charset: charset(config)?,
            partition: Arc::new(partition),
            schema: Arc::new(Schema::string()),
            place: Cursor::default(),
            line_count: 0,
            is_shown: false,
        })
    }

    async fn read(&mut self, room: ByteCount) -> Result<Vec<SourceRecord>> {
        // What is read of the standard input is gone for the task itself.
        if self.is_shown && matches!(self.input, Input::Standard) {
            return Ok(Vec::new());
        }

        let room = usize::try_from(room.0).unwrap_or(usize::MAX);
        for _ in 0..MAX_EMPTY_READS {
            let input = self.input.clone();
            let place = self.place.clone();
            let file_check = self.file_check.clone();
            let limits = Limits {
                bytes: room.clamp(4 << 10, CHUNK),
                lines: self.max_lines,
                last_line_delay: self.last_line_delay,
                charset: self.charset,
            };
            let line = self.line_count + 1;
            let read = spawn_blocking(move || match input {
                Input::File(name) => read_file(place, &name, limits, &file_check),
                Input::Standard => read_standard_input(limits.charset, line),
            });
            let (place, found) = read
                .await
                .map_err(|error| Error::new("cannot read").because(error))??;
            let lines = found.lines;
            self.place = place;
            self.line_count += lines.count() as u64;
            // Its byte order mark cannot be read again.
            if matches!(self.input, Input::Standard) {
                self.charset = found.charset;
            }

            if let (Some(error), Some(bytes)) = (found.error, &lines.malformed) {
                return Err(self.malformed(error, bytes.clone()));
            }
            if !lines.texts.is_empty() {
                return Ok(self.records(lines));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(Vec::new())
    }

    /// Makes records of lines. The last one has the position behind all of them.
    fn records(&self, lines: Lines) -> Vec<SourceRecord> {
        let last = lines.texts.len() - 1;
        let record = |(place, text)| SourceRecord {
            record: Record::new(
                self.topic.clone(),
                Data::new(self.schema.clone(), Value::String(text)),
            ),
            partition: self.partition.clone(),
            offset: (place == last && matches!(self.input, Input::File(_)))
                .then(|| self.place.to_offset()),
        };
        lines.texts.into_iter().enumerate().map(record).collect()
    }

    /// Returns the error for the line before the position. `errors.tolerance` can skip that line.
    fn malformed(&self, error: text::Error, line: Bytes) -> Error {
        let (name, offset) = match &self.input {
            Input::File(name) => (&**name, Some(self.place.to_offset())),
            Input::Standard => (STANDARD_INPUT, None),
        };
        Error::new(format!("{name}, {error}")).about(SourceRecord {
            record: Record::new(self.topic.clone(), Data::new(Schema::bytes(), line)),
            partition: self.partition.clone(),
            offset,
        })
    }
}

/// Reads the next lines, unless a link or a rotation leads to a file that the connector may not use.
fn read_file(
    place: Cursor,
    name: &str,
    limits: Limits,
    file_check: &FileCheck,
) -> Result<(Cursor, Found)> {
    let (mut place, found) = place.read(name, limits)?;
    if let Some(path) = place.opened_path.take() {
        file_check.require(&path)?;
    }
    Ok((place, found))
}

impl connector::SourceTask for Task {
    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        self.place = from
            .get(&self.partition)
            .map(Cursor::from_offset)
            .unwrap_or_default();
        Box::pin(async { Ok(()) })
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(self.read(room))
    }

    fn progress(&self) -> Progress {
        let mut progress = Progress::default();
        match self.input {
            Input::File(_) => progress.lag_bytes = self.place.unread_bytes,
            // A poll waits for the next line.
            Input::Standard => progress.contact_interval = Duration::MAX,
        }

        // That is no loss, because people also overwrite a file whose lines are all sent.
        if self.place.has_lost_file {
            let warning = "the file was replaced or cut, and is read from its beginning; lines \
                 that were unread then are missing. To rotate it, keep the old file beside it";
            progress.warnings.push(warning.to_owned());
        }
        progress
    }

    fn will_be_shown(&mut self) {
        self.last_line_delay = Some(Duration::ZERO);
        self.is_shown = true;
    }

    fn is_at_end(&self) -> bool {
        matches!(self.place.state, State::End | State::NoFile)
            || matches!(self.input, Input::Standard)
    }

    fn wait_kind(&self) -> Option<WaitKind> {
        Some(match self.place.state {
            State::NoFile => WaitKind::MissingInput,
            _ => WaitKind::Normal,
        })
    }

    fn waits_for(&self) -> Option<String> {
        let Input::File(name) = &self.input else {
            return None;
        };
        match self.place.state {
            State::NoFile => Some(format!("the file {name}, which does not exist")),
            State::OpenLine if self.last_line_delay.is_none() => Some(format!(
                "the end of the last line of {name}; `last.line.delay.ms` sends a line without one"
            )),
            _ => None,
        }
    }
}

/// Reads a line of the standard input. It has no positions, so a new task begins with what comes
/// next.
fn read_standard_input(charset: Charset, number: u64) -> Result<(Cursor, Found)> {
    let mut line = Vec::new();
    std::io::stdin().lock().read_until(b'\n', &mut line)?;

    let (charset, mark_length) = match number {
        1 => charset
            .for_input(&line)
            .map_err(|error| Error::new(format!("{STANDARD_INPUT}, {error}")))?,
        _ => (charset, 0),
    };
    if charset.line_feed() != b"\n" {
        return Err(Error::new(format!(
            "{STANDARD_INPUT} cannot be in UTF-16; convert it with `iconv -f UTF-16 -t UTF-8`"
        )));
    }

    let lines = cut(Bytes::from(line).slice(mark_length..), charset, 1, true);
    let error = lines.malformed.is_some().then_some(text::Error {
        line: number,
        problem: Problem::Malformed(charset),
    });
    Ok((
        Cursor::default(),
        Found {
            lines,
            error,
            charset,
        },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use connect_api::{
        connector::SourceTask as _,
        resources::{Resource, with_check},
    };
    use std::{fs, path::Path};

    fn task(path: &Path, more: &[(&str, &str)]) -> Task {
        let path = path.display().to_string();
        let pairs = [&[("file", path.as_str()), ("topic", "t")], more].concat();
        let settings: Settings = pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        Task::new(
            &super::super::source()
                .connector
                .definition
                .parse(&settings)
                .unwrap(),
        )
        .unwrap()
    }

    /// Polls until there are lines, and returns them with the last position.
    async fn lines(task: &mut Task) -> (Vec<String>, u64) {
        loop {
            let records = task.poll(ByteCount(1 << 20)).await.unwrap();
            if let Some(last) = records.last() {
                let position = last.offset.as_ref().unwrap()["position"].as_u64().unwrap();
                return (
                    records
                        .iter()
                        .map(|record| record.record.value.to_string())
                        .collect(),
                    position,
                );
            }
        }
    }

    /// Whoever may set offsets can make any file with a similar name look like the rotated one.
    #[tokio::test]
    async fn each_file_that_is_opened_is_checked() {
        let folder = tempfile::tempdir().unwrap();
        let forbidden = folder.path().join("server.properties");
        fs::write(&forbidden, "password=1\n").unwrap();
        let check = Arc::new(move |resource: Resource| {
            if resource == Resource::FoundFile(forbidden.clone()) {
                return Err(Error::new("not allowed"));
            }
            Ok(())
        });

        let mut task = with_check(check, || task(&folder.path().join("server.txt"), &[]));
        let offset = Document::from([("fingerprint".to_owned(), 0_u64.into())]);
        task.place = Cursor::from_offset(&offset);

        let error = task.poll(ByteCount(1 << 20)).await.map(drop).unwrap_err();
        assert!(error.to_string().contains("not allowed"), "{error}");
    }

    #[tokio::test]
    async fn a_file_is_followed_and_continued() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let mut first = task(&path, &[]);
        assert!(
            first.poll(ByteCount(1000)).await.unwrap().is_empty(),
            "the file does not exist yet"
        );
        assert!(
            first
                .waits_for()
                .unwrap()
                .ends_with("log, which does not exist")
        );
        fs::write(&path, "\u{feff}one\ntwo\nthr").unwrap();
        assert_eq!(
            lines(&mut first).await,
            (vec!["one".to_owned(), "two".to_owned()], 11)
        );
        assert_eq!(first.waits_for(), None);
        assert!(
            first.poll(ByteCount(1000)).await.unwrap().is_empty(),
            "a writer can pause within a line"
        );
        assert!(
            first
                .waits_for()
                .unwrap()
                .starts_with("the end of the last line")
        );
        fs::write(&path, "\u{feff}one\ntwo\nthree\n").unwrap();
        assert_eq!(lines(&mut first).await, (vec!["three".to_owned()], 17));

        let mut next = task(&path, &[]);
        next.start(
            &[(
                next.partition.clone(),
                [("position".to_owned(), 7.into())].into(),
            )]
            .into(),
        )
        .await
        .unwrap();
        assert_eq!(lines(&mut next).await.0, ["two", "three"]);
        fs::write(&path, "new\n").unwrap();
        assert_eq!(
            lines(&mut next).await,
            (vec!["new".to_owned()], 4),
            "the file became shorter"
        );
        fs::rename(&path, folder.path().join("log.1")).unwrap();
        fs::write(&path, "after the rotation\n").unwrap();
        assert_eq!(
            lines(&mut next).await,
            (vec!["after the rotation".to_owned()], 19)
        );
    }

    #[tokio::test]
    async fn a_last_line_without_an_end_comes_when_the_file_is_quiet() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        fs::write(&path, "one\ntwo").unwrap();
        let mut task = task(&path, &[("last.line.delay.ms", "10")]);
        let mut all = Vec::new();
        while all.len() < 2 {
            all.extend(lines(&mut task).await.0);
        }
        assert_eq!(all, ["one", "two"]);
    }

    #[tokio::test]
    async fn what_is_only_shown_ends_with_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        for (content, expected) in [
            ("one\ntwo", &["one", "two"][..]),
            ("one\n", &["one"]),
            ("", &[]),
        ] {
            fs::write(&path, content).unwrap();
            let mut task = task(&path, &[]);
            task.will_be_shown();
            let mut all = Vec::new();
            while !task.is_at_end() {
                let records = task.poll(ByteCount(1 << 20)).await.unwrap();
                all.extend(records.iter().map(|record| record.record.value.to_string()));
            }
            assert_eq!(all, expected);
        }
    }

    #[tokio::test]
    async fn positions_count_the_bytes_of_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        for (encoding, content, expected) in [
            (
                "windows-1251",
                &b"\xcf\xf0\xe8\xe2\xe5\xf2\r\n"[..],
                "Привет",
            ),
            ("windows-1250", b"\xa3\xf3d\x9f\n", "Łódź"),
            ("UTF-16LE", b"\x1f\x04\n\0", "П"),
            ("windows-1251", b"\xfe\xff\x04\x1f\0\n", "П"),
        ] {
            fs::write(&path, content).unwrap();
            let found = lines(&mut task(&path, &[(ENCODING, encoding)])).await;
            assert_eq!(found, (vec![expected.to_owned()], content.len() as u64));
        }
    }

    #[tokio::test]
    async fn a_line_in_another_character_set_is_a_bad_record() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        fs::write(&path, b"a\r\nb\r\xcf\xf0\nc\n\xe8\n").unwrap();
        let mut task = task(&path, &[]);

        for (before, line, position) in [(&["a", "b"][..], 3, 8), (&["c"], 5, 12)] {
            assert_eq!(lines(&mut task).await.0, before);

            let mut error = task.poll(ByteCount(1000)).await.unwrap_err();
            let expected = format!("line {line}: the text is not UTF-8; set `file.encoding`");
            assert!(error.to_string().contains(&expected), "{error}");
            let offset = error.take_record().unwrap().offset.unwrap();
            assert_eq!(offset["position"].as_u64(), Some(position));
        }
    }

    #[tokio::test]
    async fn utf16_without_a_mark_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        fs::write(&path, b"a\0\n\0b\0\n\0").unwrap();

        let error = task(&path, &[]).poll(ByteCount(1000)).await.unwrap_err();
        let is_explained = error
            .to_string()
            .ends_with("set `file.encoding` to UTF-16LE");
        assert!(is_explained && !error.is_retriable(), "{error}");
    }

    #[tokio::test]
    async fn a_folder_is_no_file() {
        use connect_api::connector::Connector as _;
        let folder = tempfile::tempdir().unwrap();
        let error = task(folder.path(), &[])
            .poll(ByteCount(1000))
            .await
            .unwrap_err();
        assert!(
            error.to_string().contains("is a folder") && !error.is_retriable(),
            "{error}"
        );
        let name = folder.path().display().to_string();
        let found = Connector([("file".to_owned(), name)].into()).check().await;
        assert_eq!(found.len(), 1);
    }

    #[tokio::test]
    async fn showing_the_standard_input_takes_nothing_from_it() {
        let settings = [("topic".to_owned(), "t".to_owned())].into();
        let mut task = Task::new(
            &super::super::source()
                .connector
                .definition
                .parse(&settings)
                .unwrap(),
        )
        .unwrap();
        task.will_be_shown();
        assert!(task.is_at_end(), "nothing needs to be read");
        assert!(task.poll(ByteCount(1000)).await.unwrap().is_empty());
    }

    #[tokio::test]
    async fn long_lines_are_whole() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        let long = "x".repeat(CHUNK * 3);
        fs::write(&path, format!("{long}\nshort\n")).unwrap();
        let mut task = task(&path, &[]);
        assert_eq!(lines(&mut task).await.0[0], long);
    }
}
