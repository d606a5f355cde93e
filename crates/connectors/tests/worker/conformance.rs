//! Every connector keeps to the contract, also when its tasks are dropped.

use connect::{
    config_def::Settings,
    conformance::{
        Disruption, Mistake, Moment, Outcome, SinkSystem, SourceSystem, System, check_sink,
        check_sink_as_guest, check_sink_disruption, check_sink_nulls, check_source,
        check_source_as_guest, check_source_disruption, check_source_hiding,
        check_source_truncation,
    },
    record::{Record, SinkRecord},
};
use connectors::{datagen, file};
use schema::data::Data;
use std::{collections::BTreeSet, fs, io::Write, ops::Range, path::PathBuf};
use testkit::seed;

fn settings(pairs: &[(&str, &str)]) -> Settings {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_read_whole() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let lines: String = (0..2000).map(|line| format!("line {line}\n")).collect();
    fs::write(file.path(), lines).unwrap();
    let path = file.path().display().to_string();
    let settings = settings(&[("file", &path), ("topic", "t"), ("batch.size", "70")]);
    check_source(&file::source(), &settings, 2000, seed()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn made_up_records_are_the_same_again() {
    let settings = settings(&[
        ("kafka.topic", "t"),
        ("quickstart", "users"),
        ("max.interval", "0"),
        ("iterations", "5000"),
        ("random.seed", "7"),
    ]);
    check_source(&datagen::source(), &settings, 5000, seed()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_gets_all_lines() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let settings = settings(&[("file", &file.path().display().to_string())]);
    let records = (0..2000)
        .map(|number| Record::new("t", Data::schemaless(format!("line {number}").as_str())));
    let holds = async |records: &[SinkRecord]| {
        let text = fs::read_to_string(file.path()).unwrap();
        let lines: BTreeSet<_> = text.lines().collect();
        records
            .iter()
            .all(|record| lines.contains(record.record.value.value.as_str().unwrap()))
    };
    check_sink(&file::sink(), &settings, records.collect(), holds, seed()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_gets_no_default_for_a_null() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let settings = settings(&[("file", &file.path().display().to_string())]);
    let stored = async || fs::read_to_string(file.path()).unwrap();
    check_sink_nulls(&file::sink(), &settings, stored).await;
}

/// A file with a number in each line.
struct Lines {
    folder: tempfile::TempDir,
    backup: Vec<u8>,
    /// Plants a fault: the connector seems to skip this number.
    skipped: Option<u64>,
}

impl Lines {
    fn new() -> Self {
        Self {
            folder: tempfile::tempdir().unwrap(),
            backup: Vec::new(),
            skipped: None,
        }
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("lines")
    }
}

impl System for Lines {
    fn settings(&self) -> Settings {
        settings(&[("file", self.path().to_str().unwrap()), ("topic", "t")])
    }

    async fn back_up(&mut self) {
        self.backup = fs::read(self.path()).unwrap();
    }

    async fn disrupt(&mut self, disruption: Disruption) {
        match disruption {
            Disruption::Restore => fs::write(self.path(), &self.backup).unwrap(),
            Disruption::Recreate => fs::remove_file(self.path()).unwrap(),
            _ => {}
        }
    }
}

impl SourceSystem for Lines {
    async fn write(&mut self, numbers: Range<u64>) {
        let mut file = fs::File::options()
            .append(true)
            .create(true)
            .open(self.path())
            .unwrap();
        numbers.for_each(|number| writeln!(file, "{number}").unwrap());
    }

    fn number(&self, record: &Record) -> Option<u64> {
        record
            .value
            .value
            .as_str()?
            .parse()
            .ok()
            .filter(|number| Some(*number) != self.skipped)
    }
}

impl SinkSystem for Lines {
    fn record(&self, number: u64) -> Record {
        Record::new("t", Data::schemaless(number.to_string().as_str()))
    }

    async fn stored(&mut self) -> Vec<u64> {
        let text = fs::read_to_string(self.path()).unwrap();
        text.lines()
            .map(|line| line.parse().unwrap())
            .filter(|number| Some(*number) != self.skipped)
            .collect()
    }
}

#[tokio::test]
async fn files_that_are_restored_or_created_again_lose_no_new_line() {
    use Disruption::{OtherCluster, Recreate, RecreateTopic, Restore};
    for moment in [Moment::Running, Moment::Stopped] {
        for disruption in [Restore, Recreate] {
            assert_eq!(
                check_source_disruption(&file::source(), &mut Lines::new(), disruption, moment)
                    .await,
                Outcome::Complete
            );
        }
        for disruption in [Restore, Recreate, RecreateTopic, OtherCluster] {
            assert_eq!(
                check_sink_disruption(&file::sink(), &mut Lines::new(), disruption, moment).await,
                Outcome::Complete
            );
        }
    }
}

#[tokio::test(start_paused = true)]
#[should_panic = "looks healthy without the records [12]"]
async fn the_check_finds_a_silent_gap_of_a_source() {
    let mut lines = Lines {
        skipped: Some(12),
        ..Lines::new()
    };
    check_source_disruption(
        &file::source(),
        &mut lines,
        Disruption::Restore,
        Moment::Stopped,
    )
    .await;
}

#[tokio::test]
#[should_panic = "looks healthy without the records [12]"]
async fn the_check_finds_a_silent_gap_of_a_sink() {
    let mut lines = Lines {
        skipped: Some(12),
        ..Lines::new()
    };
    check_sink_disruption(
        &file::sink(),
        &mut lines,
        Disruption::Restore,
        Moment::Stopped,
    )
    .await;
}

#[tokio::test]
#[should_panic = "a truncation ends with Complete"]
async fn the_check_finds_a_source_that_passes_a_truncation() {
    let truncate = async |lines: &mut Lines| fs::remove_file(lines.path()).unwrap();
    check_source_truncation(&file::source(), &mut Lines::new(), truncate).await;
}

#[tokio::test]
#[should_panic = "lets the secret out"]
async fn the_check_finds_a_rule_that_hides_nothing() {
    let ignored = Mistake {
        key: "hidden",
        value: "nothing",
        advice: "",
    };
    check_source_hiding(&file::source(), &mut Lines::new(), "4", ignored, "all").await;
}

#[tokio::test]
async fn the_connectors_for_one_file_are_good_guests() {
    check_source_as_guest(&file::source(), &mut Lines::new()).await;
    let empty = async |lines: &mut Lines| fs::write(lines.path(), "").unwrap();
    check_sink_as_guest(&file::sink(), &mut Lines::new(), empty).await;
}
