//! A server whose identity is damaged has all its topics or refuses to start, and never gets
//! another identity.
use protocol::MetadataRequest;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};
use tempfile::TempDir;
use testkit::TestBroker;

/// Every file below the folder and what is in it, but for locks.
fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(next) = folders.pop() {
        for entry in fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if !path.ends_with(".lock") {
                found.insert(
                    path.strip_prefix(folder).unwrap().to_owned(),
                    fs::read(&path).unwrap(),
                );
            }
        }
    }
    found
}

fn write(folder: &Path, files: &BTreeMap<PathBuf, Vec<u8>>) {
    for (path, bytes) in files {
        let path = folder.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
}

fn topics(broker: &TestBroker) -> usize {
    let request = MetadataRequest {
        topics: None,
        ..Default::default()
    };
    broker.connect().latest(&request).topics.len()
}

/// However `meta.properties` is damaged, the refusal has the lines to write, and with them the
/// server starts.
#[test]
fn the_lines_of_a_damaged_meta_properties_are_given() {
    let mut broker = TestBroker::start();
    broker.connect().create("t", 1);
    broker.stop();
    let path = broker.data().join("meta.properties");
    let whole = fs::read_to_string(&path).unwrap();
    let without_node: String = whole
        .lines()
        .filter(|line| !line.starts_with("node.id"))
        .map(|line| format!("{line}\n"))
        .collect();
    let (before, _) = whole.split_once("directory.id=").unwrap();
    let other_directory =
        format!("{before}directory.id=4L6g3nShT-eMCtK--X86sw\nnode.id=1\nversion=1\n");

    for damaged in [None, Some(""), Some(&without_node), Some(&other_directory)] {
        match damaged {
            Some(text) => fs::write(&path, text).unwrap(),
            None => fs::remove_file(&path).unwrap(),
        }
        let refused = TestBroker::in_folder(broker.folder(), &[]).unwrap_err();
        assert!(refused.has_advice(), "{refused}");
        let text = refused.to_string();
        let (_, lines) = text
            .split_once("with the lines ")
            .unwrap_or_else(|| panic!("{text}"));
        fs::write(&path, lines.replace(", ", "\n")).unwrap();
        broker.restart();
        assert_eq!(topics(&broker), 1);
        broker.stop();
    }
}

#[test]
fn a_folder_from_zookeeper_times_is_named_so() {
    let folder = Arc::new(TempDir::new().unwrap());
    let data = folder.path().join("data");
    let files = [
        (
            "meta.properties",
            "version=0\nbroker.id=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\n",
        ),
        ("recovery-point-offset-checkpoint", "0\n0\n"),
    ];

    let files = files
        .map(|(name, text)| (PathBuf::from(name), text.as_bytes().to_vec()))
        .into();
    write(&data, &files);

    let refused = TestBroker::in_folder(folder.clone(), &[])
        .unwrap_err()
        .to_string();
    assert!(
        refused.contains("ZooKeeper") && !refused.contains("backup"),
        "{refused}"
    );
    assert_eq!(contents(&data), files);
    drop(folder);
}

#[test]
fn a_damaged_meta_properties_gives_no_new_identity() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    for number in 0..3 {
        wire.create(&format!("t{number}"), 1);
    }

    let cluster_id = broker.cluster_id().to_owned();
    broker.stop();
    let whole = contents(&broker.data());
    let meta = Path::new("meta.properties");
    let bytes = whole[meta].clone();
    let length = bytes.len();
    let mut damaged: Vec<Option<Vec<u8>>> = vec![None, Some(Vec::new())];
    damaged
        .extend([length / 4, length / 2, length - 2].map(|length| Some(bytes[..length].to_vec())));
    damaged.extend((0..length).step_by(7).map(|at| {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1 << (at % 5);
        Some(flipped)
    }));
    damaged.push(Some(
        String::from_utf8(bytes)
            .unwrap()
            .replace(&cluster_id, "another")
            .into_bytes(),
    ));

    for damaged in damaged {
        let what = damaged
            .as_deref()
            .map(String::from_utf8_lossy)
            .map(|text| text.into_owned());
        let folder = Arc::new(TempDir::new().unwrap());
        let data = folder.path().join("data");
        write(&data, &whole);
        match damaged {
            Some(bytes) => fs::write(data.join(meta), bytes).unwrap(),
            None => fs::remove_file(data.join(meta)).unwrap(),
        }

        let before = contents(&data);
        match TestBroker::in_folder(folder.clone(), &[]) {
            Ok(broker) => {
                assert_eq!(
                    (broker.cluster_id(), topics(&broker)),
                    (&*cluster_id, 3),
                    "{what:?}"
                );
            }
            Err(error) => {
                let mut text = error.to_string();
                let mut cause = std::error::Error::source(&error);
                while let Some(error) = cause {
                    text = format!("{text}: {error}");
                    cause = error.source();
                }
                assert!(
                    text.contains("meta.properties") || text.contains("another voter"),
                    "{what:?}: {text}"
                );
                assert_eq!(
                    contents(&folder.path().join("data")),
                    before,
                    "{what:?}: {text}"
                );
            }
        }
        // The folder must outlive a broker that refuses to start.
        drop(folder);
    }
}
