//! State on a disk that fills up, and gets room again.
use bytes::Bytes;
use mainstem_streams::backend::{Backend as _, Disk, Order, WriteBatch};
use std::fs;
use testkit::SmallDisk;

const MEMORY: u64 = 16 << 20;

fn batch(key: u32, size: usize) -> WriteBatch {
    // The journal compresses large values.
    let value: Bytes = (0..size).map(|_| rand::random::<u8>()).collect();
    WriteBatch {
        cleared: Vec::new(),
        entries: vec![(Bytes::copy_from_slice(&key.to_be_bytes()), Some(value))],
    }
}

fn count(disk: &Disk) -> u32 {
    let entries = disk.scan(
        Bytes::from_static(&[0]),
        Bytes::from_static(&[255]),
        Order::Ascending,
    );
    entries.map(|entry| entry.map(|_| 1).unwrap()).sum()
}

#[test]
#[ignore = "needs root to mount a file system; run by cargo xtask interop disks"]
fn state_takes_changes_again_and_has_exactly_the_writes_that_succeeded() {
    let folder = tempfile::tempdir().unwrap();
    let _mount = SmallDisk::mount(folder.path(), "24m");
    let ballast = folder.path().join("ballast");
    let state = folder.path().join("state");
    let disk = Disk::open(&state, MEMORY).unwrap();
    let mut keys = 0..;
    let mut written = 0;

    // These stay in the journal's buffer, pass it, and go into a file of their own.
    for size in [100, 100_000, 2 << 20] {
        let mut write = || disk.write(batch(keys.next().unwrap(), size));
        fs::write(&ballast, vec![0; 24 << 20]).unwrap_err();
        while write().is_ok() {
            written += 1;
        }
        let error = write().unwrap_err().to_string();
        assert!(error.contains("the disk is full"), "{error}");
        assert_eq!(count(&disk), written);

        fs::remove_file(&ballast).unwrap();
        write().unwrap();
        written += 1;
        assert_eq!(count(&disk), written, "{size}");
    }

    drop(disk);
    assert_eq!(count(&Disk::open(&state, MEMORY).unwrap()), written);
}
