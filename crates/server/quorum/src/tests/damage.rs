//! A folder that is damaged anywhere says everything, or is refused and stays as it is.
use super::*;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

/// Damages one file in one way, and says which and how.
fn damage(random: &mut StdRng, dir: &Path) -> (PathBuf, String) {
    let files = files(dir, "");
    let path = files[random.random_range(..files.len())].clone();
    let mut bytes = fs::read(&path).unwrap();
    let at = random.random_range(..bytes.len());
    let how = match random.random_range(0..10) {
        0 => {
            fs::remove_file(&path).unwrap();
            return (path, "removed".to_owned());
        }
        1 => {
            bytes.clear();
            "emptied".to_owned()
        }
        2..4 => {
            bytes.truncate(at);
            format!("cut to {at} bytes")
        }
        _ => {
            let bit = random.random_range(0..8);
            bytes[at] ^= 1 << bit;
            format!("bit {bit} of byte {at} flipped")
        }
    };
    fs::write(&path, bytes).unwrap();
    (path, how)
}

#[tokio::test]
async fn nothing_is_forgotten_in_silence() {
    let dir = tempfile::tempdir().unwrap();
    let config = QuorumConfig {
        segment_bytes: 1000,
        ..config(dir.path())
    };
    let quorum = Quorum::start(config.clone()).await.unwrap();
    let mut folders = Vec::new();

    for number in 0..24 {
        commit(
            &quorum,
            vec![topic(number), setting("a", &number.to_string())],
        )
        .await;
        // Without a snapshot, with one and with two; each as a kill leaves it.
        match number {
            6 => folders.push((copy(dir.path()), contents(&quorum.image()))),
            7 | 15 => quorum.snapshot_now().await.unwrap(),
            14 => folders.push((copy(dir.path()), contents(&quorum.image()))),
            _ => {}
        }
    }

    folders.push((copy(dir.path()), contents(&quorum.image())));
    quorum.shutdown().await;
    let mut whole = 0;
    let mut refused = 0;
    for seed in 0..240 {
        let (folder_before, expected) = &folders[seed as usize % folders.len()];
        let copy = copy(folder_before.path());
        let (path, how) = damage(&mut StdRng::seed_from_u64(seed), copy.path());
        let what = format!("seed {seed}: {} {how}", path.display());
        let before = folder(copy.path());
        match Quorum::start(QuorumConfig {
            dir: copy.path().into(),
            ..config.clone()
        })
        .await
        {
            Ok(quorum) => {
                assert_eq!(contents(&quorum.image()), *expected, "{what}");
                quorum.shutdown().await;
                whole += 1;
            }
            Err(error) => {
                let why = std::error::Error::source(&error)
                    .map(ToString::to_string)
                    .unwrap_or_default();
                let name = path.file_name().unwrap().to_str().unwrap();
                assert!(why.contains(name), "{what}: {error}: {why}");
                assert!(why.contains("nothing was changed"), "{what}: {why}");
                assert_eq!(folder(copy.path()), before, "{what}: it was changed");
                refused += 1;
            }
        }
    }

    println!("{whole} were whole all the same, {refused} were refused");
    assert!(whole > 20 && refused > 20, "{whole} {refused}");
}

#[tokio::test]
async fn a_missing_vote_is_taken_from_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    commit(&quorum, vec![topic(1)]).await;
    let before = quorum.image();
    quorum.shutdown().await;
    drop(quorum);
    fs::remove_file(log_dir(dir.path()).join("quorum-state")).unwrap();
    let quorum = start(dir.path()).await;
    assert_eq!(contents(&quorum.image()), contents(&before));
    assert!(quorum.image().epoch() > before.epoch());
    quorum.shutdown().await;
}

#[tokio::test]
async fn the_log_of_another_cluster_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    start(dir.path()).await.shutdown().await;
    let before = folder(dir.path());
    let other = QuorumConfig {
        cluster_id: "other".to_owned(),
        ..config(dir.path())
    };
    let refused = Quorum::start(other).await.unwrap_err();
    let why = std::error::Error::source(&refused).unwrap().to_string();
    assert!(
        why.contains("`cluster`") && why.contains("`other`"),
        "{why}"
    );
    assert_eq!(folder(dir.path()), before);

    let owner = owner(&OsFileSystem, dir.path()).unwrap().unwrap();
    let directory_id = Some(config(dir.path()).directory_id);
    assert_eq!(
        owner,
        LogOwner {
            cluster_id: Some("cluster".to_owned()),
            directory_id
        }
    );
    assert_eq!(
        crate::owner(&OsFileSystem, tempfile::tempdir().unwrap().path()).unwrap(),
        None
    );
}

#[tokio::test]
async fn a_used_log_directory_without_its_metadata_log_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(
        dir.path().join("recovery-point-offset-checkpoint"),
        "0\n0\n",
    )
    .unwrap();
    let refused = Quorum::start(config(dir.path())).await.unwrap_err();
    assert!(
        std::error::Error::source(&refused)
            .unwrap()
            .to_string()
            .contains("is missing"),
        "{refused}"
    );
    assert!(!log_dir(dir.path()).exists());
}
