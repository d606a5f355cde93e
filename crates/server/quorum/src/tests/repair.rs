//! A damaged metadata log is repaired: from the other voters at a start, and from memory while it
//! runs.
use super::{cluster::Cluster, *};
use host::files::{Access, FileSystem};
use std::io::IoSlice;

const ALL: [i32; 3] = [1, 2, 3];

#[derive(Clone, Copy, Debug)]
enum Harm {
    Removed,
    Emptied,
    Cut,
    Changed,
}

/// Each harm for the last file of each kind.
fn cases() -> impl Iterator<Item = (&'static str, Harm)> {
    let harms = [Harm::Removed, Harm::Emptied, Harm::Cut, Harm::Changed];
    [".log", ".checkpoint", "quorum-state"]
        .into_iter()
        .flat_map(move |name| harms.map(|harm| (name, harm)))
}

fn inflict(disk: &MemoryFileSystem, (name, harm): (&str, Harm)) {
    let is_meant = |path: &Path| {
        path.parent().unwrap().ends_with(node::LOG_DIR) && path.to_string_lossy().ends_with(name)
    };
    let (path, content) = disk
        .files()
        .into_iter()
        .rfind(|(path, content)| is_meant(path) && !content.is_empty())
        .unwrap();
    let file = disk.open(&path, Access::Existing).unwrap();
    let at = if name == "quorum-state" { 1 } else { 70 };
    match harm {
        Harm::Removed => disk.remove_file(&path),
        Harm::Emptied => file.set_len(0),
        Harm::Cut => file.set_len(at as u64),
        Harm::Changed => file
            .write_at(&[IoSlice::new(&[content[at] ^ 4])], at as u64)
            .map(drop),
    }
    .unwrap();
}

/// Voters with a snapshot of one topic, and another topic in the log.
async fn used(ids: &[i32]) -> Cluster {
    let cluster = Cluster::start(ids.len() as i32).await;
    cluster
        .agree(ids, cluster.commit(ids, vec![topic(1)]).await)
        .await;
    for id in ids {
        cluster.member(*id).snapshot_now().await.unwrap();
    }
    cluster
        .agree(ids, cluster.commit(ids, vec![topic(2)]).await)
        .await;
    cluster
}

#[tokio::test(start_paused = true)]
async fn a_voter_gets_a_damaged_log_from_the_others() {
    for (ids, case) in [&ALL[..], &ALL[..2], &ALL[..]]
        .into_iter()
        .cycle()
        .zip(cases())
    {
        let cluster = used(ids).await;
        let leader = cluster.leader(ids).await;
        cluster.stop(leader).await;
        inflict(&cluster.disk(leader), case);
        cluster.open(leader).await;
        cluster.ready(&[leader]).await;
        cluster
            .agree(ids, cluster.commit(ids, vec![topic(3)]).await)
            .await;
        assert_eq!(cluster.member(leader).image().topic_count(), 3, "{case:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn damaged_voters_wait_for_the_one_that_has_the_log() {
    let cluster = used(&ALL).await;
    for id in ALL {
        cluster.stop(id).await;
    }

    for id in [1, 2] {
        inflict(&cluster.disk(id), (".log", Harm::Changed));
        cluster.open(id).await;
        // The second start finds an empty folder.
        cluster.stop(id).await;
        cluster.open(id).await;
    }

    tokio::time::sleep(Duration::from_secs(20)).await;
    assert!(!cluster.member(1).is_leader() && !cluster.member(2).is_leader());
    cluster.open(3).await;
    cluster.ready(&ALL).await;
    assert_eq!(
        ALL.map(|id| cluster.member(id).image().topic_count()),
        [2; 3]
    );
    assert_eq!(
        ALL.map(|id| cluster.member(id).log_damage().found),
        [1, 1, 0]
    );
}

#[tokio::test(start_paused = true)]
async fn the_scrubber_repairs_the_log_of_a_sole_voter() {
    for case in cases() {
        let cluster = used(&[1]).await;
        assert!(!cluster.member(1).scrub().await.unwrap());
        inflict(&cluster.disk(1), case);

        // The log still has all that the only snapshot had.
        let is_damage = !matches!(case, (".checkpoint", Harm::Removed));
        assert_eq!(
            cluster.member(1).scrub().await.unwrap(),
            is_damage,
            "{case:?}"
        );
        assert_eq!(
            cluster.member(1).log_damage(),
            crate::LogDamage {
                found: is_damage.into(),
                is_unrepaired: false
            }
        );
        cluster.commit(&[1], vec![topic(3)]).await;
        assert!(!cluster.member(1).scrub().await.unwrap(), "{case:?}");
        cluster.stop(1).await;
        cluster.begin(1).await;
        assert_eq!(cluster.member(1).image().topic_count(), 3, "{case:?}");
    }
}
