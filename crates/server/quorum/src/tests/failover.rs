//! Leaders that end or lose their majority, and slow links. The clock is simulated, and the
//! timeouts are the defaults.
use super::{
    cluster::{Cluster, endpoint, key},
    *,
};
use tokio::time::{Instant, sleep, timeout};

const MILLISECOND: Duration = Duration::from_millis(1);

async fn start_cluster(size: i32, round_trip: Duration) -> (Cluster, Vec<i32>) {
    let cluster = Cluster::format(size, 0);
    cluster.members.lock().has_default_timeouts = true;
    cluster.members.lock().round_trip = round_trip;
    cluster.begin(size).await;
    let all: Vec<i32> = (1..=size).collect();
    let offset = cluster.commit(&all, vec![topic(1)]).await;
    cluster.agree(&all, offset).await;
    (cluster, all)
}

fn without(all: &[i32], gone: &[i32]) -> Vec<i32> {
    all.iter()
        .copied()
        .filter(|id| !gone.contains(id))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_killed_leader_is_replaced_at_once() {
    for (size, is_first_behind) in [(3, false), (3, true), (5, false), (5, true)] {
        let (cluster, all) = start_cluster(size, MILLISECOND).await;
        let leader = cluster.leader(&all).await;
        let left = without(&all, &[leader]);
        sleep(Duration::from_secs(1)).await;
        if is_first_behind {
            cluster.members.lock().frozen.insert(NodeId(left[0]));
            cluster
                .commit(&without(&all, &[left[0]]), vec![topic(2)])
                .await;
        }

        let killed = Instant::now();
        let epoch = cluster.member(leader).image().epoch();
        cluster.members.lock().lose_power(NodeId(leader), 0);
        cluster.members.lock().frozen.clear();

        let offset = cluster.commit(&left, vec![topic(3)]).await;
        assert!(
            killed.elapsed() < 400 * MILLISECOND,
            "{size} voters: {:?}",
            killed.elapsed()
        );
        cluster.agree(&left, offset).await;
        assert_eq!(
            cluster.member(left[0]).image().epoch(),
            LeaderEpoch(epoch.0 + 1)
        );
    }
}

/// The link is suddenly slow, so the second candidate begins before it has heard of the first.
#[tokio::test(start_paused = true)]
async fn a_split_vote_is_repeated_soon() {
    let (cluster, all) = start_cluster(3, MILLISECOND).await;
    let leader = cluster.leader(&all).await;
    sleep(Duration::from_secs(1)).await;
    let left = without(&all, &[leader]);
    let epoch = cluster.member(leader).describe().leader_epoch;
    cluster.members.lock().lose_power(NodeId(leader), 0);
    while left.iter().any(|id| cluster.member(*id).leader().is_some()) {
        sleep(MILLISECOND).await;
    }

    // Each pre-vote arrives while the other voter still waits for the response to its own.
    cluster.members.lock().round_trip = 210 * MILLISECOND;
    while left
        .iter()
        .any(|id| cluster.member(*id).describe().leader_epoch == epoch)
    {
        sleep(MILLISECOND).await;
    }

    cluster.members.lock().round_trip = MILLISECOND;
    let split = Instant::now();
    cluster.commit(&left, vec![topic(2)]).await;
    assert!(split.elapsed() < 950 * MILLISECOND, "{:?}", split.elapsed());
}

/// Each follower in turn takes the leader for dead, so that none of them has openraft's lease left.
#[tokio::test(start_paused = true)]
async fn false_alarms_do_not_disturb_the_leader() {
    let (cluster, all) = start_cluster(3, MILLISECOND).await;
    let leader = cluster.leader(&all).await;
    let epoch = cluster.member(leader).describe().leader_epoch;
    for follower in without(&all, &[leader]).repeat(2) {
        cluster.cut_off(&[follower]);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(cluster.member(follower).leader(), None);
        cluster.cut_off(&[]);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(cluster.leader(&all).await, leader);
    }
    assert_eq!(cluster.member(leader).describe().leader_epoch, epoch);
}

#[tokio::test(start_paused = true)]
async fn a_silent_leader_is_replaced_after_the_fetch_timeout() {
    let (cluster, all) = start_cluster(3, MILLISECOND).await;
    let leader = cluster.leader(&all).await;
    let frozen = Instant::now();
    cluster.members.lock().frozen.insert(NodeId(leader));
    cluster
        .commit(&without(&all, &[leader]), vec![topic(2)])
        .await;
    assert!(
        (2000..8000).contains(&frozen.elapsed().as_millis()),
        "{:?}",
        frozen.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn a_suspected_leader_is_replaced_only_if_its_heartbeats_stop() {
    let (cluster, all) = start_cluster(3, MILLISECOND).await;
    let leader = cluster.leader(&all).await;
    let left = without(&all, &[leader]);
    let suspect = || {
        left.iter()
            .for_each(|id| cluster.member(*id).set_suspects([NodeId(leader)].into()));
    };
    suspect();
    sleep(Duration::from_secs(5)).await;
    assert_eq!(cluster.leader(&all).await, leader);

    // Just over three heartbeats. A suspicion drops the lease, so after a longer silence openraft's
    // own election timer is due too. No seed controls that timer, and it can split the vote.
    cluster.members.lock().frozen.insert(NodeId(leader));
    sleep(755 * MILLISECOND).await;
    suspect();
    timeout(400 * MILLISECOND, cluster.commit(&left, vec![topic(2)]))
        .await
        .expect("no timeout is needed");
}

#[tokio::test(start_paused = true)]
async fn without_a_majority_nobody_leads() {
    for (leader_stays, is_silent) in [(true, false), (true, true), (false, false), (false, true)] {
        let (cluster, all) = start_cluster(3, MILLISECOND).await;
        let leader = cluster.leader(&all).await;
        let last = if leader_stays { leader } else { leader % 3 + 1 };
        let member = cluster.member(last);
        let gone = without(&all, &[last]);
        match is_silent {
            true => cluster
                .members
                .lock()
                .frozen
                .extend(gone.iter().copied().map(NodeId)),
            false => cluster.cut_off(&gone),
        }
        let writer = member.clone();
        let write = tokio::spawn(async move {
            writer
                .decide(|_| {
                    Ok(Decision {
                        records: vec![setting("a", "b")],
                        reply: (),
                    })
                })
                .await
        });
        timeout(Duration::from_secs(3), member.leader_lost())
            .await
            .expect("the fetch timeout is 2 s");
        let refused = timeout(Duration::from_secs(10), write)
            .await
            .expect("the write ends")
            .unwrap();
        assert!(
            matches!(refused, Err(Error::Unknown | Error::NotLeader { .. })),
            "{refused:?}"
        );
        sleep(Duration::from_secs(30)).await;
        assert!(!member.is_leader());
        let named = [
            member.leader(),
            member.describe().leader,
            member.quorum_leader().id,
        ];
        assert_eq!((named, member.feed().controller()), ([None; 3], None));

        cluster.cut_off(&[]);
        cluster.members.lock().frozen.clear();
        let offset = cluster.commit(&all, vec![topic(2)]).await;
        cluster.agree(&all, offset).await;
    }
}

#[tokio::test(start_paused = true)]
async fn slow_links_keep_their_leader_and_elect_another() {
    for round_trip in [300, 600] {
        let (cluster, all) = start_cluster(3, round_trip * MILLISECOND).await;
        let leader = cluster.leader(&all).await;
        let epoch = cluster.member(leader).describe().leader_epoch;
        for number in 2..20 {
            sleep(1700 * MILLISECOND).await;
            commit(&cluster.member(leader), vec![topic(number)]).await;
        }
        assert_eq!(cluster.member(leader).describe().leader_epoch, epoch);
        cluster.stop(leader).await;
        let left = without(&all, &[leader]);
        let offset = cluster.commit(&left, vec![topic(20)]).await;
        cluster.agree(&left, offset).await;
    }
}

/// One message takes twice the request timeout.
#[tokio::test(start_paused = true)]
async fn a_voter_catches_up_over_a_narrow_link() {
    let (cluster, all) = start_cluster(3, 100 * MILLISECOND).await;
    let leader = cluster.leader(&all).await;
    let away = leader % 3 + 1;
    cluster.stop(away).await;
    let value = "x".repeat(10_000);
    let records = (0..100)
        .map(|number| setting(&format!("key-{number}"), &value))
        .collect();
    let offset = commit(&cluster.member(leader), records).await;
    cluster.members.lock().bytes_per_second = Some(250_000);
    cluster.open(away).await;
    cluster.agree(&all, offset).await;
}

/// The others count the node's former disk among the voters.
#[tokio::test(start_paused = true)]
async fn a_second_quorum_of_one_stops() {
    let (cluster, _) = start_cluster(3, MILLISECOND).await;
    cluster.stop(1).await;
    cluster.add_disk(1);
    cluster
        .open_as(
            VoterKey {
                directory: Uuid::from_u128(0xe1),
                ..key(1)
            },
            false,
            endpoint(1),
        )
        .await;

    let stopped = timeout(Duration::from_secs(10), cluster.member(1).stopped())
        .await
        .expect("it stops");
    let why = std::error::Error::source(&stopped)
        .expect("a cause")
        .to_string();
    assert!(
        why.contains("a second quorum") && why.contains("--no-initial-controllers"),
        "{why}"
    );

    let offset = cluster.commit(&[2, 3], vec![topic(2)]).await;
    cluster.agree(&[2, 3], offset).await;
}
