//! The test that all connectors share. A folder has no connection, so the suite `files-long` lets
//! that of S3 go silent.

use super::{Pairs, plugin, settings, sink, source};
use connect_api::{
    config_def::Settings,
    conformance::{
        Disruption, Moment, Outcome, SinkSystem, SourceSystem, System, check_sink_as_guest,
        check_sink_disruption, check_source_as_guest, check_source_disruption,
    },
    record::Record,
};
use schema::data::Data;
use std::{fs, io::Write, ops::Range, path::Path};
use tempfile::{TempDir, tempdir};

pub(super) struct Folder {
    live: TempDir,
    backup: TempDir,
    settings: Settings,
}

impl Folder {
    pub(super) fn new(parts: &[Pairs<'_>]) -> Self {
        let live = tempdir().unwrap();
        Self {
            settings: settings(live.path(), parts),
            live,
            backup: tempdir().unwrap(),
        }
    }
}

fn copy(from: &Path, to: &Path) {
    let Ok(children) = fs::read_dir(from) else {
        return fs::copy(from, to).map(drop).unwrap();
    };
    fs::create_dir_all(to).unwrap();
    children
        .flatten()
        .for_each(|child| copy(&child.path(), &to.join(child.file_name())));
}

impl System for Folder {
    fn settings(&self) -> Settings {
        self.settings.clone()
    }

    async fn back_up(&mut self) {
        copy(self.live.path(), self.backup.path());
    }

    async fn disrupt(&mut self, disruption: Disruption) {
        if matches!(disruption, Disruption::Restore | Disruption::Recreate)
            || self.settings.contains_key("fs.uris")
        {
            fs::remove_dir_all(self.live.path()).unwrap();
            copy(self.backup.path(), self.live.path());
        }
    }
}

impl SourceSystem for Folder {
    async fn write(&mut self, numbers: Range<u64>) {
        fs::create_dir_all(self.live.path().join("in")).unwrap();
        let file = fs::File::options()
            .create(true)
            .append(true)
            .open(self.live.path().join("in/a.log"));
        file.unwrap()
            .write_all(
                numbers
                    .map(|it| format!("{it}\n"))
                    .collect::<String>()
                    .as_bytes(),
            )
            .unwrap();
    }

    fn number(&self, record: &Record) -> Option<u64> {
        record.value.get("value")?.value.as_str()?.parse().ok()
    }
}

impl SinkSystem for Folder {
    fn record(&self, number: u64) -> Record {
        Record::new("conformance", Data::schemaless(number.cast_signed()))
    }

    async fn stored(&mut self) -> Vec<u64> {
        sink::files(self.live.path())
            .iter()
            .flat_map(|(_, text)| text.lines())
            .map(|it| it.parse().unwrap())
            .collect()
    }
}

#[tokio::test]
async fn a_source_reads_another_file_of_the_same_name_from_its_start() {
    for disruption in [
        Disruption::Restore,
        Disruption::Recreate,
        Disruption::OtherCluster,
    ] {
        for moment in [Moment::Running, Moment::Stopped] {
            let mut folder = Folder::new(&[source::FS]);
            let outcome =
                check_source_disruption(&plugin("FsSource"), &mut folder, disruption, moment).await;
            assert_eq!(outcome, Outcome::Complete, "{disruption:?} {moment:?}");
        }
    }
}

#[tokio::test]
async fn a_sink_takes_no_offset_of_another_topic() {
    for (disruption, expected) in [
        (Disruption::Restore, "Complete"),
        (Disruption::Recreate, "Complete"),
        (Disruption::OtherCluster, "another Kafka cluster"),
        (Disruption::RecreateTopic, "the topic was created anew"),
    ] {
        for moment in [Moment::Running, Moment::Stopped] {
            let mut folder = Folder::new(&[sink::SINK, &[("flush.size", "5")]]);
            let outcome =
                check_sink_disruption(&plugin("HdfsSink"), &mut folder, disruption, moment).await;
            assert!(
                format!("{outcome:?}").contains(expected),
                "{disruption:?} {moment:?}: {outcome:?}"
            );
            if disruption == Disruption::Restore {
                assert_eq!(folder.stored().await, Vec::from_iter(0..40));
            }
        }
    }
}

#[tokio::test]
async fn source_and_sink_are_good_guests() {
    check_source_as_guest(&plugin("FsSource"), &mut Folder::new(&[source::FS])).await;

    let mut folder = Folder::new(&[sink::SINK, &[("flush.size", "5")]]);
    let empty = async |folder: &mut Folder| {
        fs::remove_dir_all(folder.live.path().join("topics")).unwrap();
    };
    check_sink_as_guest(&plugin("HdfsSink"), &mut folder, empty).await;
}
