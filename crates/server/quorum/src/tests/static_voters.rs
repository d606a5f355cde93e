//! After the upgrade from a static quorum, a new disk never takes the key of the voter that its
//! node was.
use super::{
    cluster::{Cluster, endpoint, key},
    *,
};
use host::files::FileSystem as _;

const ALL: [i32; 3] = [1, 2, 3];

/// Returns three voters without directory ids, their leader, and the id of a follower.
async fn upgraded() -> (Cluster, Quorum, i32) {
    let cluster = Cluster::format(0, 0);
    let voters = BTreeMap::from(ALL.map(|id| (key(id).without_directory(), endpoint(id))));
    for id in ALL {
        bootstrap::write_voters_on(&cluster.add_disk(id), Path::new(DISK), &voters, 0).unwrap();
        cluster
            .open_as(key(id).without_directory(), false, endpoint(id))
            .await;
    }

    cluster.ready(&ALL).await;
    for id in ALL {
        assert_eq!(restart(&cluster, id).await, key(id).without_directory());
    }

    cluster
        .agree(&ALL, cluster.commit(&ALL, vec![topic(1)]).await)
        .await;
    let leader = cluster.leader(&ALL).await;
    let member = cluster.member(leader);
    (cluster, member, leader % 3 + 1)
}

/// Returns the key with which the controller comes up.
async fn restart(cluster: &Cluster, id: i32) -> VoterKey {
    cluster.stop(id).await;
    cluster.open_with(id, true).await;
    cluster.member(id).key()
}

#[tokio::test(start_paused = true)]
async fn a_new_disk_keeps_its_key_with_a_part_of_the_log() {
    let (cluster, _, id) = upgraded().await;
    let former = cluster.disk(id);
    let disk = cluster.add_disk(id);
    restart(&cluster, id).await;
    cluster.stop(id).await;
    // It has fetched the entries from before it was added.
    for (path, content) in former.files() {
        if path.parent() == Some(&*log_dir(Path::new(DISK))) {
            host::files::write_file(&disk, &path, &content).unwrap();
        }
    }
    cluster.open_with(id, true).await;
    assert!(cluster.member(id).log().log_end_offset() > Offset::ZERO);
    assert_eq!(cluster.member(id).key(), key(id));

    disk.remove_file(&log_dir(Path::new(DISK)).join(quorum_state::FILE_NAME))
        .unwrap();
    assert_eq!(restart(&cluster, id).await, key(id), "after damage");
    assert_eq!(cluster.member(id).log_damage().found, 1);
}

#[tokio::test(start_paused = true)]
async fn a_controller_is_added_with_the_key_that_it_runs_with() {
    for has_new_disk in [false, true] {
        let (cluster, leader, id) = upgraded().await;
        leader.remove_voter(key(id)).await.unwrap();
        if has_new_disk {
            cluster.add_disk(id);
        }

        let running = restart(&cluster, id).await;
        assert_eq!(running == key(id), has_new_disk);

        // The leader has not noticed the restart.
        leader.lost().forget(&key(id).without_directory());
        let added = leader.add_voter(key(id), vec![endpoint(id)]);
        tokio::time::timeout(Duration::from_secs(60), added)
            .await
            .unwrap()
            .unwrap();
        assert!(
            leader.voter_keys().contains(&running),
            "{:?}",
            leader.voter_keys()
        );
        cluster
            .agree(&ALL, cluster.commit(&ALL, vec![topic(2)]).await)
            .await;
    }
}
