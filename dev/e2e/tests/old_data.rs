//! Data folders that earlier versions wrote. They open whole: every record, committed offset and
//! setting.
use protocol::{
    DescribeConfigsRequest, MetadataRequest, OffsetFetchRequest,
    describe_configs::request::DescribeConfigsResource,
    offset_fetch::request::OffsetFetchRequestTopic,
};
use records::Batches;
use serde_json::{Map, Value, json};
use std::{fmt::Write as _, fs, io::Read, path::Path, sync::Arc};
use testkit::{TestBroker, Wire, text};

/// As old as they may be, offsets of groups stay; and compaction leaves the records that are
/// compared.
const SETTINGS: [(&str, &str); 2] = [
    ("offsets.retention.minutes", "2147483647"),
    ("log.cleaner.enable", "false"),
];

/// Unpacks an archive and starts a broker on one of the folders in it. Also returns what must be
/// found.
fn open(archive: &str, folder: &str) -> (TestBroker, Value) {
    let unpacked = tempfile::tempdir().unwrap();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/old-data")
        .join(archive);
    unpack(&archive, unpacked.path());
    let expected = fs::read(unpacked.path().join("expected.json")).unwrap();
    if folder != "data" {
        fs::remove_dir_all(unpacked.path().join("data")).unwrap();
        fs::rename(unpacked.path().join(folder), unpacked.path().join("data")).unwrap();
    }
    let broker = TestBroker::in_folder(Arc::new(unpacked), &SETTINGS).unwrap();
    (broker, serde_json::from_slice(&expected).unwrap())
}

/// Unpacks a `.tar.gz` of folders and plain files in the format of GNU tar.
fn unpack(archive: &Path, into: &Path) {
    const BLOCK: usize = 512;
    let mut bytes = Vec::new();
    flate2::read::GzDecoder::new(fs::File::open(archive).unwrap())
        .read_to_end(&mut bytes)
        .unwrap();

    let field = |bytes: &[u8]| {
        String::from_utf8_lossy(bytes)
            .trim_end_matches(['\0', ' '])
            .to_owned()
    };
    let mut rest = &bytes[..];
    let mut long_name = None;

    while let Some((header, content)) = rest
        .split_at_checked(BLOCK)
        .filter(|(header, _)| header[0] != 0)
    {
        let path = into.join(long_name.take().unwrap_or_else(|| field(&header[..100])));
        let size = usize::from_str_radix(&field(&header[124..136]), 8).unwrap();
        match header[156] {
            b'0' => {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, &content[..size]).unwrap();
            }
            b'5' => fs::create_dir_all(path).unwrap(),
            b'L' => long_name = Some(field(&content[..size])),
            other => panic!(
                "{} has the entry type {}",
                path.display(),
                char::from(other)
            ),
        }
        rest = &content[size.next_multiple_of(BLOCK)..];
    }
}

fn partition(wire: &mut Wire, topic: &str, index: i32) -> Value {
    let start = wire.list_offset(topic, index, -2).offset;
    let end = wire.list_offset(topic, index, -1).offset;
    let mut digest = ring::digest::Context::new(&ring::digest::SHA256);
    let mut count = 0;
    let mut at = start;
    while at < end {
        let part = wire.fetch(topic, index, at);
        assert_eq!(part.error_code, 0, "{topic}-{index} at {at}");
        for batch in Batches::new(part.records.unwrap_or_default().into_bytes()) {
            let batch = batch.unwrap();
            digest.update(batch.bytes());
            at = batch.next_offset().0;
            count += 1;
        }
    }

    let mut sha256 = String::new();
    digest
        .finish()
        .as_ref()
        .iter()
        .for_each(|byte| write!(sha256, "{byte:02x}").unwrap());
    json!({ "start": start, "end": end, "batches": count, "sha256 of the batches": sha256 })
}

/// What is set on the topic itself.
fn settings(wire: &mut Wire, topic: &str) -> Value {
    const TOPIC: i8 = 2;
    const SET_ON_TOPIC: i8 = 1;
    let resource = DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: text(topic),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };
    let described = wire.latest(&request).results.remove(0).configs.into_iter();
    let set = described.filter(|config| config.config_source == SET_ON_TOPIC);
    set.map(|config| {
        (
            config.name.to_string(),
            json!(config.value.unwrap().to_string()),
        )
    })
    .collect::<Map<_, _>>()
    .into()
}

/// Committed offset, metadata and error code.
fn committed(wire: &mut Wire, group: &str, topic: &str, index: i32) -> Value {
    let topics = vec![OffsetFetchRequestTopic {
        name: text(topic),
        partition_indexes: vec![index],
    }];
    let request = OffsetFetchRequest {
        group_id: text(group),
        topics: Some(topics),
        ..Default::default()
    };
    let found = wire.ask(7, &request).topics.remove(0).partitions.remove(0);
    json!([
        found.committed_offset,
        found.metadata.unwrap_or_default().to_string(),
        found.error_code
    ])
}

fn check(archive: &str, folder: &str) {
    let (broker, expected) = open(archive, folder);
    let mut wire = broker.connect();
    let topics = wire
        .latest(&MetadataRequest {
            topics: None,
            ..Default::default()
        })
        .topics;
    let mut names: Vec<_> = topics
        .iter()
        .filter_map(|topic| topic.name.as_ref())
        .map(|name| name.to_string())
        .collect();
    names.sort();

    let expected_topics = expected["topics"].as_object().unwrap();
    let mut expected_names: Vec<_> = expected_topics
        .keys()
        .cloned()
        .chain(["__consumer_offsets".into()])
        .collect();
    expected_names.sort();
    assert_eq!(names, expected_names, "{folder}");

    for (name, topic) in expected_topics {
        assert_eq!(settings(&mut wire, name), topic["set"], "{folder}: {name}");
        for (index, expected) in (0..).zip(topic["partitions"].as_array().unwrap()) {
            assert_eq!(
                partition(&mut wire, name, index),
                *expected,
                "{folder}: {name}-{index}"
            );
        }
    }

    for (group, topics) in expected["groups"].as_object().unwrap() {
        wire.find_coordinator(group);
        for (topic, partitions) in topics.as_object().unwrap() {
            for (index, expected) in partitions.as_object().unwrap() {
                let found = committed(&mut wire, group, topic, index.parse().unwrap());
                assert_eq!(found, *expected, "{folder}: {group} in {topic}-{index}");
            }
        }
    }
}

/// What the first version with all kinds of content left, after an orderly stop and after a kill.
#[test]
fn folders_of_earlier_versions_open_whole() {
    for folder in ["data", "data-killed"] {
        check("b56b69f.tar.gz", folder);
    }
}
