//! The files of the log: what a crash leaves at their end, and when the next one begins.
use super::*;
use crate::flushed_offset::FlushedOffset;

fn set_flushed(dir: &Path, offset: Offset) {
    FlushedOffset::new(Arc::new(OsFileSystem), dir).set(offset);
}

#[tokio::test]
async fn a_torn_tail_is_cut_at_every_byte_of_the_last_batch() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    commit(&quorum, vec![topic(1)]).await;
    let before = quorum.image();
    let log = files(dir.path(), ".log").pop().unwrap();
    let whole = fs::metadata(&log).unwrap().len();
    commit(&quorum, vec![topic(2), topic(3)]).await;

    let with_last = quorum.image();
    quorum.shutdown().await;
    let end = fs::metadata(&log).unwrap().len();
    for length in whole..=end {
        let copy = copy(dir.path());
        // The last write was never flushed.
        set_flushed(&log_dir(copy.path()), before.next_offset());
        let log = log_dir(copy.path()).join(log.file_name().unwrap());
        fs::File::options()
            .write(true)
            .open(&log)
            .unwrap()
            .set_len(length)
            .unwrap();

        let expected = if length == end { &with_last } else { &before };
        assert_eq!(
            log_end(copy.path()).unwrap(),
            expected.next_offset(),
            "cut to {length} of {end}"
        );
        assert_eq!(
            fs::metadata(&log).unwrap().len(),
            if length == end { end } else { whole }
        );

        if length % 32 == 0 || length == end {
            // And the whole quorum goes on from there.
            let quorum = start(copy.path()).await;
            assert_eq!(contents(&quorum.image()), contents(expected));
            commit(&quorum, vec![topic(9)]).await;
            quorum.shutdown().await;
        }
    }
}

#[tokio::test]
async fn only_what_was_never_flushed_is_cut_off() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    commit(&quorum, vec![topic(1)]).await;
    let before = quorum.image().next_offset();
    let log = files(dir.path(), ".log").pop().unwrap();
    let last = fs::metadata(&log).unwrap().len() as usize;
    commit(&quorum, vec![topic(2)]).await;

    let end = quorum.image().next_offset();
    quorum.shutdown().await;
    let bytes = fs::read(&log).unwrap();

    // The body of the last batch is damaged; the flushed offset says whether a crash can have done
    // it.
    for (flushed, expected) in [
        (Some(before), Some(before)),
        (Some(end), None),
        (None, Some(before)),
    ] {
        let copy = copy(dir.path());
        let path = log_dir(copy.path()).join(log.file_name().unwrap());
        let mut damaged = bytes.clone();
        damaged[last + 70] ^= 0x10;
        fs::write(&path, &damaged).unwrap();
        match flushed {
            Some(flushed) => set_flushed(&log_dir(copy.path()), flushed),
            None => fs::remove_file(log_dir(copy.path()).join(flushed_offset::FILE_NAME)).unwrap(),
        }

        match (log_end(copy.path()), expected) {
            (Ok(end), Some(expected)) => assert_eq!(end, expected),
            (Err(error), None) => {
                let text = error.to_string();
                let place = format!("{} is damaged at byte {last}", path.display());
                assert!(
                    text.starts_with(&place) && text.contains("nothing was changed"),
                    "{text}"
                );
                assert_eq!(fs::read(&path).unwrap(), damaged);
            }
            (found, expected) => panic!("{found:?} instead of {expected:?}", found = found.is_ok()),
        }
    }

    // With nothing known, a batch behind the damage shows that it is no torn end; an orderly stop
    // says so as well.
    let copy = copy(dir.path());
    fs::remove_file(log_dir(copy.path()).join(flushed_offset::FILE_NAME)).unwrap();
    let path = log_dir(copy.path()).join(log.file_name().unwrap());
    let mut damaged = bytes.clone();
    damaged[70] ^= 1;
    fs::write(&path, &damaged).unwrap();
    assert!(log_end(copy.path()).is_err());
    fs::write(&path, &bytes[..bytes.len() - 1]).unwrap();
    assert!(RecoveredLog::read(&OsFileSystem, &log_dir(copy.path()), None, true).is_err());
    assert!(RecoveredLog::read(&OsFileSystem, &log_dir(copy.path()), None, false).is_ok());

    for garbage in [
        &[0; 1][..],
        &[0; 5000],
        &[0xff; 100],
        b"not a batch at all, but long enough for the header of one.......",
    ] {
        let copy = self::copy(dir.path());
        let with_garbage = [&bytes, garbage].concat();
        fs::write(
            log_dir(copy.path()).join(log.file_name().unwrap()),
            with_garbage,
        )
        .unwrap();
        assert_eq!(
            log_end(copy.path()).unwrap(),
            end,
            "{} bytes of garbage",
            garbage.len()
        );
    }
}

#[tokio::test]
async fn small_segments_are_rolled_and_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let config = QuorumConfig {
        segment_bytes: 500,
        ..config(dir.path())
    };
    let quorum = Quorum::start(config.clone()).await.unwrap();
    for number in 0..20 {
        commit(&quorum, vec![topic(number)]).await;
    }
    assert!(files(dir.path(), ".log").len() > 3);
    let expected = contents(&quorum.image());
    quorum.shutdown().await;
    drop(quorum);
    // A hole or damage in the middle is no torn tail.
    let killed = copy(dir.path());
    fs::remove_file(&files(killed.path(), ".log")[1]).unwrap();
    assert!(
        Quorum::start(QuorumConfig {
            dir: killed.path().into(),
            ..config.clone()
        })
        .await
        .is_err()
    );
    let killed = copy(dir.path());
    let second = &files(killed.path(), ".log")[1];
    let mut bytes = fs::read(second).unwrap();
    bytes[70] ^= 1;
    fs::write(second, bytes).unwrap();
    assert!(
        Quorum::start(QuorumConfig {
            dir: killed.path().into(),
            ..config.clone()
        })
        .await
        .is_err()
    );

    let quorum = Quorum::start(config).await.unwrap();
    assert_eq!(contents(&quorum.image()), expected);
    for number in 100..102 {
        quorum.snapshot_now().await.unwrap();
        commit(&quorum, vec![topic(number)]).await;
    }
    assert_eq!(files(dir.path(), ".log").len(), 2);
    quorum.shutdown().await;
}

#[tokio::test]
async fn old_segments_are_rolled() {
    let dir = tempfile::tempdir().unwrap();
    for (age, count) in [(Duration::from_secs(3600), 1), (Duration::ZERO, 3)] {
        let config = QuorumConfig {
            segment_age: age,
            ..config(&dir.path().join(count.to_string()))
        };
        let quorum = Quorum::start(config.clone()).await.unwrap();
        for number in 0..3 {
            commit(&quorum, vec![topic(number)]).await;
        }
        // The election and the bootstrap records are batches too.
        assert!(files(&config.dir, ".log").len() >= count);
        assert_eq!(files(&config.dir, ".log").len() == 1, count == 1);
        quorum.shutdown().await;
    }
}
