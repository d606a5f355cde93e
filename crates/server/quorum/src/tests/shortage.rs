//! A machine that runs short of room or of open files refuses changes, and goes on.
use super::*;
use crate::raft_types::{Entry, EntryPayload, log_id};
use host::files::{Failure, Fault, FileSystem as _, Operation};
use host::process::{OUT_OF_FILES, OUT_OF_SPACE};
use openraft::{entry::RaftEntry as _, storage::RaftLogStorageExt as _};
use protocol::{ErrorCode, metadata_records::RemoveTopicRecord};

async fn create(quorum: &Quorum, number: u128) -> Result<(), Error> {
    let decided = quorum.decide(move |_| {
        Ok(Decision {
            records: vec![topic(number)],
            reply: (),
        })
    });
    tokio::time::timeout(Duration::from_secs(60), decided)
        .await
        .expect("an answer, even so")
        .map(drop)
}

/// Has the machine run short until it is repaired. What was set aside or is open stays usable.
fn run_short(disk: &MemoryFileSystem, errno: i32) {
    let operations = match OUT_OF_FILES.contains(&errno) {
        true => &[(Operation::Open, "")][..],
        false => &[
            (Operation::Space, ""),
            (Operation::Allocate, ""),
            (Operation::Write, ".part"),
        ],
    };

    for &(operation, suffix) in operations {
        disk.inject(Fault {
            operation,
            suffix,
            skip: 0,
            times: usize::MAX,
            failure: Failure::System(errno),
        });
    }
}

#[tokio::test]
async fn a_shortage_refuses_what_is_new_and_nothing_else() {
    for (errno, why) in [
        (OUT_OF_SPACE[0], "too little room"),
        (OUT_OF_SPACE[1], "too little room"),
        (OUT_OF_FILES[0], "too many files"),
        (OUT_OF_FILES[1], "too many files"),
    ] {
        let disk = MemoryFileSystem::new();
        let config = QuorumConfig {
            host: machine(&disk),
            ..config(Path::new(DISK))
        };
        let quorum = Quorum::start(config.clone()).await.unwrap();
        for number in 0..5 {
            create(&quorum, number).await.unwrap();
        }

        run_short(&disk, errno);
        for number in 5..8 {
            let refused = create(&quorum, number).await.unwrap_err();
            assert!(refused.to_string().contains(why), "{refused}");
            assert_eq!(refused.code(), ErrorCode::KAFKA_STORAGE_ERROR);
        }

        // What makes room, and what costs no room to speak of.
        let removal = RemoveTopicRecord {
            topic_id: Uuid::from_u128(1000),
        }
        .into();
        commit(&quorum, vec![removal, setting("retention.ms", "1")]).await;

        let refused = quorum.snapshot_now().await.unwrap_err();
        assert!(refused.to_string().contains(why), "{refused}");
        let of_snapshot =
            |(path, _): &(PathBuf, Vec<u8>)| path.to_str().unwrap().contains(".checkpoint");
        assert!(!disk.files().iter().any(of_snapshot));
        disk.repair();
        create(&quorum, 9).await.unwrap();
        quorum.snapshot_now().await.unwrap();

        let expected = contents(&quorum.image());
        quorum.shutdown().await;
        drop(quorum);
        let quorum = Quorum::start(config).await.unwrap();
        assert_eq!(contents(&quorum.image()), expected);
        assert_eq!(quorum.image().topics().count(), 5, "0 to 4 and 9 without 0");
        quorum.shutdown().await;
    }
}

/// Where no room can be set aside beforehand, the write meets the full disk.
#[tokio::test]
async fn an_append_waits_for_room() {
    let dir = Path::new(DISK);
    let entry = |index| Entry::new(log_id(0, index), EntryPayload::Blank);
    for threads in [Threads::Own, machine(&MemoryFileSystem::new()).threads] {
        let disk = MemoryFileSystem::new();
        disk.create_folder(dir).unwrap();
        let host = Host {
            threads,
            ..machine(&disk)
        };
        let mut log = open_log_on(&host, dir, None, 1 << 20).unwrap();
        log.blocking_append([entry(0)]).await.unwrap();

        let read = || disk.read(&dir.join("00000000000000000000.log")).unwrap();
        let whole = read();
        let writes = disk.writes();
        disk.limit_space(Some(disk.used_bytes() + 10));

        let mut more = log.clone();
        let waiting = tokio::spawn(async move { more.blocking_append([entry(1)]).await });

        // It takes a part, and gives it back.
        while disk.writes() < writes + 2 || read() != whole {
            assert!(!waiting.is_finished());
            tokio::task::yield_now().await;
        }

        disk.limit_space(None);
        tokio::time::timeout(Duration::from_secs(60), waiting)
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        assert_eq!(log.log_end_offset(), Offset(2));
        log.close().await;
        assert_eq!(
            open_log_on(&host, dir, None, 1 << 20)
                .unwrap()
                .log_end_offset(),
            Offset(2)
        );
    }
}
