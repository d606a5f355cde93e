//! The promises that hold on every system.
use super::{OsFileSystem as Os, *};
use crate::files::write_all_at;
use std::io::IoSlice;

fn create(path: &Path, text: &str) -> Arc<dyn LogFile> {
    let file = Os.open(path, Access::Fresh).unwrap();
    write_all_at(&*file, &mut [IoSlice::new(text.as_bytes())], 0).unwrap();
    file
}

fn content(file: &dyn LogFile) -> String {
    let mut bytes = Vec::new();
    file.read_at(&mut bytes, 1 << 20, 0).unwrap();
    String::from_utf8(bytes).unwrap()
}

#[test]
fn open_files_outlive_every_change_of_names() {
    let root = tempfile::tempdir().unwrap();
    // Windows has devices of these names.
    let [old, new] = ["aux.events-0", "COM1.events-0"].map(|name| root.path().join(name));
    Os.create_folder(&old).unwrap();

    let names = ["kept", "renamed", "replaced", "removed"];
    let files = names.map(|name| create(&old.join(name), name));
    Os.rename(&old.join("renamed"), &old.join("replaced"))
        .unwrap();
    Os.remove_file(&old.join("removed")).unwrap();
    create(&old.join("removed"), "another");
    Os.rename(&old, &root.path().join("no/folder")).unwrap_err();
    Os.rename(&old, &new).unwrap();
    Os.sync_folder(&new).unwrap();
    assert_eq!(files.each_ref().map(|file| content(&**file)), names);
    assert_eq!(Os.read(&new.join("replaced")).unwrap(), b"renamed");
    files[0].write_at(&[IoSlice::new(b"!")], 4).unwrap();
    files[0].sync().unwrap();
    assert_eq!(Os.list(&new).unwrap()[0].length, 5);
    drop(files);
    Os.remove_folder(&new).unwrap();
    assert_eq!(Os.list(root.path()).unwrap(), []);
}

#[test]
fn buffers_of_any_size_are_written_in_order() {
    let root = tempfile::tempdir().unwrap();
    let file = create(&root.path().join("file"), "");
    let parts = [
        "a",
        "",
        &"b".repeat(300_000),
        "c",
        &"d".repeat(200_000),
        &"e".repeat(200_000),
    ];
    write_all_at(
        &*file,
        &mut parts.map(|part| IoSlice::new(part.as_bytes())),
        0,
    )
    .unwrap();
    assert!(content(&*file) == parts.concat());
}

#[test]
fn a_lock_has_one_owner() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join(".lock");
    let lock = Os.lock(&path).unwrap().unwrap();
    assert!(Os.lock(&path).unwrap().is_none());
    assert_eq!(crate::fs::lock_owner(&path), Some(std::process::id()));
    if cfg!(target_os = "linux") {
        let owner = format!(" {} ", std::process::id());
        let locks = fs::read_to_string("/proc/locks").unwrap();
        let keeps_out_jvm = locks
            .lines()
            .any(|line| line.contains("POSIX") && line.contains(&owner));
        assert!(keeps_out_jvm, "the refused attempt has ended the lock");
    }

    drop(lock);
    assert_eq!(crate::fs::lock_owner(&path), None);
    assert!(Os.lock(&path).unwrap().is_some());
}
