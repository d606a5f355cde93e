use super::*;
use crate::{
    config_def::{Key, Settings, Type},
    connector::{SinkReply, SinkTask, SourceTask, Step},
    record::{SinkRecord, SourceRecord},
};
use client::ByteCount;

struct Nothing;

impl SourceTask for Nothing {
    fn poll(&mut self, _: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

impl SinkTask for Nothing {
    fn put<'a>(&'a mut self, _: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async { Ok(SinkReply::default()) })
    }
}

fn catalogue() -> Catalogue {
    let definition = || ConfigDef::new().define(Key::new("file", Type::String));
    let connectors = vec![
        ConnectorPlugin::source(
            "org.example.FileStreamSourceConnector",
            definition(),
            |_| Ok(Nothing),
        ),
        ConnectorPlugin::sink("org.example.FileStreamSinkConnector", definition(), |_| {
            Ok(Nothing)
        }),
    ];
    Catalogue {
        connectors,
        ..Catalogue::default()
    }
}

#[test]
fn connectors_have_three_names() {
    let catalogue = catalogue();
    for name in [
        "org.example.FileStreamSinkConnector",
        "FileStreamSinkConnector",
        "FileStreamSink",
    ] {
        assert_eq!(catalogue.connector(name).expect(name).kind(), Kind::Sink);
    }
}

#[test]
fn a_misspelled_class_gets_a_suggestion() {
    let check = |name: &str, advice: &str| {
        let error = catalogue().connector(name).expect_err(name).to_string();
        assert!(
            error.contains(advice) && error.contains("mainstem.java.worker.url"),
            "{error}"
        );
        assert!(
            error.contains("run Apache Kafka's worker") && error.contains("`group.id`"),
            "{error}"
        );
    };
    check("FileStreamSnk", "did you mean FileStreamSink?");
    check(
        "org.example.FileStreamSorceConnector",
        "did you mean org.example.FileStreamSourceConnector?",
    );
    check(
        "Jdbc",
        "available are: org.example.FileStreamSourceConnector, org.example.FileStreamSinkConnector",
    );
}

#[tokio::test]
async fn sinks_share_partitions_and_simple_sources_have_one_task() {
    let settings = Settings::from([("file".to_owned(), "a".to_owned())]);
    for (name, count) in [("FileStreamSource", 1), ("FileStreamSink", 3)] {
        let catalogue = catalogue();
        let plugin = &catalogue.connector(name).expect(name).connector;
        let mut connector = plugin.create(&settings).expect("the settings are right");
        assert_eq!(
            connector.tasks(3).await.expect("it has tasks"),
            vec![settings.clone(); count]
        );
    }
}
