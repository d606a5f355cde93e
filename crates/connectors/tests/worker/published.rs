//! Configurations of the connectors for files as people publish them pass `validate`. Those of
//! databases are in `databases`.
//!
//! Each has the settings of a published one. `{dir}` stands for a folder of the test.

use connect::{Connect, catalogue::Catalogue, config_def::Settings};
use mainstem_connectors::file;
use std::fs;

const SOURCE: &str = "org.apache.kafka.connect.file.FileStreamSourceConnector";
const SINK: &str = "org.apache.kafka.connect.file.FileStreamSinkConnector";
const STRINGS: &str = "org.apache.kafka.connect.storage.StringConverter";

const PUBLISHED: &[&[(&str, &str)]] = &[
    &[
        ("connector.class", SOURCE),
        ("file", "{dir}/in.txt"),
        ("topic", "agent-log"),
    ],
    &[
        ("name", "local-file-source"),
        ("connector.class", "FileStreamSource"),
        ("tasks.max", "1"),
        ("file", "{dir}/in.txt"),
        ("topic", "connect-test"),
        ("transforms", "MakeMap, InsertSource"),
        (
            "transforms.MakeMap.type",
            "org.apache.kafka.connect.transforms.HoistField$Value",
        ),
        ("transforms.MakeMap.field", "line"),
        (
            "transforms.InsertSource.type",
            "org.apache.kafka.connect.transforms.InsertField$Value",
        ),
        ("transforms.InsertSource.static.field", "data_source"),
        ("transforms.InsertSource.static.value", "a-file"),
    ],
    &[
        ("connector.class", SOURCE),
        ("file", "{dir}/in.txt"),
        ("topic", "orders.staging.v1"),
        ("value.converter", STRINGS),
        ("transforms", "route"),
        (
            "transforms.route.type",
            "org.apache.kafka.connect.transforms.RegexRouter",
        ),
        ("transforms.route.regex", r"orders\.staging\.v1"),
        ("transforms.route.replacement", "orders.copy.v1"),
    ],
    &[
        ("connector.class", SINK),
        ("tasks.max", "4"),
        ("topics", "taxis,posts"),
        ("file", "/dev/null"),
    ],
    &[
        ("name", "local-file-sink"),
        ("connector.class", SINK),
        ("tasks.max", "1"),
        ("topics", "products"),
        ("file", "{dir}/out.txt"),
        ("value.converter", STRINGS),
        ("errors.tolerance", "all"),
        ("errors.deadletterqueue.topic.name", "products.dlq"),
        ("errors.deadletterqueue.topic.replication.factor", "1"),
    ],
];

#[tokio::test]
async fn published_configurations_are_valid() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("in.txt"), "one\n").unwrap();
    let place = folder.path().display().to_string();

    // A check of a sink looks for records.
    let broker = testkit::TestBroker::with(&[]);
    let settings = [("bootstrap.servers".to_owned(), broker.address().to_string())].into();
    let worker = Connect::start(
        Catalogue::new(vec![file::source(), file::sink()]),
        &settings,
    )
    .unwrap();

    for published in PUBLISHED {
        let fill = |value: &str| value.replace("{dir}", &place);
        let mut settings: Settings = published
            .iter()
            .map(|(key, value)| ((*key).to_owned(), fill(value)))
            .collect();
        // Many have it outside of `config`.
        settings
            .entry("name".to_owned())
            .or_insert_with(|| "published".to_owned());
        let infos = worker.validate(&settings).await.unwrap();
        assert_eq!(infos.refusal(), None, "{published:?}");
    }
    worker.stop().await;
}
